//! Registers a `Protocol` with the command line, so that `check`, `simulate` and `run` find it by
//! name.
//!
//! The commands keep all systems in one list, so they cannot be generic over the protocol. A
//! `Registration` therefore holds function pointers that have the protocol's type built in.
//!
//! The clients' operations come from the protocol's *object*: its sequential specification, such as
//! a register. A *call* is an operation on the object. The object's author supplies a numbered list
//! of sample calls that modify it, its *changes*.
//!
//! Items that are marked "for the program" are public only for the crates of the `tribunal`
//! command. They are not meant for users.

use std::any::TypeId;

use tribunal_checker::Spec;
use tribunal_histories::Value;
use tribunal_runtime::systems::BuiltIn;
use tribunal_runtime::systems::examples::EXAMPLES;
use tribunal_search::observed::ObservedProperty;
use tribunal_search::registry::{System, erased};
use tribunal_search::system::Clients;

use crate::instances::start_call;
use crate::model::Model;
use crate::object::{EncodedCall, Object};
use crate::on_runs::{RunCheck, RunFindings, check_run, own_properties};
use crate::protocol::Protocol;
use crate::server::{leak_instance_server, leak_server};

/// A protocol's entry in the list of systems that the command line offers. It bundles all that the
/// commands need of the protocol, without its types.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Registration {
    /// The protocol's name.
    pub name: &'static str,
    /// Creates the model for `check` and `simulate`.
    pub model: fn() -> Box<dyn System>,
    /// The server for `run`.
    pub server: &'static BuiltIn,
    /// The operations that clients ask for.
    pub asks: ClientCalls,
    /// The server that `run` uses instead for a short-lived protocol. An election, or consensus on
    /// one value, soon has nothing more to do. So this server runs one *instance* after another: a
    /// new cluster within the same processes.
    #[doc(hidden)] // for the program
    pub instance_server: Option<&'static BuiltIn>,
    /// Lists the properties that the protocol's author has written, without the checks of responses
    /// that every protocol gets.
    #[doc(hidden)] // for the program
    pub own_properties: fn() -> Vec<ObservedProperty>,
    /// Checks those properties on the steps that the nodes have recorded in a run.
    #[doc(hidden)] // for the program
    pub check_run: RunCheck,
    /// True if the system is only a model. `server` and `asks` are then placeholders.
    #[doc(hidden)] // for the program
    pub is_only_model: bool,
    /// Tells protocols with the same name apart.
    protocol: TypeId,
}

/// The operations of clients on an object, in the format of histories.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ClientCalls {
    /// Returns the object's change with this number, from 0.
    pub change: fn(u64) -> EncodedCall,
    /// Returns change 0 with every string in it replaced by this text; `None` if it has no
    /// strings to replace. A run builds calls with large values in this way.
    pub change_with: fn(&str) -> Option<EncodedCall>,
    /// Returns the call that only reads, if there is one.
    pub read: fn() -> Option<EncodedCall>,
    /// True if there are keys, each with a separate object.
    pub has_keys: bool,
    /// True if clients use transactions.
    pub has_transactions: bool,
    /// The specification that checks the answers.
    pub specification: Spec,
    /// The kind of clients: none, or clients whose responses are checked or unchecked.
    #[doc(hidden)] // for the program
    pub clients: Clients,
    /// Present if the protocol has an `instance_server`. The key of a call then names its instance.
    /// This returns a call that starts the instance of its key, and does nothing else.
    #[doc(hidden)] // for the program
    pub start_instance: Option<fn() -> EncodedCall>,
}

impl Registration {
    /// Adds the protocol `P`. Call this only once, because its descriptions are never freed.
    pub fn new<P: Protocol>() -> Registration {
        let instance_server = leak_instance_server::<P>();
        Registration {
            name: P::NAME,
            model: erased::<Model<P>>,
            server: leak_server::<P>(),
            asks: ClientCalls {
                // `say` encodes a call in the format of histories, and `said` decodes it.
                change: |number| P::Object::say(&P::Object::change(number)),
                change_with: change_with::<P::Object>,
                read: || P::Object::read().map(|call| P::Object::say(&call)),
                has_keys: P::Object::HAS_KEYS,
                has_transactions: P::Object::HAS_TRANSACTIONS,
                specification: P::Object::specification(P::NAME, P::ABOUT),
                clients: P::Object::CLIENTS,
                start_instance: instance_server.map(|_| start_call as fn() -> _),
            },
            instance_server,
            own_properties: own_properties::<P>,
            check_run: check_run::<P>,
            is_only_model: false,
            protocol: TypeId::of::<P>(),
        }
    }

    /// Adds a system that has only a model. `T` is a type unique to the system, which distinguishes
    /// it from others with the same name.
    #[doc(hidden)] // for the macro `model!`
    pub fn of_model<T: 'static>(
        name: &'static str,
        model: fn() -> Box<dyn System>,
    ) -> Registration {
        Registration {
            name,
            model,
            server: &EXAMPLES[0],
            asks: ClientCalls {
                change: |_| start_call(),
                change_with: |_| None,
                read: || None,
                has_keys: false,
                has_transactions: false,
                specification: Spec::Register,
                clients: Clients::None,
                start_instance: None,
            },
            instance_server: None,
            own_properties: Vec::new,
            check_run: |_, _, _| Ok(RunFindings::default()),
            is_only_model: true,
            protocol: TypeId::of::<T>(),
        }
    }

    /// Returns whether `other` is a different protocol with the same name.
    pub fn is_namesake_of(&self, other: &Registration) -> bool {
        self.name == other.name && self.protocol != other.protocol
    }
}

fn change_with<O: Object>(text: &str) -> Option<EncodedCall> {
    let mut call = O::say(&O::change(0));
    let has_text = replace_texts(&mut call.value, text);
    // A replaced string may have been the name of a variant, so check that the call still parses.
    (has_text && O::said(&call).is_ok()).then_some(call)
}

/// Replaces every string in `value` with `text`. Returns whether there was any.
fn replace_texts(value: &mut Value, text: &str) -> bool {
    let parts: Vec<&mut Value> = match value {
        Value::Text(own) => {
            text.clone_into(own);
            return true;
        }
        Value::List(parts) => parts.iter_mut().collect(),
        Value::Map(parts) => parts.values_mut().collect(),
        _ => return false,
    };

    let mut has_text = false;
    for part in parts {
        has_text |= replace_texts(part, text);
    }
    has_text
}
