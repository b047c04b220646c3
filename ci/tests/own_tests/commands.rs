//! Tests `[test]`, the command after `--`, and test templates.

use std::fs;

use super::{KILL, Scripted, assert_says, check};
use crate::support::{TestFolder, json, short_deadline};

/// A command that waits for the restart of n1 if it begins during the workload, so that it overlaps
/// a fault on any host.
const AWAITS_RESTART: &str = "grep -qs invoke {run}/history.jsonl || exit 0; \
                              until [ $(wc -l <{run}/nodes/1/data/starts) = 2 ]; do sleep 0.05; done";

#[test]
fn a_test_that_fails_under_a_fault_is_a_violation_with_its_output() {
    let system = Scripted::new("", "");
    let (code, report) = system.run(&[KILL], &["--", "sh", "-c", AWAITS_RESTART]);
    assert_eq!(code, 0, "{report}");

    let fails = format!("{AWAITS_RESTART}; echo 'a seat is <lost>'; exit 3");
    let (code, report) = system.run(&[KILL], &["--stop-on-invalid", "--", "sh", "-c", &fails]);
    assert_eq!(code, 1, "{report}");
    let tests = check(&report, "tests");
    assert_says(
        &tests["says"],
        &["exited with code 3", "`a seat is <lost>`", "the kill of n1"],
    );
    let output = fs::read_to_string(tests["witness"]["output"].as_str().unwrap());
    assert_eq!(output.unwrap(), "a seat is <lost>\n");

    let (code, verified, _) = system.on_latest("verify");
    assert_eq!((code, &verified["files"][0]["says"]), (1, &tests["says"]));
    assert_eq!(system.on_latest("replay").0, 1);
}

#[test]
fn executions_without_a_result_prove_nothing() {
    let command =
        format!("{AWAITS_RESTART}; [ -e {{run}}/met ] || {{ touch {{run}}/met; exit 75; }}");
    let system = Scripted::new("", "");
    let words = [
        "--rate=0.1",
        "--no-result=69,75",
        "--",
        "sh",
        "-c",
        &command,
    ];
    let (code, report) = system.run(&[KILL], &words);
    assert_eq!(code, 2, "{report}");
    assert_says(
        &report["reason"],
        &["no execution that met a fault", "code 75"],
    );

    let campaign = system.read("runs/latest/campaign.toml");
    assert!(campaign.contains("no-result = [69, 75]"), "{campaign}");
    let (code, report, _) = json(&["run", "raft", "--no-result=75"]);
    assert_eq!(code, 254);
    assert_says(&report["error"], &["this run has none"]);
}

#[test]
fn a_template_runs_in_the_order_of_its_prefixes() {
    let table = "[test]\nfolder = 'template'\nfinally = ['sh', '-c', 'echo audit >>{run}/tests/work/order; exit 1']";
    let system = Scripted::new("", table);
    for (name, script) in [
        ("first_a", "echo first >>order"),
        (
            "parallel_driver_b",
            "echo parallel >>order; sleep 0.05; [ ! -e alone ]",
        ),
        (
            "serial_driver_c",
            "mkdir alone; echo serial >>order; sleep 0.05; rmdir alone",
        ),
        ("anytime_d", "echo anytime >>order; sleep 0.05"),
        ("finally_e", "echo last >>order"),
        ("finally_f", "echo last >>order"),
        ("helper_g", "echo helper >>order"),
    ] {
        system.write(
            &format!("template/{name}"),
            &format!("#!/bin/sh -e\n{script}"),
        );
    }

    let (code, report) = system.run(&[KILL], &[]);
    assert_eq!(code, 1, "{report}");
    assert_says(
        &check(&report, "tests")["says"],
        &["`finally` exited with code 1 after the heal"],
    );

    let order = system.read("runs/latest/tests/work/order");
    let during = order
        .strip_prefix("first\n")
        .and_then(|it| it.strip_suffix("audit\nlast\n"));
    let during = during.unwrap_or_else(|| panic!("{order}"));
    let under_faults = during.strip_prefix("parallel\nserial\nanytime\n");
    let under_faults: Vec<&str> = under_faults
        .unwrap_or_else(|| panic!("{order}"))
        .lines()
        .collect();
    let count = |kind| under_faults.iter().filter(|it| **it == kind).count();
    assert!(
        count("anytime") > 0 && count("parallel") + count("serial") > 0,
        "{order}"
    );
    assert_eq!(
        count("anytime") + count("parallel") + count("serial"),
        under_faults.len()
    );
}

#[test]
fn an_eventually_command_kills_the_drivers_and_judges_for_them() {
    let table = "[test]\nfolder = 'template'\nenvironment = { NODE = '{n1}' }";
    let system = Scripted::new("", table);
    let hangs = "#!/bin/sh\ngrep -qs invoke ../../history.jsonl && exec sleep 1000; :";
    system.write("template/parallel_driver_a", hangs);
    let connects = "#!/usr/bin/env bash\ntrue </dev/tcp/$NODE/7000; :";
    system.write("template/eventually_b", connects);

    let (code, report) = system.run(&[KILL], &[]);
    assert_eq!(code, 0, "{report}");
    let counts = (
        &report["tests"][0]["passed"],
        &report["tests"][1]["no_result"],
    );
    assert_eq!(counts, (&1.into(), &3.into()), "{report}");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_fault_is_added_if_no_execution_under_the_others_had_a_result() {
        // The trial passes. After it, nothing has a result until the seed's two kills are over. The
        // execution that first sees their end may have begun under the second kill.
        let command = "mkdir {run}/tried || [ -d {run}/healed ] || { \
            [ $(grep -c edge.:.end {run}/history.jsonl) -ge 2 ] && mkdir {run}/healed; exit 75; }";
        let tables = format!("[test]\ncommand = ['sh', '-c', '{command}']\nno-result = [75]");
        let system = Scripted::new("", &tables);

        let (folder, out) = (system.path(""), system.path("runs"));
        let flags = [
            "--seed=1",
            "--time=3s",
            "--faults=kill",
            "--targets=one",
            "--recovery=1ms",
        ];
        let (code, report, stderr) = json(&[&["run", &folder, "--out", &out], &flags[..]].concat());
        assert_eq!(code, 0, "{report} {stderr}");
        assert!(stderr.contains("the load goes on with a kill"), "{stderr}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_suite_adds_its_flags_before_the_test_and_a_failure_shrinks() {
        let system = Scripted::new("", "");
        let fails = "[ $(cat {run}/nodes/*/data/starts | wc -l) = $(ls {run}/nodes | wc -l) ]";
        let folder = system.path("");
        let command = [
            "run",
            &folder,
            "-n1",
            "--time=3s",
            "--rate=20",
            "--faults=kill",
            "--",
            "sh",
            "-c",
            fails,
        ];
        let entry = format!(
            "[[entry]]\nname = 'a'\ncommand = {command:?}\nseeds = '1..1'\nexpected = 'invalid'"
        );
        system.write("suite.toml", &entry);
        let (code, report, stderr) = json(&[
            "suite",
            &system.path("suite.toml"),
            "--out",
            &system.path("runs"),
        ]);
        assert_eq!(code, 0, "{report} {stderr}");

        assert_eq!(system.run(&[KILL], &command[6..]).0, 1);
        let (code, report, stderr) = json(&[
            "shrink",
            &system.path("runs/latest"),
            "--tries=1",
            "--time-limit=15s",
        ]);
        assert_eq!(
            (code, &report["shrunk"]["checker"]),
            (1, &"tests".into()),
            "{report} {stderr}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_test_runs_next_to_a_workload() {
        let system = Scripted(TestFolder::new());
        let (folder, out) = (system.path("mykv"), system.path("runs"));
        assert_eq!(json(&["adapter", "new", &folder]).0, 0);
        let table = "\n[test]\nfinally = ['sh', '-c', 'echo lost; exit 1']";
        system.write(
            "mykv/system.toml",
            &(system.read("mykv/system.toml") + table),
        );

        let (code, report, _) = json(&[
            "run",
            &folder,
            "-n1",
            "--time=1s",
            "--faults=none",
            "--out",
            &out,
        ]);
        assert_eq!(code, 1, "{report}");
        assert_eq!(check(&report, "linearizability")["verdict"], "valid");
        assert_says(&check(&report, "tests")["says"], &["`lost`"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_test_that_fails_without_faults_is_an_error_of_the_set_up() {
        let system = Scripted::new("", "");
        let marker = system.path("sleeper");
        system.write("sleeper", "#!/bin/sh\nwhile :; do sleep 1; done");
        let hangs = format!("setsid {marker} & {marker}");

        for (words, says) in [
            (&["--", "no-such-test"][..], "`no-such-test` was not found"),
            (
                &["--", "sh", "no-such-test.sh"],
                "there is no file no-such-test.sh",
            ),
            (&["--", "mkdir", "{run}/once"], "It passed before"),
            (
                &["--timeout=300ms", "--", "sh", "-c", &hangs],
                "did not end within 300 ms",
            ),
            (&["--", "echo", "{n4}"], "needs at least --nodes 4"),
            (&["--", "yes"], "printed more than 64 MiB"),
            (&[], "add a [test] or a [client]"),
        ] {
            let (code, report) = system.run(&[KILL], words);
            assert_eq!(code, 254, "{report}");
            assert_says(&report["error"], &[says]);
        }

        let processes = fs::read_dir("/proc").unwrap().flatten();
        let mut lines = processes.flat_map(|it| fs::read_to_string(it.path().join("cmdline")));
        assert_eq!(lines.find(|line| line.contains(&marker)), None);
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_driver_that_hangs_must_end_after_the_heal_and_leaves_no_finally() {
        let run = |until: &str| {
            let system = Scripted::new(
                "",
                "[test]\nfolder = 'template'\nparallel = 1\ntimeout = '1s'",
            );
            let hangs = format!(
                "#!/bin/sh\ngrep -qs invoke ../../history.jsonl && ! {until} && exec sleep 1000; :"
            );
            system.write("template/parallel_driver_a", &hangs);
            system.write("template/finally_b", "#!/bin/sh");
            system.run(&[KILL], &[])
        };

        let (code, report) = run("false");
        assert_eq!(code, 1, "{report}");
        assert_says(
            &check(&report, "tests")["says"],
            &["did not end within 1.0 s after the heal"],
        );

        let (code, report) = run("grep -qs 'did not end' ../../history.jsonl");
        assert_eq!(code, 2, "{report}");
        assert_says(&report["reason"], &["no finally_ command ran"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn after_the_heal_the_test_needs_a_result_at_every_node() {
        let system = Scripted::new("", "[settings]\nwedged = 'n3'");
        let gives_up =
            "grep -qs kill {run}/history.jsonl && [ {node} = {set:wedged} ] && exit 75; :";
        let deadline = short_deadline(&system.0, "300ms");
        let (code, report) = system.run(
            &[KILL],
            &[
                &deadline,
                "--no-result=75",
                "--rate=5",
                "--",
                "sh",
                "-c",
                gives_up,
            ],
        );
        assert_eq!(code, 2, "{report}");
        assert_says(
            &check(&report, "tests")["reason"],
            &["`test` at n3 had no result after the heal"],
        );
    }
}
