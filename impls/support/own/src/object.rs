//! The service that clients use: an object, defined by its behaviour for one client at a time.

use std::fmt::Debug;
use std::hash::Hash;

use tribunal_checker::Spec;
use tribunal_checker::specification::Effect;
use tribunal_histories::Value;
use tribunal_machine::machine::Wire;
use tribunal_runtime::service::Body;
use tribunal_search::system::Clients;

use crate::codec;
use crate::object_spec::ObjectSpec;
use crate::protocol::Setup;

/// The service that clients use, such as a register or a queue.
///
/// The system is correct if a single object could have given the same answers, with each operation
/// at one moment between its start and end (linearizability; Herlihy and Wing, 1990).
///
/// [`objects`](crate::objects) has ready-made objects. For your own, you mainly write
/// [`Object::perform`]:
///
/// ```
/// use serde::{Deserialize, Serialize};
/// use tribunal_own::Object;
///
/// /// Tickets, each given out once.
/// struct Tickets;
///
/// #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
/// enum Call {
///     Draw,
/// }
///
/// impl Object for Tickets {
///     type State = u64;
///     type Call = Call;
///     type Return = u64;
///
///     fn perform(last: &mut u64, _: &Call) -> u64 {
///         *last += 1;
///         *last
///     }
///
///     fn change(_: u64) -> Call {
///         Call::Draw
///     }
/// }
/// ```
///
/// Define only what a single client would see. If several responses are correct, as with stale
/// reads, also implement [`Object::allows`].
///
/// A read and keys are both optional, and decide how `run` uses the object:
///
/// | the object has | a run |
/// |---|---|
/// | keys | moves on to new keys, which keeps each history short |
/// | only a read | has a single history, which may be too hard to check |
/// | neither | starts one fresh *instance* of the protocol after another: a new cluster within the same processes |
///
/// The reason for instances is that `run` sends calls to find out whether the cluster serves.
/// Without a read or an unused key, those calls would change the object under test.
///
/// An object without keys also gets instances if it is soon *used up*, like consensus on one value.
/// `run` detects that by itself: after the first few changes, no later one modifies the state.
///
/// [`Keyed`](crate::objects::Keyed), as in `Keyed<Tickets>`, gives any object keys.
///
/// [`Replicated`](crate::Replicated) replicates any object with Raft, so you can try yours before you
/// write a protocol for it.
pub trait Object: 'static {
    /// The state of the object. It begins as the type's default.
    type State: Clone + Eq + Hash + Debug + Default + Send + Sync + 'static;
    /// The calls of clients, usually an enum. Histories use the names of its variants.
    type Call: Wire;
    /// The responses to calls.
    type Return: Wire;

    /// Performs a call, and returns the response.
    fn perform(state: &mut Self::State, call: &Self::Call) -> Self::Return;

    /// Performs a call on a replica of a [`Replicated`](crate::Replicated) object. Override this
    /// for seeded bugs and settings.
    fn perform_at(state: &mut Self::State, call: &Self::Call, setup: &Setup) -> Self::Return {
        let _ = setup;
        Self::perform(state, call)
    }

    /// Returns whether a response, or the lack of one, is allowed, and updates the state. Override
    /// this only if several responses are correct, for example if reads can be stale.
    fn allows(state: &mut Self::State, call: &Self::Call, returned: Option<&Self::Return>) -> bool {
        let answer = Self::perform(state, call);
        returned.is_none_or(|told| *told == answer)
    }

    /// Returns a call that changes something: the first for 0, the second for 1, and so on. Calls
    /// with different effects expose more mistakes.
    ///
    /// A search uses only the first calls, as many as its bound on operations. So begin with calls
    /// that conflict.
    ///
    /// The default check also starts searches at the first call whose name differs from those of
    /// calls 0 and 1. If these are `Push`, and call 2 is `Pop`, such a search begins with call 2.
    /// To begin at any other call, such as call 5, pass `--set first-change=5`, or use
    /// [`beginning_with`](crate::beginning_with) in a predefined search.
    fn change(number: u64) -> Self::Call;

    /// Returns a call that only reads the state, if there is one.
    fn read() -> Option<Self::Call> {
        None
    }

    /// Returns whether a call is possible in this state. Otherwise it waits, like a request for a
    /// lock that is held.
    fn is_possible(state: &Self::State, call: &Self::Call) -> bool {
        let _ = (state, call);
        true
    }

    /// Describes the effect of a call on all states. This makes the check of long histories faster,
    /// and does not change the verdict.
    fn effect(call: &Self::Call, returned: Option<&Self::Return>) -> Effect<Self::State> {
        let _ = (call, returned);
        Effect::Other
    }

    /// The guarantee for clients: its usual name, and a description.
    const PROMISE: (&'static str, &'static str) = (
        "Linearizability",
        "an order of all operations, consistent with real time, explains every response",
    );

    /// The kind of clients: none, or clients whose responses are checked or unchecked.
    #[doc(hidden)] // for `()` and `Unchecked`
    const CLIENTS: Clients = Clients::Checked;

    /// True if a run never needs fresh instances of the protocol. If false, the run decides as the
    /// trait's documentation describes.
    #[doc(hidden)] // for the ready-made objects
    const IS_LASTING: bool = Self::HAS_KEYS || Self::HAS_TRANSACTIONS;

    /// True if there is a separate object for each key, as with [`Keyed`](crate::objects::Keyed).
    const HAS_KEYS: bool = false;

    /// True if clients use transactions, as with [`Transactions`](crate::objects::Transactions).
    const HAS_TRANSACTIONS: bool = false;

    // The encoding: a client *says* a call, the server decodes what it has *said*, and *tells* it
    // the response.

    /// Encodes a call in the format of histories and clients. If you override this, also override
    /// [`Object::said`], which decodes it.
    fn say(call: &Self::Call) -> EncodedCall {
        let (f, value) = codec::encode_call(call);
        EncodedCall {
            f,
            key: Value::Null,
            value,
        }
    }

    /// Decodes a call from the format of histories and clients.
    ///
    /// # Errors
    ///
    /// A description of the expected input.
    fn said(said: &EncodedCall) -> Result<Self::Call, String> {
        codec::decode_call(&said.f, &said.value)
    }

    /// Encodes a response as the fields of a reply to a client.
    fn tell(returned: &Self::Return) -> Body {
        Body::from_iter([("value".to_owned(), codec::to_json(returned))])
    }

    /// The specification for the histories of runs, with the name and text of the system.
    fn specification(name: &'static str, about: &'static str) -> Spec
    where
        Self: Sized,
    {
        let names = codec::call_names::<Self::Call>().into_iter();
        let names: Vec<&'static str> = names.map(|name| &*name.leak()).collect();
        Spec::own::<ObjectSpec<Self>>(name, about, names.leak())
    }
}

/// A call in the format of histories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedCall {
    /// The operation, such as `write`.
    pub f: String,
    /// The key; null if there are no keys.
    pub key: Value,
    /// The value.
    pub value: Value,
}
