//! Takes one history of `verify` from its files to its report.
//!
//! A `Reading` is one interpretation of a file, in the form of flags. An ambiguous file raises
//! *questions*, such as what a read of nil means, and each answer gives another reading. The steps
//! are:
//!
//! 1. Load the files (the `Subject`) with the user's own flags.
//! 2. Check that reading, and every other one that the answers lead to. These are the *candidates*.
//! 3. Drop the questions whose answers do not change the verdict. The readings that remain are the
//!    `ways`.
//! 4. If all ways agree, report one of them. Otherwise the verdict is unknown, and lists the ways.
//!
//! For example, a file is invalid with `--nil initial` and valid with `--nil unknown`, whatever its
//! initial values are. That makes two ways, and the user gets the command for each.

use std::path::PathBuf;

use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::joined;

use super::candidates::{Candidates, Finding, reading_limit};
use super::explain::explain;
use super::load::{FilePrompt, InputFile, Subject, Unclear, load};
use super::notice::EarlyNotice;
use super::pages::PageTarget;
use super::reading::Reading;
use super::report::FileReport;
use super::resolution::{Resolution, Settled, resolve};
use crate::commands::input;

/// A history as loaded with the user's own flags, which may have failed or raised a question.
pub struct FirstReading {
    files: Vec<PathBuf>,
    /// The outer result is that of opening the files, and the inner one that of loading them.
    read: anyhow::Result<(Subject, anyhow::Result<InputFile>)>,
}

impl FirstReading {
    pub fn of(files: &[PathBuf], reading: &Reading) -> FirstReading {
        let read = Subject::open(files, reading).map(|subject| {
            let loaded = load(FilePrompt::new(&subject, reading));
            (subject, loaded)
        });
        if let Ok((subject, Ok(loaded))) = &read {
            input::print_notes(&loaded.history, subject.path());
        }
        FirstReading {
            files: files.to_vec(),
            read,
        }
    }

    /// Checks the history, and returns its report. `page` says where to write an HTML report.
    pub fn judge(self, reading: &Reading, page: Option<&PageTarget>) -> anyhow::Result<FileReport> {
        let judged = (self.read)
            .and_then(|(subject, loaded)| check_all_readings(&subject, loaded, reading, page));
        judged.or_else(|error| match reading_limit(&error) {
            // Time or memory ran out while the file was parsed. That is a verdict, not an error.
            Some(limit) => Ok(FileReport::cut_short(&self.files, limit, reading)),
            None => Err(error),
        })
    }
}

/// Carries out steps 2 to 4. `reading` has the user's own flags, and `loaded` is their result.
fn check_all_readings(
    subject: &Subject,
    loaded: anyhow::Result<InputFile>,
    reading: &Reading,
    page: Option<&PageTarget>,
) -> anyhow::Result<FileReport> {
    // The notice announces a certain violation at once, since its explanation may take long.
    let notice = EarlyNotice::new();
    let mut candidates = Candidates::explore(subject, reading, loaded, &notice)?;
    let resolution = resolve(&mut candidates.all)?;
    // Candidate 0 is the user's own reading. `unclear` is set if that could not be checked at all
    // without an answer. `Skipped` only fills the place of the finding that is moved out.
    let unclear = match std::mem::replace(&mut candidates.all[0].finding, Finding::Skipped) {
        Finding::Asks(unclear) => Some(unclear),
        _ => None,
    };

    let command = reading.to_command(&subject.files);
    // If the readings disagree, the verdict is unknown, and its reason lists them.
    let Some(settled) = &resolution.settled else {
        let reason = match &unclear {
            Some(unclear) => reason_if_unanswered(unclear, &resolution, &command)?,
            None => reason_if_answers_disagree(&resolution, &command),
        };
        // The report is built on the first candidate that has a verdict. There is one: either the
        // user's own reading, or else an answer, since `reason_if_unanswered` fails if no answer
        // has a verdict.
        let (_, mut checked) = candidates.first.take().expect("some way has a verdict");
        checked.make_unknown(reason);
        checked.report.readings = resolution.readings();
        // `because` says why a specification was chosen. None was, if the file needs an answer
        // first.
        checked.report.because.take_if(|_| unclear.is_some());
        let mut report = explain(checked, reading, page)?;
        // `understood` shows how sample lines were read. That would present one answer as if it had
        // been chosen.
        report.understood.retain(|_| unclear.is_none());
        return Ok(report);
    };

    // The readings agree. Of invalid ones, `best` is the one whose violation comes latest, because
    // a wrong reading tends to fail early, on something that is not the real bug.
    let checked = candidates.take_checked(settled.best)?;
    if checked.report.verdict == Conclusion::Invalid {
        notice.give(&checked.case);
    }
    let mut report = explain(checked, &candidates.all[settled.best].reading, page)?;
    report.warning = join_optional(settled.remark.clone(), "; ", report.warning);
    if let Some(unclear) = unclear {
        let answer = warning_about_question(&unclear, &resolution, settled);
        report.warning = join_optional(Some(answer), " Also, ", report.warning);
        report.because = None;
    }
    Ok(report)
}

/// Returns the reason for an unknown verdict if the user's own reading could not be checked: its
/// question, and a command for each way. Fails with a usage error if the answers are only guesses
/// among many possible ones, if there are fewer than two, or if none has a verdict.
fn reason_if_unanswered(
    unclear: &Unclear,
    resolution: &Resolution,
    command: &str,
) -> anyhow::Result<String> {
    let question = &unclear.question;
    let more = match resolution.has_further_answers(question) {
        true => " Each line also answers the questions that would follow.",
        false => "",
    };
    let lines = resolution.command_lines(command);

    let has_verdict = resolution.ways.iter().any(|it| it.verdict.is_some());
    if question.is_open_ended || question.answers.len() < 2 || !has_verdict {
        return Err(usage(format!("{unclear}{more}{lines}")));
    }
    Ok(format!("{}{more}{lines}", question.topic))
}

/// Returns the reason for an unknown verdict if the user's own reading has a verdict, but other
/// answers give another.
fn reason_if_answers_disagree(resolution: &Resolution, command: &str) -> String {
    let lines = resolution.command_lines(command);
    let colon = if lines.is_empty() { "" } else { ":" };
    let topics = resolution.topics.join("; and on ");
    format!("it depends on {topics}{colon}{lines}")
}

/// Returns the warning for a file that raised a question, but got a verdict without the user's
/// answer.
fn warning_about_question(unclear: &Unclear, resolution: &Resolution, settled: &Settled) -> String {
    let asked = &unclear.question.topic;
    match resolution.ways.len() {
        1 => format!("{asked} Only {} fits.", settled.answer),
        _ => format!("{asked} The verdict is the same for each answer."),
    }
}

/// Joins two optional texts with `separator`.
fn join_optional(first: Option<String>, separator: &str, rest: Option<String>) -> Option<String> {
    Some(joined(first.iter().chain(&rest), separator)).filter(|it| !it.is_empty())
}
