// SPDX-License-Identifier: Apache-2.0
//! The binding: ownership, panics, threads and types. The channel has tests of its own.

use petalith::*;
use std::io::{self, ErrorKind};
use std::os::unix::io::{AsFd, AsRawFd};
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, process, thread};

const BRIEF: Duration = Duration::from_millis(1);
const LARGE: usize = 1 << 20;

plain! {
    #[derive(Debug, PartialEq)]
    struct Tick { number: u64, price: f64 }
}

/// A private folder, which must be empty at the end.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> (Self, Options) {
        let path = PathBuf::from(format!("/dev/shm/petal-rust.{}.{name}", process::id()));
        let options = Options::new().folder(&path).clone();
        (Self(path), options)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let left = list(Some(&self.0));
        fs::remove_dir_all(&self.0).ok();
        assert!(thread::panicking() || left.unwrap().is_empty());
    }
}

fn kind<T>(result: io::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

fn crash() {
    std::panic::resume_unwind(Box::new("planted"));
}

#[test]
fn handles_and_messages_move_between_threads() {
    fn send<T: Send>() {}
    fn share<T: Send + Sync>() {}
    send::<(Sender, Receiver, Publisher, Subscriber, Caller, Server)>();
    send::<(Request, Answer, Claim<Sender>)>();
    share::<(Message, Kept, Interrupter, Snapshot)>();
}

#[test]
fn payloads_keep_their_bytes() -> io::Result<()> {
    let (_folder, options) = Folder::new("types");
    let mut sender = Sender::open_with("a", &options)?;
    let mut receiver = Receiver::open_with("a", &options)?;
    let (number, price) = (7, 1.5);
    let tick = Tick { number, price };

    sender.send(&[], FOREVER)?;
    sender.send(bytes_of(&tick), FOREVER)?;
    sender.flush(FOREVER)?;
    drop(sender.claim(8, FOREVER)?);
    let mut claim = sender.claim(100, FOREVER)?;
    claim.truncate(16);
    claim.truncate(17);
    *view_mut(&mut claim)? = tick;
    claim.send()?;
    let mut loan = sender.loan(LARGE, FOREVER)?;
    view_slice_mut::<f32>(&mut loan)?.fill(0.5);
    loan.send()?;

    assert!(receiver.recv(NO_WAIT)?.is_empty());
    for _ in 0..2 {
        let message = receiver.recv(NO_WAIT)?;
        assert_eq!(view::<Tick>(&message)?, &tick);
        assert_eq!((message.peer(), message.again()), (1, false));
        let misfit = Some(ErrorKind::InvalidData);
        assert_eq!(kind(view::<u64>(&message)), misfit);
        assert_eq!(kind(view::<u64>(&message[1..9])), misfit);
        assert_eq!(kind(view_slice::<u64>(&message[..9])), misfit);
    }
    let message = receiver.recv(NO_WAIT)?;
    assert!(view_slice::<f32>(&message)? == vec![0.5; LARGE / 4]);
    message.finish();
    let error = sender.claim(usize::MAX / 2 + 2, FOREVER).unwrap_err();
    assert_eq!(Error::of(&error).unwrap().name(), "EMSGSIZE");
    Ok(())
}

#[test]
fn errors_have_a_kind_a_code_and_a_sentence() -> io::Result<()> {
    let (_folder, options) = Folder::new("errors");
    let mut receiver = Receiver::open_with("orders", &options)?;
    let error = Receiver::open_with("orders", &options).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::AddrInUse);
    assert_eq!(Error::of(&error).unwrap().code(), 5013);
    assert!(error.to_string().contains("orders"));
    assert_eq!(kind(Sender::open("a\0b")), Some(ErrorKind::InvalidInput));
    assert_eq!(kind(receiver.recv(NO_WAIT)), Some(ErrorKind::WouldBlock));
    assert_eq!(kind(receiver.recv(BRIEF)), Some(ErrorKind::TimedOut));

    let mut sender = Sender::open_with("orders", &options)?;
    let mut sent = 0;
    while sender.send(&[0; 1000], NO_WAIT).is_ok() {
        sent += 1;
    }
    let error = sender.send(&[0; 1000], BRIEF).unwrap_err();
    assert!(error.to_string().contains(&process::id().to_string()));
    let state = sender.snapshot()?.state();
    assert_eq!((state.depth, state.sent_bytes), (sent, sent * 1000));
    assert_eq!(state.holder.unwrap().role, Role::Receiver);
    while receiver.recv(NO_WAIT).is_ok() {}
    assert!(receiver.snapshot()?.quantile(0.5, None).is_some());
    Ok(())
}

#[test]
fn options_reach_the_library() -> io::Result<()> {
    let (folder, mut options) = Folder::new("options");
    options.bytes(1 << 19).arena_bytes(1 << 27);
    options.shared(true).lossless(true).spin(true).spin(false);
    let publisher = Publisher::open_with("a", &options)?;
    let memory = publisher.memory()?;
    assert_eq!((memory.bytes, memory.arena_bytes), (1 << 19, 1 << 27));
    assert_eq!((memory.path, memory.device), (folder.0.join("a"), None));
    assert_eq!(list(Some(&folder.0))?, ["a"]);
    let peers = Snapshot::take("a", Some(&folder.0))?.peers();
    assert_eq!((peers.len(), peers[0].pid), (1, process::id()));
    assert!(peers[0].is_shared && peers[0].is_lossless && !peers[0].spins);
    let error = Sender::open_with("b", options.device(folder.0.join("absent"))).unwrap_err();
    assert_eq!(Error::of(&error).unwrap().name(), "ENXIO");
    Ok(())
}

#[test]
fn kept_messages_outlive_their_channel() -> io::Result<()> {
    let (_folder, mut options) = Folder::new("kept");
    options.lossless(true);
    let mut subscriber = Subscriber::open_with("a", &options)?;
    let mut publisher = Publisher::open_with("a", &options)?;
    // More than a reader may keep at once, so each drop must release.
    for _ in 0..600 {
        publisher.send(b"passing", FOREVER)?;
        subscriber.recv(NO_WAIT)?.keep()?;
    }
    publisher.send(b"small", FOREVER)?;
    publisher.send(&vec![7; LARGE], FOREVER)?;
    let small = subscriber.recv(NO_WAIT)?.keep()?;
    let large = subscriber.recv(NO_WAIT)?.keep()?;
    drop(subscriber);
    assert_eq!(publisher.peers()?, 0);
    for _ in 0..100 {
        publisher.send(&[8; 10_000], NO_WAIT)?;
    }
    publisher.send(&vec![8; LARGE], NO_WAIT)?;
    let reader = thread::spawn(move || *small == *b"small" && *large == *vec![7; LARGE]);
    assert!(reader.join().unwrap());
    assert_eq!(publisher.peers()?, 0);
    Ok(())
}

/// Whether the next receiver gets the message that `work` has taken.
fn comes_again(work: impl FnOnce(Receiver)) -> bool {
    let (_folder, options) = Folder::new("again");
    let mut sender = Sender::open_with("a", &options).unwrap();
    sender.send(b"job", FOREVER).unwrap();
    let receiver = Receiver::open_with("a", &options).unwrap();
    catch_unwind(AssertUnwindSafe(|| work(receiver))).ok();
    let mut heir = Receiver::open_with("a", &options).unwrap();
    let again = heir.recv(NO_WAIT).map(|message| {
        assert!(message.again());
        message.finish();
    });
    again.is_ok()
}

#[test]
fn a_panic_or_an_early_return_confirms_nothing() {
    fn crash_in_work(receiver: &mut Receiver) {
        let _message = receiver.recv(NO_WAIT);
        crash();
    }
    assert!(comes_again(|mut receiver| crash_in_work(&mut receiver)));
    assert!(comes_again(|mut receiver| {
        catch_unwind(AssertUnwindSafe(|| crash_in_work(&mut receiver))).ok();
    }));
    assert!(comes_again(|mut receiver| {
        receiver.recv(NO_WAIT).unwrap().abandon();
    }));
    fn fail_to_save(mut receiver: Receiver) -> io::Result<()> {
        let message = receiver.recv(NO_WAIT)?;
        fs::write("", &message)?;
        message.finish();
        Ok(())
    }
    assert!(comes_again(|receiver| drop(fail_to_save(receiver))));
    assert!(comes_again(|mut receiver| {
        drop(receiver.recv_batch(8, NO_WAIT));
    }));
    assert!(comes_again(|mut receiver| {
        catch_unwind(AssertUnwindSafe(|| crash_in_work(&mut receiver))).ok();
        receiver.recv(NO_WAIT).unwrap().abandon();
        drop(receiver.recv(NO_WAIT));
    }));
    assert!(!comes_again(|mut receiver| {
        receiver.recv(NO_WAIT).unwrap().finish();
        crash();
    }));
    assert!(!comes_again(|mut receiver| {
        receiver.recv_batch(8, NO_WAIT).unwrap().finish();
    }));
    assert!(!comes_again(|mut receiver| {
        while receiver.recv(NO_WAIT).is_ok() {}
    }));
}

#[test]
fn a_panic_or_an_abort_leaves_a_kept_request_to_the_next_server() -> io::Result<()> {
    let (_folder, options) = Folder::new("heir");
    let mut caller = Caller::open_with("a", &options)?;
    caller.ask(b"job", FOREVER, FOREVER)?;

    let mut server = Server::open_with("a", &options)?;
    let request = server.recv(NO_WAIT)?.keep()?;
    let worker = thread::spawn(move || {
        let _request = request;
        crash();
    });
    assert!(worker.join().is_err());
    drop(server);

    let mut server = Server::open_with("a", &options)?;
    let request = server.recv(NO_WAIT)?.keep()?;
    assert!(request.again());
    server.abort();
    drop(request);

    let mut server = Server::open_with("a", &options)?;
    server.recv(NO_WAIT)?.reply(b"done")?;
    assert_eq!(*caller.recv(NO_WAIT)?.message?, *b"done");
    Ok(())
}

#[test]
fn requests_are_answered_in_any_order() -> io::Result<()> {
    let (_folder, options) = Folder::new("calls");
    let mut caller = Caller::open_with("a", &options)?;
    let mut server = Server::open_with("a", &options)?;
    let first = caller.ask(b"first", FOREVER, NO_WAIT)?;
    let second = caller.claim(0, NO_WAIT)?.ask(FOREVER)?;
    let mut early = server.recv(NO_WAIT)?.keep()?;
    let mut late = server.recv(NO_WAIT)?.keep()?;

    let refused = Some(ErrorKind::InvalidInput);
    let mut stranger = Server::open_with("b", &options)?;
    assert_eq!(kind(stranger.reply(&mut late, b"")), refused);
    server.reply(&mut late, b"second")?;
    assert_eq!(kind(server.reply(&mut late, b"twice")), refused);
    let Answer { id, message } = caller.recv(NO_WAIT)?;
    let kept = message?.keep()?;
    assert_eq!(id, second);
    // A cancel must not free bytes that are borrowed.
    assert_eq!(kind(caller.cancel(id)), refused);
    assert_eq!(*kept, *b"second");

    let mut claim = server.loan(early.len(), NO_WAIT)?;
    claim.copy_from_slice(&early);
    claim.reply(&mut early)?;
    assert!(early.is_empty());
    let Answer { id, message } = caller.recv(NO_WAIT)?;
    assert_eq!((id, message?.to_vec()), (first, b"first".to_vec()));

    let cancelled = caller.ask(b"cancelled", FOREVER, NO_WAIT)?;
    caller.cancel(cancelled)?;
    let old = caller.ask(b"old", BRIEF, NO_WAIT)?;
    let Answer { id, message } = caller.recv(FOREVER)?;
    assert_eq!((id, kind(message)), (old, Some(ErrorKind::TimedOut)));
    Ok(())
}

#[test]
fn a_waiting_server_hears_of_dropped_requests_and_of_interrupts() -> io::Result<()> {
    let (_folder, options) = Folder::new("threads");
    let mut caller = Caller::open_with("a", &options)?;
    let mut server = Server::open_with("a", &options)?;
    let stop = server.interrupter();
    let (hand, take) = std::sync::mpsc::channel();
    let thread = thread::spawn(move || -> io::Result<()> {
        loop {
            hand.send(server.recv(FOREVER)?.keep()?).unwrap();
        }
    });
    for _ in 0..200 {
        caller.ask(b"dropped", FOREVER, FOREVER)?;
        drop(take.recv().unwrap());
        let Answer { message, .. } = caller.recv(FOREVER)?;
        assert_eq!(kind(message), Some(ErrorKind::UnexpectedEof));
    }
    stop.interrupt();
    assert_eq!(kind(thread.join().unwrap()), Some(ErrorKind::Interrupted));
    stop.interrupt();
    Ok(())
}

#[test]
fn the_descriptor_reports_a_message() -> io::Result<()> {
    #[repr(C)]
    struct Watch(i32, i16, i16);
    extern "C" {
        fn poll(watches: *mut Watch, count: usize, ms: i32) -> i32;
    }

    let (_folder, options) = Folder::new("poll");
    let mut sender = Sender::open_with("a", &options)?;
    let mut receiver = Receiver::open_with("a", &options)?;
    let mut watch = Watch(receiver.as_fd().as_raw_fd(), 1, 0);
    assert!(receiver.recv(NO_WAIT).is_err());
    sender.send(b"wake", FOREVER)?;
    assert_eq!(unsafe { poll(&mut watch, 1, 0) }, 1);
    receiver.recv(NO_WAIT).map(Message::finish)
}

#[test]
fn a_channel_checks_its_type() -> io::Result<()> {
    plain! { struct Cents { number: u64, price: i64 } }
    plain! { struct Longer { number: u64, price: f64, r#type: u8, _gap: [u8; 7], at: [Tick; 2] } }

    let (_folder, mut options) = Folder::new("typed");
    let mut subscriber = Subscriber::open_with("a", options.typed::<Tick>())?;
    let error = Publisher::open_with("a", options.typed::<Cents>()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidData);
    assert!(error.to_string().contains("'price' is float64"), "{error}");
    options.message_type(Type::encoded("Tick", "flatbuffer", b""));
    assert!(Publisher::open_with("a", &options).is_err());

    let mut publisher = Publisher::open_with("a", options.typed::<Longer>())?;
    let mut claim = publisher.claim(std::mem::size_of::<Longer>(), NO_WAIT)?;
    view_mut::<Longer>(&mut claim)?.price = 2.5;
    claim.send()?;
    publisher.send(b"short", NO_WAIT)?;
    assert_eq!(subscriber.recv(NO_WAIT)?.view::<Tick>()?.price, 2.5);
    assert!(subscriber.recv(NO_WAIT)?.view::<Tick>().is_err());
    Ok(())
}

#[test]
fn payloads_have_the_alignment_of_their_type() -> io::Result<()> {
    plain! { #[repr(align(64))] struct Line { words: [u64; 8] } }

    let (_folder, mut options) = Folder::new("aligned");
    options.typed::<Line>();
    let mut subscriber = Subscriber::open_with("a", &options)?;
    let mut publisher = Publisher::open_with("a", &options)?;
    for number in 0..1000 {
        let mut claim = publisher.claim(64, NO_WAIT)?;
        view_mut::<Line>(&mut claim)?.words = [number; 8];
        claim.send()?;
        let message = subscriber.recv(NO_WAIT)?;
        assert_eq!(view::<Line>(&message)?.words[7], number);
        assert_eq!(message.keep()?.view::<Line>()?.words[7], number);
    }
    Ok(())
}

#[test]
fn batches_history_and_the_newest_message() -> io::Result<()> {
    let (_folder, options) = Folder::new("batches");
    let mut publisher = Publisher::open_with("a", options.clone().history(3).fixed(true))?;
    let mut newest = Subscriber::open_with("a", options.clone().newest(true))?;
    let mut all = Subscriber::open_with("a", options.clone().lossless(true))?;
    let messages = [b"a", b"b", b"c"].map(|text| io::IoSlice::new(text));
    assert_eq!(publisher.send_batch(&messages, NO_WAIT)?, 3);
    let batch = all.recv_batch(8, NO_WAIT)?;
    assert_eq!(batch.iter().map(|m| m[0]).collect::<Vec<_>>(), b"abc");
    assert_eq!(*newest.recv(NO_WAIT)?, *b"c");
    let mut late = Subscriber::open_with("a", options.clone().history(2))?;
    assert_eq!(*late.recv(NO_WAIT)?, *b"b");
    assert!(publisher.loan(16 * LARGE, NO_WAIT).is_err());
    Ok(())
}

#[test]
fn a_wait_set_reports_events_and_hears_of_dropped_requests() -> io::Result<()> {
    let (_folder, options) = Folder::new("set");
    let server = Server::open_with("a", &options)?;
    let stop = server.interrupter();
    let mut set = WaitSet::new()?;
    let requests = set.add(server, Interest::READABLE)?;
    let feed = set.add(Publisher::open_with("b", &options)?, Interest::EVENTS)?;
    let _subscriber = Subscriber::open_with("b", &options)?;
    while set.wait(FOREVER)? != (feed, Interest::EVENTS) {}
    assert!(set.get::<Sender>(feed).is_none());
    let event = set.remove::<Publisher>(feed).unwrap().next_event(NO_WAIT)?;
    assert_eq!((event.joined, event.pid), (true, process::id()));

    let (hand, take) = std::sync::mpsc::channel();
    let thread = thread::spawn(move || -> io::Result<()> {
        loop {
            assert_eq!(set.wait(FOREVER)?.0, requests);
            match set.get::<Server>(requests).unwrap().recv(NO_WAIT) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                request => hand.send(request?.keep()?).unwrap(),
            }
        }
    });
    let mut caller = Caller::open_with("a", &options)?;
    for _ in 0..50 {
        caller.ask(b"dropped", FOREVER, FOREVER)?;
        drop(take.recv().unwrap());
        assert!(caller.recv(FOREVER)?.message.is_err());
    }
    stop.interrupt();
    assert_eq!(kind(thread.join().unwrap()), Some(ErrorKind::Interrupted));
    Ok(())
}

#[test]
fn buffers_are_submitted_in_any_order() -> io::Result<()> {
    let (_folder, mut options) = Folder::new("buffers");
    options.fixed(true).arena_bytes(2 << 20);
    let mut sender = Sender::open_with("a", &options)?;
    let mut receiver = Receiver::open_with("a", &options)?;
    let mut first = sender.acquire(LARGE, NO_WAIT)?;
    drop(sender.acquire(LARGE, NO_WAIT)?);
    let mut second = sender.acquire(LARGE, NO_WAIT)?;
    assert_eq!(first.as_mut_ptr(), sender.arena()?.start);
    first.fill(1);
    second.fill(2);
    sender.submit(&mut second, NO_WAIT)?;
    sender.submit(&mut first, NO_WAIT)?;
    assert!(first.is_empty() && sender.submit(&mut first, NO_WAIT).is_err());
    assert_eq!(receiver.recv(NO_WAIT)?[0], 2);
    let mut last = receiver.recv(NO_WAIT)?;
    assert_eq!(last.arena()?.start as *const u8, last.as_ptr());
    last.finish();
    Ok(())
}

#[test]
fn a_publisher_limits_its_readers_and_tells_its_time() -> io::Result<()> {
    let (_folder, options) = Folder::new("strict");
    let strict = options
        .clone()
        .times(true)
        .lossy(true)
        .no_wake(true)
        .clone();
    let mut publisher = Publisher::open_with("strict", &strict)?;
    let mut subscriber = Subscriber::open_with("strict", &options)?;
    let lossless = Subscriber::open_with("strict", options.clone().lossless(true));
    assert_eq!(kind(lossless), Some(ErrorKind::PermissionDenied));
    assert!(subscriber.sent_ns().is_err());
    assert_eq!(subscriber.fd_timeout(), BRIEF);
    let begin = std::time::Instant::now();
    publisher.send(b"a", FOREVER)?;
    thread::sleep(BRIEF);
    publisher.send(b"b", FOREVER)?;
    let elapsed = begin.elapsed();
    drop(subscriber.recv(FOREVER)?);
    let first_ns = subscriber.sent_ns()?;
    drop(subscriber.recv(FOREVER)?);
    assert!((BRIEF..=elapsed).contains(&Duration::from_nanos(subscriber.sent_ns()? - first_ns)));
    Ok(())
}

#[test]
fn a_stage_forwards_in_place() -> io::Result<()> {
    let (_folder, mut options) = Folder::new("forward");
    options.references(true);
    let mut camera = Sender::open_with("a", &options)?;
    let mut input = Receiver::open_with("a", &options)?;
    let mut output = Sender::open_with("b", &options)?;
    let mut sink = Receiver::open_with("b", &options)?;
    camera.send(&vec![7; LARGE], NO_WAIT)?;
    camera.send(b"small", NO_WAIT)?;
    assert!(output.forward(&mut input.recv(NO_WAIT)?, NO_WAIT)?);
    assert!(!output.forward(&mut input.recv(NO_WAIT)?, NO_WAIT)?);
    camera.send(&vec![8; LARGE], NO_WAIT)?;
    assert!(sink.recv(NO_WAIT)?[..] == vec![7; LARGE]);
    assert_eq!(&sink.recv(NO_WAIT)?[..], b"small");
    assert!(input.recv(NO_WAIT)?[..] == vec![8; LARGE]);
    assert!(input.recv(NO_WAIT).is_err() && sink.recv(NO_WAIT).is_err());
    Ok(())
}
