//! The *ghost*: the history of a Raft cluster that its current state does not show. The model
//! updates it after each event of a node, and the properties read it.

use crate::roster::{roster_in, to_part};
use crate::{Command, Entry, Head, Membership, Message, Position, Raft, Snapshot};
use tribunal_machine::machine::{NodeId, Outcome};

use super::{RaftModel, Scope};
use tribunal_machine::sorted::{Map, Set};
use tribunal_search::system::{Draft, Judgement, NodeEvent, Violation};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghost {
    /// The leader of each term. Two leaders of one term need not lead at the same time.
    pub leaders: Map<u64, NodeId>,
    /// The terms whose leader crashed before any of its entries was committed in a later term. The
    /// goal "a crashed leader's entry survives" needs them.
    pub fallen: Set<u64>,
    /// The terms whose leader told another node to start an election.
    pub made_way: Set<u64>,
    /// The committed entries, by index.
    pub committed: Map<u64, CommittedEntry>,
    /// The commit index when a client last received a result.
    pub acknowledged: u64,
    /// The vote of each node in each term; empty if votes are not checked
    /// ([`Scope::JUDGES_VOTES`]).
    pub votes: Map<(u64, NodeId), NodeId>,
    /// The term and the number of the latest round of reads that each node has answered.
    pub answered_rounds: Map<NodeId, (u64, u64)>,
}

impl Ghost {
    /// The highest index that any node has committed.
    pub(super) fn commit(&self) -> u64 {
        let last = self.committed.last_key_value();
        last.map_or(0, |(index, _)| *index)
    }

    /// The latest committed membership; `None` while the cluster still has its initial one, which
    /// is in no entry.
    pub fn membership(&self) -> Option<&Membership> {
        let mut latest = self.committed.values().rev();
        latest.find_map(|each| super::membership_in(&each.entry))
    }

    /// Returns the snapshot that all commits up to the index `last` produce, if every entry is
    /// known. An entry that is committed and compacted in a single step may be unknown.
    fn expected_snapshot<A: Scope>(&self, last: u64, system: &RaftModel<A>) -> Option<Snapshot> {
        let (config, mut store) = (&system.config, system.first_store.clone());
        let mut head = Head {
            membership: Membership::of_voters(&config.voters),
            ..Head::default()
        };
        // The latest list of the added nodes' addresses, which is a snapshot's last part.
        let mut roster = None;
        for index in 1..=last {
            let entry = &self.committed.get(&index)?.entry;
            let term = entry.term;
            head.last = Position { term, index };
            match &entry.command {
                Command::Noop => {}
                Command::Configure(membership) => {
                    head.membership = membership.clone();
                    head.membership_index = index;
                }
                Command::Call(call) => {
                    store.call(call, index, config.sessions_max);
                    roster = roster_in(&entry.command).or(roster);
                }
            }
        }

        let mut parts = store.parts();
        parts.extend(roster.as_ref().map(to_part));
        Some(Snapshot { head, parts })
    }

    /// Returns whether an entry of another term was committed at this index.
    fn contradicts(&self, position: Position) -> bool {
        let committed = self.committed.get(&position.index);
        committed.is_some_and(|committed| committed.entry.term != position.term)
    }

    /// Returns whether an entry of `term` was committed in a later term.
    fn has_outlived(&self, term: u64) -> bool {
        let mut committed = self.committed.values();
        committed.any(|each| each.entry.term == term && each.term > term)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommittedEntry {
    pub entry: Entry,
    /// The term in which the entry was committed, so leaders of later terms must have it. This can
    /// differ from the entry's own term: an entry of term 1 that is committed in term 3 need not be
    /// in the log of term 2's leader.
    pub term: u64,
}

/// Updates the ghost with one event of a node, and adds any violations to `broken`.
pub(super) fn observe<A: Scope>(
    system: &RaftModel<A>,
    ghost: &mut Draft<'_, Ghost>,
    seen: NodeEvent<'_, Raft>,
    broken: &mut Vec<Violation>,
) {
    if seen.shows_nothing_new() {
        return;
    }

    let judges_votes = A::JUDGES_VOTES || system.is_election_only;
    let mut judge = |property, judgement: Judgement| {
        if let Err(why) = judgement {
            broken.push(Violation::new(property, why));
        }
    };
    match seen {
        NodeEvent::Shown {
            node,
            before,
            after,
            ..
        } => {
            judge("Election Safety", record_leader(ghost, node, after));
            let commits = record_commits(ghost, node, before, after);
            judge("State Machine Safety", commits);
            let snapshot = check_snapshot(system, ghost, node, before, after);
            judge("Snapshot Integrity", snapshot);
        }
        // A failed cas or a read also reveals what was committed.
        NodeEvent::Answered {
            outcome: Outcome::Ok(_),
            ..
        } => {
            let commit = ghost.commit();
            // Here and below, write only on a change: a write makes the search copy the ghost.
            if ghost.acknowledged < commit {
                ghost.acknowledged = commit;
            }
        }
        NodeEvent::Crashed { node, .. } => {
            // Find the last term that the crashed node led.
            let led = ghost.leaders.iter().rfind(|(_, leader)| **leader == node);
            if let Some(term) = led.map(|(term, _)| *term)
                && !ghost.fallen.contains(&term)
                && !ghost.has_outlived(term)
            {
                ghost.fallen.insert(term);
            }
        }
        NodeEvent::Sent {
            message: Message::TimeoutNow { term },
            ..
        } => {
            if !ghost.made_way.contains(term) {
                ghost.made_way.insert(*term);
            }
        }
        NodeEvent::Sent {
            from,
            message:
                Message::AppendReply { term, round, .. } | Message::InstallReply { term, round, .. },
            ..
        } => {
            let answered = (*term, *round);
            if *round > 0 && ghost.answered_rounds.get(&from) < Some(&answered) {
                ghost.answered_rounds.insert(from, answered);
            }
        }
        NodeEvent::Sent { from, to, message } if judges_votes => {
            judge("One Vote a Term", record_vote(ghost, from, to, message));
        }
        NodeEvent::Persisted { .. } | NodeEvent::Sent { .. } | NodeEvent::Answered { .. } => {}
    }
}

/// Election Safety: at most one leader is elected in a term (§5.2).
fn record_leader(ghost: &mut Draft<'_, Ghost>, node: NodeId, after: &Raft) -> Judgement {
    if !after.leads() {
        return Ok(());
    }
    let term = after.term();
    match ghost.leaders.get(&term) {
        Some(leader) if *leader == node => Ok(()),
        Some(leader) => Err(format!(
            "{leader} was elected in term {term}, and {node} too"
        )),
        None => {
            ghost.leaders.insert(term, node);
            Ok(())
        }
    }
}

/// One Vote a Term: a node votes for one candidate in a term, itself included (§5.2).
fn record_vote(
    ghost: &mut Draft<'_, Ghost>,
    from: NodeId,
    to: NodeId,
    message: &Message,
) -> Judgement {
    let (term, candidate) = match *message {
        Message::Vote { term, .. } => (term, from),
        Message::VoteReply { term, granted } if granted => (term, to),
        _ => return Ok(()),
    };
    match ghost.votes.get(&(term, from)) {
        Some(known) if *known == candidate => Ok(()),
        Some(known) => Err(format!(
            "{from} voted for {known} in term {term}, and for {candidate} too"
        )),
        None => {
            ghost.votes.insert((term, from), candidate);
            Ok(())
        }
    }
}

/// State Machine Safety: no two nodes apply different entries at one index (§5.4.3).
fn record_commits(
    ghost: &mut Draft<'_, Ghost>,
    node: NodeId,
    before: Option<&Raft>,
    after: &Raft,
) -> Judgement {
    let base = after.log().base();
    // Entries that were committed and compacted in one step are in the previous log.
    let dropped = before.map(Raft::log).filter(|log| log.holds(base));
    let first = dropped.map_or(base.index, |log| log.base().index) + 1;
    // If the log is unchanged, the earlier commits are already recorded.
    let unchanged = before.filter(|before| before.log() == after.log());
    let first = first.max(unchanged.map_or(0, |before| before.commit() + 1));

    // Skip the entries that the ghost already has, which is most of them. Walking both lists is
    // faster than looking each entry up.
    let known = ghost.committed.range(first..=after.commit());
    let own = after
        .log()
        .indexed()
        .skip_while(|(index, _)| *index < first);
    let pairs = known.zip(own);
    let same = pairs.take_while(|((index, known), own)| (**index, &known.entry) == *own);
    // Also require consecutive indices from `first`, because both lists may begin later.
    let same = same
        .zip(first..)
        .take_while(|((_, (index, _)), next)| index == next);
    let first = first + same.count() as u64;

    // Compare the remaining entries with the ghost's, and record the new ones.
    for index in first..=after.commit() {
        let entry = match dropped {
            Some(log) if index <= base.index => log.get(index),
            _ => after.log().get(index),
        };
        let Some(entry) = entry else {
            return Err(format!(
                "{node} applied index {index}, but no longer has it"
            ));
        };
        match ghost.committed.get(&index) {
            Some(committed) if committed.entry == *entry => {}
            Some(committed) => {
                let (was, is) = (committed.entry.term, entry.term);
                return Err(format!(
                    "{node} applied an entry of term {is} at index {index}, where one of term {was} was applied before"
                ));
            }
            None => {
                let (entry, term) = (entry.clone(), after.term());
                let committed = CommittedEntry { entry, term };
                ghost.committed.insert(index, committed);
            }
        }
    }
    Ok(())
}

/// Snapshot Integrity: a snapshot contains all commits up to its end, and no gap follows it (§7).
fn check_snapshot<A: Scope>(
    system: &RaftModel<A>,
    ghost: &Ghost,
    node: NodeId,
    before: Option<&Raft>,
    after: &Raft,
) -> Judgement {
    let (snapshot, base) = (after.snapshot(), after.log().base());
    let last = snapshot.head.last;
    // Replaying the commits is slow, so do it only for a snapshot that has just changed.
    let differs = || {
        let is_known = before.is_some_and(|before| before.snapshot() == snapshot);
        let made = || ghost.expected_snapshot(last.index, system);
        last.index > 0 && !is_known && made().is_some_and(|made| made != *snapshot)
    };
    let wrong = if base.index > last.index {
        "its log begins later"
    } else if last.index > after.commit() {
        "it has committed less"
    } else if ghost.contradicts(last) || ghost.contradicts(base) {
        "another entry was committed at its end, or at the beginning of the log"
    } else if differs() {
        "the committed entries lead to other data"
    } else {
        return Ok(());
    };
    Err(format!(
        "{node} has a snapshot up to index {}, but {wrong}",
        last.index
    ))
}

#[cfg(test)]
mod tests {
    use crate::Durable;

    use super::super::RaftSystem;
    use super::*;
    use tribunal_search::bounds::Bounds;
    use tribunal_search::system::ModelSystem as _;

    /// Returns the terms that count as `fallen` after n1, the leader of term 1, crashes.
    fn fallen_after(committed: Map<u64, CommittedEntry>) -> Set<u64> {
        let ghost = Ghost {
            leaders: Map::from_iter([(1, NodeId(1))]),
            committed,
            ..Ghost::default()
        };
        let system = RaftSystem::new(&Bounds::of(3), None);
        let mut draft = Draft::new(&ghost);
        let crash = NodeEvent::Crashed {
            node: NodeId(1),
            durable: &Durable::default(),
        };
        let mut broken = Vec::new();
        observe(&system, &mut draft, crash, &mut broken);
        assert!(broken.is_empty(), "{broken:?}");
        draft.fallen.clone()
    }

    #[test]
    fn a_crash_does_not_count_once_a_later_term_has_committed_the_entry() {
        let entry = Entry {
            term: 1,
            command: Command::Noop,
        };
        let committed_in = |term| {
            let entry = entry.clone();
            Map::from_iter([(1, CommittedEntry { entry, term })])
        };
        assert_eq!(fallen_after(Map::default()), Set::from_iter([1]));
        assert_eq!(fallen_after(committed_in(1)), Set::from_iter([1]));
        assert_eq!(fallen_after(committed_in(2)), Set::default());
    }
}
