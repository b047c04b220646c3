//! Runs a whole order of calls on one key, to verify the order or to find its final state.
//!
//! A state is normally the *symbol* of an interned value. But to intern the result of each append
//! to a string would take quadratic space. So those appends go to a buffer, and only the final
//! string is interned.

use tribunal_histories::Value;

use super::{KvExchange, KvSteps};
use crate::interner::Symbol;
use crate::linearizability::calls::object::{DynSteps, StateId, UNNAMED};
use crate::specification::{KvCall, RegisterCall, RegisterReturn};

/// The value of the key.
enum Held {
    State(StateId),
    Buffer(String),
}

/// Returns the state after calls of `classes`, or `None` if one of them is impossible.
pub(super) fn run(
    steps: &KvSteps,
    start: StateId,
    classes: &mut dyn Iterator<Item = u32>,
) -> Option<StateId> {
    let holds_strings = steps.text_prefixes().is_some();
    let mut held = Held::State(start);
    for class in classes {
        let (call, _) = steps.calls[class as usize];
        held = match (call, held) {
            (KvCall::Append(suffix), held) if holds_strings => {
                Held::Buffer(append(steps, held, suffix))
            }
            (_, Held::State(state)) => Held::State(steps.step_exactly(state, class)?),
            (_, Held::Buffer(text)) => step_from_buffer(steps, text, class)?,
        };
    }

    match held {
        Held::State(state) => Some(state),
        Held::Buffer(text) => {
            let symbol = steps.kv.symbols().name(&Value::Text(text));
            steps.update_size();
            Some(symbol.number())
        }
    }
}

fn append(steps: &KvSteps, held: Held, suffix: Symbol) -> String {
    let symbols = steps.kv.symbols();
    let mut buffer = match held {
        Held::State(state) => symbols
            .text(Symbol::numbered(state))
            .unwrap_or_default()
            .to_owned(),
        Held::Buffer(text) => text,
    };
    buffer.push_str(symbols.text(suffix).unwrap_or_default());
    buffer
}

/// Runs a read, a write or a cas while the key holds `text`.
fn step_from_buffer(steps: &KvSteps, text: String, class: u32) -> Option<Held> {
    let symbol = if ignores_old_value(steps.calls[class as usize]) {
        None
    } else {
        steps.kv.symbols().find_text(&text)
    };
    // A string without a symbol equals no recorded value, and neither does `UNNAMED`.
    let before = symbol.map_or(UNNAMED, Symbol::number);

    Some(match steps.step_exactly(before, class)? {
        // The call has left the value unchanged, as a failed cas does.
        UNNAMED => Held::Buffer(text),
        after => Held::State(after),
    })
}

/// Returns true for a write whose response says nothing about the value that it replaced.
fn ignores_old_value(exchange: KvExchange) -> bool {
    matches!(
        exchange,
        (
            KvCall::Register(RegisterCall::Write(_)),
            None | Some(RegisterReturn::Done)
        )
    )
}
