//! The settings, predefined searches and deadlines of `Observer`.
//!
//! The nodes form a ring. Each *subject* is polled by the next node that it does not suspect, its
//! *observer*: at first n2 observes n1, n3 observes n2, and n1 observes n3. Each of the two
//! suspects the other after a timeout, and tells all nodes.
//!
//! A bounded search cannot wait for "eventually". So the detector promises `Deadlines`: the times
//! by which it must suspect a stopped node (`detects`), and trust a running node again (`settles`).

use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::NodeId;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
use tribunal_search::system::Goal;

use super::{LateProfile, TIMEOUT, is_among, nodes, setting_of, two_nodes};
use crate::bugs::IGNORES_OLD_SUSPICION;
use crate::model::{
    DELAY, Deadlines, Detector, DetectorState, DetectorSystem, PERIOD, STABLE_FROM, Timing,
    join_names,
};
use crate::{OBSERVER_BUGS, Observer, ObserverConfig, Wrong};

settings! {
    SUBJECTS = "subjects", 2 in 0..=20:
        "number of nodes, the first ones, that are observed; 0 for all, which is necessary to notice more than one stopped node";
}

/// Returns true if a running node notices each stop that the bounds allow.
fn is_every_stop_noticed(bounds: &Bounds) -> bool {
    let subjects = setting_of::<Observer>(bounds, &SUBJECTS);
    let node_count = u64::from(bounds.nodes);
    let are_all_subjects = subjects == 0 || subjects >= node_count;
    if are_all_subjects {
        return true;
    }

    // A node that is no subject has no observer, so only the subject that it polls can notice its
    // stop. With `subjects=2`, n2 notices if n3 stops, unless n2 stops too. No node would notice if
    // an n4 stopped.
    subjects == node_count - 1 && bounds.get(Limit::Halts) <= 1
}

/// Returns the most timeouts that can pass, one after another, until all stops are noticed.
fn timeouts_in_turn(bounds: &Bounds) -> u8 {
    let others = bounds.nodes.saturating_sub(1);
    let stops = match bounds.get(Limit::Halts) {
        // A simulation stops nodes although this bound is 0, so assume that all nodes but one may
        // stop. A search without stops gets the same long deadlines.
        0 => others,
        halts => halts,
    };

    // A subject may choose each stopped node as its observer before it finds a running node, and
    // waits for a timeout each time.
    //
    // A restart can add one timeout. The knowledge of a restarted node is old, so a node that
    // receives its suspicion polls the suspect itself. But that takes two running nodes, and so at
    // most `others - 1` stops. The sum therefore need not exceed `others`.
    let may_restart = bounds.get(Limit::Crashes) > 0;
    stops + u8::from(may_restart && stops < others)
}

/// Returns the longest time without a reply from a running subject, or without a poll from a
/// running observer.
fn observer_silence(timing: Timing) -> u64 {
    // A reply takes the wait for the next poll, and two messages.
    let reply = timing.period + 2 * timing.longest_transit();
    reply.max(timing.longest_silence())
}

impl Detector for Observer {
    const ABOUT: &'static str = Observer::ABOUT;

    fn profiles() -> Vec<Profile> {
        let late = LateProfile {
            ticks: 21,
            in_flight: 3,
            watching: (&SUBJECTS, 1),
        };
        let observer = two_nodes::<Self>(16, &[(&SUBJECTS, 1)]);
        vec![
            late.build::<Self>(),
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
        if is_every_stop_noticed(bounds) {
            return None;
        }
        Some(
            "expected all nodes to be observed (subjects=0), or all but one if one may stop: \
             otherwise, a stopped node could go unnoticed"
                .to_owned(),
        )
    }

    fn promise(bounds: &Bounds) -> Deadlines {
        let timing = Timing::from_bounds::<Self>(bounds);
        let timeouts = u64::from(timeouts_in_turn(bounds));
        // A node notices an expired timeout only at its next heartbeat.
        let per_timeout = setting_of::<Self>(bounds, &TIMEOUT) + timing.period;
        Deadlines {
            // Two messages add to that: the stopped node's last one, and the report of the
            // suspicion.
            detects: timeouts * per_timeout + 2 * timing.longest_transit(),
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
