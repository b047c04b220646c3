//! Says in the report of `tribunal simulate` how often each progress property was really checked,
//! and why not in the other seeds. A *seed* is one random simulation. A line of the report reads:
//!
//! ```text
//! A Healthy Leader Stays: checked in 110 of 1,000 seeds; not without a leader that must stay;
//! not in seven of eight seeds, to save time
//! ```
//!
//! The first reason is the system's, its *exemption*. The second is the simulator's own. `TALLIES`
//! has one entry for each such line. The code says *judged* for "checked".
//!
//! A seed that checks a property *reaches* a goal for it, and `Counts::goals` adds up the seeds of
//! each goal. After all seeds, `add_tallies` turns those numbers into lines.

use crate::definition::system::{
    Clients, IS_ANSWERED, LEADER_STAYS, LEFT_BEHIND, STATE_IS_BOUNDED, TAKES_WRITES,
};
use crate::erased::dyn_system::SystemSpec;
use crate::simulate::counts::{Counts, GoalCount};

use super::wrong_folders::{BACKUP_IS_REFUSED, MISTYPED, RESTORED, TYPO_IS_FORGIVEN};
use super::{PROGRESS, SERVES_NOBODY, answers, leaders, leaks, lone_node, partial, progress};

/// The number of seeds in which a progress property was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JudgedSeeds {
    /// The property, or a case of it.
    pub name: &'static str,
    /// The number of seeds that checked the property.
    pub judged: u64,
    /// The number of seeds that ran.
    pub seeds: u64,
    /// A description of the other seeds, if there are any. It completes "judged in 7 of 9 seeds;
    /// not …".
    pub exemption: Option<String>,
}

impl JudgedSeeds {
    /// The name of a further count, which exists only if the history of a seed was too hard to judge.
    pub const WHOLE_HISTORY: &str = "The whole history";
}

/// A line of the report: a progress property or a case of it, and how to count the seeds that
/// checked it.
struct Tally {
    /// The words that begin the line.
    label: &'static str,
    property: &'static str,
    /// The name of the goal that a seed reaches if it checks this property. Without a goal, the
    /// count is [`Counts::healed`]: the seeds whose healed nodes completed an operation.
    goal: Option<&'static str>,
    /// The simulator's reason to skip a seed. It follows "not".
    simulators_reason: &'static str,
    /// The system's reason to skip a seed, if the system names none itself. It follows "not" too.
    default_exemption: &'static str,
}

/// The reason for the slow checks, which only every eighth seed has.
const NOT_THOROUGH: &str = "in seven of eight seeds, to save time";

/// The goal that counts the seeds whose history was judged only in part.
pub(in crate::simulate) const UNJUDGED_HISTORY: (&str, &str) = (
    "a history is too hard to judge",
    "where the search for an order of many open operations gave up",
);

/// The lines of the report. Each goal is a pair of its name (`.0`) and its description.
const TALLIES: [Tally; 7] = [
    // The healed nodes complete an operation.
    Tally {
        label: PROGRESS,
        property: PROGRESS,
        goal: None,
        simulators_reason: "where clients had no operation left",
        default_exemption: "where the system promises no progress",
    },
    // A case of the same property: they do so while other nodes stay down.
    Tally {
        label: "A Healed Core Makes Progress, with nodes down",
        property: PROGRESS,
        goal: Some(progress::WITH_NODES_DOWN.0),
        simulators_reason: "where a seed heals all nodes",
        default_exemption: "where the system needs more nodes",
    },
    // A connected majority takes writes while the other nodes run and keep some of their links.
    Tally {
        label: TAKES_WRITES,
        property: TAKES_WRITES,
        goal: Some(partial::PARTITIONED.0),
        // Two nodes have no minority to cut off. A seed *borrows* settings if it takes their values
        // from the system's searches, and the system's promise may not hold for those. Of the
        // remaining seeds, all with an even number of nodes are checked, and a quarter of the
        // others.
        simulators_reason: "with two nodes or borrowed settings, nor in most seeds of odd size",
        default_exemption: "where the system does not promise it",
    },
    // The healed nodes finish all *open* work, such as bringing a replica up to date.
    Tally {
        label: LEFT_BEHIND,
        property: LEFT_BEHIND,
        goal: Some(progress::SETTLES.0),
        simulators_reason: "where nothing was open",
        default_exemption: "where the system names nothing to finish",
    },
    // Each healed node responds to a new request.
    Tally {
        label: "Whoever Asks Is Answered, for new requests",
        property: IS_ANSWERED,
        goal: Some(answers::ALL_ANSWER.0),
        simulators_reason: NOT_THOROUGH,
        default_exemption: "where the system may keep a client waiting",
    },
    // Without faults, a leader keeps its office.
    Tally {
        label: LEADER_STAYS,
        property: LEADER_STAYS,
        goal: Some(leaders::WATCHED.0),
        simulators_reason: NOT_THOROUGH,
        default_exemption: "without a leader that must stay",
    },
    // A node's state does not grow with finished operations.
    Tally {
        label: STATE_IS_BOUNDED,
        property: STATE_IS_BOUNDED,
        goal: Some(leaks::MEASURED.0),
        simulators_reason: NOT_THOROUGH,
        default_exemption: "where the system may grow or keep a client waiting",
    },
];

/// The properties that few systems promise, each with its goal. They have no tally, which would
/// appear in every system's report.
const UNTALLIED: [(&str, &str); 3] = [
    (SERVES_NOBODY, lone_node::LEFT_ALONE.0),
    (BACKUP_IS_REFUSED, RESTORED.0),
    (TYPO_IS_FORGIVEN, MISTYPED.0),
];

impl Tally {
    fn judged(&self, counts: &Counts) -> u64 {
        match self.goal {
            Some(goal) => counts.goals.get(goal).map_or(0, |count| count.runs),
            None => counts.healed,
        }
    }
}

/// Returns whether this is a property of the liveness phase that no seed has checked.
pub(in crate::simulate) fn is_untested(property: &str, counts: &Counts) -> bool {
    if let Some((_, goal)) = UNTALLIED.iter().find(|(name, _)| *name == property) {
        return !counts.goals.contains_key(goal);
    }

    // If a property has several tallies, the first is for the whole property, and the others for
    // cases.
    let tally = TALLIES.iter().find(|tally| tally.property == property);
    tally.is_some_and(|tally| tally.judged(counts) == 0)
}

/// Stores the result of each tally until `judged_seeds` words it.
///
/// `Counts` is a public struct, so a new field would break its users. Each result is therefore
/// stored like a goal, under its label, and with the exemption in place of a goal's description.
pub(in crate::simulate) fn add_tallies(spec: &SystemSpec, counts: &mut Counts) {
    // The other properties are about requests, so they need clients.
    let applies = |it: &&Tally| spec.clients != Clients::None || it.property == LEFT_BEHIND;
    for tally in TALLIES.iter().filter(applies) {
        let exemption = (spec.exemption)(tally.property).unwrap_or(tally.default_exemption);
        let stored = GoalCount {
            about: exemption,
            runs: tally.judged(counts),
        };
        counts.goals.insert(tally.label, stored);
    }
}

/// Reads back the tallies that [`add_tallies`] has stored.
pub(in crate::simulate) fn judged_seeds(counts: &Counts, seeds: u64) -> Vec<JudgedSeeds> {
    let mut all = Vec::new();
    for tally in &TALLIES {
        let Some(stored) = counts.goals.get(tally.label) else {
            continue;
        };
        let (systems_reason, judged) = (stored.about, stored.runs);
        let were_some_skipped = judged != seeds;
        let exemption =
            were_some_skipped.then(|| format!("{systems_reason}; not {}", tally.simulators_reason));
        all.push(JudgedSeeds {
            name: tally.label,
            judged,
            seeds,
            exemption,
        });
    }

    let (goal, exemption) = UNJUDGED_HISTORY;
    all.extend(counts.goals.get(goal).map(|unjudged| JudgedSeeds {
        name: JudgedSeeds::WHOLE_HISTORY,
        judged: seeds - unjudged.runs,
        seeds,
        exemption: Some(exemption.to_owned()),
    }));
    all
}
