//! Turns the numbers of a `Refutation` back into operations and values, which make up a `Witness`.
//!
//! Each kind of number has its own variable name:
//!
//! | name | number | resolved by |
//! |---|---|---|
//! | `call` | an index among the calls of the refuted prefix | `show_call` |
//! | `operation` | an index among the operations of the whole history | `show_operation` |
//! | `state` | a state of the object | `value` |
//! | `until`, `invoked`, `completed` | a position among all events | `event_index` |

use std::time::Duration;

use rustc_hash::FxHashSet;
use tribunal_histories::escape::brief;
use tribunal_histories::faults::faults;
use tribunal_histories::{Outcome, Value};

use super::refutation::Refutation;
use crate::ClientNames;
use crate::linearizability::calls::encode::KeyOp;
use crate::linearizability::calls::object::{DeadEnd, NEVER, StateId};
use crate::linearizability::counterexample::certificate::Recheck;
use crate::linearizability::counterexample::evidence::KeyEvidence;
use crate::linearizability::counterexample::witness::{
    Fault, Order, Prefix, Step, Window, Witness, WitnessAnswer, WitnessOp, WitnessStatus,
};
use crate::linearizability::engines::subhistory::StartState;

/// The number of steps shown at the end of a partial order.
const STEPS_SHOWN: usize = 12;
/// The maximum number of pending operations shown as possible next steps.
const NEXT_SHOWN: usize = 8;
/// The maximum numbers of needed and of optional calls in evidence that is shown.
const NEEDED_SHOWN: usize = 64;
const OPTIONAL_SHOWN: usize = 512;

impl Refutation<'_> {
    pub(super) fn witness(&self) -> Witness {
        let orders = self.furthest.orders.iter();
        let orders: Vec<Order> = orders.map(|order| self.order(order)).collect();
        let longest = orders.first();

        let refuted = self.refuted_call();
        let element_never_added = self.element_never_added();
        let never_written = element_never_added.is_some() || self.never_written();
        let failed_writer = if never_written {
            self.failed_writer(element_never_added.as_ref())
        } else {
            None
        };

        let needed = self.show_evidence(&self.evidence.needed);
        // The evidence for a container may be restricted to some of its elements.
        let elements = if needed.is_empty() {
            Vec::new()
        } else {
            self.evidence.elements.clone()
        };
        let rechecked = self.recheck_result();

        let states = self.furthest.states.iter();
        let mut witness = Witness {
            // Only a user's model has a sentence of its own. For all others, this is empty so far.
            explanation: refuted
                .and_then(|call| self.sentence_of_model(call))
                .unwrap_or_default(),
            key: self.key.key.clone(),
            part: self.key.part.clone(),
            spec: self.key.spec,
            prefix: self.prefix(),
            window: self.span_of_evidence(),
            optional: self.show_evidence(&self.evidence.optional),
            elements,
            needed,
            rechecked: rechecked.ok(),
            not_rechecked: rechecked.err().map(str::to_owned),
            refuted: refuted.map(|call| self.show_call(call)),
            never_written,
            failed_writer,
            states: states.map(|&state| self.value(state)).collect(),
            open: self.open_operations(),
            faults: self.faults(),
            skipped: longest.map_or(0, |order| order.skipped),
            before: longest.map_or(self.value(self.object.initial), |it| it.before.clone()),
            steps: longest.map_or(Vec::new(), |order| order.steps.clone()),
            orders,
        };

        // This keeps a model's sentence. Otherwise it builds the default one from the other fields.
        witness.explanation = witness.explanation_with_names(ClientNames::NONE);
        witness
    }

    /// Returns the call that no order explains, if something shows that this call is at fault.
    fn refuted_call(&self) -> Option<u32> {
        let call = self.furthest.refuted?;
        // Every partial order that was found leads up to this call.
        let is_reached = !self.furthest.orders.is_empty();
        // Otherwise the call may merely be the last of a prefix that is longer than necessary.
        let is_at_fault = self.is_shortest || is_reached || self.evidence.needed.contains(&call);
        is_at_fault.then_some(call)
    }

    /// Returns whether the evidence passed its independent check, or the reason why it was not
    /// checked.
    fn recheck_result(&self) -> Result<bool, &'static str> {
        match self.evidence.rechecked {
            Recheck::Holds => Ok(true),
            Recheck::Fails => Ok(false),
            Recheck::TooLarge => Err("there are too many orders to check"),
            // A counter returned a count that is lower or higher than its adds allow.
            Recheck::OutOfBounds => {
                Err("there are too many orders to check, but the value is out of range")
            }
            Recheck::LimitMet => Err("a limit was reached first"),
        }
    }

    /// Shows the needed or the optional calls. The needed calls mean nothing without the optional
    /// ones, so both lists are empty if either is too long.
    fn show_evidence(&self, calls: &[u32]) -> Vec<WitnessOp> {
        let KeyEvidence {
            needed, optional, ..
        } = &self.evidence;
        if needed.len() > NEEDED_SHOWN || optional.len() > OPTIONAL_SHOWN {
            return Vec::new();
        }

        let elements: FxHashSet<&Value> = self.evidence.elements.iter().collect();
        let shown = calls.iter().map(|&call| self.show_call(call));
        shown.map(|shown| shown.keep_elements(&elements)).collect()
    }

    /// Returns the operations that are open at the end of the prefix.
    fn open_operations(&self) -> Vec<WitnessOp> {
        let open = self.op_ids.iter().filter(|&&operation| {
            let pair = self.prepared.pairs[operation as usize];
            // Use the recorded invocation, because the call of a stale read has an earlier one.
            pair.invoked <= self.until && pair.completed.is_none_or(|at| at > self.until)
        });
        open.map(|&operation| self.show_operation(operation))
            .collect()
    }

    fn prefix(&self) -> Prefix {
        Prefix {
            last: self.event_index(self.until),
            completed: self.completed_ops().count(),
            shortest: self.is_shortest,
        }
    }

    /// Returns the explanation that a *user's model* gives of why the longest partial orders cannot
    /// continue with `call`. Such a model is a specification that is supplied at run time.
    fn sentence_of_model(&self, call: u32) -> Option<String> {
        let mut operations = self.key.operations.iter();
        let refuted = operations.find(|it| it.operation == self.op_ids[call as usize])?;
        let longest = self.furthest.orders.first().into_iter().flatten();
        let order: Vec<u32> = longest.map(|call| self.class(*call)).collect();
        self.object.steps.explain(&DeadEnd {
            class: self.class(call),
            is_stale: refuted.is_stale,
            key: self.key.key.as_ref(),
            waited: self.time_waited(refuted),
            states: &self.furthest.states,
            order: &order,
        })
    }

    /// A user's model may declare that a read only has to be correct eventually. For such a read,
    /// returns the time since the first read of the same name on the key.
    fn time_waited(&self, read: &KeyOp) -> Option<Duration> {
        // The history of a built-in specification may be packed, and then lacks the `events` below.
        self.key.spec.model()?;
        let invocation_of = |op: &KeyOp| {
            let pair = self.prepared.pairs[op.operation as usize];
            &self.prepared.history.events[pair.invoked as usize]
        };

        let this_read = invocation_of(read);
        if !self.key.spec.is_eventual(&this_read.f) {
            return None;
        }
        let mut invocations = self.key.operations.iter().map(invocation_of);
        let first_read = invocations.find(|it| it.f == this_read.f)?;
        let nanos = this_read.time.saturating_sub(first_read.time);
        Some(Duration::from_nanos(nanos))
    }

    /// Returns the range of events that the evidence covers. Evidence that holds from any state
    /// begins at its first needed call. Evidence that relies on the initial state begins with the
    /// key.
    fn span_of_evidence(&self) -> Window {
        let invoked = |&call: &u32| self.calls[call as usize].invoked;
        let of_evidence = self.evidence.needed.iter().map(invoked).min();
        let of_key = self.key.operations.first().map(|it| it.invoked);
        let first = match self.evidence.start {
            StartState::Anywhere => of_evidence,
            StartState::Initial => of_key,
        };
        Window {
            first: self.event_index(first.unwrap_or(0)),
            last: self.event_index(self.until),
            smallest: self.evidence.smallest,
            from_any_state: self.evidence.start == StartState::Anywhere,
        }
    }

    /// Describes the end of a partial order, and the operations that do not fit.
    fn order(&self, order: &[u32]) -> Order {
        // The order is stuck at the completion of the refuted call, or else at the end of the
        // prefix.
        let stuck_at = self.furthest.refuted.map(|call| self.completed(call));
        let stuck_at = stuck_at.unwrap_or(self.until);

        // A call outside the order is missing if it had completed, and otherwise still pending.
        let mut placed = vec![false; self.calls.len()];
        for &call in order {
            placed[call as usize] = true;
        }
        let left = (0..self.calls.len() as u32).filter(|&call| !placed[call as usize]);
        let (missing, pending): (Vec<u32>, Vec<u32>) =
            left.partition(|&call| self.completed(call) <= stuck_at);

        // Only the last steps are shown, each with the state after it.
        let skipped = order.len().saturating_sub(STEPS_SHOWN);
        let before = self.object.state_after(&self.calls, &order[..skipped]);
        let before = before.unwrap_or(self.object.initial);
        let mut state = before;
        let mut steps = Vec::new();
        for &call in &order[skipped..] {
            let next = self.object.step_as_specified(self.class(call), state);
            state = next.unwrap_or(state);
            steps.push(Step {
                operation: self.show_call(call),
                state: self.value(state),
            });
        }

        // List the pending calls that could have changed the final state.
        let changes = |call: &&u32| {
            let invoked = self.calls[**call as usize].invoked;
            let next = self.object.step_as_specified(self.class(**call), state);
            invoked <= stuck_at && next.is_some_and(|next| next != state)
        };
        let next = pending.iter().rev().filter(changes).take(NEXT_SHOWN);

        Order {
            skipped,
            before: self.value(before),
            steps,
            state: self.value(state),
            needs: self.needed_state().map(|state| self.value(state)),
            missing: missing.iter().map(|&call| self.show_call(call)).collect(),
            next: next.map(|&call| self.show_call(call)).collect(),
        }
    }

    /// Returns the operations that complete in the prefix.
    pub(super) fn completed_ops(&self) -> impl Iterator<Item = &KeyOp> {
        let operations = self.key.operations.iter();
        operations.filter(|it| it.completed != NEVER && it.completed <= self.until)
    }

    /// Returns the number that a call shares with all calls of the same arguments and response.
    fn class(&self, call: u32) -> u32 {
        self.calls[call as usize].class
    }

    fn completed(&self, call: u32) -> u32 {
        self.calls[call as usize].completed
    }

    /// Returns the index that an event was recorded with, which is the number that a report shows.
    fn event_index(&self, position: u32) -> u64 {
        self.prepared.index_at(position)
    }

    fn show_call(&self, call: u32) -> WitnessOp {
        self.show_operation(self.op_ids[call as usize])
    }

    pub(super) fn value(&self, state: StateId) -> Value {
        self.object.steps.show(state)
    }

    pub(super) fn show_operation(&self, operation: u32) -> WitnessOp {
        let pair = self.prepared.pairs[operation as usize];
        let it = self.prepared.operation(pair);
        // An operation that completes after the prefix is shown as open, without its response.
        let in_prefix = pair.completed.is_some_and(|at| at <= self.until);
        let completed = it.completed.filter(|_| in_prefix);

        let ending = match (&it.outcome, completed) {
            (_, None) => WitnessStatus::Open,
            (Outcome::Ok(_), _) => WitnessStatus::Ok,
            (Outcome::Fail, _) => WitnessStatus::Fail,
            (Outcome::Info, _) => WitnessStatus::Info,
        };
        let seen = match &it.outcome {
            Outcome::Ok(value)
                if ending == WitnessStatus::Ok
                    && self.key.spec.returns_data(&it.f, &it.argument, value) =>
            {
                Some(WitnessAnswer(value.clone()))
            }
            _ => None,
        };
        WitnessOp {
            process: it.process,
            f: it.f.clone(),
            value: it.argument.clone(),
            ending,
            seen,
            invoked: it.invoked,
            completed,
            node: it.node.clone(),
        }
    }

    fn faults(&self) -> Vec<Fault> {
        let faults = faults(self.prepared.history, self.event_index(self.until));
        let shown = faults.iter().map(|fault| {
            let words = fault.words.iter().map(|word| match word {
                Value::Text(text) => text.clone(),
                other => brief(other),
            });
            let label: Vec<String> = [fault.first.f.clone()].into_iter().chain(words).collect();
            Fault {
                label: label.join(" "),
                first: fault.first.index,
                last: fault.last.map(|event| event.index),
                is_moment: fault.is_moment,
            }
        });
        shown.collect()
    }

    /// Returns the only state in which the refuted operation is possible, if there is just one.
    pub(super) fn needed_state(&self) -> Option<StateId> {
        let call = self.furthest.refuted?;
        self.object.effect(self.class(call)).needs()
    }
}
