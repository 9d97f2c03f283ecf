// SPDX-License-Identifier: Apache-2.0
use crate::channel::Channel;
use crate::error::{c_text, error, explain, text};
use crate::options::CPath;
use crate::{sys, FOREVER};
use std::ffi::{CStr, OsStr};
use std::os::raw::{c_char, c_int, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{io, mem, ptr};

/// The part that a program has in a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
#[non_exhaustive]
pub enum Role {
    Sender,
    Receiver,
    Publisher,
    Subscriber,
    Caller,
    Server,
    Unknown,
}

fn role(number: u32) -> Role {
    match number {
        sys::PETAL_CHANNEL_SEND => Role::Sender,
        sys::PETAL_CHANNEL_RECEIVE => Role::Receiver,
        sys::PETAL_CHANNEL_PUBLISH => Role::Publisher,
        sys::PETAL_CHANNEL_SUBSCRIBE => Role::Subscriber,
        sys::PETAL_CHANNEL_CALL => Role::Caller,
        sys::PETAL_CHANNEL_SERVE => Role::Server,
        _ => Role::Unknown,
    }
}

/// The kind of memory in which messages lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pages {
    /// Ordinary pages.
    Plain,
    /// Huge pages on a tmpfs.
    Transparent,
    /// Huge pages on a hugetlbfs.
    Reserved,
    /// A DAX device.
    Device,
    /// A kind that a later library has added.
    Unknown,
}

/// The memory that a channel has got.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Memory {
    /// The kind of pages.
    pub pages: Pages,
    /// The size of a page.
    pub page_bytes: u64,
    /// The NUMA nodes to which the memory is bound; 0: the kernel chooses.
    pub nodes: u64,
    /// The size of each writer's ring.
    pub bytes: u64,
    /// The space for each writer's unread large messages.
    pub arena_bytes: u64,
    /// The channel's file.
    pub path: PathBuf,
    /// The DAX device.
    pub device: Option<PathBuf>,
}

impl Memory {
    pub(crate) fn of(channel: &Channel) -> io::Result<Self> {
        // SAFETY: the struct has only numbers and raw pointers, which the call sets.
        unsafe {
            let mut raw: sys::petal_channel_memory = mem::zeroed();
            raw.size = mem::size_of_val(&raw) as u32;
            channel.check(
                sys::petal_channel_get_memory(channel.raw, &mut raw),
                FOREVER,
            )?;
            Ok(Self::copy(&raw))
        }
    }

    unsafe fn copy(raw: &sys::petal_channel_memory) -> Self {
        let path = |text| PathBuf::from(OsStr::from_bytes(CStr::from_ptr(text).to_bytes()));
        Self {
            pages: match raw.pages {
                sys::PETAL_CHANNEL_PAGES_PLAIN => Pages::Plain,
                sys::PETAL_CHANNEL_PAGES_TRANSPARENT => Pages::Transparent,
                sys::PETAL_CHANNEL_PAGES_RESERVED => Pages::Reserved,
                sys::PETAL_CHANNEL_PAGES_DEVICE => Pages::Device,
                _ => Pages::Unknown,
            },
            page_bytes: raw.page_bytes,
            nodes: raw.nodes,
            bytes: raw.bytes,
            arena_bytes: raw.arena_bytes,
            path: path(raw.path),
            device: (*raw.device != 0).then(|| path(raw.device)),
        }
    }
}

/// A program in a seat of a channel.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Peer {
    /// Its part in the channel.
    pub role: Role,
    /// Its seat, from 1. Writers and readers are counted apart.
    pub seat: u32,
    /// Its PID.
    pub pid: u32,
    /// Its user.
    pub uid: u32,
    /// False: it was killed, and nobody has freed its seat yet.
    pub is_alive: bool,
    /// It is in a container into which this process cannot see, and `pid` and `uid` are of that.
    pub is_foreign: bool,
    /// It has the option `spin`.
    pub spins: bool,
    /// It has the option `shared`.
    pub is_shared: bool,
    /// It has the option `lossless`.
    pub is_lossless: bool,
    /// Its name.
    pub program: String,
    /// Its host name, which tells containers apart.
    pub host: String,
    /// The time since its open.
    pub joined: Duration,
    /// Messages that it has sent or taken.
    pub messages: u64,
    /// Messages that this subscriber has missed.
    pub lost: u64,
    /// Its messages that are not finished.
    pub behind: u64,
    /// How long this writer has found the channel full.
    pub waits: Duration,
}

impl Peer {
    unsafe fn copy(raw: *const sys::petal_channel_peer) -> Option<Self> {
        raw.as_ref().map(|raw| Self {
            role: role(raw.role),
            seat: raw.seat,
            pid: raw.pid,
            uid: raw.uid,
            is_alive: raw.is_alive,
            is_foreign: raw.is_foreign,
            spins: raw.flags & sys::PETAL_CHANNEL_SPIN != 0,
            is_shared: raw.flags & sys::PETAL_CHANNEL_SHARED != 0,
            is_lossless: raw.flags & sys::PETAL_CHANNEL_LOSSLESS != 0,
            program: text(raw.program.as_ptr()),
            host: text(raw.host.as_ptr()),
            joined: Duration::from_nanos(raw.joined_ns),
            messages: raw.messages,
            lost: raw.lost,
            behind: raw.behind,
            waits: Duration::from_nanos(raw.waits_ns),
        })
    }
}

/// A channel as a whole.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct State {
    /// The role of its writers.
    pub role: Role,
    /// A random number. The counters begin at 0 when a new channel gets the same name.
    pub id: u64,
    /// The time of the snapshot, on a monotonic clock.
    pub taken: Duration,
    /// Living writers.
    pub writers: u32,
    /// Living readers.
    pub readers: u32,
    /// Messages or requests of all writers, also of those that have ended.
    pub sent: u64,
    /// Their payloads.
    pub sent_bytes: u64,
    /// Messages that readers have taken. Each subscriber counts.
    pub received: u64,
    /// Messages that subscribers have missed. Each subscriber counts.
    pub lost: u64,
    /// Messages that came again after the death of a reader.
    pub again: u64,
    /// Requests that no server got, because they were cancelled or too old.
    pub expired: u64,
    /// Messages that wait in the channel, or for its slowest subscriber.
    pub depth: u64,
    /// The age of the oldest of them; zero: there is none, or the age is not known.
    pub oldest: Duration,
    /// The age of the oldest message that a receiver or a server has taken and not finished.
    pub unfinished: Duration,
    /// Messages for which the quantiles stand.
    pub samples: u64,
    /// Memory that the channel takes.
    pub used_bytes: u64,
    /// How long a writer has been waiting for space or for an answer.
    pub held: Duration,
    /// The reader for which that writer waits.
    pub holder: Option<Peer>,
    /// The memory that the channel has got.
    pub memory: Memory,
}

/// A private copy of a channel's counters and programs. Taking it makes no program wait.
#[derive(Debug)]
pub struct Snapshot(*mut sys::petal_channel_snapshot);

// SAFETY: a snapshot never changes, and belongs to no thread.
unsafe impl Send for Snapshot {}
unsafe impl Sync for Snapshot {}

impl Snapshot {
    /// Looks at a channel without taking part in it. `None` is the default folder.
    pub fn take(name: &str, folder: Option<&Path>) -> io::Result<Self> {
        let (name, folder) = (c_text(name.as_bytes())?, CPath::new(folder)?);
        let mut raw = ptr::null_mut();
        // SAFETY: the strings outlive the call.
        unsafe {
            match sys::petal_channel_look(name.as_ptr(), folder.as_ptr(), &mut raw) {
                0 => Ok(Self(raw)),
                err => Err(explain(ptr::null_mut(), err)),
            }
        }
    }

    pub(crate) fn of(channel: &Channel) -> io::Result<Self> {
        let mut raw = ptr::null_mut();
        // SAFETY: only this thread uses the channel.
        let result = unsafe { sys::petal_channel_look_own(channel.raw, &mut raw) };
        channel.check(result, FOREVER).map(|_| Self(raw))
    }

    /// The channel as a whole.
    pub fn state(&self) -> State {
        // SAFETY: here and below, all pointers are valid until the snapshot is freed.
        let raw = unsafe { &*sys::petal_channel_snapshot_state(self.0) };
        State {
            role: role(raw.role),
            id: raw.id,
            taken: Duration::from_nanos(raw.taken_ns),
            writers: raw.writers,
            readers: raw.readers,
            sent: raw.sent,
            sent_bytes: raw.sent_bytes,
            received: raw.received,
            lost: raw.lost,
            again: raw.again,
            expired: raw.expired,
            depth: raw.depth,
            oldest: Duration::from_nanos(raw.oldest_ns),
            unfinished: Duration::from_nanos(raw.unfinished_ns),
            samples: raw.samples,
            used_bytes: raw.used_bytes,
            held: Duration::from_nanos(raw.held_ns),
            holder: unsafe { Peer::copy(raw.holder) },
            memory: unsafe { Memory::copy(&*raw.memory) },
        }
    }

    /// The programs of the channel. The writers come first.
    pub fn peers(&self) -> Vec<Peer> {
        (0..)
            .map_while(|at| unsafe { Peer::copy(sys::petal_channel_snapshot_peer(self.0, at)) })
            .collect()
    }

    /// The time that messages spend in the channel. `share` is from 0 to 1, such as 0.99.
    ///
    /// With `earlier`, only the messages since that snapshot count. `None`: there is no sample.
    pub fn quantile(&self, share: f64, earlier: Option<&Snapshot>) -> Option<Duration> {
        let earlier = earlier.map_or(ptr::null_mut(), |snapshot| snapshot.0);
        match unsafe { sys::petal_channel_snapshot_quantile(self.0, earlier, share) } {
            0 => None,
            ns => Some(Duration::from_nanos(ns)),
        }
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        unsafe { sys::petal_channel_snapshot_free(self.0) };
    }
}

/// The names of the channels in a folder, sorted. `None` is the default folder.
pub fn list(folder: Option<&Path>) -> io::Result<Vec<String>> {
    unsafe extern "C" fn found(names: *mut c_void, name: *const c_char) -> c_int {
        (*names.cast::<Vec<String>>()).push(text(name));
        0
    }

    let path = CPath::new(folder)?;
    let mut names = Vec::<String>::new();
    // SAFETY: found() runs only during the call. The text of an error is constant.
    unsafe {
        let err = sys::petal_channel_list(path.as_ptr(), found, ptr::addr_of_mut!(names).cast());
        if err != 0 {
            let place = folder.unwrap_or_else(|| Path::new("")).display();
            let why = text(sys::petal_strerror(err));
            let sentence = format!("cannot list the channels in '{place}': {why}");
            return Err(error(-err, sentence));
        }
    }
    names.sort();
    Ok(names)
}
