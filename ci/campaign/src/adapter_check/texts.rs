//! Lets `tribunal adapter check` warn if a system cannot store the long texts that its manifest
//! promises it can.
//!
//! Workloads write numbers. If the manifest has `large-values = true`, the driver gets some of them
//! padded to a long text: 15 becomes `"15:kT3…"`.
//!
//! The command performs operations until one of each kind has succeeded. That is not enough here:
//! most values stay numbers, so every kind can succeed although the system rejects all texts. So
//! the operations with a text are counted separately.

use tribunal_adapter::{Completion, Invocation};
use tribunal_judge::large_values::describe_text;
use tribunal_workload::{Padding, Sizes};

/// The outcomes of the operations in which the driver got a text.
pub struct TextTally {
    /// The rule that turns numbers into texts. `None` if all values stay numbers.
    padding: Option<Padding>,
    /// The number of operations with a text.
    sent: usize,
    /// The number of those that took effect.
    succeeded: usize,
    /// The last operation with a text that ended with an error, in words.
    last_failure: Option<String>,
}

impl TextTally {
    /// Creates an empty tally. `sizes` and `seed` must be those of the run, because they decide
    /// which numbers become texts.
    pub fn new(sizes: Sizes, seed: u64) -> TextTally {
        TextTally {
            padding: Padding::new(sizes, seed),
            sent: 0,
            succeeded: 0,
            last_failure: None,
        }
    }

    /// Counts a completed operation if the driver got a text in it. `invocation` still has the
    /// workload's numbers.
    pub fn add(&mut self, invocation: &Invocation, completion: &Completion) {
        let Some(padding) = &self.padding else {
            return;
        };
        // An operation such as a cas can have several texts. One is enough for the message.
        let Some((number, text)) = padding.texts_in(invocation).pop() else {
            return;
        };

        self.sent += 1;
        match completion {
            Completion::Ok(_) => self.succeeded += 1,
            // A cas found another value, or a transaction had a conflict. That is no error, and
            // says nothing about texts.
            Completion::Refused(_) => {}
            Completion::Fail(why) | Completion::Info(why) => {
                let operation = &invocation.f;
                let value = describe_text(number, &text);
                self.last_failure =
                    Some(format!("`{operation}` got {value}, and failed: {why:.200}"));
            }
        }
    }

    /// Returns a clause to append to the command's line about the operations that it performed.
    /// Empty if none had a text.
    pub fn describe(&self) -> String {
        match self.sent {
            0 => String::new(),
            sent => format!("; {sent} with long texts (`large-values`)"),
        }
    }

    /// Returns a warning if the system seems to store only numbers: an operation with a text has
    /// failed, and none has succeeded.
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

        // With `Small`, all values stay numbers. With `Large`, all become texts.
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
