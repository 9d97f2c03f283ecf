// SPDX-License-Identifier: Apache-2.0
//! The C interface of durable actors. A test compares it with fabric/actors.h.

#[cfg(test)]
use super::check;
use super::client::{petal_client_options, petal_trace};
use std::os::raw::{c_char, c_int, c_void};

#[repr(C)]
pub struct petal_durable([u8; 0]);

pub type Handler = Option<unsafe extern "C" fn(*mut petal_turn) -> c_int>;
pub type Cancel = Option<unsafe extern "C" fn(*mut petal_turn)>;
pub type Done = Option<unsafe extern "C" fn(*mut petal_durable_call)>;
pub type Each = Option<unsafe extern "C" fn(*mut petal_durable_call, *const petal_durable_actor)>;

extern "C" {
    pub fn petal_turn_fail(turn: *mut petal_turn, format: *const c_char, ...) -> c_int;
}

interface! {
    const EIO: c_int = 5;
    const ENOSYS: c_int = 38;
    const EREMOTEIO: c_int = 121;
    const EOWNERDEAD: c_int = 130;
    const PETAL_RETRY_TRANSIENT: u32 = 0;
    const PETAL_RETRY_ERRORS: u32 = 1;
    const PETAL_DURABLE_SEND: u32 = 1;
    const PETAL_DURABLE_ASK: u32 = 2;
    const PETAL_DURABLE_READ: u32 = 3;
    const PETAL_DURABLE_CANCEL: u32 = 10;
    const PETAL_STEP_ASK: u32 = 1;
    const PETAL_STEP_SLEEP: u32 = 2;
    const PETAL_STEP_UNTIL: u32 = 3;
    const PETAL_STEP_ONCE: u32 = 4;
    const PETAL_STEP_SINCE: u32 = 5;
    const PETAL_TURN_WAITS: c_int = 2;
    const PETAL_STEP_DUE: c_int = 3;
    const PETAL_DURABLE_STOPPED: c_int = 1;

    struct petal_durable_options {
        size: usize,
        client: *const petal_client_options,
        data_bytes: u64,
    }
    struct petal_failure {
        cause: u32,
        text: *const c_char,
        r#type: *const c_char,
        fields: *const c_char,
    }
    struct petal_turn {
        size: usize,
        context: *mut c_void,
        actor: *const c_char,
        name: *const c_char,
        state: *mut c_void,
        state_length: u32,
        version: u32,
        is_new: bool,
        method: *const c_char,
        bytes: *const c_void,
        length: u32,
        r#type: u32,
        from: *const c_char,
        tries: u32,
        is_ask: bool,
        has_id: bool,
        error: c_int,
        tag: u64,
        timer: *const c_char,
        trace: *const petal_trace,
        failure: *const petal_failure,
        workflow: u64,
    }
    struct petal_step {
        size: usize,
        r#type: u32,
        name: *const c_char,
        method: *const c_char,
        bytes: *const c_void,
        length: usize,
        after_ns: u64,
        number: u32,
        is_done: bool,
        is_true: bool,
        has_state: bool,
        error: c_int,
        result: *const c_void,
        result_length: u32,
        failure: petal_failure,
        place: [u64; 2],
    }
    struct petal_kind {
        size: usize,
        name: *const c_char,
        handle: Handler,
        context: *mut c_void,
        state_bytes: u32,
        version: u32,
        convert: Handler,
        lease_ns: u64,
        tries: u32,
        in_flight: u32,
        check: Handler,
        timeout_ns: u64,
        retry: u32,
        cancel: Cancel,
    }
    struct petal_durable_actor {
        size: usize,
        name: *const c_char,
        state: *const c_void,
        state_length: u32,
        version: u32,
        timers: u32,
    }
    struct petal_durable_call {
        size: usize,
        verb: u32,
        to: *const c_char,
        method: *const c_char,
        bytes: *const c_void,
        length: usize,
        id: *const c_char,
        deadline_ns: u64,
        done: Done,
        each: Each,
        context: *mut c_void,
        result: c_int,
        answer_length: u32,
        answer: *const c_void,
        why: *const c_char,
        private_word: *mut c_void,
        trace: *const petal_trace,
        failure: *const petal_failure,
    }

    fn petal_durable_open(
        address: *const c_char, options: *const petal_durable_options,
        ret_durable: *mut *mut petal_durable
    ) -> c_int;
    fn petal_durable_close(durable: *mut petal_durable) -> ();
    fn petal_durable_why(durable: *const petal_durable) -> *const c_char;
    fn petal_durable_add(durable: *mut petal_durable, kind: *const petal_kind) -> c_int;
    fn petal_durable_serve(durable: *mut petal_durable) -> c_int;
    fn petal_durable_stop(durable: *mut petal_durable) -> ();
    fn petal_durable_start(durable: *mut petal_durable, call: *mut petal_durable_call) -> c_int;
    fn petal_durable_step(durable: *mut petal_durable, deadline_ns: u64) -> c_int;
    fn petal_durable_fd(durable: *const petal_durable) -> c_int;
    fn petal_turn_save(turn: *mut petal_turn, bytes: *const c_void, length: usize) -> c_int;
    fn petal_turn_answer(turn: *mut petal_turn, bytes: *const c_void, length: usize) -> c_int;
    fn petal_turn_send(
        turn: *mut petal_turn, to: *const c_char, method: *const c_char, bytes: *const c_void,
        length: usize
    ) -> c_int;
    fn petal_turn_ask(
        turn: *mut petal_turn, to: *const c_char, method: *const c_char, bytes: *const c_void,
        length: usize, then: *const c_char, tag: u64
    ) -> c_int;
    fn petal_turn_put(
        turn: *mut petal_turn, queue: *const c_char, bytes: *const c_void, length: usize
    ) -> c_int;
    fn petal_turn_timer(
        turn: *mut petal_turn, name: *const c_char, after_ns: u64, bytes: *const c_void,
        length: usize
    ) -> c_int;
    fn petal_turn_schedule(
        turn: *mut petal_turn, name: *const c_char, method: *const c_char, after_ns: u64,
        every_ns: u64, bytes: *const c_void, length: usize
    ) -> c_int;
    fn petal_durable_advance(durable: *mut petal_durable, for_ns: u64) -> c_int;
    fn petal_durable_take(
        durable: *mut petal_durable, queue: *const c_char, ret_bytes: *mut *const c_void
    ) -> c_int;
    fn petal_turn_describe(
        turn: *mut petal_turn, class: *const c_char, fields: *const c_char
    ) -> ();
    fn petal_turn_start(turn: *mut petal_turn, step: *mut petal_step) -> c_int;
    fn petal_turn_step(turn: *mut petal_turn, step: *mut petal_step) -> c_int;
    fn petal_turn_settle(
        turn: *mut petal_turn, step: *mut petal_step, result: c_int, bytes: *const c_void,
        length: usize
    ) -> c_int;
    fn petal_turn_has_effects(turn: *mut petal_turn) -> bool;
    fn petal_turn_delete(turn: *mut petal_turn) -> ();
    fn petal_turn_retry(turn: *mut petal_turn, after_ns: u64) -> c_int;
    fn petal_turn_extend(turn: *mut petal_turn, for_ns: u64) -> c_int;
}

#[cfg(test)]
mod tests {
    use super::check::{doubts, in_c, InC};
    use super::*;

    in_c! {
        Handler = "int (*)(struct petal_turn *)",
        Cancel = "void (*)(struct petal_turn *)",
        Done = "void (*)(struct petal_durable_call *)",
        Each = "void (*)(struct petal_durable_call *, const struct petal_durable_actor *)",
        petal_durable = "struct petal_durable",
    }

    #[test]
    fn constants_structs_and_functions_are_those_of_the_header() {
        if let Some(complaints) = doubts("fabric/actors.h", &facts()) {
            panic!("{complaints}");
        }
    }
}
