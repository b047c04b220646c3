//! The means by which faults act on nodes and links. These modules know nothing of schedules or
//! reports, and depend only on the [vocabulary](crate::vocabulary), random numbers and each other.
//!
//! | module | holds |
//! |---|---|
//! | `control` | the traits through which the nemesis controls processes and links |
//! | `process` | starts, kills, pauses and watches the processes of nodes |
//! | `commands` | runs a manifest's commands, for remote nodes and its own faults |
//! | `links` | a TCP proxy for each pair of nodes, which can be cut |
//! | `switch`, `netns` | the virtual network, which forwards every packet, and its namespaces |
//! | `packet_faults`, `holds` | the effects of faults such as `delay`, and of `held-links`, in both networks |
//! | `ports`, `loopback` | free ports and loopback addresses for nodes |
//! | `claim` | reserves those against other processes of Tribunal |
//! | `user_check` | the user at the other end of a local connection |
//! | `host_names` | a private `/etc/hosts` |
//! | `disk` | intercepts file calls, and simulates power losses |
//! | `corrupt_file` | damages a file of a node that is down |
//! | `clock` | changes a node's time of day |
//! | `virtual_time` | runs the harness and its nodes in virtual time |
//! | `call_filter` | selects the system calls that `disk` and `virtual_time` intercept |
//! | `container_paths` | paths within a container or an image |
//! | `voidstar` | our version of the library through which Antithesis's SDKs report assertions |
//! | `hangup` | finds out whether this process should end with its terminal |
//! | `join`, `worker` | waits for several futures; a thread that ends when its input is closed |

#[cfg(target_os = "linux")]
mod call_filter;
#[cfg(unix)]
#[cfg_attr(target_os = "linux", path = "claim/abstract_sockets.rs")]
#[cfg_attr(not(target_os = "linux"), path = "claim/udp.rs")]
mod claim;
#[cfg(unix)]
pub mod clock;
#[cfg(unix)]
pub mod commands;
pub mod container_paths;
#[cfg(unix)]
mod control;
#[cfg(unix)]
pub(crate) mod corrupt_file;
#[cfg(unix)]
pub mod disk;
#[cfg(unix)]
pub mod hangup;
#[cfg(unix)]
mod holds;
#[cfg(unix)]
#[cfg_attr(target_os = "linux", path = "host_names/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "host_names/unsupported.rs")]
pub mod host_names;
#[cfg(unix)]
#[doc(hidden)] // for the program
pub mod join;
#[cfg(unix)]
pub mod links;
#[cfg(unix)]
pub mod loopback;
pub mod netns;
#[cfg(unix)]
mod packet_faults;
#[cfg(unix)]
pub mod ports;
#[cfg(unix)]
pub mod process;
#[cfg(target_os = "linux")]
pub mod switch;
#[cfg_attr(target_os = "linux", path = "user_check/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "user_check/unsupported.rs")]
pub mod user_check;
#[cfg(unix)]
pub mod virtual_time;
#[cfg(target_os = "linux")]
pub mod voidstar;
#[cfg(unix)]
mod worker;

#[cfg(unix)]
pub use control::{ClientTraffic, Network, ObservedCalls, Processes};

/// A future that a trait object can return.
///
/// Other slow functions return one too, to save compile time. The body of an `async fn` becomes
/// part of each caller's future, and is compiled again in each calling crate. A boxed one is not.
pub use tribunal_adapter::BoxFuture;

#[doc(hidden)] // former names
pub use self::netns as inside;
#[cfg(unix)]
#[doc(hidden)] // former names
pub use self::{BoxFuture as Pending, commands as deeds};
