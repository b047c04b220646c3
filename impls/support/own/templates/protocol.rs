//! A register on the first node, with copies on all others.
//!
//! This example works. Replace it with your own protocol: its messages, the state of a node, and
//! how a node reacts. `cargo doc --open -p tribunal-own` describes everything you can use.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{
    Bug, Cluster, Host, LastValue, NodeId, Property, Protocol, RequestId, Span,
};

/// The node that decides.
const FIRST: NodeId = NodeId(1);

/// The value of the register, and how often it was written.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Version {
    times: u64,
    value: Option<i64>,
}

/// The messages between nodes. They can be lost, and can arrive late or twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Store a copy of this.
    Copy(Version),
    /// I have a copy of the write with this number.
    Copied(u64),
}

/// The timer for sending copies again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resend;

/// The state of one node. Keep it small: every difference between two nodes makes another state
/// to check.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Mine {
    latest: Version,
    /// The nodes that have a copy of `latest`.
    copied: BTreeSet<NodeId>,
    /// Requests to answer when a majority has a copy.
    waiting: Vec<(RequestId, RegisterCall)>,
}

impl Protocol for Mine {
    const NAME: &'static str = "mine";
    const ABOUT: &'static str = "a register on the first node, with copies on the others";
    type Message = Message;
    type Timer = Resend;
    /// What survives a crash: the last saved value.
    type Disk = LastValue<Version>;
    /// What the system is to its clients. It defines the correct answers.
    type Object = Register;

    fn start(disk: &LastValue<Version>, host: &mut Host<'_, Self>) -> Self {
        if host.id() == FIRST {
            host.set_timer(Resend, Span::Retry);
        }
        Mine {
            latest: disk.0,
            copied: BTreeSet::from([host.id()]),
            waiting: Vec::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        if host.id() != FIRST {
            return host.redirect(request, FIRST);
        }
        if let RegisterCall::Write(value) = call {
            self.latest = Version {
                times: self.latest.times + 1,
                value: Some(value),
            };
            self.copied = BTreeSet::from([FIRST]);
            // Messages and answers after this line wait until it is on the disk.
            if !host.is("not-saved") {
                host.save(self.latest);
            }
            host.send_all(Message::Copy(self.latest));
            host.set_timer(Resend, Span::Retry);
        }
        self.waiting.push((request, call));
        self.answer(host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Copy(version) => {
                if version.times > self.latest.times {
                    self.latest = version;
                    host.save(version);
                }
                host.send(from, Message::Copied(version.times));
            }
            Message::Copied(times) if times == self.latest.times => {
                self.copied.insert(from);
                self.answer(host);
            }
            Message::Copied(_) => {}
        }
    }

    fn on_timer(&mut self, Resend: Resend, host: &mut Host<'_, Self>) {
        let without = host.peers().filter(|peer| !self.copied.contains(peer));
        let without: Vec<NodeId> = without.collect();
        for peer in &without {
            host.send(*peer, Message::Copy(self.latest));
        }
        if !without.is_empty() {
            host.set_timer(Resend, Span::Retry);
        }
    }

    /// What must hold in every state, in addition to correct answers.
    fn properties() -> Vec<Property<Self>> {
        let about = "no node shows a write that the first node does not have on disk";
        vec![Property::always("No Copy Is Ahead", about, |_, cluster| {
            let shown = |node| cluster.shown(node).map_or(0, |node| node.latest.times);
            let saved = cluster.durable(FIRST).times;
            match cluster.nodes().find(|node| shown(*node) > saved) {
                None => Ok(()),
                Some(node) => Err(format!("{node} has a write that {FIRST} can lose")),
            }
        })]
    }

    /// Which nodes must make progress without the others: a majority that includes the first.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.contains(&FIRST) && core.len() > cluster.size() / 2
    }

    /// A deliberate mistake, to test that it is found: `check mine --bug not-saved`.
    const BUGS: &'static [Bug] = &[Bug::new(
        "not-saved",
        "the first node does not save writes, so a crash loses them",
        "Linearizability",
    )];
}

impl Mine {
    /// Answers all waiting clients if a majority has the latest write.
    fn answer(&mut self, host: &mut Host<'_, Self>) {
        if self.copied.len() >= host.majority() {
            for (request, call) in self.waiting.drain(..) {
                let read = self.latest.value.filter(|_| call == RegisterCall::Read);
                host.answer(request, read);
            }
        }
    }
}
