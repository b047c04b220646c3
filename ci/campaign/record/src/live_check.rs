//! The questions that a run asks a checker while its history is still growing.

use std::collections::BTreeSet;

use tribunal_histories::{Header, Recorder, Value};
use tribunal_nemesis::BoxFuture;

pub trait LiveCheck: Send + Sync {
    /// Checks the events of this recorder from now on.
    fn follow(&self, header: &Header, recorder: &Recorder);

    /// Waits until the events so far contain a violation, which may be never. Returns the
    /// violation's place, in words.
    fn await_violation(&self) -> BoxFuture<'_, String>;

    /// Checks the keys that have had an operation since the last call.
    fn check_round(&self) -> BoxFuture<'_, RoundFinding>;

    /// Finds the stale and eventual reads that are not right yet. Both may lag, and must be right
    /// only some time after the last change. If there are `suspects`, the other keys are not
    /// checked.
    fn find_backlog(
        &self,
        suspects: Option<BTreeSet<Value>>,
    ) -> BoxFuture<'_, anyhow::Result<Backlog>>;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoundFinding {
    Nothing,
    /// The last reads of these keys lack acknowledged writes, which may still arrive.
    Behind(BTreeSet<Value>),
    /// No order explains these registers.
    WrongRegisters {
        keys: BTreeSet<Value>,
        severity: Severity,
    },
    Violation,
}

/// The severity of wrong reads. After mere stale reads, the rounds go on to look for lost writes. A
/// replica that is still behind can make stale reads look like such a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    StaleReads,
    /// The last reads of two nodes differ, but one may be from a node that has stopped serving.
    Unclear,
    /// More than stale reads, such as a lost write.
    Worse,
}

/// The work that a system still owes while its clients only read.
#[derive(Debug, Default)]
pub struct Backlog {
    /// The keys whose reads are not right yet.
    pub keys: BTreeSet<Value>,
    /// The number of different responses to eventual reads since the last write.
    pub responses: usize,
}

impl Backlog {
    /// Returns whether the system has made progress since `earlier`. A model does not say how far a
    /// response is from the right one, so any new response is progress, as when a count of open
    /// jobs falls.
    pub fn has_shrunk_since(&self, earlier: &Backlog) -> bool {
        self.keys.len() < earlier.keys.len() || self.responses > earlier.responses
    }
}
