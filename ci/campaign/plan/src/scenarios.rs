//! Fits scenarios to a plan, and checks those of a campaign file. [`tribunal_scripts::scenarios`]
//! has their steps.
//!
//! | module | holds |
//! |---|---|
//! | `layout` | the services and edges of the system, with the faults that each may get |
//! | `operator` | the commands and starts of scripts |
//! | `promises` | the check of a script against the contract |
//! | `scope` | the runs that have only random faults |
//! | `tables` | scenarios in a campaign file |
//! | `validation` | the check of a scenario's steps against the system |

mod layout;
mod operator;
mod promises;
mod scope;
pub(crate) mod tables;
#[cfg(test)]
pub(crate) mod tests;
mod validation;

pub use self::scope::OnlyRandom;
pub(crate) use self::scope::expects_steady_pace;
