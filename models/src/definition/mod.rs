//! The definition of a model: everything that a system tells the model checker.
//!
//! | module | holds |
//! |---|---|
//! | [`bounds`] | bounds, granularities, reductions |
//! | [`card`] | a node as `explore` draws it |
//! | [`features`] | the things that generated searches combine |
//! | [`low_limits`] | a replicated store whose thresholds are turned down |
//! | [`object`] | the object that clients use, which checks their history |
//! | [`prefix`] | scripted paths to interesting starting states |
//! | [`register`] | shared parts of systems that replicate the store |
//! | [`system`] | the part of a model that differs from system to system |
//! | [`votes`] | shared parts of systems based on Paxos |

pub mod bounds;
pub mod card;
pub mod features;
#[doc(hidden)] // for the built-in protocols
pub mod low_limits;
pub mod object;
pub mod prefix;
pub mod register;
pub mod system;
pub mod votes;
