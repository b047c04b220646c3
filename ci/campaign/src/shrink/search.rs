//! Finds the smallest plan that still fails. It runs plans through [`PlanRunner`], so that tests can
//! replace the cluster.
//!
//! Faults are removed in ever smaller groups, as in delta debugging (Zeller and Hildebrandt,
//! "Simplifying and isolating failure-inducing input", 2002). Because real processes do not fail
//! every time, a plan is run until it is clear whether it fails about as often as the plans kept so
//! far (Wald, "Sequential tests of statistical hypotheses", 1945). Two runs are usually enough if
//! every run fails.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tribunal_nemesis::schedule::Targets;
use tribunal_terminal::units::plural;

use super::plan::{DIMENSIONS, Dimension, SIMPLIFICATIONS, ShrinkPlan};

/// The shortest load: clients need time to interact.
const TIME_MIN: Duration = Duration::from_secs(1);

const LASTS_MIN: Duration = Duration::from_millis(100);

/// How much later than the original failure a new one may come.
pub const MARGIN: Duration = Duration::from_secs(1);

/// Holds the longest scenario of a fast system, and the margin after it.
const LAST_SCENARIO: Duration = Duration::from_secs(6);

/// Gaps between faults, the most desirable first.
const GAPS: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(3),
];

/// Reject a plan that seems to fail this many times less often than those before.
const RARITY_FACTOR: f64 = 4.0;

/// The likelihood ratio at which a plan counts as failing as often as before: two failures suffice.
const ACCEPT_RATIO: f64 = 8.0;

/// The likelihood ratio for rejecting it.
const REJECT_RATIO: f64 = 6.0;

pub trait PlanRunner {
    /// Runs a plan once, if there is time left for `spare` more runs.
    fn run(&mut self, plan: &ShrinkPlan, spare: u32) -> PlanOutcome;
    fn begin_step(&mut self, name: &'static str);
    /// Reports whether the search keeps this plan.
    fn on_decision(&mut self, plan: &ShrinkPlan, tally: FailRate, kept: bool);
}

#[derive(Clone, Copy, Debug)]
pub enum PlanOutcome {
    /// The same failure as the original, this long after the load began.
    Fails(Duration),
    Passes,
    /// The plan cannot be run.
    Refused,
    TimeUp,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FailRate {
    pub fails: u32,
    pub runs: u32,
}

#[derive(Debug)]
pub struct SmallestPlan {
    pub plan: ShrinkPlan,
    /// Its number among the kept plans, from 0.
    pub number: usize,
    /// How often it failed in the final runs.
    pub tally: FailRate,
}

struct TimeUp;

/// Finds a smaller plan that still fails, with at most `tries` runs each. If the first one never
/// fails, the error has the number of its runs.
pub fn find_smallest(
    runner: &mut impl PlanRunner,
    plan: ShrinkPlan,
    tries: u32,
) -> Result<SmallestPlan, FailRate> {
    let mut tally = FailRate::default();
    let after = loop {
        match runner.run(&plan, 0) {
            PlanOutcome::Fails(after) => break after,
            PlanOutcome::Passes => tally.add(false),
            PlanOutcome::Refused | PlanOutcome::TimeUp => return Err(tally),
        }
        if tally.runs == tries {
            return Err(tally);
        }
    };
    tally.add(true);
    runner.on_decision(&plan, tally, true);
    let mut search = Shrinker {
        runner,
        tries,
        kept: vec![(plan, tally)],
        rejected: Vec::new(),
        after,
    };
    let _ = search.run_steps();
    Ok(search.confirm_best())
}

struct Shrinker<'a, T> {
    runner: &'a mut T,
    tries: u32,
    /// Failing plans, each smaller than the one before.
    kept: Vec<(ShrinkPlan, FailRate)>,
    rejected: Vec<ShrinkPlan>,
    /// When the last one failed, after the load began.
    after: Duration,
}

impl<T: PlanRunner> Shrinker<'_, T> {
    fn run_steps(&mut self) -> Result<(), TimeUp> {
        loop {
            let before = self.kept.len();
            // A shorter load comes first, because it speeds up everything after it.
            self.runner.begin_step("a shorter load");
            self.shorten_load()?;
            self.runner.begin_step("a plainer load");
            self.simplify_load()?;
            self.runner.begin_step("fewer faults");
            self.remove_faults()?;
            self.runner.begin_step("less time between faults");
            self.close_gaps()?;
            self.runner.begin_step("shorter faults, on fewer nodes");
            self.weaken_faults()?;
            for number in &DIMENSIONS {
                self.runner.begin_step(number.name);
                self.reduce(number)?;
            }
            if self.kept.len() == before {
                return Ok(());
            }
        }
    }

    fn best(&self) -> &ShrinkPlan {
        &self.kept[self.kept.len() - 1].0
    }

    fn usual_rate(&self) -> FailRate {
        let kept = self.kept.iter();
        kept.fold(FailRate::default(), |sum, (_, tally)| sum.with(*tally))
    }

    /// Whether a plan fails about as often as those before. If so, it becomes the best one.
    fn try_plan(&mut self, plan: ShrinkPlan) -> Result<bool, TimeUp> {
        if plan == *self.best() || self.rejected.contains(&plan) {
            return Ok(false);
        }

        let usual = self.usual_rate();
        let mut failed_after = self.after;
        let (mut tally, mut evidence) = (FailRate::default(), 0.0);
        // Wald's test: each run adds to the logarithm of a likelihood ratio, until that is clear.
        let (reject, accept) = (-REJECT_RATIO.ln(), ACCEPT_RATIO.ln());
        while evidence < accept && evidence > reject && tally.runs < self.tries {
            // Leave time for the final runs of the smallest plan.
            let fails = match self.runner.run(&plan, self.tries.div_ceil(2)) {
                PlanOutcome::Fails(after) => {
                    failed_after = after;
                    true
                }
                PlanOutcome::Passes => false,
                PlanOutcome::Refused => break,
                PlanOutcome::TimeUp => return Err(TimeUp),
            };
            tally.add(fails);
            evidence += usual.log_ratio(fails);
        }

        let kept = evidence > 0.0;
        self.runner.on_decision(&plan, tally, kept);
        if kept {
            self.kept.push((plan, tally));
            self.after = failed_after;
        } else {
            self.rejected.push(plan);
        }
        Ok(kept)
    }

    /// Keeps halving the load as long as it fails.
    fn shorten_load(&mut self) -> Result<(), TimeUp> {
        let cut = round_to_ms(self.after + MARGIN);

        // The last scenario is the likely cause, and its runs are short.
        let end = cut.min(self.best().time);
        if self.best().is_paced && end > 2 * LAST_SCENARIO {
            self.try_plan(self.best().within(end - LAST_SCENARIO, end))?;
        }
        if cut < self.best().time {
            self.try_plan(self.best().within(Duration::ZERO, cut))?;
        }

        loop {
            let time = self.best().time;
            let half = round_to_ms(time / 2);
            let last = self.best().within(half, time);
            let first = self.best().within(Duration::ZERO, half);
            if half < TIME_MIN || !(self.try_plan(last)? || self.try_plan(first)?) {
                return Ok(());
            }
        }
    }

    fn simplify_load(&mut self) -> Result<(), TimeUp> {
        for simplify in SIMPLIFICATIONS {
            let mut plan = self.best().clone();
            simplify(&mut plan);
            self.try_plan(plan)?;
        }
        Ok(())
    }

    /// Removes all faults, then halves, quarters and so on, down to single faults.
    fn remove_faults(&mut self) -> Result<(), TimeUp> {
        let mut size = self.best().faults.len();
        while size > 0 {
            let mut first = 0;
            while first < self.best().faults.len() {
                if !self.try_plan(self.best().without(first, size))? {
                    first += size;
                }
            }
            size /= 2;
        }
        Ok(())
    }

    fn close_gaps(&mut self) -> Result<(), TimeUp> {
        for gap in GAPS {
            let mut plan = self.best().with_gaps(gap);
            plan.time = plan.time.max(TIME_MIN.min(self.best().time));
            if self.try_plan(plan)? {
                break;
            }
        }
        Ok(())
    }

    /// Halves the duration of each fault as long as the plan fails, then reduces its nodes.
    fn weaken_faults(&mut self) -> Result<(), TimeUp> {
        for fault in 0..self.best().faults.len() {
            loop {
                let mut shorter = self.best().clone();
                let lasts = round_to_ms(shorter.faults[fault].lasts / 2);
                shorter.faults[fault].lasts = lasts;
                if lasts < LASTS_MIN || !self.try_plan(shorter)? {
                    break;
                }
            }
            self.remove_targets(|plan| Some(&mut plan.faults[fault].targets))?;
        }
        self.remove_targets(|plan| plan.last.as_mut().map(|last| &mut last.targets))
    }

    fn remove_targets(
        &mut self,
        targets: impl Fn(&mut ShrinkPlan) -> Option<&mut Targets>,
    ) -> Result<(), TimeUp> {
        let mut index = 0;
        loop {
            let mut plan = self.best().clone();
            let Some(Targets::Nodes(nodes)) = targets(&mut plan) else {
                return Ok(());
            };
            if nodes.len() < 2 || index >= nodes.len() {
                return Ok(());
            }
            nodes.remove(index);
            if !self.try_plan(plan)? {
                index += 1;
            }
        }
    }

    /// Reduces a number to 1, or else halves the distance while that changes much.
    fn reduce(&mut self, number: &Dimension) -> Result<(), TimeUp> {
        let mut least = 1;
        loop {
            let now = (number.get)(self.best());
            if least >= now || 3 * least > 2 * now {
                return Ok(());
            }
            let mut plan = self.best().clone();
            (number.set)(&mut plan, least);
            if self.try_plan(plan)? {
                return Ok(());
            }
            least = ((least + now) / 2).max(least + 1);
        }
    }

    /// Runs the smallest plan again. If it fails less than half as often as those before, it was
    /// kept by luck, and the previous one counts: a reproduction should not need many runs.
    fn confirm_best(mut self) -> SmallestPlan {
        self.runner.begin_step("how often it fails");
        let seldom = self.usual_rate().share() / 2.0;
        loop {
            let number = self.kept.len() - 1;
            let (plan, before) = self.kept.swap_remove(number);
            let mut again = FailRate::default();
            let mut is_over = false;
            while again.runs < self.tries && !is_over {
                match self.runner.run(&plan, 0) {
                    PlanOutcome::Fails(_) => again.add(true),
                    PlanOutcome::Passes => again.add(false),
                    PlanOutcome::Refused | PlanOutcome::TimeUp => is_over = true,
                }
            }
            let is_seldom = f64::from(again.fails) < seldom * f64::from(again.runs);
            if !is_seldom || number == 0 || is_over {
                // After an early end, all runs together say more than the last few.
                let tally = if is_over { before.with(again) } else { again };
                return SmallestPlan {
                    plan,
                    number,
                    tally,
                };
            }
        }
    }
}

impl FailRate {
    fn add(&mut self, fails: bool) {
        self.runs += 1;
        self.fails += u32::from(fails);
    }

    fn with(self, more: FailRate) -> FailRate {
        FailRate {
            fails: self.fails + more.fails,
            runs: self.runs + more.runs,
        }
    }

    /// The share of failing runs, smoothed so that a few runs never give 0 or 1.
    fn share(self) -> f64 {
        f64::from(self.fails + 1) / f64::from(self.runs + 2)
    }

    /// The logarithm of a likelihood ratio: a plan that fails as often as this one, against one
    /// that fails far less often.
    fn log_ratio(self, fails: bool) -> f64 {
        let (often, seldom) = (self.share(), self.share() / RARITY_FACTOR);
        if fails {
            (often / seldom).ln()
        } else {
            ((1.0 - often) / (1.0 - seldom)).ln()
        }
    }
}

impl fmt::Display for FailRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.fails, plural(self.runs, "run"))
    }
}

/// Rounds to whole milliseconds, which are easier to read in a schedule.
fn round_to_ms(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tribunal_nemesis::FaultKind;
    use tribunal_nemesis::schedule::{Schedule, ScheduledFault};

    use super::*;

    /// A system that fails if a kill of n2 begins while n3 is paused and clients ask for two
    /// keys: so often.
    struct Invented {
        often: f64,
        /// How often anything else fails the same way.
        luck: f64,
        state: u64,
        runs: u32,
        /// Runs that there is time for.
        most: u32,
    }

    impl Invented {
        fn new(seed: u64, often: f64) -> Invented {
            Invented {
                often,
                luck: 0.0,
                state: seed,
                runs: 0,
                most: u32::MAX,
            }
        }

        /// A number from 0 to 1 (SplitMix64).
        fn draw(&mut self) -> f64 {
            self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            (mixed ^ (mixed >> 31)) as f64 / u64::MAX as f64
        }
    }

    impl PlanRunner for Invented {
        fn run(&mut self, plan: &ShrinkPlan, spare: u32) -> PlanOutcome {
            if self.runs + spare >= self.most {
                return PlanOutcome::TimeUp;
            }
            if plan.nodes < 3 {
                return PlanOutcome::Refused;
            }
            self.runs += 1;
            let is_on = |fault: &ScheduledFault, node| match &fault.targets {
                Targets::Nodes(nodes) => nodes.contains(&node),
                _ => false,
            };
            let of = |kind, node| {
                let faults = plan.faults.iter();
                faults.filter(move |it| it.fault == kind && is_on(it, node))
            };
            let met = of(FaultKind::Kill, 2).find(|kill| {
                of(FaultKind::Pause, 3).any(|pause| (pause.at..pause.end()).contains(&kill.at))
            });
            let (often, after) = match met {
                Some(kill) if plan.keys > 1 => (self.often, kill.at),
                _ => (self.luck, plan.time),
            };
            match self.draw() < often {
                true => PlanOutcome::Fails(after),
                false => PlanOutcome::Passes,
            }
        }
        fn begin_step(&mut self, _: &'static str) {}
        fn on_decision(&mut self, _: &ShrinkPlan, _: FailRate, _: bool) {}
    }

    /// A minute with 40 faults, of which two meet.
    fn plan() -> ShrinkPlan {
        let fault = |number: u64| {
            let (kind, nodes) = match number {
                23 => ("pause", r#""n1","n3""#),
                24 => ("kill", r#""n2","n4""#),
                _ if number.is_multiple_of(2) => ("kill", r#""n1""#),
                _ => ("pause", r#""n5""#),
            };
            let at = 1400 * number;
            format!(r#"{{"at":"{at}ms","for":"2s","fault":"{kind}","targets":[{nodes}]}}"#)
        };
        let faults: Vec<String> = (1..=40).map(fault).collect();
        let last = r#"{"fault":"kill","targets":["n1","n5"]}"#;
        let text = format!(r#"{{"faults":[{}],"last":{last}}}"#, faults.join(","));
        let schedule = Schedule::parse(Path::new("s.json"), &text, 5).unwrap();
        ShrinkPlan {
            last: schedule.last,
            time: Duration::from_secs(60),
            faults: schedule.faults,
            nodes: 5,
            clients: 10,
            keys: 12,
            rate: 500.0,
            pressure: Duration::ZERO,
            sizes: tribunal_workload::Sizes::Small,
            maintenance: false,
            is_paced: false,
        }
    }

    #[test]
    fn what_always_fails_becomes_as_small_as_can_be() {
        let mut invented = Invented::new(1, 1.0);
        let found = find_smallest(&mut invented, plan(), 5).unwrap();
        let shown: Vec<String> = found
            .plan
            .faults
            .iter()
            .map(|it| it.targets.to_string())
            .collect();
        assert_eq!(shown, ["n3", "n2"]);
        assert_eq!(found.plan.last.as_ref().unwrap().nodes().len(), 1);
        assert_eq!(found.tally, FailRate { fails: 5, runs: 5 });
        let ShrinkPlan {
            time,
            nodes,
            clients,
            keys,
            rate,
            ..
        } = found.plan;
        assert_eq!((nodes, clients, keys, rate), (3, 1, 2, 1.0));
        assert!(time < Duration::from_secs(4), "{time:?}");
        assert!(invented.runs < 120, "{} runs", invented.runs);
    }

    #[test]
    fn what_fails_now_and_then_becomes_small_too_and_luck_does_not_mislead() {
        for (often, luck) in [(0.8, 0.0), (0.5, 0.0), (0.3, 0.0), (0.9, 0.03)] {
            let (mut faults, mut misled) = (0, 0);
            for seed in 0..20 {
                let mut invented = Invented::new(seed, often);
                invented.luck = luck;
                let found = find_smallest(&mut invented, plan(), 10).unwrap();
                faults += found.plan.faults.len();
                misled += u32::from(found.tally.fails < 2);
            }
            assert!(
                faults <= 60 && misled <= 2,
                "{often}: {faults} faults, {misled} misled"
            );
        }
    }

    #[test]
    fn what_never_fails_again_is_given_up_after_so_many_runs() {
        let mut invented = Invented::new(1, 0.0);
        let tally = find_smallest(&mut invented, plan(), 7).unwrap_err();
        assert_eq!(tally, FailRate { fails: 0, runs: 7 });
    }

    #[test]
    fn when_the_time_is_up_the_smallest_so_far_is_told_with_how_often_it_fails() {
        let mut invented = Invented {
            most: 12,
            ..Invented::new(1, 1.0)
        };
        let found = find_smallest(&mut invented, plan(), 5).unwrap();
        assert!((2..40).contains(&found.plan.faults.len()), "{}", found.plan);
        assert_eq!(found.tally, FailRate { fails: 5, runs: 5 });
        assert_eq!(invented.runs, 12);
    }
}
