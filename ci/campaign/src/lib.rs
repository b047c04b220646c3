//! Runs campaigns: starts a system as real processes, applies a workload and faults, and reaches a
//! verdict.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! A run has four steps. Each is a crate in this folder, and takes the result of the step before
//! it.
//!
//! | step | from, to | knows |
//! |---|---|---|
//! | [`tribunal_plan`] | options and a system, to a [`Plan`] | no node process |
//! | [`tribunal_cluster`] | a plan, to running nodes with their network and clients | no verdict |
//! | [`tribunal_conduct`] | plan and cluster, to a record of what happened | no checker but the live check |
//! | [`tribunal_judge`] | plan and record, to checks, notes and a verdict | no process of the system |
//!
//! This crate builds on those four. Its private module `fresh` splits a campaign into several runs
//! if scenarios ask for new nodes in each round.
//!
//! | module | does |
//! |---|---|
//! | [`run`] | takes the four steps once, or for each round that `fresh` gives it |
//! | [`steering`] | chooses the runs of a soak from the trigger points that it has seen |
//! | [`suspects`], [`replay`], [`shrink`] | reproduce a failure, and search for a quicker way to it |
//! | [`crashes`] | restarts the nodes on every disk that a crash of a short run could leave |
//! | [`adapter_check`] | checks the description of a system with a short run |
//! | [`scripted_cluster`], [`scripted_model`] | lead processes along a path of the model checker |
//!
//! No module here knows an HTML report, a command, or a system by its name. Only
//! [`tribunal_judge::traces`] may distinguish built-in systems from others. All other modules see
//! systems through `tribunal_adapter`, and faults through `tribunal_nemesis`.

#![allow(missing_docs, reason = "only the program uses this crate")]
// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

#[macro_use]
extern crate tribunal_terminal;

#[cfg(unix)]
pub mod adapter_check;
#[cfg(unix)]
mod control;
#[cfg(unix)]
pub mod crashes;
#[cfg(unix)]
mod fresh;
#[cfg(unix)]
pub mod replay;
#[cfg(unix)]
pub mod run;
#[cfg(unix)]
pub mod scripted_cluster;
pub mod scripted_model;
#[cfg(unix)]
pub mod shrink;
#[cfg(unix)]
pub mod steering;
#[cfg(unix)]
pub mod suspects;

#[cfg_attr(unix, path = "platform/unix.rs")]
#[cfg_attr(windows, path = "platform/windows.rs")]
mod platform;

use std::path::Path;
use std::pin::Pin;

use tribunal_catalog::registered;
use tribunal_plan::Plan;
use tribunal_plan::folder::{missing_run_error, no_run_error};
use tribunal_report::files::CAMPAIGN;
use tribunal_report::saved::SavedReport;
use tribunal_search::System;
use tribunal_search::script::Script;
use tribunal_terminal::interrupt::new_runtime;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;

pub use self::platform::{
    check_platform, follow_scripts, lacking_addresses, lacking_user, lacking_virtual_time,
};

/// The number of threads of the harness's runtime. The cluster needs the other cores.
const THREADS: usize = 2;

/// Reads the plan in a run's folder. Error messages name `command`.
pub fn read_plan(run: &Path, command: &str) -> anyhow::Result<Plan> {
    if !run.exists() {
        return Err(missing_run_error(run));
    }
    if !run.is_dir() {
        let run = run.display();
        refuse!("{run}: expected the folder of a run, and there is a file");
    }
    let file = run.join(CAMPAIGN);
    if !file.exists() {
        return Err(no_run_error(run, CAMPAIGN, command));
    }
    // An empty replay command marks a run whose clients were the user's own.
    if SavedReport::of_run(run).is_some_and(|report| report.replay.as_deref() == Some("")) {
        let (program, file) = (program::name(), shell_path(&file));
        refuse!(
            "the clients of this run were your own, so `{command}` cannot bring them back; run your \
             test again, or repeat only the faults: {program} run {file} -- COMMAND"
        );
    }
    // From here on, all messages of this process use the system's names for its nodes.
    Plan::read_recorded(&file).inspect(|plan| plan.system.declare_names())
}

/// Runs a future to completion. Boxing it saves compile time, because tokio's executor is compiled
/// again for each type of future.
pub fn block_on<T>(future: impl Future<Output = T>) -> anyhow::Result<T> {
    let future: Pin<Box<dyn Future<Output = T> + '_>> = Box::pin(future);
    Ok(new_runtime(THREADS)?.block_on(future))
}

/// A function that takes real processes through a script, and describes their final state.
pub type ScriptFollower = Box<dyn FnMut(&Script) -> serde_json::Value + Send>;

/// Returns the name of the server whose processes can follow the paths of this model.
pub fn server_of(system: &dyn System) -> anyhow::Result<&'static str> {
    // A model may cover only a part of a system. It then uses that system's server.
    let server = system.part_of().unwrap_or(system.name());
    let servers = registered::all_servers();
    if servers.iter().all(|it| it.name != server) {
        refuse!("{} is only a model: no process runs it", system.name());
    }
    Ok(server)
}
