//! Lets `tribunal check` and `simulate` explore the three failure detectors. Each implements
//! `Detector` (in the module `kinds`), and `DetectorSystem` turns any `Detector` into a model. The
//! module `properties` checks completeness and accuracy.
//!
//! The model assumes partial synchrony, with two *timing bounds*, `period` and `delay`:
//!
//! | `--set` | meaning |
//! |---|---|
//! | `period` | a node sends its next heartbeat exactly when its clock has advanced this much |
//! | `delay` | the longest time that a message takes, from the sender's clock to the receiver's |
//! | `stable-from` | the time, by every clock, from which both timing bounds hold |
//!
//! For example, with a `delay` of 2, a message that is sent at 5 by the sender's clock arrives by 7
//! on the receiver's clock. Before `stable-from`, messages can take any time, but none is lost.
//!
//! No two clocks differ by more than one unit (`--drift`). A node fails by stopping forever
//! (`--halts`). `Timing::longest_silence` computes from these numbers how long a running peer can
//! be silent. That result is tight: a timeout that just allows for it suspects a running node if
//! `delay` is one unit longer.
//!
//! A bounded model ends, so "eventually" needs a deadline. Each detector's [`Deadlines`] state from
//! which time on its guarantees must hold in every state. After a restart, the deadlines that
//! concern that node count from the restart.

mod kinds;
mod properties;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::marker::PhantomData;

use crate::{Accrual, Beat, DRIFT, Heartbeat, Observer, SuspectSet, Suspects, Wrong};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{Machine, NodeId};

use tribunal_machine::sorted::Map;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, WHOLE, settings};
use tribunal_search::cluster::Cluster;
use tribunal_search::object::NoObject;
use tribunal_search::registry::{System, erased};
use tribunal_search::system::{
    ClientOp, Draft, Goal, Judgement, ModelSystem, NodeEvent, Property, SeedParams, Synchrony,
    Violation,
};

/// The heartbeat detector, within bounds.
pub type HeartbeatSystem = DetectorSystem<Heartbeat>;
/// The accrual detector, within bounds.
pub type AccrualSystem = DetectorSystem<Accrual>;
/// The observer detector, within bounds.
pub type ObserverSystem = DetectorSystem<Observer>;

/// A failure detector that can be checked.
pub trait Detector: DetectorState {
    /// A description in one sentence.
    const ABOUT: &'static str;

    /// The default bounds.
    fn default_bounds() -> Bounds {
        // A heartbeat's timer fires only when the clock says so. So the limit on ticks ends the
        // search, and the limit on timers only has to be high enough not to matter.
        let bounds = Bounds::of(3).with(Limit::Timers, 200);
        bounds.with(Limit::Ticks, 13).with(Limit::Halts, 1)
    }

    /// The detector's predefined searches. `DetectorSystem` adds one with the default bounds.
    fn profiles() -> Vec<Profile>;

    /// The settings common to all detectors, followed by this detector's own.
    fn settings() -> &'static [Setting];

    /// The seeded bugs.
    fn bugs() -> &'static [Bug];

    /// The reason why the detector does not support these bounds, if it does not.
    fn refuses(bounds: &Bounds) -> Option<String> {
        let _ = bounds;
        None
    }

    /// The configuration of a node.
    fn config(node: NodeId, bounds: &Bounds, bug: Option<Wrong>) -> Self::Config;

    /// Turns on the seeded bug of this name, if the enum of seeded bugs, [`Wrong`], has no variant
    /// for it. That enum is public, so bugs that came after its release go by their names only.
    #[doc(hidden)]
    fn seed_later_bug(config: &mut Self::Config, name: &str) {
        let _ = (config, name);
    }

    /// The deadlines of the detector's guarantees.
    fn promise(bounds: &Bounds) -> Deadlines;

    /// Returns whether a node watches the others. To keep searches small, a detector may let only
    /// the first few nodes do so.
    fn watches(bounds: &Bounds, node: NodeId) -> bool {
        let _ = (bounds, node);
        true
    }

    /// The values of settings that a simulation chooses from at random for each of its executions.
    /// A repeated value is more likely.
    fn draws() -> &'static [(&'static str, &'static [u8])];

    /// The goals that are specific to this detector.
    fn goals(bounds: &Bounds) -> Vec<Goal<DetectorSystem<Self>>> {
        let _ = bounds;
        Vec::new()
    }
}

/// The state that the properties need of any detector.
pub trait DetectorState:
    Machine<Timer = Beat, Request = Suspects, Response = SuspectSet, Durable = ()> + Sized
{
    /// Returns whether this node suspects `peer`.
    fn is_suspected(&self, peer: NodeId) -> bool;

    /// Returns the time at which the node last sent its heartbeats, by its own clock.
    fn beaten(&self) -> u64;

    /// Describes the node in one line, for counterexamples.
    fn describe(&self) -> String;
}

/// The deadlines of a detector's guarantees, in clock units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// The time after which all others suspect a stopped node, once the timing bounds hold.
    pub detects: u64,
    /// True if the detector may notice failures only one after another. `detects` then counts from
    /// the latest stop of any node, and not from the stop of the node in question.
    pub in_turn: bool,
    /// The time after which no running node is suspected, once the timing bounds hold.
    pub settles: u64,
    /// The number of times that one node may falsely suspect one peer after the timing bounds have
    /// begun to hold. An adaptive timeout needs these mistakes to grow.
    pub mistakes: u8,
}

/// The timing bounds of the network and the nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    pub(crate) period: u64,
    pub(crate) delay: u64,
    pub(crate) stable_from: u64,
    pub(crate) drift: u64,
}

settings! {
    pub(crate) PERIOD = "period", 1 in 1..=20:
        "time between two heartbeats of a node, in units of its clock";
    pub(crate) DELAY = "delay", 1 in 0..=50:
        "largest delay of a message: the receiver's clock at arrival minus the sender's clock at sending";
    pub(crate) STABLE_FROM = "stable-from", 0 in 0..=200:
        "time from which delay and period hold; 0 for always";
}

impl Timing {
    fn from_bounds<D: Detector>(bounds: &Bounds) -> Self {
        let set = |setting| kinds::setting_of::<D>(bounds, setting);
        Timing {
            period: set(&PERIOD),
            delay: set(&DELAY),
            stable_from: set(&STABLE_FROM),
            drift: bounds.drift.unwrap_or(DRIFT),
        }
    }

    /// Returns the largest difference between the receiver's clock when a message arrives, and the
    /// sender's clock when it was sent. That is normally `delay`. But even a message that takes no
    /// time finds a clock that may be `drift` ahead.
    pub(crate) fn longest_transit(self) -> u64 {
        self.delay.max(self.drift)
    }

    /// Returns the longest silence between two messages of a peer that sends every period.
    ///
    /// With a period, a delay and a drift of 1, it is 3. A heartbeat that is sent at 5 arrives at
    /// once, at a receiver whose clock is behind and shows 4. The next heartbeat is sent at 6, and
    /// arrives when that clock shows 7.
    pub(crate) fn longest_silence(self) -> u64 {
        self.period + self.longest_transit() + self.drift
    }
}

/// A failure detector, within bounds.
#[derive(Clone, Debug)]
pub struct DetectorSystem<D> {
    bounds: Bounds,
    bug: Option<&'static str>,
    timing: Timing,
    deadlines: Deadlines,
    detector: PhantomData<fn() -> D>,
}

/// Ghost state: the facts about the past that the properties need, and that no node stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghost {
    /// The time of each node's last restart, by its own clock.
    restarted: Map<NodeId, u64>,
    /// The number of times that a node began to suspect another since the timing bounds began to
    /// hold. This includes right suspicions, but the properties read it only for peers that are
    /// running. Counting stops just above the allowed number, to keep the states few.
    mistakes: Map<(NodeId, NodeId), u8>,
    /// True if any suspicion was withdrawn. A goal asks for that, to show that the search reaches
    /// false suspicions.
    withdrawn: bool,
}

impl<D: Detector> DetectorSystem<D> {
    /// Returns the time from which the deadlines count for these nodes: the setting `stable-from`,
    /// or the latest restart of one of them if that came later.
    fn stable_from(&self, ghost: &Ghost, nodes: &[NodeId]) -> u64 {
        let restarts = nodes.iter().filter_map(|node| ghost.restarted.get(node));
        let latest = restarts.max().copied().unwrap_or_default();
        latest.max(self.timing.stable_from)
    }

    /// Returns whether the deadline for accuracy has passed for these nodes.
    fn is_settled(&self, ghost: &Ghost, nodes: &[NodeId], clock: u64) -> bool {
        clock >= self.stable_from(ghost, nodes) + self.deadlines.settles
    }

    /// Records in the ghost which suspicions a node's step has begun or withdrawn.
    fn record_step(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        node: NodeId,
        (before, after): (&D, &D),
        clock: u64,
    ) {
        for peer in (1..=self.bounds.nodes).map(NodeId) {
            match (before.is_suspected(peer), after.is_suspected(peer)) {
                (true, false) if !ghost.withdrawn => ghost.withdrawn = true,
                (false, true) if clock >= self.stable_from(ghost, &[node, peer]) => {
                    let allowed = self.deadlines.mistakes;
                    let count = ghost.mistakes.get(&(node, peer)).copied();
                    // The count only serves to excuse suspicions. If none is allowed, there is
                    // nothing to count.
                    if allowed > 0 && count.unwrap_or_default() <= allowed {
                        *ghost.mistakes.get_or_insert_with((node, peer), || 0) += 1;
                    }
                }
                _ => {}
            }
        }
    }
}

impl<D: Detector> ModelSystem for DetectorSystem<D> {
    type Machine = D;
    type Operation = ();
    type Object = NoObject;
    type Ghost = Ghost;

    const NAME: &'static str = D::NAME;
    const ABOUT: &'static str = D::ABOUT;

    fn default_bounds() -> Bounds {
        D::default_bounds()
    }

    fn profiles() -> Vec<Profile> {
        let with_default_bounds =
            Profile::new(WHOLE, D::default_bounds()).finds("a stopped node goes unnoticed");
        D::profiles()
            .into_iter()
            .chain([with_default_bounds])
            .collect()
    }

    fn settings() -> &'static [Setting] {
        D::settings()
    }

    fn bugs() -> &'static [Bug] {
        D::bugs()
    }

    fn refuses(bounds: &Bounds) -> Option<String> {
        D::refuses(bounds)
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        DetectorSystem {
            bounds: *bounds,
            bug,
            timing: Timing::from_bounds::<D>(bounds),
            deadlines: D::promise(bounds),
            detector: PhantomData,
        }
    }

    fn config(&self, node: NodeId) -> D::Config {
        let mut config = D::config(node, &self.bounds, self.bug.and_then(Wrong::named));
        D::seed_later_bug(&mut config, self.bug.unwrap_or_default());
        config
    }

    /// Returns the clients' operations. Each client asks a node once which peers it suspects.
    fn plan(&self) -> Vec<ClientOp<()>> {
        let ask = |client| ClientOp {
            client,
            operation: (),
            read: false,
            follows: None,
        };
        let clients = usize::from(self.bounds.get(Limit::Operations));
        (0..clients).map(ask).collect()
    }

    fn request(&self, _: usize, _: &()) -> Suspects {
        Suspects
    }

    fn timer_limit(&self, _: Beat) -> Limit {
        Limit::Timers
    }

    fn synchrony(&self) -> Option<Synchrony> {
        Some(Synchrony {
            delay: self.timing.delay,
            from: self.timing.stable_from,
        })
    }

    /// Returns whether a node's timer is due: a period has passed since its last heartbeat.
    fn is_due(&self, cluster: &Cluster<Self>, node: NodeId, _: Beat) -> bool {
        // `believed` returns the node's state in memory, even while its outputs wait for its disk.
        let last_heartbeat = cluster.believed(node).beaten();
        cluster.clock(node).0 >= last_heartbeat + self.timing.period
    }

    /// Updates the ghost. `Shown` reports a step of a node, with its state before and after.
    fn observe(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        event: NodeEvent<'_, D>,
        _: &mut Vec<Violation>,
    ) {
        match event {
            NodeEvent::Shown {
                node,
                before: Some(before),
                after,
                clock,
            } => self.record_step(ghost, node, (before, after), clock.0),
            // Without a state `before`, the node has just started. The first start is at time 0, so
            // this is a restart. Forget the mistakes that the node has made, and those about it.
            NodeEvent::Shown { node, clock, .. } if clock.0 > 0 => {
                ghost.restarted.insert(node, clock.0);
                ghost.mistakes.retain(|(a, b), _| *a != node && *b != node);
            }
            _ => {}
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::properties()
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        let mut goals = properties::goals(self);
        goals.extend(D::goals(&self.bounds));
        goals
    }

    /// Returns what simulations choose at random: the detector's settings, and nodes that stop.
    fn draws() -> SeedParams {
        SeedParams {
            settings: D::draws(),
            halts: true,
            ..SeedParams::USUAL
        }
    }

    /// Returns whether clients must be served once the faults of a simulation have ended. `core`
    /// has the nodes that are then connected to each other. A single running one is enough, because
    /// it can report its suspicions by itself.
    fn must_progress(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.iter().any(|node| !cluster.is_halted(*node))
    }

    /// Checks, after the faults of a simulation have ended, that every watcher suspects the stopped
    /// nodes.
    ///
    /// If a node stops late in a simulation, the simulation could end before the deadline for
    /// suspecting it. Completeness would then not be tested for that node. This check prevents
    /// that, because a simulation keeps running until the check passes, or its time is up.
    fn left_behind(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        // The clocks of all running nodes advance together. If one of those nodes is outside the
        // core, time cannot advance to the deadline, so nothing is required.
        if !cluster.running().all(|node| core.contains(&node)) {
            return Ok(());
        }

        let watchers = cluster.running().filter(|it| D::watches(&self.bounds, *it));
        for node in watchers {
            let mut stopped = cluster.nodes().filter(|peer| cluster.is_halted(*peer));
            if let Some(peer) = stopped.find(|peer| !cluster.believed(node).is_suspected(*peer)) {
                return Err(format!("{node} does not suspect {peer}, which has stopped"));
            }
        }
        Ok(())
    }

    /// Returns the extra time that a simulation must allow for `left_behind` to pass.
    fn longest_wait(&self) -> u64 {
        self.timing.stable_from + self.deadlines.detects
    }

    fn describe(&self, _: NodeId, machine: &D, (): &()) -> String {
        machine.describe()
    }

    fn describe_operation(&self, (): &()) -> String {
        "which nodes do you suspect?".to_owned()
    }
}

fn join_names(nodes: &BTreeSet<NodeId>) -> String {
    let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    match names.is_empty() {
        true => "nobody".to_owned(),
        false => names.join(", "),
    }
}

/// Returns the model of the heartbeat detector. It is compiled here so that other crates need not
/// compile it.
pub fn heartbeat() -> Box<dyn System> {
    erased::<HeartbeatSystem>()
}

/// Returns the model of the observer detector. It is compiled here so that other crates need not
/// compile it.
pub fn observer() -> Box<dyn System> {
    erased::<ObserverSystem>()
}

/// Returns the model of the accrual detector. It is compiled here so that other crates need not
/// compile it.
pub fn accrual() -> Box<dyn System> {
    erased::<AccrualSystem>()
}

#[doc(hidden)] // former names
pub use self::{Deadlines as Promise, DetectorState as Suspicion};
