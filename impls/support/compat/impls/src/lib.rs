//! The former crate with the runtime and the servers of all protocols, for programs that still use
//! it. New programs use `tribunal-runtime` and a crate for each protocol.

pub use tribunal_runtime::*;

/// The built-in systems.
pub mod systems {
    pub use tribunal_runtime::systems::*;

    /// All machines with a server.
    pub static BUILT_IN: &[BuiltIn] = &[
        tribunal_raft::SERVER,
        tribunal_paxos::SERVER,
        tribunal_zab::SERVER,
        tribunal_two_phase::SERVER,
        tribunal_detectors::HEARTBEAT,
        tribunal_detectors::OBSERVER,
        tribunal_detectors::ACCRUAL,
    ];

    /// The example state machines, each with its single seeded bug: single-decree Paxos, two-phase
    /// commit of one transaction, and a lock.
    pub static EXAMPLES: &[BuiltIn] = &[
        tribunal_single_decree::SERVER,
        examples::EXAMPLES[0],
        examples::EXAMPLES[1],
    ];
}
