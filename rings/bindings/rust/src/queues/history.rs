// SPDX-License-Identifier: Apache-2.0
//! The messages that a queue keeps by age or size.

use super::{c_text, error, ns, sys, text, Client, Queue};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, io, ptr, slice};

/// Whether the history no longer has the message at a position.
pub fn is_expired(error: &io::Error) -> bool {
    crate::Error::of(error).map_or(false, |error| error.code() == sys::ERANGE)
}

/// A message of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// Its bytes.
    pub data: Vec<u8>,
    /// The name that it also has for consumers.
    pub name: String,
    /// When the queue got it.
    pub time: SystemTime,
    /// The number of its key; 0: none.
    pub key: u64,
    /// The verified signer, if the queue has a file of signers.
    pub originator: Option<String>,
}

/// A place in a history. It stays valid through failovers, and in any client.
#[derive(Clone, Copy)]
pub struct Position(sys::petal_position);

impl Position {
    /// The oldest message.
    pub const START: Self = Self(sys::petal_position {
        lsn: 0,
        index: 0,
        reserved: 0,
        time_ns: 0,
    });

    /// The message of this name.
    pub fn of(name: &str) -> io::Result<Self> {
        let (c_name, mut position) = (c_text(name.as_bytes())?, Self::START);
        // SAFETY: both pointers are valid during the call.
        match unsafe { sys::petal_position_of(c_name.as_ptr(), &mut position.0) } {
            0 => Ok(position),
            err => Err(error(
                -err,
                format!("'{name}' is not the name of a message"),
            )),
        }
    }

    /// The first message from this time on.
    pub fn at(time: SystemTime) -> Self {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self(sys::petal_position {
            time_ns: ns(since).min(i64::MAX as u64),
            ..Self::START.0
        })
    }
}

impl fmt::Debug for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Position")
            .field("lsn", &self.0.lsn)
            .field("index", &self.0.index)
            .field("time_ns", &self.0.time_ns)
            .finish()
    }
}

fn deadline(timeout: Duration) -> u64 {
    sys::now_ns().saturating_add(ns(timeout))
}

unsafe fn record_of(message: &sys::petal_client_message) -> Record {
    Record {
        data: slice::from_raw_parts(message.bytes.cast(), message.length as usize).into(),
        name: text(message.name),
        time: UNIX_EPOCH + Duration::from_nanos(message.time_ns),
        key: message.key,
        originator: (!message.originator.is_null()).then(|| text(message.originator)),
    }
}

impl Queue<'_> {
    /// Reads the next messages of the history, and moves `position` behind them. The list is empty
    /// if there are no more until the timeout. If the ring cannot say, the list is empty with
    /// `NO_WAIT`, and other reads fail with `TimedOut`.
    pub fn read(&self, position: &mut Position, timeout: Duration) -> io::Result<Vec<Record>> {
        let mut found = [ptr::null(); sys::PETAL_CLIENT_TAKE_MAX as usize];
        let (most, deadline) = (sys::PETAL_CLIENT_TAKE_MAX, deadline(timeout));
        let mut count = -sys::EINTR;
        while count == -sys::EINTR {
            // SAFETY: the client is open, and `found` has room for `most` pointers.
            count = unsafe {
                sys::petal_client_read(
                    self.client.raw,
                    self.number(),
                    &mut position.0,
                    most,
                    deadline,
                    found.as_mut_ptr(),
                )
            };
        }
        if count == -crate::sys::ETIMEDOUT && timeout.is_zero() {
            return Ok(Vec::new());
        }
        self.client.check(count)?;
        // SAFETY: the messages are valid until the client's next read.
        let record = |message: &*const sys::petal_client_message| unsafe { record_of(&**message) };
        Ok(found[..count as usize].iter().map(record).collect())
    }
}

impl Client {
    /// Lets a queue keep a history: `"7d"`, `"100G"` or `"7d,100G"`.
    /// A value that would delete kept messages must end with `,discard`, as `"off,discard"` does.
    pub fn keep(&self, queue: &str, keep: &str) -> io::Result<()> {
        let (queue, keep) = (c_text(queue.as_bytes())?, c_text(keep.as_bytes())?);
        let deadline = deadline(self.timeout);
        // SAFETY: the client is open, and all pointers are valid during the call.
        self.check(unsafe {
            sys::petal_client_keep(self.raw, queue.as_ptr(), keep.as_ptr(), deadline)
        })
    }

    /// Adds a queue `group` that follows `queue`, and begins in its history. It may exist already.
    pub fn add_group(&self, queue: &str, group: &str, from: Position) -> io::Result<()> {
        let (queue, group) = (c_text(queue.as_bytes())?, c_text(group.as_bytes())?);
        let deadline = deadline(self.timeout);
        // SAFETY: the client is open, and all pointers are valid during the call.
        self.check(unsafe {
            sys::petal_client_add_group(self.raw, queue.as_ptr(), group.as_ptr(), &from.0, deadline)
        })
    }
}
