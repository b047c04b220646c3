//! Incremental linearizability: a verdict after each event of a growing history.
//!
//! In a model checker, each history differs from its predecessor by one event. So this checker
//! keeps one linearization of the operations so far, and changes it as little as each response
//! requires:
//!
//! | the operation that completes | action |
//! |---|---|
//! | is in the order, because an earlier answer needed its effect | stays, if the order is still valid with its answer; otherwise it is taken out |
//! | is not in the order | goes to the end, if necessary after one other open operation; or to an earlier position that it overlaps |
//! | fits nowhere | [`crate::small`] searches for another order of all operations |
//!
//! For a register that holds 0:
//!
//! | event | the order afterwards |
//! |---|---|
//! | `write 1` begins | empty |
//! | a read begins, and returns 1 | `write 1`, `read 1` |
//! | the write fails | none: the history is invalid |
//!
//! Every order that is kept was replayed from the initial state, with all known responses. If none
//! is kept, the search has shown that none exists. So after each event, the verdict is that of
//! [`crate::is_linearizable_small`] on the history so far.
//!
//! An operation is *open* until it completes or fails. An open operation is in the order only if
//! its effect is needed. Its response may later contradict its position. The order records that
//! position, so a replay can test the response there. A mere set of placed operations with their
//! final state could not.
//!
//! The alternative is to keep all configurations, each a set of operations and a state, and to
//! extend them just in time at each response (Lowe 2017, "Testing for linearizability"). But a
//! configuration would have to keep the value that each open operation saw. One response could then
//! turn `n` open writes into `n!` configurations, in every state of the model. One order takes a
//! few bytes, and the next response seldom contradicts it.

use smallvec::SmallVec;

use crate::small::{OPERATIONS_MAX, OpOrder, SmallSearch, set_bits};
use crate::specification::Specification;

/// The number of dead ends after which a search counts as hard.
const EASY_DEAD_ENDS: u32 = 1_000;
/// The number of dead ends that each guess of `guess_order` may reach.
const GUESS_DEAD_ENDS: u32 = 20_000;

/// For each guess, the distance from its expected position within which an open operation may take
/// effect.
const GUESS_SLACKS: [usize; 5] = [0, 1, 2, 4, 8];

/// The call of an operation, and its return if it has one.
type CallAndReturn<'a, S> = (
    &'a <S as Specification>::Call,
    Option<&'a <S as Specification>::Return>,
);

/// A linearizability checker for one object that takes one event at a time. Cheap to clone.
///
/// # Panics
///
/// Operations are identified by indices below 64. Methods may panic on a higher one.
#[derive(Clone, Debug)]
pub struct Incremental<S: Specification> {
    specification: S,
    /// The operations by index; `None` for one that was not invoked.
    operations: SmallVec<[Option<TrackedOp<S>>; 4]>,
    /// The completed operations, as a bit set.
    completed: u64,
    /// The failed operations, as a bit set. No order contains them.
    failed: u64,
    /// A linearization of all completed operations and some open ones, if there is one.
    order: Option<OpOrder>,
    /// The maximum number of dead ends in one search for an order.
    dead_ends_max: u32,
    has_given_up: bool,
}

#[derive(Clone, Debug)]
struct TrackedOp<S: Specification> {
    call: S::Call,
    returned: Option<S::Return>,
    /// The operations that had completed when this one was invoked, as a bit set.
    before: u64,
    /// The number of operations that were invoked before this one.
    invocation_rank: u8,
}

impl<S: Specification> Incremental<S> {
    /// Creates a checker with an empty history.
    pub fn new(specification: S) -> Self {
        Incremental {
            specification,
            operations: SmallVec::new(),
            completed: 0,
            failed: 0,
            order: Some(OpOrder::default()),
            dead_ends_max: u32::MAX,
            has_given_up: false,
        }
    }

    /// Limits the number of dead ends in each search for an order. Without a limit, a search can
    /// take time exponential in the number of open operations.
    pub fn give_up_after(&mut self, dead_ends: u32) {
        self.dead_ends_max = dead_ends;
    }

    /// Returns true if a search has reached its limit. Later events are then not checked.
    pub fn has_given_up(&self) -> bool {
        self.has_given_up
    }

    /// Returns true if this operation was invoked.
    pub fn knows(&self, index: usize) -> bool {
        self.operations.get(index).is_some_and(Option::is_some)
    }

    /// Returns true if the history so far is linearizable. Open operations may or may not have
    /// taken effect. A checker that [has given up](Self::has_given_up) refutes nothing.
    pub fn is_linearizable(&self) -> bool {
        self.order.is_some() || self.has_given_up
    }

    /// Records an invocation. A failed operation may be retried: it then counts as open since its
    /// first invocation.
    ///
    /// # Panics
    ///
    /// If the operation is already open, or has completed.
    pub fn invoke(&mut self, index: usize, call: S::Call) {
        assert!(index < OPERATIONS_MAX, "there are {OPERATIONS_MAX} at most");
        if self.failed >> index & 1 == 1 {
            self.failed &= !(1 << index);
            // An existing order stays valid. If there is none, search again: the operation may take
            // effect after all, which can explain other responses.
            self.update_order(|_, order| Some(order));
            return;
        }

        assert!(!self.knows(index), "operation {index} is invoked twice");
        if self.operations.len() <= index {
            self.operations.resize(index + 1, None);
        }
        let invocation_rank = self.operations.iter().flatten().count() as u8;
        self.operations[index] = Some(TrackedOp {
            call,
            returned: None,
            before: self.completed,
            invocation_rank,
        });
    }

    /// Records the response of an operation. Returns true if the history is linearizable.
    ///
    /// # Panics
    ///
    /// If the operation is not open.
    pub fn complete(&mut self, index: usize, returned: S::Return) -> bool {
        self.assert_open(index);
        let operation = self.operations[index].as_mut();
        operation.expect("it was invoked").returned = Some(returned);
        self.completed |= 1 << index;

        self.update_order(|checker, mut order| {
            // The operation may be in the order already. It stays if its response fits that
            // position.
            if order.places().any(|placed| placed == index) {
                if checker.is_legal(&order) {
                    return Some(order);
                }
                order.remove(index);
            }
            checker.insert_op(&order, index)
        })
    }

    /// Records that an operation failed, and so never took effect. Returns true if the history is
    /// linearizable.
    ///
    /// # Panics
    ///
    /// If the operation is not open.
    pub fn fail(&mut self, index: usize) -> bool {
        self.assert_open(index);
        self.failed |= 1 << index;
        self.update_order(|checker, mut order| {
            let was_placed = order.remove(index);
            // Other responses may have depended on the effect of the failed operation.
            if was_placed && !checker.is_legal(&order) {
                return None;
            }
            Some(order)
        })
    }

    /// Repairs the order with `adapt`, or else searches for another one.
    ///
    /// Also searches if there was no order, because a response can make a history valid. For
    /// example, an open acquire of a [`crate::specification::Lease`] is assumed to get the smallest
    /// possible term. Its response may have a larger term, which explains other calls.
    fn update_order(&mut self, adapt: impl FnOnce(&Self, OpOrder) -> Option<OpOrder>) -> bool {
        let previous = self.order;
        self.order = previous.and_then(|order| adapt(self, order));
        if self.order.is_none() && !self.has_given_up {
            self.search_order(previous.unwrap_or_default());
        }
        self.is_linearizable()
    }

    fn assert_open(&self, index: usize) {
        let is_open = self.knows(index) && (self.completed | self.failed) >> index & 1 == 0;
        assert!(is_open, "operation {index} is not open");
    }

    fn operation(&self, index: usize) -> &TrackedOp<S> {
        self.operations[index].as_ref().expect("it was invoked")
    }

    /// Returns the operations that may have taken effect, as a bit set.
    fn live_ops(&self) -> u64 {
        let invoked = (0..self.operations.len()).filter(|index| self.knows(*index));
        invoked.fold(0, |all, index| all | 1 << index) & !self.failed
    }

    fn step(&self, state: &S::State, index: usize) -> Option<S::State> {
        let TrackedOp { call, returned, .. } = self.operation(index);
        self.specification.step(state, call, returned.as_ref())
    }

    /// Returns the state after these operations, if the specification allows them in this order.
    fn replay(&self, state: S::State, mut places: impl Iterator<Item = usize>) -> Option<S::State> {
        places.try_fold(state, |state, index| self.step(&state, index))
    }

    fn is_legal(&self, order: &OpOrder) -> bool {
        let initial = self.specification.initial();
        self.replay(initial, order.places()).is_some()
    }

    /// Inserts a completed operation into the order. Tries the cheapest ways first.
    fn insert_op(&self, order: &OpOrder, index: usize) -> Option<OpOrder> {
        let end = self.replay(self.specification.initial(), order.places())?;
        self.at_end(order, index, &end)
            .or_else(|| self.after_open(order, index, &end))
            .or_else(|| self.before_end(order, index))
    }

    /// Appends the operation `index`, if it is legal in the final state `end`.
    fn at_end(&self, order: &OpOrder, index: usize, end: &S::State) -> Option<OpOrder> {
        self.step(end, index)?;
        let mut order = *order;
        order.push(index);
        Some(order)
    }

    /// Appends an open operation whose effect the operation `index` needs, and then `index` itself.
    fn after_open(&self, order: &OpOrder, index: usize, end: &S::State) -> Option<OpOrder> {
        let placed = order.places().fold(0, |placed, index| placed | 1 << index);
        set_bits(self.live_ops() & !self.completed & !placed).find_map(|open| {
            let end = self.step(end, open)?;
            let mut order = *order;
            order.push(open);
            self.at_end(&order, index, &end)
        })
    }

    /// Inserts the operation before others that it overlaps, as late as possible.
    fn before_end(&self, order: &OpOrder, index: usize) -> Option<OpOrder> {
        // The operation must follow those that had completed when it was invoked.
        let predecessors = self.operation(index).before;
        let last_predecessor = order
            .places()
            .rposition(|other| predecessors >> other & 1 == 1);
        let earliest = last_predecessor.map_or(0, |last| last + 1);

        let mut state = self.specification.initial();
        let mut found = None;
        // Keep the last position at which both the operation and the rest of the order are legal.
        for (position, next) in order.places().enumerate() {
            if position >= earliest
                && let Some(after) = self.step(&state, index)
                && self.replay(after, order.places().skip(position)).is_some()
            {
                found = Some(position);
            }
            state = self.step(&state, next)?;
        }

        let mut order = *order;
        order.insert(found?, index);
        Some(order)
    }

    /// Searches for a new order in up to three tries: a short search of all orders, guesses near
    /// the `previous` order, and a search of all orders up to the checker's own limit.
    fn search_order(&mut self, previous: OpOrder) {
        // This returns `None` if it gave up, and `Some(None)` if no order exists.
        let search_all_orders = |dead_ends_max| {
            let mut search = self.new_search(dead_ends_max);
            let order = search.find_order().then_some(search.order);
            (order.is_some() || !search.has_given_up()).then_some(order)
        };

        // Most histories are easy. A hard history usually has an order, which a guess finds much
        // sooner than a full search.
        let decided = search_all_orders(EASY_DEAD_ENDS)
            .or_else(|| self.guess_order(&previous).map(Some))
            .or_else(|| search_all_orders(u32::MAX));
        self.has_given_up = decided.is_none();
        self.order = decided.flatten();
    }

    /// Searches only the orders in which open operations stay near their positions in the previous
    /// order, or else near their invocations. An open operation could take effect at any later
    /// time, which multiplies the orders, but real systems apply an operation soon or never.
    fn guess_order(&self, previous: &OpOrder) -> Option<OpOrder> {
        let is_live = |index: &usize| self.live_ops() >> index & 1 == 1;
        let mut sequence = Vec::from_iter(previous.places().filter(is_live));
        // Put each remaining open operation before the first operation that was invoked after it.
        for open in set_bits(self.live_ops() & !self.completed) {
            if !sequence.contains(&open) {
                let rank = |index: usize| self.operation(index).invocation_rank;
                let next = sequence.iter().position(|it| rank(*it) > rank(open));
                sequence.insert(next.unwrap_or(sequence.len()), open);
            }
        }

        GUESS_SLACKS.into_iter().find_map(|slack| {
            let mut search = self.new_search(GUESS_DEAD_ENDS);
            search.keep_near(&sequence, slack);
            search.find_order().then_some(search.order)
        })
    }

    /// Prepares a search among all operations that have not failed.
    fn new_search<'a>(
        &'a self,
        dead_ends_max: u32,
    ) -> SmallSearch<'a, S, impl Fn(usize) -> CallAndReturn<'a, S>> {
        let all = self.live_ops();
        let mut search = SmallSearch::new(&self.specification, all, |index| {
            let TrackedOp { call, returned, .. } = self.operation(index);
            (call, returned.as_ref())
        });
        for index in set_bits(all) {
            search.before[index] = self.operation(index).before;
        }
        search.dead_ends_max = self.dead_ends_max.min(dead_ends_max) as usize;
        search
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{Strategy, any, prop};
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;
    use tribunal_histories::Value;

    use super::*;
    use crate::is_linearizable_small;
    use crate::specification::log::{LogCall, LogReturn};
    use crate::specification::{
        Counter, KeyValue, Lease, Log, Queue, RawCall, Recorded, Register, RegisterCall,
        RegisterReturn, TimedCall, TimedCallOf,
    };

    const OPERATIONS: usize = 7;

    #[test]
    fn a_checker_that_gives_up_says_so_and_refutes_nothing() {
        let impossible_read = |dead_ends: u32| {
            let mut checker = Incremental::new(Register { initial: 0 });
            checker.give_up_after(dead_ends);
            for index in 0..5 {
                checker.invoke(index, RegisterCall::Write(index as i64 + 1));
            }
            checker.invoke(5, RegisterCall::Read);
            let is_linearizable = checker.complete(5, RegisterReturn::Value(9));
            (is_linearizable, checker.has_given_up())
        };
        assert_eq!(impossible_read(1_000), (false, false));
        assert_eq!(impossible_read(3), (true, true));
    }

    #[test]
    fn open_operations_that_took_effect_as_they_arrived_are_explained() {
        let read_of = |entries: &[i64]| {
            let mut checker = Incremental::new(Log {
                initial: Vec::new(),
            });
            checker.give_up_after(5_000);
            for index in (0..12).rev() {
                checker.invoke(index, LogCall::Append(Value::from(12 - index as i64)));
            }
            checker.invoke(12, LogCall::Read);
            checker.complete(
                12,
                LogReturn::All(entries.iter().map(|it| Value::from(*it)).collect()),
            );
            checker.has_given_up()
        };
        assert!(!read_of(&[2, 3, 4, 6, 7, 8, 9, 10, 11]));
        assert!(read_of(&[2, 3, 4, 6, 7, 8, 9, 10, 99]));
    }

    /// A client, a number that decides the fate of its operation at this turn, and a number for
    /// random choices.
    type Turn = (usize, u8, usize);

    /// A simulated history, which is checked after each event both incrementally and as a whole.
    struct SimulatedHistory<S: Specification> {
        specification: S,
        checker: Incremental<S>,
        operations: Vec<TimedCallOf<S>>,
        failed: Vec<bool>,
        events: u32,
        /// The number of times that the history was linearizable, and that it was not.
        verdicts: [u32; 2],
    }

    impl<S: Specification> SimulatedHistory<S> {
        fn new(specification: S) -> Self {
            SimulatedHistory {
                checker: Incremental::new(specification.clone()),
                specification,
                operations: Vec::new(),
                failed: Vec::new(),
                events: 0,
                verdicts: [0; 2],
            }
        }

        fn invoke(&mut self, call: &S::Call) -> usize {
            let index = self.operations.len();
            self.checker.invoke(index, call.clone());
            self.operations.push(TimedCall {
                call: call.clone(),
                invoked: self.events,
                completed: None,
            });
            self.failed.push(false);
            self.compare();
            index
        }

        fn complete(&mut self, index: usize, returned: &S::Return) {
            self.operations[index].completed = Some((self.events, returned.clone()));
            let said = self.checker.complete(index, returned.clone());
            assert_eq!(said, self.checker.is_linearizable());
            self.compare();
        }

        fn fail(&mut self, index: usize) {
            self.failed[index] = true;
            let said = self.checker.fail(index);
            assert_eq!(said, self.checker.is_linearizable());
            self.compare();
        }

        fn retry(&mut self, index: usize) {
            self.failed[index] = false;
            let call = self.operations[index].call.clone();
            self.checker.invoke(index, call);
            self.compare();
        }

        fn compare(&mut self) {
            let operations = self.operations.iter().zip(&self.failed);
            let left: Vec<_> = operations
                .filter(|(_, failed)| !**failed)
                .map(|(operation, _)| operation.clone())
                .collect();
            let whole = is_linearizable_small(&self.specification, &left);
            assert_eq!(self.checker.is_linearizable(), whole, "{left:?}");
            self.events += 1;
            self.verdicts[usize::from(!whole)] += 1;
        }

        /// Simulates clients that have one operation at a time, and get the response at their
        /// second turn. The response is usually the object's, if `answers` has it, from executing
        /// the call either now or at its invocation. At times it is an arbitrary response. A few
        /// operations fail and are retried, and some stay open forever.
        fn play(&mut self, turns: &[Turn], calls: &[(S::Call, Vec<S::Return>)]) {
            // Each open operation: its client, its index, and the object's state at its invocation.
            let mut open: Vec<(usize, usize, S::State)> = Vec::new();
            let mut object = self.specification.initial();
            for &(client, luck, drawn) in turns {
                let (call, _) = &calls[drawn % calls.len()];
                let at = open.iter().position(|each| each.0 == client);
                let Some(at) = at else {
                    if self.operations.len() < OPERATIONS {
                        let index = self.invoke(call);
                        open.push((client, index, object.clone()));
                    }
                    continue;
                };
                let (_, index, begun) = open[at].clone();
                if luck >= 240 {
                    // The client abandons the operation, which stays open forever.
                    open[at].0 = usize::MAX;
                    continue;
                }
                if self.failed[index] {
                    self.retry(index);
                    continue;
                }
                if luck >= 220 {
                    self.fail(index);
                    continue;
                }
                open.remove(at);
                let call = self.operations[index].call.clone();
                let (_, answers) = calls.iter().find(|each| each.0 == call).expect("a call");
                let seen = match luck % 4 {
                    0 => &begun,
                    _ => &object,
                };
                let fits = |answer: &&S::Return| {
                    self.specification.step(seen, &call, Some(answer)).is_some()
                };
                let any = &answers[drawn % answers.len()];
                let answer = answers.iter().find(fits).filter(|_| luck % 3 != 1);
                let answer = answer.unwrap_or(any).clone();
                if let Some(next) = self.specification.step(&object, &call, Some(&answer)) {
                    object = next;
                }
                self.complete(index, &answer);
            }
        }
    }

    /// Compares both checkers on thousands of histories, after each event.
    fn agrees_with_the_whole<S: Specification>(
        specification: S,
        calls: &[(S::Call, Vec<S::Return>)],
    ) {
        let mut runner = TestRunner::deterministic();
        let turns = prop::collection::vec((0..3_usize, any::<u8>(), any::<usize>()), 4..30);
        let mut verdicts = [0; 2];
        for _ in 0..4000 {
            let turns = turns.new_tree(&mut runner).expect("turns").current();
            let mut history = SimulatedHistory::new(specification.clone());
            history.play(&turns, calls);
            verdicts = [0, 1].map(|verdict| verdicts[verdict] + history.verdicts[verdict]);
        }
        let all: u32 = verdicts.iter().sum();
        let seldom = verdicts.iter().any(|count| count * 10 < all);
        assert!(
            all > 20_000 && !seldom,
            "of both there are many: {verdicts:?}"
        );
    }

    /// A call of a recorded object, its argument, and a list of responses.
    type Sample<'a> = (&'a str, &'a str, &'a str);

    fn recorded_agrees<S: Recorded>(initial: &str, calls: &[Sample<'_>]) {
        let specification = S::holding(&value(initial)).expect("what it holds");
        let read = |&(f, argument, answers): &Sample<'_>| {
            let argument = value(argument);
            let asked = RawCall {
                process: 0,
                f,
                argument: &argument,
            };
            let call = specification.call(asked).expect("a call");
            let Value::List(answers) = value(answers) else {
                panic!("answers are a list")
            };
            let returned = |answer| specification.returned(&call, answer).expect("an answer");
            let mut returns: Vec<_> = answers.iter().filter_map(returned).collect();
            returns.extend(specification.refused(&call));
            (call, returns)
        };
        let calls: Vec<_> = calls.iter().map(read).collect();
        agrees_with_the_whole(specification, &calls);
    }

    fn value(text: &str) -> Value {
        serde_json::from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    #[test]
    fn a_register_is_judged_as_its_whole_history_is() {
        use RegisterCall::{Cas, Read, Write};
        use RegisterReturn::{Done, Mismatch, Value};
        let values = || (0..3).map(Value).collect();
        let mut calls = vec![
            (Read, values()),
            (Write(1), vec![Done]),
            (Write(2), vec![Done]),
        ];
        for (from, to) in [(0, 1), (1, 2), (2, 0), (2, 1)] {
            calls.push((Cas { from, to }, vec![Done, Mismatch]));
        }
        agrees_with_the_whole(Register { initial: 0_u8 }, &calls);
    }

    #[test]
    fn an_operation_moves_if_its_response_contradicts_its_position() {
        let cas = RegisterCall::Cas { from: 0, to: 1 };
        let (read, one) = (RegisterCall::Read, RegisterReturn::Value(1));
        let begun = || {
            let mut checker = Incremental::new(Register { initial: 0 });
            checker.invoke(0, cas);
            checker.invoke(1, RegisterCall::Write(1));
            checker.invoke(2, read);
            assert!(checker.complete(2, one));
            checker
        };
        let mut refused = begun();
        assert!(refused.complete(0, RegisterReturn::Mismatch));
        let mut both = begun();
        assert!(both.complete(0, RegisterReturn::Done));
        assert!(both.complete(1, RegisterReturn::Done));
        let mut neither = begun();
        assert!(neither.complete(0, RegisterReturn::Mismatch));
        assert!(!neither.fail(1));
    }

    #[test]
    fn a_retried_operation_is_open_since_its_first_invocation() {
        let mut checker = Incremental::new(Register { initial: 0 });
        checker.invoke(0, RegisterCall::Write(1));
        assert!(checker.fail(0));
        checker.invoke(1, RegisterCall::Read);
        assert!(!checker.complete(1, RegisterReturn::Value(1)));
        checker.invoke(0, RegisterCall::Write(1));
        assert!(checker.is_linearizable());
        assert!(!checker.fail(0));
    }

    #[test]
    #[should_panic(expected = "is not open")]
    fn nothing_is_answered_twice() {
        let mut checker = Incremental::new(Register { initial: 0 });
        checker.invoke(0, RegisterCall::Write(1));
        checker.complete(0, RegisterReturn::Done);
        checker.complete(0, RegisterReturn::Done);
    }

    mod sweeps {
        use super::*;

        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn recorded_objects_are_judged_as_their_whole_histories_are() {
            let recorded = [
                recorded_agrees::<Counter> as fn(&str, &[Sample<'_>]),
                recorded_agrees::<Queue>,
                recorded_agrees::<KeyValue>,
                recorded_agrees::<Lease>,
            ];
            let calls: [(&str, &[Sample<'_>]); 4] = [
                (
                    "0",
                    &[
                        ("read", "null", "[0,1,2,3,4,-1]"),
                        ("add", "1", "[null]"),
                        ("add-and-get", "2", "[1,2,3,4]"),
                        ("get-and-add", "-1", "[0,1,2,3]"),
                    ],
                ),
                (
                    "null",
                    &[
                        ("enqueue", "1", "[null]"),
                        ("enqueue", "2", "[null]"),
                        ("dequeue", "null", "[null,1,2]"),
                        ("peek", "null", "[null,1,2]"),
                    ],
                ),
                (
                    "[]",
                    &[
                        ("read", "null", "[[],[1],[2],[1,2],[2,1],[1,1],[2,2]]"),
                        ("append", "1", "[null]"),
                        ("append", "2", "[null]"),
                        ("write", "[1]", "[null]"),
                        ("cas", "[[1],[]]", "[null]"),
                    ],
                ),
                (
                    "null",
                    &[
                        ("acquire", "null", "[1,2,3,false]"),
                        ("renew", "1", "[null,false]"),
                        ("guarded", "2", "[null,false]"),
                        ("release", "1", "[null,false]"),
                    ],
                ),
            ];
            for (agrees, (initial, calls)) in recorded.into_iter().zip(calls) {
                agrees(initial, calls);
            }
        }
    }
}
