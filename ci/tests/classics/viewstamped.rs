//! Viewstamped Replication (Liskov and Cowling, "Viewstamped Replication Revisited", 2012).
//!
//! Unlike in the paper, replicas save their view and log. So they need no recovery protocol, and
//! can join a view change without waiting for others.
//!
//! The seeded bug is the paper's own state transfer (§5.2), which can lose a committed operation
//! (Vanlightly, "Paper: VR Revisited - State Transfer (part 3)").

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{
    Bug, Cluster, Host, LastValue, NodeId, Object, Protocol, RequestId, Span,
};

/// A replica's log. A view change keeps the log from the latest view, and among those the longest.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct History {
    /// The last view in which the replica had normal status.
    normal_view: u64,
    calls: Vec<RegisterCall>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Durable {
    view: u64,
    log: History,
}

/// The primary's view, the length of its log, and the number of committed operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Progress {
    view: u64,
    length: usize,
    commit: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The last operation of the primary's log.
    Prepare(Progress, RegisterCall),
    /// The primary's heartbeat.
    Commit(Progress),
    PrepareOk {
        view: u64,
        length: usize,
    },
    StartViewChange(u64),
    DoViewChange(u64, History),
    GetState(u64),
    /// The primary's log. This message replaces both STARTVIEW and NEWSTATE of the paper.
    NewState(History),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    Heartbeat,
    ViewChange,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Viewstamped {
    kept: Durable,
    commit: usize,
    /// On the next primary: the replicas that have joined the view change, and their best log.
    joined: BTreeSet<NodeId>,
    best: History,
    /// On the primary: the length of each backup's log.
    prepared: BTreeMap<NodeId, usize>,
    /// On the primary: the waiting clients, by the index of their operation.
    waiting: BTreeMap<usize, RequestId>,
}

impl Protocol for Viewstamped {
    const NAME: &'static str = "viewstamped";
    const ABOUT: &'static str = "Viewstamped Replication with view changes and state transfer";
    type Message = Message;
    type Timer = Timer;
    type Disk = LastValue<Durable>;
    type Object = Register;

    fn start(disk: &LastValue<Durable>, host: &mut Host<'_, Self>) -> Self {
        let replica = Viewstamped {
            kept: disk.0.clone(),
            commit: 0,
            joined: BTreeSet::new(),
            best: History::default(),
            prepared: BTreeMap::new(),
            waiting: BTreeMap::new(),
        };

        if replica.is_primary(host) {
            host.set_timer(Timer::Heartbeat, Span::Heartbeat);
        } else {
            host.set_timer(Timer::ViewChange, Span::Election);
        }
        replica
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        if !self.is_normal_in(self.kept.view) {
            return host.refuse(request, "a view change is in progress");
        }
        if !self.is_primary(host) {
            return host.redirect(request, primary(self.kept.view, host));
        }

        // Reads also go through the log, because this primary may have been replaced.
        self.waiting.insert(self.kept.log.calls.len(), request);
        self.kept.log.calls.push(call);
        host.save(self.kept.clone());
        host.send_all(Message::Prepare(self.progress(), call));
        self.advance_commit(host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Prepare(progress, call) => self.follow(progress, Some(call), host),
            Message::Commit(progress) => self.follow(progress, None, host),
            Message::PrepareOk { view, length } if self.is_normal_in(view) => {
                let known = self.prepared.entry(from).or_default();
                *known = length.max(*known);
                self.advance_commit(host);
            }
            Message::StartViewChange(view) if view > self.kept.view => self.join(view, host),
            Message::DoViewChange(view, log) => {
                if view > self.kept.view {
                    self.join(view, host);
                }
                if view == self.kept.view && !self.is_normal_in(view) {
                    self.collect(from, log, host);
                }
            }
            Message::GetState(view) if self.is_normal_in(view) => {
                host.send(from, Message::NewState(self.kept.log.clone()));
            }
            Message::NewState(log) if log.normal_view >= self.kept.view => self.install(log, host),
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, host: &mut Host<'_, Self>) {
        match timer {
            Timer::Heartbeat => {
                host.send_all(Message::Commit(self.progress()));
                host.set_timer(Timer::Heartbeat, Span::Heartbeat);
            }
            Timer::ViewChange => {
                self.join(self.kept.view + 1, host);
                host.send_all(Message::StartViewChange(self.kept.view));
            }
        }
    }

    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() > cluster.size() / 2
    }

    const BUGS: &'static [Bug] = &[Bug {
        source: "Vanlightly, Paper: VR Revisited - State Transfer (part 3)",
        ..Bug::new(
            "truncates-before-transfer",
            "a replica that hears of a later view enters it and drops its uncommitted operations \
             before it has the new log",
            "Linearizability",
        )
    }];
}

/// Returns the primary of a view. The replicas take turns as primary.
fn primary(view: u64, host: &Host<'_, Viewstamped>) -> NodeId {
    NodeId((view % host.nodes().count() as u64) as u8 + 1)
}

impl History {
    fn rank(&self) -> (u64, usize) {
        (self.normal_view, self.calls.len())
    }

    /// Returns the response to the operation at `index`.
    fn response(&self, index: usize) -> Option<i64> {
        let mut value = None;
        for call in &self.calls[..index] {
            Register::perform(&mut value, call);
        }
        Register::perform(&mut value, &self.calls[index])
    }
}

impl Viewstamped {
    fn is_normal_in(&self, view: u64) -> bool {
        self.kept.view == view && self.kept.log.normal_view == view
    }

    fn is_primary(&self, host: &Host<'_, Self>) -> bool {
        self.is_normal_in(self.kept.view) && primary(self.kept.view, host) == host.id()
    }

    fn progress(&self) -> Progress {
        Progress {
            view: self.kept.view,
            length: self.kept.log.calls.len(),
            commit: self.commit,
        }
    }

    /// Commits the operations that a majority has, and responds to their clients.
    fn advance_commit(&mut self, host: &mut Host<'_, Self>) {
        while self.commit < self.kept.log.calls.len() {
            let backups = self
                .prepared
                .values()
                .filter(|length| **length > self.commit);
            if backups.count() + 1 < host.majority() {
                return;
            }

            if let Some(request) = self.waiting.remove(&self.commit) {
                host.answer(request, self.kept.log.response(self.commit));
            }
            self.commit += 1;
        }
    }

    /// Handles an operation or a heartbeat from a primary.
    fn follow(&mut self, news: Progress, call: Option<RegisterCall>, host: &mut Host<'_, Self>) {
        if news.view < self.kept.view {
            return;
        }
        if !self.is_normal_in(news.view) {
            return self.request_later_view(news.view, host);
        }
        host.set_timer(Timer::ViewChange, Span::Election);

        if let Some(call) = call
            && news.length == self.kept.log.calls.len() + 1
        {
            self.kept.log.calls.push(call);
            host.save(self.kept.clone());
        }
        if news.length > self.kept.log.calls.len() {
            return host.send(primary(news.view, host), Message::GetState(news.view));
        }

        self.commit = self.commit.max(news.commit);
        if news.commit < news.length {
            self.acknowledge(host);
        }
    }

    /// Asks for the log of a view that started without this replica. The old log must stay until
    /// then, because it may have committed operations beyond this replica's commit number.
    fn request_later_view(&mut self, view: u64, host: &mut Host<'_, Self>) {
        if host.is("truncates-before-transfer") {
            self.enter(view, host);
            self.kept.log.normal_view = view;
            self.kept.log.calls.truncate(self.commit);
            host.save(self.kept.clone());
        }
        host.send(primary(view, host), Message::GetState(view));
    }

    fn install(&mut self, log: History, host: &mut Host<'_, Self>) {
        if log.rank() > self.kept.log.rank() {
            self.enter(log.normal_view, host);
            self.kept.log = log;
            host.save(self.kept.clone());
            self.acknowledge(host);
        }
    }

    fn acknowledge(&self, host: &mut Host<'_, Self>) {
        let Progress { view, length, .. } = self.progress();
        host.send(primary(view, host), Message::PrepareOk { view, length });
    }

    /// Moves to `view`, and gives up any role in the previous view.
    fn enter(&mut self, view: u64, host: &mut Host<'_, Self>) {
        self.kept.view = view;
        self.joined.clear();
        self.best = History::default();
        self.prepared.clear();
        for request in std::mem::take(&mut self.waiting).into_values() {
            host.doubt(request, "the view has changed");
        }

        host.cancel_timer(Timer::Heartbeat);
        host.set_timer(Timer::ViewChange, Span::Election);
    }

    /// Joins a view change, and offers this replica's log to the next primary.
    fn join(&mut self, view: u64, host: &mut Host<'_, Self>) {
        self.enter(view, host);
        host.save(self.kept.clone());

        let log = self.kept.log.clone();
        if primary(view, host) == host.id() {
            self.collect(host.id(), log, host);
        } else {
            host.send(primary(view, host), Message::DoViewChange(view, log));
        }
    }

    /// Starts the view as its primary once a majority has offered logs.
    fn collect(&mut self, from: NodeId, log: History, host: &mut Host<'_, Self>) {
        self.joined.insert(from);
        if log.rank() > self.best.rank() {
            self.best = log;
        }
        if self.joined.len() < host.majority() {
            return;
        }

        self.joined.clear();
        self.kept.log = std::mem::take(&mut self.best);
        self.kept.log.normal_view = self.kept.view;
        host.save(self.kept.clone());
        host.send_all(Message::NewState(self.kept.log.clone()));

        host.cancel_timer(Timer::ViewChange);
        host.set_timer(Timer::Heartbeat, Span::Heartbeat);
    }
}
