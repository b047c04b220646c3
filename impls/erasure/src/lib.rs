//! A store that splits each value, called a *text*, into pieces on several nodes. The text can be
//! restored even if `m` of its pieces are missing.
//!
//! Reads and writes are linearizable, and continue while ⌊m / 2⌋ of the nodes are down (Coded
//! Atomic Storage: Cadambe, Lynch, Médard and Musial, "A Coded Shared Atomic Memory Algorithm for
//! Message Passing Architectures", 2014). The nodes agree to exclude a node that stays away, as a
//! disk array does, and continue without it. They repair pieces that are missing or damaged.
//!
//! The store demonstrates how coded storage stays linearizable through failures and repairs. It is
//! not an object store: all pieces stay in memory, clients cannot delete a key, and every change of
//! the nodes rewrites all values.
//!
//! # Reads and writes
//!
//! Each write makes a new version of its text, which a `Tag` names. The node that receives a
//! request goes through the phases below. In each, it sends a `Question` to all nodes that store
//! pieces, and waits for answers from a quorum. A `Round` identifies one such phase.
//!
//! | phase | write | read |
//! |---|---|---|
//! | 1 | `Newest`: find the newest finished version | `Newest` |
//! | 2 | `Store`: give each node its piece of the next version | `Fetch`: collect enough pieces of that version |
//! | 3 | `Finish`: announce that the version is *finished* | |
//!
//! So a version is finished once a quorum has stored its pieces. Only then can reads see it, and
//! nodes delete the older ones. A *repair* reads a text, and then stores and finishes the same
//! version again.
//!
//! The set of excluded nodes is kept in a separate log, the *membership log*, which Raft
//! replicates. The log counts the *changes*: a node leaves, returns, or reports damage. Every
//! question carries the number of changes that its sender knows, and a node answers only if it
//! knows the same number. So a quorum always agrees on who stores pieces.
//!
//! # Start here
//!
//! [`Erasure`] is the protocol, and [`system`] has its model and its server. This example checks
//! every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = (tribunal_erasure::system().model)();
//! let bounds = Bounds::of(2).with(Limit::Operations, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # Guarantees
//!
//! A text has `n` pieces, one on each node, and any `n - m` of them restore it. `m` is the setting
//! `parity`. With 0, 1 or 2, the store resembles RAID 0, 5 or 6. A node that stores pieces and is
//! not excluded is a *keeper*.
//!
//! A node that is unreachable for `patience` heartbeats, which is two seconds by default, is
//! excluded by the others, which then repair all texts. The next node can be excluded only after
//! those repairs. At least two keepers stay, except in a cluster of two nodes.
//!
//! Take five nodes and a parity of 2. Three pieces restore a text, and a quorum is four nodes. If
//! one node fails, it is excluded, and the other four repair. If a second fails after that, it is
//! excluded too, and the last three go on. Their new values have no spare piece until a node is
//! back and has been repaired. But if two nodes fail at once, the repairs find no quorum, and the
//! cluster stops until one returns.
//!
//! A node that misses a write in a shorter absence gets its piece too. Each heartbeat lists the
//! versions of the next 256 values, so a pass through a million values takes three minutes.
//!
//! # Damaged disks
//!
//! At its start, a node verifies the checksums of its pieces, and has damaged ones rebuilt. Up to
//! ⌈m / 2⌉ disks can be damaged at the same time.
//!
//! ```sh
//! tribunal check erasure --profile damaged                    # every state with two damaged disks
//! tribunal run erasure --faults kill,damage
//! tribunal run erasure --faults damage --bug trusts-its-disk  # stale and broken reads
//! ```
//!
//! # After the faults
//!
//! At the end of a simulation, *Nothing Is Left Behind* requires that every storage node has its
//! piece of the newest version that is on any disk, if all nodes are healed. The search
//! `left-behind` checks this from every state.

// A node has four jobs, each in its own `impl Erasure`: it coordinates operations, stores pieces,
// tracks the members, and repairs. `impl Protocol` below them passes each input to one of these.
//
// The correct protocol has no bug turned on. `host.is`, `host.bug()` and `setup.bug` test for a
// seeded bug, and `has_bug` for a bug of an earlier release.

mod bugs;
pub mod code;
mod members;
mod operation;
mod pace;
mod pieces;
mod properties;
pub mod texts;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

use serde::{Deserialize, Serialize};
use tribunal_own::folders::FolderGuard;
use tribunal_own::later_bugs::HashedIfSet;
use tribunal_own::limits::{BATCH_LIMIT, QUEUE_IS_FULL, QUEUE_LIMIT, batch_length, is_queue_full};
use tribunal_own::objects::{Keyed, KeyedCall};
use tribunal_own::replicated::{self, COMPACT, LOG, ReplicaDisk};
use tribunal_own::{
    Bounds, Bug, Cluster, Disk, Embeds, Fix, Growth, Host, Judgement, LEFT_BEHIND, Limit, Model,
    Node, NodeId, Outcome, Outcomes, Profile, Property, Protocol, Registration, Replicated,
    RequestId, Setting, Setup, Span, Subprotocol, settings,
};

use self::bugs::{KEEPS_ABSENT_KEYS, NEVER_COMPARES, NEVER_REFUSES, RETURNS_AFTER_REPAIRS};
use self::code::Code;
use self::members::{Change, Members};
use self::operation::{Answer, Operation, Question};
use self::pace::Pace;
use self::pieces::{PieceStore, StoredPiece, Tag};
use self::texts::{Text, TextCall};
use tribunal_own::failure_detector::FailureDetector;
use tribunal_own::ring;

settings! {
    /// The number of pieces that may be missing.
    pub PARITY = "parity", 2 in 0..=255:
        "number of pieces that may be missing: 0 as in RAID 0, 1 as in RAID 5, 2 as in RAID 6; all but \
         one as in RAID 1, where each node has the whole text";
    /// The number of missed heartbeats before a node is excluded.
    pub PATIENCE = "patience", 40 in 1..=255:
        "number of missed heartbeats after which a node is excluded; at least 2 after the first \
         change of members";
    /// The number of nodes that keep pieces.
    pub KEEPERS = "keepers", 0 in 0..=255:
        "number of nodes, the first ones, that keep pieces; 0 for all";
}

/// The maximum number of texts whose versions one heartbeat lists. They take about 3 kB.
const VERSIONS_MAX: usize = 256;

/// The request id of all changes that a node proposes to the membership log. One is enough, because
/// a node proposes only one change at a time.
const CHANGE_ID: RequestId = RequestId(0);

/// Identifies a question and its answers. It has the number of times that the asking node has
/// started, and the number of the question since then.
pub type Round = (u64, u64);

/// The messages between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A heartbeat.
    Alive,
    /// A question about a text.
    Ask {
        /// Identifies the question.
        round: Round,
        /// The number of changes of the excluded nodes that the asking node knows.
        changes: u64,
        /// The key of the text.
        key: u64,
        /// The question.
        question: Question,
    },
    /// The response to a question.
    Tell(Round, Answer),
    /// A message about the excluded nodes.
    Members(replicated::Message<Change>),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Time to send a heartbeat, to look for silent nodes, and to repair.
    Beat,
    /// Time to repeat questions without an answer.
    Again,
    /// A timer for the excluded nodes.
    Members(replicated::Timer),
}

/// A record on disk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Saved {
    /// The node asks its first question since its start. The count of these records is the first
    /// part of a `Round`.
    Started,
    /// The node has stored a piece. Holds the key of the text, its version, and the piece.
    Stored(u64, Tag, StoredPiece),
    /// The node has dropped its damaged piece of this key and version. It does so only once the
    /// other nodes know of the damage: until then, each start must find the damage again.
    Dropped(u64, Tag),
    /// Enough nodes have a piece of this version.
    Finished(u64, Tag),
    /// A record about the excluded nodes.
    Members(replicated::Saved<Change>),
    /// The number of changes of the excluded nodes that the node knows.
    Changed(u64),
}

/// The state that survives a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    starts: u64,
    changes: u64,
    /// The node's pieces of each text, by key. A *shelf* has the pieces of one text.
    shelves: BTreeMap<u64, PieceStore>,
    members: ReplicaDisk<Change>,
}

impl Durable {
    /// Returns whether the node knows that enough nodes have a piece of the text with this key.
    pub fn has_finished(&self, key: u64) -> bool {
        let shelf = self.shelves.get(&key);
        shelf.is_some_and(|shelf| shelf.finished != Tag::default())
    }

    /// Returns the keys of which the disk has a version, except those that a second write has
    /// overwritten. The file system `files` writes each of its chunks once, and frees it by a
    /// second write. So for `files`, these are the chunks that are in use.
    pub fn texts_written_once(&self) -> impl Iterator<Item = u64> {
        let begun = self.shelves.iter().filter(|(_, shelf)| shelf.has_version());
        begun.filter_map(|(key, shelf)| (!shelf.is_overwritten()).then_some(*key))
    }
}

impl Disk for Durable {
    type Saved = Saved;

    fn save(&mut self, saved: &Saved) {
        match saved {
            Saved::Started => self.starts += 1,
            Saved::Stored(key, tag, piece) => {
                let pieces = self.shelves.entry(*key).or_default();
                pieces.store(*tag, piece.clone());
            }
            Saved::Dropped(key, tag) => {
                self.shelves.entry(*key).or_default().kept.remove(tag);
            }
            Saved::Finished(key, tag) => self.shelves.entry(*key).or_default().finish(*tag),
            Saved::Members(saved) => self.members.save(saved),
            Saved::Changed(changes) => self.changes = *changes,
        }
    }

    /// The pieces are *bulk* data: they lie outside the journal, where a disk may damage them.
    const HAS_BULK: bool = true;

    fn damage(&mut self) -> bool {
        let mut any = false;
        for shelf in self.shelves.values_mut() {
            any |= shelf.damage();
        }
        any
    }
}

/// One node: it keeps pieces, and executes the requests of its clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Erasure {
    /// The node's pieces of each text, by key.
    shelves: BTreeMap<u64, PieceStore>,
    /// The number of starts after which the node has asked a question.
    starts: u64,
    /// The number of rounds of questions since the node's start.
    asked: u64,
    /// The running operations, by the numbers of their current rounds. An operation without a
    /// client's `request` is a repair.
    operations: BTreeMap<u64, Operation>,
    /// The membership log. `held()` returns this node's copy of its state, with the excluded nodes.
    members: Subprotocol<Replicated<Members>>,
    /// The highest `applied_changes()` that the node has ever had. After a restart, its copy of the
    /// membership log has to catch up with this number.
    changes: u64,
    /// Counts the heartbeats for which each peer has been silent.
    watch: FailureDetector,
    /// The change that this node has proposed, until the log responds.
    changing: Option<Change>,
    /// The pieces that the node's disk has damaged, until the other nodes know it.
    damaged: Vec<(u64, Tag)>,
    /// The current pass of repairs: the number of changes at which it began (`None` after a start),
    /// and the keys whose repairs have not begun yet.
    repairs: (Option<u64>, BTreeSet<u64>),
    /// The excluded nodes that this node has heard from since its last heartbeat.
    back: BTreeSet<NodeId>,
    /// The key at which the next page of texts begins. Each heartbeat lists one page and advances
    /// this cursor. `fill_gaps` then searches the page that follows.
    ///
    /// `HashedIfSet` is a plain wrapper, hence `.0`. It leaves a default value out of the node's
    /// hash, so that the hashes that earlier releases have recorded still match.
    next_listed: HashedIfSet<u64>,
    /// Slows down repairs and repeated questions if the texts are large.
    pace: HashedIfSet<Pace>,
}

impl Erasure {
    /// Returns the keys in this range that the node has heard of, except those that a second write
    /// has overwritten. This node need not have a piece of them. `files` uses this to find chunks
    /// to free.
    pub fn texts_not_overwritten(&self, keys: impl RangeBounds<u64>) -> impl Iterator<Item = u64> {
        let shelves = self.shelves.range(keys);
        shelves.filter_map(|(key, shelf)| (!shelf.is_overwritten()).then_some(*key))
    }
}

// Coordinating reads, writes and repairs.
//
// `start_phase` calls `ask_keepers`. If this node is a keeper, that calls `on_answer` at once with
// the node's own answer. If that answer alone completes the phase, `on_answer` calls `start_phase`
// for the next. So with a single keeper, a whole operation runs within its first `start_phase`.
impl Erasure {
    fn quorum(&self, setup: &Setup) -> usize {
        let data = Code::from_setup(setup).data;
        match setup.bug {
            Some("few-are-a-quorum") => data,
            // With n keepers and k data pieces, any two quorums of ⌈(n + k) / 2⌉ have k nodes in
            // common.
            _ => (self.keepers(setup).len() + data).div_ceil(2),
        }
    }

    /// Begins the current phase of an operation as a new round, and sends its questions.
    fn start_phase(&mut self, operation: Operation, host: &mut Host<'_, Self>) {
        // Rounds are numbered from 1 again after a restart, so the first round saves a new start
        // number.
        if self.asked == 0 {
            self.starts += 1;
            host.save(Saved::Started);
        }
        self.asked += 1;
        if self.operations.is_empty() {
            host.set_timer(Timer::Again, Span::Retry);
        }
        self.operations.insert(self.asked, operation);
        self.ask_keepers(self.asked, host);
    }

    /// Asks all keepers that have not answered in this round.
    fn ask_keepers(&mut self, round_number: u64, host: &mut Host<'_, Self>) {
        let operation = self.operations.get(&round_number);
        let Some(operation) = operation.filter(|_| self.knows_members()) else {
            return;
        };
        let (key, round) = (operation.key, (self.starts, round_number));
        let questions = operation.questions(host.setup());
        let mut keepers = self.keepers(host.setup());
        keepers.retain(|node| !operation.heard.contains(node));
        for node in &keepers {
            if *node != host.id() {
                let message = Message::Ask {
                    round,
                    changes: self.applied_changes(),
                    key,
                    question: questions(*node),
                };
                host.send(*node, message);
            }
        }
        // This node answers its own question directly, without a message.
        if keepers.contains(&host.id()) {
            let answer = self.answer(key, questions(host.id()), host);
            self.on_answer(host.id(), round_number, answer, host);
        }
    }

    /// Counts an answer. If that completes the phase, begins the next one or ends the operation.
    fn on_answer(
        &mut self,
        from: NodeId,
        round_number: u64,
        answer: Answer,
        host: &mut Host<'_, Self>,
    ) {
        let (code, quorum) = (Code::from_setup(host.setup()), self.quorum(host.setup()));
        let Some(operation) = self.operations.get_mut(&round_number) else {
            return;
        };
        operation.record_answer(from, answer, host.setup());
        // A write makes the tag of its new version unique with this node and this round.
        let writer = (host.id(), (self.starts, round_number));
        let Some(next) = operation.next_phase(code, quorum, writer) else {
            return;
        };
        let operation = self.operations.remove(&round_number);
        match (next, operation.and_then(|operation| operation.request)) {
            (operation::NextPhase::Step(next), _) => self.start_phase(next, host),
            (operation::NextPhase::Done(text), Some(request)) => host.answer(request, text),
            // `repair` may be further up the stack, if it has started this operation, and the
            // node's own answers have completed it. Do not enter it again.
            (operation::NextPhase::Done(_), None) if from == host.id() => {}
            // A repair has ended, which makes room for the next.
            (operation::NextPhase::Done(_), None) => self.repair(host),
        }
    }

    /// Restarts all operations after a change of the excluded nodes, because old responses no
    /// longer count.
    fn restart_operations(&mut self, host: &mut Host<'_, Self>) {
        let operations = std::mem::take(&mut self.operations);
        for operation in operations.into_values() {
            self.start_phase(operation.restart(), host);
        }
    }
}

// Storing and returning pieces.
impl Erasure {
    /// Handles a question as a keeper.
    fn answer(&mut self, key: u64, question: Question, host: &mut Host<'_, Self>) -> Answer {
        // A read of a key that was never written must leave nothing behind.
        let is_absent = question == Question::Newest && !self.shelves.contains_key(&key);
        if is_absent && !host.setup().has_bug(KEEPS_ABSENT_KEYS) {
            return Answer::Newest(Tag::default());
        }

        let shelf = self.shelves.entry(key).or_default();
        match question {
            Question::Newest => match host.bug() {
                Some("reads-unfinished") => {
                    let last = shelf.kept.keys().next_back().copied();
                    Answer::Newest(last.unwrap_or_default().max(shelf.finished))
                }
                _ => Answer::Newest(shelf.finished),
            },
            Question::Store(tag, mut piece) => {
                self.pace.0.note_piece(&piece, host.setup());
                if host.is("write-hole")
                    && piece_index(key, host.id(), host.setup())
                        >= Code::from_setup(host.setup()).data
                    && let Some(old) = shelf.kept.values().next_back()
                {
                    piece = old.piece().clone();
                }
                // Store the piece only if it is new, and not older than the finished version.
                if !shelf.kept.contains_key(&tag) && tag >= shelf.finished {
                    let piece = StoredPiece::new(piece);
                    host.save(Saved::Stored(key, tag, piece.clone()));
                    shelf.store(tag, piece);
                }
                if host.is("forgets-too-early") {
                    finish_version(key, shelf, tag, host);
                }
                Answer::Done
            }
            Question::Finish(tag) => {
                finish_version(key, shelf, tag, host);
                Answer::Done
            }
            Question::Fetch(tag) => {
                // The reader may be about to return this version. Mark it as finished here too, so
                // that no later read finds only an older one.
                finish_version(key, shelf, tag, host);
                let piece = match host.bug() {
                    Some("mixes-versions") => shelf.kept.values().next_back(),
                    _ => shelf.kept.get(&tag),
                };
                match piece {
                    None if shelf.finished > tag => Answer::Newer,
                    piece => Answer::Piece(piece.map(|piece| piece.piece().clone())),
                }
            }
            // `on_message` handles this heartbeat itself.
            Question::Versions(_) => Answer::Done,
        }
    }
}

fn finish_version(key: u64, shelf: &mut PieceStore, tag: Tag, host: &mut Host<'_, Erasure>) {
    if tag > shelf.finished {
        host.save(Saved::Finished(key, tag));
        shelf.finish(tag);
    }
}

// Excluding and readmitting nodes.
//
// If the log decides a proposal at once, `propose_change` calls `after_log_step`, and that calls
// `repair`, which may propose again. Each of these calls is the caller's last action.
impl Erasure {
    /// Returns the current keepers.
    fn keepers(&self, setup: &Setup) -> BTreeSet<NodeId> {
        let patience = self.patience(setup);
        let out = &self.members.held().out;
        let is_in = |node: &NodeId| match setup.bug {
            Some("leaves-out-by-itself") => {
                *node == setup.id || !self.watch.suspects(*node, patience)
            }
            _ => !out.contains(node),
        };
        piece_holders(setup).into_iter().filter(is_in).collect()
    }

    /// Returns the number of changes in this node's copy of the membership log.
    fn applied_changes(&self) -> u64 {
        self.members.held().changes
    }

    /// Returns whether the node again knows all changes that it knew before its start. Until then,
    /// it might ask nodes that have been excluded.
    fn knows_members(&self) -> bool {
        self.applied_changes() >= self.changes
    }

    /// Returns the number of missed heartbeats after which a node is suspected. It is at least 2
    /// after the first change.
    ///
    /// With a patience of 1, a node suspects all others at each of its own heartbeats. Some
    /// searches use that value, because it saves a step on the way to an exclusion. But if it
    /// stayed at 1, a healthy node would leave and return forever, and each change would restart
    /// all operations.
    fn patience(&self, setup: &Setup) -> u8 {
        let least = if self.changes == 0 { 1 } else { 2 };
        setup.setting(PATIENCE.name).max(least)
    }

    /// Proposes to exclude a silent node, or to readmit one that has returned. Only the node that
    /// leads the log does this.
    fn update_members(&mut self, host: &mut Host<'_, Self>) {
        let patience = self.patience(host.setup());
        self.watch.tick(host.peers(), patience);
        let heard = std::mem::take(&mut self.back);
        let members = self.members.held();
        if self.changing.is_some() {
            return;
        }
        let is_silent = |node: &NodeId| self.watch.suspects(*node, patience);
        let is_out = |node: &NodeId| members.out.contains(node);
        // An excluded node may become the leader of the membership log. Only the leader proposes
        // changes, so it must then readmit itself.
        let back = heard.into_iter().chain([host.id()]).find(is_out);
        let gone = host.peers().find(|node| !is_out(node) && is_silent(node));
        let proposals = if host.setup().has_bug(RETURNS_AFTER_REPAIRS) {
            // Earlier releases proposed these, which have other rules: see `Change`.
            [back.map(Change::In), gone.map(Change::Out)]
        } else {
            [back.map(Change::Return), gone.map(Change::Leave)]
        };
        let is_allowed = |change: &Change| members.allows(*change, host.setup());
        // `keeps_log` is true on the leader of the membership log.
        if let Some(change) = proposals.into_iter().flatten().find(is_allowed)
            && self.members.keeps_log(host.id())
        {
            self.propose_change(change, host);
        }
    }

    fn propose_change(&mut self, change: Change, host: &mut Host<'_, Self>) {
        self.changing = Some(change);
        let changes_before = self.applied_changes();
        let outcomes = self.members.on_request(CHANGE_ID, change, host);
        self.after_log_step(changes_before, outcomes, host);
    }

    /// Reacts to a step of the membership log. `changes_before` is the number of changes before
    /// that step. `outcomes` has the result of this node's proposal, if the step has decided it.
    fn after_log_step(
        &mut self,
        changes_before: u64,
        outcomes: Outcomes<bool>,
        host: &mut Host<'_, Self>,
    ) {
        let was_done = |(_, outcome): &(RequestId, Outcome<bool>)| *outcome == Outcome::Ok(true);
        if !outcomes.is_empty() {
            let proposed = self.changing.take();
            if matches!(proposed, Some(Change::Damaged(_))) && outcomes.iter().any(was_done) {
                self.drop_damaged(host);
            }
        }

        let applied = self.applied_changes();
        if applied != changes_before && self.knows_members() {
            if applied > self.changes {
                self.changes = applied;
                host.save(Saved::Changed(applied));
            }
            self.restart_operations(host);
            self.repair(host);
        }
    }

    /// Removes the damaged pieces from the disk, once the log has recorded the damage.
    fn drop_damaged(&mut self, host: &mut Host<'_, Self>) {
        for (key, tag) in std::mem::take(&mut self.damaged) {
            let shelf = self.shelves.get(&key);
            // The start has removed the damaged piece from memory. If it is there again, a repair
            // has replaced it on disk too, and it must stay.
            if shelf.is_none_or(|shelf| !shelf.kept.contains_key(&tag)) {
                host.save(Saved::Dropped(key, tag));
            }
        }
    }
}

// Repairing after a change, and after missed writes.
impl Erasure {
    /// Advances the repairs. After a change, every keeper rewrites all texts that it knows, so that
    /// no piece is missing, and then reports that it has finished. The first case that fits
    /// applies:
    ///
    /// 1. A change of this node is under way: wait for it.
    /// 2. The disk has damaged pieces: report that, which makes all keepers repair.
    /// 3. The node is excluded: do nothing.
    /// 4. The node has finished its repairs: only look for writes that it has missed.
    /// 5. Otherwise repair the next few texts, or report that none is left.
    fn repair(&mut self, host: &mut Host<'_, Self>) {
        let members = self.members.held();
        let changes = members.changes;
        if self.changing.is_some() {
            return;
        }
        if !self.damaged.is_empty() {
            return self.propose_change(Change::Damaged(host.id()), host);
        }
        if members.out.contains(&host.id()) {
            return;
        }
        if members.has_repaired(host.id()) {
            return self.fill_gaps(host);
        }
        // A new change restarts the repairs with all finished texts.
        let (pass_began_at, _) = self.repairs;
        if pass_began_at != Some(changes) {
            let shelves = self.shelves.iter();
            let written = shelves.filter(|(_, shelf)| shelf.finished != Tag::default());
            self.repairs = (Some(changes), written.map(|(key, _)| *key).collect());
        }

        let running = self.operations.values().filter(|one| one.request.is_none());
        let running: BTreeSet<u64> = running.map(|operation| operation.key).collect();
        let (_, remaining) = &self.repairs;
        if running.is_empty() && remaining.is_empty() {
            return self.propose_change(Change::Repaired(changes, host.id()), host);
        }
        for _ in running.len()..self.pace.0.repairs_max(host.setup()) {
            let (_, remaining) = &mut self.repairs;
            if let Some(key) = remaining.pop_first() {
                self.start_phase(Operation::new(None, key, TextCall::Read), host);
            }
        }
    }

    /// Sends a heartbeat to each node. Those to keepers list the next page of versions.
    fn send_heartbeats(&mut self, host: &mut Host<'_, Self>) {
        if host.setup().has_bug(NEVER_COMPARES) {
            return host.send_all(Message::Alive);
        }

        let mut shelves = self.shelves.range(self.next_listed.0..);
        let page = shelves
            .by_ref()
            .take(batch_length(VERSIONS_MAX, host.setup()));
        let page = page.filter(|(_, shelf)| shelf.has_version());
        let page = Vec::from_iter(page.map(|(key, shelf)| (*key, shelf.finished)));
        // After the last page, start again from the first key.
        self.next_listed.0 = shelves.next().map_or(0, |(key, _)| *key);

        let keepers = self.keepers(host.setup());
        for peer in host.peers() {
            if page.is_empty() || !keepers.contains(&peer) {
                host.send(peer, Message::Alive);
                continue;
            }
            // This question gets no answer, so its round and its key are unused.
            let versions = Message::Ask {
                round: Round::default(),
                changes: self.applied_changes(),
                key: 0,
                question: Question::Versions(page.clone()),
            };
            host.send(peer, versions);
        }
    }

    /// Repairs texts of which the node has no piece, because it missed the write.
    fn fill_gaps(&mut self, host: &mut Host<'_, Self>) {
        let running = self.operations.values().map(|operation| operation.key);
        let running: BTreeSet<u64> = running.collect();

        // `room` is the number of further repairs that may run at once.
        let repairs_max = self.pace.0.repairs_max(host.setup());
        let (page_length, room) = if host.setup().has_bug(NEVER_COMPARES) {
            (usize::MAX, repairs_max)
        } else {
            let repairs = self.operations.values().filter(|one| one.request.is_none());
            (
                batch_length(VERSIONS_MAX, host.setup()),
                repairs_max.saturating_sub(repairs.count()),
            )
        };

        // A large store is searched page by page, with the cursor that the heartbeats advance.
        let shelves = self.shelves.range(self.next_listed.0..).take(page_length);
        let gaps = shelves.filter(|(key, shelf)| shelf.lacks_a_piece() && !running.contains(key));
        let keys: Vec<u64> = gaps.map(|(key, _)| *key).take(room).collect();
        for key in keys {
            // A read without a client's request is a repair: it restores the text, and then stores
            // all its pieces again.
            self.start_phase(Operation::new(None, key, TextCall::Read), host);
        }
    }
}

/// The number of nodes that may be down with the default parity.
pub fn tolerated_failures(nodes: usize) -> usize {
    usize::from(PARITY.default).min(nodes - 1) / 2
}

/// Returns the nodes that are meant to store pieces, including any that are excluded.
fn piece_holders(setup: &Setup) -> Vec<NodeId> {
    let nodes = setup.nodes.iter().copied();
    match setup.setting(KEEPERS.name) {
        0 => nodes.collect(),
        keepers => nodes.take(keepers.into()).collect(),
    }
}

/// Returns the index of a node's piece of a text. Texts begin at different nodes, so that no node
/// has only parity pieces.
fn piece_index(key: u64, node: NodeId, setup: &Setup) -> usize {
    let holders = piece_holders(setup);
    let index_of = |node| holders.iter().position(|other| *other == node);

    let first_node = ring::node_of_key(key, holders.iter().copied());
    let first = first_node.and_then(index_of).unwrap_or(0);
    let own = index_of(node).unwrap_or(0);
    (own + holders.len() - first) % holders.len()
}

impl Protocol for Erasure {
    const NAME: &'static str = "erasure";
    const ABOUT: &'static str =
        "store that keeps each text in erasure-coded pieces (Cadambe et al. 2014)";
    type Message = Message;
    type Timer = Timer;
    type Disk = Durable;
    type Object = Keyed<Text>;

    fn start(disk: &Durable, host: &mut Host<'_, Self>) -> Self {
        host.set_timer(Timer::Beat, Span::Heartbeat);
        let mut shelves = disk.shelves.clone();
        let mut damaged = Vec::new();
        if !host.is("trusts-its-disk") {
            for (key, shelf) in &mut shelves {
                damaged.extend(shelf.scrub().into_iter().map(|tag| (*key, tag)));
            }
        }
        if host.is("forgets-what-is-damaged") {
            damaged.clear();
        }
        let mut node = Erasure {
            shelves,
            starts: disk.starts,
            changes: disk.changes,
            asked: 0,
            operations: BTreeMap::new(),
            members: Subprotocol::start(&disk.members, host),
            watch: FailureDetector::default(),
            changing: None,
            damaged,
            repairs: (None, BTreeSet::new()),
            back: BTreeSet::new(),
            next_listed: HashedIfSet(0),
            pace: HashedIfSet::default(),
        };
        for piece in node.shelves.values().flat_map(|shelf| shelf.kept.values()) {
            node.pace.0.note_piece(piece.piece(), host.setup());
        }

        if !node.damaged.is_empty() {
            node.propose_change(Change::Damaged(host.id()), host);
        }
        node
    }

    fn on_request(&mut self, id: RequestId, call: KeyedCall<TextCall>, host: &mut Host<'_, Self>) {
        let of_clients = self.operations.values().filter(|it| it.request.is_some());
        let is_full = is_queue_full::<Self>(of_clients.map(Operation::size), host.setup());
        if is_full && !host.setup().has_bug(NEVER_REFUSES) {
            return host.refuse(id, QUEUE_IS_FULL);
        }

        self.start_phase(Operation::new(Some(id), call.key, call.call), host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        self.watch.hear(from);
        if self.members.held().out.contains(&from) {
            self.back.insert(from);
        }
        match message {
            Message::Alive => {}
            // A heartbeat with versions. Record them; this node's next heartbeat fills the gaps.
            Message::Ask {
                changes,
                question: Question::Versions(page),
                ..
            } => {
                // An excluded node may know a version of which too few keepers have a piece.
                let members = self.members.held();
                if changes != members.changes || members.out.contains(&from) {
                    return;
                }
                for (key, tag) in page {
                    finish_version(key, self.shelves.entry(key).or_default(), tag, host);
                }
            }
            Message::Ask {
                round,
                changes,
                key,
                question,
            } => {
                // Ignore a node that knows different changes. It asks again once both know the
                // same.
                if changes == self.applied_changes() && self.knows_members() {
                    let answer = self.answer(key, question, host);
                    host.send(from, Message::Tell(round, answer));
                }
            }
            Message::Tell((start, round_number), answer) if start == self.starts => {
                self.on_answer(from, round_number, answer, host);
            }
            // Ignore a response to a question from before the restart.
            Message::Tell(..) => {}
            Message::Members(message) => {
                let changes_before = self.applied_changes();
                let outcomes = self.members.on_message(from, message, host);
                self.after_log_step(changes_before, outcomes, host);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, host: &mut Host<'_, Self>) {
        match timer {
            Timer::Beat => {
                host.set_timer(Timer::Beat, Span::Heartbeat);
                self.send_heartbeats(host);
                self.update_members(host);
                self.repair(host);
            }
            // With large pieces, `repeats` skips some expiries, so that repeated questions do not
            // fill the links.
            Timer::Again if !self.pace.0.repeats(host.setup()) => {
                host.set_timer(Timer::Again, Span::Retry)
            }
            Timer::Again => {
                let numbers: Vec<u64> = self.operations.keys().copied().collect();
                for round_number in numbers {
                    // Set inside the loop, so that the timer stops when no operation is left.
                    host.set_timer(Timer::Again, Span::Retry);
                    self.ask_keepers(round_number, host);
                }
            }
            Timer::Members(timer) => {
                let changes_before = self.applied_changes();
                let outcomes = self.members.on_timer(timer, host);
                self.after_log_step(changes_before, outcomes, host);
            }
        }
    }

    fn properties() -> Vec<Property<Self>> {
        properties::properties()
    }

    const BUGS: &'static [Bug] = bugs::BUGS;
    const FIXES: &'static [Fix] = bugs::FIXES;
    /// Varies the patience in simulations. With its default, no simulation lasts long enough to
    /// exclude a node.
    const SEED_SETTINGS: &'static [(&'static str, &'static [u8])] =
        &[(PATIENCE.name, &[PATIENCE.default, 2, 3])];
    /// `LOG` says where the membership log is kept: by Raft, or with 0 only on n1, which leaves
    /// fewer states. `COMPACT` says when that log is compacted. The last two limit queues and
    /// batches.
    const SETTINGS: &'static [Setting] = &[
        PARITY,
        KEEPERS,
        PATIENCE,
        LOG,
        COMPACT,
        QUEUE_LIMIT,
        BATCH_LIMIT,
    ];
    const STORED_SETTINGS: &'static [Setting] = &[PARITY, KEEPERS, LOG];

    /// Returns the precautions for a node that may have lost its data folder. They are stricter
    /// with a single keeper, which can answer clients without any peer.
    fn folder_guard(setup: &Setup) -> FolderGuard {
        FolderGuard::for_node(setup.setting(KEEPERS.name) == 1)
    }

    fn profiles() -> Vec<Profile> {
        let bounds = |nodes, parity, operations, reads| {
            let bounds = Bounds::of(nodes)
                .with_setting(Self::SETTINGS, LOG.name, 0)
                .with_setting(Self::SETTINGS, PATIENCE.name, 1)
                .with_setting(Self::SETTINGS, PARITY.name, parity);
            let bounds = bounds.with(Limit::Operations, operations);
            bounds.with(Limit::Reads, reads)
        };
        let left_out = bounds(3, 1, 1, 0).with(Limit::Timers, 2);
        let left_out = left_out.with_setting(Self::SETTINGS, PATIENCE.name, 2);
        let raft = bounds(2, 1, 1, 1).with_setting(Self::SETTINGS, LOG.name, 1);
        let patient = bounds(3, 2, 1, 0).with_setting(Self::SETTINGS, PATIENCE.name, 40);
        let repeats = bounds(2, 1, 1, 1).with(Limit::Crashes, 1);
        vec![
            Profile::new("together", bounds(2, 1, 1, 2)).finds("a second read returns older data"),
            Profile::new("repeats", repeats.with(Limit::Duplicates, 1))
                .finds("a message from before a crash arrives again after it"),
            Profile::new("raft", raft.with(Limit::Timers, 1))
                .finds("as in `run`, Raft replicates the list of excluded nodes"),
            Profile::new("left-behind", patient)
                .judging(LEFT_BEHIND)
                .finds("a node that missed a write never gets its piece"),
            Profile::new("halts", bounds(3, 1, 1, 1).with(Limit::Halts, 1))
                .finds("a node stops for good"),
            Profile::new("pieces", bounds(3, 1, 1, 1)).finds("a read finds too few pieces"),
            Profile::new("copies", bounds(3, 2, 1, 1)).finds("each node has the whole text"),
            Profile::new("majority", bounds(3, 2, 1, 2).with(Limit::InFlight, 2))
                .finds("as in `together`, if two of three nodes are enough"),
            Profile::new("overwritten", bounds(3, 1, 2, 0)).finds("pieces are deleted too early"),
            Profile::new("meanwhile", bounds(2, 0, 2, 1)).finds("a read mixes two versions"),
            Profile::new("crash", bounds(3, 1, 1, 1).with(Limit::Crashes, 1))
                .finds("a restarted node has lost its pieces"),
            Profile::new("damaged", bounds(2, 1, 1, 0).with(Limit::Damages, 2))
                .finds("damaged pieces are used, or never repaired"),
            Profile::new("left-out", left_out).finds("nodes disagree about who is excluded"),
        ]
    }

    /// Returns whether the nodes in `core`, which are up and connected, must serve clients. Half as
    /// many nodes may be down as pieces may be missing, with the default parity.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        tolerated_failures(cluster.size()) >= cluster.size() - core.len()
    }

    /// Returns whether `core` is also enough with the actual settings of `parity` and `keepers`.
    fn is_enough(setup: &Setup, core: &[NodeId]) -> bool {
        let holders = piece_holders(setup);
        let away = holders.iter().filter(|node| !core.contains(node));
        away.count() <= Code::from_setup(setup).parity / 2
    }

    /// Checks that every keeper has its pieces. A node that is cut off may have the last pieces, so
    /// this applies only if all nodes are healed.
    fn left_behind(model: &Model<Self>, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        if core.len() < cluster.size() {
            return Ok(());
        }
        properties::every_keeper_has_its_pieces(model, cluster)
    }

    /// Tells the model whether further damage could lose data, because repairs are still needed.
    /// The model damages no disk while this is true for any node.
    fn repairs(&self, setup: &Setup) -> bool {
        // After a restart, a node's log may be the only remaining record of its damage.
        let is_informed = self.knows_members() && !self.members.has_unapplied_calls();
        let is_whole = is_informed && self.members.held().are_whole();
        // Without parity, any damage loses data.
        Code::from_setup(setup).parity == 0 || !self.damaged.is_empty() || !is_whole
    }

    fn growth(setup: &Setup) -> Growth {
        replicated::log_growth(setup)
    }

    const HAS_LEADERS: bool = true;

    fn leads(&self) -> bool {
        self.members.leads()
    }
}

impl Embeds<Node<Replicated<Members>>> for Erasure {
    fn message(message: replicated::Message<Change>) -> Message {
        Message::Members(message)
    }

    fn timer(timer: replicated::Timer) -> Timer {
        Timer::Members(timer)
    }

    fn saved(saved: replicated::Saved<Change>) -> Saved {
        Saved::Members(saved)
    }
}

/// Returns the system for the command line. It is compiled here so that other crates need not
/// compile it.
pub fn system() -> Registration {
    Registration::new::<Erasure>()
}

#[doc(hidden)] // former names
pub use self::tolerated_failures as may_be_away;
