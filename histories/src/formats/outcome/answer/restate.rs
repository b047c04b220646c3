//! Rewrites a successful call as another operation, if only the specification of that operation
//! checks the call's response.
//!
//! | call | response | restated as |
//! |---|---|---|
//! | `delete` | 7, the removed value | `cas [7 nil]` |
//! | `swap 7` | nil, if the user says that it found no value | `cas [nil 7]` |
//! | `add 2` | 5, the new value | `add-and-get 2` |

use super::AnswerStyle;
use crate::formats::outcome::{PendingAnswer, Vocabulary};
use crate::objects::canonical_name;
use crate::{Choice, Question, Value};

/// The name of an addition that returns the new value.
const ADD_AND_GET: &str = "add-and-get";

/// The name by which flags refer to the responses of swaps.
const SWAP_ANSWER: &str = "swap.answer";

/// A successful call, rewritten as another operation whose specification checks its response.
pub(in crate::formats::outcome) struct Restated {
    pub(in crate::formats::outcome) f: &'static str,
    pub(in crate::formats::outcome) argument: Value,
    pub(in crate::formats::outcome) answer: Value,
}

impl Restated {
    fn cas(old: Value, new: Value) -> Restated {
        let both = Value::List(vec![old, new]);
        Restated {
            f: "cas",
            argument: both.clone(),
            answer: both,
        }
    }
}

impl AnswerStyle {
    pub(in crate::formats::outcome) fn restate(
        &mut self,
        call: &PendingAnswer,
        answer: &Value,
        words: &Vocabulary,
    ) -> Option<Restated> {
        // A delete that returns the removed value is a cas from that value to nil.
        if self.rules.numbers.is_removed_value(call) {
            return Some(Restated::cas(answer.clone(), Value::Null));
        }

        // To a specification, a swap that returns nil has an unknown result. If the user says that
        // it found no value, it is a cas from nil.
        if call.f == "swap" && *answer == Value::Null {
            let meaning = words.meanings.field(SWAP_ANSWER);
            self.has_unclear_swap |= meaning.is_none();
            let new = call
                .argument
                .clone()
                .filter(|_| meaning == Some("result"))?;
            return Some(Restated::cas(Value::Null, new));
        }

        // An addition that returns the new value is an `add-and-get`.
        let (Some(Value::Int(by)), Value::Int(_)) = (&call.argument, answer) else {
            return None;
        };
        let is_decrement = || canonical_name(&["decrement"], &call.f).is_some();
        self.rules.numbers.is_new_value(&call.f).then(|| Restated {
            f: ADD_AND_GET,
            argument: Value::Int(by.saturating_mul(if is_decrement() { -1 } else { 1 })),
            answer: answer.clone(),
        })
    }

    /// Returns the questions about two unclear kinds of response: deletes that always return no,
    /// and swaps that return nil. `tribunal verify` tries their answers, and asks the user if the
    /// verdicts differ.
    pub(in crate::formats) fn questions(&self) -> Vec<Question> {
        let mut questions = Vec::from_iter(self.number_answers.question());
        if self.has_unclear_swap {
            let topic = "whether a swap that returned nil has an unknown result (none), or found no \
                         value (result)";
            let answers = ["none", "result"].map(|it| Choice::field(SWAP_ANSWER, it));
            // The second answer only checks more, so it can only change a valid verdict.
            questions.push(Question::new(topic, answers).only_if_valid());
        }
        questions
    }
}
