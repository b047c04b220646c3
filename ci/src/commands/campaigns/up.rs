//! `tribunal up`: starts a system and keeps it running, so that the user can inject faults with
//! `tribunal fault`. When the run ends, it is checked like any other.

use std::io::{self, IsTerminal};
use std::path::Path;
use std::thread;
use std::time::Instant;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Serialize;
use tribunal_campaign::block_on;
use tribunal_campaign::run::FaultSource;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::{NetUse, prepare_machine};
use tribunal_conduct::on_demand::messages::SystemOutline;
use tribunal_plan::Plan;
use tribunal_report::files::OUT;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, Detail, OutputFormat, joined, shell_path};
use tribunal_terminal::program;

use super::{UpArgs, single};

/// The first line of the JSON output, printed once the system is up. It has no verdict yet.
#[derive(Serialize)]
struct SystemIsUp<'a> {
    command: &'static str,
    #[serde(flatten)]
    outline: &'a SystemOutline,
}

pub fn run(args: &UpArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    if args.until_eof && io::stdin().is_terminal() {
        refuse!("--until-eof needs a pipe as standard input; in a terminal, Ctrl-C ends the run");
    }
    let plan = prepare_machine(Plan::resolve(&args.options())?, NetUse::Run)?;

    let announce = |outline: &SystemOutline| {
        let line = SystemIsUp {
            command: "up",
            outline,
        };
        output::emit_first(format, &line, || show(outline, &args.out))
    };

    block_on(async {
        // The empty text is the advice that a second Ctrl-C would print.
        let interrupt = Interrupt::listen("healing, checking and stopping", "")?;
        if args.until_eof {
            let interrupt = interrupt.clone();
            thread::spawn(move || terminate_at_eof(&interrupt));
        }

        let (faults, progress) = (FaultSource::User(&announce), RunProgress::new(began, None));
        // `false`: do not leave the cluster running after the verdict.
        let (report, _) = single::run(&plan, faults, &args.out, false, interrupt, progress).await?;
        output::emit(format, &report, || single::show(&report, detail))?;
        Ok(report.verdict)
    })?
}

/// Waits until standard input closes, and then sends SIGTERM to this process. A signal ends every
/// phase of a run cleanly, even the start.
fn terminate_at_eof(interrupt: &Interrupt) {
    // A read error also means that the caller is gone.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());

    // A caller often sends its own signal and then closes the pipe. A second signal would quit
    // without a verdict.
    if !interrupt.is_signalled() {
        let _ = kill(Pid::this(), Signal::SIGTERM);
    }
}

/// Returns the message that the system is up, with example commands to try.
fn show(outline: &SystemOutline, out: &Path) -> String {
    let mut run_flag = String::new();
    // The other commands look for the run only in the default folder.
    if out != Path::new(OUT) {
        run_flag = format!(" --run {}", shell_path(&outline.run));
    }

    let with_port = outline.nodes.iter().find(|node| node.port.is_some());
    let first = with_port.unwrap_or(&outline.nodes[0]);
    let port = if first.port.is_some() { "" } else { " PORT" };
    let commands = [
        (
            format!("port {}{port}", first.name),
            "prints an address that leads there",
        ),
        (
            format!("fault kill {}", first.name),
            "`fault --help` has more",
        ),
        ("heal".to_owned(), "ends all faults"),
        ("down".to_owned(), "or Ctrl-C here, for the verdict"),
    ];
    let width = commands
        .iter()
        .map(|(words, _)| words.len())
        .max()
        .unwrap_or(0);

    let (system, program) = (&outline.system, program::name());
    let nodes = joined(outline.nodes.iter().map(|node| &node.name), ", ");
    let mut text = format!("{system} is up with {nodes}. In another terminal:\n");
    for (words, does) in commands {
        text += &format!("  {program} {words:width$}{run_flag}  # {does}\n");
    }
    text
}
