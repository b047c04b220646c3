//! Fast leader election (Medeiros, "ZooKeeper's atomic broadcast protocol: theory and practice",
//! 2012, §4.2), as a separate state machine, which [`Zab`](super::Zab) embeds.
//!
//! Each node proposes itself to all others, and changes to the best vote that it receives. The
//! better vote has the later epoch, then the longer history, then the higher node name. Once a node
//! sees a quorum with the same vote, it has its leader. Votes count only within a round. A node
//! that looks for a leader again begins a new round, and a node that learns of a later round
//! discards its votes.
//!
//! ```text
//!               a quorum votes for one, or follows one that leads
//!   Looking ------------------------------------------------------> Settled
//!      ^________________ the leader is lost: a new round ______________|
//! ```
//!
//! A *session* is a connection between two nodes. It loses no messages until it breaks, so nothing
//! is repeated. A node asks its peers when it begins to look, and each peer that becomes reachable.
//! The peers answer with their state, and each node tells all others when it changes its vote.
//!
//! An election by itself is not safe: two nodes can both consider themselves the leader in the same
//! round, because a voter can change to a better vote after it was counted. An epoch has only one
//! leader because a voter promises it only once (`discovery.rs`). Discovery also checks again that
//! the leader's history is the longest of a quorum.
//!
//! As in ZooKeeper's `FastLeaderElection`, a node adopts a vote even if it cannot reach the
//! candidate. So under a partial partition, a majority may keep electing a node that cannot lead.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Epoch, Zxid};
use tribunal_machine::machine::NodeId;
use tribunal_machine::quorum::majority;
use tribunal_machine::sorted::Map;

/// A vote for a leader. The greater vote is the better one. Shown as `n1 with 3.2 in 4`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The epoch of the last history that the candidate has taken over.
    pub epoch: Epoch,
    /// The end of the candidate's history.
    pub zxid: Zxid,
    /// The candidate.
    pub leader: NodeId,
}

/// The state of a node in an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Standing {
    /// The node looks for a leader.
    Looking,
    /// The node follows the candidate that it votes for.
    Following,
    /// The node leads.
    Leading,
}

/// A message about a node's election.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Notification {
    /// The round.
    pub round: u64,
    /// The sender's vote. An observer, which follows a leader but never counts in a quorum, may
    /// have none yet.
    pub vote: Option<Vote>,
    /// The sender's state.
    pub standing: Standing,
    /// True if the receiver should reply with its own state.
    pub asks: bool,
}

/// The environment of an election, which can change at any time.
#[derive(Clone, Copy, Debug)]
pub struct Electorate<'a> {
    /// The name of the node.
    pub id: NodeId,
    /// The voters.
    pub voters: &'a BTreeSet<NodeId>,
    /// The reachable nodes.
    pub linked: &'a BTreeSet<NodeId>,
    /// True if the node waits for a better vote although a quorum agrees. Servers do so by default.
    /// Safety does not depend on the wait, so a search can leave it out to save states.
    pub settles_late: bool,
    /// True if votes are compared correctly. Only a seeded bug makes it false.
    pub is_order_total: bool,
}

/// The outputs of an election, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send this to a peer.
    Tell(NodeId, Notification),
    /// Set a short timer to wait for a better vote, and call [`Election::on_patience`] when it
    /// expires.
    Wait,
    /// Stop waiting.
    StopWaiting,
    /// The election is over, and the given node leads, as far as this node knows.
    Settled(NodeId),
}

impl fmt::Debug for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with {} in {}", self.leader, self.zxid, self.epoch)
    }
}

/// One node's election.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Election {
    round: u64,
    state: ElectionState,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ElectionState {
    Looking(LookingState),
    Settled { vote: Vote, leads: bool },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct LookingState {
    /// The vote for this node; `None` for observers.
    own: Option<Vote>,
    /// The best vote so far, which this node supports.
    proposal: Option<Vote>,
    /// The latest vote of each voter in this round.
    votes: Map<NodeId, Vote>,
    /// The voters that already have a leader, with their last messages.
    settled: Map<NodeId, SettledPeer>,
    /// True while the node waits for a better vote.
    is_waiting: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SettledPeer {
    round: u64,
    vote: Vote,
    leads: bool,
}

impl Electorate<'_> {
    fn is_voter(&self) -> bool {
        self.voters.contains(&self.id)
    }

    fn is_quorum(&self, count: usize) -> bool {
        count >= majority(self.voters.len())
    }

    /// Compares votes by epoch, then by history, then by name (Medeiros §4.2).
    fn is_better(&self, one: &Vote, other: &Vote) -> bool {
        if self.is_order_total {
            return one > other;
        }
        is_better_by_name_across_epochs(one, other)
    }
}

/// A seeded bug: the parentheses that would restrict the last comparison to equal epochs are
/// missing.
fn is_better_by_name_across_epochs(one: &Vote, other: &Vote) -> bool {
    let later = one.epoch > other.epoch;
    let longer = one.epoch == other.epoch && one.zxid > other.zxid;
    later || longer || one.zxid == other.zxid && one.leader > other.leader
}

impl Default for Election {
    fn default() -> Self {
        Election {
            round: 0,
            state: ElectionState::Looking(LookingState::default()),
        }
    }
}

impl Election {
    /// The round.
    pub fn round(&self) -> u64 {
        self.round
    }

    /// The current vote.
    pub fn vote(&self) -> Option<Vote> {
        match &self.state {
            ElectionState::Looking(looking) => looking.proposal,
            ElectionState::Settled { vote, .. } => Some(*vote),
        }
    }

    /// The node's state in the election.
    pub fn standing(&self) -> Standing {
        match &self.state {
            ElectionState::Looking(_) => Standing::Looking,
            ElectionState::Settled { leads: true, .. } => Standing::Leading,
            ElectionState::Settled { leads: false, .. } => Standing::Following,
        }
    }

    /// The vote for this node, while it looks for a leader.
    pub(crate) fn candidacy(&self) -> Option<Vote> {
        self.looking()?.own
    }

    /// The votes of other nodes that this node counts, each with the voter and the round.
    pub(crate) fn counted_votes(&self) -> impl Iterator<Item = (NodeId, u64, Vote)> {
        self.looking().into_iter().flat_map(|looking| {
            let votes = looking
                .votes
                .iter()
                .map(|(voter, vote)| (*voter, self.round, *vote));
            let settled = looking.settled.iter();
            votes.chain(settled.map(|(voter, peer)| (*voter, peer.round, peer.vote)))
        })
    }

    fn looking(&self) -> Option<&LookingState> {
        match &self.state {
            ElectionState::Looking(looking) => Some(looking),
            ElectionState::Settled { .. } => None,
        }
    }

    /// Looks for a leader in a new round. `own` is the vote for this node.
    pub fn begin(
        &mut self,
        own: Option<Vote>,
        electorate: &Electorate<'_>,
        effects: &mut Vec<Effect>,
    ) {
        // Observers do not count, so they join any round of the voters.
        self.round = if electorate.is_voter() {
            self.round + 1
        } else {
            0
        };
        self.state = ElectionState::Looking(LookingState {
            own,
            proposal: own,
            ..LookingState::default()
        });
        self.ask_all(electorate, effects);
    }

    /// Asks all reachable peers for their state, without starting a new round.
    pub fn ask_all(&mut self, electorate: &Electorate<'_>, effects: &mut Vec<Effect>) {
        let asks = true;
        self.notify_all(asks, electorate, effects);
    }

    /// Handles a message of a peer.
    pub fn on_notification(
        &mut self,
        from: NodeId,
        heard: &Notification,
        electorate: &Electorate<'_>,
        effects: &mut Vec<Effect>,
    ) {
        // Only voters count.
        let vote = heard.vote.filter(|_| electorate.voters.contains(&from));
        let has_told_all = match (vote, heard.standing) {
            (None, _) => false,
            (Some(vote), Standing::Looking) => {
                self.on_vote(from, heard.round, vote, electorate, effects)
            }
            (Some(vote), standing) => {
                let (round, leads) = (heard.round, standing == Standing::Leading);
                self.on_settled_peer(from, SettledPeer { round, vote, leads });
                false
            }
        };

        // If this node has just told every peer its new vote, the sender already has a reply.
        if heard.asks && !has_told_all {
            let asks = false;
            effects.push(Effect::Tell(from, self.notification(asks)));
        }
        let is_wait_over = false;
        self.settle_if_agreed(is_wait_over, electorate, effects);
    }

    /// Handles the end of the wait: no better vote has arrived in time.
    pub fn on_patience(&mut self, electorate: &Electorate<'_>, effects: &mut Vec<Effect>) {
        let is_wait_over = true;
        self.settle_if_agreed(is_wait_over, electorate, effects);
    }

    /// Asks a peer that has become reachable for its state, if this node looks for a leader.
    pub fn on_link_up(&mut self, peer: NodeId, effects: &mut Vec<Effect>) {
        if matches!(self.state, ElectionState::Looking(_)) {
            let asks = true;
            effects.push(Effect::Tell(peer, self.notification(asks)));
        }
    }

    /// Forgets a peer that has become unreachable. If this node votes for that peer, it begins a
    /// new round, because it cannot follow the peer any more.
    pub fn on_link_down(
        &mut self,
        peer: NodeId,
        electorate: &Electorate<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let ElectionState::Looking(looking) = &mut self.state else {
            return;
        };
        looking.votes.remove(&peer);
        looking.settled.remove(&peer);
        if looking.proposal.is_some_and(|vote| vote.leader == peer) {
            let own = looking.own;
            stop_waiting(looking, effects);
            self.begin(own, electorate, effects);
            let is_wait_over = false;
            self.settle_if_agreed(is_wait_over, electorate, effects);
        }
    }

    /// Handles the vote of a peer that looks for a leader. Returns whether this node changed its
    /// vote, and told all peers.
    fn on_vote(
        &mut self,
        from: NodeId,
        round: u64,
        vote: Vote,
        electorate: &Electorate<'_>,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let ElectionState::Looking(looking) = &mut self.state else {
            return false;
        };

        // Votes count only within a round, so a later round starts from this node's own vote.
        let better =
            |than: Option<Vote>| than.is_none_or(|than| electorate.is_better(&vote, &than));
        let changes_vote = match round.cmp(&self.round) {
            // Ignore a vote of an earlier round. Its sender learns of this round from the reply, if
            // it has asked for one.
            Ordering::Less => return false,
            Ordering::Equal => better(looking.proposal),
            Ordering::Greater => {
                self.round = round;
                looking.votes.clear();
                looking.proposal = looking.own;
                true
            }
        };

        if better(looking.proposal) {
            looking.proposal = Some(vote);
        }
        looking.votes.insert(from, vote);

        // The others must learn of a new vote, and the wait for a better one starts again.
        if changes_vote {
            stop_waiting(looking, effects);
        }
        let tells = changes_vote && electorate.is_voter();
        if tells {
            let asks = false;
            self.notify_all(asks, electorate, effects);
        }
        tells
    }

    /// Notes a peer that already has a leader. If it settled in this round, its vote counts here
    /// too.
    fn on_settled_peer(&mut self, from: NodeId, settled: SettledPeer) {
        if let ElectionState::Looking(looking) = &mut self.state {
            if settled.round == self.round {
                looking.votes.insert(from, settled.vote);
            }
            looking.settled.insert(from, settled);
        }
    }

    /// Chooses the node that a quorum votes for, or that already leads a quorum. `is_wait_over` is
    /// true once the wait for a better vote is over.
    pub fn settle_if_agreed(
        &mut self,
        is_wait_over: bool,
        electorate: &Electorate<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let ElectionState::Looking(looking) = &mut self.state else {
            return;
        };

        // A node that comes late joins the leader, whatever its own vote is.
        if let Some(leader) = looking.leader_of_quorum(electorate) {
            let SettledPeer { round, vote, .. } = leader.clone();
            self.round = round;
            return self.settle(vote, electorate, effects);
        }

        let Some(proposal) = looking.proposal else {
            return;
        };
        let votes = looking.votes.values();
        // This node's own support for its proposal is not in `votes`.
        let own_count = usize::from(electorate.is_voter());
        if !electorate.is_quorum(votes.filter(|vote| **vote == proposal).count() + own_count) {
            return stop_waiting(looking, effects);
        }

        // A voter that was not heard yet may have a better vote (Medeiros §4.2).
        let all_heard = looking.votes.len() + own_count == electorate.voters.len();
        if electorate.settles_late && !all_heard && !is_wait_over {
            // Start the wait only once.
            if !std::mem::replace(&mut looking.is_waiting, true) {
                effects.push(Effect::Wait);
            }
            return;
        }

        self.settle(proposal, electorate, effects);
    }

    fn settle(&mut self, vote: Vote, electorate: &Electorate<'_>, effects: &mut Vec<Effect>) {
        if let ElectionState::Looking(looking) = &mut self.state {
            stop_waiting(looking, effects);
        }
        let leads = vote.leader == electorate.id;
        self.state = ElectionState::Settled { vote, leads };
        effects.push(Effect::Settled(vote.leader));
    }

    fn notify_all(&self, asks: bool, electorate: &Electorate<'_>, effects: &mut Vec<Effect>) {
        let notification = self.notification(asks);
        let tell = |peer: &NodeId| Effect::Tell(*peer, notification.clone());
        effects.extend(electorate.linked.iter().map(tell));
    }

    /// The message to other nodes.
    pub fn notification(&self, asks: bool) -> Notification {
        Notification {
            round: self.round,
            vote: self.vote(),
            standing: self.standing(),
            asks,
        }
    }
}

impl LookingState {
    /// Returns the message of a leader that a quorum of voters follows, including the leader
    /// itself.
    fn leader_of_quorum(&self, electorate: &Electorate<'_>) -> Option<&SettledPeer> {
        let count_followers = |leader: &NodeId| {
            let named = |settled: &&SettledPeer| settled.vote.leader == *leader;
            self.settled.values().filter(named).count()
        };
        let mut leaders = self.settled.iter().filter(|(_, settled)| settled.leads);
        let (_, leader) =
            leaders.find(|(leader, _)| electorate.is_quorum(count_followers(leader)))?;
        Some(leader)
    }
}

fn stop_waiting(looking: &mut LookingState, effects: &mut Vec<Effect>) {
    if std::mem::take(&mut looking.is_waiting) {
        effects.push(Effect::StopWaiting);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);
    const C: NodeId = NodeId(3);

    fn vote(epoch: u32, counter: u32, leader: NodeId) -> Vote {
        let zxid = Zxid { epoch: 1, counter };
        Vote {
            epoch,
            zxid,
            leader,
        }
    }

    fn looks(round: u64, vote: Vote) -> Notification {
        Notification {
            round,
            vote: Some(vote),
            standing: Standing::Looking,
            asks: false,
        }
    }

    fn follows(round: u64, vote: Vote, standing: Standing) -> Notification {
        Notification {
            standing,
            ..looks(round, vote)
        }
    }

    /// Feeds the `heard` messages to the election of node `id`. Returns the election and its
    /// effects, except the messages to other nodes.
    fn hears(
        id: NodeId,
        own: Option<Vote>,
        settles_late: bool,
        heard: &[(NodeId, Notification)],
    ) -> (Election, Vec<Effect>) {
        let voters = BTreeSet::from([A, B, C]);
        let linked = voters.iter().copied().filter(|peer| *peer != id).collect();
        let electorate = Electorate {
            id,
            voters: &voters,
            linked: &linked,
            settles_late,
            is_order_total: true,
        };
        let mut election = Election::default();
        let mut effects = Vec::new();
        election.begin(own, &electorate, &mut effects);
        for (from, notification) in heard {
            election.on_notification(*from, notification, &electorate, &mut effects);
        }
        effects.retain(|effect| !matches!(effect, Effect::Tell(..)));
        (election, effects)
    }

    #[test]
    fn votes_are_compared_by_epoch_then_history_then_name() {
        assert!(vote(2, 1, A) > vote(1, 9, C));
        assert!(vote(1, 2, A) > vote(1, 1, C));
        assert!(vote(1, 1, B) > vote(1, 1, A));
    }

    #[test]
    fn a_node_goes_over_to_the_better_vote_and_settles_with_a_quorum() {
        let own = vote(1, 1, A);
        let (election, effects) = hears(A, Some(own), false, &[(B, looks(1, vote(1, 2, B)))]);
        assert_eq!(election.standing(), Standing::Following);
        assert_eq!(effects, [Effect::Settled(B)]);
    }

    #[test]
    fn votes_of_an_earlier_round_do_not_count_and_a_later_round_starts_again() {
        let own = vote(1, 1, A);
        let early = (B, looks(0, own));
        let (election, _) = hears(A, Some(own), false, &[early]);
        assert_eq!(election.standing(), Standing::Looking);
        let later = [(B, looks(1, vote(0, 0, B))), (C, looks(4, vote(0, 0, C)))];
        let (election, _) = hears(A, Some(vote(1, 1, A)), true, &later);
        assert_eq!((election.round(), election.vote()), (4, Some(own)));
        assert_eq!(election.standing(), Standing::Looking);
    }

    #[test]
    fn a_node_waits_for_a_better_vote_unless_it_has_heard_every_voter() {
        let own = vote(1, 1, A);
        let (_, effects) = hears(A, Some(own), true, &[(B, looks(1, own))]);
        assert_eq!(effects, [Effect::Wait]);
        let better = (C, looks(1, vote(1, 1, C)));
        let (_, effects) = hears(A, Some(own), true, &[(B, looks(1, own)), better]);
        assert_eq!(
            effects,
            [Effect::Wait, Effect::StopWaiting, Effect::Settled(C)]
        );
        let all = [(B, looks(1, own)), (C, looks(1, own))];
        let (_, effects) = hears(A, Some(own), true, &all[..]);
        assert_eq!(
            effects,
            [Effect::Wait, Effect::StopWaiting, Effect::Settled(A)]
        );
    }

    #[test]
    fn a_leader_that_a_quorum_follows_is_joined_whatever_the_round() {
        let leads = (B, follows(7, vote(0, 0, B), Standing::Leading));
        let follower = (C, follows(6, vote(0, 0, B), Standing::Following));
        let own = Some(vote(1, 1, A));
        let (election, effects) = hears(A, own, false, &[follower.clone(), leads.clone()]);
        assert_eq!((election.round(), effects), (7, vec![Effect::Settled(B)]));
        // Neither the leader's own message nor a follower's is enough by itself.
        for one in [leads, follower] {
            let (election, _) = hears(A, own, false, &[one]);
            assert_eq!(election.standing(), Standing::Looking);
        }
    }

    #[test]
    fn an_observer_follows_the_leader_that_the_voters_agree_on() {
        let observer = NodeId(4);
        let best = vote(1, 1, C);
        let heard = [(B, looks(3, best)), (A, looks(3, best))];
        let (_, effects) = hears(observer, None, false, &heard[..1]);
        assert_eq!(effects, []);
        let (election, effects) = hears(observer, None, false, &heard);
        assert_eq!((election.round(), effects), (3, vec![Effect::Settled(C)]));
    }
}
