//! Checks a system by exploring its model, and reports the result.
//!
//! The search is depth-first, which needs little memory but finds long paths. A violation's path is
//! therefore shortened, first by leaving out steps and then by a bounded breadth-first search.
//! Every path is replayed without any cache before it is reported.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use tribunal_machine::bugs::Bug;

pub use crate::error::CheckError;

use crate::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::check_run::{CheckRun, SHORTENING_TIME_MAX};
use crate::coverage::{ActionKind, SearchStats};
use crate::dyn_system::{CheckKind, HistoryCheck, SystemSpec};
use crate::engine::Engine;
use crate::judge::{ABOUT_DEAD_MESSAGES, BUILT_IN};
use crate::limits::Stop;
use crate::model::{AnyModel, Settings};
use crate::path::{ReplayPath, StatePath};
use crate::prefix;
use crate::recovery::RecoveryCheck;
use crate::report::{PathStep, PropertyReport, PropertyResult, Report, Verdict};
use crate::script::Script;
use crate::search::{Order, Progress, SearchSummary, search};
use crate::system::{ModelSystem, Violation};
use crate::{growth, hints, nondeterminism};

/// Options of a check.
#[derive(Clone, Debug)]
pub struct CheckOptions {
    /// The name of a seeded bug.
    pub bug: Option<String>,
    /// When persists complete.
    pub granularity: Granularity,
    /// The bounds of the model.
    pub bounds: Bounds,
    /// The name of the prefix to start from.
    pub from: Option<String>,
    /// The name of the only property to judge; `None` means all.
    pub property: Option<String>,
    /// The time limit.
    pub timeout: Option<Duration>,
    /// The memory limit for the process, in bytes.
    pub memory: Option<u64>,
    /// The number of threads.
    pub threads: usize,
    /// The reductions to use.
    pub reductions: Reductions,
    /// The engine that explores the model.
    pub engine: Engine,
    /// The file in which [`Engine::CompactSearch`] saves the search every few minutes and when a limit
    /// ends it. An existing file is resumed.
    pub checkpoint: Option<PathBuf>,
    /// The folder for fingerprints that [`Engine::CompactSearch`] moves out of memory, once the process
    /// uses `memory` bytes or half of the machine's memory.
    pub spill: Option<PathBuf>,
    /// The order in which states are expanded.
    pub order: Order,
    /// A salt for fingerprints. Two states whose fingerprints collide, so that one is never
    /// visited, do not collide with another salt.
    pub salt: u64,
    /// Whether to intern the components of states and remember steps. The plain form gives the same
    /// result more slowly, and serves as a reference.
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
    progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<Report, CheckError> {
    ClusterCheck::new(&SystemSpec::of::<S>(), options)?.check(progress)
}

pub(crate) struct ClusterCheck<'a> {
    outline: &'a SystemSpec,
    options: &'a CheckOptions,
    run: CheckRun<'a>,
    pub(crate) model: AnyModel,
    prefix: Option<PrefixRun>,
}

struct PrefixRun {
    name: &'static str,
    walk: StatePath,
    model: AnyModel,
}

struct PathViolation {
    broken: Violation,
    walk: StatePath,
    is_shortest: bool,
}

impl<'a> ClusterCheck<'a> {
    pub(crate) fn new(
        outline: &'a SystemSpec,
        options: &'a CheckOptions,
    ) -> Result<Self, CheckError> {
        let bounds = options.bounds;
        check_nodes(bounds.nodes)?;
        if let (1.., Some(why)) = (bounds.get(Limit::Damages), outline.lacks(Limit::Damages)) {
            return Err(CheckError::Bounds(format!("{why}; leave out --damages")));
        }
        if let Some(why) = (outline.refuses)(&bounds) {
            return Err(CheckError::Bounds(why));
        }
        let (settings, bugs) = ((outline.settings)(), (outline.bugs)());
        let run = CheckRun::begin(options, outline.name, settings, bugs)?;
        let (mut model, prefix) = build_model(outline, options, run.bug)?;
        if options.interned {
            model = model.interning(options.threads.max(1));
        }
        model = model.with_recoveries(outline, run.bug);
        Ok(ClusterCheck {
            outline,
            options,
            run,
            model,
            prefix,
        })
    }

    pub(crate) fn check(
        self,
        progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> Result<Report, CheckError> {
        let (system, plan) = (self.outline.name, self.run.search_config()?);
        let mut until_flaw = |now| match nondeterminism::flaw_of(system) {
            Some(_) => ControlFlow::Break(()),
            None => progress(now),
        };
        let explore = || search(self.model.fresh_copy(), plan, &mut until_flaw);
        let (result, path) = nondeterminism::fail_on_flaw(system, explore)??;
        if result.stop == Some(Stop::Depth)
            && let Some(what) = growth::find_growth(&self.model.uncached())
        {
            return Err(CheckError::Endless { system, what });
        }
        let violations = match path {
            Some(path) => self.violations(path, progress)?,
            None => Vec::new(),
        };
        Ok(self.report(&result, &violations))
    }

    /// The violation at the end of a path, with the path shortened. If another property breaks
    /// nearer to the start, that violation comes first.
    fn violations(
        &self,
        path: ReplayPath,
        progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> Result<Vec<PathViolation>, CheckError> {
        let (_, broken) = self.verify_path(&path)?;
        let shortening = self.model.fresh_copy();
        let short = with_timeout(SHORTENING_TIME_MAX, &shortening.tally, || {
            shortening.shorten(path, broken.property)
        });
        let (walk, broken) = self.verify_path(&short)?;
        let mut violations = vec![PathViolation {
            broken,
            is_shortest: walk.steps.is_empty(),
            walk,
        }];
        if short.is_empty() {
            return Ok(violations);
        }
        // Allow paths as long as the known one: if several properties can break in that many steps,
        // the report then always names the same one, whichever the first search found.
        let plan = self.run.shortening_config(short.len());
        if let (_, Some(path)) = search(self.model.fresh_copy(), plan, progress)? {
            let (walk, broken) = self.verify_path(&path)?;
            let same = broken.property == violations[0].broken.property;
            let nearest = PathViolation {
                broken,
                walk,
                is_shortest: true,
            };
            if same {
                violations[0] = nearest;
            } else {
                violations.insert(0, nearest);
            }
        }
        Ok(violations)
    }

    fn verify_path(&self, path: &ReplayPath) -> Result<(StatePath, Violation), CheckError> {
        self.model.verify_path(path).ok_or_else(replay_error)
    }

    /// Replays the walk of a seeded bug on the correct version, as far as that can follow.
    fn replay_without_bug(&self, walk: &StatePath) -> Option<(AnyModel, StatePath)> {
        self.run.bug?;
        let (model, _) = build_model(self.outline, self.options, None).ok()?;
        let walk = model.replay(&walk.replay_path(), false);
        Some((model, walk))
    }

    fn report(&self, result: &SearchSummary, violations: &[PathViolation]) -> Report {
        let mut report = self.run.report(result, self.properties(result, violations));
        report.from = self.prefix.as_ref().map(|prefix| prefix.name);
        report.states_on_ways = self.recoveries().map(RecoveryCheck::state_count).sum();
        report.never = self.unused_limits(result);
        if let Some(memory) = &self.model.cache {
            report.messages = memory.handled_kinds().into_values().collect();
        }
        let undecided = self.recoveries().find(|recovery| recovery.open_count() > 0);
        if let (Verdict::Valid, Some(recovery)) = (&report.verdict, undecided) {
            let (name, open) = (recovery.property(), recovery.open_count());
            let why = format!("{name} could not be decided in {open} states");
            report.verdict = Verdict::Unknown(why);
        }
        report
    }

    fn properties(
        &self,
        result: &SearchSummary,
        violations: &[PathViolation],
    ) -> Vec<PropertyReport> {
        let exhausted = result.stop.is_none() && violations.is_empty();
        let mut reports = Vec::new();
        for (name, about) in self.judged_properties() {
            let violation = violations
                .iter()
                .find(|violation| violation.broken.property == name);
            let recovery = self
                .recoveries()
                .find(|recovery| recovery.property() == name);
            let is_open = recovery.is_some_and(|recovery| recovery.open_count() > 0);
            let mut report = PropertyReport {
                count: recovery.map(RecoveryCheck::query_count),
                ..PropertyReport::always(name, about, exhausted && !is_open)
            };
            let is_asked = recovery.is_none_or(|recovery| recovery.query_count() > 0);
            if report.result == PropertyResult::Holds && !(is_asked && self.is_tested(name, result))
            {
                report.result = PropertyResult::NotTested;
            }
            if let Some(violation) = violation {
                let path = self.describe_path(&violation.walk);
                let first = path.len() + 1 - violation.walk.steps.len();
                let correct = self.replay_without_bug(&violation.walk);
                let correct = correct.as_ref().map(|(model, walk)| (model, walk));
                report.hint = hints::find_hint(&self.model, &violation.walk, first, correct);
                report.set_violation(violation.broken.why.clone(), path, violation.is_shortest);
                report.script = Some(self.script(&violation.walk));
            }
            reports.push(report);
        }
        let from = self.options.from.as_deref();
        let owes = self.outline.requires_goals(&self.options.bounds, from);
        for (goal, count) in self.model.goals.iter().zip(&result.coverage.goals) {
            // A goal that needs several nodes is not required of one.
            if !self.options.bounds.allows(goal.needs) || *count == 0 && !owes {
                continue;
            }
            reports.push(PropertyReport {
                everywhere: !goal.needs.is_empty(),
                ..PropertyReport::goal(goal.name, goal.about, *count, exhausted)
            });
        }
        reports.extend(self.action_goals(result, exhausted));
        reports
    }

    /// Whether anything happened that could have contradicted the property.
    fn is_tested(&self, name: &str, result: &SearchSummary) -> bool {
        let mut properties = self.model.properties.iter();
        let check = properties.find(|property| property.name == name);
        match check.map(|property| property.check) {
            Some(CheckKind::History(check)) => {
                let [told, refused] = self.model.system.answer_flags();
                told && (refused || check == HistoryCheck::Order)
            }
            _ => {
                let has = |(limit, amount): &(Limit, u8)| {
                    self.options.bounds.get(*limit) >= *amount || self.is_limit_used(result, *limit)
                };
                (self.outline.needs)(name).iter().all(has)
            }
        }
    }

    /// Whether the limit was used, in the search or in its prefix.
    fn is_limit_used(&self, result: &SearchSummary, limit: Limit) -> bool {
        let mut prefix = self.prefix.iter().flat_map(|prefix| &prefix.walk.steps);
        match limit {
            Limit::Operations | Limit::Reads => self.options.bounds.get(limit) > 0,
            _ => {
                result.coverage.spent.contains(&limit)
                    || prefix.any(|(_, action)| action.step.spent_limit() == Some(limit))
            }
        }
    }

    fn unused_limits(&self, result: &SearchSummary) -> Vec<Limit> {
        let limits = Limit::ALL.into_iter();
        let can_happen = |limit: Limit| match limit {
            Limit::InFlight => false,
            Limit::Elections | Limit::Timers => self.outline.ever_allows(limit),
            _ => self.outline.lacks(limit).is_none(),
        };
        limits
            .filter(|limit| !self.is_limit_used(result, *limit) && can_happen(*limit))
            .collect()
    }

    /// Goals that every kind of event happened: a fault that never struck proves nothing.
    fn action_goals(&self, result: &SearchSummary, exhausted: bool) -> Vec<PropertyReport> {
        let count = |kind: ActionKind| {
            let actions = result.coverage.actions.iter();
            let searched = actions.filter(|(other, _)| *other == kind);
            let searched: u64 = searched.map(|(_, count)| *count).sum();
            let prefix = self.prefix.iter().flat_map(|prefix| &prefix.walk.steps);
            let before = prefix.filter(|(_, action)| action.kind() == kind);
            searched + before.count() as u64
        };
        let bounds = self.options.bounds;
        let goals = ACTION_GOALS.into_iter().filter(|(_, _, nodes, limits)| {
            let mut needs = limits.iter().chain(&[Limit::Elections]);
            *nodes <= bounds.nodes && needs.all(|limit| bounds.get(*limit) > 0)
        });
        let about = "the search used what its bounds allow";
        let report = |(kind, name, _, _)| PropertyReport::goal(name, about, count(kind), exhausted);
        goals.map(report).collect()
    }

    fn recoveries(&self) -> impl Iterator<Item = &RecoveryCheck> {
        self.model
            .recoveries
            .iter()
            .flatten()
            .map(|recovery| &**recovery)
    }

    fn judged_properties(&self) -> Vec<(&'static str, &'static str)> {
        let own = self.model.properties.iter().map(|it| (it.name, it.about));
        let dead = (!self.options.reductions.dead).then_some(ABOUT_DEAD_MESSAGES);
        let mut all: Vec<_> = own.chain(BUILT_IN).chain(dead).collect();
        all.retain(|(name, _)| self.model.may_break(name));
        all
    }

    fn script(&self, walk: &StatePath) -> Script {
        let mut script = self.model.script(walk);
        if let Some(prefix) = &self.prefix {
            let before = prefix.model.script(&prefix.walk);
            script.steps.splice(..0, before.steps);
        }
        script
    }

    fn describe_path(&self, walk: &StatePath) -> Vec<PathStep> {
        let mut steps = Vec::new();
        if let Some(prefix) = &self.prefix {
            steps = prefix.model.describe_path(&prefix.walk, 1, true);
        }
        let first = steps.len() + 1;
        steps.extend(self.model.describe_path(walk, first, false));
        steps
    }
}

/// Does some work and stops the search when the time is up.
fn with_timeout<T>(time: Duration, tally: &SearchStats, work: impl FnOnce() -> T) -> T {
    let (done, is_done) = mpsc::channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            if let Err(RecvTimeoutError::Timeout) = is_done.recv_timeout(time) {
                tally.set_stopped(true);
            }
        });
        let worked = work();
        drop(done);
        worked
    })
}

/// A kind of action, its goal, and the nodes and the limits that it needs besides an election.
const ACTION_GOALS: [(ActionKind, &str, u8, &[Limit]); 6] = [
    (ActionKind::Deliver, "a message is delivered", 2, &[]),
    (ActionKind::Expire, "a timer expires", 1, &[]),
    (ActionKind::Invoke, "a client asks", 1, &[Limit::Operations]),
    (
        ActionKind::Retry,
        "a client asks again",
        1,
        &[Limit::Operations, Limit::Retries],
    ),
    (
        ActionKind::Duplicate,
        "a message is delivered twice",
        2,
        &[Limit::Duplicates],
    ),
    (ActionKind::Crash, "a node crashes", 1, &[Limit::Crashes]),
];

pub(crate) fn check_nodes(nodes: u8) -> Result<(), CheckError> {
    if nodes == 0 || nodes > NODES_MAX {
        let why = format!("a model has 1 to {NODES_MAX} nodes, not {nodes}");
        return Err(CheckError::Bounds(why));
    }
    Ok(())
}

pub(crate) fn known_bug(
    name: Option<&str>,
    system: &'static str,
    bugs: &[Bug],
) -> Result<Option<&'static str>, CheckError> {
    let Some(name) = name else {
        return Ok(None);
    };
    let names: Vec<&str> = bugs.iter().map(|bug| bug.name).collect();
    match bugs.iter().find(|bug| bug.name == name) {
        Some(bug) => Ok(Some(bug.name)),
        None => Err(CheckError::UnknownBug {
            name: name.to_owned(),
            system,
            known: join_names(&names),
        }),
    }
}

pub(crate) fn known_property(
    name: Option<&str>,
    system: &'static str,
    names: &[&'static str],
) -> Result<Option<&'static str>, CheckError> {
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
    CheckError::Search("the path to a violation could not be repeated".into())
}

pub(crate) fn unknown_prefix(name: &str, system: &'static str, known: &[&str]) -> CheckError {
    CheckError::UnknownPrefix {
        name: name.to_owned(),
        system,
        known: join_names(known),
    }
}

fn build_model(
    outline: &SystemSpec,
    options: &CheckOptions,
    bug: Option<&'static str>,
) -> Result<(AnyModel, Option<PrefixRun>), CheckError> {
    let settings = Settings {
        bounds: options.bounds,
        granularity: options.granularity,
        reductions: options.reductions,
    };
    let system = (outline.build)(&options.bounds, bug);
    let own = system.properties().into_iter().map(|it| it.name);
    let names: Vec<_> = own.chain(BUILT_IN.map(|(name, _)| name)).collect();
    let only = known_property(options.property.as_deref(), outline.name, &names)?;
    let mut model = AnyModel::new(system, outline, settings, options.salt).judging_only(only);
    let prefix = match &options.from {
        Some(name) => Some(run_prefix(&model, outline, name)?),
        None => None,
    };
    if let Some(prefix) = &prefix {
        model.start = prefix.walk.end.clone();
    }
    Ok((model, prefix))
}

fn run_prefix(model: &AnyModel, outline: &SystemSpec, name: &str) -> Result<PrefixRun, CheckError> {
    let Some(prefix) = model.system.prefix(name) else {
        let known = (outline.prefixes)();
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        return Err(unknown_prefix(name, outline.name, &names));
    };
    let (model, walk) = prefix::play_prefix(model, outline, &prefix)?;
    Ok(PrefixRun {
        name: prefix.name,
        walk,
        model,
    })
}

fn join_names(names: &[&str]) -> String {
    if names.is_empty() {
        return "none".to_owned();
    }
    names.join(", ")
}
