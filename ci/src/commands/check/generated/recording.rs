//! Adds the outcome of one generated search to the results of a check.
//!
//! A violation ends the check. A search that grows too large is simply dropped. A goal that one
//! search misses is no violation, since a wider search may reach it.
//!
//! In a *trial*, the generator tries to allow any number of some event, such as duplicated
//! messages. If a trial fails, a search with a finite bound follows.

use tribunal_search::generator::GeneratedSearch;
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_search::{CheckError, Granularity, Limit, Report};

use super::batch::command_of;
use super::{Generation, SearchResult};
use crate::commands::check::check_error;
use crate::commands::check::frontier::CompleteSearch;
use crate::commands::check::results::CheckResults;
use crate::commands::check::searches::has_violation;

impl Generation<'_> {
    /// Adds a search to the results. If Ctrl-C, the time limit or a lack of memory cut it short,
    /// returns that reason. A search that was only too large stops no other.
    pub(super) fn record_search(
        &mut self,
        search: &GeneratedSearch,
        result: SearchResult,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<Option<String>> {
        self.generator.record(search, result.as_ref().ok());
        let has_write = search.profile.bounds.get(Limit::Operations) > 0;
        self.evidence.has_tried_write |= has_write;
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
            // This also ends the check, by clearing `goes_on`.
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

        // A trial may find a violation only after dozens of its events. The cause may be just a
        // counter that overflows, so the search *dismisses* it. Note that once for each property.
        if let Some(property) = outcome.dismissed.filter(|it| self.dismissed.insert(it)) {
            results.notes.push(format!(
                "{property} is violated after dozens of duplicates or crashes, as when a counter \
                 overflows. That does not count here; `{}` shows it",
                command()
            ));
        }

        if !report.is_cut_short {
            self.count_complete(&report);
            self.evidence.has_complete_write |= has_write;
            let complete = CompleteSearch::of(search.profile.bounds, &report);
            let checks_all_properties = search.profile.property.is_none();
            results.add_complete(complete, &outcome.reached, checks_all_properties);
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
    /// the whole check. Otherwise it is ignored, or set aside as `Evidence`.
    fn record_error(&mut self, search: &GeneratedSearch, error: CheckError) -> anyhow::Result<()> {
        use CheckError::{Bounds, Endless, PrefixDoesNotFit, PrefixNeeds};

        match error {
            Bounds(_) | Endless { .. } if search.is_trial() => {}
            // Some features exclude each other. The report lists pairs that never meet.
            error @ (Bounds(_) | PrefixNeeds { .. } | PrefixDoesNotFit { .. }) => {
                self.evidence.refusal.get_or_insert(error);
            }
            // An endless search counts as cut short, like any search with too many states.
            error @ Endless { .. } => {
                self.evidence.endless.get_or_insert(error);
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
