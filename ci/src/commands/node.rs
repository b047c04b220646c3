//! `tribunal node SYSTEM …`: one node of a built-in system, as a process. Runs start it for each
//! node, and users can start it by hand. It is part of the system under test, and checks nothing;
//! see [`tribunal_runtime::runtime`].
//!
//! This file turns the flags into the runtime's `Options`, and starts the node in one of three
//! modes:
//!
//! - Normally, the node serves peers and clients over the network.
//! - With `--instances`, it does so with a separate instance of the protocol for each key.
//! - With `--led`, it replays a path from a model check, such as a counterexample. The harness
//!   sends it every input on standard input.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

#[cfg(unix)]
use anyhow::Context;
use clap::{Args, value_parser};
use tracing_subscriber::filter::LevelFilter;
use tribunal_campaign::scripted_model::ScriptedModel;
use tribunal_catalog::lookup::{self, NameKind, find};
use tribunal_catalog::registered;
use tribunal_machine::NodeId;
use tribunal_plan::types::SettingArg;
use tribunal_runtime::Compaction;
use tribunal_runtime::options::{
    CHECKPOINT_BYTES, ClockOptions, Mutant, Options, SlowDisk, TimerConfig,
};
use tribunal_runtime::systems::BuiltIn;
use tribunal_terminal::exit::{report_error, usage};
use tribunal_terminal::log;

/// Plays one node of a built-in system, or of an example state machine, until SIGTERM.
#[derive(Args, Clone, Debug)]
pub struct NodeOptions {
    /// The system
    pub system: String,

    /// Number of this node, from 1
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..))]
    pub node: u8,

    /// Name of the cluster; the node refuses peers and data of other clusters
    #[arg(long, value_name = "NAME", default_value = "tribunal")]
    pub cluster: String,

    /// Address to listen on for peers
    #[arg(long, value_name = "ADDR")]
    pub listen: SocketAddr,

    /// Address to listen on for clients, which send lines of JSON as for Maelstrom
    #[arg(long, value_name = "ADDR")]
    pub client: SocketAddr,

    /// Address of another node; repeat for each
    #[arg(long = "peer", value_name = "N=ADDR", value_parser = parse_peer)]
    pub peers: Vec<(u8, SocketAddr)>,

    /// Start as a new node of an existing cluster, which its leader must add (raft only)
    #[arg(long)]
    pub join: bool,

    /// Data folder; created if it does not exist
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,

    /// Run the system with a seeded bug (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,

    /// Seed for the jitter of timers
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    pub seed: u64,

    /// Time between two heartbeats
    #[arg(long, value_name = "MS", default_value_t = default_ms(|spans| spans.heartbeat))]
    pub heartbeat_ms: u64,

    /// Time without a heartbeat after which a node stands for election: from this to twice
    /// this, at random
    #[arg(long, value_name = "MS", default_value_t = default_ms(|spans| spans.election))]
    pub election_ms: u64,

    /// Time before a message without a response is sent again
    #[arg(long, value_name = "MS", default_value_t = default_ms(|spans| spans.retry))]
    pub retry_ms: u64,

    /// Delay before each write to the disk
    #[arg(long, value_name = "MS", default_value_t = 0)]
    pub disk_delay_ms: u64,

    /// Further delay before each write: a random time up to this
    #[arg(long, value_name = "MS", default_value_t = 0)]
    pub disk_jitter_ms: u64,

    /// Size of the journal at which a checkpoint replaces it
    #[arg(long, value_name = "BYTES", default_value_t = CHECKPOINT_BYTES)]
    pub checkpoint_bytes: u64,

    /// Number of committed entries after which the node compacts its log; with many keys, not
    /// before they outweigh the previous snapshot [default: the system's]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub compact_after: Option<u64>,

    /// Number of committed entries that it keeps then [default: a tenth of --compact-after]
    #[arg(long, value_name = "N", requires = "compact_after")]
    pub compact_keep: Option<u64>,

    /// Change a setting of the system (see `tribunal list settings`)
    #[arg(long, value_name = "NAME=VALUE")]
    pub set: Vec<SettingArg>,

    /// Offset of this node's clock, for systems that use clocks
    #[arg(
        long,
        value_name = "MS",
        default_value_t = 0,
        allow_hyphen_values = true
    )]
    pub clock_offset_ms: i64,

    /// Length of one unit of the system's clock
    #[arg(long, value_name = "MS", default_value_t = 1, value_parser = value_parser!(u64).range(1..))]
    pub clock_unit_ms: u64,

    /// Record every step of the node, for `tribunal verify RUN --trace`
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,

    /// Break a rule of the runtime, to see that it is noticed
    #[arg(long, value_name = "NAME", hide = true)]
    pub mutant: Option<Mutant>,

    /// Take every input from standard input, with the configuration of a model
    #[arg(long, value_name = "JSON", hide = true)]
    pub led: Option<String>,

    /// Run one instance of the protocol for each key of the requests
    #[arg(long, hide = true)]
    pub instances: bool,

    /// Let clients make the node crash between two outputs, for a test harness
    #[arg(long)]
    pub crashable: bool,

    /// Stop when the standard input ends
    #[arg(long)]
    pub exit_with_parent: bool,
}

/// Returns the default length of the timer that `span` selects, in milliseconds.
fn default_ms(span: fn(TimerConfig) -> Duration) -> u64 {
    u64::try_from(span(TimerConfig::default()).as_millis()).unwrap_or(u64::MAX)
}

/// Runs the node, and returns the exit code of [`tribunal_runtime::runtime::serve`].
pub fn run(flags: &NodeOptions) -> u8 {
    // The harness saves this output as the node's log.
    log::init(LevelFilter::INFO);
    start(flags).unwrap_or_else(|error| report_error(&error))
}

fn start(flags: &NodeOptions) -> anyhow::Result<u8> {
    let systems = registered::all_servers();
    let system = *find(NameKind::System, &flags.system, &systems, |system| {
        system.name
    })?;
    let runtime_options = runtime_options(flags)?;

    // `--led` has the name and the bounds of the checked model, so that this node is configured as
    // it was in the search.
    #[cfg(unix)]
    if let Some(led) = &flags.led {
        let ScriptedModel { model, bounds } = serde_json::from_str(led)?;
        let model = tribunal_catalog::model(&model)?;
        let config = model.config(&bounds, flags.bug.as_deref(), NodeId(flags.node));
        let config = config.context("this model configures no process")?;
        return Ok(system.follow(runtime_options, config));
    }

    // Refuse a bug that this system does not have.
    if let Some(bug) = flags.bug.as_deref() {
        lookup::bug(system.name, system.bugs, bug)?;
    }
    if !flags.instances {
        return serve(system, runtime_options, flags);
    }

    let protocol = registered::own_protocol(system.name);
    let Some(instance_server) = protocol.and_then(|it| it.instance_server) else {
        refuse!("{} has no instances; leave out --instances", system.name);
    };
    serve(instance_server, runtime_options, flags)
}

#[cfg(unix)]
fn serve(system: &BuiltIn, options: Options, flags: &NodeOptions) -> anyhow::Result<u8> {
    let served = if flags.join {
        system.join(options, flags.exit_with_parent)
    } else {
        system.serve(options, flags.exit_with_parent)
    };
    served.map_err(|error| usage(error.to_string()))
}

/// Nodes do not run on Windows. `check_platform` returns the error that says so.
#[cfg(windows)]
fn serve(_: &BuiltIn, _: Options, _: &NodeOptions) -> anyhow::Result<u8> {
    tribunal_campaign::check_platform().map(|()| tribunal_runtime::options::EXIT_REFUSED)
}

fn runtime_options(flags: &NodeOptions) -> anyhow::Result<Options> {
    let mut peers = BTreeMap::new();
    for (peer, address) in &flags.peers {
        if peers.insert(NodeId(*peer), *address).is_some() {
            refuse!("--peer {peer}=… is given twice");
        }
    }
    Ok(Options {
        node: NodeId(flags.node),
        cluster: flags.cluster.clone(),
        peer_listen: flags.listen,
        client_listen: flags.client,
        peers,
        data: flags.data.clone(),
        spans: TimerConfig {
            heartbeat: Duration::from_millis(flags.heartbeat_ms),
            election: Duration::from_millis(flags.election_ms),
            retry: Duration::from_millis(flags.retry_ms),
        },
        seed: flags.seed,
        checkpoint_bytes: flags.checkpoint_bytes,
        disk: SlowDisk {
            delay: Duration::from_millis(flags.disk_delay_ms),
            jitter: Duration::from_millis(flags.disk_jitter_ms),
        },
        crashable: flags.crashable,
        clock: ClockOptions {
            unit: Duration::from_millis(flags.clock_unit_ms),
            offset_ms: flags.clock_offset_ms,
            // Only a seeded bug uses a clock that can be set. The runtime turns this on for it.
            can_be_set: false,
        },
        trace: flags.trace.clone(),
        bug: flags.bug.clone(),
        compaction: Compaction {
            after: flags.compact_after,
            keep: flags.compact_keep,
        },
        settings: SettingArg::settings(&SettingArg::with_secrets(&flags.set)?),
        mutant: flags.mutant,
    })
}

fn parse_peer(text: &str) -> Result<(u8, SocketAddr), String> {
    let expected = || format!("expected NODE=ADDRESS such as 2=127.0.0.1:7002, not `{text}`");
    let (node, address) = text.split_once('=').ok_or_else(expected)?;
    let node = node.trim_start_matches('n').parse();
    let both = node.ok().zip(address.parse().ok());
    both.ok_or_else(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_a_number_and_an_address() {
        let address: SocketAddr = "127.0.0.1:7002".parse().unwrap();
        assert_eq!(parse_peer("2=127.0.0.1:7002"), Ok((2, address)));
        assert_eq!(parse_peer("n2=127.0.0.1:7002"), Ok((2, address)));
        for wrong in [
            "2",
            "2=",
            "=127.0.0.1:1",
            "two=127.0.0.1:1",
            "2=localhost",
            "300=[::1]:1",
        ] {
            assert!(
                parse_peer(wrong).unwrap_err().contains("NODE=ADDRESS"),
                "{wrong}"
            );
        }
    }
}
