//! Handles the *ignored fields* of an imported log. These are the fields for which `tribunal
//! verify` has found no use, mostly because it does not know their names.
//!
//! Ignoring a field can give a wrong verdict. If `tenant` is really a part of the key, two objects
//! are checked as one. If `rev` is the version that a write expects, a write that should have
//! failed goes unnoticed. So `verify` tries the plausible meanings of such a field, and asks the
//! user if one changes the verdict.
//!
//! This file collects the values of each ignored field in a `Column`.
//!
//! | module | job |
//! |---|---|
//! | `completed` | lists the successful operations, which are the only evidence |
//! | `profile` | recognises harmless fields, such as ids and clocks |
//! | `questions` | proposes meanings for the other fields |
//! | `options` | handles names such as `ttl`, which are suspicious whatever their values are |

mod completed;
mod options;
mod profile;
mod questions;

use std::collections::{BTreeSet, HashMap};

use self::completed::CompletedOp;
pub(super) use self::options::expiry_question;
pub(super) use self::questions::add_questions;
use super::ambiguity::abbreviate;
use super::fields::OpRecord;
use crate::escape::in_line;
use crate::{Question, Value, synonyms};

/// The values of one ignored field, without its nils.
#[derive(Default)]
pub(super) struct Column<'a> {
    pub(super) name: &'a str,
    /// Each value with the position of its owner: a record in the result of `columns`, and an
    /// operation in the result of `columns_of_ops`.
    pub(super) cells: Vec<(usize, &'a Value)>,
    /// The distinct values.
    pub(super) values: BTreeSet<&'a Value>,
}

/// The ignored fields of records, in the order of the file.
pub(super) fn columns(records: &[OpRecord]) -> Vec<Column<'_>> {
    gather(records.iter().enumerate())
}

/// The ignored fields that may say something about these operations.
fn columns_of_ops<'a>(ops: &[CompletedOp<'a>], is_jepsens: bool) -> Vec<Column<'a>> {
    let numbered = ops.iter().enumerate();
    let both_ends = numbered.clone();
    let mut fields =
        gather(both_ends.flat_map(|(at, op)| [(at, op.invocation), (at, op.completion)]));
    if is_jepsens {
        // In Jepsen's format, a field that comes only with the completion, such as `:retries`, was
        // no condition of the call. Keep only the completion's `:value`, where it differs from that
        // of the call. The import has named that like `write.answer`.
        fields.retain(|field| field.name.ends_with(".answer"));
        fields.extend(gather(numbered.map(|(at, op)| (at, op.invocation))));
    }
    fields
}

/// Returns a column for each ignored field. Each record comes with the position of its owner. If an
/// invocation and its completion both have the field, the completion's value counts.
fn gather<'a>(records: impl Iterator<Item = (usize, &'a OpRecord)>) -> Vec<Column<'a>> {
    let (mut columns, mut index_by_name) = (Vec::<Column>::new(), HashMap::new());
    for (at, record) in records {
        for (name, value) in &record.extras().ignored {
            // A new name gets a new column at the end.
            let index = *index_by_name.entry(name).or_insert(columns.len());
            columns.resize_with(index_by_name.len(), Column::default);
            let column = &mut columns[index];
            column.name = name;
            if *value != Value::Null {
                column.cells.pop_if(|(last, _)| *last == at);
                column.cells.push((at, value));
            }
        }
    }
    for column in &mut columns {
        column.values = column.cells.iter().map(|(_, value)| *value).collect();
    }
    columns
}

impl Column<'_> {
    /// Returns true if some value occurs more than once.
    pub(super) fn repeats(&self) -> bool {
        self.values.len() < self.cells.len()
    }

    /// Returns true if all values could name something, such as a client or a tenant: they are
    /// texts or whole numbers.
    pub(super) fn has_names(&self) -> bool {
        self.all(|it| matches!(it, Value::Text(_) | Value::Int(_)))
    }

    pub(super) fn describe(&self) -> String {
        let sample = abbreviate(self.cells[0].1);
        format!("`{}` (such as {sample})", in_line(self.name))
    }

    /// Returns true if the column has values, and all of them pass the test.
    fn all(&self, is: impl Fn(&Value) -> bool) -> bool {
        !self.values.is_empty() && self.values.iter().all(|it| is(it))
    }

    /// Returns true if the name ends with a unit of time, like `wait_ms`.
    fn has_unit(&self) -> bool {
        let mut words = self.name.rsplit(|it: char| !it.is_lowercase());
        let last = words.find(|it| !it.is_empty());
        last.is_some_and(|it| synonyms::meaning("unit", it).is_some())
    }
}

/// The verdict that a question puts in doubt.
#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Valid,
    Invalid,
}

impl Verdict {
    /// Limits a question to this verdict. The other verdict stands without an answer.
    fn limit(self, question: Question) -> Question {
        match self {
            Verdict::Valid => question.only_if_valid(),
            Verdict::Invalid => question.only_if_invalid(),
        }
    }
}
