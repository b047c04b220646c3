//! Tests `tribunal crashes`, on stores that are correct and on stores with one mistake each.
#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::{TestFolder, command, is_invalid, json, json_until, note_repetition};

const SNAPSHOT_STORE: &str = include_str!("crashes.py");
const LOG_STORE: &str = include_str!("crashes_log.py");
const TIMES_STORE: &str = include_str!("crashes_times.py");
const QUEUE_STORE: &str = include_str!("crashes_queue.py");

/// Creates the store of `adapter new`, or a store with this server and this way to keep data.
/// Returns the words of a `crashes` on it.
fn set_up(folder: &Path, store: Option<(&str, &str)>) -> Vec<String> {
    let system = folder.join("mine");
    if !system.exists() {
        let new = command(&["adapter", "new", "mine"])
            .current_dir(folder)
            .output();
        assert!(new.unwrap().status.success());
    }
    if let Some((server, way)) = store {
        fs::write(system.join("server.py"), server).unwrap();
        let manifest = format!(
            "version = 1\nname = 'mine'\noperations = ['read', 'write', 'txn', 'send', 'poll', 'enqueue', 'dequeue']\nlevel = 'serializable'\n\
             node.command = ['python3', '-S', '{{here}}/server.py', '{{address}}', '{{data}}', '{way}']\n\
             node.ports = [7000]\nclient.command = ['python3', '-S', '{{here}}/driver.py']\n"
        );
        fs::write(system.join("system.toml"), manifest).unwrap();
    }

    let (system, out) = (system.to_str().unwrap(), folder.join("runs"));
    let words = [
        "crashes",
        system,
        "--seed",
        "1",
        "--writes",
        "2",
        "--out",
        out.to_str().unwrap(),
    ];
    words.map(str::to_owned).to_vec()
}

fn set_writes(words: &mut [String], count: u32) {
    let flag = words.iter().position(|word| word == "--writes").unwrap();
    words[flag + 1] = count.to_string();
}

fn run(words: &[String], flags: &[&str]) -> (i32, Value) {
    let words = Vec::from_iter(words.iter().map(String::as_str));
    let (code, report, stderr) = json(&[&words, flags].concat());
    assert!(code < 3, "{report}{stderr}");
    (code, report)
}

/// Crashes the workload of `crashes.py` with this way to keep data, or of the store of `adapter new`.
fn crashes(folder: &Path, way: Option<&str>, flags: &[&str]) -> (i32, Value) {
    let words = set_up(folder, way.map(|way| (SNAPSHOT_STORE, way)));
    run(&words, &[flags, &["--workload-only"]].concat())
}

fn verdict(way: &str, flags: &[&str]) -> (i32, Value) {
    crashes(TestFolder::new().path(), Some(way), flags)
}

/// Runs `crashes` on `crashes_log.py`.
fn log_verdict(way: &str, flags: &[&str]) -> (i32, Value) {
    let folder = TestFolder::new();
    run(&set_up(folder.path(), Some((LOG_STORE, way))), flags)
}

/// The flag that ends the search once each crash point has had the disk that loses all unsynced
/// data.
const ONE_ROUND: &[&str] = &["--one-round"];

fn are_valid(ways: &[&str]) {
    for way in ways.iter().copied() {
        let (code, report) = verdict(way, &[]);
        let is_exhaustive = Value::from(["rename", "dsync", "unlinked"].contains(&way));
        assert_eq!(code, 0, "{way}: {report}");
        assert_eq!(report["is_exhaustive"], is_exhaustive, "{way}");
        assert_eq!(
            report["disks"].as_u64().map(|it| it >= 3),
            Some(true),
            "{report}"
        );
    }
}

#[test]
fn a_write_after_its_answer_is_lost_in_a_kill() {
    let folder = TestFolder::new();
    let mut words = set_up(folder.path(), Some((SNAPSHOT_STORE, "late")));
    let flags = ["--kill", "--workload-only"];
    let (mut code, mut report) = run(&words, &flags);

    // A write is held back for 5 ms. On a busy host, many responses need longer to reach the
    // history.
    if code == 0 {
        note_repetition("few --writes");
        set_writes(&mut words, 40);
        (code, report) = run(&words, &flags);
    }
    assert_eq!(
        (code, &report["cases"][0]["model"]),
        (1, &"kill".into()),
        "{report}"
    );
}

fn lacks_namespaces(report: &Value) -> bool {
    report["notes"].to_string().contains("no namespaces")
}

#[test]
fn a_call_that_cannot_be_recorded_is_named() {
    let (code, report) = log_verdict("passing-file", ONE_ROUND);
    assert!(
        code == 2 && report["reason"].to_string().contains("`delete passing`"),
        "{report}"
    );

    let folder = TestFolder::new();
    let words = set_up(folder.path(), Some((LOG_STORE, "io-uring")));
    let (code, report, _) = json(&Vec::from_iter(words.iter().map(String::as_str)));
    assert!(
        code == 254 && report["error"].to_string().contains("refused io_uring"),
        "{report}"
    );
}

#[test]
fn a_recovery_that_fails_with_nothing_lost_is_blamed_and_no_write() {
    let (code, report) = log_verdict("never-recovers", &[]);

    let case = &report["cases"][0];
    assert_eq!((code, &report["disks"]), (1, &1.into()), "{report}");
    assert!(
        case["model"] == "kill" && case["calls"] == serde_json::json!([]),
        "{case}"
    );
}

/// Crashes queues that do not sync the operation with this name.
fn queue_verdict(unsynced: &str, flags: &[&str]) -> (i32, Value) {
    let folder = TestFolder::new();
    let mut words = set_up(folder.path(), Some((QUEUE_STORE, unsynced)));
    // Enough writes for a dequeue that finds an element.
    set_writes(&mut words, 8);
    run(
        &words,
        &[&["--workload", "total-queue"], ONE_ROUND, flags].concat(),
    )
}

/// Runs `crashes` on `crashes_log.py`, with an extra line that makes the store hang. Repeats the
/// command with a longer `--for` until it has come far enough.
fn hanging_verdict(way: &str, hang: [&str; 2], is_enough: fn(&Value) -> bool) -> (i32, Value) {
    let [before, line] = hang;
    assert!(LOG_STORE.contains(before));
    let server = format!(
        "import time\n{}",
        LOG_STORE.replace(before, &format!("{line}\n{before}"))
    );
    let folder = TestFolder::new();
    let words = set_up(folder.path(), Some((&server, way)));

    let manifest = folder.path().join("mine/system.toml");
    let limits = "limits.start = '1h'\nlimits.restart = '1h'\n";
    fs::write(&manifest, fs::read_to_string(&manifest).unwrap() + limits).unwrap();

    let words = Vec::from_iter(words.iter().map(String::as_str));
    let (code, report, stderr) = json_until(&words, ("--for", 2), is_enough);
    assert!(code < 3, "{report}{stderr}");
    (code, report)
}

#[test]
fn power_failures_are_refused_on_a_disk_in_memory() {
    let folder = TestFolder::new();
    let system = set_up(folder.path(), None).swap_remove(1);
    let out = tempfile::tempdir_in("/dev/shm").unwrap();
    let out = ["--out", out.path().to_str().unwrap()];

    let (code, _, stderr) = json(&[&["crashes", &system][..], &out].concat());
    assert_eq!(code, 254, "{stderr}");
    assert!(stderr.contains("is in memory"), "{stderr}");
}

mod needs_switch {
    use std::process::Command;

    use super::*;
    use crate::support::done;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_full_disk_is_no_failure_of_the_harness() {
        for size in ["16k", "64k", "128k"] {
            let folder = TestFolder::new();
            let script = format!(
                r#"mount -t tmpfs -o size={size} none "$1" && exec "$0" crashes raft --writes 400 --out "$1""#
            );
            let mut unshare = Command::new("unshare");
            unshare.args(["--mount", "--map-root-user", "sh", "-c", &script]);
            unshare
                .arg(env!("CARGO_BIN_EXE_tribunal"))
                .arg(folder.path());

            let done = done(&unshare.output().unwrap());
            assert_eq!(done.code, 254, "{size}: {}{}", done.stdout, done.stderr);
        }
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_store_that_goes_by_the_metadata_of_its_files_is_valid() {
        for way in ["descriptor", "path", "write", "permissions"] {
            let folder = TestFolder::new();
            let mut words = set_up(folder.path(), Some((TIMES_STORE, way)));
            set_writes(&mut words, 4);

            let (code, report) = run(&words, &["--workload-only", "--one-round"]);
            assert_eq!(code, 0, "{way}: {report}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_time_limit_keeps_a_violation_that_it_leaves_no_time_to_confirm() {
        // The first restart has forgotten the log at its second start, and later starts hang.
        let counts = "open('../starts', 'a').write('x')\n\
                      time.sleep(3600 if os.path.getsize('../starts') > 3 else 0)";
        let (code, report) =
            hanging_verdict("forgets-at-start", ["end = len(text)", counts], is_invalid);

        let notes = report["notes"].to_string();
        assert!(
            code == 1 && notes.contains("the time was up: a case was seen only once"),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_store_that_syncs_in_any_correct_way_is_valid() {
        are_valid(&["map", "dsync", "unlinked"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_sync_that_linux_refuses_or_ignores_makes_nothing_safe() {
        for way in [
            "msync-unaligned",
            "fsync-o-path",
            "syncfs-elsewhere",
            "failed-dsync",
        ] {
            let (code, report) = log_verdict(way, ONE_ROUND);
            assert_eq!(
                (code, &report["cases"][0]["model"]),
                (1, &"ext4".into()),
                "{way}: {report}"
            );
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn rare_ways_to_store_data_are_recorded() {
        for way in ["splice-dsync", "msync-renamed", "tmpfile", "attribute"] {
            let (code, report) = log_verdict(way, ONE_ROUND);
            assert_eq!(code, 0, "{way}: {report}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_recovery_that_leaves_a_torn_record_in_its_log_is_found() {
        let folder = TestFolder::new();
        assert_eq!(crashes(folder.path(), None, &["--kill"]).0, 0);
        let server = folder.path().join("mine/server.py");
        let text = fs::read_to_string(&server).unwrap();
        let text = text.replace(r#".partition("\0")[0]"#, "");
        fs::write(server, text.replace("journal.truncate(len(whole))", "")).unwrap();
        let (_, report) = crashes(folder.path(), None, &[]);
        let says = report["cases"][0]["says"].as_str().unwrap_or_default();
        assert!(
            says.starts_with("One restart later: n1 does not start"),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_refusal_after_a_crash_of_the_first_start_is_reported_and_not_counted() {
        let folder = TestFolder::new();
        let (code, report) = run(&set_up(folder.path(), Some((SNAPSHOT_STORE, "dsync"))), &[]);

        let case = &report["cases"][0];
        assert!(
            code == 0 && case["phase"] == "first-start" && case["is_counted"] == false,
            "{report}"
        );
        assert_eq!(case["excuse"], "nothing-acknowledged", "{report}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn zeros_excuse_a_refusal_only_if_the_node_serves_without_them() {
        let (code, report) = log_verdict("refuses-zeros", &["--workload-only"]);
        let excuse = &report["cases"][0]["excuse"];
        assert_eq!((code, excuse), (0, &"zeros".into()), "{report}");

        let (code, report) = log_verdict("unsynced-id", ONE_ROUND);
        let case = &report["cases"][0];
        assert_eq!((code, &case["model"]), (1, &"ext4".into()), "{report}");
        assert!(case["says"].to_string().contains("no id"), "{case}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_regular_register_must_keep_its_acknowledged_writes() {
        for (way, expected) in [("plain", 0), ("syncfs-elsewhere", 1)] {
            let folder = TestFolder::new();
            let words = set_up(folder.path(), Some((LOG_STORE, way)));
            let manifest = folder.path().join("mine/system.toml");
            let text = fs::read_to_string(&manifest).unwrap();
            fs::write(&manifest, text + "spec = 'regular'\n").unwrap();

            let (code, report) = run(&words, ONE_ROUND);
            assert_eq!(code, expected, "{way}: {report}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_kept_disk_on_which_the_node_does_not_start_gives_the_same_result_again() {
        let folder = TestFolder::new();
        let (code, report) = crashes(folder.path(), Some("rename-before-data"), &["--keep"]);
        let case = &report["cases"][0];
        let says = case["says"].as_str().unwrap();
        assert!(
            code == 1 && says.contains("does not start") && says.contains("JSONDecodeError"),
            "{report}"
        );
        let kept = case["kept"].as_str().unwrap();
        let (code, again, stderr) = json(&["replay", kept]);
        assert_eq!(
            (code, &again["cases"][0]["says"]),
            (1, &case["says"]),
            "{stderr}"
        );
        let script = std::process::Command::new("sh")
            .arg(format!("{kept}/start-n1.sh"))
            .output();
        assert!(String::from_utf8_lossy(&script.unwrap().stderr).contains("JSONDecodeError"));
        // The result comes from the disk, and not from the earlier finding.
        fs::write(format!("{kept}/nodes/1/data/db"), "{}").unwrap();
        let (_, again, stderr) = json(&["replay", kept]);
        assert!(
            again["disks"] == 1 && !again.to_string().contains("does not start"),
            "{again}{stderr}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_recovery_that_rewrites_its_log_in_place_loses_it_in_a_second_crash() {
        let (code, report) = log_verdict("rewrites-in-place", &[]);

        let case = &report["cases"][0];
        assert!(code == 1 && case["phase"] == "recovery", "{report}");
        assert!(
            case["recovery"]["calls"]
                .to_string()
                .contains("set the size of log to 0"),
            "{case}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_rename_without_a_sync_of_its_folder_loses_a_commit_at_any_level() {
        let (code, report) = verdict("rename-without-folder", &["--workload", "list-append"]);
        let case = &report["cases"][0];
        assert_eq!((code, &case["model"]), (1, &"ext4".into()), "{report}");
        assert!(
            case["says"].as_str().unwrap().contains("stale read"),
            "{case}"
        );
        assert!(
            case["calls"]
                .to_string()
                .contains(r#"["lost","rename new to db"]"#),
            "{case}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_node_keeps_its_umask_and_sees_no_eintr() {
        for way in ["umask", "signals"] {
            let (code, report) = log_verdict(way, ONE_ROUND);
            assert_eq!(code, 0, "{way}: {report}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn further_clusters_find_the_paths_and_addresses_of_the_first() {
        let folder = TestFolder::new();
        let (code, report) = run(
            &set_up(folder.path(), Some((LOG_STORE, "own-path"))),
            &["--jobs", "3"],
        );

        let jobs = if lacks_namespaces(&report) { 1 } else { 3 };
        assert_eq!((code, &report["jobs"]), (0, &jobs.into()), "{report}");
        assert!(
            !Path::new(report["run"].as_str().unwrap())
                .join("job-2")
                .exists()
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_built_in_cluster_with_several_clients_is_valid() {
        let out = TestFolder::new();
        let words =
            "crashes two-phase --nodes 2 --concurrency 3 --writes 2 --one-round --seed 1 --out";
        let words: Vec<_> = words.split(' ').chain(out.path().to_str()).collect();
        let (code, report, stderr) = json(&words);
        assert!(
            code == 0 && report["crash_points"].as_u64() > Some(4),
            "{report}{stderr}"
        );
        let version = concat!("tribunal ", env!("CARGO_PKG_VERSION"));
        assert_eq!(report["program"]["version"], version);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_power_failure_changes_the_boot_id_and_a_kill_does_not() {
        let (code, report) = log_verdict("boot-id", ONE_ROUND);
        assert_eq!(code, i32::from(lacks_namespaces(&report)), "{report}");

        let (_, report) = log_verdict("boot-id", &["--kill"]);
        assert!(
            report["cases"][0]["says"]
                .to_string()
                .contains("the same boot"),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_queue_may_lose_only_the_element_of_a_dequeue_that_the_crash_cut_off() {
        // A kill between the write of a dequeue and its response takes the element away.
        let (code, report) = queue_verdict("nothing", &["--kill"]);
        assert_eq!(code, 0, "{report}");

        let (code, report) = queue_verdict("enqueue", &[]);
        let property = &report["cases"][0]["witness"]["property"];
        assert_eq!((code, property), (1, &"lost".into()), "{report}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_store_that_syncs_correctly_is_valid() {
        are_valid(&["rename"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_violation_is_reported_once_with_its_file_and_a_suite_gets_the_reason() {
        let folder = TestFolder::new();
        let mut words = set_up(folder.path(), Some((LOG_STORE, "syncfs-elsewhere")));
        words.extend(ONE_ROUND.iter().map(|word| word.to_string()));

        let output = command(&[]).args(&words).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(
            text.contains("`log`: 2 writes since its last sync; 2 lost"),
            "{text}"
        );
        assert_eq!(text.matches("Seen ").count(), 1, "{text}");

        let suite = format!("[[entry]]\nname = 'mine'\nexpected = 'valid'\ncommand = {words:?}\n");
        fs::write(folder.path().join("suite.toml"), suite).unwrap();
        let mut run_suite = command(&["suite", "suite.toml", "--junit", "junit.xml"]);
        let output = run_suite.current_dir(folder.path()).output().unwrap();
        let junit = fs::read_to_string(folder.path().join("junit.xml")).unwrap_or_default();
        assert!(
            junit.contains("A lost write") && junit.contains("the power of n1 failed"),
            "{junit}{output:?}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn memory_that_is_never_synced_survives_a_kill_and_no_power_failure() {
        let (code, report) = verdict("map-unsynced", &["--kill"]);
        assert_eq!(code, 0, "{report}");
        let (code, report) = verdict("map-unsynced", &[]);
        assert_eq!(code, 1, "{report}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn without_a_complete_recording_the_verdict_is_unknown() {
        for (way, reason) in [
            ("memory", "no node changed a file"),
            ("unseen", "was not recorded"),
            ("moved-in", "was not recorded"),
        ] {
            let (code, report) = verdict(way, &[]);
            assert!(
                code == 2 && report["reason"].as_str().unwrap().contains(reason),
                "{report}"
            );
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_loss_that_comes_only_after_the_second_kill_is_reported_as_such() {
        let (code, report) = log_verdict("forgets-at-start", ONE_ROUND);

        let case = &report["cases"][0];
        assert!(
            code == 1 && case["is_after_second_kill"] == true && case["model"] == "kill",
            "{report}"
        );
    }
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_new_file_without_a_sync_of_its_folder_is_lost_only_under_posix() {
        let folder = TestFolder::new();
        set_up(folder.path(), None);
        let server = folder.path().join("mine/server.py");
        let correct = fs::read_to_string(&server).unwrap();
        let unsynced = correct.replace("os.fsync(os.open(data, os.O_RDONLY))", "pass");
        assert_ne!(unsynced, correct);
        fs::write(server, unsynced).unwrap();

        let (code, report) = crashes(folder.path(), None, &[]);
        assert_eq!(code, 0, "{report}");
        let (code, report) = crashes(folder.path(), None, &["--disk", "posix"]);
        assert_eq!(
            (code, &report["cases"][0]["model"]),
            (1, &"posix".into()),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_log_is_read_to_its_end_although_polls_are_bounded() {
        for (way, expected) in [("plain", 0), ("hides-second", 1), ("ends-early", 1)] {
            let folder = TestFolder::new();
            let mut words = set_up(folder.path(), Some((LOG_STORE, way)));
            // Enough messages for a log to have a middle.
            set_writes(&mut words, 14);

            let (code, report) = run(&words, &[&["--workload", "log"], ONE_ROUND].concat());
            assert_eq!(code, expected, "{way}: {report}");
        }
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn the_time_limit_ends_a_first_start() {
        let (code, report) =
            hanging_verdict("plain", ["end = len(text)", "time.sleep(3600)"], |_| true);
        let reason = report["reason"].as_str().unwrap_or_default();
        assert!(
            code == 2 && reason.contains("all crash points are untried; try --for "),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn the_time_limit_ends_a_recovery_and_counts_the_crash_points() {
        let hang = ["end = len(text)", "time.sleep(0 if is_new else 3600)"];
        let is_recorded = |report: &Value| report["untried"]["crash_points"].is_u64();
        let (code, report) = hanging_verdict("plain", hang, is_recorded);

        let points = report["untried"]["crash_points"].as_u64().unwrap();
        let expected = format!("the time was up with {points} crash points untried; try --for ");
        let reason = report["reason"].as_str().unwrap_or_default();
        assert!(
            code == 2 && points >= 3 && reason.starts_with(&expected),
            "{report}"
        );
        assert!(report["untried"]["seconds_needed"].as_f64() > report["seconds"].as_f64());
    }
}
