//! The state of a cluster in a search or a simulation, and how it is stored.
//!
//! A state is made of *components*: its nodes, its messages in flight, and the clients' history.
//!
//! | module | holds |
//! |---|---|
//! | [`cluster`] | the whole state |
//! | [`node`] | a state machine with its disk, timers and clock |
//! | [`network`] | the messages in flight |
//! | [`clients`] | the clients' operations and their results |
//! | [`labels`] | the facts about a component that a search needs, such as a node's timers. Only the system knows the component's type |
//! | [`delta`] | the difference between a state and its successor |
//! | [`read_tracking`] | a record of the parts of a state that a property reads |
//! | [`encoding`] | a round trip of messages and disks through bytes, so that a search sees what a real server would decode |
//! | [`size`] | the size of a value |
//!
//! Millions of states consist of a few thousand different components. So a search stores each
//! component once, and computes each step of a node once:
//!
//! | module | holds |
//! |---|---|
//! | [`shared`] | the cheap handle by which a state points to a component |
//! | [`intern_table`] | a table that stores each component once, and a table of computed results |
//! | [`fact_cache`] | a small table of recent yes-or-no results, such as whether two nodes satisfy a property |
//! | [`memo`] | the cache of one search, which is made of these tables |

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
