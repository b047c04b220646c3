//! The output of `tribunal shrink`.

use std::fmt::Write;
use std::path::PathBuf;

use serde::Serialize;
use tribunal_campaign::shrink::plan::ShrinkPlan;
use tribunal_campaign::shrink::search::FailRate;
use tribunal_report::run::RunReport;
use tribunal_terminal::output::{Detail, shell_path};
use tribunal_terminal::program;
use tribunal_terminal::units::{Time, plural};

use crate::commands::campaigns::{ShrinkArgs, single};

/// The smallest failing run, and what was reduced.
#[derive(Serialize)]
pub struct ShrinkReport {
    #[serde(flatten)]
    pub report: RunReport,
    pub shrunk: ShrinkSummary,
    /// The time limit, if it ended the search.
    #[serde(skip)]
    pub ended_by: Option<Time>,
}

#[derive(Serialize)]
pub struct ShrinkSummary {
    pub from: PathBuf,
    pub checker: String,
    /// The kind of anomaly that was kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    #[serde(flatten)]
    pub tally: FailRate,
    pub again: String,
    pub before: ShrinkPlan,
    pub after: ShrinkPlan,
    pub tried: u32,
    pub seconds: f64,
    pub others: Vec<OtherFinding>,
}

/// A run that violated another checker.
#[derive(Serialize)]
pub struct OtherFinding {
    pub checker: String,
    pub run: PathBuf,
}

impl ShrinkReport {
    pub fn show(&self, detail: Detail) -> String {
        let it = &self.shrunk;
        let (tally, before, after, again) = (it.tally, &it.before, &it.after, &it.again);
        let mut text = single::show(&self.report, detail);
        let _ = write!(text, "\n\nbefore:  {before}\nafter:   {after}");
        for OtherFinding { checker, run } in &it.others {
            let run = run.display();
            let _ = write!(text, "\nother:   the check {checker} failed in {run}");
        }
        if let Some(limit) = self.ended_by {
            let more = Time(4 * limit.0);
            let _ = write!(
                text,
                "\nnote:    the time was up; --time-limit {more} may find a smaller run"
            );
        }
        let _ = write!(text, "\nfailed:  in {tally} of\n         {again}");
        text
    }
}

/// The result if the original run did not fail again.
#[derive(Serialize)]
pub struct NotReproduced {
    pub run: PathBuf,
    pub tries: u32,
}

impl NotReproduced {
    pub fn reason(&self, checker: &str, args: &ShrinkArgs) -> String {
        let (run, program, limit) = (shell_path(&self.run), program::name(), args.time_limit);
        let more = match self.tries == args.tries {
            true => format!("--tries {}", 4 * args.tries),
            false => format!("--time-limit {}", Time(4 * limit.0)),
        };
        let again = format!("try `{program} shrink {run} {more}`");
        let runs = match self.tries {
            0 => return format!("{limit} is too short for a run; {again}"),
            tries => plural(tries, "run"),
        };
        format!(
            "the check {checker} did not fail again in {runs}: the failure depends on timing that no seed \
             controls; {again}, and `{program} report {run}` shows what happened"
        )
    }
}
