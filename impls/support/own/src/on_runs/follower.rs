//! Checks a protocol's properties on a run of real processes.
//!
//! The properties were written for the model checker, and expect its view of a cluster: all nodes,
//! their disks, and the messages in flight. A run has only each node's *trace*, the record of its
//! inputs. So `mod.rs` replays all traces in one order, and `RunFollower` follows along. It
//! rebuilds the model checker's view after each step, and checks the properties on it. As in the
//! model checker, an output leaves as soon as the disk allows, and a *persist* (a write to disk) is
//! durable once its node is notified.
//!
//! # Instances
//!
//! A protocol that ends soon, such as an election, is executed again and again within the same
//! processes, so that the whole run tests something. Each execution is an *instance*, with a view
//! of its own. A protocol without instances is followed as the single instance `WHOLE_CLUSTER`. A
//! node that has not started an instance yet is treated as if it had just started it.
//!
//! # Order of calls
//!
//! A *traced call* is one start or step of a process. It can run the protocol's *handlers* in
//! several instances, or in none. The replay reports it like this:
//!
//! 1. `begin_call`, and then `refresh` if the call is to be checked.
//! 2. For each handler: `before_start` or `before_step`, and then `after_call`.
//! 3. `on_end`, for each old instance that the process drops.
//! 4. `end_call`.
//!
//! After the last traced call come `refresh`, `judge_last_states` and `into_findings`.
//!
//! # What is checked
//!
//! Invariants, and *rules* that compare a node before and after a step, are checked after each
//! handler. Checks are slow, so they may take only about half of the replay's time. While that
//! share is used up, steps go unchecked, and the nodes' states are not copied into the view.
//! `refresh` makes up for those copies before the next check. Names with `judge` refer to these
//! checks.
//!
//! A *property of the end*, such as convergence, must hold once faults and requests have stopped:
//!
//! - An instance that has come to rest before it is dropped has reached its last state. The
//!   property must hold in that very state.
//! - An instance that is still live when the run ends is cut off at an arbitrary step. The property
//!   must have held in some state of the run's final part.
//!
//! `RunProperties` selects among these checks. The harness asks for `OfEnd` while it waits for the
//! cluster to settle. For the verdict, it asks for `All`, or for `OfSteps` if the faults have not
//! ended.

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

/// Keeps the model checker's view of each live instance of a run, and collects the findings.
pub(super) struct RunFollower<P: Protocol> {
    model: Model<P>,
    setup: Setup,
    /// Evaluates the properties, and measures the time that this takes.
    judge: ObservedJudge,
    /// The checks to make; see `checks_steps` and `checks_end_of_run`.
    which: RunProperties,
    instances: BTreeMap<Instance, FollowedInstance<P>>,
    /// The oldest instance that some node still has. After a crash, a node may start earlier
    /// instances again. All other nodes have dropped them, so their handlers are ignored.
    oldest: Instance,
    /// The nodes whose copy in the view is out of date, because their last steps were not checked.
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

/// The model checker's view of one instance.
struct FollowedInstance<P: Protocol> {
    cluster: ObservedCluster,
    hosts: BTreeMap<NodeId, FollowedHost<P>>,
    /// True if some node has dropped the instance. The others can then no longer be expected to
    /// finish it.
    is_dropped_by_a_node: bool,
    /// The indices of the properties of the end that have been seen to hold.
    satisfied_at_end: BTreeSet<usize>,
}

/// The surroundings of a node in the view: its disk, its timers, and the outputs that wait for its
/// disk.
struct FollowedHost<P: Protocol> {
    has_started: bool,
    disk: P::Disk,
    timers: BTreeSet<P::Timer>,
    /// The records of each persist that is not yet durable, oldest first.
    outstanding: VecDeque<Vec<<P::Disk as Disk>::Saved>>,
    /// The outputs that have not left yet, in order.
    held: VecDeque<HeldOutput>,
}

/// A message or a response that waits for the disk, or behind another that does.
struct HeldOutput {
    /// The number of persists that must become durable first.
    persists_ahead: usize,
    /// `None` for a response to a client, which never enters the view's network.
    message: Option<ObservedMessage>,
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
    fn apply_input(&mut self, id: NodeId, input: &Input<Node<P>>) {
        match input {
            Input::Message { from, message } => {
                (self.cluster).deliver(&ObservedMessage::new::<Node<P>>(*from, id, message));
            }
            Input::Link { peer, .. } => {
                // The connection to the peer has broken or begun. A message belongs to the
                // connection on which it was sent, so those that still wait for the disk are lost.
                let is_to_peer = |message: &ObservedMessage| message.to() == *peer;
                (self.host(id).held).retain(|it| !it.message.as_ref().is_some_and(is_to_peer));
            }
            Input::Persisted(count) => {
                let host = self.host(id);
                for record in host.outstanding.drain(..*count).flatten() {
                    host.disk.save(&record);
                }
                for HeldOutput { persists_ahead, .. } in &mut host.held {
                    *persists_ahead = persists_ahead.saturating_sub(*count);
                }
            }
            Input::Timer(timer) => _ = self.host(id).timers.remove(timer),
            Input::Request { .. } => {}
        }
    }

    /// Applies a handler's outputs to the node's host, and sends the messages that the disk allows.
    fn apply_outputs(&mut self, id: NodeId, outputs: &[Output<Node<P>>]) {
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
            let persists_ahead = if *gate == Gate::Durable {
                host.outstanding.len()
            } else {
                0
            };
            host.held.push_back(HeldOutput {
                persists_ahead,
                message,
            });
        }

        // Outputs leave in order, so an output that waits for the disk holds up all later ones.
        while let Some(leaving) = host.held.pop_front_if(|it| it.persists_ahead == 0) {
            if let Some(message) = leaving.message {
                self.cluster.send(message);
            }
        }
    }

    /// Returns whether all nodes have started the instance, and none has dropped it.
    fn has_all_nodes(&self) -> bool {
        !self.is_dropped_by_a_node && self.hosts.values().all(|it| it.has_started)
    }

    /// Returns whether no node would take another step without a message or a request.
    fn is_idle(&self) -> bool {
        let mut hosts = self.hosts.values();
        hosts.all(|it| it.timers.is_empty() && it.outstanding.is_empty())
    }

    /// Copies the current state of a node into the view.
    fn copy_into_view(&mut self, model: &Model<P>, id: NodeId, node: &Node<P>) {
        let host = self.host(id);
        // Invariants see a node only while none of its outputs waits for the disk.
        let is_shown = host.held.is_empty();
        let observed = ObservedNode::new(model, node.clone(), host.disk.clone(), is_shown);
        self.cluster.nodes.insert(id, observed);
    }
}

impl<P: Protocol> RunFollower<P> {
    pub(super) fn new(setup: &Setup, which: RunProperties) -> Self {
        let mut bounds = Bounds::of(setup.nodes.len() as u8);
        for (name, value) in &setup.settings {
            bounds = bounds.with_setting(Model::<P>::settings(), name, *value);
        }

        RunFollower {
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

    /// Returns whether invariants, rules, and instances that come to rest are checked.
    fn checks_steps(&self) -> bool {
        matches!(self.which, RunProperties::All | RunProperties::OfSteps)
    }

    /// Returns whether the properties of the end are checked in the run's final part.
    fn checks_end_of_run(&self) -> bool {
        matches!(self.which, RunProperties::All | RunProperties::OfEnd)
    }

    /// Starts to follow a traced call. Returns whether the call is checked, in which case the
    /// caller must run [`RunFollower::refresh`] first.
    pub(super) fn begin_call(&mut self, traced: &TracedCall<'_>) -> bool {
        let is_at_end = traced.is_at_end && self.checks_end_of_run();
        let has_checks = is_at_end || self.checks_steps();

        let call = &mut self.call;
        (call.node, call.line, call.clock) = (traced.node, traced.line, traced.clock);
        call.is_at_end = is_at_end;
        call.is_judged = has_checks && self.judge.has_time();
        call.is_judged
    }

    /// Forgets the instances before `oldest`, which all nodes have dropped. Breaks if a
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

    /// Brings the view up to date for nodes whose steps were not checked. `node_of` returns a
    /// replayed node's current state.
    pub(super) fn refresh<'a>(
        &mut self,
        node_of: impl Fn(NodeId, Instance) -> Option<&'a Node<P>>,
    ) {
        let since = self.judge.now();
        self.stale.retain(|(instance, id)| {
            // A crash may have made the node forget the instance, until it hears of it again. The
            // node then stays in `stale`.
            let (Some(node), Some(followed)) =
                (node_of(*id, *instance), self.instances.get_mut(instance))
            else {
                return true;
            };
            followed.copy_into_view(&self.model, *id, node);
            false
        });
        self.judge.count_time(since);
    }

    /// Checks the final state of each instance, and then requires the properties of the end.
    pub(super) fn judge_last_states(&mut self) {
        for instance in Vec::from_iter(self.instances.keys().copied()) {
            if self.is_up_to_date(instance) {
                self.judge_invariants(instance);
            }

            let followed = &self.instances[&instance];
            if !self.checks_end_of_run() || followed.is_dropped_by_a_node {
                continue;
            }
            self.findings.has_unstarted_instance |= !followed.has_all_nodes();
            self.findings.checked_ends += u64::from(followed.has_all_nodes());
            if let Some(unmet) = self.judge_end(instance) {
                self.report(instance, unmet, None);
            }
        }
    }

    /// Checks the properties of the end if the instance has gone quiet before a node drops it.
    /// Such an instance has reached its end, even if faults continue.
    fn judge_end_if_at_rest(&mut self, instance: Instance) {
        let followed = &self.instances[&instance];
        // Messages in flight would wake the nodes, unless the links may lose them all.
        let is_at_rest = followed.is_idle() && self.judge.may_stay_silent(&followed.cluster);
        if is_at_rest && followed.has_all_nodes() && self.is_up_to_date(instance) {
            self.findings.checked_ends += 1;
            // This state is final, so it is not enough that a property held in an earlier one.
            self.followed(instance).satisfied_at_end.clear();
            if let Some(unmet) = self.judge_end(instance) {
                self.report(instance, unmet, Some((self.call.node, self.call.line)));
            }
        }
    }

    /// Returns the findings. `is_complete` is true if every trace was replayed in full. A violation
    /// ends the replay early, but decides the result all the same.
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

    /// Returns whether the current call is checked in this instance.
    fn is_judged(&self, instance: Instance) -> bool {
        self.call.is_judged && self.is_up_to_date(instance)
    }

    /// Creates the view of an instance whose nodes have all just started. If a start makes a random
    /// choice, the real one is not known yet, so the node takes the first alternative.
    fn new_instance(&self) -> FollowedInstance<P> {
        let mut followed = FollowedInstance {
            cluster: ObservedCluster::default(),
            hosts: BTreeMap::new(),
            is_dropped_by_a_node: false,
            satisfied_at_end: BTreeSet::new(),
        };
        for &id in &self.setup.nodes {
            let config = &Setup {
                id,
                ..self.setup.clone()
            };
            let (clock, disk, mut outputs) = (self.call.clock, P::Disk::default(), Outputs::new());
            let start = || Node::recover(Context { config, clock }, &disk, &mut outputs);
            let node = Choices::default().during(start);

            let has_started = false;
            followed
                .hosts
                .insert(id, FollowedHost::new(disk, has_started));
            followed.apply_outputs(id, outputs.as_slice());
            followed.copy_into_view(&self.model, id, &node);
        }
        followed
    }

    /// Notes the rules that apply to the handler that is about to run.
    fn prepare_rules(&mut self, instance: Instance, before: Option<&Node<P>>) {
        self.call.rules.clear();
        if self.is_judged(instance) && self.checks_steps() {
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
        if self.checks_steps()
            && let Some(violation) = self
                .judge
                .find_violation(&self.instances[&instance].cluster)
        {
            self.report(instance, violation, Some((self.call.node, self.call.line)));
        }
    }

    /// Records the properties of the end that hold now. Returns the violation of the first that has
    /// not held yet. Checks nothing if the view is out of date, or the instance lacks a node.
    fn judge_end(&mut self, instance: Instance) -> Option<Violation> {
        let is_up_to_date = self.is_up_to_date(instance);
        let followed = self.instances.get_mut(&instance)?;
        if !is_up_to_date || !followed.has_all_nodes() {
            return None;
        }

        let mut unmet = None;
        for place in 0..self.judge.properties.len() {
            let property = &self.judge.properties[place];
            if !property.is_of_end() || followed.satisfied_at_end.contains(&place) {
                continue;
            }
            let name = property.name;
            match self.judge.judge_end(place, &followed.cluster) {
                Some(Ok(())) => _ = followed.satisfied_at_end.insert(place),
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

impl<P: Protocol> InstanceWatcher<P> for RunFollower<P> {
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
        let has_started = true;
        let started = FollowedHost::new(disk.clone(), has_started);
        // A second start of the same instance is a restart after a crash.
        if std::mem::replace(followed.host(id), started).has_started {
            followed.cluster.has_crashed = true;
        } else {
            // `new_instance` has assumed a start of this node, and put its messages in flight. They
            // were never really sent, so remove them. The real start sends its own.
            followed.cluster.forget_messages_of(id);
        }
    }

    fn before_step(&mut self, instance: Instance, node: &Node<P>, input: &Input<Node<P>>) {
        if instance < self.oldest {
            return;
        }
        self.prepare_rules(instance, Some(node));
        let id = self.call.node;
        self.followed(instance).apply_input(id, input);
    }

    fn after_call(&mut self, instance: Instance, node: &Node<P>, outputs: &[Output<Node<P>>]) {
        if instance < self.oldest {
            return;
        }
        let id = self.call.node;
        self.followed(instance).apply_outputs(id, outputs);
        self.findings.steps += 1;

        self.stale.remove(&(instance, id));
        if !self.is_judged(instance) {
            // Defer the copy of the node's state until `refresh` needs it.
            self.stale.insert((instance, id));
            return;
        }

        let since = self.judge.now();
        let followed = self.instances.get_mut(&instance).expect("it has started");
        followed.copy_into_view(&self.model, id, node);
        self.findings.checked_steps += 1;
        self.judge_rules(instance, node);
        self.judge_invariants(instance);
        if self.call.is_at_end {
            // Ignore the violation: a property that does not hold yet has until the end of the run.
            self.judge_end(instance);
        }
        self.judge.count_time(since);
    }

    /// Handles a node that drops an instance, and takes no further step in it.
    fn on_end(&mut self, instance: Instance, node: &Node<P>) {
        let (id, Some(followed)) = (self.call.node, self.instances.get_mut(&instance)) else {
            return;
        };
        if self.stale.remove(&(instance, id)) {
            followed.copy_into_view(&self.model, id, node);
        }

        // An instance can come to rest at any time, even during the faults. So this counts as a
        // check of steps, although it is about the properties of the end.
        if self.checks_steps() {
            self.judge_end_if_at_rest(instance);
        }
        self.followed(instance).is_dropped_by_a_node = true;
    }
}
