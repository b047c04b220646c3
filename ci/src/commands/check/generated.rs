//! Runs the searches of a [`Generator`], one on each core. An unreached goal is no violation here.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use tribunal_catalog::registered;
use tribunal_search::check::SearchOutcome;
use tribunal_search::generator::{GeneratedSearch, Generator, Ingredients, PairCoverage};
use tribunal_search::registry::System;
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_search::{CheckError, CheckOptions, Granularity, Report};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::with_commas;

use super::eta::EtaCache;
use super::searches::has_violation;
use super::stages::{CheckPlan, CheckResults};
use super::{BoundArgs, CheckArgs, check_error, profile_options, time_and_left};

/// The most searches that may leave a recovery undecided. Each takes seconds and the verdict is
/// unknown already, but a later search may refute the property.
const UNDECIDED_MAX: usize = 4;

/// What the generated searches covered.
#[derive(Clone, Debug, Default, Serialize)]
pub struct GeneratedRun {
    /// The searches that began.
    pub searches: u64,
    /// Those that visited all their states.
    pub whole: u64,
    /// The complete ones that began after a prefix.
    pub scripted: u64,
    /// The complete ones with atomic persists.
    pub atomic: u64,
    pub states: u64,
    /// The states of the complete searches.
    pub whole_states: u64,
    pub seconds: f64,
    pub pairs: PairCoverage,
    /// The reason why they ended before the time of `--for` was up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<String>,
}

type SearchResult = Result<SearchOutcome, CheckError>;

/// The generated searches of one check.
pub struct Generation<'a> {
    plan: &'a CheckPlan<'a>,
    generator: Generator,
    run: GeneratedRun,
    undecided: usize,
}

impl<'a> Generation<'a> {
    /// `written` is the report of the written searches.
    pub fn new(plan: &'a CheckPlan<'a>, ingredients: Ingredients, written: &Report) -> Self {
        // A part of a check has run only some of them.
        let shipped = EtaCache::read(false);
        let states_of = |name: &str| {
            let own = written.profiles.iter().find(|search| search.name == name);
            let usual = shipped.shipped_states(plan.system.name(), name);
            usual.or(own.map(|search| search.states_unique))
        };

        let mut generator = Generator::new(ingredients, states_of);
        if plan.args.host == Granularity::Atomic {
            generator.make_all_atomic();
        }
        if plan.args.shard_number() > 1 {
            generator.skip_rule();
        }
        Generation {
            plan,
            generator,
            run: GeneratedRun::default(),
            undecided: 0,
        }
    }

    /// Runs the searches of the rule. If a limit ends them, the check is not complete.
    pub fn run_usual(&mut self, results: &mut CheckResults<'_>) -> anyhow::Result<()> {
        if let Some(why) = self.run_batches(self.plan.options.timeout, results)? {
            results.doubt(format!("generated searches: {why}"));
            results.report.is_cut_short = true;
            results.goes_on = false;
        }
        Ok(())
    }

    /// Goes on with triples and random mixes, until the check has taken this long.
    pub fn run_until(
        &mut self,
        time: Duration,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<()> {
        let args = self.plan.args;
        self.generator
            .go_on(args.salt.rotate_left(32) ^ args.shard_number() as u64);

        let mut why = self.run_batches(Some(time), results)?;
        if self.undecided >= UNDECIDED_MAX {
            why.get_or_insert(format!("ended after {} undecided searches", self.undecided));
        }
        if self.plan.began.elapsed() < time
            && let Some(run) = &mut results.generated
        {
            run.ended_early = why;
        }
        Ok(())
    }

    /// Returns the limit of the user or of the host that has ended the work, if one has.
    fn run_batches(
        &mut self,
        time: Option<Duration>,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<Option<String>> {
        let (interrupt, _runtime) = Interrupt::listen_blocking("no further search begins")?;
        let line = Mutex::new(ProgressLine::new());
        let began = Instant::now();

        let mut limit = None;
        while limit.is_none() && results.goes_on && self.undecided < UNDECIDED_MAX {
            let searches = self.generator.next_batch();
            if searches.is_empty() {
                break;
            }

            let batch = Batch {
                plan: self.plan,
                so_far: &self.run,
                searches: &searches,
                time,
                interrupt: &interrupt,
                line: &line,
                needed: AtomicUsize::new(searches.len()),
            };
            for (search, result) in searches.iter().zip(batch.run()) {
                limit = limit.or(self.take(search, result, results)?);
            }
            limit = limit.or_else(|| reached_limit(self.plan, time, &interrupt));
        }

        line.into_inner().expect("no thread has panicked").finish();
        self.run.seconds += began.elapsed().as_secs_f64();
        self.run.pairs = self.generator.coverage();
        if self.run.searches > 0 {
            results.generated = Some(self.run.clone());
        }
        Ok(limit)
    }

    /// Adds a search to the results. Returns the limit that cut it, unless that is its own.
    fn take(
        &mut self,
        search: &GeneratedSearch,
        result: SearchResult,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<Option<String>> {
        use CheckError::{Bounds, Endless, PrefixDoesNotFit, PrefixNeeds};

        self.generator.record(search, result.as_ref().ok());
        let outcome = match result {
            Ok(outcome) => outcome,
            // Some features exclude each other. The report lists pairs that never meet.
            Err(Bounds(_) | PrefixNeeds { .. } | PrefixDoesNotFit { .. }) => {
                return Ok(None);
            }
            // It counts as cut, like any search with too many states.
            Err(Endless { .. }) => {
                self.run.searches += 1;
                return Ok(None);
            }
            Err(error) => return Err(check_error(error)),
        };
        let report = outcome.report;
        let command = || command_of(self.plan.system, self.plan.args, search);
        self.run.searches += 1;
        self.run.states += report.states_unique;

        if has_violation(&report) {
            results.refute(report, command());
            return Ok(None);
        }

        let mut properties = report.properties.iter();
        let undecided =
            properties.find(|it| it.result == PropertyResult::Unknown && it.why.is_some());
        if let Some(property) = undecided {
            self.undecided += 1;
            results.doubt(format!(
                "{} could not be decided in `{}`",
                property.name,
                command()
            ));
        }

        results.report.add_tested(&report);
        if !report.is_cut_short {
            self.run.whole += 1;
            self.run.scripted += u64::from(report.from.is_some());
            self.run.atomic += u64::from(report.host == Granularity::Atomic);
            self.run.whole_states += report.states_unique;
            results.omissions.add(outcome.omissions);
        }
        Ok(match report.verdict {
            Verdict::Unknown(why) if report.is_cut_short && !outcome.is_too_large => Some(why),
            _ => None,
        })
    }
}

/// Tiny searches end before they look at their limits.
fn reached_limit(
    plan: &CheckPlan<'_>,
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

/// Searches that run at the same time.
struct Batch<'a> {
    plan: &'a CheckPlan<'a>,
    so_far: &'a GeneratedRun,
    searches: &'a [GeneratedSearch],
    /// The time for the whole check.
    time: Option<Duration>,
    interrupt: &'a Interrupt,
    line: &'a Mutex<ProgressLine>,
    /// The number of searches up to the first with a violation, whichever thread is faster.
    needed: AtomicUsize,
}

impl Batch<'_> {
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
            for _ in 0..self.plan.options.threads.min(self.searches.len()) {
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

    fn search(&self, index: usize) -> SearchResult {
        let (system, search) = (self.plan.system, &self.searches[index]);
        let options = CheckOptions {
            granularity: host_of(search, self.plan.args),
            threads: 1,
            timeout: self.time_left(),
            spill: None,
            ..profile_options(&search.profile, self.plan.options)
        };
        let mut extras = search.extras.clone();
        if !registered::is_own(system.name()) {
            // SAFETY: no built-in system keeps a state of its model.
            unsafe { extras.free_states() };
        }

        system.search(&options, &extras, &mut |_| {
            self.show_progress(index);
            if !self.is_needed(index) {
                return ControlFlow::Break(());
            }
            self.interrupt.flow()
        })
    }

    fn show_progress(&self, index: usize) {
        let mut line = self.line.lock().expect("no thread has panicked");
        line.show(|| {
            let number = with_commas(self.so_far.searches + index as u64 + 1);
            let states = with_commas(self.so_far.states);
            let left = self.plan.args.goes_on.and(self.time_left());
            let time = time_and_left(self.plan.began.elapsed(), left);
            format!("generated search {number}, {states} states{time}")
        });
    }
}

fn host_of(search: &GeneratedSearch, args: &CheckArgs) -> Granularity {
    if search.is_atomic {
        return Granularity::Atomic;
    }
    args.host
}

/// The command that runs one generated search.
fn command_of(system: &dyn System, args: &CheckArgs, search: &GeneratedSearch) -> String {
    let args = CheckArgs {
        bounds: BoundArgs::of(system, &search.profile.bounds),
        from: search.profile.from.map(str::to_owned),
        property: search.profile.property.map(str::to_owned),
        seeds: None,
        host: host_of(search, args),
        ..args.clone()
    };
    args.command_line("")
}

#[cfg(test)]
mod tests {
    use tribunal_search::Limit;

    use super::*;

    fn command(words: &[&str]) -> CheckArgs {
        use clap::Parser;

        #[derive(Parser)]
        struct Command {
            #[command(flatten)]
            args: CheckArgs,
        }
        Command::parse_from([&["check"], words].concat()).args
    }

    #[test]
    fn the_command_of_a_search_repeats_it() {
        for name in ["raft", "paxos", "zab", "two-phase"] {
            let system = tribunal_catalog::model(name).unwrap();
            let mut generator = Generator::new(system.ingredients().unwrap(), |_| Some(1));
            generator.go_on(1);

            let plain = command(&[name, "--seed-count", "5"]);
            for search in generator.next_batch() {
                let line = command_of(&*system, &plain, &search);
                let again = command(&Vec::from_iter(line.split(' ').skip(2)));
                again.validate().unwrap();

                let again = again.options(&*system).unwrap();
                let first = profile_options(&search.profile, &plain.options(&*system).unwrap());
                let [first, again] = [first, again]
                    .map(|it| (it.bounds.named(system.settings()), it.from, it.property));
                assert_eq!(first, again, "{line}");
            }
        }
    }

    /// Combinations that once refuted a right version.
    #[test]
    fn what_no_system_promises_is_not_asked_of_it() {
        let alone = ["erasure", "--damages=1", "--set=keepers=1", "--host=atomic"];
        let system = tribunal_catalog::model(alone[0]).unwrap();
        let options = command(&alone).options(system.as_ref()).unwrap();
        let report = system.check(&options, &mut |_| ControlFlow::Continue(()));
        let report = report.unwrap();
        assert_eq!(report.violated().count(), 0, "{report:?}");
        assert!(report.never.contains(&Limit::Damages), "{report:?}");
    }
}
