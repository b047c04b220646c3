//! Runs unmodified programs in virtual time, without root.
//!
//! The *supervisor* is a process that traces the harness and everything that the harness starts.
//! It owns their clocks, and lets one thread run at a time. When all threads wait, the time jumps
//! to the first deadline. So the harness needs no clock of its own: its timeouts, its probes and
//! its history are virtual like those of the nodes.
//!
//! ```text
//!   supervisor ── traces ──> harness ── starts ──> nodes, drivers, commands
//!              <─ requests ─
//! ```
//!
//! | module | holds |
//! |---|---|
//! | `request` | the requests of the harness, such as to pause a node |
//! | `supervisor` | the scheduler, and the system calls that it answers |
//! | `clock_page` | the clock that a process reads without a system call |
//! | `tracee` | ptrace, for one thread |
//!
//! The supervisor knows nothing of the network. That is
//! [`StreamNetwork`](crate::switch::streams::StreamNetwork), in the harness.

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
pub(super) mod clock_page;
mod request;
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    path = "unsupported.rs"
)]
mod supervisor;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
pub(super) mod tracee;

use std::time::Duration;

pub use self::request::{
    Pace, Request, Stall, Usage, VirtualDisk, VirtualNode, await_rest, lose_power, usage,
};
pub use self::supervisor::{lacking, supervise};

/// The environment variable that the supervisor sets for the harness.
const SUPERVISED: &str = "TRIBUNAL_VIRTUAL_TIME";

/// The inputs on which a supervised program depends, other than its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The seed for random bytes, and for the order of threads.
    pub seed: u64,
    /// The time of day at which the program starts, since 1970.
    pub time_of_day: Duration,
}

/// Returns whether this process runs in virtual time.
pub fn is_inside() -> bool {
    std::env::var_os(SUPERVISED).is_some()
}
