//! The scenarios of a run: faults with a goal that the harness observes, as in etcd's robustness tests.
//!
//! A scenario turns the [`Layout`] of a system into [`Attempt`]s, each of which tries it at one
//! *place*: a service, or the connections to one. An attempt has one or more *turns*. In each, it
//! writes the steps of one round with a [`ScriptWriter`]. A *pass* takes the turns of all attempts
//! once. Nothing here does I/O.
//!
//! | module | holds |
//! |---|---|
//! | `layout` | the services and edges of a system, with the faults that each may get |
//! | `attempt`, `writer` | a scenario at one place, and the facts from which it writes its steps |
//! | `pass` | the order of the scenarios' turns |
//! | `substitutes` | the faults that take the place of those that a contract forbids |
//! | the others | one scenario each |

/// Adds steps to a [`ScriptWriter`]. Each is a format string.
macro_rules! steps {
    ($script:ident, $($text:literal),+ $(,)?) => {{
        $($script.add(&format!($text));)+
    }};
}

mod attempt;
mod clock_jump;
mod connections;
mod crash;
mod crash_at_call;
mod crash_at_output;
mod failover;
mod last_jobs;
mod layout;
mod pass;
mod quorum_swap;
mod restart_all;
mod stall;
mod substitutes;
mod walk;
mod writer;

use tribunal_nemesis::FaultKind;

pub use self::attempt::{Attempt, Evidence, Rank};
pub use self::layout::{EdgeLayout, Layout, Obstacle, ServiceLayout};
pub use self::pass::{PlannedAttempt, plan_pass};
pub use self::writer::{FileCall, ScriptWriter, generated_step};

/// The kinds of fault that a scenario can need. All other kinds occur only among the random faults.
pub const SCRIPTED_KINDS: [FaultKind; 8] = [
    FaultKind::Kill,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::PowerLoss,
    FaultKind::Clock,
    FaultKind::LostAnswers,
    FaultKind::LateAnswers,
    FaultKind::ClientCut,
];

/// The name of the scenario that plays the timed faults of a schedule, its key `faults`.
pub const RANDOM: &str = "random";
/// The name of the scenario that plays a schedule's key `last`: a final fault, under which the
/// remaining nodes must serve.
pub const MINORITY_DOWN: &str = "minority-down";

/// The scenario to which a soak gives separate runs.
pub const WALK: &str = walk::SCENARIO.name;

/// The scenario that only the workload `jobs` has.
pub const LAST_JOBS: &str = last_jobs::SCENARIO.name;

/// A function that returns at least one attempt, or the reason why there is none.
type PlanAttempts = fn(&Layout) -> Result<Vec<Attempt>, Obstacle>;

#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    pub name: &'static str,
    pub attempts: PlanAttempts,
    pub essential: Option<Essential>,
    /// True if a turn hits all services at once, so that the report counts its turns once, and not
    /// for each service.
    pub is_of_all_services: bool,
    /// Returns whether a report mentions the scenario. Some exist only for one workload, or for
    /// built-in systems.
    pub is_listed: fn(&Layout) -> bool,
}

/// The goals that find most bugs. Their scenarios come first, and every service needs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Essential {
    Crash,
    Failover,
}

/// All scripted scenarios, in the order of the report.
pub const SCRIPTED: [Scenario; 11] = [
    crash::SCENARIO,
    crash_at_call::SCENARIO,
    crash_at_output::SCENARIO,
    failover::SCENARIO,
    walk::SCENARIO,
    quorum_swap::SCENARIO,
    connections::SCENARIO,
    stall::SCENARIO,
    clock_jump::SCENARIO,
    restart_all::SCENARIO,
    last_jobs::SCENARIO,
];

impl Scenario {
    /// Returns a scenario that counts its turns at each service, and that every report mentions.
    const fn new(name: &'static str, attempts: PlanAttempts) -> Scenario {
        Scenario {
            name,
            attempts,
            essential: None,
            is_of_all_services: false,
            is_listed: |_| true,
        }
    }
}
