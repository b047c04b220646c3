//! Two-phase commit with presumed commit (Mohan, Lindsay and Obermarck, "Transaction Management
//! in the R* Distributed Database Management System", 1986). The first node coordinates one
//! transaction at a time, which writes a register on all nodes. It forgets a transaction as soon as
//! it commits, and responds "commit" to an inquiry about a transaction that it does not know.
//!
//! The seeded bug is the first attempt that the paper describes and rejects. Without a *collecting*
//! record, a restarted coordinator presumes that an undecided transaction has committed.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{
    Bug, Cluster, Host, Judgement, Log, Model, NodeId, Property, Protocol, RequestId, Span,
};

const COORDINATOR: NodeId = NodeId(1);

/// The coordinator's epoch, and a sequence number within it.
pub type Id = (u64, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The coordinator starts a new epoch, so that it reuses no id after a crash.
    Epoch(u64),
    /// The coordinator is about to ask for votes.
    Collecting(Id),
    Prepared(Id, i64),
    Committed(Id, i64),
    /// On the coordinator, this means that every participant has acknowledged the abort.
    Aborted(Id),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Prepare(Id, i64),
    Yes(Id),
    No(Id),
    Commit(Id),
    Abort(Id),
    Acknowledge(Id),
    Inquire(Id),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Transaction {
    id: Id,
    /// The client and its value while the nodes vote; `None` once the transaction aborts.
    write: Option<(RequestId, i64)>,
    /// The participants that have voted yes, or have acknowledged the abort.
    heard: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PresumedCommit {
    value: Option<i64>,
    /// On the coordinator: the parts of the last id, its transaction, and the queued writes.
    epoch: u64,
    sequence: u64,
    current: Option<Transaction>,
    writes: VecDeque<(RequestId, i64)>,
    /// On a participant: the highest id in its log, the write in doubt, and the blocked reads.
    highest: Id,
    prepared: Option<(Id, i64)>,
    reads: Vec<RequestId>,
}

impl Protocol for PresumedCommit {
    const NAME: &'static str = "presumed-commit";
    const ABOUT: &'static str = "two-phase commit in which a forgotten transaction has committed";
    type Message = Message;
    type Timer = ();
    type Disk = Log<Record>;
    type Object = Register;

    fn start(disk: &Log<Record>, host: &mut Host<'_, Self>) -> Self {
        let mut node = PresumedCommit::default();
        for record in disk.iter() {
            node.apply(*record);
        }

        if node.current.is_some() || node.prepared.is_some() {
            host.set_timer((), Span::Retry);
        }
        node
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        match call {
            // The prepared write may have committed already.
            RegisterCall::Read if self.prepared.is_some() => self.reads.push(request),
            RegisterCall::Read => host.answer(request, self.value),
            RegisterCall::Write(_) if host.id() != COORDINATOR => {
                host.redirect(request, COORDINATOR);
            }
            RegisterCall::Write(value) => {
                self.writes.push_back((request, value));
                if self.current.is_none() {
                    self.begin_next(host);
                }
            }
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Prepare(id, value) => self.vote(id, value, host),
            Message::Yes(id) if self.is_voting(id) => self.hear(from, host),
            Message::No(id) if self.is_voting(id) => self.abort(host),
            Message::Acknowledge(id) if self.is_current(id) => self.hear(from, host),
            Message::Inquire(id) if !self.is_current(id) => host.send(from, Message::Commit(id)),
            Message::Commit(id) => {
                if let Some((prepared, value)) = self.prepared
                    && prepared == id
                {
                    self.resolve(Record::Committed(id, value), host);
                }
            }
            Message::Abort(id) => {
                // The record also keeps the node from voting on a Prepare that is still in flight.
                if id > self.highest || self.is_prepared(id) {
                    self.resolve(Record::Aborted(id), host);
                }
                host.send(from, Message::Acknowledge(id));
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        if let Some((id, _)) = self.prepared {
            host.send(COORDINATOR, Message::Inquire(id));
            host.set_timer((), Span::Retry);
        } else {
            self.abort(host);
        }
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "a transaction commits only if every participant has voted for it";
        vec![Property::always("Commit Is Unanimous", about, unanimity)]
    }

    const BUGS: &'static [Bug] = &[Bug {
        source: "Mohan, Lindsay and Obermarck, 1986: the reason for the collecting record",
        ..Bug::new(
            "no-collecting-record",
            "the coordinator asks for votes without logging that the transaction has begun",
            "Commit Is Unanimous",
        )
    }];
}

fn unanimity(_: &Model<PresumedCommit>, cluster: &Cluster<PresumedCommit>) -> Judgement {
    let mut committed = BTreeSet::new();
    for node in cluster.nodes() {
        for record in cluster.durable(node).iter() {
            if let Record::Committed(id, _) = record {
                committed.insert(*id);
            }
        }
    }

    for node in cluster.nodes().filter(|node| *node != COORDINATOR) {
        let mut missing = committed.clone();
        for record in cluster.durable(node).iter() {
            if let Record::Prepared(id, _) = record {
                missing.remove(id);
            }
        }
        if let Some(id) = missing.first() {
            return Err(format!("{id:?} has committed without the vote of {node}"));
        }
    }
    Ok(())
}

impl PresumedCommit {
    fn log(&mut self, record: Record, host: &mut Host<'_, Self>) {
        self.apply(record);
        host.save(record);
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Epoch(epoch) => self.epoch = epoch,
            // Recovery aborts the transaction, unless a later record ends it.
            Record::Collecting(id) => {
                let heard = BTreeSet::new();
                self.current = Some(Transaction {
                    id,
                    write: None,
                    heard,
                });
            }
            Record::Prepared(id, value) => {
                self.highest = id;
                self.prepared = Some((id, value));
            }
            Record::Committed(id, value) => {
                self.value = Some(value);
                self.forget(id);
            }
            Record::Aborted(id) => {
                self.highest = self.highest.max(id);
                self.forget(id);
            }
        }
    }

    fn forget(&mut self, id: Id) {
        self.current.take_if(|current| current.id == id);
        self.prepared.take_if(|(prepared, _)| *prepared == id);
    }
}

/// The handlers of the coordinator.
impl PresumedCommit {
    fn is_current(&self, id: Id) -> bool {
        matches!(&self.current, Some(current) if current.id == id)
    }

    fn is_voting(&self, id: Id) -> bool {
        matches!(&self.current, Some(current) if current.id == id && current.write.is_some())
    }

    fn begin_next(&mut self, host: &mut Host<'_, Self>) {
        let Some((request, value)) = self.writes.pop_front() else {
            return host.cancel_timer(());
        };
        if self.sequence == 0 {
            self.log(Record::Epoch(self.epoch + 1), host);
        }
        self.sequence += 1;
        let id = (self.epoch, self.sequence);

        if !host.is("no-collecting-record") {
            host.save(Record::Collecting(id));
        }
        self.current = Some(Transaction {
            id,
            write: Some((request, value)),
            heard: BTreeSet::new(),
        });
        host.send_all(Message::Prepare(id, value));
        host.set_timer((), Span::Retry);
        self.finish_if_all_heard(host);
    }

    fn hear(&mut self, from: NodeId, host: &mut Host<'_, Self>) {
        if let Some(current) = &mut self.current {
            current.heard.insert(from);
            self.finish_if_all_heard(host);
        }
    }

    fn finish_if_all_heard(&mut self, host: &mut Host<'_, Self>) {
        let participants = host.peers().count();
        let finished = self
            .current
            .take_if(|current| current.heard.len() == participants);
        let Some(Transaction { id, write, .. }) = finished else {
            return;
        };

        if let Some((request, value)) = write {
            self.log(Record::Committed(id, value), host);
            host.send_all(Message::Commit(id));
            host.answer(request, None);
        } else {
            self.log(Record::Aborted(id), host);
        }
        self.begin_next(host);
    }

    /// Aborts the current transaction, or repeats the abort until all have acknowledged it.
    fn abort(&mut self, host: &mut Host<'_, Self>) {
        let Some(current) = &mut self.current else {
            return;
        };
        if let Some((request, _)) = current.write.take() {
            current.heard.clear();
            host.refuse(request, "the transaction was aborted");
        }

        for peer in host.peers().filter(|peer| !current.heard.contains(peer)) {
            host.send(peer, Message::Abort(current.id));
        }
        host.set_timer((), Span::Retry);
        self.finish_if_all_heard(host);
    }
}

/// The handlers of a participant.
impl PresumedCommit {
    fn is_prepared(&self, id: Id) -> bool {
        matches!(self.prepared, Some((prepared, _)) if prepared == id)
    }

    fn vote(&mut self, id: Id, value: i64, host: &mut Host<'_, Self>) {
        if id <= self.highest {
            return;
        }
        if self.prepared.is_some() {
            // An earlier transaction still holds the lock.
            return host.send(COORDINATOR, Message::No(id));
        }

        self.log(Record::Prepared(id, value), host);
        host.send(COORDINATOR, Message::Yes(id));
        host.set_timer((), Span::Retry);
    }

    /// Logs an outcome, and serves the blocked reads if that releases the lock.
    fn resolve(&mut self, outcome: Record, host: &mut Host<'_, Self>) {
        self.log(outcome, host);

        if self.prepared.is_none() {
            host.cancel_timer(());
            for request in self.reads.drain(..) {
                host.answer(request, self.value);
            }
        }
    }
}
