//! The connections that one service opens to another.

use std::fmt;
use std::str::FromStr;

/// The connections from a caller to the service that responds. Written as `app->db`. Each end is a
/// service or one of its nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServiceEdge {
    /// The end that opens the connections.
    pub caller: String,
    /// The end that accepts the connections.
    pub callee: String,
}

as_typed!(ServiceEdge);

impl ServiceEdge {
    /// The separator between the two ends.
    pub const ARROW: &str = "->";

    /// Creates the edge between these ends.
    pub fn new(caller: impl Into<String>, callee: impl Into<String>) -> ServiceEdge {
        ServiceEdge {
            caller: caller.into(),
            callee: callee.into(),
        }
    }
}

impl fmt::Display for ServiceEdge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&[&*self.caller, &*self.callee].join(ServiceEdge::ARROW))
    }
}

impl FromStr for ServiceEdge {
    type Err = String;

    fn from_str(text: &str) -> Result<ServiceEdge, String> {
        match text.split_once(ServiceEdge::ARROW) {
            Some((caller, callee)) if !caller.is_empty() && !callee.is_empty() => {
                Ok(ServiceEdge::new(caller.trim(), callee.trim()))
            }
            _ => Err(format!(
                "expected two services, such as app->db, found {text:?}"
            )),
        }
    }
}
