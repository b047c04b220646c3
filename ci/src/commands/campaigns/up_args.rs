//! The flags of `tribunal up`, which starts a system and keeps it running, and of the commands that
//! act on that system: `fault`, `heal`, `port` and `down`.
//!
//! These commands find the running system by the folder of its run, which `RunChoice` holds.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tribunal_plan::SEED_MAX;
use tribunal_plan::UserOptions;
use tribunal_plan::fault_flags::FaultsArg;
use tribunal_plan::node_counts::NodesArg;
use tribunal_plan::types::{NetKind, SettingArg};
use tribunal_report::files::OUT;
use tribunal_scripts::fault_order::FaultOrder;
use tribunal_terminal::units::{Time, in_range};

/// `tribunal up`.
#[derive(Args, Debug)]
#[command(
    after_help = "With --format json, it prints one line when the system is up, and one with the verdict; see docs/reference/faults.md"
)]
pub struct UpArgs {
    /// The system to start: a Compose file, a system.toml, or a name from `tribunal list systems`
    pub system: String,
    /// Number of nodes in the cluster; for some services: app=3,etcd=5 [default: the system's]
    #[arg(long, short = 'n', value_name = "N")]
    pub nodes: Option<NodesArg>,
    /// Change a setting of the system (see `tribunal list settings`), or a variable of a Compose file
    #[arg(long, value_name = "NAME=VALUE")]
    pub set: Vec<SettingArg>,
    /// Leave these services of a Compose file out
    #[arg(long, value_name = "SERVICES", value_delimiter = ',')]
    pub without: Vec<String>,
    /// Run the system with a seeded bug (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// The faults that you may ask for; without those on disks, nodes write faster [default: all]
    #[arg(long, short, value_name = "LIST|all|none")]
    pub faults: Option<FaultsArg>,
    /// Links between nodes: switch, proxy, router or auto [default: auto]
    #[arg(long, value_name = "KIND")]
    pub net: Option<NetKind>,
    /// Also run Tribunal's clients, and check their history [default: only for built-in systems]
    #[arg(long, short, value_name = "NAME")]
    pub workload: Option<String>,
    /// Seed of the operations, and of the choices within a fault [default: random, and printed]
    #[arg(long, short, value_name = "S", value_parser = in_range(0..=SEED_MAX))]
    pub seed: Option<u64>,
    /// Also end when standard input is closed, so that the system never outlives its caller
    #[arg(long)]
    pub until_eof: bool,
    /// Folder for the results of runs
    #[arg(long, short, value_name = "DIR", default_value = OUT)]
    pub out: PathBuf,
}

impl UpArgs {
    pub fn options(&self) -> UserOptions {
        UserOptions {
            // The run has no schedule. Faults come only when the user asks for them.
            is_on_demand: true,
            system: Some(self.system.clone()),
            nodes: self.nodes.clone(),
            set: self.set.clone(),
            without: self.without.clone(),
            bug: self.bug.clone(),
            // `--faults all` would leave out in advance the kinds that do not fit this cluster.
            // Without the flag, all kinds are allowed, and each fault is checked when the user asks
            // for it.
            faults: self.faults.clone().filter(|it| *it != FaultsArg::All),
            net: self.net,
            workload: self.workload.clone(),
            seed: self.seed,
            // No contention or maintenance happens unless the user asks for it.
            pressure: Some(Time(Duration::ZERO)),
            maintenance: Some(false),
            ..UserOptions::default()
        }
    }
}

/// The system on which a command acts.
#[derive(Args, Debug)]
pub struct RunChoice {
    /// The folder of the system that is up [default: the only one in tribunal-runs]
    #[arg(long, value_name = "DIR")]
    pub run: Option<PathBuf>,
}

/// `tribunal fault`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  tribunal fault kill worker --for 0s      kill it, and wait until it is back
  tribunal fault client-cut app db         until `tribunal heal`
  tribunal fault late-answers app db --strength 300ms
  tribunal fault partition leader --for 5s")]
pub struct FaultArgs {
    #[command(flatten)]
    pub order: FaultOrder,
    #[command(flatten)]
    pub system: RunChoice,
}

/// `tribunal heal`.
#[derive(Args, Debug)]
pub struct HealArgs {
    /// The numbers of the faults [default: all that are in place]
    #[arg(value_name = "NUMBER", value_parser = parse_fault_number)]
    pub ids: Vec<u64>,
    #[command(flatten)]
    pub system: RunChoice,
}

/// `tribunal port`.
#[derive(Args, Debug)]
pub struct PortArgs {
    /// A node, or a service for its first node
    pub target: String,
    /// Its TCP port [default: the first one in its description]
    #[arg(value_parser = in_range(1..=u16::MAX))]
    pub port: Option<u16>,
    /// The port at 127.0.0.1 that leads there [default: a free one]
    #[arg(long, value_name = "PORT", value_parser = in_range(1..=u16::MAX))]
    pub local: Option<u16>,
    #[command(flatten)]
    pub system: RunChoice,
}

/// `tribunal down`.
#[derive(Args, Debug)]
pub struct DownArgs {
    /// A failure of your test, which makes the run invalid and appears in its HTML report; can be
    /// repeated
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub failed: Vec<String>,
    #[command(flatten)]
    pub system: RunChoice,
}

fn parse_fault_number(text: &str) -> Result<u64, &'static str> {
    let remedy = "expected the number of a fault; without one, all faults are healed";
    text.parse().map_err(|_| remedy)
}
