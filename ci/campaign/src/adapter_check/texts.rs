//! Counts the operations in which the driver got a long text in place of a number, as it does with
//! `large-values`.
//!
//! Most values stay numbers, so every kind of operation can succeed although the system refuses all texts.

use tribunal_adapter::{Completion, Invocation};
use tribunal_judge::large_values::describe_text;
use tribunal_workload::{Padding, Sizes};

pub struct TextTally {
    /// The rule that turns numbers into texts. `None` if all values stay numbers.
    padding: Option<Padding>,
    /// The number of operations with a text, and the number that took effect.
    sent: usize,
    succeeded: usize,
    /// The last operation with a text that ended with an error, in words.
    last_failure: Option<String>,
}

impl TextTally {
    pub fn new(sizes: Sizes, seed: u64) -> TextTally {
        TextTally {
            padding: Padding::new(sizes, seed),
            sent: 0,
            succeeded: 0,
            last_failure: None,
        }
    }

    pub fn add(&mut self, invocation: &Invocation, done: &Completion) {
        let Some(padding) = &self.padding else {
            return;
        };
        let Some((number, text)) = padding.texts_in(invocation).pop() else {
            return;
        };

        self.sent += 1;
        match done {
            Completion::Ok(_) => self.succeeded += 1,
            Completion::Refused(_) => {}
            Completion::Fail(why) | Completion::Info(why) => {
                let (f, text) = (&invocation.f, describe_text(number, &text));
                self.last_failure = Some(format!("`{f}` got {text}, and failed: {why:.200}"));
            }
        }
    }

    /// Returns the end of the report's line about the operations.
    pub fn describe(&self) -> String {
        match self.sent {
            0 => String::new(),
            sent => format!("; {sent} with long texts (`large-values`)"),
        }
    }

    /// Returns a warning if the system seems to take only numbers.
    pub fn doubt(&self) -> Option<String> {
        let failure = self.last_failure.as_ref()?;
        if self.succeeded > 0 {
            return None;
        }
        Some(format!(
            "no operation with a long text took effect. If the system stores only numbers, set \
             `large-values = false` under [client]. {failure}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use tribunal_histories::Value;

    use super::*;

    #[test]
    fn a_system_is_doubted_until_it_takes_a_text() {
        let operation = |f: &str, value| Invocation {
            f: f.to_owned(),
            key: Value::Int(1),
            value,
        };
        let write = operation("write", Value::Int(15));
        let failed = Completion::Info("not a number".to_owned());

        let mut small = TextTally::new(Sizes::Small, 1);
        small.add(&write, &failed);
        assert_eq!((small.describe(), small.doubt()), (String::new(), None));

        let mut large = TextTally::new(Sizes::Large, 1);
        large.add(&write, &failed);
        large.add(
            &operation("read", Value::Null),
            &Completion::Ok(Value::Null),
        );
        let doubt = large.doubt().unwrap();
        assert!(doubt.contains("`write` got 15 as \"15:"), "{doubt}");

        large.add(&write, &Completion::Ok(Value::Null));
        assert_eq!(large.doubt(), None);
        assert_eq!(large.describe(), "; 2 with long texts (`large-values`)");
    }
}
