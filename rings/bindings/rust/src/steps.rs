// SPDX-License-Identifier: Apache-2.0
//! The steps of a workflow. The C header `actors/step.h` has the rules.

use crate::actors::{bytes_of, c_name, fail, Actor, Reject, Result, Turn};
use crate::channel::ns;
use crate::sys::client::EAGAIN;
use crate::sys::durable::{self as sys, petal_step};
use std::os::raw::c_int;
use std::time::Duration;
use std::{fmt, mem};

/// The error of a step that has ended the turn. A handler passes it on with `?`.
#[derive(Clone, Copy, Debug)]
pub struct Waits(());

impl fmt::Display for Waits {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the workflow waits")
    }
}

impl std::error::Error for Waits {}

/// What a step updates when other turns have changed the state: an [`Actor`], or `()` for a
/// closure that reads [`Turn::state`] after each step.
pub trait State {
    /// Takes over the state that the turn shows.
    fn reload(&mut self, turn: &Turn) -> Result<()>;
}

impl<A: Actor> State for A {
    fn reload(&mut self, turn: &Turn) -> Result<()> {
        *self = match turn.state() {
            Some((state, version)) => A::load(state, version)?,
            None => A::default(),
        };
        Ok(())
    }
}

impl State for () {
    fn reload(&mut self, _: &Turn) -> Result<()> {
        Ok(())
    }
}

/// A request that has left, for [`Turn::wait`] in the same handler.
#[must_use = "only Turn::wait() gives the reply"]
pub struct Step(petal_step);

impl fmt::Debug for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_tuple("Step").field(&self.0.number).finish()
    }
}

impl Step {
    /// # Safety
    /// The last call for the step has succeeded or failed for good, in this turn.
    unsafe fn bytes(&self) -> &[u8] {
        bytes_of(self.0.result, self.0.result_length)
    }
}

/// A handler that takes a step is a workflow. A step that has to wait ends the turn with
/// [`Waits`], and the handler later runs again with the stored results. A step that has failed or
/// was cancelled gives [`Reject`].
impl Turn {
    fn begin(&mut self, r#type: u32, names: [&str; 2], bytes: &[u8], after_ns: u64) -> Step {
        let [name, method] = names.map(c_name);
        let mut raw = petal_step {
            size: mem::size_of::<petal_step>(),
            r#type,
            name: name.as_ptr(),
            method: method.as_ptr(),
            bytes: bytes.as_ptr().cast(),
            length: bytes.len(),
            after_ns,
            // SAFETY: the struct has only numbers and pointers.
            ..unsafe { mem::zeroed() }
        };
        // SAFETY: the library reads the texts only here. A refusal leaves the number 0.
        if unsafe { sys::petal_turn_start(self.raw, &mut raw) } != 0 {
            raw.number = 0;
        }
        Step(raw)
    }

    /// Returns whether the step is due.
    fn follow(&mut self, state: &mut impl State, step: &Step, outcome: c_int) -> Result<bool> {
        if step.0.has_state {
            state.reload(self)?;
        }
        match outcome {
            0 | sys::PETAL_STEP_DUE => Ok(outcome != 0),
            _ if step.0.is_done => {
                Err(Reject(String::from_utf8_lossy(unsafe { step.bytes() }).into()).into())
            }
            // After a refusal, the library knows the reason.
            _ => Err(Waits(()).into()),
        }
    }

    fn take(&mut self, state: &mut impl State, step: &mut Step) -> Result<bool> {
        let outcome = match step.0.number {
            0 => sys::PETAL_TURN_WAITS,
            _ => unsafe { sys::petal_turn_step(self.raw, &mut step.0) },
        };
        self.follow(state, step, outcome)
    }

    fn settle(&mut self, step: &mut Step, result: c_int, bytes: &[u8]) -> Result<bool> {
        let at = bytes.as_ptr().cast();
        let outcome =
            unsafe { sys::petal_turn_settle(self.raw, &mut step.0, result, at, bytes.len()) };
        self.follow(&mut (), step, outcome)
    }

    /// Sends a request, which overlaps with later steps.
    pub fn start(&mut self, to: &str, method: &str, bytes: impl AsRef<[u8]>) -> Step {
        self.begin(sys::PETAL_STEP_ASK, [to, method], bytes.as_ref(), 0)
    }

    /// Waits for the reply to a request.
    pub fn wait(&mut self, state: &mut impl State, mut step: Step) -> Result<Vec<u8>> {
        self.take(state, &mut step)?;
        Ok(unsafe { step.bytes() }.into())
    }

    /// Asks the actor KIND/NAME, and waits for its reply.
    pub fn call(
        &mut self,
        state: &mut impl State,
        to: &str,
        method: &str,
        bytes: impl AsRef<[u8]>,
    ) -> Result<Vec<u8>> {
        let step = self.start(to, method, bytes);
        self.wait(state, step)
    }

    /// Waits for so long. No worker keeps anything meanwhile.
    pub fn sleep(&mut self, state: &mut impl State, length: Duration) -> Result<()> {
        let mut step = self.begin(sys::PETAL_STEP_SLEEP, ["", ""], &[], ns(length));
        self.take(state, &mut step).map(drop)
    }

    /// Waits until other messages have made the condition true. `false`: the timeout came first.
    pub fn until<S: State>(
        &mut self,
        state: &mut S,
        timeout: Duration,
        condition: impl FnOnce(&S, &Turn) -> bool,
    ) -> Result<bool> {
        let mut step = self.begin(sys::PETAL_STEP_UNTIL, ["", ""], &[], ns(timeout).max(1));
        if self.take(state, &mut step)? {
            let result = if condition(state, self) { 0 } else { -EAGAIN };
            self.settle(&mut step, result, &[])?;
        }
        Ok(step.0.is_true)
    }

    /// Has a side effect, and stores its result or its [`Reject`]. Another error ends the turn and
    /// repeats the effect later, as a crash may, so give it an idempotency key.
    pub fn once(
        &mut self,
        state: &mut impl State,
        name: &str,
        effect: impl FnOnce() -> Result<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let mut step = self.begin(sys::PETAL_STEP_ONCE, [name, ""], &[], 0);
        if self.take(state, &mut step)? {
            match effect() {
                Ok(bytes) => self.settle(&mut step, 0, &bytes)?,
                Err(error) if error.is::<Reject>() => {
                    let result = unsafe { fail(self.raw, &error.to_string()) };
                    self.settle(&mut step, result, &[])?
                }
                Err(error) => return Err(error),
            };
        }
        Ok(unsafe { step.bytes() }.into())
    }

    /// Guards new steps: `false` in a workflow that has passed this place without the change.
    pub fn since(&mut self, change: &str) -> bool {
        self.begin(sys::PETAL_STEP_SINCE, [change, ""], &[], 0)
            .0
            .is_true
    }
}
