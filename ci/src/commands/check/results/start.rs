//! The empty results from which the stages of a check start. `CheckResults` explains each field.

use std::collections::BTreeSet;

use tribunal_search::Report;
use tribunal_search::bounds::Profile;
use tribunal_search::check::Omissions;

use super::{CheckResults, Gaps, Requests};
use crate::commands::check::frontier::Frontier;
use crate::commands::check::seeds::CheckSeeds;
use crate::commands::check::stages::CheckPlan;

impl<'a> CheckPlan<'a> {
    pub fn no_results(self) -> CheckResults<'a> {
        let CheckPlan {
            request, system, ..
        } = self;
        CheckResults {
            system,
            report: Report::without_searches(system, &request.options),
            is_all_generated: request.profiles.is_empty(),
            frontier: Frontier::new(system.settings(), request.options.bounds.nodes),
            requests: Requests::default(),
            gaps: Gaps::default(),
            due_goals: BTreeSet::new(),
            notes: Vec::new(),
            omissions: Omissions::default(),
            not_begun: 0,
            without_liveness: self.names_of(|profile| profile.skips_liveness),
            of_one_property: self.names_of(|profile| profile.property.is_some()),
            seeds: CheckSeeds::new(request, self.findings.clone(), self.began),
            generated: None,
            // The empty name selects the whole check, not one of its searches.
            repeat: request.command.line(""),
            missed_goals: Vec::new(),
            has_own_bounds: request.command.model.bounds.are_given(),
            is_shard: request.shard.is_some(),
            goes_on: true,
        }
    }

    /// Returns the names of the predefined searches that `is_meant` accepts. Returns none with
    /// `--property`, which overrides the searches' choice of properties.
    fn names_of(self, is_meant: fn(&Profile) -> bool) -> Vec<&'static str> {
        if self.request.options.property.is_some() {
            return Vec::new();
        }
        let meant = self
            .request
            .profiles
            .iter()
            .filter(|profile| is_meant(profile));
        meant.map(|profile| profile.name).collect()
    }
}
