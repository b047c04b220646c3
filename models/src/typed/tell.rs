//! Descriptions and prefixes of a system.

use tribunal_machine::machine::{Machine, NodeId};

use super::Typed;
use crate::action::Step;
use crate::cluster::AnyCluster;
use crate::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::panics::{caught, told};
use crate::subject::{AnyCue, AnyPrefix, CueKind, Fits, Tells};
use crate::system::{Cue, ModelSystem};

impl<S: ModelSystem> Tells for Typed<S> {
    fn describe(&self, id: NodeId, node: &AnyNode) -> String {
        told(|| self.node(id, node))
    }

    fn describe_message(&self, envelope: &AnyEnvelope) -> String {
        told(|| self.message(envelope))
    }

    fn describe_operation(&self, operation: usize) -> String {
        let planned = &self.plan[operation].operation;
        told(|| self.system.describe_operation(planned))
    }

    fn describe_timer(&self, node: &AnyNode, name: TimerName) -> String {
        let timers = node.typed::<S::Machine>().timers();
        let timer = timers.iter().find(|timer| TimerName::of(*timer) == name);
        told(|| timer.map(|timer| format!("{timer:?}")).unwrap_or_default())
    }

    fn panics_when_told(&self, state: &AnyCluster) -> Option<String> {
        let tell = || {
            for id in state.nodes() {
                self.node(id, state.node(id));
            }
            for envelope in state.network.messages() {
                self.message(envelope);
            }
        };
        caught(tell).err()
    }

    fn prefix(&self, name: &str) -> Option<AnyPrefix> {
        let prefix = S::prefixes()
            .into_iter()
            .find(|prefix| prefix.name == name)?;
        let cues = prefix.cues.into_iter().map(|cue| AnyCue {
            told: format!("{cue:?}"),
            does: self.cue(cue),
        });
        Some(AnyPrefix {
            name: prefix.name,
            nodes: prefix.nodes,
            needs: prefix.needs,
            cues: cues.collect(),
        })
    }
}

impl<S: ModelSystem> Typed<S> {
    fn node(&self, id: NodeId, node: &AnyNode) -> String {
        let node = node.typed();
        self.system.describe(id, node.machine(), node.durable())
    }

    fn message(&self, envelope: &AnyEnvelope) -> String {
        let envelope = envelope.typed::<S::Machine>();
        self.system.describe_message(&envelope.message)
    }

    fn cue(&self, cue: Cue<S::Machine>) -> CueKind {
        let between = |from, to, fits| -> Fits {
            let fits = any::<S::Machine>(fits);
            Box::new(move |envelope| (envelope.from, envelope.to) == (from, to) && fits(envelope))
        };
        match cue {
            Cue::Expire(node, timer) => CueKind::Expire(node, TimerName::of(&timer)),
            Cue::Deliver(from, to, fits) => CueKind::Deliver(between(from, to, fits)),
            Cue::Lose(from, to, fits) => CueKind::Lose(between(from, to, fits)),
            Cue::LoseAll => CueKind::Lose(Box::new(|_| true)),
            Cue::Persist(node) => CueKind::Persist(node),
            Cue::Crash(node, kept) => CueKind::Exact(
                u8::try_from(kept)
                    .ok()
                    .map(|kept| Step::crash(node, kept, false)),
            ),
            Cue::Break(a, b) => CueKind::Exact(Some(Step::break_between(a, b))),
            Cue::Tell(node, peer) => CueKind::Tell(node, peer),
            Cue::Request(operation, node) => CueKind::Request(operation, node),
            Cue::Administer(node, request) => {
                let mut list = self.administration.iter().zip(0..=u8::MAX);
                let found = list.find(|(each, _)| each.request == request);
                CueKind::Exact(found.map(|(each, place)| Step::Administer {
                    node,
                    place,
                    limit: each.limit,
                }))
            }
            Cue::Tick(node) => CueKind::Exact(Some(Step::Tick { node })),
            Cue::Settle(nodes) => CueKind::Settle(nodes, Box::new(|_| false)),
            Cue::SettleBefore(nodes, stays) => CueKind::Settle(nodes, any::<S::Machine>(stays)),
        }
    }
}

fn any<M: Machine>(fits: fn(&M::Message) -> bool) -> Fits {
    Box::new(move |envelope| fits(&envelope.typed::<M>().message))
}
