//! Paxos for a single value as a server: `propose` returns the chosen value.

use serde_json::Value as Json;
use tribunal_machine::Machine;
use tribunal_runtime::service::{Body, Refusal, Service, one_field};
use tribunal_runtime::systems::{BuiltIn, ConfigError, ServerMachine, all_nodes, examples::gate};
use tribunal_runtime::trace::NodeConfig;

use crate::{BUGS, Config, SingleDecree};

/// The server.
pub static SERVER: BuiltIn =
    BuiltIn::new::<SingleDecree>(SingleDecree::NAME, SingleDecree::ABOUT, BUGS);

impl ServerMachine for SingleDecree {
    fn config(role: &NodeConfig) -> Result<Config, ConfigError> {
        Ok(Config {
            id: role.node,
            nodes: all_nodes(role).collect(),
            // A promise waits for the disk, unless the node runs the one seeded bug in `BUGS`.
            promise: gate(role, BUGS)?,
        })
    }
}

impl Service for SingleDecree {
    fn request(kind: &str, body: &Body) -> Result<u64, Refusal> {
        // Refuse any other type of request.
        Refusal::unless("propose", kind)?;
        let value = body.get("value").and_then(Json::as_u64);
        value.ok_or_else(|| Refusal::malformed("a whole number from 0", "value"))
    }

    fn reply(_kind: &str, chosen: u64) -> Result<Body, Refusal> {
        Ok(one_field("value", chosen))
    }
}
