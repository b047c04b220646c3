//! Chooses the faulty disk and the fake clock of a node. Both must be in place when its process
//! starts, and a faulty disk slows the node down. So each node gets only what its faults may need.
//!
//! A disk has three settings, and each costs time:
//!
//! - Its *level*, a `DiskCall`. `Sync` intercepts syncs, `Write` also writes, and `Read` also
//!   reads. The levels compare in that order.
//! - An undo log of the unsynced changes, which a power loss discards.
//! - Trigger points. The disk then counts all calls, and also intercepts those that create, rename
//!   or delete files.

use std::path::Path;
use std::sync::Arc;

use tribunal_adapter::NodePlan;
use tribunal_nemesis::clock::FakeClock;
use tribunal_nemesis::disk::FaultyDisk;
use tribunal_nemesis::virtual_time::{VirtualDisk, VirtualNode};
use tribunal_nemesis::{DiskCall, FaultKind, FaultScope, FileAction};

use super::ClusterStart;

/// The settings of a node's disk.
struct DiskNeeds {
    level: DiskCall,
    undo_log: bool,
    trigger_points: bool,
}

impl ClusterStart<'_> {
    /// Announces a node to the supervisor of virtual time, which has its clock and its disk.
    pub(super) fn make_virtual_node(&self, node: &NodePlan) -> std::io::Result<VirtualNode> {
        // A kill needs the disk too, to come in the middle of the node's work on its files.
        let kinds = self.plan.simulated_kinds_for(node.node);
        let may_crash = kinds.iter().any(|kind| kind.ends_processes());
        let disk = VirtualDisk {
            data: node.data.clone(),
            may_lose_power: kinds.contains(&FaultKind::PowerLoss),
        };
        VirtualNode::new(node.node, may_crash.then_some(disk))
    }

    /// Returns a disk that intercepts the file calls of a node, or `None` if nothing needs one.
    pub(super) fn make_disk(&self, node: &NodePlan) -> Option<FaultyDisk> {
        let needs = self.disk_needs(node)?;
        let mut disk = FaultyDisk::new(node.data.clone(), needs.level);
        if !needs.undo_log {
            disk = disk.without_account();
        }
        if needs.trigger_points {
            disk = disk.with_moments();
        }
        // A container mounts a `/proc` of its own, and a built-in node reads no boot id.
        let info = &self.plan.system.info;
        if info.containers.is_none() && !info.is_built_in() {
            disk = disk.with_boot_id(node.data.with_file_name("boot_id"));
        }
        Some(disk)
    }

    /// Returns the settings for all faults that may come. The less is known about them in advance,
    /// the more the disk must be ready for.
    fn disk_needs(&self, node: &NodePlan) -> Option<DiskNeeds> {
        // The user of `tribunal up` may ask for a power loss at any time.
        if self.may_be_asked_for(FaultScope::Disks) {
            return Some(DiskNeeds {
                level: DiskCall::Write,
                undo_log: true,
                trigger_points: false,
            });
        }

        // Only a schedule file is sure to list all faults. In any other run with power losses,
        // `may_cut_any_power` is true, and the node must be ready for an unlisted one.
        let faults = &self.plan.faults;
        let may_get_unscheduled_loss = faults.may_cut_any_power()
            && !faults.is_on_demand
            && self
                .plan
                .kinds_for(node.node)
                .contains(&FaultKind::PowerLoss);
        // A scenario, generated or from a file, may put that power loss at any trigger point.
        let plays_scenarios = faults.has_steps();
        if may_get_unscheduled_loss && plays_scenarios {
            return Some(DiskNeeds {
                level: DiskCall::Write,
                undo_log: true,
                trigger_points: true,
            });
        }

        self.disk_needs_of_schedule(node, may_get_unscheduled_loss)
    }

    /// Returns the least that the faults of the schedule need. If `may_get_unscheduled_loss`, the
    /// disk gets an undo log in any case.
    fn disk_needs_of_schedule(
        &self,
        node: &NodePlan,
        may_get_unscheduled_loss: bool,
    ) -> Option<DiskNeeds> {
        // A run with scenarios from a file comes here if they cut no power at this node. Such a
        // scenario may choose any node of a service. So a fault that the schedule has for one of
        // those nodes may hit this node instead.
        let has_written_scenarios = self.plan.faults.playlist.is_some();
        let interchangeable = if has_written_scenarios {
            self.plan.system.services().service_of(node.node)?.nodes()
        } else {
            node.node..=node.node
        };
        let may_lose_power = may_get_unscheduled_loss
            || interchangeable
                .clone()
                .any(|it| self.schedule.may_cut_power(Some(it)));

        let level_for_faults = interchangeable
            .filter_map(|it| self.schedule.asks_of(it))
            .max();
        // A soak may count the calls of a run, to learn trigger points for its later runs.
        let level_for_soak = self.plan.series.counted_calls(node.node);
        let level = match level_for_faults.max(level_for_soak) {
            Some(level) => level,
            // The lowest level, `Sync`, is enough for an undo log.
            None if may_lose_power => DiskCall::default(),
            None => return None,
        };

        // A fault that waits for a file to be created, renamed or deleted needs those calls too.
        let mut awaited_by_faults = self.schedule.awaited_actions();
        let trigger_points = level_for_soak.is_some()
            || has_written_scenarios
            || awaited_by_faults.any(FileAction::changes_names);
        Some(DiskNeeds {
            level,
            undo_log: may_lose_power,
            trigger_points,
        })
    }

    /// Returns a fake clock for the node in this folder, if any fault changes a clock.
    pub(super) fn make_clock(&self, directory: &Path) -> anyhow::Result<Option<Arc<FakeClock>>> {
        let share = |clock: FakeClock| match self.plan.system.info.containers {
            Some(_) => Arc::new(clock),
            None => Arc::new(clock.for_all_programs()),
        };
        if self.may_be_asked_for(FaultScope::Clocks) {
            // Ignore a failure: few users ask for this fault, and its report says if a node has no
            // clock.
            return Ok(FakeClock::new(directory).ok().map(share));
        }

        if !self
            .plan
            .faults
            .requested_kinds(self.schedule)
            .contains(&FaultKind::Clock)
        {
            return Ok(None);
        }
        match FakeClock::new(directory) {
            Ok(clock) => Ok(Some(share(clock))),
            Err(why) => refuse!("{why}; try another --out"),
        }
    }

    /// Returns whether the user can ask for a fault on this part of the nodes during the run.
    fn may_be_asked_for(&self, scope: FaultScope) -> bool {
        let faults = &self.plan.faults;
        let has_scope = |kind: &FaultKind| kind.info().strikes == scope;
        // `lacking` gives the reason why such faults cannot be injected. That may be this host, or
        // one of the given programs, as with the clocks of musl. The empty list asks only about the
        // host.
        faults.is_on_demand && faults.kinds.0.iter().any(has_scope) && scope.lacking(&[]).is_none()
    }
}
