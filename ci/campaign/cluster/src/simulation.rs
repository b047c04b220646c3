//! Continues this program in virtual time, for a plan with episodes.
//!
//! ```text
//!   this process ── starts in namespaces ──> the supervisor ── starts ──> the harness
//! ```
//!
//! Each is the same program with the same arguments, and passes through `enter`.

use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::process::{self, Command};

use anyhow::Context;
#[cfg(target_os = "linux")]
use nix::{
    sched::{CpuSet, sched_getaffinity, sched_setaffinity},
    unistd::Pid,
};
use tribunal_nemesis::netns;
use tribunal_nemesis::virtual_time::{self, Origin};
use tribunal_plan::Plan;
use tribunal_plan::simulation::{Simulation, refusal};

use crate::NetUse;
use crate::net_choice::run_again;

/// Returns why this host cannot simulate processes, or `None` if it can.
pub fn lacking() -> Option<String> {
    virtual_time::lacking().or_else(|| {
        let obstacle = netns::probe().err()?;
        let hint = obstacle.hint();
        Some(format!(
            "virtual time needs a network of its own, and {obstacle} (try: {hint})"
        ))
    })
}

/// Returns only in the harness. The other two processes exit with its code.
pub(crate) fn enter(plan: &Plan, simulation: &Simulation, net_use: NetUse) -> anyhow::Result<()> {
    plan.system.declare_names();
    if virtual_time::is_inside() {
        return Ok(());
    }
    if net_use != NetUse::Run {
        refuse!("this campaign has `episodes`, which only `run`, `replay` and `shrink` play");
    }
    if !netns::is_inside() {
        if let Some(why) = lacking() {
            return Err(refusal(&plan.system, &why));
        }
        process::exit(run_again(&plan.system)?);
    }

    let origin = Origin {
        seed: plan.seed,
        time_of_day: simulation.time_of_day(),
    };
    match virtual_time::supervise(this_command()?, origin) {
        Ok(code) => process::exit(code),
        Err(error) if error.kind() == ErrorKind::Unsupported => Err(refusal(
            &plan.system,
            &format!("{error}, which has no virtual form"),
        )),
        Err(error) => Err(error).context("run in virtual time"),
    }
}

/// Returns the command that has started this process.
pub fn this_command() -> std::io::Result<Command> {
    let mut arguments = std::env::args_os();
    let mut command = Command::new(std::env::current_exe()?);
    command.arg0(arguments.next().unwrap_or_default());
    command.args(arguments);
    Ok(command)
}

/// Keeps the calling thread, and the runs that it starts, on a core of their own: the one with this
/// index among `threads`. Does nothing if there are cores to spare, so that each run stays where the
/// kernel has found room for it.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub fn pin_to_core(index: usize, threads: usize) {
    #[cfg(target_os = "linux")]
    if let Ok(allowed) = sched_getaffinity(Pid::from_raw(0)) {
        let cores =
            Vec::from_iter((0..CpuSet::count()).filter(|it| allowed.is_set(*it) == Ok(true)));
        let mut own = CpuSet::new();
        if threads >= cores.len() && own.set(cores[index % cores.len()]).is_ok() {
            // A failure only lets two runs share a core.
            let _ = sched_setaffinity(Pid::from_raw(0), &own);
        }
    }
}
