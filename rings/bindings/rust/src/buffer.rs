// SPDX-License-Identifier: Apache-2.0
use crate::channel::{length, ns, Channel, Open};
use crate::error::error;
use crate::sys;
use std::ops::{Deref, DerefMut, Range};
use std::ptr::{self, NonNull};
use std::sync::Arc;
use std::time::Duration;
use std::{io, slice};

/// One of a writer's open loans, which is written in place as a `[u8]`, on any thread.
///
/// It keeps its channel open. If it is dropped, the writer's next `acquire` or `submit` frees it.
#[derive(Debug)]
#[must_use = "a buffer that is dropped is not sent"]
pub struct Buffer {
    /// None after the submit.
    open: Option<Arc<Open>>,
    start: *mut u8,
    length: usize,
}

// SAFETY: the bytes belong to this struct alone, and `open` keeps them mapped.
unsafe impl Send for Buffer {}
unsafe impl Sync for Buffer {}

impl Buffer {
    pub(crate) fn acquire(channel: &mut Channel, size: usize, wait: Duration) -> io::Result<Self> {
        let mut start = ptr::null_mut();
        channel.tidy(false);
        // SAFETY: here and below, no claim borrows the channel.
        let result =
            unsafe { sys::petal_channel_acquire(channel.raw, length(size), ns(wait), &mut start) };
        channel.check(result, wait)?;
        Ok(Self {
            open: Some(Arc::clone(&channel.open)),
            start: start.cast(),
            length: size,
        })
    }

    pub(crate) fn submit(&mut self, channel: &mut Channel, wait: Duration) -> io::Result<()> {
        if !matches!(&self.open, Some(open) if Arc::ptr_eq(open, &channel.open)) {
            let sentence = "the buffer was sent already, or belongs to another writer";
            return Err(error(sys::EINVAL, sentence.into()));
        }
        let (start, size) = (self.start.cast(), length(self.length));
        channel.tidy(false);
        let result = unsafe { sys::petal_channel_submit(channel.raw, start, size, ns(wait)) };
        channel.check(result, wait)?;
        self.open = None;
        self.start = NonNull::dangling().as_ptr();
        self.length = 0;
        Ok(())
    }

    /// Makes the message shorter. A larger length changes nothing.
    pub fn truncate(&mut self, length: usize) {
        self.length = self.length.min(length);
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: the bytes are mapped, or the slice is empty.
        unsafe { slice::from_raw_parts(self.start, self.length) }
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in deref().
        unsafe { slice::from_raw_parts_mut(self.start, self.length) }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if let Some(open) = self.open.take() {
            open.discard(self.start as usize);
        }
    }
}

pub(crate) fn arena(channel: &Channel) -> io::Result<Range<*mut u8>> {
    let (mut start, mut bytes) = (ptr::null_mut(), 0);
    // SAFETY: the caller has the channel's only borrow.
    let result = unsafe { sys::petal_channel_get_arena(channel.raw, &mut start, &mut bytes) };
    if result < 0 {
        let sentence = "there is no arena: expected \"fixed\" on both sides";
        return Err(error(-result, sentence.into()));
    }
    let start = start.cast::<u8>();
    Ok(start..start.wrapping_add(bytes as usize))
}
