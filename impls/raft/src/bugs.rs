//! The catalogue of Raft's seeded bugs. Each is a single condition in the protocol's code, which
//! `--bug NAME` turns on. The catalogue also lists known mistakes that are not seeded, and says why
//! they are "not shown". An entry has these fields:
//!
//! | field | says |
//! |---|---|
//! | `about` | which mistake it makes |
//! | `source` | where that mistake was published; or `own:` and the reason to include it |
//! | `property` | which property it breaks, if any |
//! | `check_args`, `run_args` | with which arguments `check` or `run` finds it; constants such as `LEADER_PAUSED` are arguments that several bugs share |
//!
//! The macro `wrong_versions!` turns the entries into lists, and into the enum [`Wrong`]. An entry
//! has one of these forms:
//!
//! | form | meaning |
//! |---|---|
//! | `WaitsForAll = "waits-for-all" { … }` | the protocol's code tests for `Wrong::WaitsForAll` |
//! | `"learner-ahead-of-voters" { … }` | the code tests for the [`LaterBug`] of that name, below |
//! | `"lease-on-wall-clock" { … }`, with "not shown" in `about` | a known mistake that is only described |
//! | `"vote-not-persisted" of BUGS { … }` | a copy of that entry of `BUGS`, with these fields replaced |
//!
//! The field `hosts` says what can find the bug:
//!
//! | `hosts` | found by |
//! |---|---|
//! | `MODELS` | `check`, even if disk writes complete at once |
//! | `STAGED` | `check`, but only if disk writes take time |
//! | `STAGED_AND_RUN` | such a `check`, and `run` |
//! | `SEEDS` | only the random executions of `tribunal simulate` |
//! | missing | `check` if the entry has `check_args`, and `run` if it has `run_args` |
//!
//! §n cites the Raft paper (Ongaro & Ousterhout 2014), and "diss." Ongaro's dissertation.

use tribunal_machine::bugs::{
    ALL_KILLED, LEADER_CUT_OFF, LEADER_PAUSED, LEADER_PAUSED_LOGS_COMPACTED, MODELS, SEEDS, STAGED,
    STAGED_AND_RUN, wrong_versions,
};
use tribunal_machine::later_bugs::LaterBug;

// A `LaterBug` is a bug that was added after `Wrong` was released. A new variant of that public
// enum would break users' programs, so such a bug is a bit in the node's configuration instead. The
// number selects the bit. The bits 3 to 8 are taken by the switches at the end of this file.
pub(crate) const LEARNER_AHEAD: LaterBug = LaterBug::new(0, "learner-ahead-of-voters");
pub(crate) const REFUSAL_CONFIRMS: LaterBug = LaterBug::new(1, "refusal-confirms-read-round");
pub(crate) const NEVER_STANDS: LaterBug = LaterBug::new(2, "restarted-leaver-never-stands");
pub(crate) const COMPACTS_WITHOUT_MEMBERS: LaterBug =
    LaterBug::new(9, "joiner-compacts-without-members");
pub(crate) const KEEPS_REFUSED_ADDRESS: LaterBug =
    LaterBug::new(10, "refused-change-keeps-address");
pub(crate) const LATER_BUGS: &[LaterBug] = &[
    LEARNER_AHEAD,
    REFUSAL_CONFIRMS,
    NEVER_STANDS,
    COMPACTS_WITHOUT_MEMBERS,
    KEEPS_REFUSED_ADDRESS,
];

wrong_versions! {
    /// The catalogue, by name.
    pub const BUGS = [
        // This bug has no `run_args`, because runs do not find it often enough. After a truncation,
        // the new entries must fit below the old end of the log. Then all nodes must crash while
        // only the leader has synced those entries.
        // only the leader has synced those entries. The best attempt is described at the end of
        // this file.
        AckAboveDurableIndex = "ack-above-durable-index" {
            about: "a follower whose log was truncated still considers all indexes up to the old end durable, and acknowledges new entries there before they are written",
            source: "rabbitmq/ra#637",
            property: "Leader Completeness",
            hosts: STAGED,
            check_args: "--profile rewritten",
        }
        AppendAckClaimsWholeLog = "append-ack-claims-whole-log" {
            about: "a follower acknowledges its whole log, including entries that the append did \
                    not compare, and the leader counts them",
            source: "ravendb/ravendb#9330; apache/ratis#1519",
            property: "Leader Completeness",
            check_args: "--profile rivals",
        }
        "apply-raced-by-snapshot" {
            about: "a snapshot is installed while a batch is being applied, and the applied index goes back; not shown: here, a node applies entries in the same step that commits them",
            source: "openraft commit eed681d5",
            property: "State Machine Safety",
        }
        ChunksOfTwoSnapshotsJoined = "chunks-of-two-snapshots-joined" {
            about: "a follower does not check which snapshot a chunk belongs to, and installs the beginning of one snapshot with the end of another",
            source: "own: no published case found; in the paper (§7, Figure 13), only the offset distinguishes the chunks of InstallSnapshot",
            property: "Snapshot Integrity",
            check_args: "--profile pieces",
        }
        CommitEarlierTermByCounting = "commit-earlier-term-by-counting" {
            about: "the leader commits every entry that a majority holds, even one of an earlier \
                    term (Figure 8 of the paper)",
            source: "logcabin/logcabin#44; bakwc/PySyncObj#169; microsoft/CCF#4472; goraft/raft#27",
            property: "Leader Completeness",
            check_args: "--profile third-term --property 'Leader Completeness'",
        }
        "commit-index-goes-back" {
            about: "a follower adopts the leader's commit index even if its own is higher; not \
                    shown: here, committed entries are applied at once, so a lower index would \
                    also have to undo changes to the data, which is another mistake",
            source: "bakwc/PySyncObj#166",
            property: "Replica Agreement",
        }
        CommitPastMatchedPrefix = "commit-past-matched-prefix" {
            about: "a follower commits up to the end of its log, past the entries that the \
                    append compared",
            source: "atomix/copycat#265; scylladb/scylladb#9965; etcd-io/raft#139",
            property: "State Machine Safety",
            check_args: "--profile reads",
        }
        "commit-scan-stops-at-old-term" {
            about: "the search for a new commit index stops at the first entry of an earlier term; not shown: this breaks only liveness: nothing is committed any more",
            source: "zhebrak/raftos#30",
            property: "none",
        }
        ConfigEffectiveOnApply = "config-effective-on-apply" {
            about: "a new membership takes effect when it is applied, instead of as soon as it is in the log",
            source: "etcd-io/etcd#11284; etcd-io/etcd#7625 (comment of 2019-04-24)",
            property: "Durability of Acknowledged Writes",
            check_args: "--profile members",
        }
        "corruption-treated-as-torn-tail" {
            about: "a wrong checksum in the middle of the log is mistaken for an incomplete last write, and the log is truncated there; not shown: it requires a damaged disk",
            source: "Protocol-Aware Recovery (FAST 2018); cockroachdb/pebble#453",
            property: "Leader Completeness",
        }
        "damaged-node-votes-and-deletes" {
            about: "a node with damaged files starts with the remaining data, becomes leader, and makes the others delete theirs; not shown: it requires a damaged disk",
            source: "Jepsen NATS 2.12.1",
            property: "Durability of Acknowledged Writes",
        }
        DedupTableNotInSnapshot = "dedup-table-not-in-snapshot" {
            about: "a snapshot contains the client sessions, but not the last serial number of each, so a repeated command can take effect twice",
            source: "databendlabs/openraft#2096 (states the rule)",
            property: "Linearizability",
            check_args: "--profile restored --property Linearizability",
            run_args: LEADER_PAUSED_LOGS_COMPACTED,
        }
        DoubtToldAsFailure = "doubt-told-as-failure" {
            about: "a leader that steps down reports its proposed commands as failed, although other nodes may still commit them",
            source: "own: an unknown outcome must not be reported as a failure",
            property: "Fail Means Never",
            check_args: "--profile reads",
        }
        "election-quorum-misses-commit-quorum" {
            about: "commit quorums are made smaller, but election quorums are not made larger; not shown: this implementation has no flexible quorums",
            source: "raft-tlaplus flexible-raft (commit 0ec7daf)",
            property: "Leader Completeness",
        }
        "empty-append-instead-of-snapshot" {
            about: "if a follower needs exactly the last entry that the snapshot replaced, the leader sends an empty append instead of the snapshot; not shown: this breaks only liveness: the follower does not catch up",
            source: "willemt/raft#118 part 2; RedisLabs/raft#47",
            property: "none",
        }
        EmptyLogAcceptsAnyOffset = "empty-log-accepts-any-offset" {
            about: "a follower with an empty log accepts an append at any index",
            source: "oxia-db/oxia#1239",
            property: "Snapshot Integrity",
            check_args: "--profile pieces",
        }
        FollowerAcksBeforeSync = "follower-acks-before-sync" {
            about: "a follower acknowledges entries before they are durable",
            source: "Jepsen NATS 2.12.1; raft-tlaplus RaftFsync.tla (FollowerFsyncBeforeReply)",
            property: "Durability of Acknowledged Writes",
            hosts: STAGED_AND_RUN,
            check_args: "--profile leaving",
            run_args: ALL_KILLED,
        }
        "fsync-error-retried" {
            about: "a failed sync is retried, and the second result is trusted; not shown: the log on disk is part of the runtime, not of the protocol code; `sync-retried`, a seeded bug of the runtime, makes this mistake",
            source: "fsyncgate; Rebello et al. (ATC 2020)",
            property: "Durability of Acknowledged Writes",
        }
        HeartbeatLeavesTimerRunning = "heartbeat-leaves-timer-running" {
            about: "only an append with entries postpones a follower's election, so an idle leader is deposed again and again",
            source: "own: in the paper (§5.2), heartbeats maintain the leader's authority",
            property: "A Healthy Leader Stays",
            hosts: SEEDS,
        }
        "joiner-compacts-without-members" {
            about: "a node that joins takes a snapshot before its log has told it the members; whoever installs that snapshot forgets them",
            source: "own: Tribunal's Raft in 0.6.0",
            property: "Snapshot Integrity",
            check_args: "--profile joining",
        }
        "joint-checks-first-config-only" {
            about: "to find out whether it is the only member, a node checks only the first half of a joint membership; not shown: joint consensus is not implemented; the membership changes one server at a time",
            source: "openraft commit 6c0ccaf3",
            property: "Durability of Acknowledged Writes",
        }
        LeaderCountsItselfBeforeSync = "leader-counts-itself-before-sync" {
            about: "the leader counts itself in the majority for entries that are not yet durable on its own disk",
            source: "etcd-io/etcd#14370; raft-tlaplus RaftFsync.tla (LeaderFsyncBeforeIncludeInQuorum)",
            property: "Durability of Acknowledged Writes",
            hosts: STAGED_AND_RUN,
            check_args: "--profile alone",
            run_args: "\
                --nodes 3 --time 20s --faults crash-at --targets crash-at:all \
                --crash-after early-answer --fault-interval 900ms --fault-lasts 250ms \
                --disk-jitter 60ms --election-timeout 200ms --concurrency 20",
        }
        // Take the voters n1, n2 and n3, and the learner n4:
        //
        // 1. A leader promotes n4, but only n2 gets that entry.
        // 2. The leader of the next term lacks the promotion. It sends its first entry only to n4,
        //    and stops.
        //
        // | node | its log ends with | so it cannot lead, because |
        // |---|---|---|
        // | n2 | the promotion | it needs three of four votes, and n4 refuses its older log |
        // | n4 | the entry of the later term | its log says that it is a learner |
        // | the other running voter | neither | it needs the vote of n2, whose log is longer |
        "learner-ahead-of-voters" {
            about: "a new leader sends its first entry to a learner before it is committed; the learner then refuses a voter that has its promotion, but cannot stand itself",
            source: "own: Tribunal's Raft up to 0.4.0",
            property: "A Majority Goes On",
            check_args: "--profile promoted --elections 1",
        }
        "lease-checked-by-timer-only" {
            about: "a leader answers reads until a timer ends its role, even if its lease has expired; not shown: this implementation has no leases",
            source: "sofastack/sofa-jraft#34",
            property: "Linearizability",
        }
        "lease-on-wall-clock" {
            about: "a lease is measured with a clock that can be set, or that stops while the process is paused; not shown: this implementation has no leases",
            source: "sofastack/sofa-jraft#26; tikv/tikv#964",
            property: "Linearizability",
        }
        "lease-outlives-voter-restart" {
            about: "after a restart, a voter forgets its promise not to vote for the length of a lease; not shown: this implementation has no leases",
            source: "tikv/tikv#15035",
            property: "Linearizability",
        }
        LocalReadAtFollower = "local-read-at-follower" {
            about: "every node answers reads from its own copy of the data",
            source: "xnnyygn/xraft#39, #40",
            property: "Linearizability",
            check_args: "--profile alone",
            run_args: "--time 6s --faults none",
        }
        LocalReadAtLeader = "local-read-at-leader" {
            about: "a leader answers reads without asking a majority whether it still leads",
            source: "Jepsen etcd 0.4.1; deventlab/d-engine#381",
            property: "Linearizability",
            check_args: "--profile reads",
            run_args: LEADER_CUT_OFF,
        }
        "lock-granted-without-lease-check" {
            about: "a client that waits for a lock receives it even if its own lease has expired; not shown: this implementation has no locks",
            source: "etcd-io/etcd#11456 (Jepsen etcd 3.4.3)",
            property: "Mutual Exclusion",
        }
        "lock-holder-not-fenced" {
            about: "a client can write to a protected resource after its lock has expired, because writes carry no fencing token; not shown: this implementation has no locks",
            source: "etcd-io/etcd#10811; Jepsen etcd 3.4.3",
            property: "Mutual Exclusion",
        }
        "log-order-componentwise" {
            about: "a log counts as newer only if both its last term and its last index are at least as high; not shown: it requires a node that stays away: otherwise, the nodes that elected the last leader can elect it again",
            source: "openraft commit a48a3282",
            property: "none",
        }
        "match-index-goes-back" {
            about: "the leader takes a follower's match index from every reply, even from one that arrives late; not shown: by itself, this only delays commits, and breaks no published property",
            source: "zhebrak/raftos#25; bakwc/PySyncObj#167",
            property: "none",
        }
        MembershipOutlivesTruncation = "membership-outlives-truncation" {
            about: "a membership stays in effect although its entry was truncated from the log",
            source: "camunda/camunda#57393; canonical/raft#250",
            property: "The Latest Membership Is in Force",
            check_args: "--profile split-change",
        }
        NewLeaderIgnoresUncommittedConfig = "new-leader-ignores-uncommitted-config" {
            about: "after a restart, a node ignores the uncommitted memberships in its log",
            source: "eBay/NuRaft#67; andy-yx-chen/jraft#1; camunda/camunda#58304",
            property: "The Latest Membership Is in Force",
            check_args: "--profile members",
        }
        "no-directory-sync-for-snapshot" {
            about: "after a snapshot file is renamed or deleted, its folder is not synced; not shown: the log on disk is part of the runtime, not of the protocol code; `folder-not-synced`, a seeded bug of the runtime, makes this mistake",
            source: "ClickHouse/ClickHouse#111339; RedisLabs/redisraft#548",
            property: "Durability of Acknowledged Writes",
        }
        "node-with-lost-suffix-votes" {
            about: "a node that lost the end of its log starts with the rest, and votes; not shown: it requires a disk that loses synced data",
            source: "eBay/NuRaft#185; JDRaftKeeper/RaftKeeper#320",
            property: "Leader Completeness",
        }
        "old-leader-pings-block-quorum" {
            about: "a node rejects all votes while it hears from a leader, even if that leader cannot reach a majority; not shown: it requires links that stay cut: once all are healed, every node hears from that leader",
            source: "databendlabs/openraft#2080",
            property: "none",
        }
        "open-error-means-no-snapshot" {
            about: "if a node cannot open its snapshot, it assumes that there is none, and continues with only its log; not shown: the log on disk is part of the runtime, not of the protocol code",
            source: "uwplse/verdi#40",
            property: "State Machine Safety",
        }
        PrevIndexZeroAlwaysMatches = "prev-index-zero-always-matches" {
            about: "a follower accepts an append after index 0 without a check, even if its own log begins later",
            source: "willemt/raft#118 part 1; RedisLabs/raft#148",
            property: "Log Matching",
            check_args: "--profile lagging",
        }
        PrevoteClearsVote = "prevote-clears-vote" {
            about: "a node that starts a pre-vote forgets its vote in the current term",
            source: "canonical/raft#196",
            property: "Election Safety",
            check_args: "--profile contest --property 'Election Safety'",
        }
        "prevote-ignores-log" {
            about: "a node grants a pre-vote without comparing the logs; not shown: this breaks only liveness: a node that lags behind can depose leaders",
            source: "ClickHouse/NuRaft#134",
            property: "none",
        }
        PrevoteReplyCountedAsVote = "prevote-reply-counted-as-vote" {
            about: "a candidate counts a late reply to its pre-vote as a vote",
            source: "canonical/raft#196 (comment of 2021-04-30)",
            property: "Election Safety",
            check_args: "--profile pre-vote",
        }
        ReadIndexBeforeOwnCommit = "read-index-before-own-commit" {
            about: "a new leader answers reads before it has committed an entry of its own term",
            source: "etcd-io/etcd#7331; tikv/tikv#9239",
            property: "Linearizability",
            check_args: "--profile reads",
        }
        ReadJoinsRoundUnderWay = "read-joins-round-under-way" {
            about: "to check that it still leads, a leader counts replies that it received before the read arrived, because the check for an earlier read is still in progress",
            source: "etcd-io/etcd#20418; tikv/tikv#7971",
            property: "Linearizability",
            check_args: "--profile deposed",
        }
        ReadsDroppedAtStepDown = "reads-dropped-at-step-down" {
            about: "a leader that steps down answers its open writes, but forgets the reads that wait for a round of heartbeats",
            source: "own: reads wait outside the log (diss. §6.4), in a queue of their own",
            property: "Whoever Asks Is Answered",
            hosts: SEEDS,
        }
        "recovered-joint-not-committed-first" {
            about: "a new leader that finds an uncommitted joint membership appends the final one at once; not shown: joint consensus is not implemented; the membership changes one server at a time",
            source: "camunda/camunda#60086",
            property: "Election Safety",
        }
        // Before it answers reads, a leader sends a numbered round of heartbeats, and waits until a
        // majority has repeated the number. The numbers begin again in each term. So the number in
        // a reply to an old append must not be sent with the new term.
        "refusal-confirms-read-round" {
            about: "a node refuses an append of an earlier term with its own term and the old round of reads; if the sender leads again, it takes that round as confirmed, and returns stale data",
            source: "own: Tribunal's Raft up to 0.4.0",
            property: "Confirmed Rounds Are True",
            check_args: "--nodes 2 --operations 0 --reads 1 --crashes 1",
        }
        "refused-change-keeps-address" {
            about: "a leader refuses to add a node, but keeps the address from the request, which replaces that of a member",
            source: "own: Tribunal's Raft in 0.6.0",
            property: "A Member Keeps Its Address",
            check_args: "--profile joining",
        }
        "rejoin-empty-under-same-id" {
            about: "a voter that lost its disk returns empty under its old name, and votes; not shown: it requires the loss of a disk, which Raft does not claim to survive",
            source: "Vanlightly/raft-tlaplus; Jepsen RethinkDB 2.2.3",
            property: "Election Safety",
        }
        RemovedLeaderCountsItself = "removed-leader-counts-itself" {
            about: "a leader that is no longer a voter still counts itself in the majority",
            source: "camunda/camunda#15232; RedisLabs/raft#13; rule: diss. §4.2.2",
            property: "Durability of Acknowledged Writes",
            check_args: "--profile leaving",
        }
        RemovedServerKeepsStanding = "removed-server-keeps-standing" {
            about: "a node stands for election although it was removed, or is still a learner",
            source: "logcabin/logcabin#205; hashicorp/raft#483; redpanda-data/redpanda#8495",
            property: "Only Voters Stand",
            check_args: "--profile members --property 'Only Voters Stand'",
        }
        "replay-ignores-overwrite-below-snapshot" {
            about: "the replay of the log skips a truncation below the snapshot, so deleted entries return; not shown: the protocol code has no replay of its own",
            source: "etcd-io/etcd#22442",
            property: "Log Matching",
        }
        // A node whose removal is not committed may still be needed as a leader. For example:
        //
        // 1. n1 starts as the only voter, adds n2, and promotes it.
        // 2. n1 removes n2 again, but loses that entry in a crash. Only n2 has it.
        // 3. n2 restarts, and forgets that its promotion was committed. So it finds itself in
        //    neither the latest nor the committed membership, and never stands.
        // 4. n1 needs the vote of n2, which refuses because its own log is longer.
        "restarted-leaver-never-stands" {
            about: "a node with its own uncommitted removal stands only as a voter of the committed membership, which a restart sets back; its longer log then blocks all elections",
            source: "own: Tribunal's Raft up to 0.4.0",
            property: "Whoever Is Healed Catches Up",
            hosts: STAGED,
            check_args: "--nodes 2 --elections 1 --timers 1 --operations 0 --changes 3 --set spares=1",
        }
        RetryAppliedTwice = "retry-applied-twice" {
            about: "a command that a client sends again is applied again",
            source: "ktoso/akka-raft#64; tidwall/summitdb#5; CurvineIO/curvine#676",
            property: "Linearizability",
            check_args: "--profile again",
            run_args: LEADER_PAUSED,
        }
        SingleServerChangeBeforeNoop = "single-server-change-before-noop" {
            about: "a new leader starts a membership change before it has committed an entry of its own term",
            source: "raft-dev t4xj6dJTP6E (2015); atomix/copycat#23; databendlabs/openraft#2051",
            property: "One Change at a Time",
            check_args: "--profile split-change",
        }
        SnapshotForgetsLastTerm = "snapshot-forgets-last-term" {
            about: "a node whose log is empty after a compaction reports 0 as the term of its last entry",
            source: "RedisLabs/raft#2; JDRaftKeeper/RaftKeeper#4",
            property: "Leader Completeness",
            check_args: "--profile compaction",
        }
        SnapshotKeepsConflictingSuffix = "snapshot-keeps-conflicting-suffix" {
            about: "a follower that installs a snapshot keeps all later entries, even if its log conflicts with the end of the snapshot",
            source: "hashicorp/raft#704; etcd-io/etcd#10358; openraft commits 674e78aa, 21684bbd; rule: §7, Figure 13",
            property: "Terms Rise Along a Log",
            check_args: "--profile overtaken",
        }
        SnapshotLowersTerm = "snapshot-lowers-term" {
            about: "a node that installs a snapshot falls back to the term of the snapshot's last entry",
            source: "willemt/raft#118 part 4",
            property: "Terms and Commits Never Go Back",
            check_args: "--profile fallen",
        }
        StaleAppendTruncatesSuffix = "stale-append-truncates-suffix" {
            about: "a follower truncates its log where an append begins, even if nothing conflicts",
            source: "zhebrak/raftos#26; microsoft/CCF#5991; hashicorp/raft#113",
            property: "Leader Completeness",
            check_args: "--profile rivals",
        }
        StaleVoteReplyCounted = "stale-vote-reply-counted" {
            about: "a candidate counts a vote that it received for an earlier term",
            source: "xnnyygn/xraft#33; andreev-io/little-raft#44",
            property: "Election Safety",
            check_args: "--profile late-votes",
        }
        "torn-tail-stops-start" {
            about: "an incomplete last write in the log prevents the node from starting; not shown: this breaks only liveness: the node stays away",
            source: "uwplse/verdi#38; etcd-io/etcd#5230",
            property: "none",
        }
        "truncate-front-to-back" {
            about: "the end of the log is deleted entry by entry, from front to back, so a crash leaves a hole; not shown: here, a truncation is a single record, so a crash cannot interrupt it",
            source: "baidu/braft#119",
            property: "Log Matching",
        }
        TruncateThenRewriteWindow = "truncate-then-rewrite-window" {
            about: "a follower deletes entries that it already has, and writes them again with a second write",
            source: "hashicorp/raft#113",
            property: "Durability of Acknowledged Writes",
            hosts: STAGED_AND_RUN,
            check_args: "--profile lagging",
            // `--crash-after` ends the nodes between the two writes: once the truncation is
            // durable, or when the append is requested but not yet written.
            run_args: "\
                --nodes 3 --time 40s --faults crash-at --targets crash-at:all \
                --crash-after persist:truncate-from,persist-asked:append --crash-within 8 \
                --fault-interval 1100ms --fault-lasts 500ms --election-timeout 200ms \
                --heartbeat 20ms --disk-delay 10ms --disk-jitter 30ms --concurrency 60 --rate 2000 \
                --keys 12",
        }
        // No run finds this bug. A crash between the two writes is easy to cause
        // (`--crash-after persist:vote`). But another candidate would then have to ask for a vote
        // in the old term, and servers ask for pre-votes first. A voter that knows the new term
        // refuses the pre-vote, and the candidate learns the new term from that refusal.
        VoteClearedBeforeTermWritten = "vote-cleared-before-term-written" {
            about: "a node that enters a later term clears its vote first, and writes the new term with a second write",
            source: "willemt/raft#47; hashicorp/raft#661",
            property: "Election Safety",
            hosts: STAGED,
            check_args: "--profile contested",
        }
        VoteClearedBySameTermAppend = "vote-cleared-by-same-term-append" {
            about: "a node forgets its vote when it receives an append of the same term",
            source: "etcd-io/etcd#2461; KanishJebaMathewM/Truxify#6843; microsoft/CCF#8094",
            property: "A Vote Stays",
            check_args: "--profile late-votes",
        }
        VoteComparesIndexOnly = "vote-compares-index-only" {
            about: "a voter compares only the lengths of the logs, and ignores the terms of their last entries",
            source: "sile/noraft#22; jgroups-extras/jgroups-raft#14; ktoso/akka-raft#30",
            property: "Leader Completeness",
            check_args: "--profile rivals",
        }
        "vote-in-page-cache-only" {
            about: "a node acknowledges a vote that is only in the page cache; not shown: here, the runtime syncs everything that the protocol code writes; `vote-reply-before-persist` also acknowledges a vote that a crash can lose",
            source: "robustmq/robustmq#2039",
            property: "Election Safety",
        }
        VoteNotPersisted = "vote-not-persisted" {
            about: "term and vote are kept only in memory, so a node forgets them when it restarts",
            source: "ongardie/raft.tla#5; stateIs0/lu-raft-kv#33",
            property: "Election Safety",
            check_args: "--profile contested",
            run_args: "\
                --time 12s --rate 3000 --concurrency 40 --faults kill,partition --targets kill:all \
                --shapes isolate-leader --fault-interval 800ms --fault-lasts 300ms",
        }
        "vote-order-uses-leader-id" {
            about: "logs are compared by term, then by leader, then by index; not shown: here, a term never has several leaders",
            source: "databendlabs/openraft#1722",
            property: "Leader Completeness",
        }
        VoteReplyBeforePersist = "vote-reply-before-persist" {
            about: "a node grants a vote before the vote is durable",
            source: "valkey-io/valkey#3887; etcd-io/etcd#2431",
            property: "Election Safety",
            hosts: STAGED_AND_RUN,
            check_args: "--profile whole",
            run_args: "\
                --nodes 3 --time 45s --faults crash-at,partition,transfer --targets crash-at:all \
                --shapes bridge --crash-after send:vote-reply --crash-within 1 --crash-lag 150ms \
                --election-timeout 300ms --heartbeat 40ms \
                --fault-interval 1700ms,partition:4s,transfer:600ms \
                --fault-lasts 900ms,partition:3500ms,transfer:400ms --concurrency 30 --rate 1000",
        }
        // No predefined search finds this bug, because everything is committed once all nodes are
        // up. A run finds it, by expecting progress while one node is paused.
        WaitsForAll = "waits-for-all" {
            about: "the leader commits an entry only when every member has it, so a single missing node stops all commits",
            source: "own: in the paper (§2), a minority of slow servers does not slow down the others",
            property: "A Healed Core Makes Progress",
            run_args: "--time 5s --faults pause",
        }
    ];

    /// The seeded bugs that a check of elections can find, including those that only Termination
    /// can find.
    pub const ELECTION_BUGS = [
        LeaderNeverForgotten = "leader-never-forgotten" {
            about: "a node that has heard from a leader rejects all pre-votes until it hears from a later leader, however long the old one has been silent",
            source: "own: in diss. §4.2.3, nodes reject votes only for an election timeout; in databendlabs/openraft#2080, they do so as long as a leader without a majority continues",
            property: "Termination",
            check_args: "--profile standing",
        }
        "prevote-clears-vote" of BUGS {}
        PrevoteRefusalNotHeeded = "prevote-refusal-not-heeded" {
            about: "a node ignores the later term in the rejection of its pre-vote, and asks for the same term forever",
            source: "databendlabs/openraft#1796",
            property: "Termination",
            check_args: "--profile standing",
        }
        "prevote-reply-counted-as-vote" of BUGS {}
        "stale-vote-reply-counted" of BUGS {}
        "vote-cleared-before-term-written" of BUGS {
            property: "One Vote a Term",
            check_args: "--profile standing",
        }
        "vote-cleared-by-same-term-append" of BUGS {}
        "vote-compares-index-only" of BUGS {}
        "vote-not-persisted" of BUGS {
            property: "One Vote a Term",
            hosts: MODELS,
            check_args: "--profile standing",
            run_args: "",
        }
        VoteOutlivesItsTerm = "vote-outlives-its-term" {
            about: "a node that enters a later term keeps its old vote, and never votes again",
            source: "own: votedFor belongs to the current term (§5.2, Figure 2), but is never cleared here; this breaks no safety property",
            property: "Termination",
            check_args: "--profile standing",
        }
        "vote-reply-before-persist" of BUGS {
            hosts: STAGED,
            check_args: "--profile whole --property 'Election Safety'",
            run_args: "",
        }
    ];
}

// These switches are not seeded bugs, although they use the bits of a `LaterBug`. Each restores a
// behaviour of an earlier release that was safe, but cost time, memory or availability. A server
// can record its inputs and outputs in a trace, and the replay of an old trace gets the same
// outputs only if it follows the rules of that release. `FIXES` in `server.rs` describes each
// switch.
pub(crate) const UNBOUNDED: LaterBug = LaterBug::new(3, "append-of-any-size");
pub(crate) const COMPACTS_AT_ONCE: LaterBug = LaterBug::new(4, "large-store-compacted-at-once");
pub(crate) const REPEATS_BLINDLY: LaterBug = LaterBug::new(5, "heartbeat-repeats-long-append");
pub(crate) const IGNORES_SILENCE: LaterBug = LaterBug::new(6, "change-counts-silent-voters");
pub(crate) const NEEDS_LEVEL: LaterBug = LaterBug::new(7, "promotion-needs-level-learner");
pub(crate) const ORDERS_BLINDLY: LaterBug = LaterBug::new(8, "transfer-orders-silent-node");

// The best attempt to find `ack-above-durable-index` with `run` had partitions of the leader for
// 400 ms, kills of all nodes at any time, 300 clients, and disks of 10 to 60 ms. It found the bug
// in 8 of 12 runs of 60 s, and the correct version was valid in 8 of 8.
//
// Crashes at these trigger points (`--crash-after`) did worse, because they come before much is
// acknowledged:
//
// - `early-send:append-reply`: an acknowledgement leaves before the disk write.
// - `answer`: a client gets a response.
// - `persist:truncate-from`: a truncation is durable.

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalogue_matches_the_seeded_bugs() {
        tribunal_machine::later_bugs::check_catalogue_with(BUGS, Wrong::named, LATER_BUGS);
        tribunal_machine::bugs::check_catalogue(ELECTION_BUGS, Wrong::named);
        assert_eq!(Wrong::named("no-such-bug"), None);
    }
}
