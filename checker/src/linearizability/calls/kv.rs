//! The steps of a register, or of one key of a store.
//!
//! [`super::interner`] does the same for any specification. But most histories are of registers, so
//! this file specialises: a register's state is the symbol of its value, and an append copies
//! nothing.
//!
//! A *symbol* is the number of an interned value. Calls with the same arguments and response form a
//! *class*, and share its number.

use std::sync::atomic::{AtomicUsize, Ordering};

use tribunal_histories::Value;

use super::append_prefixes::{Prefixes, TextPrefixes};
use super::object::{CallClass, DynSteps, Object, PrefixStates, StateId, UNNAMED};
use crate::interner::{Interner, InternerSize, Symbol};
use crate::linearizability::limiter::HeapSize;
use crate::specification::{Effect, Kv, KvCall, RegisterCall, RegisterReturn, Specification};

/// A call, with its response if that is known.
pub(crate) type KvExchange = (KvCall, Option<RegisterReturn<Symbol>>);

/// The steps of one key. The number of a state is that of its symbol.
struct KvSteps {
    kv: Kv,
    calls: Vec<KvExchange>,
    appends: bool,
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
    let asked: Vec<KvExchange> = classes.iter().map(|&(exchange, _)| exchange).collect();
    let appends = asked.iter().any(|it| matches!(it.0, KvCall::Append(_)));

    // Finding the prefixes adds symbols, which must be part of the baseline.
    let prefixes = if appends {
        prefixes_of(initial, &mut symbols, &asked)
    } else {
        None
    };
    let steps = KvSteps {
        prefixes,
        baseline: symbols.size(),
        kv: Kv::new(initial, symbols),
        calls: asked,
        appends,
        grown: AtomicUsize::new(0),
    };

    let class = |&((call, returned), unknown): &(KvExchange, u32)| CallClass {
        effect: match call {
            // If the prefixes are known, no append can be refused.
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

/// Returns the prefixes of the key's values, if no append can be refused: all values are lists, or
/// all are strings.
fn prefixes_of(initial: Symbol, symbols: &mut Interner, asked: &[KvExchange]) -> Option<Prefixes> {
    let (mut are_lists, mut are_texts) = (true, true);
    let first = KvCall::Register(RegisterCall::Write(initial));
    for call in asked.iter().map(|&(call, _)| call).chain([first]) {
        match call {
            KvCall::Register(RegisterCall::Write(to) | RegisterCall::Cas { to, .. }) => {
                are_lists &= to == Symbol::NULL || symbols.is_list(to);
                are_texts &= to == Symbol::NULL || symbols.text(to).is_some();
            }
            KvCall::Register(RegisterCall::Read) => {}
            KvCall::Append(last) if symbols.text(last).is_some() => are_lists = false,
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
    /// If the prefixes of values are known, every state that can lead to a response has a number.
    /// All other states are merged into `UNNAMED`, the one state for all values that no call
    /// mentions. An append to that state leaves it there.
    fn step(&self, state: StateId, class: u32) -> Option<StateId> {
        let (KvCall::Append(last), Some(extended)) = (self.calls[class as usize].0, &self.prefixes)
        else {
            return self.step_exactly(state, class);
        };
        if state == UNNAMED {
            return Some(UNNAMED);
        }
        let next = extended.append(&self.kv.symbols(), state, last);
        // No response contains a symbol that was added after the baseline, so such a state counts
        // as unnamed. Numbers from `PrefixStates::FIRST` on are no symbols: they stand for the
        // prefixes of recorded strings.
        let next = next.filter(|&it| {
            it >= PrefixStates::FIRST || self.baseline.includes(Symbol::numbered(it))
        });
        Some(next.unwrap_or(UNNAMED))
    }

    fn step_exactly(&self, state: StateId, class: u32) -> Option<StateId> {
        let (call, returned) = &self.calls[class as usize];
        let state = Symbol::numbered(state);
        let next = self.kv.step(&state, call, returned.as_ref())?;
        if matches!(call, KvCall::Append(_)) {
            self.update_size();
        }
        Some(next.number())
    }

    /// Appends to a string in place, because a symbol for each step would take quadratic space.
    fn replay(&self, state: StateId, classes: &mut dyn Iterator<Item = u32>) -> Option<StateId> {
        let mut held = state;
        let mut growing: Option<String> = None;
        for class in classes {
            if let (KvCall::Append(last), Some(_)) = (self.calls[class as usize].0, self.texts()) {
                let symbols = self.kv.symbols();
                let text = |symbol| symbols.text(symbol).unwrap_or_default();
                let front = || text(Symbol::numbered(held)).to_owned();
                growing.get_or_insert_with(front).push_str(text(last));
                continue;
            }

            // Any call except a write reads the string, so it needs the string's symbol, if there
            // is one.
            let is_seen = !matches!(
                self.calls[class as usize],
                (
                    KvCall::Register(RegisterCall::Write(_)),
                    None | Some(RegisterReturn::Done)
                )
            );
            if let Some(text) = growing.as_ref().filter(|_| is_seen) {
                let named = self.kv.symbols().find_text(text);
                held = named.map_or(UNNAMED, Symbol::number);
            }

            // Keep the string as long as no symbol stands for it.
            held = self.step_exactly(held, class)?;
            growing = growing.filter(|_| held == UNNAMED);
        }

        match growing {
            Some(text) => {
                let named = self.kv.symbols().name(&Value::Text(text));
                self.update_size();
                Some(named.number())
            }
            None => Some(held),
        }
    }

    /// The unnamed state differs from all symbols, and only an append needs to know more about it.
    fn supports_unnamed(&self) -> bool {
        !self.appends
    }

    /// Updates `lasts`, the last moment at which each state matters, so that a prefix matters as
    /// long as any value that begins with it.
    fn propagate(&self, lasts: &mut Vec<u32>) -> Option<PrefixStates> {
        self.prefixes.as_ref()?.propagate(&self.kv.symbols(), lasts);
        let prefixes = self.texts().map(|texts| texts.prefixes.clone());
        Some(prefixes.unwrap_or_default())
    }

    fn clear_cache(&self) {
        self.kv.symbols().truncate(self.baseline);
        self.update_size();
    }

    fn show(&self, state: StateId) -> Value {
        let symbols = self.kv.symbols();
        let texts = self.texts().filter(|_| state >= PrefixStates::FIRST);
        match texts.and_then(|texts| texts.text(&symbols, state)) {
            Some((_, prefix)) => prefix.into(),
            None => symbols.value(Symbol::numbered(state)),
        }
    }
}
