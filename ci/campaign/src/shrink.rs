//! `tribunal shrink`: finds the smallest campaign that still fails, and fails soonest. A *plan* is
//! a campaign with all its options resolved. [`search`] chooses the next plan among the
//! [`candidates`], and its caller runs that plan. A [`tally`] of the runs decides how many rounds
//! the result needs.
//!
//! Shrinking begins with the scenario during which the violation most likely arose. If the run had
//! a schedule of faults at fixed times, that becomes a scenario first. It then drops other
//! scenarios, extras of the load such as large values, faults, steps and nodes.
//!
//! The result is a regression test. It should fail while the bug exists, and pass once it is fixed.
//! These rules make it fail reliably:
//!
//! - A smaller plan must fail in three runs out of three.
//! - The same checker must fail, at least once with the same kind of violation. Sometimes the
//!   scenario, played by itself, always hits another kind first. Then any kind is accepted. The
//!   resulting test fails on any violation.
//!
//! These rules let it pass after a fix, which no run on the broken system can show:
//!
//! - A plan is rejected if it ends as unknown, or if its `await` steps often run out of time.
//! - An `expect` step checks the output of a command, which may depend on any earlier step. So all
//!   steps before it stay. The same holds before any command of a scenario with `fresh = true`,
//!   which changes its cluster for good.
//! - Other commands are removed all together or not at all, because one may undo another.
//! - A command may not work twice on the same nodes. So without `fresh`, its scenario is played no
//!   more often than in the original run.
//! - A clock jump need not take effect, because the fix may be to stop reading that clock.
//!
//! Up to `--tries` runs then measure how many rounds fail. The result gets enough rounds to fail 99
//! times in 100 at that rate, and at least ten.
//!
//! Some scenarios have only one chance in a run, and get more seeds instead of more rounds. One
//! example is an upgrade, which may have no way back. Another is the test for a queue that forgets
//! its last jobs, because the requests of a further round would make it find them.

pub mod candidates;
pub mod search;
pub mod tally;
