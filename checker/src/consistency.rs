//! Consistency models of registers that are weaker than linearizability: sequential and causal
//! consistency, the session guarantees, k-atomicity, and regular and safe registers.
//!
//! `check` takes a history and one such model, a `Property`, and returns a verdict. It chooses the
//! checker of that property from these modules:
//!
//! | module | content |
//! |---|---|
//! | `property` | the properties, by name, with their sources |
//! | `operations` | the reads and writes of each session, taken from a history |
//! | `regular` | regular and safe registers, read by read |
//! | `reads_from` | the reads-from relation, and the orders that follow from it |
//! | `graph` | the ordering constraints, with their reasons, and their cycles |
//! | `clocks` | the prefix of each session that precedes an operation |
//! | `sessions` | the session guarantees |
//! | `causal` | causal consistency, in three strengths |
//! | `saturation` | the constraints that can be inferred without a search |
//! | `search` | the search for an order that `sequential` and `staleness` share |
//! | `sequential` | sequential consistency |
//! | `staleness` | k-atomicity: the number of writes that a read may miss |
//! | `states` | the states that a search has visited |
//! | [`witness`] | the evidence of a violation |
//!
//! # The histories
//!
//! The operations are those of registers: `read` or `get`, `write` or `put`, and `cas`, on any
//! number of keys. A **session** is a process. A process is retired after an `info`. If its client
//! continues as another process, that is a new session, with no guarantees about the old one.
//!
//! An operation that ended as `fail` never happened. But the history's header can declare that a
//! failed cas has read some value other than the expected one. A write of unknown outcome may have
//! happened at any time after its invocation, and has happened if a read certainly saw its value.
//! It is the last operation of its session. A read of unknown outcome proves nothing.
//!
//! A successful cas counts as two operations: a read of its old value, and then a write of its new
//! one. That read never sees that write. The properties that require a total order (`sequential`,
//! `per-key-sequential`, `k-atomicity`) keep the two together. The others let other operations come
//! between them.
//!
//! Only `k-atomicity`, `regular` and `safe` depend on real time. The others use only the order
//! within each session, so a read may see a write that began after the read ended.
//!
//! # Implications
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
//! Neither `causal` nor `causal-memory` implies a session guarantee. The guarantees assume one
//! order of writes, and causally unrelated writes need not have one (`sessions` has the
//! definitions).
//!
//! # Unknown verdicts
//!
//! If a value was written to a key more than once, a read of it is *ambiguous*: it does not show
//! which write it saw. `sequential`, `per-key-sequential` and `k-atomicity` then search, within
//! limits. `regular` and `safe` do not need to know. The other properties take these steps:
//!
//! 1. Check the history without the ambiguous reads. A violation there is a real one.
//! 2. Otherwise, try to prove a stronger property of the whole history: linearizability, and then
//!    sequential consistency. For `monotonic-reads` and `read-your-writes`, sequential consistency
//!    of each key is enough.
//! 3. If that fails too, the verdict is unknown.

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

/// The options of a consistency check.
#[derive(Clone, Debug)]
pub struct Options {
    /// The meaning of a read of nil; `None` to take it from the history's header.
    pub nil: Option<Nil>,
    /// The limits of the search.
    pub limits: Limits,
    /// The k of `k-atomicity`: a read may return any of the k newest values. 1 is linearizability.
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

/// The result of a consistency check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The number of operations in the history.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of keys.
    pub keys: usize,
    /// The number of sessions.
    pub sessions: usize,
    /// The staleness of reads, if the property is `k-atomicity`.
    pub staleness: Option<Staleness>,
    /// True if the check reached a limit, so a higher limit might settle the verdict.
    pub limited: bool,
    /// The verdict.
    pub verdict: Verdict<Box<Witness>>,
}

/// The result of the checker of one property.
enum Finding {
    Valid,
    Invalid(Box<Witness>),
    /// The check reached a limit.
    GaveUp,
    /// The number of reads that do not reveal which write they saw. The other reads show no
    /// violation.
    Ambiguous(usize),
}

/// Checks that a history of registers has a consistency property.
///
/// # Errors
///
/// If the history is malformed, or is not one of registers.
pub fn check(
    history: &History,
    property: Property,
    options: &Options,
) -> Result<Report, HistoryError> {
    let budget = Budget::new(&options.limits);
    let operations = history.operations()?;
    let nil = options.nil.unwrap_or(history.header.nil);
    let ops = OpTable::new(history, &operations, nil)?;

    // Linearizability implies every property, so a linearizable history needs no search.
    let mut staleness = None;
    let finding = match property {
        Property::KAtomicity => {
            let is_known_linearizable = is_linearizable(history, nil, &budget)?;
            let measured = staleness::measure(&ops, is_known_linearizable, &budget);
            staleness = Some(measured.staleness);
            let allowed_k = options.staleness;
            measured.conclude(allowed_k)
        }
        // `is_searched` marks the properties with slow checkers, so try linearizability first.
        _ if property.is_searched() && is_linearizable(history, nil, &budget)? => Finding::Valid,
        _ => match decide(&ops, property, &budget) {
            // Ambiguous reads do not matter if a stronger property holds.
            Finding::Ambiguous(_) if is_linearizable(history, nil, &budget)? => Finding::Valid,
            Finding::Ambiguous(_) if proves_stronger_property(&ops, property, &budget) => {
                Finding::Valid
            }
            finding => finding,
        },
    };

    let limited =
        budget.reason().is_some() && !matches!(finding, Finding::Valid | Finding::Invalid(_));
    let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
    Ok(Report {
        operations: operations.len(),
        completed_ok: operations.iter().filter(is_ok).count(),
        keys: ops.keys(),
        sessions: ops.sessions.len(),
        verdict: verdict(finding, staleness, &budget),
        staleness,
        limited,
    })
}

/// Decides a property with its own checker, without the help of a stronger property. Only tests
/// pass `k-atomicity`, for which k is then 1.
fn decide(ops: &OpTable<'_>, property: Property, budget: &Budget<'_>) -> Finding {
    // The first four cases have checkers that cope with ambiguous reads, and return at once. Each
    // other case selects a function that looks for a *bad pattern* in the reads-from relation: a
    // few operations that together violate the property.
    let find_bad_pattern: fn(&ReadsFrom, &Budget<'_>) -> PatternResult = match property {
        Property::Sequential => return sequential::check(ops, property, budget),
        Property::PerKeySequential => return sequential::check_per_key(ops, budget),
        Property::KAtomicity => {
            let is_known_linearizable = false;
            return staleness::measure(ops, is_known_linearizable, budget).conclude(1);
        }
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
        // The relation leaves out the ambiguous reads. So the absence of a bad pattern proves the
        // property only if there are none.
        find_bad_pattern(sources, budget).map(|()| match sources.left_out {
            0 => Finding::Valid,
            reads => Finding::Ambiguous(reads),
        })
    })
}

/// Builds the reads-from relation, which has the write that each read saw (its *source*), and runs
/// `judge` on it. A read of a value that nothing wrote violates every property, so it is reported
/// without `judge`.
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

/// Returns true if a search proves a stronger property. This settles a history whose reads do not
/// reveal which write they saw.
fn proves_stronger_property(ops: &OpTable<'_>, property: Property, budget: &Budget<'_>) -> bool {
    let stronger = match property {
        Property::MonotonicReads | Property::ReadYourWrites => Property::PerKeySequential,
        _ => Property::Sequential,
    };
    has_time_left(budget) && matches!(decide(ops, stronger, budget), Finding::Valid)
}

fn has_time_left(budget: &Budget<'_>) -> bool {
    let bytes_in_use = 0;
    budget.allows(bytes_in_use)
}

/// Returns true if the history is shown to be linearizable within half of the remaining time. That
/// implies every property here, and the engines for it are faster.
fn is_linearizable(history: &History, nil: Nil, budget: &Budget<'_>) -> Result<bool, HistoryError> {
    if !has_time_left(budget) {
        return Ok(false);
    }
    let mut options = linearizability::Options::new(Spec::CasRegister);
    options.nil = Some(nil);
    let prepared = Prepared::new(history, &options)?;
    options.limits = budget.remaining();
    options.limits.time = options.limits.time.map(|time| time / 2);
    Ok(prepared.check(&options).verdict == Verdict::Valid)
}

/// Converts a finding into a verdict. An unknown verdict mentions the `known` bounds on staleness.
fn verdict(
    finding: Finding,
    known: Option<Staleness>,
    budget: &Budget<'_>,
) -> Verdict<Box<Witness>> {
    let limit = budget.reason();
    let reason = match finding {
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
