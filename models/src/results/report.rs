//! The result of `tribunal check`, as data for its printed report and for users of the library.
//!
//! Each search yields a `Report`, with a `PropertyReport` for each property and goal. A check with
//! several searches merges their reports into one. That has the sums of their counts, the bounds
//! and the prefix of the last search, and a `ProfileReport` as the summary of each search.
//!
//! Two things can restrict a search. Its *bounds* give a number for each `Limit`, such as two
//! crashes, and a search that reaches them is still complete. A limit on its *resources* (time,
//! memory or states) cuts it short, and leaves results unknown.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::definition::bounds::{Granularity, Limit, Setting};
use crate::engine::Engine;
use crate::results::coverage::ActionKind;
use crate::results::script::Script;

/// The result of one search, or the merged result of all searches of a check.
#[derive(Clone, Debug)]
pub struct Report {
    /// The system.
    pub system: &'static str,
    /// The seeded bug, if any.
    pub bug: Option<&'static str>,
    /// The way in which the nodes' host completes writes to disk: at once, or in steps of their
    /// own. The flag `--host` sets it.
    pub host: Granularity,
    /// All bounds by name.
    pub bounds: Vec<(&'static str, u64)>,
    /// The system's own settings, which `bounds` includes.
    pub settings: &'static [Setting],
    /// The prefix that the search started from, if any.
    pub from: Option<&'static str>,
    /// The engine that performed the search.
    pub engine: Engine,
    /// The salt of the fingerprints, the hashes by which a search recognises visited states.
    pub salt: u64,
    /// The conclusion.
    pub verdict: Verdict,
    /// Generated states, including repeated ones.
    pub states_generated: u64,
    /// Unique states.
    pub states_unique: u64,
    /// Unique states that the *recovery properties* have visited. These test liveness: from a state
    /// of the search, they look for a way without faults to a good state.
    pub states_on_ways: u64,
    /// The number of states on the longest explored path.
    pub depth: u64,
    /// The duration.
    pub time: Duration,
    /// True if the search was stopped before it visited every state: by a limit on resources or on
    /// the depth, or by the user.
    pub is_cut_short: bool,
    /// The highest observed memory use of the process, if it can be measured.
    pub memory_peak: Option<u64>,
    /// The bounds that disabled an action in some state.
    pub limits_hit: Vec<Limit>,
    /// The kinds of events that the system can have, but that never happened. Each is named by the
    /// bound that counts it, such as `Limit::Crashes`.
    pub never: Vec<Limit>,
    /// The number of actions of each kind.
    pub actions: Vec<(ActionKind, u64)>,
    /// All properties and goals.
    pub properties: Vec<PropertyReport>,
    /// The kinds of messages that were sent, and whether any node ever reacted.
    pub messages: Vec<(String, bool)>,
    /// The results of the separate searches, if there were several.
    pub profiles: Vec<ProfileReport>,
}

/// The summary of one of several searches. *Profile* is the word of `--profile` for a search.
#[derive(Clone, Debug)]
pub struct ProfileReport {
    /// The name.
    pub name: &'static str,
    /// All bounds by name.
    pub bounds: Vec<(&'static str, u64)>,
    /// The prefix that the search started from, if any.
    pub from: Option<&'static str>,
    /// The conclusion.
    pub verdict: Verdict,
    /// The violated property, the missed goal or the resource that ran out, unless the search is
    /// valid.
    pub why: Option<String>,
    /// The goal that the search did not reach, if that is why it is invalid.
    pub missed_goal: Option<&'static str>,
    /// Generated states, including repeated ones.
    pub states_generated: u64,
    /// Unique states.
    pub states_unique: u64,
    /// The duration.
    pub time: Duration,
}

/// The conclusion of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every state within the bounds satisfies the properties, and every goal was reached.
    Valid,
    /// A property is violated, or a goal is unreachable.
    Invalid,
    /// The search could not decide, as when a limit on resources ended it. The text says why.
    Unknown(String),
}

/// The result for one property or goal.
#[derive(Clone, Debug)]
pub struct PropertyReport {
    /// The name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The kind: an invariant that must always hold, or a goal that must be reached.
    pub kind: PropertyKind,
    /// The result.
    pub result: PropertyResult,
    /// True for a goal that states the bounds that it needs. Every search with such bounds must
    /// then reach it. For any other goal, one search of the check is enough.
    pub everywhere: bool,
    /// For a goal, the number of unique states that reach it. For a recovery property, the number
    /// of states from which a recovery was demanded.
    pub count: Option<u64>,
    /// For a goal that only asks that some kind of action happens, that kind.
    pub action: Option<ActionKind>,
    /// The reason for a violation. A recovery property may also be unknown, because its search for
    /// a recovery from some state was cut short. This then describes the nodes in that state.
    pub why: Option<String>,
    /// A common cause of the violation, if the path shows it.
    pub hint: Option<String>,
    /// The path to the violation.
    pub path: Vec<PathStep>,
    /// True if no shorter path exists within the bounds.
    pub is_shortest: bool,
    /// The path as a script for real processes.
    pub script: Option<Script>,
}

/// The kind of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropertyKind {
    /// An invariant, which must hold in every state.
    Always,
    /// A goal: some state must reach it.
    Sometimes,
}

/// The result for a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropertyResult {
    /// The property holds in every state.
    Holds,
    /// The property is violated in the last state of the path.
    Violated,
    /// The goal was reached.
    Reached,
    /// No state reaches the goal.
    NotReached,
    /// Nothing happened that could have violated the property.
    NotTested,
    /// The search ended too early to know.
    Unknown,
}

/// One step of a path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PathStep {
    /// The number, from 1.
    #[serde(rename = "step")]
    pub number: usize,
    /// True if the step belongs to the prefix.
    pub prefix: bool,
    /// A description of the action.
    pub action: String,
    /// The changes, one per line.
    pub changes: Vec<String>,
}

impl PropertyKind {
    /// The word in reports.
    pub fn word(self) -> &'static str {
        match self {
            PropertyKind::Always => "always",
            PropertyKind::Sometimes => "sometimes",
        }
    }
}

impl PropertyResult {
    /// The word in reports.
    pub fn word(self) -> &'static str {
        match self {
            PropertyResult::Holds => "holds",
            PropertyResult::Violated => "violated",
            PropertyResult::Reached => "reached",
            PropertyResult::NotReached => "not reached",
            PropertyResult::NotTested => "not tested",
            PropertyResult::Unknown => "unknown",
        }
    }
}

impl PropertyReport {
    /// Reports a property without a violation. The property holds if the search has visited every
    /// state (`is_complete`), and is unknown otherwise.
    pub(crate) fn always(name: &'static str, about: &'static str, is_complete: bool) -> Self {
        PropertyReport {
            name,
            about,
            kind: PropertyKind::Always,
            result: match is_complete {
                true => PropertyResult::Holds,
                false => PropertyResult::Unknown,
            },
            everywhere: false,
            count: None,
            action: None,
            why: None,
            hint: None,
            path: Vec::new(),
            is_shortest: false,
            script: None,
        }
    }

    /// Reports a goal that `count` states have reached. Only a complete search can show that a goal
    /// is unreachable.
    pub(crate) fn goal(
        name: &'static str,
        about: &'static str,
        count: u64,
        is_complete: bool,
    ) -> Self {
        PropertyReport {
            kind: PropertyKind::Sometimes,
            result: match count {
                1.. => PropertyResult::Reached,
                0 if is_complete => PropertyResult::NotReached,
                0 => PropertyResult::Unknown,
            },
            count: Some(count),
            ..Self::always(name, about, is_complete)
        }
    }

    /// Returns whether this result makes the verdict invalid.
    pub(crate) fn is_refuted(&self) -> bool {
        matches!(
            self.result,
            PropertyResult::Violated | PropertyResult::NotReached
        )
    }

    pub(crate) fn set_violation(&mut self, why: String, path: Vec<PathStep>, is_shortest: bool) {
        self.result = PropertyResult::Violated;
        self.why = Some(why);
        self.path = path;
        self.is_shortest = is_shortest;
    }
}

impl Report {
    /// The chance that a hash collision hid a state: n² / 2⁶⁵ for ideal 64-bit fingerprints. A
    /// collision can hide a violation but never invent one.
    pub fn collision_probability(&self) -> f64 {
        let states = (self.states_unique + self.states_on_ways) as f64;
        (states * states / 2_f64.powi(65)).min(1.0)
    }

    /// The violated properties.
    pub fn violated(&self) -> impl Iterator<Item = &PropertyReport> {
        self.properties
            .iter()
            .filter(|property| property.result == PropertyResult::Violated)
    }
}
