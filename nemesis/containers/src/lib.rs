//! Runs the services of a Compose file as nodes. Docker only supplies the images. An OCI runtime
//! starts each container as a child of its node's process. The container is therefore on the node's
//! network, and inherits the seccomp filter with which disk faults intercept the node's file calls.
//!
//! ```text
//!   compose.yaml ── Compose ──> project ─┬─> ContainerStack ──> RunLayout ──> launcher ── runc
//!   Docker ── export ──> cache of images ┘    once a command     once a run    once a start
//! ```
//!
//! # Start here
//!
//! To test a Compose file, you need no Rust: type `tribunal run compose.yaml`. In a harness of your
//! own, [`resolve()`] turns a [`stack::StackRequest`] into a [`stack::ContainerStack`], which needs
//! Docker. [`layout::RunLayout`] then gives each container its disks, names and ports. In this
//! example, the node keeps running, unlike a job (`is_once`). The final `false` means that no tests
//! on the host need to see the bind mounts:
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
//! let stack = ContainerStack { project: "shop".into(), services: vec![web], runtime: "runc".into() };
//!
//! let node = RunNode {
//!     name: "web-1".into(),
//!     service: "web".into(),
//!     position: 1,
//!     address: Ipv4Addr::new(10, 0, 0, 2),
//!     gateway: Ipv4Addr::new(10, 0, 0, 1),
//!     data: "run/nodes/web-1/data".into(),
//!     is_once: false,
//! };
//! let layout = RunLayout::new(&stack, &[node], "run".as_ref(), false)?;
//! assert_eq!(layout.published[&8080].to_string(), "10.0.0.2:80");
//! # Ok::<(), String>(())
//! ```
//!
//! # All modules
//!
//! | module | holds |
//! |---|---|
//! | [`stack`] | the services, with all that their images add |
//! | [`layout`] | their containers in one run: disks, names and ports |
//! | [`notes`], [`sockets`] | the signs that a container is a server, a worker or a job |
//! | [`tools`] | finds Docker, Compose and a runtime |
//! | `compose` | asks Compose for its project, and lets it build and pull |
//! | `images` | asks Docker for images, and keeps their files in a cache |
//! | `resolve` | makes a stack of the project and its images |
//! | `launcher` | the process of a node, which starts its container and serves it |
//! | `disks` | creates volumes and overlays |
//! | `session` | the user namespace of a command, and the clean-up after it |
//! | `helper` | the hidden command by which this program does these jobs in other processes |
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

/// The hidden command of the program that calls [`run_helper`].
pub const HELPER_COMMAND: &str = tribunal_adapter::manifest_schema::CONTAINER_COMMAND;

/// The exit code of a node whose container could not be started, as in `docker run`.
pub const START_FAILURE: u8 = 125;

/// A callback that shows the user a line about work that takes time.
pub type Progress<'a> = &'a dyn Fn(&str);

/// Returns a short hash of a text, as a name that no other text gets by chance.
fn short_hash(text: &str) -> String {
    let digest = <sha2::Sha256 as sha2::Digest>::digest(text);
    digest[..12]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
