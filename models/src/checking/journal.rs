//! Saves the outcomes of finished searches in a file, so that a check that is interrupted and
//! started again need not repeat them.
//!
//! The same program gets the same outcome from the same search. So a check that reads the outcomes
//! from the file chooses the same further searches, and has the same report.
//!
//! The file has no room for counterexamples, so a search that violates a property is not saved, and
//! runs again. A search that is invalid because it missed a goal is saved.
//!
//! The file begins with the build of the program. Each record after that has its length and its
//! hash, so a truncated record is detected and dropped.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::checking::check::{CheckError, CheckOptions, CheckResult};
use crate::checking::extras::{Omissions, SearchExtras, SearchOutcome};
use crate::checking::search::OnProgress;
use crate::definition::bounds::{Bounds, Limit};
use crate::engine::BUILD;
use crate::registry::System;
use crate::results::coverage::ActionKind;
use crate::results::report::{PropertyKind, PropertyReport, PropertyResult, Report, Verdict};
use crate::state::shared::content_hash;

/// The searches that a check has finished, in this process and in earlier ones.
pub struct SearchJournal {
    path: PathBuf,
    file: Mutex<File>,
    /// The outcomes that earlier processes saved, by the key of their search.
    earlier: BTreeMap<String, SavedOutcome>,
}

/// A search outcome as the file stores it. Its fields are copies of those with the same names in
/// `Report`, `Omissions` and `SearchOutcome`, with enums stored by name. The strings borrow from
/// the content of the file, which is never freed.
#[derive(Clone, Serialize, Deserialize)]
struct SavedOutcome {
    /// The reason for an unknown verdict. Other verdicts follow from the properties.
    unknown: Option<String>,

    // From `Report`.
    /// The name of the prefix.
    from: Option<&'static str>,
    states_generated: u64,
    states_unique: u64,
    /// The further states that were visited to check liveness properties.
    states_on_ways: u64,
    depth: u64,
    time: Duration,
    is_cut_short: bool,
    memory_peak: Option<u64>,
    limits_hit: Vec<&'static str>,
    /// The kinds of events that never happened.
    never: Vec<&'static str>,
    actions: Vec<(&'static str, u64)>,
    properties: Vec<SavedProperty>,
    /// The kinds of messages, and whether any node reacted to each.
    messages: Vec<(String, bool)>,

    // From `Omissions`, which lists what the search has left out.
    /// A bound of the system's own, such as its number of rounds, if the search hit it.
    own_bound: Option<&'static str>,
    /// The parts of the protocol that no search covers.
    unsearched: Option<&'static str>,
    /// The optional properties that the search has not checked.
    on_request: Vec<&'static str>,
    reductions: Vec<&'static str>,
    /// The reason why the search could not use symmetry.
    asymmetry: Option<String>,

    // From `SearchOutcome`: measurements for the frontier, and for choosing the next searches.
    /// The combinations of events that really happened on some path.
    reached: Vec<Bounds>,
    /// A property whose violation does not count, because it took dozens of duplicates or crashes.
    dismissed: Option<&'static str>,
    /// The cost of the search that its number of states does not show, converted to states.
    surcharge: u64,
    /// Bit sets of the protocol's features that occurred together on one path.
    meetings: Vec<u64>,
    /// The number of different kinds of steps that the search saw, such as a vote.
    step_kinds: u32,
}

/// A `PropertyReport` without a counterexample.
#[derive(Clone, Serialize, Deserialize)]
struct SavedProperty {
    name: &'static str,
    about: &'static str,
    is_goal: bool,
    result: &'static str,
    /// True if each search with sufficient bounds must reach the goal, rather than any one search.
    everywhere: bool,
    count: Option<u64>,
    action: Option<&'static str>,
    why: Option<String>,
}

impl SearchJournal {
    /// Opens or creates the file. Records from another build of the program are dropped.
    pub fn open(path: &Path) -> io::Result<Self> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(path)?;
        let mut content = Vec::new();
        file.read_to_end(&mut content)?;
        // Reports hold `&'static str`, so the content must live until the process ends.
        let content: &'static [u8] = content.leak();

        // A program that cannot read its own executable does not know its build, and trusts no
        // record.
        let head = format!(
            "tribunal searches of {}\n",
            BUILD.as_deref().unwrap_or("unknown")
        );
        let mut earlier = BTreeMap::new();
        match content
            .strip_prefix(head.as_bytes())
            .filter(|_| BUILD.is_some())
        {
            Some(mut records) => {
                while let Some(((key, outcome), rest)) = read_record(records) {
                    earlier.insert(key, outcome);
                    records = rest;
                }
                // Cut off a damaged tail, so that new records follow the last good one.
                file.set_len((content.len() - records.len()) as u64)?;
            }
            None => {
                file.set_len(0)?;
                file.write_all(head.as_bytes())?;
            }
        }

        Ok(SearchJournal {
            path: path.to_owned(),
            file: Mutex::new(file),
            earlier,
        })
    }

    /// The number of searches that earlier processes have finished.
    pub fn earlier_count(&self) -> usize {
        self.earlier.len()
    }

    /// Runs [`System::search`], unless an earlier process has saved the outcome.
    pub fn search(
        &self,
        system: &dyn System,
        options: &CheckOptions,
        extras: &SearchExtras,
        progress: OnProgress<'_>,
    ) -> CheckResult<SearchOutcome> {
        let key = key_of(system, options, extras);
        if let Some(saved) = self.earlier.get(&key) {
            let empty = Report::without_searches(system, options);
            return Ok(saved.clone().restore(empty));
        }

        let outcome = system.search(options, extras, progress)?;
        // A search that ended on time, on memory or by request could go further next time. A search
        // that is too large has hit its limit on states or depth, and would do so again.
        let has_ended_by_itself = !outcome.report.is_cut_short || outcome.is_too_large;
        if has_ended_by_itself && outcome.report.violated().next().is_none() {
            self.append(&(key, SavedOutcome::of(&outcome)))
                .map_err(|error| {
                    CheckError::Bounds(format!("cannot write {}: {error}", self.path.display()))
                })?;
        }
        Ok(outcome)
    }

    fn append(&self, record: &(String, SavedOutcome)) -> io::Result<()> {
        let bytes = postcard::to_stdvec(record).map_err(io::Error::other)?;
        let framed = postcard::to_stdvec(&(content_hash(0, &*bytes), &*bytes));
        self.file
            .lock()
            .write_all(&framed.map_err(io::Error::other)?)
    }
}

/// Parses the first record, and returns it with the remaining bytes. `None` if it is damaged.
fn read_record(records: &'static [u8]) -> Option<((String, SavedOutcome), &'static [u8])> {
    let ((hash, bytes), rest): ((u64, &[u8]), _) = postcard::take_from_bytes(records).ok()?;
    if content_hash(0, bytes) != hash {
        return None;
    }
    Some((postcard::from_bytes(bytes).ok()?, rest))
}

/// Hashes everything that decides the outcome of a search, provided that no user's limit ends it.
fn key_of(system: &dyn System, options: &CheckOptions, extras: &SearchExtras) -> String {
    let unlimited = CheckOptions {
        timeout: None,
        memory: None,
        threads: 0,
        ..options.clone()
    };
    let text = format!("{} {unlimited:?} {extras:?}", system.name());
    // Two hashes with different salts make a key of 128 bits.
    format!(
        "{:016x}{:016x}",
        content_hash(0, &text),
        content_hash(1, &text)
    )
}

impl SavedOutcome {
    fn of(outcome: &SearchOutcome) -> Self {
        let SearchOutcome {
            report, omissions, ..
        } = outcome.clone();
        let names = |limits: Vec<Limit>| limits.into_iter().map(Limit::name).collect();
        SavedOutcome {
            unknown: match report.verdict {
                Verdict::Unknown(why) => Some(why),
                Verdict::Valid | Verdict::Invalid => None,
            },
            from: report.from,
            states_generated: report.states_generated,
            states_unique: report.states_unique,
            states_on_ways: report.states_on_ways,
            depth: report.depth,
            time: report.time,
            is_cut_short: report.is_cut_short,
            memory_peak: report.memory_peak,
            limits_hit: names(report.limits_hit),
            never: names(report.never),
            actions: report
                .actions
                .iter()
                .map(|(kind, count)| (kind.name(), *count))
                .collect(),
            properties: report
                .properties
                .into_iter()
                .map(SavedProperty::of)
                .collect(),
            messages: report.messages,
            own_bound: omissions.own_bound,
            unsearched: omissions.unsearched,
            on_request: Vec::from_iter(omissions.on_request),
            reductions: Vec::from_iter(omissions.reductions),
            asymmetry: omissions.asymmetry,
            reached: outcome.reached.clone(),
            dismissed: outcome.dismissed,
            surcharge: outcome.surcharge,
            meetings: outcome.meetings.clone(),
            step_kinds: outcome.step_kinds,
        }
    }

    /// Rebuilds the outcome. `empty` has the parts of the report that follow from the options.
    fn restore(self, empty: Report) -> SearchOutcome {
        let limits = |names: Vec<&str>| names.into_iter().filter_map(Limit::named).collect();
        let action = |(name, count)| Some((ActionKind::named(name)?, count));
        let properties = Vec::from_iter(self.properties.into_iter().map(SavedProperty::restore));
        // Violations are never saved, so `is_refuted` can only mean a missed goal here.
        let verdict = match self.unknown {
            Some(why) => Verdict::Unknown(why),
            None if properties.iter().any(PropertyReport::is_refuted) => Verdict::Invalid,
            None => Verdict::Valid,
        };

        let report = Report {
            verdict,
            from: self.from,
            states_generated: self.states_generated,
            states_unique: self.states_unique,
            states_on_ways: self.states_on_ways,
            depth: self.depth,
            time: self.time,
            is_cut_short: self.is_cut_short,
            memory_peak: self.memory_peak,
            limits_hit: limits(self.limits_hit),
            never: limits(self.never),
            actions: self.actions.into_iter().filter_map(action).collect(),
            properties,
            messages: self.messages,
            ..empty
        };
        let omissions = Omissions {
            own_bound: self.own_bound,
            unsearched: self.unsearched,
            on_request: self.on_request.into_iter().collect(),
            reductions: self.reductions.into_iter().collect(),
            asymmetry: self.asymmetry,
        };
        SearchOutcome {
            report,
            omissions,
            // A search that was cut short is only saved if it was too large.
            is_too_large: self.is_cut_short,
            reached: self.reached,
            dismissed: self.dismissed,
            surcharge: self.surcharge,
            meetings: self.meetings,
            step_kinds: self.step_kinds,
        }
    }
}

impl SavedProperty {
    fn of(report: PropertyReport) -> Self {
        SavedProperty {
            name: report.name,
            about: report.about,
            is_goal: report.kind == PropertyKind::Sometimes,
            result: report.result.word(),
            everywhere: report.everywhere,
            count: report.count,
            action: report.action.map(ActionKind::name),
            why: report.why,
        }
    }

    fn restore(self) -> PropertyReport {
        use PropertyResult::{Holds, NotReached, NotTested, Reached, Unknown};
        let mut results = [Holds, Reached, NotReached, NotTested].into_iter();
        PropertyReport {
            kind: if self.is_goal {
                PropertyKind::Sometimes
            } else {
                PropertyKind::Always
            },
            result: results
                .find(|it| it.word() == self.result)
                .unwrap_or(Unknown),
            everywhere: self.everywhere,
            count: self.count,
            action: self.action.and_then(ActionKind::named),
            why: self.why,
            // The last argument only sets `result`, which is replaced above.
            ..PropertyReport::always(self.name, self.about, false)
        }
    }
}
