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
    /// The call and the response of each class.
    calls: Vec<KvExchange>,
    has_appends: bool,
    /// The beginnings of the lists or strings in the history. The result of an append matters only
    /// if it is one of them. `None` without appends, or if they cannot be indexed.
    prefixes: Option<Prefixes>,
    /// The size of the symbol table before any search.
    baseline: InternerSize,
    /// The bytes that the symbol table has grown beyond `baseline`. The limits check this before
    /// every move.
    grown: AtomicUsize,
}

/// Builds the object with these classes. Each comes with the number of the class that has the same
/// call and an unknown response.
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
    let first = KvCall::Register(RegisterCall::Write(initial));
    for call in calls.iter().map(|&(call, _)| call).chain([first]) {
        match call {
            KvCall::Register(RegisterCall::Write(to) | RegisterCall::Cas { to, .. }) => {
                are_lists &= to == Symbol::NULL || symbols.is_list(to);
                are_texts &= to == Symbol::NULL || symbols.text(to).is_some();
            }
            KvCall::Register(RegisterCall::Read) => {}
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
    fn texts(&self) -> Option<&TextPrefixes> {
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
        // `step_exactly` may have interned this result later. No response contains a symbol that
        // was added after the baseline, so such a state counts as unnamed too.
        let next = next.filter(|&it| {
            it >= PrefixStates::FIRST || self.baseline.includes(Symbol::numbered(it))
        });
        Some(next.unwrap_or(UNNAMED))
    }

    /// Takes the specification's step, which interns the result of an append. A counterexample uses
    /// this to show real values. `step` and `replay` use it for the calls that need no special
    /// care.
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
            if let (KvCall::Append(suffix), Some(_)) = (self.calls[class as usize].0, self.texts())
            {
                let symbols = self.kv.symbols();
                let text = |symbol| symbols.text(symbol).unwrap_or_default();
                let current = || text(Symbol::numbered(state)).to_owned();
                appended.get_or_insert_with(current).push_str(text(suffix));
                continue;
            }

            // Every call except a plain write compares the value, so it needs the string's symbol.
            // A string without a symbol equals no recorded value, and neither does `UNNAMED`.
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
            // Keep the string as long as no symbol stands for it.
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

    /// Returns whether the specification itself, and so `step_exactly`, can run every call in
    /// `UNNAMED`. Reads, writes and cas only compare symbols, so they can. An exact append needs
    /// the real value, which `UNNAMED` has lost.
    fn supports_unnamed(&self) -> bool {
        !self.has_appends
    }

    /// Updates `matters_until`, which has the last time at which each state matters to a call. A
    /// prefix matters as long as any value that begins with it.
    fn propagate(&self, matters_until: &mut Vec<u32>) -> Option<PrefixStates> {
        self.prefixes
            .as_ref()?
            .propagate(&self.kv.symbols(), matters_until);
        let prefixes = self.texts().map(|texts| texts.strings.clone());
        Some(prefixes.unwrap_or_default())
    }

    fn clear_cache(&self) {
        self.kv.symbols().truncate(self.baseline);
        self.update_size();
    }

    fn show(&self, state: StateId) -> Value {
        let symbols = self.kv.symbols();
        let texts = self.texts().filter(|_| state >= PrefixStates::FIRST);
        match texts.and_then(|texts| texts.locate(&symbols, state)) {
            Some((_, prefix)) => prefix.into(),
            None => symbols.value(Symbol::numbered(state)),
        }
    }
}
