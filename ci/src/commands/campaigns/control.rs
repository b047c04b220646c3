//! `tribunal fault`, `heal`, `port` and `down`: the commands that send requests to a system that
//! `tribunal up` keeps running.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::Context;
use serde_json::Value as Json;
use tribunal_conduct::on_demand::messages::Request;
use tribunal_conduct::on_demand::socket::{ask, is_up};
use tribunal_plan::folder::{RunFolder, resolve_link};
use tribunal_report::files::{LATEST, OUT, REPORT, VERDICT};
use tribunal_report::saved::SavedReport;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, CliOutput, OutputFormat, joined, shell_path};
use tribunal_terminal::program;

use super::{DownArgs, FaultArgs, HealArgs, PortArgs};

pub fn fault(args: FaultArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let request = match args.order.kind {
        Some(_) => Request::Fault(args.order),
        None => Request::List,
    };
    ask_and_print("fault", args.system.run, &request, None, format)
}

pub fn heal(args: HealArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    ask_and_print(
        "heal",
        args.system.run,
        &Request::Heal(args.ids),
        None,
        format,
    )
}

pub fn port(args: PortArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    // With port 0, the operating system chooses a free port.
    let local = args.local.unwrap_or(0);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, local)).map_err(|error| {
        usage(format!(
            "cannot listen on port {local}: {error}; choose another one with --local"
        ))
    })?;

    let request = Request::Port {
        target: args.target,
        port: args.port,
    };
    ask_and_print("port", args.system.run, &request, Some(&listener), format)
}

/// Ends the run, and waits for its verdict.
pub fn down(args: DownArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let run = choose_run(args.system.run)?;
    ask(&run, &Request::Down(args.failed), None)?;

    // Wait for the folder's lock, which `up` holds until it has written the verdict and the HTML
    // report.
    RunFolder::open(&run).with_context(|| format!("wait for {}", run.display()))?;
    let saved = SavedReport::of_run(&run).unwrap_or_default();
    let Some(verdict) = saved.verdict else {
        let (run, program) = (run.display(), program::name());
        refuse!(
            "the run in {run} has ended without a verdict; the output of `{program} up` says why"
        );
    };

    let whole: Json = serde_json::from_slice(&fs::read(run.join(VERDICT))?)?;
    output::emit(format, &whole, || show_verdict(verdict, &saved, &run))?;
    Ok(verdict)
}

fn show_verdict(verdict: Conclusion, saved: &SavedReport, run: &Path) -> String {
    let mut lines = Vec::from_iter(saved.explain());
    lines.push(format!("verdict: {}", verdict.word()));
    lines.push(format!("report:  {}", run.join(REPORT).display()));
    lines.join("\n")
}

/// Sends a request to a running system and prints the reply. A reply with a doubt counts as
/// unknown.
fn ask_and_print(
    command: &'static str,
    run: Option<PathBuf>,
    request: &Request,
    listener: Option<&TcpListener>,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let reply = ask(&choose_run(run)?, request, listener)?;

    let verdict = match reply.doubt {
        Some(_) => Conclusion::Unknown,
        None => Conclusion::Valid,
    };
    let output = CliOutput::new(command, verdict, reply.doubt, began.elapsed(), reply.fields);
    output.print(format, |_| reply.text)
}

/// Returns the run that the user named, or else the only run that is up. Links are resolved,
/// because `latest` may later point to another run.
fn choose_run(named: Option<PathBuf>) -> anyhow::Result<PathBuf> {
    if let Some(run) = named {
        return Ok(resolve_link(&run));
    }

    let entries = fs::read_dir(OUT).into_iter().flatten().flatten();
    let mut runs = Vec::from_iter(entries.map(|entry| entry.path()));
    runs.retain(|run| !run.is_symlink() && is_up(run));
    runs.sort();

    if runs.len() > 1 {
        let flags = joined(
            runs.iter().map(|run| format!("--run {}", shell_path(run))),
            "\n  ",
        );
        refuse!("several systems are up; choose one:\n  {flags}");
    }
    // If no run is up, use the latest run: the error for it says what happened to it.
    Ok(runs.pop().unwrap_or_else(|| Path::new(OUT).join(LATEST)))
}
