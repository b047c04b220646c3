//! Decodes the operations on a register, or on one key of a store.
//!
//! `RegisterParser` turns an operation into a call and a response, with interned values.
//! `KvDecoder` then numbers the distinct pairs of call and response, which are the *classes*.
//!
//! A delete becomes a write of nil. The history's header says what nil means:
//!
//! | header | nil in an argument, or a delete | a read of nil |
//! |---|---|---|
//! | `Nil::Initial` | the initial value | returned the initial value |
//! | `Nil::Unknown` | nil itself | reveals nothing, and is dropped |

use std::sync::Arc;

use rustc_hash::FxHashMap;
use tribunal_histories::{FailedCas, Header, Nil, Value};

use super::decoder::{DecodeError, Decoded, OpClass, OpDecoder, RawAnswer};
use super::kv::{self, KvClass, KvExchange};
use super::object::Object;
use crate::interner::{Interner, Symbol};
use crate::specification::parse::{done_or_refused, expect_done, old_and_new};
use crate::specification::{KvCall, RawCall, RegisterCall, RegisterReturn};

/// The response of a delete that removed the key. `Kv` defines `Mismatch` for a write as "the key
/// held another value than the written one", which here is nil.
const REMOVED_ONE: RegisterReturn<Symbol> = RegisterReturn::Mismatch;

/// The response of a delete that found no key. `Kv` defines `Value` for a write as the value that
/// the key held before.
const REMOVED_NONE: RegisterReturn<Symbol> = RegisterReturn::Value(Symbol::NULL);

/// Converts operations to calls on symbols. A *symbol* is the number of an interned value.
pub(crate) struct RegisterParser {
    symbols: Interner,
    pub(crate) initial: Symbol,
    nil: Nil,
    failed_cas: FailedCas,
}

impl RegisterParser {
    pub(crate) fn new(header: &Header, nil: Nil) -> Self {
        let mut symbols = Interner::default();
        RegisterParser {
            initial: symbols.name(&header.initial),
            symbols,
            nil,
            failed_cas: header.failed_cas,
        }
    }

    fn parse_call(&mut self, raw: RawCall<'_>) -> Result<KvCall, String> {
        let argument = raw.argument;
        Ok(KvCall::Register(match raw.f {
            "read" => RegisterCall::Read,
            "write" => RegisterCall::Write(self.intern(argument)),
            "delete" => RegisterCall::Write(self.intern(&Value::Null)),
            "append" => return Ok(KvCall::Append(self.intern(argument))),
            // The only remaining operation is `cas`.
            _ => {
                let (from, to) = old_and_new(argument)?;
                let (from, to) = (self.intern(from), self.intern(to));
                RegisterCall::Cas { from, to }
            }
        }))
    }

    /// Interns a value, and treats nil as in the table above.
    fn intern(&mut self, value: &Value) -> Symbol {
        match (value, self.nil) {
            (Value::Null, Nil::Initial) => self.initial,
            _ => self.symbols.name(value),
        }
    }

    /// Parses the response of a delete that reports how many keys it removed: 1, or else 0 or
    /// false.
    fn parse_removed(&self, raw: RawCall<'_>, answer: &Value) -> Option<RegisterReturn<Symbol>> {
        // A completion that repeats the argument is a mere acknowledgement, and no count.
        if raw.f != "delete" || answer == raw.argument {
            return None;
        }
        let returned = match answer {
            Value::Int(1) => REMOVED_ONE,
            Value::Int(0) | Value::Bool(false) => REMOVED_NONE,
            _ => return None,
        };

        // Both responses take nil to mean a missing key. With another initial value, the state
        // cannot show whether the key exists, so ignore the count.
        if self.initial != Symbol::NULL {
            return Some(RegisterReturn::Done);
        }
        Some(returned)
    }

    /// Returns the call of an operation, with its response if it has one. Returns `None` for a read
    /// that reveals nothing.
    pub(crate) fn parse(
        &mut self,
        raw: RawCall<'_>,
        answer: RawAnswer<'_>,
    ) -> Decoded<Option<KvExchange>> {
        use RegisterReturn::{Done, Mismatch};
        let call = self.parse_call(raw).map_err(DecodeError::InCall)?;
        let is_read = call == KvCall::Register(RegisterCall::Read);
        let is_cas = matches!(call, KvCall::Register(RegisterCall::Cas { .. }));
        let returned = match answer {
            RawAnswer::Ok(Value::Null) if is_read && self.nil == Nil::Unknown => return Ok(None),
            RawAnswer::Ok(value) if is_read => RegisterReturn::Value(self.intern(value)),
            // A cas that returned false found another value. Any acknowledgement means success.
            RawAnswer::Ok(value) if is_cas => done_or_refused(value, raw.argument, Done, Mismatch)
                .map_err(DecodeError::InAnswer)?,
            RawAnswer::Ok(value) if let Some(told) = self.parse_removed(raw, value) => told,
            RawAnswer::Ok(value) => {
                expect_done(value, raw.argument).map_err(DecodeError::InAnswer)?;
                Done
            }
            // The header may declare that a cas fails only if it finds another value.
            RawAnswer::Failed if is_cas && self.failed_cas == FailedCas::Observed => Mismatch,
            RawAnswer::Failed | RawAnswer::Unknown => return Ok(Some((call, None))),
        };
        Ok(Some((call, Some(returned))))
    }
}

/// Sorts the operations on one key into classes, which have the same call and response.
pub(super) struct KvDecoder {
    parser: RegisterParser,
    classes: Vec<KvClass>,
    numbers: FxHashMap<KvExchange, u32>,
}

impl KvDecoder {
    pub(super) fn new(header: &Header, nil: Nil) -> Self {
        KvDecoder {
            parser: RegisterParser::new(header, nil),
            classes: Vec::new(),
            numbers: FxHashMap::default(),
        }
    }

    /// Returns the number of a class, and adds the class if it is new.
    fn intern(&mut self, exchange @ (call, returned): KvExchange) -> u32 {
        if let Some(&class) = self.numbers.get(&exchange) {
            return class;
        }

        // The checker also looks at prefixes of the history, in which this call may still be open.
        // So a call with a response needs a second class without one.
        let without_response = returned.map(|_| self.intern((call, None)));
        let number = self.classes.len() as u32;
        let unknown = without_response.unwrap_or(number);
        self.classes.push(KvClass { exchange, unknown });
        self.numbers.insert(exchange, number);
        number
    }
}

impl OpDecoder for KvDecoder {
    fn classify(&mut self, raw: RawCall<'_>, answer: RawAnswer<'_>) -> Decoded<OpClass> {
        Ok(match self.parser.parse(raw, answer)? {
            Some(exchange @ (_, Some(_))) => OpClass::Answered(self.intern(exchange)),
            Some(exchange) => OpClass::Unanswered(self.intern(exchange)),
            None => OpClass::Nothing,
        })
    }

    fn finish(self: Box<Self>) -> Arc<Object> {
        let (initial, symbols) = (self.parser.initial, self.parser.symbols);
        Arc::new(kv::object_of(initial, symbols, &self.classes))
    }
}
