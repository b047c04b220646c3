//! A cluster of any protocol, and the script commands that drive it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;

use tribunal_machine::object::{Operation, Part, SessionId, Store, Ticket};
use tribunal_machine::{
    Channel, Clock, Context, Gate, Input, Machine, NodeId, Outcome, Output, Outputs, RequestId,
};

/// The number of rounds after which a script stops waiting for the messages to end.
const ROUNDS_MAX: usize = 1000;

/// The interface that scripts need from a protocol.
pub trait Scripted: Machine {
    /// The names of the protocol's timers, in lower case. Any argument of a timer follows its name
    /// in parentheses.
    const TIMERS: &'static [&'static str];

    /// Configures one of `nodes` from the options of the command `cluster`.
    fn config(id: NodeId, nodes: &[NodeId], options: Words<'_>) -> Self::Config;

    /// Parses the words of the command `request`. `ticket` is the part after `as`.
    fn request(words: &[&str], ticket: Option<Ticket>) -> Self::Request;

    /// Describes a node for the command `show`.
    fn shown(&self, config: &Self::Config, durable: &Self::Durable) -> String;
}

/// The options of `cluster`, word by word.
#[derive(Default)]
pub struct Words<'a>(&'a [&'a str]);

impl<'a> Words<'a> {
    /// The next option, if there is one.
    pub fn next(&mut self) -> Option<&'a str> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(first)
    }

    /// Takes the argument of the current option.
    pub fn word(&mut self) -> &'a str {
        self.next().expect("an argument")
    }

    /// Takes the argument of the current option, as a number.
    pub fn number(&mut self) -> u64 {
        number(self.word())
    }
}

/// Applies an option that Raft, Paxos and Zab have in common. This is a macro because each has its
/// own type of configuration, with the same field names.
macro_rules! set_common {
    ($config:ident, $option:ident, $options:ident) => {
        match $option {
            "check-quorum" => $config.check_quorum = true,
            "batch" => $config.batch_max = $options.number() as usize,
            "chunk" => $config.chunk_max = $options.number() as usize,
            "sessions" => $config.sessions_founding = $options.number(),
            "bug" => $config.bug = Some(Wrong::named($options.word()).expect("a known bug")),
            _ => panic!("no such option: {}", $option),
        }
    };
}
pub(crate) use set_common;

struct Node<M: Machine> {
    config: M::Config,
    clock: Clock,
    machine: M,
    durable: M::Durable,
    outstanding: Vec<Vec<M::Record>>,
    /// The outputs that have not left yet. `None` marks a persist that must complete first.
    held: Vec<Option<Output<M>>>,
    timers: BTreeSet<M::Timer>,
}

/// An event that a random walk may want to check.
pub enum Event<M: Machine> {
    /// A record has become durable on a node.
    Durable(NodeId, M::Record),
    /// A client was answered.
    Answered(RequestId, Outcome<M::Response>),
}

/// The nodes of a script, and the messages in flight between them.
pub struct Cluster<M: Machine> {
    nodes: BTreeMap<NodeId, Node<M>>,
    network: Vec<(NodeId, NodeId, M::Message)>,
    /// The pairs that have a session, the lower node first. Empty unless the state machine expects
    /// sessions.
    sessions: BTreeSet<(NodeId, NodeId)>,
    said: String,
    events: Vec<Event<M>>,
}

impl<M: Machine> Default for Cluster<M> {
    fn default() -> Self {
        Cluster {
            nodes: BTreeMap::new(),
            network: Vec::new(),
            sessions: BTreeSet::new(),
            said: String::new(),
            events: Vec::new(),
        }
    }
}

impl<M: Scripted> Cluster<M> {
    /// Executes one line of a script, and returns its output.
    pub fn command(&mut self, words: &[&str]) -> String {
        match *words {
            ["cluster", count, ref options @ ..] => self.start(number(count), options),
            ["timeout", at, timer] => self.expire(node(at), timer),
            ["clock", at, time] => self.node(node(at)).clock = Clock(number(time)),
            ["persist", at] => self.persist(node(at), usize::MAX),
            ["persist", at, count] => self.persist(node(at), number(count) as usize),
            ["deliver"] => self.deliver(|_, _| true),
            ["deliver", from, to] => self.deliver(between(from, to)),
            ["deliver", from, to, nth] => self.deliver_nth(node(from), node(to), number(nth)),
            ["drop"] => self.lose(|_, _| true),
            ["drop", from, to] => self.lose(between(from, to)),
            ["repeat", from, to] => self.repeat(node(from), node(to)),
            ["break", a, b] => self.end_session(node(a), node(b)),
            ["break", a] => self.with_others(node(a), Self::end_session),
            ["connect", a, b] => self.begin_session(node(a), node(b)),
            ["connect", a] => self.with_others(node(a), Self::begin_session),
            ["settle"] => self.settle(),
            ["request", at, id, ref request @ ..] => {
                let input = Input::Request {
                    id: RequestId(number(id)),
                    request: request_of::<M>(request),
                };
                self.step(node(at), input);
            }
            ["crash", at] => self.crash(node(at), 0),
            ["crash", at, kept] => self.crash(node(at), number(kept) as usize),
            ["show"] => self.show(),
            _ => panic!("no such command: {words:?}"),
        }
        std::mem::take(&mut self.said)
    }

    fn start(&mut self, count: u64, options: &[&str]) {
        let nodes: Vec<NodeId> = (1..=count).map(|id| NodeId(id as u8)).collect();
        for id in &nodes {
            let config = M::config(*id, &nodes, Words(options));
            self.recover(*id, config, Clock(0), M::Durable::default());
        }
        if M::CHANNEL == Channel::Fifo {
            let pairs = || nodes.iter().flat_map(|a| nodes.iter().map(|b| (*a, *b)));
            self.sessions = pairs().filter(|(a, b)| a < b).collect();
            for (node, peer) in pairs().filter(|(a, b)| a != b) {
                self.step(node, Input::Link { peer, up: true });
            }
        }
    }

    /// Applies `act` to a node and each of the others.
    fn with_others(&mut self, at: NodeId, act: impl Fn(&mut Self, NodeId, NodeId)) {
        let others: Vec<NodeId> = self.nodes.keys().copied().filter(|id| *id != at).collect();
        for other in others {
            act(self, at, other);
        }
    }

    /// Begins a session, and notifies both ends.
    fn begin_session(&mut self, a: NodeId, b: NodeId) {
        if self.sessions.insert((a.min(b), a.max(b))) {
            self.step(a, Input::Link { peer: b, up: true });
            self.step(b, Input::Link { peer: a, up: true });
        }
    }

    /// Breaks a session, drops its messages in flight, and notifies both ends.
    fn end_session(&mut self, a: NodeId, b: NodeId) {
        if self.sever(a, b) {
            self.step(a, Input::Link { peer: b, up: false });
            self.step(b, Input::Link { peer: a, up: false });
        }
    }

    /// Ends a session without notifying its ends. Returns whether there was one.
    fn sever(&mut self, a: NodeId, b: NodeId) -> bool {
        if !self.sessions.remove(&(a.min(b), a.max(b))) {
            return false;
        }
        let of_pair = |from, to| (from, to) == (a, b) || (from, to) == (b, a);
        self.network.retain(|(from, to, _)| !of_pair(*from, *to));
        for (from, to) in [(a, b), (b, a)] {
            let is_lost = |output: &Option<Output<M>>| matches!(output, Some(Output::Send { to: peer, .. }) if *peer == to);
            self.node(from).held.retain(|output| !is_lost(output));
        }
        true
    }

    fn has_way(&self, a: NodeId, b: NodeId) -> bool {
        M::CHANNEL == Channel::Unordered || self.sessions.contains(&(a.min(b), a.max(b)))
    }

    fn expire(&mut self, at: NodeId, name: &str) {
        let kind = name.split('(').next().expect("the first part");
        assert!(M::TIMERS.contains(&kind), "no such timer: {name}");
        let is_meant = |timer: &M::Timer| named(timer) == name;
        let timers = &mut self.node(at).timers;
        if let Some(timer) = timers.extract_if(.., is_meant).next() {
            self.step(at, Input::Timer(timer));
        } else {
            self.say(format_args!("{at} has no such timer set"));
        }
    }

    fn step(&mut self, at: NodeId, input: Input<M>) {
        let node = self.node(at);
        let mut outputs = Outputs::new();
        let context = Context {
            config: &node.config,
            clock: node.clock,
        };
        node.machine.step(context, input, &mut outputs);
        self.take(at, outputs);
    }

    /// Starts a node from what it has on disk.
    fn recover(&mut self, at: NodeId, config: M::Config, clock: Clock, durable: M::Durable) {
        let mut outputs = Outputs::new();
        let context = Context {
            config: &config,
            clock,
        };
        let machine = M::recover(context, &durable, &mut outputs);
        let node = Node {
            config,
            clock,
            machine,
            durable,
            outstanding: Vec::new(),
            held: Vec::new(),
            timers: BTreeSet::new(),
        };
        self.nodes.insert(at, node);
        self.take(at, outputs);
    }

    /// Handles the outputs of a node's step.
    fn take(&mut self, at: NodeId, mut outputs: Outputs<M>) {
        let node = self.node(at);
        for output in outputs.take() {
            match output {
                Output::SetTimer { timer, .. } => {
                    node.timers.insert(timer);
                }
                Output::CancelTimer(timer) => {
                    node.timers.remove(&timer);
                }
                Output::Persist(records) => {
                    node.outstanding.push(records);
                    node.held.push(None);
                }
                output => node.held.push(Some(output)),
            }
        }
        self.release(at);
    }

    /// Sends the held outputs that wait for no persist, in order.
    fn release(&mut self, at: NodeId) {
        let mut waiting = false;
        let mut kept = Vec::new();
        for output in std::mem::take(&mut self.node(at).held) {
            match output {
                None => kept.push(None),
                Some(output) => {
                    let behind_persist = kept.iter().any(Option::is_none);
                    waiting |= behind_persist && gate(&output) == Gate::Durable;
                    if waiting {
                        kept.push(Some(output));
                    } else {
                        self.leave(at, output);
                    }
                }
            }
        }
        self.node(at).held = kept;
    }

    fn leave(&mut self, at: NodeId, output: Output<M>) {
        match output {
            Output::Send { to, .. } if !self.has_way(at, to) => {}
            Output::Send { to, message, .. } => {
                self.say(format_args!("{at}->{to} {message:?}"));
                self.network.push((at, to, message));
            }
            Output::Answer { id, outcome, .. } => {
                self.say(format_args!("{at} answers {}: {outcome:?}", id.0));
                self.events.push(Event::Answered(id, outcome));
            }
            _ => unreachable!("only sends and answers leave"),
        }
    }

    fn persist(&mut self, at: NodeId, count: usize) {
        for _ in 0..count {
            let node = self.node(at);
            if node.outstanding.is_empty() {
                return;
            }
            let records = node.outstanding.remove(0);
            for record in &records {
                M::apply(&mut node.durable, record);
            }
            let place = node.held.iter().position(Option::is_none);
            node.held
                .remove(place.expect("a mark for each outstanding persist"));
            self.say(format_args!("{at} made durable {records:?}"));
            self.note_durable(at, records);
            self.release(at);
            self.step(at, Input::Persisted(1));
        }
    }

    fn deliver(&mut self, chosen: impl Fn(NodeId, NodeId) -> bool) {
        let (now, later) = std::mem::take(&mut self.network)
            .into_iter()
            .partition(|(from, to, _)| chosen(*from, *to));
        self.network = later;
        for (from, to, message) in now {
            self.step(to, Input::Message { from, message });
        }
    }

    /// Delivers the `nth` message in flight between two nodes, counted from the oldest.
    fn deliver_nth(&mut self, from: NodeId, to: NodeId, nth: u64) {
        let places = 0..self.network.len();
        let mut lane = places.filter(|place| {
            let (f, t, _) = &self.network[*place];
            (*f, *t) == (from, to)
        });
        if let Some(place) = lane.nth(nth as usize - 1) {
            let (from, to, message) = self.network.remove(place);
            self.step(to, Input::Message { from, message });
        }
    }

    fn note_durable(&mut self, at: NodeId, records: Vec<M::Record>) {
        let records = records.into_iter();
        let events = records.map(|record| Event::Durable(at, record));
        self.events.extend(events);
    }

    /// Takes the events since the last call.
    pub fn take_events(&mut self) -> Vec<Event<M>> {
        std::mem::take(&mut self.events)
    }

    /// Returns every node with its state machine and its durable state.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &M, &M::Durable)> {
        let nodes = self.nodes.iter();
        nodes.map(|(id, node)| (*id, &node.machine, &node.durable))
    }

    /// Returns the pairs of a sender and a receiver with messages in flight.
    pub fn lanes(&self) -> Vec<(NodeId, NodeId)> {
        let lanes = self.network.iter().map(|(from, to, _)| (*from, *to));
        let lanes: BTreeSet<_> = lanes.collect();
        lanes.into_iter().collect()
    }

    /// Returns the number of messages in flight between two nodes.
    pub fn under_way(&self, from: NodeId, to: NodeId) -> usize {
        let of_lane = |(f, t, _): &&(NodeId, NodeId, M::Message)| (*f, *t) == (from, to);
        self.network.iter().filter(of_lane).count()
    }

    /// Returns the number of a node's outstanding persists.
    pub fn outstanding(&self, at: NodeId) -> usize {
        self.nodes[&at].outstanding.len()
    }

    /// The timers of a node that are set, as scripts write them.
    pub fn timers(&self, at: NodeId) -> Vec<String> {
        self.nodes[&at].timers.iter().map(named).collect()
    }

    fn lose(&mut self, chosen: impl Fn(NodeId, NodeId) -> bool) {
        let before = self.network.len();
        self.network.retain(|(from, to, _)| !chosen(*from, *to));
        let lost = before - self.network.len();
        self.say(format_args!("lost {lost}"));
    }

    fn repeat(&mut self, from: NodeId, to: NodeId) {
        let oldest = self.network.iter().find(|(f, t, _)| (*f, *t) == (from, to));
        let message = oldest.expect("a message to repeat").2.clone();
        self.step(to, Input::Message { from, message });
    }

    fn settle(&mut self) {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        for _ in 0..ROUNDS_MAX {
            for id in &ids {
                self.persist(*id, usize::MAX);
            }
            if self.network.is_empty() {
                return;
            }
            self.deliver(|_, _| true);
        }
        self.say(format_args!("never settles"));
    }

    fn crash(&mut self, at: NodeId, kept: usize) {
        let others: Vec<NodeId> = self.nodes.keys().copied().filter(|id| *id != at).collect();
        let severed = others.into_iter().filter(|other| self.sever(at, *other));
        let told: Vec<NodeId> = severed.collect();
        let node = self.node(at);
        let (config, clock, mut durable) = (node.config.clone(), node.clock, node.durable.clone());
        let kept: Vec<M::Record> = node.outstanding.drain(..).take(kept).flatten().collect();
        for record in &kept {
            M::apply(&mut durable, record);
        }
        self.note_durable(at, kept);
        self.recover(at, config, clock, durable);
        for other in told {
            let down = Input::Link {
                peer: at,
                up: false,
            };
            self.step(other, down);
        }
    }

    fn show(&mut self) {
        for (id, node) in &self.nodes {
            let shown = node.machine.shown(&node.config, &node.durable);
            self.said += &format!("  {id} {shown}\n");
        }
    }

    fn say(&mut self, what: Arguments<'_>) {
        self.said += &format!("  {what}\n");
    }

    fn node(&mut self, id: NodeId) -> &mut Node<M> {
        self.nodes.get_mut(&id).expect("a node of the cluster")
    }
}

/// A timer, as scripts write it.
fn named(timer: &impl std::fmt::Debug) -> String {
    format!("{timer:?}").to_lowercase()
}

fn gate<M: Machine>(output: &Output<M>) -> Gate {
    match output {
        Output::Send { gate, .. } | Output::Answer { gate, .. } => *gate,
        _ => Gate::Now,
    }
}

fn between(from: &str, to: &str) -> impl Fn(NodeId, NodeId) -> bool {
    let (from, to) = (node(from), node(to));
    move |f, t| (f, t) == (from, to)
}

/// The node that a word names, such as `n1`.
pub fn node(word: &str) -> NodeId {
    NodeId::named(word).unwrap_or_else(|| panic!("not a node: {word}"))
}

/// The number that a word stands for.
pub fn number(word: &str) -> u64 {
    word.parse()
        .unwrap_or_else(|_| panic!("not a number: {word}"))
}

/// The operation that the words of a request ask for.
pub fn operation(words: &[&str]) -> Operation {
    match *words {
        ["read", key] => Operation::Read { key: number(key) },
        ["write", key, value] => Operation::Write {
            key: number(key),
            value: number(value) as i64,
        },
        ["cas", key, old, new] => Operation::Cas {
            key: number(key),
            from: Some(number(old) as i64),
            to: number(new) as i64,
        },
        _ => panic!("no such request: {words:?}"),
    }
}

/// Formats the keys and values of an object, such as `{1: 5}`.
pub fn values(store: &Store) -> String {
    let parts = store.parts().into_iter();
    let values = parts.filter_map(|part| match part {
        Part::Value(key, value) => Some(format!("{key}: {value}")),
        Part::Session(..) | Part::Other(_) => None,
    });
    format!("{{{}}}", values.collect::<Vec<_>>().join(", "))
}

fn request_of<M: Scripted>(words: &[&str]) -> M::Request {
    let [words @ .., "as", ticket] = words else {
        return M::request(words, None);
    };
    let (session, serial) = ticket.split_once('.').expect("SESSION.SERIAL");
    let ticket = Ticket {
        session: SessionId(number(session)),
        serial: number(serial),
    };
    M::request(words, Some(ticket))
}
