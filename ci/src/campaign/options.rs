//! The options of a campaign.
//!
//! | module | holds |
//! |---|---|
//! | [`user`], [`fault_flags`], [`types`] | [`UserOptions`]: the options that the user gave |
//! | [`resolve`] | the defaults, which turn them into a [`Campaign`] |
//! | [`variety`] | sizes, pressure and maintenance: their defaults, and where they cannot be |
//! | [`swarm`] | the options that each run of a soak draws |
//! | [`validate`], [`contract`] | options that are refused |
//! | [`plan`] | the schedule, the workload and the nodes' settings that follow from a campaign |

pub mod contract;
pub mod fault_flags;
pub mod plan;
pub mod resolve;
pub mod swarm;
pub mod types;
mod user;
mod validate;
mod variety;

use std::path::PathBuf;

use serde::Serialize;
use tribunal_nemesis::FaultKind;

use self::fault_flags::FaultOptions;
use self::types::{List, NetKind, SettingArg};
pub use self::user::UserOptions;
use crate::systems::SystemInfo;
use crate::terminal::units::{Share, Size, Time};
use crate::workload::Sizes;

/// There is a link for every ordered pair of nodes.
const NODES_MAX: u8 = 64;

/// Each client has a connection, and many systems have a thread for each of them.
pub const CONCURRENCY_MAX: u16 = 1024;

/// TOML has no greater number.
pub const SEED_MAX: u64 = i64::MAX as u64;

/// A campaign with all its defaults. [`UserOptions`] describes the fields.
///
/// Serialized, it is a campaign file. A run's folder keeps it, so that a replay does not depend on
/// later defaults.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Campaign {
    pub system: String,
    pub bug: Option<String>,
    pub nodes: u8,
    pub workload: String,
    pub faults: List<FaultKind>,
    pub schedule: Option<PathBuf>,
    #[serde(flatten)]
    pub draw: FaultOptions,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub all_faults: bool,
    pub beyond_contract: bool,
    pub net: NetKind,
    pub time: Time,
    pub seed: u64,
    pub txn_keys: Option<u8>,
    pub reads: Option<Share>,
    pub zipf: Option<bool>,
    pub concurrency: u16,
    pub patience: Time,
    pub rate: f64,
    pub pressure: Time,
    pub sizes: Sizes,
    pub keys: u16,
    pub ops_per_key: u32,
    pub timeout: Time,
    pub retry: bool,
    pub election_timeout: Option<Time>,
    pub heartbeat: Option<Time>,
    pub disk_delay: Option<Time>,
    pub disk_jitter: Option<Time>,
    pub trace: bool,
    pub compact_after: Option<u32>,
    pub maintenance: bool,
    pub set: Vec<SettingArg>,
    pub level: Option<String>,
    pub stop_on_invalid: bool,
    pub check_timeout: Time,
    pub check_memory: Size,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub test: Vec<String>,
    pub test_directory: Option<PathBuf>,

    /// Looked up again when a file is read.
    #[serde(skip)]
    pub info: SystemInfo,
    /// The run is one of several, which need an effect of every kind of fault only in all.
    #[serde(skip)]
    pub in_series: bool,
    /// A soak has drawn the rate, so nobody expects the clients to reach it.
    #[serde(skip)]
    pub has_drawn_rate: bool,
    /// Whether a swarm chose its kinds of fault.
    #[serde(skip)]
    pub has_drawn_faults: bool,
    /// The user set no time, so the load may last longer.
    #[serde(skip)]
    pub may_take_longer: bool,
    /// The calls of the nodes are recorded, for `tribunal crashes`.
    #[serde(skip)]
    pub records_calls: bool,
    /// The thread that starts the nodes has its own mounts, although it has no switch.
    #[serde(skip)]
    pub has_private_mounts: bool,
}
