//! The simulated seeds of a whole check: some before its searches, and more after them.
//!
//! Seeds find most mistakes within a second, and a search may take a minute to get there. Their
//! numbers are fixed, so that all machines give the same verdict.

use std::time::{Duration, Instant};

use tribunal_search::report::{PropertyReport, PropertyResult, Verdict};
use tribunal_search::simulate::JudgedSeeds;
use tribunal_search::{Report, Seeds, System};

use super::{CheckArgs, has_bases, time_left};
use crate::commands::simulate::{self, SeedRun};
use crate::commands::watchdog::Findings;

/// The seeds with which a check ends, unless the user asks for another number.
pub const LAST_SEEDS: u64 = 10_000;

/// The same for a system with bases of its own. Its generated searches find more in that time.
const LAST_SEEDS_WITH_BASES: u64 = 2_500;

/// A check begins with a fifth as many seeds as it ends with, which take two seconds at most.
const FIRST_DIVISOR: u64 = 5;

/// The first seeds leave nine tenths of a time limit to the searches.
const FIRST_TIME_DIVISOR: u32 = 10;

/// More seeds than a machine runs in a year, so that only a time limit ends them.
const ENDLESS_SEEDS: u64 = 1 << 48;

/// Each salt begins the endless seeds elsewhere. They stay below 2⁵³, which every reader of JSON holds.
const SALTS: u64 = 1 << 20;
const SEEDS_OF_A_SALT: u64 = 1 << 32;

/// The seeds that a check has run so far.
pub struct CheckSeeds<'a> {
    args: &'a CheckArgs,
    findings: Findings,
    began: Instant,
    /// The number of seeds with which the check ends.
    last_count: u64,
    /// The lowest seed that is not given out yet, to this part or to another.
    next: u64,
    runs: Vec<SeedRun>,
}

impl<'a> CheckSeeds<'a> {
    pub fn new(
        args: &'a CheckArgs,
        system: &dyn System,
        findings: Findings,
        began: Instant,
    ) -> Self {
        let usual = if has_bases(system) {
            LAST_SEEDS_WITH_BASES
        } else {
            LAST_SEEDS
        };
        CheckSeeds {
            args,
            findings,
            began,
            last_count: args.seeds.unwrap_or(usual),
            next: 1,
            runs: Vec::new(),
        }
    }

    pub fn run_first(&mut self) -> anyhow::Result<()> {
        let limit = self.args.timeout.map(|all| all.0 / FIRST_TIME_DIVISOR);
        self.run(
            self.last_count / FIRST_DIVISOR,
            limit,
            "before the searches",
        )
    }

    pub fn run_last(&mut self) -> anyhow::Result<()> {
        let limit = self.args.timeout.map(|all| time_left(all.0, self.began));
        self.run(self.last_count, limit, "after the searches")
    }

    /// Goes on until all seeds of the check have taken this long, but for `left` at most.
    pub fn run_until(&mut self, share: Duration, left: Duration) -> anyhow::Result<()> {
        let limit = share.saturating_sub(self.time()).min(left);
        if limit.is_zero() || self.last_count == 0 {
            return Ok(());
        }

        self.next += self.args.salt % SALTS * SEEDS_OF_A_SALT;
        self.run(ENDLESS_SEEDS, Some(limit), "with --for")
    }

    /// Runs this part's share of the next seeds.
    fn run(&mut self, count: u64, limit: Option<Duration>, stage: &str) -> anyhow::Result<()> {
        let (part, parts) = self.args.shard.unwrap_or((1, 1));
        let before = |part: usize| (u128::from(count) * part as u128 / parts as u128) as u64;
        let (first, end) = (self.next + before(part - 1), self.next + before(part));
        self.next += count;

        if first < end && self.objecting().is_none() {
            let seeds = Seeds {
                first,
                last: end - 1,
            };
            let mut run = simulate::for_check(self.args, seeds, limit, stage, &self.findings)?;
            // Its own words count only its own seeds, and may compare them with the endless ones.
            if let Some(Verdict::Unknown(_)) = run.objection() {
                run.report.verdict =
                    Verdict::Unknown("the simulations were interrupted".to_owned());
            }
            self.runs.push(run);
        }
        Ok(())
    }

    /// The run in which a seed failed, or that Ctrl-C has ended.
    fn objecting(&self) -> Option<&SeedRun> {
        self.runs.iter().find(|run| run.objection().is_some())
    }

    pub fn objection(&self) -> Option<&Verdict> {
        self.objecting()?.objection()
    }

    /// The run that the report shows: one that objects, or else the one with the most seeds.
    pub fn main_run(&self) -> Option<&SeedRun> {
        let largest = || self.runs.iter().max_by_key(|run| run.report.seeds_run);
        self.objecting().or_else(largest)
    }

    /// The seeds of all runs in which each property of progress was judged.
    pub fn judged(&self) -> Vec<JudgedSeeds> {
        let mut sums: Vec<JudgedSeeds> = Vec::new();
        for count in self.runs.iter().flat_map(|run| run.report.judged()) {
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

    pub fn note_on_hard_histories(&self) -> Option<String> {
        let mut counts = self.judged().into_iter();
        let count = counts.find(|it| it.name == JudgedSeeds::WHOLE_HISTORY)?;
        Some(format!(
            "{} of the simulations had too many open operations to check their whole history",
            count.seeds - count.judged
        ))
    }

    pub fn count(&self) -> u64 {
        self.runs.iter().map(|run| run.report.seeds_run).sum()
    }

    pub fn time(&self) -> Duration {
        self.runs.iter().map(|run| run.report.time).sum()
    }

    /// Whether any seed has reached a goal.
    pub fn has_reached(&self, goal: &str) -> bool {
        let mut goals = self.runs.iter().flat_map(|run| &run.report.properties);
        goals.any(|it| it.name == goal && it.result == PropertyResult::Reached)
    }

    /// Leaves the violation to a search that has found it too, on a shorter path. One of another
    /// property stands next to it.
    pub fn defer_to(&mut self, search: &Report) {
        let is_found = |of_seed: &PropertyReport| {
            let is_same = |it: &PropertyReport| it.name == of_seed.name;
            of_seed.result == PropertyResult::Violated && search.violated().any(is_same)
        };
        let is_refuted = search.violated().next().is_some();
        self.runs.retain(|run| match run.objection() {
            Some(Verdict::Invalid) => !run.report.properties.iter().any(is_found),
            Some(_) => !is_refuted,
            None => true,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seed with which `--for` goes on.
    fn first_further_seed(salt: u64) -> u64 {
        let system = tribunal_catalog::model("two-phase").unwrap();
        let mut args = CheckArgs::plain("two-phase");
        args.salt = salt;

        let mut seeds = CheckSeeds::new(&args, &*system, Findings::default(), Instant::now());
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
}
