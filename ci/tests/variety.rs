//! Tests large values, maintenance, bursts of contention, watches and swarms, on a store with
//! mistakes that need them.
#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::{TestFolder, command, done, is_invalid, json, json_until};

const MANIFEST: &str = r#"
version = 1
name = "mine"
nodes = 1
operations = ["read", "write", "store", "erase", "watch", "compact"]

[node]
command = ["python3", "-S", "{here}/server.py", "{address}", "{data}", "{set:mistake}"]
ports = [7000]

[maintenance]
rewrite = ["bash", "-c", "exec 3<>/dev/tcp/{address}/{set:port}; echo '[\"rewrite\",0,0]' >&3; read -r <&3"]

[settings]
mistake = "none"
port = "7000"

[client]
command = ["python3", "-S", "{here}/driver.py"]
large-values = true
workloads = ["register", "watch"]
"#;

struct Store {
    folder: TestFolder,
    system: String,
    out: String,
}

impl Store {
    fn new() -> Store {
        let folder = TestFolder::new();
        let system = new_system(folder.path(), &[]);
        fs::write(format!("{system}/server.py"), include_str!("variety.py")).unwrap();
        fs::write(format!("{system}/system.toml"), MANIFEST).unwrap();
        let out = format!("{system}/runs");
        Store {
            folder,
            system,
            out,
        }
    }

    fn words<'a>(&'a self, command: &'a str, flags: &'a str) -> Vec<&'a str> {
        let mut words = vec![command, &self.system, "--seed", "1", "--out", &self.out];
        words.extend(flags.split_whitespace());
        words
    }

    /// Returns the report of a run without faults, which must have the exit code `expected`.
    fn run(&self, flags: &str, expected: i32) -> Value {
        let flags = format!("--faults none {flags}");
        let is_enough = |report: &Value| expected == 0 || is_invalid(report);
        let (code, report, stderr) =
            json_until(&self.words("run", &flags), ("--time", 1), is_enough);
        assert_eq!(code, expected, "{flags}: {stderr}{report}");
        report
    }

    fn edit_manifest(&self, from: &str, to: &str) {
        let path = self.folder.path().join("mine/system.toml");
        fs::write(path, MANIFEST.replace(from, to)).unwrap();
    }
}

/// Runs `adapter new mine`, and returns the new folder.
pub fn new_system(folder: &Path, flags: &[&str]) -> String {
    let words = [&["adapter", "new", "mine"], flags].concat();
    let created = done(&command(&words).current_dir(folder).output().unwrap());
    assert_eq!(created.code, 0, "{}", created.stderr);
    folder.join("mine").to_str().unwrap().to_owned()
}

#[test]
fn maintenance_that_never_works_is_an_error() {
    let store = Store::new();
    // The command is repeated for as long as a restart may take.
    let manifest = format!("{MANIFEST}[limits]\nrestart = '500ms'");
    fs::write(format!("{}/system.toml", store.system), manifest).unwrap();
    let (code, _, stderr) = json(&store.words("run", "--faults none --set port=7001"));
    assert_eq!(code, 254, "{stderr}");
    assert!(stderr.contains("`rewrite` under [maintenance]"), "{stderr}");
}

#[test]
fn a_copy_of_a_shipped_system_has_its_driver_and_the_new_name() {
    let folder = TestFolder::new();
    let system = new_system(folder.path(), &["--from", "galera"]);
    let read = |name| fs::read_to_string(format!("{system}/{name}")).unwrap();

    assert!(read("system.toml").contains("\nname = \"mine\"\n"));
    assert!(read("driver.py").contains("pymysql"));
    assert!(read("start.sh").contains("--wsrep-new-cluster"));
}

#[test]
fn a_missing_module_of_a_driver_is_named_with_its_package() {
    let store = Store::new();
    let fields = "modules = ['no_such_module']\nneeds = 'pip install it'";
    store.edit_manifest("large-values = true", fields);
    let (code, _, stderr) = json(&store.words("run", ""));

    assert_eq!(code, 254, "{stderr}");
    assert!(stderr.contains("no_such_module"), "{stderr}");
    assert!(stderr.contains("pip install it"), "{stderr}");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn crashes_reach_the_syncs_of_maintenance() {
        let store = Store::new();
        let code_with = |flags: &str| {
            let flags = format!("--writes 2 --sizes small --workload-only {flags}");
            json(&store.words("crashes", &flags)).0
        };

        assert_eq!(code_with("--set mistake=rewrites-without-sync"), 1);
        assert_eq!(code_with(""), 0);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn maintenance_is_on_the_timeline() {
        let store = Store::new();
        let report = store.run("--sizes small", 0);
        let first = &report["maintenance"][0]["executions"][0];
        assert_eq!((&first["node"], &first["ok"]), (&"n1".into(), &true.into()));

        let page = fs::read_to_string(report["page"].as_str().unwrap()).unwrap();
        assert!(page.contains(r#""maintenance":[{"name":"rewrite","node":"n1""#));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn pressure_comes_first_and_is_judged() {
        let report = Store::new().run("--pressure 1s --sizes small", 0);
        let mut phases = report["phases"].as_array().unwrap().iter();
        let pressure = phases.find(|it| it["phase"] == "pressure");
        assert!(
            pressure.is_some_and(|it| it["ok"].as_u64() > Some(0)),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_soak_finds_what_needs_another_workload_and_replay_repeats_the_choice() {
        let store = Store::new();
        let words = store.words(
            "soak",
            "--faults none --time 1s --set mistake=drops-erasures",
        );
        let (code, summary, stderr) = json_until(&words, ("--for", 5), is_invalid);
        assert_eq!(code, 1, "{stderr}{summary}");
        let totals = &summary["totals"];
        assert!(totals["operations"].as_u64() > Some(0), "{summary}");
        assert!(totals["seconds_under_load"].as_f64() < totals["seconds"].as_f64());

        let runs = fs::read_dir(&store.out).unwrap().flatten();
        let mut kept = runs.filter(|it| it.path().join("campaign.toml").exists());
        let failed = kept.find(|it| it.file_name() != "latest").unwrap().path();
        let words = ["replay", failed.to_str().unwrap(), "--out", &store.out];
        let (_, report, stderr) = json(&words);
        assert_eq!(report["workload"], "watch", "{stderr}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_node_that_lost_its_disk_is_prepared_again() {
        let store = Store::new();
        let fields = "ports = [7000]\ndamage = ['journal']\nprepare = ['sh', '-c', 'echo >>{here}/prepared']";
        store.edit_manifest("ports = [7000]", fields);
        let schedule = format!("{}/wipe.json", store.system);
        let fault = r#"{"after": {"ok": 50}, "for": "1s", "fault": "damage", "damage": "wipe", "targets": ["n1"]}"#;
        fs::write(&schedule, format!(r#"{{"faults": [{fault}]}}"#)).unwrap();

        let flags = format!("--schedule {schedule}");
        let (code, report, stderr) =
            json_until(&store.words("run", &flags), ("--time", 3), is_invalid);
        assert_eq!(code, 1, "{stderr}{report}");
        let says = report["faults"][0]["evidence"]["says"].as_str().unwrap();
        assert!(says.contains("the data folder was emptied"), "{says}");
        let prepared = fs::read_to_string(format!("{}/prepared", store.system)).unwrap();
        assert!(prepared.lines().count() >= 2);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_large_value_is_checked_whole_and_only_sent_to_a_driver_that_takes_it() {
        let store = Store::new();
        let report = store.run("--set mistake=cuts-values", 1);
        let reason = report["checks"][0].to_string();
        assert!(reason.contains(" cut at 512"), "{reason}");

        let history = fs::read_to_string(format!("{}/latest/history.jsonl", store.out)).unwrap();
        assert!(history.lines().all(|line| line.len() < 300));

        store.edit_manifest("large-values = true", "");
        let report = store.run("--set mistake=cuts-values", 0);
        assert_eq!(report["sizes"], "small");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_watch_that_drops_events_is_refuted() {
        let store = Store::new();
        store.run("--workload watch", 0);

        let report = store.run("--workload watch --set mistake=drops-erasures", 1);
        let reason = report["checks"][0].to_string();
        assert!(reason.contains("A missed event"), "{reason}");
        let (code, verified, _) = json(&["verify", &format!("{}/latest/history.jsonl", store.out)]);
        assert_eq!(code, 1, "{verified}");
    }
}
