// SPDX-License-Identifier: Apache-2.0
//! The owner of a C handle, which all roles share.
//!
//! Only one thread at a time may use the handle. [`Channel`] is not `Sync`, so its methods may call
//! the library. Other threads only interrupt, or leave the numbers of their kept messages in a
//! list. The last owner of [`Open`] closes the handle.

use crate::error::{explain, text};
use crate::message::{BatchItem, Raw};
use crate::{sys, Options};
use std::io::{self, ErrorKind};
use std::os::raw::c_int;
use std::sync::atomic::Ordering::{Acquire, SeqCst};
use std::sync::atomic::{fence, AtomicBool, AtomicPtr, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{ptr, thread};

#[derive(Debug, Default)]
struct Gate {
    /// Null after the close.
    raw: AtomicPtr<sys::petal_channel>,
    /// Interrupts that may have read `raw`. The close waits for them.
    users: AtomicUsize,
    /// Tells the user's interrupts from those of dropped messages.
    is_asked: AtomicBool,
}

impl Gate {
    fn close(&self) {
        self.raw.store(ptr::null_mut(), SeqCst);
        while self.users.load(SeqCst) != 0 {
            thread::yield_now();
        }
    }
}

/// A program on the other side has come or gone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// False: the program has closed the channel, or has died.
    pub joined: bool,
    /// Its seat, as in its messages; 0 on another host.
    pub peer: u32,
    /// The number of programs on the other side after this event.
    pub peers: usize,
    /// Its PID; 0 on another host.
    pub pid: u32,
    /// Its name; empty on another host.
    pub program: String,
}

/// Ends a wait from another thread or from a signal handler. It may outlive its channel.
#[derive(Clone, Debug)]
pub struct Interrupter(Arc<Gate>);

impl Interrupter {
    /// The call that waits fails by `Interrupted`. If none waits, the next one does.
    ///
    /// The function takes no lock. After the close, it does nothing.
    pub fn interrupt(&self) {
        self.0.users.fetch_add(1, SeqCst);
        let raw = self.0.raw.load(SeqCst);
        if !raw.is_null() {
            self.0.is_asked.store(true, SeqCst);
            // SAFETY: the close waits until `users` is 0.
            unsafe { sys::petal_channel_interrupt(raw) };
        }
        self.0.users.fetch_sub(1, SeqCst);
    }
}

/// Kept messages that were dropped, but that the library has not yet released.
#[derive(Debug, Default)]
struct Dropped {
    finished: Vec<u32>,
    abandoned: Vec<u32>,
    /// All kept messages of a receiver or subscriber that lie in shared memory, dropped or not.
    buffers: Vec<Raw>,
    /// The addresses of a writer's dropped buffers.
    discarded: Vec<usize>,
}

#[derive(Debug)]
pub struct Open {
    raw: sys::Handle,
    role: u32,
    gate: Arc<Gate>,
    dropped: Mutex<Dropped>,
    has_dropped: AtomicBool,
    /// The channel's thread waits, and wants to hear of dropped messages.
    waits: AtomicBool,
    aborts: AtomicBool,
}

// SAFETY: the handle belongs to no thread. Through `&Open`, only the interrupt uses it.
unsafe impl Send for Open {}
unsafe impl Sync for Open {}

impl Open {
    fn dropped(&self) -> MutexGuard<'_, Dropped> {
        self.dropped.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes back a kept message, on any thread.
    pub fn take_back(&self, id: u32, is_finished: bool) {
        let is_finished = is_finished || self.role != sys::PETAL_CHANNEL_SERVE;
        let mut dropped = self.dropped();
        if is_finished {
            dropped.finished.push(id);
        } else {
            dropped.abandoned.push(id);
        }
        // wait() stores `waits` and then loads `has_dropped`, so one side sees the other.
        self.has_dropped.store(true, SeqCst);
        if is_finished && self.waits.load(SeqCst) {
            // SAFETY: `self` keeps the channel open, and the lock delays a detach.
            unsafe { sys::petal_channel_interrupt(self.raw) };
        }
    }

    /// Takes back an acquired buffer, on any thread.
    pub fn discard(&self, address: usize) {
        let mut dropped = self.dropped();
        dropped.discarded.push(address);
        self.has_dropped.store(true, SeqCst);
    }

    /// # Safety
    /// No other thread uses the handle.
    #[cold]
    unsafe fn release_dropped(&self, gives_up: bool) {
        let dropped = &mut *self.dropped();
        if gives_up {
            dropped.finished.append(&mut dropped.abandoned);
        }
        for id in dropped.finished.drain(..) {
            sys::petal_channel_release(self.raw, id);
            dropped.buffers.retain(|kept| kept.0.id != id);
        }
        for address in dropped.discarded.drain(..) {
            sys::petal_channel_discard(self.raw, address as *const _);
        }
        let has_more = !dropped.abandoned.is_empty();
        self.has_dropped.store(has_more, SeqCst);
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.gate.close();
        // SAFETY: this is the last owner, and no interrupt is under way.
        unsafe {
            if !*self.aborts.get_mut() {
                self.release_dropped(false);
            }
            if *self.aborts.get_mut() || *self.has_dropped.get_mut() {
                sys::petal_channel_abort(self.raw);
            } else {
                sys::petal_channel_close(self.raw);
            }
        }
    }
}

#[derive(Debug)]
pub struct Channel {
    pub raw: sys::Handle,
    pub open: Arc<Open>,
    /// The role is RECEIVE or SERVE.
    pub confirms: bool,
    /// The last message needs a confirmation, and has not got it.
    pub is_unconfirmed: bool,
    /// The messages of the last batch.
    pub batch: Vec<BatchItem>,
}

// SAFETY: the handle belongs to no thread.
unsafe impl Send for Channel {}

#[inline]
pub fn ns(timeout: Duration) -> u64 {
    u64::try_from(timeout.as_nanos()).unwrap_or(sys::PETAL_CHANNEL_FOREVER)
}

/// The library refuses the largest number, so a longer message is never cut.
#[inline]
pub fn length(size: usize) -> u32 {
    u32::try_from(size).unwrap_or(u32::MAX)
}

impl Channel {
    pub fn open(name: &str, role: u32, options: &Options) -> io::Result<Self> {
        let raw = options.open(name, role)?;
        let gate = Arc::new(Gate::default());
        gate.raw.store(raw, SeqCst);
        Ok(Self {
            raw,
            open: Arc::new(Open {
                raw,
                role,
                gate,
                dropped: Mutex::default(),
                has_dropped: AtomicBool::new(false),
                waits: AtomicBool::new(false),
                aborts: AtomicBool::new(false),
            }),
            confirms: role == sys::PETAL_CHANNEL_RECEIVE || role == sys::PETAL_CHANNEL_SERVE,
            is_unconfirmed: false,
            batch: Vec::new(),
        })
    }

    pub fn interrupter(&self) -> Interrupter {
        Interrupter(Arc::clone(&self.open.gate))
    }

    /// Turns the result of the last call into a `Result`. `timeout` is that of the call.
    #[inline]
    pub fn check(&self, result: c_int, timeout: Duration) -> io::Result<u32> {
        if result >= 0 {
            Ok(result as u32)
        } else if result == -sys::ETIMEDOUT && timeout.is_zero() {
            Err(ErrorKind::WouldBlock.into())
        } else {
            // SAFETY: see the top of this file.
            Err(unsafe { explain(self.raw, result) })
        }
    }

    /// Releases the kept messages that were dropped. `gives_up`: also the abandoned ones.
    #[inline]
    pub fn tidy(&mut self, gives_up: bool) {
        if self.open.has_dropped.load(SeqCst) {
            // SAFETY: see the top of this file.
            unsafe { self.open.release_dropped(gives_up) };
        }
    }

    /// Makes a call that waits. Another thread may drop a kept message meanwhile, for which a
    /// writer is waiting in turn. That thread interrupts the call, which is then repeated.
    #[inline]
    pub fn wait(&mut self, timeout: Duration, mut call: impl FnMut(u64) -> c_int) -> c_int {
        let has_kept = Arc::strong_count(&self.open) > 1;
        // The drop of the last kept message (release) -> the list that it has changed.
        fence(Acquire);
        if !has_kept {
            self.tidy(false);
            let result = call(ns(timeout));
            if result != -sys::EINTR || self.take_interrupt() || !self.keeps() {
                return result;
            }
        }
        self.wait_again(timeout, has_kept, call)
    }

    #[cold]
    fn wait_again(
        &mut self,
        timeout: Duration,
        has_kept: bool,
        mut call: impl FnMut(u64) -> c_int,
    ) -> c_int {
        // An interrupt would cancel a caller's request, and no program waits for its answers.
        let is_reader = self.open.role != sys::PETAL_CHANNEL_CALL;
        let begin = (has_kept && is_reader && !timeout.is_zero()).then(Instant::now);
        let mut left = timeout;
        loop {
            if begin.is_some() {
                self.open.waits.store(true, SeqCst);
            }
            self.tidy(false);
            let result = call(ns(left));
            if let Some(begin) = begin {
                self.open.waits.store(false, SeqCst);
                left = timeout.saturating_sub(begin.elapsed());
            }
            if result != -sys::EINTR || self.take_interrupt() || !self.keeps() {
                return result;
            }
        }
    }

    /// Whether the user has asked for an interrupt since the last call of this function.
    pub fn take_interrupt(&self) -> bool {
        self.open.gate.is_asked.swap(false, SeqCst)
    }

    /// Begins or ends the wait of a set, as wait() does. Returns whether messages are kept.
    pub fn watch_kept(&mut self, waits: bool) -> bool {
        let has_kept = self.keeps() && Arc::strong_count(&self.open) > 1;
        fence(Acquire);
        if self.open.waits.load(SeqCst) != (waits && has_kept) {
            self.open.waits.store(waits && has_kept, SeqCst);
        }
        self.tidy(false);
        has_kept
    }

    pub fn role(&self) -> u32 {
        self.open.role
    }

    /// Whether the channel can give up its seat while messages are kept.
    fn detaches(&self) -> bool {
        matches!(
            self.role(),
            sys::PETAL_CHANNEL_RECEIVE | sys::PETAL_CHANNEL_SUBSCRIBE
        )
    }

    pub fn note_kept(&mut self, message: Raw) {
        if message.0.in_buffer.0 != 0 && self.detaches() {
            self.open.dropped().buffers.push(message);
        }
    }

    pub fn next_event(&mut self, timeout: Duration) -> io::Result<Event> {
        let raw = self.raw;
        // SAFETY: the struct has only numbers, and the library ends the name with a zero byte.
        unsafe {
            let mut event: sys::petal_channel_event = std::mem::zeroed();
            event.size = length(std::mem::size_of_val(&event));
            let result = self.wait(timeout, |ns| {
                sys::petal_channel_next_event(raw, &mut event, ns)
            });
            self.check(result, timeout).map(|_| Event {
                joined: event.change == sys::PETAL_CHANNEL_JOINED,
                peer: event.peer,
                peers: event.peers as usize,
                pid: event.pid,
                program: text(event.program.as_ptr()),
            })
        }
    }

    pub fn send_batch(&mut self, messages: &[io::IoSlice], timeout: Duration) -> io::Result<usize> {
        let (start, count) = (messages.as_ptr().cast(), length(messages.len()));
        // SAFETY: an IoSlice has the layout of an iovec.
        let result = unsafe { sys::petal_channel_send_batch(self.raw, start, count, ns(timeout)) };
        self.check(result, timeout).map(|sent| sent as usize)
    }

    /// Whether dropped messages may have caused an interrupt.
    fn keeps(&self) -> bool {
        self.confirms || self.open.role == sys::PETAL_CHANNEL_SUBSCRIBE
    }

    #[inline]
    pub fn next(&mut self, timeout: Duration, message: &mut Raw) -> c_int {
        let raw = self.raw;
        self.tidy(true);
        // SAFETY: `&mut self` proves that the previous message is no longer borrowed.
        let result = self.wait(timeout, move |ns| unsafe {
            sys::petal_channel_next(raw, &mut message.0, ns)
        });
        self.is_unconfirmed = result == 0 && self.confirms;
        result
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.tidy(false);
        if self.is_unconfirmed {
            self.open.aborts.store(true, SeqCst);
        }
        if self.detaches() && Arc::strong_count(&self.open) > 1 {
            self.open.gate.close();
            let kept = &self.open.dropped().buffers;
            let (start, count) = (kept.as_ptr().cast(), length(kept.len()));
            // SAFETY: the bytes keep their addresses and values. After an error, the seat stays.
            unsafe { sys::petal_channel_detach(self.raw, !self.is_unconfirmed, start, count) };
        }
    }
}
