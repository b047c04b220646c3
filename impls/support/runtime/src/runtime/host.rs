//! The main loop of a server: the task that owns the node's state machine, feeds it inputs, and
//! carries out its outputs.
//!
//! A *persist* is a write to disk that the state machine requests. The *gate* holds messages and
//! responses back until the persists before them are durable. A *frame* is a batch of persists that
//! is written to the journal, and synced, together. Only one frame is in flight at a time.
//!
//! ```text
//!  wait for inputs, an expired timer, or the disk
//!    ─> step the machine with each; its outputs go to the gate
//!    ─> outputs that need no persist leave
//!    ─> if no frame is in flight, all pending persists become one
//!  the frame is durable
//!    ─> the machine is notified; outputs that waited for it leave, in order
//! ```
//!
//! This task never waits for a peer or a client: a full queue drops an output. It waits for the disk
//! only if far too much is pending (`backlog.rs`).
//!
//! The loop also has three hooks for the harness:
//!
//! - The node records all inputs and outputs in a *trace*, for a later check.
//! - The harness can set a *crash point*, at which the node ends its own process (`crash_hook.rs`).
//! - The harness can *script* the node: it supplies all inputs, and collects the outputs
//!   (`scripted.rs`).

mod backlog;
mod choice_source;
mod claim_log;
mod clients;
mod crash_hook;
mod dispatch;
pub(super) mod scripted;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::pin::pin;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until};
use tribunal_machine::{NodeId, RequestId, View};

use self::backlog::Backlog;
use self::choice_source::ChoiceSource;
use self::claim_log::ClaimLog;
use self::crash_hook::CrashHook;
use self::dispatch::Outgoing;
use self::scripted::SentOutput;
use super::client_server::ReplyTo;
use super::clock::NodeClock;
use super::crash::CrashPoint;
use super::event::HostEvent;
use super::gate::{GateMark, OutputGate};
use super::journal::DynJournal;
use super::peers::PeerLinks;
use super::reliable::ReliableLinks;
use super::timers::TimerQueue;
use super::writer::JournalWriter;
use super::{Mutant, NodeError, Options};
use crate::trace::{NodeConfig, Recorder};
use crate::untyped::{
    BoxValue, DynConfig, DynDurable, DynInput, DynMachine, DynOutput, DynTimer, ServiceType,
};

/// The maximum number of steps before their outputs leave.
const INPUTS_MAX: usize = 256;

/// The minimum interval between checks of the state machine's leadership and members. A check after
/// every step would cost a busy node 5 % of its throughput.
const LEADER_POLL: Duration = Duration::from_millis(1);

/// A request for the node's status. The status is taken when the request arrives, and is sent once
/// all earlier outputs have left.
struct StatusRequest {
    /// The end of the gate's queue when the request arrived.
    after: GateMark,
    origin: ReplyTo,
    view: View,
    /// The time at which the node became leader, if it leads.
    led_since: Option<Instant>,
    /// True if the node is repairing its data, so that further damage could lose some.
    is_repairing: bool,
    /// The number of requests that the node has executed, if the nodes share the work.
    requests_served: Option<u64>,
}

/// The recovered data and the configuration from which a state machine starts.
pub(super) struct Recovered {
    pub journal: DynJournal,
    /// The durable state that was read from the journal into memory.
    pub durable: Box<dyn DynDurable>,
    /// The options with which the node was started, as a trace records them.
    pub node_config: NodeConfig,
    /// The state machine's own configuration.
    pub config: DynConfig,
    /// The answers to the state machine's free choices (such as a vote) during its start. They are
    /// given if a harness supplies all inputs of the node (`scripted.rs`), and are random
    /// otherwise.
    pub chosen: Option<Vec<u8>>,
}

/// Runs a state machine, and connects it to its timers, journal, peers and clients.
pub(super) struct MachineHost {
    node: NodeId,
    /// The protocol's functions for decoding and encoding, without their types.
    service: &'static ServiceType,
    /// The number of times that this node has started.
    incarnation: u64,
    machine: Box<dyn DynMachine>,
    gate: OutputGate<BoxValue, Outgoing>,
    /// Measures the persists that wait for a frame.
    backlog: Backlog,
    timers: TimerQueue<Box<dyn DynTimer>>,
    clock: NodeClock,
    writer: JournalWriter,
    peers: PeerLinks,
    /// Acknowledges and resends messages. `None` unless the state machine assumes reliable links.
    reliable: Option<ReliableLinks>,
    /// Answers the state machine's nondeterministic choices.
    choices: ChoiceSource,
    /// For a protocol with ordered connections (*sessions*), the number of the session with each
    /// peer that was last reported to the state machine as up.
    sessions: BTreeMap<NodeId, u64>,
    /// The messages that the node has sent to itself. They bypass the network.
    to_self: VecDeque<BoxValue>,
    /// The reply destinations of the requests that are not answered yet.
    waiting: HashMap<RequestId, ReplyTo>,
    /// The number of the next request, from which its id is made.
    request_next: u64,
    status_queue: VecDeque<StatusRequest>,
    /// Writes the trace, if the node has one.
    recorder: Recorder,
    /// Logs votes and decisions, which the harness compares across nodes.
    claims: ClaimLog,
    /// The seeded bug of the runtime itself, if any.
    mutant: Option<Mutant>,
    /// The epoch (a term or ballot) that the machine leads, and the time when it began.
    leads: Option<(u64, Instant)>,
    /// The time of the last check of leadership.
    last_poll: Instant,
    crash: CrashHook,
    /// The captured outputs, if a harness scripts this node.
    captured: Option<Vec<SentOutput>>,
}

impl MachineHost {
    /// Recovers the machine from its journal, and starts the thread that writes to it.
    pub(super) fn start(
        options: &Options,
        service: &'static ServiceType,
        recovered: Recovered,
        clock: NodeClock,
        peers: PeerLinks,
        recorder: Recorder,
    ) -> std::io::Result<Self> {
        let Recovered {
            journal,
            durable,
            node_config,
            config,
            chosen,
        } = recovered;
        let incarnation = journal.recovery.incarnation;
        let seed = mix_seed(options.seed, options.node, incarnation);
        let mut choices = chosen.map_or(ChoiceSource::random(seed), ChoiceSource::given);
        let machine = choices.during(|choices| {
            // The trace begins with the node's options and its number of starts.
            let start_info = (&recorder, &node_config, incarnation);
            durable.recover(config, clock.read(), start_info, choices)
        });

        let is_reliable = (service.kind.assumptions)().links.are_reliable();
        let mut host = MachineHost {
            node: options.node,
            service,
            incarnation,
            machine,
            gate: OutputGate::new(options.mutant),
            backlog: Backlog::default(),
            timers: TimerQueue::new(options.spans, seed),
            clock,
            writer: JournalWriter::start(journal, options.disk, seed, recorder.clone())?,
            peers,
            reliable: is_reliable.then(|| ReliableLinks::new(incarnation)),
            choices,
            sessions: BTreeMap::new(),
            to_self: VecDeque::new(),
            waiting: HashMap::new(),
            request_next: 0,
            status_queue: VecDeque::new(),
            recorder,
            claims: ClaimLog::new(service),
            mutant: options.mutant,
            leads: None,
            last_poll: Instant::now(),
            crash: CrashHook::default(),
            captured: None,
        };
        host.take_outputs();
        host.claims.after_steps(&*host.machine);
        Ok(host)
    }

    /// Runs the machine until `stop`, or until the disk fails.
    pub(super) async fn run(
        mut self,
        mut events: mpsc::Receiver<HostEvent>,
        stop: &Notify,
    ) -> Result<(), NodeError> {
        let mut batch = Vec::with_capacity(INPUTS_MAX);
        let mut alarm = pin!(sleep_until(Instant::now()));
        loop {
            if !self.crash.is_reached() {
                self.flush_outputs()?;
            }
            // The crash point may have been reached in the previous turn, or by that flush.
            self.crash_if_reached().await;

            self.begin_next_frame();
            if self.crash.is_reached() {
                continue;
            }
            // The backlog counts only the persists that no frame has taken.
            if self.gate.waiting() == 0 {
                self.backlog.clear();
            }

            // Wait for the next input. A node stalls if far too much waits for its disk. It then
            // takes no events and fires no timers. Reliable links still resend.
            let takes_inputs = !self.backlog.stalls_node();
            let resend = self.reliable.as_ref().and_then(ReliableLinks::deadline);
            let expiry = self.timers.next().filter(|_| takes_inputs);
            let deadline = expiry.into_iter().chain(resend).min();
            if let Some(deadline) = deadline
                && deadline != alarm.deadline()
            {
                alarm.as_mut().reset(deadline);
            }
            tokio::select! {
                biased;
                () = stop.notified() => break,
                done = self.writer.done() => {
                    done?;
                    self.on_frame_durable();
                    if self.crash.is_reached() {
                        continue;
                    }
                }
                _ = events.recv_many(&mut batch, INPUTS_MAX), if takes_inputs => {}
                () = &mut alarm, if deadline.is_some() => {}
            }

            for event in batch.drain(..) {
                self.on_event(event)?;
            }
            // After a stall, the messages that have waited come first: they may restart the timers.
            while takes_inputs && let Some(timer) = self.timers.pop(Instant::now()) {
                self.step(DynInput::Timer(timer));
            }
            self.claims.after_steps(&*self.machine);
        }
        self.writer.stop();
        Ok(self.recorder.stop()?)
    }

    /// Hands the next frame to the disk, unless the node is to crash before writing it.
    fn begin_next_frame(&mut self) {
        // To crash at a certain persist, each persist needs a frame of its own.
        let crashes_at_persist = self.crash.point().is_some_and(CrashPoint::is_persist);
        let persists_max = if crashes_at_persist { 1 } else { usize::MAX };
        let Some(frame) = self.gate.take_frame(persists_max) else {
            return;
        };

        self.crash.count_new_frame(&frame, self.service);
        if !self.crash.is_reached() {
            self.claims.on_write(&frame);
            self.writer.write(frame);
        }
    }

    /// Tells the state machine that the frame is durable, unless the node is to crash first.
    fn on_frame_durable(&mut self) {
        self.claims.on_durable();
        self.peers.count_write();
        let count = self.gate.frame_durable();

        self.crash.count_durable_frame();
        if !self.crash.is_reached() {
            self.step(DynInput::Persisted(count));
        }
    }

    fn on_event(&mut self, event: HostEvent) -> Result<(), NodeError> {
        match event {
            HostEvent::Message { from, message } => self.step(DynInput::Message { from, message }),
            HostEvent::Packet { from, packet } => self.on_packet(from, &packet),
            HostEvent::Link { peer, session } => {
                match session {
                    Some(session) => self.sessions.insert(peer, session),
                    None => self.sessions.remove(&peer),
                };
                let up = session.is_some();
                self.step(DynInput::Link { peer, up });
            }
            HostEvent::PeerReplaced { peer } => {
                if let Some(links) = &mut self.reliable {
                    links.forget(peer);
                }
            }
            HostEvent::Fatal(error) => return Err(error),
            HostEvent::Client { origin, call } => self.on_call(origin, call),
        }
        Ok(())
    }

    /// Handles a packet of the reliable links, which may hold the next message, or only an
    /// acknowledgement.
    fn on_packet(&mut self, from: NodeId, packet: &[u8]) {
        let Some(links) = &mut self.reliable else {
            return;
        };
        let read = self.service.kind.read_message;
        let message = links.receive(from, packet);
        match message.and_then(|bytes| bytes.map(read).transpose()) {
            Ok(Some(message)) => self.step(DynInput::Message { from, message }),
            Ok(None) => {}
            Err(error) => tracing::error!(%from, %error, "a message could not be read"),
        }
    }

    /// Gives the state machine one input, takes its outputs, and logs a change of its leadership.
    fn step(&mut self, input: DynInput) {
        let is_timer_or_link = matches!(input, DynInput::Timer(_) | DynInput::Link { .. });
        let (clock, recorder) = (self.clock.read(), &self.recorder);
        (self.choices).during(|choices| self.machine.step(clock, input, recorder, choices));
        self.take_outputs();

        // A leader that steps down at a timer or a link event has lost touch with its peers. Check
        // at once after such an input, so that the log can name that cause. Only a protocol with
        // epochs has a function that describes them.
        if let Some(describe_epoch) = self.service.epoch
            && (is_timer_or_link || self.last_poll.elapsed() >= LEADER_POLL)
        {
            self.last_poll = Instant::now();
            let view = self.machine.view();
            self.peers.follow_members(view.members.as_ref());
            self.log_leadership(view, describe_epoch, is_timer_or_link);
        }
    }

    /// Logs when the machine begins to lead, and when it steps down. If a timer or a broken link is
    /// the cause, it could not reach a quorum.
    fn log_leadership(
        &mut self,
        view: View,
        describe_epoch: fn(u64) -> String,
        is_timer_or_link: bool,
    ) {
        let View {
            epoch,
            leads,
            members,
            ..
        } = view;
        let epoch_led_before = self.leads.map(|(led, _)| led);
        if epoch_led_before == leads.then_some(epoch) {
            return;
        }
        self.leads = leads.then(|| (epoch, Instant::now()));
        let is_removed = members.is_some_and(|members| !members.voters.contains(&self.node));
        match epoch_led_before {
            _ if leads => {
                tracing::info!(target: "claim", "became leader of {}", describe_epoch(epoch))
            }
            Some(led) if led < epoch => {
                tracing::info!("stepped down: {} began", describe_epoch(epoch))
            }
            _ if is_removed => tracing::info!("stepped down: it was removed from the cluster"),
            _ if is_timer_or_link => tracing::info!("stepped down: cannot reach a quorum"),
            _ => tracing::info!("stepped down"),
        }
    }

    /// Performs the machine's timer outputs at once, and passes the others to the gate.
    fn take_outputs(&mut self) {
        // The `gate` of an output says whether it must wait for earlier persists.
        for output in self.machine.take() {
            match output {
                DynOutput::Persist(records) => {
                    self.backlog.add(&*records);
                    self.gate.persist(records);
                }
                DynOutput::Send { to, message, gate } => {
                    let session = self.sessions.get(&to).copied();
                    let send = Outgoing::Send {
                        to,
                        message,
                        session,
                    };
                    self.gate.push(send, gate);
                }
                DynOutput::Answer { id, outcome, gate } => {
                    self.gate.push(Outgoing::Answer { id, outcome }, gate);
                }
                DynOutput::SetTimer { timer, span } => self.timers.set(timer, span, Instant::now()),
                DynOutput::CancelTimer(timer) => self.timers.cancel(&timer),
            }
        }
    }
}

/// Derives a seed that differs for each node and incarnation.
fn mix_seed(seed: u64, node: NodeId, incarnation: u64) -> u64 {
    let salt = u64::from(node.0) << 48 ^ incarnation;
    // SplitMix64's finalizer: similar seeds give unrelated numbers.
    let mut mixed = seed ^ salt.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
