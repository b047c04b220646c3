//! Labels: the facts about nodes, messages, histories and responses that the model can read without
//! knowing their types.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;

use tribunal_machine::{Clock, Machine, NodeId, Outcome};

use crate::definition::bounds::Limit;
use crate::definition::object::HistoryOf;
use crate::definition::system::{ModelSystem, Response};
use crate::erased::opaque::{AnyValue, Labelled};
use crate::state::clients::OpProgress;
use crate::state::network::Envelope;
use crate::state::node::Node;
use crate::state::shared::content_hash;

/// A type-erased node with its label.
pub type AnyNode = Labelled<NodeLabel>;

#[derive(Clone, Debug)]
pub struct NodeLabel {
    pub(crate) timers: Box<[SetTimer]>,
    pub(crate) clock: Clock,
    /// The number of pending persists.
    pub(crate) outstanding: u8,
    /// The number of outputs that wait for those persists.
    pub(crate) held: usize,
    pub(crate) choice: ChoiceLabel,
    /// True if the node has ever crashed. Only recorded with reliable links, whose guarantees end
    /// with a node's crash.
    pub(crate) has_crashed: bool,
}

/// The *free choice* that a node waits for: a decision in the middle of a step, such as a vote,
/// whose every case the search tries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChoiceLabel {
    /// The number of cases; 0 if the node is decided.
    pub(crate) cases: u8,
    /// The number of choices that the same call has made before.
    earlier: u8,
}

impl ChoiceLabel {
    fn of<M: Machine>(node: &Node<M>) -> Self {
        let label = node.open_choice().map(|choice| ChoiceLabel {
            cases: choice.cases.len() as u8,
            earlier: choice.earlier.len() as u8,
        });
        label.unwrap_or_default()
    }
}

/// A running timer, with the budget that its expiry spends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SetTimer {
    pub(crate) name: TimerName,
    pub(crate) limit: Limit,
}

/// A hash of the state machine's own name for a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimerName(u64);

impl TimerName {
    pub(crate) fn of<T: Hash>(timer: &T) -> Self {
        TimerName(content_hash(0, timer))
    }
}

impl NodeLabel {
    /// Updates the label after a step. Returns whether anything changed.
    pub(crate) fn update<S: ModelSystem>(&mut self, system: &S, node: &Node<S::Machine>) -> bool {
        let names = node.timers().iter().map(TimerName::of);
        let has_other_timers = !names.eq(self.timers.iter().map(|timer| timer.name));
        if has_other_timers {
            self.timers = set_timers(system, node);
        }

        let before = (self.clock, self.outstanding, self.held);
        let now = (node.clock(), steppable(node.outstanding()), node.held());
        (self.clock, self.outstanding, self.held) = now;

        let rare_before = (self.choice, self.has_crashed);
        (self.choice, self.has_crashed) = (ChoiceLabel::of(node), node.has_crashed());
        has_other_timers || now != before || (self.choice, self.has_crashed) != rare_before
    }
}

fn set_timers<S: ModelSystem>(system: &S, node: &Node<S::Machine>) -> Box<[SetTimer]> {
    let timers = node.timers().iter().map(|timer| SetTimer {
        name: TimerName::of(timer),
        limit: system.timer_limit(*timer),
    });
    let timers: Box<[SetTimer]> = timers.collect();

    // Timers are identified by their hashes. A collision is the state machine's mistake, so it is
    // reported like one of its own panics.
    for (place, timer) in timers.iter().enumerate() {
        assert!(
            timers[..place].iter().all(|other| other.name != timer.name),
            "two of the timers {:?} have the same hash; derive `Hash` for their type",
            node.timers()
        );
    }
    timers
}

/// Caps the pending persists at 255, the most that one step completes. A simulation with hundreds
/// of operations can have more, which then wait for their turn.
fn steppable(outstanding: usize) -> u8 {
    u8::try_from(outstanding).unwrap_or(u8::MAX)
}

impl AnyNode {
    pub(crate) fn of<S: ModelSystem>(system: &S, node: Node<S::Machine>) -> Self {
        let label = NodeLabel {
            timers: set_timers(system, &node),
            clock: node.clock(),
            outstanding: steppable(node.outstanding()),
            held: node.held(),
            choice: ChoiceLabel::of(&node),
            has_crashed: node.has_crashed(),
        };
        Labelled::new(label, node)
    }

    pub(crate) fn typed<M: Machine>(&self) -> &Node<M> {
        self.value().get()
    }

    pub(crate) fn timer_index(&self, name: TimerName) -> Option<usize> {
        self.timers.iter().position(|timer| timer.name == name)
    }
}

/// A type-erased message with its label.
pub type AnyEnvelope = Labelled<EnvelopeLabel>;

#[derive(Clone, Debug)]
pub struct EnvelopeLabel {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// The sender's clock, or zero if no timing assumption needs it.
    pub(crate) sent: Clock,
    /// The kind of the message: a hash of its kind's name, or else its variant's number.
    pub(crate) kind: u64,
    /// The result of [`Machine::is_repeated_request`].
    pub(crate) is_repeated_request: bool,
    compare: fn(&AnyValue, &AnyValue) -> Ordering,
}

impl AnyEnvelope {
    pub(crate) fn of<M: Machine>(envelope: Envelope<M>) -> Self {
        let kind = M::kind(&envelope.message).map(|name| content_hash(0, &name));
        let kind = kind.unwrap_or_else(|| {
            let mut variant = VariantHasher(0);
            discriminant(&envelope.message).hash(&mut variant);
            variant.finish()
        });
        let label = EnvelopeLabel {
            from: envelope.from,
            to: envelope.to,
            sent: envelope.sent,
            kind,
            is_repeated_request: M::is_repeated_request(&envelope.message),
            compare: compare_messages::<M>,
        };
        Labelled::new(label, envelope)
    }

    pub(crate) fn typed<M: Machine>(&self) -> &Envelope<M> {
        self.value().get()
    }

    /// Orders messages by receiver, sender, time of sending, and content.
    pub(crate) fn order(&self, other: &Self) -> Ordering {
        let way = |envelope: &Self| (envelope.to, envelope.from, envelope.sent);
        let by_way = way(self).cmp(&way(other));
        by_way.then_with(|| (self.compare)(self.value(), other.value()))
    }
}

fn compare_messages<M: Machine>(one: &AnyValue, other: &AnyValue) -> Ordering {
    let [one, other] = [one, other].map(|value| &value.get::<Envelope<M>>().message);
    one.cmp(other)
}

/// Extracts a variant's number, which is all that a discriminant hashes.
struct VariantHasher(u64);

impl Hasher for VariantHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0 << 8 | u64::from(*byte);
        }
    }

    fn write_u8(&mut self, number: u8) {
        self.0 = number.into();
    }

    fn write_isize(&mut self, number: isize) {
        self.0 = number as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// A type-erased history with its label.
pub type AnyHistory = Labelled<HistoryLabel>;

#[derive(Clone, Debug)]
pub struct HistoryLabel {
    pub(crate) operations: Box<[OpProgress<()>]>,
}

impl AnyHistory {
    pub(crate) fn of<S: ModelSystem>(history: HistoryOf<S>) -> Self {
        let operations = history.operations().iter().map(OpProgress::without_result);
        let operations = operations.collect();
        Labelled::new(HistoryLabel { operations }, history)
    }

    pub(crate) fn typed<S: ModelSystem>(&self) -> &HistoryOf<S> {
        self.value().get()
    }

    /// Changes the history, and updates its label to match.
    pub(crate) fn change<S: ModelSystem, T>(
        &mut self,
        change: impl FnOnce(&mut HistoryOf<S>) -> T,
    ) -> T {
        let (label, value) = self.parts_mut();
        let history = value.make_mut::<HistoryOf<S>>();
        let result = change(history);

        for (known, progress) in label.operations.iter_mut().zip(history.operations()) {
            *known = progress.without_result();
        }
        result
    }
}

pub(crate) type AnyAnswer = Labelled<AnswerLabel>;

#[derive(Clone, Debug)]
pub(crate) struct AnswerLabel {
    pub(crate) operation: usize,
    pub(crate) refuses: bool,
    pub(crate) is_ok: bool,
}

impl AnyAnswer {
    pub(crate) fn of<S: ModelSystem>(operation: usize, outcome: Outcome<Response<S>>) -> Self {
        let refuses = matches!(outcome, Outcome::Never(_) | Outcome::Redirect(_));
        let is_ok = matches!(outcome, Outcome::Ok(_));
        let label = AnswerLabel {
            operation,
            refuses,
            is_ok,
        };
        Labelled::new(label, outcome)
    }

    pub(crate) fn typed<S: ModelSystem>(&self) -> &Outcome<Response<S>> {
        self.value().get()
    }
}
