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
//! The nemesis can only heal whole faults. So for `heal n2`, the kill must have been started as two
//! faults, one for each node. `split_for_heals` looks ahead in the steps to arrange that.

use std::fmt;

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, Node, node_name};

use crate::Step;
use crate::fault_order::parse_kind;
use crate::fault_step::FaultStep;
use crate::names::{Naming, RoundNames};
use crate::start_step::{ENDING_KINDS, StartStep};
use crate::step::write_option;

/// Selects earlier faults by the kind and the targets with which they were started. An empty filter
/// selects all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultFilter {
    kind: Option<FaultKind>,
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
    /// Parses `[KIND] TARGETS`, or nothing. A single word is stored as a target, even `partition`,
    /// because it may be a name. `find_healed` takes it for a kind if it names no nodes.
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
    /// if narrowing cannot mend the step, because it would remove no target, or all.
    pub fn narrowed_to(&self, steps: &[Step]) -> Option<FaultFilter> {
        let faults = steps.iter().filter_map(Step::fault);
        let selected = faults.filter(|it| it.is_held() && self.selects(it));
        let held = Vec::from_iter(selected.flat_map(|it| it.target().split(',')));

        let listed = self.targets.as_ref()?;
        let left = Vec::from_iter(listed.split(',').filter(|it| held.contains(it))).join(",");
        (!left.is_empty() && left != *listed).then_some(FaultFilter {
            kind: self.kind,
            targets: Some(left),
        })
    }

    /// Returns the indices of the faults that a `heal` with this filter ends. An index may occur
    /// twice. Fails if nothing matches, or if one of the filter's words matches nothing.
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
        let means_all = unmatched_words == ["all"];
        for part in held.iter().filter(|it| self.has_kind_of(it.step)) {
            // As in `heal pause`. If that word also names nodes, it means the nodes.
            let means_kind =
                unmatched_words == [part.step.kind().name()] && listed_nodes.is_empty();

            // If all words have matched, leave other faults on the same nodes alone. The exception
            // is a fault that shares a word: after `partition a` and `kill a,b`, `heal a` also ends
            // a's part of the kill.
            let may_match_by_nodes =
                !unmatched_words.is_empty() || self.shares_word_with(part.step);
            let means_nodes = may_match_by_nodes && part.is_within(&listed_nodes);

            if means_all || means_kind || means_nodes {
                healed.push(part);
            }
        }

        // 3. Check that each word left from step 1 has matched: all its nodes, or a fault of its
        //    kind.
        let is_each_word_matched = unmatched_words.iter().all(|word| match names.nodes(word) {
            _ if *word == "all" => true,
            Ok(nodes) => nodes
                .iter()
                .all(|node| healed.iter().any(|it| it.nodes.contains(node))),
            Err(_) => healed.iter().any(|it| it.step.kind().name() == *word),
        });
        if healed.is_empty() || !is_each_word_matched {
            return Err(self.explain_mismatch(held));
        }
        Ok(healed.iter().map(|it| it.index).collect())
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

impl StartStep {
    /// Returns the nodes that this step starts, each with the index of the fault that took it down.
    /// The `unstarted` nodes have never run, and have no such fault. `start all` means all nodes
    /// that are down.
    pub(crate) fn find_nodes(
        &self,
        held: &[HeldPart<'_>],
        unstarted: &[Node],
        names: &RoundNames,
    ) -> Result<Vec<(Node, Option<usize>)>, String> {
        // The faults that leave their nodes dead: `kill`, `terminate` and `power-loss`.
        let kills = Vec::from_iter(
            held.iter()
                .filter(|it| ENDING_KINDS.contains(&it.step.kind())),
        );

        // 1. Find the nodes that the step means. Match by the fault's target word first, because
        //    after `kill leader`, no node has that role.
        let kills_with_word = kills
            .iter()
            .filter(|it| self.nodes == "all" || it.step.target() == self.nodes);
        let mut nodes = Vec::from_iter(kills_with_word.flat_map(|it| it.nodes.clone()));
        if self.nodes == "all" {
            nodes.extend(unstarted);
        }
        if nodes.is_empty() {
            if Naming::of_role(&self.nodes).is_some() && names.nodes(&self.nodes).is_err() {
                return Err(format!(
                    "a node that is down has no role; name it before its fault: `old = {}`",
                    self.nodes
                ));
            }
            nodes = names.nodes(&self.nodes)?;
        }

        // 2. Find the fault of each node. A fault ends as a whole, so the step must start all its
        //    nodes.
        let mut found = Vec::new();
        for node in &nodes {
            match kills.iter().find(|it| it.nodes.contains(node)) {
                Some(fault) if fault.is_within(&nodes) => found.push((*node, Some(fault.index))),
                Some(fault) => {
                    return Err(format!(
                        "the nodes of `{}` can only start together",
                        fault.step
                    ));
                }
                None if unstarted.contains(node) => found.push((*node, None)),
                None => {
                    let (name, nodes) = (node_name(*node), &self.nodes);
                    return Err(format!(
                        "expected nodes that are down; put `kill {nodes}` before it, or give the scenario \
                         `down = [\"{name}\"]`"
                    ));
                }
            }
        }
        Ok(found)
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

/// Returns the fault of the step at `position`: whole, or split into one fault for each node if
/// later steps heal the nodes separately.
pub(crate) fn split_for_heals(
    fault: ScheduledFault,
    steps: &[Step],
    position: usize,
    node_count: Node,
) -> Vec<ScheduledFault> {
    // A kill, terminate, power loss or pause hits each node by itself. The nodes of a partition, in
    // contrast, form one side together. Nor can a fault be split if its nodes share one trigger
    // point (`--after`), or one pause of the clients before it (`--quiet`).
    let is_node_by_node = ENDING_KINDS.contains(&fault.fault) || fault.fault == FaultKind::Pause;
    let can_split = is_node_by_node && fault.after.is_none() && !fault.quiet;

    let nodes = planned_nodes(&fault, node_count);
    if nodes.is_empty() || !can_split || !may_end_in_parts(steps, position) {
        return vec![fault];
    }
    let parts = nodes.into_iter().map(|node| ScheduledFault {
        targets: Targets::Nodes(vec![node]),
        ..fault.clone()
    });
    parts.collect()
}

/// Returns whether a later `heal` or `start` may end the fault at `position` for only some of its
/// nodes. Names are not bound yet, so this follows the held faults through the steps by their words
/// alone.
fn may_end_in_parts(steps: &[Step], position: usize) -> bool {
    let mut held: Vec<(usize, &FaultStep)> = Vec::new();
    for (current, step) in steps.iter().enumerate() {
        let filter = match step {
            Step::Fault(fault) if fault.is_held() => {
                held.push((current, fault));
                continue;
            }
            Step::Heal(filter) => filter.clone(),
            Step::Start(start) => FaultFilter {
                kind: None,
                targets: Some(start.nodes.clone()),
            },
            _ => continue,
        };

        let ended = Vec::from_iter(
            held.extract_if(.., |(_, it)| filter.selects(it))
                .map(|(_, it)| it),
        );
        let mut unmatched_words = filter.words_not_used_by(&ended).into_iter();
        // A word that matches no fault's target, and is neither `all` nor a kind, must stand for
        // nodes. They are not known yet, so they may be some of this fault's nodes.
        let goes_by_nodes = unmatched_words.any(|word| word != "all" && parse_kind(word).is_err());
        // If the fault outlasts this step, the step may still end a part of it: by its nodes, or by
        // one of its words, as `heal a` does after `kill a,b`.
        let still_held = held.iter().find(|(index, _)| *index == position);
        if still_held.is_some_and(|(_, fault)| goes_by_nodes || filter.shares_word_with(fault)) {
            return true;
        }
    }
    false
}
