//! Checks a liveness property ([`crate::system::Recovery`]): can the cluster still reach a good
//! state once faults stop?
//!
//! The property has two conditions. From every state that meets its *start* condition, some
//! *recovery path*, which has no faults, must lead to a *target*, such as a state with a leader.
//!
//! The main search asks that in every state that it visits, so a state that cannot recover gets an
//! ordinary path as its counterexample. Each such *query* is a separate search. A query ends at the
//! first state known to have a path, and remembers its findings, so the queries from millions of
//! states expand each state only once.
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
//! `paths.rs` defines the start and the steps of a recovery path, `effort.rs` limits the queries,
//! and `wording.rs` describes their results.

mod calm;
mod effort;
mod exhaustive;
mod paths;
mod wording;

use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use self::calm::CalmSearch;
use self::effort::Effort;
use self::exhaustive::{PathStatus, RecoverySearch};
use self::paths::path_bounds;
use crate::definition::bounds::{Bounds, Limit};
use crate::definition::system::Violation;
use crate::erased::dyn_system::{AnyProperty, CheckKind, RecoveryRules, SystemSpec};
use crate::results::coverage::SearchStats;
use crate::state::cluster::AnyCluster;
use crate::state::intern_table::ShardedMap;
use crate::state::read_tracking::{Parts, track_reads};
use crate::state::shared::content_hash;
use crate::steps::model::AnyModel;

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
    /// The findings about single states, by their hashes. The two searches write them:
    ///
    /// - `true`: either search has found a path from the state.
    /// - `false`: the exhaustive search has found that there is none within the grant. A longer
    ///   calm path may still exist.
    known: Arc<ShardedMap<bool>>,
    /// The verdicts of the queries in which both searches have failed, by the hash of their start.
    /// The search for a shorter counterexample repeats these queries often.
    failed_queries: Arc<ShardedMap<PathVerdict>>,
    queries: AtomicU64,
    undecided_queries: AtomicU64,
    effort: Effort,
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
                    failed_queries: Arc::new(ShardedMap::new()),
                    effort: Effort::default(),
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

    /// Returns the checks of the recovery properties that the search judges.
    pub(crate) fn recovery_checks(&self) -> impl Iterator<Item = &RecoveryCheck> {
        self.recoveries.iter().flatten().map(Arc::as_ref)
    }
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
            failed_queries: Arc::clone(&self.failed_queries),
            effort: Effort::default(),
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

    pub(crate) fn count_query(&self) {
        self.queries.fetch_add(1, Ordering::Relaxed);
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
        self.known.len() as u64 + self.effort.undecided_states()
    }

    /// Counts the costly queries since the last call towards the limit of the main search.
    pub(crate) fn charge(&self, stats: &SearchStats) {
        self.effort.charge(stats);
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
            Some(true) => return self.verdict(true),
            Some(false) if !self.rules.exists => return self.verdict(false),
            // If no path exists within the grant, a longer calm path may still exist.
            Some(false) | None => {}
        }

        let earlier_verdict = self.failed_queries.get(hash);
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
    fn search(
        &self,
        start: &AnyCluster,
        hash: u64,
        is_stopped: &dyn Fn() -> bool,
    ) -> Option<PathVerdict> {
        let states_left = self.effort.states_left();
        if states_left == 0 {
            return Some(PathVerdict::Undecided);
        }

        // 1. Try the calm paths, unless they have often failed for this system.
        let mut calm = CalmSearch::new(self);
        let is_calm_first = self.effort.is_calm_promising();
        if self.rules.exists && is_calm_first && calm.finds_path(start.clone(), is_stopped) {
            self.effort.note_success(calm.state_count());
            return Some(PathVerdict::Holds);
        }

        // 2. Try all paths within the grant. Leave half of the remaining states for other queries,
        // one of which may be easier to refute.
        let (status, states) = self.try_all_paths(start, states_left / 2, is_stopped)?;
        if status == PathStatus::Reaches {
            self.effort.note_calm_miss(calm.state_count());
            self.known.insert(hash, true);
            self.effort.note_success(states + calm.state_count());
            return Some(self.verdict(true));
        }

        // 3. Try the calm paths if step 1 was skipped, because they may go beyond the grant.
        if self.rules.exists && !is_calm_first && calm.finds_path(start.clone(), is_stopped) {
            self.effort.note_success(states + calm.state_count());
            return Some(PathVerdict::Holds);
        }

        // An interrupted search proves nothing, so its verdict must not be cached.
        if is_stopped() {
            return None;
        }

        // 4. Conclude that there is no path, unless step 2 was cut short.
        let verdict = if status == PathStatus::Open {
            self.effort.note_undecided(states + calm.state_count());
            PathVerdict::Undecided
        } else {
            self.verdict(false)
        };
        self.failed_queries.insert(hash, verdict);
        Some(verdict)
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
}

fn state_hash(state: &AnyCluster) -> u64 {
    content_hash(state.salt, state)
}
