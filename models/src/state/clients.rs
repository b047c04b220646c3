//! The clients' history in a model: their operations and results.
//!
//! The history is part of the state and must be canonical. Of the order of events, it only keeps
//! which operations completed before which others were invoked. Linearizability needs no more, and
//! histories that differ in nothing else are one state.
//!
//! An operation is invoked when a node receives its request, and the client gets an answer when it
//! leaves the node. This makes the real-time order as strong as possible: invoking earlier or
//! completing later would only remove constraints, and so could never reveal another violation.
//!
//! # The meaning of an answer
//!
//! | answer | the operation |
//! |---|---|
//! | `Ok` | is complete, with that result |
//! | `Never`, `Redirect` | has failed, unless another of its requests may have been accepted |
//! | `Unknown`, or none | stays open: it may have taken effect, or may still |
//!
//! A failed operation can be retried while the bound on retries allows it. For its client, it then
//! never failed.
//!
//! # Short and long histories
//!
//! A *short* history has at most 32 operations, so that a set of them fits into a `u32`. Every
//! search has a short one. An `Incremental` checker follows it event by event, and leaves out the
//! operations that have failed.
//!
//! Some simulations have a *long* history. That only numbers its events (`EventOrder`), and the
//! caller checks it as a whole, by the times from `times_of`.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use tribunal_checker::{Incremental, Specification};
use tribunal_machine::{NodeId, Outcome};

/// All planned operations, in the order of the plan.
#[derive(Clone)]
pub struct History<R, O: Specification> {
    operations: Vec<OpProgress<R>>,
    /// The checker of the history. `Eq` and `Hash` ignore it. That is sound in a search, because
    /// the verdict of a short history follows from `operations`.
    judge: HistoryJudge<O>,
}

/// The maximum number of operations in a history that is checked incrementally.
pub(crate) const SHORT_HISTORY_MAX: usize = u32::BITS as usize;

/// The number of dead ends after which the search for an order gives up, which takes about a
/// second. A time limit would not give the same verdict on every host.
const DEAD_ENDS_MAX: u32 = 200_000;

#[derive(Clone)]
enum HistoryJudge<O: Specification> {
    Short(Incremental<O>),
    Long(EventOrder),
}

/// The sequence numbers of each operation's first request and of its result.
#[derive(Clone)]
struct EventOrder {
    invoked: Vec<u32>,
    completed: Vec<u32>,
    /// The last number that was given out.
    events: u32,
}

impl EventOrder {
    fn next_event(&mut self) -> u32 {
        self.events += 1;
        self.events
    }
}

impl<R: PartialEq, O: Specification> PartialEq for History<R, O> {
    fn eq(&self, other: &Self) -> bool {
        self.operations == other.operations
    }
}

impl<R: Eq, O: Specification> Eq for History<R, O> {}

impl<R: Hash, O: Specification> Hash for History<R, O> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.operations.hash(state);
    }
}

impl<R: Debug, O: Specification> Debug for History<R, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.operations.fmt(f)
    }
}

/// The progress of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OpProgress<R> {
    /// The known outcome.
    pub stage: Stage<R>,
    /// A bit set of the operations that completed before this one was invoked. Empty in a history
    /// of more than 32 operations.
    pub before: u32,
    /// The number of requests sent for the operation.
    pub attempts: u8,
    /// A bit set of the nodes that have a request for the operation, and have not answered it. A
    /// node that crashes forgets its requests. This decides whose responses reach the client, while
    /// `pending` in the stage decides whether the operation can count as failed.
    pub(crate) owing: u32,
    answered_by: Option<NodeId>,
}

/// The known outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Stage<R> {
    /// Not invoked yet.
    Planned,
    /// The operation may have taken effect, or may still.
    Open {
        /// The number of requests without a response.
        pending: u8,
        /// True if any response was `Unknown`, or was lost.
        doubtful: bool,
    },
    /// The operation took effect, with this result.
    Ok(R),
    /// No request for the operation was accepted.
    Failed,
}

impl<R> Stage<R> {
    /// The result of a completed operation.
    pub fn result(&self) -> Option<&R> {
        match self {
            Stage::Ok(result) => Some(result),
            _ => None,
        }
    }
}

impl<R> OpProgress<R> {
    /// Returns whether no request was accepted, so that the operation never takes effect.
    pub fn has_failed(&self) -> bool {
        matches!(self.stage, Stage::Failed)
    }

    /// The node whose response gave the result. Only known with
    /// [`ModelSystem::NOTES_WHO_ANSWERS`](crate::ModelSystem::NOTES_WHO_ANSWERS).
    pub fn answered_by(&self) -> Option<NodeId> {
        self.answered_by
    }

    pub(crate) fn without_result(&self) -> OpProgress<()> {
        let stage = match self.stage {
            Stage::Planned => Stage::Planned,
            Stage::Open { pending, doubtful } => Stage::Open { pending, doubtful },
            Stage::Ok(_) => Stage::Ok(()),
            Stage::Failed => Stage::Failed,
        };
        OpProgress {
            stage,
            before: self.before,
            attempts: self.attempts,
            owing: self.owing,
            answered_by: self.answered_by,
        }
    }

    pub(crate) fn mark_owed_by(&mut self, node: NodeId) {
        self.owing |= node_bit(node);
    }

    /// Returns whether some node can still respond. A node that has crashed cannot.
    pub(crate) fn is_owed_by_some_node(&self) -> bool {
        self.owing != 0
    }

    /// Returns whether the operation is open, and one of its requests has had no response. That
    /// includes a request whose node has crashed, and will never respond.
    pub(crate) fn has_unanswered_request(&self) -> bool {
        matches!(self.stage, Stage::Open { pending: 1.., .. })
    }

    pub(crate) fn is_owed_by(&self, node: NodeId) -> bool {
        self.owing & node_bit(node) != 0
    }

    /// Returns whether a response from this node reaches the client. As on a server, the node must
    /// have received the request since its start, and not answered it yet.
    ///
    /// With retries, a node can have several requests for one operation. Its one bit in `owing` is
    /// cleared by the first response, which would hide the others. So if the operation may be
    /// retried, every response reaches the client.
    pub(crate) fn is_heard_from(&self, node: NodeId, may_retry: bool) -> bool {
        self.is_owed_by(node) || may_retry
    }
}

fn node_bit(node: NodeId) -> u32 {
    1 << node.0
}

impl<R: Clone, O: Specification> History<R, O> {
    /// A history in which none of the `planned` operations on `object` was invoked.
    pub fn new(planned: usize, object: O) -> Self {
        let progress = OpProgress {
            stage: Stage::Planned,
            before: 0,
            attempts: 0,
            owing: 0,
            answered_by: None,
        };
        let judge = match planned {
            0..=SHORT_HISTORY_MAX => HistoryJudge::Short(Incremental::new(object)),
            _ => HistoryJudge::Long(EventOrder {
                invoked: vec![0; planned],
                completed: vec![0; planned],
                events: 0,
            }),
        };
        let operations = vec![progress; planned];
        History { operations, judge }
    }

    /// Returns whether the history is too long to be checked incrementally.
    pub(crate) fn is_long(&self) -> bool {
        matches!(self.judge, HistoryJudge::Long(_))
    }

    /// Lets the checker of a short history give up. In a simulation, twenty operations can be open
    /// at once, and the search for their order would then fill the memory.
    pub(crate) fn limit_effort(&mut self) {
        if let Some(judge) = self.incremental() {
            judge.give_up_after(DEAD_ENDS_MAX);
        }
    }

    pub(crate) fn has_given_up(&self) -> bool {
        matches!(&self.judge, HistoryJudge::Short(judge) if judge.has_given_up())
    }

    /// Returns the logical times at which an operation was invoked and, if it has a result,
    /// completed.
    pub(crate) fn times_of(&self, index: usize) -> (u32, u32) {
        if let HistoryJudge::Long(order) = &self.judge {
            return (order.invoked[index], order.completed[index]);
        }

        // A short history has only the sets `before`, so derive times from them. The set of a later
        // invocation includes that of an earlier one, so their sizes order the invocations. Double
        // the sizes, to leave odd times for the completions. An operation completes just before the
        // first invocation that has it in `before`. For example, if b has {a} and c has {a, b}:
        //
        //   a: from 0 to 1    b: from 2 to 3    c: from 4 to u32::MAX
        let invoked = |progress: &OpProgress<R>| 2 * progress.before.count_ones();
        let follows = |other: &&OpProgress<R>| other.before & (1 << index) != 0;
        let next_invocation = self.operations.iter().filter(follows).map(invoked).min();
        let completed = next_invocation.map_or(u32::MAX, |time| time - 1);
        (invoked(&self.operations[index]), completed)
    }

    fn incremental(&mut self) -> Option<&mut Incremental<O>> {
        match &mut self.judge {
            HistoryJudge::Short(judge) => Some(judge),
            HistoryJudge::Long(_) => None,
        }
    }

    /// All operations, in the order of the plan.
    pub fn operations(&self) -> &[OpProgress<R>] {
        &self.operations
    }

    /// Returns whether the checked operations, without failed ones, are linearizable.
    ///
    /// # Panics
    ///
    /// If the history has more than 32 operations.
    pub fn is_linearizable(&self) -> bool {
        match &self.judge {
            HistoryJudge::Short(judge) => judge.is_linearizable(),
            HistoryJudge::Long(_) => panic!("a long history is not checked incrementally"),
        }
    }

    /// Records a request, which may be a retry. `call` is its meaning to the checked object, or
    /// `None` if the operation is not checked.
    pub(crate) fn request(&mut self, index: usize, node: NodeId, call: Option<O::Call>) {
        // The first request fixes the operation's place in real time.
        if self.operations[index].attempts == 0 {
            match &mut self.judge {
                HistoryJudge::Short(_) => self.operations[index].before = self.completed(),
                HistoryJudge::Long(order) => order.invoked[index] = order.next_event(),
            }
        }

        let operation = &mut self.operations[index];
        operation.attempts += 1;
        if !matches!(operation.stage, Stage::Ok(_)) {
            operation.owing |= node_bit(node);
        }
        match &mut operation.stage {
            Stage::Planned | Stage::Failed => {
                operation.stage = Stage::Open {
                    pending: 1,
                    doubtful: false,
                };
                if let (Some(judge), Some(call)) = (self.incremental(), call) {
                    judge.invoke(index, call);
                }
            }
            Stage::Open { pending, .. } => *pending += 1,
            // A copy that was sent before the answer and arrives late.
            Stage::Ok(_) => {}
        }
    }

    /// Records a response. `returned` translates a result for the checked object. Returns true if
    /// the operation has just succeeded or failed, so that the history must be checked again.
    pub(crate) fn answer(
        &mut self,
        index: usize,
        node: NodeId,
        outcome: Outcome<R>,
        returned: impl FnOnce(&R) -> O::Return,
    ) -> bool {
        let operation = &mut self.operations[index];
        let Stage::Open { pending, doubtful } = &mut operation.stage else {
            return false;
        };
        operation.owing &= !node_bit(node);
        match outcome {
            Outcome::Ok(result) => {
                match &mut self.judge {
                    // The checker does not know an operation that was requested without a `call`.
                    HistoryJudge::Short(judge) if judge.knows(index) => {
                        judge.complete(index, returned(&result));
                    }
                    HistoryJudge::Short(_) => {}
                    HistoryJudge::Long(order) => order.completed[index] = order.next_event(),
                }
                operation.stage = Stage::Ok(result);
                operation.owing = 0;
            }
            Outcome::Unknown(_) => {
                self.lose_answer(index, node);
                return false;
            }
            Outcome::Never(_) | Outcome::Redirect(_) => {
                *pending = pending.saturating_sub(1);
                // The operation has only failed if every request was refused.
                if *pending > 0 || *doubtful {
                    return false;
                }
                operation.stage = Stage::Failed;
                if let Some(judge) = self.incremental().filter(|judge| judge.knows(index)) {
                    judge.fail(index);
                }
            }
        }
        true
    }

    /// Records the node that has just answered, if that gave the operation its result.
    pub(crate) fn note_answerer(&mut self, index: usize, node: NodeId) {
        let operation = &mut self.operations[index];
        if matches!(operation.stage, Stage::Ok(_)) {
            operation.answered_by.get_or_insert(node);
        }
    }

    /// Records that a response was lost or unknown, so that the operation may have taken effect.
    pub(crate) fn lose_answer(&mut self, index: usize, node: NodeId) {
        let operation = &mut self.operations[index];
        operation.owing &= !node_bit(node);
        if let Stage::Open { pending, doubtful } = &mut operation.stage {
            *pending = pending.saturating_sub(1);
            *doubtful = true;
        }
    }

    /// Records that a node has crashed, and no longer owes any response.
    pub(crate) fn forget_requests(&mut self, node: NodeId) {
        for operation in &mut self.operations {
            operation.owing &= !node_bit(node);
        }
    }

    /// Returns a bit set of the operations that have a result.
    fn completed(&self) -> u32 {
        let ok = |(_, operation): &(usize, &OpProgress<R>)| matches!(operation.stage, Stage::Ok(_));
        let bits = self.operations.iter().enumerate().filter(ok);
        bits.fold(0, |all, (index, _)| all | 1 << index)
    }
}

#[doc(hidden)] // former names
pub use self::OpProgress as Progress;

#[cfg(test)]
mod tests {
    use tribunal_checker::specification::{Register, RegisterCall, RegisterReturn};

    use super::*;

    const NODE: NodeId = NodeId(1);

    /// Operations on a register, of which the responses are its values.
    type Histories = History<u8, Register<u8>>;

    fn planned(count: usize) -> Histories {
        History::new(count, Register { initial: 0 })
    }

    impl Histories {
        fn read(&mut self, index: usize) {
            self.request(index, NODE, Some(RegisterCall::Read));
        }

        fn hear(&mut self, index: usize, outcome: Outcome<u8>) -> bool {
            self.answer(index, NODE, outcome, |value| RegisterReturn::Value(*value))
        }
    }

    fn never() -> Outcome<u8> {
        Outcome::Never("no".into())
    }

    #[test]
    fn an_operation_fails_only_if_every_request_was_refused() {
        let mut history = planned(1);
        history.read(0);
        history.read(0);
        assert!(!history.hear(0, never()));
        assert!(history.hear(0, never()));
        assert_eq!(history.operations()[0].stage, Stage::Failed);
    }

    #[test]
    fn a_refusal_after_a_doubtful_answer_leaves_the_operation_open() {
        let mut history = planned(1);
        history.read(0);
        assert!(!history.hear(0, Outcome::Unknown("stepped down".into())));
        history.read(0);
        assert!(!history.hear(0, never()));
        assert!(matches!(history.operations()[0].stage, Stage::Open { .. }));
        history.read(0);
        assert!(history.hear(0, Outcome::Ok(7)));
    }

    #[test]
    fn an_operation_knows_what_was_complete_when_it_was_invoked() {
        let mut history = planned(3);
        history.read(0);
        history.read(1);
        history.hear(0, Outcome::Ok(1));
        history.read(2);
        history.hear(1, Outcome::Ok(1));
        let before: Vec<u32> = history
            .operations()
            .iter()
            .map(|each| each.before)
            .collect();
        assert_eq!(before, [0, 0, 0b001]);
    }

    #[test]
    fn the_state_of_the_checker_does_not_affect_the_equality_of_histories() {
        let open = |indices: [usize; 2]| {
            let mut history = planned(3);
            for index in indices {
                history.request(index, NODE, Some(RegisterCall::Write(index as u8)));
            }
            history
        };
        let [mut one, mut other] = [open([1, 2]), open([2, 1])];
        assert_eq!(one, other);
        for history in [&mut one, &mut other] {
            history.read(0);
            assert!(history.hear(0, Outcome::Ok(2)) && history.is_linearizable());
            history.hear(2, never());
            assert!(!history.is_linearizable());
        }
        assert_eq!(one, other);
        let mut unjudged = planned(3);
        unjudged.request(0, NODE, None);
        assert!(unjudged.hear(0, Outcome::Ok(2)) && unjudged.is_linearizable());
    }
}
