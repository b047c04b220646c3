//! A register on a majority (Attiya, Bar-Noy and Dolev, "Sharing Memory Robustly in Message-Passing
//! Systems", 1995).
//!
//! It matches a response to its request by the host's `RequestId`, so it is correct only because no
//! host uses an id twice.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{Bug, Cluster, Host, LastValue, NodeId, Protocol, RequestId, Span};

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Version {
    /// A sequence number, and the write that breaks a tie.
    stamp: (u64, Option<RequestId>),
    value: Option<i64>,
    /// The field that holds the value under the bug `skipped-field`.
    #[serde(skip)]
    skipped: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Ask(RequestId),
    Tell(RequestId, Version),
    Store(RequestId, Version),
    Stored(RequestId),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Operation {
    call: RegisterCall,
    best: Version,
    is_storing: bool,
    heard: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Quorum {
    latest: Version,
    operations: BTreeMap<RequestId, Operation>,
}

impl Protocol for Quorum {
    const NAME: &'static str = "quorum";
    const ABOUT: &'static str = "a register on a majority";
    type Message = Message;
    type Timer = ();
    type Disk = LastValue<Version>;
    type Object = Register;

    fn start(disk: &Self::Disk, _: &mut Host<'_, Self>) -> Self {
        Quorum {
            latest: disk.0,
            operations: BTreeMap::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        if self.operations.is_empty() {
            host.set_timer((), Span::Retry);
        }
        let operation = Operation {
            call,
            best: self.latest,
            is_storing: false,
            heard: BTreeSet::from([host.id()]),
        };
        self.operations.insert(request, operation);
        host.send_all(Message::Ask(request));
        self.advance(request, host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Ask(request) => host.send(from, Message::Tell(request, self.latest)),
            Message::Store(request, version) => {
                self.keep(version, host);
                host.send(from, Message::Stored(request));
            }
            Message::Tell(request, version) => self.hear(from, request, Some(version), host),
            Message::Stored(request) => self.hear(from, request, None, host),
        }
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        for (request, operation) in &self.operations {
            let message = if operation.is_storing {
                Message::Store(*request, operation.best)
            } else {
                Message::Ask(*request)
            };
            for peer in host.peers().filter(|peer| !operation.heard.contains(peer)) {
                host.send(peer, message.clone());
            }
            host.set_timer((), Span::Retry);
        }
    }

    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() > cluster.size() / 2
    }

    const BUGS: &'static [Bug] = &[
        Bug::new(
            "no-writer",
            "two writes with the same sequence number have no order",
            "Linearizability",
        ),
        Bug::new(
            "skipped-field",
            "the value is not encoded, so it reaches neither a disk nor another node",
            "Linearizability",
        ),
    ];
}

impl Quorum {
    fn keep(&mut self, version: Version, host: &mut Host<'_, Self>) {
        if version.stamp > self.latest.stamp {
            self.latest = version;
            host.save(version);
        }
    }

    /// Counts a response, which has a version only in the first phase.
    fn hear(
        &mut self,
        from: NodeId,
        request: RequestId,
        told: Option<Version>,
        host: &mut Host<'_, Self>,
    ) {
        let operation = self.operations.get_mut(&request);
        let Some(operation) = operation.filter(|it| it.is_storing == told.is_none()) else {
            return;
        };
        if let Some(version) = told.filter(|it| it.stamp > operation.best.stamp) {
            operation.best = version;
        }
        operation.heard.insert(from);
        self.advance(request, host);
    }

    /// Ends the phase of an operation if a majority has responded.
    fn advance(&mut self, request: RequestId, host: &mut Host<'_, Self>) {
        let operation = self.operations.get_mut(&request);
        let Some(operation) = operation.filter(|it| it.heard.len() >= host.majority()) else {
            return;
        };
        if operation.is_storing {
            let value = operation.best.value.or(operation.best.skipped);
            host.answer(
                request,
                value.filter(|_| operation.call == RegisterCall::Read),
            );
            self.operations.remove(&request);
            return;
        }

        if let RegisterCall::Write(value) = operation.call {
            let writer = (!host.is("no-writer")).then_some(request);
            let is_skipped = host.is("skipped-field");
            operation.best = Version {
                stamp: (operation.best.stamp.0 + 1, writer),
                value: (!is_skipped).then_some(value),
                skipped: is_skipped.then_some(value),
            };
        }
        operation.is_storing = true;
        operation.heard = BTreeSet::from([host.id()]);

        let best = operation.best;
        self.keep(best, host);
        host.send_all(Message::Store(request, best));
        self.advance(request, host);
    }
}
