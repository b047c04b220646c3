//! Mistakes that people make when they write a protocol. A check must name each mistake, with its
//! place.

use std::collections::HashSet;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Counter, CounterCall};
use tribunal::protocol::{Bug, Host, LastValue, NodeId, Property, Protocol, RequestId, Span};

/// A number that one node after the other adds to, while it has the token.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ring {
    count: LastValue<i64>,
    has_token: bool,
    rounds: u64,
    waiting: Vec<RequestId>,
    said: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Token { count: i64, rounds: u64 },
    Wanted,
    Thanks,
}

const NAMES: [&str; 9] = [
    "unordered",
    "endless",
    "unheeded",
    "forgotten",
    "hasty",
    "untested",
    "stranger",
    "emits-forever",
    "never-returns",
];

impl Protocol for Ring {
    const NAME: &'static str = "ring";
    const ABOUT: &'static str = "a counter that is passed on";
    type Message = Message;
    type Timer = ();
    type Disk = LastValue<i64>;
    type Object = Counter;

    fn start(disk: &LastValue<i64>, host: &mut Host<'_, Self>) -> Self {
        host.set_timer((), Span::Retry);
        Ring {
            count: *disk,
            has_token: host.id() == NodeId(1),
            rounds: 0,
            waiting: Vec::new(),
            said: String::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: CounterCall, host: &mut Host<'_, Self>) {
        if host.id() != NodeId(1) {
            return host.redirect(request, NodeId(1));
        }
        if host.is("forgotten") {
            return self.waiting.push(request);
        }
        if call == CounterCall::Increment {
            self.count.0 += 1;
            if host.is("hasty") {
                host.answer_now(request, self.count.0);
            }
            host.save(self.count.0);
        }
        host.answer(request, self.count.0);
        if host.is("unheeded") {
            host.send_all(Message::Thanks);
        }
        if host.is("unordered") {
            let all: HashSet<NodeId> = (1..=9).map(NodeId).collect();
            all.iter()
                .for_each(|node| write!(self.said, "{node}").unwrap());
        }
        if host.is("stranger") {
            host.send(NodeId(9), Message::Thanks);
        }
        if host.is("endless") {
            self.pass(host);
        }
        while host.is("emits-forever") {
            host.send_all(Message::Thanks);
        }
        while host.is("never-returns") {
            std::thread::park();
        }
    }

    fn on_message(&mut self, _: NodeId, message: Message, host: &mut Host<'_, Self>) {
        if let Message::Token { rounds, .. } = message {
            self.rounds = rounds + 1;
            self.pass(host);
        }
    }

    fn on_timer(&mut self, (): (), _: &mut Host<'_, Self>) {}

    fn properties() -> Vec<Property<Self>> {
        let tested = Property::always("One Token", "one node has it", |_, _| Ok(()));
        vec![tested.when(|model, cluster| {
            let untested = model.setup(NodeId(1)).bug == Some("untested");
            !untested && cluster.nodes().count() > 0
        })]
    }

    const GENERATED_STATES: Option<u64> = Some(100_000);

    const BUGS: &'static [Bug] = &{
        let mut bugs = [Bug::new("", "a mistake", "Linearizability"); NAMES.len()];
        let mut place = 0;
        while place < NAMES.len() {
            bugs[place].name = NAMES[place];
            place += 1;
        }
        bugs
    };
}

impl Ring {
    fn pass(&mut self, host: &mut Host<'_, Self>) {
        let next = host.peers().next().unwrap_or(host.id());
        let token = Message::Token {
            count: self.count.0,
            rounds: self.rounds,
        };
        host.send(next, token);
    }
}
