//! Classifies one status field of an imported log. The field's kind, which follows from its name,
//! decides what a yes, a no or a number means: 5 in `grpc_code` is "not found", and 5 in
//! `exit_code` is an unknown outcome. Most other values are classified as texts, whatever the kind.

use self::Scalar::{No, Number, Other, Yes};
use super::codes::{http_outcome, outcome_word, sql_state};
use super::{Meaning, StatusKind, Vocabulary, is_no, is_nothing};
use crate::synonyms::{self, normalize};
use crate::{Kind, Value};

/// The form of a status field's value. 1 and 0 are numbers here, because only some kinds of field
/// use them for yes and no.
#[derive(Clone, Copy)]
enum Scalar {
    Yes,
    No,
    Number(i64),
    Other,
}

impl Scalar {
    fn parse(text: &str) -> Scalar {
        if let Ok(number) = text.trim().parse() {
            return Number(number);
        }
        if is_no(text) {
            return No;
        }
        match &*normalize(text) {
            "true" | "yes" | "t" | "y" => Yes,
            _ => Other,
        }
    }

    fn of(value: &Value, text: &str) -> Scalar {
        match value {
            Value::Bool(true) => Yes,
            Value::Bool(false) => No,
            _ => Scalar::parse(text),
        }
    }
}

impl Vocabulary {
    pub(in crate::formats::outcome) fn classify_field(
        &mut self,
        field_kind: StatusKind,
        value: &Value,
    ) -> Meaning {
        if *value == Value::Null {
            return Meaning::Nothing;
        }
        // A shortcut for the most common statuses. The general path gives the same result.
        if field_kind == StatusKind::Status
            && let Some(word @ ("ok" | "fail" | "info")) = value.as_text()
        {
            return self.classify(word);
        }

        let text = value.to_text();
        if let Some(kind) = self.user_outcome(&text) {
            return Meaning::Outcome(kind);
        }
        if is_nothing(&text) {
            return Meaning::Nothing;
        }

        let scalar = Scalar::of(value, &text);
        match field_kind {
            StatusKind::Status => self.classify_status(scalar, &text),
            StatusKind::Ok => self.classify_success_flag(scalar, &text),
            StatusKind::Fail => self.classify_flag(Kind::Fail, scalar, &text),
            StatusKind::Info => self.classify_flag(Kind::Info, scalar, &text),
            StatusKind::Error => match scalar {
                No | Number(0) => Meaning::Nothing,
                // `error: true` does not say whether the operation took effect.
                Yes | Number(1) => Meaning::Outcome(Kind::Info),
                Number(_) | Other => self.classify_error(value, &text),
            },
            StatusKind::Limit => match scalar {
                // `timeout: true` says that time ran out. Any number, even 1, is a time limit.
                Yes => self.remember(&text, Some(Kind::Info)),
                No | Number(_) | Other => Meaning::Nothing,
            },
            StatusKind::Found => match scalar {
                No | Number(0) => Meaning::Absent,
                Yes | Number(_) | Other => Meaning::Nothing,
            },
            StatusKind::Replayed => Meaning::Nothing,
            StatusKind::Http | StatusKind::Grpc | StatusKind::SqlState | StatusKind::Zero => {
                match scalar {
                    Number(code) => self.classify_code(field_kind, code, &text),
                    Yes | No | Other => self.classify(&text),
                }
            }
        }
    }

    /// Classifies a field such as `status`. Its 0 and 1 may be codes of any meaning.
    fn classify_status(&mut self, scalar: Scalar, text: &str) -> Meaning {
        match scalar {
            Yes => self.remember(text, Some(Kind::Ok)),
            No => Meaning::Wrong(Kind::Fail),
            Number(_) | Other => self.classify(text),
        }
    }

    /// Classifies a field such as `ok` or `applied`.
    fn classify_success_flag(&mut self, scalar: Scalar, text: &str) -> Meaning {
        match scalar {
            Yes | Number(1) => self.remember(text, Some(Kind::Ok)),
            No | Number(0) => Meaning::Wrong(Kind::Fail),
            // A number above 1 counts the nodes that applied the operation, or names one.
            Number(2..) => Meaning::Nothing,
            Number(_) | Other => self.classify(text),
        }
    }

    /// Classifies a field such as `failed` or `timed_out`, which gives this outcome if it is set.
    fn classify_flag(&mut self, outcome: Kind, scalar: Scalar, text: &str) -> Meaning {
        match scalar {
            Yes | Number(1) => self.remember(text, Some(outcome)),
            // A flag that is not set says nothing. A number other than 0 or 1 is something else,
            // such as a time limit.
            No | Number(_) => Meaning::Nothing,
            Other => self.classify(text),
        }
    }

    /// Classifies a number in a field for codes.
    fn classify_code(&mut self, field_kind: StatusKind, code: i64, text: &str) -> Meaning {
        // `outcome` is `None` for a code that is not recognised.
        let outcome = match (field_kind, code) {
            // gRPC's code 5 is `NOT_FOUND`.
            (StatusKind::Grpc, 5) => return Meaning::Absent,
            (StatusKind::Grpc, _) => grpc_outcome(code),
            (StatusKind::SqlState, _) => sql_state(&format!("{code:05}")),
            (StatusKind::Zero, 0) => Some(Kind::Ok),
            // A field such as `error_code` may also hold an HTTP code, even 200.
            (StatusKind::Zero, _) => http_outcome(code).or(Some(Kind::Info)),
            // `classify` knows HTTP codes.
            _ => return self.classify(text),
        };
        self.remember(text, outcome)
    }

    /// Classifies the value of an error field. In a list or an object, the first element with a
    /// definite outcome decides, or else the last one that says anything.
    fn classify_error(&mut self, value: &Value, text: &str) -> Meaning {
        let inner: Vec<&Value> = match value {
            Value::List(all) => all.iter().collect(),
            // JavaScript and Go print an error as `{}`.
            Value::Map(all) if all.is_empty() => return Meaning::Unknown,
            Value::Map(all) => all.values().collect(),
            // The list `noerror` has words such as `ok`, by which the field denies an error.
            _ if synonyms::matches("noerror", "word", text) => return Meaning::Nothing,
            _ => return self.classify(text),
        };
        let mut found = Meaning::Nothing;
        for each in inner {
            match self.classify_field(StatusKind::Error, each) {
                Meaning::Nothing => {}
                known @ Meaning::Outcome(_) => return known,
                other => found = other,
            }
        }
        found
    }
}

fn grpc_outcome(code: i64) -> Option<Kind> {
    // The list `grpc` has the names of the codes, in the order of their numbers.
    let (_, name) = synonyms::words_in("grpc").nth(usize::try_from(code).ok()?)?;
    outcome_word(name)
}
