//! The *ghost* of Zab's model: a record of past events that the nodes themselves forget.
//!
//! Most of the paper's properties are about everything that was ever broadcast or *delivered*,
//! which means applied to a node's store. The nodes of a single state do not show that. So each
//! state of a search also has a `Ghost`, with all leaders, proposals and deliveries so far. The
//! model checker calls `observe` for each event of a node, which updates the ghost, and checks
//! those properties.
//!
//! | event | recorded | checked |
//! |---|---|---|
//! | a leader is established | `primaries` | Leadership, Leader Log Completeness |
//! | a leader proposes | `broadcast` | Integrity |
//! | a node delivers | `delivered` | Agreement, Integrity, the orders, later leaders' histories |
//! | a node's data changes | | Prefix Consistency, Snapshot Integrity |
//! | a client gets a response | | Session Order, Local Reads |
//!
//! The paper calls a leader a *primary*, and says *broadcast* for propose. A node's *history* is
//! its log. Its *base* is the last transaction that a compaction has deleted. The type parameter
//! `A: Scope` says whether all of Zab is checked, or only its elections.

use std::ops::Bound::{Excluded, Included};
use std::ptr;

use crate::election::{Notification, Vote};
use crate::{Epoch, History, Message, Promise, Reply, Snapshot, Txn, Zab, Zxid};
use tribunal_machine::machine::{NodeId, Outcome};
use tribunal_machine::object::{Answer, Call, Store};

use super::{Scope, ZabModel};
use tribunal_machine::sorted::{Map, Set};
use tribunal_search::register::KEY;
use tribunal_search::system::{Draft, ModelSystem as _, NodeEvent, Violation};

/// The leaders, proposals, deliveries and votes on the path to a state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghost {
    /// The established leader of each epoch.
    pub primaries: Map<Epoch, Primary>,
    /// The proposals of leaders.
    pub broadcast: Map<Zxid, Call>,
    /// The transactions that some node has delivered.
    pub delivered: Map<Zxid, Call>,
    /// The latest delivery that the ghost has missed, or zero if `delivered` is complete.
    ///
    /// The ghost reads deliveries from the nodes' histories. A node can deliver a transaction and
    /// compact it away before the ghost has looked. The ghost then cannot compute the expected
    /// data, so it stops checking stores, snapshots and the values of reads.
    pub unseen: Zxid,
    /// The votes that were sent, each with its election round and its voter. A property checks that
    /// a node counts only such votes.
    pub(super) cast: Set<(u64, NodeId, Vote)>,
}

/// An established leader, with the history that it started with.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Primary {
    pub node: NodeId,
    /// The end of the compacted part of the leader's history when it was established.
    pub base: Zxid,
    /// The rest of the leader's history at that time.
    pub initial: Set<Zxid>,
}

impl Primary {
    /// Returns whether the leader's history contained `zxid` when it was established.
    fn started_with(&self, zxid: Zxid) -> bool {
        zxid <= self.base || self.initial.contains(&zxid)
    }
}

/// Updates the ghost with one event of a node, and adds any violations to `broken`. A `Draft` is a
/// copy-on-write reference, so the search copies the ghost only if this writes to it.
pub(super) fn observe<A: Scope>(
    system: &ZabModel<A>,
    ghost: &mut Draft<'_, Ghost>,
    event: NodeEvent<'_, Zab>,
    broken: &mut Vec<Violation>,
) {
    if event.shows_nothing_new() {
        return;
    }

    let mut recorder = ZabRecorder {
        system,
        ghost,
        broken,
    };
    match event {
        NodeEvent::Persisted { node, durable } => {
            recorder.record_proposals(node, durable.accepted, &durable.history)
        }
        // The node has taken a step, and none of its outputs still waits for its disk. `before` is
        // its state before that step. It is `None` at a start, and after a wait for the disk.
        NodeEvent::Shown {
            node,
            before,
            after,
            ..
        } => {
            if after.is_established() {
                recorder.record_leader(node, after);
            }
            if before.is_none_or(|before| !has_same_data(before, after)) {
                recorder.record_proposals(node, after.accepted(), after.history());
                recorder.record_deliveries(node, before.map(Zab::history), after);
                recorder.check_store(node, before, after);
            }
        }
        NodeEvent::Sent {
            message: Message::Propose(txn),
            ..
        } => recorder.record_proposal(txn),
        NodeEvent::Sent {
            from,
            message: Message::Election(notice),
            ..
        } => recorder.record_vote(from, notice),
        NodeEvent::Answered {
            operation,
            outcome: Outcome::Ok(reply),
        } => recorder.check_read(operation, reply),
        NodeEvent::Sent { .. } | NodeEvent::Answered { .. } | NodeEvent::Crashed { .. } => {}
    }
}

/// Returns whether a step has left unchanged everything that the ghost records or checks.
fn has_same_data(before: &Zab, after: &Zab) -> bool {
    let progress = |zab: &Zab| (zab.committed(), zab.is_established());
    progress(before) == progress(after)
        && before.history() == after.history()
        && before.store() == after.store()
        && has_same_snapshot(before, after)
}

fn has_same_snapshot(before: &Zab, after: &Zab) -> bool {
    ptr::eq(before.snapshot(), after.snapshot()) || before.snapshot() == after.snapshot()
}

/// Records the events of Zab nodes in the ghost, and checks them.
struct ZabRecorder<'a, 'g, A: Scope> {
    system: &'a ZabModel<A>,
    ghost: &'a mut Draft<'g, Ghost>,
    broken: &'a mut Vec<Violation>,
}

impl<A: Scope> ZabRecorder<'_, '_, A> {
    /// Reports a violation, unless this model does not check the property.
    fn report(&mut self, property: &'static str, why: String) {
        let judged = self.system.properties();
        if judged.iter().any(|judged| judged.name == property) {
            self.broken.push(Violation::new(property, why));
        }
    }

    fn record_vote(&mut self, voter: NodeId, notice: &Notification) {
        if let Some(vote) = notice.vote
            && self.system.records_votes()
            && !self.ghost.cast.contains(&(notice.round, voter, vote))
        {
            self.ghost.cast.insert((notice.round, voter, vote));
        }
    }

    /// Records an established leader. Checks Leadership (one leader per epoch) and Leader Log
    /// Completeness (the leader has all earlier deliveries).
    fn record_leader(&mut self, node: NodeId, after: &Zab) {
        let epoch = after.current();
        if let Some(primary) = self.ghost.primaries.get(&epoch) {
            if primary.node != node {
                let other = primary.node;
                let why = format!("{other} was established in epoch {epoch}, and {node} too");
                self.report("Leadership", why);
            }
            return;
        }
        let history = after.history();
        let earlier = history.txns().iter().map(|txn| txn.zxid);
        let primary = Primary {
            node,
            base: history.base(),
            initial: earlier.filter(|zxid| zxid.epoch < epoch).collect(),
        };
        let is_missing = |zxid: &&Zxid| zxid.epoch < epoch && !primary.started_with(**zxid);
        let missing = self.ghost.delivered.keys().find(is_missing).copied();
        if let Some(zxid) = missing {
            let why = format!("{node} was established in epoch {epoch} without {zxid}");
            self.report("Leader Log Completeness", why);
        }
        self.ghost.primaries.insert(epoch, primary);
    }

    /// Records the transactions of a leader's own epoch as its proposals. A leader without
    /// followers sends no proposals, so they are taken from its history.
    fn record_proposals(&mut self, node: NodeId, accepted: Promise, history: &History) {
        let is_same_epoch = |one: &Txn, next: &Txn| one.zxid.epoch == next.zxid.epoch;
        for txns in history.txns().chunk_by(is_same_epoch) {
            let epoch = txns[0].zxid.epoch;
            let is_own = match self.ghost.primaries.get(&epoch) {
                Some(primary) => primary.node == node,
                // No leader of this epoch is recorded yet. The ghost records a leader only once
                // none of its outputs waits for the disk, and a slow write, such as a snapshot, can
                // delay that until the leader has proposed. So recognise the leader by its promise:
                // only the leader has promised the epoch to itself.
                None => accepted == Promise { epoch, to: node },
            };
            if is_own && !has_all_in_sequence(&self.ghost.broadcast, txns) {
                txns.iter().for_each(|txn| self.record_proposal(txn));
            }
        }
    }

    /// Records a proposal, and checks Integrity: a zxid has one transaction, and a client has
    /// requested it.
    fn record_proposal(&mut self, txn: &Txn) {
        let Txn { zxid, call } = txn;
        match self.ghost.broadcast.get(zxid) {
            Some(known) if known == call => {}
            Some(known) => {
                let why = format!("{known:?} was broadcast as {zxid}, and {call:?} too");
                self.report("Integrity", why);
            }
            None => {
                if !self.system.is_requested(call) {
                    let why = format!("{call:?} was broadcast as {zxid}, but never requested");
                    self.report("Integrity", why);
                }
                self.ghost.broadcast.insert(*zxid, call.clone());
            }
        }
    }

    /// Records the deliveries of a node, and checks that they are a prefix of all deliveries.
    fn record_deliveries(&mut self, node: NodeId, before: Option<&History>, after: &Zab) {
        let (base, committed) = (after.history().base(), after.committed());
        let delivered_here = after.history().between(base, committed);
        // The node has compacted transactions that the ghost does not have yet.
        if base > self.last_delivered() {
            self.record_compacted(node, before, base);
        }
        // In the common case, the ghost already has exactly these deliveries. If their counters
        // have no gap either, none of the checks below can fail.
        let range = (Excluded(base), Included(committed.max(base)));
        let recorded = self.ghost.delivered.range(range);
        if recorded.eq(delivered_here.iter().map(|txn| (&txn.zxid, &txn.call)))
            && has_no_gap(base, delivered_here)
        {
            return;
        }

        // Report the transactions that other nodes delivered and this node skipped.
        let others = self.ghost.delivered.range(range).map(|(zxid, _)| *zxid);
        let skipped: Vec<Zxid> = others
            .filter(|zxid| !delivered_here.iter().any(|txn| txn.zxid == *zxid))
            .collect();
        for zxid in skipped {
            let why = match zxid == committed {
                true => format!("{node} counts {zxid} as delivered, but it is not in its history"),
                false => format!("{node} has delivered up to {committed} without {zxid}"),
            };
            self.report("Total Order", why);
        }

        let has_gap = !has_no_gap(base, delivered_here);
        for txn in delivered_here {
            if has_gap {
                self.check_leader_order(node, txn.zxid, base, delivered_here);
            }
            self.record_delivery(node, txn);
        }
    }

    /// Checks Local Primary Order: a leader's transactions are delivered in order and without gaps.
    fn check_leader_order(&mut self, node: NodeId, zxid: Zxid, base: Zxid, delivered_here: &[Txn]) {
        let has = |other: Zxid| other <= base || delivered_here.iter().any(|txn| txn.zxid == other);
        let first = Zxid { counter: 0, ..zxid };
        let broadcast = &self.ghost.broadcast;
        let skipped = broadcast.range(first..zxid).find(|(it, _)| !has(**it));
        if let Some(skipped) = skipped.map(|(zxid, _)| *zxid) {
            let why = format!("{node} delivered {zxid}, but not {skipped} of the same leader");
            self.report("Local Primary Order", why);
        }
    }

    /// Records the transactions that a node delivered and compacted in one step. They are taken
    /// from its previous history.
    fn record_compacted(&mut self, node: NodeId, before: Option<&History>, base: Zxid) {
        let compacted = before.map_or(&[][..], |before| before.between(before.base(), base));
        // The previous history does not reach `base`, so some deliveries stay unknown.
        if compacted.last().is_none_or(|txn| txn.zxid != base) {
            self.ghost.unseen = base;
            return;
        }
        let previous_base = before.map_or(Zxid::default(), History::base);
        for txn in compacted {
            self.check_leader_order(node, txn.zxid, previous_base, compacted);
            self.record_delivery(node, txn);
        }
    }

    fn has_missed_delivery(&self) -> bool {
        self.ghost.unseen > Zxid::default()
    }

    /// The last transaction that any node has delivered, even if the ghost has missed its content.
    fn last_delivered(&self) -> Zxid {
        let last = self.ghost.delivered.last_key_value();
        last.map_or(Zxid::default(), |(zxid, _)| *zxid)
            .max(self.ghost.unseen)
    }

    /// Records that `node` has delivered `txn`. If another node did so earlier, checks that both
    /// agree. If this is its first delivery, checks that it comes after all others, and that it was
    /// broadcast.
    fn record_delivery(&mut self, node: NodeId, txn: &Txn) {
        let (zxid, call) = (txn.zxid, &txn.call);
        match self.ghost.delivered.get(&zxid) {
            Some(known) if known == call => return,
            Some(known) => {
                let why = format!("{node} delivered {call:?} as {zxid}, but others {known:?}");
                return self.report("Agreement", why);
            }
            None => {}
        }
        let last = self.last_delivered();
        // No node has delivered `zxid` before. So a node that has delivered a later transaction has
        // skipped it. Up to `unseen`, however, the ghost may only have missed the delivery.
        if zxid < last && zxid > self.ghost.unseen {
            let why = format!("{node} delivered {zxid}, but others {last} without it");
            self.report("Agreement", why.clone());
            if zxid.epoch < last.epoch {
                self.report("Global Primary Order", why);
            }
        }
        if self.ghost.broadcast.get(&zxid) != Some(call) {
            let why = format!("{node} delivered {zxid}, which no leader broadcast");
            self.report("Integrity", why);
        }
        self.check_primaries(node, zxid);
        self.ghost.delivered.insert(zxid, call.clone());
    }

    /// Checks the leaders of later epochs against a first delivery. Primary Integrity: a leader
    /// that broadcasts has delivered all transactions of earlier epochs that any node delivers.
    /// Leader Log Completeness: so has any established leader.
    fn check_primaries(&mut self, node: NodeId, zxid: Zxid) {
        let later = self.ghost.primaries.range(zxid.epoch + 1..);
        let lacking = later.filter(|(_, primary)| !primary.started_with(zxid));
        let lacking: Vec<(Epoch, NodeId)> = lacking
            .map(|(epoch, primary)| (*epoch, primary.node))
            .collect();
        for (epoch, leader) in lacking {
            let why = format!(
                "{node} delivered {zxid}, which {leader} did not have when it was established in \
                 epoch {epoch}"
            );
            if self.ghost.broadcast.keys().any(|zxid| zxid.epoch == epoch) {
                self.report("Primary Integrity", why.clone());
            }
            self.report("Leader Log Completeness", why);
        }
    }

    /// Checks Prefix Consistency and Snapshot Integrity: the node's store and snapshot are the
    /// result of the common prefix of deliveries.
    fn check_store(&mut self, node: NodeId, before: Option<&Zab>, after: &Zab) {
        // The expected store cannot be computed if a delivery is unknown.
        if self.has_missed_delivery() {
            return;
        }
        let committed = after.committed();
        let expected = match before.filter(|before| before.committed() <= committed) {
            // The earlier store was already checked, so continue from it.
            Some(before) => self.advance(before.store().clone(), before.committed(), committed),
            None => self.expected_store(committed),
        };
        if expected != *after.store() {
            let why = format!("{node} has other data at {committed} than its deliveries lead to");
            self.report("Prefix Consistency", why);
        }

        // `head` is the last transaction of the snapshot, and zero if the node has none.
        let Snapshot { head, parts } = after.snapshot();
        if *head == Zxid::default() {
            return;
        }
        let is_new = before.is_none_or(|before| !has_same_snapshot(before, after));
        let wrong = if after.history().base() > *head {
            "its history begins later"
        } else if *head > committed {
            "it has delivered less"
        } else if is_new && self.expected_store(*head).parts() != *parts {
            "the delivered transactions lead to other data"
        } else {
            return;
        };
        let why = format!("{node} has a snapshot up to {head}, but {wrong}");
        self.report("Snapshot Integrity", why);
    }

    /// Checks the response to a client's operation, which names the zxid that it reflects.
    ///
    /// - Session Order: the zxid is not older than the latest one that the client has seen.
    /// - Local Reads: the value is the result of all deliveries up to the zxid.
    fn check_read(&mut self, operation: usize, reply: &Reply) {
        let Reply { zxid, answer } = reply;
        // The model's requests are fixed before the search, and cannot depend on earlier responses.
        // So some clients simply claim to have seen the first transaction. A real client could have
        // seen it only once it was delivered, so the claim counts only from then on.
        let seen = self.system.seen_before(operation);
        if *zxid < seen && seen <= self.last_delivered() {
            let why = format!("a client that has seen {seen} received data as of {zxid}");
            self.report("Session Order", why);
        }
        let Answer::Value(value) = answer else {
            return;
        };
        // The value cannot be computed if the ghost has missed a delivery, or if the responding
        // node is ahead of the recorded deliveries.
        if self.has_missed_delivery() || *zxid > self.last_delivered() {
            return;
        }
        let expected = self.expected_store(*zxid).read(KEY);
        if expected != *value {
            let (value, expected) = (value_text(*value), value_text(expected));
            let why = format!("{value} was read as of {zxid}, where it was {expected}");
            self.report("Local Reads", why);
        }
    }

    /// Returns the store that the deliveries up to `last` produce.
    fn expected_store(&self, last: Zxid) -> Store {
        self.advance(self.system.first_store.clone(), Zxid::default(), last)
    }

    /// Takes the store as of `applied`, and applies the later deliveries up to `last`.
    fn advance(&self, mut store: Store, applied: Zxid, last: Zxid) -> Store {
        let range = (Excluded(applied), Included(last));
        for (zxid, call) in self.ghost.delivered.range(range) {
            store.call(call, zxid.number(), self.system.config.sessions_max);
        }
        store
    }
}

/// Returns whether `known` has these transactions, one after the other.
fn has_all_in_sequence(known: &Map<Zxid, Call>, txns: &[Txn]) -> bool {
    let known = known.range(txns[0].zxid..).take(txns.len());
    known.eq(txns.iter().map(|txn| (&txn.zxid, &txn.call)))
}

/// Returns whether each transaction is the next one of its leader, or that leader's first.
fn has_no_gap(base: Zxid, txns: &[Txn]) -> bool {
    let zxids = || txns.iter().map(|txn| txn.zxid);
    let mut pairs = [base].into_iter().chain(zxids()).zip(zxids());
    pairs.all(|(last, next)| match last.epoch == next.epoch {
        true => last.counter.checked_add(1) == Some(next.counter),
        false => next.counter == 1,
    })
}

fn value_text(value: Option<i64>) -> String {
    value.map_or("nothing".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Durable;
    use crate::model::ZabSystem;

    #[test]
    fn a_proposal_on_the_disk_of_a_leader_that_was_never_shown_is_broadcast() {
        let system = ZabSystem::new(&ZabSystem::default_bounds(), None);
        let leader = NodeId(2);
        let zxid = Zxid {
            epoch: 1,
            counter: 1,
        };
        let mut disk = Durable {
            accepted: Promise {
                epoch: 1,
                to: leader,
            },
            ..Durable::default()
        };
        let call = system.requested[0].clone();
        disk.history.extend(&[Txn { zxid, call }]);

        for node in [NodeId(1), leader] {
            let empty = Ghost::default();
            let mut ghost = Draft::new(&empty);
            let written = NodeEvent::Persisted {
                node,
                durable: &disk,
            };
            observe(&system, &mut ghost, written, &mut Vec::new());
            assert_eq!(ghost.broadcast.contains_key(&zxid), node == leader);
        }
    }
}
