//! Adds the result of a *turn*, one round of a generated scenario, to the *tally*. From the tally,
//! the report says how often each scenario was reached.
//!
//! The tally counts the successes, and separately keeps the first `Miss` of each kind. So one turn
//! may add both. Only `Miss::AtLeader` cancels the successes. Some scenarios also need `Evidence`:
//! an event that they aim for but cannot force, such as a client's timeout.

use tribunal_scripts::player::{Miss, Stage};
use tribunal_scripts::scenarios::{Essential, Evidence, PlannedAttempt};

use crate::scenarios::LiveStage;
use crate::scenarios::failover::Takeover;
use crate::scenarios::tally::require_effect;

impl LiveStage<'_> {
    /// Counts the turn that has just ended. `has_timeout` is true if an operation timed out in it.
    pub(super) fn count_turn(
        &mut self,
        planned: &PlannedAttempt,
        result: Result<(), Miss>,
        has_timeout: bool,
    ) {
        let attempt = &planned.attempt;
        let service = &self.layout.services[attempt.service];
        let last_fault = self
            .round_faults
            .keys()
            .last()
            .and_then(|id| self.report(*id));
        let has_last_fault_hit = last_fault.is_some_and(|it| it.effective);
        let mut faults = self.round_faults.keys().filter_map(|id| self.report(*id));
        let result = result.and(require_effect(faults.any(|it| it.effective)));
        let tally = self.tally.at(&planned.scenario, attempt.service);
        // The results of the waits in this turn's script.
        let seen = std::mem::take(&mut self.seen);

        // A failover is counted by the takeover that the script has seen, whatever the later steps
        // did. Its fault must have taken effect.
        if planned.scenario.essential == Some(Essential::Failover)
            && let Some(takeover) = seen.takeover
            && result != Err(Miss::NoTime)
            && has_last_fault_hit
        {
            // `Unnoticed` means that writes never stalled. Without a leader probe, the fault may
            // have hit a follower, so the failover counts once every node has been hit. With a
            // probe, the leader was hit and a takeover should have shown.
            match (takeover, &service.leader) {
                (Takeover::Seen, _) => tally.add(Ok(())),
                (Takeover::Unnoticed, None) => tally.add_unnoticed_failover(service.nodes.len()),
                (Takeover::Unnoticed, Some(_)) => tally.add(Err(Miss::Goal(
                    "no key stalled, and no role moved".to_owned(),
                ))),
            }
            // A later step may have missed, such as the wait for a client to ask the old leader.
            if result.is_err() {
                tally.add(result);
            }
            return;
        }

        // Any other turn counts by its result, after its evidence is recorded.
        match (attempt.evidence, &result) {
            (None, _) | (_, Err(Miss::NoTime)) => {}
            (Some(Evidence::WriteTraffic), Ok(())) => {
                tally.add_evidence(Evidence::WriteTraffic, seen.has_write_traffic);
                // A turn that met no write traffic does not count as reached.
                if !seen.has_write_traffic {
                    return;
                }
            }
            (Some(Evidence::Timeout), Ok(())) => tally.add_evidence(Evidence::Timeout, has_timeout),
            (Some(Evidence::RareCall), _) => tally.add_evidence(Evidence::RareCall, result.is_ok()),
            (Some(_), Err(_)) => {}
        }
        tally.add(result);
    }
}
