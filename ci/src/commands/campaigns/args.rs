//! The flags of `run`, `soak`, `crashes`, `replay` and `shrink`. The doc comments on the fields are
//! their `--help`. Every platform shows that help, even if it cannot run the command.
//!
//! A *campaign* is the options and scenarios of a run, from flags and from a campaign file. A
//! `Plan` is a campaign with all its defaults filled in. *Maintenance* means the system's own
//! commands, such as a backup, which Tribunal executes during the load.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{ArgAction, Args, ValueEnum};
use tribunal_nemesis::netns::is_inside;
use tribunal_plan::SEED_MAX;
use tribunal_plan::node_counts::NodesArg;
use tribunal_plan::types::List;
use tribunal_plan::types::SettingArg;
use tribunal_plan::{Plan, UserOptions};
use tribunal_report::files::OUT;
use tribunal_terminal::units::{Time, in_range, parse_shard};
use tribunal_workload::Sizes;

/// A campaign as it is asked for, and where its runs are kept.
#[derive(Args, Debug)]
pub struct CampaignArgs {
    /// A name from `tribunal list systems`, a system.toml or its folder, a Compose file, or a campaign file
    pub system: Option<String>,
    #[command(flatten)]
    pub options: UserOptions,
    /// Read options and scenarios from this campaign file; flags and SYSTEM override it
    #[arg(long, value_name = "FILE")]
    pub campaign: Option<PathBuf>,
    /// Folder for the results of runs
    #[arg(long, short, value_name = "DIR", default_value = OUT)]
    pub out: PathBuf,
}

/// `tribunal run`.
#[derive(Args, Debug)]
#[command(
    after_help = "`run maelstrom` also takes --program, --topology, --latency and Maelstrom's own flags; see docs/reference/third-party.md"
)]
pub struct RunArgs {
    #[command(flatten)]
    pub common: CampaignArgs,
    /// Make N runs, each with the next seed
    #[arg(long, alias = "test-count", value_name = "N", default_value_t = 1, value_parser = in_range(1..=u32::MAX))]
    pub seed_count: u32,
    /// Keep the cluster running after the verdict, until Ctrl-C
    #[arg(long)]
    pub leave_running: bool,
}

/// `tribunal soak`.
#[derive(Args, Debug)]
pub struct SoakArgs {
    #[command(flatten)]
    pub common: CampaignArgs,
    /// Time after which the soak ends, even in the middle of a run
    #[arg(long = "for", value_name = "TIME", default_value = "8h")]
    pub limit: Time,
    /// Run only the K-th of N parts of the seeds, to share them between N hosts
    #[arg(long, value_name = "K/N", value_parser = parse_shard)]
    pub shard: Option<(usize, usize)>,
    /// Which run folders to keep
    #[arg(long, value_enum, default_value_t, value_name = "WHICH")]
    keep: KeepSoakRuns,
    /// Let each run choose its workload, sizes, clients, rate and kinds of fault at random, unless flags fix them, and inject faults at rare trigger points
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = true, action = ArgAction::Set)]
    pub swarm: bool,
}

// A soak groups its failed runs by the kind of failure, such as a stale read. With `Failed`, the
// first few runs of a group keep all their files, and later runs only those that `replay` needs.
/// The values of `soak --keep`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum KeepSoakRuns {
    /// The first runs of each group of failures, and less of the later ones
    #[default]
    Failed,
    /// All files of every run, including valid runs and repeated failures
    All,
}

impl SoakArgs {
    pub fn keeps_all(&self) -> bool {
        self.keep == KeepSoakRuns::All
    }
}

// `crashes` records the system calls with which the nodes change their files during a short
// workload. A *crash point* is a place between these calls, such as just before a sync. A *disk* is
// one set of files that a crash there could leave. To *try* a disk, the command restarts the node
// on it, and checks that no acknowledged write is lost.
/// `tribunal crashes`.
#[derive(Args, Debug)]
pub struct CrashArgs {
    /// The system (see `tribunal list systems`), or the folder of a system.toml
    pub system: String,
    /// Try the disks after a SIGKILL between any two calls, instead of a power failure
    #[arg(long, conflicts_with = "disk")]
    pub kill: bool,
    /// What a power failure can lose: what ext4 and XFS allow, or what POSIX allows
    #[arg(long, value_name = "MODEL", value_enum, default_value_t)]
    pub disk: DiskArg,
    /// Keep the disk of each violation, with a script that starts the node on it
    #[arg(long = "keep-disks", alias = "keep")]
    pub keep: bool,
    /// Number of writes that clients perform
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = in_range(1..=5000_u32))]
    pub writes: u32,
    /// Time after which the command ends [default: 90s, or longer until each crash point has had a disk]
    #[arg(long = "for", value_name = "TIME")]
    pub limit: Option<Time>,
    /// End at the first violation, or when each crash point has had one disk
    #[arg(long)]
    pub one_round: bool,
    /// Crash only the workload and the shutdown, and neither recoveries nor the first start
    #[arg(long)]
    pub workload_only: bool,
    /// Number of disks that are tried at once [default: enough to keep the cores busy, at most 8]
    #[arg(long, short, value_name = "N", value_parser = in_range(1..=64_u8))]
    pub jobs: Option<u8>,
    /// Operations that clients perform (see `tribunal list workloads`) [default: the system's]
    #[arg(long, short, value_name = "NAME")]
    pub workload: Option<String>,
    /// Number of clients that work at the same time
    #[arg(long, short, value_name = "N", default_value_t = 1, value_parser = in_range(1..=64_u16))]
    pub concurrency: u16,
    /// Sizes of the values that clients write [default: mixed, if the client takes large values]
    #[arg(long, value_name = "SIZES")]
    pub sizes: Option<Sizes>,
    /// Run the system's commands for maintenance between the writes [default: if it has any]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub maintenance: Option<bool>,
    /// Number of nodes; one loses power, and the others are killed; for some services: app=3,etcd=1 [default: as few as possible; services as in their file]
    #[arg(long, short = 'n', value_name = "N")]
    pub nodes: Option<NodesArg>,
    /// Services or nodes that lose power, one after the other: db, etcd-1 [default: all services that write files]
    #[arg(long, value_name = "LIST")]
    pub targets: Option<List<String>>,
    /// Change a setting of the system (see `tribunal list settings`)
    #[arg(long, value_name = "NAME=VALUE")]
    pub set: Vec<SettingArg>,
    /// Leave these services of a Compose file out
    #[arg(long, value_name = "SERVICES", value_delimiter = ',')]
    pub without: Vec<String>,
    /// Number of log entries after which a built-in node compacts its log
    #[arg(long, value_name = "N", value_parser = in_range(1..=u32::MAX))]
    pub compact_after: Option<u32>,
    /// Run the system with a seeded bug (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Seed of the operations and of the disks [default: random, and printed]
    #[arg(long, short, value_name = "S", value_parser = in_range(0..=SEED_MAX))]
    pub seed: Option<u64>,
    /// Folder for the results of runs
    #[arg(long, short, value_name = "DIR", default_value = OUT)]
    pub out: PathBuf,
}

/// The values of `crashes --disk`.
#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub enum DiskArg {
    #[default]
    Ext4,
    Posix,
}

/// `tribunal replay`.
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// The folder of a run, a disk that `crashes` kept, or a counterexample that `check` or `simulate` found: their HTML report or JSON
    pub run: PathBuf,
    /// Folder for the results of runs [default: the folder that holds RUN]
    #[arg(long, short, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Run it N times, and count the runs that fail
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = in_range(1..=u32::MAX))]
    pub times: u32,
}

/// `tribunal shrink`.
#[derive(Args, Debug)]
pub struct ShrinkArgs {
    /// The folder of a run that failed
    pub run: PathBuf,
    /// Folder for the smallest failing run [default: the folder that holds RUN]
    #[arg(long, short, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Try each smaller test at most N times; a failure that occurs only sometimes needs more
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = in_range(1..=1000_u32))]
    pub tries: u32,
    /// Time after which the search stops with the smallest test so far
    #[arg(long, value_name = "TIME", default_value = "15m")]
    pub time_limit: Time,
}

impl CampaignArgs {
    /// Returns the options: the flags, which override the campaign file if there is one.
    pub fn options(&self) -> anyhow::Result<UserOptions> {
        let mut flags = UserOptions {
            system: self.system.clone(),
            ..self.options.clone()
        };
        // In `run -- raft`, the word after `--` is the system and not a test command.
        if self.system.is_none() && self.campaign.is_none() && flags.test.len() == 1 {
            flags.system = flags.test.pop();
        }

        let Some(file) = self.campaign_file() else {
            return Ok(flags);
        };
        if self.campaign.is_none() {
            // The argument names the campaign file, so the system comes from that file.
            flags.system = None;
        }
        Ok(flags.override_file(UserOptions::read(file)?))
    }

    /// Returns the campaign file: the value of `--campaign`, or else a file given in place of the
    /// system.
    pub fn campaign_file(&self) -> Option<&Path> {
        let named = self.system.as_deref().map(Path::new);
        self.campaign
            .as_deref()
            .or_else(|| named.filter(|path| is_campaign_file(path)))
    }

    /// Resolves the flags and the campaign file into the plan of a run.
    pub fn campaign(&self) -> anyhow::Result<Plan> {
        let options = self.options()?;

        // `scenario_file` is set if the campaign file has scenarios. Flags that choose faults
        // replace these, which leaves `scenario` empty.
        //
        // A run that needs a network namespace starts this program again inside one. Only the first
        // of the two processes prints the note.
        if let Some(file) = &options.scenario_file
            && options.scenario.is_empty()
            && !is_inside()
        {
            let file = file.display();
            eprintln!("note: the flags choose the faults, so no scenario of {file} is played");
        }
        Plan::resolve(&options)
    }
}

/// Returns whether `path` is a TOML file with a `system` or `scenario` key. Manifests are TOML
/// files too, but have neither key. Any other file is read as a manifest, and that reader reports
/// its errors.
fn is_campaign_file(path: &Path) -> bool {
    if path.extension().is_none_or(|ending| ending != "toml") {
        return false;
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    let keys: toml::Table = text.parse().unwrap_or_default();
    keys.contains_key("system") || keys.contains_key("scenario")
}
