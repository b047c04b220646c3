//! User-defined specifications. They are checked, described and drawn like the built-in ones.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use tribunal_histories::{Header, Nil};

use crate::linearizability::calls::decoder::OpDecoder;
use crate::linearizability::calls::recorded::plain_decoder;
use crate::model::{ModelSpec, keys};
use crate::specification::Recorded;

/// A function that creates the decoder for the operations of one key.
type NewDecoder = fn(&Header, Nil) -> Result<Box<dyn OpDecoder>, String>;

/// A user-defined specification, identified by its name. Create one with
/// [`Spec::own`](crate::Spec::own) or [`ModelSpec::spec`].
#[derive(Clone, Copy)]
pub struct CustomSpec(Definition);

/// The source of a specification: a Rust type, or a model that is known only at run time.
#[derive(Clone, Copy)]
enum Definition {
    Type(&'static SpecInfo),
    Model(&'static ModelSpec),
}

struct SpecInfo {
    name: &'static str,
    about: &'static str,
    functions: &'static [&'static str],
    decoder: NewDecoder,
}

impl CustomSpec {
    /// Creates a specification from a Rust type. Its description is leaked, so it lives until the
    /// program ends.
    pub(crate) fn new<S: Recorded>(
        name: &'static str,
        about: &'static str,
        functions: &'static [&'static str],
    ) -> CustomSpec {
        CustomSpec(Definition::Type(Box::leak(Box::new(SpecInfo {
            name,
            about,
            functions,
            decoder: plain_decoder::<S>,
        }))))
    }

    pub(crate) const fn of_model(model: &'static ModelSpec) -> CustomSpec {
        CustomSpec(Definition::Model(model))
    }

    pub(crate) const fn model(self) -> Option<&'static ModelSpec> {
        match self.0 {
            Definition::Type(_) => None,
            Definition::Model(model) => Some(model),
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self.0 {
            Definition::Type(info) => info.name,
            Definition::Model(model) => model.name(),
        }
    }

    pub(crate) const fn about(self) -> &'static str {
        match self.0 {
            Definition::Type(info) => info.about,
            Definition::Model(_) => "the operations of a model",
        }
    }

    pub(crate) fn functions(self) -> &'static [&'static str] {
        match self.0 {
            Definition::Type(info) => info.functions,
            Definition::Model(model) => model.functions(),
        }
    }

    /// Creates the decoder for one key. For a model, only live checks call this; a complete history
    /// is split into keys elsewhere.
    pub(crate) fn decoder(self, header: &Header, nil: Nil) -> Result<Box<dyn OpDecoder>, String> {
        match self.0 {
            Definition::Type(info) => (info.decoder)(header, nil),
            Definition::Model(model) => Ok(keys::live_decoder(model)),
        }
    }
}

impl PartialEq for CustomSpec {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for CustomSpec {}

impl PartialOrd for CustomSpec {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for CustomSpec {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl Hash for CustomSpec {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

impl fmt::Debug for CustomSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use tribunal_histories::{History, Value};

    use crate::specification::{RawCall, Recorded, Specification};
    use crate::{Checker, Conclusion, Limits, Spec};

    /// A register that holds the largest number that it was given.
    #[derive(Clone, Debug)]
    struct Largest;

    impl Specification for Largest {
        type State = i64;
        /// A number to hold, or `None` for a read.
        type Call = Option<i64>;
        type Return = i64;

        fn initial(&self) -> i64 {
            0
        }

        fn step(&self, state: &i64, call: &Option<i64>, told: Option<&i64>) -> Option<i64> {
            let now = call.map_or(*state, |given| given.max(*state));
            told.is_none_or(|told| *told == now).then_some(now)
        }
    }

    impl Recorded for Largest {
        const FUNCTIONS: &'static [&'static str] = &["give", "read"];

        fn holding(_: &Value) -> Result<Self, String> {
            Ok(Largest)
        }

        fn call(&self, asked: RawCall<'_>) -> Result<Option<i64>, String> {
            match asked.argument {
                Value::Int(given) => Ok(Some(*given)),
                _ => Ok(None),
            }
        }

        fn returned(&self, _: &Option<i64>, value: &Value) -> Result<Option<i64>, String> {
            match value {
                Value::Int(told) => Ok(Some(*told)),
                other => Err(format!("a number, found {other}")),
            }
        }

        fn show(&self, state: &i64) -> Value {
            Value::Int(*state)
        }
    }

    #[test]
    fn a_specification_of_ones_own_judges_histories_and_shows_what_is_wrong() {
        let spec = Spec::own::<Largest>("largest", "the largest number", Largest::FUNCTIONS);
        let judged = |last: i64| {
            let events = [
                ("invoke", "give", "5"),
                ("ok", "give", "5"),
                ("invoke", "give", "3"),
                ("ok", "give", "5"),
                ("invoke", "read", "null"),
                ("ok", "read", &last.to_string()),
            ];
            let mut text = String::from(
                "{\"format\":\"tribunal-history\",\"version\":1,\"workload\":\"largest\"}\n",
            );
            for (index, (kind, f, value)) in events.iter().enumerate() {
                text += &format!(
                    "{{\"index\":{index},\"time\":{index},\"process\":0,\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n"
                );
            }
            let history = History::read(text.as_bytes(), std::path::Path::new("h")).unwrap();
            Checker::Order(spec)
                .judge(&history, None, None, Limits::default())
                .unwrap()
        };
        assert_eq!(judged(5).verdict, Conclusion::Valid);
        let refuted = judged(3);
        assert_eq!(refuted.verdict, Conclusion::Invalid);
        assert!(refuted.witness.unwrap().1.contains("read"));
    }
}
