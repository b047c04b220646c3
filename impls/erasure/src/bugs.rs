//! The seeded bugs of the erasure-coded store. Each is a condition in the store's code that breaks
//! one rule while the bug is turned on.
//!
//! A *text* is a stored value, and a *piece* is one node's coded fragment of it.

use tribunal_own::later_bugs::LaterBug;
use tribunal_own::{Bug, Fix, LEFT_BEHIND};

const LINEARIZABILITY: &str = "Linearizability";
const ENOUGH_PIECES: &str = "Enough Pieces";

// Bugs of earlier releases. A `LaterBug` has a name, and a number that must be unique within the
// protocol. The file system `files` embeds this store, and uses 12.
pub(super) const RETURNS_AFTER_REPAIRS: LaterBug = LaterBug::new(10, "returns-after-repairs");
pub(super) const NEVER_COMPARES: LaterBug = LaterBug::new(11, "never-compares-versions");
// These two serve only to check old traces, so they are not in `BUGS`.
pub(super) const KEEPS_ABSENT_KEYS: LaterBug = LaterBug::new(13, "keeps-absent-keys");
pub(super) const NEVER_REFUSES: LaterBug = LaterBug::new(14, "requests-wait-without-limit");

/// The fixes that changed the store's behaviour after a release. `since` is the first version of
/// the trace format with the fix. An older trace is checked with the bug turned on.
pub(super) const FIXES: &[Fix] = &[
    Fix {
        bug: RETURNS_AFTER_REPAIRS,
        since: 3,
        about: "the return of an excluded node waited for repairs that needed it",
    },
    Fix {
        bug: NEVER_COMPARES,
        since: 3,
        about: "a node that had missed a whole write never learned of it",
    },
    Fix {
        bug: KEEPS_ABSENT_KEYS,
        since: 4,
        about: "every node kept an entry for each key that was read, even if it was never written",
    },
    Fix {
        bug: NEVER_REFUSES,
        since: 4,
        about: "a node kept and repeated any number of requests",
    },
];

/// The catalogue. `hosts` lists the ways to find a bug: `staged` is a model whose disk writes take
/// time, `simulate` uses seeds, and `run` real processes.
pub(super) const BUGS: &[Bug] = &[
    Bug::new(
            "reads-unfinished",
            "a read asks for the newest version that any node has, even if too few nodes have a piece of it",
            ENOUGH_PIECES,
        ).with_source("Cadambe et al. 2014: servers report only finished versions"),
    Bug::new(
            "write-hole",
            "a write replaces the data pieces, but not the parity pieces",
            "One Text",
        ).with_source("Linux, drivers/md: raid5 has a journal to close this write hole"),
    Bug::new(
            "mixes-versions",
            "a node returns its newest piece, whichever version was requested",
            LINEARIZABILITY,
        ).with_source("own: the available piece is mistaken for the requested one"),
    Bug::new(
            "forgets-too-early",
            "a node deletes its old piece when it receives a new one, before enough other nodes have theirs",
            ENOUGH_PIECES,
        ).with_source("Cadambe et al. 2014: the third phase of a write prevents this"),
    Bug::new(
            "leaves-out-by-itself",
            "a node excludes nodes that it suspects, without agreeing on it with the others",
            "Same Keepers",
        ).with_source("own: like an array in which each disk decides by itself which others have failed"),
    Bug::new(
            "few-are-a-quorum",
            "each step waits only for as many nodes as it takes to restore a text",
            LINEARIZABILITY,
        ).with_source("Cadambe et al. 2014: any two quorums have k nodes in common"),
    Bug { hosts: &["staged", "run"], run_args: &["--time", "10s", "--faults", "damage", "--fault-interval", "1s", "--fault-lasts", "600ms"], ..Bug::new(
            "trusts-its-disk",
            "when a node starts, it does not check whether its disk has damaged its pieces",
            ENOUGH_PIECES,
        ).with_source("Ganesan et al., \"Redundancy Does Not Imply Fault Tolerance\", 2017: systems do not notice damage on their disks") },
    Bug::new(
            "forgets-what-is-damaged",
            "a node drops damaged pieces, but no node writes them again",
            ENOUGH_PIECES,
        ).with_source("Schwarz et al., \"Disk Scrubbing in Large Archival Storage Systems\", 2004: damage adds up if it is not repaired"),
    Bug { hosts: &["simulate"], ..Bug::new(
            "returns-after-repairs",
            "an excluded node may return only after repairs, which cannot end without it",
            "A Healed Core Makes Progress",
        ).with_source("own: Tribunal's own store did this up to 0.5.0") },
    Bug { hosts: &["simulate"], ..Bug::new(
            "never-compares-versions",
            "a node that has missed all messages of a write never gets its piece",
            LEFT_BEHIND,
        ).with_source("own: Tribunal's own store did this up to 0.5.0") },
];
