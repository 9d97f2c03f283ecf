// SPDX-License-Identifier: Apache-2.0
//! petalith::actors, in the cluster of queues.sh. One handle serves and asks.

use petalith::actors::{
    has_failed, Actor, Actors, Kind, Reject, Result, Retry, RetryAfter, Turn, UnknownMethod,
};
use std::time::{Duration, Instant};

/// Longer than the two default pauses together.
const PAUSE: Duration = Duration::from_millis(400);

#[derive(Default)]
struct Counter(i64);

impl Actor for Counter {
    const KIND: &'static str = "counter";

    fn load(state: &[u8], _version: u32) -> Result<Self> {
        Ok(Counter(std::str::from_utf8(state)?.parse()?))
    }

    fn save(&self) -> Result<Vec<u8>> {
        Ok(self.0.to_string().into())
    }

    fn handle(&mut self, turn: &mut Turn) -> Result<()> {
        match turn.method().into_owned().as_str() {
            "add" => self.0 += turn.text()?.parse::<i64>()?,
            "panic" => {
                turn.send("counter/a", "add", "1000");
                panic!("100% wrong")
            }
            "retry" if turn.tries() == 1 => return Err(Retry.into()),
            "retry" if turn.tries() == 2 => return Err(RetryAfter(PAUSE).into()),
            "typo" => return Err(UnknownMethod.into()),
            "later" => {
                turn.timer("add", Duration::from_millis(1), "5");
                turn.timer("delete", Duration::from_millis(1), "");
                turn.cancel("delete");
            }
            "each" => turn.every("tick", "tick", Duration::from_millis(1), ""),
            "tick" if self.0 < 2 => self.0 += 1,
            "tick" => {
                let name = turn.fired().ok_or("no timer")?.into_owned();
                turn.cancel(&name);
                turn.schedule("one", "add", Duration::from_millis(1), "100");
                turn.schedule("two", "add", Duration::from_millis(1), "200");
            }
            "fetch" => turn.ask("counter/other", "refuse", "", "fetched", 7),
            // An actor's request is tried again after an error, and only a rejection ends it.
            "refuse" if turn.tries() == 1 => return Err("a bug".into()),
            "refuse" => return Err(Reject("not today".into()).into()),
            "fetched" => {
                let error = turn.reply().unwrap_err();
                let is_rejected = has_failed(&error) && error.to_string() == "not today";
                self.0 = if is_rejected { turn.tag() as i64 } else { -1 };
            }
            "delete" => turn.delete(),
            "nul" => turn.send("counter/\0", "add", "1"),
            _ => {}
        }
        turn.answer(self.0.to_string());
        Ok(())
    }
}

fn await_count(shop: &mut Actors, count: &[u8]) -> std::io::Result<()> {
    while shop.ask("counter/a", "get", "")? != count {}
    Ok(())
}

/// Its own steps add 1 to the state, and each "poke" adds 100.
#[derive(Default)]
struct Order(i64);

const DAY: Duration = Duration::from_secs(86400);

impl Order {
    fn place(&mut self, turn: &mut Turn) -> Result<()> {
        let first = turn.start("counter/w", "add", "1");
        let mut text = turn.call(self, "counter/w", "add", "2")?;
        text.extend(turn.wait(self, first)?);
        self.0 += 1;
        let is_poked = turn.until(self, 30 * DAY, |order, _| order.0 > 100)?;
        text.extend(turn.once(self, "pay", || match is_poked {
            true => Ok(b" paid ".to_vec()),
            false => Err(Reject("late".into()).into()),
        })?);
        turn.sleep(self, Duration::from_secs(1))?;
        self.0 += i64::from(turn.since("counting"));
        text.extend(self.0.to_string().bytes());
        turn.answer(text);
        Ok(())
    }
}

impl Actor for Order {
    const KIND: &'static str = "order";

    fn load(state: &[u8], _version: u32) -> Result<Self> {
        Ok(Order(std::str::from_utf8(state)?.parse()?))
    }

    fn save(&self) -> Result<Vec<u8>> {
        Ok(self.0.to_string().into())
    }

    fn handle(&mut self, turn: &mut Turn) -> Result<()> {
        if turn.method() == "poke" {
            self.0 += 100;
            return Ok(());
        }
        let outcome = self.place(turn);
        if let Some(Reject(why)) = outcome.as_ref().err().and_then(|e| e.downcast_ref()) {
            self.0 = -1;
            turn.put("undone", why);
        }
        outcome
    }
}

fn check_workflows(address: &str) -> std::io::Result<()> {
    let mut shop = Actors::open(address)?;
    shop.add::<Counter>()?;
    shop.add::<Order>()?;
    let placed = shop.start_ask("order/1", "place", "", None)?;
    shop.send("order/1", "poke", "")?;
    assert_eq!(shop.wait(placed)?, b"31 paid 102");
    shop.send("order/2", "place", "")?;
    shop.send("order/3", "place", "")?;
    shop.cancel("order/3")?;
    shop.advance(31 * DAY)?;
    assert_eq!(shop.state("order/2")?.unwrap(), b"-1");
    assert_eq!(shop.take("undone")?.unwrap(), b"the workflow was cancelled");
    assert_eq!(shop.take("undone")?.unwrap(), b"late");
    assert_eq!(shop.take("dead")?, None);
    Ok(())
}

fn main() -> std::io::Result<()> {
    check_workflows("memory:")?;
    check_workflows("memory:twice")?;
    let ring = format!("rust-actors-{}", std::process::id());
    let mut shop = Actors::open(&ring)?;
    shop.add::<Counter>()?;
    assert_eq!(shop.state("counter/a")?, None);
    let one = shop.start_ask("counter/a", "add", "1", None)?;
    let two = shop.start_ask("counter/a", "add", "2", Some("once"))?;
    assert_eq!(
        (shop.wait(two)?, shop.wait(one)?),
        (b"3".to_vec(), b"1".to_vec())
    );
    let again = shop.start_ask("counter/a", "add", "2", Some("once"))?;
    assert_eq!(shop.wait(again)?, b"3");

    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let error = shop.ask("counter/a", "panic", "").unwrap_err();
    std::panic::set_hook(hook);
    assert!(has_failed(&error) && error.to_string() == "panic: 100% wrong");
    assert!(has_failed(&shop.ask("counter/a", "add", "x").unwrap_err()));
    let error = shop.ask("counter/a", "typo", "").unwrap_err();
    assert_eq!(error.to_string(), "no worker knows the method 'typo'");
    assert!(shop.ask("counter/a", "nul", "").is_err());
    let start = Instant::now();
    assert_eq!(shop.ask("counter/a", "retry", "")?, b"3");
    assert!(start.elapsed() >= PAUSE);

    shop.send("counter/a", "later", "")?;
    await_count(&mut shop, b"8")?;
    shop.send("counter/a", "fetch", "")?;
    await_count(&mut shop, b"7")?;
    assert_eq!(shop.state("counter/a")?.unwrap(), b"7");
    shop.ask("counter/b", "add", "1")?;
    shop.ask("counter/b", "delete", "")?;
    assert_eq!(shop.state("counter/b")?, None);

    assert_eq!(shop.ask("counter/c", "get", "")?, b"0");
    assert_eq!(shop.state("counter/c")?, None);
    shop.send("counter/c", "each", "")?;
    while shop.ask("counter/c", "get", "")? != b"302" {}

    let kind = Kind::new("flaky").retry_errors(true);
    shop.add_fn(kind.timeout(Duration::from_secs(30)), |turn| {
        match (turn.method().as_ref(), turn.tries()) {
            ("no", 1) => return Err(Reject("not today".into()).into()),
            (_, 1) => return Err("a bug".into()),
            _ => {}
        }
        turn.answer(turn.tries().to_string());
        Ok(())
    })?;
    assert_eq!(shop.ask("flaky/a", "run", "")?, b"2");
    let error = shop.ask("flaky/a", "no", "").unwrap_err();
    assert_eq!(error.to_string(), "not today");

    let stopper = shop.stopper();
    let other = stopper.clone();
    let thread = std::thread::spawn(move || other.stop());
    shop.serve()?;
    thread.join().unwrap();
    drop(shop);
    stopper.stop();

    let mut shop = Actors::open(&ring)?;
    let kind = Kind::new("counter").version(2).methods(&["put", "get"]);
    shop.add_fn(kind, |turn| {
        let version = turn.state().ok_or("no state")?.1;
        turn.save("new");
        turn.answer(version.to_string());
        Ok(())
    })?;
    assert_eq!(shop.ask("counter/a", "get", "")?, b"0");
    assert_eq!(shop.ask("counter/a", "get", "")?, b"2");
    assert!(has_failed(&shop.ask("counter/a", "other", "").unwrap_err()));
    Ok(())
}
