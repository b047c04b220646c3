//! `tribunal check tla-two-phase`: Lamport's TLA+ module `TwoPhase`, action by action. A
//! transaction manager collects the answers of resource managers, and decides.
//!
//! The module's variable `msgs` is a set that never shrinks, so each message may arrive late,
//! repeatedly or never. `State` does not store that set, because its content follows from the other
//! fields: a `Prepared` from each resource manager that has `said_prepared`, and a `Commit` or an
//! `Abort` once the transaction manager has `decided`.

use std::hash::{Hash, Hasher};

use smallvec::SmallVec;
use tribunal_machine::bugs::Bug;

use super::{RmState, TC_CONSISTENT, TC_CONSISTENT_ABOUT, consistent};
use tribunal_search::bounds::{Bounds, Setting};
use tribunal_search::check::NODES_MAX;
use tribunal_search::clusterless::{PlainGoal, PlainModel, PlainProperty};
use tribunal_search::coverage::ActionKind;

/// The model: one resource manager per node, and a transaction manager.
#[derive(Clone, Debug)]
pub struct TwoPhase {
    resource_managers: u8,
    is_symmetric: bool,
    /// True for the seeded bug in which a single prepared resource manager is enough to commit.
    commits_early: bool,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// `tmState`: `None` until the transaction manager has decided, then whether to commit.
    decided: Option<bool>,
    resource_managers: SmallVec<[ResourceManager; NODES_MAX as usize]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ResourceManager {
    /// `rmState`.
    state: RmState,
    /// True if this resource manager's message `Prepared` is in `msgs`.
    said_prepared: bool,
    /// True if this resource manager is in `tmPrepared`.
    known_prepared: bool,
}

/// The actions of the TLA+ module. Resource managers are numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    TMCommit,
    TMAbort,
    TMRcvPrepared(u8),
    RMPrepare(u8),
    RMChooseToAbort(u8),
    RMRcvCommitMsg(u8),
    RMRcvAbortMsg(u8),
}

const SYMMETRY: &str = "symmetry";

const BUGS: &[Bug] = &[Bug {
    name: "commit-on-first-prepared",
    about: "the transaction manager commits as soon as one resource manager is prepared",
    source: "own: `TMCommit` with tmPrepared # {} instead of tmPrepared = RM",
    property: TC_CONSISTENT,
    // Checks find the bug whether writes to disk are instant (`atomic`) or take time (`staged`).
    hosts: &["atomic", "staged"],
    check_args: &["--nodes", "3"],
    run_args: &[],
}];

impl PlainModel for TwoPhase {
    type State = State;
    type Action = Action;

    const NAME: &'static str = "tla-two-phase";
    const ABOUT: &'static str = "the TLA+ module TwoPhase: two-phase commit, with resource \
                                 managers as nodes (Gray & Lamport 2006, §3)";
    const NODES: u8 = 3;

    fn settings() -> &'static [Setting] {
        &[Setting {
            name: SYMMETRY,
            about: "1 to count states as one if they differ only in the names of resource managers \
                    (the names in a path then change from step to step)",
            default: 0,
            least: 0,
            most: 1,
        }]
    }

    fn bugs() -> &'static [Bug] {
        BUGS
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        TwoPhase {
            resource_managers: bounds.nodes,
            is_symmetric: bounds.setting(Self::settings(), SYMMETRY) == 1,
            // The model has only this one seeded bug.
            commits_early: bug.is_some(),
        }
    }

    fn initial(&self) -> State {
        let first = ResourceManager {
            state: RmState::Working,
            said_prepared: false,
            known_prepared: false,
        };
        State {
            decided: None,
            resource_managers: SmallVec::from_elem(first, self.resource_managers.into()),
        }
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.decided.is_none() {
            let mut known = state.resource_managers.iter().map(|rm| rm.known_prepared);
            let may_commit = match self.commits_early {
                true => known.any(|known| known),
                false => known.all(|known| known),
            };
            actions.extend(may_commit.then_some(Action::TMCommit));
            actions.push(Action::TMAbort);
        }
        for (number, rm) in (1..).zip(&state.resource_managers) {
            if state.decided.is_none() && rm.said_prepared {
                actions.push(Action::TMRcvPrepared(number));
            }
            if rm.state == RmState::Working {
                actions.push(Action::RMPrepare(number));
                actions.push(Action::RMChooseToAbort(number));
            }
            // Once there is a decision, its message is in `msgs`, and stays there.
            actions.extend(state.decided.map(|commit| match commit {
                true => Action::RMRcvCommitMsg(number),
                false => Action::RMRcvAbortMsg(number),
            }));
        }
    }

    fn next(&self, state: &State, action: &Action) -> State {
        let mut next = State {
            decided: state.decided,
            // This is faster than a clone, which copies the elements one by one.
            resource_managers: SmallVec::from_slice(&state.resource_managers),
        };
        let rms = &mut next.resource_managers;
        match *action {
            Action::TMCommit => next.decided = Some(true),
            Action::TMAbort => next.decided = Some(false),
            Action::TMRcvPrepared(number) => rms[index_of(number)].known_prepared = true,
            Action::RMPrepare(number) => {
                rms[index_of(number)].state = RmState::Prepared;
                rms[index_of(number)].said_prepared = true;
            }
            Action::RMChooseToAbort(number) | Action::RMRcvAbortMsg(number) => {
                rms[index_of(number)].state = RmState::Aborted;
            }
            Action::RMRcvCommitMsg(number) => rms[index_of(number)].state = RmState::Committed,
        }
        // Sorting gives one representative for all states that differ only in the managers' names.
        if self.is_symmetric {
            next.resource_managers.sort_unstable();
        }
        next
    }

    fn describe(&self, state: &State) -> Vec<String> {
        let decided = match state.decided {
            None => "undecided",
            Some(true) => "has decided to commit",
            Some(false) => "has decided to abort",
        };
        let manager = format!("transaction manager: {decided}");
        let line = |(number, rm): (u8, &ResourceManager)| {
            let known = match (rm.said_prepared, rm.known_prepared) {
                (_, true) => ", known to be prepared",
                (true, false) => ", has said that it is prepared",
                (false, false) => "",
            };
            format!("resource manager {number}: {:?}{known}", rm.state)
        };
        let all = (1..).zip(&state.resource_managers).map(line);
        std::iter::once(manager).chain(all).collect()
    }

    fn kind(action: &Action) -> ActionKind {
        match action {
            Action::TMRcvPrepared(_) | Action::RMRcvCommitMsg(_) | Action::RMRcvAbortMsg(_) => {
                ActionKind::Deliver
            }
            _ => ActionKind::Step,
        }
    }

    fn properties() -> &'static [PlainProperty<Self>] {
        &[PlainProperty {
            name: TC_CONSISTENT,
            about: TC_CONSISTENT_ABOUT,
            check: |state| consistent(state.resource_managers.iter().map(|rm| rm.state)),
        }]
    }

    fn goals() -> &'static [PlainGoal<Self>] {
        &[
            PlainGoal {
                name: "all committed",
                about: "every resource manager has committed",
                reached: |state| state.are_all(RmState::Committed),
            },
            PlainGoal {
                name: "all aborted",
                about: "every resource manager has aborted",
                reached: |state| state.are_all(RmState::Aborted),
            },
        ]
    }
}

fn index_of(number: u8) -> usize {
    usize::from(number) - 1
}

/// Packs the state into one word: a search spends much of its time on hashes.
impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let decided = self.decided.map_or(2, u64::from);
        let rms = self.resource_managers.iter();
        // Each resource manager takes four bits: two for its state, and one for each flag.
        hasher.write_u64(rms.fold(decided, |word, rm| {
            let flags = u64::from(rm.said_prepared) << 1 | u64::from(rm.known_prepared);
            word << 4 | (rm.state as u64) << 2 | flags
        }));
    }
}

impl State {
    fn are_all(&self, state: RmState) -> bool {
        self.resource_managers.iter().all(|rm| rm.state == state)
    }
}
