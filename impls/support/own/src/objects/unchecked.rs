//! Objects that make no promise about their responses. Only the protocol's own properties define
//! what is correct.

use std::marker::PhantomData;

use serde::{Deserialize, Serialize};
use tribunal_checker::specification::Effect;
use tribunal_machine::machine::Wire;
use tribunal_search::system::Clients;

use crate::Object;

/// The calls of clients whose responses promise nothing, for [`Unchecked`]. Usually an enum.
///
/// ```
/// use serde::{Deserialize, Serialize};
/// use tribunal_own::objects::Calls;
///
/// #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
/// enum SetCall {
///     Add(u8),
///     Remove(u8),
/// }
///
/// impl Calls for SetCall {
///     type Return = ();
///
///     fn change(number: u64) -> Self {
///         let element = (number / 4 % 3) as u8;
///         match number % 2 {
///             0 => SetCall::Add(element),
///             _ => SetCall::Remove(element),
///         }
///     }
/// }
/// ```
pub trait Calls: Wire {
    /// The type of the responses.
    type Return: Wire + Default;

    /// Returns a call that changes something: the first for 0, the second for 1, and so on. A check
    /// uses only the first few, so begin with calls that conflict.
    fn change(number: u64) -> Self;

    /// Returns a call that only reads, if there is one.
    fn read() -> Option<Self> {
        None
    }
}

/// An object whose clients make the calls `C`. Any response is correct, but each call must get a
/// response.
#[derive(Clone, Copy, Debug)]
pub struct Unchecked<C>(PhantomData<fn() -> C>);

impl<C: Calls> Object for Unchecked<C> {
    type State = ();
    type Call = C;
    type Return = C::Return;

    const CLIENTS: Clients = Clients::Unchecked;

    fn perform((): &mut (), _: &C) -> C::Return {
        C::Return::default()
    }

    fn allows((): &mut (), _: &C, _: Option<&C::Return>) -> bool {
        true
    }

    fn effect(_: &C, _: Option<&C::Return>) -> Effect<()> {
        Effect::Observe(None)
    }

    fn change(number: u64) -> C {
        C::change(number)
    }

    fn read() -> Option<C> {
        C::read()
    }
}

/// The only call that the harness of a run makes to a protocol without clients.
#[doc(hidden)] // no protocol ever gets it
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum HarnessCall {
    /// Start a fresh cluster (an *instance*) of the protocol in the running processes. The wrapper
    /// `Instances` handles this call.
    StartInstance,
}

/// The object of a protocol without clients. Its nodes act at their start, and on their timers.
impl Object for () {
    type State = ();
    type Call = HarnessCall;
    type Return = ();

    const CLIENTS: Clients = Clients::None;

    fn perform((): &mut (), _: &HarnessCall) {}

    fn effect(_: &HarnessCall, _: Option<&()>) -> Effect<()> {
        Effect::Observe(None)
    }

    fn change(_: u64) -> HarnessCall {
        HarnessCall::StartInstance
    }
}
