//! A history that `verify` has loaded, with its checker.
//!
//! A long log is not held as events. Its operations are *streamed* into a compact form instead, so
//! the methods here handle both forms.

use std::borrow::Cow;

use tribunal_checker::Limits;
use tribunal_checker::checkers::CheckerReport;
use tribunal_histories::{History, Kind, Value};
use tribunal_judge::streamed::Streamed;
use tribunal_report::excerpt::{Excerpt, Scope};
use tribunal_workload::Judge;
use tribunal_workload::own::OwnPrograms;

use super::{FilePrompt, Subject};
use crate::commands::verify::reading::Reading;

/// A loaded history, and its checker.
pub struct InputFile {
    pub subject: Subject,
    pub history: History,
    /// The operations, if they were streamed without building a whole history. `history` then holds
    /// only the faults.
    pub streamed: Option<Streamed>,
    pub judge: Judge,
    /// The user's own model and checker.
    pub programs: Option<&'static OwnPrograms>,
    /// Set if `history` has only a part of a log.
    pub part: Option<Part>,
}

/// The keys of a long, invalid log that have no valid order. After the check of the whole log, the
/// module `broken_keys` checks only these again, to get a clear counterexample quickly.
pub struct Part {
    pub keys: Vec<Value>,
    /// The number of further such keys, which were left out to keep the history short.
    pub other_keys: usize,
    /// True if the whole log leaves no doubt about the keys' initial values. The user is then not
    /// asked about them, even if these few keys by themselves are unclear.
    pub is_initial_known: bool,
}

impl InputFile {
    pub fn new(subject: &Subject, history: History, judge: Judge) -> InputFile {
        InputFile {
            subject: subject.clone(),
            history,
            streamed: None,
            judge,
            programs: None,
            part: None,
        }
    }

    /// Returns the history with all its events. Reads the file again if only its operations were
    /// kept.
    pub fn full_history(&self, reading: &Reading) -> anyhow::Result<Cow<'_, History>> {
        if self.streamed.is_none() {
            return Ok(Cow::Borrowed(&self.history));
        }
        let mut history = FilePrompt::new(&self.subject, reading).read()?;
        if let Some(Streamed::Registers(_)) = self.streamed {
            // Flags such as `--initial` were applied to the loaded header, so keep that one.
            history.header = self.history.header.clone();
        }
        Ok(Cow::Owned(history))
    }

    /// Returns whether the history has a successful response that `is_wanted` accepts. `is_wanted`
    /// gets the name of the operation and its value.
    pub fn has_answer(&self, is_wanted: impl Fn(&str, &Value) -> bool) -> bool {
        if let Some(Streamed::Registers(packed)) = &self.streamed {
            let ends = packed.pairs().iter().filter_map(|pair| pair.completed);
            let mut ends = ends.map(|end| packed.view(end));
            return ends.any(|it| it.kind == Kind::Ok && is_wanted(it.f, &it.value));
        }
        let mut events = self.history.client_events();
        events.any(|it| it.kind == Kind::Ok && is_wanted(&it.f, &it.value))
    }

    /// Returns the events that explain a violation, if there is one.
    pub fn excerpt(&self, judged: &CheckerReport, limits: &Limits) -> Option<Excerpt<'_>> {
        judged.proof()?;
        Some(match &self.streamed {
            Some(streamed) => streamed.excerpt(judged, limits),
            None => Excerpt {
                history: Cow::Borrowed(&self.history),
                scope: self
                    .part
                    .as_ref()
                    .map(|it| Scope::of_keys(&it.keys, it.other_keys)),
            },
        })
    }
}
