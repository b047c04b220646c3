//! Transactions of the multi-version store that span requests, so that a client can choose its
//! writes after its reads. Each request is a `Step`:
//!
//! | step | effect |
//! |---|---|
//! | `Begin` | takes a snapshot of this node's copy of the store, and returns a name for the transaction |
//! | `Run` | executes reads and writes on that snapshot, and remembers the writes |
//! | `Commit` | sends the writes to the replicated log, in the same entry as for a transaction in one request |
//! | `Rollback` | forgets the transaction |
//!
//! Every node has a copy of the store, `store.held()`, to which it applies the replicated log.
//! Until its commit, a transaction lives only in the memory of one node, in the field `open`. That
//! field has a wrapper that only affects hashing, hence `open.0`.
//!
//! Every successful step responds with `Committed`, although only `Commit` commits anything. That
//! type is simply a list of results.

use std::collections::{BTreeSet, VecDeque};

use tribunal_own::limits::queue_length;
use tribunal_own::objects::spanning::Step;
use tribunal_own::objects::transactions::{Committed, Operation};
use tribunal_own::{Host, Outcome, RequestId};

use super::versions::{StoreCommand, TOO_OLD};
use super::{Mvcc, Reply};

/// The maximum number of open transactions on a node. Beyond it, the oldest is rolled back, because
/// its client has probably left. `queue_length` caps this limit and the next by the setting
/// `queue-limit`, so that a small search can reach them.
const OPEN_MAX: usize = 1024;

/// The maximum number of writes in one transaction.
const WRITES_MAX: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OpenTransactions {
    /// The open transactions, oldest first.
    all: VecDeque<OpenTransaction>,
    /// Requests to begin that wait until the node's copy of the store has caught up after a
    /// restart.
    pub(super) awaiting_log: BTreeSet<RequestId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OpenTransaction {
    /// The id of the request that began the transaction. It is unique across nodes and restarts.
    name: u64,
    /// The transaction's snapshot, as the number of the last commit that it sees.
    begun: u64,
    /// The writes so far. They reach the store only with the commit.
    writes: Vec<Operation>,
}

impl Mvcc {
    pub(super) fn on_step(&mut self, request: RequestId, step: Step, host: &mut Host<'_, Self>) {
        let (Step::Run(name, _) | Step::Commit(name) | Step::Rollback(name)) = step else {
            return self.begin(request, host);
        };

        let all = &mut self.open.0.all;
        let Some(position) = all.iter().rposition(|open| open.name == name) else {
            let why = "no such transaction is open here: it has ended, or its node has restarted";
            let reply = match step {
                // The outcome is unknown, because an earlier request may have committed the
                // transaction.
                Step::Commit(_) => Reply::Unknown(why.to_owned()),
                _ => Reply::Refused(why.to_owned()),
            };
            return self.reply(request, reply, host);
        };

        match step {
            Step::Run(_, operations) => self.run_step(request, position, operations, host),
            Step::Commit(_) if !all[position].writes.is_empty() => {
                self.commit(request, position, host)
            }
            // A rollback, or a commit without writes, needs no entry in the log.
            _ => {
                all.remove(position);
                self.reply(request, Reply::Done(Committed(Vec::new())), host);
            }
        }
    }

    /// Submits an open transaction to the log. If the log refuses the commit, the transaction stays
    /// open, so that the client can ask again.
    fn commit(&mut self, request: RequestId, position: usize, host: &mut Host<'_, Self>) {
        let open = &self.open.0.all[position];
        let (begun, operations) = (open.begun, open.writes.clone());
        let outcomes =
            self.store
                .on_request(request, StoreCommand::Commit { begun, operations }, host);

        // `Outcome::Never` means that the call has not taken effect, and never will.
        let is_refusal =
            |(id, outcome): &(RequestId, _)| *id == request && matches!(outcome, Outcome::Never(_));
        if !outcomes.iter().any(is_refusal) {
            self.open.0.all.remove(position);
        }
        self.answer_clients(outcomes, host);
    }

    /// Opens a transaction on the newest snapshot of this node's copy, and responds with its name.
    pub(super) fn begin(&mut self, request: RequestId, host: &mut Host<'_, Self>) {
        // After a restart, the copy may lack commits that this node has already shown to clients.
        // So send an empty transaction through the log first. Once that is applied, the copy has
        // caught up, and `answer_clients` calls this method again.
        if !self.trusts_copy(host) {
            self.open.0.awaiting_log.insert(request);
            return self.submit(request, Vec::new(), host);
        }

        // The client is about to read this copy, so reads after a restart must not show an older
        // one. `note_reader` saves a record on disk that makes `trusts_copy` false after a
        // restart, until the copy has caught up.
        self.note_reader(host);
        let all = &mut self.open.0.all;
        if all.len() == queue_length(OPEN_MAX, host.setup()) {
            all.pop_front();
        }
        all.push_back(OpenTransaction {
            name: request.0,
            begun: self.store.held().now(),
            writes: Vec::new(),
        });
        let response_with_name = Step::begun(request.0);
        self.reply(request, Reply::Done(response_with_name), host);
    }

    /// Executes operations on the transaction's snapshot. The earlier writes are replayed first, so
    /// that reads see them. If that fails, the transaction is aborted.
    fn run_step(
        &mut self,
        request: RequestId,
        position: usize,
        operations: Vec<Operation>,
        host: &mut Host<'_, Self>,
    ) {
        let (versions, open) = (self.store.held(), &mut self.open.0.all[position]);
        let earlier_writes = open.writes.len();
        let to_run = [open.writes.as_slice(), &operations].concat();
        let writes = operations.into_iter().filter(|it| !it.is_read());
        open.writes.extend(writes);

        let writes_max = queue_length(WRITES_MAX, host.setup());
        // A vacuum deletes old versions, and may have deleted those of this snapshot.
        let ran = if open.begun < versions.vacuumed() {
            Err(TOO_OLD.to_owned())
        } else if open.writes.len() > writes_max {
            Err(format!("a transaction has at most {writes_max} writes"))
        } else {
            let seeded_bug = None;
            versions.run(&to_run, open.begun, seeded_bug)
        };

        let reply = match ran {
            // Drop the results of the earlier writes, which were only replayed.
            Ok((mut results, _)) => Reply::Done(Committed(results.split_off(earlier_writes))),
            Err(why) => {
                self.open.0.all.remove(position);
                Reply::Aborted(why)
            }
        };
        self.reply(request, reply, host);
    }
}
