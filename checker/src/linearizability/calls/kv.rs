//! The transition function of a register, or of one key of a store, in the form that the search for
//! a linearization calls: a *step* maps the numbers of a state and of a call to the next state.
//! Calls with the same arguments and response form a *class*, and share its number.
//!
//! [`super::interner`] does the same for any specification. But most histories are of registers, so
//! this file specialises: the number of a state is the *symbol* of its value, that is, the value's
//! number in a table of interned values.
//!
//! # Appends
//!
//! Each order of some concurrent appends gives a different value, and the search would have to
//! visit them all. But if the only read returns "abc", then only its prefixes "", "a", "ab" and
//! "abc" can lead to that response. All other results, such as "ba", are equally useless, so `step`
//! merges them into one state. On a key with appends, there are thus three kinds of state number:
//!
//! | number | state |
//! |---|---|
//! | below `PrefixStates::FIRST` | the value with this symbol |
//! | from `PrefixStates::FIRST` on | a prefix of a recorded string, which has no symbol |
//! | `UNNAMED` | any value that is no prefix of a recorded value |
//!
//! Only the search can do without the real values. So there are three ways to run calls, which
//! differ in the result of appending "a" to "b":
//!
//! | method | purpose | result |
//! |---|---|---|
//! | `step` | the search | `UNNAMED` |
//! | `step_exactly` | real values for a counterexample | a new symbol for "ba" |
//! | `replay` | verifying an order that the search found | "ba" in a buffer, without a symbol |

use std::sync::atomic::{AtomicUsize, Ordering};

use tribunal_histories::Value;

use super::append_prefixes::{Prefixes, TextPrefixes};
use super::object::{CallClass, DynSteps, Object, PrefixStates, StateId, UNNAMED};
use crate::interner::{Interner, InternerSize, Symbol};
use crate::linearizability::limiter::HeapSize;
use crate::specification::{Effect, Kv, KvCall, RegisterCall, RegisterReturn, Specification};

/// A call, with its response if that is known.
pub(crate) type KvExchange = (KvCall, Option<RegisterReturn<Symbol>>);

/// The steps of one key.
struct KvSteps {
    /// The specification, which also owns the table of symbols.
    kv: Kv,
    /// The call and the response of each class, by the number of the class.
    calls: Vec<KvExchange>,
    has_appends: bool,
    /// The beginnings of the lists or strings in the history. The result of an append matters only
    /// if it is one of them. `None` without appends, or if they cannot be indexed.
    prefixes: Option<Prefixes>,
    /// The size of the symbol table before any search. All recorded values are within it. Later
    /// symbols are results of appends, and `clear_cache` removes them.
    baseline: InternerSize,
    /// The bytes that the symbol table has grown beyond `baseline`. The search's `Limiter` reads
    /// this before every move, so that quick growth triggers an early check of the memory limit.
    grown: AtomicUsize,
}

/// Builds the `Object` for one key: its initial state, its classes and its steps.
///
/// Each class comes with the number of the class that has the same call and an unknown response.
/// That class stands in for it when only the beginning of the history is checked, and the call is
/// still open there.
pub(super) fn object_of(
    initial: Symbol,
    mut symbols: Interner,
    classes: &[(KvExchange, u32)],
) -> Object {
    let calls: Vec<KvExchange> = classes.iter().map(|&(exchange, _)| exchange).collect();
    let has_appends = calls
        .iter()
        .any(|(call, _)| matches!(call, KvCall::Append(_)));

    // Finding the prefixes adds symbols, which must be part of the baseline.
    let prefixes = if has_appends {
        prefixes_of(initial, &mut symbols, &calls)
    } else {
        None
    };
    let steps = KvSteps {
        prefixes,
        baseline: symbols.size(),
        kv: Kv::new(initial, symbols),
        calls,
        has_appends,
        grown: AtomicUsize::new(0),
    };

    let class = |&((call, returned), unknown): &(KvExchange, u32)| CallClass {
        effect: match call {
            // An append is impossible only if the value has the wrong type. Prefixes exist only if
            // all types agree, so the append is then possible in every state: `Total`.
            KvCall::Append(_) if steps.prefixes.is_some() => Effect::Total,
            _ => steps
                .kv
                .effect(&call, returned.as_ref())
                .map(Symbol::number),
        },
        is_known: returned.is_some(),
        unknown,
    };
    Object {
        initial: initial.number(),
        classes: classes.iter().map(class).collect(),
        steps: Box::new(steps),
    }
}

/// Indexes the prefixes of the key's values. Returns `None` unless all values are lists, or all are
/// strings. Nil counts as both.
fn prefixes_of(initial: Symbol, symbols: &mut Interner, calls: &[KvExchange]) -> Option<Prefixes> {
    let (mut are_lists, mut are_texts) = (true, true);
    // The initial value must have the same type, so treat it as one more write.
    let initial_write = KvCall::Register(RegisterCall::Write(initial));
    for call in calls.iter().map(|&(call, _)| call).chain([initial_write]) {
        match call {
            KvCall::Register(RegisterCall::Write(to) | RegisterCall::Cas { to, .. }) => {
                are_lists &= to == Symbol::NULL || symbols.is_list(to);
                are_texts &= to == Symbol::NULL || symbols.text(to).is_some();
            }
            KvCall::Register(RegisterCall::Read) => {}
            // A string is appended to a string. Anything else is an element for a list.
            KvCall::Append(suffix) if symbols.text(suffix).is_some() => are_lists = false,
            KvCall::Append(_) => are_texts = false,
        }
    }

    match (are_lists, are_texts) {
        (true, _) => Some(Prefixes::Lists),
        (_, true) => TextPrefixes::new(symbols).map(Prefixes::Texts),
        _ => None,
    }
}

impl KvSteps {
    /// Returns the index of prefixes, if the key has appends and its values are strings.
    fn text_prefixes(&self) -> Option<&TextPrefixes> {
        match &self.prefixes {
            Some(Prefixes::Texts(texts)) => Some(texts),
            Some(Prefixes::Lists) | None => None,
        }
    }

    fn update_size(&self) {
        let bytes = self.kv.symbols().bytes();
        let grown = bytes.saturating_sub(self.baseline.bytes);
        self.grown.store(grown, Ordering::Relaxed);
    }
}

impl HeapSize for KvSteps {
    fn bytes(&self) -> usize {
        self.grown.load(Ordering::Relaxed)
    }
}

impl DynSteps for KvSteps {
    /// Takes a step for the search. The result of an append is `UNNAMED`, unless it is a prefix of
    /// a recorded value. Further appends cannot turn it into such a prefix, so it stays `UNNAMED`.
    fn step(&self, state: StateId, class: u32) -> Option<StateId> {
        let (KvCall::Append(suffix), Some(prefixes)) =
            (self.calls[class as usize].0, &self.prefixes)
        else {
            return self.step_exactly(state, class);
        };
        if state == UNNAMED {
            return Some(UNNAMED);
        }
        let next = prefixes.append(&self.kv.symbols(), state, suffix);
        // `append` also finds the symbols that `step_exactly` has added since the baseline. No
        // response contains such a value, so it must become `UNNAMED` like any other useless
        // result.
        let next = next.filter(|&it| {
            it >= PrefixStates::FIRST || self.baseline.includes(Symbol::numbered(it))
        });
        Some(next.unwrap_or(UNNAMED))
    }

    /// Takes the specification's step, which interns the result of an append. The other two methods
    /// treat only appends specially, and call this for reads, writes and cas.
    fn step_exactly(&self, state: StateId, class: u32) -> Option<StateId> {
        let (call, returned) = &self.calls[class as usize];
        let state = Symbol::numbered(state);
        let next = self.kv.step(&state, call, returned.as_ref())?;
        if matches!(call, KvCall::Append(_)) {
            self.update_size();
        }
        Some(next.number())
    }

    /// Runs a whole order of calls, to verify it or to find its final state. Appends go to a
    /// `String`, because a symbol for each intermediate string would take quadratic space.
    fn replay(&self, start: StateId, classes: &mut dyn Iterator<Item = u32>) -> Option<StateId> {
        let mut state = start;
        // While this is set, it is the key's value, and `state` is out of date.
        let mut appended: Option<String> = None;
        for class in classes {
            if let (KvCall::Append(suffix), Some(_)) =
                (self.calls[class as usize].0, self.text_prefixes())
            {
                let symbols = self.kv.symbols();
                let text = |symbol| symbols.text(symbol).unwrap_or_default();
                let current = || text(Symbol::numbered(state)).to_owned();
                appended.get_or_insert_with(current).push_str(text(suffix));
                continue;
            }

            // Every call except a plain write compares the value, so it needs the string's symbol.
            // If the string has none, it equals no recorded value. `UNNAMED` gives the same result
            // in every comparison, so it can stand in for the string.
            let is_plain_write = matches!(
                self.calls[class as usize],
                (
                    KvCall::Register(RegisterCall::Write(_)),
                    None | Some(RegisterReturn::Done)
                )
            );
            if let Some(text) = appended.as_ref().filter(|_| !is_plain_write) {
                let symbol = self.kv.symbols().find_text(text);
                state = symbol.map_or(UNNAMED, Symbol::number);
            }

            state = self.step_exactly(state, class)?;
            // If the state is still `UNNAMED`, the call has left the value unchanged, as a failed
            // cas does. The next append then needs the string. Otherwise `state` is up to date
            // again.
            appended = appended.filter(|_| state == UNNAMED);
        }

        match appended {
            Some(text) => {
                let named = self.kv.symbols().name(&Value::Text(text));
                self.update_size();
                Some(named.number())
            }
            None => Some(state),
        }
    }

    /// Returns whether `step_exactly` can run every call of this key in `UNNAMED`. The question
    /// also arises without appends, because the search uses `UNNAMED` for any value that no later
    /// call mentions. Reads, writes and cas only compare symbols, so they can run. An exact append
    /// needs the real value, which `UNNAMED` has lost.
    fn supports_unnamed(&self) -> bool {
        !self.has_appends
    }

    /// Updates `matters_until`, which has for each symbol the last time at which a call can see it.
    /// If a read at time 9 returns "ab", then "a" matters until 9 too, because an append leads from
    /// it to "ab".
    ///
    /// The prefixes without a symbol have no entry there. The result maps each of them to a string
    /// that has one, and is empty for lists. Returns `None` if the key has no `prefixes`.
    fn propagate(&self, matters_until: &mut Vec<u32>) -> Option<PrefixStates> {
        self.prefixes
            .as_ref()?
            .propagate(&self.kv.symbols(), matters_until);
        let prefixes = self.text_prefixes().map(|it| it.strings.clone());
        Some(prefixes.unwrap_or_default())
    }

    fn clear_cache(&self) {
        self.kv.symbols().truncate(self.baseline);
        self.update_size();
    }

    fn show(&self, state: StateId) -> Value {
        let symbols = self.kv.symbols();
        let text_prefixes = self
            .text_prefixes()
            .filter(|_| state >= PrefixStates::FIRST);
        match text_prefixes.and_then(|it| it.locate(&symbols, state)) {
            Some((_, prefix)) => prefix.into(),
            None => symbols.value(Symbol::numbered(state)),
        }
    }
}
