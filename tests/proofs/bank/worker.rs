// SPDX-License-Identifier: Apache-2.0
//! The accounts of the proof bank, in Rust: worker ADDRESS. worker.py is the model.

use petalith::actors::{Actor, Actors, Kind, Result, Turn};
use std::time::Duration;

#[derive(Default)]
struct Account {
    count: i64,
    balance: i64,
    credited: i64,
}

fn numbers(text: &str) -> Vec<i64> {
    let words = text.split(|c: char| !c.is_ascii_digit());
    words.filter_map(|word| word.parse().ok()).collect()
}

impl Account {
    fn look(&self) -> String {
        format!(
            r#"[{},{},{},"rust"]"#,
            self.count, self.balance, self.credited
        )
    }
}

impl Actor for Account {
    const KIND: &'static str = "account";

    fn kind() -> Kind {
        Kind::new(Self::KIND)
            .lease(Duration::from_secs(1))
            .tries(1000)
    }

    fn load(state: &[u8], _version: u32) -> Result<Self> {
        match numbers(std::str::from_utf8(state)?)[..] {
            [count, balance, credited] => Ok(Self {
                count,
                balance,
                credited,
            }),
            _ => Err("the state is not valid".into()),
        }
    }

    fn save(&self) -> Result<Vec<u8>> {
        let Self {
            count,
            balance,
            credited,
        } = self;
        Ok(format!(r#"{{"count":{count},"balance":{balance},"credited":{credited}}}"#).into())
    }

    fn handle(&mut self, turn: &mut Turn) -> Result<()> {
        let before = self.look();
        match numbers(turn.text()?)[..] {
            [amount] => {
                self.balance += amount;
                self.credited += amount;
            }
            [to, amount] => {
                self.count += 1;
                self.balance -= amount;
                turn.send(&format!("account/{to}"), "credit", amount.to_string());
            }
            _ => {}
        }
        if self.balance < 0 {
            return Err(format!("ValueError: {before}").into());
        }
        turn.answer(self.look());
        Ok(())
    }
}

fn main() -> std::io::Result<()> {
    let mut bank = Actors::open(&std::env::args().nth(1).unwrap_or_default())?;
    bank.add::<Account>()?;
    bank.serve()
}
