//! The names that a container can resolve: those of the containers with which it shares a network
//! in the Compose file.
//!
//! Take the first container of the service `db`, in the project `shop` and the network `back`. The
//! other containers in `back` find it under these names:
//!
//! | names | example |
//! |---|---|
//! | its node, its service and its host name | `db` |
//! | its container name | `shop-db-1` |
//! | its `aliases` in that network | `postgres` |
//! | each of these, with the network as a suffix | `db.back` |
//! | an alias from the `links` of the asking container | `database` |
//!
//! Each node has one address of its own, for all networks. The Compose file may also give a service
//! a *fixed address* in some network, and that one then takes precedence there.
//!
//! A `Member` is a node of the run, with its Compose service if it is a container. An `Attachment`
//! has the aliases and the fixed address of a service in one network.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use super::Member;
use crate::stack::{Attachment, ContainerStack};

/// The names that a container can resolve.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NameTable {
    /// The addresses of each name, which is in lower case.
    pub addresses: BTreeMap<String, Vec<Ipv4Addr>>,
    /// The name of each address.
    pub reverse: BTreeMap<Ipv4Addr, String>,
    /// The container's own host name.
    pub host_name: String,
    /// The text of its `/etc/hosts`.
    pub hosts_file: String,
}

/// The first lines of `/etc/hosts` in every Docker container.
const LOOPBACK_HOSTS: &str = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n";

impl NameTable {
    /// Builds the table of the container `asker`, from the nodes that it can reach.
    pub(super) fn seen_by(
        stack: &ContainerStack,
        asker: Member<'_>,
        all: &[Member<'_>],
    ) -> NameTable {
        let mut table = NameTable {
            host_name: host_name(asker),
            hosts_file: hosts_file(asker),
            ..NameTable::default()
        };

        for other in all {
            // A node without a Compose service is not a container. Every container can resolve it.
            if other.service.is_none() {
                table.add(&all_names(stack, *other), other.node.address);
            } else if let Some((network, first)) = shared_networks(asker, *other).next() {
                // A name without a network suffix gets one address: the fixed address in the first
                // shared network, or else the node's own.
                table.add_container(
                    stack,
                    asker,
                    *other,
                    first.address.unwrap_or(other.node.address),
                );
                let name = format!("{}.{network}", container_name(stack, *other));
                table.reverse.insert(other.node.address, name.clone());
                table
                    .reverse
                    .extend(first.address.map(|address| (address, name)));
            }
        }
        table
    }

    /// Adds the names under which `asker` knows the container `other`. Those without a network
    /// suffix get `address`.
    fn add_container(
        &mut self,
        stack: &ContainerStack,
        asker: Member<'_>,
        other: Member<'_>,
        address: Ipv4Addr,
    ) {
        for (network, attachment) in shared_networks(asker, other) {
            let names = [
                names_in_every_network(stack, other),
                attachment.aliases.clone(),
            ]
            .concat();
            self.add(&names, address);

            let qualified: Vec<String> = names
                .iter()
                .map(|name| format!("{name}.{network}"))
                .collect();
            self.add(&qualified, attachment.address.unwrap_or(other.node.address));
        }

        let links = asker.service.into_iter().flat_map(|it| &it.network.links);
        for (alias, service) in links {
            if other.service.is_some_and(|it| it.compose_name == *service) {
                self.add(std::slice::from_ref(alias), address);
            }
        }
    }

    fn add(&mut self, names: &[String], address: Ipv4Addr) {
        for name in names {
            let addresses = self.addresses.entry(name.to_lowercase()).or_default();
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
    }
}

/// Returns whether two nodes share a network. A node that is not a container is in all networks.
pub(super) fn can_connect(one: Member<'_>, other: Member<'_>) -> bool {
    one.service.is_none() || other.service.is_none() || shared_networks(one, other).next().is_some()
}

/// Returns all names that a node has in any of its networks.
pub(super) fn all_names(stack: &ContainerStack, member: Member<'_>) -> Vec<String> {
    let mut names = names_in_every_network(stack, member);
    for (_, attachment) in attachments(member) {
        names.extend(attachment.aliases.iter().cloned());
    }
    names
}

fn attachments(member: Member<'_>) -> impl Iterator<Item = (&String, &Attachment)> {
    member
        .service
        .into_iter()
        .flat_map(|it| &it.network.attachments)
}

/// Returns the attachments of `other` to the networks that both nodes are in.
fn shared_networks<'a>(
    asker: Member<'a>,
    other: Member<'a>,
) -> impl Iterator<Item = (&'a String, &'a Attachment)> {
    attachments(other)
        .filter(move |(network, _)| attachments(asker).any(|(name, _)| name == *network))
}

/// Returns the names that a node has in every one of its networks.
fn names_in_every_network(stack: &ContainerStack, member: Member<'_>) -> Vec<String> {
    let mut names = vec![member.node.name.clone(), member.node.service.clone()];
    if let Some(service) = member.service {
        names.extend([
            service.compose_name.clone(),
            container_name(stack, member),
            host_name(member),
        ]);
    }
    names
}

fn container_name(stack: &ContainerStack, member: Member<'_>) -> String {
    let Some(service) = member.service else {
        return member.node.name.clone();
    };
    let default_name = || {
        format!(
            "{}-{}-{}",
            stack.project, service.compose_name, member.node.position
        )
    };
    service
        .network
        .container_name
        .clone()
        .unwrap_or_else(default_name)
}

/// Returns a container's host name. Docker's default is a random id; the node's name works as well,
/// and makes logs clearer.
fn host_name(member: Member<'_>) -> String {
    let given = member.service.and_then(|it| it.network.host_name.clone());
    given.unwrap_or_else(|| {
        // Replace underscores, which Java's URIs, for example, refuse (RFC 1123, §2.1).
        let name = member.node.name.to_lowercase().replace('_', "-");
        name.trim_end_matches('-').to_owned()
    })
}

/// Returns a container's `/etc/hosts`: the loopback names, its `extra_hosts`, those among them that
/// stand for `host-gateway`, and its own name.
fn hosts_file(member: Member<'_>) -> String {
    let mut text = LOOPBACK_HOSTS.to_owned();
    let network = member.service.map(|it| &it.network);
    for (address, name) in network.into_iter().flat_map(|it| &it.extra_hosts) {
        text += &format!("{address}\t{name}\n");
    }
    for name in network.into_iter().flat_map(|it| &it.gateway_names) {
        text += &format!("{}\t{name}\n", member.node.gateway);
    }

    let mut names = host_name(member);
    if let Some(domain) = network.and_then(|it| it.domain.as_ref()) {
        names = format!("{names}.{domain} {names}");
    }
    text + &format!("{}\t{names}\n", member.node.address)
}
