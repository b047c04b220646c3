//! The state of a bounded cluster, and how it is stored.
//!
//! The module `encoding` encodes values to bytes and decodes them again, as a server would. The
//! module `fact_cache` remembers the answers to a search's questions, such as whether a message can
//! still affect a node.
//!
//! | module | holds |
//! |---|---|
//! | [`clients`] | client operations and their results |
//! | [`cluster`] | the whole state |
//! | [`delta`] | differences between states |
//! | [`encoding`] | messages, records and disks after they were bytes |
//! | [`fact_cache`] | recent results that are true or false |
//! | [`intern_table`] | interned values, and caches |
//! | [`labels`] | untyped facts about the parts of a cluster |
//! | [`memo`] | the remembered components of states and results of steps |
//! | [`network`] | messages in flight |
//! | [`node`] | a machine and its host |
//! | [`read_tracking`] | the parts of a state that a property reads |
//! | [`shared`] | cheap handles to the components of a state |
//! | [`size`] | the size of a value |

pub mod clients;
pub mod cluster;
pub(crate) mod delta;
pub(crate) mod encoding;
pub(crate) mod fact_cache;
pub(crate) mod intern_table;
pub(crate) mod labels;
pub(crate) mod memo;
pub mod network;
pub mod node;
pub(crate) mod read_tracking;
pub mod shared;
pub(crate) mod size;
