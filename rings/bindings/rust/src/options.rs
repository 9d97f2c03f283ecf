// SPDX-License-Identifier: Apache-2.0
use crate::error::{c_text, explain};
use crate::{channel::length, describe_field, sys, Plain};
use std::ffi::CString;
use std::os::raw::c_char;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{io, mem, ptr};

/// The type of a channel's messages. An open fails by `InvalidData` if the channel has another.
#[derive(Clone, Debug)]
pub struct Type {
    name: String,
    encoding: String,
    schema: Vec<u8>,
    alignment: usize,
}

impl Type {
    /// A struct of [`plain!`](crate::plain!). Any other `T` counts as the one field `value`.
    pub fn of<T: Plain>() -> Self {
        let schema = match T::layout() {
            (fields, 1) if fields.starts_with('[') => fields,
            _ => format!("[{}]", describe_field::<T>("value")),
        };
        let name = std::any::type_name::<T>().rsplit("::").next();
        Self {
            alignment: mem::align_of::<T>(),
            ..Self::encoded(name.unwrap_or_default(), "struct", schema.as_bytes())
        }
    }

    /// A type of another encoding, such as `flatbuffer`. The schema is stored, but not compared.
    pub fn encoded(name: &str, encoding: &str, schema: &[u8]) -> Self {
        Self {
            name: name.into(),
            encoding: encoding.into(),
            schema: schema.into(),
            alignment: 0,
        }
    }

    /// The struct for C, which points into `self` and into the two strings.
    fn to_c(&self) -> io::Result<(sys::petal_channel_type, [CString; 2])> {
        let texts = [
            c_text(self.name.as_bytes())?,
            c_text(self.encoding.as_bytes())?,
        ];
        let raw = sys::petal_channel_type {
            size: mem::size_of::<sys::petal_channel_type>() as u32,
            alignment: length(self.alignment),
            name: texts[0].as_ptr(),
            encoding: texts[1].as_ptr(),
            schema: self.schema.as_ptr().cast(),
            schema_bytes: length(self.schema.len()),
            bytes: 0,
            fields: ptr::null(),
            field_count: 0,
        };
        Ok((raw, texts))
    }
}

/// The options of `open_with`, such as `Options::new().shared(true)`.
///
/// The program that creates a channel chooses its memory. A wish that cannot be met is an error.
#[derive(Clone, Debug, Default)]
pub struct Options {
    flags: u32,
    bytes: u64,
    arena_bytes: u64,
    nodes: u64,
    folder: Option<PathBuf>,
    device: Option<PathBuf>,
    history: u32,
    keys: u32,
    key_bytes: u32,
    value_bytes: u32,
    alignment: u32,
    message_type: Option<Type>,
    answer_type: Option<Type>,
}

macro_rules! flags {
    ($($(#[$doc:meta])* $name:ident = $bit:ident;)*) => {$(
        $(#[$doc])*
        pub fn $name(&mut self, on: bool) -> &mut Self {
            self.flags = if on { self.flags | sys::$bit } else { self.flags & !sys::$bit };
            self
        }
    )*};
}

impl Options {
    /// The defaults.
    pub fn new() -> Self {
        Self::default()
    }

    flags! {
        /// Wait in a loop. Messages arrive sooner, but a waiting thread uses a whole CPU.
        spin = PETAL_CHANNEL_SPIN;
        /// A subscriber begins with the oldest message that the channel still contains.
        replay = PETAL_CHANNEL_REPLAY;
        /// A receiver or a server joins a pool. A publisher allows other publishers.
        shared = PETAL_CHANNEL_SHARED;
        /// Publishers wait for this subscriber, or this publisher waits for all subscribers.
        lossless = PETAL_CHANNEL_LOSSLESS;
        /// The messages lie in huge pages.
        huge_pages = PETAL_CHANNEL_HUGE_PAGES;
        /// The messages lie on the nearest NUMA node without CPUs, such as CXL memory.
        slow_tier = PETAL_CHANNEL_SLOW_TIER;
        /// The open allocates the ring and the arena, which then neither grow nor shrink.
        fixed = PETAL_CHANNEL_FIXED;
        /// A subscriber skips to each publisher's newest message.
        newest = PETAL_CHANNEL_NEWEST;
        /// A writer reads the clock for each message, and a reader asks its writers to.
        times = PETAL_CHANNEL_TIMES;
        /// A publisher waits for no subscriber, and refuses later lossless ones.
        lossy = PETAL_CHANNEL_LOSSY;
        /// A publisher wakes nobody, so its subscribers poll.
        no_wake = PETAL_CHANNEL_NO_WAKE;
        /// A sender forwards without a copy.
        references = PETAL_CHANNEL_REFERENCES;
        /// A subscriber gets each key's last message instead of those that it has missed.
        latest = PETAL_CHANNEL_LATEST;
    }

    /// A publisher keeps the last message of up to `count` keys.
    ///
    /// Each message begins with a key of `key_bytes`, and has at most `value_bytes`.
    pub fn keys(&mut self, count: usize, key_bytes: usize, value_bytes: usize) -> &mut Self {
        self.keys = length(count);
        self.key_bytes = length(key_bytes);
        self.value_bytes = length(value_bytes);
        self
    }

    /// A publisher retains its last `count` messages, and a subscriber begins with that many.
    pub fn history(&mut self, count: usize) -> &mut Self {
        self.history = length(count);
        self
    }

    /// The alignment of each payload: a power of two up to 4096. A type sets its own.
    pub fn alignment(&mut self, bytes: usize) -> &mut Self {
        self.alignment = length(bytes);
        self
    }

    /// Short for `message_type(Type::of::<T>())`.
    pub fn typed<T: Plain>(&mut self) -> &mut Self {
        self.message_type(Type::of::<T>())
    }

    /// The type of the messages or requests.
    pub fn message_type(&mut self, kind: Type) -> &mut Self {
        self.message_type = Some(kind);
        self
    }

    /// The type of a server's answers.
    pub fn answer_type(&mut self, kind: Type) -> &mut Self {
        self.answer_type = Some(kind);
        self
    }

    /// The size of each writer's ring, which holds the small messages. The default is 256 KiB.
    pub fn bytes(&mut self, bytes: u64) -> &mut Self {
        self.bytes = bytes;
        self
    }

    /// The space for each writer's unread large messages. The default is 64 MiB.
    pub fn arena_bytes(&mut self, bytes: u64) -> &mut Self {
        self.arena_bytes = bytes;
        self
    }

    /// The NUMA nodes for the messages: bit n stands for node n.
    pub fn nodes(&mut self, mask: u64) -> &mut Self {
        self.nodes = mask;
        self
    }

    /// The channel's folder. The default is `$PETAL_CHANNEL_DIR`, or else `/dev/shm/petalith.UID`.
    pub fn folder(&mut self, path: impl Into<PathBuf>) -> &mut Self {
        self.folder = Some(path.into());
        self
    }

    /// A DAX device for the messages. The channel overwrites its contents.
    pub fn device(&mut self, path: impl Into<PathBuf>) -> &mut Self {
        self.device = Some(path.into());
        self
    }

    pub(crate) fn open(&self, name: &str, role: u32) -> io::Result<sys::Handle> {
        let name = c_text(name.as_bytes())?;
        let folder = CPath::new(self.folder.as_deref())?;
        let device = CPath::new(self.device.as_deref())?;
        let messages = self.message_type.as_ref().map(Type::to_c).transpose()?;
        let answers = self.answer_type.as_ref().map(Type::to_c).transpose()?;
        let setup = sys::petal_channel_setup {
            size: mem::size_of::<sys::petal_channel_setup>() as u32,
            flags: self.flags,
            bytes: self.bytes,
            arena_bytes: self.arena_bytes,
            folder: folder.as_ptr(),
            device: device.as_ptr(),
            nodes: self.nodes,
            history: self.history,
            alignment: self.alignment,
            r#type: messages.as_ref().map_or(ptr::null(), |kind| &kind.0),
            answer_type: answers.as_ref().map_or(ptr::null(), |kind| &kind.0),
            keys: self.keys,
            key_bytes: self.key_bytes,
            value_bytes: self.value_bytes,
            reserved: 0,
        };
        let mut raw = ptr::null_mut();
        // SAFETY: the strings outlive the call.
        unsafe {
            match sys::petal_channel_open_with(name.as_ptr(), role, &setup, &mut raw) {
                0 => Ok(raw),
                err => Err(explain(ptr::null_mut(), err)),
            }
        }
    }
}

/// A path for C, where null means the default.
pub(crate) struct CPath(Option<CString>);

impl CPath {
    pub fn new(path: Option<&Path>) -> io::Result<Self> {
        let text = path.map(|path| c_text(path.as_os_str().as_bytes()));
        text.transpose().map(Self)
    }

    pub fn as_ptr(&self) -> *const c_char {
        self.0.as_ref().map_or(ptr::null(), |text| text.as_ptr())
    }
}
