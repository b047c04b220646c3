//! Campaigns: a system as real processes, a workload, faults, a verdict.
//!
//! A run has four steps. Each takes the value of the one before, and imports nothing from a later one.
//!
//! | step | from, to | knows |
//! |---|---|---|
//! | [`plan`] | options and a system, to a [`Plan`] | no node process |
//! | [`cluster`] | a plan, to running nodes with their network and clients | no verdict |
//! | [`conduct`] | plan and cluster, to a [`record`] of what happened | no checker but the live check |
//! | [`judge`] | plan and record, to checks, notes and a verdict | no process of the system |
//!
//! They share the run's [`folder`] and its [`progress`] line. Above them stand:
//!
//! | module | does |
//! |---|---|
//! | [`run`] | takes the four steps once |
//! | [`steering`] | chooses the runs of a soak from the moments that it has seen |
//! | [`shrink`] | searches for a smaller reproduction |
//! | [`crashes`] | restarts the nodes on every disk that a crash of a short run could leave |
//! | [`adapter_check`] | checks the description of a system with a short run |
//! | [`scripted_cluster`], [`scripted_model`] | lead processes along a path of the model checker |
//!
//! No module here knows a page, a command, or a system by its name. Only [`judge::traces`] may
//! distinguish built-in systems from others. All other modules see systems through
//! `tribunal_adapter`, and faults through `tribunal_nemesis`.

#[cfg(unix)]
pub mod adapter_check;
#[cfg(unix)]
pub mod cluster;
#[cfg(unix)]
pub mod conduct;
#[cfg(unix)]
pub mod crashes;
pub mod folder;
pub mod judge;
pub mod plan;
#[cfg(unix)]
pub mod progress;
#[cfg(unix)]
pub mod record;
#[cfg(unix)]
pub mod run;
#[cfg(unix)]
pub mod scripted_cluster;
pub mod scripted_model;
#[cfg(unix)]
pub mod shrink;
#[cfg(unix)]
pub mod steering;

#[cfg_attr(unix, path = "platform/unix.rs")]
#[cfg_attr(windows, path = "platform/windows.rs")]
mod platform;

use std::path::Path;
use std::pin::Pin;

use tribunal_search::System;
use tribunal_search::script::Script;

use self::folder::{missing_run_error, no_run_error};
pub use self::plan::types::{List, NetKind, SettingArg};
pub use self::plan::{Plan, UserOptions};
pub use self::platform::{check_platform, follow_scripts, lacking_addresses, lacking_user};
use crate::program;
use crate::report::files::CAMPAIGN;
use crate::report::saved::SavedReport;
use crate::terminal::interrupt::new_runtime;
use crate::terminal::output::shell_path;

/// The cluster needs the other cores.
const THREADS: usize = 2;

/// The plan in a run's folder, for `command`.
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
    if SavedReport::of_run(run).is_some_and(|report| report.replay.as_deref() == Some("")) {
        let (program, file) = (program::name(), shell_path(&file));
        refuse!(
            "the clients of this run were your own, so `{command}` cannot bring them back; run your \
             test again, or repeat only the faults: {program} run --campaign {file} -- COMMAND"
        );
    }
    Plan::read_recorded(&file)
}

/// Runs a future to completion. The box saves compile time: tokio's ways to run a future are
/// compiled for each type.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> anyhow::Result<T> {
    let future: Pin<Box<dyn Future<Output = T> + '_>> = Box::pin(future);
    Ok(new_runtime(THREADS)?.block_on(future))
}

/// Brings real processes to the end of a script, and describes them.
pub type ScriptFollower = Box<dyn FnMut(&Script) -> serde_json::Value + Send>;

/// The name of the server whose processes can follow the paths of this model.
pub fn server_of(system: &dyn System) -> anyhow::Result<&'static str> {
    let server = system.part_of().unwrap_or(system.name());
    let servers = program::all_servers();
    if servers.iter().all(|it| it.name != server) {
        refuse!("{} is only a model: no process runs it", system.name());
    }
    Ok(server)
}
