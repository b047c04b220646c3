//! Finds a short plan that fails soon, for `tribunal shrink`. A *plan* is a campaign with all its
//! options resolved, and a *script* holds the steps of one of its scenarios. Plans are run through
//! [`PlanRunner`], so that tests can replace the cluster.
//!
//! 1. `find_failing` runs the caller's first guesses until one fails.
//! 2. `reduce` tries smaller and smaller versions of it.
//! 3. `confirm_best` measures how often the smallest one fails. The caller turns that rate into the
//!    number of rounds of a regression test.
//!
//! Scripts and then faults are dropped in ever smaller groups, as in delta debugging (Zeller and
//! Hildebrandt, "Simplifying and isolating failure-inducing input", 2002). Real processes do not fail
//! every time, so a plan is kept only if it fails in several runs, and about as soon as the best one.

#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_terminal::units::{Time, whole_millis};

use super::candidates::{
    SIMPLIFICATIONS, droppable_faults, droppable_steps, has_expectation, scripts_of,
    with_few_nodes, without_scripts, without_steps,
};
use super::tally::RunTally;

/// The number of runs in which a plan must fail to be kept. A slow plan can be lucky once, but
/// seldom three times: one that takes four times as long to fail as the best is kept in fewer than
/// one of ten cases.
const RUNS_TO_KEEP: u32 = 3;

/// A smaller plan may fail a little more slowly than the best one. Its mean time to a failure may
/// be this factor times the best one's, plus `MARGIN`.
const SLOWDOWN_MAX: f64 = 1.2;
const MARGIN: Duration = Duration::from_millis(500);

/// The time of a load before its first round.
const WARM_UP: Duration = Duration::from_secs(1);

/// The time to a failure beyond which it is worth trying the other scripts that may have caused it.
const SLOW_FAILURE: Duration = Duration::from_secs(8);

/// For `PlanRunner::run`: keep no time for later runs.
const NO_RESERVE: u32 = 0;

/// Runs plans, and shows the progress to the user.
pub trait PlanRunner {
    /// Runs a plan once, if that leaves time for `reserved_runs` more runs.
    fn run(&mut self, plan: &Plan, reserved_runs: u32) -> PlanOutcome;
    /// Reports that the next stage of shrinking begins, such as "fewer faults".
    fn begin_step(&mut self, name: &'static str);
    /// Returns the index of the script in which a run of the last kept plan has failed.
    fn failed_script(&self) -> Option<usize>;
    /// Reports whether the search keeps this plan.
    fn on_decision(&mut self, plan: &Plan, tally: RunTally, is_kept: bool);
}

#[derive(Clone, Copy, Debug)]
pub enum PlanOutcome {
    /// The tally of this one run. The run has failed only if the checker that found the original
    /// violation has found one again. That violation may be of another kind (`other_kinds`).
    Ran(RunTally),
    /// The run says nothing about the bug: the plan was refused for this system, or the verdict was
    /// unknown.
    NoTest,
    TimeUp,
}

#[derive(Debug)]
pub struct SmallestPlan {
    pub plan: Plan,
    /// The plan's position among the kept plans. Number 0 is the first guess that failed.
    pub number: usize,
    pub tally: RunTally,
    /// True if the plan can serve as a regression test: none of its last runs was unknown, and its
    /// `await` steps seldom ran out of time.
    pub is_test: bool,
}

struct TimeUp;

/// The result of the final runs of a plan.
struct Measurement {
    tally: RunTally,
    /// False if a run was unknown, or passed although it had to fail.
    is_reliable: bool,
}

struct Shrinker<'a, T> {
    runner: &'a mut T,
    /// The most runs of each plan.
    tries: u32,
    /// Failing plans, each smaller than the one before. The last is the *best* plan.
    kept: Vec<(Plan, RunTally)>,
    /// The plans that were tried in vain, and are not run again.
    rejected: Vec<Plan>,
}

/// Reduces the first of these plans that fails, with at most `tries` runs each. The likeliest guess
/// comes first. Returns `None` if none fails.
pub fn find_smallest(
    runner: &mut impl PlanRunner,
    first_guesses: &[Plan],
    tries: u32,
) -> Option<SmallestPlan> {
    let (index, mut tally) = find_failing(runner, first_guesses, tries)?;
    let plan = &first_guesses[index];

    // Run the plan a few more times. One lucky run would set a time that no other plan can meet.
    while tally.runs < RUNS_TO_KEEP.min(tries)
        && tally.time_to_fail() < SLOW_FAILURE
        && let PlanOutcome::Ran(run) = runner.run(plan, NO_RESERVE)
    {
        tally += run;
    }
    runner.on_decision(plan, tally, true);

    let mut search = Shrinker {
        runner,
        tries,
        kept: vec![(plan.clone(), tally)],
        rejected: Vec::new(),
    };
    // The guesses before `index` have had as many runs as this plan needed, and never failed.
    // When the time is up, the best plan so far counts.
    let _ = search.reduce(&first_guesses[index + 1..]);
    Some(search.confirm_best())
}

/// Runs the plans in turn until one fails, and returns its index and its tally.
fn find_failing(
    runner: &mut impl PlanRunner,
    plans: &[Plan],
    tries: u32,
) -> Option<(usize, RunTally)> {
    let mut tallies = vec![RunTally::default(); plans.len()];
    for index in (0..tries).flat_map(|_| 0..plans.len()) {
        match runner.run(&plans[index], NO_RESERVE) {
            PlanOutcome::Ran(run) => tallies[index] += run,
            PlanOutcome::NoTest => {}
            PlanOutcome::TimeUp => return None,
        }
        if tallies[index].fails > 0 {
            return Some((index, tallies[index]));
        }
    }
    None
}

impl<T: PlanRunner> Shrinker<'_, T> {
    /// Tries each way to make the best plan smaller. `other_suspects` are the less likely first
    /// guesses, most of them a single script.
    fn reduce(&mut self, other_suspects: &[Plan]) -> Result<(), TimeUp> {
        self.runner.begin_step("fewer rounds");
        self.shorten_load()?;

        self.runner.begin_step("fewer scenarios");
        // If the best plan is slow, try each other suspected script by itself. Switch only to one
        // that fails at least twice as soon.
        for plan in other_suspects.iter().filter(|it| scripts_of(it).len() == 1) {
            if self.time_to_fail() >= SLOW_FAILURE {
                self.try_within(plan.clone(), self.time_to_fail() / 2)?;
            }
        }
        if let Some(index) = self.runner.failed_script() {
            self.narrow_to(index)?;
        }
        if scripts_of(self.best()).len() > 1 {
            self.drop_groups(|plan| scripts_of(plan).len(), without_scripts)?;
        }

        // Simplify the load before dropping faults, since that speeds up all later runs.
        self.runner.begin_step("a plainer load");
        // An `expect` step may depend on any part of the load.
        if !has_expectation(self.best()) {
            self.simplify_load()?;
        }

        self.runner.begin_step("fewer faults");
        self.drop_groups(
            |plan| droppable_faults(plan).len(),
            |plan, group| without_steps(plan, &droppable_faults(plan)[group].concat()),
        )?;

        self.runner.begin_step("fewer steps");
        for index in (0..droppable_steps(self.best()).len()).rev() {
            if let Some(step) = droppable_steps(self.best()).get(index) {
                self.try_plan(without_steps(self.best(), &[*step]))?;
            }
        }

        self.runner.begin_step("fewer nodes");
        if let Some(plan) = with_few_nodes(self.best()) {
            self.try_plan(plan)?;
        }
        Ok(())
    }

    fn best(&self) -> &Plan {
        &self.kept[self.kept.len() - 1].0
    }

    /// Returns the time to a failure that a smaller plan is compared with. It is the shorter of the
    /// best plan's and the first plan's, so that small slowdowns do not add up.
    fn time_to_fail(&self) -> Duration {
        let [first, best] = [0, self.kept.len() - 1].map(|it| self.kept[it].1.time_to_fail());
        first.min(best)
    }

    fn try_plan(&mut self, plan: Plan) -> Result<bool, TimeUp> {
        self.try_within(plan, self.time_to_fail().mul_f64(SLOWDOWN_MAX) + MARGIN)
    }

    /// Returns whether a plan always fails, on average within the time `mean`. If so, it becomes
    /// the best plan.
    fn try_within(&mut self, plan: Plan, mean: Duration) -> Result<bool, TimeUp> {
        if plan == *self.best() || self.rejected.contains(&plan) {
            return Ok(false);
        }

        let runs = RUNS_TO_KEEP.min(self.tries);
        // Give up on a run after twice the mean, since times to a failure scatter widely. The limit
        // only saves time on runs that pass. A kept plan has failed within it, so its tally holds
        // for the whole plan too, and the plan keeps its own length.
        let mut limited = plan.clone();
        limited.time.length = Time(whole_millis(plan.time.length.0.min(WARM_UP + 2 * mean)));

        let (mut tally, mut is_kept) = (RunTally::default(), true);
        while is_kept && tally.runs < runs {
            // Leave time for the final runs of the smallest plan.
            match self.runner.run(&limited, self.tries) {
                PlanOutcome::Ran(run) => tally += run,
                PlanOutcome::NoTest => is_kept = false,
                PlanOutcome::TimeUp => return Err(TimeUp),
            }
            is_kept &= tally.fails == tally.runs && tally.time <= runs * mean;
        }
        // Reject a plan whose `await` steps often run out of time, or that never showed the
        // original kind of violation.
        let has_shown_original_kind = tally.other_kinds < tally.fails;
        is_kept &= tally.meets_its_waits() && has_shown_original_kind;

        self.runner.on_decision(&plan, tally, is_kept);
        if is_kept {
            self.kept.push((plan, tally));
        } else {
            self.rejected.push(plan);
        }
        Ok(is_kept)
    }

    /// Halves the time of the load while the plan still fails. A violation that only the final
    /// reads show does not end its load early, so only halving finds the time that it needs.
    fn shorten_load(&mut self) -> Result<(), TimeUp> {
        loop {
            let (mut plan, tally) = self.kept[self.kept.len() - 1].clone();
            if !can_halve_load(&plan, tally) {
                return Ok(());
            }

            plan.time.length.0 /= 2;
            if !self.try_plan(plan)? {
                return Ok(());
            }
        }
    }

    /// Tries only the script at `index`, and then that script with the earlier ones. A run that
    /// stops at its violation shows the cause more clearly than the original.
    fn narrow_to(&mut self, index: usize) -> Result<(), TimeUp> {
        let until_it = without_scripts(self.best(), index + 1..scripts_of(self.best()).len());
        if !self.try_plan(without_scripts(&until_it, 0..index))? {
            self.try_plan(until_it)?;
        }
        Ok(())
    }

    /// Tries all `SIMPLIFICATIONS` at once, since most failures need none of those parts, and then
    /// each by itself.
    fn simplify_load(&mut self) -> Result<(), TimeUp> {
        let each = SIMPLIFICATIONS.chunks(1);
        for changes in [&SIMPLIFICATIONS[..]].into_iter().chain(each) {
            let mut plan = self.best().clone();
            changes.iter().for_each(|simplify| simplify(&mut plan));
            self.try_plan(plan)?;
        }
        Ok(())
    }

    /// Tries to drop all items, then halves, quarters and so on. The last items go first, because
    /// they may come only after the violation.
    fn drop_groups(
        &mut self,
        count: fn(&Plan) -> usize,
        without: fn(&Plan, Range<usize>) -> Plan,
    ) -> Result<(), TimeUp> {
        let mut size = count(self.best());
        while size > 0 {
            let mut end = count(self.best());
            while end > 0 {
                let start = end.saturating_sub(size);
                self.try_plan(without(self.best(), start..end))?;
                end = start.min(count(self.best()));
            }
            size /= 2;
        }
        Ok(())
    }

    /// Measures the smallest plan with new runs, because the runs that chose it were its lucky
    /// ones. If it is no reliable test after all, falls back on the previous plan.
    fn confirm_best(mut self) -> SmallestPlan {
        self.runner.begin_step("how often it fails");
        loop {
            let (plan, choosing_runs) = self.kept.pop().expect("the first plan is never given up");
            let number = self.kept.len();
            // The first plan has none to fall back on, so it need not fail in every run. The caller
            // makes up for a low rate with more rounds.
            let has_fallback = number > 0;
            let Measurement {
                mut tally,
                is_reliable,
            } = self.measure(&plan, has_fallback);
            if has_fallback && !is_reliable {
                continue;
            }

            // Add the runs that chose the plan after all, if the new ones have too few failures for
            // a rate. Also add them if they failed more slowly than the new ones, because then they
            // were not lucky.
            let were_unlucky = choosing_runs.time_to_fail() > tally.time_to_fail();
            if tally.fails < RUNS_TO_KEEP || were_unlucky {
                tally += choosing_runs;
            }
            return SmallestPlan {
                plan,
                number,
                tally,
                is_test: is_reliable && tally.meets_its_waits(),
            };
        }
    }

    /// Runs a plan `tries` times, or until it proves unreliable or the time is up.
    fn measure(&mut self, plan: &Plan, must_always_fail: bool) -> Measurement {
        let mut tally = RunTally::default();
        let mut is_reliable = true;
        while is_reliable && tally.runs < self.tries {
            match self.runner.run(plan, NO_RESERVE) {
                PlanOutcome::Ran(run) => tally += run,
                PlanOutcome::NoTest => is_reliable = false,
                PlanOutcome::TimeUp => break,
            }
            if must_always_fail && tally.fails != tally.runs {
                is_reliable = false;
            }
        }
        Measurement { tally, is_reliable }
    }
}

/// Returns whether half the time of the load would make a plan's runs shorter.
fn can_halve_load(plan: &Plan, tally: RunTally) -> bool {
    // `tally.time` has only the rounds. Add the warm-up, and as much again as a margin.
    let fails_before_end = tally.time / tally.runs + 2 * WARM_UP < plan.time.length.0;
    // Such a plan ignores its length, and lasts until its rounds are done.
    let has_no_fixed_time = plan.time.can_grow;
    let has_one_round_per_run = tally.rounds <= tally.runs;
    !(fails_before_end || has_no_fixed_time || has_one_round_per_run)
}
