//! The former crate with the search and the models of all systems, for programs that still use it.
//! New programs use `tribunal-search` and a crate for each protocol.

pub use tribunal_detectors::model as detector;
pub use tribunal_paxos::model as paxos;
pub use tribunal_raft::model as raft;
pub use tribunal_search::*;
pub use tribunal_single_decree::model as single_decree;
pub use tribunal_tla as tla;
pub use tribunal_two_phase::model as two_phase;
pub use tribunal_zab::model as zab;

pub use registry::systems;

/// All systems that can be checked.
pub mod registry {
    pub use tribunal_search::registry::*;

    /// Returns the models of all systems except those written with `tribunal-own`.
    pub fn systems() -> Vec<Box<dyn System>> {
        let all = tribunal_systems::all().iter();
        let machines = all.filter(|system| system.own.is_none());
        let models = machines.filter_map(|system| system.model);
        models.map(|model| model()).collect()
    }
}
