//! The questions that a run asks a checker while its history is still growing.

use std::collections::BTreeSet;

use tribunal_histories::{Header, Recorder, Value};
use tribunal_nemesis::BoxFuture;

pub trait LiveCheck: Send + Sync {
    /// Checks the events of this recorder from now on.
    fn follow(&self, header: &Header, recorder: &Recorder);

    /// Waits until the events so far hold a violation, which may be forever.
    fn await_violation(&self) -> BoxFuture<'_, ()>;

    /// The keys whose final reads are stale, if the workload allows them to be so for a while.
    fn lagging_keys(&self) -> BoxFuture<'_, anyhow::Result<BTreeSet<Value>>>;
}
