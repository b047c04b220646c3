//! Advice that can be typed, such as `try --time 2s`, is typed here, and must end what it was given for.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::layers::code_in;
use crate::support::{TestFolder, command, done};

/// A file that gives advice, a command that gets it, and words of the complaint.
const CASES: &[(&str, &str, &str)] = &[
    (
        "lookup.rs",
        "verify log.jsonl --spec serializable",
        "isolation level of",
    ),
    (
        "checks.rs",
        "run tables --level serializable --faults none --time 1s",
        "applies to transactions",
    ),
    (
        "workload/src/lib.rs",
        "run tables --workload predicates --level repeatable-read --faults none --time 1s",
        "allows phantoms",
    ),
    (
        "support.rs",
        "run two-phase --faults kill,membership --time 1s",
        "does not support",
    ),
    (
        "fault_flags.rs",
        "run raft --faults kill --shapes halves --time 2s",
        "applies to partition",
    ),
    (
        "schedule.rs",
        "run raft --schedule faults.json --time 1s",
        "the load ends after",
    ),
    (
        "net_choice.rs",
        "run raft --net router --faults none --time 1s",
        "is for nodes whose",
    ),
    (
        "fd_limit.rs",
        "run raft --faults none --time 1s --concurrency 1024",
        "need more than",
    ),
    (
        "notes.rs",
        "run raft --faults none --time 2s --concurrency 1 --rate 300 --disk-delay 20ms",
        "clients reached",
    ),
    (
        "detection.rs",
        "run heartbeat --time 8s --faults kill,pause --fault-lasts 100ms",
        "no fault lasted",
    ),
    (
        "summary.rs",
        "soak raft --swarm=false --faults none --time 3s --for 1s",
        "no run finished",
    ),
    (
        "own_tests.rs",
        "run store --faults none --time 1s --timeout 500ms -- sleep 1",
        "If it needs more time",
    ),
    (
        "untried.rs",
        "crashes store --writes 2 --for 100ms --one-round",
        "the time was up",
    ),
];

/// The other files with advice, and why it is not typed here.
const OTHERS: &[(&str, &str)] = &[
    ("roles.rs", "the user has to write the FILE"),
    ("merge.rs", "it repeats the time of summary.rs"),
    ("faults.rs", "only a system of several services gets it"),
    (
        "liveness.rs",
        "it shows the cause of a violation, and does not end it",
    ),
];

#[test]
fn every_file_that_gives_advice_has_a_case() {
    let cases = CASES.iter().map(|it| it.0);
    let known = BTreeSet::from_iter(cases.chain(OTHERS.iter().map(|it| it.0)));

    let mut advising = BTreeSet::new();
    for (path, code) in code_in("") {
        if code.contains("try --") || code.contains("}--faults {") {
            let name = known.iter().find(|it| path.ends_with(it));
            advising.insert(*name.unwrap_or_else(|| panic!("{} has no case", path.display())));
        }
    }
    assert_eq!(advising, known);
}

/// The flags and values after the first `try` that a flag follows.
fn find_advice(output: &str) -> Vec<(String, String)> {
    let words = Vec::from_iter(output.split_whitespace());
    let is_advice = |pair: &[&str]| pair[0] == "try" && pair[1].starts_with("--");
    let Some(first) = words.windows(2).position(is_advice) else {
        return Vec::new();
    };

    let pairs = words[first + 1..].chunks_exact(2);
    pairs
        .take_while(|pair| pair[0].starts_with("--"))
        .map(|pair| {
            (
                pair[0].to_owned(),
                pair[1].trim_end_matches([',', '.']).to_owned(),
            )
        })
        .collect()
}

/// Creates the files and systems that the cases name.
fn set_up() -> TestFolder {
    let folder = TestFolder::new();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    write(
        "faults.json",
        r#"{"faults": [{"at": "1s", "for": "1s", "fault": "kill", "targets": ["n1"]}]}"#,
    );
    write(
        "log.jsonl",
        r#"{"process": 0, "f": "txn", "value": [["append", 1, 1]], "start": 1, "end": 2}"#,
    );

    let new = command(&["adapter", "new", "store"])
        .current_dir(&folder)
        .output();
    assert!(new.unwrap().status.success());

    fs::create_dir(folder.path().join("tables")).unwrap();
    write("tables/driver.py", include_str!("thin_runs.py"));
    write(
        "tables/system.toml",
        "version = 1\nname = 'tables'\noperations = ['read', 'write', 'txn', 'scan']\nnodes = 1\n\
         node = { command = ['sh', '-c', 'echo up; exec sleep 600'], ports = [7000], ready.log = '^up' }\n\
         client = { command = ['python3', '{here}/driver.py', 'none'], workloads = ['register'] }",
    );
    folder
}

/// Returns the exit code and all output. Few files may be open, for the advice about that.
fn type_in(folder: &TestFolder, words: &[String]) -> (i32, String) {
    let usual = command(&[]);
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"ulimit -n 1024; exec "$0" "$@""#]);
    shell
        .arg(usual.get_program())
        .args(words)
        .current_dir(folder);

    let done = done(&shell.output().unwrap());
    let output = done.stdout + &done.stderr;
    (
        done.code,
        Vec::from_iter(output.split_whitespace()).join(" "),
    )
}

mod sweeps {
    use super::*;
    use crate::support::{has_switch, slots};

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn advice_ends_the_complaint() {
        // A busy host gets no advice for more clients.
        slots::take_whole_host();

        for (file, line, complaint) in CASES {
            if *file == "net_choice.rs" && !has_switch() {
                eprintln!("skipped: the advice that needs a switch");
                continue;
            }

            let folder = set_up();
            let mut words = Vec::from_iter(line.split(' ').map(str::to_owned));
            let (_, output) = type_in(&folder, &words);
            let said = output.find(complaint).map(|start| &output[start..]);
            let advice = find_advice(said.unwrap_or_default());
            assert!(!advice.is_empty(), "{line}: {output}");

            // The advice about a wrong flag takes its place.
            if *file == "lookup.rs" {
                words.truncate(words.len() - 2);
            }
            for (flag, value) in advice {
                match words.iter().position(|it| *it == flag) {
                    Some(place) => words[place + 1] = value,
                    None => words.extend([flag, value]),
                }
            }

            let (code, output) = type_in(&folder, &words);
            assert!(
                code < 3 && !output.contains(complaint),
                "{words:?}: {output}"
            );
        }
    }
}
