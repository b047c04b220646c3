//! Runs the user's own checker on a history, and turns its result into a check.

use std::io::BufWriter;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tribunal_adapter::own_checker::CheckerAnswer;
use tribunal_checker::interrupt;
use tribunal_histories::History;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::run::{Check, OWN_CHECK};
use tribunal_terminal::units::HumanTime;
use tribunal_workload::own::OwnPrograms;

/// The number of lines of an explanation that the terminal shows. The JSON has all of them.
const LINES_SHOWN: usize = 40;

/// The maximum length of the sentence in the table of checkers.
const SENTENCE_MAX: usize = 200;

/// Runs the checker on a file. Returns `None` if the workload has no checker. An error is the
/// checker's mistake.
pub fn check_file(
    programs: &OwnPrograms,
    history: &Path,
    limit: Duration,
) -> anyhow::Result<Option<Check>> {
    let answer = programs.check(history, limit)?;
    Ok(answer.map(|answer| to_check(answer, limit)))
}

/// Like `check_file`, for a history in memory.
pub fn check_history(
    programs: &OwnPrograms,
    history: &History,
    limit: Duration,
) -> anyhow::Result<Option<Check>> {
    if !programs.has_check() {
        return Ok(None);
    }
    let file = tempfile::Builder::new().suffix(".jsonl").tempfile()?;
    history.write(BufWriter::new(file.as_file()))?;
    check_file(programs, file.path(), limit)
}

fn to_check(answer: CheckerAnswer, limit: Duration) -> Check {
    let gave_up = |why: String| {
        Check::unknown(
            OWN_CHECK,
            "no verdict",
            FailureKind::CheckerGaveUp.because(why),
        )
    };
    match answer {
        CheckerAnswer::Valid(text) => {
            Check::valid(OWN_CHECK, first_line(&text, "found nothing wrong"))
        }
        CheckerAnswer::Unknown(text) => gave_up(first_line(&text, "")),
        CheckerAnswer::Stopped if interrupt::is_requested() => gave_up("interrupted".to_owned()),
        CheckerAnswer::Stopped => {
            gave_up(format!("the time limit of {} was met", HumanTime(limit)))
        }
        CheckerAnswer::Invalid(text) => {
            let says = first_line(&text, "The checker exited with 1, and gave no explanation.");
            let witness = json!({ "explanation": text });
            // `Waited::Never`: the violation rests on no deadline, so an overloaded host cannot
            // excuse it.
            let check = Check::invalid(
                OWN_CHECK,
                &says,
                witness,
                further_lines(&text),
                Waited::Never,
            );
            check.saying(FailureKind::OwnCheck.because(says))
        }
    }
}

fn first_line(text: &str, otherwise: &str) -> String {
    let line = text.lines().next().unwrap_or(otherwise);
    format!("{line:.SENTENCE_MAX$}")
}

fn further_lines(text: &str) -> String {
    let lines: Vec<&str> = text.lines().skip(1).collect();
    let mut shown = String::from_iter(lines.iter().take(LINES_SHOWN).map(|it| format!("{it}\n")));
    if lines.len() > LINES_SHOWN {
        let more = lines.len() - LINES_SHOWN;
        shown += &format!("… and {more} more lines, which `--format json` has\n");
    }
    shown
}
