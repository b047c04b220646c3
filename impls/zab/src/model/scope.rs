//! The two systems that `tribunal check` has for Zab: `zab`, and `zab-election`.
//!
//! Both run the same state machine, [`Zab`]. A `Scope` holds the differences: the bounds, the
//! properties and the goals.
//!
//! `zab-election` has no clients, so its searches can afford more elections. It covers more than
//! the vote for a leader, because that vote guarantees nothing: two nodes may settle on different
//! leaders in one election round. The next phase, discovery, decides who leads an epoch, because a
//! quorum promises the epoch durably. After the phase of synchronization, that leader is
//! *established*, and only then does an election count as finished.
//!
//! Without clients there are no transactions. So only `zab` checks that a new leader has every
//! transaction that was delivered.

use std::fmt::Debug;

use crate::{BUGS, ELECTION_BUGS, Zab};
use tribunal_machine::Machine;
use tribunal_machine::bugs::Bug;

use super::settings::ROUNDS;
use super::{ZabModel, ZabSystem, liveness, profiles, properties};
use tribunal_search::bounds::{Bounds, Limit, Profile};
use tribunal_search::system::{Goal, ModelSystem as _, Property};

/// The part of Zab that is checked.
pub trait Scope: Clone + Debug + Send + Sync + Sized + 'static {
    /// The name of the system.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;
    /// The system of which this is a part, if any.
    const PART_OF: Option<&'static str>;
    /// The seeded bugs that a check of this part can find.
    const BUGS: &'static [Bug];
    /// True if searches by default begin after a prefix, which elects and establishes a leader.
    const BEGINS_BEHIND_ELECTION: bool;

    /// The default bounds.
    fn default_bounds() -> Bounds;

    /// Wider bounds, for a check that may take minutes.
    fn wide_bounds() -> Bounds {
        Self::default_bounds()
    }

    /// The predefined searches of a check.
    fn profiles() -> Vec<Profile>;

    /// The properties.
    fn properties() -> Vec<Property<ZabModel<Self>>>;

    /// The goals.
    fn goals() -> Vec<Goal<ZabModel<Self>>>;
}

/// All of Zab.
#[derive(Clone, Copy, Debug)]
pub struct Whole;

impl Scope for Whole {
    const NAME: &'static str = Zab::NAME;
    const ABOUT: &'static str = Zab::ABOUT;
    const PART_OF: Option<&'static str> = None;
    const BUGS: &'static [Bug] = BUGS;
    const BEGINS_BEHIND_ELECTION: bool = true;

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Operations, 2)
            .with(Limit::Crashes, 1)
    }

    fn wide_bounds() -> Bounds {
        // Also let one session between two nodes break.
        Self::default_bounds().with(Limit::Breaks, 1)
    }

    fn profiles() -> Vec<Profile> {
        profiles::of_whole_system()
    }

    fn properties() -> Vec<Property<ZabSystem>> {
        properties::properties()
    }

    fn goals() -> Vec<Goal<ZabSystem>> {
        properties::goals()
    }
}

/// Zab's elections.
#[derive(Clone, Copy, Debug)]
pub struct Elections;

impl Scope for Elections {
    const NAME: &'static str = "zab-election";
    const ABOUT: &'static str = "only the elections of `zab`, until a leader is established: one \
                                 per epoch, and always a path to one (Medeiros 2012, §4.2)";
    const PART_OF: Option<&'static str> = Some(Whole::NAME);
    const BUGS: &'static [Bug] = ELECTION_BUGS;
    const BEGINS_BEHIND_ELECTION: bool = false;

    fn default_bounds() -> Bounds {
        // With the worst timing, an election never ends. So `rounds` limits the election rounds
        // beyond those of the first state. With 0, a path ends once a node begins another round.
        Bounds::of(3)
            .with(Limit::Crashes, 1)
            .with_setting(ZabSystem::settings(), ROUNDS.name, 0)
    }

    fn profiles() -> Vec<Profile> {
        profiles::of_elections()
    }

    // `#[inline]` keeps these two from being compiled unless they are used, which saves build time.
    #[inline]
    fn properties() -> Vec<Property<ZabModel<Self>>> {
        election_properties()
    }

    #[inline]
    fn goals() -> Vec<Goal<ZabModel<Self>>> {
        election_goals()
    }
}

/// Returns the properties of `Elections`. This and `election_goals` are generic, because a model of
/// elections can be converted to the type with the scope `Whole`, and must keep its lists.
pub(super) fn election_properties<A: Scope>() -> Vec<Property<ZabModel<A>>> {
    vec![properties::leadership(), liveness::termination()]
}

pub(super) fn election_goals<A: Scope>() -> Vec<Goal<ZabModel<A>>> {
    vec![properties::established(), properties::second_epoch()]
}
