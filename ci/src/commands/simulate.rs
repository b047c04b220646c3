//! `tribunal simulate`: runs a system's model in virtual time, once for each seed. Each seed
//! chooses a cluster, its faults and one order of events at random, so the clusters can be larger
//! than those of a search.
//!
//! The simulator itself is in another crate. This file turns the flags into its options, shows its
//! progress, and prints its report with a command that repeats it. There are two entry points,
//! which both call `SimulateArgs::run_seeds`:
//!
//! - `run` is the command. It leaves a system without a model to `campaigns`, which simulates its
//!   processes.
//! - `for_check` serves `tribunal check`, which simulates batches of seeds as well as searching.

pub(crate) mod show;

use std::cell::RefCell;
use std::ops::Deref;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use tribunal_catalog::lookup;
use tribunal_catalog::lookup::NameKind;
use tribunal_pages::path_page;
use tribunal_plan::types::{List, SettingArg};
use tribunal_search::registry::System;
use tribunal_search::report::Verdict;
use tribunal_search::simulate::{ExtraOptions, Fault, Progress, Report};
use tribunal_search::system::Violation;
use tribunal_search::{Seeds, SimulateOptions};
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, Detail, OutputFormat, shell_flag};
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::{Time, in_range, with_commas};
use tribunal_workload::WorkloadInfo;

use super::campaigns;
use super::check::{check_error, check_settings, parse_setting, setting_flags, time_and_left};
use super::watchdog::{Findings, Watchdog};

const DEFAULT_SEEDS: Seeds = Seeds {
    first: 1,
    last: 1_000,
};

/// `tribunal simulate`.
#[derive(Args, Clone, Debug)]
pub struct SimulateArgs {
    /// A name from `tribunal list systems`, a system.toml or its folder, or a campaign file
    pub system: String,
    /// Simulate the system with a seeded bug (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Seeds to run, both ends included [default: 1..1000; for processes, as many as fit the time limit]
    #[arg(long, value_name = "A..B", value_parser = parse_seeds)]
    pub seeds: Option<Seeds>,
    /// Run only this seed, or the first of `--seed-count`
    #[arg(long, short, value_name = "S", value_parser = in_range(0..=u64::MAX), conflicts_with = "seeds")]
    pub seed: Option<u64>,
    /// Run N seeds, from `--seed` or from 1
    #[arg(long, value_name = "N", value_parser = in_range(1..=u64::MAX), conflicts_with = "seeds")]
    pub seed_count: Option<u64>,
    /// Faults to inject, as in kill,partition, none, or all that the system has [default: all
    /// for a model; for processes, those of `run`]
    #[arg(long, short, value_name = "LIST|all|none")]
    pub faults: Option<String>,
    /// Operations that clients perform: a workload that `run` accepts for this system [default: each
    /// of these, and in half of the seeds the operations of `check`]
    #[arg(long, short, value_name = "NAME")]
    pub workload: Option<String>,
    /// Fix a setting of the system for every seed, as in pre-vote=1 (see `tribunal list settings`)
    #[arg(long, value_name = "NAME=VALUE")]
    pub set: Vec<SettingArg>,
    /// Stop after this time, as in 90s or 10m [default: for processes 60s, unless you name seeds]
    #[arg(long = "time-limit", alias = "timeout", value_name = "TIME")]
    pub timeout: Option<Time>,
    /// Spend up to this time on shortening a model's counterexample [default: a few seconds' work]
    #[arg(long, value_name = "TIME")]
    pub shorten: Option<Time>,
    /// Write a model's counterexample as an HTML report
    #[arg(long, value_name = "PAGE")]
    pub html: Option<PathBuf>,
    /// Write every event of a single seed of a model to a file, one per line
    #[arg(long, alias = "trace", value_name = "FILE")]
    pub events: Option<PathBuf>,
    /// Number of threads [default: one for each core]
    #[arg(long, value_name = "N", value_parser = in_range(1..=u16::MAX))]
    pub threads: Option<u16>,
    /// Folder for the run of processes that fails [default: tribunal-runs]
    #[arg(long, short, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

/// The flags for a model, which has faults and settings of its own kind.
struct ModelArgs {
    flags: SimulateArgs,
    /// The faults that may be injected, or `None` for all that the system supports.
    faults: Option<List<Fault>>,
    set: Vec<(String, u8)>,
}

impl Deref for ModelArgs {
    type Target = SimulateArgs;

    fn deref(&self) -> &SimulateArgs {
        &self.flags
    }
}

pub fn run(args: SimulateArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    if tribunal_catalog::has_only_processes(&args.system) {
        return campaigns::simulate(&args, format, detail);
    }

    let args = ModelArgs::parse(args)?;
    let watchdog = Watchdog {
        command: "simulate",
        system: args.system.clone(),
        bug: args.bug.clone(),
        format,
        time_limit: with_shortening(args.timeout, args.shorten),
        memory: None,
        uses_files: false,
    };
    // The watchdog ends a simulation that cannot end by itself, as when a protocol's handler never
    // returns. It then reports the violation that `findings` holds, if any.
    watchdog.run(move |findings| simulate(&args, format, findings))
}

/// Returns the time that a command may take: its limit for finding a violation, plus the time for
/// shortening it.
pub fn with_shortening(limit: Option<Time>, shortening: Option<Time>) -> Option<Duration> {
    let shortening = shortening.map_or(Duration::ZERO, |Time(time)| time);
    limit.map(|Time(limit)| limit.saturating_add(shortening))
}

fn simulate(
    args: &ModelArgs,
    format: OutputFormat,
    findings: &Findings,
) -> anyhow::Result<Conclusion> {
    let system = args.model()?;
    let options = args.options(system.as_ref())?;
    // The settings from `--set`. Each seed chooses the others.
    let fixed = check_settings(system.as_ref(), &args.set)?;
    path_page::check_target(args.html.as_deref())?;
    if let Some(file) = &args.events {
        output_file::check(file, FileKind::Events)?;
    }
    let Seeds { first, last } = args.chosen_seeds();
    if args.events.is_some() && first != last {
        refuse!("--events writes a single seed: pass it too, as in --seed 7");
    }
    if let (None, Some(note)) = (&args.events, args.seeds.and_then(single_seed_hint)) {
        eprintln!("{note}");
    }

    let stage_of_check = None;
    let report = args.run_seeds(system.as_ref(), &fixed, &options, stage_of_check, findings)?;
    if let Some(file) = &args.events {
        // Run the seed again, and this time record its events.
        let events = system.trace(args.fault_list(), &fixed, args.bug.as_deref(), first)?;
        let text = events.iter().map(|event| format!("{event}\n"));
        output_file::write(file, FileKind::Events, &text.collect::<String>())?;
    }

    let repeat = args.command_for(&report);
    let json = show::to_json(&*system, &report, &repeat);
    // The watchdog may have given up just now, and printed a report. Only one may be printed.
    if !findings.claim_report() {
        return Ok(json.verdict);
    }
    let suggests_html = args.html.is_none();
    output::emit(format, &json, || {
        show::to_text(&*system, &report, &repeat, suggests_html)
    })?;
    path_page::write_if_asked(args.html.as_deref(), &json)?;
    Ok(json.verdict)
}

/// The options of `tribunal check` that apply to all its batches of seeds.
pub struct SeedSource<'a> {
    pub system: &'a str,
    pub bug: Option<&'a str>,
    pub threads: usize,
    pub shorten: Option<Time>,
}

/// Runs one batch of seeds for a check, as `tribunal simulate` would with its default flags.
/// `stage` is the name of the batch in the progress line.
pub fn for_check(
    source: &SeedSource<'_>,
    seeds: Seeds,
    limit: Option<Duration>,
    stage: &str,
    findings: &Findings,
) -> anyhow::Result<SeedRun> {
    let args = ModelArgs::parse(SimulateArgs {
        system: source.system.to_owned(),
        bug: source.bug.map(str::to_owned),
        seeds: Some(seeds),
        seed: None,
        seed_count: None,
        faults: None,
        workload: None,
        set: Vec::new(),
        timeout: limit.map(Time),
        shorten: source.shorten,
        html: None,
        events: None,
        threads: u16::try_from(source.threads).ok(),
        out: None,
    })?;
    let system = args.model()?;
    let options = args.options(&*system)?;
    let report = args.run_seeds(&*system, &[], &options, Some(stage), findings)?;
    let repeat = args.command_for(&report);
    Ok(SeedRun {
        report,
        repeat,
        limit: limit.unwrap_or(Duration::MAX),
    })
}

/// The result of one batch of seeds in a check.
pub struct SeedRun {
    pub report: Report,
    /// The command that repeats the failing seed, or else the whole batch.
    pub repeat: String,
    /// The time limit of the batch; `Duration::MAX` if it had none.
    pub limit: Duration,
}

impl SeedRun {
    pub fn has_failed(&self) -> bool {
        self.report.verdict == Verdict::Invalid
    }

    /// Returns whether Ctrl-C ended the simulation: it stopped early without a failure, and before
    /// its time limit.
    pub fn is_interrupted(&self) -> bool {
        let have_all_run = self.report.seeds_run == self.report.seeds.count();
        !have_all_run && !self.has_failed() && self.report.time < self.limit
    }
}

/// Returns the progress line. In a check, it begins with `stage`, the name of the batch, to show
/// that the time left is only that of the batch.
fn progress_text(
    progress: &Progress,
    options: &SimulateOptions,
    time: Duration,
    stage: Option<&str>,
) -> String {
    if progress.shortening {
        return "looking for a shorter counterexample".to_owned();
    }
    let total = options.seeds.count();
    let seconds_needed = total.saturating_sub(progress.seeds) as f64 / progress.seeds_per_second;
    // `None` while no speed is known.
    let needed = Duration::try_from_secs_f64(seconds_needed).ok();

    // Omit the total number of seeds if the time limit will end the simulation before they have all
    // run.
    let until_limit = options.timeout.map(|limit| limit.saturating_sub(time));
    let (of_all, left) = match until_limit.filter(|it| needed.is_none_or(|needed| *it < needed)) {
        Some(until_limit) => (String::new(), Some(until_limit)),
        None => (format!(" of {}", with_commas(total)), needed),
    };

    let count = with_commas(progress.seeds) + &of_all;
    let time = time_and_left(time, left);
    match stage {
        Some(stage) => format!("{stage}: {count} simulations{time}"),
        None => format!("{count} seeds{time}, {} steps", with_commas(progress.steps)),
    }
}

/// Returns the number of seeds that this host can play at once.
pub fn count_cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

const ALL: &str = "all";
const NONE: &str = "none";

/// Returns `None` for all faults.
fn parse_faults(text: &str) -> Result<Option<List<Fault>>, String> {
    match text {
        ALL => return Ok(None),
        NONE => return Ok(Some(List::default())),
        _ => {}
    }

    let known = Fault::ALL.map(Fault::name).join(", ");
    let wrong = |name| format!("expected {ALL}, {NONE} or some of {known}, not `{name}`");
    let names = text.split(',').map(str::trim);
    let faults = names.map(|name| Fault::named(name).ok_or_else(|| wrong(name)));
    let faults = faults.collect::<Result<_, _>>()?;
    Ok(Some(List(faults)))
}

impl SimulateArgs {
    pub fn has_seeds(&self) -> bool {
        self.seeds.is_some() || self.seed.is_some() || self.seed_count.is_some()
    }

    pub fn chosen_seeds(&self) -> Seeds {
        if self.seed.is_none() && self.seed_count.is_none() {
            return self.seeds.unwrap_or(DEFAULT_SEEDS);
        }

        let first = self.seed.unwrap_or(DEFAULT_SEEDS.first);
        let last = first.saturating_add(self.seed_count.unwrap_or(1) - 1);
        Seeds { first, last }
    }
}

impl ModelArgs {
    fn parse(flags: SimulateArgs) -> anyhow::Result<ModelArgs> {
        // A mistyped system gets its own error later.
        if flags.out.is_some() && tribunal_catalog::names().contains(&&*flags.system) {
            refuse!(
                "--out is for processes, and a model leaves no folder; --html saves its counterexample"
            );
        }
        let faults = flags.faults.as_deref().map(parse_faults).transpose();
        let set = flags.set.iter().map(|it| parse_setting(&it.to_string()));
        let set: Result<_, _> = set.collect();
        Ok(ModelArgs {
            faults: faults
                .map_err(|why| usage(format!("--faults: {why}")))?
                .flatten(),
            set: set.map_err(|why| usage(format!("--set: {why}")))?,
            flags,
        })
    }

    /// Runs the seeds, and shows their progress. A violation is printed and stored in `findings` as
    /// soon as it is found, so that it is not lost if the watchdog ends the shortening.
    fn run_seeds(
        &self,
        system: &dyn System,
        fixed: &[(&'static str, u8)],
        options: &SimulateOptions,
        stage: Option<&str>,
        findings: &Findings,
    ) -> anyhow::Result<Report> {
        let on_first_ctrl_c = "no further seed starts, and the report covers those that ran";
        let (interrupt, _runtime) = Interrupt::listen_blocking(on_first_ctrl_c)?;
        let (began, line) = (Instant::now(), RefCell::new(ProgressLine::new()));
        let on_violation = |seed: u64, violation: &Violation| {
            let named = (violation.property, &*violation.why);
            findings.keep_violation(Some(named), self.command_line(only_seed(seed)));
            line.borrow_mut().finish();
            eprintln!(
                "seed {seed} violates {}: {}",
                violation.property, violation.why
            );
        };

        let mut extra = ExtraOptions::default();
        extra.faults = self.fault_list();
        extra.fixed = fixed;
        extra.shortening = self.shorten.map(|Time(time)| time);
        extra.on_violation = Some(&on_violation);
        let report = system.simulate_with_extras(options, extra, &mut |progress| {
            let text = || progress_text(&progress, options, began.elapsed(), stage);
            line.borrow_mut().show(text);
            interrupt.flow()
        });
        line.borrow_mut().finish();
        report.map_err(check_error)
    }

    /// Returns the model, and decides what its clients do. A model has its own short list of
    /// operations, which `tribunal check` uses. Its clients can also perform the workloads of
    /// `tribunal run`.
    ///
    /// | flags | operations |
    /// |---|---|
    /// | a `--set` that varies the model's own operations | the model's own |
    /// | `--workload` | that workload |
    /// | neither | the model's own in half of the seeds, and any supported workload in the others |
    fn model(&self) -> anyhow::Result<Box<dyn System>> {
        let mut model = tribunal_catalog::model(&self.system)?;
        if let Some((name, _)) = self
            .set
            .iter()
            .find(|(name, _)| self.chooses_operations(name))
        {
            if self.workload.is_some() {
                refuse!("--set {name} and --workload both choose the operations; leave one out");
            }
            return Ok(model);
        }

        // Offer the workloads that the system supports as real processes. The model returns the
        // names of those that it can simulate.
        let server = tribunal_catalog::find(&self.system).ok();
        let fits = |it: &&WorkloadInfo| server.as_ref().is_some_and(|server| server.supports(it));
        let all = tribunal_workload::all();
        let all: Vec<_> = all.into_iter().filter(fits).collect();
        let keeps_own_operations = true;
        let known = model.use_workloads(
            all.iter().map(|it| it.for_simulator()).collect(),
            keeps_own_operations,
        );

        // With `--workload`, look its name up among those, and replace them with that one.
        if let Some(name) = &self.workload {
            if known.is_empty() {
                refuse!(
                    "the model of {} has no workloads; leave out --workload",
                    self.system
                );
            }
            let what = format!("workload of the model of {}", self.system);
            let name = lookup::find(NameKind::Other(&what), name, &known, |name| name)?;
            let chosen = all.iter().filter(|it| it.name == *name);
            let keeps_own_operations = false;
            model.use_workloads(
                chosen.map(|it| it.for_simulator()).collect(),
                keeps_own_operations,
            );
        }
        Ok(model)
    }

    /// Returns whether a setting varies the model's own operations. A workload would replace those,
    /// so that the setting had no effect.
    fn chooses_operations(&self, setting: &str) -> bool {
        matches!(
            (&*self.system, setting),
            (_, "first-change") | ("paxos" | "zab", "cas") | ("two-phase", "kinds" | "skew")
        )
    }

    fn fault_list(&self) -> Option<&[Fault]> {
        self.faults.as_ref().map(|List(faults)| &**faults)
    }

    fn options(&self, system: &dyn System) -> anyhow::Result<SimulateOptions> {
        if let Some(bug) = &self.bug {
            lookup::bug(system.name(), system.bugs(), bug)?;
        }
        Ok(SimulateOptions {
            bug: self.bug.clone(),
            seeds: self.chosen_seeds(),
            timeout: self.timeout.map(|Time(timeout)| timeout),
            threads: self.threads.map_or_else(count_cores, usize::from),
        })
    }

    /// Returns the command that repeats the failing seed of a report, or else all its seeds.
    fn command_for(&self, report: &Report) -> String {
        self.command_line(match &report.failing {
            Some(failing) => only_seed(failing.seed),
            None => self.chosen_seeds(),
        })
    }

    fn command_line(&self, seeds: Seeds) -> String {
        let mut words = vec![program::name(), "simulate".to_owned(), self.system.clone()];
        words.extend(self.bug.iter().map(|bug| shell_flag("--bug", bug)));
        words.extend(self.faults.as_ref().map(|list| format!("--faults {list}")));
        words.extend(self.workload.iter().map(|it| shell_flag("--workload", it)));
        words.extend(setting_flags(&self.set));

        if seeds.first == seeds.last {
            words.push(format!("--seed {}", seeds.first));
        } else {
            words.push(format!("--seeds {seeds}"));
        }
        words.join(" ")
    }
}

fn only_seed(seed: u64) -> Seeds {
    Seeds {
        first: seed,
        last: seed,
    }
}

/// Suggests a range if the user may have meant a number of seeds.
fn single_seed_hint(Seeds { first, last }: Seeds) -> Option<String> {
    let may_be_meant = first == last && last > 1;
    may_be_meant
        .then(|| format!("note: this runs only seed {last}; for {last} seeds, pass 1..{last}"))
}

fn parse_seeds(text: &str) -> Result<Seeds, String> {
    let wrong = || format!("expected seeds such as 1..200 or 17, not `{text}`");
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    let number = |text: &str| text.trim().parse::<u64>().map_err(|_| wrong());
    let seeds = Seeds {
        first: number(first)?,
        last: number(last)?,
    };
    match seeds.first <= seeds.last {
        true => Ok(seeds),
        false => Err(format!("expected the lower seed first, not `{text}`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_of_seeds_begins_at_the_given_seed() {
        let chosen = |flags: &str| {
            let command = SimulateArgs::augment_args(clap::Command::new("simulate"));
            let matches = command.get_matches_from(format!("simulate raft {flags}").split(' '));
            let args = <SimulateArgs as clap::FromArgMatches>::from_arg_matches(&matches);
            let Seeds { first, last } = args.unwrap().chosen_seeds();
            first..=last
        };

        assert_eq!(chosen("--seed 7"), 7..=7);
        assert_eq!(chosen("--seed-count 3"), 1..=3);
        assert_eq!(chosen("--seed 7 --seed-count 3"), 7..=9);
    }

    #[test]
    fn seeds_are_a_range_or_one() {
        let read = |text| {
            parse_seeds(text)
                .ok()
                .map(|seeds| (seeds.first, seeds.last))
        };
        assert_eq!(read("1..200"), Some((1, 200)));
        assert_eq!(read("17"), Some((17, 17)));
        assert_eq!(read("0..18446744073709551615"), Some((0, u64::MAX)));
        for wrong in ["", "2..1", "..", "1..", "a..b", "-1..3", "1...3"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn one_seed_may_be_meant_as_many() {
        let note = |text| single_seed_hint(parse_seeds(text).unwrap());
        assert_eq!(
            note("50").as_deref(),
            Some("note: this runs only seed 50; for 50 seeds, pass 1..50")
        );
        assert_eq!((note("1"), note("1..50")), (None, None));
    }

    #[test]
    fn seeds_are_shown_as_they_are_read() {
        for text in ["1..200", "17"] {
            assert_eq!(
                parse_seeds(text).map(|seeds| seeds.to_string()),
                Ok(text.to_owned())
            );
        }
    }
}
