//! The *ghost* of Raft's model: a record of past events that the nodes themselves forget.
//!
//! Some properties cannot be checked on the nodes of a single state. For example, two nodes may
//! have led the same term at different times. So each state of a search also has a `Ghost`. The
//! model checker calls `observe` for each event of a node, which updates the ghost, and checks
//! Election Safety, State Machine Safety, Snapshot Integrity and One Vote a Term. Other properties
//! and goals only read the ghost.
//!
//! The type parameter `A: Scope` says whether all of Raft is checked, or only its elections. §n
//! cites the Raft paper.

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
    /// The terms whose leader has crashed. The goal "a crashed leader's entry survives" looks for
    /// an entry of such a term that was committed in a later term. The crash must come first, so a
    /// term is not added if such a commit has already happened.
    pub fallen: Set<u64>,
    /// The terms whose leader told another node to start an election, in a leadership transfer. The
    /// goal "a leader makes way" needs them.
    pub made_way: Set<u64>,
    /// The committed entries, by index.
    pub committed: Map<u64, CommittedEntry>,
    /// The highest index that any node had committed when a client last received a result.
    /// Durability of Acknowledged Writes checks that the entries up to here are durable.
    pub acknowledged: u64,
    /// The candidate that got each vote, by `(term, voter)`; empty if votes are not checked
    /// ([`Scope::JUDGES_VOTES`]).
    pub votes: Map<(u64, NodeId), NodeId>,
    /// The latest `(term, round)` that each node has replied to. Before it answers reads, a leader
    /// sends a numbered *round* of heartbeats, and waits for a majority to repeat the number.
    /// Confirmed Rounds Are True checks that a leader counts only replies that were really sent.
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
        // The *roster* has the addresses of the nodes that were added. An entry can replace it, and
        // a snapshot has the latest one as its last part.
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
    fn has_late_commit(&self, term: u64) -> bool {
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
///
/// A `Draft` is a copy-on-write reference. Any write makes the search copy the ghost, so this
/// module writes only if a value changes.
pub(super) fn observe<A: Scope>(
    system: &RaftModel<A>,
    ghost: &mut Draft<'_, Ghost>,
    event: NodeEvent<'_, Raft>,
    broken: &mut Vec<Violation>,
) {
    // The node is exactly as the ghost last saw it.
    if event.shows_nothing_new() {
        return;
    }

    let checks_votes = system.checks_votes();
    let mut report = |property, judgement: Judgement| {
        if let Err(why) = judgement {
            broken.push(Violation::new(property, why));
        }
    };
    match event {
        // The node has taken a step, and none of its outputs still waits for its disk. `before` is
        // its state before that step. It is `None` at a start, and after a wait for the disk.
        NodeEvent::Shown {
            node,
            before,
            after,
            ..
        } => {
            report("Election Safety", record_leader(ghost, node, after));
            let commits = record_commits(ghost, node, before, after);
            report("State Machine Safety", commits);
            let snapshot = check_snapshot(system, ghost, node, before, after);
            report("Snapshot Integrity", snapshot);
        }
        // Every result counts, because even a failed cas or a read reveals what was committed.
        NodeEvent::Answered {
            outcome: Outcome::Ok(_),
            ..
        } => {
            let commit = ghost.commit();
            if ghost.acknowledged < commit {
                ghost.acknowledged = commit;
            }
        }
        NodeEvent::Crashed { node, .. } => {
            // Find the last term that the crashed node led.
            let led = ghost.leaders.iter().rfind(|(_, leader)| **leader == node);
            if let Some(term) = led.map(|(term, _)| *term)
                && !ghost.fallen.contains(&term)
                && !ghost.has_late_commit(term)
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
            // Round 0 confirms no reads.
            let answered = (*term, *round);
            if *round > 0 && ghost.answered_rounds.get(&from) < Some(&answered) {
                ghost.answered_rounds.insert(from, answered);
            }
        }
        NodeEvent::Sent { from, to, message } if checks_votes => {
            report("One Vote a Term", record_vote(ghost, from, to, message));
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
        // `Vote` is the paper's RequestVote, whose sender has voted for itself.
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
///
/// Compares the node's committed entries with the ghost's, and records those that the ghost lacks.
/// This runs after every step, so it first skips three prefixes of the log: the entries that are
/// deleted, those that an earlier step has checked, and those that are equal to the ghost's.
fn record_commits(
    ghost: &mut Draft<'_, Ghost>,
    node: NodeId,
    before: Option<&Raft>,
    after: &Raft,
) -> Judgement {
    // The base is the last entry that a compaction has deleted. One step can commit entries and
    // delete them, so take those from the log before the step. That log is only of use if it has
    // the new base: by Log Matching, its entries up to there are then the committed ones. After a
    // snapshot from the leader, it may have other entries.
    let base = after.log().base();
    let previous_log = before.map(Raft::log).filter(|log| log.holds(base));
    let first_available = previous_log.map_or(base.index, |log| log.base().index) + 1;

    // If the log is unchanged, the node's earlier commits are already checked.
    let with_same_log = before.filter(|before| before.log() == after.log());
    let first_unchecked = first_available.max(with_same_log.map_or(0, |it| it.commit() + 1));

    // Skip the entries that the ghost already has, which is most of them.
    let first_new = first_unchecked + count_recorded(ghost, after, first_unchecked);

    // Compare the remaining entries with the ghost's, and record the new ones.
    for index in first_new..=after.commit() {
        let entry = match previous_log {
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

/// Counts the consecutive committed entries of `node`, from the index `first` on, that the ghost
/// has already recorded. Walking both lists in step is faster than looking each entry up.
fn count_recorded(ghost: &Ghost, node: &Raft, first: u64) -> u64 {
    let recorded = ghost.committed.range(first..=node.commit());
    let in_log = node.log().indexed().skip_while(|(index, _)| *index < first);
    let equal = recorded
        .zip(in_log)
        .take_while(|((index, recorded), in_log)| (**index, &recorded.entry) == *in_log);

    // Both lists may begin after `first`, so also compare each index with the expected one.
    let indexes = equal.map(|(_, (index, _))| index);
    let consecutive = indexes
        .zip(first..)
        .take_while(|(index, expected)| index == expected);
    consecutive.count() as u64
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
        let is_unchanged = before.is_some_and(|before| before.snapshot() == snapshot);
        // Index 0 means that the node has no snapshot.
        if last.index == 0 || is_unchanged {
            return false;
        }
        let expected = ghost.expected_snapshot(last.index, system);
        expected.is_some_and(|expected| expected != *snapshot)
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
