//! Turns a path of a search or a simulation into a *script*: the list of inputs with which real
//! processes can follow the same path.
//!
//! See [`tribunal_machine::transition`] for its parts.

use serde::{Deserialize, Serialize};
use tribunal_machine::assumptions::Links;
pub use tribunal_machine::transition::{Event, Transition};

use crate::definition::bounds::Bounds;
use crate::erased::dyn_system::AnyInput;
use crate::results::path::StatePath;
use crate::state::cluster::AnyCluster;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

/// Everything that happens to the nodes on a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The bounds, which determine how nodes are configured.
    pub bounds: Bounds,
    /// The starts of all nodes.
    pub start: Vec<Transition>,
    /// The transition of each step. Steps that happen to no node have none.
    pub steps: Vec<Option<Transition>>,
}

impl AnyModel {
    /// Returns the script of `walk`, which is a path with all its states.
    pub(crate) fn script(&self, walk: &StatePath) -> Script {
        let has_sessions = self.links == Links::Sessions;
        let steps = walk.steps.iter();
        let steps = steps.map(|(state, action)| self.transition(state, action));
        Script {
            bounds: self.settings.bounds,
            start: self.system.starts(&self.settings, has_sessions),
            steps: steps.collect(),
        }
    }

    pub(crate) fn transition(&self, state: &AnyCluster, action: &Action) -> Option<Transition> {
        let react = |id, input| {
            let at = (id, &**state.node(id));
            self.system.transition(at, input, &self.settings)
        };
        // A halt is not an input to the node. So borrow the transition of a tick, which does not
        // step the state machine and has no outputs.
        if let ModelStep::Halt { node } = action.step {
            let mut last = react(node, AnyInput::Tick);
            (last.event, last.state) = (Event::Halt, None);
            return Some(last);
        }
        let (id, input) = action.step.node_input(state)?;
        let mut transition = react(id, input);
        if let Event::Message { copy, .. } = &mut transition.event {
            *copy = matches!(action.step, ModelStep::Deliver { copy: true, .. });
        }
        Some(transition)
    }
}

#[doc(hidden)] // former names
pub use self::Transition as Turn;
