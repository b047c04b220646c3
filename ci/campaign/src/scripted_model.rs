//! The argument that tells a node process which model it follows.

use serde::{Deserialize, Serialize};
use tribunal_search::Bounds;

/// The model whose configuration a node has while it follows a path.
#[derive(Deserialize, Serialize)]
pub struct ScriptedModel {
    pub model: String,
    pub bounds: Bounds,
}
