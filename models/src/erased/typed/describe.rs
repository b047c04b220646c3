//! Describes a system's nodes, messages and operations for reports, and erases the types of its
//! prefixes, the fixed steps before a search.

use tribunal_machine::{Machine, NodeId};

use super::TypedSystem;
use crate::checking::panics::{catch_panic, try_format};
use crate::definition::card::NodeCard;
use crate::definition::system::{ModelSystem, PrefixStep};
use crate::erased::dyn_system::{
    AnyPrefix, AnyPrefixStep, DynFormatter, MessageFilter, StepPattern,
};
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::steps::action::ModelStep;

impl<S: ModelSystem> DynFormatter for TypedSystem<S> {
    fn describe(&self, id: NodeId, node: &AnyNode) -> String {
        try_format(|| self.format_node(id, node))
    }

    /// Returns the picture of a node that `tribunal explore` draws.
    fn card(&self, id: NodeId, node: &AnyNode) -> NodeCard {
        let node = node.typed();
        let card = catch_panic(|| self.system.card(id, node.machine(), node.durable()));
        card.unwrap_or_else(|panic| {
            let mut card = NodeCard::default();
            card.add_field("", format!("(formatting it panics: {panic})"));
            card
        })
    }

    fn describe_message(&self, envelope: &AnyEnvelope) -> String {
        try_format(|| self.format_message(envelope))
    }

    fn describe_operation(&self, operation: usize) -> String {
        let planned = &self.plan[operation].operation;
        try_format(|| self.system.describe_operation(planned))
    }

    fn describe_timer(&self, node: &AnyNode, name: TimerName) -> String {
        let timers = node.typed::<S::Machine>().timers();
        let timer = timers.iter().find(|timer| TimerName::of(*timer) == name);
        try_format(|| timer.map(|timer| format!("{timer:?}")).unwrap_or_default())
    }

    /// Describes one option of the free choice, such as a vote, for which the node waits.
    fn describe_case(&self, node: &AnyNode, case: u8) -> String {
        let choice = node.typed::<S::Machine>().open_choice();
        let text = choice.and_then(|choice| choice.cases.get(usize::from(case)));
        text.cloned().unwrap_or_default()
    }

    fn format_panic(&self, state: &AnyCluster) -> Option<String> {
        let format = || {
            for id in state.nodes() {
                self.format_node(id, state.node(id));
            }
            for envelope in state.network.messages() {
                self.format_message(envelope);
            }
        };
        catch_panic(format).err()
    }

    fn prefix(&self, name: &str) -> Option<AnyPrefix> {
        let prefix = S::prefixes().into_iter().find(|it| it.name == name)?;
        // `cues` are the prefix's steps.
        let steps = prefix.cues.into_iter().map(|step| AnyPrefixStep {
            text: describe_step(&step),
            kind: self.erase_step(step),
        });
        Some(AnyPrefix {
            name: prefix.name,
            nodes: prefix.nodes,
            needs: prefix.needs,
            steps: steps.collect(),
        })
    }
}

impl<S: ModelSystem> TypedSystem<S> {
    fn format_node(&self, id: NodeId, node: &AnyNode) -> String {
        let node = node.typed();
        self.system.describe(id, node.machine(), node.durable())
    }

    fn format_message(&self, envelope: &AnyEnvelope) -> String {
        let envelope = envelope.typed::<S::Machine>();
        self.system.describe_message(&envelope.message)
    }

    fn erase_step(&self, step: PrefixStep<S::Machine>) -> StepPattern {
        let between = |from, to, fits| -> MessageFilter {
            let fits = erase_filter::<S::Machine>(fits);
            Box::new(move |envelope| (envelope.from, envelope.to) == (from, to) && fits(envelope))
        };
        // To *settle* nodes is to deliver their messages and complete their writes until nothing is
        // left. This timer may expire then too.
        let settling = S::settling_timer().as_ref().map(TimerName::of);
        match step {
            PrefixStep::Expire(node, timer) => StepPattern::Expire(node, TimerName::of(&timer)),
            PrefixStep::Deliver(from, to, fits) => StepPattern::Deliver(between(from, to, fits)),
            PrefixStep::Lose(from, to, fits) => StepPattern::Lose(between(from, to, fits)),
            PrefixStep::LoseAll => StepPattern::Lose(Box::new(|_| true)),
            PrefixStep::Persist(node) => StepPattern::Persist(node),
            PrefixStep::Crash(node, kept) => {
                // `kept` unfinished writes survive, and the disk is not damaged. If the number is
                // too large, `Exact(None)` matches no step.
                let kept = u8::try_from(kept).ok();
                StepPattern::Exact(kept.map(|kept| ModelStep::crash(node, kept, false)))
            }
            PrefixStep::Break(a, b) => StepPattern::Exact(Some(ModelStep::break_between(a, b))),
            // The node learns whether its session with the peer is up.
            PrefixStep::Tell(node, peer) => StepPattern::Tell(node, peer),
            PrefixStep::Request(operation, node) => StepPattern::Request(operation, node),
            PrefixStep::Administer(node, request) => {
                let mut list = self.administration.iter().zip(0..=u8::MAX);
                let found = list.find(|(each, _)| each.request == request);
                StepPattern::Exact(found.map(|(each, place)| ModelStep::Administer {
                    node,
                    place,
                    limit: each.limit,
                }))
            }
            PrefixStep::Tick(node) => StepPattern::Exact(Some(ModelStep::Tick { node })),
            // The filter selects the messages that stay in flight: none here.
            PrefixStep::Settle(nodes) => StepPattern::Settle(nodes, Box::new(|_| false), settling),
            PrefixStep::SettleBefore(nodes, stays) => {
                StepPattern::Settle(nodes, erase_filter::<S::Machine>(stays), settling)
            }
        }
    }
}

/// Describes a step of a prefix. Filters are left out, because only their addresses could be shown.
fn describe_step<M: Machine>(step: &PrefixStep<M>) -> String {
    match step {
        PrefixStep::Deliver(from, to, _) => format!("Deliver({from}, {to})"),
        PrefixStep::Lose(from, to, _) => format!("Lose({from}, {to})"),
        PrefixStep::SettleBefore(nodes, _) => format!("SettleBefore({nodes:?})"),
        _ => format!("{step:?}"),
    }
}

fn erase_filter<M: Machine>(fits: fn(&M::Message) -> bool) -> MessageFilter {
    Box::new(move |envelope| fits(&envelope.typed::<M>().message))
}
