//! The acceptor: promises and accepted values (§2.2 of Lamport's "Paxos Made Simple", cited as
//! PMS).
//!
//! P1a: a value is accepted unless a higher ballot was promised. `on_message` refuses lower
//! ballots, so the handlers here never see one. `follow` raises the promise. Promises and accepted
//! values are durable before the acceptor reports them (PMS §2.5): otherwise, it could forget and
//! break a promise. So they are sent with `Gate::Durable`, which holds a message back until the
//! node's earlier writes are on disk.
//!
//! `config.breaks(Wrong::…)` is true only if that seeded bug is turned on.

use std::collections::BTreeMap;

use super::flow::{MORE_PAGES, STILL_PREPARING};
use super::{
    Accepted, Ballot, Command, Config, Message, Paxos, Record, Role, Slot, Step, Timer, Wrong,
};
use tribunal_machine::machine::{Gate, NodeId, Span};
use tribunal_machine::weight::Weigh;

impl Paxos {
    /// Handles a prepare (phase 1a): promises `ballot`, and reports the values that were accepted
    /// from `slot` on.
    pub(super) fn on_prepare(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        slot: Slot,
        step: &mut Step<'_>,
    ) {
        // This prepare asks for nothing. It only says that the candidate is still at work, and
        // postpones this node's election.
        if slot == STILL_PREPARING {
            if ballot == self.promised {
                step.outputs.set_timer(Timer::Election, Span::Election);
            }
            return;
        }

        // A node that has granted a lease promises no ballot of another node until the lease ends.
        if ballot > self.promised && self.is_bound_against(ballot.node, step) {
            return;
        }

        let promised_before = self.promised;
        if ballot > self.promised {
            self.follow(ballot, step);
            step.outputs.set_timer(Timer::Election, Span::Election);
        }

        // The promise reports all values that were accepted from this slot on, each with the ballot
        // in which it was accepted (PMS §2.2).
        let values = self.log.from(slot).map(|(_, value)| &value.command);
        let count = step
            .config
            .count_fitting(values, step.config.page_slots_max());
        let mut accepted = self.accepted_from(slot, count);
        if step.config.breaks(Wrong::PromiseReportsPromisedBallot) {
            for value in accepted.values_mut() {
                value.ballot = value.ballot.max(promised_before);
            }
        }

        // A long promise is sent in pages. Restart the timer, so that the candidate has time to ask
        // for all of them.
        let mut base = self.log.base();
        if self.log.from(slot).nth(count).is_some() {
            // `base` is normally the last compacted slot. This special value says that more pages
            // follow.
            base = MORE_PAGES;
            step.outputs.set_timer(Timer::Election, Span::Election);
        }

        // A node that forgot its promise in a crash could accept a lower ballot (PMS §2.5).
        let gate = Gate::durable_unless(step.config.breaks(Wrong::PromiseBeforePersist));
        let promise = Message::Promise {
            ballot: self.promised,
            base,
            accepted,
        };
        step.outputs.send_gated(from, promise, gate);
    }

    /// The first `count` values that this node has accepted in the slots from `first` on.
    pub(super) fn accepted_from(&self, first: Slot, count: usize) -> BTreeMap<Slot, Accepted> {
        let accepted = self.log.from(first).take(count);
        accepted
            .map(|(slot, value)| (slot, value.clone()))
            .collect()
    }

    /// The values of the slots from `first` to `last`, as far as they fit into one message.
    pub(super) fn batch(&self, first: Slot, last: Slot, config: &Config) -> Vec<Command> {
        let values = self.log.from(first).take_while(|(slot, _)| *slot <= last);
        let count = config.count_fitting(values.map(|(_, it)| &it.command), config.batch_max);
        self.log.commands(first, last, count)
    }

    /// Handles a proposal (phase 2a): accepts the values, learns the decisions, and replies.
    pub(super) fn on_accept(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        (first, commands): (Slot, Vec<Command>),
        leader_decided: Slot,
        step: &mut Step<'_>,
    ) {
        self.on_leader_contact(from, ballot, step);
        self.accept(ballot, first, &commands, step);

        let before = self.decided;
        self.learn(ballot, leader_decided, step);
        let end = first + commands.len() as u64;
        // A lagging node asks the leader for missing decisions with a `Fetch`. The leader replies
        // with an ordinary `Accept`, whose slots are all decided. `end` is the slot after the last.
        let is_reply_to_fetch = end <= leader_decided + 1;
        let has_progressed = before < self.decided;
        let is_still_behind = self.decided < leader_decided;
        if is_reply_to_fetch && has_progressed && is_still_behind {
            // Fetch more. A heartbeat repeats a fetch that seems lost, but a long reply takes a
            // while on a slow link. So delay that by the size of this reply, which the next will
            // resemble.
            self.expect_answer_like(commands.weight(), step.config);
            self.fetch_from(from, step);
        }

        let accepted = Message::Accepted {
            ballot,
            first,
            count: commands.len() as u64,
        };
        // The leader counts this node towards a decision, which no crash may undo (PMS §2.5).
        let gate = Gate::durable_unless(step.config.breaks(Wrong::AcceptedBeforePersist));
        step.outputs.send_gated(from, accepted, gate);
    }

    /// Follows the sender of a proposal or a heartbeat, and postpones the next election.
    pub(super) fn on_leader_contact(&mut self, from: NodeId, ballot: Ballot, step: &mut Step<'_>) {
        // This node may have missed phase 1. Without the promise, a lower ballot could still
        // replace the values that it accepts now.
        if ballot > self.promised && !step.config.breaks(Wrong::AcceptDoesNotRaisePromise) {
            self.follow(ballot, step);
        }

        // Only a seeded bug lets a node keep another role when it hears from a leader.
        if matches!(self.role, Role::Follower) {
            self.leader = Some(from);
            step.outputs.set_timer(Timer::Election, Span::Election);
        }
    }

    /// Accepts values, and saves them in one record, so that a crash keeps all or none. A slot that
    /// was accepted in this ballot need not be saved again, because a ballot has only one value for
    /// it (PMS §2.2, P2).
    pub(super) fn accept(
        &mut self,
        ballot: Ballot,
        first: Slot,
        commands: &[Command],
        step: &mut Step<'_>,
    ) {
        let end = first + commands.len() as u64;
        // Skip the slots that are compacted, or already accepted in this ballot.
        let is_new = |slot: &Slot| {
            *slot > self.log.base() && self.log.get(*slot).is_none_or(|had| had.ballot != ballot)
        };
        let new: Vec<Slot> = (first..end).filter(is_new).collect();
        let Some(&start) = new.first() else {
            return;
        };

        let commands = commands[(start - first) as usize..].to_vec();
        self.log.accept(ballot, start, &commands);
        // A leader must not count itself for these slots until this step's records are durable.
        step.slots.extend(new);
        step.records.push(Record::Accept {
            ballot,
            first: start,
            commands,
        });
    }
}
