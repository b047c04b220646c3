//! Tests that real runs report their scenarios, and that the check after a scenario ends the
//! faults.

use std::fs;

use serde_json::Value;

use crate::support::slots::take_whole_host;
use crate::support::{TestFolder, run_in, short_deadline};

fn result_of<'a>(report: &'a Value, name: &str) -> &'a Value {
    let mut scenarios = report["scenarios"].as_array().unwrap().iter();
    &scenarios.find(|it| it["name"] == name).unwrap()["result"]
}

#[track_caller]
fn assert_outage((code, report): &(i32, Value), words: &str) {
    let mut checks = report["checks"].as_array().unwrap().iter();
    let liveness = checks.find(|it| it["checker"] == "liveness").unwrap();
    assert!(liveness.to_string().contains(words), "{liveness}");
    assert_eq!(*code, 1, "{liveness}");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_suite_lists_the_scenarios_of_a_default_run() {
        let folder = TestFolder::new();
        let suite =
            "[[entry]]\nname = 'plain'\ncommand = ['run', 'raft', '--nodes', '3', '--seed', '1']";
        fs::write(folder.path().join("suite.toml"), suite).unwrap();

        let (code, report) = run_in(&folder, "suite suite.toml --junit junit.xml");
        assert_eq!(code, 0, "{report}");

        let junit = fs::read_to_string(folder.path().join("junit.xml")).unwrap();
        for name in ["crash", "failover", "walk", "restart-all", "minority-down"] {
            assert_eq!(result_of(&report["items"][0], name), "reached", "{report}");
            assert!(junit.contains(name), "{junit}");
        }
        assert!(junit.contains("clock-jump (--faults clock)"), "{junit}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn no_restart_follows_a_promised_failover_that_did_not_come() {
        take_whole_host();
        let folder = TestFolder::new();
        let deadline = short_deadline(&folder, "5s");
        let end = run_in(
            &folder,
            &format!("run raft --bug waits-for-all --nodes 3 --seed 1 {deadline}"),
        );

        assert_outage(&end, "2 of 3 nodes");
        assert_eq!(result_of(&end.1, "restart-all"), "not reached");
    }
}

mod needs_switch {
    use super::*;

    fn run_with(flaw: &str, nodes: u8) -> (TestFolder, (i32, Value)) {
        let manifest = format!(
            "version = 1
            name = 'store'
            nodes = {nodes}
            operations = ['read', 'write']
            limits.restart = '5s'
            client.command = ['python3', '{{here}}/driver.py']
            [node]
            command = ['python3', '{{here}}/server.py', '{{address}}', '{{data}}', '{flaw}']
            ports = [7000]"
        );
        let folder = TestFolder::new();
        for (name, text) in [
            ("system.toml", &*manifest),
            ("server.py", include_str!("scenarios/server.py")),
            ("driver.py", include_str!("scenarios/driver.py")),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }

        let deadline = short_deadline(&folder, "5s");
        let end = run_in(
            &folder,
            &format!("run system.toml --faults kill --rate 50 --seed 1 {deadline}"),
        );
        (folder, end)
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_node_that_refuses_after_a_restart_is_found_and_found_again() {
        take_whole_host();
        let (folder, end) = run_with("refuses", 2);
        assert_outage(&end, "n2 served no read");
        assert_outage(
            &run_in(&folder, "replay tribunal-runs/latest"),
            "n2 served no read",
        );
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn writes_must_work_again_before_the_next_fault() {
        take_whole_host();
        let (_folder, end) = run_with("only-reads", 1);
        assert_outage(&end, "no write was acknowledged");
        assert_eq!(end.1["faults"].as_array().unwrap().len(), 1);
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_node_that_hangs_in_its_recovery_is_a_violation() {
        take_whole_host();
        assert_outage(&run_with("hangs", 1).1, "did not get ready");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_recovery_that_still_makes_progress_is_not_blamed() {
        let (_folder, (code, report)) = run_with("recovers-slowly", 1);
        assert_eq!(code, 2, "{report}");
        assert!(
            report.to_string().contains("a fault was not healed"),
            "{report}"
        );
    }
}
