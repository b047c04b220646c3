//! The options and results of a search that [`crate::CheckOptions`] and [`Report`] lack.

use std::collections::BTreeSet;

use crate::definition::bounds::{Bounds, Limit};
use crate::results::report::Report;

/// Further options of a search.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SearchExtras {
    /// Whether recovery properties are left out, unless the options name one.
    pub skips_liveness: bool,
    /// The search is cut after this many states, including those of costly recoveries. With one
    /// thread, they are always the same ones.
    pub states_max: Option<u64>,
    /// After this many states, the search begins again with symmetry, if some nodes are alike. `None`
    /// means a number from which that usually pays.
    pub states_before_symmetry: Option<u64>,
    /// Whether it only tries any number of some event, and gives up at the first sign of endless states.
    pub(crate) is_trial: bool,
    /// Whether costly steps count towards `states_max` too.
    pub(crate) has_surcharge: bool,
    pub(crate) watched: Vec<WatchedFeature>,
    pub(crate) frees_states: bool,
}

impl SearchExtras {
    /// Frees the components of all states after the search. A search with one thread does that
    /// anyway. With more, they otherwise stay until the process ends.
    ///
    /// # Safety
    ///
    /// The system must not keep a copy of a [`crate::Cluster`] beyond the search.
    pub unsafe fn free_states(&mut self) {
        self.frees_states = true;
    }
}

/// A feature whose occurrences a search notes.
#[derive(Clone, Debug)]
pub(crate) struct WatchedFeature {
    pub(crate) name: String,
    /// The feature's bit in the sets of [`SearchOutcome::meetings`].
    pub(crate) bit: u64,
    /// The events that must have happened since the start of the search, and how often.
    pub(crate) events: Vec<(Limit, u8)>,
}

/// The result of a search with [`SearchExtras`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SearchOutcome {
    /// The report.
    pub report: Report,
    /// The things that the search has left out.
    pub omissions: Omissions,
    /// Whether the search was cut for its size or its depth, rather than by time, memory or a user.
    pub is_too_large: bool,
    /// The events that have happened together on one path: the bounds, lowered to each of the paths
    /// that no other exceeds. Empty for a model without a cluster.
    pub reached: Vec<Bounds>,
    /// A property that a generated search has violated only after dozens of duplicates or crashes, as
    /// when a counter overflows. The search counts as too large instead.
    pub dismissed: Option<&'static str>,
    /// The further states that its costly steps count as.
    pub(crate) surcharge: u64,
    /// Sets of watched features that occurred in one state.
    pub(crate) meetings: Vec<u64>,
    /// The number of different kinds of steps, in a search with watched features.
    pub(crate) step_kinds: u32,
}

impl From<Report> for SearchOutcome {
    fn from(report: Report) -> Self {
        SearchOutcome {
            report,
            omissions: Omissions::default(),
            is_too_large: false,
            reached: Vec::new(),
            dismissed: None,
            surcharge: 0,
            meetings: Vec::new(),
            step_kinds: 0,
        }
    }
}

/// The things that searches have left out, besides the states beyond their [`Limit`]s.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Omissions {
    /// [`crate::ModelSystem::OWN_BOUND`], if it kept a search from further states.
    pub own_bound: Option<&'static str>,
    /// [`crate::ModelSystem::UNSEARCHED`].
    pub unsearched: Option<&'static str>,
    /// The [`crate::ModelSystem::weaknesses`] that a search of all properties has not judged.
    pub on_request: BTreeSet<&'static str>,
    /// The reductions that apply to the system, by their names in `docs/reference/model-checking.md`.
    pub reductions: BTreeSet<&'static str>,
    /// The reason why a large search could not use symmetry.
    pub asymmetry: Option<String>,
}

impl Omissions {
    /// Adds those of a further search.
    pub fn add(&mut self, other: Omissions) {
        self.own_bound = self.own_bound.or(other.own_bound);
        self.unsearched = self.unsearched.or(other.unsearched);
        self.on_request.extend(other.on_request);
        self.reductions.extend(other.reductions);
        self.asymmetry = self.asymmetry.take().or(other.asymmetry);
    }
}
