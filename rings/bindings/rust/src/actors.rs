// SPDX-License-Identifier: Apache-2.0
//! Durable actors: values whose state survives their process and their host.
//!
//! ```no_run
//! use petalith::actors::{Actor, Actors, Result, Turn};
//!
//! #[derive(Default)]
//! struct Counter(u64);
//!
//! impl Actor for Counter {
//!     const KIND: &'static str = "counter";
//!
//!     fn load(state: &[u8], _version: u32) -> Result<Self> {
//!         Ok(Counter(std::str::from_utf8(state)?.parse()?))
//!     }
//!     fn save(&self) -> Result<Vec<u8>> {
//!         Ok(self.0.to_string().into())
//!     }
//!     fn handle(&mut self, turn: &mut Turn) -> Result<()> {
//!         self.0 += 1;
//!         turn.answer(self.0.to_string());
//!         Ok(())
//!     }
//! }
//!
//! let mut shop = Actors::open("shop")?;
//! shop.add::<Counter>()?;
//! assert_eq!(shop.ask("counter/door", "add", "")?, b"1");
//! shop.serve()?;
//! # std::io::Result::Ok(())
//! ```
//!
//! A message, the new state, the answer and all further messages are one replicated record, so each
//! takes effect once. A handler may run again after a failure, so its other effects must be
//! idempotent. The C headers `actors/turn.h` and `actors/durable.h` have all guarantees.
//!
//! A call fails as in [`queues`](crate::queues), or with [`has_failed`] or [`is_dead_letter`].
//!
//! A turn cannot outlive its handler:
//!
//! ```compile_fail,E0521
//! # use petalith::actors::{Actors, Kind};
//! # fn f(shop: &mut Actors) {
//! let mut kept = Vec::new();
//! shop.add_fn(Kind::new("thief"), move |turn| Ok(kept.push(turn))).unwrap();
//! # }
//! ```

use crate::channel::ns;
use crate::error::{c_text, error, text};
pub use crate::queues::{Level, Options};
pub use crate::steps::{State, Step, Waits};
use crate::sys::client::{now_ns, EAGAIN, ENOENT};
use crate::sys::durable::{self as sys, petal_durable, petal_durable_call, petal_turn};
use std::borrow::Cow;
use std::cell::{Cell, UnsafeCell};
use std::ffi::{CStr, CString};
use std::os::raw::{c_char, c_int, c_void};
use std::os::unix::io::{AsFd, BorrowedFd};
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io, mem, ptr, slice};

/// The result of a handler. An error or a panic fails the turn.
///
/// Unless it is [`Reject`], [`Retry`], [`RetryAfter`] or [`UnknownMethod`], it counts as
/// unexpected, and is printed on stderr. A waiting program gets its text. Otherwise the message is
/// tried again after a pause.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// An error for a handler: drop the results, and get the message again after a pause.
#[derive(Clone, Copy, Debug)]
pub struct Retry;

impl fmt::Display for Retry {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the actor wants to try again")
    }
}

impl std::error::Error for Retry {}

/// The same as [`Retry`], with this pause.
#[derive(Clone, Copy, Debug)]
pub struct RetryAfter(pub Duration);

impl fmt::Display for RetryAfter {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        Retry.fmt(out)
    }
}

impl std::error::Error for RetryAfter {}

/// An error for a handler: the message waits for a worker with newer code, as after `-ENOSYS`.
#[derive(Clone, Copy, Debug)]
pub struct UnknownMethod;

impl fmt::Display for UnknownMethod {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the actor does not know the method")
    }
}

impl std::error::Error for UnknownMethod {}

/// An error for a handler: refuse the message for good. The asker gets the text.
#[derive(Clone, Debug)]
pub struct Reject(pub String);

impl fmt::Display for Reject {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for Reject {}

fn has_code(error: &io::Error, code: c_int) -> bool {
    crate::Error::of(error).map_or(false, |error| error.code() == code)
}

/// Whether the actor's handler has failed, and changed nothing. The error has the handler's text.
pub fn has_failed(error: &io::Error) -> bool {
    has_code(error, sys::EREMOTEIO)
}

/// Whether the request has used up the tries of its kind, or an operator has dropped it.
pub fn is_dead_letter(error: &io::Error) -> bool {
    has_code(error, sys::EOWNERDEAD)
}

/// A kind of actors, whose value is the state. A new actor is the default value.
pub trait Actor: Default + 'static {
    /// The KIND of KIND/NAME.
    const KIND: &'static str;
    /// The version of the state. A worker leaves states of higher versions to other workers.
    const VERSION: u32 = 0;

    /// Reads a stored state, and converts it if its version is an earlier one.
    fn load(state: &[u8], version: u32) -> Result<Self>;
    /// The bytes to store after a turn.
    fn save(&self) -> Result<Vec<u8>>;
    /// Handles one message.
    fn handle(&mut self, turn: &mut Turn) -> Result<()>;
    /// The settings of the kind.
    fn kind() -> Kind {
        Kind::new(Self::KIND).version(Self::VERSION)
    }
}

/// The name and the settings of a kind.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Kind {
    name: String,
    version: u32,
    lease: Duration,
    timeout: Duration,
    retries_errors: bool,
    tries: u32,
    in_flight: u32,
    methods: Vec<String>,
}

impl Kind {
    /// A kind with the default settings.
    pub fn new(name: &str) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }

    /// The version with which its states are stored.
    pub fn version(self, version: u32) -> Self {
        Self { version, ..self }
    }

    /// How long a worker may be silent before others get its messages. Default: 2 s.
    pub fn lease(self, lease: Duration) -> Self {
        Self { lease, ..self }
    }

    /// The time for a turn. Default: the lease if that is set, or 60 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Whether an unexpected error leads to another try even if a program waits. Default: no.
    pub fn retry_errors(self, retries_errors: bool) -> Self {
        Self {
            retries_errors,
            ..self
        }
    }

    /// The crashes, timeouts and errors after which a message fails for good. Default: no limit.
    pub fn tries(self, tries: u32) -> Self {
        Self { tries, ..self }
    }

    /// The most turns that this worker has at a time. Default: 128.
    pub fn in_flight(self, in_flight: u32) -> Self {
        Self { in_flight, ..self }
    }

    /// Messages with other methods wait for newer workers, without a run. Default: all methods.
    pub fn methods(self, methods: &[&str]) -> Self {
        let methods = methods.iter().map(|&method| method.into()).collect();
        Self { methods, ..self }
    }
}

/// # Safety
/// `bytes` has `length` readable bytes for `'a`, or `length` is 0.
pub(crate) unsafe fn bytes_of<'a>(bytes: *const c_void, length: u32) -> &'a [u8] {
    match length {
        0 => &[],
        length => slice::from_raw_parts(bytes.cast(), length as usize),
    }
}

/// A zero byte becomes another control character, which the library refuses with a sentence.
pub(crate) fn c_name(name: &str) -> CString {
    CString::new(name.replace('\0', "\x01")).unwrap_or_default()
}

/// One message for one actor. All its effects are stored together after the handler, or none.
///
/// If the library refuses an effect, as for a wrong name, the turn fails with its sentence.
#[derive(Debug)]
pub struct Turn {
    // SAFETY of each use: a Turn exists only during its handler, which gets a reference. The
    // library changes the struct only in calls that take `&mut self`.
    pub(crate) raw: *mut petal_turn,
}

impl Turn {
    fn fields(&self) -> &petal_turn {
        unsafe { &*self.raw }
    }

    fn text_at(&self, string: *const c_char) -> Cow<'_, str> {
        unsafe { CStr::from_ptr(string) }.to_string_lossy()
    }

    /// KIND/NAME of this actor.
    pub fn actor(&self) -> Cow<'_, str> {
        self.text_at(self.fields().actor)
    }

    /// The NAME of KIND/NAME.
    pub fn name(&self) -> Cow<'_, str> {
        self.text_at(self.fields().name)
    }

    /// The name of the timer that has caused this turn, if any.
    pub fn fired(&self) -> Option<Cow<'_, str>> {
        let name = self.fields().timer;
        (!name.is_null()).then(|| self.text_at(name))
    }

    /// The method of the message.
    pub fn method(&self) -> Cow<'_, str> {
        self.text_at(self.fields().method)
    }

    /// The bytes of the message.
    pub fn bytes(&self) -> &[u8] {
        unsafe { bytes_of(self.fields().bytes, self.fields().length) }
    }

    /// The message as a text.
    pub fn text(&self) -> Result<&str> {
        Ok(std::str::from_utf8(self.bytes())?)
    }

    /// KIND/NAME of the sending actor; empty for a program or a timer.
    pub fn sender(&self) -> Cow<'_, str> {
        self.text_at(self.fields().from)
    }

    /// 1, plus the earlier tries of this message that have failed.
    pub fn tries(&self) -> u32 {
        self.fields().tries
    }

    /// Whether the sender waits for an answer.
    pub fn is_ask(&self) -> bool {
        self.fields().is_ask
    }

    /// In the turn that [`Turn::ask`] has named: the answer, or the error.
    pub fn reply(&self) -> io::Result<&[u8]> {
        match self.fields().error {
            0 => Ok(self.bytes()),
            err => Err(error(-err, String::from_utf8_lossy(self.bytes()).into())),
        }
    }

    /// In that turn: the number that [`Turn::ask`] was given.
    pub fn tag(&self) -> u64 {
        self.fields().tag
    }

    /// The stored state and its version; `None` for a new actor. For [`Actors::add_fn`].
    pub fn state(&self) -> Option<(&[u8], u32)> {
        let raw = self.fields();
        (!raw.is_new).then(|| {
            (
                unsafe { bytes_of(raw.state, raw.state_length) },
                raw.version,
            )
        })
    }

    /// Replaces the state. For [`Actors::add_fn`].
    pub fn save(&mut self, state: impl AsRef<[u8]>) {
        let state = state.as_ref();
        unsafe { sys::petal_turn_save(self.raw, state.as_ptr().cast(), state.len()) };
    }

    /// Sets the answer, which is dropped if nobody has asked.
    pub fn answer(&mut self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        unsafe { sys::petal_turn_answer(self.raw, bytes.as_ptr().cast(), bytes.len()) };
    }

    /// Adds a class and a JSON object of fields to the error that the handler returns.
    pub fn describe(&mut self, class: &str, fields: &str) {
        let (class, fields) = (c_name(class), c_name(fields));
        unsafe { sys::petal_turn_describe(self.raw, class.as_ptr(), fields.as_ptr()) };
    }

    /// Sends a message to the actor KIND/NAME.
    pub fn send(&mut self, to: &str, method: &str, bytes: impl AsRef<[u8]>) {
        let (to, method, bytes) = (c_name(to), c_name(method), bytes.as_ref());
        let (at, length) = (bytes.as_ptr().cast(), bytes.len());
        unsafe { sys::petal_turn_send(self.raw, to.as_ptr(), method.as_ptr(), at, length) };
    }

    /// As [`Turn::send`]. The answer or the error comes in a later turn, with the method `then`.
    pub fn ask(&mut self, to: &str, method: &str, bytes: impl AsRef<[u8]>, then: &str, tag: u64) {
        let (to, method, then, bytes) = (c_name(to), c_name(method), c_name(then), bytes.as_ref());
        unsafe {
            sys::petal_turn_ask(
                self.raw,
                to.as_ptr(),
                method.as_ptr(),
                bytes.as_ptr().cast(),
                bytes.len(),
                then.as_ptr(),
                tag,
            )
        };
    }

    /// Puts a message into a plain queue of the ring.
    pub fn put(&mut self, queue: &str, bytes: impl AsRef<[u8]>) {
        let (queue, bytes) = (c_name(queue), bytes.as_ref());
        unsafe {
            sys::petal_turn_put(self.raw, queue.as_ptr(), bytes.as_ptr().cast(), bytes.len())
        };
    }

    /// Sets or replaces the durable timer of a method.
    pub fn timer(&mut self, method: &str, after: Duration, bytes: impl AsRef<[u8]>) {
        let (method, bytes) = (c_name(method), bytes.as_ref());
        let (at, length) = (bytes.as_ptr().cast(), bytes.len());
        unsafe { sys::petal_turn_timer(self.raw, method.as_ptr(), ns(after), at, length) };
    }

    fn set_timer(&mut self, [name, method]: [&str; 2], after: u64, every: u64, bytes: &[u8]) {
        let (name, method) = (c_name(name), c_name(method));
        let (name, method, at) = (name.as_ptr(), method.as_ptr(), bytes.as_ptr().cast());
        unsafe { sys::petal_turn_schedule(self.raw, name, method, after, every, at, bytes.len()) };
    }

    /// Sets or replaces a timer with a name of its own, so that a method can have many.
    pub fn schedule(&mut self, name: &str, method: &str, after: Duration, bytes: impl AsRef<[u8]>) {
        self.set_timer([name, method], ns(after), 0, bytes.as_ref());
    }

    /// As [`Turn::schedule`], but the timer fires after each period, also after a rejection.
    pub fn every(&mut self, name: &str, method: &str, period: Duration, bytes: impl AsRef<[u8]>) {
        // The library refuses 1 ns, whereas 0 would mean once.
        let period = ns(period).max(1);
        self.set_timer([name, method], period, period, bytes.as_ref());
    }

    /// Cancels a timer, if it is set. That of [`Turn::timer`] has the name of its method.
    pub fn cancel(&mut self, name: &str) {
        self.timer(name, crate::FOREVER, "");
    }

    /// Deletes the actor's state and timers at the end of the turn.
    pub fn delete(&mut self) {
        unsafe { sys::petal_turn_delete(self.raw) };
    }

    /// Lets the turn take so long from now on.
    pub fn extend(&mut self, lease: Duration) -> io::Result<()> {
        match unsafe { sys::petal_turn_extend(self.raw, ns(lease)) } {
            0 => Ok(()),
            err => Err(error(-err, "cannot extend the lease of the turn".into())),
        }
    }
}

/// Whether the next turn would begin with this state anyway. A default may be random or incomplete.
fn is_initial<A: Actor>(state: &[u8]) -> bool {
    catch_unwind(|| A::default().save().map_or(false, |fresh| fresh == state)).unwrap_or(false)
}

type Handle = dyn FnMut(&mut Turn) -> Result<()>;

struct Handler {
    handle: Box<Handle>,
    methods: Vec<String>,
}

unsafe extern "C" fn check_method(raw: *mut petal_turn) -> c_int {
    let methods = &(*((*raw).context as *const Handler)).methods;
    let name = CStr::from_ptr((*raw).method).to_bytes();
    if methods.is_empty() || methods.iter().any(|method| method.as_bytes() == name) {
        0
    } else {
        -sys::ENOSYS
    }
}

pub(crate) unsafe fn fail(raw: *mut petal_turn, sentence: &str) -> c_int {
    sys::petal_turn_fail(raw, b"%s\0".as_ptr().cast(), c_name(sentence).as_ptr())
}

unsafe extern "C" fn run(raw: *mut petal_turn) -> c_int {
    let handler = &mut (*((*raw).context as *mut Handler)).handle;
    // The error's own code, which prints and drops it, may panic, too.
    let failure = catch_unwind(AssertUnwindSafe(|| match handler(&mut Turn { raw }) {
        Ok(()) => Ok(0),
        Err(error) if error.is::<Waits>() => Ok(0),
        Err(error) if error.is::<Retry>() => Ok(-EAGAIN),
        Err(error) if error.is::<UnknownMethod>() => Ok(-sys::ENOSYS),
        Err(error) if error.is::<Reject>() => Ok(fail(raw, &error.to_string())),
        Err(error) => match error.downcast_ref::<RetryAfter>() {
            Some(retry) => Ok(sys::petal_turn_retry(raw, ns(retry.0))),
            None => Err(error.to_string()),
        },
    }));
    let sentence = match failure {
        Ok(Ok(result)) => return result,
        Ok(Err(sentence)) => sentence,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
            format!("panic: {}", text.unwrap_or("without a text"))
        }
    };
    fail(raw, &sentence);
    // The text may quote a message, so it must not control a terminal. eprintln!() may panic.
    let line = format!(
        "petalith: '{}' has failed in '{}': {}\n",
        text((*raw).actor),
        text((*raw).method),
        sentence.replace(char::is_control, "?")
    );
    io::Write::write_all(&mut io::stderr(), line.as_bytes()).ok();
    // Unlike -EREMOTEIO, this is no rejection.
    -sys::EIO
}

/// The library holds one reference until `done`, so a call survives its `Pending`.
struct Call {
    raw: UnsafeCell<petal_durable_call>,
    outcome: Cell<Option<io::Result<Vec<u8>>>>,
    is_done: Cell<bool>,
}

unsafe extern "C" fn each(raw: *mut petal_durable_call, actor: *const sys::petal_durable_actor) {
    let state = bytes_of((*actor).state, (*actor).state_length);
    (*((*raw).context as *const Call))
        .outcome
        .set(Some(Ok(state.into())));
}

unsafe extern "C" fn done(raw: *mut petal_durable_call) {
    let call = Rc::from_raw((*raw).context as *const Call);
    let raw = *raw;
    if raw.result < 0 {
        let why = if raw.why.is_null() {
            String::new()
        } else {
            text(raw.why)
        };
        call.outcome.set(Some(Err(error(-raw.result, why))));
    } else if raw.verb != sys::PETAL_DURABLE_READ {
        call.outcome
            .set(Some(Ok(bytes_of(raw.answer, raw.answer_length).into())));
    }
    call.is_done.set(true);
}

/// A call in flight, for [`Actors::wait`]. Its handle sends it at the next wait or step.
#[must_use = "only Actors::wait() tells whether the call has succeeded"]
pub struct Pending {
    call: Rc<Call>,
    durable: *mut petal_durable,
}

impl Pending {
    /// Whether an earlier wait or step has brought the result.
    pub fn is_done(&self) -> bool {
        self.call.is_done.get()
    }
}

impl fmt::Debug for Pending {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Pending")
            .field("is_done", &self.is_done())
            .finish()
    }
}

/// Ends [`Actors::serve`] from another thread.
#[derive(Clone, Debug, Default)]
pub struct Stopper(Arc<Mutex<usize>>); // the address of the handle while it is open

impl Stopper {
    /// The handle begins no more turns, and `serve` returns when the others are stored.
    pub fn stop(&self) {
        let address = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *address != 0 {
            // SAFETY: any thread may make this call, and the lock keeps the handle open.
            unsafe { sys::petal_durable_stop(*address as *mut petal_durable) };
        }
    }
}

/// The durable actors of one ring. An actor is named KIND/NAME. Each thread opens its own handle.
#[derive(Debug)]
pub struct Actors {
    // SAFETY of each use: the handle is open until the drop, and `&mut self` keeps handlers out.
    raw: *mut petal_durable,
    handlers: Vec<*mut Handler>,
    stopper: Stopper,
    timeout: Duration,
}

impl Actors {
    /// Notes where a ring is: `petal://HOST,HOST/RING`, `RING@DIR` or `RING`. It does not wait.
    ///
    /// For tests, `memory:` is a ring of this handle alone, in virtual time and without a
    /// descriptor. With `memory:twice`, each turn runs twice.
    pub fn open(address: &str) -> io::Result<Self> {
        Self::open_with(address, &Options::new())
    }

    /// The same, with options.
    pub fn open_with(address: &str, options: &Options) -> io::Result<Self> {
        let address = c_text(address.as_bytes())?;
        let mut actors = Actors {
            raw: ptr::null_mut(),
            handlers: Vec::new(),
            stopper: Stopper::default(),
            timeout: options.call_timeout(),
        };
        let err = options.with_raw(|client| {
            let raw = sys::petal_durable_options {
                size: mem::size_of::<sys::petal_durable_options>(),
                client,
                data_bytes: 0,
            };
            unsafe { sys::petal_durable_open(address.as_ptr(), &raw, &mut actors.raw) }
        })?;
        if actors.raw.is_null() {
            return Err(io::Error::from_raw_os_error(-err));
        }
        actors.stopper = Stopper(Arc::new(Mutex::new(actors.raw as usize)));
        actors.check(err).map(|_| actors)
    }

    fn check(&self, err: c_int) -> io::Result<c_int> {
        if err < 0 && err != -crate::sys::EINTR {
            return Err(error(-err, unsafe {
                text(sys::petal_durable_why(self.raw))
            }));
        }
        Ok(err)
    }

    /// Becomes a worker for a kind. Its turns run during each step and each waiting call.
    pub fn add<A: Actor>(&mut self) -> io::Result<()> {
        self.add_fn(A::kind(), |turn| {
            let mut actor = match turn.state() {
                Some((state, version)) => A::load(state, version)?,
                None => A::default(),
            };
            let outcome = actor.handle(turn);
            // A workflow keeps its state when it waits, and when it ends with a rejection.
            let is_workflow = turn.fields().workflow != 0;
            match &outcome {
                Err(error) if is_workflow && (error.is::<Waits>() || error.is::<Reject>()) => {}
                Err(_) => return outcome,
                Ok(()) => {}
            }
            let state = actor.save()?;
            let has_effects = unsafe { sys::petal_turn_has_effects(turn.raw) };
            if turn.state().is_some() || has_effects || !is_initial::<A>(&state) {
                turn.save(state);
            }
            outcome
        })
    }

    /// The same for a closure, which can keep other resources, and loads and saves by itself.
    pub fn add_fn(
        &mut self,
        kind: Kind,
        handler: impl FnMut(&mut Turn) -> Result<()> + 'static,
    ) -> io::Result<()> {
        let name = c_text(kind.name.as_bytes())?;
        let context = Box::into_raw(Box::new(Handler {
            handle: Box::new(handler),
            methods: kind.methods,
        }));
        self.handlers.push(context);
        let raw = sys::petal_kind {
            size: mem::size_of::<sys::petal_kind>(),
            name: name.as_ptr(),
            handle: Some(run),
            context: context.cast(),
            state_bytes: 0,
            version: kind.version,
            convert: None,
            lease_ns: ns(kind.lease),
            tries: kind.tries,
            in_flight: kind.in_flight,
            check: Some(check_method),
            timeout_ns: ns(kind.timeout),
            retry: match kind.retries_errors {
                true => sys::PETAL_RETRY_ERRORS,
                false => sys::PETAL_RETRY_TRANSIENT,
            },
            cancel: None,
        };
        self.check(unsafe { sys::petal_durable_add(self.raw, &raw) })
            .map(drop)
    }

    /// Runs turns until [`Stopper::stop`], SIGTERM or SIGINT.
    pub fn serve(&mut self) -> io::Result<()> {
        self.check(unsafe { sys::petal_durable_serve(self.raw) })
            .map(drop)
    }

    /// A value that another thread can use to end [`Actors::serve`].
    pub fn stopper(&self) -> Stopper {
        self.stopper.clone()
    }

    fn start(
        &mut self,
        verb: u32,
        [to, method]: [&str; 2],
        bytes: &[u8],
        id: Option<&str>,
    ) -> io::Result<Pending> {
        let (to, method) = (c_text(to.as_bytes())?, c_text(method.as_bytes())?);
        let id = id.map(|id| c_text(id.as_bytes())).transpose()?;
        let call = Rc::new(Call {
            raw: UnsafeCell::new(petal_durable_call {
                size: mem::size_of::<petal_durable_call>(),
                verb,
                to: to.as_ptr(),
                method: method.as_ptr(),
                bytes: bytes.as_ptr().cast(),
                length: bytes.len(),
                id: id.as_ref().map_or(ptr::null(), |id| id.as_ptr()),
                deadline_ns: now_ns().saturating_add(ns(self.timeout)),
                done: Some(done),
                each: Some(each),
                // SAFETY: the struct has only numbers and pointers.
                ..unsafe { mem::zeroed() }
            }),
            outcome: Cell::new(None),
            is_done: Cell::new(false),
        });
        let context = Rc::into_raw(call.clone());
        // SAFETY: the library copies the texts, and the reference in `context` keeps the struct.
        unsafe {
            (*call.raw.get()).context = context as *mut c_void;
            let err = sys::petal_durable_start(self.raw, call.raw.get());
            if err < 0 {
                drop(Rc::from_raw(context));
                self.check(err)?;
            }
        }
        Ok(Pending {
            call,
            durable: self.raw,
        })
    }

    /// Begins [`Actors::send`]. A repeated message with the same `id` has no effect.
    pub fn start_send(
        &mut self,
        to: &str,
        method: &str,
        bytes: impl AsRef<[u8]>,
        id: Option<&str>,
    ) -> io::Result<Pending> {
        self.start(sys::PETAL_DURABLE_SEND, [to, method], bytes.as_ref(), id)
    }

    /// Begins [`Actors::ask`]. A repeated message with the same `id` gets the first answer.
    pub fn start_ask(
        &mut self,
        to: &str,
        method: &str,
        bytes: impl AsRef<[u8]>,
        id: Option<&str>,
    ) -> io::Result<Pending> {
        self.start(sys::PETAL_DURABLE_ASK, [to, method], bytes.as_ref(), id)
    }

    /// Waits for the answer of a call. Other calls and turns go on meanwhile.
    pub fn wait(&mut self, pending: Pending) -> io::Result<Vec<u8>> {
        if !pending.is_done() && pending.durable != self.raw {
            return Err(error(
                crate::sys::EINVAL,
                "the call belongs to another handle".into(),
            ));
        }
        while !pending.is_done() {
            let err = unsafe { sys::petal_durable_step(self.raw, u64::MAX) };
            if !pending.is_done() {
                self.check(err)?;
            }
        }
        pending.call.outcome.take().unwrap_or(Ok(Vec::new()))
    }

    /// Sends a message, and waits until the ring has it.
    pub fn send(&mut self, to: &str, method: &str, bytes: impl AsRef<[u8]>) -> io::Result<()> {
        let pending = self.start_send(to, method, bytes, None)?;
        self.wait(pending).map(drop)
    }

    /// Sends a message, and waits for the actor's answer.
    pub fn ask(&mut self, to: &str, method: &str, bytes: impl AsRef<[u8]>) -> io::Result<Vec<u8>> {
        let pending = self.start_ask(to, method, bytes, None)?;
        self.wait(pending)
    }

    /// The stored state of an actor, without a turn; `None` if there is no such actor.
    pub fn state(&mut self, actor: &str) -> io::Result<Option<Vec<u8>>> {
        let pending = self.start(sys::PETAL_DURABLE_READ, [actor, ""], &[], None)?;
        match self.wait(pending) {
            Err(error) if has_code(&error, ENOENT) => Ok(None),
            outcome => outcome.map(Some),
        }
    }

    /// Cancels the actor's workflows: the step that each one awaits fails. This is a send.
    pub fn cancel(&mut self, actor: &str) -> io::Result<()> {
        let pending = self.start(sys::PETAL_DURABLE_CANCEL, [actor, ""], &[], None)?;
        self.wait(pending).map(drop)
    }

    /// For the address `memory:`: lets time pass, so that timers fire and retries run.
    pub fn advance(&mut self, length: Duration) -> io::Result<()> {
        self.check(unsafe { sys::petal_durable_advance(self.raw, ns(length)) })
            .map(drop)
    }

    /// For the address `memory:`: removes the first message of a plain queue.
    pub fn take(&mut self, queue: &str) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = ptr::null();
        match unsafe { sys::petal_durable_take(self.raw, c_name(queue).as_ptr(), &mut bytes) } {
            err if err == -ENOENT => Ok(None),
            length => Ok(Some(
                unsafe { bytes_of(bytes, self.check(length)? as u32) }.into(),
            )),
        }
    }

    /// Does what needs no wait. Returns false after a stop, when all turns are stored.
    ///
    /// An event loop calls this when the descriptor is readable, and after an add or a start.
    pub fn step(&mut self) -> io::Result<bool> {
        let err = self.check(unsafe { sys::petal_durable_step(self.raw, 0) })?;
        Ok(err != sys::PETAL_DURABLE_STOPPED)
    }
}

impl AsFd for Actors {
    fn as_fd(&self) -> BorrowedFd<'_> {
        unsafe { BorrowedFd::borrow_raw(sys::petal_durable_fd(self.raw)) }
    }
}

impl Drop for Actors {
    fn drop(&mut self) {
        *self
            .stopper
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = 0;
        unsafe { sys::petal_durable_close(self.raw) };
        for handler in self.handlers.drain(..) {
            // SAFETY: the box is from add_fn(), and the library calls it no more.
            drop(unsafe { Box::from_raw(handler) });
        }
    }
}
