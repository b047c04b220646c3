//! Reads the operations on a register, or on one key of a store.

use std::sync::Arc;

use tribunal_histories::{FailedCas, Header, Nil, Value};

use super::kv::KvNaming;
use super::object::Object;
use super::reading::{Answer, Class, Reading, Unexpected};
use crate::specification::reading::{done, done_or_refused, old_and_new};
use crate::specification::{Asked, KvCall, RegisterCall, RegisterReturn};
use crate::symbols::Symbol;

pub(super) struct KvReading {
    naming: KvNaming,
    nil: Nil,
    failed_cas: FailedCas,
}

impl KvReading {
    pub(super) fn new(header: &Header, nil: Nil) -> Self {
        KvReading {
            naming: KvNaming::new(&header.initial),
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
            (Value::Null, Nil::Initial) => self.naming.initial(),
            _ => self.naming.name(value),
        }
    }
}

impl Reading for KvReading {
    fn class(&mut self, asked: Asked<'_>, answer: Answer<'_>) -> Result<Class, Unexpected> {
        use RegisterReturn::{Done, Mismatch};
        let call = self.call(asked).map_err(Unexpected::asked)?;
        let is_read = call == KvCall::Register(RegisterCall::Read);
        let is_cas = matches!(call, KvCall::Register(RegisterCall::Cas { .. }));
        let returned = match answer {
            Answer::Ok(Value::Null) if is_read && self.nil == Nil::Unknown => {
                return Ok(Class::Nothing);
            }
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
            Answer::Failed | Answer::Unknown => {
                return Ok(Class::Unsaid(self.naming.class(call, None)));
            }
        };
        Ok(Class::Said(self.naming.class(call, Some(returned))))
    }

    fn finish(self: Box<Self>) -> Arc<Object> {
        Arc::new(self.naming.object())
    }
}
