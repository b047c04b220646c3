//! Builds the report of `tribunal simulate`, which runs a cluster in virtual time once for each
//! seed. The input is the totals of all seeds that ran, and the shortened counterexample if one
//! failed. The report has the verdict, and an entry for each property and goal.
//!
//! A listed property looks like a tested one, so the report lists only those that the simulation
//! really checked.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::checking::judge;
use crate::checking::limits::Stop;
use crate::definition::system::{
    Clients, IS_ANSWERED, LEADER_STAYS, LEFT_BEHIND, STATE_IS_BOUNDED, TAKES_WRITES,
};
use crate::erased::dyn_system::{CheckKind, SystemSpec};
use crate::results::hints::with_general_hints;
use crate::results::report::{PropertyReport, Verdict};

use super::counts::Counts;
use super::liveness::{
    self, BACKUP_IS_REFUSED, JudgedSeeds, PROGRESS, SERVES_NOBODY, TYPO_IS_FORGIVEN,
};
use super::seed::{SeedRun, SimSetup};
use super::seeds::SeedTotals;
use super::shorten::SeedFinding;
use super::{Seeds, SimulateOptions};

/// The result of a simulation for the seeds that it ran.
#[derive(Clone, Debug)]
pub struct Report {
    /// The system.
    pub system: &'static str,
    /// The seeded bug, if any.
    pub bug: Option<&'static str>,
    /// The system's own settings, with the values that seeds choose from.
    pub settings: Vec<(&'static str, Vec<u8>)>,
    /// The requested seeds.
    pub seeds: Seeds,
    /// The number of seeds that were run, from the first.
    pub seeds_run: u64,
    /// The conclusion.
    pub verdict: Verdict,
    /// The time that the seeds took. It leaves out the time for shortening a counterexample.
    pub time: Duration,
    /// Counters of all seeds.
    pub counts: Counts,
    /// A digest of all actions, their virtual times and the resulting nodes. The same program gives
    /// the same digest for the same seeds.
    pub digest: u64,
    /// The failing seed whose counterexample is reported. That is usually the first that fails, but
    /// a later one may have a shorter path.
    pub failing: Option<FailingSeed>,
    /// All properties, and all goals with the number of seeds that reached them.
    pub properties: Vec<PropertyReport>,
}

/// A failing seed.
#[derive(Clone, Debug)]
pub struct FailingSeed {
    /// The seed.
    pub seed: u64,
    /// The first failing seed, whose path may be longer.
    pub first: u64,
    /// The conditions that the seed chose, such as the cluster size, delays and faults, as text.
    pub conditions: Vec<(&'static str, String)>,
    /// The number of random actions up to the violation, before the path was shortened.
    pub drawn: usize,
}

impl FailingSeed {
    pub(super) fn of(run: &SeedRun, setup: &SimSetup<'_>) -> Self {
        FailingSeed {
            seed: run.seed,
            first: run.seed,
            conditions: run.conditions.named((setup.spec.settings)()),
            drawn: run.taken.len(),
        }
    }

    /// Records that shortening has moved the path to a smaller cluster than the seed chose.
    pub(super) fn note_fewer_nodes(&mut self, nodes: u8) {
        // The first condition is the number of nodes.
        let (_, node_count) = &mut self.conditions[0];
        let original = std::mem::replace(node_count, nodes.to_string());
        self.conditions
            .insert(1, ("nodes before shrinking", original));
    }
}

/// The properties that simulations check for every system, with their descriptions.
const BUILT_IN: [(&str, &str); 11] = [
    // The code never panics.
    judge::BUILT_IN[0],
    judge::ABOUT_DEAD_MESSAGES,
    (
        PROGRESS,
        "once enough nodes are healed, they complete an operation",
    ),
    (
        TAKES_WRITES,
        "a connected majority takes writes, also while the other nodes keep some of their links",
    ),
    (
        LEFT_BEHIND,
        "once all faults have ended, the nodes finish what is still open",
    ),
    (
        IS_ANSWERED,
        "once all faults have ended, each healed node answers every request that it has received",
    ),
    (
        LEADER_STAYS,
        "once all faults have ended, a leader stays in office, with and without load",
    ),
    (
        STATE_IS_BOUNDED,
        "the state of a node does not grow with the number of finished operations",
    ),
    (
        SERVES_NOBODY,
        "a node that starts with an empty folder serves no client before it has heard from a peer",
    ),
    (
        BACKUP_IS_REFUSED,
        "peers refuse a node whose folder lacks a write of which they have heard",
    ),
    (
        TYPO_IS_FORGIVEN,
        "a node that was refused with a mistyped folder can return with its own",
    ),
];

impl Report {
    pub(super) fn new(
        setup: &SimSetup<'_>,
        options: &SimulateOptions,
        totals: SeedTotals,
        time: Duration,
        finding: Option<SeedFinding>,
    ) -> Self {
        let SimSetup { spec, bug, .. } = *setup;
        let found = finding.as_ref();
        let verdict = verdict(spec, options, &totals, found.is_some());
        let system = (spec.build)(&(spec.default_bounds)(), bug);

        let own_properties = system.properties().into_iter();
        let checked_properties = own_properties
            .filter(|property| !property.is_optional)
            // A `Recoverable` property says that some path leads to a good state. Refuting that
            // takes a search of all paths, and a seed follows only one. The exception is a property
            // of the final state (`is_of_end`).
            .filter(|it| it.is_of_end() || !matches!(it.check, CheckKind::Recoverable(_)))
            .map(|property| (property.name, property.about))
            .chain(BUILT_IN)
            // A system may declare that a message is *dead*, and can have no more effect. That only
            // holds for the correct system, so it is not checked with a seeded bug.
            .filter(|(name, _)| bug.is_none() || *name != judge::DEAD_MESSAGES)
            // Leave out the liveness properties that no seed has tested.
            .filter(|(name, _)| {
                let is_broken = found.is_some_and(|found| found.broken.property == *name);
                is_broken || !liveness::is_untested(name, &totals.counts)
            })
            .map(|(name, about)| {
                let mut report = PropertyReport::always(name, about, verdict == Verdict::Valid);
                if let Some(found) = found.filter(|found| found.broken.property == name) {
                    let is_shortest = false;
                    report.set_violation(found.broken.why.clone(), found.path.clone(), is_shortest);
                    report.script = Some(found.script.clone());
                    report.hint = with_general_hints([found.faults.clone()], spec, name);
                }
                report
            });

        // Sort the goals in the system's order, followed by the goals that only some seeds have.
        let names: Vec<_> = system.goals().iter().map(|goal| goal.name).collect();
        let position = |name| names.iter().position(|other| *other == name);
        let mut goals: Vec<_> = totals.counts.goals.iter().collect();
        goals.sort_by_key(|(name, _)| position(**name).unwrap_or(names.len()));
        // Show a goal that no seed reached as "not reached", instead of unknown. That is no
        // violation, because another seed might reach it.
        let is_count_final = true;
        let goal_reports = goals
            .iter()
            .map(|(name, it)| PropertyReport::goal(name, it.about, it.runs, is_count_final));
        let properties = checked_properties.chain(goal_reports).collect();

        let mut counts = totals.counts;
        // Add the number of seeds that checked each liveness property, which `judged` reads.
        liveness::add_tallies(spec, &mut counts);
        let with_distinct_values =
            |(name, all)| (name, BTreeSet::from_iter(all).into_iter().collect());
        Report {
            system: spec.name,
            bug,
            settings: setup
                .space
                .varied
                .iter()
                .cloned()
                .map(with_distinct_values)
                .collect(),
            seeds: options.seeds,
            seeds_run: totals.seeds,
            properties,
            verdict,
            time,
            digest: totals.digest,
            counts,
            failing: finding.map(|finding| finding.failing),
        }
    }

    /// For each liveness property, the seeds that checked it. Empty if a seed failed, because that
    /// seed stopped at its violation and skipped its later checks.
    pub fn judged(&self) -> Vec<JudgedSeeds> {
        if self.failing.is_some() {
            return Vec::new();
        }
        liveness::judged_seeds(&self.counts, self.seeds_run)
    }

    /// Seeds per second.
    pub fn seeds_per_second(&self) -> f64 {
        self.seeds_run as f64 / self.time.as_secs_f64().max(1e-9)
    }

    /// Actions per second.
    pub fn steps_per_second(&self) -> f64 {
        self.counts.steps as f64 / self.time.as_secs_f64().max(1e-9)
    }
}

/// Decides the verdict. Without a violation, it is valid only if all seeds ran, something was
/// tested, and every history could be checked. Otherwise it is unknown.
fn verdict(
    spec: &SystemSpec,
    options: &SimulateOptions,
    totals: &SeedTotals,
    has_violation: bool,
) -> Verdict {
    let covered = format!("{} of {} seeds ran", totals.seeds, options.seeds.count());
    let has_clients = spec.clients != Clients::None;
    let [completed_operations, _open, _failed] = totals.counts.operations;
    // `ended` is the reason why the simulation stopped early, if it did.
    match totals.ended {
        _ if has_violation => Verdict::Invalid,
        Some(Stop::Time) => {
            let limit = options.timeout.unwrap_or_default();
            Verdict::Unknown(format!("stopped by the time limit of {limit:?}; {covered}"))
        }
        Some(_) => Verdict::Unknown(format!("interrupted; {covered}")),
        // A simulation that tested nothing is not valid.
        None if !has_clients && totals.counts.steps == 0 => {
            Verdict::Unknown("nothing happened in any seed".to_owned())
        }
        None if has_clients && completed_operations == 0 => {
            Verdict::Unknown("no operation was answered in any seed".to_owned())
        }
        // `unjudged` is the first seed whose history was too hard to check.
        None => totals.unjudged.map_or(Verdict::Valid, |seed| {
            Verdict::Unknown(format!(
                "a history has too many open operations to check it, first in seed {seed}"
            ))
        }),
    }
}
