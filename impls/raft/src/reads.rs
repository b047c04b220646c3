//! Linearizable reads without the log: ReadIndex. See §8 of the Raft paper, and §6.4 of Ongaro's
//! dissertation, cited as "diss.".
//!
//! A leader may answer a read from its object if two conditions are met. First, it still led after
//! the read arrived: a majority has answered a round of heartbeats since. Second, it has applied
//! everything that was committed before the read. For that, it must have committed an entry of its
//! own term, because until then a new leader does not know how far its predecessors had committed.
//!
//! There is one round at a time, and reads that arrive meanwhile share the next one. The value is
//! read at the time of the answer, so it can include entries that were committed after the request.

use super::bugs::REFUSAL_CONFIRMS;
use super::{Config, Raft, Role, Step, Wrong};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::{Answer, Key};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct WaitingRead {
    pub(super) id: RequestId,
    pub(super) key: Key,
    /// The round that a majority must answer first.
    pub(super) round: u64,
}

impl Raft {
    pub(super) fn on_read(&mut self, id: RequestId, key: Key, step: &mut Step<'_>) {
        // `on_request` has already refused the read if this node does not lead.
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        if step.config.breaks(Wrong::LocalReadAtLeader) {
            return self.read_locally(id, key, step);
        }

        // A read waits for the next round: replies to the current one may be older than the read.
        let is_current = |read: &WaitingRead| read.round == leadership.round;
        let is_round_under_way = leadership.reads.iter().any(is_current);
        let mut round = leadership.round + 1;
        if step.config.breaks(Wrong::ReadJoinsRoundUnderWay) && is_round_under_way {
            round = leadership.round;
        }
        leadership.reads.push(WaitingRead { id, key, round });

        if !is_round_under_way {
            self.start_round(step);
        }
    }

    pub(super) fn read_locally(&self, id: RequestId, key: Key, step: &mut Step<'_>) {
        step.answer(id, Outcome::Ok(Answer::Value(self.store.read(key))));
    }

    /// Returns the round to put into the reply to a request of `term`, or 0 for none. Rounds begin
    /// again in each term, and a reply has this node's term. So the reply to a request of an
    /// earlier term must confirm no round: its sender may lead the current term by now.
    pub(super) fn round_to_confirm(&self, term: u64, round: u64, config: &Config) -> u64 {
        // `has_bug` is like `breaks`, for seeded bugs without a variant of `Wrong`.
        if term < self.term && !config.has_bug(REFUSAL_CONFIRMS) {
            return 0;
        }
        round
    }

    fn start_round(&mut self, step: &mut Step<'_>) {
        if let Role::Leader(leadership) = &mut self.role {
            leadership.round += 1;
        }
        self.send_heartbeats(step);
        // A sole voter is a majority without any reply.
        self.answer_reads(step);
    }

    /// Answers the waiting reads, if a majority has confirmed their round.
    pub(super) fn answer_reads(&mut self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &self.role else {
            return;
        };
        if leadership.reads.is_empty() {
            return;
        }

        // A new leader does not know yet how far its predecessors have committed (§8).
        if !self.has_committed_own_term() && !step.config.breaks(Wrong::ReadIndexBeforeOwnCommit) {
            return;
        }

        // Without a majority, another node may have become leader (diss. §6.4).
        let round = leadership.round;
        let followers = leadership.followers.iter();
        let answered = followers.filter(|(_, progress)| progress.round >= round);
        if !self.is_majority_with(answered.map(|(node, _)| *node), step.config) {
            return;
        }

        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        let ready = leadership.reads.extract_if(.., |read| read.round <= round);
        let ready: Vec<WaitingRead> = ready.collect();
        let more = !leadership.reads.is_empty();
        for read in ready {
            self.read_locally(read.id, read.key, step);
        }
        // The reads that arrived during this round need another one.
        if more {
            self.start_round(step);
        }
    }
}
