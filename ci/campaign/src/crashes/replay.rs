//! `tribunal replay DIR/disk-1`: checks one finding of `tribunal crashes` again, for example after
//! a fix.
//!
//! A *disk* is the nodes' files after a simulated crash. With `--keep-disks`, `crashes` saves each
//! disk that showed a violation, with the history up to its crash. A replay starts the nodes on
//! those files, sends the same requests as then, and checks the responses against that history.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use tribunal_cluster::{NetUse, prepare_machine};
use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{DiskImage, PrivateMachine};
use tribunal_plan::folder::{BY_CRASHES, RunFolder};
use tribunal_plan::{Plan, UserOptions};
use tribunal_report::files::OUT;
use tribunal_terminal::exit::usage;

use super::kept_disk::{KEPT, KeptDisk, OPTIONS, WORKLOAD};
use super::report::CrashReport;
use super::setup::{CrashSetup, resolve};
use super::trial::{self, TrialDisk, WAIT_FACTOR};

/// The contents of a folder such as `DIR/disk-1`, in which `--keep-disks` has saved a disk.
struct KeptFolder {
    /// The description of the crash and its violation, from `crash.json`.
    kept: KeptDisk,
    /// The system and the workload, from the options of the original run.
    plan: Plan,
    /// The history up to the crash.
    before: History,
    /// The files of the nodes.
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

        // The user owns all saved files, so `kept.owners` lists their owners inside containers. Its
        // paths are relative to `folder`.
        let relative_data_folders = trial::data_folders(Path::new(""), plan.system.nodes);
        image.set_owners(&relative_data_folders, &kept.owners);
        Ok(KeptFolder {
            kept,
            plan,
            before,
            image,
        })
    }
}

/// Restarts the nodes on the disk in `disk_folder`, up to `times` times or until a violation shows.
/// `out` is the folder for new runs, if the user has named one.
pub fn replay(disk_folder: &Path, out: Option<&Path>, times: u32) -> anyhow::Result<CrashReport> {
    let KeptFolder {
        kept,
        plan,
        before,
        image,
    } = KeptFolder::read(disk_folder)?;
    let plan = prepare_machine(plan, NetUse::Crashes)?;
    // Ask for the right to give the nodes a new boot id, as a real power failure would.
    let rights = PrivateMachine::obtain_rights();

    let setup = CrashSetup {
        folder: prepare_folder(disk_folder, &kept, &plan, out)?,
        plan,
        // The disk fixes the number of nodes, so there is no larger cluster to fall back on.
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
        // The first start may take all of the system's `limits.restart`. To save time, later starts
        // time out after this multiple of the slowest start so far.
        wait_factor: WAIT_FACTOR,
    };

    let on_interrupt = "stopping the nodes";
    setup.with_cluster(on_interrupt, |runtime, cluster, mut report| {
        // The harness blocks io_uring, because it cannot record such writes. Tell the user if a
        // node has asked for it.
        let blocked_calls_note = cluster.recorder.refusal();
        report.notes.extend(blocked_calls_note.map(str::to_owned));
        // A replay builds no new disks, so stop recording the nodes' file operations.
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

/// Chooses the run folder of the replay, and deletes any files of nodes in it.
fn prepare_folder(
    disk_folder: &Path,
    kept: &KeptDisk,
    plan: &Plan,
    out: Option<&Path>,
) -> anyhow::Result<RunFolder> {
    // Some stores save the path of their data folder. So use the folder of the original run, unless
    // the disk was moved out of it, or the user has asked for another.
    let is_in_place = disk_folder.canonicalize()?.parent() == Some(&kept.run) && out.is_none();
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
