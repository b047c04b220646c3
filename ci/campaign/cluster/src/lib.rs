//! The second step of a run: turns a plan into running nodes, their network and their clients. This
//! crate decides no verdict, and sees systems only through their adapter.
//!
//! The crate `plan` comes first, and makes the plan from the user's options. The *conductor*, in
//! the crate `conduct`, comes next, and leads the cluster through the load, the faults and the
//! final reads.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! | module | holds |
//! |---|---|
//! | [`start`], [`running`] | a cluster with all that its nodes need |
//! | [`lifecycle`] | starts, probes, restarts and stops the nodes |
//! | [`purpose`], [`net_choice`], [`net`], [`fd_limit`] | the resources that a cluster needs of this host |
//! | [`simulation`] | the way into virtual time |
//! | [`containers`], [`port_forward`] | the disks of containers, and ports that lead to nodes |
//! | [`live`] | the nodes, as the nemesis and the conductor control them |
//! | [`commands`], [`maintenance`] | the commands of nodes and of an operator |
//! | [`run_state`], [`workers`], [`probes`] | the clients, with their recorded and unrecorded operations |
//! | [`client_gate`], [`quiet_period`], [`damage_reads`], [`padded_client`] | the behaviour of clients around faults, and with large values |
//! | [`outputs`] | the logs and assertions that programs write |
//! | [`cpu`], [`tested_program`] | the nodes' processor time, and their program |
//! | [`progress`] | the line that shows how far a run is |

#![allow(missing_docs, reason = "only the program uses this crate")]
#![cfg(unix)]

#[macro_use]
extern crate tribunal_terminal;

pub mod client_gate;
pub mod commands;
// Containers need the virtual network (`--net switch`), which only Linux has.
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
mod containers;
pub mod cpu;
mod damage_reads;
pub mod fd_limit;
pub mod lifecycle;
pub mod live;
mod maintenance;
mod net;
pub mod net_choice;
pub mod outputs;
mod padded_client;
pub mod port_forward;
pub mod probes;
pub mod progress;
pub mod purpose;
mod quiet_period;
pub mod run_state;
pub mod running;
pub mod simulation;
pub mod start;
pub mod tested_program;
pub mod workers;

use std::sync::Arc;

use tribunal_adapter::System;
use tribunal_plan::Plan;
use tribunal_runtime::systems::Tuning;

pub use self::lifecycle::readiness;
pub use self::net_choice::NetUse;

/// Prepares the system's adapter, and starts the programs of its workload.
pub fn open_adapter(plan: &Plan) -> anyhow::Result<Arc<dyn System>> {
    let system = &plan.system;
    let tuning = Tuning {
        seed: Some(plan.seed),
        checkpoint_bytes: plan.checkpoint_bytes(),
        ..system.tuning()
    };
    system
        .info
        .start_for(plan.load.workload, system.bug.as_deref(), tuning)
}

/// Obtains the limit on open files and the network that a plan needs. Every command calls this
/// before it starts a cluster, and before this process has threads. It may continue the program in
/// a namespace or in virtual time, and then never returns.
pub fn prepare_machine(plan: Plan, net_use: NetUse) -> anyhow::Result<Plan> {
    fd_limit::raise(&plan.system, &plan.load)?;
    match &plan.faults.simulation {
        Some(simulation) => simulation::enter(&plan, simulation, net_use).map(|()| plan),
        None => net_choice::enter_network(plan, net_use),
    }
}
