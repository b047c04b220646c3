//! The commands for processes in virtual time. Each simulated run has a supervisor, a network and a
//! core of its own, so these commands start every run as another process.
//!
//! | module | holds |
//! |---|---|
//! | `lab` | starts such runs, and takes their reports |
//! | `seeds` | `tribunal simulate` of a manifest |
//! | `replay`, `shrink` | these commands, for a run with episodes |

mod lab;
mod replay;
mod seeds;
mod shrink;

pub use self::replay::run as replay;
pub use self::seeds::run as simulate;
pub use self::shrink::run as shrink;
