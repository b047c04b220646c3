//! Judges [`crate::system::Recovery`]: can a cluster reach its target from a state once faults
//! stop?
//!
//! The property is judged in every state that the search visits, so a state without a recovery path
//! gets an ordinary path as its counterexample. Each judgement is a search of its own for one such
//! path. It ends at the first state known to have one, and remembers its findings, so the searches
//! from millions of states expand each state only once.
//!
//! # Steps of a recovery path
//!
//! Deliveries, timer expiries, completed persists, client requests, session reports and clock
//! ticks, with budgets of their own. There are no crashes, broken sessions, duplicates, losses,
//! lost answers or operator requests.
//!
//! # Why reductions stay sound
//!
//! - *loss*: an undelivered message represents a lost one, but a recovery path could still deliver
//!   it. So each path starts with an empty bag. Of all states that differ only in lost messages,
//!   this one has the fewest paths, because messages in a bag may simply stay there. Sessions lose
//!   messages only by breaking, which is an action, so their lanes stay as they are.
//! - *no_ops*, *dead*: a delivery without an effect only removes a message from a bag, and nothing
//!   waits for that.
//! - *timers*: an expiry without an effect only spends budget, and recovery paths have their own.
//! - *at_once*: a node whose persist is not reported yet finishes the step on the recovery path,
//!   and a crash before the report equals one before the step. So a completing persist must not
//!   make `Recovery::from` false.
//! - *symmetry*: only one of several states that differ in node names is judged, so the property
//!   must not depend on names.
//!
//! A property that forbids a path (`Recovery::exists`) is only judged with an empty bag.
//!
//! Recovery paths ignore the bound on messages in flight. If the system stops a search
//! (`ModelSystem::is_beyond`, counted from the start of the path), a path is neither found nor
//! excluded, and the property stays unknown.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;

use crate::definition::bounds::{Bounds, Limit};
use crate::definition::system::Violation;
use crate::erased::dyn_system::{AnyProperty, CheckKind, RecoveryRules, SystemSpec};
use crate::results::coverage::ActionKind;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::intern_table::ShardedMap;
use crate::state::shared::content_hash;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

/// The limits that are zero on a recovery path.
const ZERO_LIMITS: [Limit; 8] = [
    Limit::Crashes,
    Limit::Halts,
    Limit::Duplicates,
    Limit::Breaks,
    Limit::Compactions,
    Limit::Changes,
    Limit::Transfers,
    Limit::Damages,
];

pub(crate) struct RecoveryCheck {
    pub(crate) property: &'static str,
    index: usize,
    rules: RecoveryRules,
    model: AnyModel,
    /// Whether the judged states have the same kind of handles as `model`.
    is_own: bool,
    /// Whether a path exists, by the hash of the state.
    known: Arc<ShardedMap<bool>>,
    queries: AtomicU64,
    open: AtomicU64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SavedRecovery {
    queries: u64,
    open: u64,
    known: Vec<(u64, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathVerdict {
    Skipped,
    Holds,
    Violated,
    Open,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PathStatus {
    Unsettled,
    Reaches,
    /// No path was found, but the system stopped the search early.
    Open,
}

impl AnyModel {
    pub(crate) fn with_recoveries(mut self, spec: &SystemSpec, bug: Option<&'static str>) -> Self {
        let check = |property: &AnyProperty| match property.check {
            CheckKind::Recoverable(rules) if self.may_break(property.name) => {
                let bounds = path_bounds(rules, self.settings.bounds);
                let mut model = self.with_bounds(bounds, (spec.build)(&bounds, bug));
                model.only = Some(property.name);
                Some(Arc::new(RecoveryCheck {
                    property: property.name,
                    index: property.index,
                    rules,
                    model,
                    is_own: true,
                    known: Arc::new(ShardedMap::new()),
                    queries: AtomicU64::new(0),
                    open: AtomicU64::new(0),
                }))
            }
            _ => None,
        };
        self.recoveries = self.properties.iter().map(check).collect();
        self
    }
}

fn path_bounds(rules: RecoveryRules, bounds: Bounds) -> Bounds {
    let bounds = (rules.grant)(bounds).with(Limit::InFlight, 0);
    let limits = ZERO_LIMITS.into_iter();
    limits.fold(bounds, |bounds, limit| bounds.with(limit, 0))
}

impl RecoveryCheck {
    /// Drops the cache, but not the known statuses: excluding a path can take minutes.
    pub(crate) fn uncached(&self) -> Self {
        RecoveryCheck {
            model: self.model.clone(),
            is_own: false,
            known: Arc::clone(&self.known),
            queries: AtomicU64::new(0),
            open: AtomicU64::new(0),
            ..*self
        }
    }

    pub(crate) fn query_count(&self) -> u64 {
        self.queries.load(Ordering::Relaxed)
    }

    pub(crate) fn open_count(&self) -> u64 {
        self.open.load(Ordering::Relaxed)
    }

    pub(crate) fn save(&self) -> SavedRecovery {
        SavedRecovery {
            queries: self.query_count(),
            open: self.open_count(),
            known: self.known.to_vec(),
        }
    }

    pub(crate) fn resume(&self, saved: SavedRecovery) {
        self.queries.store(saved.queries, Ordering::Relaxed);
        self.open.store(saved.open, Ordering::Relaxed);
        for (hash, is_there) in saved.known {
            self.known.insert(hash, is_there);
        }
    }

    pub(crate) fn state_count(&self) -> u64 {
        self.known.len() as u64
    }

    pub(crate) fn judge(
        &self,
        state: &AnyCluster,
        is_stopped: impl Fn() -> bool,
    ) -> Option<Violation> {
        let answer = self.query(state, is_stopped);
        if answer != PathVerdict::Skipped {
            self.count_query();
        }
        (answer == PathVerdict::Violated).then(|| self.violation(state))
    }

    /// Searches for a path from a state. The caller counts it with [`RecoveryCheck::count_query`].
    pub(crate) fn query(&self, state: &AnyCluster, is_stopped: impl Fn() -> bool) -> PathVerdict {
        let (start, hash) = self.start_state(state);
        if !self.model.system.is_from(self.index, &start) {
            return PathVerdict::Skipped;
        }
        let is_there = self.known.get(hash).or_else(|| {
            let search = RecoverySearch::new(self, start);
            match search.run(hash, is_stopped)? {
                PathStatus::Reaches => Some(true),
                PathStatus::Unsettled => Some(false),
                PathStatus::Open => {
                    self.open.fetch_add(1, Ordering::Relaxed);
                    None
                }
            }
        });
        match is_there {
            None => PathVerdict::Open,
            Some(is_there) if is_there == self.rules.exists => PathVerdict::Holds,
            Some(_) => PathVerdict::Violated,
        }
    }

    pub(crate) fn count_query(&self) {
        self.queries.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn violation(&self, state: &AnyCluster) -> Violation {
        let lost = match state.network.is_bag() {
            true => "once all messages in flight are lost, ",
            false => "",
        };
        let goal = self.rules.goal;
        let why = match self.rules.exists {
            true => {
                format!("{lost}no path leads from here to {goal}, even without further faults")
            }
            false => format!("{lost}a path leads from here to {goal}"),
        };
        Violation::new(self.property, why)
    }

    fn start_state(&self, state: &AnyCluster) -> (AnyCluster, u64) {
        let mut start = match self.is_own {
            true => state.clone(),
            false => self.model.intern_state(state),
        };
        start.network.lose_all();
        if self.rules.repairs {
            start = self.restart_halted(start);
        }
        start.reset_budget(&self.model.settings.bounds);
        // Nothing depends on it from here on.
        start.had_faults = true;
        start.touched = ALL_TOUCHED;
        let hash = content_hash(start.salt, &start);
        (start, hash)
    }

    /// Restarts stopped nodes from their disks. Outstanding persists are lost: keeping some would
    /// equal stopping later.
    fn restart_halted(&self, mut state: AnyCluster) -> AnyCluster {
        let stopped = state.nodes().filter(|node| state.is_halted(*node));
        let stopped: Vec<NodeId> = stopped.collect();
        state.halted = 0;
        for node in stopped {
            let once = self.model.settings.bounds.with(Limit::Crashes, 1);
            state.reset_budget(&once);
            let restart = self.model.action(&state, ModelStep::crash(node, 0, false));
            state = self.model.successor(&state, &restart);
        }
        state
    }

    /// The actions for a recovery path, timers last, because paths are shorter without them.
    fn steps(&self, state: &AnyCluster) -> Vec<Action> {
        let mut actions = Vec::new();
        self.model.list_enabled(state, &mut actions);
        actions.retain(|action| is_recovery_step(action.kind()));
        actions.sort_by_key(|it| matches!(it.kind(), ActionKind::Expire | ActionKind::Tick));
        actions
    }
}

fn is_recovery_step(kind: ActionKind) -> bool {
    use ActionKind::*;
    match kind {
        Deliver | Expire | Persist | Invoke | Retry | Tell | Tick => true,
        Duplicate | Lose | Crash | Damage | LoseAnswer | Administer | Break | Halt => false,
        Step | Stuck => false,
    }
}

struct RecoverySearch<'a> {
    check: &'a RecoveryCheck,
    start: AnyCluster,
    indices: FxHashMap<u64, u32>,
    hashes: Vec<u64>,
    statuses: Vec<PathStatus>,
    /// Steps between visited states, as pairs of indices.
    steps: Vec<(u32, u32)>,
    stack: Vec<StackFrame>,
}

struct StackFrame {
    index: u32,
    state: AnyCluster,
    left: std::vec::IntoIter<Action>,
}

impl<'a> RecoverySearch<'a> {
    fn new(check: &'a RecoveryCheck, start: AnyCluster) -> Self {
        RecoverySearch {
            check,
            start,
            indices: FxHashMap::default(),
            hashes: Vec::new(),
            statuses: Vec::new(),
            steps: Vec::new(),
            stack: Vec::new(),
        }
    }

    fn run(mut self, hash: u64, is_stopped: impl Fn() -> bool) -> Option<PathStatus> {
        self.visit(self.start.clone(), hash);
        while let Some(frame) = self.stack.last_mut() {
            if is_stopped() {
                return None;
            }
            let Some(action) = frame.left.next() else {
                self.stack.pop();
                continue;
            };
            let from = frame.index;
            let next = self.check.model.successor(&frame.state, &action);
            if next.broken.is_some() {
                continue;
            }
            let hash = content_hash(next.salt, &next);
            let to = match self.indices.get(&hash) {
                Some(index) => *index,
                None => self.visit(next, hash),
            };
            self.steps.push((from, to));
            if self.statuses[to as usize] == PathStatus::Reaches {
                break;
            }
        }
        self.record_results();
        Some(self.statuses[0])
    }

    /// Adds a new state, and continues from it unless its status is known.
    fn visit(&mut self, state: AnyCluster, hash: u64) -> u32 {
        let index = self.statuses.len() as u32;
        self.indices.insert(hash, index);
        self.hashes.push(hash);
        let known = self.check.known.get(hash);
        let system = &self.check.model.system;
        let status = if known == Some(true) || system.is_to(self.check.index, &state) {
            PathStatus::Reaches
        } else if known.is_none() && system.is_beyond(&self.start, &state) {
            PathStatus::Open
        } else {
            PathStatus::Unsettled
        };
        self.statuses.push(status);
        if known.is_none() && status == PathStatus::Unsettled {
            let left = self.check.steps(&state).into_iter();
            self.stack.push(StackFrame { index, state, left });
        }
        index
    }

    /// Propagates backwards: first `Reaches`, then `Open`. All steps of the remaining states were
    /// tried, since after an early end every unfinished state is on the path that was found.
    fn record_results(&mut self) {
        self.steps.sort_unstable_by_key(|(_, to)| *to);
        self.propagate(PathStatus::Reaches);
        self.propagate(PathStatus::Open);
        for (hash, status) in self.hashes.iter().zip(&self.statuses) {
            // `Open` only holds for this start.
            if *status != PathStatus::Open {
                let is_reached = *status == PathStatus::Reaches;
                self.check.known.insert(*hash, is_reached);
            }
        }
    }

    fn propagate(&mut self, status: PathStatus) {
        let has_status = |index: &u32| self.statuses[*index as usize] == status;
        let mut reached: Vec<u32> = (0..self.statuses.len() as u32).filter(has_status).collect();
        while let Some(reached_one) = reached.pop() {
            let first = self.steps.partition_point(|(_, to)| *to < reached_one);
            let into = self.steps[first..].iter();
            for (from, _) in into.take_while(|(_, to)| *to == reached_one) {
                let known = &mut self.statuses[*from as usize];
                if *known == PathStatus::Unsettled {
                    *known = status;
                    reached.push(*from);
                }
            }
        }
    }
}
