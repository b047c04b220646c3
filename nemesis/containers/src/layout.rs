//! The containers of one run: their disks, their names and their ports.
//!
//! ```text
//!   nodes/db/data/overlay-layers/root/   what the container has changed in its image
//!   nodes/db/data/overlay-layers/NAME/   the same for a bind mount
//!   nodes/db/data/volumes/NAME/          a volume
//!   nodes/db/container/                  the files of the launcher, until the run ends
//!   shared/                              what several nodes mount, and so is the disk of none
//! ```

mod host_view;
mod names;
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

/// A node of a run, which may be no container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunNode {
    /// Its name, such as `app-2`.
    pub name: String,
    /// The name of its service.
    pub service: String,
    /// Its number within its service, from 1.
    pub position: u8,
    /// Its address on the switch.
    pub address: Ipv4Addr,
    /// The address at which it reaches the tests, and the published ports.
    pub gateway: Ipv4Addr,
    /// Its data folder, which is in its working folder.
    pub data: PathBuf,
    /// Whether it runs to its end during the start.
    pub is_once: bool,
}

/// All that the launcher of a node must know.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Launch {
    /// The node.
    pub node: RunNode,
    /// Its service.
    pub service: ContainerService,
    /// The OCI runtime.
    pub runtime: PathBuf,
    /// The folder of the run.
    pub run: PathBuf,
    /// The names that it can resolve.
    pub names: NameTable,
    /// Its root folder first, and each mount after the one that it is in.
    pub mounts: Vec<NodeMount>,
}

/// The containers of a run. Nodes are given by their positions in the list of all nodes.
#[derive(Clone, Debug, Default)]
pub struct RunLayout {
    /// The containers.
    pub launches: Vec<Launch>,
    /// What several of them mount, or one of them and the tests.
    pub shared: Vec<Storage>,
    /// The volumes among these to which a lasting node can write.
    pub written_shared_volumes: Vec<String>,
    /// The pairs of nodes that share no network.
    pub separated: Vec<(usize, usize)>,
    /// The addresses that the Compose file gives to nodes.
    pub fixed_addresses: Vec<(usize, Ipv4Addr)>,
    /// The ports at `localhost`, and where each leads.
    pub published: BTreeMap<u16, SocketAddrV4>,
    /// The names of each node for tests, which are in all networks.
    pub host_names: Vec<Vec<String>>,
    /// The bind mounts as tests on the host see them, if they do.
    pub host_view: Option<HostView>,
}

/// A node with its service, if it is a container.
#[derive(Clone, Copy)]
struct Member<'a> {
    node: &'a RunNode,
    service: Option<&'a ContainerService>,
}

/// The time at which a job that nothing has declared as one has finished, by the data folder of its
/// node. Only programs for 0.2.0 use it; others ask [`Note::Finished`].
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
        let join = |node| Member::new(stack, node);
        let members: Vec<Member<'_>> = nodes.iter().map(join).collect();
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
            let strangers = earlier.filter(|(_, other)| !names::can_connect(*member, **other));
            layout
                .separated
                .extend(strangers.map(|(other, _)| (other, index)));
            layout.fix_addresses(index, service)?;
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

    fn fix_addresses(&mut self, index: usize, service: &ContainerService) -> Result<(), String> {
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

    /// Docker refuses more replicas than ports. Here, the later ones only have none.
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
    /// Its working folder.
    pub fn folder(&self) -> &Path {
        self.data.parent().unwrap_or(&self.data)
    }

    /// The folder that has the files of its launcher.
    pub fn scratch(&self) -> PathBuf {
        self.folder().join(SCRATCH)
    }
}
