//! Makes a node without power silent, although its network namespace lives on.
//!
//! The kernel closes the connections of a killed process, but a dead host closes none. All packets
//! pass through the *switch*, the harness's virtual network, which uses this module to hide the
//! difference:
//!
//! 1. The power of n1 is cut, and then its process is killed. Its kernel sends a FIN or a reset on
//!    each connection. The switch swallows them, so the peers notice nothing.
//! 2. The power comes back. The kernel of n1 still remembers the connections that it tried to
//!    close, which a rebooted host would not. So the switch sends n1 a reset for each. The peers
//!    never see these.
//! 3. A peer sends something on an old connection. The kernel of n1 does not know it, and responds
//!    with a reset of its own, which passes (RFC 9293, §3.5.1).

use std::collections::{BTreeMap, BTreeSet};

use super::packet::{PortPair, TcpSegment};
use crate::mechanisms::links::Link;
use crate::vocabulary::Node;

/// The nodes whose power has ever failed.
#[derive(Default)]
pub struct PowerStates(BTreeMap<Node, PowerState>);

#[derive(Default)]
struct PowerState {
    is_on: bool,
    /// The connections that were opened since the power came back, by peer and ports. An older
    /// connection may wait minutes for its next retransmission, and must still be silent then.
    connections: BTreeSet<(Node, PortPair)>,
    /// The resets to send to the node, in response to the packets of older connections.
    resets: BTreeMap<(Node, PortPair), Vec<u8>>,
}

impl PowerStates {
    /// Cuts or restores the power of a node. Returns the resets that the node must get now.
    pub fn set(&mut self, node: Node, is_on: bool) -> Vec<Vec<u8>> {
        if !is_on {
            self.0.insert(node, PowerState::default());
        } else if let Some(state) = self.0.get_mut(&node) {
            state.is_on = true;
        }
        self.take_due_resets(node)
    }

    /// Takes the resets that are due for a node. They wait until the power is back. The old process
    /// lives for a moment after the power is cut, and could react to a reset, which it would never
    /// see on a real host.
    pub fn take_due_resets(&mut self, node: Node) -> Vec<Vec<u8>> {
        let state = self.0.get_mut(&node).filter(|state| state.is_on);
        let resets = state.map(|state| std::mem::take(&mut state.resets));
        resets.unwrap_or_default().into_values().collect()
    }

    pub fn is_off(&self, node: Node) -> bool {
        self.0.get(&node).is_some_and(|state| !state.is_on)
    }

    /// Returns whether a real host could have sent this packet.
    pub fn may_send(&mut self, link: Link, packet: &[u8]) -> bool {
        let Some(state) = self.0.get_mut(&link.from) else {
            return true;
        };
        let Some(tcp) = TcpSegment::parse(packet) else {
            return state.is_on;
        };

        let connection = (link.to, tcp.connection(packet));
        if state.is_on && tcp.is_handshake(packet) {
            state.connections.insert(connection);
        }
        if state.connections.contains(&connection) {
            return true;
        }

        // The connection predates the power failure. Queue a reset to end it at the node, unless
        // the packet is itself a reset, for which `reset` returns `None`. Only the node's own reset
        // may pass, once the power is back.
        state
            .resets
            .extend(tcp.reset(packet).map(|reset| (connection, reset)));
        state.is_on && tcp.is_reset(packet)
    }
}

#[cfg(test)]
mod tests {
    use super::super::packet::tests::segment;
    use super::*;

    #[test]
    fn after_a_power_failure_only_resets_and_new_connections_are_heard() {
        const FIN: u8 = 1;
        const SYN: u8 = 2;
        const RST: u8 = 4;
        let [fin, reset, syn] = [FIN, RST, SYN].map(|flags| segment(flags, 5, b""));
        let heard = |power: &mut PowerStates| {
            [&fin, &reset, &syn, &fin].map(|packet| power.may_send(Link { from: 1, to: 2 }, packet))
        };

        let mut power = PowerStates::default();
        power.set(1, true);
        assert_eq!(heard(&mut power), [true; 4]);
        for _ in 0..2 {
            power.set(1, false);
            assert_eq!(heard(&mut power), [false; 4]);
            assert!(power.take_due_resets(1).is_empty());
            assert_eq!(power.set(1, true).len(), 1);
            assert_eq!(heard(&mut power), [false, true, true, true]);
        }
    }
}
