//! Consistency properties of registers that are weaker than linearizability.
//!
//! | module | holds |
//! |---|---|
//! | `property` | the properties, by name, with their sources |
//! | `operations` | from what a history records to reads and writes in sessions |
//! | `regular` | regular and safe registers, read by read |
//! | `reads_from` | which write each read saw, and the orders that follow from it |
//! | `graph` | what must come before what, with the reasons, and cycles of it |
//! | `clocks` | how much of every session comes before an operation |
//! | `sessions` | the session guarantees |
//! | `causal` | causal consistency, of three strengths |
//! | `saturation` | all that can be inferred of an order without guessing |
//! | `search` | the search for an order that `sequential` and `staleness` share |
//! | `sequential` | whether there is one order |
//! | `staleness` | how many writes a read may have missed |
//! | `states` | states that a search has visited |
//! | [`witness`] | why a history has not the property |
//!
//! # The histories
//!
//! Registers: `read` or `get`, `write` or `put`, and `cas`, of any number of
//! keys. A **session** is a process; one that saw `info` is retired, and a
//! client that goes on as another process is a new session, of which nothing
//! is promised about the old one.
//!
//! What `fail` ended never happened; a failed cas may be an observation, as
//! the header says. A write of unknown outcome may have happened, at any time
//! after its invocation, and has if it is certain that somebody saw its value;
//! it is the last operation of its session. A read of unknown outcome says
//! nothing. A cas that succeeded is a read of its old value and a write of its
//! new one, which it does not see itself; the properties that know one order of everything (`sequential`,
//! `per-key-sequential`, `k-atomicity`) hold the two together, and the others
//! let something come between them.
//!
//! Only `k-atomicity`, `regular` and `safe` look at when operations began and
//! ended. To the others a history is what each session did, in order: a read
//! may see what was written after it ended.
//!
//! # What implies what
//!
//! ```text
//! linearizable = 1-atomic --> regular --> safe
//!      |
//!      v
//! sequential --> causal-convergence --> causal <-- causal-memory <-- sequential
//!      |                |
//!      |                +--> monotonic-writes, writes-follow-reads --> monotonic-reads
//!      |                +--> read-your-writes
//!      v
//! per-key-sequential --> monotonic-reads, read-your-writes
//! ```
//!
//! Neither `causal` nor `causal-memory` implies a session guarantee: the
//! guarantees speak of one order of writes, and causally unrelated writes need
//! not have one (`sessions` says which definition is taken).
//!
//! # When it is not known
//!
//! A read whose value was written more than once to its key does not tell
//! which write it saw. `sequential`, `per-key-sequential` and `k-atomicity`
//! search then, within limits; `regular` and `safe` need not know. The others
//! judge what is left without such reads: what that refutes is refuted, and
//! otherwise a history that is sequentially consistent (for monotonic-reads and
//! read-your-writes: key by key) is valid, and any other is unknown.

mod causal;
mod clocks;
mod graph;
mod operations;
mod property;
mod reads_from;
mod regular;
mod saturation;
mod search;
mod sequential;
mod sessions;
mod staleness;
mod states;
pub mod witness;

#[cfg(test)]
mod definitions;
#[cfg(test)]
mod differential_tests;
#[cfg(test)]
mod example_tests;

use tribunal_histories::{History, HistoryError, Nil, Operation, Outcome};

use crate::linearizability::budget::Budget;
use crate::linearizability::{self, Limits, Prepared};
use crate::spec::Spec;
use crate::verdict::Verdict;
use operations::OpTable;
pub use property::Property;
use reads_from::ReadsFrom;
use sessions::{EarlyExit, PatternResult};
pub use staleness::Staleness;
use witness::Witness;

/// How to judge a history.
#[derive(Clone, Debug)]
pub struct Options {
    /// What a read of nothing means, if not what the header says.
    pub nil: Option<Nil>,
    /// When to give up.
    pub limits: Limits,
    /// Of how many values, the newest ones, `k-atomicity` lets a read return
    /// any; 1 is linearizability.
    pub staleness: usize,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            nil: None,
            limits: Limits::default(),
            staleness: 1,
        }
    }
}

/// What was judged, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// How many operations the history holds.
    pub operations: usize,
    /// How many of them took effect for certain.
    pub completed_ok: usize,
    /// On how many keys.
    pub keys: usize,
    /// In how many sessions.
    pub sessions: usize,
    /// How stale reads are, where that is asked.
    pub staleness: Option<Staleness>,
    /// Whether a limit was met, so that a larger one could tell more.
    pub limited: bool,
    /// The verdict.
    pub verdict: Verdict<Box<Witness>>,
}

/// What is concluded of a property.
enum Finding {
    Valid,
    Invalid(Box<Witness>),
    /// A limit was met.
    GaveUp,
    /// Reads do not tell which write they saw: so many.
    Ambiguous(usize),
}

/// Judges a history. An error means that it is none, or not one of registers.
pub fn check(
    history: &History,
    property: Property,
    options: &Options,
) -> Result<Report, HistoryError> {
    let budget = Budget::new(&options.limits);
    let operations = history.operations()?;
    let nil = options.nil.unwrap_or(history.header.nil);
    let ops = OpTable::new(history, &operations, nil)?;
    let mut staleness = None;
    let found = match property {
        Property::KAtomicity => {
            let judged = staleness::measure(&ops, is_linearizable(history, nil, &budget)?, &budget);
            staleness = Some(judged.staleness);
            judged.conclude(options.staleness)
        }
        _ if property.is_searched() && is_linearizable(history, nil, &budget)? => Finding::Valid,
        _ => match decide(&ops, property, &budget) {
            Finding::Ambiguous(_) if is_linearizable(history, nil, &budget)? => Finding::Valid,
            Finding::Ambiguous(_) if has_stronger(&ops, property, &budget) => Finding::Valid,
            found => found,
        },
    };
    let limited =
        budget.reason().is_some() && !matches!(found, Finding::Valid | Finding::Invalid(_));
    let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
    Ok(Report {
        operations: operations.len(),
        completed_ok: operations.iter().filter(is_ok).count(),
        keys: ops.keys(),
        sessions: ops.sessions.len(),
        verdict: verdict(found, staleness, &budget),
        staleness,
        limited,
    })
}

/// Decides a property by its own checker alone; of `k-atomicity` that k is 1.
fn decide(ops: &OpTable<'_>, property: Property, budget: &Budget<'_>) -> Finding {
    let judge: fn(&ReadsFrom, &Budget<'_>) -> PatternResult = match property {
        Property::Sequential => return sequential::check(ops, property, budget),
        Property::PerKeySequential => return sequential::check_per_key(ops, budget),
        Property::KAtomicity => return staleness::measure(ops, false, budget).conclude(1),
        Property::Regular | Property::Safe => return regular::check(ops, property),
        Property::CausalConvergence => causal::check_convergence,
        Property::CausalMemory => causal::check_memory,
        Property::Causal => causal::check_causal,
        Property::MonotonicReads => |sources, _| sessions::monotonic_reads(sources),
        Property::ReadYourWrites => |sources, _| sessions::read_your_writes(sources),
        Property::MonotonicWrites => sessions::monotonic_writes,
        Property::WritesFollowReads => sessions::writes_follow_reads,
    };
    with_sources(ops, property, &|sources| {
        judge(sources, budget).map(|()| match sources.left_out {
            0 => Finding::Valid,
            reads => Finding::Ambiguous(reads),
        })
    })
}

/// Runs `judge`, unless a read returned a value that nothing wrote.
fn with_sources(
    ops: &OpTable<'_>,
    property: Property,
    judge: &dyn Fn(&ReadsFrom) -> Result<Finding, EarlyExit>,
) -> Finding {
    let sources = ReadsFrom::new(ops);
    if let Some(read) = sources.unexplained {
        return Finding::Invalid(witness::thin_air(ops, property, read));
    }
    judge(&sources).unwrap_or_else(|stop| match stop {
        EarlyExit::Limit => Finding::GaveUp,
        EarlyExit::Broken(broken) => {
            Finding::Invalid(witness::bad_pattern(ops, &sources, property, &broken))
        }
    })
}

/// Whether a search shows a stronger property. This settles a history whose operations do not
/// tell what they saw.
fn has_stronger(ops: &OpTable<'_>, property: Property, budget: &Budget<'_>) -> bool {
    let stronger = match property {
        Property::MonotonicReads | Property::ReadYourWrites => Property::PerKeySequential,
        _ => Property::Sequential,
    };
    budget.allows(0) && matches!(decide(ops, stronger, budget), Finding::Valid)
}

/// Whether the history is linearizable, if that shows within half of the time
/// that is left: what is, has every weaker property, and the engines for it are
/// the stronger ones.
fn is_linearizable(history: &History, nil: Nil, budget: &Budget<'_>) -> Result<bool, HistoryError> {
    if !budget.allows(0) {
        return Ok(false);
    }
    let mut options = linearizability::Options::new(Spec::CasRegister);
    options.nil = Some(nil);
    let prepared = Prepared::new(history, &options)?;
    options.limits = budget.remaining();
    options.limits.time = options.limits.time.map(|time| time / 2);
    Ok(prepared.check(&options).verdict == Verdict::Valid)
}

fn verdict(found: Finding, known: Option<Staleness>, budget: &Budget<'_>) -> Verdict<Box<Witness>> {
    let limit = budget.reason();
    let reason = match found {
        Finding::Valid => return Verdict::Valid,
        Finding::Invalid(witness) => return Verdict::Invalid(witness),
        Finding::Ambiguous(reads) => {
            let limit = limit.map_or_else(String::new, |limit| format!(" ({limit})"));
            format!(
                "it is unclear which write {reads} operations read, because a value was written more \
                 than once or a cas failed; the other operations are fine, but no order of all was \
                 found{limit}"
            )
        }
        Finding::GaveUp => {
            let limit = limit.unwrap_or_else(|| "a limit was met".to_owned());
            let known = known.filter(|&known| known != Staleness::UNKNOWN);
            known.map_or(limit.clone(), |known| format!("{limit}; {known}"))
        }
    };
    Verdict::unknown(reason)
}
