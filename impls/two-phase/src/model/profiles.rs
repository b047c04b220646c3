//! The predefined searches of a check of two-phase commit. Each tests for one kind of mistake,
//! which `finds` describes.
//!
//! Two settings choose the transactions. With `KINDS`, the first transaction reads and appends to
//! one key (1), writes three keys (2), or subtracts from a number that has a lower limit (3). With
//! `SKEW`, each transaction reads one key and appends to the other.

use super::{KINDS, SKEW, TwoPhaseSystem};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, WHOLE};
use tribunal_search::system::ModelSystem as _;

pub(super) fn profiles() -> Vec<Profile> {
    let of = |transactions| Bounds::of(3).with(Limit::Operations, transactions);
    let set = |bounds: Bounds, setting: &Setting, value| {
        bounds.with_setting(TwoPhaseSystem::settings(), setting.name, value)
    };
    let timeout = of(1).with(Limit::Timers, 1);
    vec![
        Profile::new("limits", set(of(2), &KINDS, 3)).finds("a number falls below its limit"),
        Profile::new("alone", set(timeout, &KINDS, 1).with(Limit::Crashes, 1))
            .finds("a transaction with a single participant takes a wrong shortcut"),
        Profile::new("halts", timeout.with(Limit::Halts, 1))
            .finds("a participant decides by itself, or asks too few others"),
        Profile::new("skew", set(of(2), &SKEW, 1))
            .finds("locks are released too early, or cause a deadlock"),
        Profile::new("reads", of(1).with(Limit::Reads, 1))
            .finds("a read sees only half of a transaction"),
        Profile::new("upgrades", set(of(2), &KINDS, 1))
            .finds("a key is read and then written without the right lock"),
        Profile::new("orders", set(of(2), &KINDS, 2))
            .finds("transactions lock the same keys in different orders"),
        Profile::new("copies", timeout.with(Limit::Duplicates, 1))
            .finds("a message arrives twice, or too late"),
        Profile::new("crash", set(of(2), &SKEW, 1).with(Limit::Crashes, 1))
            .finds("a restarted node forgets a lock, or reuses a transaction name"),
        // Liveness would take too long with three transactions.
        Profile::new("three", set(of(3), &SKEW, 1).with(Limit::InFlight, 2))
            .without_liveness()
            .finds("transactions wait for each other in a cycle"),
        // `WHOLE` is the usual name of the search within the default bounds.
        Profile::new(WHOLE, TwoPhaseSystem::default_bounds())
            .finds("nodes crash or stop between any two steps"),
    ]
}
