//! The catalogue of the file system's seeded bugs. The bugs themselves are conditions in the other
//! modules, which test for these names.
//!
//! The file system keeps its paths (the *names*) in a replicated log. The contents of files are
//! *chunks* in an embedded erasure-coded store, `Erasure`.

use tribunal_erasure::Erasure;
use tribunal_own::later_bugs::LaterBug;
use tribunal_own::{Bug, Fix, LEFT_BEHIND, Protocol};

const LINEARIZABILITY: &str = "Linearizability";

/// A real bug of an earlier release, which can be turned on again. The number of a `LaterBug` must
/// be unique within its protocol. The file system embeds `Erasure`, which uses 10, 11, 13 and 14.
pub(super) const KEEPS_ORPHANS: LaterBug = LaterBug::new(12, "keeps-orphans");

/// The bug that turns off the precautions for a node that may have lost its data folder.
pub(super) const TRUSTS_EMPTY_FOLDER: &str = "trusts-an-empty-folder";

/// The bug of an unlimited queue, which the file system shares with its store of chunks.
pub(super) const NEVER_REFUSES: LaterBug = Erasure::FIXES[3].bug;

/// The fixes that changed the behaviour after a release, including all those of `Erasure`.
///
/// `run --trace` records each node's steps in a *trace*, which can be replayed. A trace from before
/// a fix matches only if the bug is turned on again. `since` is the first version of the trace
/// format with the fix.
pub(super) const FIXES: &[Fix] = &[
    // An excluded node's return waited for repairs.
    Erasure::FIXES[0],
    // A node never learned of a write that it had missed.
    Erasure::FIXES[1],
    // A read of an absent key left an entry behind.
    Erasure::FIXES[2],
    // Requests queued up without a limit.
    Erasure::FIXES[3],
    Fix {
        bug: KEEPS_ORPHANS,
        since: 3,
        about: "a chunk that no file had was never freed",
    },
];

/// Each entry has the name for `--bug`, the mistake, and the property that it violates. Its source
/// is a publication, or begins with `own:` if there is none. `hosts: &["simulate"]` marks a bug
/// that only the random executions of `tribunal simulate` find.
pub(super) const BUGS: &[Bug] = &[
    Bug::new(
            "names-before-chunks",
            "a name refers to a chunk that is not written yet",
            "Names Lead to Chunks",
        ).with_source("Ganger and Patt, \"Metadata Update Performance in File Systems\", 1994: never point to unwritten data"),
    Bug::new(
            "looks-at-its-own-names",
            "a read takes the file's chunks from the names that its node knows, which may be out of date",
            LINEARIZABILITY,
        ).with_source("own: a name node that answers without asking the others"),
    Bug::new(
            "renames-in-two-steps",
            "a rename adds the new name first, and removes the old one in a second step",
            LINEARIZABILITY,
        ).with_source("Apache Hadoop, S3A: in an object store, a rename is a copy and a delete"),
    Bug::new(
            "appends-to-what-it-knew",
            "an append replaces the file's list of chunks, based on the list that the node knew at the start",
            LINEARIZABILITY,
        ).with_source("Ghemawat, Gobioff and Leung, \"The Google File System\", 2003, §3.3: atomic appends prevent this"),
    Bug::new(
            "chunks-named-again",
            "after a crash, a node reuses the names of old chunks for new ones",
            LINEARIZABILITY,
        ).with_source("own: a counter for names that begins at 1 again after each start"),
    Bug::new(
            "answers-before-the-name",
            "an append is reported as successful once the chunk is written, before the file refers to it",
            LINEARIZABILITY,
        ).with_source("own: the data is durable, but its name is not"),
    Bug::new(
            "moves-into-itself",
            "a folder can be moved into itself, where no path leads to it any more",
            LINEARIZABILITY,
        ).with_source("POSIX, rename(): EINVAL if the new path is below the old one"),
    Bug { hosts: &["simulate"], ..Bug::new(
            "keeps-orphans",
            "a chunk is never freed if its append fails, or if its node crashes before it is named",
            LEFT_BEHIND,
        ).with_source("Ghemawat, Gobioff and Leung, \"The Google File System\", 2003, §4.4: garbage collection removes such chunks") },
    Bug { hosts: &["simulate"], ..Bug::new(
            TRUSTS_EMPTY_FOLDER,
            "a node that has lost its folder takes part again, frees the chunks that it once wrote, and may never catch up with the names",
            LEFT_BEHIND,
        ).with_source("own: Tribunal's `files` in 0.6.0") },
];
