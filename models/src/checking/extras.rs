//! The options and results of a search that [`crate::CheckOptions`] and [`Report`] lack.
//!
//! Most of them serve the *generator*, which invents searches for a default check. It starts from a
//! small search, and adds one *feature* at a time: a kind of event, such as a crash, or a setting.
//! All its searches share a total number of states. So it limits each search with `SearchExtras`,
//! and chooses the next ones by the cost and the coverage in the `SearchOutcome`.
//!
//! Where a search would allow, say, one crash, the generator may first allow any number of crashes,
//! and likewise for duplicates. Such a search is a *trial*. It proves more, and often has fewer
//! states, because states need not differ in their count of crashes. But it may be infinite. If a
//! trial gets too large, the generator falls back on the finite bound.

use std::collections::BTreeSet;

use crate::definition::bounds::{Bounds, Limit};
use crate::results::report::Report;

/// Further options of a search.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SearchExtras {
    /// True if liveness properties are left out, unless the options name one. They are slow: from
    /// each state, a further small search must find a path to a good state without faults.
    pub skips_liveness: bool,
    /// The number of states after which the search stops. The states of the further searches for
    /// liveness count too, if those are large. With one thread, the search always stops after the
    /// same states.
    pub states_max: Option<u64>,
    /// The number of states after which the search restarts with symmetry, if some nodes are
    /// interchangeable. `None` means a default at which the restart usually pays.
    pub states_before_symmetry: Option<u64>,
    /// True for a trial. The search then gives up at the first sign of infinitely many states, such
    /// as very long paths.
    pub(crate) is_trial: bool,
    /// True if [`SearchOutcome::surcharge`] is measured, and counts towards `states_max` too.
    pub(crate) has_surcharge: bool,
    /// The features whose occurrences the search records in [`SearchOutcome::meetings`].
    pub(crate) watched: Vec<WatchedFeature>,
    /// True after [`SearchExtras::free_states`].
    pub(crate) frees_states: bool,
}

impl SearchExtras {
    /// Frees the nodes and messages that the states share, after the search. A search with one
    /// thread does that anyway. With more threads, they otherwise stay until the process ends.
    ///
    /// # Safety
    ///
    /// The system must not keep a copy of a [`crate::Cluster`] beyond the search. A state points to
    /// its nodes and messages without counting references, so that copy would dangle.
    pub unsafe fn free_states(&mut self) {
        self.frees_states = true;
    }
}

/// A feature whose occurrences a search records.
#[derive(Clone, Debug)]
pub(crate) struct WatchedFeature {
    pub(crate) name: String,
    /// The feature's bit in the sets of [`SearchOutcome::meetings`].
    pub(crate) bit: u64,
    /// The events that must have happened on a path before the feature counts as occurring, and how
    /// often.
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
    /// True if the search was stopped for its size or its depth, rather than by time, memory or a
    /// user.
    pub is_too_large: bool,
    /// The numbers of events that really happened together, which may be lower than the bounds. An
    /// entry with two crashes and one write means that some path had all three. An entry is left
    /// out if another has at least as many events of every kind. Empty for a model without a
    /// cluster.
    pub reached: Vec<Bounds>,
    /// A property whose violation is not reported, because a trial found it only after dozens of
    /// duplicates or crashes. The cause may be just a counter that overflows, which says nothing
    /// about the protocol. The search counts as too large instead.
    pub dismissed: Option<&'static str>,
    /// The extra cost of the search: time and memory that its number of states does not show. The
    /// unit is a state, so that the generator can charge it to its total. For example, running a
    /// handler whose result is not cached yet counts as five states.
    pub(crate) surcharge: u64,
    /// The combinations of watched features that *met*: they occurred together on one path. Each is
    /// a set of their `bit`s. The generator reports the pairs that never met, and may add searches
    /// for them.
    pub(crate) meetings: Vec<u64>,
    /// The number of different kinds of steps, such as a vote or a stepping down, in a search with
    /// watched features. The generator prefers to widen searches that have many kinds.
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
    /// The name of the system's own bound ([`crate::ModelSystem::OWN_BOUND`]), such as election
    /// rounds, if it kept a search from further states.
    pub own_bound: Option<&'static str>,
    /// The parts of the protocol that its searches leave out ([`crate::ModelSystem::UNSEARCHED`]).
    pub unsearched: Option<&'static str>,
    /// The optional properties ([`crate::ModelSystem::weaknesses`]) that a search of all properties
    /// has not checked.
    pub on_request: BTreeSet<&'static str>,
    /// The reductions that apply to the system, by their names in `docs/reference/model-checking.md`.
    pub reductions: BTreeSet<&'static str>,
    /// The reason why a large search could not use symmetry.
    pub asymmetry: Option<String>,
}

impl Omissions {
    /// Adds the omissions of another search.
    pub fn add(&mut self, other: Omissions) {
        self.own_bound = self.own_bound.or(other.own_bound);
        self.unsearched = self.unsearched.or(other.unsearched);
        self.on_request.extend(other.on_request);
        self.reductions.extend(other.reductions);
        self.asymmetry = self.asymmetry.take().or(other.asymmetry);
    }
}
