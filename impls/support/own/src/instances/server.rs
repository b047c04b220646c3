//! Serves `Instances`, a series of fresh instances of one protocol, as a server process. The key of
//! a request names its instance.

use serde_json::Value as Json;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_runtime::adapter::{Client, ClientOptions, NodePlan};
use tribunal_runtime::service::{Body, Refusal, Service};
use tribunal_runtime::systems::{ConfigError, ServerMachine};
use tribunal_runtime::trace::{Fix, NodeConfig};

use super::{InstanceRequest, Instances};
use crate::machine::Node;
use crate::object::{EncodedCall, Object};
use crate::protocol::{Protocol, Setup};

/// Returns the operation that only starts the instance of its key. With the key 0, it starts none,
/// and only shows that a node serves.
pub(crate) fn start_call() -> EncodedCall {
    // `()` is the object of protocols without clients. Its only call is `StartInstance`, which
    // `say` encodes.
    <()>::say(&<()>::change(0))
}

impl<P: Protocol> Service for Instances<P> {
    fn request(kind: &str, body: &Body) -> Result<Self::Request, Refusal> {
        // A client that knows nothing of instances sends no key, and gets the first instance.
        let key = body.get("key").filter(|key| !key.is_null());
        let instance = key.map_or(Some(1), Json::as_u64);
        let instance = instance.ok_or_else(|| Refusal::malformed("a whole number", "key"))?;

        let has_call = kind != start_call().f;
        let call = has_call.then(|| Node::<P>::request(kind, body));
        Ok(InstanceRequest {
            instance,
            call: call.transpose()?,
        })
    }

    fn reply(kind: &str, response: Self::Response) -> Result<Body, Refusal> {
        match response {
            Some(returned) => Node::<P>::reply(kind, returned),
            // A request that only starts an instance has no result, and gets the reply of the
            // object `()`.
            None => Ok(<()>::tell(&())),
        }
    }

    fn refusal(why: String) -> Refusal {
        Node::<P>::refusal(why)
    }
}

impl<P: Protocol> ServerMachine for Instances<P> {
    const FIXES: &'static [Fix] = Node::<P>::FIXES;

    fn restore_bug(setup: &mut Setup, bug: LaterBug) {
        Node::<P>::restore_bug(setup, bug);
    }

    fn stored_settings(role: &NodeConfig, setup: &Setup) -> Vec<(&'static str, String)> {
        Node::<P>::stored_settings(role, setup)
    }

    fn config(role: &NodeConfig) -> Result<Setup, ConfigError> {
        Node::<P>::config(role)
    }

    fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        Node::<P>::client(plan, plans, options)
    }
}
