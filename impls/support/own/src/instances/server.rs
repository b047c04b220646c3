//! The server process for a short-lived protocol.
//!
//! An election, or consensus on one value, soon has nothing more to do, and the rest of a run would
//! test nothing. So `Instances` runs one *instance* after another: a new cluster within the same
//! processes. The key of a client's request names its instance. This file reads that key, and
//! leaves everything else to `Node<P>`, the server of a single cluster.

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

/// The `Object` of a protocol without clients; an object defines the calls that clients can make.
/// This one has a single call, which only starts an instance. Here, every protocol borrows that
/// call and its empty response.
type NoClients = ();

/// Returns the operation that only starts the instance of its key. With the key 0, it starts none,
/// and only shows that a node serves.
pub(crate) fn start_call() -> EncodedCall {
    // `change(0)` is an object's first sample call, and `say` encodes it.
    let only_call = NoClients::change(0);
    NoClients::say(&only_call)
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
            // A request that only starts an instance has no result. `tell` encodes the empty
            // response.
            None => Ok(NoClients::tell(&())),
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

    fn stored_settings(options: &NodeConfig, setup: &Setup) -> Vec<(&'static str, String)> {
        Node::<P>::stored_settings(options, setup)
    }

    fn config(options: &NodeConfig) -> Result<Setup, ConfigError> {
        Node::<P>::config(options)
    }

    fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        Node::<P>::client(plan, plans, options)
    }
}
