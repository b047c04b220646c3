//! Runs the searches that a system predefines, one after the other, and merges their reports. Each
//! such search is a `Profile`.
//!
//! This is the second stage of `tribunal check`. A few random simulations may come before it, and
//! more searches and simulations after it. The searches end:
//!
//! - at a violation, or at a missed goal that every search must reach;
//! - at Ctrl-C;
//! - after a few seconds, if an earlier simulation has already found a violation.
//!
//! Two limits on states can cut a single search short, which makes its verdict unknown:
//!
//! | limit | applies to | purpose |
//! |---|---|---|
//! | `growth_limit` | each search | *abandons* a search that has grown far beyond its usual size |
//! | `shared_states_left` | all searches together | ends them soon after a simulation's violation |
//!
//! With `--bug`, the module `listed_property` may add a short search after a violation. `merging`
//! joins the reports, and `progress` writes the progress line.

mod listed_property;
mod merging;
mod progress;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tribunal_catalog::registered;
use tribunal_search::bounds::Profile;
use tribunal_search::check::{Omissions, SearchExtras, SearchJournal, SearchOutcome};
use tribunal_search::registry::System;
use tribunal_search::report::{PropertyReport, PropertyResult, Verdict};
use tribunal_search::search::{Phase, Progress};
use tribunal_search::{Bounds, CheckError, CheckOptions, Report};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::progress::ProgressLine;

use super::eta::EtaCache;
use super::frontier::CompleteSearch;
use super::model_choice::profile_options;
use super::{check_error, time_left};
use crate::commands::watchdog::Findings;

/// With `SearchPlan::may_give_up`, a search is abandoned at this multiple of its usual number of
/// states. Otherwise a bug that makes the states infinite would keep the check from ever reaching
/// its later stages, which may find that bug.
const GROWTH_MAX: u64 = 10;

/// The multiple that applies once a search has been abandoned. The others will grow too, and the
/// check can no longer be valid.
const GROWTH_MAX_AFTER_ABANDONING: u64 = 2;

/// No search is abandoned below this number of states, which take a few seconds.
const STATES_ALLOWED_MIN: u64 = 500_000;

/// The predefined searches of a check, and their limits.
pub struct SearchPlan<'a> {
    pub system: &'a dyn System,
    pub profiles: &'a [Profile],
    /// For each profile, the command that runs only that search.
    pub commands: &'a [String],
    pub options: &'a CheckOptions,
    /// The folder for checkpoints, from which `--resume` continues an unfinished search.
    pub folder: Option<&'a Path>,
    /// True if a search that grows far beyond its usual size is abandoned.
    pub may_give_up: bool,
    /// The limit on the states of all searches together. It is set if the first simulations found
    /// a violation or were interrupted, so that the check can no longer be valid.
    pub states_max: Option<u64>,
    /// With `--shard`, the outcomes of finished searches, so that a restart need not repeat them.
    pub journal: Option<&'a SearchJournal>,
    /// The violations so far, for the *watchdog*. That thread prints them if it has to end the
    /// check, as when a protocol's handler never returns.
    pub findings: &'a Findings,
    pub began: Instant,
}

/// The results of the predefined searches.
pub struct SearchResults {
    /// The merged report of all searches.
    pub report: Report,
    /// The name of the search that refuted the system; empty if none did.
    pub refuting: &'static str,
    /// True if the first unknown verdict was that of an abandoned search. The caller then goes on
    /// with the later stages, which it would not do if time or memory had run out.
    pub has_overgrown: bool,
    /// The things that the searches left out, apart from the states beyond their bounds.
    pub omissions: Omissions,
    pub complete: Vec<CompleteProfile>,
}

/// A predefined search that has visited all its states.
pub struct CompleteProfile {
    pub search: CompleteSearch,
    /// The events that really happened together, which may be fewer than the bounds allow. An entry
    /// with two crashes and one write means that some path had all three.
    pub reached: Vec<Bounds>,
    /// True if the search checked all properties, and not just one.
    pub judges_all: bool,
}

/// The state of a check between its searches.
struct Searches<'a> {
    plan: SearchPlan<'a>,
    interrupt: Interrupt,
    line: ProgressLine,
    /// The usual sizes and times of the searches, for their limits and for the progress line.
    eta: EtaCache,
    /// The reports so far, each with the name of its search.
    reports: Vec<(&'static str, Report)>,
    /// The number of states of the searches so far. `time` is their total time.
    states: u64,
    time: Duration,
    /// The multiple of its usual size at which the next search is abandoned.
    growth_max: u64,
    /// Becomes `SearchResults::has_overgrown`.
    was_first_unknown_abandoned: bool,
    omissions: Omissions,
    complete: Vec<CompleteProfile>,
}

pub fn run(plan: SearchPlan<'_>) -> anyhow::Result<SearchResults> {
    let on_interrupt = "the search stops, and reports the states that it visited";
    let (interrupt, _runtime) = Interrupt::listen_blocking(on_interrupt)?;
    let line = ProgressLine::new();
    let mut searches = Searches {
        plan,
        interrupt,
        eta: EtaCache::read(line.is_terminal()),
        line,
        reports: Vec::new(),
        states: 0,
        time: Duration::ZERO,
        growth_max: GROWTH_MAX,
        was_first_unknown_abandoned: false,
        omissions: Omissions::default(),
        complete: Vec::new(),
    };

    let unfit_prefix = searches.run_until_refuted()?;
    searches.finish(unfit_prefix)
}

/// The name of a prefix whose fixed steps are not possible in this system, and the error message.
type UnfitPrefix = (&'static str, String);

impl Searches<'_> {
    /// Runs the searches in order. Returns the first prefix that kept a search from beginning.
    fn run_until_refuted(&mut self) -> anyhow::Result<Option<UnfitPrefix>> {
        let SearchPlan {
            profiles,
            options,
            folder,
            ..
        } = self.plan;
        let mut unfit_prefix = None;

        for (index, profile) in profiles.iter().enumerate() {
            let timeout = self.time_left();
            let search_options = CheckOptions {
                checkpoint: folder.map(|folder| checkpoint_path(folder, profile)),
                timeout,
                ..profile_options(profile, options)
            };
            let report = match self.search(index, &search_options) {
                // Go on, because a later search may find a violation, which is the better finding.
                // Otherwise `finish` reports this prefix.
                Err(error @ CheckError::PrefixDoesNotFit { prefix, .. }) if profiles.len() > 1 => {
                    unfit_prefix.get_or_insert((prefix, error.to_string()));
                    continue;
                }
                report => report.map_err(check_error)?,
            };

            // If Ctrl-C came too late to cut this search short, go on. It will cut the next one.
            let is_interrupted = report.is_cut_short && self.interrupt.is_set();
            let is_last =
                is_interrupted || self.is_refuted(&report) || self.shared_states_left() == 0;

            match self.listed_property_to_seek(&report) {
                Some(property) => self.seek_listed_property(index, report, property, timeout),
                None => self.reports.push((profile.name, report)),
            }
            if is_last {
                break;
            }
        }
        Ok(unfit_prefix)
    }

    /// Returns whether this report ends the check. With a seeded bug, a missed goal does not,
    /// because a later search may show what the bug breaks.
    fn is_refuted(&self, report: &Report) -> bool {
        // `everywhere` marks a goal that every search with sufficient bounds must reach. Other
        // goals need only one search, which may still come.
        let is_missed =
            |goal: &PropertyReport| goal.result == PropertyResult::NotReached && goal.everywhere;
        let is_correct_version = self.plan.options.bug.is_none();
        let misses_goal = is_correct_version && report.properties.iter().any(is_missed);
        has_violation(report) || misses_goal
    }

    /// Runs the search with this index, and shows its progress.
    fn search(&mut self, index: usize, options: &CheckOptions) -> Result<Report, CheckError> {
        let (growth_limit, shared_states_left) =
            (self.growth_limit(index), self.shared_states_left());
        let system = self.plan.system;
        let mut extras = SearchExtras::default();
        extras.skips_liveness = self.plan.profiles[index].skips_liveness;
        let journal = self.plan.journal;
        let outcome = search_once(journal, system, options, extras, &mut |progress| {
            // A violation was found, and the search for a shorter path to it may take long. Record
            // it first, so that the watchdog can report it if it has to end the check.
            if progress.phase == Phase::Shortening {
                let command = self.plan.commands[index].clone();
                // The violated property is not known here.
                self.plan.findings.keep_violation(None, command);
            }
            self.show_progress(index, &progress);
            let is_over_limit = progress.states_unique > growth_limit.min(shared_states_left);
            if is_over_limit && progress.phase == Phase::Exploring {
                return ControlFlow::Break(());
            }
            self.interrupt.flow()
        })?;

        let mut report = outcome.report;
        self.omissions.add(outcome.omissions);
        self.states += report.states_unique;
        self.time += report.time;
        if has_violation(&report) {
            return Ok(report);
        }
        if !report.is_cut_short {
            let command = self.plan.commands[index].clone();
            self.eta.record(command, report.states_unique, report.time);
            self.complete.push(CompleteProfile {
                search: CompleteSearch::of(options.bounds, &report),
                reached: outcome.reached,
                judges_all: self.plan.profiles[index].property.is_none(),
            });
        } else if report.states_unique > growth_limit {
            self.mark_abandoned(index, &mut report);
        } else if report.states_unique > shared_states_left {
            report.verdict =
                Verdict::Unknown("ended early, after the first simulations".to_owned());
        }
        Ok(report)
    }

    fn shared_states_left(&self) -> u64 {
        let all = self.plan.states_max.unwrap_or(u64::MAX);
        all.saturating_sub(self.states)
    }

    /// Returns the number of states at which this search is abandoned. Only a search of known size
    /// has a limit.
    fn growth_limit(&self, index: usize) -> u64 {
        let (system, profile) = (self.plan.system.name(), self.plan.profiles[index].name);
        // The usual sizes of the built-in systems' searches ship with the program.
        match self.eta.shipped_states(system, profile) {
            Some(usual) if self.plan.may_give_up => STATES_ALLOWED_MIN.max(usual * self.growth_max),
            _ => u64::MAX,
        }
    }

    /// Gives an abandoned search its verdict, and lowers the limit for the later ones.
    fn mark_abandoned(&mut self, index: usize, report: &mut Report) {
        let command = &self.plan.commands[index];
        report.verdict = Verdict::Unknown(format!(
            "it grew far beyond its usual size; `{command}` runs it without a limit"
        ));

        let is_unknown =
            |(_, earlier): &(_, Report)| matches!(earlier.verdict, Verdict::Unknown(_));
        let is_first_unknown = !self.reports.iter().any(is_unknown);
        self.was_first_unknown_abandoned |= is_first_unknown;
        self.growth_max = GROWTH_MAX_AFTER_ABANDONING;
    }

    fn time_left(&self) -> Option<Duration> {
        let limit = self.plan.options.timeout?;
        Some(time_left(limit, self.plan.began))
    }
}

/// Runs a search, unless the journal has its outcome.
pub fn search_once(
    journal: Option<&SearchJournal>,
    system: &dyn System,
    options: &CheckOptions,
    mut extras: SearchExtras,
    progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<SearchOutcome, CheckError> {
    let is_users_protocol = registered::is_own(system.name());
    if !is_users_protocol {
        // SAFETY: states share their nodes and messages, and this frees all of those when the
        // search ends. So no copy of a state may outlive the search. No built-in system keeps one.
        unsafe { extras.free_states() };
    }

    match journal {
        Some(journal) => journal.search(system, options, &extras, progress),
        None => system.search(options, &extras, progress),
    }
}

pub fn has_violation(report: &Report) -> bool {
    report.violated().next().is_some()
}

pub fn checkpoint_path(folder: &Path, profile: &Profile) -> PathBuf {
    let name = match profile.name {
        "" => "search",
        name => name,
    };
    folder.join(format!("{name}.checkpoint"))
}
