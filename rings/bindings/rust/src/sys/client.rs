// SPDX-License-Identifier: Apache-2.0
//! The C interface of the durable queues. A test compares it with fabric/client.h.

#[cfg(test)]
use super::check;
use std::os::raw::{c_char, c_int, c_void};

#[repr(C)]
pub struct petal_client([u8; 0]);
#[repr(C)]
pub struct petal_trace([u8; 0]);

pub type Done = Option<unsafe extern "C" fn(*mut petal_client_call)>;

interface! {
    const ENOENT: c_int = 2;
    const EAGAIN: c_int = 11;
    const EBUSY: c_int = 16;
    const EINTR: c_int = 4;
    const ERANGE: c_int = 34;
    const EBADMSG: c_int = 74;
    const ESTALE: c_int = 116;
    const PETAL_CLIENT_FORWARD: u32 = 1;
    const PETAL_CLIENT_TAKE: u32 = 2;
    const PETAL_CLIENT_EXTEND: u32 = 3;
    const PETAL_CLIENT_RELEASE: u32 = 4;
    const PETAL_CLIENT_DRAIN: u32 = 6;
    const PETAL_CLIENT_LOOK: u32 = 7;
    const PETAL_CLIENT_ASK: u32 = 8;
    const PETAL_CLIENT_OWN: u32 = 10;
    const PETAL_CLIENT_DISOWN: u32 = 11;
    const PETAL_LOOK_ANY_SHARD: u32 = 0x61;
    const PETAL_TAKE_KEY_BATCHES: u32 = 0x62;
    const PETAL_CLIENT_BLOCKING: u32 = 2;
    const PETAL_CLIENT_VIEW: u32 = 256;
    const PETAL_CLIENT_TAKE_MAX: u32 = 256;
    const PETAL_CLIENT_REMOVED: u32 = 254;
    const PETAL_CLIENT_RECEIPTS_MAX: usize = 64;
    const PETAL_SPEC_SLOTS: u64 = 4096;
    const PETAL_SPEC_LEASE_NS: u64 = 60000000000;
    const PETAL_SPEC_IDS_BY_SIZE: u64 = 9223372036854775808;
    const PETAL_LEVEL_LOCAL: u32 = 1;
    const PETAL_LEVEL_MEM2: u32 = 2;
    const PETAL_LEVEL_MEM3: u32 = 3;
    const PETAL_LEVEL_DISK2: u32 = 4;
    const PETAL_LEVEL_DISK3: u32 = 5;
    const PETAL_CLIENT_BARE: u32 = 2;

    struct petal_client_options {
        size: usize,
        key_id: *const c_char,
        key_secret: *const c_char,
        ca_file: *const c_char,
        level: u32,
        flags: u32,
        dirs: *const *const c_char,
        dir_count: u32,
    }
    struct petal_spec {
        size: usize,
        data_bytes: u64,
        slots: u64,
        lease_ns: u64,
        known_ids: u64,
        queues: *const *const c_char,
        queue_count: u32,
        level: u32,
        flags: u32,
        shards: u64,
    }
    struct petal_client_keys {
        size: usize,
        key_file: *const c_char,
        sign_file: *const c_char,
        signers_file: *const c_char,
    }
    struct petal_receipt {
        opaque: [u8; 48],
    }
    struct petal_end {
        kind: u16,
        reason: i16,
    }
    struct petal_ends {
        returned: u16,
        late: u16,
        died: u16,
        alone: u16,
        last: [petal_end; 4],
    }
    struct petal_output {
        queue: u32,
        length: u32,
        bytes: *const c_void,
        after_ns: u64,
        expires_ns: u64,
        outlives: bool,
        has_span: bool,
        trace: *const petal_trace,
        key: u64,
        id: u64,
    }
    struct petal_client_message {
        size: usize,
        bytes: *const c_void,
        length: u32,
        queue: u32,
        redelivered: u32,
        index: u32,
        lsn: u64,
        key: u64,
        lapse_ns: u64,
        name: *const c_char,
        trace: *const petal_trace,
        ends: petal_ends,
        receipt: petal_receipt,
        originator: *const c_char,
        state: *const c_void,
        state_length: u32,
        time_ns: u64,
    }
    struct petal_position {
        lsn: u64,
        index: u32,
        reserved: u32,
        time_ns: u64,
    }
    struct petal_client_call {
        size: usize,
        verb: u32,
        flags: u32,
        deadline_ns: u64,
        done: Done,
        context: *mut c_void,
        receipts: *const petal_receipt,
        outputs: *const petal_output,
        receipt_count: u32,
        output_count: u32,
        level: u32,
        queue: u32,
        most: u32,
        reason: c_int,
        for_ns: u64,
        until: u32,
        request: *const c_char,
        index: u32,
        lsn: u64,
        result: c_int,
        messages: *const *const petal_client_message,
        answer: *const c_char,
        why: *const c_char,
        private_words: [u64; 20],
    }

    fn petal_client_open(
        address: *const c_char, options: *const petal_client_options, deadline_ns: u64,
        ret_client: *mut *mut petal_client
    ) -> c_int;
    fn petal_client_close(client: *mut petal_client) -> ();
    fn petal_client_why(client: *const petal_client) -> *const c_char;
    fn petal_client_create(
        client: *mut petal_client, spec: *const petal_spec, deadline_ns: u64
    ) -> c_int;
    fn petal_client_seal(
        client: *mut petal_client, queue: u32, keys: *const petal_client_keys
    ) -> c_int;
    fn petal_position_of(name: *const c_char, ret_position: *mut petal_position) -> c_int;
    fn petal_client_read(
        client: *mut petal_client, queue: u32, position: *mut petal_position, most: u32,
        deadline_ns: u64, ret_messages: *mut *const petal_client_message
    ) -> c_int;
    fn petal_client_keep(
        client: *mut petal_client, queue: *const c_char, keep: *const c_char, deadline_ns: u64
    ) -> c_int;
    fn petal_client_add_group(
        client: *mut petal_client, queue: *const c_char, group: *const c_char,
        from: *const petal_position, deadline_ns: u64
    ) -> c_int;
    fn petal_client_loan(
        client: *mut petal_client, output: *const petal_output, ret_bytes: *mut *mut c_void
    ) -> c_int;
    fn petal_client_drop_loan(client: *mut petal_client) -> ();
    fn petal_client_view_check(view: *const petal_client_message) -> c_int;
    fn petal_client_view_close(view: *const petal_client_message) -> c_int;
    fn petal_client_queue(client: *mut petal_client, name: *const c_char) -> c_int;
    fn petal_client_queue_since(client: *const petal_client, queue: u32) -> u64;
    fn petal_client_start(client: *mut petal_client, call: *mut petal_client_call) -> c_int;
    fn petal_client_cancel(client: *mut petal_client, call: *mut petal_client_call) -> ();
    fn petal_client_step(client: *mut petal_client, deadline_ns: u64) -> c_int;
    fn petal_client_fd(client: *const petal_client) -> c_int;
}

/// The library's function for this is inline.
pub fn now_ns() -> u64 {
    use std::os::raw::c_long;
    const CLOCK_MONOTONIC: c_int = 1;
    extern "C" {
        fn clock_gettime(clock: c_int, time: *mut [c_long; 2]) -> c_int;
    }
    let mut time = [0; 2];
    // SAFETY: a struct timespec of this symbol is two longs.
    unsafe { clock_gettime(CLOCK_MONOTONIC, &mut time) };
    time[0] as u64 * 1_000_000_000 + time[1] as u64
}

#[cfg(test)]
mod tests {
    use super::check::{doubts, in_c, InC};
    use super::*;

    in_c! {
        usize = "size_t",
        u16 = "uint16_t",
        i16 = "int16_t",
        [u8; 48] = "uint8_t[48]",
        [u64; 2] = "uint64_t[2]",
        [u64; 20] = "uint64_t[20]",
        [petal_end; 4] = "struct petal_end[4]",
        Done = "void (*)(struct petal_client_call *)",
        petal_client = "struct petal_client",
        petal_trace = "struct petal_trace",
    }

    #[test]
    fn constants_structs_and_functions_are_those_of_the_header() {
        if let Some(complaints) = doubts("fabric/client.h", &facts()) {
            panic!("{complaints}");
        }
    }
}
