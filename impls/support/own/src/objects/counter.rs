use serde::{Deserialize, Serialize};
use tribunal_checker::Spec;
use tribunal_checker::specification::Effect;

use crate::Object;

/// A number that starts at 0 and grows by one with each increment.
#[derive(Clone, Copy, Debug)]
pub enum Counter {}

/// The calls of a [`Counter`]. The response is the number after the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CounterCall {
    /// Add one.
    Increment,
    /// Read the number.
    Read,
}

impl Object for Counter {
    type State = i64;
    type Call = CounterCall;
    type Return = i64;

    /// One counter serves for a whole run, which therefore needs no fresh instances of the
    /// protocol.
    const IS_LASTING: bool = true;

    fn perform(count: &mut i64, call: &CounterCall) -> i64 {
        if *call == CounterCall::Increment {
            *count += 1;
        }
        *count
    }

    fn change(_: u64) -> CounterCall {
        CounterCall::Increment
    }

    fn read() -> Option<CounterCall> {
        Some(CounterCall::Read)
    }

    fn effect(call: &CounterCall, returned: Option<&i64>) -> Effect<i64> {
        match (call, returned) {
            (CounterCall::Read, count) => Effect::Observe(count.copied()),
            // An increment without a response is possible in every state.
            (CounterCall::Increment, None) => Effect::Total,
            (CounterCall::Increment, Some(count)) => Effect::Change {
                from: count - 1,
                to: *count,
            },
        }
    }

    /// Returns the checker's built-in counter, which needs neither the system's name nor its
    /// description.
    fn specification(_: &'static str, _: &'static str) -> Spec {
        Spec::Counter
    }
}
