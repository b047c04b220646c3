//! Takes the `await` steps in the dry run of a script: checks that each wait can be met at its
//! position, and adds its needs to the `Outline`. For example, `await 3 requests at old` needs the
//! load to be on, and clients at `old`.

use super::{DryRun, MAY_BE_SKIPPED};
use crate::Step;
use crate::heal::{FaultFilter, HeldPart};
use crate::names::Naming;
use crate::wait::{Condition, Wait};

impl DryRun<'_> {
    pub(super) fn check_wait(&mut self, position: usize, wait: &Wait) -> Result<(), String> {
        if wait.condition.needs_load() {
            self.require_load()?;
        }
        self.add_awaited_nodes(position, wait)?;
        if !wait.is_optional {
            self.note_needed_wait();
        }

        if wait.condition == Condition::Failover
            && !self.steps[..position].iter().any(Step::is_action)
        {
            return Err(
                "no earlier step can cause a failover; put `kill leader` before it".to_owned(),
            );
        }
        if wait.condition == Condition::Effect {
            self.check_await_effect(position, wait)?;
        }
        if wait.condition == Condition::Survivors {
            self.check_await_survivors(position)?;
        }
        Ok(())
    }

    /// Records what the nodes of a wait, such as `old` in `await 3 requests at old`, must provide:
    /// logs, a leader's report, or clients.
    fn add_awaited_nodes(&mut self, position: usize, wait: &Wait) -> Result<(), String> {
        let (needs, nodes) = match (wait.condition, wait.at.as_deref()) {
            (Condition::Log(_), at) => (
                &mut self.outline.logs,
                self.names.nodes(at.unwrap_or("all"))?,
            ),
            (Condition::Leader, at) => {
                let nodes = self
                    .names
                    .candidates(&Naming::leader_among(at), &self.away())?;
                (&mut self.outline.leaders, nodes)
            }
            (_, None) => return Ok(()),
            // These conditions need no clients at the nodes, so only check the names.
            (Condition::WriteTraffic | Condition::Send | Condition::CatchUp, Some(at)) => {
                return self.names.nodes(at).map(drop);
            }
            (Condition::Writes(_), Some(at)) => {
                (&mut self.outline.asked_nodes, self.names.nodes(at)?)
            }
            // Only `Requests` and `OpenWrite` are left, because the parser refuses `at` for all
            // other conditions. Both are about a single node.
            (_, Some(at)) => (
                &mut self.outline.asked_nodes,
                vec![self.names.one_node(at)?],
            ),
        };
        needs.extend(nodes.into_iter().map(|node| (position, node)));
        Ok(())
    }

    /// Checks a step `await effect`, which waits until the latest fault has had an effect.
    fn check_await_effect(&self, position: usize, wait: &Wait) -> Result<(), String> {
        self.require_earlier_fault(position, &FaultFilter::default())?;
        let (_, mut latest) = self.outline.faults[self.outline.faults.len() - 1].clone();
        // `--escalate` starts the fault again with another strength, which must be valid too.
        latest.strength = wait.escalate.or(latest.strength);
        latest.checked(self.node_count.into())?;
        Ok(())
    }

    /// Checks a step `await survivors`, and records its fault. The step tests the contract's
    /// promise for one fault. So no other fault may interfere, and all nodes must have been
    /// started.
    fn check_await_survivors(&mut self, position: usize) -> Result<(), String> {
        let has_timed = self.steps[..position].iter().any(Step::is_timed);
        if let Some(node) = self.unstarted.first() {
            return self.require_started(&[*node]);
        }

        let HeldPart { index, step, .. } = match &self.held[..] {
            [only] if !has_timed => only,
            _ => return Err("expected exactly one fault in place, and none with --at".to_owned()),
        };
        if step.may_be_skipped() {
            return Err(MAY_BE_SKIPPED.to_owned());
        }
        let (_, fault) = self.outline.faults[*index].clone();
        self.outline.survived.push((position, fault));
        Ok(())
    }
}
