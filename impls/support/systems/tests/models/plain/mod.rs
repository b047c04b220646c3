//! The definition of what a bounded cluster can do, as `docs/reference/model-checking.md` and the module
//! `tribunal_machine::machine` state it.
//!
//! This *plain model* has no reduction, no cache, and no code of the real model. It takes from a
//! system only what the system declares: its state machine with its assumptions, its operations and
//! its object. Clients do not retry, and no time of arrival is assumed.

pub mod choices;
pub mod clients;
pub mod network;
pub mod node;
pub mod search;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use tribunal_machine::{Assumption, ClockUse, Input, Machine, NodeId, Output, RequestId};
use tribunal_search::{Bounds, Granularity, Limit, ModelSystem};

use self::choices::{Cases, all_outcomes};
use self::clients::Clients;
use self::network::{Letter, Network};
use self::node::{Host, Node};

/// The first id of operators' requests.
const OPERATOR_IDS: u64 = 1 << 32;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State<M: Machine> {
    pub nodes: BTreeMap<NodeId, Node<M>>,
    pub network: Network<M>,
    pub clients: Clients<M::Response>,
    /// The number of events of each kind so far.
    pub spent: BTreeMap<Limit, u8>,
    pub had_faults: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Step<M: Machine> {
    Deliver(Letter<M>),
    /// A message arrives, and stays in flight too.
    Duplicate(Letter<M>),
    Lose(Letter<M>),
    Expire(NodeId, M::Timer),
    /// This many of the oldest disk writes complete.
    Persist(NodeId, usize),
    /// A client asks a node for the operation with this position.
    Request(NodeId, usize),
    /// An operator sends a node the administrative request with this position.
    Administer(NodeId, usize),
    /// A node learns that its session with a peer has begun or ended.
    Tell(NodeId, NodeId),
    Break(NodeId, NodeId),
    Tick(NodeId),
    /// A node restarts, and keeps this many of its pending disk writes.
    Crash(NodeId, usize),
    Damage(NodeId, usize),
    Halt(NodeId),
}

/// A step that was taken.
pub struct Taken<M: Machine> {
    pub state: State<M>,
    /// The messages and responses that have left a node.
    pub outputs: Vec<Output<M>>,
    /// The state machine before and after each start, and before and after each handler that has
    /// changed it.
    pub changes: Vec<(Option<M>, M)>,
    /// True if a message has entered the network.
    pub has_sent: bool,
    /// The number of messages to halted nodes. They vanish at once, but need room in the network
    /// first.
    pub vanished: usize,
    cases: Cases,
}

#[derive(Clone)]
pub struct PlainCluster<S> {
    pub system: S,
    pub bounds: Bounds,
    pub granularity: Granularity,
    /// True if a client may ask again after a refusal, as in a simulation.
    pub asks_again: bool,
}

impl<M: Machine> State<M> {
    pub fn running(&self) -> Vec<NodeId> {
        let running = self.nodes.iter().filter(|(_, node)| !node.is_halted);
        running.map(|(id, _)| *id).collect()
    }

    pub fn spent(&self, limit: Limit) -> u8 {
        self.spent.get(&limit).copied().unwrap_or(0)
    }
}

impl<S: ModelSystem<Machine = M>, M: Machine> PlainCluster<S> {
    /// The possible starts of the cluster.
    pub fn starts(&self) -> Vec<Taken<M>> {
        all_outcomes(|cases| self.start(cases), |taken| &taken.cases)
    }

    /// Starts every node, and then reports its session with every other node. A node that has made
    /// a free choice learns of the remaining sessions in later steps.
    fn start(&self, cases: Cases) -> Taken<M> {
        let ids = Vec::from_iter((1..=self.bounds.nodes).map(NodeId));
        let state = State {
            nodes: BTreeMap::new(),
            network: Network::new(&ids),
            clients: Clients::new(self.system.plan().len()),
            spent: BTreeMap::new(),
            had_faults: false,
        };
        let (mut taken, mut have_chosen) = (Taken::new(state, cases), BTreeSet::new());

        for &id in &ids {
            let made = taken.cases.made;
            let mut host = self.host(id, &mut taken);
            let node = host.start(M::Durable::default(), self.system.clock_at_start(id));
            taken.state.nodes.insert(id, node);
            self.finish(id, host, &mut taken);
            have_chosen.extend((taken.cases.made > made).then_some(id));
        }
        for (id, peer) in taken.state.network.news() {
            let made = taken.cases.made;
            if !have_chosen.contains(&id) {
                self.tell(id, peer, &mut taken);
            }
            have_chosen.extend((taken.cases.made > made).then_some(id));
        }
        taken
    }

    /// The steps that are possible in a state, whatever the bounds say.
    pub fn steps(&self, state: &State<M>) -> Vec<Step<M>> {
        let mut steps = Vec::new();
        for letter in state.network.deliverable() {
            if state.network.is_lossy() {
                steps.push(Step::Duplicate(letter.clone()));
            }
            if state.network.may_lose(&letter) {
                steps.push(Step::Lose(letter.clone()));
            }
            steps.push(Step::Deliver(letter));
        }

        let running = state.running();
        let are_running = |(one, other): &(_, _)| running.contains(one) && running.contains(other);
        let breakable = state.network.breakable().into_iter().filter(are_running);
        steps.extend(breakable.map(|(one, other)| Step::Break(one, other)));
        for (id, peer) in state.network.news() {
            // No session begins with a node that has stopped.
            let is_over = !state.network.is_rising(id, peer);
            if running.contains(&id) && (is_over || running.contains(&peer)) {
                steps.push(Step::Tell(id, peer));
            }
        }

        for &id in &running {
            self.add_steps_of(id, state, &mut steps);
        }
        steps
    }

    fn add_steps_of(&self, id: NodeId, state: &State<M>, steps: &mut Vec<Step<M>>) {
        let node = &state.nodes[&id];
        let operations = state.clients.askable(&self.system.plan(), self.asks_again);
        steps.extend(operations.into_iter().map(|it| Step::Request(id, it)));
        steps.extend((0..self.system.administration().len()).map(|it| Step::Administer(id, it)));
        steps.extend(node.timers.iter().map(|timer| Step::Expire(id, *timer)));
        steps.extend((1..=node.pending.len()).map(|count| Step::Persist(id, count)));
        if self.may_tick(id, state) {
            steps.push(Step::Tick(id));
        }

        if M::assumptions().contains(&Assumption::NoCrashes) {
            return;
        }
        steps.push(Step::Halt(id));
        let repairs = |(id, node): (&_, &Node<M>)| node.machine.repairs(&self.system.config(*id));
        let may_damage = state.nodes.len() > 1 && !state.nodes.iter().any(repairs);
        for kept in 0..=node.pending.len() {
            steps.push(Step::Crash(id, kept));
            if may_damage && M::damage(&mut node.disk_with(kept)) {
                steps.push(Step::Damage(id, kept));
            }
        }
    }

    /// Returns whether a node's clock may tick. No clock gains more than the drift on that of
    /// another running node.
    fn may_tick(&self, id: NodeId, state: &State<M>) -> bool {
        let ClockUse::BoundedDrift { drift } = M::CLOCK else {
            return false;
        };
        let ticks = |id: NodeId| state.nodes[&id].clock.0 - self.system.clock_at_start(id).0;
        let mut others = state.running().into_iter();
        others.all(|other| ticks(id) < ticks(other) + self.bounds.drift.unwrap_or(drift))
    }

    /// The bound that counts a step, if any does.
    fn limit_of(&self, step: &Step<M>) -> Option<Limit> {
        match step {
            Step::Duplicate(_) => Some(Limit::Duplicates),
            Step::Expire(_, timer) => Some(self.system.timer_limit(*timer)),
            Step::Administer(_, place) => Some(self.system.administration()[*place].limit),
            Step::Break(..) => Some(Limit::Breaks),
            Step::Tick(_) => Some(Limit::Ticks),
            Step::Crash(..) => Some(Limit::Crashes),
            Step::Damage(..) => Some(Limit::Damages),
            Step::Halt(_) => Some(Limit::Halts),
            _ => None,
        }
    }

    /// The outcomes of a step that exceed no bound.
    pub fn take_within_bounds(&self, state: &State<M>, step: &Step<M>) -> Vec<Taken<M>> {
        let limit = self.limit_of(step);
        if limit.is_some_and(|limit| state.spent(limit) >= self.bounds.get(limit)) {
            return Vec::new();
        }

        let mut outcomes = self.take(state, step);
        for taken in &mut outcomes {
            if let Some(limit) = limit {
                *taken.state.spent.entry(limit).or_default() += 1;
            }
        }
        let room = usize::from(self.bounds.get(Limit::InFlight));
        outcomes.retain(|taken| {
            let in_flight = taken.state.network.letters.len() + taken.vanished;
            !(room > 0 && taken.has_sent && in_flight > room)
        });
        outcomes
    }

    /// The outcomes of a step. Without a free choice, there is one.
    pub fn take(&self, state: &State<M>, step: &Step<M>) -> Vec<Taken<M>> {
        all_outcomes(
            |cases| self.take_with(state, step, cases),
            |taken| &taken.cases,
        )
    }

    fn take_with(&self, state: &State<M>, step: &Step<M>, cases: Cases) -> Taken<M> {
        let mut taken = Taken::new(state.clone(), cases);
        let state = &mut taken.state;
        match step.clone() {
            Step::Deliver(letter) => {
                state.network.remove(&letter);
                self.receive(letter, &mut taken);
            }
            Step::Duplicate(letter) => self.receive(letter, &mut taken),
            Step::Lose(letter) => state.network.lose(&letter),
            Step::Expire(id, timer) => self.act(id, &mut taken, |host, node| {
                node.timers.remove(&timer);
                host.handle(node, Input::Timer(timer));
            }),
            Step::Persist(id, count) => {
                self.act(id, &mut taken, |host, node| host.complete(node, count));
            }
            Step::Request(id, place) => {
                let request = self
                    .system
                    .request(place, &self.system.plan()[place].operation);
                let number = state.clients.ask(place, id);
                self.request(id, number, request, &mut taken);
            }
            Step::Administer(id, place) => {
                let request = self.system.administration().remove(place).request;
                self.request(
                    id,
                    RequestId(OPERATOR_IDS + place as u64),
                    request,
                    &mut taken,
                );
            }
            Step::Tell(id, peer) => self.tell(id, peer, &mut taken),
            Step::Break(one, other) => {
                state.had_faults = true;
                state.network.break_session(one, other);
            }
            Step::Tick(id) => self.act(id, &mut taken, |_, node| node.clock.0 += 1),
            Step::Crash(id, kept) => self.restart(id, kept, false, &mut taken),
            Step::Damage(id, kept) => self.restart(id, kept, true, &mut taken),
            Step::Halt(id) => {
                go_down(id, state);
                state.network.letters.retain(|letter| letter.to != id);
                self.act(id, &mut taken, |_, node| node.is_halted = true);
            }
        }
        taken
    }

    fn receive(&self, Letter { from, to, message }: Letter<M>, taken: &mut Taken<M>) {
        let input = Input::Message { from, message };
        self.act(to, taken, |host, node| host.handle(node, input));
    }

    fn request(&self, at: NodeId, id: RequestId, request: M::Request, taken: &mut Taken<M>) {
        let input = Input::Request { id, request };
        self.act(at, taken, |host, node| host.handle(node, input));
    }

    fn tell(&self, id: NodeId, peer: NodeId, taken: &mut Taken<M>) {
        let up = taken.state.network.tell(id, peer);
        self.act(id, taken, |host, node| {
            // A message leaves only in the session in which it was sent.
            let is_to_peer = |it: &Output<M>| matches!(it, Output::Send { to, .. } if *to == peer);
            node.waiting.retain(|(_, output)| !is_to_peer(output));
            host.handle(node, Input::Link { peer, up });
        });
    }

    fn restart(&self, id: NodeId, kept: usize, is_damaged: bool, taken: &mut Taken<M>) {
        go_down(id, &mut taken.state);
        taken.state.network.note_restart(id);
        self.act(id, taken, |host, node| {
            let mut disk = node.disk_with(kept);
            if is_damaged {
                M::damage(&mut disk);
            }
            *node = host.start(disk, node.clock);
        });
    }

    fn host(&self, id: NodeId, taken: &mut Taken<M>) -> Host<M> {
        Host::new(
            self.system.config(id),
            self.granularity == Granularity::Atomic,
            std::mem::take(&mut taken.cases),
        )
    }

    fn act(&self, id: NodeId, taken: &mut Taken<M>, act: impl FnOnce(&mut Host<M>, &mut Node<M>)) {
        let mut host = self.host(id, taken);
        act(&mut host, taken.state.nodes.get_mut(&id).unwrap());
        self.finish(id, host, taken);
    }

    /// Hands the outputs that have left a node to the network and to the clients.
    fn finish(&self, from: NodeId, host: Host<M>, taken: &mut Taken<M>) {
        let state = &mut taken.state;
        for output in host.left.clone() {
            match output {
                Output::Send { to, message, .. } => {
                    let has_entered = state.network.send(Letter { from, to, message });
                    taken.has_sent |= has_entered;
                    if has_entered && state.nodes.get(&to).is_some_and(|node| node.is_halted) {
                        state.network.letters.retain(|letter| letter.to != to);
                        taken.vanished += 1;
                    }
                }
                Output::Answer { id, outcome, .. } if id.0 < OPERATOR_IDS => {
                    let place = clients::place_of(id);
                    let operation = &self.system.plan()[place].operation;
                    let outcome = self.system.outcome(operation, outcome);
                    state.clients.hear(place, from, outcome);
                }
                _ => {}
            }
        }
        taken.outputs.extend(host.left);
        taken.changes.extend(host.changes);
        taken.cases = host.cases;
    }

    /// Returns whether anything but a fault can still have an effect, even with larger bounds, and
    /// even if every message that may be lost is lost. Otherwise the cluster is stuck, unless it
    /// may end here. A free choice counts as an effect.
    pub fn can_go_on(&self, state: &State<M>) -> bool {
        self.steps(state).iter().any(|step| match step {
            Step::Persist(..) | Step::Tell(..) => true,
            Step::Deliver(_) => !state.network.is_lossy(),
            Step::Expire(..) | Step::Request(..) if self.take(state, step).len() > 1 => true,
            Step::Expire(..) => {
                let taken = self.take(state, step).remove(0);
                taken.state.nodes != state.nodes || !taken.outputs.is_empty()
            }
            Step::Request(_, place) => {
                let taken = self.take(state, step).remove(0);
                let is_refused = taken.state.clients.has_failed(*place);
                let refuses = |output| clients::refuses(output, *place);
                let is_all = taken.state.nodes == state.nodes && taken.outputs.iter().all(refuses);
                !(is_refused && is_all)
            }
            // A node notices time only when a timer or a request wakes it.
            Step::Tick(_) => {
                let has_timer = |id: &NodeId| !state.nodes[id].timers.is_empty();
                !state.clients.is_awaited() || state.running().iter().any(has_timer)
            }
            _ => false,
        })
    }

    /// Returns the states from which a recovery can begin. All messages in flight on lossy links
    /// are lost.
    pub fn after_faults(&self, state: &State<M>, repairs: bool) -> Vec<State<M>> {
        let mut start = state.clone();
        if start.network.is_lossy() {
            start.network.letters.clear();
        }
        start.spent.clear();
        start.had_faults = true;
        if !repairs {
            return vec![start];
        }

        start.nodes.values_mut().for_each(|it| it.is_halted = false);
        let mut starts = vec![start];
        for id in state.nodes.keys().filter(|id| state.nodes[id].is_halted) {
            let restarted = starts
                .iter()
                .flat_map(|it| self.take(it, &Step::Crash(*id, 0)));
            starts = restarted.map(|taken| taken.state).collect();
        }
        starts
    }

    /// Returns whether a path without losses leads to a target, within the bounds.
    pub fn has_path(
        &self,
        starts: Vec<State<M>>,
        has_requests: bool,
        is_target: impl Fn(&State<M>) -> bool,
    ) -> bool {
        let is_allowed = |step: &&Step<M>| match step {
            Step::Lose(_) => false,
            Step::Request(..) => has_requests,
            _ => true,
        };

        let mut seen: HashSet<_> = starts.iter().cloned().collect();
        let mut waiting = starts;
        while let Some(state) = waiting.pop() {
            if is_target(&state) {
                return true;
            }
            for step in self.steps(&state).iter().filter(is_allowed) {
                let next = self.take_within_bounds(&state, step).into_iter();
                waiting.extend(next.map(|it| it.state).filter(|it| seen.insert(it.clone())));
            }
        }
        false
    }
}

/// Takes a node down after a crash or a halt: ends its sessions, and forgets the requests of its
/// clients.
fn go_down<M: Machine>(id: NodeId, state: &mut State<M>) {
    state.had_faults = true;
    state.network.end_sessions_of(id);
    state.clients.stop_waiting_at(id);
}

impl<M: Machine> Taken<M> {
    fn new(state: State<M>, cases: Cases) -> Self {
        Taken {
            state,
            outputs: Vec::new(),
            changes: Vec::new(),
            has_sent: false,
            vanished: 0,
            cases,
        }
    }
}
