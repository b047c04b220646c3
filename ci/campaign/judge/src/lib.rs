//! The last step of a campaign: a plan and the record of its run become checks, notes and a verdict.
//! It reads the run's folder, and knows no process of the system.
//!
//! | checker | invalid | unknown |
//! |---|---|---|
//! | `linearizability` | the operations on a key have no valid order | out of time or memory |
//! | `durability` | under a weaker model, an acknowledged write is missing in the end | – |
//! | `isolation` | no order of the transactions explains their reads | – |
//! | `bank` | a read of all accounts has a wrong total, or a negative balance | – |
//! | `termination` | a transaction stayed open after the heal | a node did not answer |
//! | `detection` | a failed node is not suspected, or a healthy one is suspected forever | a node did not answer |
//! | `local-reads` | a read does not match its position | – |
//! | `answers` | – | a driver's answer could not be read |
//! | `own-check` | the workload's own command exits with 1 | it exits with 2, or is out of time |
//! | `tests` | a test of the user's fails | no execution that met a fault has a result, or none contacted a node |
//! | `log-lines`, `assertions` | a log has a forbidden line; an assertion of an SDK fails | a part of them could not be read |
//! | `invariants` | two lines of logs contradict each other, as with two leaders in a term | a part of them could not be read |
//! | `digest` | replicas differ at the same position, or one does not catch up | positions never met |
//! | `trace` | a node did not do what its state machine requested | a node took no step |
//! | `liveness` | after the heal, the cluster or one of its nodes did not serve; or the other nodes did not serve while a few stayed broken | a fault was not healed |
//! | `availability` | fewer operations succeeded than the user asked for | – |
//! | `crash` | a node exited or panicked by itself | another process killed a node |
//! | `activity` | – | too little happened, or no fault explains a long outage |
//!
//! [`verdict`] runs them. A violation becomes unknown if it is a missed deadline on an overloaded
//! machine ([`overload`]), or came under faults outside the system's contract ([`contract`]).

#![allow(missing_docs, reason = "only the program uses this crate")]
// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

#[cfg(unix)]
mod activity;
#[cfg(unix)]
mod assertions;
#[cfg(unix)]
mod circumstances;
#[cfg(unix)]
mod containers;
mod contract;
#[cfg(unix)]
mod coverage;
pub mod detection;
#[cfg(unix)]
mod edges;
pub mod history;
#[cfg(unix)]
mod invariants;
#[cfg(unix)]
mod leads;
#[cfg(unix)]
pub mod live;
#[cfg(unix)]
mod liveness;
#[cfg(unix)]
mod node_ends;
#[cfg(unix)]
pub mod notes;
#[cfg(unix)]
mod outages;
#[cfg(unix)]
mod overload;
pub mod own_check;
#[cfg(unix)]
mod own_tests;
#[cfg(unix)]
mod replicas;
#[cfg(unix)]
mod summary;
#[cfg(unix)]
mod termination;
#[cfg(all(test, unix))]
mod tests;
#[cfg(unix)]
mod thin;
#[cfg(unix)]
pub mod time_limit;
pub mod traces;
#[cfg(unix)]
mod unmet_faults;
#[cfg(unix)]
mod user_orders;
#[cfg(unix)]
pub mod verdict;
