//! Gray and Lamport's models of transaction commit ("Consensus on Transaction Commit", 2006, §2 and
//! §3), translated from their TLA+ modules. The published numbers of states test the search.
//!
//! The systems `tla-tcommit` and `tla-two-phase` are the modules TCommit and TwoPhase. Their nodes are
//! the resource managers, and `--nodes` is the only bound.
//!
//! ```sh
//! tribunal check tla-two-phase --nodes 5                   # 8,832 states
//! tribunal check tla-two-phase --nodes 5 --set symmetry=1  # 314 states
//! ```
//!
//! # Start here
//!
//! [`tcommit()`] and [`two_phase()`] return the models. This example checks three resource managers:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions};
//!
//! let model = tribunal_tla::two_phase();
//! let bounds = Bounds::of(3);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! assert_eq!(report.states_unique, 288);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```

mod tcommit;
mod two_phase;

use std::fmt::Debug;

pub use tcommit::TCommit;
pub use two_phase::TwoPhase;

use tribunal_search::clusterless::erased;
use tribunal_search::registry::System;
use tribunal_search::system::Judgement;

/// `rmState` of a resource manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RmState {
    /// The resource manager executes its part of the transaction.
    Working,
    /// The resource manager can commit or abort.
    Prepared,
    /// The resource manager has committed.
    Committed,
    /// The resource manager has aborted.
    Aborted,
}

const TC_CONSISTENT: &str = "TCConsistent";
const TC_CONSISTENT_ABOUT: &str = "no resource manager has aborted while another has committed";

fn consistent(states: impl Iterator<Item = RmState> + Clone) -> Judgement {
    let place = |state| states.clone().position(|other| other == state);
    match (place(RmState::Aborted), place(RmState::Committed)) {
        (Some(aborted), Some(committed)) => Err(format!(
            "resource manager {} has aborted, and {} has committed",
            aborted + 1,
            committed + 1
        )),
        _ => Ok(()),
    }
}

/// `TCommit`, the specification of transaction commit.
pub fn tcommit() -> Box<dyn System> {
    erased::<TCommit>()
}

/// `TwoPhase`, two-phase commit.
pub fn two_phase() -> Box<dyn System> {
    erased::<TwoPhase>()
}
