//! A register that a majority of the nodes keeps: reads and writes go on while the
//! others are away (Attiya, Bar-Noy and Dolev, "Sharing memory robustly in
//! message-passing systems", 1995; with several writers, as Lynch and Shvartsman, 1997).
//!
//! Every operation has two phases. The first asks a majority for the latest version; the
//! second has a majority store what is read, or the new version that is written.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{Bug, Cluster, Host, LastValue, NodeId, Protocol, RequestId, Span};

/// What was written, and when: the later version is the larger one.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Version {
    number: u64,
    writer: NodeId,
    value: Option<i64>,
}

/// What a crash leaves.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Durable {
    latest: Version,
    /// In how many of its starts the node has asked others, so that it never takes an
    /// answer to an earlier question for one to a later.
    starts: u64,
}

/// A question and its answers have one round: a start of the node that asks, and a
/// number.
pub type Round = (u64, u64);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// What is the latest version?
    Ask(Round),
    /// This is.
    Tell(Round, Version),
    /// Keep this, unless you have a later one.
    Store(Round, Version),
    /// I do.
    Stored(Round),
}

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Operation {
    request: RequestId,
    call: RegisterCall,
    /// The latest version that anybody told of; in the second phase the one to store.
    version: Version,
    is_second_phase: bool,
    /// Who has answered in this phase.
    heard: BTreeSet<NodeId>,
}

/// Time to ask those again who have not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resend;

/// One node: it keeps the register, and asks others for its own clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Abd {
    kept: Durable,
    rounds: u64,
    operations: BTreeMap<Round, Operation>,
}

impl Protocol for Abd {
    const NAME: &'static str = "abd";
    const ABOUT: &'static str = "a register that a majority of the nodes keeps";
    type Message = Message;
    type Timer = Resend;
    type Disk = LastValue<Durable>;
    type Object = Register;

    fn start(disk: &LastValue<Durable>, _: &mut Host<'_, Self>) -> Self {
        Abd {
            kept: disk.0,
            rounds: 0,
            operations: BTreeMap::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        if self.rounds == 0 {
            self.kept.starts += 1;
            host.save(self.kept);
        }
        self.rounds += 1;
        let round = (self.kept.starts, self.rounds);
        let operation = Operation {
            request,
            call,
            version: self.kept.latest,
            is_second_phase: false,
            heard: BTreeSet::from([host.id()]),
        };
        // Set with each operation, it would run anew each time.
        if self.operations.is_empty() {
            host.set_timer(Resend, Span::Retry);
        }
        self.operations.insert(round, operation);
        host.send_all(Message::Ask(round));
        self.go_on(round, host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Ask(round) => host.send(from, Message::Tell(round, self.kept.latest)),
            Message::Store(round, version) => {
                self.keep(version, host);
                host.send(from, Message::Stored(round));
            }
            Message::Tell(round, version) => {
                if let Some(operation) = self.phase(round, false) {
                    operation.version = operation.version.max(version);
                    operation.heard.insert(from);
                    self.go_on(round, host);
                }
            }
            Message::Stored(round) => {
                if let Some(operation) = self.phase(round, true) {
                    operation.heard.insert(from);
                    self.go_on(round, host);
                }
            }
        }
    }

    fn on_timer(&mut self, Resend: Resend, host: &mut Host<'_, Self>) {
        for (round, operation) in &self.operations {
            let message = match operation.is_second_phase {
                true => Message::Store(*round, operation.version),
                false => Message::Ask(*round),
            };
            for peer in host.peers().filter(|peer| !operation.heard.contains(peer)) {
                host.send(peer, message.clone());
            }
            host.set_timer(Resend, Span::Retry);
        }
    }

    /// A majority is enough, whoever else is gone.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() > cluster.size() / 2
    }

    const BUGS: &'static [Bug] = &[Bug {
        source: "Attiya, Bar-Noy and Dolev, 1995, §3: why readers write",
        hosts: &["atomic", "staged"],
        ..Bug::new(
            "no-write-back",
            "a read answers without the second phase, so that the next one can find an older value",
            "Linearizability",
        )
    }];
}

impl Abd {
    fn keep(&mut self, version: Version, host: &mut Host<'_, Self>) {
        if version > self.kept.latest {
            self.kept.latest = version;
            host.save(self.kept);
        }
    }

    /// The operation of a round, if it is in this phase.
    fn phase(&mut self, round: Round, is_second: bool) -> Option<&mut Operation> {
        let operation = self.operations.get_mut(&round);
        operation.filter(|operation| operation.is_second_phase == is_second)
    }

    /// Begins the next phase, or answers, once a majority was heard.
    fn go_on(&mut self, round: Round, host: &mut Host<'_, Self>) {
        let Some(operation) = self.operations.get_mut(&round) else {
            return;
        };
        if operation.heard.len() < host.majority() {
            return;
        }
        let reads = operation.call == RegisterCall::Read;
        if operation.is_second_phase || reads && host.is("no-write-back") {
            let read = operation.version.value.filter(|_| reads);
            host.answer(operation.request, read);
            self.operations.remove(&round);
            return;
        }
        if let RegisterCall::Write(value) = operation.call {
            operation.version = Version {
                number: operation.version.number + 1,
                writer: host.id(),
                value: Some(value),
            };
        }
        operation.is_second_phase = true;
        operation.heard = BTreeSet::from([host.id()]);
        let version = operation.version;
        self.keep(version, host);
        host.send_all(Message::Store(round, version));
        self.go_on(round, host);
    }
}
