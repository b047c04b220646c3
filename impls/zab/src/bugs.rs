//! The seeded bugs of Zab: the rule that each breaks, its source, and how to find it. Each bug is a
//! single guarded expression in the protocol's code, which tests its variant of [`Wrong`].
//!
//! `hosts` says where a bug can be found: in a check in which writes to disk take time (`STAGED`),
//! in such a check and in a run (`STAGED_AND_RUN`), or only in simulations (`SEEDS`).
//!
//! An entry whose text says "not shown" is a mistake that no check here can show, for the reason
//! given. It usually has no variant. An entry with `of BUGS` copies its missing fields from the
//! entry of the same name in that catalogue.

use tribunal_machine::bugs::{
    ALL_KILLED, LEADER_CUT_OFF, LEADER_PAUSED, LEADER_PAUSED_LOGS_COMPACTED, SEEDS, STAGED,
    STAGED_AND_RUN, wrong_versions,
};

wrong_versions! {
    /// The catalogue, by name.
    pub const BUGS = [
        AckBeforeLogSync = "ack-before-log-sync" {
            about: "a follower acknowledges a proposal before the proposal is durable",
            // The issue is about NEWLEADER. This bug makes the same mistake for a proposal.
            source: "ZOOKEEPER-4646 (apache/zookeeper#1993), the same of a proposal",
            property: "Committed Log Durability",
            hosts: STAGED_AND_RUN,
            check_args: "--profile broadcast",
            run_args: ALL_KILLED,
        }
        AckNewleaderBeforeSync = "ack-newleader-before-sync" {
            about: "a follower acknowledges NEWLEADER before the leader's history is durable",
            source: "ZOOKEEPER-3911 (apache/zookeeper#1445); ZOOKEEPER-4646 (#1993)",
            property: "Committed Log Durability",
            hosts: STAGED,
            check_args: "--profile behind",
        }
        "closed-session-leaves-ephemerals" {
            about: "a node that missed the end of a session keeps the data that should end with it, even after a synchronization; not shown: here, no data ends with a session",
            source: "ZOOKEEPER-2355 (apache/zookeeper#112)",
            property: "Prefix Consistency",
        }
        CommitBeforeNewleaderAckLost = "commit-before-newleader-ack-lost" {
            about: "a follower applies and acknowledges a proposal that arrives between NEWLEADER and UPTODATE, but never logs it",
            source: "ZOOKEEPER-4394 (apache/zookeeper#2152); ZOOKEEPER-4785 (#2111)",
            property: "Committed Log Durability",
            check_args: "--profile behind",
        }
        CommitLdCarriesAckedZxid = "commit-ld-carries-acked-zxid" {
            about: "UPTODATE carries the last zxid that the follower acknowledged, instead of the last one that the leader committed",
            source: "Disalg-ICS-NJU/zookeeper-tla-spec, high-level-spec/issues.md, issue 3",
            property: "Committed Log Durability",
            hosts: STAGED,
            check_args: "--profile behind",
        }
        DedupTableNotInSnapshot = "dedup-table-not-in-snapshot" {
            about: "a snapshot lacks the last answer of each client session, so a command that a client sends again can take effect twice",
            source: "databendlabs/openraft#2096 (states the rule)",
            property: "Snapshot Integrity",
            check_args: "--profile compacted",
            run_args: LEADER_PAUSED_LOGS_COMPACTED,
        }
        DoubtToldAsFailure = "doubt-told-as-failure" {
            about: "a leader that gives up its role reports its proposed commands as failed, although other nodes may still commit them",
            source: "own: an unknown outcome must not be reported as a failure",
            property: "Fail Means Never",
            check_args: "--profile broken",
        }
        "epoch-and-snapshot-not-atomic" {
            about: "a snapshot and the epoch are written one after the other, and a node that crashes in between refuses to start; not shown: here, both are written together, and no node refuses to start",
            source: "ZOOKEEPER-2354 (apache/zookeeper#1109); ZOOKEEPER-1653",
            property: "Restart",
        }
        EpochBeforeHistory = "epoch-before-history" {
            about: "at NEWLEADER, a follower writes the new epoch first, and the leader's history afterwards",
            source: "ZOOKEEPER-4643 (apache/zookeeper#2028)",
            property: "Committed Log Durability",
            hosts: STAGED,
            check_args: "--profile handing-over",
        }
        EpochFromLogFilesOnly = "epoch-from-log-files-only" {
            about: "after a restart, a node takes its epochs from the last transaction in the log, and ignores its promises and its snapshot",
            source: "ZOOKEEPER-582",
            property: "Leadership",
            check_args: "--profile handing-over",
        }
        "epoch-only-in-zxid" {
            about: "a node that wants to lead raises the epoch in its last zxid before any node follows it; not shown: here, epochs are not stored in zxids",
            source: "ZOOKEEPER-3608",
            property: "Primary Integrity",
        }
        EpochPromisedTwice = "epoch-promised-twice" {
            about: "a promise of an epoch to one would-be leader also counts for another one; not shown: it requires five voters, and a session whose ends notice a break at different times; unit tests show it",
            source: "own: ZooKeeper's Learner sends epoch -1 if it has already acknowledged the epoch; this version does not",
            property: "Leadership",
        }
        "follower-reads-do-not-touch-session" {
            about: "a follower does not tell the leader about the reads that it serves, so the session of an active client expires; not shown: here, sessions do not expire by time",
            source: "ClickHouse/ClickHouse#111102",
            property: "Session Accuracy",
        }
        HoleInCommittedLog = "hole-in-committed-log" {
            about: "transactions from a synchronization are on disk and applied, but missing from the history that the node later sends to others",
            source: "ZOOKEEPER-4925 (apache/zookeeper#2254)",
            property: "Total Order",
            check_args: "--profile passed-on",
        }
        LeaderCountsItselfBeforeSync = "leader-counts-itself-before-sync" {
            about: "a leader counts itself for a proposal that is not yet on its own disk",
            source: "etcd-io/etcd#14370 (in Raft); DSN 2011, §IV: stable storage",
            property: "Committed Log Durability",
            hosts: STAGED,
            check_args: "--profile broadcast",
        }
        // The variant of this bug is declared in `ELECTION_BUGS` below.
        "leader-never-gives-up" {
            about: "a would-be leader waits for a quorum forever, but the other nodes look for another leader, and have no quorum without it",
            source: "own: a leader without the time limit that ZooKeeper calls initLimit",
            property: "A Majority Goes On",
            check_args: "--profile deserted",
        }
        LocalReadAtFollower = "local-read-at-follower" {
            about: "every node answers linearizable reads from its own copy of the data",
            source: "xnnyygn/xraft#39, #40 (in Raft)",
            property: "Linearizability",
            check_args: "--profile deposed",
            run_args: "--time 6s --faults none",
        }
        LocalReadAtLeader = "local-read-at-leader" {
            about: "a leader answers linearizable reads from its own copy of the data, although another node may lead by now",
            source: "Jepsen etcd 0.4.1 (in Raft); deventlab/d-engine#381",
            property: "Linearizability",
            check_args: "--profile deposed",
            run_args: LEADER_CUT_OFF,
        }
        NewleaderBeforeSnapshotComplete = "newleader-before-snapshot-complete" {
            about: "NEWLEADER is sent after a snapshot, but before the transactions that belong to the snapshot",
            source: "ZOOKEEPER-3104 (apache/zookeeper#685)",
            property: "Committed Log Durability",
            check_args: "--profile tail",
        }
        ObserversInEpochQuorum = "observers-in-epoch-quorum" {
            about: "observers count towards the quorum that chooses an epoch, so two leaders can have the same one",
            source: "ZOOKEEPER-2959 (apache/zookeeper#438, #503)",
            property: "Counted Quorums Exist",
            check_args: "--profile observers --prefix start --property 'Counted Quorums Exist'",
        }
        "partial-multi-in-snapshot" {
            about: "a snapshot that is taken during a transaction with several parts contains only some of them; not shown: here, a transaction is applied in one step",
            source: "ZOOKEEPER-3127 (apache/zookeeper#606)",
            property: "State Machine Safety",
        }
        "proposal-ack-before-newleader-ack" {
            about: "a follower can acknowledge a proposal before it acknowledges NEWLEADER, and the leader gives up; not shown: here, a node's messages do not overtake each other",
            source: "ZOOKEEPER-4685 (named in apache/zookeeper#1993 and #2028)",
            property: "Termination",
        }
        ProposeOnlyToAckedFollowers = "propose-only-to-acked-followers" {
            about: "the leader sends proposals only to followers that have acknowledged NEWLEADER, so they miss the proposals made before that",
            source: "Disalg-ICS-NJU/zookeeper-tla-spec, high-level-spec/issues.md, issue 1",
            property: "Committed Log Durability",
            check_args: "--profile behind",
            run_args: "\
                --nodes 3 --time 12s --faults kill --fault-interval 500ms --fault-lasts 50ms \
                --concurrency 60 --rate 3000 --disk-jitter 10ms",
        }
        ReadIgnoresSeenZxid = "read-ignores-seen-zxid" {
            about: "a node answers a client that has already seen a later zxid than the node has",
            source: "own: a ZooKeeper server refuses such a client",
            property: "Session Order",
            check_args: "--profile local-reads",
            run_args: "\
                --workload local-reads --time 8s --faults pause --fault-interval 2s \
                --fault-lasts 800ms",
        }
        ReadReportsLoggedZxid = "read-reports-logged-zxid" {
            about: "a local read reports the last zxid in the log, instead of the zxid that its value reflects",
            source: "own: mixes up the same two positions as ZOOKEEPER-2845, but in a read",
            property: "Local Reads",
            check_args: "--profile local-reads",
            run_args: "\
                --workload local-reads --time 8s --faults pause --fault-interval 2s \
                --fault-lasts 800ms",
        }
        RetainMemoryBehindLog = "retain-memory-behind-log" {
            about: "a node that returns to an election reports only what it has applied, although its log contains more",
            source: "ZOOKEEPER-2845 (apache/zookeeper#310)",
            property: "Leader Log Completeness",
            check_args: "--profile handing-over --property 'Leader Log Completeness'",
        }
        RetryAppliedTwice = "retry-applied-twice" {
            about: "a command that a client sends again is applied again",
            source: "ktoso/akka-raft#64; tidwall/summitdb#5; CurvineIO/curvine#676",
            property: "Prefix Consistency",
            check_args: "--profile compacted",
            run_args: LEADER_PAUSED,
        }
        "shutdown-leaves-sync-thread" {
            about: "a follower stops following and reads its log again, but an old write still adds transactions afterwards; not shown: here, writes complete in order, and no node reads its log again",
            source: "ZOOKEEPER-4712 (apache/zookeeper#2032, #2154)",
            property: "Prefix Consistency",
        }
        TruncIgnored = "trunc-ignored" {
            about: "a follower ignores TRUNC, and keeps transactions that its leader does not have",
            source: "own: a shorter way to a state that ZOOKEEPER-2845 (apache/zookeeper#310) also reaches",
            property: "Agreement",
            check_args: "--profile deposed",
        }
        VoteOrderNotTotal = "vote-order-not-total" {
            about: "votes with equal zxids are compared by node name, whatever their epochs are, so two nodes may outbid each other forever",
            source: "ZOOKEEPER-1419 (through SandTable ZooKeeper#1)",
            property: "Nothing Goes Back",
            hosts: SEEDS,
        }
        "wrong-trunc-from-readonly-start" {
            about: "after a read-only start, the bounds of the leader's log are in the wrong order, so followers truncate committed transactions; not shown: there is no read-only mode here",
            source: "ZOOKEEPER-3526 (apache/zookeeper#1392)",
            property: "Committed Log Durability",
        }
        ZxidAfterCommitted = "zxid-after-committed" {
            about: "the leader numbers a new transaction after the last committed one, instead of after the last proposed one",
            source: "own: a leader must not use a zxid for two transactions",
            property: "Integrity",
            check_args: "--profile broadcast --property Integrity",
        }
    ];

    /// The seeded bugs that a check of elections can find, including those that only Termination
    /// can find.
    pub const ELECTION_BUGS = [
        "epoch-from-log-files-only" of BUGS {
            check_args: "--profile whole",
        }
        LeaderNeverGivesUp = "leader-never-gives-up" {
            about: "a would-be leader waits for a quorum forever, but the other nodes look for another leader, and have no quorum without it",
            source: "own: a leader without the time limit that ZooKeeper calls initLimit",
            property: "Termination",
            check_args: "--profile round",
        }
    ];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalogue_matches_the_seeded_bugs() {
        for bugs in [BUGS, ELECTION_BUGS] {
            tribunal_machine::bugs::check_catalogue(bugs, Wrong::named);
        }
        assert_eq!(Wrong::named("no-such-bug"), None);
    }
}
