//! The request to load a history: its files (a `Subject`), and the flags that say how to interpret
//! them (a `Reading`). A `FilePrompt` holds both. It reads the files, and prompts the user with an
//! `Unclear` if they are ambiguous.

use std::path::{Path, PathBuf};

use tribunal_histories::formats::{Log, ReadError, Ties};
use tribunal_histories::{Answer, Format, History, Question, ReadOptions};
use tribunal_terminal::exit::read_error;

use crate::commands::input;
use crate::commands::verify::reading::Reading;

/// A history as the user named it.
#[derive(Clone)]
pub struct Subject {
    /// A file, the folder of a run, or several files.
    pub files: Vec<PathBuf>,
    /// The reader of the history in those files, which knows their format.
    pub log: Log,
}

/// The files of a history, and one reading of them. It also phrases the
/// questions with which the user is prompted.
pub struct FilePrompt<'a> {
    pub subject: &'a Subject,
    pub reading: &'a Reading,
    pub options: ReadOptions,
}

/// The error for a history that cannot be checked without the answer to a question.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {}", question.topic)]
pub struct Unclear {
    pub place: String,
    pub question: Question,
}

impl Subject {
    pub fn open(files: &[PathBuf], reading: &Reading) -> anyhow::Result<Subject> {
        let open = |file: &PathBuf| {
            let path = input::history_path(file, "verify")?;
            Log::open(&path, reading.from, &reading.read_options(&path)).map_err(read_error)
        };
        let log = match files {
            [file] => open(file)?,
            _ => {
                let with_format = |file: &PathBuf| Ok((file.clone(), open(file)?.format()));
                Log::of_files(
                    files
                        .iter()
                        .map(with_format)
                        .collect::<anyhow::Result<_>>()?,
                )
            }
        };
        Ok(Subject {
            files: files.to_vec(),
            log,
        })
    }

    /// Returns the file or folder that the user named, or the first of several.
    pub fn file(&self) -> &Path {
        &self.files[0]
    }

    /// Returns the history file itself, which may lie in the named folder.
    pub fn path(&self) -> &Path {
        &self.log.paths()[0]
    }

    pub fn format(&self) -> Format {
        self.log.format()
    }
}

impl<'a> FilePrompt<'a> {
    pub fn new(subject: &'a Subject, reading: &'a Reading) -> Self {
        FilePrompt {
            subject,
            reading,
            options: reading.read_options(subject.path()),
        }
    }

    /// Chooses how to order the calls whose equal times leave their order open. By default, the
    /// reader guesses an order.
    ///
    /// `Ties::Proved` keeps only the order that the times prove, so such calls overlap. A list of
    /// events can then keep the sequence of only one client's calls, those of `favoured_client`.
    /// The caller names the client whose sequence probably shows a violation.
    pub fn with_ties(mut self, ties: Ties, favoured_client: Option<String>) -> Self {
        self.options.meanings.ties = Some(ties);
        self.options.meanings.favoured_client = favoured_client;
        self
    }

    pub fn path(&self) -> &Path {
        self.subject.path()
    }

    /// Returns the command line of this reading, for advice to the user.
    pub fn command(&self) -> String {
        self.reading.to_command(&self.subject.files)
    }

    /// Returns the error that asks the user this question about the file.
    pub fn ask(&self, text: &str, answers: impl IntoIterator<Item: Into<Answer>>) -> Unclear {
        Unclear {
            place: self.path().display().to_string(),
            question: Question::new(text, answers),
        }
    }

    /// Converts a reader's error into a question for the user, or into a message.
    pub fn explain_error(&self, error: ReadError) -> anyhow::Error {
        match error {
            ReadError::Unclear(place, question) => Unclear { place, question }.into(),
            ReadError::Failed(error) => {
                // Without `--from`, the format was guessed, and the guess may be the cause.
                let guessed_format = self.reading.from.is_none().then(|| self.subject.format());
                input::explain_error(error, guessed_format)
            }
        }
    }

    pub(super) fn read(&self) -> anyhow::Result<History> {
        let history = self.subject.log.read(&self.options);
        history.map_err(|error| self.explain_error(error))
    }
}
