// SPDX-License-Identifier: Apache-2.0
//! The C interface: rings/channel.h and its companions. A test compares it with the headers.

#![allow(non_camel_case_types)]

use std::os::raw::{c_char, c_int, c_ulong, c_void};

macro_rules! interface {
    (
        $(const $constant:ident: $kind:ty = $value:expr;)*
        $(struct $record:ident { $($field:ident: $holds:ty,)* })*
        $(fn $function:ident($($argument:ident: $takes:ty),*) -> $result:ty;)*
    ) => {
        $(pub const $constant: $kind = $value;)*
        $(#[repr(C)] #[derive(Clone, Copy)] pub struct $record { $(pub $field: $holds,)* })*
        extern "C" { $(pub fn $function($($argument: $takes),*) -> $result;)* }

        $(#[cfg(test)] impl check::InC for $record {
            fn in_c() -> String { format!("struct {}", stringify!($record)) }
        })*

        /// Expressions in C that are true if the headers agree with this file.
        #[cfg(test)]
        fn facts() -> Vec<String> {
            use check::{same_type, InC};
            let mut facts = vec![$(format!("{} == {}u", stringify!($constant), $constant)),*];
            $(
                let name = $record::in_c();
                // SAFETY: the struct has only numbers and raw pointers.
                let one: $record = unsafe { std::mem::zeroed() };
                let start = std::ptr::addr_of!(one) as usize;
                facts.push(format!("sizeof({name}) == {}", std::mem::size_of::<$record>()));
                $(
                    let field = stringify!($field).trim_start_matches("r#");
                    let offset = std::ptr::addr_of!(one.$field) as usize - start;
                    facts.push(format!("offsetof({name}, {field}) == {offset}"));
                    facts.push(same_type(&format!("(({name} *)0)->{field}"), &<$holds>::in_c()));
                )*
            )*
            $(
                let arguments = [$(<$takes>::in_c()),*].join(", ");
                let signature = format!("{}({arguments})", <$result>::in_c());
                facts.push(same_type(stringify!($function), &signature));
            )*
            facts
        }
    };
}

#[cfg(feature = "queues")]
pub mod client;
#[cfg(feature = "queues")]
pub mod durable;

#[repr(C)]
pub struct petal_channel([u8; 0]);
#[repr(C)]
pub struct petal_channel_snapshot([u8; 0]);
#[repr(C)]
pub struct petal_channel_set([u8; 0]);
#[repr(C)]
pub struct petal_channel_field([u8; 0]);

/// A `bool` of C. A `Result` would store its tag in a real one, and then move its struct in pieces.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct Flag(pub u8);

pub type Handle = *mut petal_channel;
pub type Found = unsafe extern "C" fn(*mut c_void, *const c_char) -> c_int;
pub type TakeSpace = unsafe extern "C" fn(Handle, u32, u64, *mut *mut c_void) -> c_int;

interface! {
    const ENOENT: c_int = 2;
    const EINTR: c_int = 4;
    const EINVAL: c_int = 22;
    const ENODATA: c_int = 61;
    const ETIME: c_int = 62;
    const EBADMSG: c_int = 74;
    const EPROTOTYPE: c_int = 91;
    const ETIMEDOUT: c_int = 110;
    const PETAL_ECORRUPT: c_int = 5000;
    const PETAL_ETAKEN: c_int = 5013;
    const PETAL_CHANNEL_FOREVER: u64 = u64::MAX;
    const PETAL_CHANNEL_SEND: u32 = 0;
    const PETAL_CHANNEL_RECEIVE: u32 = 1;
    const PETAL_CHANNEL_SUBSCRIBE: u32 = 2;
    const PETAL_CHANNEL_PUBLISH: u32 = 3;
    const PETAL_CHANNEL_CALL: u32 = 4;
    const PETAL_CHANNEL_SERVE: u32 = 5;
    const PETAL_CHANNEL_SPIN: u32 = 1;
    const PETAL_CHANNEL_REPLAY: u32 = 2;
    const PETAL_CHANNEL_SHARED: u32 = 4;
    const PETAL_CHANNEL_LOSSLESS: u32 = 8;
    const PETAL_CHANNEL_HUGE_PAGES: u32 = 16;
    const PETAL_CHANNEL_SLOW_TIER: u32 = 32;
    const PETAL_CHANNEL_FIXED: u32 = 64;
    const PETAL_CHANNEL_NEWEST: u32 = 128;
    const PETAL_CHANNEL_TIMES: u32 = 256;
    const PETAL_CHANNEL_LOSSY: u32 = 512;
    const PETAL_CHANNEL_NO_WAKE: u32 = 1024;
    const PETAL_CHANNEL_REFERENCES: u32 = 2048;
    const PETAL_CHANNEL_LATEST: u32 = 4096;
    const PETAL_CHANNEL_READABLE: u32 = 1;
    const PETAL_CHANNEL_WRITABLE: u32 = 2;
    const PETAL_CHANNEL_EVENTS: u32 = 4;
    const PETAL_CHANNEL_JOINED: u32 = 1;
    const PETAL_CHANNEL_PAGES_PLAIN: u32 = 0;
    const PETAL_CHANNEL_PAGES_TRANSPARENT: u32 = 1;
    const PETAL_CHANNEL_PAGES_RESERVED: u32 = 2;
    const PETAL_CHANNEL_PAGES_DEVICE: u32 = 3;

    struct petal_channel_setup {
        size: u32,
        flags: u32,
        bytes: u64,
        arena_bytes: u64,
        folder: *const c_char,
        device: *const c_char,
        nodes: u64,
        history: u32,
        alignment: u32,
        r#type: *const petal_channel_type,
        answer_type: *const petal_channel_type,
        keys: u32,
        key_bytes: u32,
        value_bytes: u32,
        reserved: u32,
    }
    struct petal_channel_type {
        size: u32,
        alignment: u32,
        name: *const c_char,
        encoding: *const c_char,
        schema: *const c_void,
        schema_bytes: u32,
        bytes: u32,
        fields: *const petal_channel_field,
        field_count: u32,
    }
    struct petal_channel_event {
        size: u32,
        change: u32,
        peer: u32,
        peers: u32,
        pid: u32,
        program: [c_char; 32],
    }
    struct iovec {
        iov_base: *mut c_void,
        iov_len: c_ulong,
    }
    struct petal_channel_memory {
        size: u32,
        pages: u32,
        page_bytes: u64,
        nodes: u64,
        bytes: u64,
        arena_bytes: u64,
        path: *const c_char,
        device: *const c_char,
    }
    struct petal_channel_message {
        bytes: *const c_void,
        length: u32,
        peer: u32,
        again: Flag,
        in_buffer: Flag,
        after_gap: Flag,
        is_latest: Flag,
        id: u32,
        lost: u64,
    }
    struct petal_channel_peer {
        size: u32,
        role: u32,
        flags: u32,
        seat: u32,
        pid: u32,
        uid: u32,
        is_alive: bool,
        is_foreign: bool,
        program: [c_char; 32],
        host: [c_char; 32],
        joined_ns: u64,
        messages: u64,
        lost: u64,
        behind: u64,
        waits_ns: u64,
    }
    struct petal_channel_state {
        size: u32,
        role: u32,
        id: u64,
        taken_ns: u64,
        writers: u32,
        readers: u32,
        sent: u64,
        sent_bytes: u64,
        received: u64,
        lost: u64,
        again: u64,
        expired: u64,
        depth: u64,
        oldest_ns: u64,
        samples: u64,
        used_bytes: u64,
        held_ns: u64,
        holder: *const petal_channel_peer,
        memory: *const petal_channel_memory,
        unfinished_ns: u64,
    }

    fn petal_strerror(err: c_int) -> *const c_char;
    fn petal_error_name(err: c_int) -> *const c_char;
    fn petal_channel_open_with(
        name: *const c_char, role: u32, setup: *const petal_channel_setup, channel: *mut Handle
    ) -> c_int;
    fn petal_channel_send(channel: Handle, bytes: *const c_void, length: u32, ns: u64) -> c_int;
    fn petal_channel_claim(channel: Handle, length: u32, ns: u64, bytes: *mut *mut c_void) -> c_int;
    fn petal_channel_acquire(channel: Handle, size: u32, ns: u64, bytes: *mut *mut c_void) -> c_int;
    fn petal_channel_submit(channel: Handle, bytes: *const c_void, length: u32, ns: u64) -> c_int;
    fn petal_channel_forward(
        to: Handle, from: Handle, message: *const petal_channel_message, ns: u64
    ) -> c_int;
    fn petal_channel_discard(channel: Handle, bytes: *const c_void) -> c_int;
    fn petal_channel_get_arena(channel: Handle, start: *mut *mut c_void, bytes: *mut u64) -> c_int;
    fn petal_channel_loan(channel: Handle, length: u32, ns: u64, bytes: *mut *mut c_void) -> c_int;
    fn petal_channel_next(channel: Handle, message: *mut petal_channel_message, ns: u64) -> c_int;
    fn petal_channel_send_batch(channel: Handle, all: *const iovec, count: u32, ns: u64) -> c_int;
    fn petal_channel_next_batch(
        channel: Handle, messages: *mut petal_channel_message, count: u32, ns: u64
    ) -> c_int;
    fn petal_channel_next_event(channel: Handle, event: *mut petal_channel_event, ns: u64) -> c_int;
    fn petal_channel_detach(
        channel: Handle, finish: bool, kept: *const petal_channel_message, count: u32
    ) -> c_int;
    fn petal_channel_set_open(flags: u32, set: *mut *mut petal_channel_set) -> c_int;
    fn petal_channel_set_add(
        set: *mut petal_channel_set, channel: Handle, interests: u32, key: *mut c_void
    ) -> c_int;
    fn petal_channel_set_remove(set: *mut petal_channel_set, channel: Handle) -> c_int;
    fn petal_channel_set_wait(set: *mut petal_channel_set, ns: u64, key: *mut *mut c_void) -> c_int;
    fn petal_channel_set_close(set: *mut petal_channel_set) -> ();
    fn petal_channel_keep(channel: Handle, message: *mut petal_channel_message) -> c_int;
    fn petal_channel_release(channel: Handle, id: u32) -> c_int;
    fn petal_channel_redeliver(channel: Handle) -> c_int;
    fn petal_channel_answer(channel: Handle, bytes: *const c_void, length: u32) -> c_int;
    fn petal_channel_reply(channel: Handle, id: u32, bytes: *const c_void, length: u32) -> c_int;
    fn petal_channel_call(
        channel: Handle, bytes: *const c_void, length: u32, ns: u64,
        answer: *mut petal_channel_message
    ) -> c_int;
    fn petal_channel_ask(
        channel: Handle, bytes: *const c_void, length: u32, wait_ns: u64, ns: u64, id: *mut u32
    ) -> c_int;
    fn petal_channel_cancel(channel: Handle, id: u32) -> c_int;
    fn petal_channel_fd(channel: Handle) -> c_int;
    fn petal_channel_fd_timeout_ns(channel: Handle) -> u64;
    fn petal_channel_interrupt(channel: Handle) -> ();
    fn petal_channel_flush(channel: Handle, ns: u64) -> c_int;
    fn petal_channel_peers(channel: Handle, count: u32, ns: u64) -> c_int;
    fn petal_channel_sent_ns(
        channel: *const petal_channel, message: *const petal_channel_message, ns: *mut u64
    ) -> c_int;
    fn petal_channel_get_memory(
        channel: *const petal_channel, memory: *mut petal_channel_memory
    ) -> c_int;
    fn petal_channel_explain(channel: Handle, err: c_int) -> *const c_char;
    fn petal_channel_close(channel: Handle) -> ();
    fn petal_channel_abort(channel: Handle) -> ();
    fn petal_channel_list(folder: *const c_char, found: Found, context: *mut c_void) -> c_int;
    fn petal_channel_look(
        name: *const c_char, folder: *const c_char, snapshot: *mut *mut petal_channel_snapshot
    ) -> c_int;
    fn petal_channel_look_own(channel: Handle, snapshot: *mut *mut petal_channel_snapshot) -> c_int;
    fn petal_channel_snapshot_state(
        snapshot: *const petal_channel_snapshot
    ) -> *const petal_channel_state;
    fn petal_channel_snapshot_peer(
        snapshot: *const petal_channel_snapshot, index: u32
    ) -> *const petal_channel_peer;
    fn petal_channel_snapshot_quantile(
        snapshot: *const petal_channel_snapshot, earlier: *const petal_channel_snapshot, share: f64
    ) -> u64;
    fn petal_channel_snapshot_free(snapshot: *mut petal_channel_snapshot) -> ();
}

#[cfg(test)]
mod check {
    use super::*;
    use std::io::Write;
    use std::process::{Command, Stdio};

    /// The name of a type in C.
    pub trait InC {
        fn in_c() -> String;
    }

    macro_rules! in_c {
        ($($rust:ty = $c:literal,)*) => {
            $(impl InC for $rust { fn in_c() -> String { $c.into() } })*
        };
    }
    #[cfg(feature = "queues")]
    pub(super) use in_c;

    in_c! {
        () = "void",
        c_void = "void",
        bool = "bool",
        Flag = "bool",
        c_char = "char",
        c_int = "int",
        u32 = "uint32_t",
        u64 = "uint64_t",
        petal_channel_set = "struct petal_channel_set",
        petal_channel_field = "struct petal_channel_field",
        f64 = "double",
        [c_char; 32] = "char[32]",
        Found = "int (*)(void *, const char *)",
        petal_channel = "struct petal_channel",
        petal_channel_snapshot = "struct petal_channel_snapshot",
    }

    impl<T: InC> InC for *const T {
        fn in_c() -> String {
            format!("{} const *", T::in_c())
        }
    }

    impl<T: InC> InC for *mut T {
        fn in_c() -> String {
            format!("{} *", T::in_c())
        }
    }

    pub fn same_type(expression: &str, kind: &str) -> String {
        format!("__builtin_types_compatible_p(__typeof__({expression}), {kind})")
    }

    /// Returns the compiler's complaints.
    pub fn doubts(headers: &str, facts: &[String]) -> Option<String> {
        let mut source = String::from("#include <errno.h>\n#include <stddef.h>\n");
        for header in headers.split(' ') {
            source.extend(["#include <", header, ">\n"]);
        }
        for fact in facts {
            source.extend(["_Static_assert(", fact, ", \"", fact, "\");\n"]);
        }
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
        let mut cc = Command::new("cc")
            .args(["-fsyntax-only", "-fmax-errors=9", "-xc", "-I", root, "-"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let input = cc.stdin.as_mut().unwrap();
        input.write_all(source.as_bytes()).unwrap();
        let output = cc.wait_with_output().unwrap();
        (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into())
    }

    #[test]
    fn constants_structs_and_functions_are_those_of_the_headers() {
        let header = "rings/channel_hold.h rings/channel_look.h rings/channel_type.h";
        assert!(doubts(header, &[same_type("petal_channel_fd", "int(int)")]).is_some());
        if let Some(complaints) = doubts(header, &facts()) {
            panic!("{complaints}");
        }
    }
}
