//! Tests `tribunal run maelstrom`, whose nodes speak JSON on standard input and output.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use crate::support::{TestFolder, json};

fn run(name: &str, arguments: &[&str]) -> (i32, Value, String) {
    let folder = TestFolder::new();
    run_in(&folder, name, &[&["--nemesis", "none"], arguments].concat())
}

fn run_in(folder: &TestFolder, name: &str, arguments: &[&str]) -> (i32, Value, String) {
    let (program, out) = (folder.path().join(name), folder.path().join("out"));
    fs::write(&program, include_str!("maelstrom.py")).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let [program, out] = [&program, &out].map(|path| path.to_str().unwrap());
    let words = ["run", "maelstrom", "--program", program, "--out", out];
    json(&[&words[..], &["--time-limit", "1"], arguments].concat())
}

#[test]
fn output_that_is_no_message_is_named_with_its_line() {
    let (code, answer, stderr) = run("broken.py", &["--workload", "echo"]);
    assert_eq!(code, 254, "{answer}");
    assert!(
        stderr.contains("line 1 of its standard output: expected a message"),
        "{stderr}"
    );
    assert!(stderr.contains("starting up"), "{stderr}");
    assert!(!stderr.contains("it needs"), "{stderr}");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn nodes_that_flood_each_other_are_stopped() {
        let (code, answer, stderr) =
            run("flood.py", &["--workload", "echo", "--time-limit", "100"]);
        assert_eq!(code, 2, "{answer}: {stderr}");

        let reason = answer["reason"].to_string();
        assert!(reason.contains("the nodes flood each other"), "{reason}");
        let phases = answer["phases"].to_string();
        assert!(!phases.contains("final reads"), "{phases}");
        assert!(!answer["notes"].to_string().contains("--concurrency"));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_node_gets_its_verdict_with_the_flags_of_maelstrom() {
        let (code, answer, stderr) = run("node.py", &["--workload", "echo", "--node-count", "2"]);
        assert_eq!(
            (code, &answer["nodes"]),
            (0, &2.into()),
            "{answer}: {stderr}"
        );
        let notes = answer["notes"].to_string();
        assert!(
            notes.contains(" messages per operation: gossip "),
            "{notes}"
        );
        let (code, answer, _) = run("wrong.py", &["--workload", "echo"]);
        assert_eq!((code, &answer["checks"][0]["checker"]), (1, &"echo".into()));
        // Three stores that do not talk to each other do not act as a single store.
        let three = ["-w", "lin-kv", "--node-count", "3"];
        let until_refuted = ["--time-limit", "60", "--stop-on-invalid"];
        let (code, answer, _) = run("node.py", &[&three[..], &until_refuted].concat());
        assert_eq!(code, 1, "{answer}");
        assert_eq!(answer["checks"][0]["checker"], "linearizability");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn committed_offsets_are_checked() {
        let flags = [
            "-w",
            "kafka",
            "--node-count",
            "1",
            "--rate",
            "300",
            "--seed",
            "1",
        ];
        let (code, answer, stderr) = run("node.py", &flags);
        assert_eq!(code, 0, "{answer}: {stderr}");

        let (code, answer, stderr) = run("ahead.py", &flags);
        assert_eq!(code, 1, "{answer}: {stderr}");
        let checks = answer["checks"].to_string();
        assert!(checks.contains("a new consumer skips"), "{checks}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_node_n0_may_answer_the_clients_of_all() {
        let flags = "-w lin-kv --node-count 3 --concurrency 2n --log-stderr --availability 0.1";
        let (code, answer, stderr) = run("hub.py", &flags.split(' ').collect::<Vec<_>>());
        assert_eq!(code, 0, "{answer}: {stderr}");
        let (notes, checks) = (answer["notes"].to_string(), answer["checks"].to_string());
        assert!(notes.contains("calls itself n0 is n3"), "{notes}");
        assert!(notes.contains("--log-stderr is not needed"), "{notes}");
        assert!(checks.contains("and 10 % must"), "{checks}");
        // Some cas operations fail.
        let (code, answer, _) = run("hub.py", &["--node-count", "1", "--availability", "total"]);
        assert_eq!(code, 1, "{answer}");
        assert!(answer["checks"].to_string().contains("Only "), "{answer}");
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn single_messages_are_lost_and_drawn() {
        let folder = TestFolder::new();
        let schedule = folder.path().join("loss.json");
        let loss = r#"{"at": "100ms", "for": "600ms", "fault": "loss", "strength": "100%", "targets": ["n1"]}"#;
        fs::write(&schedule, format!(r#"{{"faults": [{loss}]}}"#)).unwrap();
        let schedule = schedule.to_str().unwrap();
        let asked = [
            "--workload",
            "echo",
            "--net",
            "router",
            "--schedule",
            schedule,
        ];
        let (code, answer, stderr) = run_in(&folder, "node.py", &asked);
        assert_eq!(code, 0, "{answer}: {stderr}");
        assert_eq!(answer["faults"][0]["effective"], true, "{answer}");
        let run = Path::new(answer["run"].as_str().unwrap());
        let kept = fs::read_to_string(run.join("messages.jsonl")).unwrap();
        let is_lost = |line: &&str| line.contains("\"arrived\":null");
        let lost = kept.lines().filter(is_lost).count();
        assert!(lost > 0 && lost < kept.lines().count(), "{kept}");
        let page = fs::read_to_string(run.join("report.html")).unwrap();
        assert!(page.contains("messages between nodes") && page.contains("gossip"));
    }
}
