//! A protocol whose seeded bugs need concurrent events: two reads, a lost message, a late copy.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{Bug, Host, LastValue, NodeId, Protocol, RequestId, Span};

/// The node that keeps the number.
const KEEPER: NodeId = NodeId(1);

/// The number of a node's start, and the number of its request within that start.
type Round = (u64, u64);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Ask(Round, RegisterCall),
    Told(Round, Option<i64>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Kept {
    value: Option<i64>,
    written: BTreeSet<(NodeId, Round)>,
    starts: u64,
}

/// A node that forwards its clients' requests to the keeper.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Forwards {
    kept: Kept,
    asked: u64,
    waiting: BTreeMap<Round, (RegisterCall, Vec<RequestId>)>,
}

impl Protocol for Forwards {
    const NAME: &'static str = "forwards";
    const ABOUT: &'static str = "n1 keeps a number, and the others ask it";
    type Message = Message;
    type Timer = ();
    type Disk = LastValue<Kept>;
    type Object = Register;

    fn start(disk: &LastValue<Kept>, _: &mut Host<'_, Self>) -> Self {
        Forwards {
            kept: disk.0.clone(),
            asked: 0,
            waiting: BTreeMap::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        if host.id() == KEEPER {
            return host.refuse(request, "ask another one");
        }
        let mut same = self
            .waiting
            .values_mut()
            .filter(|(asked, _)| *asked == call);
        if host.is("joins-reads")
            && call == RegisterCall::Read
            && let Some((_, requests)) = same.next()
        {
            return requests.push(request);
        }
        if self.asked == 0 {
            self.kept.starts += 1;
            host.save(self.kept.clone());
        }
        if self.waiting.is_empty() && !host.is("asks-once") {
            host.set_timer((), Span::Retry);
        }
        self.asked += 1;
        let round = (self.kept.starts, self.asked);
        self.waiting.insert(round, (call, vec![request]));
        host.send(KEEPER, Message::Ask(round, call));
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Ask(round, RegisterCall::Read) => {
                host.send(from, Message::Told(round, self.kept.value));
            }
            Message::Ask(round, RegisterCall::Write(value)) => {
                if self.kept.written.insert((from, round)) || host.is("obeys-copies") {
                    self.kept.value = Some(value);
                    host.save(self.kept.clone());
                }
                host.send(from, Message::Told(round, None));
            }
            Message::Told(round, value) => {
                let (_, requests) = self.waiting.remove(&round).unwrap_or_else(nobody);
                for request in requests {
                    host.answer(request, value);
                }
            }
        }
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        for (round, (call, _)) in &self.waiting {
            host.send(KEEPER, Message::Ask(*round, *call));
            host.set_timer((), Span::Retry);
        }
    }

    const ANSWERS_AFTER: Option<u8> = Some(2);
    const BUGS: &'static [Bug] = &[
        Bug::new(
            "joins-reads",
            "a read gets the answer of one that began before it",
            "Linearizability",
        ),
        Bug::new(
            "asks-once",
            "what is lost is never sent again",
            "No Stuck State",
        ),
        Bug::new(
            "obeys-copies",
            "a late copy of a write undoes a later one",
            "Linearizability",
        ),
    ];
}

fn nobody() -> (RegisterCall, Vec<RequestId>) {
    (RegisterCall::Read, Vec::new())
}
