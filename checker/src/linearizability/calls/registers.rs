//! Reads the operations on a register, or on one key of a store.

use std::sync::Arc;

use rustc_hash::FxHashMap;
use tribunal_histories::{FailedCas, Header, Nil, Value};

use super::kv::{self, Exchange};
use super::object::Object;
use super::reading::{Answer, Class, Reading, Unexpected};
use crate::specification::reading::{done, done_or_refused, old_and_new};
use crate::specification::{Asked, KvCall, RegisterCall, RegisterReturn};
use crate::symbols::{Symbol, Symbols};

/// Converts operations to calls on symbols.
pub(crate) struct RegisterParser {
    symbols: Symbols,
    pub(crate) initial: Symbol,
    nil: Nil,
    failed_cas: FailedCas,
}

impl RegisterParser {
    pub(crate) fn new(header: &Header, nil: Nil) -> Self {
        let mut symbols = Symbols::default();
        RegisterParser {
            initial: symbols.name(&header.initial),
            symbols,
            nil,
            failed_cas: header.failed_cas,
        }
    }

    fn call(&mut self, asked: Asked<'_>) -> Result<KvCall, String> {
        let argument = asked.argument;
        Ok(KvCall::Register(match asked.f {
            "read" => RegisterCall::Read,
            "write" => RegisterCall::Write(self.name(argument)),
            "delete" => RegisterCall::Write(self.name(&Value::Null)),
            "append" => return Ok(KvCall::Append(self.name(argument))),
            _ => {
                let (from, to) = old_and_new(argument)?;
                let (from, to) = (self.name(from), self.name(to));
                RegisterCall::Cas { from, to }
            }
        }))
    }

    /// Nil means the initial value, unless the history defines it as no information.
    fn name(&mut self, value: &Value) -> Symbol {
        match (value, self.nil) {
            (Value::Null, Nil::Initial) => self.initial,
            _ => self.symbols.name(value),
        }
    }

    /// The call of an operation, and its answer if it has one; `None` for a read without information.
    pub(crate) fn parse(
        &mut self,
        asked: Asked<'_>,
        answer: Answer<'_>,
    ) -> Result<Option<Exchange>, Unexpected> {
        use RegisterReturn::{Done, Mismatch};
        let call = self.call(asked).map_err(Unexpected::asked)?;
        let is_read = call == KvCall::Register(RegisterCall::Read);
        let is_cas = matches!(call, KvCall::Register(RegisterCall::Cas { .. }));
        let returned = match answer {
            Answer::Ok(Value::Null) if is_read && self.nil == Nil::Unknown => return Ok(None),
            Answer::Ok(value) if is_read => RegisterReturn::Value(self.name(value)),
            Answer::Ok(value) if is_cas => {
                match done_or_refused(value, asked.argument).map_err(Unexpected::answered)? {
                    true => Done,
                    false => Mismatch,
                }
            }
            Answer::Ok(value) => {
                done(value, asked.argument).map_err(Unexpected::answered)?;
                Done
            }
            Answer::Failed if is_cas && self.failed_cas == FailedCas::Observed => Mismatch,
            Answer::Failed | Answer::Unknown => return Ok(Some((call, None))),
        };
        Ok(Some((call, Some(returned))))
    }
}

pub(super) struct KvReading {
    parser: RegisterParser,
    /// Each class, with the number of the same call with an unknown answer.
    classes: Vec<(Exchange, u32)>,
    numbers: FxHashMap<Exchange, u32>,
}

impl KvReading {
    pub(super) fn new(header: &Header, nil: Nil) -> Self {
        KvReading {
            parser: RegisterParser::new(header, nil),
            classes: Vec::new(),
            numbers: FxHashMap::default(),
        }
    }

    fn number(&mut self, exchange @ (call, returned): Exchange) -> u32 {
        if let Some(&class) = self.numbers.get(&exchange) {
            return class;
        }
        let unknown = returned.map(|_| self.number((call, None)));
        let number = self.classes.len() as u32;
        self.classes.push((exchange, unknown.unwrap_or(number)));
        self.numbers.insert(exchange, number);
        number
    }
}

impl Reading for KvReading {
    fn class(&mut self, asked: Asked<'_>, answer: Answer<'_>) -> Result<Class, Unexpected> {
        Ok(match self.parser.parse(asked, answer)? {
            Some(exchange @ (_, Some(_))) => Class::Said(self.number(exchange)),
            Some(exchange) => Class::Unsaid(self.number(exchange)),
            None => Class::Nothing,
        })
    }

    fn finish(self: Box<Self>) -> Arc<Object> {
        Arc::new(kv::object(
            self.parser.initial,
            self.parser.symbols,
            &self.classes,
        ))
    }
}
