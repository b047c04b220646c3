//! Files whose times leave the order of some calls open.
//!
//! Such a file is first read with more order than it proves. If it is valid even so, that is the verdict.
//! If not, it is read with only the proved order, and then with that of one client at a time. If
//! few orders are possible, each of them is tried in the end.

use std::time::{Duration, Instant};

use tribunal_checker::checkers::Checker;
use tribunal_checker::consistency::Property;
use tribunal_checker::transactions::level::ExtraOrder;
use tribunal_histories::formats::{OpenOrder, Ties};
use tribunal_histories::{HistoryError, OpenQuestion};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::Time;
use tribunal_workload::Judge;

use super::interpretations::{FlagVerdict, command_lines};
use super::{FileReport, InputFile, VerifyArgs, cut_short_report, judge_file, load_file};

/// The readings after the one with the proved order only add to a verdict. Together they get this many
/// operations, which take a few seconds, and this time if their searches are hard.
const OPERATIONS_MAX: usize = 1_000_000;
const TIME_MAX: Duration = Duration::from_secs(10);

/// Enough for six ticks in which two sessions take a turn.
const GUESSES_MAX: usize = 64;

/// Whether a violation may rest on an order that the file does not prove.
pub fn is_guessed(case: &InputFile) -> bool {
    let open = &case.history.open_order;
    open.is_guessed && (needs_times(case.judge) || open.doubt.is_some())
}

fn needs_times(judge: Judge) -> bool {
    use Property::{KAtomicity, Regular, Safe};

    match judge {
        Judge::History(Checker::Level(level)) => level.keeps_to == ExtraOrder::Time,
        Judge::History(Checker::Weaker { property, .. }) => {
            matches!(property, KAtomicity | Regular | Safe)
        }
        _ => true,
    }
}

/// Judges a file that is invalid in a guessed order.
pub fn judge_again(case: &InputFile, args: &VerifyArgs) -> anyhow::Result<FileReport> {
    match judge_without_guess(case, args) {
        Err(error) if let Some(&HistoryError::Ended { ended, .. }) = error.downcast_ref() => {
            Ok(cut_short_report(&case.file, ended, args))
        }
        judged => judged,
    }
}

fn judge_without_guess(case: &InputFile, args: &VerifyArgs) -> anyhow::Result<FileReport> {
    let (mut report, open) = judge_with(Ties::Proved, case, args)?;
    if report.verdict != Conclusion::Valid {
        return Ok(report);
    }

    let mut readings = FurtherReadings {
        case,
        args,
        began: Instant::now(),
        left: OPERATIONS_MAX / report.operations.max(1),
    };
    match (readings.check_sessions(&open)?, &open.doubt) {
        (Sessions::Fail(_), Some(doubt)) => return Ok(ask(doubt, args, report)),
        (Sessions::Fail(ties), None) => {
            let (mut report, _) = judge_with(ties, case, args)?;
            if let Ties::Candidate(_) = ties {
                report.warn("no order of the calls with equal times fits; the counterexample assumes one of them");
            }
            return Ok(report);
        }
        (Sessions::Hold, _) => {}
        (Sessions::HoldAlone(checked), _) => {
            report.warn(describe_coverage(checked, open.tied_clients))
        }
    }

    Ok(match &open.doubt_about_lines {
        Some(doubt) => ask(doubt, args, report),
        None => report,
    })
}

/// What the order within sessions adds to a valid verdict.
enum Sessions {
    Hold,
    /// That of this many clients holds, each without the others.
    HoldAlone(usize),
    /// This reading shows the violation.
    Fail(Ties),
}

struct FurtherReadings<'a> {
    case: &'a InputFile,
    args: &'a VerifyArgs,
    began: Instant,
    left: usize,
}

impl FurtherReadings<'_> {
    fn check_sessions(&mut self, open: &OpenOrder) -> anyhow::Result<Sessions> {
        // A checker that ignores times has failed in every guess.
        if !needs_times(self.case.judge) {
            return Ok(Sessions::Fail(Ties::Candidate(0)));
        }

        for client in 0..open.tied_clients {
            match self.is_valid(Ties::OfClient(client))? {
                Some(true) => {}
                Some(false) => return Ok(Sessions::Fail(Ties::OfClient(client))),
                None => return Ok(Sessions::HoldAlone(client)),
            }
        }
        if open.tied_clients <= 1 {
            return Ok(Sessions::Hold);
        }
        if open.guesses > GUESSES_MAX {
            return Ok(Sessions::HoldAlone(open.tied_clients));
        }

        for guess in 0..open.guesses {
            match self.is_valid(Ties::Candidate(guess))? {
                Some(true) => return Ok(Sessions::Hold),
                Some(false) => {}
                None => return Ok(Sessions::HoldAlone(open.tied_clients)),
            }
        }
        Ok(Sessions::Fail(Ties::Candidate(0)))
    }

    /// `None` at a limit. A reading that raises a question is not valid.
    fn is_valid(&mut self, ties: Ties) -> anyhow::Result<Option<bool>> {
        let time = self
            .args
            .time()
            .min(TIME_MAX)
            .saturating_sub(self.began.elapsed());
        if self.left == 0 || time.is_zero() {
            return Ok(None);
        }
        self.left -= 1;

        let args = VerifyArgs {
            tried: self.args.tried + 1,
            timeout: Some(Time(time)),
            certificate: None,
            ..self.args.clone()
        };
        match judge_with(ties, self.case, &args) {
            Ok((report, _))
                if report.verdict == Conclusion::Unknown && report.readings.is_empty() =>
            {
                Ok(None)
            }
            Ok((report, _)) => Ok(Some(report.verdict == Conclusion::Valid)),
            Err(error) if matches!(error.downcast_ref(), Some(HistoryError::Ended { .. })) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

fn judge_with(
    ties: Ties,
    first: &InputFile,
    args: &VerifyArgs,
) -> anyhow::Result<(FileReport, OpenOrder)> {
    let args = VerifyArgs {
        ties: Some(ties),
        piped_text: first.history.open_order.piped_text.clone(),
        ..args.clone()
    };
    let mut case = load_file(&first.file, &args)?;
    if args.tried == 0 || ties == Ties::Proved {
        case.page = first.page.clone();
    }
    Ok((judge_file(&case, &args)?, case.history.open_order))
}

/// The file is invalid after the first answer, and valid after the other.
fn ask(doubt: &OpenQuestion, args: &VerifyArgs, mut report: FileReport) -> FileReport {
    for (flags, verdict) in doubt
        .answers
        .iter()
        .zip([Conclusion::Invalid, Conclusion::Valid])
    {
        report.readings.push(FlagVerdict {
            flags: flags.clone(),
            verdict: Some(verdict),
        });
    }
    let lines = command_lines(&report.file, args, &report.readings);
    FileReport {
        verdict: Conclusion::Unknown,
        reason: Some(format!("it depends on {}:{lines}", doubt.topic)),
        few_effects: None,
        ..report
    }
}

fn describe_coverage(checked: usize, tied: usize) -> String {
    let clients = if checked < tied {
        format!("only {checked} of {tied} clients")
    } else {
        "one client at a time".to_owned()
    };
    format!(
        "calls with equal times count as concurrent; their order within a client was checked for {clients}"
    )
}
