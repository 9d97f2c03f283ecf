// SPDX-License-Identifier: Apache-2.0
//! The library uses all channels of a set during a wait. So the set owns them, and lends out only
//! a [`Member`], through which no channel can be moved to another thread.

use crate::channel::{ns, Channel};
use crate::error::{error, text};
use crate::sys;
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::ops::BitOr;
use std::os::raw::{c_int, c_void};
use std::ptr;
use std::time::{Duration, Instant};

/// One of the six roles. Other types cannot implement this trait.
pub trait Endpoint {
    #[doc(hidden)]
    const ROLE: u32;
    #[doc(hidden)]
    fn into_channel(self) -> Sealed;
    #[doc(hidden)]
    fn from_channel(channel: Sealed) -> Self;
}

#[derive(Debug)]
pub struct Sealed(pub(crate) Channel);

/// The conditions that a [`WaitSet`] watches or reports. `|` combines them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interest(u32);

impl Interest {
    /// `recv` may have a result.
    pub const READABLE: Self = Self(sys::PETAL_CHANNEL_READABLE);
    /// The last `send` found the channel full, and should be repeated now.
    pub const WRITABLE: Self = Self(sys::PETAL_CHANNEL_WRITABLE);
    /// `next_event` has a result.
    pub const EVENTS: Self = Self(sys::PETAL_CHANNEL_EVENTS);

    /// Whether all conditions of `other` are set.
    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

impl BitOr for Interest {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// A channel in a [`WaitSet`], with the calls of its role.
#[derive(Debug)]
pub struct Member<'a, Role>(pub(crate) &'a mut Channel, PhantomData<Role>);

/// Lets one thread wait for many channels, and reports the ready ones in turn.
///
/// ```
/// use petalith::{Interest, Receiver, Sender, WaitSet, FOREVER, NO_WAIT};
///
/// # let name = &format!("example-set-{}", std::process::id());
/// let mut set = WaitSet::new()?;
/// set.add(Receiver::open(name)?, Interest::READABLE)?;
/// Sender::open(name)?.send(b"hello", FOREVER)?;
///
/// let (key, _) = set.wait(FOREVER)?;
/// if let Some(mut receiver) = set.get::<Receiver>(key) {
///     let message = receiver.recv(NO_WAIT)?;
///     assert_eq!(&*message, b"hello");
///     message.finish();
/// }
/// # std::io::Result::Ok(())
/// ```
#[derive(Debug)]
pub struct WaitSet {
    raw: *mut sys::petal_channel_set,
    members: Vec<Option<Channel>>,
    /// The keys of the members that may have kept messages.
    keepers: Vec<usize>,
}

// SAFETY: the set belongs to no thread, and its channels move with it.
unsafe impl Send for WaitSet {}

fn failure(err: c_int) -> io::Error {
    let sentence = match -err {
        sys::ETIMEDOUT => "no channel of the wait set is ready".into(),
        sys::ENOENT => "the wait set has no channel".into(),
        // SAFETY: the result is a constant string.
        _ => format!("wait set: {}", unsafe { text(sys::petal_strerror(err)) }),
    };
    error(-err, sentence)
}

impl WaitSet {
    /// An empty set that sleeps while it waits.
    pub fn new() -> io::Result<Self> {
        Self::open(0)
    }

    /// An empty set that waits in a loop, which uses a whole CPU.
    pub fn spinning() -> io::Result<Self> {
        Self::open(sys::PETAL_CHANNEL_SPIN)
    }

    fn open(flags: u32) -> io::Result<Self> {
        let mut raw = ptr::null_mut();
        // SAFETY: the call only writes the pointer.
        match unsafe { sys::petal_channel_set_open(flags, &mut raw) } {
            0 => Ok(Self {
                raw,
                members: Vec::new(),
                keepers: Vec::new(),
            }),
            err => Err(failure(err)),
        }
    }

    /// Takes a channel, and returns its key: the lowest unused number from 0.
    pub fn add(&mut self, channel: impl Endpoint, interest: Interest) -> io::Result<usize> {
        let channel = channel.into_channel().0;
        let key = self.members.iter().take_while(|m| m.is_some()).count();
        if key == self.members.len() {
            self.members.push(None);
        }
        // SAFETY: here and below, `&mut self` excludes all other use of the set and its channels.
        let result = unsafe {
            sys::petal_channel_set_add(self.raw, channel.raw, interest.0, key as *mut c_void)
        };
        channel.check(result, crate::FOREVER)?;
        self.members[key] = Some(channel);
        self.keepers.push(key);
        Ok(key)
    }

    /// Borrows a channel. `None`: the key is unused, or its channel has another role.
    pub fn get<Role: Endpoint>(&mut self, key: usize) -> Option<Member<'_, Role>> {
        let channel = self.members.get_mut(key)?.as_mut()?;
        if !self.keepers.contains(&key) {
            self.keepers.push(key);
        }
        (channel.role() == Role::ROLE).then_some(Member(channel, PhantomData))
    }

    /// Takes a channel out of the set. `None`: as for [`get`](Self::get).
    pub fn remove<Role: Endpoint>(&mut self, key: usize) -> Option<Role> {
        self.get::<Role>(key)?;
        let channel = self.members[key].take()?;
        unsafe { sys::petal_channel_set_remove(self.raw, channel.raw) };
        Some(Role::from_channel(Sealed(channel)))
    }

    fn watch_kept(&mut self, waits: bool) {
        let members = &mut self.members;
        self.keepers.retain(|&key| match &mut members[key] {
            Some(channel) => channel.watch_kept(waits),
            None => false,
        });
    }

    /// Waits until a channel is ready, and returns its key. Its call may still find nothing.
    ///
    /// The [`Interrupter`](crate::Interrupter) of any member ends the wait.
    pub fn wait(&mut self, timeout: Duration) -> io::Result<(usize, Interest)> {
        let begin = (!timeout.is_zero() && timeout != crate::FOREVER).then(Instant::now);
        let mut left = timeout;
        loop {
            let mut key = ptr::null_mut();
            self.watch_kept(true);
            let result = unsafe { sys::petal_channel_set_wait(self.raw, ns(left), &mut key) };
            self.watch_kept(false);
            match -result {
                _ if result > 0 => return Ok((key as usize, Interest(result as u32))),
                sys::ETIMEDOUT if timeout.is_zero() => return Err(ErrorKind::WouldBlock.into()),
                sys::EINTR if !self.members.iter().flatten().any(Channel::take_interrupt) => {}
                _ => return Err(failure(result)),
            }
            left = begin.map_or(timeout, |begin| timeout.saturating_sub(begin.elapsed()));
        }
    }
}

impl Drop for WaitSet {
    fn drop(&mut self) {
        // SAFETY: the channels are still open.
        unsafe { sys::petal_channel_set_close(self.raw) };
    }
}
