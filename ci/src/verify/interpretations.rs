//! The ways to read a file that it allows.
//!
//! Where a file does not say what something means, it is judged in each way. If all agree, that is
//! the verdict; else the user is told what each would come to, with the line to type.

use std::path::Path;

use serde::Serialize;
use tribunal_histories::{Event, Format, Kind, Nil, Value};

use super::infer_spec::client_events;
use super::{
    FileReport, InputFile, VerifyArgs, initial_values, judge_file, load_file, read_again, show,
};
use crate::exit::{Conclusion, FileQuestion, UsageError, usage};
use crate::output::{joined, shell_flag};
use tribunal_checker::Spec;
use tribunal_checker::checkers::{Checker, CheckerReport};

/// A way to read a file.
#[derive(Clone, Debug, Serialize)]
pub struct FlagVerdict {
    /// The flags that say it: `--field`, `--op`, `--outcome`, `--initial`, `--nil` or `--spec`.
    pub flags: String,
    /// The verdict that it gives; none if more is asked then.
    pub verdict: Option<Conclusion>,
}

/// Each way on a line that can be typed.
fn command_lines(file: &Path, args: &VerifyArgs, readings: &[FlagVerdict]) -> String {
    let again = format!("{}{}", show::command(file), args.to_flags());
    let line = |reading: &FlagVerdict| {
        let verdict = reading.verdict.map_or("", |verdict| verdict.word());
        let verdict = format!("{verdict}{}", if verdict.is_empty() { "" } else { ":" });
        format!("\n  {verdict:<8} {again} {}", reading.flags)
    };
    readings.iter().map(line).collect()
}

/// Settles a question about a file that could not be judged without its answer.
pub fn try_answers(
    file: &Path,
    question: FileQuestion,
    args: &VerifyArgs,
) -> anyhow::Result<FileReport> {
    // What came through a pipe is gone.
    if args.tried > 0 || !(file.is_file() || file.is_dir()) {
        return Err(question.into());
    }
    let (mut found, mut wrong) = (None, None);
    let of = |flags: &String| {
        let judged = args.with_flags(flags).map(|args| {
            let case = load_file(file, &args, args.checker()?)?;
            judge_file(&case, &args)
        });
        let verdict = match judged? {
            Ok(report) => {
                let verdict = report.verdict;
                found.get_or_insert(report);
                Some(verdict)
            }
            // What cannot be read in this way is not meant.
            Err(error) if error.is::<UsageError>() => {
                wrong = Some(error);
                return None;
            }
            Err(_) => None,
        };
        let flags = flags.clone();
        Some(FlagVerdict { flags, verdict })
    };
    let readings: Vec<FlagVerdict> = question.flags.iter().filter_map(of).collect();
    // What a lock may do, a semaphore may, too, and what a queue may, one without an order.
    let is_allowed = |it: &FlagVerdict| {
        matches!(&*it.flags, "--spec semaphore" | "--spec total-queue")
            && readings[0].verdict == Some(Conclusion::Valid)
    };
    let is_same = |it: &FlagVerdict| it.verdict == readings[0].verdict || is_allowed(it);
    let are_same = readings.iter().all(is_same);
    let known = match &readings[..] {
        // The others cannot be meant; one answer to a question that has no other would be a guess.
        [only] if wrong.is_some() => Some(format!("Only {} fits.", only.flags)),
        [_, _, ..] if are_same => Some("The verdict is the same for each answer.".to_owned()),
        _ => None,
    };
    match (found, wrong, known) {
        (None, Some(error), _) if readings.is_empty() => Err(error),
        (Some(report), _, Some(known)) if report.verdict != Conclusion::Unknown => {
            // The file is named beside it.
            let asked = question.text.split_once(": ");
            let asked = asked.map_or(&*question.text, |(_, it)| it);
            Ok(FileReport {
                because: None,
                warning: Some(format!("{asked} {known}")),
                ..report
            })
        }
        _ => {
            let lines = command_lines(file, args, &readings);
            Err(usage(question.text + &lines))
        }
    }
}

/// A file that was judged in one of several ways, which may decide its verdict.
struct Ambiguity {
    /// What it depends on.
    on: &'static str,
    /// The flags of each way; the first is the one in which it was judged.
    flags: Vec<String>,
}

/// What several ways to read a file come to.
pub enum Agreement {
    /// They differ: on what the verdict depends, and what each gives.
    Differ(String, Vec<FlagVerdict>),
    /// They agree, and this says where to see more.
    Agree(String),
}

/// What a file comes to that may be read in other ways, if that matters.
pub fn compare(
    case: &InputFile,
    checker: Checker,
    judged: &CheckerReport,
    args: &VerifyArgs,
) -> Option<Agreement> {
    // An answer may leave one more question, and then there is no verdict under it.
    if args.tried > 1 || judged.verdict == Conclusion::Unknown {
        return None;
    }
    let mut ambiguities = Vec::new();
    if judged.verdict == Conclusion::Invalid {
        ambiguities.extend(ambiguous_nil(case, checker, args));
        ambiguities.extend(ambiguous_initial(case, checker, args));
        ambiguities.extend(ambiguous_keys(case));
    }
    ambiguities.extend(ambiguous_retries(case));
    ambiguities.extend(ambiguous_offsets(case, checker));
    for Ambiguity { on, flags } in ambiguities {
        let reading = |(index, flags): (usize, String)| {
            let verdict = match index {
                0 => Some(judged.verdict),
                _ => judge_with(case, &flags, args).map(|report| report.verdict),
            };
            FlagVerdict { flags, verdict }
        };
        let readings: Vec<FlagVerdict> = flags.into_iter().enumerate().map(reading).collect();
        let differs =
            |it: &FlagVerdict| it.verdict.is_some_and(|verdict| verdict != judged.verdict);
        if readings.iter().any(differs) {
            let lines = command_lines(&case.file, args, &readings);
            let why = format!("it depends on {on}:{lines}");
            return Some(Agreement::Differ(why, readings));
        }
        if let (AT_FIRST, Some(last)) = (on, readings.last()) {
            return Some(Agreement::Agree(format!(
                "it is invalid whatever the keys held at first; {} shows what else is wrong",
                last.flags
            )));
        }
    }
    None
}

/// What is concluded of a file that is read in another way.
fn judge_with(case: &InputFile, flags: &str, args: &VerifyArgs) -> Option<FileReport> {
    let args = args.with_flags(flags)?;
    let other = match case.file.is_file() || case.file.is_dir() {
        true => load_file(&case.file, &args, args.checker().ok()?).ok()?,
        // What came through a pipe is gone, but not what its values are.
        false if flags.starts_with("--field") => return None,
        false => {
            let mut history = case.history.clone();
            let judge = args.apply_flags(case.judge, &mut history).ok()?;
            InputFile::new(&case.file, history, case.format, judge)
        }
    };
    judge_file(&other, &args).ok()
}

/// Whether a file leaves open what its values mean: those with a header say it.
fn is_foreign(case: &InputFile) -> bool {
    let say_it = [Format::PorcupineKv, Format::Plume, Format::Dbcop];
    case.history.because.is_some() && !say_it.contains(&case.format)
}

/// A register that is refuted since a read of nothing found something.
fn ambiguous_nil(case: &InputFile, checker: Checker, args: &VerifyArgs) -> Option<Ambiguity> {
    let found_nothing = |event: &Event| {
        event.kind == Kind::Ok && event.value == Value::Null && matches!(&*event.f, "read" | "get")
    };
    let is_open = args.nil.is_none()
        && args.from.is_none()
        && matches!(
            checker,
            Checker::Order(Spec::Register | Spec::CasRegister | Spec::Kv | Spec::Counter)
        )
        && is_foreign(case)
        && case.history.header.nil == Nil::Initial
        && !case.history.says_nothing
        && client_events(&case.history).any(found_nothing);
    is_open.then(|| Ambiguity {
        on: "whether a read of nil found an empty key (initial), or says nothing of the value, as in \
             Knossos (unknown)",
        flags: vec!["--nil initial".to_owned(), "--nil unknown".to_owned()],
    })
}

const AT_FIRST: &str = "what the keys held at first";

/// An object that is refuted though it may have held something at first.
fn ambiguous_initial(case: &InputFile, checker: Checker, args: &VerifyArgs) -> Option<Ambiguity> {
    let is_said = args.initial.is_some() || args.from.is_some();
    if is_said || !is_foreign(case) {
        return None;
    }
    let whole = case.transactions.as_ref().map(|_| read_again(case, args));
    let whole = whole.transpose().ok()?;
    let flags = initial_values::candidate_flags(whole.as_ref().unwrap_or(&case.history), checker)?;
    let usual = &case.history.header.initial;
    let usual = shell_flag("--initial", usual.to_string());
    Some(Ambiguity {
        on: AT_FIRST,
        flags: [usual].into_iter().chain(flags).collect(),
    })
}

/// An object that is refuted where several may have been taken for one.
fn ambiguous_keys(case: &InputFile) -> Option<Ambiguity> {
    let fields = &case.history.may_be_keys;
    if fields.is_empty() {
        return None;
    }
    let client = case.history.may_be_clients.iter().flatten().next();
    let flag = |name: &String, what: &str| shell_flag("--field", format!("{name}={what}"));
    let none = fields.iter().map(|name| match client == Some(name) {
        true => flag(name, "client"),
        false => flag(name, "none"),
    });
    let none = joined(none, " ");
    let each = fields.iter().take(4).map(|name| flag(name, "key"));
    Some(Ambiguity {
        on: "whether a field names the key",
        flags: [none].into_iter().chain(each).collect(),
    })
}

/// Requests that have the id of an earlier one.
fn ambiguous_retries(case: &InputFile) -> Option<Ambiguity> {
    let name = case.history.request.as_ref()?;
    let flag = |what: &str| shell_flag("--field", format!("{name}={what}"));
    Some(Ambiguity {
        on: "whether a request and its retries take effect once, since the store knows their id \
             again (request_id), or each of them (none)",
        flags: vec![flag("request_id"), flag("none")],
    })
}

/// A log whose appends returned numbers.
fn ambiguous_offsets(case: &InputFile, checker: Checker) -> Option<Ambiguity> {
    let name = case.history.numbers.as_ref()?;
    let flag = |what: &str| shell_flag("--field", format!("{name}={what}"));
    (checker == Checker::Order(Spec::Log)).then(|| Ambiguity {
        on: "whether the numbers that appends returned are offsets, or say nothing (none)",
        flags: vec![flag("none"), flag("offset")],
    })
}
