//! The order of a check: first seeds, searches, last seeds, generated searches.

use std::path::Path;
use std::time::{Duration, Instant};

use tribunal_catalog::registered;
use tribunal_search::bounds::Profile;
use tribunal_search::registry::System;
use tribunal_search::report::Verdict;
use tribunal_search::{CheckOptions, Report};
use tribunal_terminal::units::Time;

use super::generated::{self, GeneratedRun};
use super::searches::{self, SearchPlan, SearchResults};
use super::seeds::CheckSeeds;
use super::{CheckArgs, is_found_by_usual_searches};

/// After one of the first seeds has failed, the searches get this many states, a few seconds' work.
/// If they find a violation too, its path is shorter.
const STATES_AFTER_SEED: u64 = 300_000;

/// The time for generated searches of a user's own protocol, if the user gives none.
const OWN_TIME: Duration = Duration::from_secs(10);

/// A check that is ready to begin.
pub struct CheckPlan<'a> {
    pub args: &'a CheckArgs,
    pub system: &'a dyn System,
    pub options: &'a CheckOptions,
    pub profiles: &'a [Profile],
    /// The folder for checkpoints.
    pub folder: Option<&'a Path>,
    pub began: Instant,
}

/// The results of all stages so far.
pub struct CheckResults<'a> {
    /// The reports of all searches as one.
    pub report: Report,
    pub seeds: CheckSeeds<'a>,
    pub generated: Option<GeneratedRun>,
    /// The command that repeats the search with the violation, or else the check.
    pub repeat: String,
    /// The goals that no search of this shard has reached. Those of another shard may.
    pub missed_goals: Vec<&'static str>,
    /// Whether the searches have left room for further stages.
    pub goes_on: bool,
}

impl CheckResults<'_> {
    /// A seed that fails counts like a search that does.
    pub fn verdict(&self) -> &Verdict {
        self.seeds.objection().unwrap_or(&self.report.verdict)
    }

    /// Whether a limit has ended a search before any violation was found.
    pub fn can_resume(&self) -> bool {
        let is_refuted_by_search = self.report.verdict == Verdict::Invalid;
        let is_refuted_by_seed = self.seeds.objection() == Some(&Verdict::Invalid);
        self.report.is_cut_short && !is_refuted_by_search && !is_refuted_by_seed
    }
}

impl<'a> CheckPlan<'a> {
    /// Runs the searches, with the seeds before and after them.
    pub fn search_and_simulate(&self) -> anyhow::Result<CheckResults<'a>> {
        let mut seeds = CheckSeeds::new(self.args, self.began);
        if self.begins_with_seeds() {
            seeds.run_first()?;
        }

        let SearchResults {
            mut report,
            refuting,
            has_overgrown,
        } = self.search(seeds.objection())?;
        if report.violated().next().is_some() {
            seeds.withdraw_objection();
        }
        let missed_goals = match self.args.shard {
            Some(_) => report.defer_goals(),
            None => Vec::new(),
        };

        // Seeds may still find what a search that was given up could not.
        let goes_on = match report.verdict {
            Verdict::Valid => self.args.is_unrestricted(),
            Verdict::Unknown(_) => has_overgrown,
            Verdict::Invalid => false,
        };
        if goes_on && self.system.simulates() {
            seeds.run_last()?;
            if let Some(Time(all)) = self.args.goes_on {
                seeds.run_until(all / 2, all.saturating_sub(self.began.elapsed()))?;
            }
        }

        Ok(CheckResults {
            report,
            seeds,
            generated: None,
            repeat: self.args.command_line(refuting),
            missed_goals,
            goes_on,
        })
    }

    /// Spends the remaining time on generated searches. One that finds a violation replaces the
    /// other results.
    pub fn generate_searches(&self, results: &mut CheckResults<'a>) -> anyhow::Result<()> {
        let is_settled = !results.goes_on || results.seeds.objection().is_some();
        let Some(time) = self.generation_time().filter(|_| !is_settled) else {
            return Ok(());
        };

        let (generated, refuted) = generated::search(self.system, self.args, time)?;
        results.generated = Some(generated);
        if let Some((report, repeat)) = refuted {
            results.report = report;
            results.repeat = repeat;
            results.seeds = CheckSeeds::new(self.args, self.began);
        }
        Ok(())
    }

    fn search(&self, objection: Option<&Verdict>) -> anyhow::Result<SearchResults> {
        let states_max = objection.map(|verdict| match verdict {
            Verdict::Invalid => STATES_AFTER_SEED,
            Verdict::Valid | Verdict::Unknown(_) => 0,
        });
        searches::run(SearchPlan {
            system: self.system,
            profiles: self.profiles,
            commands: &self.args.command_lines(self.profiles),
            options: self.options,
            folder: self.folder,
            may_give_up: self.args.is_unrestricted() && self.folder.is_none(),
            states_max,
            began: self.began,
        })
    }

    /// A wrong version that the searches are known to find needs no seeds before them: it is there to
    /// show its listed property, on the shortest path. That is known only of built-in systems.
    fn begins_with_seeds(&self) -> bool {
        let mut bugs = self.system.bugs().iter();
        let bug = bugs.find(|bug| Some(bug.name) == self.args.bug.as_deref());
        let is_known = bug.is_some_and(is_found_by_usual_searches) && !self.is_own();
        self.args.is_unrestricted() && self.system.simulates() && !is_known
    }

    /// The time for generated searches. Protocols without a written list get a little in any case.
    fn generation_time(&self) -> Option<Duration> {
        if let Some(Time(all)) = self.args.goes_on {
            return Some(all.saturating_sub(self.began.elapsed()));
        }
        let is_short = self.args.timeout.is_some() || self.args.shard.is_some();
        (!is_short && self.is_own()).then_some(OWN_TIME)
    }

    fn is_own(&self) -> bool {
        registered::is_own(self.system.name())
    }
}
