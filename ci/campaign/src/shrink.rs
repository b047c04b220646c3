//! `tribunal shrink`: finds the smallest campaign that still fails, and fails soonest. A *plan* is
//! a campaign with all its options resolved. [`search`] chooses the next plan among the
//! [`candidates`], and its caller runs that plan. A [`tally`] of the runs decides how many rounds
//! the result needs.
//!
//! Shrinking begins with the scenario during which the violation most likely arose. If the run had
//! a schedule of faults at fixed times, that becomes a scenario first. It then drops other
//! scenarios, extras of the load such as large values, faults, steps and nodes.
//!
//! A round *misses a wait* if an `await` step runs out of time. An `expect` step runs a command
//! that must succeed. With `fresh = true`, each round has new nodes. An `--optional` fault need not
//! take effect. These rules apply:
//!
//! - A smaller plan must fail in three runs out of three. A plan that ends as unknown, or often
//!   misses a wait, is rejected.
//! - The same checker must fail, at least once with the same kind of violation. If the scenario by
//!   itself always shows another kind first, any kind is accepted. The resulting test fails on any
//!   violation.
//! - Every step before an `expect` stays, and with `fresh = true` every step before any command.
//!   Other commands are removed only all together. Without `fresh`, a scenario with commands is
//!   played no more often on the same nodes than in its run.
//! - A clock jump becomes `--optional`, because the fix may be to stop reading that clock.
//!
//! Up to `--tries` runs then measure how many rounds fail. The result gets enough rounds to fail 99
//! times in 100 at that rate, and at least ten.
//!
//! Some scenarios need new nodes for each try, and get more seeds instead. An upgrade may have no
//! way back. A scenario with `quiet` looks for a queue that has lost its last jobs, and the next
//! round would wake that queue.

pub mod candidates;
pub mod search;
pub mod tally;
