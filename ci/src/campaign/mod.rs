//! Campaigns: a system as real processes, a workload, faults, a verdict.
//!
//! | module | holds |
//! |---|---|
//! | [`options`] | flags and campaign files, their defaults and their validation |
//! | [`cluster`] | the running nodes, their network and their clients |
//! | [`checks`] | the checkers that judge a run |
//! | [`start`] | the commands that start nodes |
//! | [`execute`], [`conduct`] | one run: from folder to verdict, and from start to stop |
//! | [`overtime`] | the end of the load, which waits until the run has tested enough |
//! | [`tested_program`] | the program of the nodes, and its version |
//! | [`folder`] | a run's folder |
//! | [`shrink`], [`series`] | a smaller reproduction; seed after seed |
//! | [`path_replay`] | a path of the model checker as a run |
//! | [`adapter_check`] | a short run that checks the description of a system |
//! | [`crashes`] | a short run, and a restart on every disk that a crash of it could leave |
//! | [`meter`], [`progress`] | figures, during the run and after it |
//! | [`report`], [`report_text`] | the report, as data and for the terminal |
//!
//! Only [`checks::traces`] may distinguish built-in systems from others. All other modules see
//! systems through `tribunal_runtime::adapter`, and faults through `tribunal_nemesis`.

pub mod checks;
pub mod folder;
pub mod meter;
pub mod options;
pub mod report;
pub mod tested_program;

// Modules that start nodes, or are needed only for that.
#[cfg(unix)]
mod adapter_check;
#[cfg(unix)]
mod cluster;
#[cfg(unix)]
mod conduct;
#[cfg(unix)]
mod crashes;
#[cfg(unix)]
mod execute;
#[cfg(unix)]
mod overtime;
#[cfg(unix)]
mod path_replay;
#[cfg(unix)]
mod progress;
#[cfg(unix)]
mod report_text;
#[cfg(unix)]
mod series;
#[cfg(unix)]
mod shrink;
#[cfg_attr(windows, path = "start/windows.rs")]
mod start;

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

use clap::Args;
use serde::Serialize;
use serde_json::json;
use tribunal_search::System;
use tribunal_search::script::Script;

use crate::interrupt::new_runtime;
use crate::units::{Time, in_range, parse_shard};
use folder::{CAMPAIGN, no_run_error};
pub use options::types::{List, NetKind, SettingArg};
pub use options::{Campaign, UserOptions};
pub use report::Leadership;
pub use start::{
    check_platform, crashes, follow_scripts, lacking_addresses, lacking_user, replay, run, shrink,
    soak, try_out,
};

const OUT: &str = "tribunal-runs";

/// The cluster needs the other cores.
const THREADS: usize = 2;

/// A campaign as it is asked for, and where its runs are kept.
#[derive(Args, Debug)]
pub struct CampaignArgs {
    /// The system to run (see `tribunal list systems`)
    pub system: Option<String>,
    #[command(flatten)]
    pub options: UserOptions,
    /// Read the campaign from a file; flags override it
    #[arg(long, value_name = "FILE")]
    pub campaign: Option<PathBuf>,
    /// Folder for the results of runs
    #[arg(long, short, value_name = "DIR", default_value = OUT)]
    pub out: PathBuf,
}

/// `tribunal run`.
#[derive(Args, Debug)]
#[command(
    after_help = "`run maelstrom` also takes --program, --topology, --latency and Maelstrom's own flags; see docs/maelstrom.md"
)]
pub struct RunArgs {
    #[command(flatten)]
    pub common: CampaignArgs,
    /// Run the campaign N times, each time with the next seed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = in_range(1..=u32::MAX))]
    pub test_count: u32,
    /// Keep the cluster running after the verdict, until Ctrl-C
    #[arg(long)]
    pub leave_running: bool,
}

/// `tribunal soak`.
#[derive(Args, Debug)]
pub struct SoakArgs {
    #[command(flatten)]
    pub common: CampaignArgs,
    /// Time after which no new run starts
    #[arg(long = "for", value_name = "TIME", default_value = "8h")]
    pub limit: Time,
    /// Run only the K-th of N parts of the seeds, to share them between N machines
    #[arg(long, value_name = "K/N", value_parser = parse_shard)]
    pub shard: Option<(usize, usize)>,
    /// Keep all files of every run, including valid runs and repeated failures
    #[arg(long)]
    pub keep_all: bool,
}

/// `tribunal crashes`. Serialized, it has the options of a campaign.
#[derive(Args, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct CrashArgs {
    /// The system (see `tribunal list systems`), or the folder of a system.toml
    pub system: String,
    /// Try the disks after a SIGKILL between any two calls, instead of a power failure
    #[arg(long, conflicts_with = "disk")]
    pub kill: bool,
    /// What a power failure can lose: what ext4 and XFS allow, or what POSIX allows
    #[arg(long, value_name = "MODEL", default_value = "ext4", value_parser = ["ext4", "posix"])]
    pub disk: String,
    /// Keep the disk of each violation, with a script that starts the node on it
    #[arg(long)]
    pub keep: bool,
    /// Number of writes that clients perform
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = in_range(1..=5000_u32))]
    pub writes: u32,
    /// Time after which the search ends, if it has found a violation or tried each crash point
    #[arg(long = "for", value_name = "TIME", default_value = "90s")]
    pub limit: Time,
    /// Crash only the workload and the shutdown, and neither recoveries nor the first start
    #[arg(long)]
    #[serde(skip)]
    pub workload_only: bool,
    /// Number of disks that are tried at once [default: enough to keep the cores busy, at most 8]
    #[arg(long, short, value_name = "N", value_parser = in_range(1..=64_u8))]
    #[serde(skip)]
    pub jobs: Option<u8>,
    /// Operations that clients perform (see `tribunal list workloads`) [default: the system's]
    #[arg(long, short, value_name = "NAME")]
    pub workload: Option<String>,
    /// Number of clients that work at the same time
    #[arg(long, short, value_name = "N", default_value_t = 1, value_parser = in_range(1..=64_u16))]
    pub concurrency: u16,
    /// Number of nodes; one loses power, and the others are killed [default: as few as possible]
    #[arg(long, short = 'n', value_name = "N", value_parser = in_range(1..=9_u8))]
    pub nodes: Option<u8>,
    /// Change a setting of the system (see `tribunal list settings`)
    #[arg(long, value_name = "NAME=VALUE")]
    pub set: Vec<SettingArg>,
    /// Number of log entries after which a built-in node compacts its log
    #[arg(long, value_name = "N", value_parser = in_range(1..=u32::MAX))]
    pub compact_after: Option<u32>,
    /// Run a wrong version of the system (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Seed of the operations and of the disks [default: random, and printed]
    #[arg(long, short, value_name = "S", value_parser = in_range(0..=options::SEED_MAX))]
    pub seed: Option<u64>,
    /// Folder for the results of runs
    #[arg(long, short, value_name = "DIR", default_value = OUT)]
    #[serde(skip)]
    pub out: PathBuf,
}

/// `tribunal replay`.
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// The folder of a run, a disk that `crashes` kept, or a path that `check` or `simulate` found: their --html page or JSON
    pub run: PathBuf,
    /// Folder for the results of runs [default: the folder that holds RUN]
    #[arg(long, short, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Run it N times: a failure may depend on timing that no seed controls
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = in_range(1..=u32::MAX))]
    pub times: u32,
}

/// `tribunal shrink`.
#[derive(Args, Debug)]
pub struct ShrinkArgs {
    /// The folder of a run that failed
    pub run: PathBuf,
    /// Folder for the smallest run [default: the folder that holds RUN]
    #[arg(long, short, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Run each campaign at most N times; a failure that occurs only sometimes needs more
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = in_range(1..=1000_u32))]
    pub tries: u32,
    /// Time after which the search stops with the smallest campaign so far
    #[arg(long, value_name = "TIME", default_value = "15m")]
    pub time_limit: Time,
}

impl CampaignArgs {
    fn options(&self) -> anyhow::Result<UserOptions> {
        let from_file = self.campaign.as_deref().map(UserOptions::read);
        let flags = UserOptions::from(json!({ "system": self.system })).or(self.options.clone());
        flags.override_file(&from_file.transpose()?.unwrap_or_default())
    }

    pub fn campaign(&self) -> anyhow::Result<Campaign> {
        Campaign::resolve(&self.options()?)
    }
}

/// The campaign in a run's folder, for `command`.
pub fn read_campaign(run: &Path, command: &str) -> anyhow::Result<Campaign> {
    if !run.is_dir() {
        let is_there = if run.exists() { "a file" } else { "nothing" };
        let run = run.display();
        refuse!("{run}: expected the folder of a run, and there is {is_there}");
    }
    let file = run.join(CAMPAIGN);
    if !file.exists() {
        return Err(no_run_error(run, CAMPAIGN, command));
    }
    let options = UserOptions::read(&file)?;
    match Campaign::resolve(&options) {
        Ok(campaign) if campaign.load_schedule().is_ok() => Ok(campaign),
        // A recorded run can be repeated even if the system's contract has changed.
        _ => Campaign::resolve(&UserOptions::from(json!({ "beyond-contract": true })).or(options)),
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
