//! Collects the *claims* that nodes make in their logs and in responses to probes, such as "I lead
//! term 3". Keeps the first contradiction of each kind.
//!
//! Each invariant says that a *subject* has only one value. A term has one leader (Raft paper,
//! §5.2), a node has one vote per term (§5.2), an index has one command (§5.4.3), and a transaction
//! has one decision. So `Claims` keeps the first claim about each subject, and compares later ones
//! with it.
//!
//! Built-in nodes also log their current term, and each term that they *promise*: that a message of
//! theirs binds them to. A node's term must never fall below its promise, even after a crash
//! (figure 2; Lamport, "Paxos Made Simple", §2.5).

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use tribunal_adapter::manifest_schema::{ClaimKind, LogMeanings};
use tribunal_nemesis::Node;
use tribunal_runtime::claims::TermLine;

use super::applied::AppliedLines;

/// The most subjects that are kept, at a few hundred bytes each. Later subjects are counted, but
/// not checked.
pub const SUBJECTS_MAX: usize = 1_000_000;

/// The number of subjects that stay when older ones are dropped. They cover minutes of a usual
/// load, and far more than any node lags behind.
const RECENT_SUBJECTS: usize = 50_000;

/// The number of characters of a value or a line that a report shows. Values are compared whole.
const TEXT_LENGTH_MAX: usize = 240;

/// The memory for values that are longer than a report shows. Until it is used up they are kept
/// whole, so that a report can show where two of them differ.
const LONG_VALUE_BYTES_MAX: usize = 128 << 20;

/// The number of characters that are shown before a difference that lies late in two values.
const CONTEXT_LENGTH: usize = 60;

/// The claims of all nodes in a run, and the contradictions among them.
#[derive(Default)]
pub struct Claims {
    /// The number of lines that each pattern has matched.
    matches: BTreeMap<(ClaimKind, String), u64>,
    pub contradictions: BTreeMap<ClaimKind, Contradiction>,
    /// The number of claims beyond [`SUBJECTS_MAX`].
    pub unchecked: u64,
    /// True if old subjects are dropped to make room for new ones. That is set for built-in
    /// protocols, whose claims are checked without any request from the user. A full table must not
    /// make the verdict of a long run unknown then.
    pub keeps_only_recent: bool,
    first: HashMap<Subject, FirstClaim>,
    /// The highest term that each node has promised.
    promises: BTreeMap<Node, (u64, Claim)>,
    /// The first promise that a node forgot, and the node's later claim of a lower term.
    pub forgotten_promise: Option<[Claim; 2]>,
    /// True if the lines being read may be from before a node got an empty disk. The caller sets
    /// this at the end of a run, when it reads the compressed logs.
    pub are_lines_old: bool,
    /// True once any node has got an empty disk; see `forget_votes_of`.
    has_forgotten_votes: bool,
    /// The bytes by which all first values so far exceed `TEXT_LENGTH_MAX`.
    long_value_bytes: usize,
    /// The applied entries of each service. Entries of shards are left out, since a node need not
    /// have every shard.
    applied: BTreeMap<Option<String>, AppliedLines>,
    hasher: RandomState,
}

/// The first claim about a subject, with which all later ones must agree.
struct FirstClaim {
    /// The hash of the whole value, of which `claim` may have only the beginning.
    hash: u64,
    claim: Claim,
    /// The result of `track_applied` for this claim.
    position: u64,
}

/// Something that may have only one value, such as the leader of a term.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Subject {
    pub kind: ClaimKind,
    /// The term, the index or the transaction.
    pub name: String,
    pub shard: Option<String>,
    pub voter: Option<Voter>,
    /// The service that the subject belongs to. `None` for a transaction, on which all services
    /// must agree.
    service: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Voter {
    /// The node that has written the line.
    Writer(Node),
    /// A voter as the candidate's log line names it.
    Named(String),
}

#[derive(Clone, Debug)]
pub struct Claim {
    pub node: Node,
    pub at: Instant,
    /// The claimed value. Empty for a claim to lead, whose value is the node itself.
    pub value: String,
    /// The log line, or `None` if the claim is a response to a probe.
    pub line: Option<String>,
}

pub struct Contradiction {
    pub subject: Subject,
    /// The two conflicting claims, the earlier one first.
    pub claims: [Claim; 2],
}

/// A log line or a probe's response that a pattern has matched.
pub struct Statement<'a> {
    pub kind: ClaimKind,
    /// The regular expression that has matched, from the manifest or from a built-in protocol.
    pub pattern: &'a str,
    pub groups: BTreeMap<&'a str, &'a str>,
    pub service: Option<&'a str>,
    pub node: Node,
    pub at: Instant,
    pub line: Option<&'a str>,
}

impl Statement<'_> {
    /// Returns the subject and its claimed value. `None` if a needed group took no part in the
    /// match, or if the statement proves nothing.
    fn subject_and_value(&self) -> Option<(Subject, &str)> {
        let group = |name| self.groups.get(name).copied();
        let value = self.kind.value().map_or(Some(""), group)?;
        let voter = match (self.kind, group(LogMeanings::VOTER)) {
            // The value of a vote is its candidate, so this is a vote for oneself. A candidate may
            // count that before it is durable.
            (_, Some(voter)) if voter == value => return None,
            (_, Some(voter)) => Some(Voter::Named(voter.to_owned())),
            (ClaimKind::Voted, None) => Some(Voter::Writer(self.node)),
            (_, None) => None,
        };
        let service = match self.kind {
            ClaimKind::Decided => None,
            _ => self.service.map(str::to_owned),
        };

        let subject = Subject {
            kind: self.kind,
            name: group(self.kind.subject())?.to_owned(),
            shard: group(LogMeanings::SHARD).map(str::to_owned),
            voter,
            service,
        };
        Some((subject, value))
    }
}

impl Claims {
    /// Lists a pattern, so that it is reported if it never matches.
    pub fn declare(&mut self, kind: ClaimKind, pattern: &str) {
        self.matches.entry((kind, pattern.to_owned())).or_default();
    }

    /// Records a statement, and compares it with the first claim about the same subject.
    pub fn add(&mut self, statement: &Statement<'_>) {
        let Some((subject, value)) = statement.subject_and_value() else {
            return;
        };
        *self
            .matches
            .entry((statement.kind, statement.pattern.to_owned()))
            .or_default() += 1;

        // The vote may be one that its node lost with its disk, so a second vote would be no
        // violation.
        if statement.kind == ClaimKind::Voted && self.are_lines_old && self.has_forgotten_votes {
            return;
        }

        let position = self.track_applied(&subject, statement.node);

        // For a claim to lead, the value to compare is the node that makes it.
        let hash = match statement.kind {
            ClaimKind::Leads => statement.node.into(),
            _ => self.hasher.hash_one(value),
        };
        let claim = || Claim {
            node: statement.node,
            at: statement.at,
            value: value.to_owned(),
            line: statement
                .line
                .map(|line| format!("{line:.TEXT_LENGTH_MAX$}")),
        };

        if self.keeps_only_recent && self.first.len() >= 2 * RECENT_SUBJECTS {
            self.forget_older_half();
        }
        let is_full = self.first.len() >= SUBJECTS_MAX;
        match self.first.entry(subject) {
            Entry::Vacant(_) if is_full => self.unchecked += 1,
            Entry::Vacant(new) => {
                let mut claim = claim();
                // Once the memory for long values is used up, keep only their beginnings. The hash
                // still covers the whole value.
                self.long_value_bytes += value.len().saturating_sub(TEXT_LENGTH_MAX);
                if self.long_value_bytes > LONG_VALUE_BYTES_MAX {
                    claim.value = excerpt(value, 0);
                }
                new.insert(FirstClaim {
                    hash,
                    claim,
                    position,
                });
            }
            Entry::Occupied(known) if known.get().hash != hash => {
                let mut claims = [known.get().claim.clone(), claim()];
                claims.sort_by_key(|it| it.at);
                cut_to_difference(&mut claims);
                let subject = known.key().clone();
                self.contradictions
                    .entry(subject.kind)
                    .or_insert(Contradiction { subject, claims });
            }
            Entry::Occupied(_) => {}
        }
    }

    /// If the subject is an applied entry outside any shard, notes that the node has applied it, to
    /// measure how far nodes lag. Returns the entry's position among its service's entries, or 0
    /// for any other subject.
    fn track_applied(&mut self, subject: &Subject, node: Node) -> u64 {
        if subject.kind != ClaimKind::Applied || subject.shard.is_some() {
            return 0;
        }
        let first = self.first.get(subject);
        let first = first.map(|first| (first.claim.node, first.position));
        let lines = self.applied.entry(subject.service.clone()).or_default();
        lines.add(node, first)
    }

    /// Records a built-in node's line about its term, and checks that the term is not below the
    /// node's last promise.
    pub fn add_term(&mut self, node: Node, at: Instant, line: &str) {
        let Some(TermLine {
            term, is_promise, ..
        }) = TermLine::parse(line)
        else {
            return;
        };
        let claim = Claim {
            node,
            at,
            value: term.to_string(),
            line: Some(line.to_owned()),
        };
        match self.promises.get(&node) {
            Some((promised, earlier)) if term < *promised => {
                self.forgotten_promise
                    .get_or_insert([earlier.clone(), claim]);
            }
            _ if is_promise => drop(self.promises.insert(node, (term, claim))),
            _ => {}
        }
    }

    /// Returns the number of entries that other nodes have applied since this node last applied
    /// one, if the logs show it.
    pub fn applied_gap(&self, service: Option<&str>, node: Node) -> Option<u64> {
        self.applied.get(&service.map(str::to_owned))?.gap_of(node)
    }

    /// Returns a node's position among its service's entries. See [`AppliedLines::progress_of`].
    pub fn applied_progress(&self, service: Option<&str>, node: Node) -> Option<(u64, u64)> {
        self.applied
            .get(&service.map(str::to_owned))?
            .progress_of(node)
    }

    pub fn has_violation(&self) -> bool {
        !self.contradictions.is_empty() || self.forgotten_promise.is_some()
    }

    fn forget_older_half(&mut self) {
        let mut times = Vec::from_iter(self.first.values().map(|first| first.claim.at));
        let median = *times.select_nth_unstable(self.first.len() / 2).1;
        self.first.retain(|_, first| first.claim.at > median);
    }

    /// Returns the patterns that have never matched.
    pub fn unmatched(&self) -> impl Iterator<Item = &(ClaimKind, String)> {
        self.matches
            .iter()
            .filter(|(_, count)| **count == 0)
            .map(|(pattern, _)| pattern)
    }

    /// Returns the number of subjects of a kind: terms, votes, indexes or transactions.
    pub fn count(&self, kind: ClaimKind) -> usize {
        self.first.keys().filter(|it| it.kind == kind).count()
    }

    /// Forgets the votes and promises of a node whose disk the harness has emptied, since the node
    /// cannot remember them.
    pub fn forget_votes_of(&mut self, node: Node) {
        self.has_forgotten_votes = true;
        self.promises.remove(&node);
        self.first.retain(|subject, _| match subject.voter {
            Some(Voter::Writer(writer)) => writer != node,
            // Any voter that a candidate has named may be this node.
            Some(Voter::Named(_)) => false,
            None => true,
        });
    }
}

/// Shortens two values to the part in which they first differ.
fn cut_to_difference(claims: &mut [Claim; 2]) {
    let pairs = claims[0].value.chars().zip(claims[1].value.chars());
    let equal = pairs.take_while(|(one, other)| one == other).count();
    // Skip the common prefix only if the difference would otherwise come near or past the cut.
    let from = if equal + CONTEXT_LENGTH > TEXT_LENGTH_MAX {
        equal - CONTEXT_LENGTH
    } else {
        0
    };
    for claim in claims {
        claim.value = excerpt(&claim.value, from);
    }
}

/// Returns up to `TEXT_LENGTH_MAX` characters from position `from`, with `…` at each cut.
fn excerpt(value: &str, from: usize) -> String {
    let mut characters = value.chars().skip(from);
    let mut shown = String::from_iter(characters.by_ref().take(TEXT_LENGTH_MAX));
    if from > 0 {
        shown.insert(0, '…');
    }
    if characters.next().is_some() {
        shown.push('…');
    }
    shown
}

#[cfg(test)]
mod tests {
    use ClaimKind::*;

    use super::*;

    /// Adds a claim. Nodes 1 and 2 belong to one service, and node 3 to another.
    fn add(claims: &mut Claims, kind: ClaimKind, node: Node, groups: &str) {
        claims.add(&Statement {
            kind,
            pattern: "",
            groups: groups
                .split(' ')
                .filter_map(|it| it.split_once('='))
                .collect(),
            service: Some(if node < 3 { "db" } else { "other" }),
            node,
            at: Instant::now(),
            line: Some(groups),
        });
    }

    #[test]
    fn only_two_values_of_one_subject_contradict_each_other() {
        for (kind, first, node, second, is_contradiction) in [
            (Leads, "term=1", 2, "term=1", true),
            (Leads, "term=1", 1, "term=1", false),
            (Leads, "term=1", 2, "term=2", false),
            (Leads, "term=1", 3, "term=1", false),
            (Leads, "term=1 shard=a", 2, "term=1 shard=b", false),
            (Voted, "term=1 candidate=a", 1, "term=1 candidate=b", true),
            (Voted, "term=1 candidate=a", 2, "term=1 candidate=b", false),
            (
                Voted,
                "term=1 candidate=a voter=c",
                2,
                "term=1 candidate=b voter=c",
                true,
            ),
            (
                Voted,
                "term=1 candidate=a voter=a",
                2,
                "term=1 candidate=b voter=a",
                false,
            ),
            (Applied, "index=1 value=x", 2, "index=1 value=y", true),
            (Applied, "index=1 value=x", 2, "index=1 value=x", false),
            (
                Decided,
                "transaction=1 decision=commit",
                3,
                "transaction=1 decision=abort",
                true,
            ),
        ] {
            let mut claims = Claims::default();
            add(&mut claims, kind, 1, first);
            add(&mut claims, kind, node, second);
            assert_eq!(
                claims.contradictions.contains_key(&kind),
                is_contradiction,
                "{first}; n{node}: {second}"
            );
        }
    }

    #[test]
    fn a_node_with_a_new_disk_may_vote_again() {
        let mut claims = Claims::default();
        add(&mut claims, Voted, 1, "term=1 candidate=a");
        claims.forget_votes_of(1);
        add(&mut claims, Voted, 1, "term=1 candidate=b");
        assert!(claims.contradictions.is_empty());
    }

    #[test]
    fn recent_claims_outlast_older_ones() {
        let mut claims = Claims::default();
        for term in 1..=6 {
            add(&mut claims, Leads, 1, &format!("term={term}"));
        }
        claims.forget_older_half();

        add(&mut claims, Leads, 2, "term=1");
        assert!(claims.contradictions.is_empty());
        add(&mut claims, Leads, 2, "term=6");
        assert_eq!(claims.contradictions.len(), 1);
    }

    #[test]
    fn a_term_may_fall_back_only_to_the_last_promise_of_its_node() {
        let mut claims = Claims::default();
        for (node, line) in [
            (1, "has promised term 5"),
            (1, "is in term 7"),
            (1, "is in term 5"),
            (2, "is in term 1"),
        ] {
            claims.add_term(node, Instant::now(), line);
        }
        assert!(!claims.has_violation());

        claims.add_term(1, Instant::now(), "is in term 4");
        assert_eq!(
            claims.forgotten_promise.unwrap().map(|it| it.value),
            ["5", "4"]
        );
    }

    #[test]
    fn long_values_are_shown_where_they_differ() {
        let mut claims = Claims::default();
        for node in [1, 2] {
            add(
                &mut claims,
                Applied,
                node,
                &format!("index=1 value={}{node}", "é".repeat(999)),
            );
        }
        let shown = claims.contradictions[&Applied]
            .claims
            .clone()
            .map(|it| it.value);
        assert_eq!(
            shown,
            [1, 2].map(|node| format!("…{}{node}", "é".repeat(CONTEXT_LENGTH)))
        );
    }
}
