//! Checks the safety invariants of Paxos, for the models of systems that are based on it.
//!
//! The invariants are about all votes that were ever cast, and no node knows those. So a model
//! keeps them in its *ghost*: a history variable next to the nodes' states, which no node can read.
//! [`Votes`] is that record. The model reports each promise, proposal, vote and decision to a
//! [`Ledger`], which adds the event to the `Votes` and collects the violations.
//!
//! The terms follow Lamport's TLA+ modules Voting and Paxos (tlaplus/Examples). An acceptor that
//! accepts a value in a ballot *votes* for it. A value is *chosen* once a quorum has voted for it
//! in one ballot, even if no node knows. A node *learns* a value when it considers the slot
//! decided.
//!
//! | invariant | checked at each | says |
//! |---|---|---|
//! | Validity | proposal | a client asked for the value |
//! | OneValuePerBallot | proposal | a slot has only one value in each ballot |
//! | Agreement | vote | no slot has two chosen values |
//! | VotesSafe | vote | no lower ballot has chosen another value, or still can |
//! | Integrity | decision | a node learns only chosen values |

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;

use tribunal_machine::NodeId;
use tribunal_machine::quorum::{Phase, Quorums};

use crate::definition::system::{Draft, Violation};
use tribunal_machine::sorted::Map;

/// All proposals, votes and learned decisions. A system that decides only once uses one slot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Votes<B, V> {
    /// The proposal of each slot and ballot, with its votes.
    ballots: Map<(u64, B), Votable<V>>,
    /// The lowest ballot that each acceptor still accepts. A promise covers all slots.
    promised: Map<NodeId, B>,
    /// For each slot, the first value that any node learned there.
    learned: BTreeMap<u64, V>,
}

/// A proposed value and the acceptors that have voted for it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Votable<V> {
    value: V,
    voters: Voters,
}

/// A set of nodes, with a bit for each. Properties scan all votes repeatedly, so this must be
/// cheap.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Voters(u64);

impl Voters {
    fn insert(&mut self, node: NodeId) {
        self.0 |= 1 << node.0;
    }

    fn contains(self, node: NodeId) -> bool {
        self.0 >> node.0 & 1 == 1
    }

    fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl Debug for Voters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = (0..u64::BITS as u8).map(NodeId);
        let members = all.filter(|node| self.contains(*node));
        f.debug_set().entries(members).finish()
    }
}

impl<B, V> Default for Votes<B, V> {
    fn default() -> Self {
        Votes {
            ballots: Map::default(),
            promised: Map::default(),
            learned: BTreeMap::new(),
        }
    }
}

impl<B: Copy + Ord + Debug, V: Clone + Eq + Debug> Votes<B, V> {
    /// The decisions that nodes learned, by slot.
    pub fn learned(&self) -> &BTreeMap<u64, V> {
        &self.learned
    }

    /// The last learned slot if all from 1 on are learned, and otherwise 0.
    pub fn learned_without_gap(&self) -> u64 {
        let count = self.learned.len() as u64;
        let ends = (self.learned.keys().next(), self.learned.keys().next_back());
        // The keys are distinct and sorted, so there is no gap if they run from 1 to their count.
        if ends == (Some(&1), Some(&count)) {
            count
        } else {
            0
        }
    }

    /// The decision of a slot: the value that a node learned there, or the chosen one.
    pub fn decision<'a>(&'a self, slot: u64, quorums: &'a Quorums) -> Option<&'a V> {
        let chosen = || self.chosen(slot, quorums).next().map(|(_, value)| value);
        self.learned.get(&slot).or_else(chosen)
    }

    /// Returns whether this proposal is new, or differs from the recorded one.
    fn lacks_proposal(&self, slot: u64, ballot: B, value: &V) -> bool {
        let known = self.ballots.get(&(slot, ballot));
        known.is_none_or(|known| known.value != *value)
    }

    /// Records a proposal, and checks OneValuePerBallot.
    fn propose(&mut self, slot: u64, ballot: B, value: &V) -> Result<(), Violation> {
        let fresh = || Votable {
            value: value.clone(),
            voters: Voters::default(),
        };
        let known = self.ballots.get_or_insert_with((slot, ballot), fresh);
        if known.value == *value {
            return Ok(());
        }
        let why = format!(
            "ballot {ballot:?} has two proposals in slot {slot}: {:?} and {value:?}",
            known.value
        );
        Err(Violation::new("OneValuePerBallot", why))
    }

    /// Raises an acceptor's promise to `ballot`, unless it is higher already.
    fn promise(&mut self, node: NodeId, ballot: B) {
        let promised = self.promised.get_or_insert_with(node, || ballot);
        *promised = ballot.max(*promised);
    }

    fn has_voted(&self, slot: u64, ballot: B, voter: NodeId) -> bool {
        let known = self.ballots.get(&(slot, ballot));
        known.is_some_and(|known| known.voters.contains(voter))
    }

    /// Returns whether an acceptor has voted in a ballot whose proposal is this value.
    pub fn has_voted_for(&self, slot: u64, ballot: B, value: &V, voter: NodeId) -> bool {
        let known = self.ballots.get(&(slot, ballot));
        known.is_some_and(|known| known.voters.contains(voter) && known.value == *value)
    }

    /// Records a vote, and checks Agreement. The vote is ignored unless its ballot has a proposal.
    fn vote(
        &mut self,
        slot: u64,
        ballot: B,
        voter: NodeId,
        quorums: &Quorums,
    ) -> Result<(), Violation> {
        if let Some(known) = self.ballots.get_mut(&(slot, ballot)) {
            known.voters.insert(voter);
        }
        let mut chosen = self.chosen(slot, quorums);
        let Some((first, value)) = chosen.next() else {
            return Ok(());
        };
        match chosen.find(|(_, other)| *other != value) {
            None => Ok(()),
            Some((second, other)) => {
                let why = format!(
                    "two values are chosen in slot {slot}: {value:?} in ballot {first:?}, and \
                     {other:?} in ballot {second:?}"
                );
                Err(Violation::new("Agreement", why))
            }
        }
    }

    /// Checks VotesSafe for the value of `ballot`: no lower ballot has chosen another value, or
    /// still can.
    fn check_votes_safe(&self, slot: u64, ballot: B, quorums: &Quorums) -> Result<(), Violation> {
        let Some(votable) = self.ballots.get(&(slot, ballot)) else {
            return Ok(());
        };
        let below = self.of_slot(slot).take_while(|(lower, _)| *lower < ballot);
        for (lower, rival) in below.filter(|(_, rival)| rival.value != votable.value) {
            // A node has left the lower ballot if it has promised a higher one. A vote in a higher
            // ballot counts as such a promise.
            let has_voted_above = |node| {
                let mut above = self.of_slot(slot).filter(|(higher, _)| *higher > lower);
                above.any(|(_, votable)| votable.voters.contains(node))
            };
            let has_left = |node| self.promised_by(node) > Some(lower) || has_voted_above(node);
            // The rival can still be chosen if its voters and the nodes that have not left its
            // ballot form a quorum.
            let may_vote = |node| rival.voters.contains(node) || !has_left(node);
            if quorums.is_quorum_where(Phase::Two, may_vote) {
                let why = format!(
                    "a node votes for {:?} in slot {slot} and ballot {ballot:?}, although {:?} is \
                     or can still be chosen in ballot {lower:?}",
                    votable.value, rival.value
                );
                return Err(Violation::new("VotesSafe", why));
            }
        }
        Ok(())
    }

    /// The lowest ballot that an acceptor still accepts.
    pub fn promised_by(&self, node: NodeId) -> Option<B> {
        self.promised.get(&node).copied()
    }

    /// The slots and ballots in which an acceptor has voted.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn votes_of(&self, node: NodeId) -> impl Iterator<Item = (u64, B)> {
        let voted = self.ballots.iter();
        let voted = voted.filter(move |(_, votable)| votable.voters.contains(node));
        voted.map(|(slot_and_ballot, _)| *slot_and_ballot)
    }

    /// The slots after `slot` in which an acceptor has voted, with the ballots.
    pub fn votes_after(&self, slot: u64, node: NodeId) -> impl Iterator<Item = (u64, B)> {
        // `after` skips the leading entries for which the predicate holds.
        let later = self.ballots.after(move |(other, _)| *other <= slot);
        let voted = later.filter(move |(_, votable)| votable.voters.contains(node));
        voted.map(|(slot_and_ballot, _)| *slot_and_ballot)
    }

    /// The slots after `slot` in which a value is chosen, each with the ballot that chose it.
    pub fn chosen_after(&self, slot: u64, quorums: &Quorums) -> impl Iterator<Item = (u64, B)> {
        let later = self.ballots.after(move |(other, _)| *other <= slot);
        let chosen = later.filter(|(_, votable)| {
            quorums.is_quorum_where(Phase::Two, |node| votable.voters.contains(node))
        });
        chosen.map(|(slot_and_ballot, _)| *slot_and_ballot)
    }

    /// Returns the ballots of a slot in which a quorum has voted, with their values.
    fn chosen<'a>(&'a self, slot: u64, quorums: &'a Quorums) -> impl Iterator<Item = (B, &'a V)> {
        let chosen = move |votable: &Votable<V>| {
            quorums.is_quorum_where(Phase::Two, |node| votable.voters.contains(node))
        };
        self.of_slot(slot)
            .filter(move |(_, votable)| chosen(votable))
            .map(|(ballot, votable)| (ballot, &votable.value))
    }

    /// Checks Integrity: nodes learn only chosen values.
    fn check_integrity(
        &self,
        slot: u64,
        value: &V,
        learner: NodeId,
        quorums: &Quorums,
    ) -> Result<(), Violation> {
        let mut chosen = self.chosen(slot, quorums);
        if chosen.any(|(_, chosen)| chosen == value) {
            return Ok(());
        }
        let why = format!("{learner} learns {value:?} in slot {slot}, but it is not chosen");
        Err(Violation::new("Integrity", why))
    }

    /// Returns whether some value that satisfies `is_match` was proposed in more than one ballot of
    /// a slot.
    pub fn is_any_repeated(&self, is_match: impl Fn(&V) -> bool) -> bool {
        let mut all = self.ballots.iter().enumerate();
        all.any(|(index, ((slot, _), Votable { value, .. }))| {
            // The entries are sorted by slot, so the slot's other ballots follow directly.
            let later = self.ballots.iter().skip(index + 1);
            let mut of_slot = later.take_while(|((other, _), _)| other == slot);
            of_slot.any(|(_, other)| other.value == *value) && is_match(value)
        })
    }

    /// Returns whether some value that satisfies `is_match` was ever proposed.
    pub fn is_any_proposed(&self, is_match: impl Fn(&V) -> bool) -> bool {
        self.ballots
            .values()
            .any(|votable| is_match(&votable.value))
    }

    /// Returns the proposals of a slot, from the lowest ballot to the highest.
    fn of_slot(&self, slot: u64) -> impl Iterator<Item = (B, &Votable<V>)> {
        let from_slot = self.ballots.after(move |(other, _)| *other < slot);
        let of_slot = from_slot.take_while(move |((other, _), _)| *other == slot);
        of_slot.map(|((_, ballot), votable)| (*ballot, votable))
    }
}

/// A ghost that contains [`Votes`]. A model's ghost may record other past events too.
pub trait Voting: Clone {
    /// The ballot.
    type Ballot: Copy + Ord + Debug;
    /// The decided value.
    type Value: Clone + Eq + Debug;

    /// The votes.
    fn votes(&self) -> &Votes<Self::Ballot, Self::Value>;

    /// The votes, for writing.
    fn votes_mut(&mut self) -> &mut Votes<Self::Ballot, Self::Value>;
}

impl<B: Copy + Ord + Debug, V: Clone + Eq + Debug> Voting for Votes<B, V> {
    type Ballot = B;
    type Value = V;

    fn votes(&self) -> &Votes<B, V> {
        self
    }

    fn votes_mut(&mut self) -> &mut Votes<B, V> {
        self
    }
}

/// Records events in a ghost and checks the invariants.
///
/// The first write to the ghost copies it. So each method first looks whether its event is already
/// recorded, and writes only if it is new.
pub struct Ledger<'a, 'g, G: Voting> {
    /// The ghost, behind a reference that copies it on the first write.
    pub ghost: &'a mut Draft<'g, G>,
    /// The quorums.
    pub quorums: &'a Quorums,
    /// The violations found.
    pub broken: &'a mut Vec<Violation>,
}

impl<G: Voting> Ledger<'_, '_, G> {
    /// Records that an acceptor accepts nothing below a ballot.
    pub fn promise(&mut self, node: NodeId, ballot: G::Ballot) {
        if self.ghost.votes().promised_by(node) < Some(ballot) {
            self.ghost.votes_mut().promise(node, ballot);
        }
    }

    /// Records a proposal, and checks Validity: `is_wanted` must say that a client asked for this
    /// value.
    pub fn proposal(&mut self, slot: u64, ballot: G::Ballot, value: &G::Value, is_wanted: bool) {
        if !is_wanted {
            let why = format!("{value:?} is proposed in slot {slot}, but no client asked for it");
            self.broken.push(Violation::new("Validity", why));
        }
        if self.ghost.votes().lacks_proposal(slot, ballot, value) {
            let proposed = self.ghost.votes_mut().propose(slot, ballot, value);
            self.broken.extend(proposed.err());
        }
    }

    /// Records that an acceptor accepts the proposal of a ballot.
    pub fn vote(&mut self, slot: u64, ballot: G::Ballot, voter: NodeId) {
        if self.ghost.votes().has_voted(slot, ballot, voter) {
            return;
        }
        let voted = self
            .ghost
            .votes_mut()
            .vote(slot, ballot, voter, self.quorums);
        self.broken.extend(voted.err());

        // Check VotesSafe for this ballot, and again for each higher one that has votes. Say that a
        // vote in ballot 3 was safe only because n1 had promised that ballot. If n1 breaks its
        // promise and votes for another value in ballot 1, the vote in ballot 3 becomes unsafe.
        let votes = self.ghost.votes();
        let from_here = votes.of_slot(slot).filter(|(other, _)| *other >= ballot);
        for (ballot, _) in from_here.filter(|(_, votable)| !votable.voters.is_empty()) {
            let safe = votes.check_votes_safe(slot, ballot, self.quorums);
            self.broken.extend(safe.err());
        }
    }

    /// Records that a node learned a decision. The first value that is learned in a slot must be
    /// chosen (Integrity), and every later one must equal it. `property` is the system's name for
    /// this second invariant, such as "State Machine Safety".
    pub fn learn(&mut self, slot: u64, value: &G::Value, learner: NodeId, property: &'static str) {
        match self.ghost.votes().learned.get(&slot) {
            Some(known) if known == value => {}
            Some(known) => {
                let why = format!(
                    "{learner} learns {value:?} in slot {slot}, where a node learned {known:?} \
                     before"
                );
                self.broken.push(Violation::new(property, why));
            }
            None => {
                let votes = self.ghost.votes_mut();
                let judged = votes.check_integrity(slot, value, learner, self.quorums);
                votes.learned.insert(slot, value.clone());
                self.broken.extend(judged.err());
            }
        }
    }

    /// Like [`Ledger::learn`], if the node has already compacted the slot away, so that the model
    /// cannot see its value. Integrity then requires only that the slot has some chosen value.
    pub fn learn_unseen(&mut self, slot: u64, learner: NodeId) {
        let votes = self.ghost.votes();
        if votes.learned.contains_key(&slot) {
            return;
        }
        match votes.decision(slot, self.quorums).cloned() {
            Some(value) => {
                self.ghost.votes_mut().learned.insert(slot, value);
            }
            None => {
                let why = format!("{learner} considers slot {slot} decided, but nothing is chosen");
                self.broken.push(Violation::new("Integrity", why));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> Quorums {
        Quorums::majorities([1, 2, 3].map(NodeId))
    }

    /// Proposes and lets nodes vote.
    fn votes(of: &[(u8, char, &[u8])]) -> (Votes<u8, char>, Option<Violation>) {
        let mut votes = Votes::default();
        for (ballot, value, voters) in of {
            let proposed = votes.propose(1, *ballot, value);
            let voted = voters
                .iter()
                .map(|voter| votes.vote(1, *ballot, NodeId(*voter), &three()))
                .collect::<Vec<_>>();
            for done in [proposed].into_iter().chain(voted) {
                if let Err(broken) = done {
                    return (votes, Some(broken));
                }
            }
        }
        (votes, None)
    }

    fn broken(of: &[(u8, char, &[u8])]) -> Option<&'static str> {
        votes(of).1.map(|broken| broken.property)
    }

    #[test]
    fn one_value_a_ballot_and_one_chosen_a_slot() {
        assert_eq!(broken(&[(1, 'x', &[1]), (2, 'y', &[2, 3])]), None);
        assert_eq!(
            broken(&[(1, 'x', &[]), (1, 'y', &[])]),
            Some("OneValuePerBallot")
        );
        assert_eq!(
            broken(&[(1, 'x', &[1, 2]), (2, 'y', &[2, 3])]),
            Some("Agreement")
        );
        assert_eq!(broken(&[(1, 'x', &[1, 2]), (2, 'x', &[2, 3])]), None);
    }

    #[test]
    fn a_learned_value_must_be_chosen() {
        let (votes, _) = votes(&[(1, 'x', &[1]), (2, 'y', &[2, 3])]);
        let learned = |value| votes.check_integrity(1, &value, NodeId(1), &three());
        assert!(learned('y').is_ok());
        assert_eq!(learned('x').unwrap_err().property, "Integrity");
    }

    #[test]
    fn a_vote_is_unsafe_while_another_value_can_be_chosen_below_it() {
        let is_safe = |promised: &[(u8, u8)]| {
            let (mut votes, _) = votes(&[(1, 'x', &[1]), (3, 'y', &[2])]);
            for (node, ballot) in promised {
                votes.promise(NodeId(*node), *ballot);
            }
            votes.check_votes_safe(1, 3, &three()).is_ok()
        };
        assert!(
            is_safe(&[(2, 3), (3, 3)]),
            "2 and 3 vote in ballot 1 no more"
        );
        assert!(!is_safe(&[(2, 3), (3, 1)]), "3 still may, and 1 has");
        assert!(!is_safe(&[(1, 3), (2, 3)]), "so it is if 1 promises later");
    }
}
