//! The search for the campaign that fails soonest. [`search`] chooses the next plan among the
//! [`candidates`], and its caller runs it. A [`tally`] of the runs gives the result its rounds.

pub mod candidates;
pub mod search;
pub mod tally;
