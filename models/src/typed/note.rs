//! Shows events to a system's ghost and its clients' history.

use std::sync::atomic::Ordering;

use tribunal_checker::specification::{Effect, Specification};
use tribunal_checker::{TimedCall, is_linearizable_small};
use tribunal_machine::machine::NodeId;

use super::Typed;
use crate::action::Outcome;
use crate::clients::{History, Progress, Stage};
use crate::judge::Reading;
use crate::labels::{AnyHistory, AnyNode};
use crate::node::Node;
use crate::object::{HistoryOf, Object, ReturnOf};
use crate::opaque::Opaque;
use crate::subject::{FirstBroken, Ghostly, Heard, Left, Notes, Only};
use crate::system::{Broken, Check, Draft, ModelSystem, Response, Seen};

impl<S: ModelSystem> Notes for Typed<S> {
    fn is_first(&self, ghost: &Opaque) -> bool {
        *ghost.get::<S::Ghost>() == S::Ghost::default()
    }

    fn first_history(&self) -> AnyHistory {
        AnyHistory::of::<S>(History::new(self.plan.len(), S::Object::specification()))
    }

    fn observe_start(&self, nodes: &[AnyNode], left: &[Left]) -> (Opaque, FirstBroken) {
        let first = Opaque::new(S::Ghost::default());
        let mut watched = Watched::new(&self.system, &first, None);
        let nodes = || (1..).map(NodeId).zip(nodes.iter().map(|node| node.typed()));
        for (id, node) in nodes() {
            let durable = node.durable();
            watched.see(0, Seen::Persisted { node: id, durable });
        }
        watched.see_departed(left);
        for (id, node) in nodes() {
            watched.see_shown(id, None, node);
        }
        let (ghost, broken) = watched.end();
        (ghost.unwrap_or(first), broken)
    }

    fn observe(
        &self,
        ghost: &Opaque,
        before: Option<&AnyNode>,
        outcome: &Outcome<'_>,
        only: Only,
    ) -> Ghostly {
        let mut watched = Watched::new(&self.system, ghost, only);
        let (id, after) = (outcome.id, outcome.node.typed::<S::Machine>());
        let passed = outcome.left.iter().filter_map(|left| match left {
            Left::Passed(durable) => Some(durable.get()),
            _ => None,
        });
        for durable in passed.chain(outcome.wrote.then(|| after.durable())) {
            watched.see(0, Seen::Persisted { node: id, durable });
        }
        let before = before.map(|before| before.typed());
        if before.is_none() {
            let durable = after.durable();
            watched.see(0, Seen::Crashed { node: id, durable });
        }
        watched.see_shown(id, before, after);
        watched.see_departed(outcome.left);
        watched.end()
    }

    fn hear(
        &self,
        history: &AnyHistory,
        heard: &Heard<'_>,
        only: Only,
    ) -> (AnyHistory, FirstBroken) {
        let mut history = history.typed::<S>().clone();
        let mut first = None;
        if heard.forgot {
            history.forget(heard.node);
        }
        if let Some(operation) = heard.request {
            history.request(operation, heard.node, self.call(operation, only));
        }
        for (place, left) in heard.left.iter().enumerate() {
            let Left::Answer(answer) = left else {
                continue;
            };
            let operation = answer.operation;
            if heard.unheard {
                history.lose_answer(operation, heard.node);
                continue;
            }
            let planned = &self.plan[operation].operation;
            let outcome = self.system.outcome(planned, answer.typed::<S>().clone());
            let returned = |response: &Response<S>| {
                let returned = S::Object::returned(response);
                self.note_told(operation, &returned);
                returned
            };
            let is_new = history.answer(operation, heard.node, outcome, returned);
            // An open outcome tests this too: it must not be reported as a failure.
            let stage = &history.operations()[operation].stage;
            if matches!(stage, Stage::Failed | Stage::Open { doubtful: true, .. }) {
                self.refused.store(true, Ordering::Relaxed);
            }
            if is_new {
                let broken = self.judge_history(&history, only);
                take_first(&mut first, place + 1, broken, only);
            }
        }
        (AnyHistory::of::<S>(history), first)
    }

    fn told(&self) -> [bool; 2] {
        [&self.told, &self.refused].map(|noted| noted.load(Ordering::Relaxed))
    }

    fn was_told(&self, [told, refused]: [bool; 2]) {
        self.told.fetch_or(told, Ordering::Relaxed);
        self.refused.fetch_or(refused, Ordering::Relaxed);
    }

    fn fits(&self, history: &AnyHistory, reading: Reading, only: Only) -> bool {
        self.fits_typed(history.typed::<S>(), reading, only)
    }
}

impl<S: ModelSystem> Typed<S> {
    /// Notes whether a result could be wrong: one that fits every state of the object could not.
    fn note_told(&self, operation: usize, returned: &ReturnOf<S>) {
        let Some(call) = S::Object::call(&self.system, &self.plan[operation].operation) else {
            return;
        };
        let effect = S::Object::specification().effect(&call, Some(returned));
        if !matches!(effect, Effect::Replace(_) | Effect::Total) {
            self.told.store(true, Ordering::Relaxed);
        }
    }

    fn judge_history(&self, history: &HistoryOf<S>, only: Only) -> Option<Broken> {
        debug_assert_eq!(
            history.is_linearizable(),
            self.fits_typed(history, Reading::Strict, only),
            "{history:?}"
        );
        if history.is_linearizable() {
            return None;
        }
        let named = |check: fn(&Check<S>) -> bool| {
            let mut judged = self.judged(only);
            judged
                .find(|property| check(&property.check))
                .map(|property| property.name)
        };
        let judged = |name: &&'static str| may_break(name, only);
        let fail_means_never = named(|check| matches!(check, Check::FailMeansNever));
        if let Some(property) = fail_means_never.filter(judged)
            && self.fits_typed(history, Reading::FailedAreOpen, only)
        {
            let why = "an operation that was reported as failed took effect";
            return Some(Broken::new(property, why));
        }
        let serializable = named(|check| matches!(check, Check::Serializable));
        if let Some(property) = serializable.filter(judged)
            && !self.fits_typed(history, Reading::Timeless, only)
        {
            let why = "no serial order of the operations explains their results";
            return Some(Broken::new(property, why));
        }
        let why = "no order of the operations explains their results";
        let linearizable = named(|check| matches!(check, Check::Linearizable));
        linearizable.map(|property| Broken::new(property, why))
    }

    fn fits_typed(&self, history: &HistoryOf<S>, reading: Reading, only: Only) -> bool {
        let operations = history.operations();
        let invoked = |before: u32| match reading {
            Reading::Timeless => 0,
            _ => 2 * before.count_ones(),
        };
        let mut timed = Vec::with_capacity(operations.len());
        for (index, progress) in operations.iter().enumerate() {
            let result = match &progress.stage {
                Stage::Planned => continue,
                Stage::Failed if reading != Reading::FailedAreOpen => continue,
                Stage::Failed | Stage::Open { .. } => None,
                Stage::Ok(result) => Some(S::Object::returned(result)),
            };
            let Some(call) = self.call(index, only) else {
                continue;
            };
            // Completions have an order, so the operations completed before one invocation are a
            // subset of those before a later one. This operation completed just before the first
            // invocation that knows of it.
            let knows = |other: &&Progress<_>| other.before & (1 << index) != 0;
            let first = operations
                .iter()
                .filter(knows)
                .map(|other| invoked(other.before))
                .min();
            let known = first.filter(|_| reading != Reading::Timeless);
            let completed = known.map_or(u32::MAX, |first| first - 1);
            timed.push(TimedCall {
                call,
                invoked: invoked(progress.before),
                completed: result.map(|returned| (completed, returned)),
            });
        }
        is_linearizable_small(&S::Object::specification(), &timed)
    }
}

struct Watched<'a, S: ModelSystem> {
    system: &'a S,
    ghost: &'a S::Ghost,
    draft: Draft<'a, S::Ghost>,
    first: FirstBroken,
    only: Only,
}

impl<'a, S: ModelSystem> Watched<'a, S> {
    fn new(system: &'a S, ghost: &'a Opaque, only: Only) -> Self {
        let ghost = ghost.get();
        Watched {
            system,
            ghost,
            draft: Draft::new(ghost),
            first: None,
            only,
        }
    }

    fn see(&mut self, place: usize, seen: Seen<'_, S::Machine>) {
        let mut broken = Vec::new();
        self.system.observe(&mut self.draft, seen, &mut broken);
        for broken in broken {
            take_first(&mut self.first, place, Some(broken), self.only);
        }
    }

    /// Shows a node unless some of its outputs are still waiting.
    fn see_shown(
        &mut self,
        id: NodeId,
        before: Option<&Node<S::Machine>>,
        node: &Node<S::Machine>,
    ) {
        if let Some(after) = node.shown() {
            let seen = Seen::Shown {
                node: id,
                before: before.and_then(|before| before.shown()),
                after,
                clock: node.clock(),
            };
            self.see(0, seen);
        }
    }

    fn see_departed(&mut self, left: &[Left]) {
        for (place, left) in (1..).zip(left) {
            match left {
                Left::Passed(_) => {}
                Left::Send(envelope) => {
                    let message = &envelope.typed::<S::Machine>().message;
                    let (from, to) = (envelope.from, envelope.to);
                    self.see(place, Seen::Sent { from, to, message });
                }
                Left::Answer(answer) => {
                    let (operation, outcome) = (answer.operation, answer.typed::<S>());
                    self.see(place, Seen::Answered { operation, outcome });
                }
            }
        }
    }

    fn end(self) -> Ghostly {
        let written = self.draft.written();
        let other = written.filter(|written| written != self.ghost);
        (other.map(Opaque::new), self.first)
    }
}

fn may_break(property: &'static str, only: Only) -> bool {
    only.is_none_or(|only| only == property)
}

fn take_first(first: &mut FirstBroken, place: usize, broken: Option<Broken>, only: Only) {
    let judged = broken.filter(|broken| may_break(broken.property, only));
    if let (Some(broken), None) = (judged, &first) {
        *first = Some((place, broken));
    }
}
