//! The steps of a register, or of one key of a store.
//!
//! [`super::interner`] does the same for any specification. But most histories are of registers,
//! whose values are their states here, so that an append copies nothing.

use std::sync::atomic::{AtomicUsize, Ordering};

use tribunal_histories::Value;

use super::append_prefixes::{Prefixes, TextPrefixes};
use super::object::{CallClass, DynSteps, Object, PrefixStates, StateId, UNNAMED};
use crate::interner::{Interner, InternerSize, Symbol};
use crate::linearizability::limiter::HeapSize;
use crate::specification::{Effect, Kv, KvCall, RegisterCall, RegisterReturn, Specification};

/// A call, with its answer if it is known.
pub(crate) type KvExchange = (KvCall, Option<RegisterReturn<Symbol>>);

/// The steps of a key. A state has the number of its symbol.
struct KvSteps {
    kv: Kv,
    calls: Vec<KvExchange>,
    appends: bool,
    prefixes: Option<Prefixes>,
    baseline: InternerSize,
    /// Their additional size now, which is checked before every move.
    grown: AtomicUsize,
}

/// The object with these classes, each with the number of the same call with an unknown answer.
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

/// The prefixes of values, if no append can be refused: all values are lists, or all are texts.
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
    /// If the prefixes of values are known, every state that can lead to an answer has a number. So
    /// an append to any other state leaves another such state.
    fn step(&self, state: StateId, class: u32) -> Option<StateId> {
        let (KvCall::Append(last), Some(extended)) = (self.calls[class as usize].0, &self.prefixes)
        else {
            return self.step_exactly(state, class);
        };
        if state == UNNAMED {
            return Some(UNNAMED);
        }
        let next = extended.append(&self.kv.symbols(), state, last);
        // The answers of calls do not contain later names.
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

    /// Appends to a text in place: a symbol for each step would take quadratic space.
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

            // Any call but a write looks at the text, so it needs its symbol, if there is one.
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

            // The text is kept as long as no symbol stands for it.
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

    /// Its value differs from all symbols, which matters only to appends.
    fn supports_unnamed(&self) -> bool {
        !self.appends
    }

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
