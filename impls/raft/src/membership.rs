//! The members of the cluster. They change one server at a time, and a new server starts as a
//! learner. See §4.1 and §4.2 of Ongaro's dissertation on Raft, cited as "diss.".
//!
//! A membership takes effect as soon as its entry is in a node's log, committed or not. Each change
//! waits until the previous one is committed. So consecutive memberships differ by at most one
//! voter, and their majorities always overlap. Two leaders could still start different changes of
//! the same membership without knowing of each other. To prevent this, a leader starts no change
//! before it has committed an entry of its own term (Ongaro's correction of 2015 on the raft-dev
//! list).
//!
//! A change is refused if a majority of the new voters does not answer: it could never be
//! committed, nor undone. etcd calls this its strict reconfiguration check.
//!
//! A leader that removes itself leads until this is committed, but does not count towards a
//! majority (diss. §4.2.2).
//!
//! A log can hold several memberships. Say that entries 2 and 5 have one, and the commit index is
//! 4:
//!
//! | method of `Raft` | entry | is used to |
//! |---|---|---|
//! | `membership`, `in_force` | 5 | count votes and replicas |
//! | `committed_membership` | 2 | report the members |
//! | `outgoing_membership` | 2 | let a node that entry 5 removes still start elections |
//!
//! A request for a change enters at `on_reconfigure` or `on_addition`, and `next_membership`
//! accepts or refuses it. The leader calls `add_followers` when it appends the change, and
//! `drop_removed` when it commits it.
//!
//! `config.breaks` and `config.has_bug` are true only if that deliberate bug is turned on.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::bugs::{COMPACTS_WITHOUT_MEMBERS, IGNORES_SILENCE, KEEPS_REFUSED_ADDRESS, NEEDS_LEVEL};
use super::roster::Addition;
use super::{Command, Config, PeerProgress, Raft, Role, Step, Wrong};
use tribunal_machine::machine::{Members, NodeId, Outcome, RequestId};
use tribunal_machine::quorum::majority;
use tribunal_machine::sorted::Map;

/// The number of unanswered heartbeats after which a follower counts as down. With a server's
/// default timers, that is an election timeout.
const SILENCE_MAX: usize = 6;

/// Returns `SILENCE_MAX`, or less in a model with lowered limits.
fn silence_max(config: &Config) -> u8 {
    config.limits().count(SILENCE_MAX) as u8
}

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The nodes that vote, and count towards a majority.
    pub voters: BTreeSet<NodeId>,
    /// The nodes that receive the log, but do not count (diss. §4.2.1).
    pub learners: BTreeSet<NodeId>,
}

/// A change of a membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Add a new node as a learner, which receives the log.
    AddLearner(NodeId),
    /// Promote a learner that has caught up to a voter.
    Promote(NodeId),
    /// Remove a member.
    Remove(NodeId),
}

impl Membership {
    /// A membership in which all nodes vote.
    pub fn of_voters(voters: &BTreeSet<NodeId>) -> Self {
        Membership {
            voters: voters.clone(),
            learners: BTreeSet::new(),
        }
    }

    /// All nodes that receive the log.
    pub fn members(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        self.voters.union(&self.learners).copied()
    }

    /// Returns whether `nodes` contain a majority of the voters.
    pub fn is_majority(&self, nodes: impl IntoIterator<Item = NodeId>) -> bool {
        let counted: BTreeSet<NodeId> = nodes.into_iter().collect();
        counted.intersection(&self.voters).count() >= majority(self.voters.len())
    }

    /// The membership after a change, or the reason why the change is impossible.
    pub fn after(&self, change: Change) -> Result<Membership, &'static str> {
        let mut next = self.clone();
        // The guards also change `next`: `insert` and `remove` return whether they had an effect.
        match change {
            Change::AddLearner(node)
                if self.voters.contains(&node) || !next.learners.insert(node) =>
            {
                Err("it is a member already")
            }
            Change::Promote(node) if !next.learners.remove(&node) => Err("it is no learner"),
            Change::Promote(node) => {
                next.voters.insert(node);
                Ok(next)
            }
            Change::Remove(node) if next.learners.remove(&node) => Ok(next),
            Change::Remove(node) if !next.voters.remove(&node) => Err("it is no member"),
            Change::Remove(_) if next.voters.is_empty() => Err("nobody would be left"),
            Change::AddLearner(_) | Change::Remove(_) => Ok(next),
        }
    }
}

/// The memberships in a log, by the indices of their entries, from the last committed one on. A
/// cluster's initial membership has no entry, and gets index 0.
///
/// The model checker copies a node at nearly every step. Memberships seldom change, so the copies
/// share them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Memberships(Arc<Map<u64, Membership>>);

impl Memberships {
    pub(super) fn new(index: u64, membership: Membership) -> Self {
        Memberships(Arc::new(Map::from_iter([(index, membership)])))
    }

    /// Notes the membership in the entry at `index`, if the entry has one.
    pub(super) fn record(&mut self, index: u64, command: &Command) {
        if let Command::Configure(membership) = command {
            Arc::make_mut(&mut self.0).insert(index, membership.clone());
        }
    }

    /// Forgets the memberships of the entries from `index` on, which the log has dropped.
    pub(super) fn truncate_from(&mut self, index: u64) {
        self.retain(|at| at < index);
    }

    /// The latest membership, with its index.
    pub(super) fn latest(&self) -> (u64, &Membership) {
        self.up_to(u64::MAX)
    }

    /// Returns the latest membership at or before `index`, with its own index.
    pub(super) fn up_to(&self, index: u64) -> (u64, &Membership) {
        let known = self.0.iter().rfind(|(at, _)| **at <= index);
        let (index, membership) = known.expect("the last committed one is kept");
        (*index, membership)
    }

    /// Forgets the memberships before the last committed one: they cannot return.
    pub(super) fn forget_below(&mut self, commit: u64) {
        let (first, _) = self.up_to(commit);
        self.retain(|at| at >= first);
    }

    fn retain(&mut self, stays: impl Fn(u64) -> bool) {
        // Copy the shared map only if something is removed.
        if !self.0.keys().all(|at| stays(*at)) {
            Arc::make_mut(&mut self.0).retain(|at, _| stays(*at));
        }
    }
}

impl PeerProgress {
    /// Counts one more heartbeat without a reply.
    pub(super) fn count_silence(&mut self, config: &Config) {
        if !config.has_bug(IGNORES_SILENCE) {
            // `.0` is the count. Its wrapper, `HashedIfSet`, only affects the node's hash.
            self.silence.0 = silence_max(config).min(self.silence.0 + 1);
        }
    }

    /// Returns whether the follower counts as down: it has missed `silence_max` heartbeats, or has
    /// acknowledged nothing to this leader yet. Without the second case, a new leader would take
    /// every follower for alive, because it has counted no missed heartbeats.
    fn is_silent(&self, config: &Config) -> bool {
        let is_unheard = self.matched == 0 && !config.has_bug(IGNORES_SILENCE);
        is_unheard || self.silence.0 == silence_max(config)
    }

    /// Returns whether a learner is close enough to be promoted. Under steady writes, a learner is
    /// always a little behind. It is close enough if one more append brings it level, so that it
    /// would not hold up a commit for long (diss. §4.2.1).
    fn has_caught_up(&self, commit: u64, config: &Config) -> bool {
        let lag = commit.saturating_sub(self.matched);
        if config.has_bug(NEEDS_LEVEL) {
            return lag == 0;
        }
        lag == 0 || (self.matched > 0 && lag < config.batch_max as u64)
    }
}

impl Raft {
    /// The membership that this node uses: the latest in its log.
    pub fn membership(&self) -> &Membership {
        self.memberships.latest().1
    }

    /// The latest membership up to the commit index.
    pub fn committed_membership(&self) -> &Membership {
        self.memberships.up_to(self.commit).1
    }

    /// The membership before the latest change, or the latest membership once that change is known
    /// to be committed.
    ///
    /// This can be newer than `committed_membership`: after a restart, the commit index may be
    /// several changes behind.
    pub(super) fn outgoing_membership(&self) -> &Membership {
        let before_latest = self.memberships.latest().0.saturating_sub(1);
        self.memberships.up_to(before_latest.max(self.commit)).1
    }

    /// The committed members, as the node reports them.
    pub(super) fn members(&self) -> Members {
        let Membership { voters, learners } = self.committed_membership().clone();
        Members {
            voters,
            learners,
            is_changing: self.memberships.latest().0 > self.commit,
        }
    }

    /// The membership by which the protocol counts votes and replicas: the latest in the log,
    /// committed or not (diss. §4.1). It differs from `membership` only with a seeded bug.
    pub(super) fn in_force(&self, config: &Config) -> &Membership {
        let mut membership = self.membership();
        if config.breaks(Wrong::ConfigEffectiveOnApply) {
            membership = self.committed_membership();
        }
        membership
    }

    pub(super) fn is_voter(&self, config: &Config) -> bool {
        self.in_force(config).voters.contains(&config.id)
    }

    /// Returns whether `others` and this node together are a majority of the voters.
    pub(super) fn is_majority_with(
        &self,
        others: impl IntoIterator<Item = NodeId>,
        config: &Config,
    ) -> bool {
        let membership = self.in_force(config);
        membership.is_majority(others.into_iter().chain([config.id]))
    }

    /// Appends the membership after `change` to the log, or refuses the client's request.
    pub(super) fn on_reconfigure(&mut self, id: RequestId, change: Change, step: &mut Step<'_>) {
        match self.next_membership(change, step.config) {
            Ok(next) => self.propose(Command::Configure(next), Some(id), step),
            Err(why) => step.answer(id, Outcome::Never(why.into())),
        }
    }

    /// Adds a learner. Its address goes into the log first, in an entry with the new *roster*: the
    /// addresses of all added nodes.
    pub(super) fn on_addition(&mut self, id: RequestId, addition: Addition, step: &mut Step<'_>) {
        // Log the address only if the change will be accepted. Say that an operator names an
        // existing member by mistake. The new roster would overwrite that member's address.
        let (change, config) = (Change::AddLearner(addition.node), step.config);
        if self.next_membership(change, config).is_ok() || config.has_bug(KEEPS_REFUSED_ADDRESS) {
            self.propose(self.roster_with(addition, config), None, step);
        }
        self.on_reconfigure(id, change, step);
    }

    /// Returns whether the node knows the members at its commit index. A joining node has an empty
    /// membership until one from its log is committed. The node must take no snapshot before then,
    /// because the snapshot would record a cluster without members.
    pub(super) fn knows_members(&self, config: &Config) -> bool {
        !self.committed_membership().voters.is_empty() || config.has_bug(COMPACTS_WITHOUT_MEMBERS)
    }

    /// Returns the membership after `change`, or the reason why the leader refuses the change.
    fn next_membership(&self, change: Change, config: &Config) -> Result<Membership, &'static str> {
        let Role::Leader(leadership) = &self.role else {
            return Err("it does not lead");
        };

        // No two changes may be in progress at once, not even those of different leaders (diss.
        // §4.1).
        if !self.has_committed_own_term() && !config.breaks(Wrong::SingleServerChangeBeforeNoop) {
            return Err("the leader has not committed an entry of its own term yet");
        }
        if self.memberships.latest().0 > self.commit {
            return Err("the change before it is not committed yet");
        }

        let next = self.membership().after(change)?;
        if let Change::Promote(node) = change {
            let is_ready = |progress: &PeerProgress| {
                progress.has_caught_up(self.commit, config) && !progress.is_silent(config)
            };
            if !leadership.followers.get(&node).is_some_and(is_ready) {
                return Err("the learner has not caught up yet");
            }
        }

        // Without a responsive majority of the new voters, the change could never be committed.
        let followers = leadership.followers.iter();
        let answering = followers.filter(|(_, progress)| !progress.is_silent(config));
        if !next.is_majority(answering.map(|(node, _)| *node).chain([config.id])) {
            return Err(
                "too few of the voters that would be left answer; remove a silent one first",
            );
        }
        Ok(next)
    }

    /// Starts to track the members that are not yet followers. The leader first assumes that their
    /// logs end where its own does (§5.3 of the Raft paper).
    pub(super) fn add_followers(&mut self, config: &Config) {
        let progress = PeerProgress {
            next: self.log.last_index() + 1,
            ..PeerProgress::default()
        };
        let members: Vec<NodeId> = self.in_force(config).members().collect();
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        for member in members.into_iter().filter(|member| *member != config.id) {
            let followers = &mut leadership.followers;
            followers.get_or_insert_with(member, || progress.clone());
        }
    }

    /// Stops tracking the nodes whose removal is committed. They have received the log until now.
    ///
    /// Each gets a last append, with the new commit index. Otherwise it would not learn that its
    /// removal is committed, and would start elections.
    pub(super) fn drop_removed(&mut self, step: &mut Step<'_>) {
        let known = self.memberships.0.values();
        let members: BTreeSet<NodeId> = known.flat_map(Membership::members).collect();
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        let mut gone = Vec::new();
        for (node, progress) in leadership.followers.iter_mut() {
            if !members.contains(node) {
                // This append is not repeated, so it begins where the logs certainly agree.
                progress.next = progress.matched + 1;
                gone.push(*node);
            }
        }
        for node in &gone {
            self.send_append(*node, step.config.batch_max, step);
        }
        if let Role::Leader(leadership) = &mut self.role {
            leadership.followers.retain(|node, _| !gone.contains(node));
        }
    }

    /// Steps down if this node leads and its removal is committed (diss. §4.2.2).
    pub(super) fn resign_if_removed(&mut self, step: &mut Step<'_>) {
        // A removed node may campaign until its removal is committed, and no longer.
        if self.leads() && !self.may_campaign(step.config) {
            self.follow(self.term, step);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership(voters: &[u8], learners: &[u8]) -> Membership {
        let nodes = |ids: &[u8]| ids.iter().copied().map(NodeId).collect();
        Membership {
            voters: nodes(voters),
            learners: nodes(learners),
        }
    }

    #[test]
    fn a_node_learns_before_it_votes() {
        let founding = membership(&[1, 2], &[]);
        assert!(founding.after(Change::Promote(NodeId(3))).is_err());
        let learning = founding.after(Change::AddLearner(NodeId(3))).unwrap();
        assert_eq!(learning, membership(&[1, 2], &[3]));
        let voting = learning.after(Change::Promote(NodeId(3))).unwrap();
        assert_eq!(voting, membership(&[1, 2, 3], &[]));
        assert!(voting.after(Change::AddLearner(NodeId(3))).is_err());
    }

    #[test]
    fn the_last_voter_stays() {
        let alone = membership(&[1], &[2]);
        assert!(alone.after(Change::Remove(NodeId(1))).is_err());
        assert!(alone.after(Change::Remove(NodeId(3))).is_err());
        assert_eq!(
            alone.after(Change::Remove(NodeId(2))),
            Ok(membership(&[1], &[]))
        );
    }

    #[test]
    fn only_voters_are_counted() {
        let members = membership(&[1, 2, 3], &[4, 5]);
        assert!(!members.is_majority([1, 4, 5].map(NodeId)));
        assert!(members.is_majority([1, 3, 4].map(NodeId)));
    }

    #[test]
    fn a_truncated_membership_is_in_force_no_longer() {
        let mut known = Memberships::new(0, membership(&[1, 2, 3], &[]));
        known.record(2, &Command::Configure(membership(&[1, 2], &[])));
        known.record(5, &Command::Configure(membership(&[1], &[])));
        assert_eq!(known.up_to(4).0, 2);
        known.truncate_from(5);
        assert_eq!(known.latest().0, 2);
        known.forget_below(3);
        assert_eq!(known.up_to(2).0, 2);
    }
}
