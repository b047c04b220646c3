//! Chooses the keys that get a counterexample (`Witness`), among those that the checker has
//! *refuted*: their calls have no linearization.
//!
//! A report shows the keys that go wrong first. For each, `first_refuted` finds the shortest
//! *prefix* of the history that is refuted. That is expensive, so the keys are first ranked by
//! their *blamed call*, which is usually the call at which the checker's search was stuck.
//!
//! | module | content |
//! |---|---|
//! | `refutation` | the analysis of one refuted prefix, in numbers |
//! | `render` | those numbers as operations and values |
//! | `never_written` | the special case of a value that no call wrote |

mod never_written;
mod refutation;
mod render;

use self::refutation::Refutation;
use super::first_refuted::{first_refuted, moves_for, refutes};
use super::furthest::FurthestOrders;
use super::witness::Witness;
use crate::linearizability::Prepared;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::scheduler::KeyJob;
use crate::sort::sort_by_u64;

/// The maximum number of keys that get a counterexample.
const KEYS_SHOWN: usize = 10;

/// The maximum number of keys shown for a user's model. The evidence for each takes up to a second.
const MODEL_KEYS_SHOWN: usize = 3;

/// The number of calls of a user's model among which the smallest evidence is always found.
const FEW_CALLS: u32 = 16;

/// Builds the counterexamples of the refuted keys, or of some of them if there are many. The
/// shortest prefix comes first.
pub(crate) fn witnesses<'a>(
    prepared: &Prepared<'_>,
    mut refuted_keys: Vec<&KeyJob<'a>>,
    budget: &Budget<'_>,
) -> Vec<Witness> {
    if refuted_keys
        .iter()
        .any(|job| job.key.spec.model().is_some())
    {
        return witnesses_of_model(prepared, refuted_keys, budget);
    }

    // Finding a key's first refuted prefix is expensive, so start with the keys whose blamed call
    // completes earliest.
    sort_by_u64(&mut refuted_keys, |job| {
        job.key.completion_of(job.blamed_call()).into()
    });
    let later_keys = refuted_keys.split_off(refuted_keys.len().min(KEYS_SHOWN));
    let with_prefix = |job: &KeyJob<'a>| (job.key, first_refuted(job.key, job, budget));
    let mut shown: Vec<_> = refuted_keys.into_iter().map(with_prefix).collect();

    for job @ KeyJob { key, .. } in later_keys {
        // A search may blame a late call although the key is refuted earlier. So test whether this
        // key is refuted within the shortest prefix so far.
        let until = shown
            .iter()
            .map(|(_, prefix)| prefix.until)
            .min()
            .unwrap_or(0);
        let moves = moves_for(key.spec, key.operations.len()).to_show;
        if refutes(key, until, moves, budget) == Some(true) {
            shown.push(with_prefix(job));
        }
    }

    // The sort is stable, so equal prefixes keep their order.
    shown.sort_by_key(|(_, prefix)| prefix.until);
    shown.truncate(KEYS_SHOWN);

    let witness = |(key, prefix)| Refutation::new(prepared, key, prefix, budget).witness();
    shown.into_iter().map(witness).collect()
}

/// Builds the counterexamples for a *user's model*: a specification that is supplied at run time,
/// such as a program in another language.
/// A built-in specification declares which states each call needs and writes, so the evidence can
/// leave out unrelated calls. A user's model does not, so a proof must cover every subset of the
/// other calls on the key. That is only possible if they are few, so keys that fail early come
/// first.
fn witnesses_of_model(
    prepared: &Prepared<'_>,
    mut refuted_keys: Vec<&KeyJob<'_>>,
    budget: &Budget<'_>,
) -> Vec<Witness> {
    refuted_keys.sort_by_cached_key(|job| {
        let event = job.key.completion_of(job.blamed_call());
        // The number of the blamed call tells how many calls precede it. All keys that fail within
        // `FEW_CALLS` are equally easy, so the event decides among them. A key without a blamed
        // call counts as easy.
        let difficulty = job.blamed_call().unwrap_or(0).max(FEW_CALLS);
        (difficulty, event)
    });
    refuted_keys.truncate(MODEL_KEYS_SHOWN);

    let witness = |job: &KeyJob<'_>| {
        let prefix = first_refuted(job.key, job, budget);
        Refutation::new(prepared, job.key, prefix, budget).witness()
    };
    refuted_keys.into_iter().map(witness).collect()
}

/// Builds the counterexample of a key in a history with *ties*: events to which a coarse clock gave
/// the same time. Their order in the history is only a guess. A prefix would depend on that guess,
/// so the counterexample shows only the longest partial orders.
pub(crate) fn witness_of_tied(
    prepared: &Prepared<'_>,
    key: &KeyHistory,
    furthest: FurthestOrders,
) -> Witness {
    Refutation::of_tied(prepared, key, furthest).witness()
}

impl KeyHistory {
    /// Returns the position of a call's completion among all events, or 0 if there is no call.
    pub(crate) fn completion_of(&self, call: Option<u32>) -> u32 {
        let call = call.and_then(|call| self.all_calls().nth(call as usize));
        call.map_or(0, |call| call.completed)
    }
}
