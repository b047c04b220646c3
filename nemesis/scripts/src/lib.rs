//! Scripts say which fault comes when. They use roles and conditions, because node names and fixed
//! times would not survive another election.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! ```text
//!   scenarios ────────┐
//!   timed schedules ──┼──> Script ── play ──> Stage: a cluster, its nemesis and its clients
//!   campaign files ───┘
//! ```
//!
//! | module | holds |
//! |---|---|
//! | [`step`], [`fault_step`], [`fault_order`], [`heal`], [`wait`], [`names`], [`command_step`], [`start_step`] | the steps, and their words |
//! | [`playlist`] | the scripts of a run, and how often each is played |
//! | [`outline`] | the check of a script before any node starts |
//! | [`player`], [`observations`] | one round of a script, and the events that it waits for |
//! | `absence` | the nodes that cut links leave outside their cluster |
//! | [`scenarios`], [`timed`] | the generators of scripts |
//! | [`episodes`] | the policy of virtual time, which chooses single events and needs no script |

#![allow(missing_docs, reason = "only the program uses this crate")]

mod absence;
pub mod command_step;
pub mod episodes;
pub mod fault_order;
pub mod fault_step;
pub mod heal;
pub mod names;
pub mod observations;
pub mod outline;
pub mod player;
pub mod playlist;
pub mod scenarios;
pub mod start_step;
pub mod step;
pub mod timed;
pub mod wait;

pub use self::playlist::{Playlist, Script};
pub use self::step::Step;
