//! The entry points of `tribunal run`, `tribunal soak` and `tribunal replay`.
//!
//! Each command gets a `Plan`, which holds all options and scenarios of a run, from the flags or
//! from an earlier run's folder. Then the module `single` executes one run, or `series` executes
//! many.
//!
//! `replay` does different things, depending on the path that it gets:
//!
//! | the path is | `replay` |
//! |---|---|
//! | a counterexample of a check or a simulation | follows its steps with real processes |
//! | a crashed disk that `tribunal crashes` has saved | leaves it to the module `crashes` |
//! | a run in virtual time | leaves it to the module `simulated` |
//! | a run that failed | tries to reproduce the failure |
//! | any other run | repeats the run |

use std::path::Path;
use std::time::Instant;

use tribunal_campaign::crashes::KEPT as SAVED_CRASH_FILE;
use tribunal_campaign::replay::{join_runs, plan_runs};
use tribunal_campaign::run::FaultSource;
use tribunal_campaign::{block_on, read_plan};
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::{NetUse, prepare_machine};
use tribunal_plan::{Plan, folder};
use tribunal_report::files::{OUT, PATH as COUNTEREXAMPLE_FILE};
use tribunal_report::run::RunReport;
use tribunal_report::saved::SavedReport;
use tribunal_report::tested_program::TestedImage;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, Detail, OutputFormat};
use tribunal_terminal::program;

use super::replay::{ReplayReport, run_until_failure};
use super::series::{self, RunSeries};
use super::{ReplayArgs, RunArgs, SoakArgs, crashes, path_replay, simulated, single};

// The values for `seed_step` in `run_series`.
const NEXT_SEED: u32 = 1;
const SAME_SEED: u32 = 0;

pub fn run(args: RunArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let net_use = if args.leave_running {
        NetUse::LeftRunning
    } else {
        NetUse::Run
    };
    let plan = args.common.campaign()?;
    if args.seed_count > 1 {
        refuse_episodes(&plan, "--seed-count")?;
    }
    let plan = prepare_machine(plan, net_use)?;
    if let Some(file) = args.common.campaign_file() {
        single::print_system_folder(&plan);
        // The *playlist* has the scenarios that the run will play. If the file has scenarios and
        // there is no playlist, then a flag such as `--faults` has replaced them.
        let file_has_scenarios = plan.faults.scenario_file.is_some();
        if file_has_scenarios && plan.faults.playlist.is_none() {
            eprintln!(
                "note: your flags for faults replace the scenarios of {}",
                file.display()
            );
        }
    }
    let out = &args.common.out;
    if args.seed_count == 1 {
        return run_and_show(&plan, out, args.leave_running, format, detail, began);
    }
    if args.leave_running {
        refuse!("--leave-running works with a single run, not with --seed-count");
    }
    run_series(&plan, out, args.seed_count, NEXT_SEED, format)
}

pub fn soak(args: &SoakArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let options = args.common.options()?;
    if args.shard.is_some() && options.seed.is_none() {
        refuse!("--shard needs --seed, so that all hosts count from the same one");
    }
    let mut plan = Plan::resolve(&options)?;
    refuse_episodes(&plan, "a soak")?;
    // With `--swarm`, the soak varies its runs, and in some a node loses all its packets for a
    // minute. Only the virtual network (`--net switch`) can drop packets, so prefer it.
    if args.swarm {
        tribunal_campaign::steering::prefer_switch(&mut plan, args.limit.0);
    }
    let plan = prepare_machine(plan, NetUse::Run)?;
    let series = block_on(async { series::soak(&plan, args, listen_for_interrupt()?).await })??;
    let verdict = series.print(format, RunSeries::show)?;
    if verdict == Conclusion::Valid {
        plan.system.print_bug_hint()?;
    }
    Ok(verdict)
}

/// Refuses a campaign with episodes for several runs in this process, which has only one seed.
fn refuse_episodes(plan: &Plan, what: &str) -> anyhow::Result<()> {
    if plan.faults.simulation.is_some() {
        let program = program::name();
        refuse!(
            "{what} cannot have `episodes`; `{program} simulate FILE` plays them with many seeds"
        );
    }
    Ok(())
}

pub fn replay(
    args: ReplayArgs,
    format: OutputFormat,
    detail: Detail,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    // A counterexample from the model checker or the simulator.
    if args.run.is_file() || args.run.join(COUNTEREXAMPLE_FILE).is_file() {
        if args.times > 1 {
            refuse!(
                "a counterexample repeats exactly, so --times is only for runs with faults; leave it out"
            );
        }
        let out = match args.run.is_file() {
            true => args.out.unwrap_or_else(|| OUT.into()),
            false => folder::out_for(args.out, &args.run),
        };
        return path_replay::run(&args.run, &out, format);
    }
    if args.run.join(SAVED_CRASH_FILE).is_file() {
        return crashes::replay(&args, format);
    }

    replay_run(&args, format, detail, began)
}

/// Replays a run with faults, from its folder.
fn replay_run(
    args: &ReplayArgs,
    format: OutputFormat,
    detail: Detail,
    began: Instant,
) -> anyhow::Result<Conclusion> {
    let leave_running = false;
    let plan = read_plan(&args.run, "replay")?;
    if plan.faults.simulation.is_some() {
        return simulated::replay(args, plan, format, detail);
    }
    let plan = prepare_machine(plan, NetUse::Run)?;
    single::print_system_folder(&plan);
    note_changed_images(&plan, &args.run);
    let out = folder::out_for(args.out.clone(), &args.run);

    let failure =
        SavedReport::of_run(&args.run).filter(|it| it.verdict == Some(Conclusion::Invalid));
    // A failure may be rare, so a failed run gets several plans to reproduce it. Usually, the first
    // repeats only the scenarios that most likely caused it, and the last has all scenarios.
    let reproductions = failure.map(|it| plan_runs(&plan, &it)).transpose()?;
    match (reproductions, args.times) {
        // The original run did not fail, so just repeat it.
        (None, 1) => run_and_show(&plan, &out, leave_running, format, detail, began),
        (None, times) => run_series(&plan, &out, times, SAME_SEED, format),
        (Some(plans), 1) => block_on(async {
            let replay = run_until_failure(&plans, &out, listen_for_interrupt()?, began).await?;
            output::emit(format, &replay, || show_replay(&replay, detail))?;
            Ok(replay.report.verdict)
        })?,
        // `--times` counts how many equal runs fail, so join the plans' scenarios into one plan.
        (Some(plans), times) => run_series(&join_runs(&plans), &out, times, SAME_SEED, format),
    }
}

fn show_replay(replay: &ReplayReport, detail: Detail) -> String {
    let mut lines = vec![show(&replay.report, detail), String::new()];
    let folder = replay.report.system_folder.as_ref();
    lines.extend(folder.map(|folder| format!("system:  {folder}")));
    lines.extend(output::wrap_beside(
        "replay:  ",
        &replay.replayed.says,
        output::summary_width(),
    ));
    lines.join("\n")
}

/// Prints a note for each container image that has changed since the original run.
fn note_changed_images(plan: &Plan, run: &Path) {
    let (Some(containers), Some(original)) =
        (&plan.system.info.containers, SavedReport::of_run(run))
    else {
        return;
    };

    for now in containers.services.iter().map(TestedImage::of) {
        let before = original
            .program
            .images
            .iter()
            .find(|it| it.service == now.service);
        if let Some(before) = before.filter(|it| it.id != now.id) {
            let (service, before, now) = (&now.service, before.short_id(), now.short_id());
            eprintln!(
                "note: the image of {service} has changed: the original run had {before}, and this one has {now}"
            );
        }
    }
}

/// Executes one run, and prints its report. With `leave_running`, the cluster then stays up until
/// the user presses Ctrl-C.
fn run_and_show(
    plan: &Plan,
    out: &Path,
    leave_running: bool,
    format: OutputFormat,
    detail: Detail,
    began: Instant,
) -> anyhow::Result<Conclusion> {
    block_on(async {
        let mut interrupt = listen_for_interrupt()?;
        let progress = RunProgress::new(began, None);
        let stop = interrupt.clone();
        let run = single::run(plan, FaultSource::Plan, out, leave_running, stop, progress);
        let (report, running) = run.await?;
        output::emit(format, &report, || show(&report, detail))?;
        if report.verdict == Conclusion::Valid {
            plan.system.print_bug_hint()?;
        }
        if let Some(running) = running {
            running.keep_running(&mut interrupt).await?;
        }
        Ok(report.verdict)
    })?
}

/// Formats a report. After a failure, suggests the command that shrinks it.
pub(super) fn show(report: &RunReport, detail: Detail) -> String {
    let mut text = single::show(report, detail);
    if report.verdict == Conclusion::Invalid {
        let (program, run) = (program::name(), output::shell_path(&report.run));
        text += &format!("\nnext:    {program} shrink {run}");
    }
    text
}

/// Runs the plan `count` times, and prints the summary of all runs. The seed grows by `seed_step`
/// from one run to the next.
fn run_series(
    plan: &Plan,
    out: &Path,
    count: u32,
    seed_step: u32,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let series = block_on(async {
        series::run(plan, out, (count, seed_step), listen_for_interrupt()?).await
    })??;
    series.print(format, RunSeries::show)
}

/// Listens for Ctrl-C, with the texts to print. The first Ctrl-C ends the run in an orderly way.
/// The second ends the program at once, so its text says how to check the history afterwards.
fn listen_for_interrupt() -> anyhow::Result<Interrupt> {
    let on_first_ctrl_c = "healing, stopping and checking what was recorded";
    let on_second_ctrl_c = "; `tribunal verify` checks the history";
    Interrupt::listen(on_first_ctrl_c, on_second_ctrl_c)
}
