//! A load balancer for requests to back ends.
//!
//! Every node has two roles. As a front end, it receives requests from clients, and passes each to
//! a back end that it does not suspect. As a back end, it executes requests on a store that all
//! back ends share. A request without an answer is sent again with the same ticket, so that it is
//! executed only once.
//!
//! The balancer is for comparing policies, and for seeing why a retry needs an idempotency key,
//! here called a *ticket*. It is not a proxy for other servers. More back ends give no more
//! throughput, because every request goes through one replicated log.
//!
//! # Start here
//!
//! [`Balancer`] is the protocol, and [`system`] has its model and its server. This example checks
//! every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = (tribunal_balancer::system().model)();
//! // Only n1 keeps the log, which leaves fewer states than Raft.
//! let bounds = Bounds::of(2).with(Limit::Operations, 1).with_setting(model.settings(), "log", 0);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # Policies
//!
//! | `--set policy=` | chooses the next back end |
//! |---|---|
//! | 0 | at random; a check has too few requests to test whether that is fair |
//! | 1 | by round robin |
//! | 2 | by weighted round robin, as nginx does; n1 has the setting `weight`, and all others 1 |
//! | 3 | by the fewest open requests |
//! | 4 | by consistent hashing (Karger et al., "Consistent Hashing and Random Trees", 1997) |
//!
//! A front end suspects a back end that misses several heartbeats. It passes the unanswered requests
//! of that back end to others, and sends it no more until it hears from it again. A request that is
//! only slow goes to the next back end. Under consistent hashing, it goes to the same one again.
//!
//! The report of a run has each back end's share of the requests, retries included. `served` in a
//! node's status is its count since its start.
//!
//! # After the faults
//!
//! At the end of a simulation, *Nothing Is Left Behind* requires that every healed node suspects
//! the nodes that are cut off. With a `patience` of 2 or more, it must trust the others again.

// This file has the messages and the state first, then the path of a request, and last the
// `Protocol` trait with its searches. A request takes this path:
//
//   front end    on_request -> dispatch                                     answer_client
//   back end                      `-> serve -> (store) -> on_store_outcomes ---^
//
// `host.is(name)` and `has_bug` are true only if that deliberate bug is turned on.

mod bugs;
mod exactly_once;
mod policy;
mod properties;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_own::failure_detector::FailureDetector;
use tribunal_own::folders::FolderGuard;
use tribunal_own::limits::{BATCH_LIMIT, QUEUE_IS_FULL, QUEUE_LIMIT, batch_length, is_queue_full};
use tribunal_own::objects::{Counter, CounterCall, Keyed, KeyedCall};
use tribunal_own::replicated::{self, COMPACT, LOG, ReplicaDisk};
use tribunal_own::{
    Bounds, Bug, Cluster, Disk, Embeds, Fix, Growth, Host, IS_ANSWERED, Judgement, Limit, Model,
    Node, NodeId, Outcome, Outcomes, Profile, Property, Protocol, Registration, Replicated,
    RequestId, Setting, Setup, Span, Subprotocol, settings,
};

use self::bugs::{NEVER_REFUSES, RETRY_MOVES_KEY};
use self::exactly_once::{ExactlyOnce, Ticket, Ticketed};
pub use self::policy::{Policy, Turns, by_key};
pub use tribunal_own::failure_detector;

/// Clients increment numbers under keys, which shows lost and repeated requests.
type KeyedCounters = Keyed<Counter>;
type KeyCall = KeyedCall<CounterCall>;
type CounterStore = Replicated<ExactlyOnce<KeyedCounters>>;

settings! {
    POLICY = "policy", 1 in 0..=4:
        "which back end is next: 0 random, 1 round robin, 2 weighted round robin, 3 fewest open \
         requests, 4 consistent hashing";
    WEIGHT = "weight", 5 in 1..=255:
        "weight of n1 under policy 2; all other back ends have 1";
    PATIENCE = "patience", 10 in 1..=255:
        "number of missed heartbeats after which a back end is suspected";
}

/// The maximum number of requests that are resent at one expiry of the timer. Each retry is one
/// more entry in the log, so a slow store would get slower still if all were repeated.
const RETRIES_MAX: usize = 32;

/// The messages between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A heartbeat.
    Alive,
    /// A front end passes a request to a back end.
    Serve(Ticketed<KeyCall>),
    /// The back end answers.
    Served(Ticket, i64),
    /// A message of the store.
    Store(replicated::Message<Ticketed<KeyCall>>),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Time to send a heartbeat, and to look for silent nodes.
    Beat,
    /// Time to ask another back end.
    Again,
    /// A timer of the store.
    Store(replicated::Timer),
}

/// A record on disk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Saved {
    /// The front end issues its first ticket since its start.
    Started,
    /// A record of the store.
    Store(replicated::Saved<Ticketed<KeyCall>>),
}

/// The state that survives a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    // The number of starts in which the front end has issued a ticket.
    starts: u64,
    store: ReplicaDisk<Ticketed<KeyCall>>,
}

impl Disk for Durable {
    type Saved = Saved;

    fn save(&mut self, saved: &Saved) {
        match saved {
            Saved::Started => self.starts += 1,
            Saved::Store(saved) => self.store.save(saved),
        }
    }
}

/// A client's request that the front end has not answered yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiting {
    request: RequestId,
    call: KeyCall,
    /// The back end that has the request. Before the first dispatch, this is `NodeId::default()`,
    /// which is no node.
    at: NodeId,
}

/// One node: a front end and a back end.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Balancer {
    /// Counts the heartbeats that each other node has missed.
    watch: FailureDetector,
    /// The state of the policy, such as the position in a round robin.
    turns: Turns,
    /// The start number in this front end's tickets. The first request after a restart raises it.
    starts: u64,
    /// The number of tickets that the front end has issued since its start.
    tickets: u64,
    /// The unanswered requests, by the numbers of their tickets.
    waiting: BTreeMap<u64, Waiting>,
    /// The back end's open requests to the store, each with the front end and the ticket to answer.
    serving: BTreeMap<RequestId, (NodeId, Ticket)>,
    /// The number of requests that the back end has received since its start. This count also gives
    /// each of them its id in `serving`.
    served: u64,
    /// This node's replica of the shared store.
    store: Subprotocol<CounterStore>,
}

impl Balancer {
    fn is_suspected(&self, node: NodeId, host: &Host<'_, Self>) -> bool {
        let patience = host.setting(PATIENCE.name);
        node != host.id() && self.watch.suspects(node, patience)
    }

    /// Passes a new request to the back end that the policy chooses, and a retry to the next one.
    /// With consistent hashing, a retry too goes to the back end of its key.
    fn dispatch(&mut self, number: u64, host: &mut Host<'_, Self>) {
        let Some(waiting) = self.waiting.get(&number) else {
            return;
        };
        let (key, previous) = (waiting.call.key, waiting.at);
        let nodes: Vec<NodeId> = host.nodes().collect();
        // A node never suspects itself, so `available` is never empty.
        let mut available = nodes.clone();
        available.retain(|node| !self.is_suspected(*node, host));

        let policy = Policy::from_host(host);
        let is_first_attempt = previous == NodeId::default();
        let at = if is_first_attempt {
            let mut open_requests: BTreeMap<NodeId, u64> = BTreeMap::new();
            for waiting in self.waiting.values() {
                *open_requests.entry(waiting.at).or_default() += 1;
            }
            // The seed for the random policy: the three parts of the request's ticket.
            let seed = (host.id(), self.starts, number);
            self.turns
                .next(policy, &nodes, &available, &open_requests, key, seed)
        } else if policy.is_by_key() && !host.setup().has_bug(RETRY_MOVES_KEY) {
            by_key(key, &nodes, &available, host.bug())
        } else {
            // Take the next available back end, and wrap around after the last.
            *available
                .iter()
                .find(|id| **id > previous)
                .unwrap_or(&available[0])
        };

        let Some(waiting) = self.waiting.get_mut(&number) else {
            return;
        };
        waiting.at = at;
        let ticket = Ticket {
            front: host.id(),
            start: self.starts,
            number,
        };
        let call = waiting.call;
        // All requests before the oldest waiting one are answered, so the store may forget them.
        let settled = self.waiting.keys().next().map_or(number, |first| first - 1);
        let request = Ticketed {
            ticket,
            settled,
            call,
        };
        match at == host.id() {
            true => self.serve(at, request, host),
            false => host.send(at, Message::Serve(request)),
        }
    }

    /// As a back end, passes a request from the front end `front` to the store.
    fn serve(&mut self, front: NodeId, request: Ticketed<KeyCall>, host: &mut Host<'_, Self>) {
        self.served += 1;
        let id = RequestId(self.served);
        self.serving.insert(id, (front, request.ticket));
        let outcomes = self.store.on_request(id, request, host);
        self.on_store_outcomes(outcomes, host);
    }

    /// As a back end, returns the store's results to the front ends that asked for them.
    fn on_store_outcomes(&mut self, outcomes: Outcomes<Option<i64>>, host: &mut Host<'_, Self>) {
        for (id, outcome) in outcomes {
            let Some((front, ticket)) = self.serving.remove(&id) else {
                continue;
            };
            if host.is("remembers-what-it-served") {
                self.serving.insert(id, (front, ticket));
            }
            // Send nothing if the store has failed, because the front end retries by itself. The
            // store returns `None` for a ticket that no client waits for any more.
            let Outcome::Ok(Some(returned)) = outcome else {
                continue;
            };
            match front == host.id() {
                true => self.answer_client(ticket, returned, host),
                false => host.send(front, Message::Served(ticket, returned)),
            }
        }
    }

    fn answer_client(&mut self, ticket: Ticket, returned: i64, host: &mut Host<'_, Self>) {
        // Ignore a response to a ticket from before a restart.
        if ticket.start == self.starts
            && let Some(waiting) = self.waiting.remove(&ticket.number)
        {
            host.answer(waiting.request, returned);
        }
    }

    fn retry(&mut self, number: u64, host: &mut Host<'_, Self>) {
        if host.is("retries-without-ticket")
            && let Some(waiting) = self.waiting.remove(&number)
        {
            self.tickets += 1;
            self.waiting.insert(self.tickets, waiting);
            return self.dispatch(self.tickets, host);
        }
        self.dispatch(number, host);
    }

    /// Sends the oldest unanswered requests again. The timer stays set only while there are any.
    fn retry_oldest(&mut self, host: &mut Host<'_, Self>) {
        let most = match host.setup().has_bug(NEVER_REFUSES) {
            true => usize::MAX,
            false => batch_length(RETRIES_MAX, host.setup()),
        };
        let numbers: Vec<u64> = self.waiting.keys().copied().take(most).collect();
        for number in numbers {
            host.set_timer(Timer::Again, Span::Retry);
            self.retry(number, host);
        }
    }

    /// Moves the requests that wait at suspected back ends to other back ends.
    fn drain_suspects(&mut self, host: &mut Host<'_, Self>) {
        let waits = self.waiting.iter();
        let stranded = waits.filter(|(_, waiting)| self.is_suspected(waiting.at, host));
        let stranded: Vec<u64> = stranded.map(|(number, _)| *number).collect();
        for number in stranded {
            if host.is("fails-what-may-be-done")
                && let Some(waiting) = self.waiting.remove(&number)
            {
                host.refuse(waiting.request, "the back end has failed");
            }
            self.dispatch(number, host);
        }
    }
}

impl Protocol for Balancer {
    const NAME: &'static str = "balancer";
    const ABOUT: &'static str = "load balancer for requests to back ends, with five policies";
    type Message = Message;
    type Timer = Timer;
    type Disk = Durable;
    type Object = KeyedCounters;

    fn start(disk: &Durable, host: &mut Host<'_, Self>) -> Self {
        host.set_timer(Timer::Beat, Span::Heartbeat);
        Balancer {
            watch: FailureDetector::default(),
            turns: Turns::default(),
            starts: disk.starts,
            tickets: 0,
            waiting: BTreeMap::new(),
            serving: BTreeMap::new(),
            served: 0,
            store: Subprotocol::start(&disk.store, host),
        }
    }

    fn on_request(&mut self, request: RequestId, call: KeyCall, host: &mut Host<'_, Self>) {
        let sizes = self.waiting.values().map(|_| size_of::<KeyCall>() as u64);
        if is_queue_full::<Self>(sizes, host.setup()) && !host.setup().has_bug(NEVER_REFUSES) {
            return host.refuse(request, QUEUE_IS_FULL);
        }

        // Tickets are numbered from 1 again after a restart, and the store would take them for
        // duplicates. So save a new start number before the first ticket.
        if self.tickets == 0 && !host.is("tickets-used-again") {
            self.starts += 1;
            host.save(Saved::Started);
        }
        self.tickets += 1;
        let waiting = Waiting {
            request,
            call,
            at: NodeId::default(),
        };
        if self.waiting.is_empty() {
            host.set_timer(Timer::Again, Span::Retry);
        }
        self.waiting.insert(self.tickets, waiting);
        self.dispatch(self.tickets, host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        self.watch.hear(from);
        match message {
            Message::Alive => {}
            Message::Serve(request) => self.serve(from, request, host),
            Message::Served(ticket, returned) => self.answer_client(ticket, returned, host),
            Message::Store(message) => {
                let outcomes = self.store.on_message(from, message, host);
                self.on_store_outcomes(outcomes, host);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, host: &mut Host<'_, Self>) {
        match timer {
            Timer::Beat => {
                host.set_timer(Timer::Beat, Span::Heartbeat);
                host.send_all(Message::Alive);
                let patience = host.setting(PATIENCE.name);
                self.watch.tick(host.peers(), patience);
                if !host.is("leaves-requests-at-suspects") {
                    self.drain_suspects(host);
                }
            }
            Timer::Again => self.retry_oldest(host),
            Timer::Store(timer) => {
                let outcomes = self.store.on_timer(timer, host);
                self.on_store_outcomes(outcomes, host);
            }
        }
    }

    fn properties() -> Vec<Property<Self>> {
        properties::properties()
    }

    const BUGS: &'static [Bug] = bugs::BUGS;
    const FIXES: &'static [Fix] = bugs::FIXES;
    const SETTINGS: &'static [Setting] = &[
        POLICY,
        WEIGHT,
        PATIENCE,
        LOG,
        COMPACT,
        QUEUE_LIMIT,
        BATCH_LIMIT,
    ];
    /// The behaviour that no search or simulation reaches, which reports list. The log waits before
    /// it repeats a large call, but the balancer's calls are all small.
    const UNSEARCHED: Option<&'static str> = Some("calls so large that their repetition must wait");
    const STORED_SETTINGS: &'static [Setting] = &[LOG];

    /// Says how a server treats a node that starts with an empty data folder, and so may have lost
    /// its data.
    fn folder_guard(setup: &Setup) -> FolderGuard {
        // With `log=0`, n1 keeps the log by itself, so a node may answer clients without any peer.
        FolderGuard::for_node(setup.setting(LOG.name) == 0)
    }

    /// The predefined searches. Each has a name, its bounds, and the kind of bug that it finds.
    fn profiles() -> Vec<Profile> {
        // `policy` is a number from the table at the top. Unless a search overrides it, only n1
        // keeps the log, and one missed heartbeat is enough for a suspicion.
        let bounds = |nodes, policy, operations, timers| {
            let bounds = Bounds::of(nodes)
                .with_setting(Self::SETTINGS, LOG.name, 0)
                .with_setting(Self::SETTINGS, PATIENCE.name, 1)
                .with_setting(Self::SETTINGS, POLICY.name, policy);
            let bounds = bounds.with(Limit::Operations, operations);
            bounds.with(Limit::Timers, timers)
        };
        let weight = bounds(3, 2, 2, 0).with_setting(Self::SETTINGS, WEIGHT.name, 2);
        let raft = bounds(3, 1, 1, 1).with_setting(Self::SETTINGS, LOG.name, 1);
        let slow = bounds(3, 4, 1, 1).with_setting(Self::SETTINGS, PATIENCE.name, 2);
        let copies = bounds(2, 1, 2, 0).with(Limit::Crashes, 1);
        vec![
            Profile::new("copies", copies.with(Limit::Duplicates, 1))
                .finds("a duplicate request is executed twice"),
            Profile::new("raft", raft).finds("as in `run`, Raft replicates the log of the store"),
            Profile::new("chance", bounds(3, 0, 1, 2).with(Limit::InFlight, 3))
                .finds("requests go to random back ends"),
            Profile::new("turn", bounds(3, 1, 2, 0)).finds("round robin is not fair"),
            Profile::new("weight", weight).finds("back ends get the wrong share of requests"),
            Profile::new("least", bounds(3, 3, 2, 0)).finds("a busy back end gets more requests"),
            Profile::new("key", bounds(3, 4, 1, 2).with(Limit::InFlight, 3))
                .finds("too many keys move when a back end fails"),
            Profile::new("slow", slow).finds("a key moves although no back end is suspected"),
            Profile::new("crash", bounds(3, 1, 2, 0).with(Limit::Crashes, 1))
                .finds("a request is lost or repeated in a crash"),
            Profile::new("suspects", bounds(2, 1, 1, 1).with(Limit::Reads, 1))
                .finds("a request stays with a suspected back end"),
            Profile::new("answers", bounds(2, 1, 2, 0))
                .judging(IS_ANSWERED)
                .finds("a client never receives a response"),
        ]
    }

    /// Returns whether the nodes in `core` must serve on their own. They are healed and connected,
    /// and all others are cut off. The store needs a majority.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() > cluster.size() / 2
    }

    /// Checks *Nothing Is Left Behind*: the nodes in `core` suspect all others, and trust each
    /// other if `patience` allows it. Their replicas of the store must agree too.
    fn left_behind(model: &Model<Self>, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        let patience = model.bounds().setting(Self::SETTINGS, PATIENCE.name);
        for front in core {
            // `believed` is the node's state in memory.
            let watch = &cluster.believed(*front).watch;
            for back in cluster.nodes() {
                let is_healed = core.contains(&back);
                let is_suspected = watch.suspects(back, patience);
                match (is_healed, is_suspected) {
                    (false, false) => {
                        return Err(format!("{front} does not suspect {back}, which is cut off"));
                    }
                    // With a patience of 1, a node suspects all others after each of its own
                    // heartbeats.
                    (true, true) if patience >= 2 => {
                        return Err(format!("{front} still suspects {back}, which is healed"));
                    }
                    _ => {}
                }
            }
        }
        replicated::copies_agree(cluster, core)
    }

    fn growth(setup: &Setup) -> Growth {
        replicated::log_growth(setup)
    }

    /// Once the faults have ended, every waiting client can be answered within two timeouts.
    const ANSWERS_AFTER: Option<u8> = Some(2);
    /// Every hundredth simulation has about 200 operations.
    const HAS_LONG_SEEDS: bool = true;
    const HAS_LEADERS: bool = true;

    fn leads(&self) -> bool {
        self.store.leads()
    }

    /// Returns the node's position in the log and a digest of its store, which runs compare between
    /// nodes.
    fn copy(&self) -> Option<(u64, u64)> {
        self.store.copy()
    }

    fn served(&self) -> Option<u64> {
        Some(self.served)
    }
}

impl Embeds<Node<CounterStore>> for Balancer {
    fn message(message: replicated::Message<Ticketed<KeyCall>>) -> Message {
        Message::Store(message)
    }

    fn timer(timer: replicated::Timer) -> Timer {
        Timer::Store(timer)
    }

    fn saved(saved: replicated::Saved<Ticketed<KeyCall>>) -> Saved {
        Saved::Store(saved)
    }
}

/// Returns the system for the command line. It is compiled here so that other crates need not
/// compile it.
pub fn system() -> Registration {
    Registration::new::<Balancer>()
}

#[doc(hidden)] // former names
pub use self::failure_detector as watch;
