//! One search of `tribunal check`: takes a system and its bounds, explores every state of the
//! cluster, and writes the report.
//!
//! `ClusterCheck` does that in four steps:
//!
//! 1. `build` validates the bounds, builds the model, and plays the prefix.
//! 2. `check` runs the search. It is depth-first, which needs little memory but finds long paths.
//! 3. `violations` shortens a counterexample, first by leaving out steps and then by a bounded
//!    breadth-first search. Every path is replayed without any cache before it is reported.
//! 4. `report` gives each property and each goal its result.
//!
//! After `report` come its helpers, and the file ends with the lookups of names and `build_model`.
//!
//! # Repeated attempts
//!
//! A search skips states by *reductions*, and may find that one of them is unsound for this system.
//! `attempts.rs` then repeats these steps, and passes in the `Lessons` about what to turn off. One
//! such reduction drops *dead* messages, which the system declares harmless forever. A `DeadAudit`
//! records the drops, and verifies the declaration afterwards.
//!
//! # Generated searches
//!
//! A system predefines some searches, its *profiles*. A default check also *generates* searches, by
//! adding events and settings to smaller ones. `SearchExtras` has their further options, and
//! `SearchOutcome` returns the measurements by which the next searches are chosen.
//!
//! # Results
//!
//! A search without a violation may still have shown nothing, so the report tells these apart:
//!
//! | a complete search finds | result | see |
//! |---|---|---|
//! | no violation of a property | holds | `properties` |
//! | the same, but nothing could have violated it | not tested | `is_tested` |
//! | a missed goal that these bounds should reach | not reached, which is invalid | `goals` |
//! | any other missed goal | not tested | `goals` |
//!
//! A *recovery property* is a liveness property. It demands that the cluster can still reach a good
//! state once faults stop, which takes a small search, a *query*, from each state. A query that
//! stays undecided makes the verdict unknown.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use tribunal_machine::bugs::Bug;

pub(crate) use crate::checking::attempts::check_cluster;
pub use crate::checking::error::CheckError;
pub(crate) use crate::checking::error::CheckResult;
pub use crate::checking::extras::{Omissions, SearchExtras, SearchOutcome};
#[doc(hidden)] // for the program
pub use crate::checking::journal::SearchJournal;

use crate::checking::attempts::Lessons;
use crate::checking::check_run::{CheckRun, SHORTENING_TIME_MAX};
use crate::checking::dead_audit::DeadAudit;
use crate::checking::judge::{ABOUT_DEAD_MESSAGES, BUILT_IN, NO_STUCK_STATE};
use crate::checking::limits::Stop;
use crate::checking::meetings::Meetings;
use crate::checking::recovery::RecoveryCheck;
use crate::checking::search::{OnProgress, Order, SearchEnd, search};
use crate::definition::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::definition::prefix;
use crate::definition::system::{ModelSystem, Violation, WorkloadOp};
use crate::engine::{Checkpoint, Engine};
use crate::erased::dyn_system::{CheckKind, HistoryCheck, SystemSpec};
use crate::reductions::HeldMessages;
use crate::reductions::shortcuts::Shortcut;
use crate::reductions::unlimited::{NeedsFiniteBounds, TRIAL_REPEATS_MAX, count_repeats};
use crate::results::coverage::{ActionKind, SearchStats};
use crate::results::growth;
use crate::results::hints::{find_hint, with_general_hints};
use crate::results::nondeterminism::FlawWatch;
use crate::results::path::{ReplayPath, StatePath};
use crate::results::path_faults::name_faults;
use crate::results::report::{PathStep, PropertyReport, PropertyResult, Report, Verdict};
use crate::results::script::Script;
use crate::state::clients::SHORT_HISTORY_MAX;
use crate::steps::action::Action;
use crate::steps::model::{AnyModel, Settings};

/// Options of a check.
#[derive(Clone, Debug)]
pub struct CheckOptions {
    /// The name of a seeded bug.
    pub bug: Option<String>,
    /// The point at which persists, the nodes' writes to disk, complete.
    pub granularity: Granularity,
    /// The bounds of the model.
    pub bounds: Bounds,
    /// The name of the prefix to start from.
    pub from: Option<String>,
    /// The name of the only property to check; `None` means all.
    pub property: Option<String>,
    /// The time limit.
    pub timeout: Option<Duration>,
    /// The memory limit for the process, in bytes. `None` means most of the host's memory.
    pub memory: Option<u64>,
    /// The number of threads.
    pub threads: usize,
    /// The reductions to use.
    pub reductions: Reductions,
    /// The engine that explores the model.
    pub engine: Engine,
    /// The file in which [`Engine::Compact`] saves the search every few minutes and when a limit
    /// ends it. An existing file is resumed.
    pub checkpoint: Option<PathBuf>,
    /// The folder for fingerprints that [`Engine::Compact`] moves out of memory, once the process
    /// uses `memory` bytes or half of the host's memory.
    pub spill: Option<PathBuf>,
    /// The order in which states are expanded.
    pub order: Order,
    /// A salt for fingerprints. Two states whose fingerprints collide, so that one is never
    /// visited, do not collide with another salt.
    pub salt: u64,
    /// True if equal nodes and messages are stored only once, and steps are cached. Without that, a
    /// search gives the same result more slowly, and serves as a reference.
    pub interned: bool,
}

impl CheckOptions {
    /// The default options.
    pub fn new(bounds: Bounds) -> Self {
        CheckOptions {
            bug: None,
            granularity: Granularity::Staged,
            bounds,
            from: None,
            property: None,
            timeout: None,
            memory: None,
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            reductions: Reductions::ALL,
            engine: Engine::Stateright,
            checkpoint: None,
            spill: None,
            order: Order::DepthFirst,
            salt: 0,
            interned: true,
        }
    }
}

/// The largest cluster of a model.
pub const NODES_MAX: u8 = 9;

/// Checks a system until `progress` stops it.
pub fn check<S: ModelSystem>(
    options: &CheckOptions,
    progress: OnProgress<'_>,
) -> CheckResult<Report> {
    let outcome = check_cluster(
        &SystemSpec::of::<S>(),
        options,
        &SearchExtras::default(),
        progress,
    )?;
    Ok(outcome.report)
}

/// One search of a cluster: builds the model, runs the search, and writes the report.
pub(crate) struct ClusterCheck<'a> {
    spec: &'a SystemSpec,
    options: &'a CheckOptions,
    /// The seeded bug, the options, and the time at which the search began.
    pub(crate) run: CheckRun<'a>,
    /// The model that replays paths. Each search of states works on a copy with its own counters.
    pub(crate) model: AnyModel,
    prefix: Option<PrefixRun>,
}

/// A prefix that has been played: the fixed steps that come before the search.
struct PrefixRun {
    name: &'static str,
    played: StatePath,
    /// The model that took the steps. Its bounds are unlimited.
    model: AnyModel,
}

/// A violation with its replayed path.
struct PathViolation {
    broken: Violation,
    replayed: StatePath,
    /// True if no shorter path can lead to a violation.
    is_shortest: bool,
}

impl<'a> ClusterCheck<'a> {
    /// Like `build`, for a caller that makes no repeated attempts, such as `tribunal explore`.
    pub(crate) fn new(
        spec: &'a SystemSpec,
        options: &'a CheckOptions,
        operations: Option<&[WorkloadOp]>,
    ) -> CheckResult<Self> {
        Self::build(
            spec,
            options,
            operations,
            Lessons::NONE,
            HeldMessages::AsSent,
        )
    }

    /// Validates the options and builds the model. With `operations`, clients perform these in
    /// place of the system's own. `held_form` is the order in which a node keeps the messages that
    /// wait for its disk.
    pub(super) fn build(
        spec: &'a SystemSpec,
        options: &'a CheckOptions,
        operations: Option<&[WorkloadOp]>,
        lessons: Lessons,
        held_form: HeldMessages,
    ) -> CheckResult<Self> {
        let bounds = options.bounds;
        check_nodes(bounds.nodes)?;
        // Refuse bounds that ask for faults which the system does not have.
        if let (1.., Some(why)) = (bounds.get(Limit::Damages), spec.lacks(Limit::Damages)) {
            return Err(CheckError::Bounds(format!("{why}; leave out --damages")));
        }
        for limit in [Limit::Crashes, Limit::Halts] {
            if let (1.., Some(why)) = (bounds.get(limit), spec.lacks(limit)) {
                return Err(CheckError::Bounds(format!("{why}; leave out --{limit}")));
            }
        }
        if let Some(why) = spec.refusal(&bounds) {
            return Err(CheckError::Bounds(why));
        }

        let (settings, bugs) = ((spec.settings)(), (spec.bugs)());
        let run = CheckRun::begin(options, spec.name, settings, bugs)?;
        let (mut model, prefix) = build_model(spec, options, run.bug, operations, lessons)?;
        model.held_form = held_form;
        if options.interned {
            model = model.interning(options.threads.max(1));
        }
        model = model.with_recoveries(spec, run.bug);
        Ok(ClusterCheck {
            spec,
            options,
            run,
            model,
            prefix,
        })
    }

    /// Applies the extras that skip recovery properties and free the states after the search.
    pub(super) fn with_extras(mut self, extras: &SearchExtras) -> Self {
        // `only` is the property that the user has named, which is always checked.
        if extras.skips_liveness && self.model.only.is_none() {
            self.model.recoveries.clear();
        }

        // States point to the nodes and messages in the cache without counting references. The
        // system's code could keep a state beyond the search, so by default these values are
        // leaked.
        if let Some(cache) = &self.model.cache
            && (cache.is_kept_by_states || extras.frees_states)
        {
            // SAFETY: no state may outlive the cache. This check owns the cache until it has its
            // outcome, which contains no state. That leaves the states that the system keeps. With
            // `is_kept_by_states`, each of them holds an `Arc` of the cache. With `frees_states`,
            // the caller has promised that the system keeps none.
            unsafe { cache.free_values_on_drop() };
        }
        self
    }

    /// Returns a copy of the model for step 2, the search of all states. Only this copy has the
    /// limit on states, the audit, and the measurements for generated searches.
    pub(super) fn main_model(
        &self,
        extras: &SearchExtras,
        audit: Option<Arc<DeadAudit>>,
    ) -> AnyModel {
        let mut model = self.model.fresh_copy();
        let mut stats = SearchStats::with_states_max(extras.states_max, extras.has_surcharge);
        // In a *trial*, a generated search allows any number of duplicates or crashes. That proves
        // more, but may never end, so it gives up at the first sign of infinitely many states.
        stats.is_trial = extras.is_trial;
        model.stats = Arc::new(stats);
        model.audit = audit;
        // With unlimited duplicates, the network may be a set: a delivered message stays in it.
        model.is_network_set = model.allows_set();
        if !extras.watched.is_empty() {
            // Generated searches try to cover all pairs of events and settings, such as a crash and
            // a read. Record which of them really occur on one path.
            model.meetings = Some(Arc::new(Meetings::of(&extras.watched)));
        }

        // The prefix has dropped dead messages too, before there was an audit. So ask again about
        // each message that it sent. `is_dead` is called only for its side effect, which reports a
        // dead message to the audit.
        for sent in self.prefix_actions().flat_map(Action::sent) {
            let sent = model.intern(|cache| &cache.envelopes, (**sent).clone());
            model.is_dead(&sent, model.start.node(sent.to));
        }
        model
    }

    /// Searches a model from [`ClusterCheck::main_model`]. Fails if the result cannot be trusted,
    /// or if the states never end.
    pub(super) fn check(
        &self,
        model: AnyModel,
        extras: &SearchExtras,
        progress: OnProgress<'_>,
    ) -> CheckResult<SearchOutcome> {
        // The plan is the fixed list of operations that the clients perform.
        let planned = self.model.plan.len();
        if planned > SHORT_HISTORY_MAX {
            return Err(CheckError::Bounds(format!(
                "a search has at most {SHORT_HISTORY_MAX} writes and reads together, not {planned}; \
                 lower --operations or --reads, or use `simulate`"
            )));
        }

        let (audit, meetings) = (model.audit.clone(), model.meetings.clone());
        let stats = Arc::clone(&model.stats);
        let (system, read_by_properties) = (self.spec.name, self.model.read);
        let config = self.run.search_config(read_by_properties)?;
        let depth_max = config.depth_max;

        // Stop the search as soon as the system reports a flaw, such as nondeterminism.
        let watch = FlawWatch::begin((system, self.run.bug));
        let mut until_flaw = |now| match watch.has_flaw() {
            true => ControlFlow::Break(()),
            false => progress(now),
        };
        let searched = search(model, config, &mut until_flaw);
        watch.fail_on_flaw()?;
        let (mut end, mut path) = searched?;
        if path.is_none() {
            self.require_resumable_hashes()?;
        }

        // A search with unlimited duplicates or crashes does not count them, so it fails if the
        // system depends on such a count. A violation still stands, unless a property has read the
        // count, which may have misled it.
        if let Some(why) = stats.needs_finite_bounds()
            && (path.is_none() || why == NeedsFiniteBounds::JudgementCounts)
        {
            return Err(CheckError::Bounds(why.to_string()));
        }

        // A trial ignores a violation that takes very many duplicates or crashes, such as an
        // overflow. The search counts as too deep instead.
        let repeats_too_often =
            |path: &mut ReplayPath| extras.is_trial && count_repeats(path) > TRIAL_REPEATS_MAX;
        let dismissed_path = path.take_if(repeats_too_often);
        if dismissed_path.is_some() {
            end.stop = Some(Stop::Depth);
        }
        let dismissed = dismissed_path.and_then(|path| self.model.verify_path(&path));

        // Very long paths suggest infinitely many states. Try to name the value that keeps growing.
        if self.seems_endless(&end, &stats, depth_max)
            && path.is_none()
            && let Some(what) = growth::find_growth(&self.model.uncached())
        {
            return Err(CheckError::Endless { system, what });
        }

        // The surcharge is the work that the number of states does not show, such as running
        // handlers, converted to states.
        let surcharge = stats.surcharge();
        let violations = match path {
            Some(path) => self.violations(path, progress)?,
            None => Vec::new(),
        };

        Ok(SearchOutcome {
            is_too_large: stats.is_over_limit() || end.stop == Some(Stop::Depth),
            surcharge,
            report: self.report(&end, &violations),
            omissions: self.omissions(&end, audit.as_deref()),
            step_kinds: meetings.as_ref().map_or(0, |it| it.step_kind_count()),
            meetings: meetings.map_or(Vec::new(), |meetings| meetings.sets()),
            reached: (end.coverage.most_events).to_bounds(self.options.bounds, &end.coverage.spent),
            dismissed: dismissed.map(|(_, violation)| violation.property),
        })
    }

    /// Returns whether the search was stopped on a suspiciously long path.
    fn seems_endless(&self, end: &SearchEnd, stats: &SearchStats, depth_max: u64) -> bool {
        // A limit on states can end the search long before it reaches `depth_max`, so such a search
        // is suspicious at a lower depth. That does not apply with unlimited events, which make
        // long paths normal.
        let has_too_many_states = stats.is_over_limit();
        let is_deep = match has_too_many_states && !self.options.bounds.has_unlimited() {
            true => end.counts.depth > growth::SUSPICIOUS_DEPTH,
            false => end.counts.depth > depth_max,
        };
        end.stop.is_some() && is_deep
    }

    /// Fails if the search has a checkpoint, and the system's `Hash` gives unequal values the same
    /// hash.
    ///
    /// The cache tells such values apart by giving the later one another hash, so their hashes
    /// depend on the order in which they appear. A checkpoint knows its states only by their
    /// hashes, and the process that resumes it could meet the values in another order.
    fn require_resumable_hashes(&self) -> CheckResult<()> {
        let is_partial = (self.model.cache.as_ref()).is_some_and(|it| it.has_partial_hash());
        let Some(file) = self.options.checkpoint.as_ref().filter(|_| is_partial) else {
            return Ok(());
        };
        Checkpoint::remove(file)?;
        Err(CheckError::Flaw {
            system: self.spec.name,
            flaw: "unequal states or messages have the same hash, so the search cannot be saved; \
                   derive `Hash`, or leave out --checkpoint"
                .to_owned(),
        })
    }

    /// Lists what the search has left out, so that the report can say so.
    fn omissions(&self, end: &SearchEnd, audit: Option<&DeadAudit>) -> Omissions {
        let mut omissions = Omissions {
            unsearched: self.spec.unsearched,
            reductions: self.reduction_names(audit),
            ..Omissions::default()
        };
        if end.coverage.has_hit_own_bound {
            omissions.own_bound = Some(self.spec.own_bound);
        }
        if self.model.only.is_none() {
            let all = self.model.system.properties().into_iter();
            let optional = all.filter(|property| property.is_optional);
            omissions.on_request = optional.map(|property| property.name).collect();
        }
        omissions
    }

    /// Returns the names of the reductions that apply to this search.
    fn reduction_names(&self, audit: Option<&DeadAudit>) -> BTreeSet<&'static str> {
        use Shortcut::*;
        let model = &self.model;
        // Only a staged write to disk takes a step of its own, which a reduction could skip.
        let is_staged = self.options.granularity == Granularity::Staged;
        let idle_steps = [IgnoredMessages, Refusals, IdleCrashes, IdleTimeouts];
        let all = [
            ("losses", model.uses(Losses) && model.start.network.is_bag()),
            ("dead messages", audit.is_some_and(DeadAudit::has_drops)),
            ("idle steps", idle_steps.iter().any(|it| model.uses(*it))),
            (
                "harmless persists",
                model.uses(HarmlessPersists) && is_staged,
            ),
            (
                "symmetry",
                self.options.reductions.symmetry && model.system.is_symmetric(),
            ),
            ("copies", self.model.allows_set()),
        ];
        let applied = all.into_iter().filter(|(_, applies)| *applies);
        applied.map(|(name, _)| name).collect()
    }

    /// Returns the violation at the end of a path, with the path shortened. If another property is
    /// violated nearer to the start, that violation comes first.
    fn violations(
        &self,
        path: ReplayPath,
        progress: OnProgress<'_>,
    ) -> CheckResult<Vec<PathViolation>> {
        let broken = self.verify_path(&path)?.broken;

        // First drop the steps that the violation does not need.
        let shortening = self.model.fresh_copy();
        let short = with_timeout(SHORTENING_TIME_MAX, &shortening.stats, || {
            shortening.shorten(path, broken.property)
        });
        // If the network is a set, every delivery counts as a duplicate. Keep only the duplicates
        // that the violation needs.
        let short = match self.model.allows_set() {
            true => (self.model.fresh_copy()).without_needless_copies(short, broken.property),
            false => short,
        };
        let known = self.verify_path(&short)?;
        if short.is_empty() {
            return Ok(vec![known]);
        }

        // Then search breadth first, and allow paths that are just as long as the known one.
        // Several properties may fail in that many steps. The report then always names the same
        // one, whichever the depth-first search happened to find.
        let model = self.model.fresh_copy();
        let (_, Some(path)) = self.run.search_shortest(model, short.len(), progress)? else {
            return Ok(vec![known]);
        };
        let mut nearest = self.verify_path(&path)?;
        nearest.is_shortest = true;
        Ok(match nearest.broken.property == known.broken.property {
            true => vec![nearest],
            false => vec![nearest, known],
        })
    }

    /// Replays a path without caches, and fails unless it ends in a violation.
    fn verify_path(&self, path: &ReplayPath) -> CheckResult<PathViolation> {
        let (replayed, broken) = self.model.verify_path(path).ok_or_else(replay_error)?;
        Ok(PathViolation {
            broken,
            // Without a breadth-first search, that is known only of an empty path.
            is_shortest: replayed.steps.is_empty(),
            replayed,
        })
    }

    /// Replays the counterexample of a seeded bug without the bug, and skips the steps that are
    /// impossible there. The report's hint compares the two paths.
    fn replay_without_bug(&self, path: &StatePath) -> Option<(AnyModel, StatePath)> {
        // Without a seeded bug, there is nothing to compare.
        self.run.bug?;
        let lessons = Lessons {
            read: self.model.read,
            ..Lessons::NONE
        };
        let (bug, operations) = (None, None);
        let (model, _) = build_model(self.spec, self.options, bug, operations, lessons).ok()?;
        let ends_at_impossible_step = false;
        let replayed = model.replay(&path.replay_path(), ends_at_impossible_step);
        Some((model, replayed))
    }

    fn report(&self, end: &SearchEnd, violations: &[PathViolation]) -> Report {
        let mut report = self.run.report(end, self.properties(end, violations));
        report.from = self.prefix.as_ref().map(|prefix| prefix.name);
        // This field counts the states that the queries of recovery properties have visited.
        report.states_on_ways = self.recoveries().map(RecoveryCheck::state_count).sum();
        report.never = self.unused_limits(end);
        if let Some(cache) = &self.model.cache {
            report.messages = cache.handled_kinds().into_values().collect();
        }
        // An undecided recovery property turns a valid verdict into an unknown one.
        let undecided = self
            .recoveries()
            .find(|recovery| recovery.undecided_count() > 0);
        if let (Verdict::Valid, Some(recovery)) = (&report.verdict, undecided) {
            let (name, open) = (recovery.property, recovery.undecided_count());
            let why = format!("{name} could not be decided in {open} states");
            report.verdict = Verdict::Unknown(why);
        }
        report
    }

    /// Returns the result of each property and each goal.
    fn properties(&self, end: &SearchEnd, violations: &[PathViolation]) -> Vec<PropertyReport> {
        // True if the search has visited all its states.
        let exhausted = end.stop.is_none() && violations.is_empty();
        let mut reports = Vec::new();
        for (name, about) in self.judged_properties() {
            let violation = violations.iter().find(|it| it.broken.property == name);
            let recovery = self.recoveries().find(|it| it.property == name);
            let is_undecided = recovery.is_some_and(|it| it.undecided_count() > 0);
            let mut report = PropertyReport {
                count: recovery.map(RecoveryCheck::query_count),
                why: recovery
                    .and_then(RecoveryCheck::first_undecided)
                    .map(str::to_owned),
                ..PropertyReport::always(name, about, exhausted && !is_undecided)
            };

            // A property that nothing could have violated is reported as not tested.
            let has_applied = recovery.is_none_or(|it| it.query_count() > 0);
            let is_tested = || has_applied && self.is_tested(name, end);
            if report.result == PropertyResult::Holds && !is_tested() {
                report.result = PropertyResult::NotTested;
            }
            if let Some(violation) = violation {
                self.add_counterexample(&mut report, violation);
            }
            reports.push(report);
        }

        // `goals` explains the comparable searches.
        let from = self.options.from.as_deref();
        let comparable = self.spec.comparable_searches(&self.options.bounds, from);
        reports.extend(self.goals(end, exhausted, &comparable));
        reports.extend(self.action_goals(end, exhausted, &comparable));
        reports
    }

    /// Marks a property as violated, and adds the path, the hints, and the script for `tribunal
    /// replay`.
    fn add_counterexample(&self, report: &mut PropertyReport, violation: &PathViolation) {
        let replayed = &violation.replayed;
        let path = self.describe_path(replayed);
        let first_after_prefix = path.len() + 1 - replayed.steps.len();

        let correct = self.replay_without_bug(replayed);
        let hint = find_hint(&self.model, replayed, first_after_prefix, correct.as_ref());
        let faults = name_faults(&self.model, self.spec, replayed, first_after_prefix);
        // Advice on ruling faults out is for a user's own mistake. A seeded bug is deliberate.
        let faults = faults.filter(|_| self.run.bug.is_none());
        report.hint = with_general_hints([hint, faults], self.spec, violation.broken.property);

        report.set_violation(violation.broken.why.clone(), path, violation.is_shortest);
        report.script = Some(self.script(replayed));
    }

    /// Reports the goals. Each states the lowest bounds that it `needs`, such as one election.
    ///
    /// The user's bounds may be too tight for a goal, and a miss then proves nothing. But the
    /// predefined searches are known to reach their goals. Such a search is *comparable* if this
    /// search can do all that it can: it has the same settings and prefix, and no more nodes and
    /// timeouts. `comparable` has the bounds of those searches.
    ///
    /// - If the bounds of this search do not meet a goal's needs, the goal is left out.
    /// - A missed goal is *not reached* if a comparable search meets its needs too. That makes the
    ///   verdict invalid. `may_lack_timeouts` and `may_lack_room` are the exceptions.
    /// - Any other missed goal is only *not tested*.
    fn goals(
        &self,
        end: &SearchEnd,
        exhausted: bool,
        comparable: &[Bounds],
    ) -> Vec<PropertyReport> {
        let mut reports = Vec::new();
        for (goal, count) in self.model.goals.iter().zip(&end.coverage.goals) {
            if !self.options.bounds.allows(goal.needs) {
                continue;
            }

            let mut report = PropertyReport {
                // This matters when the reports of several searches are merged. A goal without
                // needs then counts as reached if any one search has reached it.
                everywhere: !goal.needs.is_empty(),
                ..PropertyReport::goal(goal.name, goal.about, *count, exhausted)
            };
            let is_required = comparable.iter().any(|bounds| bounds.allows(goal.needs))
                && !self.may_lack_timeouts(goal.needs)
                && !self.may_lack_room();
            if report.result == PropertyResult::NotReached && !is_required {
                report.result = PropertyResult::NotTested;
            }
            reports.push(report);
        }
        reports
    }

    /// Returns whether this search may have too few timeouts for a goal.
    ///
    /// A protocol that predefines no searches gets *generic* ones. They run only on request
    /// (`is_on_request`), because a default check generates wider ones. They are not tailored to
    /// the protocol, so they are not known to reach its goals. The protocol may need several
    /// timeouts to elect a leader before it does anything. So a miss is excused if a generic search
    /// for this goal allows more timeouts than this search.
    fn may_lack_timeouts(&self, needs: &[(Limit, u8)]) -> bool {
        let timers = self.options.bounds.get(Limit::Timers);
        let mut generic = (self.spec.profiles)()
            .into_iter()
            .filter(|it| it.is_on_request);
        generic.any(|it| it.bounds.allows(needs) && it.bounds.get(Limit::Timers) > timers)
    }

    /// Returns whether the limit on the messages in flight may be too low for a goal. Generic
    /// searches know nothing of the protocol's broadcasts, which may not fit.
    fn may_lack_room(&self) -> bool {
        let has_generic = || (self.spec.profiles)().iter().any(|it| it.is_on_request);
        self.options.bounds.get(Limit::InFlight) > 0 && has_generic()
    }

    /// Returns whether anything happened that could have contradicted the property.
    fn is_tested(&self, name: &str, end: &SearchEnd) -> bool {
        let mut properties = self.model.properties.iter();
        let property = properties.find(|property| property.name == name);
        match property.map(|property| property.check) {
            Some(CheckKind::History(kind)) => {
                // Linearizability (`Order`) needs a result that could be wrong, such as a read's.
                // The other kind, Fail Means Never, says that a refused operation never takes
                // effect. That also needs a request that was refused, or had an unknown outcome.
                let [has_result, has_failure] = self.model.system.answer_flags();
                has_result && (has_failure || kind == HistoryCheck::Order)
            }
            // This search has skipped the recovery properties.
            Some(CheckKind::Recoverable(_)) if self.model.recoveries.is_empty() => false,
            // No Stuck State is built in, so the system does not list it. If the system exempts
            // some states from it, it was tested only if some state had work left.
            None if name == NO_STUCK_STATE && (self.spec.exemption)(name).is_some() => {
                end.coverage.has_owed_step
            }
            _ => {
                // Any other property lists the events that it needs, such as a crash. The bounds
                // must allow each, unless it has happened anyway, as it may in the prefix.
                let is_met = |(limit, amount): &(Limit, u8)| {
                    self.options.bounds.get(*limit) >= *amount || self.is_limit_used(end, *limit)
                };
                (self.spec.needs)(name).iter().all(is_met)
            }
        }
    }

    /// Returns whether an event of this kind happened, in the search or in its prefix.
    fn is_limit_used(&self, end: &SearchEnd, limit: Limit) -> bool {
        // `coverage.spent` has the limits that some step has used up a unit of. Writes and reads
        // are never there, because their limits only set the length of the clients' plan.
        if let Limit::Operations | Limit::Reads = limit {
            return (end.coverage.most_events.iter()).any(|events| events.get(limit) > 0);
        }
        let mut spent = self.prefix_actions().map(|it| it.step.spent_limit());
        end.coverage.spent.contains(&limit) || spent.any(|it| it == Some(limit))
    }

    fn prefix_actions(&self) -> impl Iterator<Item = &Action> {
        let steps = self.prefix.iter().flat_map(|prefix| &prefix.played.steps);
        steps.map(|(_, action)| action)
    }

    /// Returns the kinds of events that the system supports but that never happened.
    fn unused_limits(&self, end: &SearchEnd) -> Vec<Limit> {
        let can_happen = |limit: Limit| match limit {
            // This limits the size of the network, and is no event.
            Limit::InFlight => false,
            Limit::Elections | Limit::Timers => self.spec.ever_allows(limit),
            _ => self.spec.lacks(limit).is_none(),
        };
        let is_unused = |limit: &Limit| !self.is_limit_used(end, *limit) && can_happen(*limit);
        Limit::ALL.into_iter().filter(is_unused).collect()
    }

    /// Reports a goal for each kind of event, because a fault that never happened proves nothing.
    fn action_goals(
        &self,
        end: &SearchEnd,
        exhausted: bool,
        comparable: &[Bounds],
    ) -> Vec<PropertyReport> {
        let count = |kind: ActionKind| self.count_actions(end, kind);
        // Report a goal if the bounds allow its event, and either the event happened or a
        // comparable search allows it too.
        let goals = ACTION_GOALS
            .into_iter()
            .filter(|(kind, _, nodes_min, limits)| {
                let allows = |bounds: &Bounds| {
                    let mut needs = limits.iter().chain(&[Limit::Elections]);
                    *nodes_min <= bounds.nodes && needs.all(|limit| bounds.get(*limit) > 0)
                };
                allows(&self.options.bounds) && (count(*kind) > 0 || comparable.iter().any(allows))
            });
        let report = |(kind, name, _, _)| PropertyReport {
            action: Some(kind),
            ..PropertyReport::goal(name, ABOUT_ACTIONS, count(kind), exhausted)
        };
        goals.map(report).collect()
    }

    /// Returns the number of actions of this kind, in the search and in its prefix.
    fn count_actions(&self, end: &SearchEnd, kind: ActionKind) -> u64 {
        // If the network is a set, every delivery leaves a copy, so it was counted as a duplicate.
        let counts_duplicates_too = kind == ActionKind::Deliver && self.model.allows_set();
        let is_meant = |other: ActionKind| {
            other == kind || (counts_duplicates_too && other == ActionKind::Duplicate)
        };

        let actions = end.coverage.actions.iter();
        let meant = actions.filter(|(other, _)| is_meant(*other));
        let in_search: u64 = meant.map(|(_, count)| *count).sum();
        let in_prefix = self.prefix_actions().filter(|action| action.kind() == kind);
        in_search + in_prefix.count() as u64
    }

    /// Returns the checks of the recovery properties, with the results of their queries.
    fn recoveries(&self) -> impl Iterator<Item = &RecoveryCheck> {
        self.model.recoveries.iter().flatten().map(Arc::as_ref)
    }

    /// Returns the name and the description of each property that this search checks.
    fn judged_properties(&self) -> Vec<(&'static str, &'static str)> {
        let own = self.model.properties.iter().map(|it| (it.name, it.about));
        // With the reduction, dead messages are dropped and audited. Only without it can a search
        // deliver them, and check this property.
        let delivers_dead = self.model.checks_dead_messages && !self.options.reductions.dead;
        let dead = delivers_dead.then_some(ABOUT_DEAD_MESSAGES);
        let mut all: Vec<_> = own.chain(BUILT_IN).chain(dead).collect();
        all.retain(|(name, _)| self.model.checks_property(name));
        all
    }

    /// Returns the inputs with which real processes repeat a path, with the prefix in front.
    fn script(&self, path: &StatePath) -> Script {
        let mut script = self.model.script(path);
        if let Some(prefix) = &self.prefix {
            let before = prefix.model.script(&prefix.played);
            script.steps.splice(..0, before.steps);
        }
        script
    }

    pub(crate) fn prefix_steps(&self) -> Vec<PathStep> {
        let (first, is_prefix) = (1, true);
        let describe = |it: &PrefixRun| it.model.path_steps(&it.played, first, is_prefix);
        self.prefix.as_ref().map_or(Vec::new(), describe)
    }

    fn describe_path(&self, path: &StatePath) -> Vec<PathStep> {
        let mut steps = self.prefix_steps();
        let (first, is_prefix) = (steps.len() + 1, false);
        steps.extend(self.model.path_steps(path, first, is_prefix));
        steps
    }
}

/// Runs `work`, and sets the stop flag in `stats` if that takes longer than `time`.
fn with_timeout<T>(time: Duration, stats: &SearchStats, work: impl FnOnce() -> T) -> T {
    let (done, is_done) = mpsc::channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            if let Err(RecvTimeoutError::Timeout) = is_done.recv_timeout(time) {
                stats.set_stopped(true);
            }
        });
        let worked = work();
        // Closing the channel wakes the timer thread, which the scope waits for.
        drop(done);
        worked
    })
}

/// The description of the goals that each kind of event happens.
pub const ABOUT_ACTIONS: &str = "the search used what its bounds allow";

/// The goals of `action_goals`. Each has a kind of action, the goal's name, the least number of
/// nodes, and the limits that must be above 0. Every one also needs `Limit::Elections` above 0.
const ACTION_GOALS: [(ActionKind, &str, u8, &[Limit]); 6] = {
    use {ActionKind::*, Limit::*};
    [
        (Deliver, "a message is delivered", 2, &[]),
        (Expire, "a timer expires", 1, &[]),
        (Invoke, "a client asks", 1, &[Operations]),
        (Retry, "a client asks again", 1, &[Operations, Retries]),
        (Duplicate, "a message is delivered twice", 2, &[Duplicates]),
        (Crash, "a node crashes", 1, &[Crashes]),
    ]
};

pub(crate) fn check_nodes(nodes: u8) -> CheckResult<()> {
    if nodes == 0 || nodes > NODES_MAX {
        let why = format!("a model has 1 to {NODES_MAX} nodes, not {nodes}");
        return Err(CheckError::Bounds(why));
    }
    Ok(())
}

/// Looks up a seeded bug by name, and fails if the system does not have it.
pub(crate) fn known_bug(
    name: Option<&str>,
    system: &'static str,
    bugs: &[Bug],
) -> CheckResult<Option<&'static str>> {
    let Some(name) = name else {
        return Ok(None);
    };
    match bugs.iter().find(|bug| bug.name == name) {
        Some(bug) => Ok(Some(bug.name)),
        None => Err(CheckError::UnknownBug {
            name: name.to_owned(),
            system,
            known: join_names(&bugs.iter().map(|bug| bug.name).collect::<Vec<_>>()),
        }),
    }
}

/// Looks up a property by name, ignoring case, and fails if the system does not have it.
pub(crate) fn known_property(
    name: Option<&str>,
    system: &'static str,
    names: &[&'static str],
) -> CheckResult<Option<&'static str>> {
    let Some(name) = name else {
        return Ok(None);
    };
    match names.iter().find(|known| known.eq_ignore_ascii_case(name)) {
        Some(known) => Ok(Some(known)),
        None => Err(CheckError::UnknownProperty {
            name: name.to_owned(),
            system,
            known: join_names(names),
        }),
    }
}

pub(crate) fn replay_error() -> CheckError {
    CheckError::Search("the counterexample could not be repeated".into())
}

pub(crate) fn unknown_prefix(name: &str, system: &'static str, known: &[&str]) -> CheckError {
    CheckError::UnknownPrefix {
        name: name.to_owned(),
        system,
        known: join_names(known),
    }
}

/// Builds the model. If the options name a prefix, the model starts where the prefix ends.
fn build_model(
    spec: &SystemSpec,
    options: &CheckOptions,
    bug: Option<&'static str>,
    operations: Option<&[WorkloadOp]>,
    lessons: Lessons,
) -> CheckResult<(AnyModel, Option<PrefixRun>)> {
    let settings = Settings {
        bounds: options.bounds,
        granularity: options.granularity,
        reductions: options.reductions,
    };
    let system = spec.system(&options.bounds, bug, operations);
    let own = system.properties().into_iter().map(|it| it.name);
    let names: Vec<_> = own.chain(BUILT_IN.map(|(name, _)| name)).collect();
    let only = known_property(options.property.as_deref(), spec.name, &names)?;
    let mut model = AnyModel::new(system, spec, settings, options.salt).judging_only(only);
    // Check the system's declarations of dead messages, unless an earlier attempt has refuted them.
    model.checks_dead_messages = lessons.trusts_dead_messages;
    // Turn off the reductions that the properties could notice, given the parts of a state that
    // they read.
    let mut model = model.without_revealed(spec, lessons.read);

    let from = options.from.as_ref();
    let prefix = from.map(|it| run_prefix(&model, spec, it)).transpose()?;
    if let Some(prefix) = &prefix {
        model.start = prefix.played.end.clone();
    }
    Ok((model, prefix))
}

fn run_prefix(model: &AnyModel, spec: &SystemSpec, name: &str) -> CheckResult<PrefixRun> {
    let Some(prefix) = model.system.prefix(name) else {
        let known = (spec.prefixes)();
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        return Err(unknown_prefix(name, spec.name, &names));
    };
    let (model, played) = prefix::play_prefix(model, spec, &prefix)?;
    Ok(PrefixRun {
        name: prefix.name,
        played,
        model,
    })
}

fn join_names(names: &[&str]) -> String {
    if names.is_empty() {
        return "none".to_owned();
    }
    names.join(", ")
}
