//! Assigns numbers to the calls of a register, or of one key of a store.
//!
//! [`Naming`](super::naming::Naming) does the same for any specification. But most histories are of
//! registers, whose values are their states here, so that an append copies nothing.

use std::sync::atomic::{AtomicUsize, Ordering};

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use super::extended::{Extended, Texts};
use super::object::{Class, ELSEWHERE, Object, Prefixes, State, Steps};
use crate::linearizability::guard::Bytes;
use crate::specification::{Effect, Kv, KvCall, RegisterCall, RegisterReturn, Specification};
use crate::symbols::{Known, Symbol, Symbols};

type Asked = (KvCall, Option<RegisterReturn<Symbol>>);

pub(crate) struct KvNaming {
    steps: KvSteps,
    classes: Vec<Class>,
    numbers: FxHashMap<Asked, u32>,
}

/// The steps of a key. A state has the number of its symbol.
struct KvSteps {
    kv: Kv,
    asked: Vec<Asked>,
    appends: bool,
    extended: Option<Extended>,
    named: Known,
    /// Their additional size now, which is checked before every move.
    grown: AtomicUsize,
}

impl KvNaming {
    pub(crate) fn new(initial: &Value) -> Self {
        let mut symbols = Symbols::default();
        let initial = symbols.name(initial);
        KvNaming {
            steps: KvSteps {
                kv: Kv::new(initial, symbols),
                asked: Vec::new(),
                appends: false,
                extended: None,
                named: Known::default(),
                grown: AtomicUsize::new(0),
            },
            classes: Vec::new(),
            numbers: FxHashMap::default(),
        }
    }

    pub(crate) fn initial(&self) -> Symbol {
        self.steps.kv.initial()
    }

    pub(crate) fn name(&mut self, value: &Value) -> Symbol {
        self.steps.kv.symbols_mut().name(value)
    }

    pub(crate) fn class(&mut self, call: KvCall, returned: Option<RegisterReturn<Symbol>>) -> u32 {
        if let Some(&class) = self.numbers.get(&(call, returned)) {
            return class;
        }
        let unknown = returned.map(|_| self.class(call, None));
        let number = self.classes.len() as u32;
        let effect = self.steps.kv.effect(&call, returned.as_ref());
        self.classes.push(Class {
            effect: effect.map(Symbol::number),
            is_known: returned.is_some(),
            unknown: unknown.unwrap_or(number),
        });
        self.numbers.insert((call, returned), number);
        self.steps.asked.push((call, returned));
        self.steps.appends |= matches!(call, KvCall::Append(_));
        number
    }

    pub(crate) fn object(mut self) -> Object {
        self.steps.extended = self.extended();
        if self.steps.extended.is_some() {
            for (class, (call, _)) in self.classes.iter_mut().zip(&self.steps.asked) {
                if matches!(call, KvCall::Append(_)) {
                    class.effect = Effect::Total;
                }
            }
        }
        self.steps.named = self.steps.kv.symbols().known();
        Object {
            initial: self.initial().number(),
            classes: self.classes,
            steps: Box::new(self.steps),
        }
    }

    /// The prefixes of values, if there are appends and none can be refused: all values are lists,
    /// or all are texts.
    fn extended(&mut self) -> Option<Extended> {
        if !self.steps.appends {
            return None;
        }
        let (mut written, mut appended) = (vec![self.initial()], Vec::new());
        for (call, _) in &self.steps.asked {
            match *call {
                KvCall::Register(RegisterCall::Write(to) | RegisterCall::Cas { to, .. }) => {
                    written.push(to);
                }
                KvCall::Register(RegisterCall::Read) => {}
                KvCall::Append(last) => appended.push(last),
            }
        }
        let symbols = self.steps.kv.symbols_mut();
        let are_all = |is: fn(&Symbols, Symbol) -> bool| {
            let mut written = written.iter();
            written.all(|&it| it == Symbol::NULL || is(symbols, it))
        };
        let mut are_texts = appended.iter().map(|&last| symbols.is_text(last));
        if are_all(Symbols::is_list) && are_texts.clone().all(|is_text| !is_text) {
            return Some(Extended::Lists);
        }
        let are_texts = are_all(Symbols::is_text) && are_texts.all(|is_text| is_text);
        are_texts.then(|| Texts::new(symbols))?.map(Extended::Texts)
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
        Some(
            self.texts()
                .map(|texts| texts.prefixes.clone())
                .unwrap_or_default(),
        )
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
