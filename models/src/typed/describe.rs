//! Descriptions and prefixes of a system.

use tribunal_machine::machine::{Machine, NodeId};

use super::TypedSystem;
use crate::action::ModelStep;
use crate::cluster::AnyCluster;
use crate::dyn_system::{AnyCue, AnyPrefix, CueKind, DynFormatter, MessageFilter};
use crate::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::panics::{catch_panic, try_format};
use crate::system::{ModelSystem, PrefixStep};

impl<S: ModelSystem> DynFormatter for TypedSystem<S> {
    fn describe(&self, id: NodeId, node: &AnyNode) -> String {
        try_format(|| self.format_node(id, node))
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
        let prefix = S::prefixes()
            .into_iter()
            .find(|prefix| prefix.name == name)?;
        let cues = prefix.cues.into_iter().map(|cue| AnyCue {
            text: format!("{cue:?}"),
            kind: self.erase_cue(cue),
        });
        Some(AnyPrefix {
            name: prefix.name,
            nodes: prefix.nodes,
            needs: prefix.needs,
            cues: cues.collect(),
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

    fn erase_cue(&self, cue: PrefixStep<S::Machine>) -> CueKind {
        let between = |from, to, fits| -> MessageFilter {
            let fits = erase_filter::<S::Machine>(fits);
            Box::new(move |envelope| (envelope.from, envelope.to) == (from, to) && fits(envelope))
        };
        match cue {
            PrefixStep::Expire(node, timer) => CueKind::Expire(node, TimerName::of(&timer)),
            PrefixStep::Deliver(from, to, fits) => CueKind::Deliver(between(from, to, fits)),
            PrefixStep::Lose(from, to, fits) => CueKind::Lose(between(from, to, fits)),
            PrefixStep::LoseAll => CueKind::Lose(Box::new(|_| true)),
            PrefixStep::Persist(node) => CueKind::Persist(node),
            PrefixStep::Crash(node, kept) => CueKind::Exact(
                u8::try_from(kept)
                    .ok()
                    .map(|kept| ModelStep::crash(node, kept, false)),
            ),
            PrefixStep::Break(a, b) => CueKind::Exact(Some(ModelStep::break_between(a, b))),
            PrefixStep::Tell(node, peer) => CueKind::Tell(node, peer),
            PrefixStep::Request(operation, node) => CueKind::Request(operation, node),
            PrefixStep::Administer(node, request) => {
                let mut list = self.administration.iter().zip(0..=u8::MAX);
                let found = list.find(|(each, _)| each.request == request);
                CueKind::Exact(found.map(|(each, place)| ModelStep::Administer {
                    node,
                    place,
                    limit: each.limit,
                }))
            }
            PrefixStep::Tick(node) => CueKind::Exact(Some(ModelStep::Tick { node })),
            PrefixStep::Settle(nodes) => CueKind::Settle(nodes, Box::new(|_| false)),
            PrefixStep::SettleBefore(nodes, stays) => {
                CueKind::Settle(nodes, erase_filter::<S::Machine>(stays))
            }
        }
    }
}

fn erase_filter<M: Machine>(fits: fn(&M::Message) -> bool) -> MessageFilter {
    Box::new(move |envelope| fits(&envelope.typed::<M>().message))
}
