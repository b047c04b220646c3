//! The learner: decisions, and how a node catches up.
//!
//! A leader counts acknowledgements. The other nodes learn from the leader that all slots up to
//! some number are decided. If a node has accepted a value in the leader's ballot, this value is
//! the decision, because a ballot has only one value per slot. Values of lower ballots may differ.
//!
//! A node that missed decisions fetches them from the leader, which proposes them again in its own
//! ballot. The node accepts them like any other proposal, which puts them on its disk, and the rule
//! above then applies to them.
//!
//! If those slots are compacted, the node gets a snapshot instead, one chunk for each fetch.
//!
//! PMS stands for Lamport's "Paxos Made Simple". `config.breaks(Wrong::…)` is true only if that
//! seeded bug is turned on.

use super::{Ballot, Command, Config, Lease, Message, Paxos, Slot, Step, Wrong};
use tribunal_machine::machine::{Gate, NodeId};
use tribunal_machine::object::Answer;

impl Paxos {
    /// Handles the news that the leader of `ballot` has decided all slots up to `leader_decided`.
    /// Applies them as far as this node's values are of that ballot. A value of a lower ballot may
    /// differ from the decision.
    pub(super) fn learn(&mut self, ballot: Ballot, leader_decided: Slot, step: &mut Step<'_>) {
        let trusts_any_ballot = step.config.breaks(Wrong::SyncFromStaleAcceptedIndex);
        while self.decided < leader_decided
            && let Some(accepted) = self.log.get(self.decided + 1)
            && (accepted.ballot == ballot || trusts_any_ballot)
        {
            self.apply_next(step.config);
        }

        let last_decided = self.decided;
        // `arriving` is a partly received snapshot. It is useless if it ends at a decided slot.
        self.arriving
            .take_if(|arriving| *arriving.head() <= last_decided);
        self.compact_if_long(step);
    }

    /// Marks the next slot as decided, applies its command, and returns the response.
    pub(super) fn apply_next(&mut self, config: &Config) -> Answer {
        let slot = self.decided + 1;
        let accepted = self.log.get(slot);
        let command = accepted.expect("a decision is in the log").command.clone();
        self.decided = slot;

        let Command::Call(mut call) = command else {
            return Answer::Done;
        };
        // If a snapshot is being copied step by step, save the old value that this call may
        // overwrite.
        self.compactor.before_call(&self.store, &call);

        // A call's *ticket* has its client's session and a serial number. By that, the store
        // recognises a retry, and only repeats the response. This seeded bug removes the ticket.
        if config.breaks(Wrong::RetryAppliedTwice) {
            call = call.without_ticket();
        }
        self.store.call(&call, slot, config.sessions_max)
    }

    /// Follows the leader, learns its decisions, and asks for those that this node lacks.
    pub(super) fn on_heartbeat(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        leader_decided: Slot,
        lease: Option<Lease>,
        step: &mut Step<'_>,
    ) {
        self.on_leader_contact(from, ballot, step);
        self.learn(ballot, leader_decided, step);

        // Decided values are not proposed again unless a node asks (PMS §2.3). Do not ask while the
        // reply to the previous fetch may still be on its way. `awaits_answer` also counts this
        // heartbeat towards the end of that wait.
        let must_ask = !self.awaits_answer() && self.decided < leader_decided;
        if must_ask && !step.config.breaks(Wrong::LaggingNodeNeverAsks) {
            self.fetch_from(from, step);
        }

        if let Some(lease) = lease {
            self.grant_lease(lease, step);
        }
        step.outputs
            .send(from, Message::Following { ballot, lease });
    }

    /// Asks `node` for the decisions that this node lacks. If a snapshot is on its way, the fetch
    /// also says how much of it has arrived.
    pub(super) fn fetch_from(&self, node: NodeId, step: &mut Step<'_>) {
        let (next, arrived) = (self.decided + 1, self.arrived());
        let fetch = Message::Fetch { next, arrived };
        // A fetch promises nothing, so it need not wait for this node's disk.
        step.outputs.send_gated(node, fetch, Gate::Now);
    }

    /// Sends a lagging node the decisions from slot `next` on, or a chunk of a snapshot if those
    /// slots are compacted. If the node has received a part of a snapshot, `arrived` has that
    /// snapshot's last slot, and the number of its parts so far.
    pub(super) fn on_fetch(
        &mut self,
        from: NodeId,
        next: Slot,
        arrived: Option<(Slot, u64)>,
        step: &mut Step<'_>,
    ) {
        // `lent` keeps a snapshot for each node that is fetching one, even if this node compacts
        // again. Release it once the node is past its last slot, `head`.
        self.lent
            .retain(|node, lent| *node != from || lent.head >= next);

        if next <= self.log.base() {
            self.send_chunk(from, arrived, step);
        } else if self.leads() {
            let commands = self.batch(next, self.decided, step.config);
            if !commands.is_empty() {
                let accept = self.accept_message(next, commands);
                // These values are decided, so they are durable on a quorum. The reply need not
                // wait for this node's disk.
                step.outputs.send_gated(from, accept, Gate::Now);
            }
        }
        // Remember which slots the node still needs, so that a compaction keeps them.
        self.note_fetch(from, next, step.config);
    }
}
