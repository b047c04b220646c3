//! The questions that a run asks a checker while its history is still growing.

use std::collections::BTreeSet;

use tribunal_histories::{Header, Recorder, Value};
use tribunal_nemesis::BoxFuture;

pub trait LiveCheck: Send + Sync {
    /// Checks the events of this recorder from now on.
    fn follow(&self, header: &Header, recorder: &Recorder);

    /// Waits until the events so far hold a violation, which may be forever. Returns its place, in
    /// words.
    fn await_violation(&self) -> BoxFuture<'_, String>;

    /// The keys whose stale or eventual reads are not right yet. If there are `suspects`, the other
    /// keys are not checked.
    fn lagging_keys(
        &self,
        suspects: Option<BTreeSet<Value>>,
    ) -> BoxFuture<'_, anyhow::Result<BTreeSet<Value>>>;
}
