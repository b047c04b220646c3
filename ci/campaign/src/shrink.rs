//! The search for the smallest campaign that still fails. [`search`] chooses the next [`plan`], and
//! its caller runs it.

pub mod plan;
pub mod search;
