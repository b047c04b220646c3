//! Tests the workload `jobs`, and the promises of queues.

use std::fs;

use crate::support::slots::take_whole_host;
use crate::support::{TestFolder, run_in};

#[test]
fn a_repeat_in_a_file_of_jepsens_is_a_violation_only_on_request() {
    let folder = TestFolder::new();
    let history = "{:type :invoke, :process 0, :f :enqueue, :value 1}
        {:type :ok, :process 0, :f :enqueue, :value 1}
        {:type :invoke, :process 0, :f :drain, :value nil}
        {:type :ok, :process 0, :f :drain, :value [1 1]}";
    fs::write(folder.path().join("history.edn"), history).unwrap();

    for (flags, expected) in [
        ("", 0),
        (" --spec total-queue", 0),
        (" --spec exactly-once", 1),
    ] {
        let (code, report) = run_in(&folder, &format!("verify history.edn{flags}"));
        assert_eq!(code, expected, "{report}");
    }
}

mod sweeps {
    use super::*;
    use crate::support::short_deadline;

    const MANIFEST: &str = r#"
        version = 1
        name = "queue"
        nodes = 1
        operations = ["submit", "runs"]
        node.command = ["python3", "{here}/server.py", "{address}", "{data}", "{set:BUG}"]
        node.ports = [7000]
        client.command = ["python3", "{here}/driver.py"]
        limits.settle = "1s"
        settings.BUG = "none"
    "#;
    const KILL: &str = r#"{"faults": [{"after": {"ok": 150}, "for": "100ms", "fault": "kill", "targets": ["n1"]}]}"#;

    #[test]
    #[ignore = "waits for deadlines: run by .ci/run all"]
    fn the_folder_of_a_run_shows_what_became_of_its_jobs() {
        let folder = TestFolder::new();
        for (name, text) in [
            ("system.toml", MANIFEST),
            ("kill.json", KILL),
            ("server.py", include_str!("server.py")),
            ("driver.py", include_str!("driver.py")),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let run = format!(
            "run . --schedule kill.json --time 30s {}",
            short_deadline(&folder, "3s")
        );

        let (code, report) = run_in(&folder, &format!("{run} --set BUG=repeats"));
        assert_eq!(code, 0, "{report}");

        for (bug, kind) in [
            (
                "repeats --spec exactly-once",
                "A repeated job: job 1 ran 2 times",
            ),
            ("loses", "A lost job: job 2 "),
            ("stalls", "Stalled workers: job 2 "),
        ] {
            take_whole_host();
            let (code, report) = run_in(&folder, &format!("{run} --set BUG={bug}"));
            assert!(
                code == 1 && report.to_string().contains("n1 was killed at"),
                "{report}"
            );

            let (code, report) = run_in(&folder, "verify tribunal-runs/latest");
            assert!(code == 1 && report.to_string().contains(kind), "{report}");
        }
    }
}
