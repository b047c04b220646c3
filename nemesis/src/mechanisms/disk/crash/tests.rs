//! Tests the disks that each model allows after small scripts.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use expect_test::expect;

use super::{CallRecorder, CrashPlan, CrashState, DiskModel, Recording};
use crate::disk::calls::PAGE;

/// Records a script in a data folder below `folder`. A letter stands for a page, and the file `old`
/// holds `xx`.
fn record(folder: &Path, script: &str) -> Recording {
    let folders = vec![folder.join("data")];
    let (root, pages) = (&folders[0], |text: &str| {
        let pages = text.bytes().flat_map(|it| [it; PAGE as usize]);
        pages.collect::<Vec<u8>>()
    });
    fs::create_dir(root).unwrap();
    fs::write(root.join("old"), pages("xx")).unwrap();
    let recorder = CallRecorder::new(folders.clone()).unwrap();
    for line in script.split(", ") {
        let (words, mut recording) = (line.split(' ').collect::<Vec<_>>(), recorder.lock());
        let path = root.join(words[1]);
        let (id, began) = (
            recording.find(0, &path),
            recording.begin_call(0, line.into()),
        );
        let offset = || words[2].parse::<u64>().unwrap() * PAGE;
        match words[0] {
            "create" => {
                let id = recording.create(0o600);
                recording.set_names(0, &[(&path, Some(id))]);
            }
            "write" => recording.add_pages_in_advance(id.unwrap(), offset(), &pages(words[3])),
            "resize" => recording.resize(id.unwrap(), offset()),
            "rename" => recording.set_names(0, &[(&path, None), (&root.join(words[2]), id)]),
            "sync" => recording.sync(id, 0..u64::MAX, began),
            "sync-page" => recording.sync(id, offset()..offset() + PAGE, began),
            other => panic!("{other}"),
        }
    }
    recorder.end_start();
    recorder.lock().add_phase_end(0);
    recorder.finish()
}

/// Returns the files after a crash. `0` stands for a page of zeros, and `?` for a torn page.
fn files_after(recording: &Recording, crash: &CrashState) -> String {
    let folders = &recording.folders;
    recording.disk_after(crash).write(folders).unwrap();

    let letter = |page: &[u8]| match page[0] {
        first if page.iter().any(|it| *it != first) => '?',
        0 => '0',
        first => first as char,
    };
    let files = fs::read_dir(&folders[0]).unwrap().flatten().map(|file| {
        let bytes = fs::read(file.path()).unwrap();
        let text: String = bytes.chunks(PAGE as usize).map(letter).collect();
        format!("{}={text}", file.file_name().display())
    });
    Vec::from_iter(BTreeSet::from_iter(files)).join(" ")
}

/// Lists the disks at the end of a script, each with the first model that allows it.
fn disks(script: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let recording = record(folder.path(), script);
    let mut found = BTreeSet::new();
    for crash in CrashPlan::new(&recording, DiskModel::Posix, 1) {
        found.insert((crash.model, files_after(&recording, &crash)));
    }
    let mut seen = BTreeSet::new();
    let new = found.into_iter().filter(|it| seen.insert(it.1.clone()));
    new.map(|(model, disk)| format!("{model:?}: {disk}\n"))
        .collect()
}

#[test]
fn overwritten_pages_arrive_in_any_combination() {
    expect![[r#"
        Kill: old=ab
        Ext4: old=ax
        Ext4: old=xb
        Ext4: old=xx
        Posix: old=?b
        Posix: old=a?
    "#]]
    .assert_eq(&disks("write old 0 ab"));
}

#[test]
fn appended_pages_arrive_in_order_or_leave_zeros() {
    expect![[r#"
        Kill: old=xxab
        Ext4: old=xx
        Ext4: old=xxa
        Zeros: old=xx0
        Zeros: old=xx00
        Zeros: old=xx0b
        Zeros: old=xxa0
        Posix: old=xx?
        Posix: old=xxa?
    "#]]
    .assert_eq(&disks("write old 2 ab"));
}

#[test]
fn a_disk_without_its_zeros_keeps_all_other_damage() {
    let folder = tempfile::tempdir().unwrap();
    let script = "write old 2 ab, resize old 3, create id, write id 0 i, sync .";
    let recording = record(folder.path(), script);

    let mut changes = BTreeSet::new();
    for crash in CrashPlan::new(&recording, DiskModel::Zeros, 1) {
        let filled = recording.without_zeros(&crash);
        let [before, after] = [&crash, &filled].map(|it| files_after(&recording, it));
        changes.insert(format!("{before} -> {:?}: {after}\n", filled.model));
    }
    expect![[r#"
        id= old=xx0 -> Ext4: id= old=xxa
        id= old=xxa -> Ext4: id= old=xxa
        id=0 old=xx0 -> Kill: id=i old=xxa
        id=0 old=xxa -> Kill: id=i old=xxa
        id=i old=xx0 -> Kill: id=i old=xxa
        id=i old=xxa -> Kill: id=i old=xxa
    "#]]
    .assert_eq(&String::from_iter(changes));
}

#[test]
fn a_sync_of_a_range_covers_only_that_range() {
    expect![[r#"
        Kill: old=ab
        Ext4: old=xb
        Posix: old=?b
    "#]]
    .assert_eq(&disks("write old 0 ab, sync-page old 1"));
}

#[test]
fn a_new_file_needs_a_sync_of_its_folder_only_under_posix() {
    expect![[r#"
        Kill: new=a old=xx
        Posix: old=xx
    "#]]
    .assert_eq(&disks("create new, write new 0 a, sync new"));
    let synced = disks("create new, write new 0 a, sync new, sync .");
    assert_eq!(synced, "Kill: new=a old=xx\n");
}

#[test]
fn a_rename_can_be_lost_or_overtake_unsynced_data() {
    expect![[r#"
        Kill: old=a
        Ext4: new=a old=xx
        Posix: old=xx
    "#]]
    .assert_eq(&disks(
        "create new, write new 0 a, sync new, rename new old",
    ));
    expect![[r#"
        Kill: old=a
        Ext4: old=
        Zeros: old=0
        Posix: old=?
    "#]]
    .assert_eq(&disks("create new, write new 0 a, rename new old, sync ."));
}

#[test]
fn data_after_a_truncation_never_meets_the_data_before_it() {
    expect![[r#"
        Kill: old=a
        Ext4: old=
        Ext4: old=xx
        Zeros: old=0
        Posix: old=?
    "#]]
    .assert_eq(&disks("resize old 0, write old 0 a"));
}

#[test]
fn a_page_does_not_wait_for_its_file_to_grow() {
    expect![[r#"
        Kill: old=ax0
        Ext4: old=ax
        Ext4: old=xx
        Ext4: old=xx0
        Posix: old=?x0
    "#]]
    .assert_eq(&disks("resize old 3, write old 0 a"));
}

#[test]
fn a_page_does_not_wait_for_a_truncation_behind_it() {
    let disks = disks("resize old 1, write old 0 a");
    assert!(disks.contains("Ext4: old=ax\n"), "{disks}");
}

#[test]
fn either_half_of_a_write_can_arrive_alone_under_posix() {
    let folder = tempfile::tempdir().unwrap();
    let (folders, path) = (
        vec![folder.path().join("data")],
        folder.path().join("data/db"),
    );
    fs::create_dir(&folders[0]).unwrap();
    fs::write(&path, "xxxx").unwrap();
    let recorder = CallRecorder::new(folders.clone()).unwrap();
    {
        let mut recording = recorder.lock();
        let id = recording.find(0, &path).unwrap();
        recording.begin_call(0, "write".into());
        recording.add_pages_in_advance(id, 0, b"abcd");
        recording.add_phase_end(0);
    }
    let recording = recorder.finish();

    let mut found = BTreeSet::new();
    for crash in CrashPlan::new(&recording, DiskModel::Posix, 1) {
        recording.disk_after(&crash).write(&folders).unwrap();
        found.insert(fs::read_to_string(&path).unwrap());
    }
    assert_eq!(Vec::from_iter(found), ["abcd", "abxx", "xxcd", "xxxx"]);
}

#[test]
fn a_service_with_unsynced_changes_loses_power_at_the_syncs_of_others() {
    let folder = tempfile::tempdir().unwrap();
    let folders = ["queue", "db-1", "db-2"].map(|name| folder.path().join(name));
    let recorder = CallRecorder::new(folders.to_vec()).unwrap();
    recorder.end_start();

    let (queue, db, replica) = (0, 1, 2);
    for (node, text) in [
        (db, "sync early"),
        (queue, "create"),
        (replica, "create"),
        (db, "sync meanwhile"),
        (queue, "sync queue"),
        (db, "sync late"),
    ] {
        let mut recording = recorder.lock();
        let began = recording.begin_call(node, text.into());
        if text == "create" {
            let id = recording.create(0o600);
            recording.set_names(node, &[(&folders[node].join("new"), Some(id))]);
        } else {
            recording.sync(None, 0..u64::MAX, began);
        }
    }
    recorder.lock().add_phase_end(queue);
    let mut recording = recorder.finish();
    recording.add_points_at_foreign_syncs(&["queue", "db", "db"]);

    let plan = CrashPlan::new(&recording, DiskModel::Ext4, 1);
    let plan = plan.for_groups(&[vec![replica], vec![queue]]);
    let points = plan.points;
    let first_round = plan.take(points).map(|crash| {
        let next = &recording.calls[recording.next_real_call(crash.call)].text;
        (recording.calls[crash.call].node, &**next, crash.lost.len())
    });
    let mut first_round = Vec::from_iter(first_round);
    first_round[1..].sort_unstable();

    let expected = [
        (replica, "sync queue", 1),
        (queue, "", 0),
        (queue, "sync meanwhile", 1),
        (queue, "sync queue", 1),
    ];
    assert_eq!(first_round, expected);
}
