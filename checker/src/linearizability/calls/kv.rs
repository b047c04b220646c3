//! Assigns numbers to the calls of a register, or of one key of a store.
//!
//! [`Naming`](super::naming::Naming) does the same for any specification. But most histories are of
//! registers, and most of their calls have one or two values, which identify them without a hash.

use std::sync::atomic::{AtomicUsize, Ordering};

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use super::extended::Extended;
use super::object::{Class, ELSEWHERE, Object, State, Steps};
use crate::linearizability::guard::Bytes;
use crate::specification::{Effect, Kv, KvCall, RegisterCall, RegisterReturn, Specification};
use crate::symbols::{Known, Symbol, Symbols};

const NONE: u32 = u32::MAX;

type Asked = (KvCall, Option<RegisterReturn<Symbol>>);

#[derive(Debug)]
pub(crate) struct KvNaming {
    steps: KvSteps,
    classes: Vec<Class>,
    /// A read and a write of each value, with known answers. The next class has an unknown one.
    by_value: Vec<[u32; 2]>,
    others: FxHashMap<Asked, u32>,
}

/// The steps of a key. A state has the number of its symbol.
#[derive(Debug)]
struct KvSteps {
    kv: Kv,
    asked: Vec<Asked>,
    appends: bool,
    extended: Extended,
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
                extended: Extended::Unknown,
                named: Known::default(),
                grown: AtomicUsize::new(0),
            },
            classes: Vec::new(),
            by_value: Vec::new(),
            others: FxHashMap::default(),
        }
    }

    pub(crate) fn initial(&self) -> Symbol {
        self.steps.kv.initial()
    }

    pub(crate) fn name(&mut self, value: &Value) -> Symbol {
        self.steps.kv.symbols_mut().name(value)
    }

    pub(crate) fn class(&mut self, call: KvCall, returned: Option<RegisterReturn<Symbol>>) -> u32 {
        use RegisterCall::{Read, Write};
        let about = match (call, returned) {
            (KvCall::Register(Read), Some(RegisterReturn::Value(seen))) => Some((seen, 0)),
            (KvCall::Register(Write(value)), Some(RegisterReturn::Done) | None) => Some((value, 1)),
            _ => None,
        };
        let Some((value, kind)) = about else {
            return self.other((call, returned));
        };
        let value = value.number() as usize;
        if self.by_value.len() <= value {
            self.by_value.resize(value + 1, [NONE; 2]);
        }
        if self.by_value[value][kind] == NONE {
            let known = match kind {
                0 => returned,
                _ => Some(RegisterReturn::Done),
            };
            let unknown = self.classes.len() as u32 + 1;
            self.by_value[value][kind] = self.add(call, known, unknown);
            self.add(call, None, unknown);
        }
        self.by_value[value][kind] + u32::from(returned.is_none())
    }

    fn other(&mut self, (call, returned): Asked) -> u32 {
        if let Some(&class) = self.others.get(&(call, returned)) {
            return class;
        }
        // Calls with different answers are equal if the answer is unknown.
        let unknown = match self.others.get(&(call, None)) {
            Some(&unknown) => unknown,
            None => self.add(call, None, self.classes.len() as u32),
        };
        self.others.insert((call, None), unknown);
        if returned.is_none() {
            return unknown;
        }
        let class = self.add(call, returned, unknown);
        self.others.insert((call, returned), class);
        class
    }

    /// Adds a class. `unknown` is the class of the same call with an unknown answer.
    fn add(&mut self, call: KvCall, returned: Option<RegisterReturn<Symbol>>, unknown: u32) -> u32 {
        let number = self.classes.len() as u32;
        let effect = self.steps.kv.effect(&call, returned.as_ref());
        self.classes.push(Class {
            effect: effect.map(Symbol::number),
            is_known: returned.is_some(),
            unknown,
        });
        self.steps.asked.push((call, returned));
        self.steps.appends |= matches!(call, KvCall::Append(_));
        number
    }

    pub(crate) fn object(mut self) -> Object {
        if let Some(extended) = self.extended() {
            for (class, (call, _)) in self.classes.iter_mut().zip(&self.steps.asked) {
                if matches!(call, KvCall::Append(_)) {
                    class.effect = Effect::Total;
                }
            }
            self.steps.extended = extended;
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
        are_texts.then(|| Extended::texts(symbols, &written, &appended))
    }
}

impl KvSteps {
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
    /// If the prefixes of values are known, every state that can lead to an answer has a name. So
    /// an append to any other state leaves another such state.
    fn step(&self, state: State, class: u32) -> Option<State> {
        let (KvCall::Append(last), true) = (self.asked[class as usize].0, self.extended.is_known())
        else {
            return self.step_exactly(state, class);
        };
        if state == ELSEWHERE {
            return Some(ELSEWHERE);
        }
        let state = Symbol::numbered(state);
        let next = self.extended.append(&self.kv.symbols(), state, last);
        // The answers of calls do not contain later names.
        let next = next.filter(|&next| self.named.includes(next));
        Some(next.map_or(ELSEWHERE, Symbol::number))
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
            if let (KvCall::Append(last), Extended::Texts(_)) =
                (self.asked[class as usize].0, &self.extended)
            {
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

    fn spread(&self, lasts: &mut Vec<u32>) -> bool {
        self.extended.spread(&self.kv.symbols(), lasts)
    }

    fn forget(&self) {
        self.kv.symbols().keep_only(self.named);
        self.note_growth();
    }

    fn show(&self, state: State) -> Value {
        self.kv.symbols().value(Symbol::numbered(state))
    }
}
