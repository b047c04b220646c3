//! Decides whether a run plays the built-in scenarios that have steps, such as `failover` and
//! `walk`.
//!
//! Most runs do. The others have only random faults, and then a last fault that keeps a minority of
//! the nodes down. `OnlyRandom` is the reason, which the report gives for each scenario that it
//! lists as not tried.

use std::fmt;
use std::time::Duration;

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::FaultKind;
use tribunal_scripts::scenarios::SCRIPTED_KINDS;
use tribunal_workload::WorkloadInfo;

use crate::UserOptions;
use crate::fault_flags::FaultOptions;
use crate::faults::DrawSetting;
use crate::load::has_template;

/// The shortest load with scenarios. One failover or stall takes seconds, so in a shorter load most
/// kinds of fault would have no turn.
const TIME_MIN: Duration = Duration::from_secs(10);

/// The reason why a run has only random faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnlyRandom {
    /// The user has shaped the random faults, with a flag such as `--targets` or
    /// `--fault-interval`.
    ShapedFaults,
    /// The clients or tests expect faults at regular times; see `expects_steady_pace`.
    SteadyPace,
    /// No scenario uses any of the run's kinds of fault.
    OtherKinds,
    /// The load is shorter than `TIME_MIN`.
    ShortTime,
    /// The run is part of a soak, whose other runs play the scenarios.
    Soak,
}

impl OnlyRandom {
    /// Returns the first reason that applies, or `None` if the run plays the scenarios.
    pub(crate) fn find(
        options: &UserOptions,
        workload: &WorkloadInfo,
        kinds: &[FaultKind],
        setting: DrawSetting<'_>,
    ) -> Option<OnlyRandom> {
        let info = &setting.system.info;
        if options.draw != FaultOptions::default() {
            Some(OnlyRandom::ShapedFaults)
        } else if expects_steady_pace(info, workload, &options.test) {
            Some(OnlyRandom::SteadyPace)
        } else if !kinds.iter().any(|kind| SCRIPTED_KINDS.contains(kind)) {
            Some(OnlyRandom::OtherKinds)
        } else if setting.time < TIME_MIN {
            Some(OnlyRandom::ShortTime)
        } else {
            None
        }
    }
}

/// Returns whether faults must follow the clock. Scenarios do not: they wait for events, and pause
/// after each round until the system has recovered. `test` is the command after `--`. There are
/// three cases:
///
/// - The workload for failure detectors has its own times for faults. Each fault must last until
///   the detector must have noticed it.
/// - Nodes that were written for Maelstrom are tested as it would test them, with an unvarying
///   load.
/// - The tests are a *template*: a folder of commands that were written for the testing service
///   Antithesis and its random faults.
pub(crate) fn expects_steady_pace(
    info: &SystemInfo,
    workload: &WorkloadInfo,
    test: &[String],
) -> bool {
    let has_own_fault_times = workload.defaults.faults.is_some();
    let is_for_maelstrom = info.conventions.has_fixed_load;
    has_own_fault_times || is_for_maelstrom || has_template(info, test)
}

/// The words in brackets in a note such as `not tried: failover (leave out --faults)`. They give
/// the remedy if the user has one, and otherwise the reason.
impl fmt::Display for OnlyRandom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OnlyRandom::ShapedFaults => "leave out the flags that shape faults",
            OnlyRandom::SteadyPace => "this workload needs faults at a steady pace",
            OnlyRandom::OtherKinds => "leave out --faults",
            OnlyRandom::ShortTime => "needs a longer --time",
            OnlyRandom::Soak => "left to other runs of the soak",
        })
    }
}
