//! Updates the ghost and the clients' history after an action of a search, and reports any
//! violation that they show. The *ghost* is extra state that only properties use, to remember facts
//! about the past.
//!
//! Both updates follow from the node's *reaction* to the action: its new state and its outputs,
//! such as responses to clients. Unless the node panics, there are three cases:
//!
//! | the action | `reaction` | `outcome()` |
//! |---|---|---|
//! | reaches no node, like the loss of a message | none | none |
//! | is a *no-op*: the node is unchanged, and has no outputs | one that all no-ops share | none |
//! | has an effect on its node | its own | the node's id, new state and outputs |
//!
//! The updates are cached by the `number` of the old value and that of the reaction. A reaction
//! with an effect is numbered for one earlier state of one node, and one input, such as a message
//! or a crash. So its number implies all of these.

use crate::erased::dyn_system::{AnyOutput, ClientEvents, FirstViolation};
use crate::erased::opaque::AnyValue;
use crate::state::cluster::AnyCluster;
use crate::state::delta::CoreDelta;
use crate::state::labels::AnyHistory;
use crate::state::memo::{BoxedViolation, NextValue};
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

impl AnyModel {
    /// Adds the new ghost, the new history and any violation to `effect`, which collects the
    /// changes that the action makes.
    pub(crate) fn observe(&self, state: &AnyCluster, effect: &mut CoreDelta, action: &Action) {
        let of_ghost = self.next_ghost(state, action).and_then(|next| {
            effect.ghost = Some(next.now).filter(|now| *now != state.ghost);
            next.broken
        });
        let of_history = self.next_history(state, action).and_then(|next| {
            effect.history = Some(next.now);
            next.broken
        });
        let first = earlier_violation(of_ghost.map(|it| *it), of_history.map(|it| *it));
        if let (Some(first), None) = (first, &effect.broken) {
            effect.broken = Some(first);
        }
    }

    /// Returns the ghost after the action. `None` means that it is unchanged, and has found no
    /// violation.
    fn next_ghost(&self, state: &AnyCluster, action: &Action) -> Option<NextValue<AnyValue>> {
        // Without an outcome, the ghost is unchanged. So no-ops never reach the cache below.
        let (reaction, outcome) = (action.reaction.as_ref()?, action.outcome()?);
        let compute = || {
            let is_crash = matches!(action.step, ModelStep::Crash { .. });
            // A crashed node starts afresh, so the observer gets no earlier state.
            let before = (!is_crash).then_some(&**state.node(outcome.id));
            let (system, ghost) = (&self.system, &state.ghost);
            let (new, broken) = system.observe(ghost, before, &outcome, self.only);
            let new = new.map(|new| self.intern(|it| &it.ghosts, new));
            NextValue {
                now: new.unwrap_or_else(|| ghost.clone()),
                broken: box_violation(broken),
            }
        };
        let Some(cache) = &self.cache else {
            return Some(compute());
        };

        let (ghost, reaction) = (state.ghost.number(), reaction.number());
        // `only` names a single property to check. Such a search ignores other violations, so it
        // needs its own entries in the cache.
        let checks_one_property = self.only.is_some();
        let key = (ghost, reaction, checks_one_property);

        // The cache has two levels. `ghost_steps` has the full result. Most reactions are *idle*,
        // and leave the ghost unchanged. `idle_ghosts` remembers that in one bit, which is much
        // faster to look up. So only the other reactions need `ghost_steps` again.
        let is_idle = cache
            .idle_ghosts
            .get((ghost, checks_one_property), reaction, || {
                let next = cache.ghost_steps.get(key, compute);
                next.now.same(&state.ghost) && next.broken.is_none()
            });
        if is_idle {
            return None;
        }
        Some(cache.ghost_steps.get(key, compute))
    }

    /// Returns the history after the action, or `None` if no client is involved.
    fn next_history(&self, state: &AnyCluster, action: &Action) -> Option<NextValue<AnyHistory>> {
        let events = client_events(state, action.step, action.outputs(), action.answer_lost)?;
        let request = events.request.map(|operation| operation as u8);
        let compute = || {
            let mut history = AnyHistory::clone(&state.history);
            let broken = self.system.update_history(&mut history, &events, self.only);
            NextValue {
                now: self.intern(|it| &it.histories, history),
                broken: box_violation(broken),
            }
        };
        // A no-op can change the history, as when a node ignores a request. But its shared reaction
        // does not imply the node or the input, so it cannot be cached.
        let reaction = action.reaction.as_ref().filter(|_| !action.is_no_op());
        Some(match (&self.cache, reaction) {
            (Some(cache), Some(reaction)) => {
                let (history, reaction) = (state.history.number(), reaction.number());
                let checks_one_property = self.only.is_some();
                let key = (
                    history,
                    request,
                    reaction,
                    action.answer_lost,
                    checks_one_property,
                );
                cache.history_steps.get(key, compute)
            }
            _ => compute(),
        })
    }
}

/// Returns the events that clients see in a step with these outputs, or `None` if there are none.
/// With `answer_lost`, the responses among the outputs do not reach their clients.
#[inline]
pub(crate) fn client_events<'a>(
    state: &AnyCluster,
    step: ModelStep,
    outputs: &'a [AnyOutput],
    answer_lost: bool,
) -> Option<ClientEvents<'a>> {
    let node = step.node()?;
    let request = match step {
        ModelStep::Request { operation, .. } => Some(operation.into()),
        _ => None,
    };
    let is_down = matches!(step, ModelStep::Crash { .. } | ModelStep::Halt { .. });
    // A node that goes down forgets the requests that it has not answered.
    let forgot = is_down && state.ops().iter().any(|each| each.is_owed_by(node));
    let has_answers = outputs.iter().any(|output| output.answer().is_some());

    (request.is_some() || has_answers || forgot).then_some(ClientEvents {
        node,
        forgot,
        request,
        outputs,
        answer_lost,
        // A search checks the history after every step. A simulation sets this flag, and checks a
        // long history only at its end.
        defers_long_history: false,
    })
}

/// Returns the violation that happened first within one step. Each comes with its position: 0 for
/// the change of the node itself, and n for its nth output. For the same position, the ghost's
/// wins.
pub(crate) fn earlier_violation<V>(
    of_ghost: Option<(usize, V)>,
    of_history: Option<(usize, V)>,
) -> Option<V> {
    match (of_ghost, of_history) {
        (Some((in_ghost, _)), Some((in_history, violation))) if in_history < in_ghost => {
            Some(violation)
        }
        (ghost, history) => ghost.or(history).map(|(_, violation)| violation),
    }
}

fn box_violation(broken: FirstViolation) -> BoxedViolation {
    broken.map(|(index, broken)| Box::new((index, broken.into())))
}
