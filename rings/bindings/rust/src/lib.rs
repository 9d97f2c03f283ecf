// SPDX-License-Identifier: Apache-2.0
//! Messages between the programs of a host, through shared memory.
//!
//! Programs open a channel by its name. Either side may start first, and may be killed and start
//! again. The other side may be written in C, C++ or Python. No daemon is needed.
//!
//! | writers | readers | a message goes |
//! |---|---|---|
//! | [`Sender`] | [`Receiver`] | to one receiver |
//! | [`Publisher`] | [`Subscriber`] | to all subscribers |
//! | [`Caller`] | [`Server`] | to one server, and an answer back |
//!
//! ```
//! use petalith::{Receiver, Sender, FOREVER};
//!
//! # let name = &format!("example-{}", std::process::id());
//! let mut sender = Sender::open(name)?;
//! let mut receiver = Receiver::open(name)?;
//! sender.send(b"hello", FOREVER)?;
//! let message = receiver.recv(FOREVER)?;
//! assert_eq!(&*message, b"hello");
//! message.finish();
//! # std::io::Result::Ok(())
//! ```
//!
//! With the feature `queues`, the module `queues` has the replicated queues of a cluster.
//!
//! The C header `rings/channel.h` has all limits, and says what each crash leaves behind.
//!
//! # Errors and timeouts
//!
//! Each failure is an [`std::io::Error`] with one sentence. [`Error::of`] gives its exact code.
//!
//! | kind | meaning |
//! |---|---|
//! | `WouldBlock` | The timeout was [`NO_WAIT`], and the call would have to wait. |
//! | `TimedOut` | The time is over. The sentence names the program that holds things up. |
//! | `Interrupted` | An [`Interrupter`] has ended the wait. |
//! | `AddrInUse` | The channel has its receiver, publisher or server already. |
//! | `InvalidData` | The channel has another [`Type`], or a message does not fit its struct. |
//! | `UnexpectedEof` | The server has finished the request without an answer. |
//!
//! # A message cannot outlive its memory
//!
//! A [`Message`] borrows its channel. So it ends before the next message comes:
//!
//! ```compile_fail,E0499
//! # fn f(receiver: &mut petalith::Receiver) {
//! let first = receiver.recv(petalith::FOREVER).unwrap();
//! let second = receiver.recv(petalith::FOREVER).unwrap();
//! assert_eq!(*first, *second);
//! # }
//! ```
//!
//! It ends before the channel is closed:
//!
//! ```compile_fail,E0505
//! # fn f(mut receiver: petalith::Receiver) {
//! let message = receiver.recv(petalith::FOREVER).unwrap();
//! drop(receiver);
//! assert!(message.is_empty());
//! # }
//! ```
//!
//! The bytes of a [`Kept`] request end with its reply:
//!
//! ```compile_fail,E0502
//! # fn f(server: &mut petalith::Server, mut request: petalith::Kept) {
//! let bytes: &[u8] = &request;
//! server.reply(&mut request, b"done").unwrap();
//! assert!(bytes.is_empty());
//! # }
//! ```
//!
//! The bytes of a [`Claim`] cannot change after they are sent:
//!
//! ```compile_fail,E0505
//! # fn f(sender: &mut petalith::Sender) {
//! let mut claim = sender.claim(1, petalith::FOREVER).unwrap();
//! let bytes: &mut [u8] = &mut claim;
//! claim.send().unwrap();
//! bytes[0] = 1;
//! # }
//! ```
//!
//! A channel may move to another thread, but two threads cannot share it:
//!
//! ```compile_fail,E0277
//! fn share<T: Sync>() {}
//! share::<petalith::Sender>();
//! ```
//!
//! # Confirmations
//!
//! A receiver confirms a message by [`Message::finish`], by [`Message::keep`], or by its next
//! `recv`. A drop confirms nothing, so if the program leaves by `?`, the next receiver gets the
//! message again. After a panic or [`Message::abandon`], the same receiver gets it again, too.
//!
//! If a server drops a request without a reply, the caller gets `UnexpectedEof`. After a panic or
//! [`Request::abandon`], that happens at the next `recv`. If the server closes the channel instead,
//! the next server gets the request.
//!
//! # Trust
//!
//! Each program that may open a channel can write to all of its memory. The guarantees above hold
//! as long as these programs keep the rules of the library; being killed or suspended is within
//! the rules. A faulty program can change bytes while your `&[u8]` refers to them. Rust calls
//! that undefined behaviour: two reads may differ, and a check such as `str::from_utf8` may no
//! longer hold. The address and the length of a slice are private, and always lie in mapped
//! memory. So copy the bytes before you check them, if you doubt the other side. A program that
//! truncates the channel's file ends yours by `SIGBUS`. After `fork`, a child must not read its
//! parent's messages.

#![warn(missing_docs, missing_debug_implementations)]

#[cfg(any(
    not(all(target_os = "linux", target_env = "gnu")),
    target_arch = "mips",
    target_arch = "mips64",
    target_arch = "sparc64"
))]
compile_error!("Petalith needs Linux with the GNU C library and the usual error numbers");

#[cfg(feature = "queues")]
pub mod actors;
mod buffer;
mod channel;
mod error;
mod message;
mod options;
mod plain;
#[cfg(feature = "queues")]
pub mod queues;
mod roles;
mod snapshot;
#[cfg(feature = "queues")]
mod steps;
mod sys;
mod wait_set;

pub use buffer::Buffer;
pub use channel::{Event, Interrupter};
pub use error::Error;
pub use message::{Answer, Batch, BatchItem, Claim, Kept, Message, Request};
pub use options::{Options, Type};
#[doc(hidden)]
pub use plain::describe_field;
pub use plain::{bytes_of, view, view_mut, view_slice, view_slice_mut, Plain};
pub use roles::{Caller, Publisher, Receiver, Sender, Server, Subscriber};
pub use snapshot::{list, Memory, Pages, Peer, Role, Snapshot, State};
pub use wait_set::{Endpoint, Interest, Member, WaitSet};

use std::time::Duration;

/// A timeout that never passes.
pub const FOREVER: Duration = Duration::MAX;
/// A timeout with which a call fails by `WouldBlock` instead of waiting.
pub const NO_WAIT: Duration = Duration::ZERO;
