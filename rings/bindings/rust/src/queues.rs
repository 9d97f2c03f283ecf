// SPDX-License-Identifier: Apache-2.0
//! The replicated queues of a cluster, from any host.
//!
//! ```no_run
//! use petalith::queues::Client;
//!
//! let client = Client::open("petal://a,b,c/shop")?;
//! let jobs = client.queue("jobs")?;
//! jobs.put("hello")?;
//! for message in jobs {
//!     let message = message?;
//!     println!("{}", String::from_utf8_lossy(&message));
//!     message.ack()?;
//! }
//! # std::io::Result::Ok(())
//! ```
//!
//! A failover is only a pause. The C header `fabric/client.h` has all guarantees and limits.
//!
//! | error | meaning |
//! |---|---|
//! | [`is_stale`] | The lease has ended, so the message goes to another worker. |
//! | `WouldBlock` | The ring was full or closed until the timeout, and nothing was done. |
//! | `TimedOut` | The outcome was not known in time, or whether the queue is empty. |
//! | [`is_refused`] | A take got only messages that the queue's key does not open. |
//! | [`is_expired`] | The history no longer has the next message of a reader. |
//! | `PermissionDenied` | The key is wrong, or lacks the right; or the queue has another owner. |
//! | `NotFound` | There is no such ring or queue. |
//!
//! A message can be finished only once:
//!
//! ```compile_fail,E0382
//! # fn f(message: petalith::queues::Message) {
//! message.ack().unwrap();
//! message.ack().unwrap();
//! # }
//! ```

use crate::channel::ns;
use crate::error::{c_text, error, text};
use crate::sys::client::{self as sys, petal_client_call, petal_output, petal_receipt};
use std::cell::{Cell, RefCell, UnsafeCell};
use std::ffi::CString;
use std::os::raw::c_char;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::io::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{fmt, io, mem, ops, ptr, slice};

mod history;
mod in_place;
pub use history::{is_expired, Position, Record};
pub use in_place::Loan;
use in_place::View;

/// The delay of a message that was dropped unfinished.
const RETRY: Duration = Duration::from_secs(1);

/// Whether an error says that a lease has ended.
pub fn is_stale(error: &io::Error) -> bool {
    crate::Error::of(error).map_or(false, |error| error.code() == sys::ESTALE)
}

/// Whether a take got only messages that are forged, damaged, or sealed by an unknown key.
pub fn is_refused(error: &io::Error) -> bool {
    crate::Error::of(error).map_or(false, |error| error.code() == sys::EBADMSG)
}

/// The failures that a put or an acknowledgement must be able to survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum Level {
    /// The death of this program.
    Local = sys::PETAL_LEVEL_LOCAL,
    /// The loss of any one node.
    Mem2 = sys::PETAL_LEVEL_MEM2,
    /// The loss of any two nodes.
    Mem3 = sys::PETAL_LEVEL_MEM3,
    /// A power cut everywhere, and the loss of one disk.
    Disk2 = sys::PETAL_LEVEL_DISK2,
    /// A power cut everywhere, and the loss of two disks.
    Disk3 = sys::PETAL_LEVEL_DISK3,
}

/// The options of a [`Client`].
#[derive(Clone, Default)]
pub struct Options {
    key: Option<(String, String)>,
    ca_file: Option<PathBuf>,
    level: Option<Level>,
    timeout: Option<Duration>,
    bare: bool,
}

impl Options {
    /// The defaults.
    pub fn new() -> Self {
        Self::default()
    }

    /// The client's key. Default: `$PETAL_KEY_ID` and `$PETAL_KEY_SECRET`.
    pub fn key(&mut self, id: &str, secret: &str) -> &mut Self {
        self.key = Some((id.into(), secret.into()));
        self
    }

    /// The trusted certificates. Default: `$PETAL_CA_FILE`, or those of the host.
    pub fn ca_file(&mut self, path: impl AsRef<Path>) -> &mut Self {
        self.ca_file = Some(path.as_ref().into());
        self
    }

    /// The level for which puts and acknowledgements wait. Default: the ring's least level.
    pub fn level(&mut self, level: Level) -> &mut Self {
        self.level = Some(level);
        self
    }

    /// The time that each call may take, except for a take and a drain. Default: a minute.
    pub fn timeout(&mut self, timeout: Duration) -> &mut Self {
        self.timeout = Some(timeout);
        self
    }

    /// Reads have no times, and come from this host's copy of the ring, which may lag.
    pub fn bare(&mut self) -> &mut Self {
        self.bare = true;
        self
    }

    pub(crate) fn call_timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(60))
    }

    /// The struct and its texts are valid during `open`.
    pub(crate) fn with_raw<T>(
        &self,
        open: impl FnOnce(&sys::petal_client_options) -> T,
    ) -> io::Result<T> {
        let key = self.key.as_ref();
        let texts = [
            key.map(|key| c_text(key.0.as_bytes())).transpose()?,
            key.map(|key| c_text(key.1.as_bytes())).transpose()?,
            self.ca_file
                .as_ref()
                .map(|path| c_text(path.as_os_str().as_bytes()))
                .transpose()?,
        ];
        let pointer = |i: usize| texts[i].as_ref().map_or(ptr::null(), |text| text.as_ptr());
        let raw = sys::petal_client_options {
            size: mem::size_of::<sys::petal_client_options>(),
            key_id: pointer(0),
            key_secret: pointer(1),
            ca_file: pointer(2),
            level: self.level.map_or(0, |level| level as u32),
            flags: if self.bare { sys::PETAL_CLIENT_BARE } else { 0 },
            dirs: ptr::null(),
            dir_count: 0,
        };
        Ok(open(&raw))
    }
}

/// The secret stays out of logs.
impl fmt::Debug for Options {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Options")
            .field("key_id", &self.key.as_ref().map(|key| &key.0))
            .finish_non_exhaustive()
    }
}

/// The files of a sealed queue, for [`Queue::seal`]. `petal key` makes them.
#[derive(Clone, Debug)]
#[must_use]
pub struct Keys {
    key: PathBuf,
    sign: Option<PathBuf>,
    signers: Option<PathBuf>,
}

impl Keys {
    /// The queue's key file, which producers and consumers share.
    pub fn new(key_file: impl Into<PathBuf>) -> Self {
        Self {
            key: key_file.into(),
            sign: None,
            signers: None,
        }
    }

    /// Signs each message that the client puts with this key.
    pub fn sign(self, file: impl Into<PathBuf>) -> Self {
        Self {
            sign: Some(file.into()),
            ..self
        }
    }

    /// Accepts only messages that one of the originators in this file has signed.
    pub fn signers(self, file: impl Into<PathBuf>) -> Self {
        Self {
            signers: Some(file.into()),
            ..self
        }
    }
}

/// The settings of a new ring.
#[derive(Clone, Debug)]
pub struct Ring<'a> {
    /// The names of its queues. Default: one queue with the name of the ring. A queue may
    /// have settings of its own: `"audit:follows=jobs:slots=64:lease_ms=500:known_ids=0"`. A new
    /// ring also gets the queue `dead`.
    pub queues: &'a [&'a str],
    /// Its memory in bytes, a power of two. Default: 0, it grows and shrinks with the work.
    pub size: u64,
    /// How long a worker may keep a message. Default: a minute.
    pub lease: Duration,
    /// How many ids each queue remembers. Default: up to 16,384.
    pub known_ids: Option<u64>,
    /// Its least level. Default: `Mem2` for a new ring, and any level for an existing one.
    pub level: Option<Level>,
}

impl Default for Ring<'_> {
    fn default() -> Self {
        Ring {
            queues: &[],
            size: 0,
            lease: Duration::from_nanos(sys::PETAL_SPEC_LEASE_NS),
            known_ids: None,
            level: None,
        }
    }
}

/// A message to put, from [`Queue::output`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Output {
    queue: u32,
    data: Vec<u8>,
    delay: Duration,
    expires: Duration,
    key: u64,
    id: u64,
}

impl Output {
    /// The time before a worker can get the message.
    pub fn delay(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// The time after which no worker gets the message.
    pub fn expires(self, expires: Duration) -> Self {
        Self { expires, ..self }
    }

    /// Messages with the same key are handed out in order, and one at a time. 0: no key.
    pub fn key(self, key: u64) -> Self {
        Self { key, ..self }
    }

    /// The queue drops a repetition with this id, and a put of another message fails. 0: no id.
    pub fn id(self, id: u64) -> Self {
        Self { id, ..self }
    }

    fn raw(&self) -> petal_output {
        petal_output {
            queue: self.queue,
            // The library refuses the largest number, so a longer message is never cut.
            length: self.data.len().try_into().unwrap_or(u32::MAX),
            bytes: self.data.as_ptr().cast(),
            after_ns: ns(self.delay),
            expires_ns: ns(self.expires),
            outlives: false,
            has_span: false,
            trace: ptr::null(),
            key: self.key,
            id: self.id,
        }
    }
}

/// The memory to which a call points.
#[derive(Default)]
struct Arguments {
    receipts: Vec<petal_receipt>,
    outputs: Vec<Output>,
    loan: Option<petal_output>,
    request: Option<CString>,
}

struct Taken {
    data: Vec<u8>,
    /// Has the bytes instead of `data`.
    view: Option<View>,
    name: String,
    originator: String,
    redelivered: u32,
    key: u64,
    receipt: petal_receipt,
}

#[derive(Default)]
struct Outcome {
    taken: Vec<Taken>,
    answer: String,
}

/// The library holds one reference until `done`, so a call survives its `Pending`.
struct Call {
    raw: UnsafeCell<petal_client_call>,
    client: *mut sys::petal_client,
    arguments: Arguments,
    raw_outputs: Vec<petal_output>,
    is_done: Cell<bool>,
    outcome: RefCell<Option<io::Result<Outcome>>>,
}

impl Drop for Call {
    fn drop(&mut self) {
        self.give_back_unseen();
    }
}

impl Call {
    /// Gives back the messages that the program has never seen.
    fn give_back_unseen(&self) {
        if let Some(Ok(outcome)) = self.outcome.take() {
            for taken in outcome.taken {
                give_back(self.client, taken.receipt, Duration::ZERO);
            }
        }
    }
}

unsafe extern "C" fn done(raw: *mut petal_client_call) {
    let call = Rc::from_raw((*raw).context as *const Call);
    let raw = &*raw;
    let optional = |string: *const c_char| {
        if string.is_null() {
            String::new()
        } else {
            text(string)
        }
    };
    let count = if raw.verb == sys::PETAL_CLIENT_TAKE {
        raw.result
    } else {
        0
    };
    // A forward has consumed its messages, so the program cannot give them back.
    if raw.result < 0 && raw.verb == sys::PETAL_CLIENT_FORWARD {
        for receipt in &call.arguments.receipts {
            give_back(call.client, *receipt, RETRY);
        }
    }
    let outcome = if raw.result < 0 {
        Err(error(-raw.result, optional(raw.why)))
    } else {
        let taken = (0..count as usize).map(|i| {
            let message = &**raw.messages.add(i);
            let is_view = raw.flags & sys::PETAL_CLIENT_VIEW != 0;
            Taken {
                view: is_view.then(|| View(*raw.messages.add(i))),
                data: match message.length {
                    length if length == 0 || is_view => Vec::new(),
                    length => slice::from_raw_parts(message.bytes.cast(), length as usize).into(),
                },
                name: optional(message.name),
                originator: optional(message.originator),
                redelivered: message.redelivered,
                key: message.key,
                receipt: message.receipt,
            }
        });
        Ok(Outcome {
            taken: taken.collect(),
            answer: optional(raw.answer),
        })
    };
    call.outcome.replace(Some(outcome));
    call.is_done.set(true);
}

fn raw_call(verb: u32, timeout: Duration) -> petal_client_call {
    petal_client_call {
        size: mem::size_of::<petal_client_call>(),
        verb,
        deadline_ns: sys::now_ns().saturating_add(ns(timeout)),
        done: Some(done),
        // SAFETY: the struct has only numbers and pointers.
        ..unsafe { mem::zeroed() }
    }
}

fn start(
    client: *mut sys::petal_client,
    raw: petal_client_call,
    arguments: Arguments,
) -> io::Result<Rc<Call>> {
    let outputs = arguments.outputs.iter().map(Output::raw);
    let call = Rc::new(Call {
        raw: UnsafeCell::new(raw),
        client,
        raw_outputs: outputs.chain(arguments.loan).collect(),
        arguments,
        is_done: Cell::new(false),
        outcome: RefCell::new(None),
    });
    let count = |length: usize| length.try_into().unwrap_or(u32::MAX);
    let raw = call.raw.get();
    // SAFETY: the client is open, and the reference in `context` keeps all that `raw` points to.
    unsafe {
        (*raw).receipts = call.arguments.receipts.as_ptr();
        (*raw).receipt_count = count(call.arguments.receipts.len());
        (*raw).outputs = call.raw_outputs.as_ptr();
        (*raw).output_count = count(call.raw_outputs.len());
        (*raw).request = call
            .arguments
            .request
            .as_ref()
            .map_or(ptr::null(), |text| text.as_ptr());
        (*raw).context = Rc::into_raw(call.clone()) as *mut _;
        let err = sys::petal_client_start(client, raw);
        if err < 0 {
            drop(Rc::from_raw((*raw).context as *const Call));
            return Err(error(-err, text(sys::petal_client_why(client))));
        }
    }
    Ok(call)
}

/// If this fails, the message returns when its lease ends.
fn give_back(client: *mut sys::petal_client, receipt: petal_receipt, delay: Duration) {
    let raw = petal_client_call {
        for_ns: ns(delay),
        ..raw_call(sys::PETAL_CLIENT_RELEASE, Duration::from_secs(10))
    };
    let _ = start(
        client,
        raw,
        Arguments {
            receipts: vec![receipt],
            ..Default::default()
        },
    );
}

/// A call under way. Its client sends it at the next wait or [`Client::step`].
///
/// A take that is dropped gives its messages back. Other calls go on while the client is in use.
#[must_use = "only wait() tells whether the call has succeeded"]
pub struct Pending<'c, T> {
    client: &'c Client,
    call: Rc<Call>,
    convert: fn(&'c Client, Outcome) -> T,
    is_take: bool,
}

impl<T> Pending<'_, T> {
    /// Whether an earlier wait or step has brought the result.
    pub fn is_done(&self) -> bool {
        self.call.is_done.get()
    }

    /// Waits for the result. Other calls of the client go on meanwhile.
    pub fn wait(self) -> io::Result<T> {
        loop {
            if let Some(outcome) = self.call.outcome.take() {
                return outcome.map(|outcome| (self.convert)(self.client, outcome));
            }
            // SAFETY: the client is open, and only this thread has it.
            unsafe {
                if sys::petal_client_step(self.client.raw, u64::MAX) == -crate::sys::EINVAL {
                    let why = text(sys::petal_client_why(self.client.raw));
                    return Err(error(crate::sys::EINVAL, why));
                }
            }
        }
    }
}

impl<T> Drop for Pending<'_, T> {
    fn drop(&mut self) {
        if !self.is_take || (self.is_done() && self.call.outcome.borrow().is_none()) {
            return;
        }
        // SAFETY: the client is open, and ignores a call that has ended.
        unsafe { sys::petal_client_cancel(self.client.raw, self.call.raw.get()) };
        // The first step ends the take, and the second one sends what it has brought back.
        self.client.step();
        self.call.give_back_unseen();
        self.client.step();
    }
}

impl<T> fmt::Debug for Pending<'_, T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Pending")
            .field("is_done", &self.is_done())
            .finish()
    }
}

/// A connection to the queues of one ring. It may move to another thread, but not be shared.
///
/// When it is dropped, its unfinished messages return to their queues.
#[derive(Debug)]
pub struct Client {
    raw: *mut sys::petal_client,
    address: String,
    timeout: Duration,
}

// SAFETY: all other references to its calls are in values that borrow the client.
unsafe impl Send for Client {}

impl Client {
    /// Notes where a ring is: `petal://HOST,HOST/RING`, `RING@DIR` or `RING`. It does not wait.
    pub fn open(address: &str) -> io::Result<Self> {
        Self::open_with(address, &Options::new())
    }

    /// The same, with options.
    pub fn open_with(address: &str, options: &Options) -> io::Result<Self> {
        let name = c_text(address.as_bytes())?;
        let mut client = Client {
            raw: ptr::null_mut(),
            address: address.into(),
            timeout: options.call_timeout(),
        };
        // SAFETY: all pointers are valid during the call.
        match options.with_raw(|raw| unsafe {
            sys::petal_client_open(name.as_ptr(), raw, 0, &mut client.raw)
        })? {
            0 => Ok(client),
            err if client.raw.is_null() => Err(io::Error::from_raw_os_error(-err)),
            // SAFETY: a failed open also gives a client.
            err => Err(error(-err, unsafe {
                text(sys::petal_client_why(client.raw))
            })),
        }
    }

    fn start<'c, T>(
        &'c self,
        raw: petal_client_call,
        arguments: Arguments,
        convert: fn(&'c Client, Outcome) -> T,
    ) -> io::Result<Pending<'c, T>> {
        let is_take = raw.verb == sys::PETAL_CLIENT_TAKE;
        Ok(Pending {
            client: self,
            call: start(self.raw, raw, arguments)?,
            convert,
            is_take,
        })
    }

    /// Finds a queue. The first call waits until the client has reached the ring.
    pub fn queue(&self, name: &str) -> io::Result<Queue<'_>> {
        let c_name = c_text(name.as_bytes())?;
        // SAFETY: the client is open.
        let find = || unsafe { sys::petal_client_queue(self.raw, c_name.as_ptr()) };
        // A closed shard delays only the second look.
        for until in [sys::PETAL_LOOK_ANY_SHARD, 0] {
            if matches!(-find(), sys::EAGAIN | sys::ENOENT) {
                self.look_until(until)?;
            }
        }
        match u32::try_from(find()) {
            Ok(number) => Ok(Queue {
                client: self,
                number,
                // SAFETY: the client is open.
                since: unsafe { sys::petal_client_queue_since(self.raw, number) },
                lease: Duration::ZERO,
                until: 0,
            }),
            Err(_) => Err(error(
                sys::ENOENT,
                format!("'{}' has no queue '{name}'", self.address),
            )),
        }
    }

    /// Creates the ring, unless it exists. An existing ring must have these queues and a named
    /// level, or the error is `InvalidInput`. It may have further queues, and keeps its other
    /// settings.
    pub fn create(&self, ring: &Ring<'_>) -> io::Result<()> {
        self.create_sharded(ring, 1)
    }

    /// As [`Client::create`], but a new ring gets up to 64 shards. Each has its own primary, the
    /// ring's size, and a share of the keys. Since 0.5.0.
    pub fn create_sharded(&self, ring: &Ring<'_>, shards: u32) -> io::Result<()> {
        let names = ring.queues.iter().map(|name| c_text(name.as_bytes()));
        let names = names.collect::<io::Result<Vec<_>>>()?;
        let queues: Vec<_> = names.iter().map(|name| name.as_ptr()).collect();
        // A node reads no greater numbers. It refuses this limit with a sentence.
        let limit = |number: u64| number.min(i64::MAX as u64);
        let spec = sys::petal_spec {
            size: mem::size_of::<sys::petal_spec>(),
            data_bytes: limit(ring.size),
            slots: sys::PETAL_SPEC_SLOTS,
            lease_ns: limit(ns(ring.lease)),
            known_ids: ring.known_ids.map_or(sys::PETAL_SPEC_IDS_BY_SIZE, limit),
            queues: queues.as_ptr(),
            queue_count: queues.len().try_into().unwrap_or(u32::MAX),
            level: ring.level.map_or(0, |level| level as u32),
            flags: 0,
            shards: shards.into(),
        };
        let deadline = sys::now_ns().saturating_add(ns(self.timeout));
        loop {
            // SAFETY: the client is open, and all pointers are valid during the call.
            let err = unsafe { sys::petal_client_create(self.raw, &spec, deadline) };
            if err != -sys::EINTR {
                return self.check(err);
            }
        }
    }

    fn check(&self, err: i32) -> io::Result<()> {
        if err >= 0 {
            return Ok(());
        }
        // SAFETY: the client is open.
        Err(error(-err, unsafe {
            text(sys::petal_client_why(self.raw))
        }))
    }

    /// The settings and the counts of the ring and its queues, as JSON.
    pub fn look(&self) -> io::Result<String> {
        self.look_until(0)
    }

    fn look_until(&self, until: u32) -> io::Result<String> {
        let mut raw = raw_call(sys::PETAL_CLIENT_LOOK, self.timeout);
        raw.until = until;
        self.start(raw, Arguments::default(), |_, outcome| outcome.answer)?
            .wait()
    }

    /// Sends one of the requests of petald(8) to a node. Both texts are JSON.
    pub fn ask(&self, request: &str) -> io::Result<String> {
        let arguments = Arguments {
            request: Some(c_text(request.as_bytes())?),
            ..Default::default()
        };
        let raw = raw_call(sys::PETAL_CLIENT_ASK, self.timeout);
        self.start(raw, arguments, |_, outcome| outcome.answer)?
            .wait()
    }

    /// Begins [`forward`](Self::forward), and does not wait.
    pub fn start_forward<'m>(
        &self,
        messages: impl IntoIterator<Item = Message<'m>>,
        outputs: impl IntoIterator<Item = Output>,
    ) -> io::Result<Pending<'_, ()>> {
        self.start_forward_with(messages, outputs, 0)
    }

    fn start_forward_with<'m>(
        &self,
        messages: impl IntoIterator<Item = Message<'m>>,
        outputs: impl IntoIterator<Item = Output>,
        flags: u32,
    ) -> io::Result<Pending<'_, ()>> {
        let mut messages: Vec<_> = messages.into_iter().collect();
        let arguments = Arguments {
            receipts: messages
                .iter()
                .map(|message| message.taken.receipt)
                .collect(),
            outputs: outputs.into_iter().collect(),
            ..Default::default()
        };
        let raw = petal_client_call {
            flags,
            ..raw_call(sys::PETAL_CLIENT_FORWARD, self.timeout)
        };
        let pending = self.start(raw, arguments, |_, _| ())?;
        messages
            .iter_mut()
            .for_each(|message| message.is_open = false);
        Ok(pending)
    }

    /// Finishes up to 64 messages and puts up to 256 others, all or nothing.
    pub fn forward<'m>(
        &self,
        messages: impl IntoIterator<Item = Message<'m>>,
        outputs: impl IntoIterator<Item = Output>,
    ) -> io::Result<()> {
        self.start_forward_with(messages, outputs, sys::PETAL_CLIENT_BLOCKING)?
            .wait()
    }

    /// Puts up to 256 messages with their options, all or nothing.
    pub fn put(&self, outputs: impl IntoIterator<Item = Output>) -> io::Result<()> {
        self.forward([], outputs)
    }

    /// Finishes messages. Each group of 64 is finished as a whole, or not at all.
    pub fn ack<'m>(&self, messages: impl IntoIterator<Item = Message<'m>>) -> io::Result<()> {
        let mut messages = messages.into_iter().peekable();
        let mut groups = Vec::new();
        while messages.peek().is_some() {
            groups.push(
                self.start_forward(messages.by_ref().take(sys::PETAL_CLIENT_RECEIPTS_MAX), [])?,
            );
        }
        groups.into_iter().try_for_each(Pending::wait)
    }

    /// Sends the calls that were begun, and takes the answers that have come. An event loop calls
    /// it after a start, and when the client's descriptor is readable.
    pub fn step(&self) {
        // SAFETY: the client is open, and only this thread has it.
        unsafe { sys::petal_client_step(self.raw, 0) };
    }
}

impl AsFd for Client {
    fn as_fd(&self) -> BorrowedFd<'_> {
        // SAFETY: the descriptor lives as long as the client.
        unsafe { BorrowedFd::borrow_raw(sys::petal_client_fd(self.raw)) }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // SAFETY: nothing borrows the client any more.
        unsafe { sys::petal_client_close(self.raw) };
    }
}

/// A queue of a ring. As an iterator, it takes one message after the other, and never ends.
#[derive(Clone, Debug)]
pub struct Queue<'c> {
    client: &'c Client,
    number: u32,
    since: u64,
    lease: Duration,
    until: u32,
}

impl<'c> Queue<'c> {
    /// A later queue may have got the number of this one.
    fn number(&self) -> u32 {
        // SAFETY: the client is open.
        if unsafe { sys::petal_client_queue_since(self.client.raw, self.number) } == self.since {
            self.number
        } else {
            sys::PETAL_CLIENT_REMOVED
        }
    }

    /// Lets takes ask for this lease, instead of the queue's own.
    #[must_use]
    pub fn with_lease(self, lease: Duration) -> Self {
        Self { lease, ..self }
    }

    /// Lets a take of several messages return up to 64 of each key, and not only the oldest one.
    ///
    /// Finish them in their order, and release the later ones together with one that fails.
    #[must_use]
    pub fn with_key_batches(self) -> Self {
        let until = sys::PETAL_TAKE_KEY_BATCHES;
        Self { until, ..self }
    }

    /// From now on, the client encrypts and decrypts all messages of this queue.
    pub fn seal(&self, keys: &Keys) -> io::Result<()> {
        let c_path = |path: &PathBuf| c_text(path.as_os_str().as_bytes());
        let key = c_path(&keys.key)?;
        let sign = keys.sign.as_ref().map(c_path).transpose()?;
        let signers = keys.signers.as_ref().map(c_path).transpose()?;
        let raw = sys::petal_client_keys {
            size: mem::size_of::<sys::petal_client_keys>(),
            key_file: key.as_ptr(),
            sign_file: sign.as_ref().map_or(ptr::null(), |path| path.as_ptr()),
            signers_file: signers.as_ref().map_or(ptr::null(), |path| path.as_ptr()),
        };
        // SAFETY: the client is open, and all pointers are valid during the call.
        let seal = || unsafe { sys::petal_client_seal(self.client.raw, self.number(), &raw) };
        let mut err = seal();
        if err == -sys::EAGAIN {
            self.client.look()?;
            err = seal();
        }
        self.client.check(err)
    }

    /// Makes a message for this queue, which can get options before it is put.
    pub fn output(&self, data: impl Into<Vec<u8>>) -> Output {
        Output {
            queue: self.number(),
            data: data.into(),
            delay: Duration::ZERO,
            expires: Duration::ZERO,
            key: 0,
            id: 0,
        }
    }

    /// Puts a message, and waits until it is safe.
    pub fn put(&self, data: impl Into<Vec<u8>>) -> io::Result<()> {
        self.start_put([data])?.wait()
    }

    /// Begins to put up to 256 messages, all or nothing.
    pub fn start_put(
        &self,
        items: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> io::Result<Pending<'c, ()>> {
        self.client
            .start_forward([], items.into_iter().map(|data| self.output(data)))
    }

    /// Waits for a message. The result is `None` after the timeout.
    pub fn recv(&self, timeout: Duration) -> io::Result<Option<Message<'c>>> {
        Ok(self.recv_many(1, timeout)?.pop())
    }

    /// Waits for a message, and takes up to `most`. The list is empty after the timeout.
    pub fn recv_many(&self, most: u32, timeout: Duration) -> io::Result<Vec<Message<'c>>> {
        self.start_recv(most, timeout)?.wait()
    }

    /// Begins [`recv_many`](Self::recv_many), and does not wait.
    pub fn start_recv(
        &self,
        most: u32,
        timeout: Duration,
    ) -> io::Result<Pending<'c, Vec<Message<'c>>>> {
        self.start_recv_with(most, timeout, 0)
    }

    fn start_recv_with(
        &self,
        most: u32,
        timeout: Duration,
        flags: u32,
    ) -> io::Result<Pending<'c, Vec<Message<'c>>>> {
        let raw = petal_client_call {
            flags,
            queue: self.number(),
            most: most.min(sys::PETAL_CLIENT_TAKE_MAX),
            for_ns: ns(self.lease),
            until: self.until,
            ..raw_call(sys::PETAL_CLIENT_TAKE, timeout)
        };
        self.client
            .start(raw, Arguments::default(), |client, outcome| {
                outcome
                    .taken
                    .into_iter()
                    .map(|taken| Message {
                        client,
                        taken,
                        is_open: true,
                    })
                    .collect()
            })
    }

    /// Waits until workers have finished all messages that the queue has now.
    pub fn drain(&self, timeout: Duration) -> io::Result<()> {
        self.run(sys::PETAL_CLIENT_DRAIN, timeout, Duration::ZERO)
    }

    /// Waits until this client is the only consumer. `false`: another program still owns the queue.
    ///
    /// The client renews its ownership while it waits or steps. A program that hangs for the
    /// queue's lease loses the queue and its messages, and then gets `PermissionDenied`.
    pub fn own(&self, timeout: Duration) -> io::Result<bool> {
        match self.run(sys::PETAL_CLIENT_OWN, timeout, self.lease) {
            Err(error) if crate::Error::of(&error).map(|e| e.code()) == Some(sys::EBUSY) => {
                Ok(false)
            }
            other => other.map(|()| true),
        }
    }

    /// Gives up the ownership, and gives unfinished messages back.
    pub fn disown(&self) -> io::Result<()> {
        self.run(
            sys::PETAL_CLIENT_DISOWN,
            self.client.timeout,
            Duration::ZERO,
        )
    }

    fn run(&self, verb: u32, timeout: Duration, time: Duration) -> io::Result<()> {
        let raw = petal_client_call {
            queue: self.number(),
            for_ns: ns(time),
            ..raw_call(verb, timeout)
        };
        self.client
            .start(raw, Arguments::default(), |_, _| ())?
            .wait()
    }
}

impl<'c> Iterator for Queue<'c> {
    type Item = io::Result<Message<'c>>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(result) = self.recv(crate::FOREVER).transpose() {
                return Some(result);
            }
        }
    }
}

/// A message under a lease, and its bytes.
///
/// Only [`ack`](Self::ack) and a forward finish it. After a drop, as in an early return or a panic,
/// the queue hands it out again a second later.
#[must_use = "a message that is dropped comes again"]
pub struct Message<'c> {
    client: &'c Client,
    taken: Taken,
    is_open: bool,
}

impl Message<'_> {
    /// A text that is the same in each delivery, to recognize work that was done already.
    pub fn name(&self) -> &str {
        &self.taken.name
    }

    /// How often the message was handed out before.
    pub fn redelivered(&self) -> u32 {
        self.taken.redelivered
    }

    /// The key with which the message was put; 0: none.
    pub fn key(&self) -> u64 {
        self.taken.key
    }

    /// The verified signer, if the queue's [`Keys`] name signers.
    pub fn originator(&self) -> Option<&str> {
        Some(self.taken.originator.as_str()).filter(|name| !name.is_empty())
    }

    /// Finishes the message.
    pub fn ack(self) -> io::Result<()> {
        self.forward([])
    }

    /// Finishes the message and puts others, all or nothing.
    pub fn forward(self, outputs: impl IntoIterator<Item = Output>) -> io::Result<()> {
        self.client.forward([self], outputs)
    }

    /// Lets the lease last so long from now on.
    pub fn extend(&self, lease: Duration) -> io::Result<()> {
        self.change(sys::PETAL_CLIENT_EXTEND, lease)
    }

    /// Gives the message back, to be handed out again after the delay.
    pub fn release(mut self, delay: Duration) -> io::Result<()> {
        self.is_open = false;
        self.change(sys::PETAL_CLIENT_RELEASE, delay)
    }

    fn change(&self, verb: u32, time: Duration) -> io::Result<()> {
        let raw = petal_client_call {
            for_ns: ns(time),
            ..raw_call(verb, self.client.timeout)
        };
        let arguments = Arguments {
            receipts: vec![self.taken.receipt],
            ..Default::default()
        };
        self.client.start(raw, arguments, |_, _| ())?.wait()
    }
}

impl ops::Deref for Message<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        let view = self.taken.view.as_ref();
        view.map_or(&self.taken.data, View::bytes)
    }
}

impl Drop for Message<'_> {
    fn drop(&mut self) {
        if self.is_open {
            give_back(self.client.raw, self.taken.receipt, RETRY);
            self.client.step();
        }
    }
}

impl fmt::Debug for Message<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Message")
            .field("name", &self.name())
            .field("length", &self.len())
            .finish()
    }
}
