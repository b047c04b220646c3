//! Injects faults into nodes and the links between them: generates a schedule, installs each fault,
//! checks that it takes effect, heals it, and verifies the heal.
//!
//! # Start here
//!
//! [`schedule::draw`] generates a [`schedule::Schedule`] from a seed. A [`Nemesis`] executes it on
//! your [`Cluster`], and returns a [`FaultReport`] with the evidence for each fault.
//!
//! ```
//! use std::time::Duration;
//!
//! use tribunal_nemesis::FaultKind;
//! use tribunal_nemesis::schedule::{ScheduleOptions, draw};
//!
//! let kinds = [FaultKind::Kill, FaultKind::Partition];
//! let nodes = 5;
//! let options = ScheduleOptions::new(&kinds, &[], nodes, Duration::from_secs(60));
//!
//! let schedule = draw(7, &options)?;
//! assert!(schedule.kinds().contains(&FaultKind::Partition));
//! assert_eq!(schedule.to_json(), draw(7, &options)?.to_json());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # All modules
//!
//! | module | holds |
//! |---|---|
//! | [`vocabulary`] | the names of nodes, faults and their options |
//! | [`mechanisms`] | control of processes, links, packets, clocks and disks |
//! | [`fault`] | the definition of a fault; `faults/` lists, defines and injects each one |
//! | `inject` | the steps that all injections share |
//! | [`schedule`] | the faults of a run with their times and targets, generated from the seed in advance |
//! | [`nemesis`] | carries out a schedule |
//! | [`cluster`] | the interface between a nemesis and a cluster |
//! | [`report`] | the outcome of a fault, with its evidence |
//!
//! ```text
//!   seed -- draw --> Schedule -- Nemesis::run --> Notice … --> history
//!                                  |    |
//!                          Processes    Network        (Cluster)
//!                         Supervisor    Links, Switch
//! ```
//!
//! Windows only has [`vocabulary`], [`fault`], [`schedule`] and [`report`]. macOS has everything
//! except [`switch`].
//!
//! Nodes are numbers here, and this crate does not know any particular system.
//!
//! Invariant: a fault counts as effective only with evidence that the harness observed itself, such
//! as a wait status, a stopped thread or a probe that was held. It counts as healed only after a
//! check.

// Windows injects no faults, so some descriptions are unused there.
#![cfg_attr(windows, allow(dead_code))]

#[cfg(unix)]
pub mod cluster;
pub mod fault;
mod faults;
#[cfg(unix)]
mod inject;
pub mod mechanisms;
#[cfg(unix)]
pub mod nemesis;
mod platform;
pub mod report;
mod rng;
pub mod schedule;
pub mod vocabulary;

#[cfg(target_os = "linux")]
pub use mechanisms::switch;
pub use mechanisms::{BoxFuture, container_paths, netns, user_check};
#[cfg(unix)]
pub use mechanisms::{
    clock, commands, disk, hangup, host_names, links, loopback, ports, process, virtual_time,
};

#[cfg(unix)]
pub use cluster::{
    Administration, Cluster, DamageTargets, FaultCommand, Leader, MemberChanges, Members, Network,
    NodeStatus, Processes, Transactions, VersionChanges,
};
pub use fault::{
    Carrier, ClockChange, CrashAfter, CrashChoice, CrashOutput, CrashPlace, Cut, Damage, DiskCall,
    DiskError, ExitEffect, FaultInfo, FaultKind, FaultOption, FaultScope, Node, OwnFault, Role,
    ServiceEdge, Shape, Strength, Target, faults, node_name, parse_node,
};
#[cfg(unix)]
pub use nemesis::Nemesis;
pub use report::{Edge, Evidence, FaultReport, Healing, Notice, Outcome, Times};
pub use vocabulary::{BytePattern, FILE_KIND_PREFIX, FileAction, LogPattern, RequestFilter};

#[cfg(unix)]
#[doc(hidden)] // former names
pub use self::{
    BoxFuture as Pending, DamageTargets as Damageable, FaultCommand as Commanded,
    NodeStatus as Standing, commands as deeds,
};
#[doc(hidden)] // former names
pub use self::{
    ExitEffect as Ends, FaultScope as Struck, mechanisms as means, netns as inside,
    vocabulary as words,
};
