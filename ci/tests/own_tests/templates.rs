//! Tests the rules of Antithesis's templates: last commands, quiet periods, and contact with the
//! nodes.

use serde_json::Value;

use super::{KILL, Scripted, assert_says};

/// Creates a system with one template, whose commands are these scripts for bash.
fn with_template(node: &str, environment: &str, commands: &[(&str, &str)]) -> Scripted {
    let table = format!("[test]\nfolder = 'template'\nenvironment = {{ {environment} }}");
    let system = Scripted::new(node, &table);
    for (name, script) in commands {
        let text = format!("#!/usr/bin/env bash\n{script}");
        system.write(&format!("template/{name}"), &text);
    }
    system
}

fn notes(report: &Value) -> Value {
    report["notes"].to_string().into()
}

#[test]
fn a_last_command_may_shut_a_node_down() {
    let kills = "pid=$(cat ../../nodes/1/pid); kill $pid; while kill -0 $pid; do sleep 0.01; done";
    let commands = [("parallel_driver_a", "sleep 0.1"), ("finally_b", kills)];
    let (code, report) = with_template("echo $$ >pid", "", &commands).run(&[], &["-n1"]);
    assert_eq!(code, 0, "{report}");
}

#[test]
fn faults_resume_after_a_quiet_period() {
    let commands = [
        ("first_a", "$ANTITHESIS_STOP_FAULTS 0.1"),
        ("parallel_driver_b", "sleep 0.1"),
    ];
    let pause = r#"{"at": "800ms", "for": "100ms", "fault": "pause", "targets": ["n1"]}"#;
    let (_, report) = with_template("", "", &commands).run(&[pause], &["-n1"]);
    assert_eq!(report["faults"][0]["effective"], true, "{report}");
}

#[test]
fn commands_that_know_no_address_have_met_no_fault() {
    let system = with_template("", "", &[("parallel_driver_a", "sleep 0.1")]);
    let (code, report) = system.run(&[KILL], &["-n1", "--net=proxy"]);
    assert_eq!(code, 2, "{report}");
    assert_says(&report["reason"], &["no command contacted a node"]);
}

mod needs_switch {
    use super::*;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn only_packets_from_a_command_after_the_first_one_are_a_contact() {
        let connects = "true </dev/tcp/$NODE/7000; sleep 0.1";
        for (driver, expected) in [("sleep 0.1", 2), (connects, 0)] {
            let commands = [("first_a", connects), ("parallel_driver_b", driver)];
            let system = with_template("", "NODE = '{n1}'", &commands);

            // The harness's own probes do not count as contact.
            let probe = "ready = { command = ['bash', '-c', 'true </dev/tcp/{address}/7000; :'] }";
            let manifest = system.read("system.toml");
            let manifest = manifest.replace("ready = { log = \"^up$\" }", probe);
            system.write("system.toml", &manifest);

            let (code, report) = system.run(&[KILL], &["-n1", "--net=switch"]);
            assert_eq!(code, expected, "{report}");
        }
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_quiet_period_heals_faults_and_keeps_them_off() {
        let faults = [
            r#"{"at": "100ms", "for": "2s", "fault": "kill", "targets": ["n1"]}"#,
            r#"{"at": "2200ms", "for": "100ms", "fault": "pause", "targets": ["n1"]}"#,
        ];
        let asks = "until grep -qs kill ../../history.jsonl; do sleep 0.01; done
                    $ANTITHESIS_STOP_FAULTS soon && exit 1
                    $ANTITHESIS_STOP_FAULTS 60 && $ANTITHESIS_STOP_FAULTS 0 || exit 1
                    until [ $(wc -l <../../nodes/1/data/starts) = 2 ]; do sleep 0.01; done";
        let node = "[ -x $ANTITHESIS_STOP_FAULTS ] || exit 1";
        let system = with_template(node, "", &[("singleton_driver_a", asks)]);

        let (code, report) = system.run_for("2300ms", &faults, &["-n1"]);
        assert_eq!(code, 2, "{report}");
        assert_says(&report["reason"], &["no pause took effect", "quiet period"]);
        assert_says(
            &notes(&report),
            &["2 quiet periods", "1 healed early and 1 skipped"],
        );
    }
}
