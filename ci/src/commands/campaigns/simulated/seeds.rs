//! `tribunal simulate` of a manifest: plays seed after seed on every core, until one fails or the
//! time is up. Only the folder of a seed that is not valid is kept.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tribunal_plan::fault_flags::FaultsArg;
use tribunal_plan::faults::FaultPlan;
use tribunal_plan::simulation::{CONTAINERS, refusal_of};
use tribunal_plan::types::List;
use tribunal_plan::{Plan, SEED_MAX, UserOptions, folder};
use tribunal_report::files::OUT;
use tribunal_scripts::episodes::EpisodeList;
use tribunal_search::Seeds;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, CliOutput, Detail, OutputFormat, wrap_beside};
use tribunal_terminal::units::{HumanTime, plural};

use super::lab::{Job, Lab, Played};
use crate::commands::campaigns::args::CampaignArgs;
use crate::commands::simulate::{SimulateArgs, count_cores};

/// The episodes of one seed. The start of a cluster then takes little of the time, and a replay
/// still takes less than a minute.
const EPISODES_PER_SEED: u32 = 200;

/// The time limit, unless the user names seeds.
const DEFAULT_LIMIT: Duration = Duration::from_secs(60);

/// No seed starts in this last part of the time limit, because it could play only a few episodes.
const LAST_SHARE: f64 = 0.03;

/// The result of all seeds, for `--format json`.
#[derive(Default, Serialize)]
struct SeedsReport {
    system: String,
    /// The seeds that were played, in the order of their ends.
    seeds: Vec<u64>,
    episodes: u64,
    faults: u64,
    /// The number of faults of each kind that took effect.
    effective_faults: BTreeMap<String, u64>,
    /// The notes that the reports of all seeds share.
    notes: Vec<String>,
    operations: u64,
    messages: u64,
    virtual_seconds: f64,
    /// The processor time of the supervisors, and that of all processes together.
    supervisor_seconds: f64,
    cpu_seconds: f64,
    /// The folder and the report of the seed that has decided a verdict other than valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failing: Option<Json>,
}

/// The state that the threads share.
struct Tally {
    /// The seeds that have not begun.
    seeds: std::ops::RangeInclusive<u64>,
    report: SeedsReport,
    /// The first run with the worst verdict, unless that is valid.
    worst: Option<Played>,
}

pub fn run(
    args: &SimulateArgs,
    format: OutputFormat,
    detail: Detail,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let out = args.out.as_deref().unwrap_or(Path::new(OUT));
    let Seeds { first, last } = args.chosen_seeds();
    if last > SEED_MAX {
        refuse!("expected seeds up to {SEED_MAX}, not {last}");
    }
    let lab = Lab::open(resolve(args, first)?, out, detail)?;

    let default_limit = (!args.has_seeds()).then_some(DEFAULT_LIMIT);
    let limit = args.timeout.map(|limit| limit.0).or(default_limit);
    let ends_at = limit.and_then(|limit| SystemTime::now().checked_add(limit));
    let may_begin = |seed| {
        seed == first || limit.is_none_or(|it| began.elapsed() < it.mul_f64(1.0 - LAST_SHARE))
    };

    let tally = Mutex::new(Tally {
        seeds: first..=if args.has_seeds() { last } else { SEED_MAX },
        report: SeedsReport::default(),
        worst: None,
    });
    let next_seed = || tally.lock().seeds.next().filter(|seed| may_begin(*seed));
    let play_seeds = || {
        while let Some(seed) = next_seed() {
            let mut job: Job = lab.job();
            job.seed = seed;
            job.ends_at = ends_at;
            match lab.play(&job)? {
                Some(played) => tally.lock().add(&lab, seed, played),
                None => break,
            }
        }
        Ok(())
    };

    let seeds = tally.lock().seeds.size_hint().0;
    let threads = args.threads.map_or_else(count_cores, usize::from);
    let threads = threads.min(seeds);
    let until = limit.map_or_else(String::new, |it| format!(", for {}", HumanTime(it)));
    let (name, cores) = (lab.plan.system.name(), plural(threads as u64, "core"));
    eprintln!("simulating {name} on {cores}{until}");
    let progress = || tally.lock().describe_progress(began, limit);
    let worked = lab.work(threads, play_seeds, progress);

    // A violation counts, whatever has gone wrong with another seed.
    let tally = tally.into_inner();
    if tally
        .worst
        .as_ref()
        .is_none_or(|it| it.verdict != Conclusion::Invalid)
    {
        worked?;
    }
    print(&lab, tally, began.elapsed(), format)
}

/// Returns the plan of the first seed.
fn resolve(args: &SimulateArgs, seed: u64) -> anyhow::Result<Plan> {
    let of_models = [
        (
            args.shorten.is_some(),
            "--shorten",
            "`shrink` shortens a run that has failed",
        ),
        (
            args.html.is_some(),
            "--html",
            "a run that fails has a report in its folder",
        ),
        (
            args.events.is_some(),
            "--events",
            "a run that fails has its events in its folder",
        ),
    ];
    if let Some((_, flag, instead)) = of_models.into_iter().find(|(is_set, ..)| *is_set) {
        refuse!("{flag} is for the model of a protocol; leave it out: {instead}");
    }

    // Reading a Compose file takes tools that the user should not have to install for a refusal.
    if tribunal_containers::stack::is_compose_file(Path::new(&args.system)) {
        return Err(refusal_of(&args.system, &args.system, CONTAINERS));
    }

    let faults = args.faults.as_deref().map(str::parse::<FaultsArg>);
    let flags = UserOptions {
        bug: args.bug.clone(),
        workload: args.workload.clone(),
        faults: faults
            .transpose()
            .map_err(|why| usage(format!("--faults: {why}")))?,
        set: args.set.clone(),
        seed: Some(seed),
        ..UserOptions::default()
    };
    let campaign = CampaignArgs {
        system: Some(args.system.clone()),
        options: flags,
        campaign: None,
        out: PathBuf::new(),
    };

    let mut options = campaign.options()?;
    options
        .episodes
        .get_or_insert_with(|| EpisodeList::up_to(EPISODES_PER_SEED));
    Plan::resolve(&options)
}

impl Tally {
    fn add(&mut self, lab: &Lab, seed: u64, played: Played) {
        self.report.add(seed, &played);
        // Such a run was interrupted, unless both verdicts are unknown.
        let has_decided = self
            .worst
            .as_ref()
            .is_some_and(|it| it.verdict >= played.verdict);
        if has_decided || played.verdict == Conclusion::Valid {
            return lab.discard(&played);
        }

        // A seed with an unknown verdict ends nothing, because a later one may show a violation.
        if played.verdict == Conclusion::Invalid {
            lab.stop();
        }
        if let Some(former) = self.worst.replace(played) {
            lab.discard(&former);
        }
    }

    fn describe_progress(&self, began: Instant, limit: Option<Duration>) -> String {
        let time = HumanTime(began.elapsed());
        let of_limit = limit.map_or_else(String::new, |it| format!(" of {}", HumanTime(it)));
        let state = match &self.worst {
            Some(it) if it.verdict == Conclusion::Invalid => "a violation; ending the other seeds",
            _ => "no violation so far",
        };
        let ended = match self.report.seeds.len() as u64 {
            _ if limit.is_some_and(|it| began.elapsed() > it) => {
                "the last seeds are ending".to_owned()
            }
            0 => "the first seeds are playing".to_owned(),
            seeds => format!("{} done", plural(seeds, "seed")),
        };
        format!("{time}{of_limit}: {ended}, {state}")
    }
}

impl SeedsReport {
    fn add(&mut self, seed: u64, played: &Played) {
        let (saved, simulation) = (played.saved(), &played.simulation);
        let notes = Vec::<String>::deserialize(&played.json["notes"]).unwrap_or_default();
        if self.seeds.is_empty() {
            self.notes = notes;
        } else {
            self.notes.retain(|note| notes.contains(note));
        }
        for fault in saved.faults.iter().filter(|fault| fault.effective) {
            *self
                .effective_faults
                .entry(fault.fault.clone())
                .or_default() += 1;
        }

        self.seeds.push(seed);
        self.episodes += simulation.episode_count;
        self.faults += saved.faults.len() as u64;
        self.operations += saved.operations.map_or(0, |counts| counts.total());
        self.messages += simulation.messages;
        self.virtual_seconds += simulation.virtual_seconds;
        self.supervisor_seconds += simulation.supervisor_seconds;
        self.cpu_seconds += simulation.cpu_seconds;
    }

    /// Notes the kinds of fault that never took effect. Returns that as the reason for an unknown
    /// verdict if the user has named them, or if there were no others.
    fn judge_faults(&mut self, plan: &FaultPlan) -> Option<String> {
        let mut missing = plan.kinds.0.clone();
        missing.retain(|kind| !self.effective_faults.contains_key(&kind.to_string()));
        if missing.is_empty() {
            return None;
        }

        let says = format!("no episode had an effective {}", List(missing));
        if self.effective_faults.is_empty() || !plan.is_default && !plan.has_all_kinds {
            return Some(format!("{says}; simulate for longer, or use `run`"));
        }
        self.notes.push(says);
        None
    }

    fn describe(&self) -> String {
        let counts = [
            plural(self.seeds.len() as u64, "seed"),
            plural(self.episodes, "episode"),
            plural(self.faults, "fault"),
            plural(self.operations, "operation"),
            plural(self.messages, "message"),
        ];
        let time = HumanTime::secs(self.virtual_seconds);
        format!("{}, and {time} of virtual time", counts.join(", "))
    }
}

fn print(
    lab: &Lab,
    tally: Tally,
    time: Duration,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let Tally {
        mut report, worst, ..
    } = tally;
    report.system = lab.plan.system.name().to_owned();
    let all = format!("{}, in {}", report.describe(), HumanTime(time));
    let mut lines = Vec::new();
    let mut verdict = Conclusion::Valid;
    let mut reason;

    if let Some(played) = worst {
        folder::point_latest(&lab.out, &played.run);
        (verdict, reason) = (played.verdict, played.saved().reason);
        lines.push(played.text);
        lines.extend(wrap_beside("in all:  ", &all, output::summary_width()));
        report.run = Some(played.run);
        report.failing = Some(played.json);
    } else {
        let tested = format!("{} in virtual time: {all}", report.system);
        lines.extend(wrap_beside("tested:  ", &tested, output::summary_width()));
        reason = report.judge_faults(&lab.plan.faults);
        if lab.interrupt.is_set() {
            reason = Some("interrupted before the seeds had ended".to_owned());
        }
        if reason.is_some() {
            verdict = Conclusion::Unknown;
        }
        for note in &report.notes {
            lines.extend(wrap_beside("note:    ", note, output::summary_width()));
        }
        lines.push(match &reason {
            Some(reason) => format!("verdict: unknown: {reason}"),
            None => format!(
                "verdict: valid in {}",
                plural(report.seeds.len() as u64, "seed")
            ),
        });
    }
    CliOutput::new("simulate", verdict, reason, time, report).print(format, |_| lines.join("\n"))
}
