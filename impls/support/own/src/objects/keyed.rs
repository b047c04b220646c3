//! `Keyed<O>`: a map from keys to independent objects of the kind `O`.
//!
//! An `Object` is the sequential specification of a protocol's service, such as a register. Most of
//! its methods here pick the state of the call's key, and pass the call on to `O`.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use serde::{Deserialize, Serialize};
use tribunal_checker::Spec;
use tribunal_checker::specification::Effect;
use tribunal_histories::Value;
use tribunal_machine::machine::Wire;
use tribunal_runtime::service::Body;
use tribunal_search::system::Clients;

use crate::object::{EncodedCall, Object};
use crate::protocol::Setup;

/// A separate object, such as a register, for each key. A protocol names it as its `Object`, which
/// defines what clients may call and expect. Each key is checked on its own, and a run moves on to
/// new keys, so histories stay short.
#[derive(Clone, Copy, Debug)]
pub struct Keyed<O>(PhantomData<fn() -> O>);

/// A call on the object of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyedCall<C> {
    /// The key.
    pub key: u64,
    /// The call.
    pub call: C,
}

/// Runs `perform` on the object of `key`. Objects in their default state are not stored.
fn at_key<S: Default + PartialEq, R>(
    state: &mut BTreeMap<u64, S>,
    key: u64,
    perform: impl FnOnce(&mut S) -> R,
) -> R {
    let mut object = state.remove(&key).unwrap_or_default();
    let answer = perform(&mut object);
    // A read must leave the map unchanged. An entry with the default state would make it differ
    // from a map that means the same.
    if object != S::default() {
        state.insert(key, object);
    }
    answer
}

/// Clients take their calls from a numbered list of samples: `Object::change(n)` returns the `n`th.
/// Of this many samples in a row, one uses key 1, and all others use key 0.
const SAMPLES_PER_CYCLE: u64 = 16;

/// The number of the first sample call that uses key 1. The next are 31, 47 and so on.
pub(crate) const OTHER_KEY: u8 = 15;

impl<O: Object> Object for Keyed<O>
where
    KeyedCall<O::Call>: Wire,
{
    type State = BTreeMap<u64, O::State>;
    type Call = KeyedCall<O::Call>;
    type Return = O::Return;

    fn perform(state: &mut Self::State, call: &KeyedCall<O::Call>) -> O::Return {
        at_key(state, call.key, |object| O::perform(object, &call.call))
    }

    /// Like `perform`, on a replica, whose `setup` may turn on a seeded bug.
    fn perform_at(state: &mut Self::State, call: &KeyedCall<O::Call>, setup: &Setup) -> O::Return {
        at_key(state, call.key, |object| {
            O::perform_at(object, &call.call, setup)
        })
    }

    /// Returns whether the call may have this response, and applies the call.
    fn allows(state: &mut Self::State, call: &Self::Call, returned: Option<&O::Return>) -> bool {
        at_key(state, call.key, |object| {
            O::allows(object, &call.call, returned)
        })
    }

    /// Passes on only `Effect::Total`, which says that a call is possible in every state. The other
    /// effects name the state of one key, and not of all keys.
    fn effect(call: &KeyedCall<O::Call>, returned: Option<&O::Return>) -> Effect<Self::State> {
        match O::effect(&call.call, returned) {
            Effect::Total => Effect::Total,
            _ => Effect::Other,
        }
    }

    /// The name and the description of the guarantee, such as linearizability.
    const PROMISE: (&'static str, &'static str) = O::PROMISE;

    const CLIENTS: Clients = O::CLIENTS;

    const HAS_TRANSACTIONS: bool = O::HAS_TRANSACTIONS;

    /// Encodes a response for a client.
    fn tell(returned: &O::Return) -> Body {
        O::tell(returned)
    }

    fn is_possible(state: &Self::State, call: &KeyedCall<O::Call>) -> bool {
        match state.get(&call.key) {
            Some(object) => O::is_possible(object, &call.call),
            None => O::is_possible(&O::State::default(), &call.call),
        }
    }

    /// Returns the sample call with this number. Most use key 0, so that they conflict. One in
    /// sixteen uses key 1, which tests that reads of key 0 do not see it.
    fn change(number: u64) -> KeyedCall<O::Call> {
        let call = O::change(number);
        let uses_other_key = number % SAMPLES_PER_CYCLE == u64::from(OTHER_KEY);
        let key = u64::from(uses_other_key);
        KeyedCall { key, call }
    }

    fn read() -> Option<KeyedCall<O::Call>> {
        O::read().map(|call| KeyedCall { key: 0, call })
    }

    const HAS_KEYS: bool = true;
    /// Some objects can be used only once, and a run must then start one new cluster after another.
    /// With keys it need not, because it can move on to new keys.
    const IS_LASTING: bool = true;

    /// Encodes a call for a history, with its key.
    fn say(call: &KeyedCall<O::Call>) -> EncodedCall {
        EncodedCall {
            key: Value::Int(call.key as i64),
            ..O::say(&call.call)
        }
    }

    /// Decodes a call that `say` has encoded.
    fn said(said: &EncodedCall) -> Result<KeyedCall<O::Call>, String> {
        let Value::Int(key @ 0..) = said.key else {
            return Err(format!(
                "a whole number of 0 or more as the key, found {}",
                said.key
            ));
        };
        let call = O::said(said)?;
        let key = key.unsigned_abs();
        Ok(KeyedCall { key, call })
    }

    fn specification(name: &'static str, about: &'static str) -> Spec {
        O::specification(name, about)
    }
}

#[cfg(test)]
mod tests {
    /// Most items of `Object` have defaults. If `Keyed` forgot to pass a new one on, it would still
    /// compile, and silently ignore the version of `O`. So compare the items in the two sources.
    #[test]
    fn every_item_of_an_object_is_passed_on() {
        let items = |source: &'static str, begin: &str| {
            let (_, rest) = source.split_once(begin).expect(begin);
            let (body, _) = rest.split_once("\n}\n").expect("the end");
            let lines = body.lines().filter_map(|line| line.strip_prefix("    "));
            let words = lines.map(|line| line.split([' ', '(', ':', ';']).take(2).collect());
            let is_item = |words: &Vec<&str>| ["fn", "const", "type"].contains(&words[0]);
            words.filter(is_item).collect::<Vec<Vec<&str>>>()
        };
        let passed_on = items(include_str!("keyed.rs"), "Object for Keyed<O>");
        let all = items(include_str!("../object.rs"), "pub trait Object");
        assert!(all.len() > 12, "{all:?}");
        for item in all {
            assert!(passed_on.contains(&item), "{item:?} is forgotten");
        }
    }
}
