//! A primary with a backup, and a view service that says who is which (Alsberg and Day,
//! "A principle for resilient sharing of distributed resources", 1976; the view service
//! as in Birman and Joseph, "Exploiting virtual synchrony", 1987).
//!
//! The first node is the view service; all others can serve. The primary answers once the
//! backup of its view has everything. The service replaces a silent primary by its
//! backup, once it knows that the backup has everything.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{
    Bounds, Bug, Host, LastValue, Limit, NodeId, Profile, Protocol, RequestId, Span,
};

const SERVICE: NodeId = NodeId(1);

/// Who serves. Only the service makes views, each with a new number.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct View {
    number: u64,
    primary: NodeId,
    backup: Option<NodeId>,
}

/// What the register holds: the later it is, the larger. A primary stamps it with its
/// view, so that it outdoes what an earlier one wrote and nobody confirmed.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Version {
    view: u64,
    times: u64,
    value: Option<i64>,
}

/// What a crash leaves.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Durable {
    view: View,
    written: Version,
    /// In how many of its starts the node has served.
    starts: u64,
}

/// A start of the primary, and how many requests it had in it.
pub type Round = (u64, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The service: this is the view; are you there?
    Ping(View),
    /// I am, in the view of this number, and its backup has all that I have.
    Alive(u64, bool),
    /// The primary of a view: have this.
    Copy(u64, Round, Version),
    /// The backup of the view: I do.
    Copied(u64, Round),
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PrimaryBackup {
    kept: Durable,
    /// Of the service: who has answered since it asked, and whether the backup of the view
    /// has everything.
    alive: BTreeSet<NodeId>,
    is_ready: bool,
    /// Of the primary: how many requests there were, and up to which the backup of the
    /// view has confirmed.
    asked: u64,
    copied: u64,
    waiting: Vec<(RequestId, RegisterCall, u64)>,
}

impl Protocol for PrimaryBackup {
    const NAME: &'static str = "primary-backup";
    const ABOUT: &'static str = "a primary with a backup, and a view service that replaces it";
    type Message = Message;
    type Timer = ();
    type Disk = LastValue<Durable>;
    type Object = Register;

    fn start(disk: &LastValue<Durable>, host: &mut Host<'_, Self>) -> Self {
        let mut kept = disk.0;
        if kept.view.number == 0 {
            let mut others = host.nodes().filter(|node| *node != SERVICE);
            kept.view = View {
                number: 1,
                primary: others.next().unwrap_or(SERVICE),
                backup: others.next(),
            };
        }
        if host.id() == SERVICE || host.is("takes-over") {
            host.set_timer((), Span::Election);
        }
        PrimaryBackup {
            kept,
            alive: BTreeSet::new(),
            is_ready: false,
            asked: 0,
            copied: 0,
            waiting: Vec::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        if self.kept.view.primary != host.id() {
            return host.redirect(request, self.kept.view.primary);
        }
        if self.asked == 0 {
            self.kept.starts += 1;
        }
        self.asked += 1;
        if let RegisterCall::Write(value) = call {
            self.kept.written = Version {
                view: self.kept.view.number,
                times: self.kept.written.times + 1,
                value: Some(value),
            };
        }
        host.save(self.kept);
        self.waiting.push((request, call, self.asked));
        self.copy(host);
        self.answer(host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        let view = self.kept.view;
        match message {
            Message::Ping(new) => {
                if new.number > view.number {
                    self.enter(new, host);
                }
                // Whatever was lost is sent again.
                if self.kept.view.primary == host.id() {
                    self.copy(host);
                }
                let is_ready = self.kept.view.backup.is_none() || self.copied > 0;
                host.send(from, Message::Alive(self.kept.view.number, is_ready));
            }
            Message::Alive(number, is_ready) => {
                self.alive.insert(from);
                self.is_ready |= is_ready && number == view.number && from == view.primary;
            }
            Message::Copy(number, round, written) if number == view.number => {
                if written > self.kept.written {
                    self.kept.written = written;
                    host.save(self.kept);
                }
                host.send(from, Message::Copied(number, round));
            }
            Message::Copied(number, (starts, asked)) => {
                if number == view.number && starts == self.kept.starts {
                    self.copied = self.copied.max(asked);
                    self.answer(host);
                }
            }
            Message::Copy(..) => {}
        }
    }

    /// The service looks who has answered, and asks again.
    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        if host.id() != SERVICE {
            return self.take_over(host);
        }
        let View {
            number,
            primary,
            backup,
        } = self.kept.view;
        let is_alive = |node: &NodeId| self.alive.contains(node);
        let idle = self.alive.iter().find(|node| **node != primary);
        let next = match backup {
            _ if !self.is_ready => None,
            Some(backup) if !is_alive(&primary) && is_alive(&backup) => Some((backup, None)),
            Some(backup) if !is_alive(&backup) && is_alive(&primary) => Some((primary, None)),
            None => idle.map(|idle| (primary, Some(*idle))),
            Some(_) => None,
        };
        if let Some((primary, backup)) = next {
            self.kept.view = View {
                number: number + 1,
                primary,
                backup,
            };
            self.is_ready = false;
            host.save(self.kept);
        }
        self.alive.clear();
        host.send_all(Message::Ping(self.kept.view));
        host.set_timer((), Span::Election);
    }

    /// A primary is replaced once nobody answers for it, which takes two looks.
    fn profiles() -> Vec<Profile> {
        let bounds = |timers| {
            Bounds::of(3)
                .with(Limit::Operations, 1)
                .with(Limit::Reads, 1)
                .with(Limit::Timers, timers)
        };
        vec![
            Profile::new("a crash", bounds(1).with(Limit::Crashes, 1)),
            Profile::new("a new primary", bounds(3)),
        ]
    }

    const BUGS: &'static [Bug] = &[Bug {
        hosts: &["atomic", "staged", "run"],
        run_args: &["--faults", "partition"],
        ..Bug::new(
            "takes-over",
            "a backup that grows impatient takes over by itself, though the primary is only cut off",
            "Linearizability",
        )
    }];
}

impl PrimaryBackup {
    /// A new view: who is no primary any more knows nothing of what it was asked last.
    fn enter(&mut self, view: View, host: &mut Host<'_, Self>) {
        self.kept.view = view;
        self.copied = 0;
        if view.primary == host.id() {
            self.kept.written.view = view.number;
        } else {
            for (request, ..) in self.waiting.drain(..) {
                host.doubt(request, "there is another primary");
            }
        }
        host.save(self.kept);
        self.answer(host);
    }

    fn copy(&mut self, host: &mut Host<'_, Self>) {
        let View { number, backup, .. } = self.kept.view;
        if let Some(backup) = backup {
            let round = (self.kept.starts, self.asked.max(1));
            host.send(backup, Message::Copy(number, round, self.kept.written));
        }
    }

    /// Answers what the backup has confirmed; without one, everything.
    fn answer(&mut self, host: &mut Host<'_, Self>) {
        let confirmed = match self.kept.view.backup {
            Some(_) => self.copied,
            None => u64::MAX,
        };
        let held = self.kept.written.value;
        self.waiting.retain(|(request, call, number)| {
            if *number <= confirmed {
                host.answer(*request, held.filter(|_| *call == RegisterCall::Read));
            }
            *number > confirmed
        });
    }

    /// Wrong: the primary may be well, and serve on.
    fn take_over(&mut self, host: &mut Host<'_, Self>) {
        host.set_timer((), Span::Election);
        if self.kept.view.backup == Some(host.id()) {
            let view = View {
                number: self.kept.view.number + 1,
                primary: host.id(),
                backup: None,
            };
            self.enter(view, host);
        }
    }
}
