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
//! With `--bug`, one more step may follow. `tribunal list bugs` says which property a seeded bug
//! violates, its *listed property*. A search stops at its first violation, which is often of
//! another property. The searches then briefly look for a violation of the listed property too.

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
use tribunal_terminal::output::joined;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::with_commas;

use super::eta::EtaCache;
use super::frontier::CompleteSearch;
use super::model_choice::profile_options;
use super::{check_error, time_and_left, time_left};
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

/// The time limit for finding a violation of a seeded bug's listed property.
const LISTED_PROPERTY_TIME_MAX: Duration = Duration::from_secs(15);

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
    /// The events that really happened on each of the search's longest paths, in the form of
    /// bounds. The frontier claims only these, since the search's own bounds may allow more than
    /// can happen.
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
    has_overgrown: bool,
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
        has_overgrown: false,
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
            system,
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

            // With `--property`, the user wants only that property.
            let listed = listed_property(system, &report)
                .filter(|_| has_violation(&report) && options.property.is_none());
            if let Some(property) = listed {
                self.announce_violation(index, &report, property);
            }
            self.reports.push((profile.name, report));

            if let Some(property) = listed {
                self.search_listed_property(index, property, timeout);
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

    /// Prints a violation at once, because the search for the bug's listed property may take a
    /// while.
    fn announce_violation(&mut self, index: usize, report: &Report, listed: &str) {
        let first = report.violated().next();
        let named = first.map(|it| (it.name, it.why.as_deref().unwrap_or_default()));
        let command = self.plan.commands[index].clone();
        self.plan.findings.keep_violation(named, command);

        self.line.finish();
        let violated = joined(report.violated().map(|property| property.name), ", ");
        eprintln!("found a violation of {violated}; looking for one of {listed} too");
    }

    /// Looks for a violation of one property, in the searches from `first` on.
    fn search_listed_property(&mut self, first: usize, property: &str, timeout: Option<Duration>) {
        let began = Instant::now();
        let limit = timeout.map_or(LISTED_PROPERTY_TIME_MAX, |time| {
            time.min(LISTED_PROPERTY_TIME_MAX)
        });

        for (index, profile) in self.plan.profiles.iter().enumerate().skip(first) {
            let Some(time) = limit.checked_sub(began.elapsed()) else {
                return;
            };
            let options = CheckOptions {
                checkpoint: None,
                property: Some(property.to_owned()),
                timeout: Some(time),
                ..profile_options(profile, self.plan.options)
            };
            if let Ok(report) = self.search(index, &options)
                && has_violation(&report)
            {
                self.reports.push((profile.name, report));
                return;
            }
        }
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
        self.has_overgrown |= !self.reports.iter().any(is_unknown);
        self.growth_max = GROWTH_MAX_AFTER_ABANDONING;
    }

    fn time_left(&self) -> Option<Duration> {
        let limit = self.plan.options.timeout?;
        Some(time_left(limit, self.plan.began))
    }

    fn show_progress(&mut self, index: usize, progress: &Progress) {
        let limit = self.time_left().unwrap_or(Duration::MAX);
        let plan = &self.plan;
        self.line.show(|| {
            let states = progress.states_unique;
            let seconds = self.time.as_secs_f64() + states as f64 / progress.rate.max(1.0);
            let left = self.eta.time_left(plan.commands, index, states, seconds);
            let left = left.map(|left| left.min(limit));

            let mut text = match plan.profiles.len() {
                1 => String::new(),
                all => format!(
                    "search {} of {all} ({}), ",
                    index + 1,
                    plan.profiles[index].name
                ),
            };
            text += &progress_text(progress, self.states + states, plan.began.elapsed(), left);
            if plan.may_give_up && plan.system.simulates() && plan.states_max.is_none() {
                text += "; simulations follow";
            }
            text
        });
    }

    /// Counts a generic search in which nothing happened as valid, unless all were like that.
    ///
    /// A system that predefines no searches gets *generic* ones, which are not tailored to it. Some
    /// of them allow no timeouts, and a protocol may do nothing before its first timeout. Such an
    /// empty search would otherwise make the verdict unknown.
    fn excuse_empty_generic_searches(&mut self) {
        let is_empty = |report: &Report| report.states_unique < 2 && !report.is_cut_short;
        // Generic searches have the mark `is_on_request`.
        let are_generic = self.plan.profiles.iter().all(|it| it.is_on_request);
        if !are_generic || self.reports.iter().all(|(_, report)| is_empty(report)) {
            return;
        }
        for (_, report) in &mut self.reports {
            if is_empty(report) && matches!(report.verdict, Verdict::Unknown(_)) {
                report.verdict = Verdict::Valid;
            }
        }
    }

    /// Merges the reports. `unfit_prefix` is reported only if the verdict is not invalid anyway.
    fn finish(mut self, unfit_prefix: Option<UnfitPrefix>) -> anyhow::Result<SearchResults> {
        self.line.finish();
        if let Some((_, why)) = &unfit_prefix
            && self.reports.is_empty()
        {
            refuse!("no search of {} can begin: {why}", self.plan.system.name());
        }

        self.excuse_empty_generic_searches();
        let mut report = Report::of_all(self.reports);
        let mut searches = report.profiles.iter();
        let refuting = searches.rfind(|search| search.verdict == Verdict::Invalid);
        let refuting = refuting.map_or("", |search| search.name);
        if let Some((prefix, why)) = unfit_prefix
            && report.verdict != Verdict::Invalid
        {
            // Report the prefix as a goal that was missed, which makes the verdict invalid.
            report.miss(prefix, why);
        }

        Ok(SearchResults {
            report,
            refuting,
            has_overgrown: self.has_overgrown,
            omissions: self.omissions,
            complete: self.complete,
        })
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

/// Returns the listed property of the seeded bug, if the search checks it but has not refuted it. A
/// search ends at the first violated property, which usually comes long before the listed one.
fn listed_property(system: &dyn System, report: &Report) -> Option<&'static str> {
    let mut bugs = system.bugs().iter();
    let listed = bugs.find(|bug| Some(bug.name) == report.bug)?.property;
    let is_known = report.violated().any(|violated| violated.name == listed);
    let mut judged = report.properties.iter();
    (!is_known && judged.any(|property| property.name == listed)).then_some(listed)
}

fn progress_text(
    progress: &Progress,
    states: u64,
    time: Duration,
    left: Option<Duration>,
) -> String {
    let mib = progress.memory.map(|bytes| bytes >> 20);
    let memory = mib.map(|mib| format!(", {mib} MiB"));
    // `is_unkept` says that the last attempt to save a checkpoint failed.
    let save_warning = match progress.is_unkept {
        true => "; cannot be saved: is the disk full?",
        false => "",
    };
    // A narrow terminal cuts off the end, so the most important part comes first.
    match progress.phase {
        Phase::Shortening => {
            "found a violation, looking for the shortest counterexample".to_owned()
        }
        Phase::Exploring => format!(
            "{} states{}{}{save_warning}",
            with_commas(states),
            time_and_left(time, left),
            memory.unwrap_or_default()
        ),
    }
}
