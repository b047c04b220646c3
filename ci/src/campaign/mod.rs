//! Campaigns: a system as real processes, a workload, faults, a verdict.
//!
//! | module | holds |
//! |---|---|
//! | [`options`] | flags and campaign files, their defaults and their validation |
//! | [`cluster`] | the running nodes, their network and their clients |
//! | [`checks`] | the checkers that judge a run |
//! | [`execute`], [`conduct`] | one run: from folder to verdict, and from start to stop |
//! | [`overtime`] | the end of the load, which waits until the run has tested enough |
//! | [`deadline`] | the end of the checkers when the time of `--for` is up |
//! | [`test_plan`], [`own_tests`] | the user's tests: their commands, and their executions |
//! | [`outputs`] | the logs and assertions that programs write during a run |
//! | [`notes`] | the notes next to the verdict |
//! | [`tested_program`] | the program of the nodes, and its version |
//! | [`folder`], [`messages`] | a run's folder; the messages between its nodes |
//! | [`meter`], [`error_tally`], [`progress`] | figures, during the run and after it |
//! | [`shrink`] | the search for a smaller reproduction |
//! | [`scripted_cluster`], [`scripted_model`] | processes that follow a path of the model checker |
//! | [`adapter_check`] | a short run that checks the description of a system |
//! | [`crashes`] | a short run, and a restart on every disk that a crash of it could leave |
//!
//! No module here knows a page, a command, or a system by its name. Only [`checks::traces`] may
//! distinguish built-in systems from others. All other modules see systems through
//! `tribunal_adapter`, and faults through `tribunal_nemesis`.

pub mod checks;
pub mod folder;
pub mod messages;
pub mod options;
#[cfg_attr(unix, path = "platform/unix.rs")]
#[cfg_attr(windows, path = "platform/windows.rs")]
mod platform;
pub mod scripted_model;
mod test_plan;

// Modules that start nodes, or are needed only for that.
#[cfg(unix)]
pub mod adapter_check;
#[cfg(unix)]
pub mod cluster;
#[cfg(unix)]
pub mod conduct;
#[cfg(unix)]
pub mod crashes;
#[cfg(unix)]
pub mod deadline;
#[cfg(unix)]
mod error_tally;
#[cfg(unix)]
pub mod execute;
#[cfg(unix)]
mod meter;
#[cfg(unix)]
mod notes;
#[cfg(unix)]
mod outputs;
#[cfg(unix)]
mod overtime;
#[cfg(unix)]
mod own_tests;
#[cfg(unix)]
pub mod progress;
#[cfg(unix)]
pub mod scripted_cluster;
#[cfg(unix)]
pub mod shrink;
#[cfg(unix)]
mod tested_program;

use std::path::Path;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tribunal_search::System;
use tribunal_search::script::Script;

use self::folder::{missing_run_error, no_run_error};
pub use self::options::types::{List, NetKind, SettingArg};
pub use self::options::{Campaign, UserOptions};
pub use self::platform::{check_platform, follow_scripts, lacking_addresses, lacking_user};
use crate::report::files::CAMPAIGN;
use crate::terminal::interrupt::new_runtime;

/// The cluster needs the other cores.
const THREADS: usize = 2;

/// The campaign in a run's folder, for `command`.
pub fn read_campaign(run: &Path, command: &str) -> anyhow::Result<Campaign> {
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
    let options = UserOptions::read_recorded(&file)?;
    match Campaign::resolve(&options) {
        Ok(campaign) if campaign.load_schedule().is_ok() => Ok(campaign),
        // A recorded run can be repeated even if the system's contract has changed.
        _ => Campaign::resolve(&UserOptions {
            beyond_contract: Some(true),
            ..options
        }),
    }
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
    let servers = crate::program::all_servers();
    if servers.iter().all(|it| it.name != server) {
        refuse!("{} is only a model: no process runs it", system.name());
    }
    Ok(server)
}

/// Ignores poisoning: each critical section is a single assignment or count.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
