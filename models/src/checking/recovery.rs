//! Checks [`crate::system::Recovery`]: can a cluster reach its target from a state once faults
//! stop?
//!
//! The property is checked in every state that the search visits, so a state without a recovery
//! path gets an ordinary path as its counterexample. Each such *query* is a separate search for one
//! recovery path. A query ends at the first state known to have a path, and remembers its findings,
//! so the queries from millions of states expand each state only once.
//!
//! The budget of a query grows step by step. [`calm`] tries the paths on which all messages arrive
//! and all writes complete before each timeout, with ever more timeouts. If it finds none,
//! [`exhaustive`] tries all paths with one timeout of each kind, then two, up to the *grant*: the
//! bounds that the property allows a recovery. Only the exhaustive search can refute a property.
//!
//! # Steps of a recovery path
//!
//! Deliveries, timer expiries, completed persists, client requests, session reports and clock
//! ticks, with budgets of their own. There are no crashes, broken sessions, duplicates, losses,
//! lost responses or operator requests. For a property of the final state, there are no client
//! requests either.
//!
//! # Why reductions stay sound
//!
//! These arguments apply to a system that *vouches* for them, by setting `VOUCHES_FOR_REDUCTIONS`.
//! Any other system gets only the shortcuts that its conditions cannot notice
//! ([`crate::reductions::shortcuts`]). A network of lossy links is a *bag* of unordered messages.
//! With sessions, it has a *lane*, an ordered queue, for each link.
//!
//! - *loss*: an undelivered message represents a lost one, but a recovery path could still deliver
//!   it. So each path starts with an empty bag. Of all states that differ only in lost messages,
//!   this one has the fewest paths, because messages in a bag may simply stay there. Sessions lose
//!   messages only by breaking, which is an action, so their lanes stay as they are. So do the
//!   messages of reliable links.
//! - *no_ops*, *dead*: a delivery without an effect only removes a message from a bag, and nothing
//!   waits for that.
//! - *timers*: an expiry without an effect only spends budget, and recovery paths have their own.
//! - *at_once* completes a persist in the step that requested it, and so skips the state in which
//!   the node still waits. From that state, a recovery path could complete the persist too, and a
//!   crash there equals one before the step. So it is enough to judge the later state, provided
//!   that a completing persist never makes `Recovery::from` false.
//! - *symmetry*: only one of several states that differ in node names is judged, so the property
//!   must not depend on names.
//!
//! A property can also forbid a path, if `Recovery::exists` is false. Its queries start with an
//! empty bag like all others, so it is not judged with messages in flight.
//!
//! Recovery paths ignore the bound on messages in flight. If the system stops a search
//! (`ModelSystem::is_beyond`, counted from the start of the path), a path is neither found nor
//! excluded, and the property stays unknown. The same holds at the limit on states.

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

/// The number of states that calm searches may waste before calm paths are tried last. It equals a
/// few whole searches. A system may need other orders of steps than the calm order.
const FUTILE_STATES_MAX: u64 = 200_000;

/// The number of states that a query may take for free. A costlier query counts towards the limit
/// of the main search, because a few thousand of them could take minutes and all memory. Most
/// queries take a few dozen states.
const FREE_STATES_MAX: u64 = 300;

/// The check of one recovery property, with the findings that all its queries share.
pub(crate) struct RecoveryCheck {
    pub(crate) property: &'static str,
    index: usize,
    rules: RecoveryRules,
    /// The model of recovery paths, which has the grant as its bounds and no faults.
    model: AnyModel,
    /// True if the queried states come from the same cache as `model`, so that their nodes and
    /// messages need not be interned again.
    is_own: bool,
    /// For the hash of each decided state, whether a recovery path exists.
    known: Arc<ShardedMap<bool>>,
    /// The verdicts of the start states without a calm path. The search for a shorter
    /// counterexample asks for them repeatedly.
    hard_cases: Arc<ShardedMap<PathVerdict>>,
    queries: AtomicU64,
    /// The number of queries that stayed undecided.
    open: AtomicU64,
    /// The number of states in the queries that ended undecided.
    wasted: AtomicU64,
    /// The number of states in the calm searches that missed an existing path.
    futile: AtomicU64,
    /// The number of states of costly queries that the main search has not counted yet.
    unpaid: AtomicU64,
    /// The parts of states that the property's conditions have read.
    read: AtomicU16,
    /// A description of the first state that stayed undecided.
    first_open: OnceLock<String>,
}

/// The part of a recovery check that a checkpoint stores.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedRecovery {
    queries: u64,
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
    /// The query was cut short, so the property is undecided.
    Open,
}

impl AnyModel {
    /// Adds a check for each recovery property that the search judges.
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
                    hard_cases: Arc::new(ShardedMap::new()),
                    wasted: AtomicU64::new(0),
                    futile: AtomicU64::new(0),
                    unpaid: AtomicU64::new(0),
                    read: AtomicU16::new(0),
                    first_open: OnceLock::new(),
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

/// Returns the bounds of a recovery path: the grant, with no faults and no limit on messages.
fn path_bounds(rules: RecoveryRules, bounds: Bounds) -> Bounds {
    let bounds = (rules.grant)(bounds).with(Limit::InFlight, 0);
    let limits = ZERO_LIMITS.into_iter();
    limits.fold(bounds, |bounds, limit| bounds.with(limit, 0))
}

impl RecoveryCheck {
    /// Returns a copy for states without a cache. It shares the known results, because excluding a
    /// path can take minutes.
    pub(crate) fn uncached(&self) -> Self {
        RecoveryCheck {
            model: self.model.clone(),
            is_own: false,
            known: Arc::clone(&self.known),
            hard_cases: Arc::clone(&self.hard_cases),
            wasted: AtomicU64::new(0),
            futile: AtomicU64::new(0),
            unpaid: AtomicU64::new(0),
            read: AtomicU16::new(0),
            first_open: OnceLock::new(),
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
        self.known.len() as u64 + self.wasted.load(Ordering::Relaxed)
    }

    /// Describes the nodes of the first undecided state, one per line.
    pub(crate) fn first_open(&self) -> Option<&str> {
        self.first_open.get().map(String::as_str)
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
        if !self.ask(|| self.model.system.is_from(self.index, &start)) {
            return PathVerdict::Skipped;
        }
        let hash = state_hash(&start);
        match self.known.get(hash) {
            Some(true) => return self.verdict(true),
            Some(false) if !self.rules.exists => return self.verdict(false),
            // No path exists within the grant, but a calm path may go beyond the grant.
            Some(false) | None => {}
        }

        let known = self.hard_cases.get(hash);
        let Some(verdict) = known.or_else(|| self.search(&start, hash, &is_stopped)) else {
            return PathVerdict::Open;
        };
        if verdict == PathVerdict::Open {
            self.open.fetch_add(1, Ordering::Relaxed);
            self.first_open.get_or_init(|| self.describe(state));
        }
        verdict
    }

    fn is_target(&self, state: &AnyCluster) -> bool {
        self.ask(|| self.model.system.is_to(self.index, state))
    }

    /// Evaluates one of the property's conditions, and records which parts of the state it reads.
    fn ask(&self, condition: impl FnOnce() -> bool) -> bool {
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

    /// Searches for a path, first among the calm paths and then among all. Returns `None` if the
    /// search was stopped from outside.
    fn search(
        &self,
        start: &AnyCluster,
        hash: u64,
        is_stopped: &dyn Fn() -> bool,
    ) -> Option<PathVerdict> {
        let states_left = UNDECIDED_STATES_MAX.saturating_sub(self.wasted.load(Ordering::Relaxed));
        if states_left == 0 {
            return Some(PathVerdict::Open);
        }

        let mut calm = CalmSearch::new(self);
        let is_calm_first = self.futile.load(Ordering::Relaxed) < FUTILE_STATES_MAX;
        if self.rules.exists && is_calm_first && calm.finds_path(start.clone(), is_stopped) {
            self.note_cost(calm.state_count());
            return Some(PathVerdict::Holds);
        }

        // Leave half of the budget for other states, one of which may be easier to refute.
        let (status, states) = self.try_all_paths(start, states_left / 2, is_stopped)?;
        if status == PathStatus::Reaches {
            self.futile.fetch_add(calm.state_count(), Ordering::Relaxed);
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

        let mut verdict = self.verdict(false);
        if status == PathStatus::Open {
            self.wasted
                .fetch_add(states + calm.state_count(), Ordering::Relaxed);
            verdict = PathVerdict::Open;
        }
        self.hard_cases.insert(hash, verdict);
        Some(verdict)
    }

    fn note_cost(&self, states: u64) {
        if states > FREE_STATES_MAX {
            self.unpaid.fetch_add(states, Ordering::Relaxed);
        }
    }

    /// Counts the costly recoveries since the last call towards the limit of the main search.
    pub(crate) fn charge(&self, stats: &SearchStats) {
        // Threads share the counter, so the usual case only reads it.
        if self.unpaid.load(Ordering::Relaxed) > 0 {
            stats.spend_states(self.unpaid.swap(0, Ordering::Relaxed));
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

    fn describe(&self, state: &AnyCluster) -> String {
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
        // `is_of_end` marks a property of the final state, which must hold once faults and requests
        // have stopped.
        let has_restarts = self.rules.is_of_end && state.halted != 0;
        let restarts = has_restarts.then_some("stopped nodes restart, but ");
        let why = format!(
            "{}{why}{}",
            restarts.unwrap_or_default(),
            at_rest.unwrap_or_default()
        );
        Violation::new(self.property, why)
    }

    /// Returns the complaint of a property of the final state, once all messages from this state
    /// have arrived.
    fn reason_at_rest(&self, state: &AnyCluster) -> Option<String> {
        let end = self.rules.is_of_end.then(|| self.start_state(state))?;
        let end = calm::at_rest(&self.model, end);
        self.model.system.judge(self.index, &end, &[]).err()
    }

    /// Turns a state of the main search into the start of a recovery path.
    fn start_state(&self, state: &AnyCluster) -> AnyCluster {
        let mut start = match self.is_own {
            true => state.clone(),
            false => self.model.intern_state(state),
        };
        // In the main search, an undelivered message also represents a lost one. Assume that all
        // are lost.
        if self.model.links == Links::Lossy {
            start.network.lose_all();
        }
        if self.rules.repairs {
            start = self.restart_halted(start);
        }
        start.reset_budget(&self.model.settings.bounds);
        // Nothing depends on this flag from here on, so give it one value in all states.
        start.had_faults = true;
        // `touched` marks the nodes that the last action changed. No action leads to this state, so
        // no node may be skipped.
        start.touched = ALL_TOUCHED;
        start
    }

    /// Restarts stopped nodes from their disks. Outstanding persists are lost: keeping some would
    /// equal stopping later.
    fn restart_halted(&self, mut state: AnyCluster) -> AnyCluster {
        let stopped = state.nodes().filter(|node| state.is_halted(*node));
        let stopped: Vec<NodeId> = stopped.collect();
        state.halted = 0;
        for node in stopped {
            // A restart is modelled as a crash, which needs a budget.
            let once = self.model.settings.bounds.with(Limit::Crashes, 1);
            state.reset_budget(&once);
            // No unfinished write survives, and the disk is not damaged.
            let restart = self.model.action(&state, ModelStep::crash(node, 0, false));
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
        // `Tell` lets a node learn the state of a session. `Step` is a step without a more specific
        // kind.
        Deliver | Expire | Persist | Invoke | Retry | Tell | Tick | Step => true,
        Duplicate | Lose | Crash | Damage | LoseAnswer | Administer | Break | Halt => false,
        Stuck => false,
    }
}

fn is_request(action: &Action) -> bool {
    matches!(action.kind(), ActionKind::Invoke | ActionKind::Retry)
}
