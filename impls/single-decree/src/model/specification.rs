use tribunal_checker::Specification;

use super::SingleDecreeSystem;
use tribunal_search::object::Object;

/// The specification of consensus: it decides on the first proposed value, and returns that to
/// every client (Herlihy 1991).
#[derive(Clone, Copy, Debug)]
pub struct Consensus;

impl Object<SingleDecreeSystem> for Consensus {
    type Specification = Consensus;

    fn specification() -> Consensus {
        Consensus
    }

    fn call(_: &SingleDecreeSystem, proposed: &u64) -> Option<u64> {
        Some(*proposed)
    }

    fn returned(decided: &u64) -> u64 {
        *decided
    }
}

impl Specification for Consensus {
    type State = Option<u64>;
    type Call = u64;
    type Return = u64;

    fn initial(&self) -> Option<u64> {
        None
    }

    fn step(
        &self,
        decided: &Option<u64>,
        proposed: &u64,
        result: Option<&u64>,
    ) -> Option<Option<u64>> {
        let decided = decided.unwrap_or(*proposed);
        let is_allowed = result.is_none_or(|result| *result == decided);
        is_allowed.then_some(Some(decided))
    }
}
