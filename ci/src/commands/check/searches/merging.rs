//! Merges the reports of a system's predefined searches into one.

use tribunal_search::Report;
use tribunal_search::report::Verdict;

use super::{SearchResults, Searches, UnfitPrefix};

impl Searches<'_> {
    /// `unfit_prefix` is a prefix whose steps the system could not take. It is reported only if the
    /// verdict is not invalid anyway.
    pub(super) fn finish(
        mut self,
        unfit_prefix: Option<UnfitPrefix>,
    ) -> anyhow::Result<SearchResults> {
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
            // A prefix, such as an election, is something that the system must be able to do, like
            // a goal. So it counts as a missed goal, which makes the verdict invalid.
            report.miss(prefix, why);
        }

        Ok(SearchResults {
            report,
            refuting,
            has_overgrown: self.was_first_unknown_abandoned,
            omissions: self.omissions,
            complete: self.complete,
        })
    }

    /// Counts a generic search in which nothing happened as valid, unless all were like that.
    ///
    /// A system that predefines no searches gets *generic* ones, which are not tailored to it. Some
    /// of them allow no timeouts, and a protocol may do nothing before its first timeout. Such an
    /// empty search would otherwise make the verdict unknown.
    fn excuse_empty_generic_searches(&mut self) {
        let is_empty = |report: &Report| report.states_unique < 2 && !report.is_cut_short;
        // Every generic search runs only on request, since a default check generates wider ones. A
        // system with searches of its own has some that always run.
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
}
