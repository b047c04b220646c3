//! Tests `crashes` and `adapter check` on a system of several services.
#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::{TestFolder, command, json};

/// The store of `adapter new`: `db` keeps the data, and `front` forwards requests to it. `migrate`
/// fails if it runs again, and `front` if it starts before `db` is ready.
const MANIFEST: &str = r#"
version = 1
name = "mine"
operations = ["read", "write"]
settings.server = "server.py"
client.command = ["python3", "-S", "{here}/driver.py"]
client.services = ["front"]

[service.db]
prepare = [["sh", "-c", "echo prepared > {data}/identity"]]
command = ["python3", "-S", "{here}/{set:server}", "n1", "{address}", "n1={address}", "{data}"]
ports = [7000]

[service.migrate]
command = ["mkdir", "migrated"]
depends-on = ["db"]
once = true

[service.front]
command = ["sh", "-c", """python3 -S -c 'import socket; socket.create_connection(("db", 7000))' &&
    exec python3 -S {here}/server.py n2 {address} n1=db {folder}"""]
depends-on = ["migrate"]
ports = [7000]
"#;

/// Returns the folder of the system. With `--set server=hasty.py`, its `db` never syncs.
fn create_system(folder: &Path) -> String {
    let mut new = command(&["adapter", "new", "mine"]);
    assert!(new.current_dir(folder).output().unwrap().status.success());

    let system = folder.join("mine");
    let server = fs::read_to_string(system.join("server.py")).unwrap();
    let hasty = server.replace("os.fsync(journal.fileno())", "");
    fs::write(system.join("hasty.py"), hasty).unwrap();
    fs::write(system.join("system.toml"), MANIFEST).unwrap();
    system.to_str().unwrap().to_owned()
}

fn crashes(system: &str, flags: &[&str]) -> (i32, Value) {
    let out = format!("{system}/runs");
    let words = ["crashes", system, "--seed", "1", "--writes", "3"];
    let (code, report, _) = json(&[&words, flags, &["--out", &out]].concat());
    (code, report)
}

#[test]
fn targets_of_crashes_must_be_lasting_services() {
    let folder = TestFolder::new();
    let system = create_system(folder.path());

    for (system, target, expected) in [
        (&*system, "frnt", "did you mean `front`?"),
        (&*system, "migrate", "runs only once"),
        ("raft", "db", "raft has no services"),
    ] {
        let (code, report, _) = json(&["crashes", system, "--targets", target]);
        assert_eq!(code, 254, "{report}");
        assert!(report["error"].to_string().contains(expected), "{report}");
    }
}

mod needs_switch {
    use super::*;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn services_restart_in_order_on_the_disks_of_those_that_write_files() {
        let folder = TestFolder::new();
        let system = create_system(folder.path());

        let (code, report) = crashes(&system, &["--one-round", "--jobs=2", "--nodes=front=2"]);
        assert_eq!(code, 0, "{report}");
        assert_eq!(report["nodes"], 3);
        let [db] = &report["services"].as_array().unwrap()[..] else {
            panic!("{report}");
        };
        assert_eq!(db["name"], "db");
        assert_eq!(db["crash_points"], db["all_crash_points"]);

        // A further cluster may come too late to help, but it must not fail.
        assert!(
            !report["notes"].to_string().contains("further cluster"),
            "{report}"
        );

        let (code, report) = crashes(&system, &["--targets", "front"]);
        assert_eq!(code, 2, "{report}");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_loss_is_reported_and_kept_under_the_name_of_its_service() {
        let folder = TestFolder::new();
        let system = create_system(folder.path());

        let flags = ["--one-round", "--keep-disks", "--set", "server=hasty.py"];
        let (code, report) = crashes(&system, &flags);
        assert_eq!(code, 1, "{report}");
        let case = &report["cases"][0];
        assert_eq!(case["service"], "db");
        assert!(case["crash"].to_string().contains("the power of db failed"));

        let kept = case["kept"].as_str().unwrap();
        assert!(Path::new(kept).join("nodes/db/data/identity").is_file());
        assert!(Path::new(kept).join("start-db.sh").is_file());
        assert_eq!(json(&["replay", kept]).0, 1);

        let excused = format!("{MANIFEST}[service.db.contract]\nstands.power-loss = 'none'\n");
        fs::write(format!("{system}/system.toml"), excused).unwrap();
        let (code, report) = crashes(&system, &flags);
        assert_eq!(code, 2, "{report}");
        assert_eq!(report["beyond_contract"], "power-loss of db");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn adapter_check_shows_pauses_and_kills_each_service() {
        let folder = TestFolder::new();
        let system = create_system(folder.path());

        let (code, report, stderr) = json(&["adapter", "check", &system]);
        assert_eq!(code, 0, "{report}{stderr}");

        let subjects_of = |step: &str| {
            let steps = report["steps"].as_array().unwrap().iter();
            let texts = steps.filter(|it| it["name"] == step);
            let subjects = texts.filter_map(|it| it["about"].as_str()?.split([' ', ':']).next());
            Vec::from_iter(subjects)
        };
        assert_eq!(subjects_of("service"), ["db", "migrate", "front"]);
        assert_eq!(subjects_of("pause"), ["db", "front"]);
        assert_eq!(subjects_of("kill"), ["db", "front"]);
    }
}
