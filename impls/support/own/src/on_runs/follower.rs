//! Checks a protocol's properties on a run of real processes.
//!
//! The properties were written for the model checker, and expect its view of a cluster: all nodes,
//! their disks, and the messages in flight. A run has only each node's *trace*, the record of its
//! inputs. So `mod.rs` replays all traces in one order, and `RunFollower` follows along. It keeps
//! that `view` up to date, and checks the properties on it.
//!
//! A protocol that ends soon, such as an election, is executed again and again within the same
//! processes, so that the whole run tests something. Each execution is an *instance*, with a view
//! of its own. A protocol without instances is followed as the single instance `WHOLE_CLUSTER`.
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
//! | check | made | with these `RunProperties` |
//! |---|---|---|
//! | invariants, and *rules* about a node's step | after each handler, if there is time | `All`, `OfSteps` |
//! | invariants | in the last state | `All`, `OfSteps` |
//! | properties of the end (module `ends`) | when an instance is dropped at rest | `All`, `OfSteps` |
//! | properties of the end | in the run's final part if there is time, and in the last state | `All`, `OfEnd` |
//!
//! The harness asks for `OfEnd` while it waits for the cluster to settle. For the verdict, it asks
//! for `All`, or for `OfSteps` if the faults have not ended.
//!
//! Checks are slow, so they may take only about half of the replay's time. While there is no time,
//! the nodes' states are not even copied into the view, and are *stale* there. No check is made in
//! an instance with a stale node. `refresh` makes up for the copies.

mod ends;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use tribunal_machine::machine::{Clock, Input, NodeId, Output};
use tribunal_runtime::trace::merge::TracedCall;
use tribunal_search::bounds::Bounds;
use tribunal_search::observed::ObservedJudge;
use tribunal_search::system::Violation;
use tribunal_search::{ModelSystem, catch_panic};

use self::view::FollowedInstance;
use super::{RunFindings, RunProperties, RunViolation, WHOLE_CLUSTER};
use crate::instances::{Instance, InstanceWatcher};
use crate::machine::Node;
use crate::model::Model;
use crate::protocol::{Protocol, Setup};

/// Keeps the model checker's view of each live instance of a run, and collects the findings.
pub(super) struct RunFollower<P: Protocol> {
    model: Model<P>,
    setup: Setup,
    /// Evaluates the properties, and measures the time that this takes.
    judge: ObservedJudge,
    /// The checks to make; see `checks_steps` and `checks_end_of_run`.
    which: RunProperties,
    instances: BTreeMap<Instance, FollowedInstance<P>>,
    /// The oldest instance that is still followed. This number never falls. A node that restarts
    /// may run earlier instances again, but their views are gone, so those handlers are ignored.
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
    /// True if some check applies to this call, and there is time for it.
    has_time_for_checks: bool,
    /// The names of the rules about steps that apply to the running handler.
    rules: Vec<&'static str>,
    /// The node's state before the handler, for those rules. `None` if the node is starting.
    before: Option<Node<P>>,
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
                has_time_for_checks: false,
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
        call.has_time_for_checks = has_checks && self.judge.has_time();
        call.has_time_for_checks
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

            if self.checks_end_of_run() {
                self.judge_cut_off_instance(instance);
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
        self.call.has_time_for_checks && self.is_up_to_date(instance)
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
            let followed = FollowedInstance::new(&self.model, &self.setup, self.call.clock);
            self.instances.insert(instance, followed);
            self.findings.instances += u64::from(instance != WHOLE_CLUSTER);
        }
        self.prepare_rules(instance, None);

        let id = self.call.node;
        self.followed(instance).apply_start(id, disk);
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

        // This node's state is at hand, so only a stale other node can prevent the checks.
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
            self.note_satisfied(instance);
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

        // An instance can come to rest even during the faults, so `OfSteps` includes this check.
        if self.checks_steps() {
            self.judge_end_if_at_rest(instance);
        }
        self.followed(instance).is_dropped_by_a_node = true;
    }
}
