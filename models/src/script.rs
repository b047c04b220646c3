//! A path for real processes.
//!
//! See [`tribunal_machine::turn`] for its parts.

use serde::{Deserialize, Serialize};
pub use tribunal_machine::turn::{Event, Turn};

use crate::action::{Action, Step};
use crate::bounds::Bounds;
use crate::cluster::AnyCluster;
use crate::model::AnyModel;
use crate::path::Walk;
use crate::subject::Cause;

/// Everything that happens to the nodes on a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The bounds, which determine how nodes are configured.
    pub bounds: Bounds,
    /// The starts of all nodes.
    pub start: Vec<Turn>,
    /// The turn of each step. Steps that happen to no node have none.
    pub steps: Vec<Option<Turn>>,
}

impl AnyModel {
    pub(crate) fn script(&self, walk: &Walk) -> Script {
        let has_sessions = !self.start.network.is_bag();
        let steps = walk.steps.iter();
        Script {
            bounds: self.settings.bounds,
            start: self.subject.starts(&self.settings, has_sessions),
            steps: steps
                .map(|(state, action)| self.turn(state, action))
                .collect(),
        }
    }

    fn turn(&self, state: &AnyCluster, action: &Action) -> Option<Turn> {
        if let Step::Halt { node } = action.step {
            let mut still = self
                .subject
                .turn(node, state.node(node), Cause::Tick, &self.settings);
            (still.event, still.state) = (Event::Halt, None);
            return Some(still);
        }
        let (id, cause) = action.step.cause(state)?;
        let mut turn = self.subject.turn(id, state.node(id), cause, &self.settings);
        if let (Event::Message { copy, .. }, Step::Deliver { copy: stays, .. }) =
            (&mut turn.event, action.step)
        {
            *copy = stays;
        }
        Some(turn)
    }
}
