//! Files whose times leave the order of some calls open.
//!
//! Such a file is first read with more order than it proves. If it is valid even so, that is the verdict.
//! If not, it is read with only the proved order, and then with that of one client at a time.

use std::time::Duration;

use tribunal_checker::checkers::Checker;
use tribunal_checker::consistency::Property;
use tribunal_checker::transactions::level::ExtraOrder;
use tribunal_histories::OpenQuestion;
use tribunal_histories::formats::{OpenOrder, Ties};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::Time;
use tribunal_workload::Judge;

use super::interpretations::{FlagVerdict, can_reread, command_lines};
use super::{FileReport, InputFile, VerifyArgs, judge_file, load_file};

/// The readings for single clients check about this many operations together, which takes a few seconds.
const OPERATIONS_MAX: usize = 1_000_000;

/// Each of them only adds to a verdict that is known, so it gets less time.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a violation may rest on an order that the file does not prove.
pub fn is_guessed(case: &InputFile) -> bool {
    use Property::{KAtomicity, Regular, Safe};

    let needs_times = match case.judge {
        Judge::History(Checker::Level(level)) => level.keeps_to == ExtraOrder::Time,
        Judge::History(Checker::Weaker { property, .. }) => {
            matches!(property, KAtomicity | Regular | Safe)
        }
        _ => true,
    };
    needs_times && case.history.open_order.is_guessed
}

/// Judges a file that is invalid in a guessed order. `guessed` has its counts.
pub fn judge_again(
    case: &InputFile,
    args: &VerifyArgs,
    guessed: FileReport,
) -> anyhow::Result<FileReport> {
    if !can_reread(&case.file) {
        let reason = "it depends on the order of calls with equal times, which takes a second reading; \
                      save the history to a file";
        return Ok(unknown(guessed, reason.to_owned()));
    }

    let (mut report, open) = judge_with(Ties::Proved, case, args)?;
    if report.verdict != Conclusion::Valid {
        return Ok(report);
    }

    let for_clients = VerifyArgs {
        tried: args.tried + 1,
        timeout: Some(Time(args.time().min(CLIENT_TIMEOUT))),
        certificate: None,
        ..args.clone()
    };
    let count = open
        .tied_clients
        .min(OPERATIONS_MAX / report.operations.max(1));
    let mut checked = 0;
    while checked < count {
        let ties = Ties::OfClient(checked);
        let (of_client, _) = judge_with(ties, case, &for_clients)?;
        let is_question = !of_client.readings.is_empty();
        match (of_client.verdict, &open.doubt) {
            (Conclusion::Valid, _) => checked += 1,
            (Conclusion::Unknown, _) if !is_question => break,
            (_, Some(doubt)) => return Ok(ask(doubt, of_client.verdict, args, report)),
            (_, None) => return Ok(judge_with(ties, case, args)?.0),
        }
    }

    if let Some(doubt) = &open.doubt_about_lines {
        return Ok(ask(doubt, Conclusion::Invalid, args, report));
    }
    report.warn(describe_coverage(checked, open.tied_clients));
    Ok(report)
}

fn judge_with(
    ties: Ties,
    first: &InputFile,
    args: &VerifyArgs,
) -> anyhow::Result<(FileReport, OpenOrder)> {
    let args = VerifyArgs {
        ties: Some(ties),
        ..args.clone()
    };
    let mut case = load_file(&first.file, &args)?;
    if args.tried == 0 || ties == Ties::Proved {
        case.page = first.page.clone();
    }
    Ok((judge_file(&case, &args)?, case.history.open_order))
}

/// The file has the verdict `with_first` after the first answer, and is valid after the other.
fn ask(
    doubt: &OpenQuestion,
    with_first: Conclusion,
    args: &VerifyArgs,
    mut report: FileReport,
) -> FileReport {
    for (flags, verdict) in doubt.answers.iter().zip([with_first, Conclusion::Valid]) {
        report.readings.push(FlagVerdict {
            flags: flags.clone(),
            verdict: Some(verdict),
        });
    }
    let lines = command_lines(&report.file, args, &report.readings);
    unknown(report, format!("it depends on {}:{lines}", doubt.topic))
}

fn unknown(report: FileReport, reason: String) -> FileReport {
    FileReport {
        verdict: Conclusion::Unknown,
        reason: Some(reason),
        kind: None,
        says: None,
        witness: None,
        shown: None,
        few_effects: None,
        ..report
    }
}

fn describe_coverage(checked: usize, tied: usize) -> String {
    let concurrent = "calls with equal times count as concurrent";
    if checked < tied {
        format!(
            "{concurrent}; their order within a client was checked for only {checked} of {tied} clients"
        )
    } else if tied > 1 {
        format!("{concurrent}; their order within a client was checked for one client at a time")
    } else {
        format!("{concurrent}, unless one session made them")
    }
}
