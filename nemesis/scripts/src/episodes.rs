//! The policy of virtual time: chooses every delivery, call and fault of a cluster from a seed.
//!
//! An *episode* is a few *steps* on fresh keys, followed by reads through two majorities. In each
//! step, one *victim* or a few are cut off, and messages are delivered in a random order for a
//! short while. Nothing is healed in between, so the nodes rarely agree when a step begins.
//!
//! The policy knows a cluster only as a [`World`], and never looks at the content of a message.
//!
//! | module | holds |
//! |---|---|
//! | `list` | the episodes of a run, as a campaign file names them |
//! | `world` | the trait for a cluster |
//! | `recipe` | the kinds of episode, and the numbers that each draws |
//! | `player` | plays episodes, and holds what lasts from one to the next |
//! | `walk`, `load` | a step of cuts; a step of plain load that ends in a crash |
//! | `takeover` | a step with one long cut, for deposed leaders and leases |
//! | `audit`, `failover` | the reads at the end; the measurement at the start |
//! | `links`, `calls` | the streams that may deliver; the calls of clients |

mod audit;
mod calls;
mod failover;
mod links;
mod list;
mod load;
mod player;
mod recipe;
mod takeover;
#[cfg(test)]
mod tests;
mod walk;
mod world;

pub use self::list::{Episode, EpisodeList};
pub use self::player::Player;
pub use self::recipe::count_steps;
pub use self::world::{
    Call, Cast, Crash, Cut, CutShape, Faults, Held, Key, Outcome, StallPoint, World,
};
