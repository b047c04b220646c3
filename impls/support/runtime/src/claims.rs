//! The log lines in which a node reports its protocol's events, such as votes and decisions, to the
//! harness.
//!
//! The harness compares these *claims* across nodes and restarts, and reports contradictions. It
//! does the same for a third-party system whose manifest has patterns for such lines, under
//! `log-means`.

use std::fmt;

use tribunal_machine::NodeId;

use crate::adapter::manifest_schema::{ClaimKind, LogMeanings};
use crate::adapter::readiness::Pattern;

/// The environment variable that makes a node log claims. Elections are always logged.
pub(crate) const VARIABLE: &str = "TRIBUNAL_CLAIMS";

const PATTERNS: [(ClaimKind, &str); 4] = [
    (ClaimKind::Leads, r"became leader of [a-z]+ (?<term>[^ ]+)$"),
    (
        ClaimKind::Voted,
        r"voted for (?<candidate>n[0-9]+) in term (?<term>[0-9]+)$",
    ),
    (
        ClaimKind::Applied,
        r"applied up to (?<index>[0-9]+): (?<value>digest [0-9]+)$",
    ),
    (
        ClaimKind::Decided,
        r"decided (?<decision>commit|abort) for (?<transaction>[^ ]+)$",
    ),
];

/// A statement that no node of a correct protocol ever contradicts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Claim {
    /// The node supports only this leader in this term.
    Voted(NodeId, u64),
    /// The object at this position has this digest.
    Applied(u64, u64),
    /// The transaction with this name commits.
    Committed(String),
    /// The transaction with this name aborts.
    Aborted(String),
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Claim::Voted(candidate, term) => write!(f, "voted for {candidate} in term {term}"),
            Claim::Applied(index, digest) => write!(f, "applied up to {index}: digest {digest}"),
            Claim::Committed(name) => write!(f, "decided commit for {name}"),
            Claim::Aborted(name) => write!(f, "decided abort for {name}"),
        }
    }
}

/// A log line that states a node's term. The term must never fall below one that other nodes rely
/// on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TermLine {
    /// The term, ballot or epoch.
    pub term: u64,
    /// True if a message has bound the node to this term. Otherwise this is the node's current
    /// term.
    pub is_promise: bool,
}

impl TermLine {
    const PROMISED: &str = "has promised term ";
    const CURRENT: &str = "is in term ";

    /// Parses the end of a log line.
    pub fn parse(line: &str) -> Option<TermLine> {
        let words = line.trim_end_matches(|it: char| it.is_ascii_digit());
        let is_promise = words.ends_with(TermLine::PROMISED);
        if !is_promise && !words.ends_with(TermLine::CURRENT) {
            return None;
        }
        let term = line[words.len()..].parse().ok()?;
        Some(TermLine { term, is_promise })
    }
}

impl fmt::Display for TermLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = if self.is_promise {
            TermLine::PROMISED
        } else {
            TermLine::CURRENT
        };
        write!(f, "{words}{}", self.term)
    }
}

/// Returns the patterns for elections, and for the lines of a [`Claim`].
pub fn log_meanings() -> LogMeanings {
    let compile = |(kind, text)| (kind, Pattern::new(text).expect("a test compiles it"));
    LogMeanings(PATTERNS.map(compile).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_claim_matches_only_the_pattern_of_its_kind() {
        for (claim, expected) in [
            (Claim::Voted(NodeId(2), 7), ClaimKind::Voted),
            (Claim::Applied(7, u64::MAX), ClaimKind::Applied),
            (Claim::Committed("7".to_owned()), ClaimKind::Decided),
            (Claim::Aborted("7".to_owned()), ClaimKind::Decided),
        ] {
            let line = claim.to_string();
            let mut matching = log_meanings().0;
            matching.retain(|(_, pattern)| pattern.is_match(&line));

            assert_eq!((matching.len(), matching[0].0), (1, expected));
            assert_eq!(
                matching[0].1.groups(&line).unwrap()[expected.subject()],
                "7"
            );
        }
    }

    #[test]
    fn a_term_is_read_back_from_its_line() {
        for is_promise in [false, true] {
            let line = TermLine {
                term: 17,
                is_promise,
            };
            assert_eq!(TermLine::parse(&format!("INFO claim: {line}")), Some(line));
        }
        assert_eq!(
            TermLine::parse(&Claim::Voted(NodeId(1), 17).to_string()),
            None
        );
    }
}
