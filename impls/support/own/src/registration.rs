use std::any::TypeId;

use tribunal_checker::Spec;
use tribunal_histories::Value;
use tribunal_runtime::systems::BuiltIn;
use tribunal_search::registry::{System, erased};

use crate::model::Model;
use crate::object::{EncodedCall, Object};
use crate::protocol::Protocol;
use crate::server::leak_server;

/// A protocol for the command line.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Registration {
    /// Its name.
    pub name: &'static str,
    /// Creates the model for `check` and `simulate`.
    pub model: fn() -> Box<dyn System>,
    /// The server for `run`.
    pub server: &'static BuiltIn,
    /// The operations of clients.
    pub asks: ClientCalls,
    protocol: TypeId,
}

/// The operations of clients on an object, in the format of histories.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ClientCalls {
    /// Returns the call with this number, which changes something.
    pub change: fn(u64) -> EncodedCall,
    /// Returns the first change with this text in place of each of its own, if it has any.
    pub change_with: fn(&str) -> Option<EncodedCall>,
    /// Returns the call that only reads, if there is one.
    pub read: fn() -> Option<EncodedCall>,
    /// Whether there are keys, each with a separate object.
    pub has_keys: bool,
    /// Whether clients use transactions.
    pub has_transactions: bool,
    /// The specification that checks the answers.
    pub specification: Spec,
}

impl Registration {
    /// Adds the protocol `P`. Call this only once, because its descriptions are never freed.
    pub fn new<P: Protocol>() -> Registration {
        Registration {
            name: P::NAME,
            model: erased::<Model<P>>,
            server: leak_server::<P>(),
            asks: ClientCalls {
                change: |number| P::Object::say(&P::Object::change(number)),
                change_with: change_with::<P::Object>,
                read: || P::Object::read().map(|call| P::Object::say(&call)),
                has_keys: P::Object::HAS_KEYS,
                has_transactions: P::Object::HAS_TRANSACTIONS,
                specification: P::Object::specification(P::NAME, P::ABOUT),
            },
            protocol: TypeId::of::<P>(),
        }
    }

    /// Whether the other one is a different protocol with the same name.
    pub fn is_namesake_of(&self, other: &Registration) -> bool {
        self.name == other.name && self.protocol != other.protocol
    }
}

fn change_with<O: Object>(text: &str) -> Option<EncodedCall> {
    let mut call = O::say(&O::change(0));
    let has_text = replace_texts(&mut call.value, text);
    // A text may be the name of a variant.
    (has_text && O::said(&call).is_ok()).then_some(call)
}

/// Returns whether the value has any text.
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
