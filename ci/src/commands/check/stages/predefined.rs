//! The stage of a check that runs the system's predefined searches, each a `Profile`, and adds
//! their results. A few random simulations (`results.seeds`) may have come before it.

use tribunal_search::Report;
use tribunal_search::bounds::Profile;
use tribunal_search::report::Verdict;

use super::{CheckPlan, STATES_AFTER_SEED};
use crate::commands::check::results::CheckResults;
use crate::commands::check::searches::{self, SearchPlan};

impl CheckPlan<'_> {
    /// With `may_give_up`, a search that grows far beyond its usual size is abandoned.
    pub(super) fn run_predefined(
        self,
        may_give_up: bool,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<()> {
        let request = self.request;
        let states_max = match results.seeds.failed() {
            Some(_) => Some(STATES_AFTER_SEED),
            // The user has pressed Ctrl-C during the simulations, so the searches must end at once.
            None if results.seeds.is_interrupted() => Some(0),
            None => None,
        };
        let searched = searches::run(SearchPlan {
            system: self.system,
            profiles: &request.profiles,
            commands: &request.command.lines(&request.profiles),
            options: &request.options,
            folder: request.checkpoints.as_deref(),
            may_give_up,
            states_max,
            journal: self.journal,
            findings: self.findings,
            began: self.began,
        })?;

        let mut report = searched.report;
        // Drop a simulation's violation if a search violated the same property, because the
        // search's path is shorter.
        results.seeds.defer_to(&report);
        // Another shard may reach the goals that this one missed. So they are no violation here,
        // and `tribunal merge` decides when it joins the shards.
        if results.is_shard {
            results.missed_goals = report.defer_goals();
        }
        // Record the searches that visited all their states, for the frontier.
        for complete in searched.complete {
            let checks_all_properties = complete.judges_all;
            results.add_complete(complete.search, &complete.reached, checks_all_properties);
        }

        results.goes_on = may_go_on(&report, searched.has_overgrown);

        let has_begun =
            |profile: &Profile| report.profiles.iter().any(|it| it.name == profile.name);
        results.not_begun = request.profiles.iter().filter(|it| !has_begun(it)).count();
        results.omissions = searched.omissions;
        // The command of the search with the violation, or of the whole check if there is none.
        results.repeat = request.command.line(searched.refuting);
        results.report = report;
        Ok(())
    }
}

/// Returns whether the later stages may run. `was_abandoned` is true if the first search with an
/// unknown verdict was abandoned for its size. Only that first reason counts.
fn may_go_on(report: &Report, was_abandoned: bool) -> bool {
    match report.verdict {
        Verdict::Valid => true,
        Verdict::Invalid => false,
        // Later stages may still find a violation.
        Verdict::Unknown(_) if was_abandoned => true,
        // Ctrl-C, time or memory cut a search short, and must end the later stages too. Otherwise
        // all searches ended, and one has only left a property undecided.
        Verdict::Unknown(_) => !report.is_cut_short,
    }
}
