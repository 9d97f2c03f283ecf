// SPDX-License-Identifier: Apache-2.0
//! The Rust leg of `petal bench channel`: the time of 1000 sends and 1000 receives in one thread.
//! It does the same work as the leg in C, and prints the same line.

use petalith::{bytes_of, view, Receiver, Sender, NO_WAIT};
use std::time::{Duration, Instant};
use std::{env, process};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn measure(sender: &mut Sender, receiver: &mut Receiver, time: Duration) -> Result<Vec<u128>> {
    let end = Instant::now() + time;
    let mut samples = Vec::new();
    let mut payload = [0u64; 8];
    while samples.is_empty() || Instant::now() < end {
        let begin = Instant::now();
        for _ in 0..1000 {
            payload[0] += 1;
            sender.send(bytes_of(&payload), NO_WAIT)?;
            if view::<[u64; 8]>(&receiver.recv(NO_WAIT)?)?[0] != payload[0] {
                return Err("a message is wrong".into());
            }
        }
        samples.push(begin.elapsed().as_nanos());
    }
    samples.sort_unstable();
    Ok(samples)
}

fn run() -> Result<()> {
    let ms: Option<u32> = env::args().nth(1).and_then(|word| word.parse().ok());
    let leg = Duration::from_millis(ms.ok_or("expected a number of milliseconds")?.into());
    let mut sender = Sender::open("calls")?;
    let mut receiver = Receiver::open("calls")?;

    measure(&mut sender, &mut receiver, leg / 8)?;
    let samples = measure(&mut sender, &mut receiver, leg)?;
    // This finds nothing, and confirms the last message.
    drop(receiver.recv(NO_WAIT));
    let count = samples.len();
    let [p50, p99, p999] = [500, 990, 999].map(|share| samples[count * share / 1000]);
    let version = option_env!("RUSTC_VERSION").unwrap_or("Rust");
    println!(
        "{count} {p50} {p99} {p999} {} {version}",
        samples[count - 1]
    );
    Ok(())
}

fn main() {
    if let Err(error) = run() {
        eprintln!("channel-rust: {error}");
        process::exit(1);
    }
}
