//! Reads history files in all formats, for `verify`, `convert` and `report`. Also has the flags
//! that say what the words in a file mean.

use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use tribunal_histories::formats::{Log, ReadError, etcd_robustness};
use tribunal_histories::{
    Answer, Choice, Format, History, HistoryError, Kind, Meanings, ReadOptions,
};
use tribunal_plan::folder::no_run_error;
use tribunal_report::files::HISTORY;
use tribunal_terminal::exit::{FileQuestion, read_error, usage};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;

pub fn format_parser() -> impl TypedValueParser<Value = Format> {
    PossibleValuesParser::new(Format::ALL.map(Format::name))
        .try_map(|name| Format::named(&name).ok_or("no such format"))
}

/// The meaning that the user gives to a word in a file, as in `aborted=fail`.
#[derive(Clone, Debug)]
pub struct WordMeaning {
    word: String,
    meaning: String,
}

impl WordMeaning {
    /// Parses `WORD=MEANING`. `fits` validates the two parts, and `wanted` describes them for the
    /// error.
    fn parse(text: &str, fits: impl Fn(&str, &str) -> bool, wanted: &str) -> Result<Self, String> {
        let parts = text.rsplit_once('=');
        let parts = parts.filter(|(word, meaning)| fits(word, meaning));
        let (word, meaning) = parts.ok_or_else(|| format!("expected {wanted}"))?;
        Ok(WordMeaning {
            word: word.to_owned(),
            meaning: meaning.to_owned(),
        })
    }
}

fn parse_kind(name: &str) -> Option<Kind> {
    let all = [("ok", Kind::Ok), ("fail", Kind::Fail), ("info", Kind::Info)];
    Some(all.into_iter().find(|(it, _)| *it == name)?.1)
}

fn parse_outcome(text: &str) -> Result<WordMeaning, String> {
    let fits = |word: &str, meaning: &str| !word.is_empty() && parse_kind(meaning).is_some();
    let wanted = "a word and its meaning (ok, fail or info), such as aborted=fail";
    WordMeaning::parse(text, fits, wanted)
}

fn parse_operation(text: &str) -> Result<WordMeaning, String> {
    let fits = |word: &str, meaning: &str| !word.is_empty() && !meaning.is_empty();
    let wanted = "the file's name for an operation and its meaning, such as 0=read";
    WordMeaning::parse(text, fits, wanted)
}

fn parse_field(text: &str) -> Result<WordMeaning, String> {
    let fits = |name: &str, known: &str| Meanings::default().say_field(name, known);
    let wanted = "a field and its meaning (client, op, key, value, result, start, end, duration_ms, \
                  status or none), such as paid_in=value; `*` for all unknown fields only takes none";
    WordMeaning::parse(text, fits, wanted)
}

/// What somebody says of a file that it does not say itself.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct MeaningArgs {
    /// What a word for an outcome means: ok, fail (it never happened) or info (unknown); repeat
    /// the flag for several words; FIELD:VALUE or OPERATION:WORD in place of a word selects some calls
    #[arg(long, value_parser = parse_outcome, allow_hyphen_values = true, value_name = "WORD=MEANING")]
    pub outcome: Vec<WordMeaning>,
    /// What an unclear name of an operation means, such as 0=read; repeat the flag for several
    /// names
    #[arg(long, value_parser = parse_operation, allow_hyphen_values = true, value_name = "WORD=OPERATION")]
    pub op: Vec<WordMeaning>,
    /// What a field or column with an unclear name means: client, op, key, value, result, start,
    /// end, duration_ms, status, …, or none; repeat the flag for several fields; '*=none' ignores all unknown fields
    #[arg(long, value_parser = parse_field, allow_hyphen_values = true, value_name = "NAME=WHAT")]
    pub field: Vec<WordMeaning>,
    /// Compare responses with written values as they are [default: if no response is a written value, try notations such as base64]
    #[arg(long)]
    pub as_written: bool,
    /// Whether a line that repeats another, times included, is another operation [default: ask, if the
    /// verdict depends on it]
    #[arg(long = "repeated-lines", alias = "duplicates", value_parser = ["keep", "drop"], value_name = "WHAT")]
    pub duplicates: Option<String>,
}

impl MeaningArgs {
    /// Returns all flags except `--as-written` as an answer to the reader's questions.
    pub fn to_answer(&self) -> Answer {
        let outcomes = self.outcome.iter().map(|it| {
            let kind = parse_kind(&it.meaning).unwrap_or(Kind::Info);
            Choice::Outcome(it.word.clone(), kind)
        });
        let operations = self
            .op
            .iter()
            .map(|it| Choice::operation(&it.word, &it.meaning));
        let fields = self
            .field
            .iter()
            .map(|it| Choice::field(&it.word, &it.meaning));
        let repeats = self
            .duplicates
            .iter()
            .map(|it| Choice::DropsRepeats(it == "drop"));
        outcomes
            .chain(operations)
            .chain(fields)
            .chain(repeats)
            .collect()
    }

    pub fn read_options(&self) -> ReadOptions {
        let mut reading = ReadOptions::default();
        for choice in &self.to_answer().choices {
            reading.meanings.choose(choice);
        }
        reading.meanings.is_literal = self.as_written;
        reading
    }

    /// The flags as the user typed them.
    pub fn to_flags(&self) -> String {
        let choices = self.to_answer().choices.into_iter();
        let mut typed: String = choices.map(|it| format!(" {it}")).collect();
        typed.extend(self.as_written.then_some(" --as-written"));
        typed
    }
}

/// Returns the history file at a path, which may be the folder of a run. `command` is used in
/// errors.
pub fn history_path(file: &Path, command: &str) -> anyhow::Result<PathBuf> {
    if let Some(run) = etcd_robustness::run_of(file) {
        refuse!(
            "{} contains the operations of a single client; `{} {command} {}` reads those of all \
             clients",
            file.display(),
            program::name(),
            shell_path(&run)
        );
    }
    // The folder of an etcd robustness test is read as a whole.
    if !file.is_dir() || !etcd_robustness::clients(file).is_empty() {
        return Ok(file.to_owned());
    }
    history_in(file).ok_or_else(|| no_run_error(file, HISTORY, command))
}

/// Finds the history in the folder of a Tribunal or Jepsen run.
pub fn history_in(folder: &Path) -> Option<PathBuf> {
    let names = [HISTORY, "history.jsonl.gz"].into_iter();
    let names = names.chain(JEPSEN_HISTORIES).chain([JEPSEN_LOG]);
    names
        .map(|name| folder.join(name))
        .find(|path| path.is_file())
}

/// An error within this number of lines may mean that the format was guessed wrong.
const FIRST_LINES: usize = 3;

/// The possible names of the history in the folder of a Jepsen run. Jepsen's log repeats the
/// operations.
pub const JEPSEN_HISTORIES: [&str; 4] = [
    "history.edn",
    "history.edn.gz",
    "history.txt",
    "history.txt.gz",
];
pub const JEPSEN_LOG: &str = "jepsen.log";

/// Reads a history in the given format, or detects it. If the reader has a question, the error repeats the
/// command `again` with each possible answer.
pub fn read(
    path: &Path,
    from: Option<Format>,
    reading: ReadOptions,
    again: &str,
) -> anyhow::Result<(History, Format)> {
    let log = Log::open(path, from, &reading).map_err(read_error)?;
    let history = log.read(&reading).map_err(|error| match error {
        ReadError::Failed(error) => explain_error(error, from.is_none().then(|| log.format())),
        ReadError::Unclear(place, question) => anyhow::Error::new(FileQuestion {
            text: format!("{place}: {}", question.topic),
            again: again.to_owned(),
            flags: question.flags(),
            is_open_ended: false,
        }),
    })?;
    Ok((history, log.format()))
}

/// Turns a read error into a message for the user. `guessed` is the detected format, or `None` if
/// the user named it.
pub fn explain_error(error: HistoryError, guessed: Option<Format>) -> anyhow::Error {
    match (&error, guessed) {
        // An error in the first lines may mean that the format was guessed wrong.
        (HistoryError::Malformed { line, .. }, Some(format)) if *line <= FIRST_LINES => {
            usage(format!(
                "{error}\nthe format {format} was a guess; choose another one with --from: {}",
                Format::ALL.map(Format::name).join(", ")
            ))
        }
        _ => read_error(error),
    }
}

/// Prints notes on how a file was read, and on a last line that was cut off.
pub fn print_notes(history: &History, path: &Path) {
    if let Some(truncated) = &history.truncated {
        eprintln!("warning: {}: {truncated}", path.display());
    }
    // Give each note its own line, so that an important guess is not lost among the others.
    for note in &history.notes {
        eprintln!("note: {}: {note}", path.display());
    }
}
