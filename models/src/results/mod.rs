//! The results of a check, and their explanation. In the table, the *contract* of a state machine
//! is that it is a deterministic function of its inputs.
//!
//! | module | holds |
//! |---|---|
//! | [`coverage`] | counters that show what a search has done |
//! | [`growth`] | values that grow without bound |
//! | [`hints`] | common causes of a violation |
//! | [`nondeterminism`] | machines that break their contract |
//! | [`path`] | paths to a violation |
//! | [`profiles`] | several searches as one report |
//! | [`report`] | the result of a check |
//! | [`script`] | paths for real processes |

pub mod coverage;
pub(crate) mod growth;
pub(crate) mod hints;
pub(crate) mod nondeterminism;
pub(crate) mod path;
pub(crate) mod path_faults;
pub(crate) mod profiles;
pub mod report;
pub mod script;
