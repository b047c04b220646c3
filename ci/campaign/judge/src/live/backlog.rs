//! Finds the *backlog*: the keys whose reads may lag, and are not right yet. The run repeats those
//! reads for as long as the backlog shrinks, or the reads give new responses.

use std::collections::BTreeSet;
use std::path::Path;

use tribunal_checker::Limits;
use tribunal_checker::model::{Access, ModelSpec};
use tribunal_histories::{History, Kind, Value};
use tribunal_record::live_check::Backlog;
use tribunal_report::diagnosis::find_lacking_keys;

/// The reads that may lag in a run.
pub(super) enum LaggingReads {
    /// A user's model can declare two kinds. A *stale* read may return an old value, and an
    /// *eventual* read must be right only some time after the last change.
    OfUsersModel(&'static ModelSpec),
    /// Registers that need not be linearizable lag if their last reads lack an acknowledged write.
    OfWeakRegisters,
}

impl LaggingReads {
    /// Finds the backlog in the history at `path`. With `suspects`, a user's model checks only
    /// those keys.
    pub(super) fn find_backlog(
        self,
        path: &Path,
        suspects: Option<&BTreeSet<Value>>,
        limits: Limits,
    ) -> anyhow::Result<Backlog> {
        let mut history = History::open(path)?;
        let LaggingReads::OfUsersModel(model) = self else {
            return Ok(Backlog {
                keys: find_lacking_keys(&history),
                responses: 0,
            });
        };
        let responses = mark_eventual_reads(&mut history, model);
        let keys = model.lagging_keys_among(&history, suspects, limits)?;
        Ok(Backlog { keys, responses })
    }
}

/// Prepares this copy of the history for the question whether the eventual reads are right by now.
///
/// The checker accepts any response to an eventual read, unless the read is marked as final. So
/// mark the eventual reads that come after the last change. Any earlier eventual reads belong to an
/// earlier round, and say nothing about the present.
///
/// Returns the number of different responses to the marked reads. If that number has grown since
/// the last call, the run takes the system to be making progress.
fn mark_eventual_reads(history: &mut History, model: &ModelSpec) -> usize {
    let mut responses = BTreeSet::new();
    for position in (0..history.events.len()).rev() {
        let event = &history.events[position];
        match (event.kind, model.operation(&event.f).map(|it| it.access)) {
            (Kind::Ok, Some(Access::Eventually)) => {
                responses.insert((event.f.clone(), event.key.clone(), event.value.clone()));
            }
            (Kind::Invoke, Some(Access::Eventually)) => history.mark_final(position),
            (Kind::Invoke, Some(access)) if !access.is_read() => break,
            _ => {}
        }
    }
    responses.len()
}
