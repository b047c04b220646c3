//! `tribunal check`: explores every state of a bounded cluster.
//!
//! A check runs in stages: simulated *seeds*, the *written* searches that a system predefines, and
//! *generated* searches with ever wider bounds.
//!
//! | module | holds |
//! |---|---|
//! | `args`, `bound_args` | the flags, which no later step sees |
//! | `model_choice`, `request` | the model, and the stages that the flags ask for |
//! | `stages` | the order of the stages; `seeds`, `searches` and `generated` run them |
//! | `results`, `verdict` | the results of the stages, and the table that decides the verdict |
//! | `show`, `summary`, `covered`, `frontier` | the report |
//! | `shard` | the results of a part, for `merge` |

mod args;
mod bound_args;
mod covered;
mod eta;
mod frontier;
mod generated;
mod known_bugs;
mod model_choice;
mod request;
mod results;
mod searches;
mod seeds;
mod shard;
pub(crate) mod show;
mod stages;
mod summary;
#[cfg(test)]
mod tests;
mod verdict;

use std::time::{Duration, Instant};

use tribunal_catalog::{lookup, registered};
use tribunal_pages::path_page;
use tribunal_search::CheckError;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::oom;
use tribunal_terminal::output::{self, Detail, OutputFormat, shell_path};
use tribunal_terminal::units::Size;

pub use self::args::CheckArgs;
pub(crate) use self::args::host_parser;
pub(crate) use self::bound_args::{BoundArgs, check_settings, parse_setting, setting_flags};
pub(crate) use self::model_choice::ModelChoice;
use self::request::CheckRequest;
use self::results::CheckResults;
use self::shard::Part;
use self::stages::CheckPlan;
use super::simulate::with_shortening;
use super::watchdog::{Findings, Watchdog};

pub fn run(args: CheckArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    if let Some(address) = &args.explore {
        return crate::commands::explore::serve_check(args.model(), address, format);
    }
    oom::report_check_as_unknown(format);

    // The watchdog reports what was found if the check cannot end by itself, as when a protocol's
    // handler never returns.
    let watchdog = Watchdog {
        command: "check",
        system: args.system.clone(),
        bug: args.bug.clone(),
        format,
        // `--shorten` is extra time for making a counterexample shorter.
        time_limit: with_shortening(args.timeout, args.shorten),
        memory: args.memory.map(|Size(bytes)| bytes),
        uses_files: args.uses_files(),
    };
    watchdog.run(move |findings| check(&args, format, detail, findings))
}

/// Runs the check and prints its report. `findings` is shared with the watchdog.
fn check(
    args: &CheckArgs,
    format: OutputFormat,
    detail: Detail,
    findings: &Findings,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let model = tribunal_catalog::model(&args.system)?;
    let system = model.as_ref();
    let request = args.resolve(system)?;
    // With `--shard`, this is one part of a check. Its journal records the finished searches, so
    // that a restart can skip them.
    let part = Part::begin(&request)?;
    let journal = part.as_ref().map(Part::open_journal).transpose()?;

    if env!("TRIBUNAL_IS_SLOW_BUILD") == "true" && request.has_seeds() && args.bug.is_none() {
        eprintln!("note: this build is not optimised, so the check takes minutes. Quicker:");
        eprintln!("      cargo run --release -- check {}", args.system);
    }

    let plan = CheckPlan {
        request: &request,
        system,
        journal: journal.as_ref(),
        findings,
        began,
    };
    let results = plan.run()?;
    // The watchdog may have given the check up just before it ended, and printed a report itself.
    if !findings.claim_report() {
        return Ok(show::to_conclusion(&results.verdict()));
    }
    if let Some(part) = part {
        part.finish(&results)?;
    }

    print_results(&request, &results, format, detail)
}

fn print_results(
    request: &CheckRequest,
    results: &CheckResults<'_>,
    format: OutputFormat,
    detail: Detail,
) -> anyhow::Result<Conclusion> {
    let (system, model) = (results.system, &request.command.model);
    let saved_in = request
        .checkpoints
        .as_ref()
        .filter(|_| results.can_resume());
    // `line("")` is the command for the whole check, and not for one of its searches.
    let resume_command = saved_in.map(|folder| {
        format!(
            "{} --resume {}",
            request.command.line(""),
            shell_path(folder)
        )
    });
    let json_report = show::to_json(results, resume_command.as_deref());

    output::emit(format, &json_report, || {
        let mut text = show::to_text(results, request.html.is_none(), detail);
        // Say how many of the system's seeded bugs this check is known to find. That number applies
        // only to the default searches.
        if request.is_default && json_report.verdict == Conclusion::Valid {
            text.extend(known_bugs::known_bugs_line(system, model.host));
        }
        text.extend(resume_command.map(|command| format!("\ngo on:   {command}")));
        match detail {
            Detail::Summary if json_report.verdict == Conclusion::Valid => summary::wrapped(&text),
            Detail::Summary | Detail::Full => text,
        }
    })?;
    path_page::write_if_asked(request.html.as_deref(), &json_report)?;

    if let (Conclusion::Valid, Some(name)) = (json_report.verdict, &model.bug) {
        let bug = lookup::bug(system.name(), system.bugs(), name)?;
        let host = model.host.name();
        // The check has missed a seeded bug, so say which command finds it. For a user's system,
        // that is known only if the bug lists its arguments.
        if !registered::is_own(system.name()) || !bug.check_args.is_empty() {
            lookup::print_bug_hint("check", system.name(), bug, host, bug.check_args);
        }
    }
    Ok(json_report.verdict)
}

/// Returns the rest of a shared time limit, rounded up to a tenth of a second.
fn time_left(limit: Duration, began: Instant) -> Duration {
    let left = limit.saturating_sub(began.elapsed()).as_millis();
    Duration::from_millis(u64::try_from(left.next_multiple_of(100)).unwrap_or(u64::MAX))
}

pub(crate) fn check_error(error: CheckError) -> anyhow::Error {
    match error.is_usage() {
        true => usage(error.to_string()),
        false => error.into(),
    }
}

/// Formats the elapsed and the remaining time for a progress line, as in " in 40 s, about 3 min
/// left".
pub(crate) fn time_and_left(time: Duration, left: Option<Duration>) -> String {
    let whole = |time: Duration| match time.as_secs() {
        seconds if seconds < 120 => format!("{seconds} s"),
        seconds => format!("{} min", (seconds + 30) / 60),
    };
    let left = left.map(|left| format!(", about {} left", whole(left)));
    format!(" in {}{}", whole(time), left.unwrap_or_default())
}
