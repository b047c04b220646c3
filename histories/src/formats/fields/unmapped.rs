//! Fields of which nobody knows what they are, and what they may be where something is missing.

use std::collections::BTreeSet;

use super::Field;
use crate::formats::source::{ParseResult, Position};
use crate::formats::{ambiguity, times};
use crate::{Value, objects, synonyms};

const FIELDS_MAX: usize = 16;

/// What was seen of such fields in all records of clients.
#[derive(Debug, Default)]
pub struct UnmappedFields {
    /// All fields of the first record.
    pub(super) first: Vec<String>,
    fields: Vec<UnmappedField>,
    /// Fields that turned out to be known.
    known: Vec<String>,
}

#[derive(Debug, Default)]
struct UnmappedField {
    name: String,
    /// What it held first.
    sample: Value,
    /// Whether it held something else as well, and the same again, where an operation begins.
    varies: bool,
    repeats: bool,
    /// The operations that have it.
    functions: BTreeSet<String>,
}

impl UnmappedFields {
    /// Sees a field of a record that does `f`. What stands on no begin of an operation names no
    /// object.
    pub(super) fn observe(&mut self, name: &str, value: Value, f: &str, is_begin: bool) {
        // Numbers of rows, and what stands before the first bar of a table.
        if name.is_empty() {
            return;
        }
        let at = self.fields.iter().position(|it| it.name == name);
        let at = match at {
            Some(at) => at,
            None if self.fields.len() == FIELDS_MAX => return,
            None => {
                self.fields.push(UnmappedField {
                    name: name.to_owned(),
                    ..UnmappedField::default()
                });
                self.fields.len() - 1
            }
        };
        let field = &mut self.fields[at];
        if value == Value::Null {
            return;
        }
        if !field.functions.contains(f) && field.functions.len() < FIELDS_MAX {
            field.functions.insert(f.to_owned());
        }
        match field.sample == value {
            true => field.repeats |= is_begin,
            false if field.sample == Value::Null => field.sample = value,
            false => field.varies |= is_begin,
        }
    }

    pub fn mark_known(&mut self, names: &BTreeSet<String>) {
        let all = self.fields.iter().map(|it| it.name.clone());
        let known = all.filter(|it| names.contains(&it.to_lowercase()));
        self.known.extend(known);
    }

    fn remaining(&self) -> impl Iterator<Item = &UnmappedField> {
        self.fields
            .iter()
            .filter(|it| !self.known.contains(&it.name))
    }

    /// Asks for the field that holds what no `f` says.
    pub fn ask_for_value(&self, f: &str, place: Position) -> ParseResult<()> {
        let may = |it: &&UnmappedField| it.functions.contains(f) && !is_ignorable(&it.name);
        let fields: Vec<&UnmappedField> = self.remaining().filter(may).collect();
        if fields.is_empty() || !super::is_known(f) {
            return Ok(());
        }
        let (what, known) = match objects::is_query(f) {
            true => ("an answer", "result"),
            false => ("a value", "value"),
        };
        let shown = fields.iter().take(4);
        let shown = shown.map(|it| format!("`{}` (such as {})", it.name, it.sample));
        let question = format!(
            "no {f} has {what}; is it in one of these fields: {}?",
            shown.collect::<Vec<_>>().join(", "),
        );
        let names = || fields.iter().map(|it| it.name.as_str());
        let mut answers: Vec<_> = names().take(4).map(|name| vec![(name, known)]).collect();
        answers.push(names().map(|name| (name, "none")).collect());
        ambiguity::ask_fields(place, &question, &answers)
    }

    /// Asks which field tells when operations began, or ended, where nothing does; `time` is one
    /// that does not say which of both it is.
    pub(super) fn ask_for_times(&self, place: Position, time: Option<&str>) -> ParseResult<()> {
        let times: Vec<&str> = self.time_fields().chain(time).collect();
        let answers = match times[..] {
            [] => return Ok(()),
            [one] => vec![vec![(one, "start")], vec![(one, "end")]],
            [one, other, ..] => vec![
                vec![(one, "start"), (other, "end")],
                vec![(other, "start"), (one, "end")],
            ],
        };
        let question = format!(
            "operations have no start time; which of the fields `{}` is the start, and which the end?",
            self.first.join("`, `")
        );
        ambiguity::ask_fields(place, &question, &answers)
    }

    /// Asks which field tells when operations ended, if one may.
    pub fn ask_for_ends(&self, place: Position) -> ParseResult<()> {
        let mut answers: Vec<_> = self.time_fields().map(|name| vec![(name, "end")]).collect();
        if answers.is_empty() {
            return Ok(());
        }
        answers.truncate(4);
        answers.push(self.time_fields().map(|name| (name, "none")).collect());
        let question = "no operation has an end; which field is it, if any?";
        ambiguity::ask_fields(place, question, &answers)
    }

    /// Asks which field says what was done, if one may.
    pub(super) fn ask_for_function(&self, place: Position) -> ParseResult<()> {
        let is_word =
            |it: &&UnmappedField| matches!(&it.sample, Value::Text(text) if !text.contains(' '));
        let words = self.fields.iter().filter(is_word).take(4);
        let answers: Vec<_> = words.map(|it| vec![(&*it.name, "op")]).collect();
        if answers.is_empty() {
            return Ok(());
        }
        let question = "operations have no name, such as read or write; which field is it?";
        ambiguity::ask_fields(place, question, &answers)
    }

    /// Asks which field says who did what, if one may.
    pub fn ask_for_clients(&self, place: Position) -> ParseResult<()> {
        let fields = self.client_fields();
        let answers = fields.iter().take(4).map(|name| vec![(&**name, "client")]);
        let answers: Vec<_> = answers.collect();
        if answers.is_empty() {
            return Ok(());
        }
        let question = "operations overlap, so they come from several clients; which field names \
                        the client?";
        ambiguity::ask_fields(place, question, &answers)
    }

    fn time_fields(&self) -> impl Iterator<Item = &str> {
        // A value that repeats is no time.
        let unique = self.fields.iter().filter(|it| !it.repeats);
        let times = unique.filter(|it| times::parse_time(&it.sample).is_some());
        let may = |name: &&str| !is_ignorable(name) || Field::named(name) == Some(Field::Time);
        times.map(|it| &*it.name).filter(may)
    }

    pub fn names(&self) -> Vec<String> {
        self.remaining().map(|it| it.name.clone()).collect()
    }

    /// Those that may name who did it, the likely ones first.
    pub fn client_fields(&self) -> Vec<String> {
        let is_likely = |it: &&UnmappedField| synonyms::matches("client", "field", &it.name);
        let may = |it: &&UnmappedField| {
            !is_likely(it) && it.varies && it.repeats && !is_ignorable(&it.name)
        };
        let names = || self.remaining().filter(|it| is_name(it));
        let all = names().filter(is_likely).chain(names().filter(may));
        all.map(|it| it.name.clone()).collect()
    }

    /// Those that may name objects, since they hold several things again and again. An id that
    /// both ends of an operation have is that of the operation.
    pub fn key_fields(&self, are_whole: bool) -> Vec<String> {
        let is_aside = |name: &str| is_ignorable(name) && !(are_whole && name == "id");
        let varied = self.remaining().filter(|it| it.varies && it.repeats);
        let keys = varied.filter(|it| is_name(it) && !is_aside(&it.name));
        keys.map(|it| it.name.clone()).collect()
    }
}

fn is_name(field: &UnmappedField) -> bool {
    matches!(field.sample, Value::Text(_) | Value::Int(_))
}

fn is_ignorable(name: &str) -> bool {
    synonyms::matches("aside", "field", name)
}
