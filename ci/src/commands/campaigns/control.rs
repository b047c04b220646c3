//! `tribunal fault`, `heal`, `port` and `down`: the commands that act on a system that is up.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Instant;

use anyhow::Context;
use serde_json::Value as Json;

use super::{DownArgs, FaultArgs, HealArgs, PortArgs};
use crate::campaign::conduct::on_demand::messages::Request;
use crate::campaign::conduct::on_demand::socket::ask;
use crate::campaign::folder::{RunFolder, resolve_link};
use crate::program;
use crate::report::files::{REPORT, VERDICT};
use crate::report::saved::SavedReport;
use crate::terminal::exit::{Conclusion, usage};
use crate::terminal::output::{self, CliOutput, OutputFormat};

pub fn fault(args: FaultArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let request = match args.order.kind {
        Some(_) => Request::Fault(args.order),
        None => Request::List,
    };
    ask_and_print("fault", &args.system.run, &request, None, format)
}

pub fn heal(args: HealArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    ask_and_print(
        "heal",
        &args.system.run,
        &Request::Heal(args.ids),
        None,
        format,
    )
}

pub fn port(args: PortArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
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
    ask_and_print("port", &args.system.run, &request, Some(&listener), format)
}

/// Ends the run, and waits for its verdict.
pub fn down(args: DownArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    // Another run may become the latest one in the meantime.
    let run = resolve_link(&args.system.run);
    ask(&run, &Request::Down(args.failed), None)?;

    // `up` has the folder locked until it has written the verdict and the page.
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
    lines.push(format!("page:    {}", run.join(REPORT).display()));
    lines.join("\n")
}

fn ask_and_print(
    command: &'static str,
    run: &Path,
    request: &Request,
    listener: Option<&TcpListener>,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let reply = ask(run, request, listener)?;

    let verdict = match reply.doubt {
        Some(_) => Conclusion::Unknown,
        None => Conclusion::Valid,
    };
    let output = CliOutput::new(command, verdict, reply.doubt, began.elapsed(), reply.fields);
    output.print(format, |_| reply.text)
}
