//! Recognises nodes that expect each other at fixed ports of localhost. Each node has its own
//! network, so such nodes find each other only if the manifest lists those ports under
//! `localhost-ports`. `start_watch` suggests that when a start fails.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use tribunal_terminal::output::joined;

/// Suggests a value of `localhost-ports` for nodes with these listeners, if each has ports of its
/// own and uses no other address. One of the ports must be `named` in the manifest, because
/// otherwise they may be random.
pub fn suggest_ports(listeners: &[Vec<SocketAddr>], named: &[u16]) -> Option<String> {
    let mut all = listeners.iter().flatten();
    let is_local = all
        .clone()
        .all(|it| it.ip().is_loopback() || it.ip().is_unspecified());
    if listeners.len() < 2 || !is_local || !all.any(|it| named.contains(&it.port())) {
        return None;
    }

    let ports_of = |own: &Vec<SocketAddr>| BTreeSet::from_iter(own.iter().map(SocketAddr::port));
    let nodes = Vec::from_iter(listeners.iter().map(ports_of));
    let each = nodes[0].len();
    let different = BTreeSet::from_iter(nodes.iter().flatten()).len();
    // Every node must have the same number of ports, and no two nodes may share a port.
    if nodes.iter().any(|ports| ports.len() != each) || different != each * nodes.len() {
        return None;
    }

    // The manifest lists the clients' port first. Find its rank among the sorted ports of the node
    // that has it, and assume the same rank on the other nodes.
    let mut positions = nodes
        .iter()
        .flat_map(|ports| ports.iter().position(|it| *it == named[0]));
    let first = positions.next().unwrap_or(0);
    let lists = nodes.iter().map(|ports| describe_ports(ports, first));
    Some(format!("[{}]", joined(lists, ", ")))
}

/// Formats one node's ports, with the port at position `first` in front.
fn describe_ports(ports: &BTreeSet<u16>, first: usize) -> String {
    let mut ports = Vec::from_iter(ports);
    ports.swap(0, first);
    match ports[..] {
        [only] => only.to_string(),
        _ => format!("{ports:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_suggested_only_if_each_node_has_its_own() {
        for (nodes, expected) in [
            (["127.0.0.1:81", "127.0.0.1:82"], Some("[81, 82]")),
            (
                ["[::]:11 [::]:81", "[::]:12 [::]:82"],
                Some("[[81, 11], [82, 12]]"),
            ),
            (["127.0.0.1:81", "127.0.0.1:81"], None),
            (["10.77.0.1:81", "10.77.0.2:82"], None),
            (["127.0.0.1:81", ""], None),
            (["127.0.0.1:40123", "127.0.0.1:39001"], None),
        ] {
            let listeners = nodes.map(|all| all.split_whitespace().flat_map(str::parse).collect());
            assert_eq!(
                suggest_ports(&listeners, &[81]).as_deref(),
                expected,
                "{nodes:?}"
            );
        }
    }
}
