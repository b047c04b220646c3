//! Writes the scripts of a soak's three *stretches*: runs that need more data or time than any
//! other run has.
//!
//! - `large-state`: a node misses 200,000 new keys, and must catch up under load over a link with
//!   50 ms of delay. This finds a replica that gets snapshot after snapshot, and never the log.
//! - `large-values`: a node misses 100 MB in values of 256 KiB. This finds a message that exceeds a
//!   limit, and is never sent.
//! - `silent-cut`: a node loses all packets for 62 s. Ten seconds later, as many other nodes are
//!   killed as the contract allows, and the rest must serve. This finds connections that wait for
//!   TCP's next retransmission.
//!
//! Each script first names that node `away`. *Ballast* is the extra data that it misses. This is
//! `large-state`:
//!
//! ```text
//! away = follower
//! load off
//! pause away
//! await 200000 keys --within 45s --optional    writes the ballast
//! load on
//! heal away
//! delay away --strength 50ms
//! hold 10s
//! await catch-up at away --optional
//! ```
//!
//! A stretch takes a minute or two, and hardly varies, so a soak has few of them. The first three
//! come one after the other, as far as the soak's time allows. They begin after ten minutes, or in
//! the middle of a short soak. After that, one comes every ten minutes (`StretchQueue`).

use std::time::Duration;

use tribunal_nemesis::FaultKind;
use tribunal_plan::Plan;
use tribunal_scripts::Script;
use tribunal_scripts::scenarios::{ServiceLayout, generated_step};
use tribunal_workload::Sizes;

/// The time that a stretch may need, with the start and the end of its run.
pub const STRETCH_TIME: Duration = Duration::from_secs(120);

/// The interval between stretches. The first three begin after this time, or at half of a soak's
/// time if that is sooner.
const INTERVAL: Duration = Duration::from_secs(600);

/// The step that builds a large state. Sending a snapshot of that many keys over a slow link takes
/// so long that most logs drop the entries that follow it meanwhile. A slow system gets as many
/// keys as it accepts in this time.
const MANY_KEYS: &str = "await 200000 keys --within 45s --optional";

/// The step that writes large values. Most limits for a message are 64 MiB or less.
const LARGE_VALUES: &str = "await 100 MB --within 45s --optional";

/// The step that slows a link in each direction, as between two continents.
const SLOW_LINK: &str = "delay away --strength 50ms";

/// The length of the silent cut, which ends early in a long gap between TCP's retransmissions.
///
/// Linux doubles the gap each time, starting from 200 ms plus the round trip. So it retransmits at
/// 51 s, or as late as 61 s on a busy host, and then not before 102 s. The cut ends at 62 s, so a
/// node that relies on TCP stays silent for another 40 s.
const SILENCE: &str = "hold 62s";

/// The pause between the silent cut and the kills. A cluster may have evicted the silent node, and
/// need all the others to take it back. A node that relies on TCP stays silent for another 30 s
/// after this pause. That is the usual limit for a recovery, so the run can still catch it.
const REJOIN: &str = "sleep 10s";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stretch {
    LargeState,
    LargeValues,
    SilentCut,
}

const ALL: [Stretch; 3] = [
    Stretch::LargeState,
    Stretch::LargeValues,
    Stretch::SilentCut,
];

/// Decides when a soak runs a stretch, and which. The stretches take turns.
pub struct StretchQueue {
    /// The index of the first stretch. Short soaks and shards begin with different ones.
    first: usize,
    /// The number of stretches so far.
    taken: usize,
    /// The time of the soak from which the next stretch is due.
    due: Duration,
}

impl StretchQueue {
    pub fn new(first: usize, soak_time: Duration) -> StretchQueue {
        StretchQueue {
            first: first % ALL.len(),
            taken: 0,
            due: INTERVAL.min(soak_time / 2),
        }
    }

    /// Returns the next stretch, if one is due after the time that has `passed`, and still fits.
    pub fn take_due(&mut self, passed: Duration, time_left: Duration) -> Option<Stretch> {
        if passed < self.due || time_left < STRETCH_TIME {
            return None;
        }

        let stretch = ALL[(self.first + self.taken) % ALL.len()];
        self.taken += 1;
        // Until each stretch has had a turn, the next one is due at once.
        if self.taken >= ALL.len() {
            self.due = passed + INTERVAL;
        }
        Some(stretch)
    }
}

/// Writes the steps of stretches, as far as the system and the user's flags allow them.
struct StretchWriter<'a> {
    /// The plan of an ordinary run with the user's options.
    usual: &'a Plan,
    /// The first service that has clients. All faults hit its nodes.
    service: &'a ServiceLayout,
    /// True if the nodes run in the virtual network, which can delay and drop packets.
    has_switch: bool,
    /// The suffix that names the service in a step, such as ` of db`. Empty unless the system has
    /// several services.
    of: String,
}

impl Stretch {
    /// Returns the sizes of the workload's values. Large ballast consists of texts, and a plan
    /// allows texts in its ballast only if its workload has them too. So that stretch needs mixed
    /// sizes.
    pub fn sizes(self) -> Sizes {
        match self {
            Stretch::LargeValues => Sizes::Mixed,
            Stretch::LargeState | Stretch::SilentCut => Sizes::Small,
        }
    }

    /// Returns the script, or `None` if the system, its client or the user's flags allow no part of
    /// it.
    pub fn write_script(self, usual: &Plan) -> Option<Script> {
        let layout = usual.layout();
        let service = layout.services.iter().find(|it| it.has_clients)?;
        let mut writer = StretchWriter {
            usual,
            service,
            has_switch: layout.has_switch,
            of: String::new(),
        };
        if layout.is_composed() {
            writer.of = format!(" of {}", service.name);
        }

        let (name, steps) = match self {
            Stretch::LargeState => ("large-state", writer.large_state()),
            Stretch::LargeValues => ("large-values", writer.large_values()?),
            Stretch::SilentCut => ("silent-cut", writer.silent_cut()?),
        };
        if !layout.has_workload || steps.is_empty() {
            return None;
        }

        let steps = [writer.name_away()].into_iter().chain(steps);
        Some(Script::generated(
            name,
            steps.map(|it| generated_step(&it)).collect(),
        ))
    }
}

impl StretchWriter<'_> {
    /// Returns the step that chooses the node `away`: a follower, if the cluster reports a leader.
    fn name_away(&self) -> String {
        let role = match self.service.leader {
            Some(_) if self.service.is_cluster => "follower",
            _ => "any",
        };
        format!("away = {role}{}", self.of)
    }

    /// Returns the steps for a large state. A pause is preferred: the node is back at once, so it
    /// has no time to catch up before its link is slow.
    fn large_state(&self) -> Vec<String> {
        let mut steps = Vec::new();
        if self.can_write_numbers() {
            steps = self.miss_ballast(
                MANY_KEYS,
                &[FaultKind::Pause, FaultKind::Partition, FaultKind::Kill],
            );
        }
        if self.may_hit_packets(FaultKind::Delay) {
            steps.extend([SLOW_LINK, "hold 10s"].map(str::to_owned));
        }
        if !steps.is_empty() {
            steps.extend(self.catch_up());
        }
        steps
    }

    /// Returns the steps for large values. A kill is preferred, since a killed node gets none of
    /// them from the buffers of its connections.
    fn large_values(&self) -> Option<Vec<String>> {
        if !self.can_write_texts() {
            return None;
        }
        let mut steps = self.miss_ballast(
            LARGE_VALUES,
            &[FaultKind::Kill, FaultKind::Partition, FaultKind::Pause],
        );
        steps.extend(self.catch_up());
        Some(steps)
    }

    /// Returns the steps for a silent cut. It is made by packet loss, which leaves TCP to its own
    /// timers. The heal of a partition would get the connections going again at once. Then enough
    /// other nodes are killed that the cluster needs the node that was cut off.
    fn silent_cut(&self) -> Option<Vec<String>> {
        // Losing all packets amounts to a partition, so the service must allow one too.
        if !self.may_hit_packets(FaultKind::Loss) || !self.service.allows(FaultKind::Partition, 1) {
            return None;
        }
        let cut = ["loss away --strength 100%", SILENCE, "heal away"];
        let mut steps = Vec::from(cut.map(str::to_owned));

        // The number of nodes that may be away while the service still promises to serve.
        let kills = self.service.spare_nodes;
        // Do not kill the leader, which the script names `head`. A new leader would use other
        // connections than those that were cut.
        let spared = match self.service.leader {
            Some(_) => vec!["away", "head"],
            None => vec!["away"],
        };
        let has_enough = kills + spared.len() <= self.service.nodes.len();
        if kills > 0 && has_enough && self.service.allows(FaultKind::Kill, kills) {
            if self.service.leader.is_some() {
                steps.insert(0, format!("head = leader{}", self.of));
            }
            steps.push(format!(
                "others = any {kills}{} except {}",
                self.of,
                spared.join(",")
            ));
            steps.extend([REJOIN, "kill others", "await survivors"].map(str::to_owned));
        }
        Some(steps)
    }

    /// Returns the steps around `ballast`, the step that writes it.
    ///
    /// If the service can do without a node, the first allowed fault of `kinds` keeps the node away
    /// meanwhile. Otherwise all nodes take the ballast, and the node is killed and restarted at
    /// once afterwards, if kills are allowed.
    fn miss_ballast(&self, ballast: &str, kinds: &[FaultKind]) -> Vec<String> {
        let mut steps = Vec::from(["load off", ballast, "load on"].map(str::to_owned));
        let kind = kinds.iter().find(|it| self.service.allows(**it, 1));
        match kind {
            Some(kind) if self.service.promises_failover() => {
                // The fault comes after `load off`, since requests to a node that is away stay
                // open.
                steps.insert(1, format!("{kind} away"));
                steps.push("heal away".to_owned());
            }
            _ if self.service.allows(FaultKind::Kill, 1) => {
                steps.push("kill away --for 0s".to_owned())
            }
            _ => {}
        }
        steps
    }

    fn catch_up(&self) -> Option<String> {
        // The wait is optional, since not every system reports the positions of its replicas.
        let step = "await catch-up at away --optional";
        self.service.is_cluster.then(|| step.to_owned())
    }

    fn can_write_numbers(&self) -> bool {
        self.has_ballast(None)
    }

    fn can_write_texts(&self) -> bool {
        self.has_ballast(Some("text"))
    }

    /// Returns whether the workload can write ballast with this text, or with a small number for
    /// `None`.
    fn has_ballast(&self, text: Option<&str>) -> bool {
        let Plan {
            load,
            system,
            checks,
            seed,
            ..
        } = self.usual;
        // The workload of a user's model would start programs, and has no keys to spare anyway.
        if load.workload.has_own_operations() {
            return false;
        }
        let workload = load.make_workload(system, checks, *seed);
        // Ask for the first write of ballast.
        load.ballast(&*workload, 0, text).is_some()
    }

    /// Returns whether this fault on packets may be used. Such kinds are not among the default
    /// faults, but a stretch may use them unless the user has listed the faults and left them out.
    /// The service's contract (`budget`) must allow them too.
    fn may_hit_packets(&self, kind: FaultKind) -> bool {
        let is_wanted = self.usual.faults.is_default || self.service.kinds.contains(&kind);
        is_wanted && self.has_switch && self.service.is_cluster && self.service.budget.of(kind) > 0
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tribunal_plan::testing::resolved;
    use tribunal_scripts::Playlist;

    use super::*;

    /// Returns the steps after the first of a stretch's script, and checks that the plan accepts
    /// the script.
    fn steps(stretch: Stretch, options: Value) -> Option<String> {
        let usual = resolved(options).unwrap();
        let script = stretch.write_script(&usual)?;
        let playlist = Playlist::new(vec![script.clone()]);
        usual.with_playlist(playlist, None).load_schedule().unwrap();

        let steps = Vec::from_iter(script.steps[1..].iter().map(ToString::to_string));
        Some(steps.join("; "))
    }

    #[test]
    fn a_stretch_has_what_the_system_its_client_and_the_flags_allow() {
        let on_switch = |system| json!({ "system": system, "net": "switch" });
        let state = steps(Stretch::LargeState, on_switch("raft")).unwrap();
        assert!(
            state.contains("pause away; await 200000 keys") && state.contains("delay away"),
            "{state}"
        );
        let state = steps(Stretch::LargeState, on_switch("two-phase")).unwrap();
        assert!(state.contains("load on; kill away --for 0s"), "{state}");

        let has_values = |system| steps(Stretch::LargeValues, on_switch(system)).is_some();
        assert_eq!(
            ["raft", "balancer", "files", "etcd"].map(has_values),
            [false, false, true, true]
        );

        let cut = steps(Stretch::SilentCut, on_switch("raft")).unwrap();
        assert!(
            cut.ends_with("any 2 except away,head; sleep 10s; kill others; await survivors"),
            "{cut}"
        );
        for options in [
            json!({ "system": "raft", "net": "proxy" }),
            json!({ "system": "raft", "net": "switch", "faults": "kill,partition" }),
        ] {
            assert_eq!(steps(Stretch::SilentCut, options), None);
        }
    }

    #[test]
    fn stretches_come_together_in_a_short_soak_and_one_at_a_time_later() {
        let due_minutes = |limit: u64| {
            let minutes = |count: u64| Duration::from_secs(60 * count);
            let mut queue = StretchQueue::new(0, minutes(limit));
            let is_due = |at: &u64| queue.take_due(minutes(*at), minutes(limit - at)).is_some();
            Vec::from_iter((0..limit).filter(is_due))
        };
        assert_eq!(due_minutes(3), [0; 0]);
        assert_eq!(due_minutes(15), [8, 9, 10]);
        assert_eq!(due_minutes(40), [10, 11, 12, 22, 32]);
    }
}
