//! The options that shape a search: its bounds, the way in which disk writes complete, and its
//! reductions. A `Profile` is a predefined search, with a name and bounds.
//!
//! A cluster has endlessly many states, so `Bounds` limit each kind of event, as in `--crashes 2`.
//! Each state has a `Budget` that counts these limits down, and an action that would exceed one is
//! not enabled. A bound on depth would be unsound: a state first met at the end of a long path
//! would not be expanded, and would count as visited when a shorter path reaches it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use tribunal_histories::named_enum;

named_enum! {
    /// A kind of event or resource that the bounds of a model limit.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Limit {
        /// Expiries of timers that start an election, a ballot or an epoch.
        Elections = "elections",
        /// Expiries of all other timers: heartbeats, retries, leases.
        Timers = "timers",
        /// Client operations that may write.
        Operations = "operations",
        /// Client operations that only read.
        Reads = "reads",
        /// Client retries, late copies of requests, and lost responses that a client may react to.
        Retries = "retries",
        /// Crashes, each followed by a recovery.
        Crashes = "crashes",
        /// Messages delivered twice.
        Duplicates = "duplicates",
        /// Messages in flight at the same time; 0 means no limit.
        InFlight = "in_flight",
        /// Clock ticks, all nodes together.
        Ticks = "ticks",
        /// Broken sessions. A *session* is an ordered connection between two nodes, like TCP.
        Breaks = "breaks",
        /// Log compactions by an operator.
        Compactions = "compactions",
        /// Membership changes by an operator.
        Changes = "changes",
        /// Leadership transfers by an operator.
        Transfers = "transfers",
        /// Nodes that stop for good.
        Halts = "halts",
        /// Crashes that damage data outside the node's write-ahead log.
        Damages = "damages",
    }
}

/// The bound on [`Limit::Duplicates`] or [`Limit::Crashes`] that allows any number of them.
pub const ANY: u8 = u8::MAX;

impl Limit {
    /// Returns whether this limit can be [`ANY`].
    pub fn may_be_any(self) -> bool {
        matches!(self, Limit::Duplicates | Limit::Crashes)
    }

    /// Returns whether `amount` means any number for this limit.
    pub fn is_unlimited(self, amount: u8) -> bool {
        amount == ANY && self.may_be_any()
    }
}

/// The maximum number of settings of a system.
pub const SETTINGS_MAX: usize = 12;

/// A system's own setting, such as the number of entries per message.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name for `--set NAME=VALUE`.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The default value.
    pub default: u8,
    /// The least valid value.
    pub least: u8,
    /// The greatest valid value.
    pub most: u8,
}

impl Setting {
    /// A setting that accepts every value.
    pub const fn new(name: &'static str, about: &'static str, default: u8) -> Self {
        Setting {
            name,
            about,
            default,
            least: 0,
            most: u8::MAX,
        }
    }

    /// The values that searches and simulations try besides the default: the least valid value, and
    /// the default plus one if that is valid.
    pub fn other_values(&self) -> impl Iterator<Item = u8> + use<> {
        let default = self.default;
        let next = default.saturating_add(1).min(self.most);
        let values = BTreeSet::from([self.least, next]).into_iter();
        values.filter(move |value| *value != default)
    }
}

/// Declares settings, each with its default and its valid range. Within `const NAME = [ … ];`, the
/// macro also declares their list, which may continue with settings from elsewhere:
/// `[ … ], OTHER;`.
///
/// ```text
/// settings! {
///     pub PARITY = "parity", 2 in 0..=255: "number of pieces that may be missing";
/// }
/// ```
#[macro_export]
macro_rules! settings {
    (const $list:ident = [$($setting:ident = $name:literal, $default:literal in
        $least:literal..=$most:literal: $about:literal;)*] $(, $other:ident)*;) => {
        $crate::settings!($($setting = $name, $default in $least..=$most: $about;)*);
        const $list: &[$crate::bounds::Setting] = &[$($setting,)* $($other,)*];
    };
    ($($(#[$doc:meta])* $scope:vis $setting:ident = $name:literal, $default:literal in
        $least:literal..=$most:literal: $about:literal;)*) => {
        $($(#[$doc])* $scope const $setting: $crate::bounds::Setting = $crate::bounds::Setting {
            name: $name,
            about: $about,
            default: $default,
            least: $least,
            most: $most,
        };)*
    };
}
pub use crate::settings;

/// The bounds of a model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Bounds {
    /// The number of nodes.
    pub nodes: u8,
    limits: [u8; Limit::ALL.len()],
    /// Given values of the system's own settings, by index.
    settings: [Option<u8>; SETTINGS_MAX],
    /// The maximum drift between two node clocks. `None` means as much as the state machine
    /// tolerates.
    pub drift: Option<u64>,
}

impl Bounds {
    /// A cluster of `nodes` with all limits at zero.
    pub const fn of(nodes: u8) -> Self {
        Bounds {
            nodes,
            limits: [0; Limit::ALL.len()],
            settings: [None; SETTINGS_MAX],
            drift: None,
        }
    }

    /// Replaces the number of nodes.
    pub const fn with_nodes(mut self, nodes: u8) -> Self {
        self.nodes = nodes;
        self
    }

    /// Replaces a limit.
    pub const fn with(mut self, limit: Limit, amount: u8) -> Self {
        self.limits[limit as usize] = amount;
        self
    }

    /// Sets one of the system's own settings.
    ///
    /// # Panics
    ///
    /// If the system has no such setting.
    pub fn with_setting(mut self, settings: &[Setting], name: &str, value: u8) -> Self {
        self.settings[setting_index(settings, name)] = Some(value);
        self
    }

    /// The value of one of the system's own settings, or its default.
    ///
    /// # Panics
    ///
    /// If the system has no such setting.
    pub fn setting(&self, settings: &[Setting], name: &str) -> u8 {
        let index = setting_index(settings, name);
        self.settings[index].unwrap_or(settings[index].default)
    }

    /// The value of a limit.
    pub fn get(&self, limit: Limit) -> u8 {
        self.limits[limit as usize]
    }

    /// Returns whether each limit in `needs` is at least as high as needed.
    pub(crate) fn allows(&self, needs: &[(Limit, u8)]) -> bool {
        needs
            .iter()
            .all(|(limit, least)| self.get(*limit) >= *least)
    }

    /// Every bound with its name in reports. `settings` are the system's own.
    pub fn named(&self, settings: &[Setting]) -> Vec<(&'static str, u64)> {
        let mut named = vec![("nodes", u64::from(self.nodes))];
        named.extend(Limit::ALL.map(|limit| (limit.name(), u64::from(self.get(limit)))));
        named.extend(self.drift.map(|drift| ("drift", drift)));
        let names = settings.iter().map(|setting| setting.name);
        named.extend(names.map(|name| (name, self.setting(settings, name).into())));
        named
    }
}

/// The name of the empty prefix, with which a search begins in the initial state.
pub const START: &str = "start";

/// The name of the search within a system's default bounds.
pub const WHOLE: &str = "whole";

/// A predefined search. A check has several, each with one or two kinds of events, such as crashes
/// and compactions. That takes less time than one search with all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Profile {
    /// The name.
    pub name: &'static str,
    /// The bounds.
    pub bounds: Bounds,
    /// The prefix, or [`START`]. `None` means the system's usual start.
    pub from: Option<&'static str>,
    /// The only property to judge; `None` means all.
    pub property: Option<&'static str>,
    /// The mistake that the search is meant to find.
    pub about: &'static str,
    /// True if the search leaves out the liveness properties ([`crate::system::Recovery`]).
    pub skips_liveness: bool,
    /// True if a default check leaves the search out. Such a check also generates ever wider
    /// searches of its own, which go beyond these bounds anyway.
    pub is_on_request: bool,
}

impl Profile {
    /// A search within these bounds.
    pub const fn new(name: &'static str, bounds: Bounds) -> Self {
        Profile {
            name,
            bounds,
            from: None,
            property: None,
            about: "",
            skips_liveness: false,
            is_on_request: false,
        }
    }

    /// Starts the search after a prefix: in the state that the prefix's steps lead to.
    pub const fn behind(mut self, prefix: &'static str) -> Self {
        self.from = Some(prefix);
        self
    }

    /// Limits the search to one property.
    pub const fn judging(mut self, property: &'static str) -> Self {
        self.property = Some(property);
        self
    }

    /// Leaves out the liveness properties, which would take too long here. Reports say so.
    pub const fn without_liveness(mut self) -> Self {
        self.skips_liveness = true;
        self
    }

    /// Leaves the search out of a default check. The search still runs by its name, and with the
    /// user's bounds.
    pub const fn on_request(mut self) -> Self {
        self.is_on_request = true;
        self
    }

    /// Describes the mistake that the search finds.
    pub const fn finds(mut self, mistake: &'static str) -> Self {
        self.about = mistake;
        self
    }
}

/// The remaining amount of each limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Budget([u8; Limit::ALL.len()]);

impl Budget {
    /// The full budget.
    pub fn full(bounds: &Bounds) -> Self {
        Budget(bounds.limits)
    }

    /// The remaining amount of one limit.
    pub fn left(&self, limit: Limit) -> u8 {
        self.0[limit as usize]
    }

    /// Spends one unit, unless there is [any number](ANY).
    pub fn spend(&mut self, limit: Limit) {
        if limit.is_unlimited(self.left(limit)) {
            return;
        }
        let left = &mut self.0[limit as usize];
        assert!(*left > 0, "no {limit} left to spend");
        *left -= 1;
    }
}

named_enum! {
    /// The point at which a *persist*, a node's write to its disk, completes. `--host` sets this.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub enum Granularity {
        /// Immediately, in the step that requested it.
        Atomic = "atomic",
        /// In a separate action, so that a crash can come first. The reduction `at_once` skips that
        /// action where this provably hides nothing.
        Staged = "staged",
    }
}

/// Reductions: states and actions that a search skips because others represent them. A check drops
/// any reduction that the system's properties could notice, and a simulation uses none. Tests
/// compare the results with those of a model without reductions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reductions {
    /// A message that is never delivered represents a lost one, so loss is no action. The exception
    /// is a full network, where loss makes room. Sessions lose messages only by breaking, whatever
    /// this says.
    pub loss: bool,
    /// A disk write completes in the step that requested it, where that hides nothing (see
    /// [`crate::node`]). The outputs that wait for it then leave in that step too. If the network
    /// has no room for them, the whole step is disabled.
    pub at_once: bool,
    /// Actions without an effect are skipped. A delivery that neither changes the node nor makes it
    /// send anything equals a loss, a crash that changes nothing equals no crash, and a request that
    /// is refused at once equals none.
    pub no_ops: bool,
    /// Timer expiries without an effect are skipped.
    pub timers: bool,
    /// *Dead* messages are dropped. The system declares a message dead if it can never have an
    /// effect again, such as a vote of an earlier term ([`crate::ModelSystem::is_dead`]).
    ///
    /// The declaration is verified either way. With this reduction, a check tests the dropped
    /// messages afterwards, and repeats its search if one could have had an effect. Without it,
    /// they are delivered, and any effect violates the property Dead Messages Have No Effect.
    pub dead: bool,
    /// In a symmetric system ([`crate::ModelSystem::is_symmetric`]), n1's timer is the first to
    /// expire while all nodes are in the same initial state and nothing is in flight. Every other
    /// choice is the same with names swapped. In any system, a large search also visits only one of
    /// the states that differ just in the names of interchangeable nodes. The search verifies that
    /// the nodes are interchangeable.
    pub symmetry: bool,
}

impl Reductions {
    /// All reductions.
    pub const ALL: Reductions = Reductions {
        loss: true,
        at_once: true,
        no_ops: true,
        timers: true,
        dead: true,
        symmetry: true,
    };

    /// No reductions.
    pub const NONE: Reductions = Reductions {
        loss: false,
        at_once: false,
        no_ops: false,
        timers: false,
        dead: false,
        symmetry: false,
    };
}

fn setting_index(settings: &[Setting], name: &str) -> usize {
    let index = settings.iter().position(|setting| setting.name == name);
    index.unwrap_or_else(|| panic!("no setting named {name}"))
}
