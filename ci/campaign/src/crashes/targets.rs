//! Chooses the services whose disks `tribunal crashes` tries, and their order.
//!
//! The other services must go back to the moment of the crash too, or they would know of later
//! operations. So they are killed there, and lose nothing.

use tribunal_adapter::stack::Stack;
use tribunal_nemesis::disk::crash::{DiskModel, Recording};
use tribunal_nemesis::{FaultKind, Node};
use tribunal_plan::system::SystemPlan;

use super::recorded_run::DiskTarget;
use super::report::CrashReport;

impl DiskTarget {
    fn named(name: &str, nodes: impl IntoIterator<Item = Node>) -> DiskTarget {
        let positions = nodes.into_iter().map(|node| usize::from(node) - 1);
        DiskTarget {
            name: Some(name.to_owned()),
            nodes: positions.collect(),
        }
    }

    fn has_changed_files(&self, recording: &Recording) -> bool {
        let mut calls = recording.calls.iter();
        // A call's `steps` are its single changes to files.
        calls.any(|call| self.nodes.contains(&call.node) && !call.is_sync && !call.steps.is_empty())
    }

    fn count_syncs(&self, recording: &Recording) -> usize {
        let syncs = recording.calls.iter().filter(|call| call.is_sync);
        syncs.filter(|call| self.nodes.contains(&call.node)).count()
    }
}

/// Refuses `--targets` that the system does not have.
pub fn check_names(system: &SystemPlan, names: &[String]) -> anyhow::Result<()> {
    for name in names {
        let Some(stack) = system.info.stack() else {
            refuse!(
                "--targets {name}: {} has no services, and each of its nodes is crashed in turn; \
                 leave it out",
                system.name()
            );
        };
        // Lasting services and nodes run all the time, unlike those that run once.
        if let Err(why) = stack.lasting_nodes(name) {
            refuse!("--targets {name}: {why}");
        }
    }
    Ok(())
}

/// Adds *crash points*, the positions between calls at which a node may crash, so that each service
/// also loses power at the syncs of the others. With a kill, every call is a crash point already.
pub fn add_crash_points(system: &SystemPlan, model: DiskModel, recording: &mut Recording) {
    if model != DiskModel::Kill {
        let stack = system.services();
        let services = (1..=system.nodes).map(|node| stack.service_of(node));
        recording.add_points_at_foreign_syncs(&Vec::from_iter(services));
    }
}

/// Returns the targets in the order of their turns, or the reason why one has no disk to try.
pub fn choose(
    system: &SystemPlan,
    names: &[String],
    recording: &Recording,
    report: &mut CrashReport,
) -> Result<Vec<DiskTarget>, String> {
    let Some(stack) = system.info.stack() else {
        let nodes = (0..system.nodes.into()).collect();
        return Ok(vec![DiskTarget { name: None, nodes }]);
    };
    if !names.is_empty() {
        let targets = names.iter().map(|name| find_named(stack, name, recording));
        return targets.collect();
    }

    let services = stack.lasting_services();
    let mut targets = Vec::from_iter(services.map(|it| DiskTarget::named(&it.name, it.nodes())));
    targets.retain(|target| target.has_changed_files(recording));
    leave_out_excluded(&mut targets, report);

    // The service that syncs least is the likeliest to lose something.
    targets.sort_by_key(|target| target.count_syncs(recording));
    Ok(targets)
}

fn find_named(stack: &Stack, name: &str, recording: &Recording) -> Result<DiskTarget, String> {
    let target = DiskTarget::named(name, stack.lasting_nodes(name)?);
    if !target.has_changed_files(recording) {
        return Err(format!(
            "{name} changed no file in its {{data}} folder, so it has no disk to try"
        ));
    }
    Ok(target)
}

/// Removes the services whose contract excludes a power failure, unless none would be left.
fn leave_out_excluded(targets: &mut Vec<DiskTarget>, report: &mut CrashReport) {
    let is_excluded = |target: &DiskTarget| report.excluded_nodes.contains(&target.nodes[0]);
    if targets.iter().all(is_excluded) {
        return;
    }

    let excluded = Vec::from_iter(targets.extract_if(.., |target| is_excluded(target)));
    for name in excluded.into_iter().filter_map(|target| target.name) {
        report.notes.push(format!(
            "{name} kept its disk, because its contract excludes {}; --targets {name} tries it",
            FaultKind::PowerLoss
        ));
    }
}
