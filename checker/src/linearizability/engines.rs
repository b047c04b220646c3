//! The algorithms that search for a linearizable order of the calls on one object. Begin with
//! `search`, which tries one order after another. `best_first` tries them in an order that suits
//! models. `zones` decides registers with distinct values without a search. `windows` refutes a
//! history at the place where a search is stuck. `sessions` searches where the times alone do not
//! order the calls of a session.
//!
//! The other modules support these:
//!
//! - `engine` names the algorithms that a user can choose.
//!
//! - `depth_first` creates the searches, and has their common interface.
//!
//! - `moves` lists the decisions of `search`, and `order` turns them into an order.
//!
//! - `timeline` sorts the invocations and completions, and `slots` has sets of open calls.
//!
//! - `pending_ops` and `pending_set` track the calls with unknown outcome.
//!
//! - `failed_cas` completes an order from `zones`.
//!
//! - `stall` decides when to try `windows`, and `subhistory` checks their calls.

pub(crate) mod best_first;
pub(crate) mod depth_first;
pub mod engine;
pub(crate) mod failed_cas;
pub(crate) mod moves;
pub(crate) mod order;
pub(crate) mod pending_ops;
pub(crate) mod pending_set;
pub(crate) mod search;
pub(crate) mod sessions;
pub(crate) mod slots;
pub(crate) mod stall;
pub(crate) mod subhistory;
pub(crate) mod timeline;
pub(crate) mod windows;
pub(crate) mod zones;
