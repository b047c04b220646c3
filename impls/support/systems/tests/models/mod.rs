//! Tests of the models, through the interfaces that their users see.
//!
//! | module | holds |
//! |---|---|
//! | `catalogue` | the checks of every shipped system: its seeded bugs, its counts |
//! | `example_systems` | the example machines as systems of the model |
//! | `explore` | the reachable states, found without the driver |
//! | `long_sweeps` | the slow tests: `.ci/run long-sweeps` |
//! | `raft`, `paxos`, `zab`, `two_phase`, `detectors`, `tla` | the shipped systems, each in its own folder |
//! | `plain` | the definition of what a cluster can do |
//! | `comparison` | random protocols and the shipped systems, in the plain model and in the real one |
//! | `random_rules` | protocols with random rules, with and without symmetry and unlimited repeats |
//! | `readme` | a model that stateright checks directly |
//! | `elections` | the elections of Raft and of Zab |
//! | `dead_messages` | Raft and Paxos with and without the messages that they declare dead |
//! | `after_faults`, `driver`, `examples`, `freeing`, `generator`, `interning`, `checkpoints`, `recovery`, `reductions`, `simulate` | the model itself |

mod after_faults;
mod catalogue;
mod checkpoints;
mod comparison;
mod dead_messages;
#[path = "../../../../detectors/tests/model.rs"]
mod detectors;
mod driver;
mod elections;
mod example_systems;
mod examples;
mod explore;
mod freeing;
mod generator;
mod interning;
mod journal;
mod long_sweeps;
#[path = "../../../../paxos/tests/model.rs"]
mod paxos;
mod plain;
#[path = "../../../../raft/tests/model.rs"]
mod raft;
#[path = "../../../../raft/tests/reductions.rs"]
mod raft_reductions;
mod random_rules;
mod readme;
mod recovery;
mod reductions;
mod simulate;
#[path = "../../../../tla/tests/model.rs"]
mod tla;
#[path = "../../../../two-phase/tests/model.rs"]
mod two_phase;
#[path = "../../../../zab/tests/model.rs"]
mod zab;
