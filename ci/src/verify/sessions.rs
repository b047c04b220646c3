//! Levels for histories that have no times, only the order within each session. The tools for these
//! formats include that order in every level.

use tribunal_checker::checkers::Checker;
use tribunal_checker::transactions::level::ExtraOrder;
use tribunal_checker::transactions::{Level, Levels};
use tribunal_histories::{History, Order};

use super::infer_spec::FilePrompt;
use super::{InputFile, VerifyArgs, show};
use crate::exit::usage;
use crate::workload::Judge;

const NO_TIMES: &str = "it has no times, only the order of the transactions in each session";

pub fn adapt_level(mut case: InputFile, args: &VerifyArgs) -> anyhow::Result<InputFile> {
    if case.history.header.order == Order::Time {
        return Ok(case);
    }
    let Judge::History(Checker::Level(level)) = case.judge else {
        let name = case.judge.name();
        return Err(needs_times(&case, args, name, Level::Serializable));
    };
    let kept = session_level(level);
    case.judge = Judge::History(Checker::Level(kept));
    match (&args.level, level.keeps_to) {
        (None, _) => case.history.because = Some(NO_TIMES.to_owned()),
        (Some(_), ExtraOrder::Time) => return Err(needs_times(&case, args, level.name(), level)),
        (Some(_), ExtraOrder::Sessions) => {}
        (Some(_), ExtraOrder::Nothing) => {
            case.history.warnings.push(format!(
                "checked as {kept}, because tools for this format include the order in each session \
                 in {level}"
            ));
        }
    }
    Ok(case)
}

fn session_level(level: Level) -> Level {
    Level {
        keeps_to: ExtraOrder::Sessions,
        ..level
    }
}

fn needs_times(case: &InputFile, args: &VerifyArgs, name: &str, level: Level) -> anyhow::Error {
    let mut typed = args.to_flags();
    for (flag, value) in [("--level", &args.level), ("--spec", &args.spec)] {
        if let Some(value) = value {
            typed = typed.replace(&format!(" {flag} {value}"), "");
        }
    }
    let again = format!("{}{typed}", show::command(&case.file));
    let why = format!("{name} needs times, and {NO_TIMES}; the strongest possible check is");
    let level = format!("--level {}", session_level(level));
    let path = &case.file;
    usage(FilePrompt { path, again }.ask(&why, [level]).to_string())
}

pub fn session_levels(mut levels: Levels, history: &History) -> Levels {
    if history.header.order == Order::Sessions {
        for all in [&mut levels.hold, &mut levels.broken] {
            for level in all.iter_mut().filter(|it| it.keeps_to == ExtraOrder::Time) {
                *level = session_level(*level);
            }
            all.sort_unstable();
            all.dedup();
        }
    }
    levels
}
