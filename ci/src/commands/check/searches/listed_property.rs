//! Looks for the violation that a seeded bug is known for.
//!
//! `tribunal list bugs` says which property a seeded bug violates, its *listed property*. But a
//! search stops at its first violation, which is often of another property, and comes long before.
//! So the check briefly runs the remaining searches with only the listed property, and reports both
//! violations.

use std::time::{Duration, Instant};

use tribunal_search::registry::System;
use tribunal_search::{CheckOptions, Report};
use tribunal_terminal::output::joined;

use super::{Searches, has_violation};
use crate::commands::check::model_choice::profile_options;

/// The time limit for finding a violation of a seeded bug's listed property.
const LISTED_PROPERTY_TIME_MAX: Duration = Duration::from_secs(15);

impl Searches<'_> {
    /// Returns the listed property, if a search has violated only others.
    pub(super) fn listed_property_to_seek(&self, report: &Report) -> Option<&'static str> {
        // With `--property`, the user wants only that property.
        if !has_violation(report) || self.plan.options.property.is_some() {
            return None;
        }
        unrefuted_listed_property(self.plan.system, report)
    }

    /// Adds the `report` of the search at `index`, and then looks for a violation of `property`.
    pub(super) fn seek_listed_property(
        &mut self,
        index: usize,
        report: Report,
        property: &str,
        timeout: Option<Duration>,
    ) {
        self.announce_violation(index, &report, property);
        self.reports.push((self.plan.profiles[index].name, report));
        self.search_property(index, property, timeout);
    }

    /// Prints a violation at once, because the search for the bug's listed property may take a
    /// while.
    fn announce_violation(&mut self, index: usize, report: &Report, listed: &str) {
        let first = report.violated().next();
        let named = first.map(|it| (it.name, it.why.as_deref().unwrap_or_default()));
        let command = self.plan.commands[index].clone();
        self.plan.findings.keep_violation(named, command);

        self.line.finish();
        let violated = joined(report.violated().map(|property| property.name), ", ");
        eprintln!("found a violation of {violated}; looking for one of {listed} too");
    }

    /// Looks for a violation of one property, in the searches from `first` on.
    fn search_property(&mut self, first: usize, property: &str, timeout: Option<Duration>) {
        let began = Instant::now();
        let limit = timeout.map_or(LISTED_PROPERTY_TIME_MAX, |time| {
            time.min(LISTED_PROPERTY_TIME_MAX)
        });

        for (index, profile) in self.plan.profiles.iter().enumerate().skip(first) {
            let Some(time) = limit.checked_sub(began.elapsed()) else {
                return;
            };
            let options = CheckOptions {
                checkpoint: None,
                property: Some(property.to_owned()),
                timeout: Some(time),
                ..profile_options(profile, self.plan.options)
            };
            if let Ok(report) = self.search(index, &options)
                && has_violation(&report)
            {
                self.reports.push((profile.name, report));
                return;
            }
        }
    }
}

/// Returns the listed property of the seeded bug, if the search checks it but has not refuted it.
fn unrefuted_listed_property(system: &dyn System, report: &Report) -> Option<&'static str> {
    let mut bugs = system.bugs().iter();
    let listed = bugs.find(|bug| Some(bug.name) == report.bug)?.property;
    let is_known = report.violated().any(|violated| violated.name == listed);
    let mut judged = report.properties.iter();
    (!is_known && judged.any(|property| property.name == listed)).then_some(listed)
}
