//! The output of `tribunal shrink`: the smallest failing run, its size before and after, and advice
//! on keeping it as a regression test.
//!
//! A *plan* holds all options and scenarios of a run. `shrink` runs the smallest plan several
//! times, to measure its *failure rate*: the share of its rounds that fail. From that rate it
//! computes how many rounds or seeds the test needs to fail reliably.

use std::fmt::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use tribunal_campaign::shrink::candidates::scripts_of;
use tribunal_campaign::shrink::tally::RunTally;
use tribunal_plan::Plan;
use tribunal_report::run::RunReport;
use tribunal_scripts::Step;
use tribunal_scripts::playlist::RoundRate;
use tribunal_terminal::output::{Detail, shell_path};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, Time, plural};
use tribunal_workload::Sizes;

use crate::commands::campaigns::{ShrinkArgs, single};

/// The default `timeout` of a suite's entry.
const SUITE_TIMEOUT: Duration = Duration::from_secs(600);
/// The factor by which a suggested timeout allows for a slower host.
const SLOW_HOST_FACTOR: u32 = 3;
/// The factor by which a hint suggests raising `--time-limit` or `--tries`.
const RAISE_FACTOR: u32 = 4;

/// The smallest failing run, and what was reduced.
#[derive(Serialize)]
pub struct ShrinkReport {
    #[serde(flatten)]
    pub report: RunReport,
    pub shrunk: ShrinkSummary,
    /// The time limit, if it ended the search.
    #[serde(skip)]
    pub ended_by: Option<Time>,
    /// The text of the smallest run's campaign file.
    #[serde(skip)]
    pub campaign: String,
}

#[derive(Serialize)]
pub struct ShrinkSummary {
    /// The folder of the original run.
    pub from: PathBuf,
    /// The checker that failed.
    pub checker: String,
    /// The kind of anomaly that the smaller run still has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The number of runs of the smallest plan that failed.
    pub fails: u32,
    /// The number of all runs of the smallest plan.
    pub runs: u32,
    /// The failure rate of the smallest plan, over those runs.
    pub failed_rounds: RoundRate,
    /// Advice on keeping the smallest plan as a test. A regression test must pass once the bug is
    /// fixed, so this is `None` if the plan can end as unknown. That happens if it often *misses
    /// waits*: an `await` step, such as one for an election, runs out of its time `--within`.
    #[serde(flatten)]
    pub test: Option<SuiteAdvice>,
    /// The command that runs the smallest plan again.
    pub again: String,
    pub before: PlanSize,
    pub after: PlanSize,
    /// The number of runs of all plans that the search tried.
    pub tried: u32,
    pub seconds: f64,
    /// The runs that failed in another way during the search.
    pub others: Vec<OtherFinding>,
}

/// Advice for keeping the test: the command that copies the campaign file into the project, and the
/// suite entry that runs the copy.
#[derive(Serialize)]
pub struct SuiteAdvice {
    copy: String,
    entry: String,
    /// The estimated time of the test once the bug is fixed.
    seconds_to_pass: f64,
    /// False if the plan failed too few times to measure its rate. The test may then be too short.
    has_known_rate: bool,
}

/// The size of a plan, for comparing it before and after shrinking.
#[derive(Serialize)]
pub struct PlanSize {
    /// The seconds of load until the failure.
    seconds: f64,
    scenarios: usize,
    steps: usize,
    faults: usize,
    nodes: u8,
    clients: u16,
    keys: u16,
    /// The operations per second of the load.
    rate: f64,
    /// The length of the burst of contention with which the load begins.
    pressure_seconds: f64,
    sizes: Sizes,
    maintenance: bool,
}

impl SuiteAdvice {
    /// Creates the advice for the smallest plan. `file` is its campaign file, and `tally` counts
    /// its runs and their failures.
    pub fn new(plan: &Plan, file: &Path, tally: RunTally, time_to_pass: Duration) -> SuiteAdvice {
        let scenario = scripts_of(plan).last().map_or("", |it| &it.name);
        let title = format!("{}-{scenario}", plan.system.name());
        let stem = title.replace(|letter: char| !letter.is_alphanumeric(), "-");

        // The copy goes to the current folder. Find a name that overwrites no earlier test there.
        let mut name = stem.clone();
        for number in 2.. {
            if !Path::new(&format!("{name}.toml")).exists() {
                break;
            }
            name = format!("{stem}-{number}");
        }

        // A campaign file that was copied looks for its system in the user's git repository. If the
        // system lies outside of that, the command must name it.
        let mut command = vec!["run".to_owned()];
        if let Some(system) = plan.system.path_outside_checkout() {
            command.extend([system, "--campaign".to_owned()]);
        }
        command.push(format!("{name}.toml"));
        let command = toml::Value::from(command);

        let mut entry = format!("[[entry]]\nname = \"{name}\"\ncommand = {command}");
        // Some scenarios, such as an upgrade, work only once in a run. To fail reliably, such a
        // test needs several runs, each with its own seed.
        if let Some(runs) = tally.runs_needed(plan) {
            let _ = write!(entry, "\nseeds = \"1..{runs}\"");
        }
        // The timeout applies to each seed, and `time_to_pass` covers all seeds.
        let timeout = SLOW_HOST_FACTOR * time_to_pass / tally.runs_needed(plan).unwrap_or(1);
        if timeout > SUITE_TIMEOUT {
            let _ = write!(entry, "\ntimeout = \"{}m\"", timeout.as_secs().div_ceil(60));
        }
        SuiteAdvice {
            copy: format!("cp {} {name}.toml", shell_path(file)),
            entry,
            seconds_to_pass: time_to_pass.as_secs_f64(),
            has_known_rate: tally.has_known_rate(),
        }
    }
}

impl PlanSize {
    pub fn of(plan: &Plan, time: Duration) -> PlanSize {
        let (scripts, load) = (scripts_of(plan), &plan.load);
        let steps = || scripts.iter().flat_map(|it| &it.steps);
        PlanSize {
            seconds: time.as_secs_f64(),
            scenarios: scripts.len(),
            steps: steps().count(),
            faults: steps().filter_map(Step::fault).count(),
            nodes: plan.system.nodes,
            clients: load.concurrency,
            keys: load.keys,
            rate: load.rate,
            pressure_seconds: load.pressure.0.as_secs_f64(),
            sizes: load.sizes,
            maintenance: load.maintenance,
        }
    }
}

impl fmt::Display for PlanSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (count, noun) in [
            (self.scenarios, "scenario"),
            (self.steps, "step"),
            (self.faults, "fault"),
        ] {
            write!(f, "{}, ", plural(count as u64, noun))?;
        }
        write!(
            f,
            "{}, {:.1} s of load",
            plural(self.nodes, "node"),
            self.seconds
        )?;

        if self.pressure_seconds > 0.0 {
            write!(f, ", {:.1} s of contention", self.pressure_seconds)?;
        }
        if self.sizes != Sizes::Small {
            write!(f, ", {} sizes", self.sizes)?;
        }
        if self.maintenance {
            write!(f, ", maintenance")?;
        }
        Ok(())
    }
}

/// A run that failed another check than the one being shrunk.
#[derive(Serialize)]
pub struct OtherFinding {
    pub checker: String,
    pub run: PathBuf,
}

impl ShrinkReport {
    pub fn show(&self, detail: Detail) -> String {
        let shrunk = &self.shrunk;
        let (before, after, again) = (&shrunk.before, &shrunk.after, &shrunk.again);
        let mut text = single::show(&self.report, detail);
        let _ = write!(text, "\n\n{}", self.campaign);
        if let Some(folder) = &self.report.system_folder {
            let _ = write!(text, "\nsystem:  {folder}");
        }
        let _ = write!(text, "\nbefore:  {before}\nafter:   {after}");
        for OtherFinding { checker, run } in &shrunk.others {
            let run = run.display();
            let _ = write!(text, "\nother:   the check {checker} failed in {run}");
        }
        if let Some(limit) = self.ended_by {
            let more = Time(RAISE_FACTOR * limit.0);
            let _ = write!(
                text,
                "\nnote:    the time was up; --time-limit {more} may find a smaller run"
            );
        }

        let (rounds, fails, runs) = (
            shrunk.failed_rounds,
            shrunk.fails,
            plural(shrunk.runs, "run"),
        );
        let _ = write!(
            text,
            "\nfailed:  in {rounds} rounds, and {fails} of {runs}\n         {again}"
        );
        let Some(SuiteAdvice {
            copy,
            entry,
            seconds_to_pass,
            has_known_rate,
        }) = &shrunk.test
        else {
            return text
                + "\nnote:    it misses waits or ends as unknown, so it is no test; try a longer --within";
        };
        if !has_known_rate {
            text += "\nnote:    so few failures give no rate; raise --tries or --time-limit";
        }
        let time = HumanTime::secs(seconds_to_pass.ceil());
        let _ = write!(text, "\ntakes:   about {time} when it passes");
        let _ = write!(
            text,
            "\nkeep:    {copy}\n         and add this to your suite:\n\n{entry}"
        );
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
    /// Explains why nothing was shrunk, and suggests a command with a higher limit.
    pub fn reason(&self, checker: &str, args: &ShrinkArgs, is_time_up: bool) -> String {
        let (run, program, limit) = (shell_path(&self.run), program::name(), args.time_limit);
        let more = if is_time_up {
            format!("--time-limit {}", Time(RAISE_FACTOR * limit.0))
        } else {
            format!("--tries {}", RAISE_FACTOR * args.tries)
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
