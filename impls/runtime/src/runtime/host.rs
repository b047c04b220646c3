//! The task that owns the machine and steps it.
//!
//! ```text
//!  wait for inputs, an expired timer, or the disk
//!    ─> step the machine with each; its outputs go to the gate
//!    ─> outputs that need no persist leave
//!    ─> if no frame is in flight, all pending persists become one
//!  the frame is durable
//!    ─> the machine is told; outputs that waited for it leave, in order
//! ```
//!
//! This task never waits for a peer, a client or the disk: a full queue drops an output.

mod leaving;
pub(super) mod led;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::pin::pin;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until};
use tribunal_machine::{NodeId, RequestId, View};

use self::leaving::{Departure, Doom};
use self::led::Departed;
use super::clock::OwnClock;
use super::crash::{CrashAfter, CrashPoint};
use super::event::{ClientCall, Event};
use super::gate::{Gatekeeper, Mark};
use super::journal::Log;
use super::peers::Peers;
use super::port::Origin;
use super::timers::Timers;
use super::writer::Writer;
use super::{Mutant, NodeError, Options};
use crate::service::Body;
use crate::trace::Recorder;
use crate::untyped::{Actor, Config, Input, Opaque, Output, Served, Timer};

/// The maximum number of steps before their outputs leave.
const INPUTS_MAX: usize = 256;

const FRAME_PERSISTS_MAX: usize = 4096;

/// The minimum interval between checks whether the machine leads. A check after every step would
/// cost a busy node 5 % of its throughput.
const LOOK: Duration = Duration::from_millis(1);

/// A request for the node's status, which is answered once all earlier outputs have left.
struct Inquiry {
    after: Mark,
    origin: Origin,
    view: View,
    led_since: Option<Instant>,
    repairs: bool,
}

pub(super) struct Host {
    node: NodeId,
    served: &'static Served,
    incarnation: u64,
    machine: Box<dyn Actor>,
    gate: Gatekeeper<Opaque, Departure>,
    timers: Timers<Box<dyn Timer>>,
    clock: OwnClock,
    writer: Writer,
    peers: Peers,
    /// The sessions that the machine knows of.
    sessions: BTreeMap<NodeId, u64>,
    to_self: VecDeque<Opaque>,
    waiting: HashMap<RequestId, Origin>,
    request_next: u64,
    inquiries: VecDeque<Inquiry>,
    recorder: Recorder,
    mutant: Option<Mutant>,
    /// The epoch that the machine leads, and the time when it began.
    leads: Option<(u64, Instant)>,
    /// The time of the last check.
    looked: Instant,
    /// The place where the node should crash.
    crash: Option<CrashPoint>,
    /// Whether the frame in flight contains a record of the kind for that crash.
    writes_kind: bool,
    /// The node has reached that place, and waits until its last outputs reach the kernel.
    doomed: Option<Doom>,
    /// The outputs for the harness that leads this node, if one does.
    caught: Option<Vec<Departed>>,
}

impl Host {
    /// Recovers the machine from its journal, and starts the thread that writes to it.
    pub(super) fn start(
        options: &Options,
        served: &'static Served,
        config: Config,
        journal: Log,
        clock: OwnClock,
        peers: Peers,
        recorder: Recorder,
    ) -> std::io::Result<Self> {
        let incarnation = journal.recovery.incarnation;
        let start = (&recorder, &options.role(), incarnation);
        let seed = mix_seed(options.seed, options.node, incarnation);
        let mut host = Host {
            node: options.node,
            served,
            incarnation,
            machine: journal.memory.recover(config, clock.read(), start),
            gate: Gatekeeper::new(options.mutant),
            timers: Timers::new(options.spans, seed),
            clock,
            writer: Writer::start(journal, options.disk, seed, recorder.clone())?,
            peers,
            sessions: BTreeMap::new(),
            to_self: VecDeque::new(),
            waiting: HashMap::new(),
            request_next: 0,
            inquiries: VecDeque::new(),
            recorder,
            mutant: options.mutant,
            leads: None,
            looked: Instant::now(),
            crash: None,
            writes_kind: false,
            doomed: None,
            caught: None,
        };
        host.collect();
        Ok(host)
    }

    /// Runs the machine until `stop`, or until the disk fails.
    pub(super) async fn run(
        mut self,
        mut events: mpsc::Receiver<Event>,
        stop: &Notify,
    ) -> Result<(), NodeError> {
        let mut batch = Vec::with_capacity(INPUTS_MAX);
        let mut alarm = pin!(sleep_until(Instant::now()));
        loop {
            if self.doomed.is_none() {
                self.depart()?;
            }
            if let Some(doom) = self.doomed.take() {
                self.end(doom).await;
            }
            let apart = self.crash.as_ref().is_some_and(CrashPoint::is_persist);
            let persists_max = if apart { 1 } else { FRAME_PERSISTS_MAX };
            if let Some(frame) = self.gate.take_frame(persists_max) {
                self.writes_kind = self.is_of_kind(&frame);
                if self.writes_kind && self.passes(CrashAfter::PersistAsked, false, None) {
                    continue;
                }
                self.writer.write(frame);
            }
            let deadline = self.timers.next();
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
                    let count = self.gate.frame_durable();
                    if self.writes_kind && self.passes(CrashAfter::Persist, false, None) {
                        continue;
                    }
                    self.step(Input::Persisted(count));
                }
                _ = events.recv_many(&mut batch, INPUTS_MAX) => {}
                () = &mut alarm, if deadline.is_some() => {}
            }
            for event in batch.drain(..) {
                self.on_event(event);
            }
            while let Some(timer) = self.timers.pop(Instant::now()) {
                self.step(Input::Timer(timer));
            }
        }
        self.writer.stop();
        Ok(self.recorder.stop()?)
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Message { from, message } => self.step(Input::Message { from, message }),
            Event::Link { peer, session } => {
                match session {
                    Some(session) => self.sessions.insert(peer, session),
                    None => self.sessions.remove(&peer),
                };
                let up = session.is_some();
                self.step(Input::Link { peer, up });
            }
            Event::Client { origin, call } => self.on_call(origin, call),
        }
    }

    fn on_call(&mut self, origin: Origin, call: ClientCall) {
        match call {
            ClientCall::Request(request) => {
                let id = RequestId(self.request_next);
                self.request_next += 1;
                self.waiting.insert(id, origin);
                self.step(Input::Request { id, request });
            }
            ClientCall::Status => self.inquiries.push_back(Inquiry {
                after: self.gate.mark(),
                origin,
                view: self.machine.view(),
                led_since: self.leads.map(|(_, since)| since),
                repairs: self.machine.repairs(),
            }),
            ClientCall::CrashAt(point) => {
                // The kinds in a frame that is already in flight are unknown.
                self.writes_kind = point.as_ref().is_some_and(|point| !point.is_picky());
                self.crash = point;
                origin.reply(Ok(Body::new()));
            }
        }
    }

    fn step(&mut self, input: Input) {
        let is_silence = matches!(input, Input::Timer(_) | Input::Link { .. });
        self.machine.step(self.clock.read(), input, &self.recorder);
        self.collect();
        if let Some(named) = self.served.epoch
            && (is_silence || self.looked.elapsed() >= LOOK)
        {
            self.looked = Instant::now();
            self.log_leadership(named, is_silence);
        }
    }

    /// Logs when the machine begins to lead, and when it steps down. If a timer or a broken link is
    /// the cause, it could not reach a quorum.
    fn log_leadership(&mut self, named: fn(u64) -> String, is_silence: bool) {
        let View { epoch, leads, .. } = self.machine.view();
        let led = self.leads.map(|(led, _)| led);
        if led == leads.then_some(epoch) {
            return;
        }
        self.leads = leads.then(|| (epoch, Instant::now()));
        match led {
            _ if leads => tracing::info!("became leader of {}", named(epoch)),
            Some(led) if led < epoch => tracing::info!("stepped down: {} began", named(epoch)),
            _ if is_silence => tracing::info!("stepped down: cannot reach a quorum"),
            _ => tracing::info!("stepped down"),
        }
    }

    /// Performs the machine's timer outputs at once, and passes the others to the gate.
    fn collect(&mut self) {
        for output in self.machine.take() {
            match output {
                Output::Persist(records) => self.gate.persist(records),
                Output::Send { to, message, gate } => {
                    let session = self.sessions.get(&to).copied();
                    let send = Departure::Send {
                        to,
                        message,
                        session,
                    };
                    self.gate.push(send, gate);
                }
                Output::Answer { id, outcome, gate } => {
                    self.gate.push(Departure::Answer { id, outcome }, gate);
                }
                Output::SetTimer { timer, span } => self.timers.set(timer, span, Instant::now()),
                Output::CancelTimer(timer) => self.timers.cancel(&timer),
            }
        }
    }
}

/// Nodes and incarnations have different random numbers with the same seed.
fn mix_seed(seed: u64, node: NodeId, incarnation: u64) -> u64 {
    let salt = u64::from(node.0) << 48 ^ incarnation;
    // SplitMix64's finalizer: similar seeds give unrelated numbers.
    let mut mixed = seed ^ salt.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
