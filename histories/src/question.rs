//! Questions about a file that has several possible readings, and the answers that the user can
//! give.
//!
//! An answer is data, so that a program can try it. It is displayed as the flags that say the same.

use std::fmt;

use crate::escape::shell_flag;
use crate::formats::RealOrder;
use crate::{Kind, Nil, OpenQuestion, Value};

/// One statement about how to read a file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Choice {
    /// The name of a field, and [its meaning](crate::Meanings::say_field).
    Field(String, String),
    /// The file's name for an operation, and the usual one.
    Operation(String, String),
    /// A word for an outcome, and [what it stands for](crate::Meanings::say).
    Outcome(String, Kind),
    /// True if a line that repeats another is left out.
    DropsRepeats(bool),
    /// The real order of a log of events.
    Order(RealOrder),
    /// The meaning of a read of nil.
    Nil(Nil),
    /// The initial value of the keys; `None` if that is unknown.
    Initial(Option<Value>),
    /// The name of the specification.
    Spec(String),
}

/// The choices that settle a question in one way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The choices. Of two about the same thing, the later one counts.
    pub choices: Vec<Choice>,
}

/// A question about how to read a file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Question {
    /// A whole question if the file cannot be read without an answer. Otherwise, it completes the
    /// sentence "The verdict depends on …".
    pub topic: String,
    /// The possible answers. A history that has this question was read as the first one says.
    pub answers: Vec<Answer>,
    /// `Some(true)` if the question matters only for a valid history, and `Some(false)` if only for
    /// an invalid one.
    pub if_valid: Option<bool>,
    /// True if other answers are possible, so that the listed ones cannot settle the question.
    pub is_open_ended: bool,
}

impl Choice {
    /// Creates the choice that the field `name` has this meaning.
    pub fn field(name: &str, meaning: &str) -> Choice {
        Choice::Field(name.to_owned(), meaning.to_owned())
    }

    /// Creates the choice that the file's operation `word` is the operation `meaning`.
    pub fn operation(word: &str, meaning: &str) -> Choice {
        Choice::Operation(word.to_owned(), meaning.to_owned())
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (flag, value) = match self {
            Choice::Field(name, meaning) => ("--field", format!("{name}={meaning}")),
            Choice::Operation(word, meaning) => ("--op", format!("{word}={meaning}")),
            Choice::Outcome(word, Kind::Ok) => ("--outcome", format!("{word}=ok")),
            Choice::Outcome(word, Kind::Fail) => ("--outcome", format!("{word}=fail")),
            Choice::Outcome(word, _) => ("--outcome", format!("{word}=info")),
            Choice::DropsRepeats(true) => ("--repeated-lines", "drop".to_owned()),
            Choice::DropsRepeats(false) => ("--repeated-lines", "keep".to_owned()),
            Choice::Order(RealOrder::Lines) => ("--order", "file".to_owned()),
            Choice::Order(RealOrder::Times) => ("--order", "time".to_owned()),
            Choice::Nil(Nil::Initial) => ("--nil", "initial".to_owned()),
            Choice::Nil(Nil::Unknown) => ("--nil", "unknown".to_owned()),
            Choice::Initial(Some(value)) => ("--initial", value.to_string()),
            Choice::Initial(None) => ("--initial", "unknown".to_owned()),
            Choice::Spec(name) => ("--spec", name.clone()),
        };
        f.write_str(&shell_flag(flag, value))
    }
}

impl Answer {
    /// Appends the choices of another answer.
    #[must_use]
    pub fn and(mut self, more: &Answer) -> Answer {
        self.choices.extend_from_slice(&more.choices);
        self
    }

    /// Returns true if the answer makes the outcome of some operations unknown, which excuses many
    /// violations.
    pub fn casts_doubt(&self) -> bool {
        let mut choices = self.choices.iter();
        choices.any(|it| matches!(it, Choice::Outcome(_, Kind::Info)))
    }
}

impl From<Choice> for Answer {
    fn from(choice: Choice) -> Answer {
        Answer::from_iter([choice])
    }
}

impl FromIterator<Choice> for Answer {
    fn from_iter<T: IntoIterator<Item = Choice>>(choices: T) -> Answer {
        Answer {
            choices: Vec::from_iter(choices),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.choices.iter().map(Choice::to_string)).join(" "))
    }
}

impl Question {
    /// Creates a question that matters for either verdict, with all its answers.
    pub fn new(topic: impl Into<String>, answers: impl IntoIterator<Item: Into<Answer>>) -> Self {
        Question {
            topic: topic.into(),
            answers: answers.into_iter().map(Into::into).collect(),
            if_valid: None,
            is_open_ended: false,
        }
    }

    /// Creates a doubt about one verdict that no flag can settle.
    pub(crate) fn without_answers(topic: impl Into<String>, is_valid: bool) -> Self {
        Question::new(topic, Vec::<Answer>::new()).limited_to(is_valid, true)
    }

    /// Limits the question to one verdict.
    #[must_use]
    pub fn limited_to(mut self, is_valid: bool, is_open_ended: bool) -> Self {
        (self.if_valid, self.is_open_ended) = (Some(is_valid), is_open_ended);
        self
    }

    /// The flags of each answer.
    pub fn flags(&self) -> Vec<String> {
        self.answers.iter().map(Answer::to_string).collect()
    }
}

impl From<&Question> for OpenQuestion {
    fn from(question: &Question) -> OpenQuestion {
        OpenQuestion {
            topic: question.topic.clone(),
            answers: question.flags(),
            if_valid: question.if_valid,
            is_open_ended: question.is_open_ended,
        }
    }
}
