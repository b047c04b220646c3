//! Runs the services of a Compose file as nodes, for `tribunal run compose.yaml`.
//!
//! Faults must reach a container as they reach any other node. So Docker only supplies the images,
//! and runs nothing. Each node is a process of Tribunal's, the *launcher*, which starts the
//! container as its own child with an OCI runtime such as runc. The container therefore shares the
//! launcher's network, where partitions apply. It also inherits the seccomp filter with which disk
//! faults intercept a node's file calls.
//!
//! A Compose file becomes running containers in three steps:
//!
//! 1. Once for each command, [`resolve()`] takes a [`stack::StackRequest`], which names the Compose
//!    files. It asks Compose for the services, and exports their images from Docker into a cache.
//!    The result is a [`stack::ContainerStack`]: the services, with the defaults from their images,
//!    such as the command and the ports.
//! 2. Once for each run, [`layout::RunLayout`] gives each container its disks, host names and
//!    ports.
//! 3. At each start of a node, its launcher starts the container from that layout.
//!
//! # Start here
//!
//! To test a Compose file, you need no Rust. You need this crate only for a harness of your own.
//! This example shows step 2. Step 1 needs Docker, so the example builds its stack by hand:
//!
//! ```
//! use std::net::Ipv4Addr;
//!
//! use tribunal_containers::layout::{RunLayout, RunNode};
//! use tribunal_containers::stack::{ContainerService, ContainerStack, PublishedPort};
//!
//! // In place of `resolve`: one service, with `ports: ["8080:80"]`.
//! let mut web = ContainerService { name: "web".into(), ..Default::default() };
//! web.network.published.push(PublishedPort { outside: 8080..=8080, inside: 80 });
//! let stack = ContainerStack { project: "shop".into(), services: vec![web], secret_variables: Vec::new(), runtime: "runc".into() };
//!
//! let node = RunNode {
//!     name: "web-1".into(),
//!     service: "web".into(),
//!     position: 1, // the first node of its service
//!     address: Ipv4Addr::new(10, 0, 0, 2),
//!     gateway: Ipv4Addr::new(10, 0, 0, 1),
//!     data: "run/nodes/web-1/data".into(),
//!     is_once: false, // a server, and not a job that runs once and exits
//! };
//! let tests_see_bind_mounts = false; // no test command on the host needs to read them
//! let layout = RunLayout::new(&stack, &[node], "run".as_ref(), tests_see_bind_mounts)?;
//!
//! // Port 8080 of `localhost` leads to port 80 of the node.
//! assert_eq!(layout.published[&8080].to_string(), "10.0.0.2:80");
//! # Ok::<(), String>(())
//! ```
//!
//! # All modules
//!
//! | module | holds |
//! |---|---|
//! | [`stack`] | the types that describe the services |
//! | [`layout`] | the containers of one run: their disks, host names and ports |
//! | [`notes`] | facts about a container, kept in files: it has been healthy, has listened on a port, has exited with 0 |
//! | [`sockets`] | a container's open ports and connections, which help to tell a server from a background worker or a one-off job |
//! | [`tools`] | the search for Docker, Compose and an OCI runtime on the host |
//! | `compose` | the calls to Compose, which parses its file, and builds and pulls images |
//! | `images` | the export of images from Docker, and the cache of their files |
//! | `resolve` | step 1, which combines the Compose file with its images |
//! | `launcher` | step 3; the launcher also logs the container's output, and runs probes in it |
//! | `disks` | the creation of volumes and overlay file systems |
//! | `session` | the user namespace in which a command runs its containers, and the clean-up after the command |
//! | `helper` | the hidden subcommand with which the program starts itself again, as a launcher for example |
//!
//! Containers need Linux. Elsewhere, [`resolve()`] refuses every Compose file.

pub mod layout;
pub mod notes;
pub mod sockets;
pub mod stack;
pub mod tools;

#[cfg(target_os = "linux")]
mod compose;
#[cfg(target_os = "linux")]
mod disks;
#[cfg(target_os = "linux")]
mod helper;
#[cfg(target_os = "linux")]
mod images;
#[cfg(target_os = "linux")]
mod launcher;
#[cfg(target_os = "linux")]
mod resolve;
#[cfg(target_os = "linux")]
mod session;
#[cfg(not(target_os = "linux"))]
mod unsupported;

#[cfg(not(target_os = "linux"))]
pub use self::unsupported::*;
#[cfg(target_os = "linux")]
pub use self::{
    disks::RunDisks,
    helper::run_helper,
    images::cache::{clear_cache, list_cache},
    resolve::resolve,
    session::{Session, lacking_ids, outside_user},
};

/// The name of the hidden subcommand for launchers and other helper processes. A program that is
/// started with this subcommand must call [`run_helper`].
pub const HELPER_COMMAND: &str = tribunal_adapter::manifest_schema::CONTAINER_COMMAND;

/// The exit code of a node whose container could not be started, as in `docker run`.
pub const START_FAILURE: u8 = 125;

/// A callback that shows the user a line about work that takes time.
pub type Progress<'a> = &'a dyn Fn(&str);

/// Returns a name for a text: the first 96 bits of its SHA-256, in hex. That is long enough that no
/// two texts get the same name by chance.
fn short_hash(text: &str) -> String {
    let digest = <sha2::Sha256 as sha2::Digest>::digest(text);
    digest[..12]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
