// SPDX-License-Identifier: Apache-2.0
//! The durable queues in Rust, at the fronts of queues.sh: ownership, errors and calls under way.

use petalith::queues::{
    is_refused, is_stale, Client, Keys, Level, Options, Pending, Position, Ring,
};
use petalith::NO_WAIT;
use std::io::{self, ErrorKind};
use std::thread;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120); // ends a hang only

fn unfinished_messages_come_again(client: &Client) -> io::Result<()> {
    let (a, mut b) = (client.queue("a")?, client.queue("b")?);
    assert!(a.recv(NO_WAIT)?.is_none());
    a.put("first")?;
    let name = a.recv(LIMIT)?.unwrap().name().to_owned();
    let again = a.recv(LIMIT)?.unwrap();
    assert_eq!(
        (&*again, again.name(), again.redelivered()),
        (&b"first"[..], &*name, 1)
    );
    again.extend(LIMIT)?;
    again.forward([b.output("").key(7)])?;
    let brief = b.clone().with_lease(Duration::from_millis(100));
    let late = brief.recv(LIMIT)?.unwrap();
    let last = b.next().unwrap()?;
    assert_eq!((last.len(), last.key()), (0, 7));
    assert!(is_stale(&late.ack().unwrap_err()));
    last.ack()
}

/// With the directories of all nodes, the client is in the ring's memory.
fn written_and_read_in_place(address: &str, is_local: bool) -> io::Result<()> {
    let client = Client::open_with(address, Options::new().timeout(LIMIT))?;
    client.create(&Ring {
        queues: &["a"],
        size: 1 << 16,
        ..Ring::default()
    })?;
    let a = client.queue("a")?;
    // SAFETY: the test only compares the bytes.
    let view = |timeout| unsafe { a.recv_view(timeout) };
    let dropped = a.loan(10)?;
    assert!(a.put("other").is_err() && a.loan(1).is_err());
    drop(dropped);
    let mut loan = a.loan_with(3000, &a.output([]).key(7))?;
    loan.fill(b'k');
    loan.put()?;
    let brief = a.clone().with_lease(Duration::from_millis(100));
    // SAFETY: as above.
    let late = unsafe { brief.recv_view(LIMIT) }?.unwrap();
    let again = view(LIMIT)?.unwrap();
    assert_eq!((&*again, again.key()), (&[b'k'; 3000][..], 7));
    // Open views never share an address, so the second one is a copy.
    assert_ne!(late.as_ptr(), again.as_ptr());
    again.check()?;
    again.ack()?;
    for length in 2990..3014 {
        let mut loan = a.loan(3000)?;
        loan.fill(b'x');
        loan.truncate(length);
        loan.put()?;
        let message = view(LIMIT)?.unwrap();
        assert_eq!(&*message, &[b'x'; 3000][..length.min(3000)]);
        message.ack()?;
    }
    // The bytes last if they are a copy, or in the memory of a former primary.
    match late.check() {
        Ok(()) => assert_eq!(&*late, &[b'k'; 3000][..]),
        Err(error) => assert!(is_stale(&error) && is_local),
    }
    assert!(is_stale(&late.ack().unwrap_err()));
    assert!(view(NO_WAIT)?.is_none());
    Ok(())
}

fn history_is_read_again() -> io::Result<()> {
    let client = Client::open_with("rust-history", Options::new().timeout(LIMIT))?;
    client.create(&Ring {
        queues: &["a"],
        size: 1 << 18,
        ..Ring::default()
    })?;
    client.keep("a", "1h")?;
    let (a, mut position) = (client.queue("a")?, Position::START);
    a.start_put(["first", "second"])?.wait()?;
    let all = a.read(&mut position, NO_WAIT)?;
    assert_eq!((all.len(), &*all[1].data), (2, &b"second"[..]));
    assert!(a.read(&mut position, NO_WAIT)?.is_empty());
    assert_eq!(a.read(&mut Position::at(all[0].time), NO_WAIT)?, all);
    client.add_group("a", "late", Position::of(&all[1].name)?)?;
    assert_eq!(&*client.queue("late")?.recv(LIMIT)?.unwrap(), b"second");
    Ok(())
}

fn many_calls_are_under_way(client: &Client) -> io::Result<()> {
    let a = client.queue("a")?;
    let puts: Vec<_> = (0..100)
        .map(|i| a.start_put([i.to_string()]))
        .collect::<Result<_, _>>()?;
    // Nobody reads the result of this take, so its messages return.
    let unread = a.start_recv(100, LIMIT)?;
    puts.into_iter().try_for_each(Pending::wait)?;
    while !unread.is_done() {
        client.look()?;
    }
    drop(unread);
    let mut all = Vec::new();
    while all.len() < 100 {
        let batch = a.recv_many(1000, LIMIT)?;
        assert!(!batch.is_empty());
        all.extend(batch);
    }
    client.ack(all)?;
    a.drain(LIMIT)
}

fn one_key_comes_in_batches(client: &Client) -> io::Result<()> {
    let a = client.queue("a")?.with_key_batches();
    client.put((0..30).map(|i| a.output(i.to_string()).key(7)))?;
    let (mut done, mut takes) = (0, 0);
    while done < 30 {
        let batch = a.recv_many(100, LIMIT)?;
        for message in &batch {
            assert_eq!(&**message, done.to_string().as_bytes());
            done += 1;
        }
        client.ack(batch)?;
        takes += 1;
    }
    assert!(takes < 30);
    Ok(())
}

/// The first client makes no further call, and its leases outlast the test.
fn abandoned_messages_reach_another_client(client: &Client) -> io::Result<()> {
    let second = Client::open_with("rust", Options::new().timeout(LIMIT))?;
    let (a, other) = (
        client.queue("a")?.with_lease(10 * LIMIT),
        second.queue("a")?,
    );
    a.put("stale")?;
    let brief = a.clone().with_lease(Duration::from_millis(100));
    let stale = brief.recv(LIMIT)?.unwrap();
    other.recv(LIMIT)?.unwrap().ack()?;
    a.put("valid")?;
    let valid = a.recv(LIMIT)?.unwrap();
    assert!(is_stale(&client.ack([stale, valid]).unwrap_err()));
    other.recv(LIMIT)?.unwrap().release(NO_WAIT)?;
    let unread = a.start_recv(1, LIMIT)?;
    while !unread.is_done() {
        client.look()?;
    }
    drop(unread);
    other.recv(LIMIT)?.unwrap().ack()?;
    Ok(())
}

fn sealed_and_owned() -> io::Result<()> {
    let open = || Client::open_with("rust-sealed", Options::new().timeout(LIMIT));
    let (client, second) = (open()?, open()?);
    client.create(&Ring {
        queues: &["a", "raw:follows=a"],
        size: 1 << 16,
        lease: 10 * LIMIT,
        ..Ring::default()
    })?;
    let (a, other) = (client.queue("a")?, second.queue("a")?);
    assert_eq!(
        a.seal(&Keys::new("none.key")).unwrap_err().kind(),
        ErrorKind::NotFound
    );
    a.seal(&Keys::new("queue.key").sign("alice.key").signers("signers"))?;
    assert!(a.own(LIMIT)? && !other.own(Duration::from_millis(500))?);
    other.put("plain")?;
    client.queue("raw")?.recv(LIMIT)?.unwrap().ack()?;
    assert_eq!(
        other.recv(LIMIT).unwrap_err().kind(),
        ErrorKind::PermissionDenied
    );
    assert!(is_refused(&a.recv(LIMIT).unwrap_err()));
    a.put("confidential")?;
    let message = a.recv(LIMIT)?.unwrap();
    assert_eq!(
        (&*message, message.originator()),
        (&b"confidential"[..], Some("alice"))
    );
    message.ack()?;
    let untaken = client.queue("raw")?.recv(LIMIT).unwrap_err();
    assert!(untaken.to_string().contains("is encrypted"));
    let unput = other.put("plain").unwrap_err();
    assert!(unput.to_string().contains("is encrypted"));
    a.disown()?;
    assert!(other.own(LIMIT)?);
    Ok(())
}

fn a_poll_of_suspended_nodes_is_empty() -> io::Result<()> {
    let kill = |signal: &str| {
        let line = format!("kill -{signal} $NODES");
        std::process::Command::new("sh")
            .args(["-c", &line])
            .status()
    };
    let dirs: Vec<_> = std::env::args().skip(1).collect();
    let address = format!("rust-history@{}", dirs.join(","));
    let client = Client::open_with(&address, Options::new().timeout(LIMIT))?;
    let (a, mut position) = (client.queue("a")?, Position::START);
    assert!(kill("STOP")?.success());
    let polled = a.read(&mut position, NO_WAIT);
    let waited = a.read(&mut position, Duration::from_millis(1));
    assert!(kill("CONT")?.success());
    polled?;
    assert_eq!(waited.unwrap_err().kind(), ErrorKind::TimedOut);
    Ok(())
}

fn main() -> io::Result<()> {
    if std::env::var_os("NODES").is_some() {
        return a_poll_of_suspended_nodes_is_empty();
    }
    let client = Client::open_with("rust", Options::new().timeout(LIMIT))?;
    let ring = Ring {
        queues: &["a", "b"],
        size: 1 << 20,
        lease: 10 * LIMIT,
        ..Ring::default()
    };
    assert_eq!(
        Client::open("no ring").unwrap_err().kind(),
        ErrorKind::InvalidInput
    );
    client.create(&ring)?;
    client.create(&ring)?;
    let refuses = |words: &str, change: fn(&mut Ring<'_>)| {
        let mut other = ring.clone();
        change(&mut other);
        let error = client.create(&other).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidInput);
        assert!(error.to_string().contains(words), "{error}");
    };
    refuses("without the queue 'c'", |r| r.queues = &["a", "c"]);
    refuses("queue 1 is 'ü\"?', expected", |r| r.queues = &["ü\"\x01"]);
    refuses("the ring's size is", |r| r.size = u64::MAX);
    refuses("disk2, expected mem2", |r| r.level = Some(Level::Mem2));
    let sharded = Client::open_with("rust-shards", Options::new().timeout(LIMIT))?;
    sharded.create_sharded(&ring, 2)?;
    assert!(sharded.look()?.contains("\"shards\":2"));
    let on_disk = Client::open_with("rust-disk", Options::new().timeout(LIMIT))?;
    for level in [Some(Level::Disk2), Ring::default().level] {
        on_disk.create(&Ring {
            level,
            size: 1 << 16,
            ..Ring::default()
        })?;
    }
    assert_eq!(
        client.queue("none").unwrap_err().kind(),
        ErrorKind::NotFound
    );
    assert!(!format!("{:?}", Options::new().key("id", "hidden")).contains("hidden"));
    sealed_and_owned()?;
    history_is_read_again()?;
    let dirs: Vec<_> = std::env::args().skip(1).collect();
    written_and_read_in_place("rust-far", false)?;
    written_and_read_in_place(&format!("rust-near@{}", dirs.join(",")), true)?;
    abandoned_messages_reach_another_client(&client)?;
    one_key_comes_in_batches(&client)?;
    unfinished_messages_come_again(&client)?;
    thread::spawn(move || many_calls_are_under_way(&client))
        .join()
        .unwrap()
}
