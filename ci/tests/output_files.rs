//! Tests that no command destroys a file of the user's, and that each can replace its own.

use std::fs;

use crate::support::{TestFolder, run_in};

const MINE: &str = "a file of the user's\n";

/// Returns a folder with a valid history of transactions, an invalid one of a register, and two
/// suites that each have an entry `smoke`.
fn folder_with_inputs() -> TestFolder {
    let valid = r#"{"process": 0, "f": "txn", "value": [["append", 1, 1]], "start": 1, "end": 2}"#;
    let invalid = r#"{"process": 0, "f": "write", "value": 1, "start": 1, "end": 2}
        {"process": 0, "f": "read", "value": 2, "start": 3, "end": 4}"#;
    let suite = |file| format!("[[entry]]\nname = 'smoke'\ncommand = ['verify', '{file}']");

    let folder = TestFolder::new();
    for (name, text) in [
        ("valid.jsonl", valid),
        ("invalid.jsonl", invalid),
        ("one.toml", &suite("valid.jsonl")),
        ("other.toml", &suite("invalid.jsonl")),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

#[test]
fn a_command_replaces_its_own_file_but_not_the_users() {
    let folder = folder_with_inputs();
    for (words, file) in [
        ("verify valid.jsonl --certificate proof", "proof"),
        ("verify invalid.jsonl --html page", "page"),
        ("report invalid.jsonl", "invalid.jsonl.report.html"),
        ("simulate raft --seed 1 --events events", "events"),
        ("suite one.toml --junit junit", "junit"),
        ("suite one.toml --save-baseline", "one.baseline.json"),
        ("merge tribunal-runs", "merged.html"),
        ("merge tribunal-runs", "merged.xml"),
    ] {
        let file = folder.path().join(file);
        fs::write(&file, MINE).unwrap();
        let (code, answer) = run_in(&folder, words);
        assert_eq!(code, 254, "{words}: {answer}");
        assert_eq!(fs::read_to_string(&file).unwrap(), MINE, "{words}");

        fs::remove_file(&file).unwrap();
        let (first, _) = run_in(&folder, words);
        assert!(first <= 1 && file.exists(), "{words}");
        let (second, answer) = run_in(&folder, words);
        assert_eq!(second, first, "{words}: {answer}");
    }
}

#[test]
fn a_soak_refuses_the_users_summary_before_its_first_run() {
    let folder = TestFolder::new();
    let summary = folder.path().join("summary.txt");
    fs::write(&summary, MINE).unwrap();

    let (code, answer) = run_in(&folder, "soak raft --for 1h --out .");
    assert_eq!(code, 254, "{answer}");
    assert_eq!(fs::read_to_string(summary).unwrap(), MINE);
}

#[test]
fn entries_of_one_name_in_two_suites_stay_apart() {
    let folder = folder_with_inputs();
    let words = "suite one.toml other.toml --junit junit --save-baseline";
    assert_eq!(run_in(&folder, words).0, 1);

    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    for class in ["one.toml", "other.toml"] {
        let case = format!(r#"<testcase name="smoke" classname="{class}""#);
        assert!(read("junit").contains(&case), "{}", read("junit"));
    }
    // A baseline has only the entries that have passed.
    assert!(read("one.baseline.json").contains("smoke"));
    assert!(!read("other.baseline.json").contains("smoke"));
}
