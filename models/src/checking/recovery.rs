//! Checks a liveness property ([`crate::system::Recovery`]): can the cluster still reach a
//! *target*, such as a state with a leader, once faults stop?
//!
//! The main search asks that in every state that it visits, so a state that cannot recover gets an
//! ordinary path as its counterexample. Each such *query* is a separate search for one *recovery
//! path*. A query ends at the first state known to have a path, and remembers its findings, so the
//! queries from millions of states expand each state only once.
//!
//! A query tries the cheap way first:
//!
//! 1. [`calm`] tries the *calm* paths, on which all messages arrive and all disk writes complete
//!    before each timeout. It may use any number of timeouts. If it finds none, that proves
//!    nothing.
//! 2. [`exhaustive`] tries all paths with one timeout of each kind, then two, up to the *grant*:
//!    the bounds that the property states for a recovery. If it finds no path either, the property
//!    is violated.
//!
//! So a violation means that there is no path within the grant, and no calm path of any length was
//! found. A calm path with more timeouts than the grant still satisfies the property.
//!
//! A property can also forbid a path, if `Recovery::exists` is false. Only the exhaustive search
//! runs then.
//!
//! A query stays *undecided* if it reaches its limit on states, or the system's own bound
//! (`ModelSystem::is_beyond`, counted from the start of the path). The verdict is then unknown.
//!
//! # Steps of a recovery path
//!
//! Messages arrive, timers expire, disk writes complete, clients send requests, nodes learn of
//! their connections, and clocks tick. There are no crashes, broken connections, duplicates,
//! losses, lost responses or operator requests, and no limit on the messages in flight. A property
//! *of the end* describes the state after the clients have stopped too, so its paths have no
//! requests either.
//!
//! # Why reductions stay sound
//!
//! The main search skips states by the `Reductions` below, so they get no query. These arguments
//! apply to a system that sets `VOUCHES_FOR_REDUCTIONS`. Any other system gets only the reductions
//! that its property cannot notice ([`crate::reductions::shortcuts`]).
//!
//! - `loss` has no step that loses a message, because a message that is never delivered represents
//!   a lost one. But a recovery path could still deliver it. So with lossy links, each query starts
//!   with an empty network. That is the worst case, because a path need not deliver any message.
//!   Other links lose messages only in explicit steps, so their messages stay. A property that
//!   forbids a path starts with an empty network too. There, that is the mildest case: the query
//!   misses a forbidden path that needs one of those messages.
//! - `no_ops` and `dead` skip deliveries that have no effect. Such a delivery only removes a
//!   message from an unordered network, and nothing waits for that.
//! - `timers` skips expiries that have no effect. They only use up the bounds of the main search,
//!   and recovery paths have their own.
//! - `at_once` completes a disk write in the step that requested it, and so skips the state in
//!   which the node waits. From that state, a recovery path could complete the write too. A crash
//!   there loses the write, and so leads to the same node as a crash before the step. So it is
//!   enough to judge the state after the write, provided that a completing write never makes
//!   `Recovery::from` false.
//! - `symmetry` judges only one of several states that differ in node names, so the property must
//!   not depend on names.

mod calm;
mod exhaustive;

use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;

use self::calm::CalmSearch;
use self::exhaustive::{PathStatus, RecoverySearch};
use crate::definition::bounds::{Bounds, Limit};
use crate::definition::system::Violation;
use crate::erased::dyn_system::{AnyProperty, CheckKind, RecoveryRules, SystemSpec};
use crate::results::coverage::{ActionKind, SearchStats};
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::intern_table::ShardedMap;
use crate::state::read_tracking::{Parts, track_reads};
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

/// The number of states that a property may spend on undecided queries, which is some seconds'
/// work. After that, the property stays undecided in every state that is not known to recover.
const UNDECIDED_STATES_MAX: u64 = 4_000_000;

/// The number of states that calm searches may spend on missing a path that exists. After that, the
/// exhaustive search comes first, because this system seems to need other orders of steps. The
/// number equals a few whole calm searches.
const MISSED_CALM_STATES_MAX: u64 = 200_000;

/// The number of states that a query may take for free. A costlier query counts towards the limit
/// of the main search, because a few thousand of them could take minutes and all memory. Most
/// queries take a few dozen states.
const FREE_STATES_MAX: u64 = 300;

/// The check of one recovery property, with the findings that all its queries share.
pub(crate) struct RecoveryCheck {
    pub(crate) property: &'static str,
    /// The property's index among those of the system.
    index: usize,
    rules: RecoveryRules,
    /// The model of recovery paths, which has the grant as its bounds and no faults.
    model: AnyModel,
    /// True if the queried states point to the nodes and messages in the cache of `model`.
    /// Otherwise, each state must be copied into that cache first.
    shares_cache: bool,
    /// For the hash of each decided state, whether a recovery path exists.
    known: Arc<ShardedMap<bool>>,
    /// The verdicts of the start states from which neither search has found a path. `known` is not
    /// enough for those, because it does not say whether the calm search has failed too. The search
    /// for a shorter counterexample asks for them repeatedly.
    hard_cases: Arc<ShardedMap<PathVerdict>>,
    queries: AtomicU64,
    undecided_queries: AtomicU64,
    /// The states in undecided queries. See `UNDECIDED_STATES_MAX`.
    undecided_states: AtomicU64,
    /// The states in calm searches that missed an existing path. See `MISSED_CALM_STATES_MAX`.
    missed_calm_states: AtomicU64,
    /// The states of costly queries that the main search has not counted yet. See
    /// `FREE_STATES_MAX`.
    uncharged_states: AtomicU64,
    /// The parts of states that the property has read. The main search turns off each shortcut that
    /// affects one of these parts, because a state that it skips could get another verdict.
    read: AtomicU16,
    /// A description of the first state that stayed undecided.
    first_undecided: OnceLock<String>,
}

/// The part of a recovery check that a checkpoint stores.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedRecovery {
    queries: u64,
    /// The number of undecided queries.
    open: u64,
    known: Vec<(u64, bool)>,
}

/// The result of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathVerdict {
    /// The property does not apply to the state.
    Skipped,
    Holds,
    Violated,
    /// The query was cut short.
    Undecided,
}

impl AnyModel {
    /// Adds a check for each recovery property that the search judges.
    pub(crate) fn with_recoveries(mut self, spec: &SystemSpec, bug: Option<&'static str>) -> Self {
        let check = |property: &AnyProperty| match property.check {
            CheckKind::Recoverable(rules) if self.checks_property(property.name) => {
                let bounds = path_bounds(rules, self.settings.bounds);
                let mut model = self.with_bounds(bounds, (spec.build)(&bounds, bug));
                model.only = Some(property.name);
                Some(Arc::new(RecoveryCheck {
                    property: property.name,
                    index: property.index,
                    rules,
                    model,
                    shares_cache: true,
                    known: Arc::new(ShardedMap::new()),
                    hard_cases: Arc::new(ShardedMap::new()),
                    undecided_states: AtomicU64::new(0),
                    missed_calm_states: AtomicU64::new(0),
                    uncharged_states: AtomicU64::new(0),
                    read: AtomicU16::new(0),
                    first_undecided: OnceLock::new(),
                    queries: AtomicU64::new(0),
                    undecided_queries: AtomicU64::new(0),
                }))
            }
            _ => None,
        };
        self.recoveries = self.properties.iter().map(check).collect();
        self
    }
}

/// Returns the bounds of a recovery path: the grant, with no faults and no limit on messages.
fn path_bounds(rules: RecoveryRules, bounds: Bounds) -> Bounds {
    // For this one limit, 0 means that there is none.
    let bounds = (rules.grant)(bounds).with(Limit::InFlight, 0);
    let limits = ZERO_LIMITS.into_iter();
    limits.fold(bounds, |bounds, limit| bounds.with(limit, 0))
}

impl RecoveryCheck {
    /// Returns a copy for `AnyModel::uncached`, which replays a counterexample without the search's
    /// cache of nodes and steps. The copy shares the known results, because excluding a path can
    /// take minutes.
    pub(crate) fn uncached(&self) -> Self {
        RecoveryCheck {
            model: self.model.clone(),
            shares_cache: false,
            known: Arc::clone(&self.known),
            hard_cases: Arc::clone(&self.hard_cases),
            undecided_states: AtomicU64::new(0),
            missed_calm_states: AtomicU64::new(0),
            uncharged_states: AtomicU64::new(0),
            read: AtomicU16::new(0),
            first_undecided: OnceLock::new(),
            queries: AtomicU64::new(0),
            undecided_queries: AtomicU64::new(0),
            ..*self
        }
    }

    pub(crate) fn query_count(&self) -> u64 {
        self.queries.load(Ordering::Relaxed)
    }

    pub(crate) fn undecided_count(&self) -> u64 {
        self.undecided_queries.load(Ordering::Relaxed)
    }

    pub(crate) fn save(&self) -> SavedRecovery {
        SavedRecovery {
            queries: self.query_count(),
            open: self.undecided_count(),
            known: self.known.to_vec(),
        }
    }

    pub(crate) fn resume(&self, saved: SavedRecovery) {
        self.queries.store(saved.queries, Ordering::Relaxed);
        self.undecided_queries.store(saved.open, Ordering::Relaxed);
        for (hash, has_path) in saved.known {
            self.known.insert(hash, has_path);
        }
    }

    /// The number of states that the queries have visited, for the report.
    pub(crate) fn state_count(&self) -> u64 {
        self.known.len() as u64 + self.undecided_states.load(Ordering::Relaxed)
    }

    /// Describes the nodes of the first undecided state, one per line.
    pub(crate) fn first_undecided(&self) -> Option<&str> {
        self.first_undecided.get().map(String::as_str)
    }

    /// Runs and counts a query. Returns the violation, if there is one.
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
        let start = self.start_state(state);
        if !self.evaluate_condition(|| self.model.system.is_recovery_start(self.index, &start)) {
            return PathVerdict::Skipped;
        }
        let hash = state_hash(&start);
        match self.known.get(hash) {
            Some(has_path) if has_path || !self.rules.exists => return self.verdict(has_path),
            // If no path exists within the grant, a longer calm path may still exist.
            Some(_) | None => {}
        }

        let earlier_verdict = self.hard_cases.get(hash);
        let Some(verdict) = earlier_verdict.or_else(|| self.search(&start, hash, &is_stopped))
        else {
            return PathVerdict::Undecided;
        };
        if verdict == PathVerdict::Undecided {
            self.undecided_queries.fetch_add(1, Ordering::Relaxed);
            self.first_undecided
                .get_or_init(|| self.describe_nodes(state));
        }
        verdict
    }

    fn is_target(&self, state: &AnyCluster) -> bool {
        self.evaluate_condition(|| self.model.system.is_recovery_target(self.index, state))
    }

    /// Evaluates one of the property's conditions, and records which parts of the state it reads.
    fn evaluate_condition(&self, condition: impl FnOnce() -> bool) -> bool {
        let (holds, read) = track_reads(condition);
        // Threads share the set, so the usual case only reads it.
        if read.0 & !self.read.load(Ordering::Relaxed) != 0 {
            self.read.fetch_or(read.0, Ordering::Relaxed);
        }
        holds
    }

    /// The parts of states that the property's conditions have read so far.
    pub(crate) fn parts_read(&self) -> Parts {
        Parts(self.read.load(Ordering::Relaxed))
    }

    fn verdict(&self, has_path: bool) -> PathVerdict {
        // A property either demands a path or forbids one.
        if has_path == self.rules.exists {
            return PathVerdict::Holds;
        }
        PathVerdict::Violated
    }

    /// Searches for a path. Returns `None` if the search was stopped from outside.
    ///
    /// 1. Try the calm paths, unless they have often failed for this system.
    /// 2. Try all paths within the grant.
    /// 3. Try the calm paths, if step 1 was skipped.
    /// 4. Conclude that there is no path. If step 2 was cut short, the query is undecided instead.
    fn search(
        &self,
        start: &AnyCluster,
        hash: u64,
        is_stopped: &dyn Fn() -> bool,
    ) -> Option<PathVerdict> {
        let states_left =
            UNDECIDED_STATES_MAX.saturating_sub(self.undecided_states.load(Ordering::Relaxed));
        if states_left == 0 {
            return Some(PathVerdict::Undecided);
        }

        let mut calm = CalmSearch::new(self);
        let is_calm_first =
            self.missed_calm_states.load(Ordering::Relaxed) < MISSED_CALM_STATES_MAX;
        if self.rules.exists && is_calm_first && calm.finds_path(start.clone(), is_stopped) {
            self.note_cost(calm.state_count());
            return Some(PathVerdict::Holds);
        }

        // Leave half of the remaining states for other queries, one of which may be easier to
        // refute.
        let (status, states) = self.try_all_paths(start, states_left / 2, is_stopped)?;
        if status == PathStatus::Reaches {
            self.missed_calm_states
                .fetch_add(calm.state_count(), Ordering::Relaxed);
            self.known.insert(hash, true);
            self.note_cost(states + calm.state_count());
            return Some(self.verdict(true));
        }
        // A calm search that was put off still runs, because it may go beyond the grant.
        if self.rules.exists && !is_calm_first && calm.finds_path(start.clone(), is_stopped) {
            self.note_cost(states + calm.state_count());
            return Some(PathVerdict::Holds);
        }
        // An interrupted search proves nothing, so its verdict must not be cached.
        if is_stopped() {
            return None;
        }

        let has_path = false;
        let mut verdict = self.verdict(has_path);
        if status == PathStatus::Open {
            self.undecided_states
                .fetch_add(states + calm.state_count(), Ordering::Relaxed);
            verdict = PathVerdict::Undecided;
        }
        self.hard_cases.insert(hash, verdict);
        Some(verdict)
    }

    /// Notes the states of a query for `charge`, if there are more than `FREE_STATES_MAX`.
    fn note_cost(&self, states: u64) {
        if states > FREE_STATES_MAX {
            self.uncharged_states.fetch_add(states, Ordering::Relaxed);
        }
    }

    /// Counts the costly recoveries since the last call towards the limit of the main search.
    pub(crate) fn charge(&self, stats: &SearchStats) {
        // Threads share the counter, so the usual case only reads it.
        if self.uncharged_states.load(Ordering::Relaxed) > 0 {
            stats.spend_states(self.uncharged_states.swap(0, Ordering::Relaxed));
        }
    }

    /// Tries all paths within the grant. Returns the status of the start and the number of states
    /// visited.
    fn try_all_paths(
        &self,
        start: &AnyCluster,
        states_max: u64,
        is_stopped: &dyn Fn() -> bool,
    ) -> Option<(PathStatus, u64)> {
        let mut status = PathStatus::Open;
        let mut states = 0;
        for bounds in self.growing_bounds() {
            let mut start = start.clone();
            start.reset_budget(&bounds);
            let mut search = RecoverySearch::new(self, start);
            status = search.run(states_max.saturating_sub(states), is_stopped)?;
            states += search.state_count();
            if status == PathStatus::Reaches {
                break;
            }
        }
        Some((status, states))
    }

    /// Returns bounds that each allow one more timeout of each kind than the previous. The last is
    /// the grant.
    fn growing_bounds(&self) -> impl Iterator<Item = Bounds> {
        let grant = self.model.settings.bounds;
        let [elections, timers] = [Limit::Elections, Limit::Timers].map(|limit| grant.get(limit));
        let last = elections.max(timers);
        // Excluding a path takes the whole grant anyway.
        let first = if self.rules.exists { last.min(1) } else { last };
        (first..=last).map(move |most| {
            grant
                .with(Limit::Elections, elections.min(most))
                .with(Limit::Timers, timers.min(most))
        })
    }

    fn describe_nodes(&self, state: &AnyCluster) -> String {
        let lines = state.nodes().map(|node| {
            let stopped = if state.is_halted(node) {
                " (stopped)"
            } else {
                ""
            };
            format!("{node}{stopped}: {}", self.model.describe_node(state, node))
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    pub(crate) fn count_query(&self) {
        self.queries.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn violation(&self, state: &AnyCluster) -> Violation {
        let lost = match self.model.links {
            Links::Lossy => "once all messages in flight are lost, ",
            _ => "",
        };
        let goal = self.rules.goal;
        let why = match self.rules.exists {
            true => {
                let granted = |limit| self.model.settings.bounds.get(limit);
                format!(
                    "{lost}no path leads from here to {goal}, even without further faults \
                     (all were tried within elections {}, timers {})",
                    granted(Limit::Elections),
                    granted(Limit::Timers)
                )
            }
            false => format!("{lost}a path leads from here to {goal}"),
        };

        let at_rest = self.reason_at_rest(state);
        let at_rest =
            at_rest.map(|reason| format!("; when the cluster has come to rest, {reason}"));
        let has_restarts = self.rules.is_of_end && state.halted != 0;
        let restarts = has_restarts.then_some("stopped nodes restart, but ");
        let why = format!(
            "{}{why}{}",
            restarts.unwrap_or_default(),
            at_rest.unwrap_or_default()
        );
        Violation::new(self.property, why)
    }

    /// Returns why a property of the end does not hold once the cluster has come to rest from this
    /// state. `None` for other properties.
    fn reason_at_rest(&self, state: &AnyCluster) -> Option<String> {
        let end = self.rules.is_of_end.then(|| self.start_state(state))?;
        let end = calm::at_rest(&self.model, end);
        self.model.system.judge(self.index, &end, &[]).err()
    }

    /// Turns a state of the main search into the start of a recovery path.
    fn start_state(&self, state: &AnyCluster) -> AnyCluster {
        let mut start = match self.shares_cache {
            true => state.clone(),
            false => self.model.intern_state(state),
        };
        // In the main search, an undelivered message also represents a lost one. Assume that all
        // are lost.
        if self.model.links == Links::Lossy {
            start.network.lose_all();
        }
        // The property may let the nodes that stopped for good restart first.
        if self.rules.repairs {
            start = self.restart_halted(start);
        }
        start.reset_budget(&self.model.settings.bounds);
        // No recovery path depends on this flag. With one value for it, states that differ only
        // there share their result.
        start.had_faults = true;
        // `touched` marks the nodes that the last action changed. No action leads to this state, so
        // no node may be skipped.
        start.touched = ALL_TOUCHED;
        start
    }

    /// Restarts stopped nodes from their disks. Their unfinished writes are lost. The main search
    /// covers the other cases too, by stopping the node after those writes.
    fn restart_halted(&self, mut state: AnyCluster) -> AnyCluster {
        let stopped = state.nodes().filter(|node| state.is_halted(*node));
        let stopped: Vec<NodeId> = stopped.collect();
        state.halted = 0;
        for node in stopped {
            // A restart is modelled as a crash, which the state's budget must allow.
            let once = self.model.settings.bounds.with(Limit::Crashes, 1);
            state.reset_budget(&once);
            let (writes_kept, is_damaged) = (0, false);
            let restart = self
                .model
                .action(&state, ModelStep::crash(node, writes_kept, is_damaged));
            state = self.model.successor(&state, &restart);
        }
        state
    }

    /// Lists the actions for a recovery path. Timers come last, because paths are shorter without
    /// them.
    fn steps(&self, state: &AnyCluster) -> Vec<Action> {
        let mut actions = Vec::new();
        self.model.list_enabled(state, &mut actions);
        actions.retain(|action| is_recovery_step(action.kind()));
        actions.retain(|action| !(self.rules.is_of_end && is_request(action)));
        actions.sort_by_key(|it| matches!(it.kind(), ActionKind::Expire | ActionKind::Tick));
        actions
    }
}

fn state_hash(state: &AnyCluster) -> u64 {
    content_hash(state.salt, state)
}

fn is_recovery_step(kind: ActionKind) -> bool {
    use ActionKind::*;
    match kind {
        // `Tell` lets a node learn that a connection is up or down. `Step` is a step without a more
        // specific kind.
        Deliver | Expire | Persist | Invoke | Retry | Tell | Tick | Step => true,
        Duplicate | Lose | Crash | Damage | LoseAnswer | Administer | Break | Halt => false,
        Stuck => false,
    }
}

fn is_request(action: &Action) -> bool {
    matches!(action.kind(), ActionKind::Invoke | ActionKind::Retry)
}
