//! A handover is reversed while the node that has returned catches up.
//!
//! ```text
//!   kill old ── heal stale ── stale writes ─┬─ kill stale ── kill bystanders ── heal old ── heal stale
//! ```
//!
//! A node needs several writes to join a new leader, such as its vote, its epoch and its entries. It crashes
//! between two of them, and then meets only the node that has left. Its half-written state must not outrank
//! that node's log (ZOOKEEPER-4643).

use std::ops::RangeInclusive;

use tribunal_nemesis::FaultKind::Kill;
use tribunal_nemesis::FileAction;

use super::{find_hit, handover_of, hurry};
use crate::Step;
use crate::scenarios::{ScriptWriter, ServiceLayout};

/// The writes before which the node crashes: in every run, and in a soak. Before its first one, nothing
/// has changed.
pub const USUAL_WRITES: RangeInclusive<u64> = 2..=4;
pub const ALL_WRITES: RangeInclusive<u64> = 2..=8;

pub fn is_possible(service: &ServiceLayout) -> bool {
    service.can_aim() && service.allows_on_all(Kill)
}

impl ScriptWriter<'_> {
    /// Replaces all that follows the handover, and returns the position of the crash.
    pub(super) fn reverse_handover(&mut self, write: u64) -> Option<usize> {
        if self.calls.iter().all(|it| it.action != FileAction::Write) {
            return None;
        }

        let mut handover = self.steps.split_off(handover_of(&self.steps)?);
        handover.truncate(handover.iter().position(|it| it.fault().is_none())? + 1);
        let Some((Step::Heal(heal), faults)) = handover.split_last() else {
            return None;
        };
        let returned = heal.targets.clone()?;
        let left = find_hit(&[], faults).join(",");

        hurry(&mut self.steps);
        let bystanders = self.name_bystanders(self.service(), &handover);
        self.steps.extend(handover);

        let position = self.steps.len();
        let limit_ms = self.time_to_serve().as_millis();
        steps!(
            self,
            "kill {returned} --after write:{write} --within {limit_ms}ms --optional",
            "kill {bystanders}",
            "heal {left}",
            "heal {returned}",
            // More writes would cover what was lost.
            "await 1 write --within {limit_ms}ms --optional"
        );
        Some(position)
    }
}
