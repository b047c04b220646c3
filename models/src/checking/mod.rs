//! A check: searches within limits, and the judgement of each state.
//!
//! | module | holds |
//! |---|---|
//! | [`check`] | the check of one system within one set of bounds |
//! | [`check_run`] | the part of a check that all kinds of models share |
//! | [`error`] | the reasons why a system cannot be checked |
//! | `dead_audit` | the proof that dropped messages had no effect |
//! | `events` | the events that really happen on its paths |
//! | `extras` | further options and results of a search |
//! | `handlers` | the watch for a handler that does not return |
//! | `journal` | the outcomes of finished searches, for a check that starts again |
//! | `meetings` | the features that occur together |
//! | [`judge`] | the judgement of states |
//! | [`limits`] | limits on time and memory |
//! | [`panics`] | panics as values |
//! | [`recovery`] | whether a cluster can recover from a state |
//! | [`search`] | one search, and how it ended |

mod attempts;
pub mod check;
pub(crate) mod check_run;
pub(crate) mod dead_audit;
pub(crate) mod error;
pub(crate) mod events;
pub(crate) mod extras;
pub(crate) mod handlers;
mod journal;
pub mod judge;
pub mod limits;
pub(crate) mod meetings;
pub(crate) mod panics;
pub(crate) mod recovery;
pub mod search;
