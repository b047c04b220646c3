//! Compares the user's scenarios with the system's contract. A violation under faults that the
//! system does not claim to survive would prove nothing.
//!
//! - Before a run, `check_promises` refuses the first step that goes beyond the contract. The error
//!   shows the line of the campaign file that would allow the step.
//! - After a run, `has_unpromised_damage` tells whether damaged disks excuse a violation.
//!
//! A `Script` is the steps of one scenario, and a plan's `playlist` has all its scripts. An
//! `Outline` is a dry run of a script: its faults and starts, each with the position of its step.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_adapter::Extent;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{Damage, FaultKind, Node};
use tribunal_scripts::Script;
use tribunal_scripts::outline::{Outline, WrongStep};
use tribunal_terminal::units::{Time, plural};

use crate::Plan;
use crate::system::SystemPlan;
use crate::wider_contract::WiderContract;

/// A node whose files a step damages or deletes.
struct DiskLoss {
    position: usize,
    node: Node,
    /// True if the node loses all its files, and false if some are damaged.
    is_whole: bool,
}

impl Plan {
    /// Refuses a script whose faults the contract does not allow. The times in `outline` are made
    /// up, but its faults overlap wherever they can overlap in a round.
    pub(super) fn check_promises(
        &self,
        script: &Script,
        outline: &Outline,
    ) -> Result<(), WrongStep> {
        let mut faults = Vec::new();
        for (position, fault) in &outline.faults {
            // A fault that waits for a trigger point (`after`) can come late, and so could overlap
            // later faults. But that needs a step with `--at` (`is_timed`), which runs in the
            // background. Any other step holds up the later steps, so ignore its trigger point.
            let step = &script.steps[*position];
            let after = fault.after.filter(|_| step.is_timed());
            faults.push(ScheduledFault {
                after,
                ..fault.clone()
            });
        }

        if self.find_excess(&faults).is_some() {
            // Blame the first step whose fault takes the script beyond the contract.
            for (last, (position, _)) in outline.faults.iter().enumerate() {
                if let Some(why) = self.find_excess(&faults[..=last]) {
                    return Err(WrongStep {
                        position: *position,
                        why,
                    });
                }
            }
        }
        self.check_disks(script, outline)
    }

    /// Describes how these faults exceed the contract of a service, with the remedy. `None` if they
    /// do not.
    fn find_excess(&self, faults: &[ScheduledFault]) -> Option<String> {
        // Each service has its own contract. `service_plan` is the plan for a system of only that
        // service.
        self.system
            .services_alone()
            .iter()
            .find_map(|(service, service_plan)| {
                let in_service = Vec::from_iter(faults.iter().filter_map(|it| it.within(service)));
                let index = *service_plan.find_exceeding(&in_service).last()?;
                let fault = &in_service[index];
                let mut promise = service_plan.describe_promise(fault.fault);

                let (budget, nodes) = (service_plan.fault_budget(), service.count.into());
                // A limit such as "one node may be killed" usually counts the nodes under all
                // faults, so a paused node uses it up. The contract can mark it `by-itself`, and
                // then only the same kind counts. Mention that if it would allow the fault.
                let exceeded_by_itself = budget.exceeded_apart(&in_service, nodes, &[fault.fault]);
                if !exceeded_by_itself.contains(&index) {
                    promise +=
                        ", and nodes under other faults count too, unless the limit is `by-itself`";
                }
                Some(with_remedy(&promise, &widen_for(fault, service_plan)))
            })
    }

    /// Refuses a script that damages or empties more disks than the contract allows. Skips random
    /// faults, whose damage was limited when they were generated.
    fn check_disks(&self, script: &Script, outline: &Outline) -> Result<(), WrongStep> {
        // True for a script that replays the random faults of an earlier run.
        if script.has_drawn_nodes {
            return Ok(());
        }

        let mut losses = Vec::from_iter(
            outline
                .faults
                .iter()
                .flat_map(|(position, fault)| losses_of(*position, fault)),
        );
        for &(position, (node, ref start)) in &outline.starts {
            // `start --empty` deletes the node's files.
            if start.is_empty {
                losses.push(DiskLoss {
                    position,
                    node,
                    is_whole: true,
                });
            }
        }
        losses.sort_by_key(|it| it.position);
        self.check_losses(&losses)
    }

    /// Refuses the first loss that a service's contract excludes: a whole disk without
    /// `loses-disks`, or more nodes than `damaged-nodes`.
    fn check_losses(&self, losses: &[DiskLoss]) -> Result<(), WrongStep> {
        for (service, service_plan) in &self.system.services_alone() {
            let (name, contract) = (service_plan.name(), &service_plan.info.contract);
            let most = contract
                .damaged_nodes
                .unwrap_or(Extent::One)
                .of(service.count.into());

            let mut damaged = BTreeSet::new();
            for loss in losses
                .iter()
                .filter(|it| service.nodes().contains(&it.node))
            {
                damaged.insert(loss.node);
                let mut wider = WiderContract::default();
                let promise = if loss.is_whole && !contract.loses_disks {
                    wider.loses_disks = Some(true);
                    format!("{name} does not claim to survive the loss of a disk")
                } else if damaged.len() > most {
                    wider.damaged_nodes = Some(Extent::All);
                    format!(
                        "{name} claims to survive lost or damaged files on only {}",
                        plural(most as u64, "node")
                    )
                } else {
                    continue;
                };
                let why = with_remedy(&promise, &wider);
                return Err(WrongStep {
                    position: loss.position,
                    why,
                });
            }
        }
        Ok(())
    }

    /// Returns whether a finished run has damaged more disks than the contract allows, which
    /// excuses a violation. `played` has the faults that it injected in all its rounds. There are
    /// two ways:
    ///
    /// 1. One script is too much by itself, and `--beyond-contract` let it run.
    /// 2. Each round keeps to the contract, but their damage adds up: one damages a file of n1, and
    ///    the next a file of n2. Damage may stay unnoticed, and so outlast its round. A wiped disk
    ///    does not add up, because its node catches up within the round.
    pub fn has_unpromised_damage(&self, played: &[ScheduledFault]) -> bool {
        let Some(playlist) = &self.faults.playlist else {
            return false;
        };
        let is_beyond = |script: &Script| {
            let outline = Outline::of(script, self.system.nodes);
            outline.is_ok_and(|it| self.check_disks(script, &it).is_err())
        };
        if self.faults.is_beyond_contract && playlist.scripts.iter().any(is_beyond) {
            return true;
        }

        // The position of a step is only for error messages, so any value will do.
        let mut lasting = Vec::from_iter(played.iter().flat_map(|it| losses_of(0, it)));
        lasting.retain(|it| !it.is_whole);
        // As in `check_disks`, skip random faults, whose damage was limited when they were
        // generated.
        playlist.scripts.iter().all(|it| !it.has_drawn_nodes)
            && self.check_losses(&lasting).is_err()
    }
}

/// Returns a loss for each target of a `damage` fault, and none for other faults.
fn losses_of(position: usize, fault: &ScheduledFault) -> Vec<DiskLoss> {
    let nodes = match &fault.targets {
        _ if fault.fault != FaultKind::Damage => return Vec::new(),
        Targets::Nodes(nodes) => &nodes[..],
        // A role stands for one unknown node, so count it as node 1.
        _ => &[1],
    };
    let is_whole = fault.damage == Some(Damage::Wipe);
    nodes
        .iter()
        .map(|&node| DiskLoss {
            position,
            node,
            is_whole,
        })
        .collect()
}

/// Returns the change to the contract that would allow this fault.
fn widen_for(fault: &ScheduledFault, system: &SystemPlan) -> WiderContract {
    let (kind, mut wider) = (fault.fault.name(), WiderContract::default());
    // If clock faults are already allowed on all nodes, only the size of the jump can be too much.
    match fault.clock {
        Some(clock) if system.info.contract.stands(kind) == Extent::All => {
            let seconds = clock.farthest(fault.lasts).as_secs_f64().ceil();
            wider.clocks_within = Some(Time(Duration::from_secs_f64(seconds)));
        }
        _ => wider.stands = [(kind.to_owned(), Extent::All.into())].into(),
    }
    wider
}

fn with_remedy(promise: &str, wider: &WiderContract) -> String {
    let line = wider.lines().concat();
    format!(
        "{promise}; if it must, put `{line}` at the top of the campaign file, or else add --beyond-contract to see what happens"
    )
}

#[cfg(test)]
mod tests {
    use crate::{Plan, UserOptions};

    fn plan_of(head: &str, steps: &[&str]) -> Plan {
        let text = format!("{head}\n[[scenario]]\nname = 'mine'\nsteps = {steps:?}");
        Plan::resolve(&toml::from_str::<UserOptions>(&text).unwrap()).unwrap()
    }

    #[test]
    fn each_refusal_shows_the_line_that_lifts_it_and_a_run_saves_those() {
        let steps = ["power-loss n1,n2", "start n1,n2 --empty"];
        let mut head = "system = 'redis'\n".to_owned();
        for line in [
            r#"contract.stands.power-loss = "all""#,
            "contract.loses-disks = true",
            r#"contract.damaged-nodes = "all""#,
        ] {
            let error = plan_of(&head, &steps)
                .load_schedule()
                .unwrap_err()
                .to_string();
            assert!(error.contains(&format!("`{line}`")), "{error}");
            head += &format!("{line}\n");
        }

        let plan = plan_of(&head, &steps);
        for text in [plan.to_toml(".".as_ref()), plan.to_short_toml(".".as_ref())] {
            let saved = Plan::resolve(&toml::from_str(&text.unwrap()).unwrap()).unwrap();
            assert_eq!(saved.load_schedule().unwrap().faults.len(), 1);
        }
    }

    #[test]
    fn damage_beyond_the_contract_excuses_a_violation() {
        let wipe = ["kill n1", "start n1 --empty"];
        assert!(
            plan_of("system = 'redis'\nbeyond-contract = true", &wipe).has_unpromised_damage(&[])
        );
        assert!(
            !plan_of("system = 'redis'\ncontract.loses-disks = true", &wipe)
                .has_unpromised_damage(&[])
        );

        // Each round keeps to the contract, but not both together.
        let rounds = ["damage n1", "damage n2"].map(|step| plan_of("system = 'nats'", &[step]));
        let played = rounds
            .each_ref()
            .map(|it| it.load_schedule().unwrap().faults)
            .concat();
        assert!(!rounds[0].has_unpromised_damage(&played[..1]));
        assert!(rounds[0].has_unpromised_damage(&played));
    }
}
