//! `tribunal run`, `tribunal soak` and `tribunal replay`.

use std::path::Path;
use std::time::Instant;

use super::series::{self, RunSeries};
use super::{ReplayArgs, RunArgs, SoakArgs, crashes, path_replay, single};
use crate::campaign::cluster::{fd_limit, net};
use crate::campaign::crashes::KEPT;
use crate::campaign::progress::RunProgress;
use crate::campaign::{Campaign, block_on, folder, read_campaign};
use crate::program;
use crate::report::files::{OUT, PATH};
use crate::report::run::RunReport;
use crate::report::saved::SavedReport;
use crate::terminal::exit::Conclusion;
use crate::terminal::interrupt::Interrupt;
use crate::terminal::output::{self, Detail, OutputFormat};

pub fn run(args: RunArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let mut campaign = args.common.campaign()?;
    fd_limit::raise(&campaign)?;
    net::enter_namespace(&mut campaign, args.leave_running)?;
    let out = &args.common.out;
    if args.test_count == 1 {
        return run_and_show(&campaign, out, args.leave_running, format, detail, began);
    }
    if args.leave_running {
        refuse!("--leave-running works with a single run, not with --test-count");
    }
    run_series(&campaign, out, (args.test_count, 1), format)
}

pub fn soak(args: &SoakArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let options = args.common.options()?;
    if args.shard.is_some() && options.seed.is_none() {
        refuse!("--shard needs --seed, so that all machines count from the same one");
    }
    let mut campaign = Campaign::resolve(&options)?;
    fd_limit::raise(&campaign)?;
    net::enter_namespace(&mut campaign, false)?;
    let series = block_on(async { series::soak(&campaign, args, listen_for_interrupt()?).await })??;
    let verdict = series.print(format, RunSeries::show)?;
    if verdict == Conclusion::Valid {
        campaign.print_bug_hint()?;
    }
    Ok(verdict)
}

pub fn replay(
    args: ReplayArgs,
    format: OutputFormat,
    detail: Detail,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    if args.run.is_file() || args.run.join(PATH).is_file() {
        if args.times > 1 {
            refuse!(
                "a path repeats exactly, so --times is only for runs with faults; leave it out"
            );
        }
        let out = match args.run.is_file() {
            true => args.out.unwrap_or_else(|| OUT.into()),
            false => folder::out_for(args.out, &args.run),
        };
        return path_replay::run(&args.run, &out, format);
    }
    if args.run.join(KEPT).is_file() {
        return crashes::replay(&args, format);
    }
    let mut campaign = read_campaign(&args.run, "replay")?;
    fd_limit::raise(&campaign)?;
    net::enter_namespace(&mut campaign, false)?;
    let out = folder::out_for(args.out.clone(), &args.run);
    let verdict = match args.times {
        1 => run_and_show(&campaign, &out, false, format, detail, began)?,
        times => run_series(&campaign, &out, (times, 0), format)?,
    };
    let before = SavedReport::of_run(&args.run).and_then(|report| report.verdict);
    let may_refute = || Ok::<_, anyhow::Error>(campaign.is_promised(&campaign.load_schedule()?));
    if before == Some(Conclusion::Invalid) && verdict != Conclusion::Invalid && may_refute()? {
        let (run, program) = (output::shell_path(&args.run), program::name());
        eprintln!(
            "note: the original run was invalid, and this one is not; `{program} verify {run}` shows the \
             evidence, and `{program} replay {run} --times 20` tries more often"
        );
    }
    Ok(verdict)
}

fn run_and_show(
    campaign: &Campaign,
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
        let run = single::run(campaign, None, out, leave_running, stop, progress);
        let (report, running) = run.await?;
        output::emit(format, &report, || show(&report, detail))?;
        if report.verdict == Conclusion::Valid {
            campaign.print_bug_hint()?;
        }
        if let Some(running) = running {
            running.keep_running(&mut interrupt).await;
        }
        Ok(report.verdict)
    })?
}

fn show(report: &RunReport, detail: Detail) -> String {
    let mut text = single::show(report, detail);
    if report.verdict == Conclusion::Invalid {
        let (program, run) = (program::name(), output::shell_path(&report.run));
        text += &format!("\nnext:    {program} shrink {run}");
    }
    text
}

fn run_series(
    campaign: &Campaign,
    out: &Path,
    times: (u32, u32),
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let series =
        block_on(async { series::run(campaign, out, times, listen_for_interrupt()?).await })??;
    series.print(format, RunSeries::show)
}

fn listen_for_interrupt() -> anyhow::Result<Interrupt> {
    let first = "healing, stopping and checking what was recorded";
    Interrupt::listen(first, "; `tribunal verify` checks the history")
}
