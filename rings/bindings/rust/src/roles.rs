// SPDX-License-Identifier: Apache-2.0
use crate::buffer::{arena, Buffer};
use crate::channel::{length, Channel};
use crate::message::Payload;
use crate::wait_set::Sealed;
use crate::{sys, Batch, Endpoint, Event, Member, FOREVER};
use crate::{Answer, Claim, Interrupter, Kept, Memory, Message, Options, Request, Snapshot};
use std::io;
use std::ops::Range;
use std::os::unix::io::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::time::Duration;

macro_rules! role {
    ($(#[$doc:meta])* $name:ident = $role:ident) => {
        $(#[$doc])*
        #[derive(Debug)]
        pub struct $name(Channel);

        impl $name {
            /// Opens the channel, and creates it if it does not exist.
            ///
            /// A name has 1 to 100 letters, digits, `.`, `_` and `-`, and begins with no `.`.
            pub fn open(name: &str) -> io::Result<Self> {
                Self::open_with(name, &Options::new())
            }

            /// As [`open`](Self::open), with options.
            pub fn open_with(name: &str, options: &Options) -> io::Result<Self> {
                Channel::open(name, sys::$role, options).map(Self)
            }

            /// A descriptor for `epoll`, which becomes readable when a call may succeed.
            ///
            /// Repeat the call with [`NO_WAIT`](crate::NO_WAIT) until it fails by `WouldBlock`.
            /// Do so also once a second, because no descriptor reports the death of a program.
            /// `as_fd` returns the same descriptor, but panics if this function fails.
            pub fn fd(&self) -> io::Result<BorrowedFd<'_>> {
                // SAFETY: only this thread uses the channel. The close ends the descriptor.
                unsafe {
                    let fd = self.0.check(sys::petal_channel_fd(self.0.raw), FOREVER)?;
                    Ok(BorrowedFd::borrow_raw(fd as RawFd))
                }
            }

            /// An object with which another thread can end this channel's waits.
            pub fn interrupter(&self) -> Interrupter {
                self.0.interrupter()
            }

            /// Counts the living programs on the other side.
            pub fn peers(&mut self) -> io::Result<usize> {
                self.wait_for_peers(0, crate::NO_WAIT)
            }

            /// Waits until the other side has at least `count` programs, and counts them.
            pub fn wait_for_peers(&mut self, count: usize, timeout: Duration) -> io::Result<usize> {
                let raw = self.0.raw;
                // SAFETY: only this thread uses the channel.
                let result = self.0.wait(timeout, |ns| unsafe {
                    sys::petal_channel_peers(raw, length(count), ns)
                });
                self.0.check(result, timeout).map(|count| count as usize)
            }

            /// How long to wait for the descriptor, which a `no_wake` publisher leaves quiet.
            pub fn fd_timeout(&self) -> Duration {
                // SAFETY: only this thread uses the channel.
                Duration::from_nanos(unsafe { sys::petal_channel_fd_timeout_ns(self.0.raw) })
            }

            /// When a reader's last message was sent, in nanoseconds of `CLOCK_MONOTONIC`.
            pub fn sent_ns(&self) -> io::Result<u64> {
                let mut ns = 0;
                // SAFETY: only this thread uses the channel.
                let result =
                    unsafe { sys::petal_channel_sent_ns(self.0.raw, std::ptr::null(), &mut ns) };
                self.0.check(result, FOREVER).map(|_| ns)
            }

            /// The memory that the channel has got.
            pub fn memory(&self) -> io::Result<Memory> {
                Memory::of(&self.0)
            }

            /// The counters and the programs of the channel.
            pub fn snapshot(&self) -> io::Result<Snapshot> {
                Snapshot::of(&self.0)
            }

            /// Closes the channel as if the program had died: unfinished messages come again.
            pub fn abort(mut self) {
                self.0.is_unconfirmed = true;
            }
        }

        impl Endpoint for $name {
            const ROLE: u32 = sys::$role;

            fn into_channel(self) -> Sealed {
                Sealed(self.0)
            }

            fn from_channel(channel: Sealed) -> Self {
                Self(channel.0)
            }
        }

        impl AsFd for $name {
            fn as_fd(&self) -> BorrowedFd<'_> {
                self.fd().expect("the channel has no descriptor")
            }
        }

        impl AsRawFd for $name {
            fn as_raw_fd(&self) -> RawFd {
                self.as_fd().as_raw_fd()
            }
        }
    };
}

role! {
    /// Sends messages, each of which one [`Receiver`] gets. They wait for it in the channel.
    Sender = PETAL_CHANNEL_SEND
}
role! {
    /// Receives the messages of all [`Sender`]s, alone or in a [pool](Options::shared).
    Receiver = PETAL_CHANNEL_RECEIVE
}
role! {
    /// Sends messages that all [`Subscriber`]s get.
    Publisher = PETAL_CHANNEL_PUBLISH
}
role! {
    /// Gets the messages that are published after its open. If it is slow, it misses some.
    Subscriber = PETAL_CHANNEL_SUBSCRIBE
}
role! {
    /// Sends requests, each of which one [`Server`] answers.
    Caller = PETAL_CHANNEL_CALL
}
role! {
    /// Answers the requests of all [`Caller`]s, alone or in a [pool](Options::shared).
    Server = PETAL_CHANNEL_SERVE
}

/// Gives the methods to each role, and to its [`Member`] of a wait set. `Own` names the role.
macro_rules! methods {
    ($($name:ident),+ => $methods:tt) => {$(
        #[allow(dead_code, clippy::needless_borrow)]
        const _: () = {
            type Own = $name;
            impl $name $methods
            impl Member<'_, $name> $methods
        };
    )+};
}

methods!(Sender, Receiver, Publisher, Subscriber, Caller, Server => {
    /// Waits until a peer comes or goes. The first events name the peers that are there.
    pub fn next_event(&mut self, timeout: Duration) -> io::Result<Event> {
        self.0.next_event(timeout)
    }
});

// A server's petal_channel_claim() helps only its last request, which borrows the server.
methods!(Sender, Publisher, Caller => {
    /// Gets space for a message of at most `length` bytes. Waits while the channel is full.
    #[inline]
    pub fn claim(&mut self, length: usize, timeout: Duration) -> io::Result<Claim<'_, Own>> {
        Claim::new(&mut self.0, sys::petal_channel_claim, length, timeout)
    }
});

methods!(Sender, Publisher, Caller, Server => {
    /// Gets space in a buffer, which no reader copies, even if the message is small.
    #[inline]
    pub fn loan(&mut self, length: usize, timeout: Duration) -> io::Result<Claim<'_, Own>> {
        Claim::new(&mut self.0, sys::petal_channel_loan, length, timeout)
    }
});

methods!(Sender, Publisher => {
    /// Copies up to 1 GiB into the channel. Waits while the channel is full.
    #[inline]
    pub fn send(&mut self, bytes: &[u8], timeout: Duration) -> io::Result<()> {
        Payload::of(bytes).send(&mut self.0, timeout)
    }

    /// As [`loan`](Self::loan), but the writer may have many of these at once.
    pub fn acquire(&mut self, length: usize, timeout: Duration) -> io::Result<Buffer> {
        Buffer::acquire(&mut self.0, length, timeout)
    }

    /// Sends a buffer without a copy. It is empty afterwards, or as before after an error.
    pub fn submit(&mut self, buffer: &mut Buffer, timeout: Duration) -> io::Result<()> {
        buffer.submit(&mut self.0, timeout)
    }

    /// Passes a received message on. Returns whether that has needed no copy.
    ///
    /// A sender copies unless it has [`Options::references`].
    pub fn forward(&mut self, message: &mut Message<'_>, timeout: Duration) -> io::Result<bool> {
        message.forward(&mut self.0, timeout)
    }

    /// The addresses of a [fixed](Options::fixed) arena, to register them with a GPU or device.
    pub fn arena(&mut self) -> io::Result<Range<*mut u8>> {
        arena(&self.0)
    }

    /// Sends each slice as a message, with one wake-up. Returns how many of them have fitted.
    #[inline]
    pub fn send_batch(&mut self, messages: &[io::IoSlice], timeout: Duration) -> io::Result<usize> {
        self.0.send_batch(messages, timeout)
    }

    /// For `NAME@NODE`: waits until the channel on that host has all messages.
    pub fn flush(&mut self, timeout: Duration) -> io::Result<()> {
        let raw = self.0.raw;
        // SAFETY: only this thread uses the channel.
        let result = self.0.wait(timeout, |ns| unsafe { sys::petal_channel_flush(raw, ns) });
        self.0.check(result, timeout).map(|_| ())
    }
});

methods!(Receiver, Subscriber => {
    /// Confirms the previous message, and waits for the next one.
    #[inline]
    pub fn recv(&mut self, timeout: Duration) -> io::Result<Message<'_>> {
        Message::next(&mut self.0, timeout)
    }

    /// Waits for a message, and takes up to `most` that one writer has sent in a row.
    #[inline]
    pub fn recv_batch(&mut self, most: usize, timeout: Duration) -> io::Result<Batch<'_>> {
        Batch::next(&mut self.0, most, timeout)
    }
});

methods!(Caller => {
    /// Sends a request, and waits for its answer.
    #[inline]
    pub fn call(&mut self, bytes: &[u8], timeout: Duration) -> io::Result<Message<'_>> {
        Payload::of(bytes).call(&mut self.0, timeout)
    }

    /// Sends a request, and returns its number. [`recv`](Self::recv) returns its result later.
    ///
    /// The request may wait `timeout` for its answer. This call waits for space at most `wait`.
    /// A caller may have 256 open requests.
    #[inline]
    pub fn ask(&mut self, bytes: &[u8], timeout: Duration, wait: Duration) -> io::Result<u32> {
        Payload::of(bytes).ask(&mut self.0, timeout, wait)
    }

    /// Waits for the result of any open request.
    #[inline]
    pub fn recv(&mut self, timeout: Duration) -> io::Result<Answer<'_>> {
        Answer::next(&mut self.0, timeout)
    }

    /// Gives up an open request, which then has no result.
    pub fn cancel(&mut self, id: u32) -> io::Result<()> {
        // SAFETY: the library refuses the number of an answer that it has handed out.
        let result = unsafe { sys::petal_channel_cancel(self.0.raw, id) };
        self.0.check(result, FOREVER).map(drop)
    }
});

methods!(Server => {
    /// Waits for the next request.
    #[inline]
    pub fn recv(&mut self, timeout: Duration) -> io::Result<Request<'_>> {
        Message::next(&mut self.0, timeout).map(Request::new)
    }

    /// Answers a kept request, which is empty afterwards. After an error, it is as before.
    pub fn reply(&mut self, request: &mut Kept, bytes: &[u8]) -> io::Result<()> {
        Payload::of(bytes).reply(&mut self.0, request)
    }
});
