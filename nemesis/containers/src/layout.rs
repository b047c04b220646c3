//! The layout of one run's containers: their disks, their names and their ports.
//!
//! A *launcher* is the process that starts a node's container. *Tests* are the user's commands that
//! exercise the nodes during a run.
//!
//! ```text
//!   nodes/db/data/overlay-layers/root/   the container's changes to its image
//!   nodes/db/data/overlay-layers/NAME/   its changes to a bind mount
//!   nodes/db/data/volumes/NAME/          a volume
//!   nodes/db/container/                  the files of the launcher, until the run ends
//!   shared/                              folders that several nodes mount; they are no node's disk
//! ```
//!
//! `RunLayout::new` plans all this from the Compose file, before anything is created. The module
//! `storage` places the mounts, `nesting` connects bind mounts that lie within each other, `names`
//! decides which names each container can resolve, and `host_view` decides which files the tests
//! see.

mod host_view;
mod names;
mod nesting;
mod storage;
#[cfg(all(test, unix))]
mod tests;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

pub use self::host_view::HostView;
pub use self::names::NameTable;
#[cfg(target_os = "linux")]
pub(crate) use self::storage::{FILES, SHARED, SHARED_MOUNTS, has_entries};
pub use self::storage::{NodeMount, Storage};
use crate::notes::Note;
use crate::stack::{ContainerService, ContainerStack};

/// The folder of a node that has the files of its launcher.
pub(crate) const SCRATCH: &str = "container";

/// A node of a run, which need not be a container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunNode {
    /// The name of the node, such as `app-2`.
    pub name: String,
    /// The name of its service.
    pub service: String,
    /// The node's number within its service, counted from 1.
    pub position: u8,
    /// The node's address on the virtual network.
    pub address: Ipv4Addr,
    /// The address at which the node reaches the tests, and the published ports.
    pub gateway: Ipv4Addr,
    /// The node's data folder, which is in its working folder.
    pub data: PathBuf,
    /// True if the node is a job that runs to completion during the start.
    pub is_once: bool,
}

/// Everything that the launcher of a node needs to start its container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Launch {
    /// The node that the container belongs to.
    pub node: RunNode,
    /// The node's service.
    pub service: ContainerService,
    /// The OCI runtime.
    pub runtime: PathBuf,
    /// The folder of the run.
    pub run: PathBuf,
    /// The names that the container can resolve.
    pub names: NameTable,
    /// The container's mounts: its root folder first, and each mount after the one that contains
    /// it.
    pub mounts: Vec<NodeMount>,
}

/// The containers of a run. Nodes are given by their positions in the list of all nodes.
#[derive(Clone, Debug, Default)]
pub struct RunLayout {
    /// The launch description of each container.
    pub launches: Vec<Launch>,
    /// The storage that several containers mount, or one container and the tests.
    pub shared: Vec<Storage>,
    /// The names of the shared volumes to which a long-running node can write.
    pub written_shared_volumes: Vec<String>,
    /// The pairs of nodes that share no network.
    pub separated: Vec<(usize, usize)>,
    /// The addresses that the Compose file gives to nodes.
    pub fixed_addresses: Vec<(usize, Ipv4Addr)>,
    /// The ports published at `localhost`, each with the address that it leads to.
    pub published: BTreeMap<u16, SocketAddrV4>,
    /// The names by which tests reach each node. Tests are in all networks.
    pub host_names: Vec<Vec<String>>,
    /// The bind mounts as tests on the host see them, if that view was requested.
    pub host_view: Option<HostView>,
}

/// A node with its service, if it is a container.
#[derive(Clone, Copy)]
struct Member<'a> {
    node: &'a RunNode,
    service: Option<&'a ContainerService>,
}

/// Returns the time at which an undeclared job finished, given its node's data folder. That is a
/// container that exits with 0, although its Compose file does not declare it as a job. Only
/// programs written for 0.2.0 use this; others ask [`Note::Finished`].
#[doc(hidden)] // only for programs of earlier releases
pub fn finished_at(data: &Path) -> Option<SystemTime> {
    Note::Finished.written_at(data)
}

impl RunLayout {
    /// Lays the containers of a stack out in the folder of a run. Nothing is created yet.
    pub fn new(
        stack: &ContainerStack,
        nodes: &[RunNode],
        run: &Path,
        has_host_view: bool,
    ) -> Result<RunLayout, String> {
        let stack = &nesting::with_implied_mounts(stack);
        let with_service = |node| Member::new(stack, node);
        let members: Vec<Member<'_>> = nodes.iter().map(with_service).collect();
        let mut layout = RunLayout::default();
        if has_host_view {
            layout.host_view = Some(HostView::default());
        }

        for (index, member) in members.iter().enumerate() {
            layout.host_names.push(names::all_names(stack, *member));
            let Some(service) = member.service else {
                continue;
            };

            let earlier = members[..index].iter().enumerate();
            let unreachable_nodes =
                earlier.filter(|(_, other)| !names::can_connect(*member, **other));
            layout
                .separated
                .extend(unreachable_nodes.map(|(other, _)| (other, index)));
            layout.reserve_fixed_addresses(index, service)?;
            layout.publish(member.node, service)?;

            let mounts = layout.place_mounts(member.node, service, &members, run);
            layout.launches.push(Launch {
                node: member.node.clone(),
                service: service.clone(),
                runtime: stack.runtime.clone(),
                run: run.to_owned(),
                names: NameTable::seen_by(stack, *member, &members),
                mounts,
            });
        }

        layout.complete_host_view(run);
        Ok(layout)
    }

    /// Records the addresses that the Compose file gives to the node at `index`. Fails if one of
    /// them is taken.
    fn reserve_fixed_addresses(
        &mut self,
        index: usize,
        service: &ContainerService,
    ) -> Result<(), String> {
        for address in service
            .network
            .attachments
            .values()
            .filter_map(|it| it.address)
        {
            if self
                .fixed_addresses
                .iter()
                .any(|(_, taken)| *taken == address)
            {
                let name = &service.name;
                return Err(format!(
                    "{name} would be the second container with the address {address}"
                ));
            }
            self.fixed_addresses.push((index, address));
        }
        Ok(())
    }

    /// Publishes the ports of one replica, which takes the port at its position in each range.
    /// Docker refuses more replicas than ports; here, the later replicas just get none.
    fn publish(&mut self, node: &RunNode, service: &ContainerService) -> Result<(), String> {
        for port in &service.network.published {
            let Some(outside) = port.outside.clone().nth(usize::from(node.position) - 1) else {
                continue;
            };

            let target = SocketAddrV4::new(node.address, port.inside);
            if self
                .published
                .insert(outside, target)
                .is_some_and(|other| other != target)
            {
                return Err(format!(
                    "{} publishes port {outside}, which is taken; all published ports are at localhost",
                    node.name
                ));
            }
        }
        Ok(())
    }
}

impl<'a> Member<'a> {
    fn new(stack: &'a ContainerStack, node: &'a RunNode) -> Member<'a> {
        let service = stack.service(&node.service);
        Member { node, service }
    }
}

impl RunNode {
    /// Returns the node's working folder.
    pub fn folder(&self) -> &Path {
        self.data.parent().unwrap_or(&self.data)
    }

    /// Returns the folder that holds the files of the node's launcher.
    pub fn scratch(&self) -> PathBuf {
        self.folder().join(SCRATCH)
    }
}
