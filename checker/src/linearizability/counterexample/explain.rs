//! Builds the counterexample (`Witness`) of each key that the checker has refuted, which means that
//! its calls have no linearizable *order*. There are four steps:
//!
//! 1. `first_refuted` finds the shortest *prefix* of the history that has no order.
//! 2. `find_furthest` finds the longest partial orders of that prefix.
//! 3. `find_evidence` finds the few calls that prove the violation. The *needed* calls of this
//!    *evidence* have no order, whichever of its *optional* calls take effect.
//! 4. `Refutation::witness` turns all those numbers back into operations and values.
//!
//! The checker leaves two hints. It *blames* a call, usually the one at which its search was stuck.
//! And it may have a *window*: a short span of the history whose calls have no order from any
//! state. The searches here are limited in *moves*: decisions such as to put a call next.
//!
//! An *operation* is numbered within the whole history. A *call* is an operation as the checker
//! sees it, and is numbered within the prefix of one key. An operation that had no effect and
//! reveals nothing has no call. Calls with the same arguments and response share another number,
//! their *class*.
//!
//! The times of a call, `invoked` and `completed`, are *positions* among all events of the history,
//! and so is the end of a prefix, `until`. A report shows the *index* that each event was recorded
//! with instead.
//!
//! A *user's model* (`spec.model()`) is a specification that a user supplies at run time, such as a
//! program in another language.

use std::sync::Arc;
use std::time::Duration;

use rustc_hash::FxHashSet;
use tribunal_histories::escape::brief;
use tribunal_histories::faults::faults;
use tribunal_histories::{Kind, Outcome, Value};

use super::certificate::Recheck;
use super::evidence::{KeyEvidence, find_evidence, find_evidence_in_window};
use super::first_refuted::{RefutedPrefix, first_refuted, moves_for, refutes};
use super::furthest::{FurthestOrders, find_furthest, orders_up_to};
use super::witness::{
    Fault, Order, Prefix, Step, Window, Witness, WitnessAnswer, WitnessOp, WitnessStatus,
};
use crate::ClientNames;
use crate::linearizability::Prepared;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::encode::{KeyHistory, KeyOp};
use crate::linearizability::calls::object::{Call, DeadEnd, NEVER, Object, StateId};
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::subhistory::StartState;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::engines::windows::TimeWindow;
use crate::linearizability::limiter::Limiter;
use crate::linearizability::scheduler::KeyJob;
use crate::sort::sort_by_u64;
use crate::spec::Spec;

/// The number of steps shown at the end of a partial order.
const STEPS_SHOWN: usize = 12;
/// The maximum number of pending operations shown as possible next steps.
const NEXT_SHOWN: usize = 8;
/// The maximum numbers of needed and of optional calls in evidence that is shown.
const NEEDED_SHOWN: usize = 64;
const OPTIONAL_SHOWN: usize = 512;

/// The maximum number of keys that get a counterexample.
const KEYS_SHOWN: usize = 10;

/// The maximum number of keys shown for a user's model. The evidence for each takes up to a second.
const MODEL_KEYS_SHOWN: usize = 3;

/// The number of calls of a user's model among which the smallest evidence is always found.
const FEW_CALLS: u32 = 16;

/// Builds the counterexamples of the refuted keys, or of some of them if there are many. The
/// shortest prefix comes first.
pub(crate) fn witnesses<'a>(
    prepared: &Prepared<'_>,
    mut refuted_keys: Vec<&KeyJob<'a>>,
    budget: &Budget<'_>,
) -> Vec<Witness> {
    if refuted_keys
        .iter()
        .any(|job| job.key.spec.model().is_some())
    {
        return witnesses_of_model(prepared, refuted_keys, budget);
    }

    // Finding a key's first refuted prefix is expensive, so start with the keys whose blamed call
    // completes earliest.
    sort_by_u64(&mut refuted_keys, |job| {
        job.key.completion_of(job.blamed_call()).into()
    });
    let later_keys = refuted_keys.split_off(refuted_keys.len().min(KEYS_SHOWN));
    let with_prefix = |job: &KeyJob<'a>| (job.key, first_refuted(job.key, job, budget));
    let mut shown: Vec<_> = refuted_keys.into_iter().map(with_prefix).collect();

    for job @ KeyJob { key, .. } in later_keys {
        // A search may blame a late call although the key is refuted earlier. So test whether this
        // key is refuted within the shortest prefix so far.
        let until = shown
            .iter()
            .map(|(_, prefix)| prefix.until)
            .min()
            .unwrap_or(0);
        let moves = moves_for(key.spec, key.operations.len()).to_show;
        if refutes(key, until, moves, budget) == Some(true) {
            shown.push(with_prefix(job));
        }
    }

    // The sort is stable, so equal prefixes keep their order.
    shown.sort_by_key(|(_, prefix)| prefix.until);
    shown.truncate(KEYS_SHOWN);

    let witness = |(key, prefix)| Refutation::new(prepared, key, prefix, budget).witness();
    shown.into_iter().map(witness).collect()
}

/// Builds the counterexamples for a user's model.
///
/// A built-in specification declares which states each call needs and writes, so the evidence can
/// leave out unrelated calls. A user's model does not, so a proof must cover every subset of the
/// other calls on the key. That is only possible if they are few, so keys that fail early come
/// first.
fn witnesses_of_model(
    prepared: &Prepared<'_>,
    mut refuted_keys: Vec<&KeyJob<'_>>,
    budget: &Budget<'_>,
) -> Vec<Witness> {
    refuted_keys.sort_by_cached_key(|job| {
        let event = job.key.completion_of(job.blamed_call());
        // The number of the blamed call tells how many calls precede it. All keys that fail within
        // `FEW_CALLS` are equally easy, so the event decides among them.
        let difficulty = job.blamed_call().max(Some(FEW_CALLS));
        (difficulty, event)
    });
    refuted_keys.truncate(MODEL_KEYS_SHOWN);

    let witness = |job: &KeyJob<'_>| {
        let prefix = first_refuted(job.key, job, budget);
        Refutation::new(prepared, job.key, prefix, budget).witness()
    };
    refuted_keys.into_iter().map(witness).collect()
}

/// Builds the counterexample of a key in a history with *ties*: events to which a coarse clock gave
/// the same time. Their order in the history is only a guess. A prefix would depend on that guess,
/// so the counterexample shows only the longest partial orders.
pub(crate) fn witness_of_tied(
    prepared: &Prepared<'_>,
    key: &KeyHistory,
    mut furthest: FurthestOrders,
) -> Witness {
    // `NEVER - 1` lies after every event, so these are the calls of the whole history.
    let (calls, op_ids) = key.calls(NEVER - 1);
    // The object drops its table of states after a search, so compute the final states again.
    let orders = furthest.orders.iter();
    furthest.states = Vec::from_iter(orders.filter_map(|it| key.object.state_after(&calls, it)));

    let completions = calls.iter().filter(|it| !it.is_unknown());
    let until = completions.map(|it| it.completed).max().unwrap_or(0);
    let refutation = Refutation {
        prepared,
        key,
        object: &key.object,
        until,
        is_shortest: false,
        calls,
        op_ids,
        furthest,
        // No evidence is searched for. `TooLarge` makes the report say that there are too many
        // orders to check.
        evidence: KeyEvidence {
            rechecked: Recheck::TooLarge,
            ..KeyEvidence::NONE
        },
    };
    refutation.witness()
}

impl KeyHistory {
    /// Returns the position of a call's completion among all events, or 0 if there is no call.
    pub(crate) fn completion_of(&self, call: Option<u32>) -> u32 {
        let call = call.and_then(|call| self.all_calls().nth(call as usize));
        call.map_or(0, |call| call.completed)
    }
}

/// Finds the longest partial orders of these calls, and the evidence against them. Returns `None`
/// if a limit was reached. `last` is the call that completes last.
fn analyze_prefix(
    key: &KeyHistory,
    calls: &[Call],
    last: Option<u32>,
    prefix: RefutedPrefix<'_>,
    budget: &Budget<'_>,
) -> Option<(FurthestOrders, KeyEvidence)> {
    if !budget.may_run() {
        return None;
    }
    if let Some(window) = prefix.window {
        return Some(analyze_window(key, calls, window, budget));
    }

    let (object, moves) = (&key.object, moves_for(key.spec, calls.len()));
    // For a container, the calls on a few elements may be known to refute the prefix. Remove the
    // unnecessary elements, and look for the evidence only among the remaining calls.
    let refuted_subset = prefix
        .refuting_elements
        .and_then(|(mut search, elements)| search.shrink(calls, elements));

    // Check the prefix again, for its blamed calls or its window. `None` allows every algorithm.
    let mut checker = KeyChecker::new(object, calls.to_vec(), None);
    if checker.decide_within(moves.to_refute, budget) != SearchStatus::Refuted {
        // An unfinished search does not know which calls to blame, so blame none.
        checker = KeyChecker::Refuted(Vec::new());
    }
    let window = checker.window();
    let blame = checker.into_blame();
    if let Some(window) = window {
        return Some(analyze_window(key, calls, window, budget));
    }

    let prepare = |limiter: &mut Limiter<'_>| Timeline::new(object, calls.to_vec(), limiter).ok();
    let timeline = Arc::new(budget.with_limiter(object, prepare)?);
    // Reserve only the timeline's memory. The next steps count the object's states themselves.
    let mut share = budget.share();
    share.resize(timeline.bytes());

    let blamed = blame.last().copied().or(last);
    let furthest = find_furthest(object, &timeline, blamed, &moves, budget);
    let evidence = find_evidence(object, &timeline, refuted_subset, &blame, budget);
    Some((furthest, evidence))
}

/// Like `analyze_prefix`, for calls that `window` refutes. A search of all their orders would not
/// finish.
fn analyze_window(
    key: &KeyHistory,
    calls: &[Call],
    window: TimeWindow,
    budget: &Budget<'_>,
) -> (FurthestOrders, KeyEvidence) {
    // The evidence matters more, so it comes first in case a limit is near.
    let evidence = find_evidence_in_window(&key.object, calls, window, budget);

    let blamed = window.last_call(calls);
    let moves = moves_for(key.spec, calls.len()).to_show;
    let furthest = orders_up_to(&key.object, calls, blamed, moves, budget);
    (furthest.unwrap_or(FurthestOrders::empty(blamed)), evidence)
}

/// The analysis of one refuted prefix, from which its `Witness` is built.
struct Refutation<'a> {
    /// The whole history, with each invocation paired with its completion.
    prepared: &'a Prepared<'a>,
    key: &'a KeyHistory,
    /// The key's specification, as steps between numbered states.
    object: &'a Object,
    /// The position of the event that ends the refuted prefix.
    until: u32,
    /// True if it is certain that no shorter prefix is refuted.
    is_shortest: bool,
    /// The calls of the prefix.
    calls: Vec<Call>,
    /// The operation of each of `calls`.
    op_ids: Vec<u32>,
    /// The longest partial orders, and the call that none of them explains (`refuted`).
    furthest: FurthestOrders,
    evidence: KeyEvidence,
}

impl<'a> Refutation<'a> {
    fn new(
        prepared: &'a Prepared<'a>,
        key: &'a KeyHistory,
        prefix: RefutedPrefix<'_>,
        budget: &Budget<'_>,
    ) -> Self {
        let RefutedPrefix {
            until, is_shortest, ..
        } = prefix;
        let (calls, op_ids) = key.calls(until);
        // Without a search, blame the call that ends the shortest prefix.
        let ends_it = |call: &Call| call.completed == until;
        let last = calls.iter().position(ends_it).map(|call| call as u32);
        let (furthest, evidence) = analyze_prefix(key, &calls, last, prefix, budget)
            .unwrap_or_else(|| (FurthestOrders::empty(last), KeyEvidence::NONE));
        Refutation {
            prepared,
            key,
            object: &key.object,
            until,
            is_shortest,
            calls,
            op_ids,
            furthest,
            evidence,
        }
    }

    fn witness(&self) -> Witness {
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

    /// Returns the call that no order explains. If the prefix may be longer than necessary, its
    /// last call proves nothing, unless an order reaches that call or the evidence needs it.
    fn refuted_call(&self) -> Option<u32> {
        self.furthest.refuted.filter(|call| {
            self.is_shortest
                || !self.furthest.orders.is_empty()
                || self.evidence.needed.contains(call)
        })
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
            // A user's model may allow stale reads. The checker moves their calls back to the key's
            // first event, so the prefix has such a call even if the read really began later. Test
            // the real invocation, to leave those out.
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

    /// Returns the explanation that a user's model gives of why the longest partial orders cannot
    /// continue with `call`.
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
        // Stop here for a built-in specification. Its history may be stored in a packed form, which
        // lacks the `events` that are indexed below.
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
    fn completed_ops(&self) -> impl Iterator<Item = &KeyOp> {
        let operations = self.key.operations.iter();
        operations.filter(|it| it.completed != NEVER && it.completed <= self.until)
    }

    fn class(&self, call: u32) -> u32 {
        self.calls[call as usize].class
    }

    fn completed(&self, call: u32) -> u32 {
        self.calls[call as usize].completed
    }

    fn event_index(&self, position: u32) -> u64 {
        self.prepared.index_at(position)
    }

    fn show_call(&self, call: u32) -> WitnessOp {
        self.show_operation(self.op_ids[call as usize])
    }

    fn value(&self, state: StateId) -> Value {
        self.object.steps.show(state)
    }

    fn show_operation(&self, operation: u32) -> WitnessOp {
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
    fn needed_state(&self) -> Option<StateId> {
        let call = self.furthest.refuted?;
        self.object.effect(self.class(call)).needs()
    }

    /// Returns true if the refuted operation needs a register value that is not the initial one,
    /// and that no call can have written.
    fn never_written(&self) -> bool {
        let spec = self.key.spec;
        if !spec.is_register() && spec != Spec::MultiRegister {
            return false;
        }
        self.needed_state().is_some_and(|wanted| {
            let mut calls = self.calls.iter();
            self.object.initial != wanted && !calls.any(|call| self.may_write(call.class, wanted))
        })
    }

    /// Returns the element in the refuted operation's response, if it was never put into the
    /// container. For a versioned register, the element is the value that was returned.
    fn element_never_added(&self) -> Option<Value> {
        let refuted = self.op_ids[self.furthest.refuted? as usize];
        let WitnessAnswer(answer) = self.show_operation(refuted).seen?;
        let element = match (self.key.spec, answer) {
            (Spec::VersionedRegister, Value::List(pair)) => pair.into_iter().nth(1)?,
            (Spec::VersionedRegister, _) => return None,
            (spec, element) if spec.is_container() => element,
            _ => return None,
        };

        let initial = self.value(self.object.initial);
        let is_initial = matches!(&initial, Value::List(all) if all.contains(&element));
        let adds_it = |&operation: &u32| self.may_add(operation, &element);
        let has_source = is_initial || self.op_ids.iter().any(adds_it);
        (element != Value::Null && !has_source).then_some(element)
    }

    /// Returns whether an operation adds, or may add, this element.
    fn may_add(&self, operation: u32, element: &Value) -> bool {
        let invoked = self.prepared.pairs[operation as usize].invoked;
        let argument = &*self.prepared.value_at(invoked);
        match self.key.spec {
            Spec::VersionedRegister => contains_value(argument, element),
            _ => argument == element,
        }
    }

    /// Finds the failed operation that would have added `element_never_added`, or written the
    /// refuted value.
    fn failed_writer(&self, element_never_added: Option<&Value>) -> Option<WitnessOp> {
        let wanted = self.needed_state();
        let would_have_written = |op: &KeyOp| match (element_never_added, wanted.zip(op.class())) {
            (Some(element), _) => self.may_add(op.operation, element),
            (None, state_and_class) => {
                state_and_class.is_some_and(|(wanted, class)| self.may_write(class, wanted))
            }
        };
        let has_failed = |op: &&KeyOp| self.prepared.kind_at(op.completed) == Kind::Fail;
        let failed = self
            .completed_ops()
            .filter(has_failed)
            .find(|it| would_have_written(it));
        failed.map(|op| self.show_operation(op.operation))
    }

    /// Returns whether a call can write the state `wanted`, as far as that is known without the
    /// state before the call.
    fn may_write(&self, class: u32, wanted: StateId) -> bool {
        let effect = self.object.effect(class);
        match effect.leaves() {
            Some(to) => to == wanted,
            None => !effect.is_read_only(),
        }
    }
}

/// Returns whether `value` is `wanted`, or a list that contains it at any depth.
fn contains_value(value: &Value, wanted: &Value) -> bool {
    let contains = |part| contains_value(part, wanted);
    value == wanted || matches!(value, Value::List(all) if all.iter().any(contains))
}
