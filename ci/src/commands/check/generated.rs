//! Runs the generated searches of `tribunal check`. They come after the searches that the system
//! *predefines* (its `profiles`), or replace these if it has none.
//!
//! Nobody knows which bounds an unknown bug needs. So a [`Generator`] begins with tiny searches,
//! and widens each *complete* one, which visited all its states, by one *feature*: a write, a
//! timeout, a fault or a setting. This module repeats three steps:
//!
//! 1. Ask the generator for a batch of searches.
//! 2. Run them in parallel, each on one core (`Batch`).
//! 3. Add each outcome to the results, and tell the generator (`record_search`).
//!
//! `run_batches` is that loop, and ends at a violation or at a limit such as Ctrl-C. A check enters
//! it in two ways. `run_usual` goes on until a *budget* of states is spent. With `--for`,
//! `run_until` later continues without a budget, until that time is up.
//!
//! A search that grows too large is simply dropped. A goal that one search misses is no violation
//! either, since a wider search may reach it. A later stage of the check requires the goals.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use tribunal_search::check::SearchOutcome;
use tribunal_search::coverage::ActionKind;
use tribunal_search::generator::{GeneratedSearch, Generator, PairCoverage};
use tribunal_search::registry::System;
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_search::search::Phase;
use tribunal_search::{CheckError, CheckOptions, Granularity, Limit, Report};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::with_commas;

use super::bound_args::{BoundArgs, BoundSet};
use super::eta::EtaCache;
use super::frontier::CompleteSearch;
use super::model_choice::{ModelChoice, profile_options};
use super::request::CheckCommand;
use super::results::CheckResults;
use super::searches::{has_violation, search_once};
use super::stages::CheckPlan;
use super::{check_error, time_and_left};

/// The maximum number of searches that may leave a *recovery property* undecided. Such a property
/// says that from every state, some path without faults leads to progress. The verdict is unknown
/// after the first such search, and each takes seconds. But a later one may refute the property.
const UNDECIDED_MAX: usize = 4;

/// The totals of the generated searches, for the report.
#[derive(Clone, Debug, Default, Serialize)]
pub struct GeneratedRun {
    /// The number of searches that began.
    pub searches: u64,
    /// The number of complete searches, which visited all their states.
    pub whole: u64,
    /// The number of complete searches that began after a prefix.
    pub scripted: u64,
    /// The number of complete searches in which disk writes are instant.
    pub atomic: u64,
    pub states: u64,
    /// The states of the complete searches.
    pub whole_states: u64,
    pub seconds: f64,
    /// The pairs of features that occurred together in some state, and those that did not.
    pub pairs: PairCoverage,
    /// The reason why the searches ended before the time of `--for` was up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<String>,
}

/// `--bounds narrow` divides the usual budget by this number.
const NARROW_DIVISOR: u64 = 10;

/// The kinds of step in which a protocol does work, as opposed to faults.
const WORK: [ActionKind; 4] = [
    ActionKind::Invoke,
    ActionKind::Deliver,
    ActionKind::Expire,
    ActionKind::Step,
];

type SearchResult = Result<SearchOutcome, CheckError>;

/// The generated searches of one check.
pub struct Generation<'a> {
    /// The system, and the user's request with its options.
    plan: CheckPlan<'a>,
    generator: Generator,
    totals: GeneratedRun,
    /// True if the bounds of some search allowed a client to write.
    has_tried_write: bool,
    /// True if such a search was complete.
    has_complete_write: bool,
    /// The number of searches that left a recovery property undecided.
    undecided_searches: usize,
    /// True if a time limit, and not a budget of states, ends the searches.
    ends_in_time: bool,
    /// The properties that were violated only after dozens of duplicates or crashes, as when a
    /// counter overflows. Such a violation does not count, and gets one note for each property.
    dismissed: BTreeSet<&'static str>,
    /// The error of the first search that seemed to have infinitely many states.
    endless: Option<CheckError>,
    /// The error of the first search whose bounds the system has refused.
    refusal: Option<CheckError>,
}

impl<'a> Generation<'a> {
    /// Prepares the generated searches. `predefined` is the report of the predefined searches.
    pub fn new(plan: CheckPlan<'a>, predefined: &Report) -> anyhow::Result<Self> {
        // The system's smallest useful searches, and the features to add to them.
        let mut ingredients = plan
            .system
            .ingredients()
            .expect("only a cluster has this stage");
        let model = &plan.request.command.model;
        // The ingredients are declared if the system names its own smallest searches (*bases*).
        // Otherwise those are derived from its default bounds.
        let (bounds, has_own_bases) = (&model.bounds, ingredients.is_declared());
        if bounds.are_given() {
            // Keep all searches within the user's bounds. Flags that this system refuses fail on
            // any bounds, so report that error here, once. The closure below can then ignore it.
            bounds.apply_to(plan.request.options.bounds, plan.system)?;
            ingredients.fix_bounds(|own| bounds.apply_to(own, plan.system).unwrap_or(own));
        }

        // The generator widens the predefined searches too, and subtracts their states from its
        // budget. So it needs their sizes. Prefer the sizes that ship with the program, because
        // with `--shard` this host has run only some of these searches.
        let with_users_cache = false;
        let shipped = EtaCache::read(with_users_cache);
        let states_of = |name: &str| {
            let run_here = predefined
                .profiles
                .iter()
                .find(|search| search.name == name);
            let shipped_states = shipped.shipped_states(plan.system.name(), name);
            shipped_states.or(run_here.map(|search| search.states_unique))
        };

        let mut generator = Generator::new(ingredients, states_of);
        if model.host == Granularity::Atomic {
            generator.make_all_atomic();
        }
        if bounds.base == BoundSet::Narrow && !has_own_bases {
            generator.set_budget(generator.budget() / NARROW_DIVISOR);
        }
        // Each shard widens only the predefined searches that it has run itself.
        if let Some(shard) = &plan.request.shard {
            let has_run = |name: &str| predefined.profiles.iter().any(|search| search.name == name);
            generator.keep_share((shard.number, shard.count), has_run);
        }

        Ok(Generation {
            plan,
            generator,
            totals: GeneratedRun::default(),
            has_tried_write: false,
            has_complete_write: false,
            undecided_searches: 0,
            ends_in_time: false,
            dismissed: BTreeSet::new(),
            endless: None,
            refusal: None,
        })
    }

    /// Replaces the budget with a smaller one.
    pub fn limit_to(&mut self, states: u64) {
        self.generator
            .set_budget(states.min(self.generator.budget()));
    }

    /// Runs ever wider searches until the budget is spent. If a limit stops them earlier, the check
    /// is incomplete.
    pub fn run_usual(&mut self, results: &mut CheckResults<'_>) -> anyhow::Result<()> {
        if let Some(why) = self.run_batches(self.plan.request.options.timeout, results)? {
            results.gaps.limit = Some(why);
            results.notes.extend(self.advice_on_time());
            results.report.is_cut_short = true;
            results.goes_on = false;
        }
        if results.goes_on {
            self.require_meaningful_search(results)?;
        }
        Ok(())
    }

    /// Suggests `--bounds narrow` if the time limit ended a check with the usual bounds.
    fn advice_on_time(&self) -> Option<String> {
        let is_late = self.plan.began.elapsed() >= self.plan.request.options.timeout?;
        let is_usual = self.plan.request.command.model.bounds.base == BoundSet::Usual;
        let advice = "a check widens for about a minute; `--bounds narrow` is quicker";
        (is_late && is_usual).then(|| advice.to_owned())
    }

    /// Keeps a check from being valid if its searches were too small to find any bug.
    ///
    /// That is so if no search with a client's write was complete, or if nothing but faults
    /// happened. This function records either in `results.gaps`, which makes the verdict unknown.
    ///
    /// An error that was set aside is returned now if it is the likely cause: `endless` if no
    /// search with a write was complete, and `refusal` if no search began at all.
    fn require_meaningful_search(&mut self, results: &mut CheckResults<'_>) -> anyhow::Result<()> {
        let lacks_write =
            results.is_all_generated && self.has_tried_write && !self.has_complete_write;
        match self.endless.take() {
            Some(error) if lacks_write => return Err(check_error(error)),
            Some(error) => {
                let note = format!("some searches were cut, because {error}");
                results.notes.push(note);
            }
            None => {}
        }
        // If there are predefined searches, the verdict rests on them.
        if !results.is_all_generated {
            return Ok(());
        }

        if let Some(error) = self.refusal.take().filter(|_| self.totals.searches == 0) {
            return Err(check_error(error));
        }
        let is_work = |(kind, count): &(ActionKind, u64)| *count > 0 && WORK.contains(kind);
        results.gaps.lacks_write = lacks_write;
        results.gaps.lacks_work = !results.report.actions.iter().any(is_work);
        Ok(())
    }

    /// Continues without a budget, and with random mixes of features, until the check has taken
    /// `time`.
    pub fn run_until(
        &mut self,
        time: Duration,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<()> {
        let request = self.plan.request;
        // Each value of `--salt` and each shard gets its own random sequence.
        self.generator
            .go_on(request.options.salt.rotate_left(32) ^ request.part().0 as u64);
        self.ends_in_time = true;

        let mut why = self.run_batches(Some(time), results)?;
        if self.undecided_searches >= UNDECIDED_MAX {
            why.get_or_insert(format!(
                "ended after {} undecided searches",
                self.undecided_searches
            ));
        }
        if self.plan.began.elapsed() < time
            && let Some(run) = &mut results.generated
        {
            run.ended_early = why;
        }
        Ok(())
    }

    /// Runs batch after batch. If Ctrl-C, the time limit or a lack of memory stops them, returns
    /// that reason. `time` is the limit on the whole check.
    fn run_batches(
        &mut self,
        time: Option<Duration>,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<Option<String>> {
        let (interrupt, _runtime) = Interrupt::listen_blocking("no further search begins")?;
        let line = Mutex::new(ProgressLine::new());
        let began = Instant::now();

        let mut stop_reason = None;
        // A violation clears `goes_on`.
        while stop_reason.is_none() && results.goes_on && self.undecided_searches < UNDECIDED_MAX {
            // Read this first, because the next batch reserves more of the budget.
            let spent = self.generator.spent();
            let searches = self.generator.next_batch();
            if searches.is_empty() {
                break;
            }

            let batch = Batch {
                plan: self.plan,
                so_far: &self.totals,
                headline: results.frontier.headline(),
                end: self.expected_end(began, spent, time),
                searches: &searches,
                time,
                interrupt: &interrupt,
                line: &line,
                needed: AtomicUsize::new(searches.len()),
            };
            for (search, result) in searches.iter().zip(batch.run()) {
                stop_reason = stop_reason.or(self.record_search(search, result, results)?);
            }
            stop_reason = stop_reason.or_else(|| reached_limit(self.plan, time, &interrupt));
        }

        line.into_inner().expect("no thread has panicked").finish();
        self.totals.seconds += began.elapsed().as_secs_f64();
        self.totals.pairs = self.generator.coverage();
        if self.totals.searches > 0 {
            results.generated = Some(self.totals.clone());
        }
        if results.is_all_generated {
            // The searches ran in parallel, so use the elapsed time and not the sum of theirs.
            results.report.time = Duration::from_secs_f64(self.totals.seconds);
            if let Some(largest) = results.frontier.largest() {
                results.report.bounds = largest.bounds.named(results.report.settings);
            }
        }
        Ok(stop_reason)
    }

    /// Estimates when the searches will end, for the progress line. They have `spent` this many
    /// states of the budget since `began`, and are assumed to keep that pace.
    fn expected_end(&self, began: Instant, spent: u64, time: Option<Duration>) -> Option<Instant> {
        if self.ends_in_time {
            return self.plan.began.checked_add(time?);
        }
        let seconds = began.elapsed().as_secs_f64() * self.generator.budget() as f64 / spent as f64;
        began.checked_add(Duration::try_from_secs_f64(seconds).ok()?)
    }

    /// Adds a search to the results. If Ctrl-C, the time limit or a lack of memory cut it short,
    /// returns that reason. A search that was only too large stops no other.
    fn record_search(
        &mut self,
        search: &GeneratedSearch,
        result: SearchResult,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<Option<String>> {
        self.generator.record(search, result.as_ref().ok());
        let has_write = search.profile.bounds.get(Limit::Operations) > 0;
        self.has_tried_write |= has_write;
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(error) => {
                self.record_error(search, error)?;
                return Ok(None);
            }
        };
        let report = outcome.report;
        let command = || command_of(self.plan.system, &self.plan.request.command, search);
        self.totals.searches += 1;
        self.totals.states += report.states_unique;

        if has_violation(&report) {
            results.refute(report, command());
            return Ok(None);
        }

        // Only an undecided recovery property has a `why`: the state for which no path was found.
        let mut properties = report.properties.iter();
        let undecided =
            properties.find(|it| it.result == PropertyResult::Unknown && it.why.is_some());
        if let Some(property) = undecided {
            self.undecided_searches += 1;
            let first_undecided = &mut results.gaps.undecided;
            first_undecided.get_or_insert_with(|| (property.name, command()));
        }

        if let Some(property) = outcome.dismissed.filter(|it| self.dismissed.insert(it)) {
            results.notes.push(format!(
                "{property} is violated after dozens of duplicates or crashes, as when a counter \
                 overflows. That does not count here; `{}` shows it",
                command()
            ));
        }

        if !report.is_cut_short {
            self.count_complete(&report);
            self.has_complete_write |= has_write;
            let complete = CompleteSearch::of(search.profile.bounds, &report);
            let checks_all_properties = search.profile.property.is_none();
            results.add_complete(complete, &outcome.reached, checks_all_properties);
            // The omissions are what the search left out, apart from the states beyond its bounds.
            results.omissions.add(outcome.omissions);
        }

        let stop_reason = match &report.verdict {
            Verdict::Unknown(why) if report.is_cut_short && !outcome.is_too_large => {
                Some(why.clone())
            }
            _ => None,
        };
        add_to_report(report, results);
        Ok(stop_reason)
    }

    /// Handles the error of a search that could not begin or end. Returns the error if it must end
    /// the whole check. Otherwise it is ignored, or set aside for `require_meaningful_search`.
    fn record_error(&mut self, search: &GeneratedSearch, error: CheckError) -> anyhow::Result<()> {
        use CheckError::{Bounds, Endless, PrefixDoesNotFit, PrefixNeeds};

        match error {
            // The generator may first try to allow any number of some event, in a *trial*. If that
            // fails, it goes on with a finite bound.
            Bounds(_) | Endless { .. } if search.is_trial() => {}
            // Some features exclude each other. The report lists pairs that never meet.
            error @ (Bounds(_) | PrefixNeeds { .. } | PrefixDoesNotFit { .. }) => {
                self.refusal.get_or_insert(error);
            }
            // An endless search counts as cut short, like any search with too many states.
            error @ Endless { .. } => {
                self.endless.get_or_insert(error);
                self.totals.searches += 1;
            }
            error => return Err(check_error(error)),
        }
        Ok(())
    }

    fn count_complete(&mut self, report: &Report) {
        self.totals.whole += 1;
        self.totals.scripted += u64::from(report.from.is_some());
        self.totals.atomic += u64::from(report.host == Granularity::Atomic);
        self.totals.whole_states += report.states_unique;
    }
}

/// Merges the report of a search without a violation into that of the check.
fn add_to_report(report: Report, results: &mut CheckResults<'_>) {
    // The figures and goals in the report are those of the predefined searches, if there are any.
    if !results.is_all_generated {
        results.report.add_tested(&report);
        return;
    }

    // This search was wide enough for the goals that it missed. So the check must reach them in
    // some other search or simulation.
    let missed = report
        .properties
        .iter()
        .filter(|it| it.result == PropertyResult::NotReached);
    results.due_goals.extend(missed.map(|goal| goal.name));
    results.report.add_search(report);
}

/// Returns the reason to stop, after Ctrl-C or at the time limit. Batches need this test because
/// tiny searches end before they check their limits.
fn reached_limit(
    plan: CheckPlan<'_>,
    time: Option<Duration>,
    interrupt: &Interrupt,
) -> Option<String> {
    if interrupt.is_set() {
        return Some("the search was interrupted".to_owned());
    }
    if time.is_some_and(|time| plan.began.elapsed() >= time) {
        return Some("the time limit ended the search".to_owned());
    }
    None
}

/// A set of searches that run in parallel.
struct Batch<'a> {
    plan: CheckPlan<'a>,
    /// The totals of the earlier batches.
    so_far: &'a GeneratedRun,
    /// The events of a wide, complete search, for the progress line.
    headline: Option<String>,
    /// The expected end of all generated searches.
    end: Option<Instant>,
    searches: &'a [GeneratedSearch],
    /// The time for the whole check.
    time: Option<Duration>,
    interrupt: &'a Interrupt,
    line: &'a Mutex<ProgressLine>,
    /// The number of searches whose results count. At first that is all of them. A violation lowers
    /// it, so that the later searches stop, while the earlier ones finish. The check thus always
    /// reports the first search with a violation, whichever thread is faster.
    needed: AtomicUsize,
}

impl Batch<'_> {
    /// Runs the searches, and returns their results in order, up to the first violation or the
    /// first search that did not run.
    fn run(self) -> Vec<SearchResult> {
        let results: Vec<OnceLock<SearchResult>> =
            self.searches.iter().map(|_| OnceLock::new()).collect();
        let next = AtomicUsize::new(0);
        let work = || loop {
            if reached_limit(self.plan, self.time, self.interrupt).is_some() {
                break;
            }
            let index = next.fetch_add(1, Ordering::Relaxed);
            if !self.is_needed(index) {
                break;
            }
            let result = results[index].get_or_init(|| self.search(index));
            if result
                .as_ref()
                .is_ok_and(|outcome| has_violation(&outcome.report))
            {
                self.needed.fetch_min(index + 1, Ordering::Relaxed);
            }
        };
        thread::scope(|scope| {
            for _ in 0..self.plan.request.options.threads.min(self.searches.len()) {
                scope.spawn(work);
            }
        });

        let needed = results.into_iter().take(self.needed.into_inner());
        needed.map_while(OnceLock::into_inner).collect()
    }

    fn is_needed(&self, index: usize) -> bool {
        index < self.needed.load(Ordering::Relaxed)
    }

    fn time_left(&self) -> Option<Duration> {
        Some(self.time?.saturating_sub(self.plan.began.elapsed()))
    }

    /// Runs one search of the batch, on the calling thread.
    fn search(&self, index: usize) -> SearchResult {
        let (system, search) = (self.plan.system, &self.searches[index]);
        let options = CheckOptions {
            granularity: disk_writes_of(search, self.plan.request.options.granularity),
            threads: 1,
            timeout: self.time_left(),
            spill: None,
            ..profile_options(&search.profile, &self.plan.request.options)
        };
        search_once(
            self.plan.journal,
            system,
            &options,
            search.extras.clone(),
            &mut |progress| {
                // A violation was found, and the search for a shorter path to it may take long.
                // Record it first. If the check then overruns its limits, a watchdog thread ends it
                // and reports these findings.
                if progress.phase == Phase::Shortening {
                    let repeat = command_of(system, &self.plan.request.command, search);
                    self.plan.findings.keep_violation(None, repeat);
                }
                self.show_progress(index);
                // An earlier search has found a violation.
                if !self.is_needed(index) {
                    return ControlFlow::Break(());
                }
                self.interrupt.flow()
            },
        )
    }

    fn show_progress(&self, index: usize) {
        let mut line = self.line.lock().expect("no thread has panicked");
        line.show(|| {
            let number = with_commas(self.so_far.searches + index as u64 + 1);
            let left = (self.end).map(|end| end.saturating_duration_since(Instant::now()));
            let time = time_and_left(self.plan.began.elapsed(), left);
            let complete = self.headline.iter().map(|it| format!("; complete: {it}"));
            format!("search {number}{time}{}", String::from_iter(complete))
        });
    }
}

/// Returns whether the disk writes of a search are instant (`Atomic`), or as `--host` has `chosen`.
fn disk_writes_of(search: &GeneratedSearch, chosen: Granularity) -> Granularity {
    if search.is_atomic {
        return Granularity::Atomic;
    }
    chosen
}

/// Returns the command that repeats one generated search of a check.
fn command_of(system: &dyn System, check: &CheckCommand, search: &GeneratedSearch) -> String {
    let own_property = search.profile.property.map(str::to_owned);
    let model = ModelChoice {
        bounds: BoundArgs::of(system, &search.profile.bounds),
        from: search.profile.from.map(str::to_owned),
        property: check.model.property.clone().or(own_property),
        host: disk_writes_of(search, check.model.host),
        ..check.model.clone()
    };
    let command = CheckCommand {
        model,
        seeds: None,
        ..check.clone()
    };
    command.line("")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::check::tests::request;

    #[test]
    fn the_command_of_a_search_repeats_it() {
        for name in ["raft", "paxos", "zab", "two-phase"] {
            let system = tribunal_catalog::model(name).unwrap();
            let mut generator = Generator::new(system.ingredients().unwrap(), |_| Some(1));
            generator.go_on(1);

            let plain = request(&format!("{name} --seed-count 5")).unwrap();
            for search in generator.next_batch() {
                let line = command_of(&*system, &plain.command, &search);
                let again = request(line.strip_prefix("tribunal check ").unwrap());
                let again = again.unwrap().options;
                let first = profile_options(&search.profile, &plain.options);
                let [first, again] = [first, again]
                    .map(|it| (it.bounds.named(system.settings()), it.from, it.property));
                assert_eq!(first, again, "{line}");
            }
        }
    }

    /// These combinations once refuted a correct protocol.
    #[test]
    fn damage_that_a_system_does_not_promise_to_survive_is_not_injected() {
        let system = tribunal_catalog::model("erasure").unwrap();
        let alone = request("erasure --damages=1 --set=keepers=1 --host=atomic");
        let options = alone.unwrap().options;
        let report = system.check(&options, &mut |_| ControlFlow::Continue(()));
        let report = report.unwrap();
        assert_eq!(report.violated().count(), 0, "{report:?}");
        assert!(report.never.contains(&Limit::Damages), "{report:?}");
    }
}
