//! Output to stdout: text for the terminal, or exactly one JSON object.
//!
//! Text from outside must never act on the terminal. Every message and report passes through this
//! module, which escapes control characters and masks secrets.

mod pretty;
mod screen;

use anyhow::Context as _;
use std::fmt;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::{Value, json};
use tribunal_adapter::secrets::mask;

pub use self::pretty::pretty;
pub use self::screen::{
    SUMMARY_HEIGHT, Screen, fit_table, summary_width, table, width, wrap_beside, wrap_line,
};
use super::exit::Conclusion;
pub use tribunal_histories::escape::{plain, shell_flag, shell_path, shell_word, shell_words};

/// The format of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum OutputFormat {
    /// Tables on stdout, progress on stderr.
    #[default]
    Human,
    /// Exactly one object on stdout.
    Json,
}

/// The length of a report for the terminal. JSON always has everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// One screen, and the evidence of a failure.
    Summary,
    /// All tables, for `--verbose`.
    Full,
}

/// The JSON of a command with a verdict: the common fields, and then the command's own.
#[derive(Debug, Serialize)]
pub struct CliOutput<T> {
    command: &'static str,
    pub verdict: Conclusion,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    seconds: f64,
    #[serde(flatten)]
    pub own: T,
}

impl<T> CliOutput<T> {
    /// Creates the output. `reason` is kept only for an unknown verdict.
    pub fn new(
        command: &'static str,
        verdict: Conclusion,
        reason: Option<String>,
        time: Duration,
        own: T,
    ) -> Self {
        CliOutput {
            command,
            verdict,
            reason: reason.filter(|_| verdict == Conclusion::Unknown),
            seconds: time.as_secs_f64(),
            own,
        }
    }
}

impl<T: Serialize> CliOutput<T> {
    /// Writes the result, as JSON or as text, and returns its verdict.
    pub fn print(
        self,
        format: OutputFormat,
        text: impl FnOnce(&T) -> String,
    ) -> anyhow::Result<Conclusion> {
        emit(format, &self, || text(&self.own))?;
        Ok(self.verdict)
    }
}

/// True once the JSON object has been written.
static HAS_PRINTED: AtomicBool = AtomicBool::new(false);

/// Writes the JSON object for an error, unless an object has already been written.
pub fn print_error(command: &str, error: &str) {
    #[derive(Serialize)]
    struct Failed<'a> {
        command: &'a str,
        error: &'a str,
    }
    if !HAS_PRINTED.load(Ordering::Relaxed) {
        // The exit code reports the error in any case.
        let _ = emit(OutputFormat::Json, &Failed { command, error }, String::new);
    }
}

/// Writes a command's result, as JSON or as text.
pub fn emit<T: Serialize>(
    format: OutputFormat,
    object: &T,
    text: impl FnOnce() -> String,
) -> anyhow::Result<()> {
    match format {
        OutputFormat::Json => {
            HAS_PRINTED.store(true, Ordering::Relaxed);
            write_line(&plain(&mask(&serde_json::to_string(object)?)))
        }
        OutputFormat::Human => print_line(text().trim_end_matches('\n')),
    }
}

/// Like [`emit`], for an object that comes before the result, as when `tribunal up` announces that
/// its system is up. If the command fails later, `print_error` still writes its object.
#[cfg(unix)]
pub fn emit_first<T: Serialize>(
    format: OutputFormat,
    object: &T,
    text: impl FnOnce() -> String,
) -> anyhow::Result<()> {
    emit(format, object, text)?;
    HAS_PRINTED.store(false, Ordering::Relaxed);
    Ok(())
}

/// The items that a command lists.
#[derive(Serialize)]
pub struct ItemList<T> {
    pub items: Vec<T>,
}

/// Writes the result of a command that has succeeded and checks nothing.
pub fn print_done<T: Serialize>(
    command: &'static str,
    began: Instant,
    own: T,
    format: OutputFormat,
    text: impl FnOnce() -> String,
) -> anyhow::Result<Conclusion> {
    let answer = CliOutput::new(command, Conclusion::Valid, None, began.elapsed(), own);
    answer.print(format, |_| text())
}

/// Builds a JSON object from its fields.
pub fn object<'a>(fields: impl IntoIterator<Item = (&'a str, impl Serialize)>) -> Value {
    let fields = fields.into_iter();
    fields.map(|(name, value)| (name, json!(value))).collect()
}

/// Joins the items, as `join` does with a slice of strings.
pub fn joined(items: impl IntoIterator<Item = impl ToString>, between: &str) -> String {
    let items = items.into_iter().map(|item| item.to_string());
    items.collect::<Vec<_>>().join(between)
}

/// True in tests, which print with the standard macros so that the output is captured.
static IS_TEST: AtomicBool = AtomicBool::new(false);

pub fn capture_in_tests() {
    IS_TEST.store(true, Ordering::Relaxed);
}

/// Writes a line to stderr, and ignores a closed pipe.
pub fn print_stderr(words: fmt::Arguments<'_>) {
    let words = Screen::render(Screen::of_stderr(), &mask(&words.to_string()));
    if IS_TEST.load(Ordering::Relaxed) {
        return std::eprintln!("{words}");
    }
    let _ = writeln!(io::stderr(), "{words}");
}

/// Writes a line of text to stdout.
pub fn print_line(text: &str) -> anyhow::Result<()> {
    write_line(&Screen::render(Screen::of_stdout(), &mask(text)))
}

/// Writes a line to stdout. A reader that is gone (`| head`) is no failure.
fn write_line(text: &str) -> anyhow::Result<()> {
    if IS_TEST.load(Ordering::Relaxed) {
        println!("{text}");
        return Ok(());
    }
    let mut stdout = io::stdout().lock();
    match writeln!(stdout, "{text}").and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("write to stdout")
        }
        _ => Ok(()),
    }
}
