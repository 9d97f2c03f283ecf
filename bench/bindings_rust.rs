// SPDX-License-Identifier: Apache-2.0
//! The Rust leg of `petal bench bindings`: see bindings.c.

use petalith::actors::{Actor, Actors, Result, Turn};
use petalith::queues::{Client, Level, Options};
use std::time::Instant;

#[derive(Default)]
struct Cell(u64);

impl Actor for Cell {
    const KIND: &'static str = "cell";

    fn load(state: &[u8], _version: u32) -> Result<Self> {
        Ok(Cell(u64::from_le_bytes(state.try_into()?)))
    }
    fn save(&self) -> Result<Vec<u8>> {
        Ok(self.0.to_le_bytes().into())
    }
    fn handle(&mut self, turn: &mut Turn) -> Result<()> {
        self.0 += 1;
        turn.answer(self.0.to_le_bytes());
        Ok(())
    }
}

fn measure<T>(count: usize, mut call: impl FnMut() -> std::io::Result<T>) -> Result<()> {
    let mut times = Vec::with_capacity(count);
    for _ in 0..count {
        let begin = Instant::now();
        call()?;
        times.push(begin.elapsed().as_nanos());
    }
    times.iter().for_each(|time| println!("{time}"));
    Ok(())
}

fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().collect();
    if words.len() != 4 {
        return Err("expected put or ask, an address and a count".into());
    }
    let (work, address, count) = (&words[1], &words[2], &words[3]);
    let bytes = [0u8; 256];
    if work == "ask" {
        let mut cells = Actors::open_with(address, Options::new().level(Level::Mem2))?;
        cells.add::<Cell>()?;
        measure(count.parse()?, || cells.ask("cell/one", "add", bytes))
    } else {
        let client = Client::open(address)?;
        let jobs = client.queue("jobs")?;
        measure(count.parse()?, || jobs.put(bytes))
    }
}
