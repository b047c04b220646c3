//! The faults that a `heal` or a `start` ends: those that were started with its words, or else on its nodes.

use std::fmt;

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, Node, node_name};

use crate::Step;
use crate::fault_order::parse_kind;
use crate::fault_step::FaultStep;
use crate::names::{Naming, RoundNames};
use crate::start_step::{ENDING_KINDS, StartStep};
use crate::step::write_option;

/// Selects earlier faults by the words with which they were started. Without any, it selects all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultFilter {
    kind: Option<FaultKind>,
    pub(crate) targets: Option<String>,
}

/// A fault that waits for its heal.
#[derive(Clone)]
pub(crate) struct HeldPart<'a> {
    /// Its place among the faults of the round.
    pub index: usize,
    pub step: &'a FaultStep,
    pub nodes: Vec<Node>,
}

impl FaultFilter {
    pub(crate) fn parse(words: &[&str]) -> Result<FaultFilter, String> {
        let kind = match words {
            [] | [_] => None,
            [kind, _] if let Ok(kind) = parse_kind(kind) => Some(kind),
            _ => return Err("expected targets such as `old`, `a,b` or `kill old`".to_owned()),
        };
        let targets = words.last().map(|it| it.to_string());
        Ok(FaultFilter { kind, targets })
    }

    pub fn selects(&self, fault: &FaultStep) -> bool {
        let has_targets = self.targets.as_ref().is_none_or(|listed| {
            let mut targets = fault.target().split(',');
            targets.all(|target| listed.split(',').any(|it| it == target))
        });
        has_targets && self.has_kind_of(fault)
    }

    /// Follows its fault, which has got another kind.
    pub(crate) fn replace_kind(&mut self, kind: FaultKind) {
        self.kind = self.kind.and(Some(kind));
    }

    /// The filter with only the targets that these steps hold. `None` if those are all, or none.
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

    /// The indices of the faults that it heals. Each of its targets must have one.
    pub(crate) fn find_healed(
        &self,
        held: &[HeldPart<'_>],
        names: &RoundNames,
    ) -> Result<Vec<usize>, String> {
        let mut healed = Vec::from_iter(held.iter().filter(|it| self.selects(it.step)));
        let other_words = self.words_beyond(&Vec::from_iter(healed.iter().map(|it| it.step)));
        let nodes = Vec::from_iter(
            self.words()
                .flat_map(|word| names.nodes(word).unwrap_or_default()),
        );

        for part in held.iter().filter(|it| self.has_kind_of(it.step)) {
            let is_meant = !other_words.is_empty() || self.shares_word_with(part.step);
            let is_named = other_words == ["all"]
                || other_words == [part.step.kind().name()] && nodes.is_empty();
            if is_named || is_meant && part.is_within(&nodes) {
                healed.push(part);
            }
        }

        let has_all = other_words.iter().all(|word| match names.nodes(word) {
            _ if *word == "all" => true,
            Ok(nodes) => nodes
                .iter()
                .all(|node| healed.iter().any(|it| it.nodes.contains(node))),
            Err(_) => healed.iter().any(|it| it.step.kind().name() == *word),
        });
        if healed.is_empty() || !has_all {
            return Err(self.explain_mismatch(held));
        }
        Ok(healed.iter().map(|it| it.index).collect())
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().flat_map(|it| it.split(','))
    }

    /// Its targets with which none of these faults was started.
    fn words_beyond(&self, faults: &[&FaultStep]) -> Vec<&str> {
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
    /// The nodes that it starts, each with the index of the fault that has ended it, unless it is
    /// `unstarted`. `all` means all that are down.
    pub(crate) fn find_nodes(
        &self,
        held: &[HeldPart<'_>],
        unstarted: &[Node],
        names: &RoundNames,
    ) -> Result<Vec<(Node, Option<usize>)>, String> {
        let ended = Vec::from_iter(
            held.iter()
                .filter(|it| ENDING_KINDS.contains(&it.step.kind())),
        );

        // After `kill leader`, nobody has that role.
        let named = ended
            .iter()
            .filter(|it| self.nodes == "all" || it.step.target() == self.nodes);
        let mut nodes = Vec::from_iter(named.flat_map(|it| it.nodes.clone()));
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

        let mut found = Vec::new();
        for node in &nodes {
            match ended.iter().find(|it| it.nodes.contains(node)) {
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

/// The nodes of a fault, as far as they are known before it begins.
pub(crate) fn planned_nodes(fault: &ScheduledFault, node_count: Node) -> Vec<Node> {
    match &fault.targets {
        Targets::Nodes(nodes) => nodes.clone(),
        Targets::All => (1..=node_count).collect(),
        _ => Vec::new(),
    }
}

/// The fault of the step at this position: whole, or one for each node if they return one by one.
pub(crate) fn split_for_heals(
    fault: ScheduledFault,
    steps: &[Step],
    position: usize,
    node_count: Node,
) -> Vec<ScheduledFault> {
    // The others have one moment, or one side, for all their nodes.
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

/// Whether a step goes by nodes while the fault at this position is in place.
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
        let mut other_words = filter.words_beyond(&ended).into_iter();
        let goes_by_nodes = other_words.any(|word| word != "all" && parse_kind(word).is_err());
        let own = held.iter().find(|(index, _)| *index == position);
        if own.is_some_and(|(_, fault)| goes_by_nodes || filter.shares_word_with(fault)) {
            return true;
        }
    }
    false
}
