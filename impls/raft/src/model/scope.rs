//! The two systems that `tribunal check` offers for Raft: `raft`, and `raft-election`, which checks
//! only the elections. Each is a [`Scope`], which supplies its bounds, searches, properties and
//! goals.
//!
//! `raft-election` has no clients. Logs then differ only by the first entry of each leader, so a
//! search has room for more elections.
//!
//! Both systems run the complete [`Raft`](crate) of a server. The elections cannot be cut out of
//! it: votes depend on the logs and the membership, and a leader announces its victory with
//! appends.
//!
//! The search is generic code, and would be compiled once for each scope. To avoid that,
//! `raft-election` *converts* its `RaftModel<Elections>` before it searches. The result is a
//! `RaftSystem`, which is `RaftModel<Whole>`, with a flag that makes it use the properties and
//! goals of the elections.

use std::fmt::Debug;

use crate::{BUGS, ELECTION_BUGS, Raft};
use tribunal_machine::Machine;
use tribunal_machine::bugs::Bug;

use super::{RaftModel, RaftSystem, liveness, profiles, properties, steps};
use tribunal_search::bounds::{Bounds, Limit, Profile};
use tribunal_search::system::{Goal, Property};

/// The part of Raft that is checked.
pub trait Scope: Clone + Debug + Send + Sync + Sized + 'static {
    /// The name of the system.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;
    /// The system of which this is a part, if any.
    const PART_OF: Option<&'static str>;
    /// The seeded bugs that a check of this part can find.
    const BUGS: &'static [Bug];
    /// True if the model records each node's votes, and checks them.
    const JUDGES_VOTES: bool;

    /// The default bounds.
    fn default_bounds() -> Bounds;

    /// Wider bounds, for a check that may take minutes.
    fn wide_bounds() -> Bounds;

    /// The predefined searches of a check.
    fn profiles() -> Vec<Profile>;

    /// The properties.
    fn properties() -> Vec<Property<RaftModel<Self>>>;

    /// The goals.
    fn goals() -> Vec<Goal<RaftModel<Self>>>;
}

/// All of Raft.
#[derive(Clone, Copy, Debug)]
pub struct Whole;

impl Scope for Whole {
    const NAME: &'static str = Raft::NAME;
    const ABOUT: &'static str = Raft::ABOUT;
    const PART_OF: Option<&'static str> = None;
    const BUGS: &'static [Bug] = BUGS;
    /// `raft-election` runs the same code, and checks its votes.
    const JUDGES_VOTES: bool = false;

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Elections, 2)
            .with(Limit::Operations, 1)
            .with(Limit::Crashes, 2)
    }

    fn wide_bounds() -> Bounds {
        Self::default_bounds().with(Limit::Compactions, 1)
    }

    fn profiles() -> Vec<Profile> {
        profiles::of_whole_system()
    }

    fn properties() -> Vec<Property<RaftSystem>> {
        properties::properties()
    }

    fn goals() -> Vec<Goal<RaftSystem>> {
        properties::goals()
    }
}

/// Raft's elections.
#[derive(Clone, Copy, Debug)]
pub struct Elections;

impl Scope for Elections {
    const NAME: &'static str = "raft-election";
    const ABOUT: &'static str = "only the elections of `raft`: one leader per term, and always a \
                                 path to one (Ongaro & Ousterhout 2014, §5.2; Ongaro 2014, §9.6)";
    const PART_OF: Option<&'static str> = Some(Whole::NAME);
    const BUGS: &'static [Bug] = ELECTION_BUGS;
    const JUDGES_VOTES: bool = true;

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Elections, 2)
            .with(Limit::Crashes, 2)
    }

    /// One more election, and no crash.
    fn wide_bounds() -> Bounds {
        Bounds::of(3).with(Limit::Elections, 3)
    }

    fn profiles() -> Vec<Profile> {
        profiles::of_elections()
    }

    // The converted model calls `election_properties` and `election_goals` directly. So only a
    // program that searches an unconverted model needs these two methods. With `#[inline]`, they
    // are compiled only in such a program.
    #[inline]
    fn properties() -> Vec<Property<RaftModel<Self>>> {
        election_properties()
    }

    #[inline]
    fn goals() -> Vec<Goal<RaftModel<Self>>> {
        election_goals()
    }
}

/// Returns the properties of `raft-election`. `A` is `Elections`, or `Whole` in a converted model.
pub(super) fn election_properties<A: Scope>() -> Vec<Property<RaftModel<A>>> {
    let own = [
        properties::election_safety(),
        // An observed property has no check of its own. `ghost::observe` sees each vote, and
        // reports a violation under this name.
        Property::observed(
            "One Vote a Term",
            "a node never votes for two candidates in the same term (§5.2)",
        ),
        properties::completeness(),
        liveness::termination(),
    ];
    // Of the rules about a single step of a node, take only the one about votes.
    let only_votes = true;
    own.into_iter()
        .chain(steps::properties(only_votes))
        .collect()
}

pub(super) fn election_goals<A: Scope>() -> Vec<Goal<RaftModel<A>>> {
    vec![
        properties::elected(),
        Goal {
            name: "a second leader is elected",
            about: "leaders were elected in two terms",
            needs: &[(Limit::Elections, 2)],
            // The *ghost* is the model's record of past leaders and votes.
            reached: |_, cluster| cluster.ghost().leaders.len() > 1,
        },
        Goal {
            name: "two stand in one term",
            about: "two nodes voted for themselves in the same term",
            needs: &[(Limit::Elections, 2)],
            reached: |_, cluster| {
                // Each vote is `((term, voter), candidate)`.
                let votes = cluster.ghost().votes.iter();
                let for_self = votes.filter(|((_, voter), candidate)| voter == *candidate);
                let terms: Vec<u64> = for_self.map(|((term, _), _)| *term).collect();
                // The votes are sorted by term, so equal terms are neighbours.
                terms.windows(2).any(|pair| pair[0] == pair[1])
            },
        },
        properties::transferred(),
    ]
}
