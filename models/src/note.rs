//! Updates the ghost and the clients' history after an action.

use crate::action::{Action, Step};
use crate::change::Effect;
use crate::cluster::AnyCluster;
use crate::labels::AnyHistory;
use crate::memo::{First, Noted};
use crate::model::AnyModel;
use crate::opaque::Opaque;
use crate::subject::{FirstBroken, Heard};

impl AnyModel {
    pub(crate) fn note(&self, state: &AnyCluster, effect: &mut Effect, action: &Action) {
        let observed = self.observed(state, action).and_then(|noted| {
            effect.ghost = Some(noted.now).filter(|now| *now != state.ghost);
            noted.broken
        });
        let heard = self.heard(state, action).and_then(|noted| {
            effect.history = Some(noted.now);
            noted.broken
        });
        // Report the earliest violation; for the same event, the ghost's.
        let first = match (observed, heard) {
            (Some(ghost), Some(history)) if history.0 < ghost.0 => Some(history),
            (ghost, history) => ghost.or(history),
        };
        if let (Some(first), None) = (first, &effect.broken) {
            effect.broken = Some(first.1);
        }
    }

    fn observed(&self, state: &AnyCluster, action: &Action) -> Option<Noted<Opaque>> {
        let (reaction, outcome) = (action.reaction.as_ref()?, action.outcome()?);
        let compute = || {
            let is_crash = matches!(action.step, Step::Crash { .. });
            let before = (!is_crash).then_some(&**state.node(outcome.id));
            let (other, broken) = self
                .subject
                .observe(&state.ghost, before, &outcome, self.only);
            Noted {
                now: other.map_or_else(
                    || state.ghost.clone(),
                    |other| self.hold(|it| &it.ghosts, other),
                ),
                broken: first(broken),
            }
        };
        Some(match &self.memory {
            Some(memory) => {
                let key = (state.ghost.number(), reaction.number(), self.only.is_some());
                memory.observed.get(key, compute)
            }
            None => compute(),
        })
    }

    fn heard(&self, state: &AnyCluster, action: &Action) -> Option<Noted<AnyHistory>> {
        let request = match action.step {
            Step::Request { operation, .. } => Some(operation),
            _ => None,
        };
        let node = action.node()?;
        let forgot = matches!(action.step, Step::Crash { .. } | Step::Halt { .. })
            && state.asked().iter().any(|each| each.is_owed_by(node));
        if request.is_none() && !action.has_answers() && !forgot {
            return None;
        }
        let compute = || {
            let heard = Heard {
                node,
                forgot,
                request: request.map(usize::from),
                left: action.outputs(),
                unheard: action.unheard,
            };
            let (history, broken) = self.subject.hear(&state.history, &heard, self.only);
            Noted {
                now: self.hold(|it| &it.histories, history),
                broken: first(broken),
            }
        };
        // The key identifies node and event by their reaction, but all of them share `Nothing`.
        let reaction = action.reaction.as_ref().filter(|_| !action.is_idle());
        Some(match (&self.memory, reaction) {
            (Some(memory), Some(reaction)) => {
                let history = state.history.number();
                let alone = self.only.is_some();
                let key = (history, request, reaction.number(), action.unheard, alone);
                memory.heard.get(key, compute)
            }
            _ => compute(),
        })
    }
}

fn first(broken: FirstBroken) -> First {
    broken.map(|(place, broken)| Box::new((place, broken.into())))
}
