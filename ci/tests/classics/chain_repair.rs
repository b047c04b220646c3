//! Chain replication that removes failed nodes from the middle of the chain (van Renesse and
//! Schneider, "Chain Replication for Supporting High Throughput and Availability", 2004). The head
//! is also the master, and neither it nor the tail is ever removed. Links are FIFO, so a node
//! appends updates without looking for gaps.
//!
//! The seeded bug is the hazard that the paper describes for the failure of a middle server: its
//! predecessor must first send the new successor the updates that the failed server may have lost.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Keyed, KeyedCall, Register, RegisterCall};
use tribunal::protocol::{
    Bug, Channel, Cluster, Host, Judgement, Log, Model, NodeId, Property, Protocol, RequestId, Span,
};

const HEAD: NodeId = NodeId(1);

/// A write, with the sequence number that the head gave it. The first has number 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Update {
    number: u64,
    key: u64,
    value: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    Update(Update),
    /// All nodes that the master has removed so far.
    Removed(BTreeSet<NodeId>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// To the successor: consecutive updates.
    Forward(Vec<Update>),
    /// To the predecessor: the tail has all updates up to this number.
    Ack(u64),
    /// From the master: all nodes that it has removed so far.
    Removed(BTreeSet<NodeId>),
    Ping,
    Pong,
}

/// The master's timer, which expires if the chain makes no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Suspect;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ChainRepair {
    history: Vec<Update>,
    /// The number of the last update that is known to have reached the tail.
    acked: u64,
    removed: BTreeSet<NodeId>,
    /// The peers with which this node has a session.
    linked: BTreeSet<NodeId>,
    /// On the head: the nodes that have not responded to its last ping.
    silent: BTreeSet<NodeId>,
    /// On the head: the waiting clients, by the number of their update.
    waiting: BTreeMap<u64, RequestId>,
}

impl Protocol for ChainRepair {
    const NAME: &'static str = "chain-repair";
    const ABOUT: &'static str = "chain replication that removes failed nodes from the middle";
    type Message = Message;
    type Timer = Suspect;
    type Disk = Log<Record>;
    type Object = Keyed<Register>;
    const CHANNEL: Channel = Channel::Fifo;

    fn start(disk: &Log<Record>, host: &mut Host<'_, Self>) -> Self {
        let mut node = ChainRepair::recover(disk);
        if host.id() == tail(host) {
            node.acked = node.last();
        }
        node.watch(host);
        node
    }

    fn on_request(
        &mut self,
        request: RequestId,
        KeyedCall { key, call }: KeyedCall<RegisterCall>,
        host: &mut Host<'_, Self>,
    ) {
        match call {
            RegisterCall::Read if host.id() != tail(host) => host.redirect(request, tail(host)),
            RegisterCall::Read => {
                let latest = self.history.iter().rfind(|update| update.key == key);
                host.answer(request, latest.map(|update| update.value));
            }
            RegisterCall::Write(_) if host.id() != HEAD => host.redirect(request, HEAD),
            RegisterCall::Write(value) => {
                let number = self.last() + 1;
                self.waiting.insert(number, request);
                self.append(vec![Update { number, key, value }], host);

                // Later writes must not postpone the timeout.
                if self.acked + 1 == number {
                    self.watch(host);
                }
            }
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Forward(mut updates) => {
                // A predecessor that resends may have missed the acknowledgement.
                if updates.iter().any(|update| update.number <= self.acked) {
                    self.send_ack(host);
                }
                updates.retain(|update| update.number > self.last());
                self.append(updates, host);
            }
            Message::Ack(number) => {
                if self.successor(host) == Some(from) {
                    self.acknowledge(number, host);
                }
            }
            Message::Removed(removed) => self.reconfigure(removed, host),
            Message::Ping => self.send(Some(from), Message::Pong, host),
            Message::Pong => {
                self.silent.remove(&from);
            }
        }
    }

    fn on_link(&mut self, peer: NodeId, up: bool, host: &mut Host<'_, Self>) {
        if up {
            self.linked.insert(peer);
            self.catch_up(peer, host);
        } else {
            self.linked.remove(&peer);
        }
    }

    fn on_timer(&mut self, Suspect: Suspect, host: &mut Host<'_, Self>) {
        let mut removed = self.removed.clone();
        for node in self.middle(host) {
            if !self.linked.contains(&node) || self.silent.contains(&node) {
                removed.insert(node);
            }
        }
        self.reconfigure(removed, host);

        // A session can outlast a failed node, so the others must show that they are alive.
        self.silent = self.middle(host);
        for node in &self.silent {
            host.send(*node, Message::Ping);
        }
        self.watch(host);
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "the history of each node in the chain is a prefix of its predecessor's";
        vec![Property::always("Update Propagation", about, propagation)]
    }

    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.contains(&HEAD) && core.contains(&NodeId(cluster.size() as u8))
    }

    const BUGS: &'static [Bug] = &[Bug {
        source: "van Renesse and Schneider, 2004, §3: the failure of a middle server",
        ..Bug::new(
            "splices-without-resending",
            "a node does not send its new successor the updates that the tail has not acknowledged",
            "Update Propagation",
        )
    }];
}

fn tail(host: &Host<'_, ChainRepair>) -> NodeId {
    NodeId(host.nodes().count() as u8)
}

/// Checks the paper's Update Propagation Invariant.
fn propagation(_: &Model<ChainRepair>, cluster: &Cluster<ChainRepair>) -> Judgement {
    let head = ChainRepair::recover(cluster.durable(HEAD));
    let mut upstream = head.history;

    for node in cluster.nodes().filter(|node| !head.removed.contains(node)) {
        let history = ChainRepair::recover(cluster.durable(node)).history;
        if !upstream.starts_with(&history) {
            return Err(format!(
                "{node} has {history:?}, but its predecessor has {upstream:?}"
            ));
        }
        upstream = history;
    }
    Ok(())
}

impl ChainRepair {
    fn recover(records: &[Record]) -> Self {
        let mut node = ChainRepair::default();
        for record in records {
            match record {
                Record::Update(update) => node.history.push(*update),
                Record::Removed(removed) => node.removed.clone_from(removed),
            }
        }
        node
    }

    fn last(&self) -> u64 {
        self.history.last().map_or(0, |update| update.number)
    }

    /// Returns the other nodes of the chain, in order. For a removed node, the list is empty.
    fn members(&self, host: &Host<'_, Self>) -> Vec<NodeId> {
        if self.removed.contains(&host.id()) {
            return Vec::new();
        }
        host.peers()
            .filter(|peer| !self.removed.contains(peer))
            .collect()
    }

    fn successor(&self, host: &Host<'_, Self>) -> Option<NodeId> {
        self.members(host)
            .into_iter()
            .find(|node| *node > host.id())
    }

    fn predecessor(&self, host: &Host<'_, Self>) -> Option<NodeId> {
        self.members(host)
            .into_iter()
            .rfind(|node| *node < host.id())
    }

    /// Sends a message if there is a session. Otherwise, `catch_up` makes up for it later.
    fn send(&self, to: Option<NodeId>, message: Message, host: &mut Host<'_, Self>) {
        if let Some(to) = to
            && self.linked.contains(&to)
        {
            host.send(to, message);
        }
    }

    fn append(&mut self, updates: Vec<Update>, host: &mut Host<'_, Self>) {
        for update in &updates {
            self.history.push(*update);
            host.save(Record::Update(*update));
        }

        if host.id() == tail(host) {
            self.acknowledge(self.last(), host);
        } else {
            self.forward(updates, host);
        }
    }

    fn forward(&self, updates: Vec<Update>, host: &mut Host<'_, Self>) {
        if !updates.is_empty() {
            self.send(self.successor(host), Message::Forward(updates), host);
        }
    }

    /// Forwards the paper's list *Sent*: the updates that the tail may lack.
    fn resend(&self, host: &mut Host<'_, Self>) {
        let sent = self
            .history
            .iter()
            .filter(|update| update.number > self.acked);
        self.forward(sent.copied().collect(), host);
    }

    fn acknowledge(&mut self, number: u64, host: &mut Host<'_, Self>) {
        // A node that does not know of its removal yet can hear of updates that bypassed it.
        let number = number.min(self.last());
        if number <= self.acked {
            return;
        }
        self.acked = number;
        self.send_ack(host);
        self.silent.clear();
        self.watch(host);

        let later = self.waiting.split_off(&(number + 1));
        for request in std::mem::replace(&mut self.waiting, later).into_values() {
            host.answer(request, None);
        }
    }

    fn send_ack(&self, host: &mut Host<'_, Self>) {
        if self.acked > 0 {
            self.send(self.predecessor(host), Message::Ack(self.acked), host);
        }
    }

    /// Sends a peer the messages that it may have missed before this session.
    fn catch_up(&self, peer: NodeId, host: &mut Host<'_, Self>) {
        if host.id() == HEAD && !self.removed.is_empty() {
            host.send(peer, Message::Removed(self.removed.clone()));
        }
        if self.successor(host) == Some(peer) {
            self.resend(host);
        }
        if self.predecessor(host) == Some(peer) {
            self.send_ack(host);
        }
    }

    /// Returns the nodes that the master can remove.
    fn middle(&self, host: &Host<'_, Self>) -> BTreeSet<NodeId> {
        let members = self.members(host).into_iter();
        members.filter(|node| *node != tail(host)).collect()
    }

    /// Runs the master's timer while a middle node may hold up a write.
    fn watch(&self, host: &mut Host<'_, Self>) {
        if host.id() == HEAD && self.acked < self.last() && !self.middle(host).is_empty() {
            host.set_timer(Suspect, Span::Election);
        } else {
            host.cancel_timer(Suspect);
        }
    }

    fn reconfigure(&mut self, removed: BTreeSet<NodeId>, host: &mut Host<'_, Self>) {
        // The set only grows, so its size orders the configurations.
        if removed.len() <= self.removed.len() {
            return;
        }
        let successor = self.successor(host);
        let predecessor = self.predecessor(host);
        self.removed = removed;
        host.save(Record::Removed(self.removed.clone()));

        if host.id() == HEAD {
            for peer in &self.linked {
                host.send(*peer, Message::Removed(self.removed.clone()));
            }
        }

        // The removed node may have received updates and acknowledgements that it never passed on.
        if self.successor(host) != successor && !host.is("splices-without-resending") {
            self.resend(host);
        }
        if self.predecessor(host) != predecessor {
            self.send_ack(host);
        }
    }
}
