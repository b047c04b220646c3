//! Gives each node its own network namespace, linked to the others by a virtual network
//! (`--net switch`). The harness forwards every packet through its `Switch`, so nodes dial each
//! other's real addresses, and no proxy is needed.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::Context;
use tribunal_adapter::System;
use tribunal_containers::layout::RunLayout;
use tribunal_nemesis::switch::Switch;
use tribunal_nemesis::switch::streams::Courier;
use tribunal_nemesis::{Node, virtual_time};

use super::{NodeLayout, RunNetwork};
use crate::containers::RunContainers;

/// The ports for peers and for clients of a node that has no fixed ports.
const PORTS: (u16, u16) = (7000, 8000);

/// Creates the virtual network of a run, gives each node its addresses, and prepares any
/// containers.
pub fn set_up(system: &dyn System, layout: &NodeLayout<'_>) -> anyhow::Result<RunNetwork> {
    // Give each run its own network, so that no packet from a client of one run reaches a node of
    // the next.
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // The command `crashes` is an exception. It starts several clusters on copies of the same
    // disks, where nodes may have stored each other's addresses. So the addresses must not change.
    let network = if layout.shares_disks {
        // Those clusters can all use network 0, because each has its clients in a different
        // namespace.
        0
    } else {
        NEXT.fetch_add(1, Ordering::Relaxed)
    };
    let nodes = layout.nodes();
    let switch = Switch::set_up_with_containers(network, &nodes, &find_containers(layout));
    let switch = switch.context("lay a network of its own")?;

    let is_on_localhost = layout.system.info.has_localhost_ports();
    if is_on_localhost {
        for node in &nodes {
            for port in system.ports_of(*node) {
                if let Err(error) = switch.add_localhost_port(*node, *port) {
                    refuse!(
                        "this kernel cannot route `localhost-ports` ({error}); that needs Linux 4.17 \
                         or later, with CONFIG_IP_MULTIPLE_TABLES"
                    );
                }
            }
        }
    }

    let listens_at = |node| {
        // A manifest lists its ports without saying which is for peers and which for clients. Its
        // commands take the first port by default, so use that for both.
        let (peers_port, clients_port) = match system.ports_of(node) {
            [] => PORTS,
            [first, ..] => (*first, *first),
        };
        let address = if is_on_localhost {
            Ipv4Addr::LOCALHOST
        } else {
            switch.address(node)
        };
        let at = |port| SocketAddr::from((address, port));
        (at(peers_port), at(clients_port))
    };

    let dials_at = |_from, to| {
        let (for_peers, _) = listens_at(to);
        for_peers
    };
    let plans = layout.with_addresses(listens_at, dials_at);

    // With `has_host_view`, the user's tests see the containers' bind mounts.
    let containers = RunContainers::prepare(
        &layout.system.info,
        &plans,
        switch.gateway(),
        layout.has_host_view,
    )?;
    if let Some(containers) = &containers {
        apply_networks(&switch, &containers.layout)?;
    }

    let mut courier = None;
    if virtual_time::is_inside() {
        let streams = switch.streams().and_then(Courier::start);
        courier = Some(streams.context("lay the network of virtual time")?);
    }

    let namespaces = nodes.iter();
    let namespaces = namespaces.filter_map(|node| Some((*node, switch.namespace(*node)?)));
    // `leases` stays empty, because the addresses of a private network need no reservation.
    Ok(RunNetwork {
        plans,
        containers,
        courier,
        namespaces: namespaces.collect(),
        links: Box::new(switch),
        leases: Box::new(()),
    })
}

/// Returns the nodes that are containers, each with the first fixed address in its Compose file.
fn find_containers(layout: &NodeLayout<'_>) -> BTreeMap<Node, Option<Ipv4Addr>> {
    let mut containers = BTreeMap::new();
    for service in layout.system.services().services() {
        if let Some(container) = layout.system.info.container_of(service.own_name()) {
            let fixed = container
                .network
                .attachments
                .values()
                .find_map(|it| it.address);
            containers.extend(service.nodes().map(|node| (node, fixed)));
        }
    }
    containers
}

/// Makes the single virtual network behave like the networks of a Compose file.
fn apply_networks(switch: &Switch, containers: &RunLayout) -> anyhow::Result<()> {
    let node_at = |index: usize| index as Node + 1;
    // These containers have no network in common, so they must not reach each other.
    for (one, other) in &containers.separated {
        switch.separate(node_at(*one), node_at(*other));
    }

    for (index, address) in &containers.fixed_addresses {
        let added = switch.add_address(node_at(*index), *address);
        added.with_context(|| format!("give a container the address {address}"))?;
    }
    Ok(())
}
