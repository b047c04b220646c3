//! Combines the reports of several searches into the report of one check.
//!
//! A default check runs the system's predefined searches, its *profiles*, and then generates
//! further ones.
//!
//! | method | adds | to |
//! |---|---|---|
//! | `of_all` | the predefined searches, each with a row of its own | a new report |
//! | `add_tested` | a generated search's events and properties, but not its states or goals | the report of the predefined searches |
//! | `add_search` | a generated search, with its states and goals | the report of a check that has no predefined searches |

use std::time::Duration;

use crate::checking::check::CheckOptions;
use crate::definition::bounds::Limit;
use crate::registry::System;
use crate::results::report::{
    ProfileReport, PropertyKind, PropertyReport, PropertyResult, Report, Verdict,
};

/// The beginning of [`ProfileReport::why`] for a search that missed a goal.
pub const NEVER_REACHED: &str = "never reached: ";

impl Report {
    /// The report of a check that has searched nothing yet, for [`Report::add_search`].
    pub fn without_searches(system: &dyn System, options: &CheckOptions) -> Report {
        let mut bugs = system.bugs().iter().map(|bug| bug.name);
        Report {
            system: system.name(),
            bug: bugs.find(|name| Some(*name) == options.bug.as_deref()),
            // The value of `--host`: when disk writes complete.
            host: options.granularity,
            bounds: options.bounds.named(system.settings()),
            settings: system.settings(),
            from: None,
            engine: options.engine,
            salt: options.salt,
            verdict: Verdict::Valid,
            states_generated: 0,
            states_unique: 0,
            states_on_ways: 0,
            depth: 0,
            time: Duration::ZERO,
            is_cut_short: false,
            memory_peak: None,
            limits_hit: Vec::new(),
            // The kinds of events that no search has had. Each search removes those that it has.
            never: Limit::ALL.to_vec(),
            actions: Vec::new(),
            properties: Vec::new(),
            messages: Vec::new(),
            profiles: Vec::new(),
        }
    }

    /// Adds a search without a violation, and keeps the verdict. A goal that the search missed
    /// counts as not tested, because a wider search may reach it. A search that was cut short only
    /// adds the goals that it reached and the properties that it left undecided.
    pub fn add_search(&mut self, mut other: Report) {
        for property in &mut other.properties {
            if property.result == PropertyResult::NotReached {
                property.result = PropertyResult::NotTested;
            }
        }
        if other.is_cut_short {
            // Without a violation, only an undecided property has a `why`.
            let is_kept =
                |it: &PropertyReport| it.result == PropertyResult::Reached || it.why.is_some();
            other.properties.retain(is_kept);
            return merge_properties(&mut self.properties, other.properties);
        }

        // `merge_reports` takes these fields from the later search, but they describe the whole
        // check.
        let other = Report {
            verdict: self.verdict.clone(),
            host: self.host,
            ..other
        };
        *self = merge_reports(self.clone(), other);
    }

    /// Combines named reports. A property must hold in all searches; a goal must be reached in one.
    ///
    /// # Panics
    ///
    /// If there are no reports.
    pub fn of_all(reports: Vec<(&'static str, Report)>) -> Report {
        let mut profiles: Vec<ProfileReport> = reports
            .iter()
            .map(|(name, report)| ProfileReport {
                name,
                bounds: report.bounds.clone(),
                from: report.from,
                time: report.time,
                verdict: report.verdict.clone(),
                why: None,
                missed_goal: None,
                states_generated: report.states_generated,
                states_unique: report.states_unique,
            })
            .collect();
        let refuted = |report: &Report| -> Vec<(&'static str, PropertyResult)> {
            let refuted = report.properties.iter().filter(|one| one.is_refuted());
            refuted.map(|one| (one.name, one.result)).collect()
        };
        // For each search, the properties that it violated and the goals that it missed.
        let failures: Vec<_> = reports.iter().map(|(_, report)| refuted(report)).collect();
        let reports = reports.into_iter().map(|(_, report)| report);
        let merged = reports.reduce(merge_reports).expect("at least one search");

        // A search does not fail for missing a goal that another search reached. So only the
        // failures that remain after merging count.
        let remaining = refuted(&merged);
        let remains = |name: &str| remaining.iter().any(|(other, _)| *other == name);
        for (profile, own_failures) in profiles.iter_mut().zip(failures) {
            let failure = own_failures.iter().find(|(name, _)| remains(name));
            match (&profile.verdict, failure) {
                (Verdict::Unknown(why), _) => profile.why = Some(why.clone()),
                (_, Some((name, PropertyResult::Violated))) => {
                    profile.why = Some(format!("violates {name}"));
                }
                (_, Some((goal, _))) => {
                    profile.missed_goal = Some(goal);
                    profile.why = Some(format!("{NEVER_REACHED}{goal}"));
                }
                // The search had no failure, or only missed goals that another one reached.
                (_, None) => profile.verdict = Verdict::Valid,
            }
        }
        Report {
            verdict: verdict(&merged.properties, &profiles),
            profiles,
            ..merged
        }
    }

    /// Adds the events and the properties that a further search has tested. Unlike with
    /// `add_search`, the figures and the goals stay as they are. A search that was cut short adds
    /// only the properties that it left undecided.
    pub fn add_tested(&mut self, other: &Report) {
        if !other.is_cut_short {
            self.never.retain(|limit| other.never.contains(limit));
            self.limits_hit.extend(&other.limits_hit);
            self.limits_hit.sort_unstable();
            self.limits_hit.dedup();
        }

        for property in &other.properties {
            // Without a violation, only an undecided property has a `why`.
            let is_kept = !other.is_cut_short || property.why.is_some();
            let is_same = |known: &&mut PropertyReport| {
                (known.name, known.kind) == (property.name, PropertyKind::Always)
            };
            if is_kept && let Some(known) = self.properties.iter_mut().find(is_same) {
                merge_property(known, property.clone());
            }
        }
    }

    /// Marks unreached goals as unknown, and returns them. This serves a check that is sharded over
    /// several computers, where another shard may reach them. A goal that each search must reach
    /// (`everywhere`) stays missed.
    pub fn defer_goals(&mut self) -> Vec<&'static str> {
        let is_deferred =
            |it: &&mut PropertyReport| it.result == PropertyResult::NotReached && !it.everywhere;
        let mut deferred = Vec::new();
        for goal in self.properties.iter_mut().filter(is_deferred) {
            goal.result = PropertyResult::Unknown;
            deferred.push(goal.name);
        }
        for profile in &mut self.profiles {
            if profile
                .missed_goal
                .is_some_and(|goal| deferred.contains(&goal))
            {
                profile.verdict = Verdict::Valid;
                profile.missed_goal = None;
                profile.why = None;
            }
        }
        self.verdict = verdict(&self.properties, &self.profiles);
        deferred
    }

    /// Reports that one search could not start, because the system does not take the steps of its
    /// prefix. That makes the verdict invalid. The caller uses this only if it is not invalid
    /// already.
    pub fn miss(&mut self, prefix: &'static str, why: String) {
        let about = "a search begins behind these steps";
        // Report the prefix as a goal that was missed.
        let (reaching_states, is_exhausted) = (0, true);
        self.properties.push(PropertyReport {
            why: Some(why),
            ..PropertyReport::goal(prefix, about, reaching_states, is_exhausted)
        });
        self.verdict = Verdict::Invalid;
    }
}

fn merge_reports(one: Report, other: Report) -> Report {
    let mut all = Report {
        states_generated: one.states_generated + other.states_generated,
        states_unique: one.states_unique + other.states_unique,
        // The further states that liveness properties have visited.
        states_on_ways: one.states_on_ways + other.states_on_ways,
        depth: one.depth.max(other.depth),
        time: one.time + other.time,
        is_cut_short: one.is_cut_short || other.is_cut_short,
        memory_peak: one.memory_peak.max(other.memory_peak),
        limits_hit: one.limits_hit,
        never: one.never,
        actions: one.actions,
        properties: one.properties,
        messages: one.messages,
        // Take the other fields, such as the bounds and the prefix, from the later search: a search
        // that finds a violation is the last.
        ..other
    };
    for (kind, count) in other.actions {
        match all.actions.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, sum)) => *sum += count,
            None => all.actions.push((kind, count)),
        }
    }
    let hit = other.limits_hit.into_iter();
    all.limits_hit.extend(hit);
    all.limits_hit.sort_unstable();
    all.limits_hit.dedup();
    all.never.retain(|limit| other.never.contains(limit));
    // `reacts` is true if some node ever reacted to this kind of message.
    for (name, reacts) in other.messages {
        match all.messages.iter_mut().find(|(known, _)| *known == name) {
            Some((_, known)) => *known |= reacts,
            None => all.messages.push((name, reacts)),
        }
    }
    merge_properties(&mut all.properties, other.properties);
    all
}

fn merge_properties(all: &mut Vec<PropertyReport>, others: Vec<PropertyReport>) {
    for property in others {
        let same = |known: &&mut PropertyReport| {
            (known.name, known.kind) == (property.name, property.kind)
        };
        match all.iter_mut().find(same) {
            Some(known) => merge_property(known, property),
            None => all.push(property),
        }
    }
}

/// Merges the result of a further search into the known result of a property or goal. The higher
/// result wins:
///
/// ```text
/// property   NotTested < Holds      < Unknown < Violated
/// goal       NotTested < NotReached < Unknown < Reached
/// ```
///
/// `NotTested` means that a search could not have decided it, and `Unknown` that a search ended too
/// early.
///
/// The exception is a goal that each search with sufficient bounds must reach (`everywhere`). For
/// that, `NotReached` wins over `Reached`.
fn merge_property(known: &mut PropertyReport, other: PropertyReport) {
    use PropertyResult::{Holds, NotReached, NotTested, Reached, Unknown, Violated};
    let count = known.count.map(|count| count + other.count.unwrap_or(0));
    match (known.result, other.result) {
        (NotReached, Reached) if known.everywhere => {}
        // The new result is higher.
        (_, Violated)
        | (Holds | NotTested, Unknown)
        | (NotTested, Holds | Reached | NotReached)
        | (NotReached | Unknown, Reached)
        | (NotReached, Unknown) => {
            *known = other;
        }
        (Unknown, Unknown) if known.why.is_none() => known.why = other.why,
        (Reached, NotReached) if other.everywhere => *known = other,
        _ => {}
    }
    known.count = count.or(known.count);
}

/// Returns the overall verdict. A refuted property outweighs an unfinished search.
fn verdict(properties: &[PropertyReport], profiles: &[ProfileReport]) -> Verdict {
    // The reason begins with the name of the unfinished search, if it has one.
    let unknown = profiles.iter().find_map(|profile| match &profile.verdict {
        Verdict::Unknown(why) if profile.name.is_empty() => Some(why.clone()),
        Verdict::Unknown(why) => Some(format!("{}: {why}", profile.name)),
        Verdict::Valid | Verdict::Invalid => None,
    });
    match unknown {
        _ if properties.iter().any(PropertyReport::is_refuted) => Verdict::Invalid,
        Some(why) => Verdict::Unknown(why),
        None => Verdict::Valid,
    }
}
