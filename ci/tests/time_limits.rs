//! Tests that `soak --for` ends whatever is under way. Each run here would otherwise take an hour.

use std::fs;

use serde_json::Value;

use crate::support::{TestFolder, json, json_until, tribunal};

/// The store of `adapter new`, with time limits that never get in the way.
struct Store {
    _folder: TestFolder,
    system: String,
    out: String,
}

impl Store {
    fn new() -> Store {
        let folder = TestFolder::new();
        let system = format!("{}/mine", folder.path().display());
        assert_eq!(tribunal(&["adapter", "new", &system]).code, 0);

        let out = format!("{system}/runs");
        let store = Store {
            _folder: folder,
            system,
            out,
        };
        store.edit(
            "system.toml",
            "\n[node]",
            "\n[limits]\nstart = '1h'\nrestart = '1h'\n[node]",
        );
        store
    }

    fn edit(&self, name: &str, from: &str, to: &str) {
        let file = format!("{}/{name}", self.system);
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(file, text.replacen(from, to, 1)).unwrap();
    }

    /// Runs a soak, with a longer time until its first run has come far enough.
    fn soak(&self, flags: &[&str], is_enough: impl Fn() -> bool) -> Value {
        let usual = [
            "soak",
            &self.system,
            "--nodes=1",
            "--seed=1",
            "--swarm=false",
            "--out",
            &self.out,
        ];
        let (code, summary, stderr) =
            json_until(&[&usual, flags].concat(), ("--for", 1), |_| is_enough());

        assert_eq!(code, 2, "{summary}{stderr}");
        assert_eq!(summary["verdicts"]["valid"], 0, "{summary}");
        assert_eq!(summary["cut_runs"][0]["seed"], 1, "{summary}");
        let reason = summary["reason"].as_str().unwrap();
        assert!(
            reason.starts_with("no run finished in time; try --for "),
            "{reason}"
        );
        assert!(!stderr.contains("interrupted"), "{stderr}");
        summary
    }

    fn has_file(&self, name: &str) -> bool {
        fs::exists(format!("{}/{name}", self.system)).unwrap()
    }
}

#[test]
fn a_slow_preparation_is_cut_and_a_merge_knows_it() {
    let store = Store::new();
    store.edit(
        "system.toml",
        "\n[node]",
        "\n[node]\nprepare = ['sleep', '3600']",
    );
    store.soak(&["--faults=none"], || true);

    let (code, merged, _) = json(&["merge", &store.out, "--out", &store.out]);
    let reason = merged["reason"].as_str().unwrap_or_default();
    assert!(
        code == 2 && reason.contains("finished no run in time; try --for "),
        "{merged}"
    );
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_restart_that_hangs_is_cut() {
        let store = Store::new();
        let hangs = format!(
            "import os, sys, time\nif os.listdir(sys.argv[-1]):\n    open('{}/hung', 'w')\n    time.sleep(3600)\n",
            store.system
        );
        store.edit("server.py", "import sys\n", &hangs);
        let schedule = format!("{}/kill.json", store.system);
        let kill = r#"{"at": "0s", "for": "100ms", "fault": "kill", "targets": ["n1"]}"#;
        fs::write(&schedule, format!(r#"{{"faults": [{kill}]}}"#)).unwrap();

        store.soak(&["--time=1s", "--schedule", &schedule], || {
            store.has_file("hung")
        });
        assert!(store.has_file("hung"));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_checker_that_hangs_is_cut() {
        let store = Store::new();
        let check = "\n[workload.register]\ncheck = ['sh', '{here}/check.sh', '{history}']\n[node]";
        store.edit("system.toml", "\n[node]", check);
        fs::write(
            format!("{}/check.sh", store.system),
            "touch hung; exec sleep 3600",
        )
        .unwrap();

        let flags = ["--time=1s", "--faults=none", "--check-timeout=1h"];
        let summary = store.soak(&flags, || store.has_file("hung"));
        assert!(
            summary["cut_runs"][0]["seconds_needed"].as_f64() > Some(3600.0),
            "{summary}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_long_load_is_cut_and_its_time_is_named() {
        let store = Store::new();
        let history = format!("{}/latest/history.jsonl", store.out);
        let has_load = || fs::read_to_string(&history).is_ok_and(|it| it.lines().count() > 10);
        let summary = store.soak(&["--time=1h", "--faults=none", "--keep-all"], has_load);

        let needed = summary["cut_runs"][0]["seconds_needed"].as_f64().unwrap();
        assert!((3600.0..4000.0).contains(&needed), "{summary}");
    }
}
