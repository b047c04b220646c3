//! Free choices: a state machine may choose nondeterministically among a few *cases*, such as how
//! to vote.
//!
//! If a call reaches a choice that has no answer yet, the call is undone and the node is
//! *undecided*. The node's only next step picks one of the cases, and repeats the call. No other
//! node moves meanwhile, and no property sees such a state. So the choice is part of one step, and
//! each case is a branch of the search.

use tribunal_machine::choices::{Choices, OpenChoice};
use tribunal_machine::{Input, Machine};

use super::stepper::NodeStepper;
use super::{Host, Node, NodeEffects};

/// A call of the state machine that waits for a free choice.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct UndecidedCall<M: Machine> {
    /// The input of the call, or `None` for a start.
    ///
    /// A start cannot be undone, because there is no earlier state machine. So the node keeps the
    /// result of taking the first case of each open choice as a placeholder, which `Node::shown`
    /// hides.
    pub(super) input: Option<Input<M>>,
    pub(super) choice: OpenChoice,
}

impl<M: Machine> Node<M> {
    /// Repeats the undecided call, with `case` as the answer to its open choice.
    pub(super) fn decide(
        &mut self,
        case: u8,
        old_machine: Option<&M>,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) {
        let call = self.undecided.take().expect("an undecided node");
        let mut chosen_cases = call.choice.earlier;
        chosen_cases.push(case);

        match call.input {
            Some(input) => {
                NodeStepper::new(self, old_machine, host, effects).step(input, chosen_cases)
            }
            None => {
                // The undecided call was a start, so the recovery runs again.
                *self = Node {
                    has_crashed: self.has_crashed,
                    ..Self::recovered(
                        self.durable.clone(),
                        self.clock,
                        chosen_cases,
                        host,
                        effects,
                    )
                };
            }
        }
    }
}

/// Runs `call` with `chosen_cases` as the answers to its first choices. Also returns the first
/// choice that had no answer.
#[inline]
pub(super) fn with_choices<M: Machine, T>(
    chosen_cases: Vec<u8>,
    call: impl FnOnce() -> T,
) -> (T, Option<OpenChoice>) {
    if !M::MAY_CHOOSE {
        return (call(), None);
    }
    let mut choices = Choices::given(chosen_cases);
    (choices.during(call), choices.into_open())
}
