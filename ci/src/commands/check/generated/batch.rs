//! Runs a batch of generated searches in parallel, each on one core.
//!
//! The result does not depend on which thread is faster. A violation stops the later searches of
//! the batch, while the earlier ones finish. So a check always reports the first search with a
//! violation.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use tribunal_search::generator::GeneratedSearch;
use tribunal_search::registry::System;
use tribunal_search::search::Phase;
use tribunal_search::{CheckOptions, Granularity};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::with_commas;

use super::{GeneratedRun, SearchResult};
use crate::commands::check::bound_args::BoundArgs;
use crate::commands::check::model_choice::{ModelChoice, profile_options};
use crate::commands::check::request::CheckCommand;
use crate::commands::check::searches::{has_violation, search_once};
use crate::commands::check::stages::CheckPlan;
use crate::commands::check::time_and_left;

pub(super) struct Batch<'a> {
    pub(super) plan: CheckPlan<'a>,
    /// The totals of the earlier batches.
    pub(super) so_far: &'a GeneratedRun,
    /// The events of a wide, complete search, for the progress line.
    pub(super) headline: Option<String>,
    /// The expected end of all generated searches.
    pub(super) end: Option<Instant>,
    pub(super) searches: &'a [GeneratedSearch],
    /// The time for the whole check.
    pub(super) time: Option<Duration>,
    pub(super) interrupt: &'a Interrupt,
    pub(super) line: &'a Mutex<ProgressLine>,
    /// The number of searches whose results count: all of them, until a violation lowers it.
    pub(super) needed: AtomicUsize,
}

impl Batch<'_> {
    /// Runs the searches, and returns their results in order, up to the first violation or the
    /// first search that did not run.
    pub(super) fn run(self) -> Vec<SearchResult> {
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
                    let unknown_property = None;
                    self.plan.findings.keep_violation(unknown_property, repeat);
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

/// Returns the reason to stop, after Ctrl-C or at the time limit. Batches need this test because
/// tiny searches end before they check their limits.
pub(super) fn reached_limit(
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

/// Returns whether the disk writes of a search are instant (`Atomic`), or as `--host` has `chosen`.
fn disk_writes_of(search: &GeneratedSearch, chosen: Granularity) -> Granularity {
    if search.is_atomic {
        return Granularity::Atomic;
    }
    chosen
}

/// Returns the command that repeats one generated search of a check.
pub(super) fn command_of(
    system: &dyn System,
    check: &CheckCommand,
    search: &GeneratedSearch,
) -> String {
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
    let no_profile = "";
    command.line(no_profile)
}

#[cfg(test)]
mod tests {
    use tribunal_search::generator::Generator;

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
}
