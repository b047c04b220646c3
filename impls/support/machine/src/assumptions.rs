//! The assumptions that a protocol makes about its links and nodes, as its paper does.
//!
//! A *host* is whatever runs a state machine: a search, a simulation or a server.

use crate::machine::{Channel, Machine};

/// An assumption of a protocol. Searches, simulations and runs respect it, and their verdicts name
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Assumption {
    /// Each message arrives exactly once, in any order, however long a link was cut. These are the
    /// *perfect links* of Cachin, Guerraoui and Rodrigues (2011, §2.4.4).
    ///
    /// As in that book, this holds between nodes that never crash. Once a node has crashed, any
    /// message from or to it may be lost. No message ever arrives twice.
    ReliableLinks,
    /// Like [`Assumption::ReliableLinks`], and the messages from one node to another arrive in the
    /// order in which they were sent. If a node stops for good, its last messages may be lost. Only a
    /// restart of the sender or the receiver can leave gaps.
    OrderedLinks,
    /// No node crashes or stops. Nodes can still be slow, paused or cut off.
    NoCrashes,
    /// The cluster has one of these sizes, each from 1 to 9.
    Nodes(&'static [u8]),
}

/// The kind of links between nodes, derived from a state machine's [`Channel`] and its assumptions.
#[doc(hidden)] // for the hosts
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Links {
    /// [`Channel::Unordered`].
    Lossy,
    /// [`Channel::Fifo`]. A *session* is like a TCP connection: its messages arrive in order, and
    /// those in flight are lost when it breaks.
    Sessions,
    /// [`Assumption::ReliableLinks`].
    Reliable,
    /// [`Assumption::OrderedLinks`].
    Ordered,
}

impl Links {
    /// Returns whether the host delivers every message between nodes that never crash.
    pub fn are_reliable(self) -> bool {
        matches!(self, Links::Reliable | Links::Ordered)
    }

    /// Returns whether no message overtakes another on the same link.
    pub fn keep_order(self) -> bool {
        matches!(self, Links::Sessions | Links::Ordered)
    }
}

/// All assumptions of a state machine, in the form that hosts (searches, simulations and servers)
/// use.
#[doc(hidden)] // for the hosts
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assumptions {
    /// The links between nodes.
    pub links: Links,
    /// True if nodes may crash or stop.
    pub has_crashes: bool,
    /// The allowed sizes of a cluster; `None` for any size.
    pub sizes: Option<&'static [u8]>,
}

impl Assumptions {
    /// Returns the assumptions of the state machine `M`.
    pub fn of<M: Machine>() -> Self {
        Self::new(M::CHANNEL, &M::assumptions())
    }

    /// Combines a channel with a list of assumptions.
    pub fn new(channel: Channel, listed: &[Assumption]) -> Self {
        let is_reliable = listed.contains(&Assumption::ReliableLinks);
        let links = match channel {
            _ if listed.contains(&Assumption::OrderedLinks) => Links::Ordered,
            // A reliable session never breaks, which makes it an ordered link.
            Channel::Fifo if is_reliable => Links::Ordered,
            Channel::Fifo => Links::Sessions,
            Channel::Unordered if is_reliable => Links::Reliable,
            Channel::Unordered => Links::Lossy,
        };
        let sizes = listed.iter().find_map(|assumption| match assumption {
            Assumption::Nodes(sizes) => Some(*sizes),
            _ => None,
        });

        Assumptions {
            links,
            has_crashes: !listed.contains(&Assumption::NoCrashes),
            sizes,
        }
    }

    /// Returns whether a cluster may have this many nodes.
    pub fn allows_size(&self, nodes: usize) -> bool {
        let is_it = |size: &u8| usize::from(*size) == nodes;
        self.sizes.is_none_or(|sizes| sizes.iter().any(is_it))
    }

    /// Returns the largest allowed size up to `usual`, or else the smallest allowed size.
    pub fn size_near(&self, usual: u8) -> u8 {
        let sizes = self.sizes.unwrap_or_default().iter().copied();
        let smaller = sizes.clone().filter(|size| *size <= usual).max();
        smaller.or(sizes.min()).unwrap_or(usual)
    }

    /// Returns the reason why `system` cannot have this many nodes, with the remedy; `None` if it
    /// can.
    pub fn refusal_of_size(&self, system: &str, nodes: usize) -> Option<String> {
        let sizes = self.sizes.filter(|_| !self.allows_size(nodes))?;
        Some(format!(
            "{system} works with {} nodes, not {nodes}; change --nodes, or `Assumption::Nodes`",
            one_of(sizes)
        ))
    }

    /// Each assumption in a few words, for a verdict.
    pub fn in_words(&self) -> Vec<String> {
        let links = match self.links {
            Links::Lossy => None,
            Links::Sessions => Some("messages keep their order within a session"),
            Links::Reliable => Some("links are reliable"),
            Links::Ordered => Some("links are reliable and ordered"),
        };
        let crashes = (!self.has_crashes).then_some("no node crashes");
        let sizes = (self.sizes).map(|sizes| format!("the cluster has {} nodes", one_of(sizes)));

        let fixed = links.into_iter().chain(crashes).map(str::to_owned);
        fixed.chain(sizes).collect()
    }
}

/// Formats the sizes as in "3, 5 or 7".
fn one_of(sizes: &[u8]) -> String {
    let sizes = Vec::from_iter(sizes.iter().map(u8::to_string));
    match sizes.split_last() {
        None => "no number of".to_owned(),
        Some((only, [])) => only.clone(),
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_that_are_reliable_never_break() {
        let links = |channel, listed: &[_]| Assumptions::new(channel, listed).links;
        assert_eq!(links(Channel::Fifo, &[]), Links::Sessions);
        assert_eq!(
            links(Channel::Fifo, &[Assumption::ReliableLinks]),
            Links::Ordered
        );
        assert_eq!(
            links(Channel::Unordered, &[Assumption::ReliableLinks]),
            Links::Reliable
        );
    }

    #[test]
    fn the_usual_size_gives_way_to_a_listed_one() {
        let near = |sizes, usual| {
            Assumptions::new(Channel::Unordered, &[Assumption::Nodes(sizes)]).size_near(usual)
        };
        assert_eq!(near(&[2, 4, 6], 5), 4);
        assert_eq!(near(&[7, 4], 3), 4);
        assert_eq!(Assumptions::new(Channel::Unordered, &[]).size_near(5), 5);
    }
}
