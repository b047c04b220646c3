//! The transfer of a leader's snapshot and history, of any length, to a follower. The leader sends
//! them in *windows* of a few messages, each ended by a PING, and keeps a few windows in flight.
//!
//! ```text
//!   leader                                   follower
//!      | -- SNAP, SNAP, PING ---------------> |
//!      | -- SNAP, SNAP, PING ---------------> |
//!      | <-------------------------- PONG --- |
//!      | -- SNAP, DIFF, NEWLEADER ----------> |
//! ```
//!
//! The papers send the history as one message. That fails for a long history. A server's runtime
//! breaks a connection on which too much data is waiting, and a leader steps down if it hears
//! nothing from its quorum meanwhile.
//!
//! Messages on a connection arrive in order, so a PONG acknowledges a window, and makes room for
//! the next. A late PONG for an earlier heartbeat looks the same, and makes the leader send one
//! window early. Safety does not depend on PONGs: the leader counts on a follower's copy of the
//! history only after its ACK-NEWLEADER.
//!
//! The leader continues to serve its clients' writes. Their proposals become part of a later
//! window, because NEWLEADER comes only at the current end of the history.
//!
//! A compaction, a timeout or a broken connection starts the transfer again. So `snapshot.rs`
//! postpones automatic compactions for a while if the leader `is_transferring`.
//!
//! # Sizes
//!
//! Three limits follow from `Config::chunk_max`. So a model with small chunks needs several windows
//! even for its short histories.
//!
//! | limit | a model's default | a server |
//! |---|---|---|
//! | parts of a snapshot in a message: `chunk_max` | 2 | 512, about 32 kB |
//! | messages in a window: `window` | 2 | 2, about 64 kB |
//! | windows in flight: `windows_in_flight` | 1 | 16, about 1 MB |

use super::{Config, LeaderPhase, Learner, Message, Role, Step, Wrong, Zab, Zxid};
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::machine::{Gate, NodeId};
use tribunal_machine::weight::{MESSAGE_WEIGHT_MAX, count_within};

/// The maximum number of messages in a window. The leader hears from the follower once for each
/// window, so the link must carry a window within an election timeout. Even a slow link does that
/// with 64 kB.
const WINDOW_MAX: usize = 2;

/// The maximum number of windows in flight. Their 1 MB is far below the 16 MiB that a server's
/// runtime queues for a peer.
const IN_FLIGHT_MAX: usize = 16;

/// A fixed bug of an earlier release, which is turned on only to replay the traces of that
/// release's nodes. It is not a seeded bug: no check could find it, because a model's links have no
/// limit in bytes.
pub(super) const SENT_AT_ONCE: LaterBug = LaterBug::new(0, "history-sent-at-once");

/// The position of the next data to send to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Cursor {
    /// The part at `offset` of the snapshot that ends with `head`.
    Snapshot { head: Zxid, offset: u64 },
    /// The transaction after this one.
    After(Zxid),
}

/// The number of messages in a window.
fn window(config: &Config) -> usize {
    // The public `Config` cannot get new fields, so spare bits of `compact_keep` turn old bugs on.
    if SENT_AT_ONCE.is_in(config.compact_keep) {
        return usize::MAX;
    }
    config.chunk_max.clamp(1, WINDOW_MAX)
}

/// The number of windows that the leader sends before it waits for a PONG. Together they have about
/// `chunk_max` messages, up to the maximum.
fn windows_in_flight(config: &Config) -> usize {
    (config.chunk_max / WINDOW_MAX).clamp(1, IN_FLIGHT_MAX)
}

impl Zab {
    /// Sends as many windows as may be in flight.
    pub(super) fn begin_transfer(&mut self, to: NodeId, mut cursor: Cursor, step: &mut Step<'_>) {
        for _ in 0..windows_in_flight(step.config) {
            let Some(rest) = self.send_window(to, cursor, step) else {
                return;
            };
            cursor = rest;
        }
    }

    /// Sends the next window, and returns the cursor after it. If the history ends within the
    /// window, sends NEWLEADER and returns `None`.
    fn send_window(&mut self, to: NodeId, cursor: Cursor, step: &mut Step<'_>) -> Option<Cursor> {
        let gate = self.history_gate();
        let end = self.end_for(to, step.config);
        let mut cursor = self.skip_compacted(cursor);

        for _ in 0..window(step.config) {
            let Some((message, next)) = self.message_at(cursor, end, step.config) else {
                break;
            };
            let ends_snapshot = matches!(&message, Message::Snap(chunk) if chunk.is_last);
            step.outputs.send_gated(to, message, gate);
            cursor = next;

            if ends_snapshot && step.config.breaks(Wrong::NewleaderBeforeSnapshotComplete) {
                self.send_new_leader_before_txns(to, end, step);
                return None;
            }
        }

        // NEWLEADER comes last, because it tells the follower that the history is complete.
        if matches!(cursor, Cursor::After(sent) if self.history.between(sent, end).is_empty()) {
            self.send_new_leader(to, end, step);
            return None;
        }
        self.set_learner(to, Learner::Receiving(cursor));
        step.outputs.send_gated(to, Message::Ping, gate);
        Some(cursor)
    }

    /// Sends the next window to a follower that is receiving the history.
    pub(super) fn on_pong(&mut self, from: NodeId, step: &mut Step<'_>) {
        let leading = self.role.leading_mut();
        if let Some(Learner::Receiving(cursor)) = leading.learners.get(&from).copied() {
            // Until it is established, a leader steps down at its quorum timeout unless `roll`
            // shows that followers have answered. A long history is no reason to give up, so count
            // this follower as heard, even without the setting `check_quorum`.
            if leading.stage == LeaderPhase::Synchronization {
                leading.roll.hear(from);
            }
            self.send_window(from, cursor, step);
        }
    }

    /// Returns whether a follower waits for another window.
    pub(super) fn is_transferring(&self) -> bool {
        let Role::Leading(leading) = &self.role else {
            return false;
        };
        let mut learners = leading.learners.values();
        learners.any(|learner| matches!(learner, Learner::Receiving(_)))
    }

    /// Returns the gate for the messages of a transfer.
    ///
    /// - An established leader sends them at once. That is safe, because a commit counts the
    ///   leader's own copy only once that copy is durable.
    /// - Any other leader sends them after its pending disk writes. It cannot become established
    ///   before its own history and epoch are durable, so it has to wait for those writes anyway.
    pub(super) fn history_gate(&self) -> Gate {
        Gate::durable_unless(self.is_established())
    }

    /// Returns the last transaction to send to `learner`. A voter gets the whole history, with
    /// uncommitted proposals of this leader and earlier ones. An observer gets only the committed
    /// part.
    pub(super) fn end_for(&self, learner: NodeId, config: &Config) -> Zxid {
        if config.is_voter(learner) {
            self.history.last()
        } else {
            self.committed
        }
    }

    /// Returns `cursor`, or the start of the latest snapshot if that has replaced the data at the
    /// cursor.
    fn skip_compacted(&self, cursor: Cursor) -> Cursor {
        let is_kept = match cursor {
            Cursor::Snapshot { head, .. } => head == self.snapshot.head,
            Cursor::After(sent) => sent >= self.history.base(),
        };
        if is_kept {
            return cursor;
        }
        let head = self.snapshot.head;
        Cursor::Snapshot { head, offset: 0 }
    }

    /// The message at the cursor, and the cursor after it; `None` at the end of the history.
    fn message_at(&self, cursor: Cursor, end: Zxid, config: &Config) -> Option<(Message, Cursor)> {
        match cursor {
            Cursor::Snapshot { head, offset } => {
                let chunk = self.snapshot.chunk(offset, config.chunk_max.max(1));
                let offset = offset + chunk.parts.len() as u64;
                let next = if chunk.is_last {
                    Cursor::After(head)
                } else {
                    Cursor::Snapshot { head, offset }
                };
                Some((Message::Snap(chunk), next))
            }
            Cursor::After(sent) => {
                let rest = self.history.between(sent, end);
                let txns = rest.chunks(config.batch_max.max(1)).next()?;
                let weight_max = config.limits().weight(MESSAGE_WEIGHT_MAX);
                let txns = &txns[..count_within(txns, weight_max)];
                let next = Cursor::After(txns.last()?.zxid);
                Some((Message::Diff(txns.to_vec()), next))
            }
        }
    }

    fn send_new_leader(&mut self, to: NodeId, end: Zxid, step: &mut Step<'_>) {
        self.set_learner(to, Learner::Synchronizing(end));
        let new_leader = Message::NewLeader {
            epoch: self.current,
        };
        step.outputs.send_gated(to, new_leader, self.history_gate());
    }

    /// A seeded bug: sends NEWLEADER right after the snapshot. The follower acknowledges a history
    /// of which it has only the snapshot.
    fn send_new_leader_before_txns(&mut self, to: NodeId, end: Zxid, step: &mut Step<'_>) {
        self.send_new_leader(to, end, step);
        for txn in self.history.between(self.snapshot.head, end) {
            let propose = Message::Propose(txn.clone());
            step.outputs.send_gated(to, propose, self.history_gate());
        }
    }

    fn set_learner(&mut self, node: NodeId, learner: Learner) {
        self.role.leading_mut().learners.insert(node, learner);
    }
}
