//! The steps from one state to the next.
//!
//! | module | holds |
//! |---|---|
//! | [`action`] | the kinds of actions |
//! | [`boot`] | the first state |
//! | [`enabled`] | the actions that a state enables |
//! | [`model`] | the cluster as a `stateright::Model` |
//! | [`next_state`] | the successor of a state |
//! | [`observe`] | updates of the ghost and the clients' history |
//! | [`react`] | the reactions of nodes |

pub(crate) mod action;
pub(crate) mod boot;
pub(crate) mod enabled;
pub mod model;
pub(crate) mod next_state;
pub(crate) mod observe;
pub(crate) mod react;
