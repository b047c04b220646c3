//! Kills nodes at a sync, and drops their unsynced data.
//!
//! ```text
//!   watch the syncs ──> the n-th begins ── kill ── take what was not synced ── restart
//!                  '──> half of the time is over ──^
//! ```
//!
//! A held fault waits for no sync. Its disks have followed every write, so the power fails at once.

use super::*;
use crate::disk::{DiskRule, FaultyDisk, LostData};
use crate::faults::PowerLossOptions;
use crate::inject::{NodeDisks, call_filter};
use crate::nemesis::held;
use crate::process::ProcessState;
use crate::rng::{FaultRng, stream};
use crate::schedule::TriggerEvent;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

/// The files whose loss the report names.
const SHOWN_MAX: usize = 3;

pub(super) async fn inject(
    it: &mut Injection<'_>,
    nodes: &[Node],
    options: PowerLossOptions,
) -> HealResult {
    let unseen = |node: &Node| Some((*node, it.processes().disk(*node)?.unseen()?));
    if let Some((node, why)) = nodes.iter().find_map(unseen) {
        let name = node_name(node);
        return Err(format!("the syncs of {name} are not known: {why}"));
    }
    let (nodes, disks) = it.claim_disks(nodes)?;
    if held::is_held() {
        return Ok(inject_at_once(it, &nodes, disks).await);
    }

    let began = SystemTime::now();
    it.begin_maintenance(&nodes).await;

    let PowerLossOptions { call, ordinal } = options;
    let rule = DiskRule::Never(ordinal - 1);
    let mut calls = call_filter(&it.plan, call);
    if it.plan.after.is_some_and(TriggerEvent::changes_names) {
        // The pattern was for the name. The power fails at the next sync of any file.
        calls.file = None;
    }
    let watched: Vec<Arc<FaultyDisk>> = disks.iter().map(|(_, disk)| Arc::clone(disk)).collect();
    let watch = move || {
        let never = |disk: &Arc<FaultyDisk>| disk.set(rule, calls.clone());
        watched.iter().for_each(never);
    };
    let _ = tokio::task::spawn_blocking(watch).await;
    let now = Instant::now();
    let by = now + it.heal_at.saturating_duration_since(now) / 2;
    let at_sync = tokio::select! {
        (place, ()) = first(disks.iter().map(|(_, disk)| disk.reached())) => Some(nodes[place]),
        _ = it.core.until(by) => None,
    };

    cut_power(it, &nodes, &disks).await;
    it.say(match at_sync.map(node_name) {
        Some(name) if call == DiskCall::Write => format!("{name} was about to write"),
        Some(name) => format!("{name} was about to begin {call} {ordinal}"),
        None => format!("no target reached {call} {ordinal}"),
    });

    let tested = empty_caches(it, disks, began).await;
    if tested.count == 0 && !tested.has_untested_file {
        it.because("nothing had been written since the last sync");
    }
    it.took_effect(tested.count > 0);
    Ok(it.restart_later(&nodes).await)
}

/// Returns whether the nodes are ready again in the end.
async fn inject_at_once(it: &mut Injection<'_>, nodes: &[Node], disks: NodeDisks) -> bool {
    it.report.sync = None;
    cut_power(it, nodes, &disks).await;
    let tested = empty_caches(it, disks, SystemTime::UNIX_EPOCH).await;

    // A node that has synced all its data has still met the power loss.
    let has_nothing_to_lose = tested.count == 0 && it.report.reason.is_none();
    if has_nothing_to_lose {
        it.say("no unsynced write was seen");
    }
    it.took_effect(tested.count > 0 || has_nothing_to_lose);
    it.restart_later(nodes).await
}

async fn cut_power(it: &mut Injection<'_>, nodes: &[Node], disks: &NodeDisks) {
    // A disk error may have ended some of them.
    let is_alive =
        |node: &Node| !matches!(it.processes().state(*node), ProcessState::Exited { .. });
    let alive = Vec::from_iter(nodes.iter().copied().filter(is_alive));
    for (_, disk) in disks {
        disk.find_plain_writers();
    }
    it.kill(&alive).await;
}

/// The files that have met a power loss.
#[derive(Default)]
struct TestedFiles {
    count: usize,
    has_untested_file: bool,
}

/// Takes back what dead nodes had not synced, and reports the files that they wrote `since` then.
async fn empty_caches(it: &mut Injection<'_>, disks: NodeDisks, since: SystemTime) -> TestedFiles {
    let mut tested = TestedFiles::default();
    for (node, disk) in disks {
        let written = disk.written_through_since(since);
        tested.count += report_written_through(it, node, &written.always);
        tested.has_untested_file |= report_untested(it, node, &written.partly);
        tested.count += drop_unsynced(it, node, disk).await;
    }
    tested
}

/// Reports the files that a node wrote with `O_SYNC` during the fault, and returns their number.
/// They met the power loss, although they have nothing to lose.
fn report_written_through(it: &mut Injection<'_>, node: Node, files: &[PathBuf]) -> usize {
    if let Some(first) = files.first() {
        let (name, first) = (node_name(node), first.display());
        it.say(format!(
            "{name} opened {first} with O_SYNC, so it lost nothing"
        ));
    }
    files.len()
}

/// Reports the files that a node can write both with and without `O_SYNC`, and returns whether there
/// is one. They lose nothing, so the power loss does not test them.
fn report_untested(it: &mut Injection<'_>, node: Node, files: &[PathBuf]) -> bool {
    if let Some(first) = files.first() {
        let (name, first) = (node_name(node), first.display());
        it.because(format!(
            "{name} can write {first} both with and without O_SYNC, so only `tribunal crashes` can \
             test that file"
        ));
    }
    !files.is_empty()
}

/// Takes back what a dead node had not synced. Returns the number of files that it changed.
async fn drop_unsynced(it: &mut Injection<'_>, node: Node, disk: Arc<FaultyDisk>) -> usize {
    let name = node_name(node);
    if !matches!(it.processes().state(node), ProcessState::Exited { .. }) {
        disk.heal();
        it.because(format!("{name} is not down"));
        return 0;
    }
    // It may have found another way to sync since the fault began.
    if let Some(why) = disk.unseen() {
        disk.heal();
        it.because(format!("the syncs of {name} are not known: {why}"));
        return 0;
    }
    let mut rng = FaultRng(stream(it.seed() ^ u64::from(node), "power-loss"));
    let lost = tokio::task::spawn_blocking(move || disk.drop_unsynced(&mut rng)).await;
    match lost.map_err(std::io::Error::from).flatten() {
        Ok(lost) => {
            report_lost(it, &name, &lost);
            lost.len()
        }
        Err(error) => {
            it.because(format!("files of {name} could not be changed: {error}"));
            0
        }
    }
}

fn report_lost(it: &mut Injection<'_>, name: &str, lost: &[LostData]) {
    let shown =
        |it: &LostData| format!("{} lost {} of {} bytes", it.file.display(), it.bytes, it.of);
    let all: Vec<String> = lost.iter().map(shown).collect();
    let more = match all.len().saturating_sub(SHOWN_MAX) {
        0 => String::new(),
        more => format!(", and {more} more"),
    };
    if !all.is_empty() {
        let some = all[..all.len().min(SHOWN_MAX)].join(", ");
        it.say(format!("{name}: {some}{more}"));
    }
    let all = all.iter().map(|it| Value::from(&**it)).collect();
    it.fact(&format!("{name}_lost"), Value::List(all));
}
