//! `tribunal findings`: reproduces published findings about third-party systems, such as the writes
//! that Redis loses in a failover.
//!
//! Each entry of `FINDINGS` has the flags of a `tribunal run`, and the verdict that it expects. A
//! finding expects "invalid". Its *control*, a further entry with a similar run, expects "valid".
//! The command itself is valid if each entry gets its expected verdict.

use std::fmt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use clap::Args;
use serde::{Serialize, Serializer};
use tabled::builder::Builder;
use tribunal_campaign::{block_on, check_platform};
use tribunal_catalog::lookup;
use tribunal_catalog::lookup::NameKind;
use tribunal_runtime::systems::Tuning;
use tribunal_terminal::exit::{Conclusion, UsageError};
use tribunal_terminal::output::{self, CliOutput, ItemList, OutputFormat};
use tribunal_terminal::units::HumanTime;

use self::catalogue::{FINDINGS, Finding};
use super::child;

mod catalogue;

/// `tribunal findings`.
#[derive(Args, Debug)]
pub struct FindingsArgs {
    /// The findings to reproduce [default: all]
    pub names: Vec<String>,
    /// List the findings, and run none
    #[arg(long)]
    pub list: bool,
    /// The folder for the runs
    #[arg(long, short, value_name = "DIR", default_value = "tribunal-runs")]
    pub out: PathBuf,
}

const RUN_TIMEOUT: Duration = Duration::from_secs(600);

/// The seeds to try for a finding. A bug that needs faults may not appear with every seed.
const SEEDS: [&str; 3] = ["1", "2", "3"];

/// The result of an attempt to reproduce a finding.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Observed {
    Verdict(Conclusion),
    NotInstalled,
    #[default]
    NotRun,
}

impl fmt::Display for Observed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Observed::Verdict(verdict) => verdict.word(),
            Observed::NotInstalled => "not installed",
            Observed::NotRun => "not run",
        })
    }
}

impl Serialize for Observed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[derive(Default, Serialize)]
struct FindingResult {
    name: &'static str,
    expected: Conclusion,
    observed: Observed,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    source: &'static str,
    seconds: f64,
    run: Option<PathBuf>,
    command: String,
}

pub fn run(args: &FindingsArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    if !args.list {
        check_platform()?;
    }
    let began = Instant::now();
    let mut wanted = Vec::new();
    for name in &args.names {
        wanted.push(lookup::find(
            NameKind::Other("finding"),
            name,
            &FINDINGS,
            |it| it.name,
        )?);
    }
    if wanted.is_empty() {
        wanted.extend(&FINDINGS);
    }
    let mut items = Vec::new();
    for finding in wanted {
        items.push(match args.list {
            true => finding.result(Observed::NotRun),
            false => finding.reproduce(args)?,
        });
    }
    let verdict = match args.list {
        true => Conclusion::Valid,
        false => overall_verdict(&items),
    };
    let reason = explain_surprises(&items);
    let (time, items) = (began.elapsed(), ItemList { items });
    let mut report = CliOutput::new("findings", verdict, None, time, items);
    if verdict != Conclusion::Valid {
        report.reason = Some(reason);
    }
    report.print(format, |all| show(&all.items))
}

/// Returns invalid if a result differs from the expected one. Systems that are not installed do not
/// count.
fn overall_verdict(items: &[FindingResult]) -> Conclusion {
    let verdict_of = |item: &FindingResult| match item.observed {
        Observed::Verdict(verdict) if verdict == item.expected => Conclusion::Valid,
        Observed::NotInstalled => Conclusion::Valid,
        Observed::Verdict(Conclusion::Unknown) | Observed::NotRun => Conclusion::Unknown,
        Observed::Verdict(_) => Conclusion::Invalid,
    };
    // The order is valid, unknown, invalid, so the maximum is the worst verdict.
    items
        .iter()
        .map(verdict_of)
        .max()
        .unwrap_or(Conclusion::Valid)
}

/// Explains each finding that lacks its expected verdict. A suite shows only this text, and not the
/// items.
fn explain_surprises(items: &[FindingResult]) -> String {
    let lines = items.iter().filter_map(|item| {
        let why = item.reason.as_deref().unwrap_or("its run gave no reason");
        match item.observed {
            Observed::Verdict(verdict) if verdict == item.expected => None,
            Observed::Verdict(Conclusion::Unknown) => {
                Some(format!("{} has no verdict: {why}", item.name))
            }
            Observed::Verdict(Conclusion::Invalid) => {
                Some(format!("{} is invalid: {why}", item.name))
            }
            Observed::Verdict(Conclusion::Valid) => Some(format!("{} did not appear", item.name)),
            Observed::NotInstalled | Observed::NotRun => None,
        }
    });
    output::joined(lines, "\n")
}

impl Finding {
    fn result(&self, observed: Observed) -> FindingResult {
        FindingResult {
            name: self.name,
            expected: self.expected,
            observed,
            source: self.source,
            command: format!("tribunal run {}", self.run),
            ..FindingResult::default()
        }
    }

    /// Runs the finding in a child process, with seed after seed until the result is settled.
    fn reproduce(&self, args: &FindingsArgs) -> anyhow::Result<FindingResult> {
        let system = tribunal_catalog::find(self.run.split(' ').next().unwrap_or_default())?;
        // A usage error here means that the system is not installed.
        if let Err(error) = system.start(None, Tuning::default()) {
            return Ok(FindingResult {
                reason: Some(error.downcast::<UsageError>()?.0),
                ..self.result(Observed::NotInstalled)
            });
        }
        eprintln!("running {}, expected verdict: {}", self.name, self.expected);
        let began = Instant::now();
        let mut item = self.result(Observed::NotRun);
        for seed in SEEDS {
            let line = format!("run {} --seed {seed}", self.run);
            let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            item.command = format!("tribunal {line}");
            words.extend(["--out".to_owned(), args.out.to_string_lossy().into_owned()]);
            let running = child::run(
                &words,
                &[],
                RUN_TIMEOUT,
                std::future::pending(),
                Stdio::piped(),
            );
            let finished = block_on(running)??;
            item.seconds = began.elapsed().as_secs_f64();
            let verdict = finished.report.verdict.unwrap_or(Conclusion::Unknown);
            item.reason = finished.explain();
            item.run = finished.report.run;
            item.observed = Observed::Verdict(verdict);

            // A finding may need several seeds. A control must be valid in its first run that has a
            // verdict.
            let is_control = self.expected == Conclusion::Valid;
            let is_decided_control = is_control && verdict != Conclusion::Unknown;
            if verdict == self.expected || is_decided_control {
                break;
            }
        }
        Ok(item)
    }
}

fn show(items: &[FindingResult]) -> String {
    let mut rows = Builder::default();
    // `--list` runs nothing.
    let is_run = items.iter().any(|item| item.observed != Observed::NotRun);
    let columns = if is_run { 4 } else { 2 };
    let titles = ["finding", "expected", "observed", "time"];
    rows.push_record(titles.into_iter().take(columns));
    for item in items {
        let time = HumanTime::secs(item.seconds).to_string();
        let (expected, observed) = (item.expected.to_string(), item.observed.to_string());
        let row = [item.name.to_owned(), expected, observed, time];
        rows.push_record(row.into_iter().take(columns));
    }
    let mut text = output::table(rows);
    for item in items {
        text += &format!("\n\n{}\n  {}\n  {}", item.name, item.command, item.source);
        text.extend(item.reason.iter().map(|reason| format!("\n  {reason}")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unexpected_verdict_fails_the_findings() {
        let of = |all: [Observed; 2]| overall_verdict(&all.map(|it| FINDINGS[0].result(it)));
        let [valid, unknown, invalid] =
            [Conclusion::Valid, Conclusion::Unknown, Conclusion::Invalid].map(Observed::Verdict);

        assert_eq!(of([invalid, Observed::NotInstalled]), Conclusion::Valid);
        assert_eq!(of([invalid, unknown]), Conclusion::Unknown);
        assert_eq!(of([unknown, valid]), Conclusion::Invalid);
    }

    #[test]
    fn a_finding_without_a_verdict_says_why() {
        let failed = FindingResult {
            reason: Some("the disk is full".to_owned()),
            ..FINDINGS[0].result(Observed::Verdict(Conclusion::Unknown))
        };
        let missing = FindingResult {
            reason: Some("install it".to_owned()),
            ..FINDINGS[1].result(Observed::NotInstalled)
        };

        let expected = format!("{} has no verdict: the disk is full", failed.name);
        assert_eq!(explain_surprises(&[failed, missing]), expected);
    }

    #[test]
    fn a_control_that_fails_says_why() {
        let control = FindingResult {
            expected: Conclusion::Valid,
            reason: Some("a lost write".to_owned()),
            ..FINDINGS[0].result(Observed::Verdict(Conclusion::Invalid))
        };
        assert!(explain_surprises(&[control]).ends_with("is invalid: a lost write"));
    }
}
