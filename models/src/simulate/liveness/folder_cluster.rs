//! The data folders of a cluster, without its protocol. Nodes start, write and greet each other by
//! the rules of a server ([`tribunal_machine::folders`]).

use tribunal_machine::NodeId;
use tribunal_machine::folders::{Conflict, FolderGuard, FolderId, FolderRecord, StartId};

use crate::simulate::rng::SimRng;

/// The most events in a row. That gives each of five nodes a few of both kinds.
const EVENTS_MAX: u64 = 20;

/// The chance that an event is a restart, and not a write, in thousandths.
const RESTART_CHANCE: u64 = 300;

/// The content of a data folder.
#[derive(Clone)]
pub(super) struct SimFolder {
    record: FolderRecord,
    pub(super) writes: u64,
}

/// The folder with which each node runs.
pub(super) struct FolderCluster {
    /// By node, from n1.
    folders: Vec<SimFolder>,
    guard: FolderGuard,
    /// The latest id of a folder or a start. A server draws these at random.
    last_id: u64,
}

impl FolderCluster {
    /// Starts this many nodes with empty folders.
    pub(super) fn new(size: usize, guard: FolderGuard) -> FolderCluster {
        let mut cluster = FolderCluster {
            folders: Vec::new(),
            guard,
            last_id: 0,
        };
        for _ in 0..size {
            cluster.add_node();
        }
        cluster
    }

    /// Starts a further node, which has met no other yet.
    pub(super) fn add_node(&mut self) -> NodeId {
        let node = NodeId(self.folders.len() as u8 + 1);
        let folder = self.empty_folder(node);
        self.folders.push(folder);
        self.restart(node);
        node
    }

    pub(super) fn empty_folder(&mut self, node: NodeId) -> SimFolder {
        let is_empty = true;
        SimFolder {
            record: FolderRecord::new(node, FolderId(self.next_id()), is_empty),
            writes: 0,
        }
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn peers_of(&self, node: NodeId) -> Vec<NodeId> {
        let all = (1..=self.folders.len() as u8).map(NodeId);
        all.filter(|peer| *peer != node).collect()
    }

    pub(super) fn folder(&mut self, node: NodeId) -> &mut SimFolder {
        &mut self.folders[usize::from(node.0) - 1]
    }

    pub(super) fn restart(&mut self, node: NodeId) {
        let start = StartId(self.next_id());
        let folder = self.folder(node);
        folder.record.begin_start(start, folder.writes);
    }

    /// Restarts a node with this folder, and returns the folder that it had before.
    pub(super) fn restart_with(&mut self, node: NodeId, folder: SimFolder) -> SimFolder {
        let earlier = std::mem::replace(self.folder(node), folder);
        self.restart(node);
        earlier
    }

    pub(super) fn write(&mut self, node: NodeId) {
        let folder = self.folder(node);
        folder.writes += 1;
        folder.record.count_write();
    }

    /// Lets a node write, and announce that to a peer with which it is connected.
    pub(super) fn write_and_announce(&mut self, node: NodeId, peer: NodeId) {
        self.write(node);

        let record = &self.folder(node).record;
        if let (id, Some(mark)) = (record.id(), record.latest_mark()) {
            self.folder(peer).record.hear(node, id, mark);
        }
    }

    /// Lets two nodes greet each other. Returns whether either of them accepts the other.
    pub(super) fn connect(&mut self, one: NodeId, other: NodeId) -> bool {
        let verdicts = [self.greet(one, other), self.greet(other, one)];
        verdicts.contains(&true)
    }

    /// Returns whether the receiver of a greeting accepts its sender.
    fn greet(&mut self, sender: NodeId, receiver: NodeId) -> bool {
        let (greeting, guard) = (self.folder(sender).record.clone(), self.guard);
        let verdict = self.folder(receiver).record.meet(&greeting, guard);
        match verdict {
            Err(Conflict::Peer(_)) => self.folder(sender).record.note_refusal(receiver),
            Err(Conflict::Own(_)) => self.folder(receiver).record.note_refusal(sender),
            _ => {}
        }
        verdict.is_ok()
    }

    /// Connects two nodes that have their own folders. An error describes a refusal.
    pub(super) fn connect_honest(&mut self, one: NodeId, other: NodeId) -> Result<(), String> {
        if self.greet(one, other) && self.greet(other, one) {
            return Ok(());
        }
        Err(format!(
            "{one} and {other} run with their own folders, but one of them refuses the other"
        ))
    }

    /// Lets random nodes restart, or write and tell a random peer.
    pub(super) fn run_at_random(&mut self, rng: &mut SimRng) -> Result<(), String> {
        for _ in 0..rng.between(0, EVENTS_MAX) {
            let node = NodeId(rng.between(1, self.folders.len() as u64) as u8);
            if rng.chance(RESTART_CHANCE) {
                self.restart(node);
                continue;
            }

            let peer = rng.one_of(&self.peers_of(node));
            self.connect_honest(node, peer)?;
            self.write_and_announce(node, peer);
        }
        Ok(())
    }
}
