//! Reductions: states that a search leaves out, because other states represent them. The argument
//! for each reduction is at the top of its file.
//!
//! A *judgement* is any function of the system that reads a state, such as a property or a goal. A
//! *budget* is the number of events of one kind, such as timeouts, that a path may still have. With
//! `unlimited.rs`, states that differ only in such counts are the same state.
//!
//! | file | leaves out |
//! |---|---|
//! | `shortcuts.rs` | steps that no judgement could notice |
//! | `symmetry.rs` | states that differ only in the names of nodes |
//! | `unlimited.rs` | the number of duplicates and crashes, and that of the copies of a message |
//!
//! The definition of what a cluster can do is the plain model in
//! `impls/support/systems/tests/models/plain/`, which has no reduction. A property test compares the two.
//!
//! No reduction treats a seeded bug specially, so each must be sound for faulty protocols too. A
//! search verifies that no judgement could notice its shortcuts, that the messages which it dropped
//! were harmless (`checking/dead_audit.rs`), and that the nodes which it treated as interchangeable
//! really are. Otherwise it restarts without that reduction. It only trusts what a system promises
//! explicitly: [`crate::ModelSystem::VOUCHES_FOR_REDUCTIONS`], [`crate::ModelSystem::is_symmetric`]
//! and [`crate::ModelSystem::judges_without_names`]. A `Protocol` promises none of these.
//!
//! Reports call the reductions by these names:
//!
//! | name | leaves out | because |
//! |---|---|---|
//! | losses | the loss of a message as a step | a message that never arrives represents a lost one |
//! | dead messages | messages that the system declares harmless forever, such as a reply of an earlier term | the audit finds that no later state of the receiver reacts to them |
//! | idle steps | deliveries, timeouts and crashes that change nothing, and requests that are refused at once | they only spend a budget |
//! | harmless persists | the wait for a disk, if nothing leaves the node before it ends | a crash during that wait equals one before the step |
//! | symmetry | states that differ only in the names of nodes | nodes that are alike do the same in them |
//! | copies | the number of copies of a message, with any number of duplicates | one copy that stays allows whatever two do |
//!
//! # Liveness
//!
//! A liveness property demands a path without faults from each state to a good one. A skipped state
//! is never asked for its path. For a system that vouches for the reductions, that loses nothing:
//!
//! - Losses: with lossy links, each path starts with an empty network. `checking/recovery/paths.rs`
//!   describes the one gap in that.
//! - Dead messages and idle deliveries: such a delivery only removes a message from an unordered
//!   network, and nothing waits for that.
//! - Idle timeouts: they only use up the bounds of the main search, and the path has its own
//!   bounds.
//! - Harmless persists: a path from the skipped state could complete the write too. A crash in that
//!   state loses the write, and so leads to the same node as a crash before the step. So it is
//!   enough to ask after the write, provided that a completing write never makes `Recovery::from`
//!   false.
//! - Symmetry: the property must not depend on the names of nodes.

pub(crate) mod shortcuts;
pub(crate) mod symmetry;
pub(crate) mod unlimited;

/// The form in which a node keeps the messages that wait for its disk.
///
/// Messages that wait for the same persist leave in one step, so the network cannot tell their
/// order. A counterexample is replayed with [`HeldMessages::AsSent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeldMessages {
    AsSent,
    /// Sorted by receiver. A broadcast is ordered by its receivers' names, so renamed nodes would
    /// otherwise differ.
    ByReceiver,
    /// Sorted, without duplicates. A node that answers every copy of a message would otherwise have
    /// infinitely many states.
    AsSet,
}
