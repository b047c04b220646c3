//! Tests that real processes can repeat the paths of the model checker.

use std::collections::BTreeMap;
use std::fs;
use std::thread;

use serde_json::{Value, json};

use crate::support;
use crate::support::TestFolder;

/// The seeded bugs of four protocols, with crashes, sessions that break, clocks and lost writes
/// among the steps.
const WRONG: [(&str, [&str; 5]); 4] = [
    (
        "raft",
        [
            "vote-not-persisted",
            "follower-acks-before-sync",
            "local-read-at-follower",
            "new-leader-ignores-uncommitted-config",
            "removed-leader-counts-itself",
        ],
    ),
    (
        "paxos",
        [
            "compacted-slots-taken-for-empty",
            "lease-on-wall-clock",
            "lease-outlives-voter-restart",
            "learn-from-one-is-enough",
            "local-read-at-follower",
        ],
    ),
    (
        "zab",
        [
            "ack-before-log-sync",
            "dedup-table-not-in-snapshot",
            "hole-in-committed-log",
            "read-reports-logged-zxid",
            "retry-applied-twice",
        ],
    ),
    (
        "two-phase",
        [
            "ack-before-decision-durable",
            "answer-before-decision-durable",
            "commit-on-timeout",
            "locks-outlive-abort",
            "prepared-dropped-on-restart",
        ],
    ),
];

/// Returns the result of a check that finds a seeded bug.
fn refuted(bug: &Value) -> Value {
    let word = |name: &str| bug[name].as_str().unwrap();
    let mut arguments = vec!["check", word("system"), "--bug", word("name")];
    // Several threads may meet another violation first.
    arguments.extend(["--threads", "1"]);
    let more = bug["check_args"].as_array().unwrap().iter();
    arguments.extend(more.map(|word| word.as_str().unwrap()));
    support::json(&arguments).1
}

/// Replays the counterexamples of the seeded bugs that `is_meant` selects, and returns their
/// number.
fn repeat(is_meant: impl Fn(&str, &str) -> bool) -> usize {
    let (_, listed, _) = support::json(&["list", "bugs"]);
    let mut of_systems: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for bug in listed["items"].as_array().unwrap() {
        let [system, name] = ["system", "name"].map(|field| bug[field].as_str().unwrap());
        if is_meant(system, name) && bug["hosts"].to_string().contains("staged") {
            of_systems.entry(system).or_default().push(bug);
        }
    }

    support::slots::take_whole_host();
    thread::scope(|scope| {
        for bugs in of_systems.values() {
            scope.spawn(|| bugs.iter().copied().for_each(repeats));
        }
    });
    of_systems.values().map(Vec::len).sum()
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn real_processes_repeat_the_paths_of_all_seeded_bugs() {
        assert!(repeat(|system, _| !system.starts_with("tla-")) > 150);
    }
}

fn repeats(bug: &Value) {
    let folder = TestFolder::new();
    let [path, out] = ["path.json", "runs"].map(|name| folder.path().join(name));
    // One step may violate several properties, and `replay` takes the first.
    let mut result = refuted(bug);
    let properties = result["properties"].as_array_mut().unwrap();
    properties.retain(|property| property["name"] == bug["property"]);
    fs::write(&path, result.to_string()).unwrap();

    let [path, out] = [path, out].map(|path| path.to_string_lossy().into_owned());
    let (code, answer, stderr) = support::json(&["replay", &path, "--out", &out]);
    assert_eq!(
        (code, &answer["property"], &answer["followed"]),
        (1, &bug["property"], &answer["steps"]),
        "{bug}: {answer} {stderr}"
    );
}

#[test]
fn a_file_without_a_counterexample_is_refused() {
    let folder = TestFolder::new();
    let file = folder.path().join("a.json");
    let (_, valid, _) = support::json(&["check", "raft", "--elections", "1"]);
    for (text, expected) in [
        ("{}".to_owned(), "result of `check`"),
        (valid.to_string(), "nothing was violated"),
    ] {
        fs::write(&file, text).unwrap();
        let done = support::tribunal(&["replay", &file.to_string_lossy()]);
        assert_eq!(done.code, 254);
        assert!(done.stderr.contains(expected), "{}", done.stderr);
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_correct_version_does_not_follow_the_path_of_a_seeded_bug() {
        let folder = TestFolder::new();
        let page = folder.path().join("way.html");
        let page = page.to_string_lossy();
        let wrong = [
            "check",
            "raft",
            "--bug",
            "vote-not-persisted",
            "--threads=1",
        ];
        let drawn = support::tribunal(&[&wrong[..], &["--html", &page]].concat());
        assert!(drawn.stderr.contains("replay"), "{}", drawn.stderr);

        let out = folder.path().join("runs");
        let out = out.to_string_lossy();
        let (code, answer, _) = support::json(&["replay", &page, "--out", &out]);
        assert_eq!((code, &answer["processes"]), (1, &json!(3)));
        let run = answer["run"].as_str().unwrap();
        let path = format!("{run}/path.json");
        let text = fs::read_to_string(&path).unwrap();
        fs::write(
            &path,
            text.replace("\"bug\":\"vote-not-persisted\",", "\"bug\":null,"),
        )
        .unwrap();
        let (code, answer, _) = support::json(&["replay", run]);
        let reason = answer["reason"].as_str().unwrap();
        assert!(reason.starts_with("step 1 differs"), "{answer}");
        assert_eq!(code, 2);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn real_processes_repeat_the_paths_of_twenty_seeded_bugs() {
        let is_one = |system: &str, name: &str| {
            let mut all = WRONG.iter().filter(|(its, _)| *its == system);
            all.any(|(_, names)| names.contains(&name))
        };
        assert_eq!(repeat(is_one), 20);
    }
}
