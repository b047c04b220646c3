//! `tribunal adapter check`: tests a system's manifest and its driver, step by step.

use std::path::Path;
use std::time::Instant;

use serde::Serialize;
use tribunal_campaign::adapter_check::{self, AdapterStep};
use tribunal_campaign::crashes;
use tribunal_plan::{Plan, UserOptions};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, OutputFormat, shell_path};
use tribunal_terminal::program;

#[derive(Serialize)]
struct AdapterReport {
    system: String,
    steps: Vec<AdapterStep>,
}

pub fn run(options: &UserOptions, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let plan = Plan::resolve(options)?;
    let system = plan.system.info.name.clone();
    let file = shell_path(Path::new(&plan.system.source));
    let can_crash = crashes::check_support(&plan).is_ok();

    let mut steps = Vec::new();
    adapter_check::run(plan, |step| {
        if format == OutputFormat::Human {
            print_step(&step)?;
        }
        steps.push(step);
        Ok(())
    })?;

    let program = program::name();
    let mut next = format!("\nnext: {program} run {file}");
    if can_crash {
        // Suggest `crashes` too: a run kills only a few times, so it easily misses a write that is
        // lost only at one crash point.
        next += &format!("\n      {program} crashes {file}   # if its nodes keep data on a disk");
    }
    let report = AdapterReport { system, steps };
    output::print_done("adapter", began, report, format, || next)
}

fn print_step(step: &AdapterStep) -> anyhow::Result<()> {
    output::print_line(&format!("ok  {:11} {}", step.name, step.about))?;
    if let Some(note) = &step.note {
        output::print_line(&format!("    note: {note}"))?;
    }
    Ok(())
}
