//! `[node.log-means]`: patterns for the log lines in which a node reports a step of its protocol.
//! Each matching line is a *claim*, such as "I lead in term 3". A run checks that no two claims
//! contradict each other.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, de};

use crate::readiness::Pattern;

/// The patterns for each kind of claim.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(try_from = "BTreeMap<ClaimKind, Patterns>")]
pub struct LogMeanings(pub Vec<(ClaimKind, Pattern)>);

/// Something that a node can say, and that a correct protocol never contradicts.
///
/// A run is unknown if it has more than a million terms, indexes and transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClaimKind {
    /// A node leads in a term, ballot or epoch: `'leading in term (?<term>\d+)'`. A term must have
    /// only one leader among the nodes of a service.
    Leads,
    /// A node has voted: `'voted for (?<candidate>\S+) in term (?<term>\d+)'`. Each node may vote
    /// for only one candidate in a term. If only the candidate logs durable votes, also capture
    /// `voter`; its vote for itself is then ignored.
    Voted,
    /// A node has applied an entry: `'applied (?<value>.+) at index (?<index>\d+)'`. An index must
    /// have the same value on all nodes of a service. Without shards, a run is unknown if one
    /// follower logs none for `limits.recovery` while the others do.
    Applied,
    /// A node has decided a transaction:
    /// `'decided (?<decision>commit|abort) for (?<transaction>\S+)'`. A transaction must have the
    /// same decision in all services.
    Decided,
}

impl ClaimKind {
    /// The key of this kind in a manifest.
    pub fn key(self) -> &'static str {
        match self {
            ClaimKind::Leads => "leads",
            ClaimKind::Voted => "voted",
            ClaimKind::Applied => "applied",
            ClaimKind::Decided => "decided",
        }
    }

    /// The name of the group that captures the claim's subject, which may have only one value.
    pub fn subject(self) -> &'static str {
        match self {
            ClaimKind::Leads | ClaimKind::Voted => "term",
            ClaimKind::Applied => "index",
            ClaimKind::Decided => "transaction",
        }
    }

    /// The name of the group that captures the subject's value. `None` for `leads`, whose value is
    /// the node itself.
    pub fn value(self) -> Option<&'static str> {
        match self {
            ClaimKind::Leads => None,
            ClaimKind::Voted => Some("candidate"),
            ClaimKind::Applied => Some("value"),
            ClaimKind::Decided => Some("decision"),
        }
    }

    fn example(self) -> &'static str {
        match self {
            ClaimKind::Leads => r"leading in term (?<term>\d+)",
            ClaimKind::Voted => r"voted for (?<candidate>\S+) in term (?<term>\d+)",
            ClaimKind::Applied => r"applied (?<value>.+) at (?<index>\d+)",
            ClaimKind::Decided => r"(?<decision>commit|abort) (?<transaction>\S+)",
        }
    }

    /// Checks that a pattern has the required groups of this kind, and no unknown ones.
    fn check(self, pattern: &Pattern) -> Result<(), String> {
        let (key, example) = (self.key(), self.example());
        let mut known = Vec::from_iter([self.subject()].into_iter().chain(self.value()));
        if let Some(missing) = known.iter().find(|it| !pattern.has_group(it)) {
            return Err(format!(
                "expected a group named `{missing}`, as in {key} = '{example}'"
            ));
        }

        // A misspelt group would merge the claims that it should keep apart.
        known.push(LogMeanings::SHARD);
        if self == ClaimKind::Voted {
            known.push(LogMeanings::VOTER);
        }
        match pattern.group_names().find(|name| !known.contains(name)) {
            Some(other) => Err(format!(
                "unknown group `{other}` in `{key}`, expected one of {}",
                known.join(", ")
            )),
            None => Ok(()),
        }
    }
}

impl LogMeanings {
    /// The optional group that distinguishes several instances of the protocol in one node.
    pub const SHARD: &str = "shard";
    /// The optional group for the node that has voted, in a line of the candidate.
    pub const VOTER: &str = "voter";

    /// The first pattern by which a node says that it leads its whole service.
    pub fn leads(&self) -> Option<&Pattern> {
        let of_leaders = self.0.iter().filter(|(kind, _)| *kind == ClaimKind::Leads);
        of_leaders
            .map(|(_, pattern)| pattern)
            .find(|it| !it.has_group(LogMeanings::SHARD))
    }
}

impl TryFrom<BTreeMap<ClaimKind, Patterns>> for LogMeanings {
    type Error = String;

    fn try_from(table: BTreeMap<ClaimKind, Patterns>) -> Result<LogMeanings, String> {
        let mut all = Vec::new();
        for (kind, Patterns(patterns)) in table {
            for pattern in patterns {
                kind.check(&pattern)?;
                all.push((kind, pattern));
            }
        }
        Ok(LogMeanings(all))
    }
}

/// One pattern, or a list.
struct Patterns(Vec<Pattern>);

impl<'de> Deserialize<'de> for Patterns {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(
            untagged,
            expecting = "expected a regular expression, or a list of them"
        )]
        enum Texts {
            One(String),
            Several(Vec<String>),
        }

        let texts = match Texts::deserialize(deserializer)? {
            Texts::One(text) => vec![text],
            Texts::Several(texts) => texts,
        };
        let patterns: Result<_, _> = texts.iter().map(|text| Pattern::new(text)).collect();
        patterns.map(Patterns).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_pattern_has_exactly_the_groups_of_its_kind() {
        for kind in [
            ClaimKind::Leads,
            ClaimKind::Voted,
            ClaimKind::Applied,
            ClaimKind::Decided,
        ] {
            let read = |patterns| from_value::<LogMeanings>(json!({ kind.key(): patterns }));
            assert_eq!(
                read(json!([kind.example(), kind.example()]))
                    .unwrap()
                    .0
                    .len(),
                2
            );

            let error = read(json!(r"term (\d+)")).unwrap_err().to_string();
            assert!(error.contains(kind.example()), "{error}");
            let error = read(json!(format!("(?<shrad>.) {}", kind.example())))
                .unwrap_err()
                .to_string();
            assert!(error.starts_with("unknown group `shrad`"), "{error}");
        }
    }
}
