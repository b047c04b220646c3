//! The random simulations of a check. The code calls each a *seed*, and runs them in batches. A
//! `SeedRun` is the result of one batch.
//!
//! 1. `run_first` comes before the searches, because seeds find most bugs within a second, whereas
//!    a search may take a minute.
//! 2. `run_last` comes after them, with a larger batch. The seeds of both count up from 1, so that
//!    all hosts give the same verdict.
//! 3. `run_until` adds further seeds for `--for TIME`, until their time is up.
//!
//! A simulation cannot obey the user's bounds or `--property`, so a check with such flags has none.

use std::time::{Duration, Instant};

use tribunal_search::report::{PropertyReport, PropertyResult};
use tribunal_search::simulate::JudgedSeeds;
use tribunal_search::{Report, Seeds};

use super::request::CheckRequest;
use super::time_left;
use crate::commands::simulate::{self, SeedRun, SeedSource};
use crate::commands::watchdog::Findings;

/// The first seeds leave nine tenths of a time limit to the searches.
const FIRST_TIME_DIVISOR: u32 = 10;

/// More seeds than a host runs in a year, so that only a time limit ends them.
const ENDLESS_SEEDS: u64 = 1 << 48;

/// A user who repeats a check with `--for` can pass another `--salt` to get other seeds. Each salt
/// begins `SEEDS_OF_A_SALT` seeds later, which is more than a check runs in practice. Salts wrap
/// around at `SALTS`, so that the seeds stay below 2⁵³ and every JSON reader holds them exactly.
const SALTS: u64 = 1 << 20;
const SEEDS_OF_A_SALT: u64 = 1 << 32;

/// The seeds that a check has run so far.
pub struct CheckSeeds<'a> {
    request: &'a CheckRequest,
    /// The violations so far, for the watchdog thread to print if it has to end the check.
    findings: Findings,
    began: Instant,
    /// The lowest seed that is not yet assigned, to this shard or to another.
    next: u64,
    /// The seeds that a time limit has kept from running.
    owed: Vec<Seeds>,
    batches: Vec<SeedRun>,
}

impl<'a> CheckSeeds<'a> {
    pub fn new(request: &'a CheckRequest, findings: Findings, began: Instant) -> Self {
        CheckSeeds {
            request,
            findings,
            began,
            next: 1,
            owed: Vec::new(),
            batches: Vec::new(),
        }
    }

    /// Runs `count` seeds, in a small part of the check's time limit.
    pub fn run_first(&mut self, count: u64) -> anyhow::Result<()> {
        let limit = self.request.options.timeout;
        if let Some(seeds) = self.take_next(count) {
            let limit = limit.map(|all| all / FIRST_TIME_DIVISOR);
            let rest = self.run(seeds, limit, "before the searches")?;
            self.owed.extend(rest);
        }
        Ok(())
    }

    /// Runs `count` more seeds, after any of the first seeds for which there was no time.
    pub fn run_last(&mut self, count: u64) -> anyhow::Result<()> {
        let owed = std::mem::take(&mut self.owed);
        for seeds in owed.into_iter().chain(self.take_next(count)) {
            let limit = self.request.options.timeout;
            let limit = limit.map(|all| time_left(all, self.began));
            let rest = self.run(seeds, limit, "after the searches")?;
            self.owed.extend(rest);
        }
        Ok(())
    }

    /// Runs more seeds until all seeds of the check together have taken `time_for_all_seeds`, but
    /// for at most `time_left`.
    pub fn run_until(
        &mut self,
        time_for_all_seeds: Duration,
        time_left: Duration,
    ) -> anyhow::Result<()> {
        let limit = time_for_all_seeds
            .saturating_sub(self.time())
            .min(time_left);
        self.next += self.request.options.salt % SALTS * SEEDS_OF_A_SALT;
        if let Some(seeds) = self.take_next(ENDLESS_SEEDS).filter(|_| !limit.is_zero()) {
            self.run(seeds, Some(limit), "with --for")?;
        }
        Ok(())
    }

    /// Assigns the next `count` seeds to the shards, and returns this shard's share, if it has any.
    fn take_next(&mut self, count: u64) -> Option<Seeds> {
        // Shards are numbered from 1.
        let (shard, shards) = self.request.part();
        let seeds_up_to =
            |shard: usize| (u128::from(count) * shard as u128 / shards as u128) as u64;
        let (first, end) = (
            self.next + seeds_up_to(shard - 1),
            self.next + seeds_up_to(shard),
        );
        self.next += count;

        let last = end - 1;
        (first < end).then_some(Seeds { first, last })
    }

    /// Runs these seeds for at most `limit`, and returns those that did not run. `stage` names the
    /// batch for the user.
    fn run(
        &mut self,
        seeds: Seeds,
        limit: Option<Duration>,
        stage: &str,
    ) -> anyhow::Result<Option<Seeds>> {
        if self.has_ended() {
            return Ok(Some(seeds));
        }

        let source = SeedSource {
            system: &self.request.command.model.system,
            bug: self.request.options.bug.as_deref(),
            threads: self.request.options.threads,
            shorten: self.request.shorten,
        };
        let run = simulate::for_check(&source, seeds, limit, stage, &self.findings)?;
        let first = seeds.first + run.report.seeds_run;
        self.batches.push(run);
        Ok((first <= seeds.last).then_some(Seeds { first, ..seeds }))
    }

    /// Returns the batch in which a seed has *failed*, that is, violated a property.
    pub fn failed(&self) -> Option<&SeedRun> {
        self.batches.iter().find(|run| run.has_failed())
    }

    pub fn is_interrupted(&self) -> bool {
        self.batches.iter().any(SeedRun::is_interrupted)
    }

    /// Returns whether a failure or Ctrl-C forbids further seeds.
    pub fn has_ended(&self) -> bool {
        self.failed().is_some() || self.is_interrupted()
    }

    /// The number of seeds that belong to the check and have not run, if there are any.
    pub fn unfinished(&self) -> Option<u64> {
        let count: u64 = self.owed.iter().map(Seeds::count).sum();
        (count > 0).then_some(count)
    }

    /// Returns the batch that the report shows: one that has failed, or else the one with the most
    /// seeds.
    pub fn main_run(&self) -> Option<&SeedRun> {
        let largest = || self.batches.iter().max_by_key(|run| run.report.seeds_run);
        self.failed().or_else(largest)
    }

    /// Returns, for each progress property, how many of all seeds checked it (`judged`). A seed
    /// skips such a property in some cases, which `exemption` describes.
    pub fn judged(&self) -> Vec<JudgedSeeds> {
        let mut sums: Vec<JudgedSeeds> = Vec::new();
        for count in self.batches.iter().flat_map(|run| run.report.judged()) {
            let Some(sum) = sums.iter_mut().find(|sum| sum.name == count.name) else {
                sums.push(count);
                continue;
            };
            sum.judged += count.judged;
            sum.seeds += count.seeds;
            sum.exemption = sum.exemption.take().or(count.exemption);
        }
        sums
    }

    /// Says in how many seeds the linearizability checker gave up on the history, if in any.
    pub fn unjudged_histories(&self) -> Option<String> {
        // A batch lists the check of its histories as the pseudo-property `WHOLE_HISTORY`, but only
        // if some seed skipped it. So this closure never returns `Some(0)`.
        let unjudged = |run: &SeedRun| {
            let mut counts = run.report.judged().into_iter();
            let count = counts.find(|it| it.name == JudgedSeeds::WHOLE_HISTORY)?;
            Some(count.seeds - count.judged)
        };
        let first = self.batches.iter().find(|run| unjudged(run).is_some())?;
        let count: u64 = self.batches.iter().filter_map(unjudged).sum();
        Some(format!(
            "{count} of the simulations had too many open operations to check their history; \
             `{}` names the first",
            first.repeat
        ))
    }

    pub fn count(&self) -> u64 {
        self.batches.iter().map(|run| run.report.seeds_run).sum()
    }

    pub fn time(&self) -> Duration {
        self.batches.iter().map(|run| run.report.time).sum()
    }

    /// Returns whether any seed has reached `goal`.
    pub fn has_reached(&self, goal: &str) -> bool {
        let mut goals = self.batches.iter().flat_map(|run| &run.report.properties);
        goals.any(|it| it.name == goal && it.result == PropertyResult::Reached)
    }

    /// Drops a failed seed if `search` violated the same property, because the search's path is
    /// shorter. A seed that violated another property is kept, and reported too.
    pub fn defer_to(&mut self, search: &Report) {
        let is_found = |of_seed: &PropertyReport| {
            let is_same = |it: &PropertyReport| it.name == of_seed.name;
            of_seed.result == PropertyResult::Violated && search.violated().any(is_same)
        };
        self.batches
            .retain(|run| !run.report.properties.iter().any(is_found));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::check::tests::request;

    /// Returns the first seed that `--for` adds.
    fn first_further_seed(salt: u64) -> u64 {
        let request = request(&format!("two-phase --salt {salt}")).unwrap();
        let mut seeds = CheckSeeds::new(&request, Findings::default(), Instant::now());
        let limit = Duration::from_millis(1);
        seeds.run_until(limit, limit).unwrap();
        seeds.main_run().unwrap().report.seeds.first
    }

    #[test]
    fn each_salt_has_further_seeds_of_its_own_that_json_can_hold() {
        assert_eq!(first_further_seed(0), 1);
        assert_eq!(first_further_seed(1), 1 + SEEDS_OF_A_SALT);
        assert!(first_further_seed(u64::MAX) + ENDLESS_SEEDS < 1 << 53);
    }

    #[test]
    fn seeds_for_which_there_was_no_time_stay_owed() {
        let request = request("two-phase --time-limit 1ms").unwrap();
        let mut seeds = CheckSeeds::new(&request, Findings::default(), Instant::now());
        seeds.run_first(1_000_000).unwrap();
        seeds.run_last(1_000_000).unwrap();

        assert!(!seeds.has_ended());
        assert_eq!(seeds.unfinished(), Some(2_000_000 - seeds.count()));
    }
}
