//! Finds the faults that a `heal` or a `start` step of a scenario ends. These are *held* faults:
//! they have no `--for`, and last until such a step.
//!
//! A step lists its targets as *words* with commas. A word can be a node, a service, a role such as
//! `leader`, or a name that an earlier step has bound. Faults are matched by their words first, and
//! otherwise by their nodes. Suppose that `old = leader` has found n1, and that `partition old` and
//! `kill n2,n3` are in place:
//!
//! | step | ends | matched by |
//! |---|---|---|
//! | `heal old`, `heal partition old` | the partition | its word |
//! | `heal n1` | the partition | its nodes |
//! | `heal partition` | the partition | its kind |
//! | `heal n2`, `start n2` | the kill of n2, but not that of n3 | its nodes |
//! | `heal`, `heal all` | everything | |
//!
//! The module `start` finds the nodes of a `start` step. The module `split` divides a fault in
//! advance, so that a step such as `heal n2` can end a part of it.

mod split;
mod start;

use std::fmt;

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, Node};

pub(crate) use self::split::split_for_heals;
use crate::Step;
use crate::fault_order::parse_kind;
use crate::fault_step::FaultStep;
use crate::names::RoundNames;
use crate::step::write_option;

/// Selects earlier faults by the kind and the targets with which they were started. An empty filter
/// selects all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultFilter {
    /// Set only if the step has both a kind and targets, as in `heal kill old`.
    kind: Option<FaultKind>,
    /// The words. In `heal pause`, the kind is stored here, because it could also be a name.
    pub(crate) targets: Option<String>,
}

/// A held fault, or one node's part of a held fault that was split.
#[derive(Clone)]
pub(crate) struct HeldPart<'a> {
    /// The fault's position among the faults of the round.
    pub index: usize,
    pub step: &'a FaultStep,
    pub nodes: Vec<Node>,
}

impl FaultFilter {
    /// Parses `[KIND] TARGETS`, or nothing.
    pub(crate) fn parse(words: &[&str]) -> Result<FaultFilter, String> {
        let kind = match words {
            [] | [_] => None,
            [kind, _] if let Ok(kind) = parse_kind(kind) => Some(kind),
            _ => return Err("expected targets such as `old`, `a,b` or `kill old`".to_owned()),
        };
        let targets = words.last().map(|it| it.to_string());
        Ok(FaultFilter { kind, targets })
    }

    /// Returns whether the fault has the filter's kind, and only targets that the filter lists.
    pub fn selects(&self, fault: &FaultStep) -> bool {
        let has_targets = self.targets.as_ref().is_none_or(|listed| {
            let mut targets = fault.target().split(',');
            targets.all(|target| listed.split(',').any(|it| it == target))
        });
        has_targets && self.has_kind_of(fault)
    }

    /// Replaces the filter's kind, if it has one. When `kill old` becomes `pause old` to fit a
    /// contract, `heal kill old` must become `heal pause old`.
    pub(crate) fn replace_kind(&mut self, kind: FaultKind) {
        self.kind = self.kind.and(Some(kind));
    }

    /// Returns the filter with only the targets that held faults in `steps` have. `tribunal shrink`
    /// needs this: after it has dropped `kill b`, `heal a,b` must become `heal a`. Returns `None`
    /// if narrowing cannot mend the step.
    pub fn narrowed_to(&self, steps: &[Step]) -> Option<FaultFilter> {
        let faults = steps.iter().filter_map(Step::fault);
        let selected = faults.filter(|it| it.is_held() && self.selects(it));
        let held = Vec::from_iter(selected.flat_map(|it| it.target().split(',')));

        let listed = self.targets.as_ref()?;
        let left = Vec::from_iter(listed.split(',').filter(|it| held.contains(it))).join(",");
        let removes_all = left.is_empty();
        let removes_none = left == *listed;
        if removes_all || removes_none {
            return None;
        }
        Some(FaultFilter {
            kind: self.kind,
            targets: Some(left),
        })
    }

    /// Returns the indices of the faults that a `heal` with this filter ends. An index may occur
    /// twice. Fails if nothing matches, or if one of the filter's words matches nothing.
    ///
    /// After `partition a` and `kill n2,n3`, the step `heal a,n2` matches the partition by its
    /// word. That leaves `n2` unmatched, which then matches a part of the kill by its nodes.
    pub(crate) fn find_healed(
        &self,
        held: &[HeldPart<'_>],
        names: &RoundNames,
    ) -> Result<Vec<usize>, String> {
        // 1. Take the faults whose words are all in the filter.
        let mut healed = Vec::from_iter(held.iter().filter(|it| self.selects(it.step)));
        let unmatched_words =
            self.words_not_used_by(&Vec::from_iter(healed.iter().map(|it| it.step)));
        let listed_nodes = Vec::from_iter(
            self.words()
                .flat_map(|word| names.nodes(word).unwrap_or_default()),
        );

        // 2. Add the faults that are meant in another way.
        for part in held.iter().filter(|it| self.has_kind_of(it.step)) {
            if self.also_means(part, &unmatched_words, &listed_nodes) {
                healed.push(part);
            }
        }

        // 3. Check that no word is left without a fault.
        let is_each_word_matched = unmatched_words
            .iter()
            .all(|word| is_matched(word, &healed, names));
        if healed.is_empty() || !is_each_word_matched {
            return Err(self.explain_mismatch(held));
        }
        Ok(healed.iter().map(|it| it.index).collect())
    }

    /// Returns whether the filter means `part` in another way than by its words. `unmatched_words`
    /// are the filter's words that have matched no fault, and `listed_nodes` the nodes of all its
    /// words.
    fn also_means(
        &self,
        part: &HeldPart<'_>,
        unmatched_words: &[&str],
        listed_nodes: &[Node],
    ) -> bool {
        match unmatched_words {
            ["all"] => true,
            // A kind, as in `heal pause`. If that word also names nodes, it means the nodes.
            [word] if *word == part.step.kind().name() && listed_nodes.is_empty() => true,
            // All words have matched, so leave other faults on the same nodes alone. The exception
            // is a fault that shares a word: after `partition a` and `kill a,b`, `heal a` also ends
            // a's part of the kill.
            [] => self.shares_word_with(part.step) && part.is_within(listed_nodes),
            _ => part.is_within(listed_nodes),
        }
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().flat_map(|it| it.split(','))
    }

    /// Returns the filter's words with which none of these faults was started.
    fn words_not_used_by(&self, faults: &[&FaultStep]) -> Vec<&str> {
        let known = Vec::from_iter(faults.iter().flat_map(|it| it.target().split(',')));
        self.words().filter(|it| !known.contains(it)).collect()
    }

    fn shares_word_with(&self, fault: &FaultStep) -> bool {
        let mut targets = fault.target().split(',');
        self.has_kind_of(fault) && targets.any(|target| self.words().any(|it| it == target))
    }

    fn has_kind_of(&self, fault: &FaultStep) -> bool {
        self.kind.is_none_or(|kind| kind == fault.kind())
    }

    fn explain_mismatch(&self, held: &[HeldPart<'_>]) -> String {
        if held.is_empty() {
            return "expected the target of an earlier fault that has no --for".to_owned();
        }

        let mut heals = Vec::from_iter(
            held.iter()
                .map(|it| format!("`heal {} {}`", it.step.kind(), it.step.target())),
        );
        heals.dedup();
        let heals = heals.join(" or ");
        format!("`heal{self}` does not match the earlier faults that are in place; try {heals}")
    }
}

/// Returns whether the `healed` faults cover a word: all its nodes, or else its kind.
fn is_matched(word: &str, healed: &[&HeldPart<'_>], names: &RoundNames) -> bool {
    match names.nodes(word) {
        _ if word == "all" => true,
        Ok(nodes) => nodes
            .iter()
            .all(|node| healed.iter().any(|it| it.nodes.contains(node))),
        Err(_) => healed.iter().any(|it| it.step.kind().name() == word),
    }
}

impl fmt::Display for FaultFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_option(f, "", &self.kind)?;
        write_option(f, "", &self.targets)
    }
}

impl HeldPart<'_> {
    fn is_within(&self, nodes: &[Node]) -> bool {
        !self.nodes.is_empty() && self.nodes.iter().all(|it| nodes.contains(it))
    }
}

/// Returns the nodes of a fault, as far as they are known before it begins.
pub(crate) fn planned_nodes(fault: &ScheduledFault, node_count: Node) -> Vec<Node> {
    match &fault.targets {
        Targets::Nodes(nodes) => nodes.clone(),
        Targets::All => (1..=node_count).collect(),
        _ => Vec::new(),
    }
}
