//! The seeded bugs of the multi-version store. Each is a condition in the store's code that breaks
//! one rule while the bug is turned on. This file only lists them.

use tribunal_own::later_bugs::LaterBug;
use tribunal_own::{Bug, Fix};

const ISOLATION: &str = "Snapshot Isolation";

// Real bugs of earlier releases, which can be turned on again. The type is called `LaterBug`
// because such bugs were added later than the ordinary seeded ones. Each number selects a bit in a
// set of bugs, so it must be below 16, and unique within the protocol.
pub(super) const FORGETS_COMMITS: LaterBug = LaterBug::new(10, "reads-right-after-a-restart");
pub(super) const FORGETS_READS: LaterBug = LaterBug::new(11, "reader-starts-afresh");

/// The fixes that changed the store's behaviour after a release.
///
/// `run --trace` records each node's steps in a *trace*, which can be replayed. A trace from before
/// a fix matches only if the bug is turned on again. `since` is the first version of the trace
/// format with the fix.
pub(super) const FIXES: &[Fix] = &[
    Fix {
        bug: FORGETS_COMMITS,
        since: 3,
        about: "a restarted node answered from a copy that lacked its own commits",
    },
    Fix {
        bug: FORGETS_READS,
        since: 4,
        about: "a node that had only served reads trusted its empty copy after a restart",
    },
];

/// The catalogue. Each entry has the name for `--bug`, the mistake, and the property that it
/// violates. Its source is a publication, or begins with `own:` if there is none. A *copy* is one
/// node's replica of the store.
pub(super) const BUGS: &[Bug] = &[
    Bug::new(
            "no-first-committer",
            "a transaction commits although another one has written the same key since its snapshot",
            ISOLATION,
        ).with_source("Berenson et al. 1995, §4.2: this rule prevents lost updates"),
    Bug::new(
            "retries-without-reading",
            "a transaction with a conflict is executed again on the newest versions, but still returns its old reads",
            ISOLATION,
        ).with_source("Jepsen, TiDB 2.1.7: transactions with conflicts are retried automatically"),
    Bug::new(
            "snapshot-per-key",
            "a transaction reads its later keys from a newer snapshot, taken when it commits",
            ISOLATION,
        ).with_source("Berenson et al. 1995, §4.3: in Oracle's read consistency, each statement has its own snapshot"),
    Bug::new(
            "answers-before-the-log",
            "a client learns that its transaction has committed as soon as a single node has executed it",
            ISOLATION,
        ).with_source("own: asynchronous replication can lose a commit that only one node knows"),
    Bug::new(
            "looks-at-one-key",
            "only the last key that a transaction writes is checked for conflicts",
            ISOLATION,
        ).with_source("own: a check that was written for transactions with a single write"),
    Bug::new(
            "vacuums-what-is-read",
            "a transaction continues although the versions in its snapshot were vacuumed",
            ISOLATION,
        ).with_source("own: databases report `snapshot too old` to prevent this"),
    Bug::new(
            "commits-in-two-records",
            "the last write of a transaction has its own log record, so a snapshot or a crash can separate it from the rest",
            ISOLATION,
        ).with_source("ZOOKEEPER-3127: a snapshot contains only some parts of a transaction"),
    Bug::new(
            "reads-what-has-settled",
            "a read-only transaction ignores the latest commit, because other nodes may not have it yet",
            "Own Commits Are Seen",
        ).with_source("Elnikety et al. 2005, §3: a snapshot may be old, but not older than the client's own commits"),
    Bug::new(
            "reads-right-after-a-restart",
            "a restarted node answers from its copy before that has caught up with its own commits",
            "Own Commits Are Seen",
        ).with_source("own: Tribunal's own store did this up to 0.5.0"),
    Bug::new(
            "reader-starts-afresh",
            "a node that has only served reads answers from its copy right after a restart",
            "Reads Never Go Back",
        ).with_source("own: Tribunal's own store did this up to 0.6.0"),
    Bug::new(
            "never-catches-up",
            "a node that missed a commit waits for it forever, and answers from its old copy",
            "Copies Catch Up",
        ).with_source("own: a copy with a gap that no node tries to fill"),
];
