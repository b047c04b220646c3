//! The steps of a register, or of one key of a store.
//!
//! [`Naming`](super::naming::Naming) does the same for any specification. But most histories are of
//! registers, whose values are their states here, so that an append copies nothing.

use std::sync::atomic::{AtomicUsize, Ordering};

use tribunal_histories::Value;

use super::extended::{Extended, Texts};
use super::object::{Class, ELSEWHERE, Object, Prefixes, State, Steps};
use crate::linearizability::guard::Bytes;
use crate::specification::{Effect, Kv, KvCall, RegisterCall, RegisterReturn, Specification};
use crate::symbols::{Known, Symbol, Symbols};

/// A call, with its answer if it is known.
pub(crate) type Exchange = (KvCall, Option<RegisterReturn<Symbol>>);

/// The steps of a key. A state has the number of its symbol.
struct KvSteps {
    kv: Kv,
    asked: Vec<Exchange>,
    appends: bool,
    extended: Option<Extended>,
    named: Known,
    /// Their additional size now, which is checked before every move.
    grown: AtomicUsize,
}

/// The object with these classes, each with the number of the same call with an unknown answer.
pub(super) fn object(initial: Symbol, mut symbols: Symbols, classes: &[(Exchange, u32)]) -> Object {
    let asked: Vec<Exchange> = classes.iter().map(|&(exchange, _)| exchange).collect();
    let appends = asked
        .iter()
        .any(|(call, _)| matches!(call, KvCall::Append(_)));
    let steps = KvSteps {
        extended: appends
            .then(|| extended(initial, &mut symbols, &asked))
            .flatten(),
        named: symbols.known(),
        kv: Kv::new(initial, symbols),
        asked,
        appends,
        grown: AtomicUsize::new(0),
    };
    let class = |&((call, returned), unknown): &(Exchange, u32)| Class {
        effect: match call {
            KvCall::Append(_) if steps.extended.is_some() => Effect::Total,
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
fn extended(initial: Symbol, symbols: &mut Symbols, asked: &[Exchange]) -> Option<Extended> {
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
        (true, _) => Some(Extended::Lists),
        (_, true) => Texts::new(symbols).map(Extended::Texts),
        _ => None,
    }
}

impl KvSteps {
    fn texts(&self) -> Option<&Texts> {
        match &self.extended {
            Some(Extended::Texts(texts)) => Some(texts),
            Some(Extended::Lists) | None => None,
        }
    }

    fn note_growth(&self) {
        let bytes = self.kv.symbols().bytes();
        let grown = bytes.saturating_sub(self.named.bytes);
        self.grown.store(grown, Ordering::Relaxed);
    }
}

impl Bytes for KvSteps {
    fn bytes(&self) -> usize {
        self.grown.load(Ordering::Relaxed)
    }
}

impl Steps for KvSteps {
    /// If the prefixes of values are known, every state that can lead to an answer has a number. So
    /// an append to any other state leaves another such state.
    fn step(&self, state: State, class: u32) -> Option<State> {
        let (KvCall::Append(last), Some(extended)) = (self.asked[class as usize].0, &self.extended)
        else {
            return self.step_exactly(state, class);
        };
        if state == ELSEWHERE {
            return Some(ELSEWHERE);
        }
        let next = extended.append(&self.kv.symbols(), state, last);
        // The answers of calls do not contain later names.
        let next =
            next.filter(|&it| it >= Prefixes::FIRST || self.named.includes(Symbol::numbered(it)));
        Some(next.unwrap_or(ELSEWHERE))
    }

    fn step_exactly(&self, state: State, class: u32) -> Option<State> {
        let (call, returned) = &self.asked[class as usize];
        let next = self
            .kv
            .step(&Symbol::numbered(state), call, returned.as_ref())?;
        if matches!(call, KvCall::Append(_)) {
            self.note_growth();
        }
        Some(next.number())
    }

    /// Appends to a text in place.
    fn carry_out(&self, state: State, classes: &mut dyn Iterator<Item = u32>) -> Option<State> {
        let mut held = state;
        let mut growing: Option<String> = None;
        for class in classes {
            if let (KvCall::Append(last), Some(_)) = (self.asked[class as usize].0, self.texts()) {
                let symbols = self.kv.symbols();
                let text = |symbol| symbols.text(symbol).unwrap_or_default();
                let front = || text(Symbol::numbered(held)).to_owned();
                growing.get_or_insert_with(front).push_str(text(last));
                continue;
            }
            let is_seen = !matches!(
                self.asked[class as usize].0,
                KvCall::Register(RegisterCall::Write(_))
            );
            if let Some(text) = growing.as_ref().filter(|_| is_seen) {
                let named = self.kv.symbols().find_text(text);
                held = named.map_or(ELSEWHERE, Symbol::number);
            }
            held = self.step_exactly(held, class)?;
            growing = growing.filter(|_| held == ELSEWHERE);
        }
        match growing {
            Some(text) => {
                let named = self.kv.symbols().name(&Value::Text(text));
                self.note_growth();
                Some(named.number())
            }
            None => Some(held),
        }
    }

    /// Its value differs from all symbols, which matters only to appends.
    fn knows_elsewhere(&self) -> bool {
        !self.appends
    }

    fn spread(&self, lasts: &mut Vec<u32>) -> Option<Prefixes> {
        self.extended.as_ref()?.spread(&self.kv.symbols(), lasts);
        let prefixes = self.texts().map(|texts| texts.prefixes.clone());
        Some(prefixes.unwrap_or_default())
    }

    fn forget(&self) {
        self.kv.symbols().keep_only(self.named);
        self.note_growth();
    }

    fn show(&self, state: State) -> Value {
        let symbols = self.kv.symbols();
        let texts = self.texts().filter(|_| state >= Prefixes::FIRST);
        match texts.and_then(|texts| texts.text(&symbols, state)) {
            Some((_, prefix)) => prefix.into(),
            None => symbols.value(Symbol::numbered(state)),
        }
    }
}
