//! Checks the user's scenarios before a run starts. Refuses a step that this system cannot take, or
//! that its contract excludes, and points to its line in the campaign file.
//!
//! A `Script` is the steps of one `[[scenario]]`, and a `Playlist` is all of them. The checks work
//! on a script's `Outline`, which is a dry run without a cluster. The outline lists what the steps
//! need, such as faults, leaders and commands, each with the position of its step. Its nodes and
//! times are made up, but its faults overlap wherever they can overlap in a real round.
//!
//! The checks come in two passes. `outline_faults` makes those that need only the plan.
//! `check_script_support` makes those that also need the system's adapter, which knows what the
//! system and this host can do.

use tribunal_adapter::System;
use tribunal_nemesis::schedule::{LastFault, Schedule, ScheduledFault, TriggerEvent};
use tribunal_nemesis::{Damage, FaultKind, Node, node_name};
use tribunal_scripts::outline::{Outline, WrongStep};
use tribunal_scripts::{Playlist, Script, Step};
use tribunal_terminal::exit::usage;

use super::tables;
use crate::fault_order::{check_clocks, check_role};
use crate::roles::KnownRoles;
use crate::{Plan, support};

impl Plan {
    /// Checks the scripts, and returns the faults that they may have. The real nodes and times are
    /// chosen during the run, so those here are made up.
    pub(crate) fn outline_faults(&self, playlist: &Playlist) -> anyhow::Result<Schedule> {
        let mut schedule = Schedule {
            seed: self.seed,
            ..Schedule::default()
        };
        self.check_each_script(playlist, |script| {
            let faults = self.check_script(script)?.faults.into_iter();
            schedule.faults.extend(faults.map(|(_, fault)| fault));
            Ok(())
        })?;
        Ok(schedule)
    }

    /// Refuses the first step that the adapter or this host cannot carry out.
    pub(crate) fn check_script_support(&self, adapter: &dyn System) -> anyhow::Result<()> {
        let Some(playlist) = &self.faults.playlist else {
            return Ok(());
        };
        for kind in playlist.kinds() {
            if let Err(error) = support::check_faults(&self.system.info, adapter, &[kind]) {
                // Report the error at the first step with this kind of fault.
                let has_kind = |step: &Step| step.fault().is_some_and(|it| it.kind() == kind);
                self.check_each_script(playlist, |script| {
                    match script.steps.iter().position(has_kind) {
                        Some(position) => Err(wrong_step(position, &error)),
                        None => Ok(()),
                    }
                })?;
            }
        }

        self.check_each_script(playlist, |script| {
            let outline = Outline::of(script, self.system.nodes)?;
            check_all(&outline.commands, |(node, step)| {
                self.check_command(*node, step).map_err(usage)
            })?;
            check_all(&outline.starts, |(node, step)| {
                self.check_start(*node, step, adapter).map_err(usage)
            })
        })
    }

    /// Returns the error for a step of the script with this index.
    pub fn refuse_step(&self, index: usize, script: &Script, wrong: WrongStep) -> anyhow::Error {
        tables::refusal(
            self.faults.scenario_file.as_deref(),
            index,
            &script.name,
            wrong,
        )
    }

    fn check_each_script(
        &self,
        playlist: &Playlist,
        mut check: impl FnMut(&Script) -> Result<(), WrongStep>,
    ) -> anyhow::Result<()> {
        for (index, script) in playlist.scripts.iter().enumerate() {
            check(script).map_err(|it| self.refuse_step(index, script, it))?;
        }
        Ok(())
    }

    /// Makes the checks that need only the plan, and returns the script's outline.
    pub(crate) fn check_script(&self, script: &Script) -> Result<Outline, WrongStep> {
        let outline = Outline::of(script, self.system.nodes)?;
        check_all(&outline.leaders, |node| self.require_leader(*node))?;
        check_all(&outline.asked_nodes, |node| self.require_clients(*node))?;
        check_all(&outline.faults, |fault| self.check_fault(fault))?;
        // `survived` has the faults under which `await survivors` expects all other nodes to serve.
        check_all(&outline.survived, |fault| self.require_promise(fault))?;
        check_all(&outline.logs, |_| self.require_local_logs())?;
        self.require_one_removal(script, &outline)?;

        if let Some(position) = script.steps.iter().position(|it| *it == Step::LoadOff)
            && self.load.workload.has_only_tests()
        {
            let why =
                "only the clients of a workload can be held back, and this run has none".to_owned();
            return Err(WrongStep { position, why });
        }

        let is_contention = |step: &Step| matches!(step, Step::Contention(_));
        if let Some(position) = script.steps.iter().position(is_contention)
            && !self.has_contests()
        {
            let name = self.load.workload.name;
            let why = format!("the workload {name} has no keys to contend for; remove this step");
            return Err(WrongStep { position, why });
        }

        if !self.faults.is_beyond_contract {
            self.check_promises(script, &outline)?;
        }
        Ok(outline)
    }

    /// Returns whether the workload has keys that clients can contend for.
    pub(super) fn has_contests(&self) -> bool {
        // A user's workload gets its operations from a separate program, which must not be started
        // just for this question.
        if self.load.workload.has_own_operations() {
            return false;
        }
        let mut workload = self.load.make_workload(&self.system, &self.checks, 0);
        // A *contest* is a set of operations that race to change one new key. A workload that
        // cannot choose its keys returns none.
        workload.contest(1).is_some()
    }

    fn require_local_logs(&self) -> anyhow::Result<()> {
        if self.system.info.is_remote() {
            refuse!(
                "logs on other hosts cannot be followed; try `run NODE --within 30s -- COMMAND`"
            );
        }
        Ok(())
    }

    /// Refuses a `membership` fault, which removes a member until its heal, while the previous one
    /// still lasts. The commands of a manifest can add a member back only to a cluster that has all
    /// the others.
    fn require_one_removal(&self, script: &Script, outline: &Outline) -> Result<(), WrongStep> {
        // Steps without `--at` follow each other, so the outline's times show their real order. A
        // step with `--at` runs in the background, and is not compared.
        let mut removals = Vec::from_iter(&outline.faults);
        removals.retain(|(position, it)| {
            it.fault == FaultKind::Membership && !script.steps[*position].is_timed()
        });

        for ((_, earlier), (position, later)) in removals.iter().zip(removals.iter().skip(1)) {
            if later.at < earlier.end() && !self.system.info.is_built_in() {
                let why = "only one member can be out at a time; heal the other first, or let nodes begin `down`";
                return Err(WrongStep {
                    position: *position,
                    why: why.to_owned(),
                });
            }
        }
        Ok(())
    }

    fn require_leader(&self, node: Node) -> anyhow::Result<()> {
        if self.leader_of(node).is_none() {
            refuse!("these nodes report no leader; write `NAME = any`, or add a `leader` probe");
        }
        Ok(())
    }

    fn require_clients(&self, node: Node) -> anyhow::Result<()> {
        if node > self.system.client_nodes() || self.load.workload.has_only_tests() {
            let node = node_name(node);
            refuse!("no client of a workload asks {node}; wait without `at`");
        }
        Ok(())
    }

    fn check_fault(&self, fault: &ScheduledFault) -> anyhow::Result<()> {
        let (kind, allowed) = (fault.fault, &self.faults.kinds);
        if !allowed.0.contains(&kind) {
            refuse!("`faults` allows only {allowed}; add {kind}, or remove that key");
        }
        if let Some(role) = fault.after.and_then(TriggerEvent::role)
            && !KnownRoles::of(&self.system.info).roles.contains(&role)
        {
            refuse!("no node reports the role {role}; try `await 25 writes` before this step");
        }
        let lists_files = self
            .system
            .info
            .services()
            .filter_map(|it| it.program())
            .any(|it| !it.damage.is_empty());
        // A wipe is a form of the fault `damage`, which touches only the files that the manifest
        // lists.
        if fault.damage == Some(Damage::Wipe) && !lists_files && !self.system.info.is_built_in() {
            refuse!(
                "the manifest lists no files for `damage`; write `kill NODE`, and then `start NODE --empty`"
            );
        }
        check_role(&fault.targets, self)?;
        check_clocks(fault, self)
    }

    /// Refuses to wait for the survivors of a fault unless the contract promises that they serve.
    fn require_promise(&self, fault: &ScheduledFault) -> anyhow::Result<()> {
        if self.promised_survival(fault).is_none() {
            refuse!(
                "expected a workload, and a kill, pause or partition of nodes that `serves-without` \
                 can spare; try `await service`, or put `contract.serves-without = \"minority\"` at the \
                 top of the campaign file"
            );
        }
        Ok(())
    }

    /// Returns the kind and the targets of a fault, if the contract promises that the other nodes
    /// serve during it, and the run can check that.
    ///
    /// The result is called a `LastFault` because the scenario `minority-down` tests the same
    /// promise with the last fault of a run.
    pub fn promised_survival(&self, fault: &ScheduledFault) -> Option<LastFault> {
        let last = LastFault {
            fault: fault.fault,
            targets: fault.targets.clone(),
        };
        // The promise is about nodes that are gone completely. Only a kill, a pause or a partition
        // does that. A partition must have two separate sides, unlike a ring or a bridge, and cut
        // both directions.
        let is_kill_pause_or_partition = FaultKind::DEFAULT.contains(&fault.fault);
        let removes_nodes = is_kill_pause_or_partition
            && fault.shape.is_none_or(|it| it.has_sides())
            && fault.cut.is_none_or(|it| it.ways() == (true, true));

        let is_promised = !last.nodes().is_empty() && self.system.must_serve(&last);
        (removes_nodes && is_promised && self.require_checkable_survival().is_ok()).then_some(last)
    }
}

/// Checks each entry of a list in an `Outline`, and blames the first error on that entry's step.
fn check_all<T>(
    needs: &[(usize, T)],
    check: impl Fn(&T) -> anyhow::Result<()>,
) -> Result<(), WrongStep> {
    for (position, need) in needs {
        check(need).map_err(|error| wrong_step(*position, &error))?;
    }
    Ok(())
}

fn wrong_step(position: usize, error: &anyhow::Error) -> WrongStep {
    let why = error.to_string();
    WrongStep { position, why }
}
