//! The output of `tribunal shrink`.

use std::fmt::Write;
use std::path::PathBuf;

use serde::Serialize;

use super::plan::Plan;
use super::search::Tally;
use crate::campaign::report::Report;
use crate::campaign::{ShrinkArgs, table};
use crate::output::shell_path;
use crate::program;
use crate::units::{Time, counted};

/// The smallest failing run, and what was reduced.
#[derive(Serialize)]
pub struct Shrunk {
    #[serde(flatten)]
    pub report: Report,
    pub shrunk: Summary,
}

#[derive(Serialize)]
pub struct Summary {
    pub from: PathBuf,
    pub checker: String,
    #[serde(flatten)]
    pub tally: Tally,
    pub again: String,
    pub before: Plan,
    pub after: Plan,
    pub tried: u32,
    pub seconds: f64,
    pub others: Vec<Other>,
}

/// A run that violated another checker.
#[derive(Serialize)]
pub struct Other {
    pub checker: String,
    pub run: PathBuf,
}

impl Shrunk {
    /// The text for the terminal.
    pub fn show(&self) -> String {
        let it = &self.shrunk;
        let (tally, before, after, again) = (it.tally, &it.before, &it.after, &it.again);
        let mut text = table::show(&self.report);
        let _ = write!(text, "\n\nbefore:  {before}\nafter:   {after}");
        for Other { checker, run } in &it.others {
            let run = run.display();
            let _ = write!(text, "\nother:   the check {checker} failed in {run}");
        }
        let _ = write!(text, "\nfailed:  in {tally} of\n         {again}");
        text
    }
}

/// The result if the original run did not fail again.
#[derive(Serialize)]
pub struct NotAgain {
    pub run: PathBuf,
    pub tries: u32,
}

impl NotAgain {
    pub fn reason(&self, checker: &str, args: &ShrinkArgs) -> String {
        let (run, program, limit) = (shell_path(&self.run), program::name(), args.time_limit);
        let more = match self.tries == args.tries {
            true => format!("--tries {}", 4 * args.tries),
            false => format!("--time-limit {}", Time(4 * limit.0)),
        };
        let again = format!("try `{program} shrink {run} {more}`");
        let runs = match self.tries {
            0 => return format!("{limit} is too short for a run; {again}"),
            tries => counted(tries, "run"),
        };
        format!(
            "the check {checker} did not fail again in {runs}: the failure depends on timing that no seed \
             controls; {again}, and `{program} report {run}` shows what happened"
        )
    }
}
