//! Implements `Protocol` for a library's node. Each handler only passes its input to
//! `HostedNode::handle_input`. The other items say what a check may demand of any consensus
//! library.

use std::sync::Arc;

use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{Channel, NodeId, RequestId, Span};
use tribunal_search::bounds::{Profile, Setting};
use tribunal_search::system::Growth;

use super::{HEARTBEATS, HostedNode, StartState, digest, node_digest};
use crate::host::Host;
use crate::library::node::{LibraryDisk, LiveNode, NodeInput};
use crate::library::pool::Ticket;
use crate::library::{Library, Packet};
use crate::model::{Cluster, Model, Property};
use crate::protocol::{CallOf, Protocol, Setup};

impl<L: Library> Protocol for HostedNode<L> {
    const NAME: &'static str = L::NAME;
    const ABOUT: &'static str = L::ABOUT;
    type Message = Packet<L>;
    type Timer = ();
    type Disk = LibraryDisk<L::Disk>;
    type Object = L::Object;
    const CHANNEL: Channel = L::CHANNEL;
    const SETTINGS: &'static [Setting] = Self::ALL_SETTINGS;
    const BUGS: &'static [Bug] = L::BUGS;
    const HAS_LEADERS: bool = true;
    /// A smaller budget than usual: a node is often rebuilt from all its inputs, so a state takes
    /// ten times as long.
    const GENERATED_STATES: Option<u64> = Some(2_000_000);

    fn start(disk: &LibraryDisk<L::Disk>, host: &mut Host<'_, Self>) -> Self {
        host.set_timer((), Span::Heartbeat);
        let begin = StartState {
            disk: disk.clone(),
            setup: host.setup().clone(),
        };
        let (live, actions) = LiveNode::start(disk, host.setup());
        actions.into_iter().for_each(|act| act.perform(host));
        let mut node = HostedNode {
            digest: node_digest(&live, host.setup(), (host.id(), disk)),
            start: Arc::new(begin),
            history: None,
            input_count: 0,
            leads: false,
            decided: 0,
            voters: None,
            object: Arc::default(),
            // A placeholder, which `cache_node` replaces.
            ticket: Ticket::Pooled(0),
            samples: Arc::default(),
        };
        node.cache_node(live);
        node
    }

    fn on_request(&mut self, request: RequestId, call: CallOf<Self>, host: &mut Host<'_, Self>) {
        self.handle_input(NodeInput::Request(request, call), host);
    }

    fn on_message(&mut self, from: NodeId, message: Packet<L>, host: &mut Host<'_, Self>) {
        self.handle_input(NodeInput::Message(from, message.0), host);
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        let input = match host.setting(HEARTBEATS.name) {
            0 => NodeInput::Timeout,
            _ => NodeInput::Tick,
        };
        self.handle_input(input, host);
    }

    fn on_link(&mut self, peer: NodeId, up: bool, host: &mut Host<'_, Self>) {
        self.handle_input(NodeInput::Link(peer, up), host);
    }

    /// Returns the first word of the message's `Debug` text, which is usually the name of its
    /// variant.
    fn kind(message: &Packet<L>) -> Option<String> {
        let shown = format!("{message:?}");
        let word = shown.split(|letter: char| !letter.is_alphanumeric()).next();
        word.map(str::to_owned)
    }

    fn profiles() -> Vec<Profile> {
        L::profiles()
    }

    /// *Copies Agree* fails sooner than a client could receive a wrong response.
    fn properties() -> Vec<Property<Self>> {
        let about = "nodes that have applied the same number of entries have the same object";
        vec![Property::always("Copies Agree", about, copies_agree)]
    }

    /// Returns whether `core`, the nodes that are up and connected, must serve clients.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        // With fixed voters, a majority is enough. If the voters can change, a change may be known
        // only to some nodes, so look at the list of voters in each node's memory (`believed`).
        let mut nodes = cluster.nodes();
        nodes.all(|node| match &cluster.believed(node).voters {
            None => core.len() > cluster.size() / 2,
            Some(voters) => is_majority_after_any_change(voters, core),
        })
    }

    /// Lets a request stay unanswered, because libraries drop a proposal silently if a message is
    /// lost or the leader changes.
    fn must_answer(_: &Cluster<Self>, _: &[NodeId]) -> bool {
        false
    }

    /// Turns off the check for a node whose state keeps growing, because the state of a library
    /// cannot be measured.
    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }

    fn leads(&self) -> bool {
        self.leads
    }

    /// Returns the position in the log and a digest of the object, by which a run compares
    /// replicas.
    fn copy(&self) -> Option<(u64, u64)> {
        Some((self.decided, digest(&*self.object) as u64))
    }
}

/// Returns whether the voters in `core` stay a majority if one voter is added or removed, since
/// another change may be under way.
///
/// Two of three voters are not enough. They are two of four if a node that is down is added, and
/// one of two if one of them is removed. So this takes 3 of 3, 3 of 4, or 4 of 5.
fn is_majority_after_any_change(voters: &[NodeId], core: &[NodeId]) -> bool {
    let running = voters.iter().filter(|voter| core.contains(voter));
    running.count() > voters.len().div_ceil(2)
}

fn copies_agree<L: Library>(
    _: &Model<HostedNode<L>>,
    cluster: &Cluster<HostedNode<L>>,
) -> Result<(), String> {
    // A node is not `shown` while its outputs wait for the disk, since a crash could undo its
    // state.
    let with_id = |id| Some((id, cluster.shown(id)?));
    let shown: Vec<_> = cluster.nodes().filter_map(with_id).collect();
    for (index, (second_id, second)) in shown.iter().enumerate() {
        for (first_id, first) in &shown[..index] {
            if first.decided == second.decided && first.object != second.object {
                return Err(format!(
                    "after {} entries, {first_id} has {:?}, and {second_id} has {:?}",
                    first.decided, first.object, second.object
                ));
            }
        }
    }
    Ok(())
}
