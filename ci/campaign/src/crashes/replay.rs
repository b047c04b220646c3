//! `tribunal replay DIR/disk-1`: checks one finding of `tribunal crashes` again, for example after
//! a fix.
//!
//! A *disk* is the nodes' files after a simulated crash. With `--keep-disks`, `crashes` saves each
//! disk that showed a violation, with the history up to its crash. A replay starts the nodes on
//! those files, sends the same requests as then, and checks the responses against that history.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{DiskImage, PrivateMachine};
use tribunal_plan::folder::{BY_CRASHES, RunFolder};
use tribunal_plan::{Plan, UserOptions};
use tribunal_report::files::OUT;
use tribunal_terminal::exit::usage;

use super::kept_disk::{KEPT, KeptDisk, OPTIONS, WORKLOAD};
use super::report::CrashReport;
use super::setup::{CrashSetup, enter_network, resolve};
use super::trial::{self, TrialDisk, WAIT_FACTOR};

/// The contents of the folder of a kept disk.
struct KeptFolder {
    kept: KeptDisk,
    plan: Plan,
    /// The history up to the crash.
    before: History,
    image: DiskImage,
}

impl KeptFolder {
    fn read(folder: &Path) -> anyhow::Result<KeptFolder> {
        let file = folder.join(KEPT);
        let unreadable = |why: &dyn Display| usage(format!("{}: {why}", file.display()));

        let text = fs::read_to_string(&file).map_err(|why| unreadable(&why))?;
        let kept: KeptDisk = serde_json::from_str(&text).map_err(|why| unreadable(&why))?;
        let (plan, _) = resolve(UserOptions::read_recorded(&folder.join(OPTIONS))?)?;
        let before = History::open(&folder.join(WORKLOAD)).map_err(|why| unreadable(&why))?;
        let image = DiskImage::read(&trial::data_folders(folder, plan.system.nodes));
        let mut image = image.map_err(|why| unreadable(&format!("cannot read its disk: {why}")))?;
        // Restore the owners of files in containers. They are stored by relative paths.
        image.set_owners(
            &trial::data_folders(Path::new(""), plan.system.nodes),
            &kept.owners,
        );
        Ok(KeptFolder {
            kept,
            plan,
            before,
            image,
        })
    }
}

/// Restarts the nodes on the disk that was kept in this folder, up to `times` times or until a
/// violation shows.
pub fn replay(kept_in: &Path, out: Option<&Path>, times: u32) -> anyhow::Result<CrashReport> {
    let KeptFolder {
        kept,
        plan,
        before,
        image,
    } = KeptFolder::read(kept_in)?;
    let plan = enter_network(plan)?;
    // Ask for the right to give the nodes a new boot id, as a real power failure would.
    let rights = PrivateMachine::obtain_rights();

    let setup = CrashSetup {
        folder: prepare_folder(kept_in, &kept, &plan, out)?,
        plan,
        whole_cluster: None,
        // Use the disk model that the user chose for the original run.
        model: kept.asked,
        rights,
        time_budget: None,
    };
    let disk = TrialDisk {
        image,
        before: Some(before.clone()),
        node: kept.case.node,
        // Some damage shows only at the next recovery, so kill the nodes after their responses and
        // start them again.
        starts_twice: true,
        // The first start gets the system's full limit. Later ones get this many times as long as
        // the slowest so far.
        wait_factor: WAIT_FACTOR,
    };

    setup.with_cluster("stopping the nodes", |runtime, cluster, mut report| {
        // Note it if a node has asked for io_uring, which the harness blocks.
        let blocked_calls_note = cluster.recorder.refusal();
        report.notes.extend(blocked_calls_note.map(str::to_owned));
        // A replay builds no new disks, so it needs no recording.
        cluster.recorder.finish();
        // The writes and reads that follow each start.
        cluster.requests = kept.requests;

        for _ in 0..times {
            let Some(restart) = runtime.block_on(cluster.restart_on(&disk))? else {
                report.unknown = Some("interrupted".to_owned());
                break;
            };
            report.disks += 1;
            if let Some(violation) = report.judge(&cluster.plan, &before, &restart)? {
                report.add_replayed(kept.case, violation);
                break;
            }
        }
        Ok(report)
    })
}

/// Returns a folder without nodes in which the replay can run.
fn prepare_folder(
    kept_in: &Path,
    kept: &KeptDisk,
    plan: &Plan,
    out: Option<&Path>,
) -> anyhow::Result<RunFolder> {
    // Some stores save the path of their folder, so the disk goes back to its original folder if
    // possible.
    let is_in_place = kept_in.canonicalize()?.parent() == Some(&kept.run) && out.is_none();
    let folder = if is_in_place {
        RunFolder::open(&kept.run)?
    } else {
        let out = out.unwrap_or(Path::new(OUT));
        let name_suffix = BY_CRASHES;
        RunFolder::create_named(out, &plan.system.info.name, name_suffix)?
    };

    let _ = fs::remove_dir_all(folder.absolute().join("nodes"));
    Ok(folder)
}
