//! The search for the campaign that fails soonest, behind `tribunal shrink`. [`search`] chooses the
//! next plan among the [`candidates`], and its caller runs that plan. A [`tally`] of the runs
//! decides how many rounds the result needs.
//!
//! The search begins with the suspected scenario, and turns a timed schedule into a scenario. It
//! then drops other scenarios, special loads, faults, steps and nodes, by these rules:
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
//! times in 100 at that rate, and at least ten. An upgrade, or a scenario with `quiet`, needs new
//! nodes for each try, so it gets more seeds instead.

pub mod candidates;
pub mod search;
pub mod tally;
