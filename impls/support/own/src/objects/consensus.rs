use serde::{Deserialize, Serialize};
use tribunal_checker::specification::Effect;

use crate::Object;

/// An object that decides on the first proposed number, and returns it to every client (Herlihy
/// 1991, "Wait-free synchronization"). After that, nothing more happens, so a run starts one fresh
/// instance of the protocol after another.
#[derive(Clone, Copy, Debug)]
pub enum Consensus {}

/// The calls of [`Consensus`]. The response is the decided number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ConsensusCall {
    /// Propose this number.
    Propose(i64),
}

impl Object for Consensus {
    type State = Option<i64>;
    type Call = ConsensusCall;
    type Return = i64;

    fn perform(decided: &mut Option<i64>, call: &ConsensusCall) -> i64 {
        let ConsensusCall::Propose(value) = *call;
        *decided.get_or_insert(value)
    }

    /// Returns the sample calls that checks use: proposals of 1, 2, 3 and so on.
    fn change(number: u64) -> ConsensusCall {
        ConsensusCall::Propose(number as i64 + 1)
    }

    fn effect(call: &ConsensusCall, returned: Option<&i64>) -> Effect<Option<i64>> {
        let ConsensusCall::Propose(value) = call;
        match returned {
            // A proposal that lost has changed nothing, and has only read the decision.
            Some(decided) if decided != value => Effect::Observe(Some(Some(*decided))),
            _ => Effect::Other,
        }
    }
}
