//! Makes a user's `Protocol` a server process, for `tribunal run`.
//!
//! The shared runtime supplies the sockets, the disk and the timers. `Node<P>` wraps the protocol
//! as a state machine, and this file gives it the two traits that the runtime needs: `Service`, for
//! the JSON of clients, and `ServerMachine`, for the command line. A `BuiltIn` describes such a
//! server to the harness, whoever wrote it.
//!
//! The JSON comes from the protocol's `Object`, its sequential specification. `Object::say` encodes
//! a call, `Object::said` decodes one, and `Object::tell` encodes a response.

use std::any::Any;

use serde_json::Value as Json;
use tribunal_histories::Value;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_raft::Raft;
use tribunal_runtime::adapter::{Capability, Client, ClientOptions, NodePlan};
use tribunal_runtime::client::{ObjectClient, TransactionsClient};
use tribunal_runtime::service::{Body, Code, Refusal, Service};
use tribunal_runtime::settings::Setting;
use tribunal_runtime::systems::{
    BuiltIn, ConfigError, ServerMachine, all_nodes, client_ports, wrong_version,
};
use tribunal_runtime::trace::{Fix, NodeConfig};
use tribunal_search::bounds::Setting as SearchSetting;

use crate::host::ABORTED;
use crate::instances::Instances;
use crate::machine::Node;
use crate::object::{EncodedCall, Object};
use crate::object_trials::needs_instances;
use crate::objects::spanning;
use crate::protocol::{CallOf, Protocol, ReturnOf, Setup};
use crate::replicated;

/// Builds the server of a protocol. The result is leaked because it must be static.
pub(crate) fn leak_server<P: Protocol>() -> &'static BuiltIn {
    let mut system = describe_server::<P>(BuiltIn::new::<Node<P>>(P::NAME, P::ABOUT, P::BUGS));
    if P::HAS_LEADERS {
        system.capabilities = &[Capability::Leader];
    }
    Box::leak(Box::new(system))
}

/// Builds the server that runs fresh *instances* of a protocol, if a run needs them. A protocol
/// such as an election soon has nothing more to do, so the same processes run one new cluster after
/// another. This server declares no leaders, because no node leads all instances.
pub(crate) fn leak_instance_server<P: Protocol>() -> Option<&'static BuiltIn> {
    if const { !P::MAY_HAVE_INSTANCES } {
        return None;
    }
    (P::is_short_lived() || needs_instances::<P::Object>()).then(|| {
        let system = BuiltIn::new::<Instances<P>>(P::NAME, P::ABOUT, P::BUGS);
        let mut system = describe_server::<P>(system);
        system.has_instances = true;
        &*Box::leak(Box::new(system))
    })
}

/// Adds the protocol's settings, its default workload and its *fixes* to the description of a
/// server. A fix is a change of behaviour since an earlier release. The steps that a node of that
/// release has recorded, its *trace*, are replayed without the fix.
fn describe_server<P: Protocol>(system: BuiltIn) -> BuiltIn {
    // `system` has Raft's fixes already, from `ServerMachine::FIXES`. Add those of `Replicated`,
    // which any protocol may contain, and the protocol's own.
    let mut system = system.with_fixes(replicated::FIXES).with_fixes(P::FIXES);
    let settings = P::SETTINGS.iter().map(|setting| Setting {
        name: setting.name,
        about: format!("{} ({})", setting.about, setting.default).leak(),
    });
    system.settings = settings.collect::<Vec<_>>().leak();
    system.workload = match P::Object::HAS_TRANSACTIONS {
        // This workload runs transactions, and checks them for snapshot isolation.
        true => "snapshots",
        // Any other protocol gets a workload that is made from its object's calls, and has the
        // protocol's name.
        false => P::NAME,
    };
    system
}

impl<P: Protocol> Service for Node<P> {
    /// Decodes a client's request into a call. `kind` is the name of the operation.
    fn request(kind: &str, body: &Body) -> Result<CallOf<P>, Refusal> {
        // A protocol with `SPANS_REQUESTS` also accepts a transaction in several requests, from
        // `begin` to `commit`.
        if P::SPANS_REQUESTS
            && let Some(step) = spanning::parse_request(kind, body)?
        {
            // Only a protocol whose object is `Transactions` may set that constant. The compiler
            // cannot know that, so convert the call through `Any`.
            let call: Box<dyn Any> = Box::new(step.into_call());
            return Ok(*call.downcast().expect("its object is `Transactions`"));
        }

        let field = |name: &str| {
            let json = body.get(name).cloned().unwrap_or(Json::Null);
            let value: Result<Value, _> = serde_json::from_value(json);
            value.map_err(|_| Refusal::malformed("a JSON value", name))
        };
        // A transaction has its value in a field that is named after the operation, such as `txn`.
        let value_field = if body.contains_key(kind) {
            kind
        } else {
            "value"
        };
        let encoded = EncodedCall {
            f: kind.to_owned(),
            key: field("key")?,
            value: field(value_field)?,
        };
        P::Object::said(&encoded).map_err(|expected| {
            let why = format!("expected init, status, or {expected}");
            Refusal::new(Code::NOT_SUPPORTED, why)
        })
    }

    fn reply(kind: &str, returned: ReturnOf<P>) -> Result<Body, Refusal> {
        let body = P::Object::tell(&returned);
        if P::SPANS_REQUESTS {
            return Ok(spanning::reply(kind, body));
        }
        Ok(body)
    }

    /// Chooses the error code for a refused request. A protocol gives only a reason, which begins
    /// with `ABORTED` if a transaction has conflicted with another.
    fn refusal(why: String) -> Refusal {
        let code = match why.starts_with(ABORTED) {
            true => Code::TXN_CONFLICT,
            false => Code::TEMPORARILY_UNAVAILABLE,
        };
        Refusal::new(code, why)
    }
}

impl<P: Protocol> ServerMachine for Node<P> {
    /// Any protocol may contain Raft, through [`Replicated`](crate::Replicated).
    const FIXES: &'static [Fix] = Raft::FIXES;

    /// Switches on a bug that has since been fixed, to replay a trace of an earlier release.
    fn restore_bug(setup: &mut Setup, bug: LaterBug) {
        setup.earlier_bugs.push(bug);
    }

    /// Returns the settings that are stored with the node's data, with their current values.
    fn stored_settings(_: &NodeConfig, setup: &Setup) -> Vec<(&'static str, String)> {
        let with_value = |it: &SearchSetting| (it.name, setup.setting(it.name).to_string());
        P::STORED_SETTINGS.iter().map(with_value).collect()
    }

    /// Builds the setup from the options on the node's command line.
    fn config(options: &NodeConfig) -> Result<Setup, ConfigError> {
        let find_bug = |name: &str| P::BUGS.iter().map(|bug| bug.name).find(|it| *it == name);
        let settings = P::SETTINGS.iter().map(|setting| {
            let Some(text) = options.settings.get(setting.name) else {
                return Ok((setting.name, setting.default));
            };
            let within = setting.least..=setting.most;
            match text.parse() {
                Ok(value) if within.contains(&value) => Ok((setting.name, value)),
                _ => Err(ConfigError::Setting(format!(
                    "expected {} from {} to {}, found `{text}`",
                    setting.name, setting.least, setting.most
                ))),
            }
        });
        Ok(Setup {
            id: options.node,
            nodes: all_nodes(options).collect(),
            // The seeded bug that `--bug` names, if any.
            bug: wrong_version(options, P::BUGS, find_bug)?,
            settings: settings.collect::<Result<_, _>>()?,
            is_process: true,
            // Clients talk to this protocol, not to a subprotocol within it.
            outermost: P::NAME,
            earlier_bugs: Vec::new(),
        })
    }

    /// Creates the client through which the harness sends operations to the node of `plan`.
    fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        if P::Object::HAS_TRANSACTIONS {
            let client = TransactionsClient::new(plan.node, plan.client_listen, options.clone());
            return Box::new(client.spanning(P::SPANS_REQUESTS));
        }
        // The name of the object's read-only operation, if it has one.
        let read_name = P::Object::read().map(|call| P::Object::say(&call).f);
        let client = ObjectClient::new(plan.node, client_ports(plans), options.clone(), read_name);
        Box::new(client)
    }
}
