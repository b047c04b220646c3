//! Tracks the state that the model would have after each step of a run, and checks the protocol's
//! properties on that state. `mod.rs` replays the nodes' traces and reports each step here.
//!
//! As in the model, an output is released as soon as the disk allows, and a persist is durable once
//! its node is notified.
//!
//! An *instance* is one fresh execution of the protocol within the run. A protocol that ends soon,
//! such as an election, is executed again and again, so that the whole run tests something. A
//! protocol without instances is followed as the single instance `WHOLE_CLUSTER`. A node that has
//! not started an instance yet is treated as if it had just started it. The *properties of the end*
//! must come to hold by the end of an instance.
//!
//! Checks may take only about half of the time of a replay. `judge` measures their time, and steps
//! are not checked while it is used up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;

use tribunal_machine::choices::Choices;
use tribunal_machine::machine::{Clock, Context, Gate, Input, Machine, NodeId, Output, Outputs};
use tribunal_runtime::trace::merge::TracedCall;
use tribunal_search::bounds::Bounds;
use tribunal_search::observed::{ObservedCluster, ObservedJudge, ObservedMessage, ObservedNode};
use tribunal_search::system::Violation;
use tribunal_search::{ModelSystem, catch_panic};

use super::{RunFindings, RunProperties, RunViolation, WHOLE_CLUSTER};
use crate::instances::{Instance, InstanceWatcher};
use crate::machine::Node;
use crate::model::Model;
use crate::protocol::{Disk, Protocol, Setup};

/// Mirrors each live instance of a run as a cluster of the model, and collects the findings.
pub(super) struct Follower<P: Protocol> {
    model: Model<P>,
    setup: Setup,
    judge: ObservedJudge,
    /// The properties to check: those of steps, those of the end, or all.
    which: RunProperties,
    instances: BTreeMap<Instance, FollowedInstance<P>>,
    /// The oldest live instance. A node that crashes may restart earlier instances, but has no
    /// peers in them.
    oldest: Instance,
    /// The nodes whose state is newer than the one that properties see.
    stale: BTreeSet<(Instance, NodeId)>,
    call: CurrentCall<P>,
    findings: RunFindings,
}

/// The traced call that is being replayed.
struct CurrentCall<P> {
    node: NodeId,
    line: usize,
    clock: Clock,
    /// True if the call is in the final part of the run, where the properties of the end are
    /// checked.
    is_at_end: bool,
    /// True if the states in this call are checked. There may be no time left for that.
    is_judged: bool,
    /// The names of the rules about steps that apply to the running handler.
    rules: Vec<&'static str>,
    /// The node's state before the handler, for those rules. `None` if the node is starting.
    before: Option<Node<P>>,
}

/// The model's view of one instance.
struct FollowedInstance<P: Protocol> {
    cluster: ObservedCluster,
    hosts: BTreeMap<NodeId, FollowedHost<P>>,
    /// True if some node takes no further step, so that the instance has no proper end.
    is_cut_short: bool,
    /// The indices of the properties of the end that have held at the end of this instance.
    ends_met: BTreeSet<usize>,
}

/// The state that the model's host keeps for a node.
struct FollowedHost<P: Protocol> {
    has_started: bool,
    disk: P::Disk,
    timers: BTreeSet<P::Timer>,
    /// The records of each persist that is not yet durable, oldest first.
    outstanding: VecDeque<Vec<<P::Disk as Disk>::Saved>>,
    /// Each waiting output with the number of persists that it waits for; `None` for a response.
    held: VecDeque<(usize, Option<ObservedMessage>)>,
}

impl<P: Protocol> FollowedHost<P> {
    fn new(disk: P::Disk, has_started: bool) -> Self {
        FollowedHost {
            has_started,
            disk,
            timers: BTreeSet::new(),
            outstanding: VecDeque::new(),
            held: VecDeque::new(),
        }
    }
}

impl<P: Protocol> FollowedInstance<P> {
    fn host(&mut self, id: NodeId) -> &mut FollowedHost<P> {
        self.hosts.get_mut(&id).expect("a node of the cluster")
    }

    /// Updates the network and the node's host for an input that the node is about to handle.
    fn take_input(&mut self, id: NodeId, input: &Input<Node<P>>) {
        match input {
            Input::Message { from, message } => {
                (self.cluster).deliver(&ObservedMessage::new::<Node<P>>(*from, id, message));
            }
            Input::Link { peer, .. } => {
                // A change of the link discards the messages that are still held for that peer.
                let is_to_peer = |message: &ObservedMessage| message.to() == *peer;
                (self.host(id).held).retain(|(_, it)| !it.as_ref().is_some_and(is_to_peer));
            }
            Input::Persisted(count) => {
                let host = self.host(id);
                for record in host.outstanding.drain(..*count).flatten() {
                    host.disk.save(&record);
                }
                for (behind, _) in &mut host.held {
                    *behind = behind.saturating_sub(*count);
                }
            }
            Input::Timer(timer) => _ = self.host(id).timers.remove(timer),
            Input::Request { .. } => {}
        }
    }

    /// Applies a handler's outputs to the node's host, and sends the messages that the disk allows.
    fn take_outputs(&mut self, id: NodeId, outputs: &[Output<Node<P>>]) {
        let host = self.hosts.get_mut(&id).expect("a node of the cluster");
        for output in outputs {
            let (gate, message) = match output {
                Output::Persist(records) => {
                    host.outstanding.push_back(records.clone());
                    continue;
                }
                Output::Send { to, message, gate } => (
                    gate,
                    Some(ObservedMessage::new::<Node<P>>(id, *to, message)),
                ),
                Output::Answer { gate, .. } => (gate, None),
                Output::SetTimer { timer, .. } => {
                    host.timers.insert(*timer);
                    continue;
                }
                Output::CancelTimer(timer) => {
                    host.timers.remove(timer);
                    continue;
                }
            };
            let behind = if *gate == Gate::Durable {
                host.outstanding.len()
            } else {
                0
            };
            host.held.push_back((behind, message));
        }

        // Outputs leave in order, so an output that waits for the disk holds up all later ones.
        while let Some((_, left)) = host.held.pop_front_if(|(behind, _)| *behind == 0) {
            left.into_iter().for_each(|it| self.cluster.send(it));
        }
    }

    /// Returns whether all nodes have started the instance, and none has ended it.
    fn is_whole(&self) -> bool {
        !self.is_cut_short && self.hosts.values().all(|it| it.has_started)
    }

    /// Returns whether no node would take another step without a message or a request.
    fn is_idle(&self) -> bool {
        let mut hosts = self.hosts.values();
        hosts.all(|it| it.timers.is_empty() && it.outstanding.is_empty())
    }

    /// Makes the current state of a node visible to the properties.
    fn show(&mut self, model: &Model<P>, id: NodeId, node: &Node<P>) {
        let host = self.host(id);
        let shown = ObservedNode::new(model, node.clone(), host.disk.clone(), host.held.is_empty());
        self.cluster.nodes.insert(id, shown);
    }
}

impl<P: Protocol> Follower<P> {
    pub(super) fn new(setup: &Setup, which: RunProperties) -> Self {
        let mut bounds = Bounds::of(setup.nodes.len() as u8);
        for (name, value) in &setup.settings {
            bounds = bounds.with_setting(Model::<P>::settings(), name, *value);
        }

        Follower {
            model: Model::new(&bounds, setup.bug),
            setup: setup.clone(),
            judge: ObservedJudge::new::<Model<P>>(&bounds, setup.bug),
            which,
            instances: BTreeMap::new(),
            oldest: WHOLE_CLUSTER,
            stale: BTreeSet::new(),
            call: CurrentCall {
                node: setup.id,
                line: 0,
                clock: Clock(0),
                is_at_end: false,
                is_judged: false,
                rules: Vec::new(),
                before: None,
            },
            findings: RunFindings::default(),
        }
    }

    /// Starts to follow a traced call. Returns whether the call is checked, in which case the
    /// caller must run [`Follower::refresh`] first.
    pub(super) fn begin_call(&mut self, traced: &TracedCall<'_>) -> bool {
        let call = &mut self.call;
        (call.node, call.line, call.clock) = (traced.node, traced.line, traced.clock);
        call.is_at_end = traced.is_at_end && self.which != RunProperties::OfSteps;
        let is_of_interest = call.is_at_end || self.which != RunProperties::OfEnd;
        call.is_judged = is_of_interest && self.judge.has_time();
        call.is_judged
    }

    /// Drops the instances before `oldest`, the oldest that some node has not ended. Breaks if a
    /// violation has been found.
    pub(super) fn end_call(&mut self, oldest: Instance) -> ControlFlow<()> {
        self.oldest = self.oldest.max(oldest);
        while let Some(first) = self.instances.first_entry().filter(|it| *it.key() < oldest) {
            let (ended, _) = first.remove_entry();
            self.stale.retain(|(instance, _)| *instance != ended);
        }
        match self.findings.violation {
            Some(_) => ControlFlow::Break(()),
            None => ControlFlow::Continue(()),
        }
    }

    /// Updates the states that the properties see, for nodes whose steps were not checked.
    pub(super) fn refresh<'a>(
        &mut self,
        node_of: impl Fn(NodeId, Instance) -> Option<&'a Node<P>>,
    ) {
        let since = self.judge.now();
        self.stale.retain(|(instance, id)| {
            // A crash may have made the node forget the instance, until it hears of it again.
            let (Some(node), Some(followed)) =
                (node_of(*id, *instance), self.instances.get_mut(instance))
            else {
                return true;
            };
            followed.show(&self.model, *id, node);
            false
        });
        self.judge.count_time(since);
    }

    /// Checks the final state of each instance, and then requires the properties of the end.
    pub(super) fn judge_last_states(&mut self) {
        let has_end = self.which != RunProperties::OfSteps;
        for instance in Vec::from_iter(self.instances.keys().copied()) {
            if self.is_up_to_date(instance) {
                self.judge_invariants(instance);
            }

            let followed = &self.instances[&instance];
            if !has_end || followed.is_cut_short {
                continue;
            }
            self.findings.has_unstarted_instance |= !followed.is_whole();
            self.findings.checked_ends += u64::from(followed.is_whole());
            if let Some(unmet) = self.judge_end(instance) {
                self.report(instance, unmet, None);
            }
        }
    }

    /// Checks the properties of the end if the instance has gone quiet before its nodes end it.
    /// Such an instance has reached its end, even if faults continue.
    fn judge_end_if_at_rest(&mut self, instance: Instance) {
        let followed = &self.instances[&instance];
        // Messages in flight would wake the nodes, unless the links may lose them all.
        let is_at_rest = followed.is_idle() && self.judge.may_stay_silent(&followed.cluster);
        if is_at_rest && followed.is_whole() && self.is_up_to_date(instance) {
            self.findings.checked_ends += 1;
            // The properties must hold in this state, even if they held in an earlier one.
            self.followed(instance).ends_met.clear();
            if let Some(unmet) = self.judge_end(instance) {
                self.report(instance, unmet, Some((self.call.node, self.call.line)));
            }
        }
    }

    pub(super) fn into_findings(self, is_complete: bool) -> RunFindings {
        RunFindings {
            properties: self.judge.properties,
            is_complete: is_complete || self.findings.violation.is_some(),
            ..self.findings
        }
    }

    /// Returns whether the properties see the latest state of every node of the instance.
    fn is_up_to_date(&self, instance: Instance) -> bool {
        let nodes = (instance, NodeId(0))..=(instance, NodeId(u8::MAX));
        self.stale.range(nodes).next().is_none()
    }

    fn is_judged(&self, instance: Instance) -> bool {
        self.call.is_judged && self.is_up_to_date(instance)
    }

    /// Creates an instance whose nodes have all just started. Each node takes the first case of
    /// every choice.
    fn new_instance(&self) -> FollowedInstance<P> {
        let mut followed = FollowedInstance {
            cluster: ObservedCluster::default(),
            hosts: BTreeMap::new(),
            is_cut_short: false,
            ends_met: BTreeSet::new(),
        };
        for &id in &self.setup.nodes {
            let config = &Setup {
                id,
                ..self.setup.clone()
            };
            let (clock, disk, mut outputs) = (self.call.clock, P::Disk::default(), Outputs::new());
            let start = || Node::recover(Context { config, clock }, &disk, &mut outputs);
            let node = Choices::default().during(start);

            followed.hosts.insert(id, FollowedHost::new(disk, false));
            followed.take_outputs(id, outputs.as_slice());
            followed.show(&self.model, id, &node);
        }
        followed
    }

    /// Notes the rules that apply to the handler that is about to run.
    fn prepare_rules(&mut self, instance: Instance, before: Option<&Node<P>>) {
        self.call.rules.clear();
        if self.is_judged(instance) && self.which != RunProperties::OfEnd {
            let since = self.judge.now();
            self.call.rules = self
                .judge
                .applying_rules(&self.instances[&instance].cluster);
            self.call.before = before.filter(|_| !self.call.rules.is_empty()).cloned();
            self.judge.count_time(since);
        }
    }

    /// Checks the handler that has just run against the rules from `prepare_rules`.
    fn judge_rules(&mut self, instance: Instance, after: &Node<P>) {
        let before = self.call.before.take();
        // The rules apply only to steps that change the node.
        if self.call.rules.is_empty() || before.as_ref() == Some(after) {
            return;
        }
        let judge = || {
            self.model
                .judge_step(self.call.node, before.as_ref(), after)
        };
        let broken = catch_panic(judge).unwrap_or_else(|panic| {
            let why = format!("the check of a step panics: {panic}");
            vec![Violation::new(self.call.rules[0], why)]
        });
        if let Some(violation) =
            (broken.into_iter()).find(|it| self.call.rules.contains(&it.property))
        {
            self.report(instance, violation, Some((self.call.node, self.call.line)));
        }
    }

    fn judge_invariants(&mut self, instance: Instance) {
        if self.which != RunProperties::OfEnd
            && let Some(violation) = self
                .judge
                .find_violation(&self.instances[&instance].cluster)
        {
            self.report(instance, violation, Some((self.call.node, self.call.line)));
        }
    }

    /// Records the properties of the end that hold now. Returns the violation of the first that has
    /// not held yet.
    fn judge_end(&mut self, instance: Instance) -> Option<Violation> {
        let is_up_to_date = self.is_up_to_date(instance);
        let followed = self.instances.get_mut(&instance)?;
        if !is_up_to_date || !followed.is_whole() {
            return None;
        }

        let mut unmet = None;
        for place in 0..self.judge.properties.len() {
            let property = &self.judge.properties[place];
            if !property.is_of_end() || followed.ends_met.contains(&place) {
                continue;
            }
            let name = property.name;
            match self.judge.judge_end(place, &followed.cluster) {
                Some(Ok(())) => _ = followed.ends_met.insert(place),
                Some(Err(why)) => unmet = unmet.or(Some(Violation::new(name, why))),
                None => {}
            }
        }
        unmet
    }

    /// Records a violation, unless an earlier one is already recorded.
    fn report(&mut self, instance: Instance, violation: Violation, step: Option<(NodeId, usize)>) {
        self.findings.violation.get_or_insert_with(|| RunViolation {
            property: violation.property,
            why: violation.why,
            instance: (instance != WHOLE_CLUSTER).then_some(instance),
            step,
            nodes: self.judge.describe(&self.instances[&instance].cluster),
        });
    }

    fn followed(&mut self, instance: Instance) -> &mut FollowedInstance<P> {
        self.instances.get_mut(&instance).expect("it has started")
    }
}

impl<P: Protocol> InstanceWatcher<P> for Follower<P> {
    fn before_start(&mut self, instance: Instance, disk: &P::Disk) {
        if instance < self.oldest {
            return;
        }
        if !self.instances.contains_key(&instance) {
            self.instances.insert(instance, self.new_instance());
            self.findings.instances += u64::from(instance != WHOLE_CLUSTER);
        }
        self.prepare_rules(instance, None);

        let id = self.call.node;
        let followed = self.followed(instance);
        let started = FollowedHost::new(disk.clone(), true);
        // A second start of the same instance is a restart after a crash.
        if std::mem::replace(followed.host(id), started).has_started {
            followed.cluster.has_crashed = true;
        } else {
            // The real start replaces the one that was assumed, whose messages cannot have arrived.
            followed.cluster.forget_messages_of(id);
        }
    }

    fn before_step(&mut self, instance: Instance, node: &Node<P>, input: &Input<Node<P>>) {
        if instance < self.oldest {
            return;
        }
        self.prepare_rules(instance, Some(node));
        let id = self.call.node;
        self.followed(instance).take_input(id, input);
    }

    fn after_call(&mut self, instance: Instance, node: &Node<P>, outputs: &[Output<Node<P>>]) {
        if instance < self.oldest {
            return;
        }
        let id = self.call.node;
        self.followed(instance).take_outputs(id, outputs);
        self.findings.steps += 1;

        self.stale.remove(&(instance, id));
        if !self.is_judged(instance) {
            // Defer the copy of the node's state until `refresh` needs it.
            self.stale.insert((instance, id));
            return;
        }

        let since = self.judge.now();
        let followed = self.instances.get_mut(&instance).expect("it has started");
        followed.show(&self.model, id, node);
        self.findings.checked_steps += 1;
        self.judge_rules(instance, node);
        self.judge_invariants(instance);
        if self.call.is_at_end {
            // Only record the properties that hold. The others may still come to hold later.
            self.judge_end(instance);
        }
        self.judge.count_time(since);
    }

    fn on_end(&mut self, instance: Instance, node: &Node<P>) {
        let (id, Some(followed)) = (self.call.node, self.instances.get_mut(&instance)) else {
            return;
        };
        if self.stale.remove(&(instance, id)) {
            followed.show(&self.model, id, node);
        }

        // This check can find a violation in the middle of a run, so it belongs to the check of
        // steps. A pass with `OfEnd` looks only at the end of the run.
        if self.which != RunProperties::OfEnd {
            self.judge_end_if_at_rest(instance);
        }
        self.followed(instance).is_cut_short = true;
    }
}
