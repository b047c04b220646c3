//! The settings, predefined searches (*profiles*) and deadlines of the three failure detectors, for
//! `tribunal check` and `tribunal simulate`.
//!
//! - In `Heartbeat`, nodes send each other heartbeats, and suspect a peer after a timeout.
//! - `Accrual` sends the same heartbeats, but suspects a peer whose silence is unlikely, given its
//!   recent ones. Both share the state machine `Pulse`.
//! - In `Observer`, each node (a *subject*) is polled by one other node (its *observer*). Each of
//!   the two suspects the other after a timeout, and tells all nodes. A subject that suspects its
//!   observer chooses the next node instead.
//!
//! A bounded search cannot wait for "eventually". So each detector promises `Deadlines`: the times
//! by which it must suspect a stopped node (`detects`), and trust a running one again (`settles`).
//! They count from `STABLE_FROM`, the time from which messages have a maximum delay. They are built
//! from three quantities of `Timing`:
//!
//! | quantity | meaning |
//! |---|---|
//! | `period` | the time between two heartbeats of a node; it also looks for silent peers only then |
//! | `clock_lead()` | the longest that a message can take, from the sender's clock to the receiver's |
//! | `longest_silence()` | the longest time between the arrivals of two heartbeats of a running peer |

use crate::bugs::IGNORES_OLD_SUSPICION;
use crate::{
    ACCRUAL_BUGS, Accrual, AccrualSettings, Config, HEARTBEAT_BUGS, Heartbeat, OBSERVER_BUGS,
    Observer, ObserverConfig, PHI_MAX, Pulse, SuspicionRule, Timeouts, Wrong,
};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::NodeId;

use super::{
    DELAY, Deadlines, Detector, DetectorState, DetectorSystem, PERIOD, STABLE_FROM, Timing,
    join_names,
};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
use tribunal_search::system::Goal;

/// The bound on timeouts. Heartbeats are due by the clock, so the bound on ticks limits a search,
/// and this one only has to be out of the way.
const PLENTY_OF_TIMERS: u8 = 200;

fn nodes(bounds: &Bounds) -> impl Iterator<Item = NodeId> + use<> {
    (1..=bounds.nodes).map(NodeId)
}

pub(super) fn setting_of<D: Detector>(bounds: &Bounds, setting: &Setting) -> u64 {
    bounds.setting(D::settings(), setting.name).into()
}

/// Returns the deadlines of `Heartbeat` or `Accrual`. `mistakes` is the number of false suspicions
/// that an adaptive timeout may need to grow long enough.
fn pulse_deadlines(timing: Timing, longest_timeout: u64, mistakes: u64) -> Deadlines {
    Deadlines {
        // The last heartbeat may arrive `clock_lead` late, by the receiver's clock. Then the
        // timeout passes, and the receiver notices that at its next own heartbeat.
        detects: timing.clock_lead() + longest_timeout + timing.period,
        // Each stopped node is noticed independently of other stops.
        in_turn: false,
        // After this time, every running peer has been heard, and must no longer be suspected.
        settles: timing.longest_silence(),
        mistakes: u8::try_from(mistakes).unwrap_or(u8::MAX),
    }
}

/// Returns bounds for two nodes and this many time units, with the chosen settings.
fn two_nodes<D: Detector>(ticks: u8, chosen: &[(&Setting, u8)]) -> Bounds {
    let mut bounds = Bounds::of(2).with(Limit::Timers, PLENTY_OF_TIMERS);
    for (setting, value) in chosen {
        bounds = bounds.with_setting(D::settings(), setting.name, *value);
    }
    bounds.with(Limit::Ticks, ticks)
}

/// Returns the profile `late`, in which messages have no maximum delay before time 3. It has
/// `ticks` time units, and at most `in_flight` messages in transit. `watching` is the setting for
/// the number of watching or watched nodes, with its value.
fn late_profile<D: Detector>(ticks: u8, in_flight: u8, watching: (&Setting, u8)) -> Profile {
    let bounds = two_nodes::<D>(ticks, &[(&STABLE_FROM, 3), watching]);
    Profile::new("late", bounds.with(Limit::InFlight, in_flight))
        .finds("a node that is suspected by mistake stays suspected")
}

settings! {
    WATCHERS = "watchers", 2 in 0..=20:
        "number of nodes, the first ones, that watch all others; 0 for all. A few are enough, because watchers do not influence each other";
}
/// The setting `watchers` for the accrual detector. Each watcher remembers a window of recent
/// intervals between heartbeats, which multiplies the states. So fewer nodes watch by default.
const WATCHERS_OF_WINDOWS: Setting = Setting {
    default: 1,
    ..WATCHERS
};

/// Returns the configuration of a node. It watches others only if the setting `watchers` includes
/// it, and sends heartbeats only to watchers, its `audience`.
fn pulse_config<D: Detector, P>(
    id: NodeId,
    bounds: &Bounds,
    bug: Option<Wrong>,
    rule_settings: P,
) -> Config<P> {
    let mut config = Config::new(id, nodes(bounds), rule_settings);
    config.bug = bug;
    config.audience.retain(|node| D::watches(bounds, *node));
    if !D::watches(bounds, id) {
        config.watched.clear();
    }
    config
}

/// Returns whether a node is among the first N, where N is the value of the setting. 0 means all
/// nodes.
fn is_among<D: Detector>(bounds: &Bounds, setting: &Setting, node: NodeId) -> bool {
    let count = setting_of::<D>(bounds, setting);
    count == 0 || u64::from(node.0) <= count
}

impl<P: SuspicionRule> DetectorState for Pulse<P> {
    fn is_suspected(&self, peer: NodeId) -> bool {
        Pulse::is_suspected(self, peer)
    }

    /// Returns the time at which the node last sent its heartbeats.
    fn beaten(&self) -> u64 {
        self.last_heartbeat()
    }

    fn describe(&self) -> String {
        format!("suspects {}; {self:?}", join_names(&self.suspects()))
    }
}

settings! {
    TIMEOUT = "timeout", 3 in 1..=60:
        "first timeout: the longest silence that is not suspicious";
    STEP = "step", 0 in 0..=20:
        "by how much each false suspicion extends the timeout; 0 for fixed timeouts";
    MOST = "most", 0 in 0..=100:
        "longest timeout; 0 for the same as the first";
}

fn timeouts(bounds: &Bounds) -> Timeouts {
    let value_of = |setting| setting_of::<Heartbeat>(bounds, setting);
    let first = value_of(&TIMEOUT);
    match value_of(&STEP) {
        0 => Timeouts::fixed(first),
        step => Timeouts {
            first,
            step,
            most: value_of(&MOST).max(first),
        },
    }
}

impl Detector for Heartbeat {
    const ABOUT: &'static str = Heartbeat::ABOUT;

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Timers, PLENTY_OF_TIMERS)
            .with(Limit::Ticks, 12)
            .with(Limit::Halts, 1)
    }

    fn profiles() -> Vec<Profile> {
        let learning = two_nodes::<Self>(30, &[(&TIMEOUT, 2), (&STEP, 1), (&MOST, 3)]);
        let patient = two_nodes::<Self>(30, &[(&STEP, 1), (&MOST, 3)]);
        let restart = two_nodes::<Self>(24, &[]).with(Limit::Crashes, 1);
        vec![
            // 14 ticks, and at most 4 messages in transit.
            late_profile::<Self>(14, 4, (&WATCHERS, 2)),
            Profile::new("learning", learning)
                .judging("Eventual Strong Accuracy")
                .finds("a timeout that is too short never grows"),
            Profile::new("patient", patient.with(Limit::Halts, 1))
                .finds("a timeout grows without a false suspicion"),
            Profile::new("restart", restart.with(Limit::Halts, 1))
                .finds("a node that never sent a heartbeat is never suspected"),
        ]
    }

    fn settings() -> &'static [Setting] {
        &[PERIOD, DELAY, STABLE_FROM, WATCHERS, TIMEOUT, STEP, MOST]
    }

    fn bugs() -> &'static [Bug] {
        HEARTBEAT_BUGS
    }

    fn config(node: NodeId, bounds: &Bounds, bug: Option<Wrong>) -> Config<Timeouts> {
        pulse_config::<Self, _>(node, bounds, bug, timeouts(bounds))
    }

    fn promise(bounds: &Bounds) -> Deadlines {
        let timing = Timing::from_bounds::<Self>(bounds);
        let Timeouts { first, step, most } = timeouts(bounds);
        // Each false suspicion extends the timeout by `step`. If it begins at 2, a running peer can
        // be silent for 5, and `step` is 1, that takes three mistakes.
        let shortfall = timing.longest_silence().min(most).saturating_sub(first);
        pulse_deadlines(timing, most, shortfall.div_ceil(step.max(1)))
    }

    fn watches(bounds: &Bounds, node: NodeId) -> bool {
        is_among::<Self>(bounds, &WATCHERS, node)
    }

    /// Returns the values of settings that a simulation chooses from at random. A repeated value is
    /// more likely.
    fn draws() -> &'static [(&'static str, &'static [u8])] {
        &[
            ("stable-from", &[0, 0, 6, 20]),
            ("period", &[1, 1, 2]),
            ("delay", &[0, 1, 2]),
            ("timeout", &[5, 6]),
        ]
    }
}

settings! {
    THRESHOLD = "threshold", 10 in 4..=150:
        "phi above which a node is suspected, in tenths";
    WINDOW = "window", 2 in 1..=20:
        "number of recent heartbeat intervals that count";
    DEVIATION = "deviation", 3 in 0..=60:
        "lower limit for the standard deviation of the intervals";
    LONGEST = "longest", 4 in 1..=100:
        "silence above which a node is always suspected";
}

impl Detector for Accrual {
    const ABOUT: &'static str = Accrual::ABOUT;

    fn profiles() -> Vec<Profile> {
        let silent = two_nodes::<Self>(15, &[(&DEVIATION, 6)]);
        vec![
            late_profile::<Self>(14, 4, (&WATCHERS_OF_WINDOWS, 1)),
            Profile::new("steady", two_nodes::<Self>(13, &[]))
                .finds("after equal intervals, the smallest delay is suspicious"),
            Profile::new("silent", silent.with(Limit::Halts, 1))
                .finds("after very different intervals, no silence is suspicious"),
        ]
    }

    fn settings() -> &'static [Setting] {
        &[
            PERIOD,
            DELAY,
            STABLE_FROM,
            WATCHERS_OF_WINDOWS,
            THRESHOLD,
            WINDOW,
            DEVIATION,
            LONGEST,
        ]
    }

    fn bugs() -> &'static [Bug] {
        ACCRUAL_BUGS
    }

    fn config(node: NodeId, bounds: &Bounds, bug: Option<Wrong>) -> Config<AccrualSettings> {
        let value_of = |setting| setting_of::<Self>(bounds, setting);
        let rule_settings = AccrualSettings {
            // The setting is in tenths, and the detector counts in thousandths.
            threshold: (100 * value_of(&THRESHOLD)).min(PHI_MAX - 1),
            window: value_of(&WINDOW) as usize,
            expected: value_of(&PERIOD),
            deviation_min: value_of(&DEVIATION),
            most: value_of(&LONGEST),
        };
        pulse_config::<Self, _>(node, bounds, bug, rule_settings)
    }

    fn promise(bounds: &Bounds) -> Deadlines {
        let longest_timeout = setting_of::<Self>(bounds, &LONGEST);
        let mistakes = 0;
        pulse_deadlines(
            Timing::from_bounds::<Self>(bounds),
            longest_timeout,
            mistakes,
        )
    }

    fn watches(bounds: &Bounds, node: NodeId) -> bool {
        is_among::<Self>(bounds, &WATCHERS, node)
    }

    fn draws() -> &'static [(&'static str, &'static [u8])] {
        &[
            ("stable-from", &[0, 0, 6, 20]),
            ("window", &[1, 2, 8]),
            ("deviation", &[3, 4]),
            ("longest", &[4, 9]),
        ]
    }
}

settings! {
    SUBJECTS = "subjects", 2 in 0..=20:
        "number of nodes, the first ones, that are observed; 0 for all, which is necessary to notice more than one stopped node";
}

/// Returns the longest time without a reply from a running subject, or without a poll from a
/// running observer.
fn observer_silence(timing: Timing) -> u64 {
    // A reply takes the wait for the next poll, and two messages.
    let reply = timing.period + 2 * timing.clock_lead();
    reply.max(timing.longest_silence())
}

impl Detector for Observer {
    const ABOUT: &'static str = Observer::ABOUT;

    fn profiles() -> Vec<Profile> {
        let observer = two_nodes::<Self>(16, &[(&SUBJECTS, 1)]);
        vec![
            late_profile::<Self>(21, 3, (&SUBJECTS, 1)),
            Profile::new("observer", observer.with(Limit::Halts, 1))
                .finds("a node does not notice that its observer has stopped"),
        ]
    }

    fn settings() -> &'static [Setting] {
        &[PERIOD, DELAY, STABLE_FROM, TIMEOUT, SUBJECTS]
    }

    fn bugs() -> &'static [Bug] {
        OBSERVER_BUGS
    }

    fn config(node: NodeId, bounds: &Bounds, bug: Option<Wrong>) -> ObserverConfig {
        let timeout = setting_of::<Self>(bounds, &TIMEOUT);
        let mut config = ObserverConfig::new(node, nodes(bounds), timeout);
        config.bug = bug;
        let is_subject = |node: &NodeId| is_among::<Self>(bounds, &SUBJECTS, *node);
        config.subjects.retain(is_subject);
        config
    }

    /// Turns on a seeded bug that was added after `Wrong`, the enum of seeded bugs, was released.
    /// The released configuration cannot get a new field, so the bug is a flag in the unused upper
    /// bits of `timeout`.
    fn seed_later_bug(config: &mut ObserverConfig, name: &str) {
        if name == IGNORES_OLD_SUSPICION.name() {
            config.timeout = IGNORES_OLD_SUSPICION.mark(config.timeout);
        }
    }

    fn refuses(bounds: &Bounds) -> Option<String> {
        let subjects = setting_of::<Self>(bounds, &SUBJECTS);
        // A node that is no subject has no observer. Its stop is noticed only by a subject that it
        // observes. With `subjects=2` of three nodes, n3 observes n2, so n2 notices if n3 stops.
        // That fails if n2 may stop too, or if a further node is no subject. `subjects=0` means all
        // nodes.
        let has_unobserved = (1..u64::from(bounds.nodes)).contains(&subjects);
        let is_only_last_unobserved = subjects >= u64::from(bounds.nodes.saturating_sub(1));
        let may_several_stop = bounds.get(Limit::Halts) > 1;
        let may_go_unnoticed = has_unobserved && (!is_only_last_unobserved || may_several_stop);
        may_go_unnoticed.then(|| {
            "expected all nodes to be observed (subjects=0), or all but one if one may stop: \
             otherwise, a stopped node could go unnoticed"
                .to_owned()
        })
    }

    /// Returns deadlines that grow with the number of stopped nodes. A subject may choose each of
    /// them as its observer before it finds a running one, and has to wait for a timeout each time.
    fn promise(bounds: &Bounds) -> Deadlines {
        let timing = Timing::from_bounds::<Self>(bounds);
        let others = bounds.nodes.saturating_sub(1);
        let halts = bounds.get(Limit::Halts);
        // A simulation stops nodes although its bound on stops is 0. So for that value, assume that
        // all nodes but one may stop.
        let stopped = if halts == 0 { others } else { halts };
        // The others cannot trust a suspicion from a restarted node, whose knowledge is old. They
        // poll the suspect themselves, which takes one more timeout. If all other nodes may stop,
        // `stopped` already counts a timeout for each of them.
        let for_restart = u8::from(bounds.get(Limit::Crashes) > 0 && stopped < others);
        let timeouts = u64::from(stopped + for_restart);
        // A node notices an expired timeout only at its next heartbeat.
        let per_timeout = setting_of::<Self>(bounds, &TIMEOUT) + timing.period;
        Deadlines {
            // Two messages add to that: the stopped node's last one, and the report of the
            // suspicion.
            detects: timeouts * per_timeout + 2 * timing.clock_lead(),
            // Stops are noticed one after another, so the deadline counts from the last.
            in_turn: true,
            settles: timeouts * per_timeout + observer_silence(timing),
            mistakes: 0,
        }
    }

    fn draws() -> &'static [(&'static str, &'static [u8])] {
        &[
            ("stable-from", &[0, 0, 6, 20]),
            ("period", &[1, 1, 2]),
            ("delay", &[0, 1]),
            ("timeout", &[4, 6]),
            ("subjects", &[0]),
        ]
    }

    fn goals(bounds: &Bounds) -> Vec<Goal<DetectorSystem<Self>>> {
        if bounds.nodes < 3 {
            return Vec::new();
        }
        vec![Goal {
            name: "an observer is replaced",
            about: "a node has chosen a new observer, which polls it",
            needs: &[(Limit::Halts, 1)],
            reached: |_, cluster| {
                let mut nodes = cluster.running();
                nodes.any(|node| {
                    // `believed` returns a node's state in memory, even while its outputs wait for
                    // its disk.
                    let machine = cluster.believed(node);
                    let observer = machine.observer().map(|id| (id, cluster.believed(id)));
                    let observes = |(id, it): (NodeId, &Observer)| {
                        !cluster.is_halted(id) && it.subjects().any(|subject| subject == node)
                    };
                    // A node's epoch begins at 0, and grows when it changes its observer or refutes
                    // a suspicion.
                    machine.epoch() > 0 && observer.is_some_and(observes)
                })
            },
        }]
    }
}

impl DetectorState for Observer {
    fn is_suspected(&self, peer: NodeId) -> bool {
        Observer::is_suspected(self, peer)
    }

    fn beaten(&self) -> u64 {
        self.last_heartbeat()
    }

    fn describe(&self) -> String {
        let observer = self.observer().map(|id| id.to_string());
        format!(
            "suspects {}, observed by {} in epoch {}; {self:?}",
            join_names(&self.suspects()),
            observer.as_deref().unwrap_or("nobody"),
            self.epoch()
        )
    }
}
