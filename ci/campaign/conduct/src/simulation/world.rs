//! The running cluster, as the policy's `World`. Its methods block, and the harness's other threads
//! run while they wait for the rest.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tribunal_cluster::live::LiveCluster;
use tribunal_nemesis::Node;
use tribunal_nemesis::switch::HARNESS;
use tribunal_nemesis::switch::streams::{HeldStream, StreamId, StreamNetwork};
use tribunal_nemesis::virtual_time::{Pace, Request, Stall};
use tribunal_plan::Plan;
use tribunal_report::simulation::{EpisodeEvent, MessageFate};
use tribunal_scripts::episodes::{Call, Crash, Cut, Faults, Held, Key, Outcome, StallPoint, World};
use tribunal_terminal::interrupt::Interrupt;

use super::clients::Clients;
use super::faults::FaultBook;
use super::log::{EventLog, lane};

/// The most rounds of messages between clients and nodes in which no time passes. They may talk
/// without end.
const CLIENT_ROUNDS_MAX: u32 = 1_000;

/// The real time after the time limit at which an episode is cut short. Next to a node that spins,
/// virtual time is no faster than real time.
const OVERTIME_MAX: Duration = Duration::from_secs(5);

/// The virtual time between two looks at the real clock, each of which stops the harness.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

pub struct SimulatedCluster {
    pub live: Arc<LiveCluster>,
    pub network: StreamNetwork,
    pub clients: Clients,
    pub faults: FaultBook,
    pub log: EventLog,
    /// The number of chunks that were delivered between nodes.
    pub messages: u64,
    /// The first failure of the harness, which ends the episodes.
    pub failure: Option<anyhow::Error>,
    /// The calls that have ended, and that the policy has not taken.
    outcomes: Vec<(u64, Outcome)>,
    /// The node that has a stall, and whether it hangs in it.
    stall: Option<(Node, bool)>,
    pub paused: Option<Node>,
    interrupt: Interrupt,
    /// The real time at which the episodes are cut short, and the virtual time of the next look.
    cut_off: Option<(SystemTime, Instant)>,
    is_cut_off: bool,
}

fn is_between_nodes(stream: &HeldStream) -> bool {
    stream.link.from != HARNESS && stream.link.to != HARNESS
}

impl SimulatedCluster {
    pub fn new(
        plan: &Plan,
        live: Arc<LiveCluster>,
        network: StreamNetwork,
        interrupt: Interrupt,
    ) -> anyhow::Result<Self> {
        let ends_at = plan.faults.simulation.as_ref().and_then(|it| it.ends_at);
        Ok(SimulatedCluster {
            cut_off: ends_at.map(|end| (end + OVERTIME_MAX, Instant::now())),
            is_cut_off: false,
            clients: Clients::new(plan, Arc::clone(&live.run))?,
            faults: FaultBook::new(plan, Arc::clone(&live)),
            log: EventLog::new(&live.run),
            live,
            network,
            messages: 0,
            failure: None,
            outcomes: Vec::new(),
            stall: None,
            paused: None,
            interrupt,
        })
    }

    /// Returns whether a node has crashed, or the harness or the user's programs have failed.
    pub fn has_failed(&self) -> bool {
        let run = &self.live.run;
        self.failure.is_some()
            || self.live.restarts().has_given_up_any()
            || run.entry.failure().is_some()
            || run.system.gives_up().is_some()
    }

    pub fn begin_episode(&mut self, number: u32, kind: &str) {
        self.log.begin(number, kind, self.network.count_sent());
        self.note(self.faults.describe_cut());
        self.network.retransmit();
    }

    pub fn end_episode(&mut self) {
        for stream in Vec::from_iter(self.network.held().filter(is_between_nodes)) {
            self.note(self.log.describe(&stream, MessageFate::Held));
        }
        self.log.end();
    }

    pub fn note(&mut self, event: EpisodeEvent) {
        self.log.add(event, self.network.count_sent());
    }

    /// Keeps the first error of the harness.
    pub fn keep<T>(&mut self, result: Result<T, impl Into<anyhow::Error>>) -> Option<T> {
        result
            .map_err(|error| _ = self.failure.get_or_insert(error.into()))
            .ok()
    }

    /// Lets all threads run, for at most this time, and then until they rest again.
    pub fn pass(&mut self, time: Duration, pace: Pace) {
        self.look_at_real_time();
        let mut time = time;
        for _ in 0..CLIENT_ROUNDS_MAX {
            let rest = self.network.await_rest(time, pace, self.clients.bell());
            let Some(rest) = self.keep(rest) else {
                return;
            };
            time = Duration::ZERO;
            if rest.has_stalled
                && let Some((node, _)) = self.stall
            {
                self.stall = Some((node, true));
                self.note(EpisodeEvent::Stall { node: lane(node) });
            }

            let has_ended = self.take_ended_calls();
            if !self.deliver_to_and_from_clients() && !rest.has_answered && !has_ended {
                return;
            }
        }
    }

    fn look_at_real_time(&mut self) {
        if let Some((end, next_look)) = &mut self.cut_off
            && Instant::now() >= *next_look
        {
            *next_look = Instant::now() + LOOK_INTERVAL;
            self.is_cut_off = SystemTime::now() >= *end;
        }
    }

    pub fn settle(&mut self) {
        self.pass(Duration::ZERO, Pace::Flow);
    }

    /// Returns whether there was anything to deliver.
    fn deliver_to_and_from_clients(&mut self) -> bool {
        let of_clients = self.network.held().filter(|it| !is_between_nodes(it));
        let streams = Vec::from_iter(of_clients.map(|stream| stream.id));
        for &stream in &streams {
            while self.network.describe(stream).is_some() {
                self.network.deliver(stream);
            }
        }
        !streams.is_empty()
    }

    /// Returns whether any call has ended. Its client may then close, which wakes the driver.
    fn take_ended_calls(&mut self) -> bool {
        let ended = self.clients.take_ended();
        let ended = self.keep(ended).unwrap_or_default();
        let has_ended = !ended.is_empty();
        for (call, outcome, event) in ended {
            self.outcomes.push((call, outcome));
            self.note(event);
        }
        has_ended
    }

    /// Notes a timer at each node that has sent something since `sent_before` chunks were.
    fn note_timers(&mut self, sent_before: u64) {
        let senders = self.network.senders_since(sent_before);
        for node in BTreeSet::from_iter(senders.filter(|node| *node != HARNESS)) {
            self.log
                .add(EpisodeEvent::Timer { node: lane(node) }, sent_before);
        }
    }

    /// Gives the first chunk of a stream to its receiver's kernel. Returns false if there is none.
    fn hand_over(&mut self, stream: StreamId) -> bool {
        let Some(held) = self.network.describe(stream) else {
            return false;
        };
        let fate = match held.bytes {
            Some(_) if held.is_orphan => MessageFate::Late,
            _ => MessageFate::Delivered,
        };
        self.note(self.log.describe(&held, fate));
        self.messages += 1;
        self.network.deliver(stream);
        true
    }

    /// Changes each of these streams, and then lets the nodes react.
    fn change_streams(&mut self, streams: &[StreamId], change: impl Fn(&mut Self, StreamId)) {
        for stream in streams {
            change(self, *stream);
        }
        if !streams.is_empty() {
            self.settle();
        }
    }
}

impl World for SimulatedCluster {
    type Stream = StreamId;

    fn now(&self) -> Duration {
        self.live.run.now()
    }

    fn is_over(&self) -> bool {
        self.has_failed() || self.interrupt.is_set() || self.is_cut_off
    }

    fn begin_part(&mut self, name: &str) {
        let name = name.to_owned();
        self.note(EpisodeEvent::Part { name });
    }

    fn wait(&mut self, until: Duration) {
        let news = |world: &Self| {
            (
                world.network.count_sent(),
                world.outcomes.len(),
                world.stall,
            )
        };
        let (before, deadline) = (
            news(self),
            Instant::now() + until.saturating_sub(self.now()),
        );
        while news(self) == before && self.failure.is_none() {
            match deadline.checked_duration_since(Instant::now()) {
                Some(time) if !time.is_zero() => self.pass(time, Pace::Flow),
                _ => return,
            }
        }
        self.note_timers(before.0);
    }

    fn jump(&mut self, by: Duration) {
        let sent_before = self.network.count_sent();
        let ms = by.as_secs_f64() * 1e3;
        self.note(EpisodeEvent::Jump { ms });
        self.pass(by, Pace::Jump);
        self.note_timers(sent_before);
    }

    fn held(&self) -> Vec<Held<StreamId>> {
        let streams = self.network.held().filter(is_between_nodes);
        Vec::from_iter(streams.map(|stream| Held {
            stream: stream.id,
            from: stream.link.from,
            to: stream.link.to,
            has_data: stream.bytes.is_some(),
            is_orphan: stream.is_orphan,
            number: stream.sent.number,
        }))
    }

    fn count_sent(&self) -> u64 {
        self.network.count_sent()
    }

    fn deliver(&mut self, stream: StreamId) {
        self.hand_over(stream);
        self.settle();
    }

    fn flush(&mut self, streams: &[StreamId]) {
        self.change_streams(streams, |world, stream| while world.hand_over(stream) {});
    }

    fn reset(&mut self, streams: &[StreamId]) {
        self.change_streams(streams, |world, stream| {
            if let Some(held) = world.network.describe(stream) {
                world.note(world.log.describe(&held, MessageFate::Lost));
            }
            world.network.reset(stream);
        });
    }

    fn sever(&mut self, streams: &[StreamId]) {
        self.change_streams(streams, |world, stream| {
            if let Some(HeldStream { link, .. }) = world.network.describe(stream) {
                let (from, to) = (lane(link.from), lane(link.to));
                world.note(EpisodeEvent::Sever { from, to });
            }
            world.network.sever(stream);
        });
    }

    fn fresh_key(&mut self) -> Key {
        self.clients.fresh_key()
    }

    fn call(&mut self, node: Node, call: Call, key: Key) -> Option<u64> {
        let (number, event) = self.clients.begin(node, call, key)?;
        self.note(event);
        self.settle();
        Some(number)
    }

    fn count_open_calls(&self, node: Node) -> usize {
        self.clients.count_open(node)
    }

    fn take_outcomes(&mut self) -> Vec<(u64, Outcome)> {
        std::mem::take(&mut self.outcomes)
    }

    fn allows(&mut self, faults: &Faults) -> bool {
        self.faults.allows(faults)
    }

    fn set_cut(&mut self, cut: Option<&Cut>) {
        let changed = self.faults.set_cut(cut);
        if self.keep(changed) == Some(true) {
            self.note(self.faults.describe_cut());
        }
    }

    fn set_paused(&mut self, node: Option<Node>) {
        if node == self.paused {
            return;
        }
        for (node, is_paused) in [(self.paused, false), (node, true)] {
            if let Some(node) = node {
                self.keep(Request::SetPaused(node, is_paused).send());
            }
        }

        self.paused = node;
        let recorded = self.faults.set_paused(node);
        self.keep(recorded);
        self.note(EpisodeEvent::Pause {
            node: node.map(lane),
        });
        self.settle();
    }

    fn restart(&mut self, nodes: &[Node], crash: Crash) {
        let restarted = self.crash_and_start(nodes, crash);
        self.keep(restarted);
    }

    fn set_clock(&mut self, node: Node, share: f64) {
        let changed = self.faults.set_clock(node, share);
        self.keep(changed);
    }

    fn set_stall(&mut self, node: Node, point: Option<StallPoint>) {
        let stall = point.map(|point| Stall {
            awaits_name_change: point.awaits_name_change,
            passing_calls: point.passing_calls,
        });
        self.stall = stall.map(|_| (node, false));
        self.keep(Request::SetStall(node, stall).send());
        self.settle();
    }

    fn has_stalled(&self) -> bool {
        self.stall.is_some_and(|(_, hangs)| hangs)
    }
}
