//! The phases of a run.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The phases in their order. JSON keeps two older names, for programs that look for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    Start,
    /// Many clients, no limit on the rate, and no faults.
    Pressure,
    Load,
    /// A few nodes stay broken, and the others must serve.
    #[serde(rename = "without some")]
    MinorityDown,
    /// All faults are removed.
    Heal,
    /// The run waits until the healed cluster serves again.
    #[serde(rename = "quiet")]
    Recovery,
    /// Replicas that may differ for a while must come to agree.
    Agreement,
    #[serde(rename = "final reads")]
    FinalReads,
    /// The user's tests that run after the heal.
    #[serde(rename = "last tests")]
    LastTests,
    /// The states that the replicas print with the `digest` command are compared.
    Digests,
    Stop,
    Check,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Start => "start",
            Phase::Pressure => "pressure",
            Phase::Load => "load",
            Phase::Heal => "heal",
            Phase::MinorityDown => "minority down",
            Phase::Recovery => "recovery",
            Phase::Agreement => "agreement",
            Phase::FinalReads => "final reads",
            Phase::LastTests => "last tests",
            Phase::Digests => "digests",
            Phase::Stop => "stop",
            Phase::Check => "check",
        })
    }
}
