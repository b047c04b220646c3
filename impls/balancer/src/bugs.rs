//! The seeded bugs of the balancer. Each is a condition in the balancer's code that breaks one rule
//! while the bug is turned on. This file only lists them.
//!
//! A *front end* takes the clients' requests, and passes each to a *back end*. It *suspects* a back
//! end that seems to be down. A *ticket* is the idempotency key of a request, which keeps a retry
//! from being executed twice.
//!
//! `BUGS` is the catalogue from which users choose with `--bug`. `FIXES` lists real bugs of earlier
//! releases, which can be turned on again. `retry-moves-the-key` is in both.

use tribunal_own::later_bugs::LaterBug;
use tribunal_own::{Bug, Fix};

const LINEARIZABILITY: &str = "Linearizability";

// The switches for the bugs in `FIXES`. A `LaterBug` is a bug that was added after the type of the
// protocol's configuration was released. So it has no field there, and is one bit in a set instead.
// Its number selects that bit, and must be below 16, and unique within the protocol.
pub(super) const RETRY_MOVES_KEY: LaterBug = LaterBug::new(10, "retry-moves-the-key");
/// This bug serves only to check old traces, so it is not in `BUGS`.
pub(super) const NEVER_REFUSES: LaterBug = LaterBug::new(11, "requests-wait-without-limit");

/// The fixes that changed the balancer's behaviour after a release.
///
/// `run --trace` records each node's steps in a *trace*, which can be replayed. A trace from before
/// a fix matches only if the bug is turned on again. `since` is the first version of the trace
/// format with the fix.
pub(super) const FIXES: &[Fix] = &[
    Fix {
        bug: RETRY_MOVES_KEY,
        since: 3,
        about: "with consistent hashing, a retry went to another back end than its key's",
    },
    Fix {
        bug: NEVER_REFUSES,
        since: 4,
        about: "a front end kept and repeated any number of requests",
    },
];

/// The catalogue. Each entry has the name for `--bug`, the mistake, and the property that it
/// violates. Its source is a publication, or begins with `own:` if there is none.
pub(super) const BUGS: &[Bug] = &[
    Bug::new(
            "retries-without-ticket",
            "a request that is passed to another back end gets a new ticket, so it may be executed twice",
            LINEARIZABILITY,
        ).with_source("nginx, proxy_next_upstream: by default, a request that changes data is not passed on, because it could be executed twice"),
    Bug::new(
            "tickets-used-again",
            "after a crash, a front end numbers its tickets from 1 again, and receives old answers",
            LINEARIZABILITY,
        ).with_source("Ongaro's dissertation, §6.3: each session has a new name"),
    Bug::new(
            "fails-what-may-be-done",
            "if a back end is suspected, its requests are reported as failed, although they may have taken effect",
            "Fail Means Never",
        ).with_source("own: a back end that does not answer may still have executed the request"),
    Bug::new(
            "leaves-requests-at-suspects",
            "a request stays with a back end that is suspected",
            "Nothing Waits at a Suspect",
        ).with_source("own: suspicions affect only new requests"),
    Bug::new(
            "begins-with-the-first",
            "with round robin, every request goes to the first back end",
            "Fair Shares",
        ).with_source("own: the position in the rotation is stored with the request instead of the front end"),
    Bug::new(
            "weights-in-bursts",
            "a back end gets all its turns of a round in a row",
            "Fair Shares",
        ).with_source("nginx before 1.3.1, which introduced smooth weighted round robin"),
    Bug::new(
            "busiest-first",
            "the next request goes to the back end with the most open requests",
            "Least to Do",
        ).with_source("own: a comparison the wrong way round"),
    Bug::new(
            "keys-by-remainder",
            "a key belongs to the back end `hash % count`, so most keys move when one back end fails",
            "Least Movement",
        ).with_source("Karger et al. 1997, §1: consistent hashing prevents this"),
    Bug::new(
            "retry-moves-the-key",
            "with consistent hashing, a slow request goes to the next back end, although its own is not suspected",
            "A Key Has One Back End",
        ).with_source("own: Tribunal's own balancer did this up to 0.5.0"),
    // `hosts` lists the ways to find a bug. Only the random executions of `tribunal simulate` check
    // the property that this one violates.
    Bug {
        hosts: &["simulate"],
        ..Bug::new(
            "remembers-what-it-served",
            "a back end keeps each request in its table of open requests after it has answered it",
            "Finished Work Is Forgotten",
        ).with_source("own: a lookup where a removal belongs")
    },
];
