//! Suggests a change of flags if no schedule of random faults can be generated.

use tribunal_nemesis::schedule::{Budget, DrawError};
use tribunal_nemesis::{FaultKind, FaultOption};
use tribunal_terminal::units::Time;

use super::{DrawSetting, FaultPlan};
use crate::system::SystemPlan;

impl FaultPlan {
    pub(super) fn draw_hint(&self, error: &DrawError, setting: DrawSetting<'_>) -> Option<String> {
        match error {
            DrawError::NoTarget { .. } => {
                let mut kinds = self.kinds.clone();
                kinds.0.retain(|kind| self.has_nodes_for(*kind, setting));
                if kinds.0.is_empty() {
                    return Some("try more nodes".to_owned());
                }
                Some(format!("try more nodes, or --faults {kinds}"))
            }
            DrawError::NoPlace { .. } => Some(
                "a service needs the keys for it, a contract that allows it, and a place among \
                 --targets; or leave it out of --faults"
                    .to_owned(),
            ),
            DrawError::Budget { fault, .. } | DrawError::NoRoom { fault } => {
                let services = setting.system.services_alone();
                let mut systems = services
                    .iter()
                    .map(|(_, alone)| alone)
                    .chain([setting.system]);
                // A stack without room needs more time. Otherwise, name the first limit on nodes.
                let stack_lacks_time = setting.system.info.stack().is_some()
                    && matches!(error, DrawError::NoRoom { .. });
                let time_hint = || format!("try --time {}", Time(self.time_needed(setting)));
                let limit_hint = systems.find_map(|system| self.limit_hint(*fault, system));
                stack_lacks_time.then(time_hint).or(limit_hint)
            }
            _ => None,
        }
    }

    /// Returns the reason why a kind of fault may hit only a few nodes, and what to change. The
    /// reason is the stricter of `--max-faulty` and the contract. `None` if neither sets a limit.
    fn limit_hint(&self, kind: FaultKind, system: &SystemPlan) -> Option<String> {
        /// The result of `Budget::of` for a kind without a limit.
        const UNLIMITED: usize = usize::MAX;

        let by_max_faulty = Budget {
            all: self.draw.max_faulty.map(usize::from),
            ..Budget::default()
        };
        let promised = if self.is_beyond_contract {
            UNLIMITED
        } else {
            system.fault_budget().of(kind)
        };

        let flag = if kind.has_option(FaultOption::Shape) {
            "--shapes"
        } else {
            "--targets"
        };
        let fewer = format!("try {flag} with fewer nodes");
        match by_max_faulty.of(kind) {
            UNLIMITED if promised == UNLIMITED => None,
            most if most <= promised => Some(format!(
                "--max-faulty {most} allows no more: {fewer}, or a higher --max-faulty"
            )),
            _ => {
                let promise = system.describe_promise(kind);
                Some(format!("{promise}: {fewer}, or add --beyond-contract"))
            }
        }
    }
}
