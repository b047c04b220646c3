//! `node.localhost-ports`: nodes that find each other at fixed ports of 127.0.0.1.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::{ManifestSchema, Nodes, Ports};
use crate::system::NodeNumber;

/// The ports of each node, beginning with `n1`. Every node has the same number of them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Vec<PortsOfNode>")]
pub struct LocalhostPorts(Vec<Vec<u16>>);

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "expected a port or a list of ports for each node"
)]
enum PortsOfNode {
    One(u16),
    Several(Vec<u16>),
}

impl TryFrom<Vec<PortsOfNode>> for LocalhostPorts {
    type Error = String;

    fn try_from(given: Vec<PortsOfNode>) -> Result<LocalhostPorts, String> {
        if !(1..=64).contains(&given.len()) {
            return Err("expected the ports of 1 to 64 nodes, such as [7001, 7002, 7003]".into());
        }

        let mut nodes = Vec::new();
        for ports in given {
            let ports = match ports {
                PortsOfNode::One(port) => vec![port],
                PortsOfNode::Several(ports) => ports,
            };
            nodes.push(Ports::new(ports)?.0);
        }

        if nodes.iter().any(|ports| ports.len() != nodes[0].len()) {
            return Err("expected the same number of ports for each node".into());
        }
        let mut seen = BTreeSet::new();
        if let Some(port) = nodes.iter().flatten().find(|port| !seen.insert(**port)) {
            return Err(format!("expected each port once, but found {port} twice"));
        }
        Ok(LocalhostPorts(nodes))
    }
}

impl LocalhostPorts {
    /// The number of nodes that have ports.
    pub fn node_count(&self) -> u8 {
        self.0.len() as u8
    }

    /// The ports of a node; the clients' port comes first.
    pub fn of(&self, node: NodeNumber) -> &[u16] {
        let index = usize::from(node).wrapping_sub(1);
        self.0.get(index).map_or(&[], Vec::as_slice)
    }

    /// Returns the port of `node` that has the same position in its list as `port` has in its own.
    pub(crate) fn counterpart(&self, port: u16, node: NodeNumber) -> Option<u16> {
        let mut nodes = self.0.iter();
        let position = nodes.find_map(|ports| ports.iter().position(|it| *it == port))?;
        self.of(node).get(position).copied()
    }
}

impl ManifestSchema {
    /// The ports of the nodes, if they are fixed ones on localhost.
    pub fn localhost_ports(&self) -> Option<&LocalhostPorts> {
        self.program()?.localhost_ports.as_ref()
    }

    /// Checks that the probes name listed ports. Also sets the number of nodes from the list,
    /// unless the file sets it (`has_count`). The error has the wrong field, and advice.
    pub(crate) fn apply_localhost_ports(
        &mut self,
        has_count: bool,
    ) -> Result<(), (&'static str, String)> {
        let Some(ports) = self.localhost_ports() else {
            return Ok(());
        };

        for probe in self.client_service().inventory().probes {
            if let Some(port) = probe.port()
                && ports.counterpart(port, 1).is_none()
            {
                let what = format!("expected the port {port} here, because a probe asks for it");
                return Err(("localhost-ports", what));
            }
        }

        if !has_count && matches!(self.nodes, Nodes::Count(_)) {
            self.nodes = Nodes::Count(ports.node_count());
        }
        Ok(())
    }
}
