//! Builds the `Witness` of a key that is not linearizable: its first refuted prefix, the longest
//! partial orders of that prefix, and the few operations that prove the violation.
//!
//! A *prefix* is the history up to some event. The few operations are the *evidence*: its *needed*
//! calls have no order, whichever of its *optional* calls take effect. A *window* is a short span
//! of the history. If its calls have no order from any state, the whole history has none. Calls
//! with the same arguments and response form a *class*, and share its number.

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

const KEYS_SHOWN: usize = 10;

/// The maximum number of keys shown for a model. The evidence for each takes up to a second.
const MODEL_KEYS_SHOWN: usize = 3;

/// The number of calls of a model among which the smallest evidence is always found.
const FEW_CALLS: u32 = 16;

/// Builds the counterexamples of the `refuted` keys, or of some of them if there are many. The
/// shortest prefix comes first.
pub(crate) fn witnesses<'a>(
    recording: &Prepared<'_>,
    mut refuted: Vec<&KeyJob<'a>>,
    budget: &Budget<'_>,
) -> Vec<Witness> {
    if refuted.iter().any(|job| job.key.spec.model().is_some()) {
        return witnesses_of_model(recording, refuted, budget);
    }

    // Finding a key's first refuted prefix is expensive, so start with the keys whose blamed call
    // completes earliest.
    sort_by_u64(&mut refuted, |job| {
        // `true`: trust the call that the search blames. Only a search whose order failed its
        // replay is not trusted.
        job.key.event_reached(job.blamed_call(), true).into()
    });
    let others = refuted.split_off(refuted.len().min(KEYS_SHOWN));
    let prefix = |job: &KeyJob<'a>| (job.key, first_refuted(job.key, job, budget));
    let mut all: Vec<_> = refuted.into_iter().map(prefix).collect();

    for job @ KeyJob { key, .. } in others {
        // A search may blame a late operation although the key is refuted earlier.
        let until = all.iter().map(|(_, first)| first.until).min().unwrap_or(0);
        let moves = moves_for(key.spec, key.operations.len()).to_show;
        if refutes(key, until, moves, budget) == Some(true) {
            all.push(prefix(job));
        }
    }

    // The sort is stable, so equal prefixes keep their order.
    all.sort_by_key(|(_, first)| first.until);
    all.truncate(KEYS_SHOWN);

    let witness = |(key, first)| Refutation::new(recording, key, first, budget).witness();
    all.into_iter().map(witness).collect()
}

/// Builds the counterexamples for a model. Nothing is known about the effects of a model's calls,
/// so a proof must cover every subset of the other calls on its key. That is only possible if they
/// are few, so short keys come first.
fn witnesses_of_model(
    recording: &Prepared<'_>,
    mut refuted: Vec<&KeyJob<'_>>,
    budget: &Budget<'_>,
) -> Vec<Witness> {
    refuted.sort_by_cached_key(|job| {
        let event = job.key.event_reached(job.blamed_call(), true);
        // All keys that fail within `FEW_CALLS` are equally easy, so the event decides among them.
        (job.blamed_call().max(Some(FEW_CALLS)), event)
    });
    refuted.truncate(MODEL_KEYS_SHOWN);

    let witness = |job: &KeyJob<'_>| {
        let first = first_refuted(job.key, job, budget);
        Refutation::new(recording, job.key, first, budget).witness()
    };
    refuted.into_iter().map(witness).collect()
}

/// Builds the counterexample of a key whose order of events was guessed. No prefix of that guess
/// proves anything, so the counterexample shows only the longest partial orders.
pub(crate) fn witness_of_tied(
    recording: &Prepared<'_>,
    key: &KeyHistory,
    mut furthest: FurthestOrders,
) -> Witness {
    // `NEVER - 1` lies after every event, so these are the calls of the whole history.
    let (calls, op_ids) = key.calls(NEVER - 1);
    // Recompute the final states, because the object has forgotten the states of the search.
    let orders = furthest.orders.iter();
    furthest.states = Vec::from_iter(orders.filter_map(|it| key.object.state_after(&calls, it)));

    let completions = calls.iter().filter(|it| !it.is_unknown());
    let until = completions.map(|it| it.completed).max().unwrap_or(0);
    let refutation = Refutation {
        recording,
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
    /// Returns the completion event of `call`, which a search could not explain. Returns the first
    /// event if there is no call, or the search is not `trusted`.
    pub(crate) fn event_reached(&self, call: Option<u32>, trusted: bool) -> u32 {
        let call = call.filter(|_| trusted);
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
    let enough = prefix
        .enough
        .and_then(|(mut elements, part)| elements.shrink(calls, part));

    // Only a finished search knows which calls to blame.
    let mut judge = KeyChecker::new(object, calls.to_vec(), None);
    if judge.decide_within(moves.to_refute, budget) != SearchStatus::Refuted {
        // Use an empty list of blamed calls instead.
        judge = KeyChecker::Refuted(Vec::new());
    }
    let window = judge.window();
    let blame = judge.into_blame();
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
    let evidence = find_evidence(object, &timeline, enough, &blame, budget);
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
    recording: &'a Prepared<'a>,
    key: &'a KeyHistory,
    object: &'a Object,
    /// The event that ends the refuted prefix.
    until: u32,
    /// True if it is certain that no shorter prefix is refuted.
    is_shortest: bool,
    calls: Vec<Call>,
    /// The operation of each call.
    op_ids: Vec<u32>,
    furthest: FurthestOrders,
    evidence: KeyEvidence,
}

impl<'a> Refutation<'a> {
    fn new(
        recording: &'a Prepared<'a>,
        key: &'a KeyHistory,
        first: RefutedPrefix<'_>,
        budget: &Budget<'_>,
    ) -> Self {
        let RefutedPrefix {
            until, is_shortest, ..
        } = first;
        let (calls, op_ids) = key.calls(until);
        // Without a search, blame the call that ends the shortest prefix.
        let ends_it = |call: &Call| call.completed == until;
        let last = calls.iter().position(ends_it).map(|call| call as u32);
        let (furthest, evidence) = analyze_prefix(key, &calls, last, first, budget)
            .unwrap_or_else(|| (FurthestOrders::empty(last), KeyEvidence::NONE));
        Refutation {
            recording,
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
        let first = orders.first();

        let refuted = self.refuted_call();
        let never_put = self.never_put();
        let never_written = never_put.is_some() || self.never_written();
        let failed_writer = if never_written {
            self.failed_writer(never_put.as_ref())
        } else {
            None
        };

        let needed = self.show_evidence(&self.evidence.needed);
        let elements = if needed.is_empty() {
            Vec::new()
        } else {
            self.evidence.elements.clone()
        };
        let rechecked = self.recheck_result();

        let states = self.furthest.states.iter();
        let mut witness = Witness {
            explanation: refuted
                .and_then(|call| self.own_sentence(call))
                .unwrap_or_default(),
            key: self.key.key.clone(),
            part: self.key.part.clone(),
            spec: self.key.spec,
            prefix: self.prefix(),
            window: self.window(),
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
            skipped: first.map_or(0, |order| order.skipped),
            before: first.map_or(self.value(self.object.initial), |it| it.before.clone()),
            steps: first.map_or(Vec::new(), |order| order.steps.clone()),
            orders,
        };

        // The default sentence is built from the other fields, so it comes last.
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
            let pair = self.recording.pairs[operation as usize];
            // A stale read may return any earlier state, so its call is moved back to the key's
            // first event. It is thus a call of the prefix even if it really began later.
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

    /// Returns the object's own explanation of why the longest partial orders cannot continue with
    /// `call`.
    fn own_sentence(&self, call: u32) -> Option<String> {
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

    /// Returns the time for which a read was repeated. Returns `None` unless the read only had to
    /// be correct eventually.
    fn time_waited(&self, read: &KeyOp) -> Option<Duration> {
        // This needs the full events. Other histories may be packed into a compact form without
        // them, but the history of a model never is.
        self.key.spec.model()?;
        let invocation_of = |op: &KeyOp| {
            let pair = self.recording.pairs[op.operation as usize];
            &self.recording.history.events[pair.invoked as usize]
        };

        let last = invocation_of(read);
        if !self.key.spec.is_eventual(&last.f) {
            return None;
        }
        let mut invocations = self.key.operations.iter().map(invocation_of);
        let first = invocations.find(|it| it.f == last.f)?;
        Some(Duration::from_nanos(last.time.saturating_sub(first.time)))
    }

    fn window(&self) -> Window {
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
        let reached = self.furthest.refuted.map(|call| self.completed(call));
        let reached = reached.unwrap_or(self.until);

        // A call outside the order is missing if it had completed, and otherwise still pending.
        let mut placed = vec![false; self.calls.len()];
        for &call in order {
            placed[call as usize] = true;
        }
        let left = (0..self.calls.len() as u32).filter(|&call| !placed[call as usize]);
        let (missing, pending): (Vec<u32>, Vec<u32>) =
            left.partition(|&call| self.completed(call) <= reached);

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
            invoked <= reached && next.is_some_and(|next| next != state)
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

    fn event_index(&self, place: u32) -> u64 {
        self.recording.index_at(place)
    }

    fn show_call(&self, call: u32) -> WitnessOp {
        self.show_operation(self.op_ids[call as usize])
    }

    fn value(&self, state: StateId) -> Value {
        self.object.steps.show(state)
    }

    fn show_operation(&self, operation: u32) -> WitnessOp {
        let pair = self.recording.pairs[operation as usize];
        let it = self.recording.operation(pair);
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
        let faults = faults(self.recording.history, self.event_index(self.until));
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
            self.object.initial != wanted && !calls.any(|call| self.may_leave(call.class, wanted))
        })
    }

    /// Returns the element in the refuted operation's response, if it was never put into the
    /// container. For a versioned register, the element is the value that was returned.
    fn never_put(&self) -> Option<Value> {
        let refuted = self.op_ids[self.furthest.refuted? as usize];
        let WitnessAnswer(answer) = self.show_operation(refuted).seen?;
        let element = match (self.key.spec, answer) {
            (Spec::VersionedRegister, Value::List(pair)) => pair.into_iter().nth(1)?,
            (Spec::VersionedRegister, _) => return None,
            (spec, element) if spec.is_container() => element,
            _ => return None,
        };

        let initial = self.value(self.object.initial);
        let is_there = matches!(&initial, Value::List(all) if all.contains(&element));
        let puts = |&operation: &u32| self.may_add(operation, &element);
        let is_put = is_there || self.op_ids.iter().any(puts);
        (element != Value::Null && !is_put).then_some(element)
    }

    /// Returns whether an operation adds, or may add, this element.
    fn may_add(&self, operation: u32, element: &Value) -> bool {
        let invoked = self.recording.pairs[operation as usize].invoked;
        let argument = &*self.recording.value_at(invoked);
        match self.key.spec {
            Spec::VersionedRegister => contains_value(argument, element),
            _ => argument == element,
        }
    }

    /// Finds the failed operation that would have added `never_put`, or written the refuted value.
    fn failed_writer(&self, never_put: Option<&Value>) -> Option<WitnessOp> {
        let wanted = self.needed_state();
        let wrote = |done: &KeyOp| match (never_put, wanted.zip(done.class())) {
            (Some(put), _) => self.may_add(done.operation, put),
            (None, both) => both.is_some_and(|(wanted, class)| self.may_leave(class, wanted)),
        };
        let has_failed = |done: &&KeyOp| self.recording.kind_at(done.completed) == Kind::Fail;
        let failed = self.completed_ops().filter(has_failed).find(|it| wrote(it));
        failed.map(|done| self.show_operation(done.operation))
    }

    /// Returns whether a call can leave the state `wanted`, as far as that is known without the
    /// state before the call.
    fn may_leave(&self, class: u32, wanted: StateId) -> bool {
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
