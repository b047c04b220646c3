//! Reductions that change what a search takes for one state. Each has its argument at its top.
//!
//! | file | leaves out |
//! |---|---|
//! | `symmetry.rs` | states that differ only in the names of nodes |
//! | `unlimited.rs` | the number of duplicates and crashes, and that of the copies of a message |
//!
//! The reductions that only skip actions are listed in [`crate::Reductions`].

pub(crate) mod symmetry;
pub(crate) mod unlimited;

/// The form in which a node keeps the messages that wait for its disk.
///
/// Those that wait for the same persist leave in one step, so the network cannot tell their order. A
/// counterexample is replayed with [`HeldMessages::AsSent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeldMessages {
    AsSent,
    /// A broadcast goes by the names of its receivers, so that renamed nodes would differ otherwise.
    ByReceiver,
    /// Sorted, and each once. A node that answers every copy of a message would have no end of states.
    AsSet,
}
