//! Tests faults with trigger points, and the soak that learns these points, on a store that loses
//! its data only if it is killed between two calls.
#![cfg(target_os = "linux")]

use std::fs;

use serde_json::Value;

use crate::support::{TestFolder, is_invalid, json, json_until};
use crate::variety::new_system;

const MANIFEST: &str = r#"
version = 1
name = "mine"
nodes = 1
operations = ["read", "write"]
settings.mistake = "none"
client.command = ["python3", "-S", "{here}/driver.py"]

[node]
command = ["python3", "-S", "{here}/server.py", "{address}", "{data}", "{set:mistake}"]
ports = [7000]
"#;

struct Store {
    _folder: TestFolder,
    system: String,
    out: String,
}

impl Store {
    fn new() -> Store {
        let folder = TestFolder::new();
        let system = new_system(folder.path(), &[]);
        fs::write(format!("{system}/server.py"), include_str!("moments.py")).unwrap();
        fs::write(format!("{system}/system.toml"), MANIFEST).unwrap();
        Store {
            _folder: folder,
            out: format!("{system}/runs"),
            system,
        }
    }

    fn words<'a>(&'a self, command: &'a str, flags: &'a str) -> Vec<&'a str> {
        let mut words = vec![command, &self.system, "--seed", "1", "--out", &self.out];
        words.extend(flags.split_whitespace());
        words
    }

    /// Runs these faults, for longer and longer until the report is as wanted.
    fn run(&self, faults: &str, flags: &str, is_enough: impl Fn(&Value) -> bool) -> (i32, Value) {
        let schedule = format!("{}/faults.json", self.system);
        fs::write(&schedule, format!(r#"{{"faults": [{faults}]}}"#)).unwrap();

        let flags = format!("--schedule {schedule} {flags}");
        let (code, report, _) = json_until(&self.words("run", &flags), ("--time", 3), is_enough);
        (code, report)
    }
}

fn moment_of(report: &Value, fault: usize) -> &str {
    let moment = &report["faults"][fault]["evidence"]["facts"]["moment"];
    moment.as_str().unwrap_or_default()
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_soak_learns_the_moment_and_replay_and_merge_keep_it() {
        let store = Store::new();
        let flags = "--faults kill --time 6s --concurrency 4 --set mistake=deletes-first";
        let words = store.words("soak", flags);
        let (code, summary, stderr) = json_until(&words, ("--for", 40), is_invalid);
        assert_eq!(code, 1, "{stderr}{summary}");

        let rows = summary["moments"][0]["rows"].as_array().unwrap();
        let rename = rows.iter().find(|row| row["moment"] == "rename to journal");
        assert!(rename.is_some_and(|row| row["tries"][0] != 0), "{summary}");

        let failed = summary["kinds"][0]["runs"][0]["run"].as_str().unwrap();
        let schedule = fs::read_to_string(format!("{failed}/schedule.json")).unwrap();
        assert!(schedule.contains(r#""after":{"rename":"#), "{schedule}");
        let (_, again, stderr) = json(&["replay", failed, "--out", &format!("{failed}/again")]);
        let repeated = again["run"].as_str().expect(&stderr);
        assert_eq!(
            fs::read_to_string(format!("{repeated}/schedule.json")).unwrap(),
            schedule
        );

        let joined = format!("{}/joined", store.system);
        let (_, merged, _) = json(&["merge", &store.out, "--out", &joined]);
        assert_eq!(merged["moments"][0]["rows"], summary["moments"][0]["rows"]);
        assert!(fs::exists(format!("{joined}/mine.moments.json")).unwrap());
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_kill_at_a_rename_finds_the_mistake_and_the_report_names_the_moment() {
        let kill = r#"{"after": {"rename": 2}, "file": "journal", "for": "100ms", "fault": "kill", "targets": ["n1"]}"#;
        let (code, report) = Store::new().run(kill, "--set mistake=deletes-first", is_invalid);

        assert_eq!(code, 1, "{report}");
        let cause = &report["checks"][0]["circumstances"]["faults"][0]["says"];
        assert_eq!(cause, "n1 was killed at its 2nd rename to journal");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn faults_hit_a_node_that_is_still_starting_and_a_missed_moment_leaves_the_verdict_alone() {
        let faults = r#"
        {"at": "100ms", "for": "500ms", "fault": "kill", "targets": ["n1"]},
        {"after": {"create": 1}, "file": "recovering", "for": "50ms", "fault": "kill", "targets": ["n1"]},
        {"after": {"delete": 1}, "file": "recovering", "for": "50ms", "fault": "kill", "targets": ["n1"]},
        {"at": "600ms", "after": {"log": "shortening.*writes"}, "for": "50ms", "fault": "kill", "targets": ["n1"]},
        {"after": {"log": "never printed"}, "for": "50ms", "fault": "pause", "targets": ["n1"]}"#;
        let is_enough =
            |report: &Value| !moment_of(report, 4).is_empty() && report["verdict"] == "valid";
        let (code, report) = Store::new().run(faults, "", is_enough);
        assert_eq!(code, 0, "{report}");

        // The faults are in the order of their times.
        for (fault, start) in [
            (0, "at its first creation of recovering, after "),
            (1, "at its first deletion of recovering, after "),
            (4, "at its log line `shortening.*writes`"),
        ] {
            assert!(moment_of(&report, fault).starts_with(start), "{report}");
        }
        let (missed, first) = (&report["faults"][2], &report["faults"][3]);
        assert_eq!(
            missed["reason"],
            "waited in vain for `never printed` in the log of n1; a fault watches only its targets, \
             and the step `await log` any node"
        );
        assert!(
            report["notes"].to_string().contains("never printed"),
            "{report}"
        );
        assert_eq!(first["healed"], true, "{report}");
        assert!(first["healed_ns"].as_u64() > report["faults"][1]["effective_ns"].as_u64());
    }
}
