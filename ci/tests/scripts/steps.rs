//! Tests the steps that run commands and start nodes, on nodes that only note how they were
//! started.

use std::fs;

use serde_json::Value;

use crate::support::{TestFolder, run_in};

const SYSTEM: &str = r#"
version = 1
name = "notes"
operations = ["read", "write"]
settings.mode = "plain"
client.command = ["python3", "{here}/driver.py"]

[node]
command = ["sh", "start.sh"]
ports = [7000]
ready.log = "started"
environment.COOKIE = "for-{node}"
files."start.sh" = """
printf '%s;' "$(echo {set:mode} "$@")" >>'{data}/starts'
echo started
exec sleep 600
"""
"#;

/// A driver that is the store itself, so that no step can disturb the workload.
const DRIVER: &str = "
import tribunal_driver

values = {}

def invoke(connection, f, key, value):
    if f == 'write':
        values[key] = value
    return 'ok', values.get(key)

tribunal_driver.serve(lambda address: address, invoke, lambda address: None)
";

fn play(keys: &str, steps: &[&str]) -> (TestFolder, i32, Value) {
    let folder = TestFolder::new();
    let head = "system = './system.toml'\nnodes = 2\nnet = 'proxy'\ncontract.loses-disks = true";
    let campaign = format!("{head}\n[[scenario]]\nname = 'mine'\n{keys}\nsteps = {steps:?}");
    for (name, text) in [
        ("system.toml", SYSTEM),
        ("driver.py", DRIVER),
        ("mine.toml", &campaign),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let (code, report) = run_in(&folder, "run --campaign mine.toml");
    (folder, code, report)
}

#[test]
fn a_step_that_cannot_work_is_the_mistake_of_its_line() {
    for (step, why) in [
        ("expect n1 v -- no-such-program", "was not found"),
        ("expect n1 v -- sh -c no-such-program", "cannot be run"),
        ("run n1 -- echo {n3}", "at least 3 nodes"),
        ("start n2 --set mod=x", "did you mean `mode`"),
    ] {
        let (_folder, code, report) = play("", &["kill n2", step]);
        let error = report["error"].as_str().unwrap_or_default();
        assert!(
            code == 254 && error.contains("mine.toml:8:") && error.contains(why),
            "{report}"
        );
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_setting_stays_with_its_node_and_an_argument_does_not() {
        let steps = [
            "start n2 --set mode=joins -- {node}",
            "await log started at n2",
            "kill n2 --for 0s",
            "expect n2 '^joins n2;joins;$' -- cat {data}/starts",
            "kill all",
            "start n1 --empty",
            "expect n1 '^plain;$' -- cat {data}/starts",
        ];
        let (_folder, code, report) = play("down = ['n2']\nrounds = 2", &steps);
        assert_eq!(
            (code, &report["scenarios"][0]["times"]),
            (0, &2.into()),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_command_has_the_environment_of_its_node_and_the_placeholders_of_named_ones() {
        let steps = [
            "other = n2",
            "expect n1 '^for-n1$' -- printenv COOKIE",
            "expect n1 '^n2 2 .*/nodes/2/data$' -- echo {node@other} {number@other} {data@other}",
        ];
        let (_folder, code, report) = play("", &steps);
        assert_eq!(code, 0, "{report}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_wrong_output_is_shown_and_comes_back_in_a_replay() {
        let (folder, code, report) = play("", &["expect n1 absent -- grep ^name system.toml"]);
        assert_eq!(
            (code, &report["failed_in"]["step"]),
            (1, &1.into()),
            "{report}"
        );

        let (code, report) = run_in(&folder, "replay tribunal-runs/latest");
        let lines = &report["checks"][1]["witness"]["lines"];
        assert_eq!(
            (code, &lines[1]),
            (1, &r#"name = "notes""#.into()),
            "{report}"
        );
    }
}
