//! A register that one node keeps. The others answer reads from a copy while they have a lease
//! (Gray and Cheriton, 1989). A write waits until every lease has ended.

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{Bug, ClockUse, Host, LastValue, NodeId, Protocol, RequestId, Span};

const KEEPER: NodeId = NodeId(1);
/// How long a lease lasts, by the clock of the node that has it.
const LEASE: u64 = 2;
/// How far one clock may get ahead of another.
const DRIFT: u64 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// May I read for a while? My clock shows this.
    Ask(u64),
    /// You may, from that moment on. This is the value.
    Granted(u64, Option<i64>),
}

/// What the keeper has on its disk.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Durable {
    value: Option<i64>,
    /// Whether there was ever a lease.
    lent: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lease {
    kept: Durable,
    /// By this node's clock: the end of its lease, or, for the keeper, of every lease.
    until: u64,
    waiting: Vec<(RequestId, RegisterCall)>,
}

impl Protocol for Lease {
    const NAME: &'static str = "lease";
    const ABOUT: &'static str = "a register with leases, under which other nodes answer reads";
    type Message = Message;
    type Timer = ();
    type Disk = LastValue<Durable>;
    type Object = Register;
    const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: DRIFT };

    fn start(disk: &LastValue<Durable>, host: &mut Host<'_, Self>) -> Self {
        Lease {
            kept: disk.0,
            // The keeper has forgotten when the last lease ends.
            until: if disk.0.lent { end_of_all(host) } else { 0 },
            waiting: Vec::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        if host.id() != KEEPER && call != RegisterCall::Read {
            return host.redirect(request, KEEPER);
        }
        self.waiting.push((request, call));
        self.go_on(host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            // A write that waits comes first.
            Message::Ask(at) if self.waiting.is_empty() => {
                self.until = end_of_all(host);
                if !self.kept.lent {
                    self.kept.lent = true;
                    host.save(self.kept);
                }
                host.send(from, Message::Granted(at, self.kept.value));
            }
            Message::Ask(_) => {}
            Message::Granted(at, value) => {
                if at + LEASE > self.until {
                    (self.until, self.kept.value) = (at + LEASE, value);
                }
                self.go_on(host);
            }
        }
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        self.go_on(host);
    }

    const BUGS: &'static [Bug] = &[Bug {
        hosts: &["atomic", "staged"],
        ..Bug::new(
            "drift-counted-once",
            "a write waits for the drift once: a clock that was ahead can fall behind during a lease",
            "Linearizability",
        )
    }];
}

/// When every lease that begins now has ended, by the keeper's clock. During a lease, the other clock
/// may go from being ahead by the drift to being behind by it, so the drift counts twice.
fn end_of_all(host: &Host<'_, Lease>) -> u64 {
    let times = if host.is("drift-counted-once") { 1 } else { 2 };
    host.clock().0 + LEASE + times * DRIFT
}

impl Lease {
    /// Answers what can be answered now.
    fn go_on(&mut self, host: &mut Host<'_, Self>) {
        let has_ended = host.clock().0 >= self.until;
        for (request, call) in std::mem::take(&mut self.waiting) {
            match call {
                RegisterCall::Read if host.id() == KEEPER || !has_ended => {
                    host.answer(request, self.kept.value);
                }
                RegisterCall::Write(value) if has_ended => {
                    self.kept.value = Some(value);
                    host.save(self.kept);
                    host.answer(request, None);
                }
                _ => self.waiting.push((request, call)),
            }
        }
        if !self.waiting.is_empty() {
            host.set_timer((), Span::Retry);
            if host.id() != KEEPER {
                host.send(KEEPER, Message::Ask(host.clock().0));
            }
        }
    }
}
