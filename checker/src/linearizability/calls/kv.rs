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
//! merges them into one state. There are thus three kinds of state number:
//!
//! | number | state |
//! |---|---|
//! | below `PrefixStates::FIRST` | the value with this symbol |
//! | from `PrefixStates::FIRST` on | a prefix of a recorded string, which has no symbol |
//! | `UNNAMED` | any value that no later call can recognise |
//!
//! `step` returns `UNNAMED` for a result like "ba". On any key, the search may also use that number
//! by itself, for a value that no later call mentions.
//!
//! A counterexample shows real values, so it uses `step_exactly`, which interns "ba". `replay`
//! needs real values too, and has its own module.

mod replay;

use std::sync::atomic::{AtomicUsize, Ordering};

use tribunal_histories::Value;

use super::append_prefixes::{PrefixStates, Prefixes, TextPrefixes};
use super::object::{CallClass, DynSteps, Object, Shrinking, StateId, UNNAMED, UserModel};
use crate::interner::{Interner, InternerSize, Symbol};
use crate::linearizability::limiter::HeapSize;
use crate::specification::{Effect, Kv, KvCall, RegisterCall, RegisterReturn, Specification};

/// A call, with its response if that is known.
pub(crate) type KvExchange = (KvCall, Option<RegisterReturn<Symbol>>);

/// A class of calls on a key.
#[derive(Clone, Copy)]
pub(super) struct KvClass {
    pub(super) exchange: KvExchange,
    /// The class of the same call with an unknown response. To find the first violation, the
    /// checker also checks the history up to earlier events. A call that is still open at such an
    /// event has this class.
    pub(super) unknown: u32,
}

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
pub(super) fn object_of(initial: Symbol, mut symbols: Interner, classes: &[KvClass]) -> Object {
    let calls: Vec<KvExchange> = classes.iter().map(|class| class.exchange).collect();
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

    Object {
        initial: initial.number(),
        classes: classes
            .iter()
            .map(|&class| steps.summarize(class))
            .collect(),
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
    /// Returns the properties of a class that the search uses.
    fn summarize(&self, class: KvClass) -> CallClass {
        let (call, returned) = class.exchange;
        let effect = match call {
            // An append is impossible only if the value has the wrong type. Prefixes exist only if
            // all types agree, so the append is then possible in every state: `Total`.
            KvCall::Append(_) if self.prefixes.is_some() => Effect::Total,
            _ => self.kv.effect(&call, returned.as_ref()).map(Symbol::number),
        };
        CallClass {
            effect,
            is_known: returned.is_some(),
            unknown: class.unknown,
        }
    }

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
        // An earlier replay or counterexample may have interned more lists, and `append` finds
        // those too. No recorded value begins with such a list, so it must become `UNNAMED` as
        // well.
        let next = next.filter(|&it| {
            it >= PrefixStates::FIRST || self.baseline.includes(Symbol::numbered(it))
        });
        Some(next.unwrap_or(UNNAMED))
    }

    /// Takes the specification's step, which interns the result of an append.
    fn step_exactly(&self, state: StateId, class: u32) -> Option<StateId> {
        let (call, returned) = &self.calls[class as usize];
        let state = Symbol::numbered(state);
        let next = self.kv.step(&state, call, returned.as_ref())?;
        if matches!(call, KvCall::Append(_)) {
            self.update_size();
        }
        Some(next.number())
    }

    fn replay(&self, start: StateId, classes: &mut dyn Iterator<Item = u32>) -> Option<StateId> {
        replay::run(self, start, classes)
    }

    /// Returns whether `step_exactly` may be given `UNNAMED` as its state. Reads, writes and cas
    /// only compare symbols, so they can run there. An exact append needs the real value, which
    /// `UNNAMED` has lost. On a key with appends, the caller therefore falls back to `step`.
    fn supports_unnamed(&self) -> bool {
        !self.has_appends
    }

    fn propagate(&self, matters_until: &mut Vec<u32>) {
        if let Some(prefixes) = &self.prefixes {
            prefixes.propagate(&self.kv.symbols(), matters_until);
        }
    }

    fn prefix_states(&self) -> Option<PrefixStates> {
        Some(match self.prefixes.as_ref()? {
            // Every prefix of a list has a symbol.
            Prefixes::Lists => PrefixStates::default(),
            Prefixes::Texts(texts) => texts.states.clone(),
        })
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

impl Shrinking for KvSteps {}

impl UserModel for KvSteps {}
