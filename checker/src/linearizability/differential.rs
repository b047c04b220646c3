//! Differential tests: compare the engines with the definition of linearizability, and with each
//! other. An *engine* is one of the algorithms that decide whether the calls on an object have a
//! linearizable order.
//!
//! | module | holds |
//! |---|---|
//! | `brute_force` | the definition of linearizability, executed directly |
//! | `generate` | random histories: correct ones, ones with guessed responses, and corrupted ones |
//! | `growing` | the specification of a list that is overwritten or appended to |
//! | `engines` | runs every engine on a history, and checks that they agree |
//! | `parallel` | many histories on a few threads |
//! | `exhaustive` | tests on every small history of one register |
//! | `small` | tests on random histories that are small enough for brute force |
//! | `larger` | tests that compare the engines with each other, on larger histories |
//! | `windows` | tests that compare windows of random histories with brute force |
//! | `metamorphic` | tests that change a history, and check the effect on its verdict |
//! | `keys` | metamorphic tests on recorded histories of several keys |
//!
//! Tests that take minutes are ignored by default. The crate's README has the command that runs
//! them.

pub(super) mod brute_force;
mod engines;
mod exhaustive;
pub(super) mod generate;
pub(super) mod growing;
mod keys;
mod larger;
mod metamorphic;
mod parallel;
mod small;
mod windows;
