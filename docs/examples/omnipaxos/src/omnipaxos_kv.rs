//! Registers under keys, replicated by omnipaxos 0.2.4.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::sync::{Arc, Mutex};

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, Snapshot, StopSign, Storage, StorageOp, StorageResult};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};
use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Keyed, KeyedCall, Register, RegisterCall};
use tribunal::protocol::{Channel, Command, HEARTBEATS, LastValue, Library, NodeId, Output, Setup};
use tribunal::protocol::{from_bytes, to_bytes};

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Put(Command<KeyedCall<RegisterCall>>);

/// A snapshot: the last write of each key.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Writes(BTreeMap<u64, Put>);

impl Entry for Put {
    type Snapshot = Writes;
}

impl Snapshot<Put> for Writes {
    fn create(entries: &[Put]) -> Self {
        let writes = entries
            .iter()
            .filter(|put| put.0.call.call != RegisterCall::Read);
        Writes(writes.map(|put| (put.0.call.key, put.clone())).collect())
    }

    fn merge(&mut self, later: Self) {
        self.0.extend(later.0);
    }

    fn use_snapshots() -> bool {
        true
    }
}

/// A ballot's fields: the library's own type has no `Hash`.
type Round = (u32, u32, u32, u64);

/// Everything that a node has on its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stored {
    log: Vec<Put>,
    promised: Option<Round>,
    accepted: Option<Round>,
    decided: usize,
    /// The number of entries that are no longer in `log`.
    trimmed: usize,
    compacted: usize,
    snapshot: Option<Writes>,
}

/// The library's storage, and each version of it that is still to be saved.
#[derive(Clone)]
struct SharedDisk(Arc<Mutex<(Stored, Vec<Stored>)>>);

impl SharedDisk {
    fn get<T>(&self, get: impl FnOnce(&Stored) -> T) -> StorageResult<T> {
        Ok(get(&self.0.lock().unwrap().0))
    }

    fn set(&mut self, change: StorageOp<Put>) -> StorageResult<()> {
        self.write_atomically(vec![change])
    }
}

impl Stored {
    fn change(&mut self, change: StorageOp<Put>) {
        let round = |it: Ballot| Some((it.config_id, it.n, it.priority, it.pid));
        match change {
            StorageOp::AppendEntry(put) => self.log.push(put),
            StorageOp::AppendEntries(puts) => self.log.extend(puts),
            StorageOp::AppendOnPrefix(from, puts) => {
                self.log.truncate(from - self.trimmed);
                self.log.extend(puts);
            }
            StorageOp::SetPromise(ballot) => self.promised = round(ballot),
            StorageOp::SetAcceptedRound(ballot) => self.accepted = round(ballot),
            StorageOp::SetDecidedIndex(index) => self.decided = index,
            StorageOp::SetCompactedIdx(index) => self.compacted = index,
            StorageOp::Trim(index) => {
                let count = (index - self.trimmed).min(self.log.len());
                self.log.drain(..count);
                self.trimmed = index;
            }
            StorageOp::SetSnapshot(snapshot) => self.snapshot = snapshot,
            StorageOp::SetStopsign(sign) => assert!(sign.is_none(), "members never change"),
        }
    }

    fn from(&self, index: usize) -> &[Put] {
        self.log.get(index - self.trimmed..).unwrap_or_default()
    }
}

fn ballot(round: Option<Round>) -> Option<Ballot> {
    round.map(|(config, n, priority, pid)| Ballot::with(config, n, priority, pid))
}

impl Storage<Put> for SharedDisk {
    fn write_atomically(&mut self, changes: Vec<StorageOp<Put>>) -> StorageResult<()> {
        let (stored, versions) = &mut *self.0.lock().unwrap();
        let before = stored.clone();
        changes.into_iter().for_each(|change| stored.change(change));
        if *stored != before {
            versions.push(stored.clone());
        }
        Ok(())
    }

    fn append_entry(&mut self, put: Put) -> StorageResult<()> {
        self.set(StorageOp::AppendEntry(put))
    }
    fn append_entries(&mut self, puts: Vec<Put>) -> StorageResult<()> {
        self.set(StorageOp::AppendEntries(puts))
    }
    fn append_on_prefix(&mut self, from: usize, puts: Vec<Put>) -> StorageResult<()> {
        self.set(StorageOp::AppendOnPrefix(from, puts))
    }
    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.set(StorageOp::SetPromise(ballot))
    }
    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.set(StorageOp::SetAcceptedRound(ballot))
    }
    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.set(StorageOp::SetDecidedIndex(index))
    }
    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.set(StorageOp::SetCompactedIdx(index))
    }
    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.set(StorageOp::Trim(index))
    }
    fn set_snapshot(&mut self, snapshot: Option<Writes>) -> StorageResult<()> {
        self.set(StorageOp::SetSnapshot(snapshot))
    }
    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        self.set(StorageOp::SetStopsign(sign))
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        self.get(|stored| ballot(stored.promised))
    }
    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        self.get(|stored| ballot(stored.accepted))
    }
    fn get_decided_idx(&self) -> StorageResult<usize> {
        self.get(|stored| stored.decided)
    }
    fn get_compacted_idx(&self) -> StorageResult<usize> {
        self.get(|stored| stored.compacted)
    }
    fn get_log_len(&self) -> StorageResult<usize> {
        self.get(|stored| stored.log.len())
    }
    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Put>> {
        let count = to.saturating_sub(from);
        self.get(|stored| stored.from(from).get(..count).unwrap_or_default().to_vec())
    }
    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Put>> {
        self.get(|stored| stored.from(from).to_vec())
    }
    fn get_snapshot(&self) -> StorageResult<Option<Writes>> {
        self.get(|stored| stored.snapshot.clone())
    }
    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }
}

/// A node.
pub struct OmniPaxosKv {
    node: OmniPaxos<Put, SharedDisk>,
    shelf: SharedDisk,
    /// The number of entries that were reported as decided.
    told: usize,
    has_heartbeats: bool,
    /// Peers that this node does not know yet. Their first session is no reconnection.
    strangers: BTreeSet<NodeId>,
}

impl OmniPaxosKv {
    /// Passes on what the library has written, sent and decided.
    fn tell(&mut self, out: &mut Output<Self>) {
        let versions = std::mem::take(&mut self.shelf.0.lock().unwrap().1);
        versions.into_iter().for_each(|version| out.save(version));
        let mut messages = Vec::new();
        self.node.take_outgoing_messages(&mut messages);
        // Without heartbeats, `on_timeout` decides who tries to lead.
        messages.retain(|message| self.has_heartbeats || !matches!(message, Message::BLE(_)));
        for message in messages {
            out.send(NodeId(message.get_receiver() as u8), message);
        }
        for entry in self.node.read_decided_suffix(self.told).unwrap_or_default() {
            match entry {
                LogEntry::Decided(put) => {
                    self.told += 1;
                    out.decided(self.told as u64, put.0);
                }
                LogEntry::Snapshotted(all) => {
                    self.told = all.trimmed_idx;
                    let puts = all.snapshot.0.into_values().map(|put| put.0);
                    out.restored(self.told as u64, puts.collect());
                }
                other => panic!("{other:?} is decided"),
            }
        }
    }
}

impl Library for OmniPaxosKv {
    const NAME: &'static str = "omnipaxos";
    const ABOUT: &'static str = "registers under keys, replicated by omnipaxos 0.2.4";
    type Object = Keyed<Register>;
    type Message = Message<Put>;
    type Disk = LastValue<Stored>;
    const CHANNEL: Channel = Channel::Fifo;

    fn start(disk: &LastValue<Stored>, setup: &Setup, out: &mut Output<Self>) -> Self {
        let shelf = SharedDisk(Arc::new(Mutex::new((disk.0.clone(), Vec::new()))));
        let config = OmniPaxosConfig {
            cluster_config: ClusterConfig {
                configuration_id: 1,
                nodes: setup.nodes.iter().map(|node| node.0.into()).collect(),
                flexible_quorum: None,
            },
            server_config: ServerConfig {
                pid: setup.id.0.into(),
                election_tick_timeout: 4,
                resend_message_tick_timeout: 8,
                buffer_size: 1,
                ..ServerConfig::default()
            },
        };
        let mut node = OmniPaxosKv {
            node: config.build(shelf.clone()).expect("a valid configuration"),
            shelf,
            told: 0,
            has_heartbeats: setup.setting(HEARTBEATS.name) == 1,
            strangers: match disk.0.promised {
                None => setup.nodes.iter().copied().collect(),
                Some(_) => BTreeSet::new(),
            },
        };
        node.tell(out);
        node
    }

    fn on_tick(&mut self, out: &mut Output<Self>) {
        self.node.tick();
        self.tell(out);
    }

    fn on_timeout(&mut self, out: &mut Output<Self>) {
        self.node.try_become_leader();
        self.tell(out);
    }

    fn on_message(&mut self, _: NodeId, message: Message<Put>, out: &mut Output<Self>) {
        self.node.handle_incoming(message);
        self.tell(out);
    }

    fn on_command(&mut self, command: Command<KeyedCall<RegisterCall>>, out: &mut Output<Self>) {
        self.node
            .append(Put(command))
            .expect("members never change");
        self.tell(out);
    }

    fn on_link(&mut self, peer: NodeId, up: bool, out: &mut Output<Self>) {
        if up && !self.strangers.remove(&peer) {
            self.node.reconnected(peer.0.into());
            self.tell(out);
        }
    }

    fn write(message: &Message<Put>) -> Vec<u8> {
        to_bytes(message)
    }

    fn read(bytes: &[u8]) -> Message<Put> {
        from_bytes(bytes)
    }

    fn show(message: &Message<Put>) -> String {
        match message {
            Message::SequencePaxos(message) => format!("{:?}", message.msg),
            Message::BLE(message) => format!("{:?}", message.msg),
        }
    }

    fn leader(&self) -> Option<NodeId> {
        // A node that restarts may have promised to follow itself, without a quorum.
        let leader = self
            .node
            .get_current_leader()
            .filter(|(_, is_accepted)| *is_accepted);
        leader.map(|(id, _)| NodeId(id as u8))
    }
}

impl Debug for SharedDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.lock().unwrap().0.fmt(f)
    }
}
