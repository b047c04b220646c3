//! Tests undo logs, which keep only unsynced changes. An undo log follows scripts on real files,
//! next to the whole recording that `crashes` would make.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::super::write_back::HELD_MAX;
use super::*;
use crate::disk::crash::{CallRecorder, CrashPlan, DiskImage, InodeId};
use crate::rng::stream;

/// The number of bytes for each letter of a script. It is half a page, so that writes and
/// truncations also meet within a page.
const UNIT: u64 = PAGE / 2;

struct Store {
    _folder: tempfile::TempDir,
    data: PathBuf,
    undo_log: Recording,
    whole: CallRecorder,
}

fn expand(letters: &str) -> Vec<u8> {
    Vec::from_iter(letters.bytes().map(|it| [it; UNIT as usize])).concat()
}

impl Store {
    /// Runs a script on a folder whose file `a` holds `xxyy`.
    fn after(script: &str) -> Store {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        fs::create_dir(&data).unwrap();
        fs::write(data.join("a"), expand("xxyy")).unwrap();

        let mut store = Store {
            undo_log: Recording::new_undo_log(data.clone()),
            whole: CallRecorder::new(vec![data.clone()]).unwrap(),
            data,
            _folder: folder,
        };
        store.undo_log.open_undo_log();
        script.split(", ").for_each(|line| store.run(line));
        store
    }

    /// Runs one line of a script. Skips a call that would fail.
    fn run(&mut self, line: &str) {
        let words = Vec::from_iter(line.split(' '));
        let path = self.data.join(words[1]);
        if path.exists() == (words[0] == "create") || words.get(2) == Some(&words[1]) {
            return;
        }

        record(&mut self.undo_log, &words, &path);
        record(&mut self.whole.lock(), &words, &path);
        let file = File::options().write(true).open(&path);
        match words[0] {
            "create" => fs::write(&path, "").unwrap(),
            "write" => file
                .unwrap()
                .write_all_at(&expand(words[3]), offset(&words))
                .unwrap(),
            "resize" => file.unwrap().set_len(offset(&words)).unwrap(),
            "rename" => fs::rename(&path, self.data.join(words[2])).unwrap(),
            "delete" => fs::remove_file(&path).unwrap(),
            "restart" => self.undo_log.note_restart(),
            _ => {}
        }
        self.undo_log.limit_memory();
    }

    fn files(&self) -> String {
        let files = fs::read_dir(&self.data).unwrap().flatten().map(|file| {
            let bytes = fs::read(file.path()).unwrap();
            let letters = bytes
                .chunks(UNIT as usize)
                .map(|it| char::from(it[0].max(b'0')));
            format!(
                "{}={}",
                file.file_name().display(),
                String::from_iter(letters)
            )
        });
        Vec::from_iter(BTreeSet::from_iter(files)).join(" ")
    }

    fn lose_power(&mut self, seed: u64) -> DiskLoss {
        self.undo_log
            .lose_power(LossExtent::Drawn, &mut FaultRng(stream(seed, "test")))
            .unwrap()
    }
}

fn offset(words: &[&str]) -> u64 {
    words[2].parse::<u64>().unwrap() * UNIT
}

fn record(recording: &mut Recording, words: &[&str], path: &Path) {
    let began = recording.begin_call(0, String::new());
    let id = recording
        .find(0, path)
        .unwrap_or_else(|| recording.create(0o100_644));
    match words[0] {
        "create" => recording.set_names(0, &[(path, Some(id))]),
        "write" => {
            let (start, bytes) = (offset(words), expand(words[3]));
            recording.refresh(id, path);
            recording.back_up(id, path, start..start + bytes.len() as u64);
            recording.add_pages(id, start, &bytes);
        }
        "resize" => {
            recording.back_up_from(id, path, offset(words));
            recording.resize(id, offset(words));
        }
        "rename" => {
            let target = path.with_file_name(words[2]);
            if let Some(replaced) = recording.find(0, &target) {
                recording.back_up_from(replaced, &target, 0);
            }
            recording.set_names(0, &[(path, None), (&target, Some(id))]);
        }
        "delete" => {
            recording.back_up_from(id, path, 0);
            recording.set_names(0, &[(path, None)]);
        }
        "sync" => recording.sync(Some(id), 0..u64::MAX, began),
        "fail" => recording.drop_dirty_pages(id),
        "tear" => recording.tear_write(id, offset(words), expand(words[3])),
        _ => {}
    }
}

/// Lists the disks that power failures leave after a script.
fn disks(script: &str) -> String {
    let disks = (0..24).map(|seed| {
        let mut store = Store::after(script);
        assert_eq!(store.lose_power(seed).untested, None);
        store.files()
    });
    Vec::from_iter(BTreeSet::from_iter(disks)).join(" | ")
}

fn random_call(rng: &mut FaultRng) -> String {
    let file = rng.one_of(&["a", "b"]);
    let place = rng.below(6);
    match rng.below(10) {
        0 | 1 => format!("create {file}"),
        2 => format!("resize {file} {place}"),
        3 => format!("rename {file} {}", rng.one_of(&["a", "b"])),
        4 => format!("delete {file}"),
        5 => format!("sync {}", rng.one_of(&[file, "."])),
        6 => "restart .".to_owned(),
        _ => format!("write {file} {place} {}", rng.one_of(&["k", "l", "mn"])),
    }
}

#[test]
fn a_power_failure_leaves_a_disk_that_crashes_would_try() {
    let mut losses = 0;
    for seed in 0..300 {
        let mut rng = FaultRng(stream(seed, "script"));
        let script = Vec::from_iter((0..10).map(|_| random_call(&mut rng))).join(", ");
        let mut store = Store::after(&script);
        let folders = [store.data.clone()];
        store.whole.end_start();
        store.whole.lock().add_phase_end(0);
        let whole = store.whole.finish();

        let before = store.files();
        assert_eq!(store.lose_power(seed).untested, None, "{script}");
        let left = DiskImage::read(&folders).unwrap().fingerprints(&folders);

        let mut plan = CrashPlan::new(&whole, DiskModel::Ext4, seed);
        let is_tried = plan.any(|it| whole.disk_after(&it).fingerprints(&folders) == left);
        assert!(
            is_tried || !plan.is_exhaustive,
            "{script}: {}",
            store.files()
        );
        losses += usize::from(is_tried && store.files() != before);
    }
    assert!(losses > 150, "{losses}");
}

#[test]
fn only_a_sync_of_its_own_file_makes_data_safe() {
    assert_eq!(disks("write a 4 k, create b, sync b"), "a=xxyy b=");
    assert_eq!(disks("write a 4 k, restart ."), "a=xxyy");
    assert_eq!(disks("write a 4 k, restart ., sync a"), "a=xxyyk");
    assert_eq!(disks("create b, write b 0 k, rename b a, sync ."), "a=");
    assert_eq!(
        disks("create b, write b 0 k, sync b, rename b a"),
        "a=xxyy b=k"
    );
    assert_eq!(disks("delete a"), "a=xxyy");
}

#[test]
fn a_whole_loss_leaves_the_same_disk_with_every_seed() {
    let script = "write a 0 kk, write a 2 ll";
    assert_eq!(disks(script), "a=kkyy | a=xxll | a=xxyy");

    for seed in 0..24 {
        let (mut store, mut rng) = (Store::after(script), FaultRng(stream(seed, "test")));
        store
            .undo_log
            .lose_power(LossExtent::All, &mut rng)
            .unwrap();
        assert_eq!(store.files(), "a=xxyy");
    }
}

#[test]
fn a_failed_sync_drops_pages_until_they_are_written_again() {
    for (script, expected) in [
        ("write a 0 kk, fail a, sync a", "a=xxyy"),
        ("write a 0 kk, fail a, write a 2 ll, sync a", "a=xxll"),
        ("write a 4 kk, fail a, write a 6 ll, sync a", "a=xxyy00ll"),
        ("write a 4 kk, fail a, write a 6 ll, fail a", "a=xxyy"),
        ("write a 0 kk, fail a, write a 0 kk, sync a", "a=kkyy"),
        ("write a 0 kk, sync a, write a 0 ll, fail a", "a=kkyy"),
        ("write a 0 kk, fail a, resize a 1, sync a", "a=k"),
        ("write a 0 kk, fail a, restart .", "a=kkyy"),
    ] {
        assert_eq!(disks(script), expected, "{script}");
    }
}

#[test]
fn a_torn_write_leaves_its_beginning_unless_earlier_data_is_lost() {
    assert_eq!(disks("tear a 4 kl"), "a=xxyyk | a=xxyykl");
    assert!(disks("write a 4 k, tear a 5 l").starts_with("a=xxyy |"));

    let loss = Store::after("tear a 4 k").lose_power(1);
    assert!((1..UNIT).contains(&loss.data[0].bytes), "{loss:?}");
}

#[test]
fn an_overwrite_is_torn_only_between_pages() {
    assert_eq!(disks("tear a 0 kl"), "a=xxyy");
    assert_eq!(disks("tear a 1 klm"), "a=xkyy | a=xxyy");
}

#[test]
fn a_file_that_another_program_has_changed_stays_and_is_reported() {
    let mut store = Store::after("write a 0 k");
    fs::write(store.data.join("a"), expand("llll")).unwrap();

    let why = store.lose_power(1).untested.unwrap();
    assert_eq!(why, "a changed in a way that was not recorded");
    assert_eq!(store.files(), "a=llll");
}

/// Announces a copy into a file, or else its mapping by a process.
fn watch(store: &mut Store, name: &str, mapped_by: Option<u32>) -> InodeId {
    let path = store.data.join(name);
    let id = store.undo_log.find(0, &path).unwrap();
    store.undo_log.watch(0, id, name.to_owned(), &path).unwrap();
    store.undo_log.note_mapping(id, mapped_by);
    store.undo_log.limit_memory();
    id
}

#[test]
fn a_file_stays_watched_while_its_mapping_may_be_on_its_way_or_inherited() {
    let mut store = Store::after("create b, create c, create d");
    // This process has mapped nothing yet, and no process has the highest id.
    let (living, ended) = (std::process::id(), i32::MAX as u32);
    let ids = [("d", living), ("c", ended), ("b", living), ("a", living)]
        .map(|(name, process)| watch(&mut store, name, Some(process)));

    let are_watched = ids.map(|id| store.undo_log.watched.contains_key(&id));
    assert_eq!(are_watched, [false, true, true, true]);
}

#[test]
fn a_copy_that_was_too_large_to_follow_is_reported_after_a_restart() {
    let mut store = Store::after("sync a");
    watch(&mut store, "a", None);
    fs::write(store.data.join("a"), vec![b'k'; READ_MAX as usize + 1]).unwrap();
    store.run("restart .");

    let why = store.lose_power(1).untested.unwrap();
    assert!(why.starts_with("a has more than 16 MiB"), "{why}");
}

#[test]
fn memory_does_not_grow_with_synced_or_deleted_data() {
    let mut store = Store::after("sync a");
    for round in 0..600 {
        let script = format!("write a {round} k, sync a, create b, write b 0 l, sync b, delete b");
        script.split(", ").for_each(|line| store.run(line));
    }

    let files = &store.undo_log.latest.inodes.by_id;
    let pages: usize = files.values().map(|file| file.pages.len()).sum();
    let counts = [files.len(), pages, store.undo_log.steps.len()];
    assert!(counts.iter().all(|count| *count < 200), "{counts:?}");
}

#[test]
fn a_busy_file_without_syncs_reaches_the_disk_and_a_quiet_one_does_not() {
    let mut store = Store::after("create b, write b 0 k");
    for _ in 0..HELD_MAX / 16 {
        store.run(&format!("write a 0 {}", "k".repeat(18)));
        store.run(&format!("write a 0 {}", "l".repeat(18)));
    }
    assert!(store.undo_log.steps.len() < HELD_MAX / 2);

    let quiet = store.undo_log.find(0, &store.data.join("b")).unwrap();
    assert_eq!(store.undo_log.first.inodes[quiet].size, 0);
}

#[test]
fn a_power_failure_leaves_each_file_with_the_time_of_its_content() {
    let long_ago = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1000);
    for script in [
        "write a 0 zz",
        "resize a 0",
        "delete a",
        "rename a b",
        "create b",
    ] {
        let mut store = Store::after("sync a");
        let paths = [store.data.join("a"), store.data.clone()];
        for path in &paths {
            File::open(path).unwrap().set_modified(long_ago).unwrap();
        }
        store.undo_log.close_undo_log();
        store.undo_log.open_undo_log();

        store.run(script);
        let mut rng = FaultRng(stream(1, "test"));
        store
            .undo_log
            .lose_power(LossExtent::All, &mut rng)
            .unwrap();
        let times = paths.map(|path| path.metadata().unwrap().modified().unwrap());
        assert_eq!(times, [long_ago; 2], "{script}");
    }
}
