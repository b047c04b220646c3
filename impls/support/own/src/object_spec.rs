use std::any::type_name;
use std::fmt;
use std::marker::PhantomData;

use tribunal_checker::specification::{Effect, RawCall, Recorded, Specification};
use tribunal_histories::Value;

use crate::Object;
use crate::codec;

/// Adapts an `Object` to the checker's `Specification`.
pub struct ObjectSpec<O>(PhantomData<fn() -> O>);

impl<O> ObjectSpec<O> {
    pub(crate) const NEW: Self = ObjectSpec(PhantomData);
}

impl<O> Clone for ObjectSpec<O> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<O> Copy for ObjectSpec<O> {}

impl<O> fmt::Debug for ObjectSpec<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(type_name::<O>())
    }
}

impl<O: Object> Specification for ObjectSpec<O> {
    type State = O::State;
    type Call = O::Call;
    type Return = O::Return;

    fn initial(&self) -> O::State {
        O::State::default()
    }

    fn advance(
        &self,
        mut state: O::State,
        call: &O::Call,
        returned: Option<&O::Return>,
    ) -> Option<O::State> {
        if !O::is_possible(&state, call) {
            return None;
        }
        O::allows(&mut state, call, returned).then_some(state)
    }

    fn effect(&self, call: &O::Call, returned: Option<&O::Return>) -> Effect<O::State> {
        O::effect(call, returned)
    }
}

impl<O: Object> Recorded for ObjectSpec<O> {
    /// Empty, because the names of the operations come from the type of calls.
    const FUNCTIONS: &'static [&'static str] = &[];

    /// Accepts only null as the initial value, because an `Object` always begins in its default
    /// state.
    fn holding(initial: &Value) -> Result<Self, String> {
        match initial {
            Value::Null => Ok(Self::NEW),
            other => Err(format!("null, found {other}")),
        }
    }

    fn call(&self, asked: RawCall<'_>) -> Result<O::Call, String> {
        codec::decode_call(asked.f, asked.argument)
    }

    fn returned(&self, _: &O::Call, value: &Value) -> Result<Option<O::Return>, String> {
        codec::decode_answer(value).map(Some)
    }

    fn show(&self, state: &O::State) -> Value {
        // Use the `Debug` text as JSON where it parses, as a number does.
        let shown = format!("{state:?}");
        serde_json::from_str(&shown).unwrap_or(Value::Text(shown))
    }
}
