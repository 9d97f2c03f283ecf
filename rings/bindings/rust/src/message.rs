// SPDX-License-Identifier: Apache-2.0
use crate::channel::{length, ns, Channel, Open};
use crate::error::error;
use crate::{sys, Caller, Publisher, Sender, Server, FOREVER};
use std::cell::Cell;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io, ptr, slice, thread};

/// The library's description of a message.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Raw(pub sys::petal_channel_message);

// SAFETY: any thread may read the bytes, as long as the owner of this struct keeps them valid.
unsafe impl Send for Raw {}
unsafe impl Sync for Raw {}

impl Raw {
    pub const EMPTY: Self = Self(sys::petal_channel_message {
        bytes: ptr::null(),
        length: 0,
        peer: 0,
        again: sys::Flag(0),
        in_buffer: sys::Flag(0),
        after_gap: sys::Flag(0),
        is_latest: sys::Flag(0),
        id: 0,
        lost: 0,
    });

    /// # Safety
    /// The message is empty, or not finished.
    #[inline]
    unsafe fn bytes(&self) -> &[u8] {
        if self.0.bytes.is_null() {
            return &[];
        }
        slice::from_raw_parts(self.0.bytes.cast(), self.0.length as usize)
    }
}

impl fmt::Debug for Raw {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} bytes", self.0.length)
    }
}

macro_rules! readable {
    ($message:ty) => {
        impl $message {
            /// The start of the message as a `T`, in place. A newer writer may have more fields.
            #[inline]
            pub fn view<T: crate::Plain>(&self) -> io::Result<&T> {
                crate::view(&self[..self.len().min(std::mem::size_of::<T>())])
            }

            /// The seat of the sender, of the caller, or of a shared publisher, from 1; else 0.
            #[inline]
            pub fn peer(&self) -> u32 {
                self.raw.0.peer
            }

            /// Whether another program has died while it was working on this message.
            #[inline]
            pub fn again(&self) -> bool {
                self.raw.0.again.0 != 0
            }

            /// The number of messages that this subscriber has missed just before this one.
            #[inline]
            pub fn lost(&self) -> u64 {
                self.raw.0.lost
            }

            /// Whether messages of another host that `lost` cannot count may be missing, too.
            #[inline]
            pub fn after_gap(&self) -> bool {
                self.raw.0.after_gap.0 != 0
            }

            /// Whether this is the last value of its key, which stands for missed messages.
            #[inline]
            pub fn is_latest(&self) -> bool {
                self.raw.0.is_latest.0 != 0
            }
        }

        impl Deref for $message {
            type Target = [u8];

            #[inline]
            fn deref(&self) -> &[u8] {
                // SAFETY: the message is finished only by `self` or `&mut self`.
                unsafe { self.raw.bytes() }
            }
        }

        impl AsRef<[u8]> for $message {
            fn as_ref(&self) -> &[u8] {
                self
            }
        }
    };
}

/// A received message, which is read in place as a `[u8]`.
///
/// A receiver [confirms](crate#confirmations) it by [`finish`](Self::finish), or its next `recv`.
#[derive(Debug)]
pub struct Message<'a> {
    channel: &'a mut Channel,
    raw: Raw,
}

// SAFETY: no method with `&self` uses the channel. Those of Request do, and it is not Sync.
unsafe impl Sync for Message<'_> {}

readable!(Message<'_>);

impl<'a> Message<'a> {
    #[inline]
    pub(crate) fn next(channel: &'a mut Channel, timeout: Duration) -> io::Result<Self> {
        let mut raw = Raw::EMPTY;
        let result = channel.next(timeout, &mut raw);
        channel.check(result, timeout)?;
        Ok(Self { channel, raw })
    }

    /// The addresses of the [fixed](crate::Options::fixed) arena in which the message lies.
    pub fn arena(&mut self) -> io::Result<std::ops::Range<*mut u8>> {
        crate::buffer::arena(self.channel)
    }

    pub(crate) fn forward(&mut self, to: &mut Channel, wait: Duration) -> io::Result<bool> {
        let from = self.channel.raw;
        to.tidy(false);
        // SAFETY: this thread has the only borrows of both channels, and the message is unfinished.
        let result = unsafe { sys::petal_channel_forward(to.raw, from, &self.raw.0, ns(wait)) };
        Ok(to.check(result, wait)? == 0)
    }

    /// Keeps the message beyond the next one, without borrowing the channel.
    ///
    /// A receiver confirms the message by this call. After an error, the message is unconfirmed.
    pub fn keep(self) -> io::Result<Kept> {
        let this = &mut *ManuallyDrop::new(self);
        this.channel.tidy(false);
        // SAFETY: this is the channel's last message, and its bytes are not borrowed.
        let result = unsafe { sys::petal_channel_keep(this.channel.raw, &mut this.raw.0) };
        this.channel.check(result, FOREVER)?;
        this.channel.is_unconfirmed = false;
        this.channel.note_kept(this.raw);
        Ok(Kept {
            open: Some(Arc::clone(&this.channel.open)),
            raw: this.raw,
        })
    }

    /// Confirms the message, so that it is not delivered again.
    #[inline]
    pub fn finish(self) {
        ManuallyDrop::new(self).release();
    }

    /// Gives the message back, as a [panic](crate#confirmations) does.
    pub fn abandon(self) {
        ManuallyDrop::new(self).give_back();
    }

    #[inline]
    fn release(&mut self) {
        // SAFETY: the bytes are no longer borrowed.
        unsafe { sys::petal_channel_release(self.channel.raw, self.raw.0.id) };
        self.channel.is_unconfirmed = false;
    }

    /// A request stays unconfirmed until the server's next call.
    fn give_back(&mut self) {
        if self.channel.role() == sys::PETAL_CHANNEL_RECEIVE {
            // SAFETY: the bytes are no longer borrowed.
            unsafe { sys::petal_channel_redeliver(self.channel.raw) };
        }
    }
}

impl Drop for Message<'_> {
    #[inline]
    fn drop(&mut self) {
        // A drop cannot tell an early return from success, so it confirms no receiver's message.
        if self.channel.confirms && thread::panicking() {
            self.give_back();
        } else if self.channel.role() != sys::PETAL_CHANNEL_RECEIVE {
            self.release();
        }
    }
}

/// One message of a [`Batch`], which is read in place as a `[u8]`.
#[derive(Debug)]
#[repr(transparent)]
pub struct BatchItem {
    raw: Raw,
}

readable!(BatchItem);

/// Consecutive messages of one writer, as a slice. They are confirmed together.
#[derive(Debug)]
pub struct Batch<'a>(Message<'a>);

impl<'a> Batch<'a> {
    const MAX: usize = 4096;

    #[inline]
    pub(crate) fn next(
        channel: &'a mut Channel,
        most: usize,
        timeout: Duration,
    ) -> io::Result<Self> {
        let most = most.clamp(1, Self::MAX);
        channel.batch.clear();
        channel.batch.reserve(most);
        let (raw, items) = (channel.raw, channel.batch.as_mut_ptr().cast());
        // SAFETY: no message is borrowed. The library fills as many items as it returns.
        let result = channel.wait(timeout, |ns| unsafe {
            sys::petal_channel_next_batch(raw, items, length(most), ns)
        });
        channel.is_unconfirmed = result > 0 && channel.confirms;
        let count = channel.check(result, timeout)? as usize;
        unsafe { channel.batch.set_len(count) };
        let raw = channel.batch[count - 1].raw;
        Ok(Self(Message { channel, raw }))
    }

    /// Confirms the messages, so that they are not delivered again.
    #[inline]
    pub fn finish(self) {
        self.0.finish();
    }

    /// Gives the messages back, as a [panic](crate#confirmations) does.
    pub fn abandon(self) {
        self.0.abandon();
    }
}

impl Deref for Batch<'_> {
    type Target = [BatchItem];

    #[inline]
    fn deref(&self) -> &[BatchItem] {
        &self.0.channel.batch
    }
}

/// A [`Message`] for a server. If it is dropped without a reply, the caller gets `UnexpectedEof`.
#[derive(Debug)]
pub struct Request<'a>(Message<'a>, PhantomData<Cell<()>>);

impl<'a> Request<'a> {
    #[inline]
    pub(crate) fn new(message: Message<'a>) -> Self {
        Self(message, PhantomData)
    }

    /// Sends the answer, and never waits. After an error, the server may try again.
    #[inline]
    pub fn reply(&self, bytes: &[u8]) -> io::Result<()> {
        let channel = &*self.0.channel;
        // SAFETY: the request stays valid. Only this thread can reach the channel.
        let result = unsafe {
            sys::petal_channel_answer(channel.raw, bytes.as_ptr().cast(), length(bytes.len()))
        };
        channel.check(result, FOREVER).map(drop)
    }

    /// Keeps the request for [`Server::reply`] or [`Claim::reply`]. The call copies nothing.
    pub fn keep(self) -> io::Result<Kept> {
        self.0.keep()
    }

    /// Lets the request go without a confirmation, as a [panic](crate#confirmations) does.
    pub fn abandon(self) {
        self.0.abandon();
    }
}

impl<'a> Deref for Request<'a> {
    type Target = Message<'a>;

    #[inline]
    fn deref(&self) -> &Message<'a> {
        &self.0
    }
}

/// The result of a [`Caller::ask`].
#[derive(Debug)]
pub struct Answer<'a> {
    /// The number that `ask` has returned.
    pub id: u32,
    /// The answer. `UnexpectedEof`: the server gave none. `TimedOut`: the request is too old.
    pub message: io::Result<Message<'a>>,
}

impl<'a> Answer<'a> {
    #[inline]
    pub(crate) fn next(channel: &'a mut Channel, timeout: Duration) -> io::Result<Self> {
        let mut raw = Raw::EMPTY;
        let result = channel.next(timeout, &mut raw);
        let message = match channel.check(result, timeout) {
            Ok(_) => Ok(Message { channel, raw }),
            Err(error) if -result == sys::ENODATA || -result == sys::ETIME => Err(error),
            Err(error) => return Err(error),
        };
        let id = raw.0.id;
        Ok(Self { id, message })
    }
}

/// A message that stays valid until it is dropped, on any thread.
///
/// A receiver or subscriber that is dropped first gives up its seat, and the message becomes a
/// private copy. A request, an answer, or a buffer on a hugetlbfs or a device keeps the seat.
///
/// A reader that waits in `recv` gives the memory back at once. Otherwise its next call does.
#[derive(Debug)]
pub struct Kept {
    /// None after the reply.
    open: Option<Arc<Open>>,
    raw: Raw,
}

readable!(Kept);

impl Kept {
    /// Lets a request go without a confirmation, as a [panic](crate#confirmations) does.
    pub fn abandon(mut self) {
        self.end(false);
    }

    fn end(&mut self, is_finished: bool) {
        if let Some(open) = self.open.take() {
            open.take_back(self.raw.0.id, is_finished);
        }
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.end(!thread::panicking());
    }
}

/// Bytes to send. They are no slice, because the library lends those of a claim to other programs.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    start: *mut u8,
    length: usize,
    bytes: PhantomData<&'a [u8]>,
}

// SAFETY: a payload is as good as the slice from which it was made.
unsafe impl Send for Payload<'_> {}

impl<'a> Payload<'a> {
    #[inline]
    pub fn of(bytes: &'a [u8]) -> Self {
        Self {
            start: bytes.as_ptr() as *mut u8,
            length: bytes.len(),
            bytes: PhantomData,
        }
    }

    #[inline]
    pub fn send(self, channel: &mut Channel, timeout: Duration) -> io::Result<()> {
        let (start, length) = (self.start.cast(), length(self.length));
        // SAFETY: here and below, the bytes are valid, and no message borrows the channel.
        let result = unsafe { sys::petal_channel_send(channel.raw, start, length, ns(timeout)) };
        channel.check(result, timeout).map(drop)
    }

    #[inline]
    pub fn call(self, channel: &mut Channel, timeout: Duration) -> io::Result<Message<'_>> {
        let (start, length) = (self.start.cast(), length(self.length));
        let mut raw = Raw::EMPTY;
        channel.tidy(false);
        let result =
            unsafe { sys::petal_channel_call(channel.raw, start, length, ns(timeout), &mut raw.0) };
        channel.check(result, timeout)?;
        Ok(Message { channel, raw })
    }

    #[inline]
    pub fn ask(self, channel: &mut Channel, timeout: Duration, wait: Duration) -> io::Result<u32> {
        let (start, length) = (self.start.cast(), length(self.length));
        let mut id = 0;
        channel.tidy(false);
        let result = unsafe {
            sys::petal_channel_ask(channel.raw, start, length, ns(wait), ns(timeout), &mut id)
        };
        channel.check(result, wait).map(|_| id)
    }

    pub fn reply(self, channel: &mut Channel, request: &mut Kept) -> io::Result<()> {
        if !matches!(&request.open, Some(open) if Arc::ptr_eq(open, &channel.open)) {
            let sentence = "the request has its reply already, or belongs to another server";
            return Err(error(sys::EINVAL, sentence.into()));
        }
        let (start, length) = (self.start.cast(), length(self.length));
        channel.tidy(false);
        let result =
            unsafe { sys::petal_channel_reply(channel.raw, request.raw.0.id, start, length) };
        channel.check(result, FOREVER)?;
        request.open = None;
        request.raw = Raw::EMPTY;
        Ok(())
    }
}

/// Space in the channel, which is written in place as a `[u8]` and then sent without a copy.
///
/// The space may contain an earlier message. Dropping a claim sends nothing.
#[derive(Debug)]
#[must_use = "a claim that is dropped is not sent"]
pub struct Claim<'a, Role> {
    channel: &'a mut Channel,
    space: Payload<'a>,
    role: PhantomData<fn() -> Role>,
}

impl<'a, Role> Claim<'a, Role> {
    #[inline]
    pub(crate) fn new(
        channel: &'a mut Channel,
        take: sys::TakeSpace,
        size: usize,
        timeout: Duration,
    ) -> io::Result<Self> {
        let mut start = ptr::null_mut();
        // SAFETY: no message and no other claim borrows the channel.
        let result = unsafe { take(channel.raw, length(size), ns(timeout), &mut start) };
        channel.check(result, timeout)?;
        let space = Payload {
            start: start.cast(),
            length: size,
            bytes: PhantomData,
        };
        let role = PhantomData;
        Ok(Self {
            channel,
            space,
            role,
        })
    }

    /// Makes the message shorter. A larger length changes nothing.
    #[inline]
    pub fn truncate(&mut self, length: usize) {
        self.space.length = self.space.length.min(length);
    }
}

impl Claim<'_, Sender> {
    /// Sends the bytes, and does not wait.
    #[inline]
    pub fn send(self) -> io::Result<()> {
        self.space.send(self.channel, FOREVER)
    }
}

impl Claim<'_, Publisher> {
    /// Publishes the bytes, and does not wait.
    #[inline]
    pub fn send(self) -> io::Result<()> {
        self.space.send(self.channel, FOREVER)
    }
}

impl<'a> Claim<'a, Caller> {
    /// As [`Caller::call`].
    #[inline]
    pub fn call(self, timeout: Duration) -> io::Result<Message<'a>> {
        self.space.call(self.channel, timeout)
    }

    /// As [`Caller::ask`], but without a wait for space.
    #[inline]
    pub fn ask(self, timeout: Duration) -> io::Result<u32> {
        self.space.ask(self.channel, timeout, FOREVER)
    }
}

impl Claim<'_, Server> {
    /// As [`Server::reply`].
    pub fn reply(self, request: &mut Kept) -> io::Result<()> {
        self.space.reply(self.channel, request)
    }
}

impl<Role> Deref for Claim<'_, Role> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: the space is mapped memory, and belongs to this claim until it is sent.
        unsafe { slice::from_raw_parts(self.space.start, self.space.length) }
    }
}

impl<Role> DerefMut for Claim<'_, Role> {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in deref().
        unsafe { slice::from_raw_parts_mut(self.space.start, self.space.length) }
    }
}
