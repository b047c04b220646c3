//! The former crate with the machine trait and all protocols, for programs that still use it. New
//! programs use `tribunal-machine` and a crate for each protocol.

pub use tribunal_detectors as detector;
pub use tribunal_machine::*;
pub use tribunal_paxos as paxos;
pub use tribunal_raft as raft;
pub use tribunal_two_phase as two_phase;
pub use tribunal_zab as zab;

/// Small machines, as examples.
pub mod examples {
    pub use tribunal_machine::examples::*;
    pub use tribunal_single_decree as single_decree;
}
