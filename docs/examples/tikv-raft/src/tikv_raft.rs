//! Registers under keys, replicated by the crate `raft` 0.7.0.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, MessageType};
use raft::{Config, RawNode, SnapshotStatus, StateRole};
use tribunal::protocol::objects::{Keyed, Register, RegisterCall};
use tribunal::protocol::{LastValue, Library, NodeId, Output, Setting, Setup};
use tribunal::protocol::{from_bytes, to_bytes};

use crate::storage::{Put, SavedSnapshot, SharedDisk, Stored};

const PATIENCE: u64 = 4;

/// A node.
pub struct TikvRaft {
    node: RawNode<SharedDisk>,
    shelf: SharedDisk,
    saved: Stored,
    /// The last write of each key, for the next snapshot.
    writes: BTreeMap<u64, Put>,
    given_snapshots: Vec<u64>,
    compact_after: u64,
    change_after: u64,
    /// The node that is a voter at times, and a learner at others.
    guest: u64,
}

impl TikvRaft {
    /// Lets the library act until it has nothing more to do.
    fn tell(&mut self, out: &mut Output<Self>) {
        // The library draws its patience from a thread's random numbers. Here it follows from the
        // node and its term.
        let raft = &mut self.node.raft;
        let drawn = raft.id.wrapping_mul(0x9e37_79b9).wrapping_add(raft.term);
        let drawn = drawn.wrapping_mul(0x85eb_ca6b) >> 16;
        raft.set_randomized_election_timeout((PATIENCE + drawn % PATIENCE) as usize);
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            self.send(ready.take_messages(), out);
            let snapshot = ready.snapshot();
            if !snapshot.is_empty() {
                let shot = SavedSnapshot::of(snapshot);
                self.writes = shot.writes.clone();
                out.restored(shot.index, shot.writes.values().cloned().collect());
                self.shelf.with(|stored| {
                    stored.log.clear();
                    stored.snapshot = shot;
                });
            }
            self.shelf.with(|stored| {
                ready
                    .entries()
                    .iter()
                    .for_each(|entry| stored.append(entry));
                ready.hs().iter().for_each(|state| stored.set(state));
            });
            self.save(out);
            self.decide(ready.take_committed_entries(), out);
            self.send(ready.take_persisted_messages(), out);
            let mut light = self.node.advance(ready);
            if let Some(commit) = light.commit_index() {
                self.shelf.with(|stored| stored.commit = commit);
                self.save(out);
            }
            self.send(light.take_messages(), out);
            self.decide(light.take_committed_entries(), out);
            self.node.advance_apply();
            self.compact(out);
            // Without this, one lost answer to a snapshot would stop the replication to its receiver.
            for receiver in std::mem::take(&mut self.given_snapshots) {
                self.node.report_snapshot(receiver, SnapshotStatus::Finish);
            }
        }
    }

    fn send(&mut self, messages: Vec<Message>, out: &mut Output<Self>) {
        for message in messages {
            if message.get_msg_type() == MessageType::MsgSnapshot {
                self.given_snapshots.push(message.to);
            }
            out.send(NodeId(message.to as u8), message);
        }
    }

    fn leads(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    fn save(&mut self, out: &mut Output<Self>) {
        let stored = self.shelf.with(|stored| stored.clone());
        if stored != self.saved {
            self.saved = stored.clone();
            out.save(stored);
        }
    }

    fn decide(&mut self, entries: Vec<Entry>, out: &mut Output<Self>) {
        for entry in entries {
            if entry.get_entry_type() == EntryType::EntryConfChange {
                let change =
                    ConfChange::parse_from_bytes(&entry.data).expect("a change of members");
                self.node
                    .apply_conf_change(&change)
                    .expect("a possible change");
            } else if !entry.data.is_empty() {
                let put: Put = from_bytes(&entry.data);
                if put.call.call != RegisterCall::Read {
                    self.writes.insert(put.call.key, put.clone());
                }
                out.decided(entry.index, put);
                self.change_members(entry.index);
            }
        }
    }

    /// After a few entries, the last node loses its vote, or gets it back.
    fn change_members(&mut self, index: u64) {
        let raft = &self.node.raft;
        let is_time = self.change_after > 0 && index.is_multiple_of(self.change_after);
        if !is_time || !self.leads() || raft.id == self.guest {
            return;
        }
        let mut change = ConfChange::default();
        change.node_id = self.guest;
        change.set_change_type(match raft.prs().conf().voters().contains(self.guest) {
            true => ConfChangeType::AddLearnerNode,
            false => ConfChangeType::AddNode,
        });
        // The library refuses a change while another is under way.
        let _ = self.node.propose_conf_change(Vec::new(), change);
    }

    fn compact(&mut self, out: &mut Output<Self>) {
        let index = self.node.raft.raft_log.applied;
        let members = self.node.raft.prs().conf().to_conf_state();
        let is_done = self.shelf.with(|stored| {
            let is_due = index >= stored.snapshot.index + self.compact_after;
            if self.compact_after > 0 && is_due {
                stored.compact(SavedSnapshot {
                    index,
                    term: stored.term_at(index).expect("the log goes so far"),
                    voters: members.voters,
                    learners: members.learners,
                    writes: self.writes.clone(),
                });
            }
            self.compact_after > 0 && is_due
        });
        if is_done {
            self.save(out);
        }
    }
}

impl Library for TikvRaft {
    const NAME: &'static str = "tikv-raft";
    const ABOUT: &'static str = "registers under keys, replicated by the crate raft 0.7.0";
    type Object = Keyed<Register>;
    type Message = Message;
    type Disk = LastValue<Stored>;
    const SETTINGS: &'static [Setting] = &[
        Setting::new("pre-vote", "whether nodes ask before an election", 0),
        Setting::new("compact-after", "entries before a snapshot; 0 for never", 6),
        Setting::new(
            "change-after",
            "entries before a change of members; 0 for never",
            5,
        ),
    ];

    fn start(disk: &LastValue<Stored>, setup: &Setup, out: &mut Output<Self>) -> Self {
        let mut stored = disk.0.clone();
        if stored.snapshot.index == 0 {
            stored.snapshot.voters = setup.nodes.iter().map(|node| node.0.into()).collect();
        }
        let shot = stored.snapshot.clone();
        out.restored(shot.index, shot.writes.values().cloned().collect());
        let shelf = SharedDisk(Arc::new(Mutex::new(stored)));
        let config = Config {
            id: setup.id.0.into(),
            applied: shot.index,
            election_tick: PATIENCE as usize,
            heartbeat_tick: 1,
            pre_vote: setup.setting("pre-vote") == 1,
            max_inflight_msgs: 16,
            ..Config::default()
        };
        let silent = slog::Logger::root(slog::Discard, slog::o!());
        let mut node = TikvRaft {
            node: RawNode::new(&config, shelf.clone(), &silent).expect("a valid configuration"),
            shelf,
            saved: disk.0.clone(),
            writes: shot.writes,
            given_snapshots: Vec::new(),
            compact_after: setup.setting("compact-after").into(),
            change_after: setup.setting("change-after").into(),
            guest: setup.nodes.last().map_or(0, |node| node.0.into()),
        };
        node.tell(out);
        node
    }

    fn on_tick(&mut self, out: &mut Output<Self>) {
        self.node.tick();
        self.tell(out);
    }

    fn on_timeout(&mut self, out: &mut Output<Self>) {
        match self.leads() {
            true => self.node.ping(),
            // A learner does not campaign.
            false => drop(self.node.campaign()),
        }
        self.tell(out);
    }

    fn on_message(&mut self, _: NodeId, message: Message, out: &mut Output<Self>) {
        // A server would ignore errors too, such as a message of a node that was removed.
        let _ = self.node.step(message);
        self.tell(out);
    }

    fn on_command(&mut self, put: Put, out: &mut Output<Self>) {
        // The library would forward it, and a message that arrives twice would then write twice.
        let leader = self.node.raft.leader_id;
        if leader != self.node.raft.id && leader != 0 {
            return out.redirect(put.request, NodeId(leader as u8));
        }
        let data = to_bytes(&put);
        if let Err(why) = self.node.propose(Vec::new(), data) {
            out.refuse(put.request, why);
        }
        self.tell(out);
    }

    fn write(message: &Message) -> Vec<u8> {
        message.write_to_bytes().expect("messages can be written")
    }

    fn read(bytes: &[u8]) -> Message {
        Message::parse_from_bytes(bytes).expect("what was written can be read")
    }

    fn show(message: &Message) -> String {
        format!("{:?} {message:?}", message.get_msg_type())
    }

    fn leader(&self) -> Option<NodeId> {
        let leader = self.node.raft.leader_id;
        (leader != 0).then_some(NodeId(leader as u8))
    }

    fn voters(&self) -> Option<Vec<NodeId>> {
        let members = self.node.raft.prs().conf().to_conf_state();
        Some(members.voters.iter().map(|id| NodeId(*id as u8)).collect())
    }

    fn fingerprint(&self) -> Option<String> {
        let raft = &self.node.raft;
        let log = &raft.raft_log;
        let progress: BTreeMap<_, _> = raft.prs().iter().collect();
        let votes: BTreeMap<_, _> = raft.prs().votes().iter().collect();
        Some(format!(
            "{:?} {:?} {:?} {:?} {progress:?} {votes:?} {:?} {:?} {:?} {:?}",
            (raft.term, raft.vote, raft.state, raft.leader_id),
            (
                raft.election_elapsed,
                raft.pending_conf_index,
                raft.lead_transferee
            ),
            (log.committed, log.persisted, log.applied),
            log.unstable,
            raft.prs().conf().to_conf_state(),
            (
                &raft.read_only,
                &raft.read_states,
                raft.pending_request_snapshot
            ),
            self.writes,
            self.shelf.with(|stored| stored.clone()),
        ))
    }
}
