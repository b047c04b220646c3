//! Control of nodes and links, for any fault. These modules depend only on the
//! [vocabulary](crate::vocabulary), random numbers and each other.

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
#[cfg(target_os = "linux")]
pub mod voidstar;
#[cfg(unix)]
mod worker;

#[cfg(unix)]
pub use control::{ClientTraffic, Network, ObservedCalls, Processes};

/// A future that a trait object can return.
///
/// Other slow functions return one too, so that their code is not compiled again for each caller.
pub use tribunal_adapter::BoxFuture;

#[doc(hidden)] // former names
pub use self::netns as inside;
#[cfg(unix)]
#[doc(hidden)] // former names
pub use self::{BoxFuture as Pending, commands as deeds};
