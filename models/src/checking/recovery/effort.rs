//! Limits the work that one liveness property may cause.
//!
//! From each state of the main search, a *query* looks for a path without faults to a good state. A
//! query first tries a cheap search of the *calm* paths, and then an exhaustive search. If both
//! find nothing and the second was cut short, the query is *undecided*.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::results::coverage::SearchStats;

/// The number of states that a property may spend on undecided queries, which is some seconds'
/// work. After that, the property stays undecided in every state that is not known to recover.
const UNDECIDED_STATES_MAX: u64 = 4_000_000;

/// The number of states that calm searches may spend on missing a path that exists. After that, the
/// exhaustive search comes first, because this system seems to need other orders of steps. The
/// number equals a few whole calm searches.
const MISSED_CALM_STATES_MAX: u64 = 200_000;

/// The number of states that a query may take for free. A costlier query counts towards the limit
/// of the main search, because a few thousand of them could take minutes and all memory. Most
/// queries take a few dozen states.
const FREE_STATES_MAX: u64 = 300;

/// The states that the queries of one property have spent, in three accounts.
#[derive(Default)]
pub(super) struct Effort {
    /// The states in undecided queries. See `UNDECIDED_STATES_MAX`.
    undecided_states: AtomicU64,
    /// The states in calm searches that missed an existing path. See `MISSED_CALM_STATES_MAX`.
    missed_calm_states: AtomicU64,
    /// The states of costly queries that the main search has not counted yet. See
    /// `FREE_STATES_MAX`.
    uncharged_states: AtomicU64,
}

impl Effort {
    pub(super) fn undecided_states(&self) -> u64 {
        self.undecided_states.load(Ordering::Relaxed)
    }

    /// The number of states that undecided queries may still spend.
    pub(super) fn states_left(&self) -> u64 {
        UNDECIDED_STATES_MAX.saturating_sub(self.undecided_states())
    }

    pub(super) fn note_undecided(&self, states: u64) {
        self.undecided_states.fetch_add(states, Ordering::Relaxed);
    }

    /// Returns whether a query should begin with the calm search.
    pub(super) fn is_calm_promising(&self) -> bool {
        self.missed_calm_states.load(Ordering::Relaxed) < MISSED_CALM_STATES_MAX
    }

    pub(super) fn note_calm_miss(&self, states: u64) {
        self.missed_calm_states.fetch_add(states, Ordering::Relaxed);
    }

    /// Notes the states of a query that has found a path, for `charge`.
    pub(super) fn note_success(&self, states: u64) {
        if states > FREE_STATES_MAX {
            self.uncharged_states.fetch_add(states, Ordering::Relaxed);
        }
    }

    /// Counts the costly queries since the last call towards the limit of the main search.
    pub(super) fn charge(&self, stats: &SearchStats) {
        // Threads share the counter, so the usual case only reads it.
        if self.uncharged_states.load(Ordering::Relaxed) > 0 {
            stats.spend_states(self.uncharged_states.swap(0, Ordering::Relaxed));
        }
    }
}
