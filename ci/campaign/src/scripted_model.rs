//! When a counterexample of the model checker is replayed on real processes, each node must be
//! configured as it was in the search. So `scripted_cluster` passes a `ScriptedModel` to each
//! `tribunal node`, as JSON in an argument.

use serde::{Deserialize, Serialize};
use tribunal_search::Bounds;

/// The system and the bounds of the search that found the counterexample.
#[derive(Deserialize, Serialize)]
pub struct ScriptedModel {
    /// The name of the checked system, such as `raft`.
    pub model: String,
    pub bounds: Bounds,
}
