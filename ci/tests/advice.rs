//! Tests that advice works. Each piece of advice that can be typed, such as `try --time 2s`, is
//! typed here, and must end the complaint that it was given for.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::layers::code_in;
use crate::support::{TestFolder, command, done};

/// The cases: words of a text in the code that gives advice, a command that gets this advice, and
/// words of the complaint. Commands before a `&&` only prepare the case.
const CASES: &[(&str, &str, &str)] = &[
    (
        "try --level {level}",
        "verify log.jsonl --spec serializable",
        "isolation level of",
    ),
    (
        ", or try --workload",
        "run tables --level serializable --faults none --time 1s",
        "applies to transactions",
    ),
    (
        "allows phantoms",
        "run tables --workload predicates --level repeatable-read --faults none --time 1s",
        "allows phantoms",
    ),
    (
        "try --faults {fits}",
        "run two-phase --faults kill,membership --time 1s",
        "does not support",
    ),
    (
        "does not support the workload",
        "run paxos --workload local-reads --faults none --time 1s",
        "does not support",
    ),
    (
        "but the faults are",
        "run raft --faults kill --shapes halves --time 2s",
        "applies to partition",
    ),
    (
        "the load ends after",
        "run raft --schedule faults.json --time 1s",
        "the load ends after",
    ),
    (
        "leave it out, or add",
        "run careful --faults clock --time 2s",
        "leave it out, or",
    ),
    (
        "{fewer}, or add",
        "run careful --faults partition --shapes halves --nodes 5 --time 2s",
        "with fewer nodes",
    ),
    (
        "at the top of the campaign file",
        "run --campaign all.toml",
        "if it must",
    ),
    (
        "is for nodes whose",
        "run raft --net router --faults none --time 1s",
        "is for nodes whose",
    ),
    (
        "proxies do not see packets",
        "run raft --net proxy --faults loss --time 2s",
        "proxies do not see packets",
    ),
    (
        "try --concurrency {fits}",
        "run raft --faults none --time 1s --concurrency 1024",
        "need more than",
    ),
    (
        "try --concurrency {needed}",
        "run raft --faults none --time 2s --concurrency 1 --rate 300 --disk-delay 20ms",
        "clients reached",
    ),
    (
        "no fault lasted",
        "run heartbeat --time 8s --faults kill,pause --fault-lasts 100ms",
        "no fault lasted",
    ),
    (
        "no run finished",
        "soak raft --swarm=false --faults none --time 3s --for 1s",
        "no run finished",
    ),
    (
        "If it needs more time",
        "run store --faults none --time 1s --timeout 500ms -- sleep 1",
        "If it needs more time",
    ),
    (
        "the time was up",
        "crashes store --writes 2 --for 100ms --one-round",
        "the time was up",
    ),
    (
        "runs here:",
        "run raft --faults none --time 1s && verify tribunal-runs",
        "expected the folder",
    ),
    (
        "recorded no traces",
        "run raft --faults none --time 1s && verify tribunal-runs/latest --trace",
        "recorded no traces",
    ),
];

/// Words of the other texts with advice, each with the reason why it is not typed here.
const OTHERS: &[(&str, &str)] = &[
    ("--schedule FILE", "the user has to write the FILE"),
    ("try `run ", "the user has to name the system or the node"),
    ("try `await ", "it is a step of a script"),
    ("run this in WSL", "only Windows gets it"),
    ("try --time {}", "only a system of several services gets it"),
    ("network of their own", "the same as for proxies"),
    ("would bypass the", "the same as for proxies"),
    ("router cannot inject", "the same as for proxies"),
    ("finished no run in time", "it repeats the time of a soak"),
    ("--keep-disks", "it answers no complaint"),
    ("the load alone", "it shows a cause, and does not end it"),
    ("--check-memory", "it is a guess, which may have to grow"),
    ("that was cut off", "it repeats a run, and does not mend it"),
    (
        "shrink {run} {more}",
        "more tries only make a failure likelier",
    ),
];

#[test]
fn every_piece_of_advice_has_a_case() {
    let cases = CASES.iter().map(|it| it.0);
    let known = BTreeSet::from_iter(cases.chain(OTHERS.iter().map(|it| it.0)));

    let mut used = BTreeSet::new();
    for (path, code) in code_in("") {
        for text in code.split('"').filter(|it| gives_advice(it)) {
            let words = known.iter().find(|it| text.contains(**it));
            used.insert(*words.unwrap_or_else(|| panic!("{}: {text}", path.display())));
        }
    }
    assert_eq!(used, known);
}

fn gives_advice(text: &str) -> bool {
    let text = format!(" {text}");
    [" try --", " add --", " try `", "}--faults {"]
        .iter()
        .any(|it| text.contains(it))
}

/// Returns the words of the command that follows the first advice in `output`, which the command
/// `typed` has printed.
fn follow_advice(output: &str, typed: &[String]) -> Option<Vec<String>> {
    let words = Vec::from_iter(output.split_whitespace());
    let is_advice = |pair: &[&str]| {
        ["try", "add"].contains(&pair[0]) && (pair[1].starts_with("--") || pair[1].starts_with('`'))
    };
    let mut advice = &words[words.windows(2).position(is_advice)? + 1..];

    if advice[0].starts_with('`') {
        let whole = advice.join(" ");
        let without_program = whole.split('`').nth(1)?.split(' ').skip(1);
        return Some(without_program.map(str::to_owned).collect());
    }

    let mut typed = typed.to_vec();
    if advice[0] == "--beyond-contract" {
        typed.push(advice[0].to_owned());
        return Some(typed);
    }
    while let [flag, value, rest @ ..] = advice
        && flag.starts_with("--")
    {
        let value = value.trim_end_matches([',', '.']).to_owned();
        match typed.iter().position(|it| it == flag) {
            Some(place) => typed[place + 1] = value,
            // A test's own command must stay last.
            None => drop(typed.splice(2..2, [flag.to_string(), value])),
        }
        advice = rest;
    }
    Some(typed)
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

    for name in ["store", "careful"] {
        let new = command(&["adapter", "new", name])
            .current_dir(&folder)
            .output();
        assert!(new.unwrap().status.success());
    }
    let manifest = fs::read_to_string(folder.path().join("careful/system.toml")).unwrap();
    let stands = r#"power-loss = "all", clock = "all""#;
    let less = r#"kill = "one", partition = "one", clock = "none""#;
    write("careful/system.toml", &manifest.replace(stands, less));
    write(
        "all.toml",
        "system = './careful'\n[[scenario]]\nname = 'all'\nsteps = ['kill all']",
    );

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

/// Runs a command, and returns the exit code and all output. The limit on open files is low, to
/// trigger the advice about that.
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

        for (_, lines, complaint) in CASES {
            if lines.contains("--net") && !has_switch() {
                eprintln!("skipped: the advice that needs a switch");
                continue;
            }

            let folder = set_up();
            let (mut words, mut output) = (Vec::new(), String::new());
            for line in lines.split(" && ") {
                words = Vec::from_iter(line.split(' ').map(str::to_owned));
                (_, output) = type_in(&folder, &words);
            }

            // The advice about a wrong flag replaces that flag.
            if *complaint == "isolation level of" {
                words.truncate(words.len() - 2);
            }
            let said = output.find(complaint).map(|start| &output[start..]);
            let Some(words) = said.and_then(|it| follow_advice(it, &words)) else {
                panic!("{lines}: {output}");
            };

            let (code, output) = type_in(&folder, &words);
            assert!(
                code < 3 && !output.contains(complaint),
                "{words:?}: {output}"
            );
        }
    }
}
