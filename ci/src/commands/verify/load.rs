//! Loads a history for `verify`, and chooses its checker (its `Judge`). The entry point is `load`,
//! below the types:
//!
//! | type | is |
//! |---|---|
//! | `Subject` | the files of one history, with their format |
//! | `Reading` | the flags that say how to interpret them |
//! | `FilePrompt` | both of these together: the input of `load` |
//! | `InputFile` | the loaded history and its checker: the output of `load` |
//!
//! An ambiguous file is loaded many times, each time with another reading. If it cannot be loaded
//! at all without a further flag, the error is an `Unclear`, with a question for the user.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::{Limits, Spec};
use tribunal_histories::formats::{Log, ReadError, Ties};
use tribunal_histories::{Answer, Format, History, Kind, Question, ReadOptions, Value};
use tribunal_judge::streamed::Streamed;
use tribunal_plan::folder::judge_of;
use tribunal_report::excerpt::{Excerpt, Scope};
use tribunal_terminal::exit::{read_error, usage};
use tribunal_workload::Judge;
use tribunal_workload::own::OwnPrograms;

use super::jepsen_store::JepsenTest;
use super::reading::Reading;
use super::{infer_spec, outside_accounts, own, registers, transactions};
use crate::commands::input;

/// A history as the user named it.
#[derive(Clone)]
pub struct Subject {
    /// A file, the folder of a run, or several files.
    pub files: Vec<PathBuf>,
    /// The reader of the history in those files, which knows their format.
    pub log: Log,
}

/// A loaded history, and its checker.
pub struct InputFile {
    pub subject: Subject,
    pub history: History,
    /// The operations, if they were streamed without building a whole history. `history` then holds
    /// only the faults.
    pub streamed: Option<Streamed>,
    pub judge: Judge,
    /// The user's own model and checker.
    pub programs: Option<&'static OwnPrograms>,
    /// Set if `history` has only some keys of a long log: the *broken* ones, whose operations have
    /// no valid order.
    pub part: Option<Part>,
}

/// The broken keys that represent a long log.
pub struct Part {
    pub keys: Vec<Value>,
    /// The number of further broken keys, which were left out to keep the history short.
    pub other_keys: usize,
    /// True if the whole log has settled the keys' initial values. These few keys by themselves may
    /// leave those values unclear, but the user must then not be asked about them.
    pub is_initial_known: bool,
}

/// The inputs for loading a history: its files, and one reading of them. It also phrases the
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

impl InputFile {
    pub fn new(subject: &Subject, history: History, judge: Judge) -> InputFile {
        InputFile {
            subject: subject.clone(),
            history,
            streamed: None,
            judge,
            programs: None,
            part: None,
        }
    }

    /// Returns the history with all its events. Reads the file again if only its operations were
    /// kept.
    pub fn full_history(&self, reading: &Reading) -> anyhow::Result<Cow<'_, History>> {
        if self.streamed.is_none() {
            return Ok(Cow::Borrowed(&self.history));
        }
        let mut history = FilePrompt::new(&self.subject, reading).read()?;
        if let Some(Streamed::Registers(_)) = self.streamed {
            // Flags such as `--initial` were applied to the loaded header, so keep that one.
            history.header = self.history.header.clone();
        }
        Ok(Cow::Owned(history))
    }

    /// Returns whether the history has a successful response that `is_wanted` accepts. `is_wanted`
    /// gets the name of the operation and its value.
    pub fn has_answer(&self, is_wanted: impl Fn(&str, &Value) -> bool) -> bool {
        if let Some(Streamed::Registers(packed)) = &self.streamed {
            let ends = packed.pairs().iter().filter_map(|pair| pair.completed);
            let mut ends = ends.map(|end| packed.view(end));
            return ends.any(|it| it.kind == Kind::Ok && is_wanted(it.f, &it.value));
        }
        let mut events = self.history.client_events();
        events.any(|it| it.kind == Kind::Ok && is_wanted(&it.f, &it.value))
    }

    /// Returns the events that explain a violation, if there is one.
    pub fn excerpt(&self, judged: &CheckerReport, limits: &Limits) -> Option<Excerpt<'_>> {
        judged.proof()?;
        Some(match &self.streamed {
            Some(streamed) => streamed.excerpt(judged, limits),
            None => Excerpt {
                history: Cow::Borrowed(&self.history),
                scope: self
                    .part
                    .as_ref()
                    .map(|it| Scope::of_keys(&it.keys, it.other_keys)),
            },
        })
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
    /// `Ties::Proved` makes no guess, and lets such calls overlap, even those of one client. Only
    /// the calls of `favoured_client` then stay in sequence, which that client's violation may
    /// need.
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

    fn read(&self) -> anyhow::Result<History> {
        let history = self.subject.log.read(&self.options);
        history.map_err(|error| self.explain_error(error))
    }
}

/// Reads the history and chooses its checker. Fails with [`Unclear`] if only the answer to a
/// question is missing.
pub fn load(mut prompt: FilePrompt) -> anyhow::Result<InputFile> {
    let reading = prompt.reading;
    let programs = own::programs(prompt.subject.file(), reading)?;
    // `judge_alone` is true if the user's model or checker needs no built-in checker next to it.
    let mut loaded = match programs.filter(|it| own::judge_alone(it, reading)) {
        Some(programs) => {
            own::define_operations(programs, &mut prompt.options.meanings);
            load_own_history(&prompt, programs)?
        }
        // Try the streaming readers, which save memory. Each returns `None` for a file that it
        // cannot handle. The reader of registers is not used together with a user's programs.
        None if let Some(loaded) = transactions::read(&prompt)? => loaded,
        None if programs.is_none()
            && let Some(loaded) = registers::read(&prompt)? =>
        {
            loaded
        }
        None => load_history(&prompt)?,
    };

    loaded.programs = programs;
    // A file of transactions without times cannot be checked at a level that needs them.
    transactions::adapt_level(&mut loaded, reading)?;
    // With `--own-writes-unseen`, a transaction's reads do not see its own writes.
    if reading.own_writes_unseen {
        transactions::put_reads_first(&mut loaded);
    }
    Ok(loaded)
}

/// Loads a history whose operations only the user's programs know.
fn load_own_history(prompt: &FilePrompt, programs: &OwnPrograms) -> anyhow::Result<InputFile> {
    let mut history = prompt.read()?;
    infer_spec::order_events(&mut history, prompt)?;
    if prompt.reading.as_numbers {
        infer_spec::unify_numbers(&mut history, prompt.reading.as_numbers);
    }

    // `because` is the reason for a guessed workload. The user's programs define the object, so no
    // guess applies.
    history.because = None;
    // Apply the flags about values, such as `--initial`, to the history and the checker.
    let judge = prompt.reading.apply(programs.judge(), &mut history)?;
    Ok(InputFile::new(prompt.subject, history, judge))
}

/// Loads a whole history for a built-in checker.
fn load_history(prompt: &FilePrompt) -> anyhow::Result<InputFile> {
    let (subject, reading) = (prompt.subject, prompt.reading);
    let mut history = prompt.read()?;
    infer_spec::order_events(&mut history, prompt)?;
    // With `--as-numbers`, this turns "1" into 1. Otherwise it warns if both occur.
    infer_spec::unify_numbers(&mut history, reading.as_numbers);
    // An operation that returns the size of a whole store cannot be checked, and must be left out.
    infer_spec::ask_about_size(&history, prompt)?;

    let judge = judge_for(&mut history, prompt)?;
    // Jepsen's checker of queues allows an element to be delivered twice, so do the same for its
    // files.
    let judge = infer_spec::allow_repeats_for_jepsen(judge, &history, subject.format());
    infer_spec::adapt_operations(judge, &mut history)?;
    // Some checkers need the client of each operation. Ask for its field, if none is known.
    infer_spec::ask_clients(judge, &history, prompt)?;
    if judge == Judge::Detection && !subject.file().is_dir() {
        refuse!(
            "{}: a failure detector is checked against the faults of its run; pass the run's folder",
            prompt.path().display()
        );
    }

    // Apply the flags about values, such as `--initial`, to the history and the checker.
    let judge = reading.apply(judge, &mut history)?;
    let is_semaphore = judge == Judge::History(Checker::Order(Spec::Semaphore));
    if is_semaphore && history.header.initial == Value::Null {
        refuse!(
            "{}: a semaphore needs its number of permits, as in\n  {} --initial 1",
            prompt.path().display(),
            prompt.command()
        );
    }
    if matches!(judge, Judge::History(Checker::Bank { .. })) {
        // A transfer may name an account that no read shows. Such money leaves the bank or enters
        // it.
        outside_accounts::add_to_reads(&mut history);
    }
    Ok(InputFile::new(subject, history, judge))
}

/// Returns the checker of a history: the requested one, or else one inferred from its header or its
/// operations, at the level of its run. Refuses a level that does not apply to its workload.
pub fn judge_for(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    let judge = match prompt.reading.checker() {
        // Some names stand for several checkers, among which the history decides. For example,
        // `snapshot-isolation` fits both transactions and a bank.
        Some(checker) => Judge::History(checker.meant_for(history)),
        None => default_judge(history, prompt)?,
    };
    let mut entries = tribunal_workload::WORKLOADS.iter();
    let entry = entries.find(|entry| entry.name == history.header.workload);
    match (judge, entry) {
        (Judge::History(checker), Some(it)) if let Some(why) = it.level_error(checker) => {
            Err(usage(why))
        }
        _ => Ok(judge),
    }
}

/// Chooses the checker when no flag names one. The folder of the run may say more than the history
/// does.
fn default_judge(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    if history.header.workload == tribunal_workload::TESTS_ONLY.name {
        return Ok(Judge::Tests);
    }
    own::require_programs(history, prompt)?;
    // The folder of a Jepsen or Maelstrom test may say what that test has checked.
    let jepsen_test = JepsenTest::of_history(prompt.path());
    // Maelstrom's sets and counters promise only that their replicas agree in the end.
    if let Some(checker) = jepsen_test.converging_checker(history) {
        return Ok(Judge::History(checker));
    }

    let judge = infer_spec::infer_judge(history, prompt)?;
    if matches!(judge, Judge::History(Checker::Level(_)))
        && let Some(level) = jepsen_test.level(history)
    {
        return Ok(Judge::History(Checker::Level(level)));
    }
    // A run may have asked for another level or consistency model than its workload's usual one.
    Ok(judge_of(prompt.path(), judge))
}
