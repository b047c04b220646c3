//! Plays the policy against a cluster whose nodes only send heartbeats, and answer every call.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tribunal_nemesis::Node;

use super::*;

const NODES: [Node; 3] = [1, 2, 3];
const HEARTBEAT: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Heartbeats {
    now: Duration,
    /// The numbers of the chunks that each link holds.
    links: BTreeMap<(Node, Node), VecDeque<u64>>,
    sent: u64,
    keys: usize,
    calls: u64,
    outcomes: Vec<(u64, Outcome)>,
    faults: Faults,
    /// The time since which the cut is in place.
    cut_since: Duration,
    /// The time for which no call succeeds after n2 is cut off.
    failover: Duration,
    /// False if no node may crash while another is away.
    allows_overlaps: bool,
    forbids_cuts: bool,
    events: Vec<String>,
}

impl World for Heartbeats {
    type Stream = (Node, Node);

    fn now(&self) -> Duration {
        self.now
    }

    fn is_over(&self) -> bool {
        false
    }

    fn begin_part(&mut self, name: &str) {
        self.events.push(name.to_owned());
    }

    fn wait(&mut self, until: Duration) {
        self.now = until.min(self.now + HEARTBEAT);
        for link in [(1, 2), (2, 3), (3, 1), (2, 1)] {
            self.sent += 1;
            self.links.entry(link).or_default().push_back(self.sent);
        }
    }

    fn jump(&mut self, by: Duration) {
        self.events.push("jump".to_owned());
        self.now += by;
    }

    fn held(&self) -> Vec<Held<(Node, Node)>> {
        let first_chunks = self.links.iter().filter_map(|(&(from, to), chunks)| {
            Some(Held {
                stream: (from, to),
                from,
                to,
                has_data: true,
                is_orphan: false,
                number: *chunks.front()?,
            })
        });
        first_chunks.collect()
    }

    fn count_sent(&self) -> u64 {
        self.sent
    }

    fn deliver(&mut self, (from, to): (Node, Node)) {
        assert!(!self.faults.cut.iter().any(|cut| cut.blocks(from, to)));
        assert_ne!(self.faults.paused, Some(to));
        self.links.get_mut(&(from, to)).unwrap().pop_front();
        self.events.push(format!("deliver {from} {to}"));
    }

    fn flush(&mut self, streams: &[(Node, Node)]) {
        for stream in streams {
            while !self.links[stream].is_empty() {
                self.deliver(*stream);
            }
        }
    }

    fn reset(&mut self, streams: &[(Node, Node)]) {
        self.links.retain(|stream, _| !streams.contains(stream));
    }

    fn sever(&mut self, streams: &[(Node, Node)]) {
        self.reset(streams);
    }

    fn fresh_key(&mut self) -> Key {
        self.keys += 1;
        Key(self.keys)
    }

    fn call(&mut self, node: Node, call: Call, _: Key) -> Option<u64> {
        let is_cut = |node| self.faults.cut.iter().any(|it| it.victims.contains(&node));
        let fails = is_cut(2) && self.now < self.cut_since + self.failover;
        let place = if is_cut(node) { "victim" } else { "other" };
        self.events.push(format!("{call:?} at {place}"));

        self.calls += 1;
        let outcome = if fails { Outcome::Failed } else { Outcome::Ok };
        self.outcomes.push((self.calls, outcome));
        Some(self.calls)
    }

    fn count_open_calls(&self, _: Node) -> usize {
        0
    }

    fn take_outcomes(&mut self) -> Vec<(u64, Outcome)> {
        std::mem::take(&mut self.outcomes)
    }

    fn allows(&mut self, faults: &Faults) -> bool {
        if self.forbids_cuts && faults.cut.is_some() {
            return false;
        }
        let is_any_away = faults.cut.is_some() || faults.paused.is_some();
        self.allows_overlaps || faults.crashed.is_none() || !is_any_away
    }

    fn set_cut(&mut self, cut: Option<&Cut>) {
        if self.faults.cut.as_ref() != cut {
            self.cut_since = self.now;
            self.events.extend(cut.map(|_| "cut".to_owned()));
        }
        self.faults.cut = cut.cloned();
    }

    fn set_paused(&mut self, node: Option<Node>) {
        self.faults.paused = node;
        self.events.extend(node.map(|_| "pause".to_owned()));
    }

    fn restart(&mut self, _: &[Node], _: Crash) {
        let is_alone = self.faults == Faults::default();
        let how = if is_alone { "alone" } else { "under faults" };
        self.events.push(format!("restart {how}"));
    }

    fn set_clock(&mut self, _: Node, _: f64) {}

    fn set_stall(&mut self, _: Node, _: Option<StallPoint>) {}

    fn has_stalled(&self) -> bool {
        false
    }
}

fn cast() -> Cast {
    Cast {
        nodes: NODES.to_vec(),
        fronts: NODES.to_vec(),
        replicas: NODES.to_vec(),
        may_delay: true,
        may_jump: true,
    }
}

fn events_of(world: Heartbeats, cast: Cast, seed: u64, episodes: &str) -> Vec<String> {
    let mut player = Player::new(world, cast, seed);
    player.world.events.clear();
    for episode in &episodes.parse::<EpisodeList>().unwrap().0 {
        player.play(episode);
    }
    let world = player.finish();
    assert_eq!(world.faults, Faults::default());
    world.events
}

fn has(events: &[String], event: &str) -> bool {
    events.iter().any(|it| it == event)
}

#[test]
fn the_seed_decides_every_event() {
    let events = |seed| events_of(Heartbeats::default(), cast(), seed, "1..10");
    assert_eq!(events(1), events(1));
    assert_ne!(events(1), events(2));
}

#[test]
fn nodes_restart_under_other_faults_only_if_the_contract_allows_that() {
    for allows_overlaps in [false, true] {
        let world = Heartbeats {
            allows_overlaps,
            ..Heartbeats::default()
        };
        let events = events_of(world, cast(), 1, "1..100");
        assert!(has(&events, "restart alone"));
        assert_eq!(has(&events, "restart under faults"), allows_overlaps);
    }
}

#[test]
fn a_system_that_tolerates_no_delays_gets_cuts_but_no_jumps() {
    for may_delay in [false, true] {
        let cast = Cast {
            may_delay,
            ..cast()
        };
        let events = events_of(Heartbeats::default(), cast, 1, "1..20");
        assert!(has(&events, "cut"));
        assert_eq!(has(&events, "jump"), may_delay);
    }
}

#[test]
fn a_run_without_cuts_still_has_pauses() {
    let world = Heartbeats {
        forbids_cuts: true,
        ..Heartbeats::default()
    };
    let events = events_of(world, cast(), 1, "1..40");
    assert!(has(&events, "pause") && !has(&events, "cut"));
}

#[test]
fn a_node_that_is_cut_off_is_asked_just_after_a_write_elsewhere() {
    let events = events_of(Heartbeats::default(), cast(), 1, "1..40");
    let takeover = ["cut", "Write at other", "Read at victim"];
    assert!(events.windows(3).any(|three| three == takeover));
}

#[test]
fn the_failover_is_that_of_the_node_whose_loss_takes_longest() {
    let measure = |seconds| {
        let world = Heartbeats {
            failover: Duration::from_secs(seconds),
            ..Heartbeats::default()
        };
        Player::new(world, cast(), 1).failover_time().as_secs_f64()
    };
    assert_eq!(measure(0), 1.0);
    assert!((6.0..8.1).contains(&measure(6)), "{}", measure(6));
    // This system has no failover.
    assert_eq!(measure(1_000), 1.0);
}

#[test]
fn an_episode_plays_only_the_steps_that_its_list_names() {
    let mut parts = events_of(Heartbeats::default(), cast(), 1, "1:1+3");
    parts.retain(|it| it.starts_with("step") || it.starts_with("audit"));
    assert_eq!(parts, ["step 1", "step 3", "audit 1", "audit 2"]);
}
