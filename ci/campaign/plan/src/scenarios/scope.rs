//! Decides which runs play none of Tribunal's scripted scenarios. Such a run has only random
//! faults, and then a last fault that keeps a minority of the nodes down.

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

/// The reason why a run has no scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnlyRandom {
    /// The user has chosen targets, shapes, strengths or a pace.
    ShapedFaults,
    /// Failure detectors, Maelstrom's nodes and Antithesis's templates expect faults at a steady pace.
    SteadyPace,
    /// No scenario uses any of the run's kinds of fault.
    OtherKinds,
    ShortTime,
    /// Other runs of the soak have the scripts.
    Soak,
}

impl OnlyRandom {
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

pub(crate) fn expects_steady_pace(
    info: &SystemInfo,
    workload: &WorkloadInfo,
    test: &[String],
) -> bool {
    // A workload with its own pace of faults is that of failure detectors. Maelstrom's nodes have a
    // fixed load, and a template is Antithesis's folder of tests.
    workload.defaults.faults.is_some()
        || info.conventions.has_fixed_load
        || has_template(info, test)
}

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
