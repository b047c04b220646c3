//! The seeded bugs of Multi-Paxos: the rule that each breaks, its source, and how to find it. Each
//! bug is a single condition in the protocol's code, which tests its variant of [`Wrong`], or its
//! [`LaterBug`].
//!
//! The macro below generates both `Wrong` and the catalogue `BUGS`. There are three kinds of entry:
//!
//! - `Variant = "name"` is an ordinary seeded bug.
//! - `"name"` without a variant may be a `LaterBug`. A new variant would break users' matches on
//!   `Wrong`, so the bugs that were added after its release are constants instead.
//! - `"name"` whose `about` says "not shown" is a known mistake that is not implemented here.
//!
//! `property` is the property that the bug violates. `source` begins with `own:` if no publication
//! describes the bug. `check_args` and `run_args` are the flags with which `tribunal check` and
//! `tribunal run` find it.
//!
//! By default, any model finds a bug, and real processes do if it has `run_args`. `hosts` names the
//! exceptions:
//!
//! | `hosts` | the bug shows only |
//! |---|---|
//! | `STAGED` | in a model whose disk writes take time |
//! | `STAGED_AND_RUN` | in such a model, and in real processes |
//! | `SEEDS` | in the simulator |

use tribunal_machine::bugs::{
    ALL_KILLED, LEADER_CUT_OFF, LEADER_PAUSED, SEEDS, STAGED, STAGED_AND_RUN, wrong_versions,
};
use tribunal_machine::later_bugs::LaterBug;

// Each number selects a bit in a set of bugs, so it must be unique within the protocol.
pub(crate) const RENEWS_LEASE: LaterBug = LaterBug::new(0, "lease-renewed-without-quorum");
pub(crate) const FORGETS_LEASE: LaterBug = LaterBug::new(1, "lease-forgotten-in-new-ballot");
pub(crate) const LATER_BUGS: &[LaterBug] = &[RENEWS_LEASE, FORGETS_LEASE];

// `run --trace` records each node's steps, and a replay must take the same steps. These three
// switches restore the behaviour of earlier releases, so that their traces can still be replayed.
// That behaviour does harm only with large data or slow links. A model has neither, so the three
// are not seeded bugs, and are not in the catalogue.
pub(crate) const UNBOUNDED: LaterBug = LaterBug::new(2, "promise-of-any-size");
pub(crate) const COMPACTS_AT_ONCE: LaterBug = LaterBug::new(3, "large-store-compacted-at-once");
pub(crate) const FETCHES_BLINDLY: LaterBug = LaterBug::new(4, "heartbeat-repeats-long-fetch");

wrong_versions! {
    /// The catalogue, by name.
    pub const BUGS = [
        AcceptDoesNotRaisePromise = "accept-does-not-raise-promise" {
            about: "an acceptor that accepts a higher ballot than it has promised does not raise its promise, so it can later accept a lower one",
            source: "scylladb/scylladb#6139; Brooker 2021-11-16, cited in apache/cassandra#1327",
            property: "Agreement",
            check_args: "--profile small-quorums --property Agreement",
        }
        AcceptedBeforePersist = "accepted-before-persist" {
            about: "an acceptor reports that it has accepted a value before the value is durable",
            source: "efficient/epaxos#28; \"Paxos Made Simple\", §2.5: stable storage",
            property: "Agreement",
            hosts: STAGED_AND_RUN,
            check_args: "--profile restarts --property Agreement",
            run_args: ALL_KILLED,
        }
        "acceptor-state-expires-unevenly" {
            about: "accepted values expire a fixed time after they were written, so a newer value can vanish before an older one; not shown: here, accepted values never expire",
            source: "scylladb/scylladb#6149",
            property: "Agreement",
        }
        AdoptAnyReportedValue = "adopt-any-reported-value" {
            about: "a new leader proposes the value of the promise that arrived last, instead of the value with the highest ballot",
            source: "CrystalBall, NSDI 2009",
            property: "Agreement",
            check_args: "--profile late --property Agreement",
        }
        "commit-before-lease-holders-ack" {
            about: "nodes can answer reads under a lease although they have not accepted the latest decision; not shown: here, only the leader answers reads under a lease",
            source: "ceph/ceph#1478",
            property: "Linearizability",
        }
        CompactedSlotsTakenForEmpty = "compacted-slots-taken-for-empty" {
            about: "if other nodes have a slot only in a snapshot, a new leader considers the slot empty, and proposes another value",
            source: "own: phase 1 must report all accepted values, including those in a snapshot",
            property: "Agreement",
            check_args: "--profile dropped --property Agreement",
        }
        DedupTableNotInSnapshot = "dedup-table-not-in-snapshot" {
            about: "a snapshot lacks the last answer of each client session, so a command that a client sends again can take effect twice",
            source: "databendlabs/openraft#2096 (states the rule)",
            property: "Linearizability",
            check_args: "--profile asked-again --property Linearizability",
        }
        DoubtToldAsFailure = "doubt-told-as-failure" {
            about: "a leader that gives up its role reports its proposed commands as failed, although other nodes may still decide them",
            source: "own: an unknown outcome must not be reported as a failure",
            property: "Fail Means Never",
            check_args: "--profile lease-reads",
        }
        GapsLeftOpen = "gaps-left-open" {
            about: "a new leader does not fill slots that its predecessors left open, so no later slot is ever applied",
            source: "own: in \"Paxos Made Simple\", §3, a new leader fills such gaps with no-ops",
            property: "Catching Up",
            check_args: "--profile gaps",
        }
        LaggingNodeNeverAsks = "lagging-node-never-asks" {
            about: "a node that missed decisions waits for them, although decided values are not proposed again",
            source: "own: in \"Paxos Made Simple\", §2.3, a learner that missed a decision asks for a new proposal",
            property: "Catching Up",
            check_args: "--profile gaps",
        }
        LeaderCountsItselfBeforeSync = "leader-counts-itself-before-sync" {
            about: "a leader counts itself as an acceptor of a value that is not yet on its own disk",
            source: "etcd-io/etcd#14370 (in Raft); \"Paxos Made Simple\", §2.5",
            property: "Durability of Acknowledged Writes",
            hosts: STAGED,
            check_args: "--profile late --property 'Durability of Acknowledged Writes'",
        }
        LearnFromOneIsEnough = "learn-from-one-is-enough" {
            about: "when a new leader proposes a value again, it considers the value decided after a single acknowledgement",
            source: "scylladb/scylladb#24630",
            property: "Integrity",
            check_args: "--profile half-accepted",
        }
        LeaseCheckedByTimerOnly = "lease-checked-by-timer-only" {
            about: "a leader answers reads until a timer ends its role, even if its lease has expired",
            source: "sofastack/sofa-jraft#34",
            property: "Linearizability",
            check_args: "--profile lease-reads --property Linearizability",
        }
        LeaseCountedFromAnswer = "lease-counted-from-answer" {
            about: "a leader counts its lease from the time when it was granted, instead of the time when it was requested",
            source: "own: Gray & Cheriton, §3.1, subtract the time that a lease takes to arrive from its term",
            property: "One Lease at a Time",
            check_args: "--profile leases",
        }
        "lease-forgotten-in-new-ballot" {
            about: "a leader forgets its lease when it raises its ballot after a refusal, so a second refusal deposes it",
            source: "own: Tribunal's Paxos up to 0.4.0",
            property: "A Lease Is Kept",
            check_args: "--profile refusals",
        }
        LeaseHolderDeposedByRefusal = "lease-holder-deposed-by-refusal" {
            about: "when a node that was cut off returns with a higher ballot, the leader gives up its role, although its lease is still valid",
            source: "\"Paxos Made Live\", §5.2",
            property: "A Lease Is Kept",
            check_args: "--profile leases",
        }
        LeaseIgnoresDrift = "lease-ignores-drift" {
            about: "a leader trusts its lease until the very end, although other clocks may run faster than its own",
            source: "own: a lease is safe only if the clock drift is limited",
            property: "Linearizability",
            check_args: "--profile lease-reads --property Linearizability",
        }
        LeaseOnWallClock = "lease-on-wall-clock" {
            about: "a lease ends at a time of day that the leader chooses, but the clock of the node that granted it can be changed",
            source: "sofastack/sofa-jraft#26; tikv/tikv#964",
            property: "One Lease at a Time",
            check_args: "--profile leases",
            run_args: "\
                --time 20s --set lease-ms=1500 --set check-quorum=0 --faults clock,partition \
                --clocks 'jump -4s' --targets clock:leader --shapes isolate-leader --cuts hold \
                --fault-interval 4s,clock:7s --fault-lasts 2s,clock:6s --concurrency 30",
        }
        LeaseOutlivesVoterRestart = "lease-outlives-voter-restart" {
            about: "after a restart, a node forgets that it has granted a lease, and promises another ballot at once",
            source: "tikv/tikv#15035",
            property: "One Lease at a Time",
            check_args: "--profile lease-length",
        }
        LeaseReadBeforeRecovery = "lease-read-before-recovery" {
            about: "a new leader answers reads under its lease before it has applied all decisions of its predecessors",
            source: "etcd-io/etcd#7331 (in Raft, by read index)",
            property: "Linearizability",
            check_args: "--profile succession",
        }
        "lease-renewed-without-quorum" {
            about: "a leader that reaches too few nodes to decide anything keeps renewing its lease with them, so no other node can lead",
            source: "own: Tribunal's Paxos up to 0.4.0",
            property: "A Connected Majority Takes Writes",
            hosts: SEEDS,
        }
        LocalReadAtFollower = "local-read-at-follower" {
            about: "every node answers reads from its own copy of the data",
            source: "xnnyygn/xraft#39, #40 (in Raft)",
            property: "Linearizability",
            check_args: "--profile succession",
            run_args: "--time 8s --faults pause --fault-interval 2s --fault-lasts 800ms",
        }
        LocalReadAtLeader = "local-read-at-leader" {
            about: "a leader answers reads from its own copy of the data, without checking that it still leads",
            source: "Jepsen etcd 0.4.1, in the report on etcd 3.4.3 (in Raft)",
            property: "Linearizability",
            check_args: "--profile succession",
            run_args: LEADER_CUT_OFF,
        }
        "lost-disk-acceptor-rejoins" {
            about: "an acceptor that lost its disk returns under its old name, although it may have promised or accepted more; not shown: no node loses its disk here",
            source: "palantir/atlasdb#1508 and #1504; Michael et al., DISC 2017",
            property: "Agreement",
        }
        "old-ack-after-new-promise" {
            about: "a promise omits a value that is still being written to disk, but the node later acknowledges that value; not shown: here, a promise reports the values in memory, which is never behind the disk",
            source: "imdea-software/swiftpaxos#2",
            property: "Agreement",
        }
        OldSnapshotInstalled = "old-snapshot-installed" {
            about: "a node installs a late snapshot that is older than its own decisions",
            source: "own: a snapshot must never take a node backwards",
            property: "Nothing Goes Back",
            check_args: "--profile copies",
        }
        PhaseTwoQuorumForPhaseOne = "phase-two-quorum-for-phase-one" {
            about: "a new leader waits only for a quorum of phase 2, although phase 1 needs a larger one",
            source: "own: mixes up the two phases of Flexible Paxos, §3; harmless if both quorums are majorities",
            property: "Agreement",
            check_args: "--profile large-quorums --property Agreement",
            run_args: "\
                --time 12s --faults partition --shapes majority-minority --fault-interval 2s \
                --fault-lasts 1s --concurrency 20 --set quorums=counts:4,2",
        }
        PreparingNodeWaitsForever = "preparing-node-waits-forever" {
            about: "a node that wants to lead waits for promises forever, although its requests may be lost",
            source: "own: \"Paxos Made Simple\", §2.4, requires progress",
            property: "Termination",
            check_args: "--profile pair",
        }
        PromiseBeforePersist = "promise-before-persist" {
            about: "an acceptor sends a promise before the promise is durable",
            source: "efficient/epaxos#28; \"Paxos Made Simple\", §2.5: stable storage",
            property: "Agreement",
            hosts: STAGED,
            check_args: "--profile restarts --property Agreement",
        }
        PromiseNotDurable = "promise-not-durable" {
            about: "promises are kept only in memory, so a node forgets them when it restarts",
            source: "efficient/epaxos#28; \"Paxos Made Simple\", §2.5: stable storage",
            property: "Agreement",
            check_args: "--profile whole --property Agreement",
            run_args: "\
                --nodes 3 --time 25s --set check-quorum=0 --faults partition,kill \
                --shapes isolate-leader --targets kill:majority \
                --fault-interval partition:2s,kill:800ms --fault-lasts partition:1500ms,kill:50ms \
                --election-timeout 100ms --concurrency 40 --rate 1000",
        }
        PromiseReportsPromisedBallot = "promise-reports-promised-ballot" {
            about: "a single variable holds both the highest ballot seen and the ballot of the accepted value, so an old value is reported under a newer ballot",
            source: "Sutra, arXiv 1906.10917; efficient/epaxos#20",
            property: "Agreement",
            check_args: "--profile third-ballot --property Agreement",
        }
        ProposerReusesBallotAfterRestart = "proposer-reuses-ballot-after-restart" {
            about: "a node uses a ballot before it is written to disk, so it can use the same ballot again after a restart",
            source: "Tencent/phxpaxos#145",
            property: "OneValuePerBallot",
            hosts: STAGED,
            check_args: "--profile restarts --property OneValuePerBallot",
        }
        RestartTrustsNewLeaseLength = "restart-trusts-new-lease-length" {
            about: "a node that restarts with a shorter lease setting waits only that long, although it may have granted a longer lease",
            source: "own: as in tikv/tikv#15035, but with a shorter lease setting after the restart",
            property: "One Lease at a Time",
            check_args: "--profile lease-length",
        }
        RetryAppliedTwice = "retry-applied-twice" {
            about: "a command that a client sends again is executed again",
            source: "ktoso/akka-raft#64; tidwall/summitdb#5",
            property: "Linearizability",
            check_args: "--profile asked-again --property Linearizability",
            run_args: LEADER_PAUSED,
        }
        StaleAcceptedCounted = "stale-accepted-counted" {
            about: "a leader counts an acknowledgement without checking its ballot",
            source: "own: the same mistake as `stale-promise-counted`, in the second phase",
            property: "Integrity",
            check_args: "--profile half-accepted",
        }
        StalePromiseCounted = "stale-promise-counted" {
            about: "a node that wants to lead counts a promise without checking its ballot",
            source: "luohaha/MyPaxos#18",
            property: "Agreement",
            check_args: "--profile late --property Agreement",
        }
        SyncFromStaleAcceptedIndex = "sync-from-stale-accepted-index" {
            about: "a node considers the value that it has accepted in a slot decided, even if it accepted the value in an older ballot",
            source: "haraldng/omnipaxos#101 (review of 2023-06-20)",
            property: "State Machine Safety",
            check_args: "--profile gaps",
        }
        WaitsForAll = "waits-for-all" {
            about: "a leader decides a value only when every node has accepted it, so a single missing node stops all decisions",
            source: "own: a quorum is enough to choose a value",
            property: "A Majority Goes On",
            check_args: "--profile stopped",
        }
    ];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalogue_matches_the_seeded_bugs() {
        tribunal_machine::later_bugs::check_catalogue_with(BUGS, Wrong::named, LATER_BUGS);
        assert_eq!(Wrong::named("no-such-bug"), None);
    }
}
