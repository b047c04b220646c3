//! A follower catches up from a snapshot that takes several windows.

use super::*;
use tribunal_machine::object::Part;
use tribunal_runtime::systems::ServerMachine;

/// The number of keys in the snapshot. With four parts in a chunk and four chunks in flight, they
/// take ten round trips.
const KEYS: u64 = 160;

const WINDOW_WITH_PING: usize = 3;

/// A node whose disk takes no time.
struct Node {
    config: Config,
    zab: Zab,
    sent: Vec<(NodeId, Message)>,
}

impl Node {
    fn new(id: NodeId, durable: &Durable) -> Self {
        let config = Config {
            chunk_max: 4,
            batch_max: 4,
            compact_after: Some(8),
            compact_keep: 0,
            ..config(id)
        };
        let zab = Zab::recover(Context::untimed(&config), durable, &mut Outputs::new());
        let sent = Vec::new();
        Node { config, zab, sent }
    }

    fn step(&mut self, input: Input<Zab>) {
        let mut outputs = Outputs::new();
        self.zab
            .step(Context::untimed(&self.config), input, &mut outputs);

        let mut has_written = false;
        for output in outputs.take() {
            match output {
                Output::Send { to, message, .. } => self.sent.push((to, message)),
                Output::Persist(_) => has_written = true,
                _ => {}
            }
        }
        if has_written {
            self.step(Input::Persisted(1));
        }
    }

    /// Delivers this node's messages for `other`, and returns their number.
    fn deliver_to(&mut self, other: &mut Node) -> usize {
        let id = other.config.id;
        let mut count = 0;
        for (_, message) in self.sent.extract_if(.., |(to, _)| *to == id) {
            other.step(from(self.config.id, message));
            count += 1;
        }
        count
    }

    fn round_trip(&mut self, other: &mut Node) -> usize {
        self.deliver_to(other) + other.deliver_to(self)
    }

    fn connect(&mut self, other: &mut Node) {
        self.step(link(other.config.id, true));
        other.step(link(self.config.id, true));
    }

    fn commit(&mut self, writes: i64, follower: &mut Node) {
        for value in 0..writes {
            self.step(ask(0, write(value)));
            self.round_trip(follower);
        }
    }

    fn is_level_with(&self, leader: &Node) -> bool {
        self.zab.role() == "following" && self.zab.store() == leader.zab.store()
    }
}

fn large_disk() -> Durable {
    let head = zxid(1, 1);
    let parts = (0..KEYS).map(|key| Part::Value(key, 7));
    let parts = parts.collect();
    Durable {
        snapshot: Snapshot { head, parts },
        history: History::behind(head),
        ..durable(1, 1, &[])
    }
}

/// An established leader, its follower, and an empty node to which the first windows are in flight.
fn joining() -> [Node; 3] {
    let [mut leader, mut follower] = [C, B].map(|id| Node::new(id, &large_disk()));
    leader.connect(&mut follower);
    while leader.round_trip(&mut follower) > 0 {}

    let mut late = Node::new(A, &Durable::default());
    late.connect(&mut follower);
    late.round_trip(&mut follower);
    begin_transfer(&mut leader, &mut late);
    [leader, follower, late]
}

fn begin_transfer(leader: &mut Node, late: &mut Node) {
    leader.connect(late);
    while !leader.zab.is_transferring() {
        assert!(leader.round_trip(late) > 0, "it takes several windows");
    }
}

#[test]
fn with_the_rules_of_old_traces_the_whole_history_leaves_at_once() {
    let mut leader = Node::new(C, &large_disk());
    for fix in Zab::FIXES {
        Zab::restore_bug(&mut leader.config, fix.bug);
    }

    let mut late = Node::new(A, &Durable::default());
    leader.connect(&mut late);
    while leader.round_trip(&mut late) > 0 {
        assert!(!leader.zab.is_transferring());
    }
    assert!(late.is_level_with(&leader));

    leader.commit(8, &mut late);
    assert_eq!(leader.zab.history().txns(), []);
}

#[test]
fn two_windows_are_in_flight_while_writes_and_heartbeats_go_on() {
    let [mut leader, mut follower, mut late] = joining();

    // Each round has enough writes for a compaction.
    for _ in 0..30 {
        if leader.zab.is_transferring() {
            leader.commit(8, &mut follower);
            leader.step(Input::Timer(Timer::Heartbeat));
        }
        assert!(leader.deliver_to(&mut late) <= 2 * WINDOW_WITH_PING);
        late.deliver_to(&mut leader);
    }
    assert!(late.is_level_with(&leader));
}

#[test]
fn a_silent_follower_delays_compaction_only_so_long_and_then_gets_the_new_snapshot() {
    // The follower falls silent during the snapshot, or during the transactions after it.
    for trips in [2, 11] {
        let [mut leader, mut follower, mut late] = joining();
        leader.commit(64, &mut follower);
        for _ in 0..trips {
            leader.round_trip(&mut late);
        }

        leader.commit(KEYS as i64 + 8 - 64, &mut follower);
        assert!(leader.zab.is_transferring());
        assert_eq!(leader.zab.history().txns(), []);

        while leader.round_trip(&mut late) > 0 {}
        assert!(late.is_level_with(&leader));
        assert_eq!(late.zab.history(), leader.zab.history());
    }
}

#[test]
fn a_leader_waits_for_its_only_follower_as_long_as_the_transfer_advances() {
    for check_quorum in [false, true] {
        let mut leader = Node::new(C, &large_disk());
        leader.config.check_quorum = check_quorum;
        let mut late = Node::new(A, &Durable::default());
        begin_transfer(&mut leader, &mut late);

        for _ in 0..5 {
            leader.round_trip(&mut late);
            leader.step(Input::Timer(Timer::Quorum));
            assert_eq!(leader.zab.role(), "leading, synchronization");
        }
        leader.step(Input::Timer(Timer::Quorum));
        assert_eq!(leader.zab.role(), "looking");
    }
}

#[test]
fn a_follower_behind_a_slow_link_is_heard_after_every_two_chunks() {
    let mut leader = Node::new(C, &large_disk());
    leader.config.check_quorum = true;
    let mut late = Node::new(A, &Durable::default());
    begin_transfer(&mut leader, &mut late);

    while !leader.zab.is_established() {
        for (_, message) in leader.sent.drain(..WINDOW_WITH_PING) {
            late.step(from(C, message));
        }
        late.deliver_to(&mut leader);
        leader.step(Input::Timer(Timer::Quorum));
        assert_ne!(leader.zab.role(), "looking");
    }
}

#[test]
fn the_pong_of_an_earlier_heartbeat_releases_only_two_chunks() {
    let [mut leader, ..] = joining();
    leader.sent.clear();

    leader.step(from(A, Message::Pong));
    assert_eq!(leader.sent.len(), WINDOW_WITH_PING);
}
