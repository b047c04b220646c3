//! Campaigns: a system as real processes, a workload, faults, a verdict.
//!
//! | module | holds |
//! |---|---|
//! | [`options`], [`asked`], [`values`] | the options, and those of faults |
//! | [`config`], [`refusals`] | defaults that depend on the system, and what is refused |
//! | [`contract`] | faults that the system does not claim to survive |
//! | [`folder`] | a run's folder |
//! | [`execute`], [`conduct`] | one run: from folder to verdict, and from start to stop |
//! | [`start`], [`cluster`], [`net`], [`shared`] | starting nodes; nodes, links and operations |
//! | [`load`], [`files`] | clients, and enough file descriptors for them |
//! | [`restarts`] | nodes that are restarted when they fail |
//! | [`quiet_period`] | moments in which no client asks |
//! | [`survivors`] | whether the other nodes serve while a few stay broken |
//! | [`shrink`], [`series`] | a smaller reproduction; seed after seed |
//! | [`follow`] | a path of the model checker as a run |
//! | [`tryout`] | a short run that checks the description of a system |
//! | [`judge`], [`online`], [`digests`], [`history`], [`detection`], [`doubts`], [`traces`] | checkers |
//! | [`meter`], [`met`], [`leaders`], [`progress`], [`cpu`] | figures, during the run and after it |
//! | [`report`], [`table`] | the report, as data and for the terminal |
//! | [`untested`] | what was asked for and not reached |
//!
//! Only [`traces`] may distinguish built-in systems from others. All other modules see systems
//! through `tribunal_runtime::adapter`, and faults through `tribunal_nemesis`.

mod asked;
pub mod config;
pub mod contract;
pub mod detection;
pub mod folder;
pub mod history;
pub(crate) mod meter;
mod options;
mod refusals;
pub(crate) mod report;
pub mod traces;
mod untested;
mod values;

// Modules that start nodes, or are needed only for that.
#[cfg(unix)]
mod cluster;
#[cfg(unix)]
mod conduct;
#[cfg(unix)]
mod cpu;
#[cfg(unix)]
mod digests;
#[cfg(unix)]
mod doubts;
#[cfg(unix)]
mod execute;
#[cfg(unix)]
mod files;
#[cfg(unix)]
mod follow;
#[cfg(unix)]
mod judge;
#[cfg(unix)]
mod leaders;
#[cfg(unix)]
mod load;
#[cfg(unix)]
mod lock;
#[cfg(unix)]
mod met;
#[cfg(unix)]
mod net;
#[cfg(unix)]
mod online;
#[cfg(unix)]
mod progress;
#[cfg(unix)]
mod quiet_period;
#[cfg(unix)]
mod restarts;
#[cfg(unix)]
mod series;
#[cfg(unix)]
mod shared;
#[cfg(unix)]
mod shrink;
#[cfg_attr(windows, path = "start/windows.rs")]
mod start;
#[cfg(unix)]
mod survivors;
#[cfg(unix)]
mod table;
#[cfg(unix)]
mod tryout;

use std::path::{Path, PathBuf};
use std::pin::Pin;

use anyhow::Context;
use clap::Args;
use serde_json::json;

use crate::units::{Time, shard, whole};
pub use asked::faults_named;
use folder::{CAMPAIGN, no_run};
pub use options::{Campaign, Options};
pub use report::Leadership;
pub use start::{
    check_platform, lacking_addresses, lacking_user, replay, run, shrink, soak, try_out,
};
pub use values::{Choice, List, Net, Share};

const OUT: &str = "tribunal-runs";

/// The cluster needs the other cores.
const THREADS: usize = 2;

/// A campaign as it is asked for, and where its runs are kept.
#[derive(Args, Debug)]
pub struct Asked {
    /// The system to run (see `tribunal list systems`)
    pub system: Option<String>,
    #[command(flatten)]
    pub options: Options,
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
    pub asked: Asked,
    /// Run the campaign N times, each time with the next seed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = whole(1..=u32::MAX))]
    pub test_count: u32,
    /// Keep the cluster running after the verdict, until Ctrl-C
    #[arg(long)]
    pub leave_running: bool,
}

/// `tribunal soak`.
#[derive(Args, Debug)]
pub struct SoakArgs {
    #[command(flatten)]
    pub asked: Asked,
    /// Time after which no new run starts
    #[arg(long = "for", value_name = "TIME", default_value = "8h")]
    pub limit: Time,
    /// Run only the K-th of N parts of the seeds, to share them between N machines
    #[arg(long, value_name = "K/N", value_parser = shard)]
    pub shard: Option<(usize, usize)>,
    /// Keep all files of every run, including valid runs and repeated failures
    #[arg(long)]
    pub keep_all: bool,
}

/// `tribunal replay`.
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// The folder of a run, or a path that `check` or `simulate` found: their --html page or JSON
    pub run: PathBuf,
    /// Folder for the results of runs [default: the folder that holds RUN]
    #[arg(long, short, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Run it N times: a failure may depend on timing that no seed controls
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = whole(1..=u32::MAX))]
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
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = whole(1..=1000_u32))]
    pub tries: u32,
    /// Time after which the search stops with the smallest campaign so far
    #[arg(long, value_name = "TIME", default_value = "15m")]
    pub time_limit: Time,
}

impl Asked {
    fn options(&self) -> anyhow::Result<Options> {
        let from_file = self.campaign.as_deref().map(Options::read).transpose()?;
        let flags = Options::from(json!({ "system": self.system })).or(self.options.clone());
        flags.outrank(&from_file.unwrap_or_default())
    }

    pub fn campaign(&self) -> anyhow::Result<Campaign> {
        Campaign::resolve(&self.options()?)
    }
}

/// The campaign in a run's folder, for `command`.
pub fn recorded(run: &Path, command: &str) -> anyhow::Result<Campaign> {
    if !run.is_dir() {
        let is_there = if run.exists() { "a file" } else { "nothing" };
        refuse!(
            "{}: expected the folder of a run, and there is {is_there}",
            run.display()
        );
    }
    let asked = run.join(CAMPAIGN);
    if !asked.exists() {
        return Err(no_run(run, CAMPAIGN, command));
    }
    let options = Options::read(&asked)?;
    match Campaign::resolve(&options) {
        Ok(campaign) if campaign.faults_of_run().is_ok() => Ok(campaign),
        // A recorded run can be repeated even if the system's contract has changed.
        _ => Campaign::resolve(&Options::from(json!({ "beyond-contract": true })).or(options)),
    }
}

/// Runs a future to completion. The box saves compile time: tokio's ways to run a future are
/// compiled for each type.
pub(crate) fn complete<T>(future: impl Future<Output = T>) -> anyhow::Result<T> {
    let future: Pin<Box<dyn Future<Output = T> + '_>> = Box::pin(future);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(THREADS)
        .enable_all()
        .build()
        .context("start the runtime")?;
    Ok(runtime.block_on(future))
}
