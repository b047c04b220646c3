//! Tests histories as people bring them, one of each kind, against their expected exit codes. The
//! cases are in `user_histories.json`, and in `jepsen_histories.json` for the conventions of Jepsen
//! and Maelstrom.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Deserialize;

use crate::support::{TestFolder, tribunal};

#[derive(Deserialize)]
struct Case {
    name: String,
    /// The name of the file. If the name includes a folder, that folder is passed to `verify`.
    file: String,
    text: String,
    args: Vec<String>,
    codes: Vec<i32>,
    why: String,
    /// The texts that the output must contain.
    #[serde(default)]
    says: Vec<String>,
    /// The texts that the output must not contain.
    #[serde(default)]
    hides: Vec<String>,
}

/// Returns the bytes of a case's file, encoded as its name or the beginning of its text says.
fn bytes(case: &Case) -> Vec<u8> {
    if let Some(text) = case.text.strip_prefix("utf-16:") {
        let units = text.encode_utf16().flat_map(u16::to_le_bytes);
        return [0xff, 0xfe].into_iter().chain(units).collect();
    }
    // The Windows code page for Western Europe has these letters where Unicode has them.
    if let Some(text) = case.text.strip_prefix("windows:") {
        return text.chars().map(|letter| letter as u8).collect();
    }
    if !case.file.ends_with(".gz") {
        return case.text.clone().into_bytes();
    }
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(case.text.as_bytes()).unwrap();
    packed.finish().unwrap()
}

/// Returns the verdicts of the command lines that a question offers.
fn offered_verdicts(said: &str) -> BTreeSet<&str> {
    let words = said
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split_once(": "));
    let words = words.map(|(word, _)| word);
    words
        .filter(|word| ["valid", "invalid", "unknown"].contains(word))
        .collect()
}

fn assert_verdicts(cases: &str) {
    let cases: Vec<Case> = serde_json::from_str(cases).unwrap();
    let mut wrong = Vec::new();
    for case in &cases {
        let folder = TestFolder::new();
        let path = folder.path().join(&case.file);
        let inner = path.parent().unwrap();
        fs::create_dir_all(inner).unwrap();
        fs::write(&path, bytes(case)).unwrap();
        let given = if case.file.contains('/') {
            inner
        } else {
            &path
        };
        let mut words = vec!["verify", given.to_str().unwrap()];
        words.extend(case.args.iter().map(String::as_str));
        let done = tribunal(&words);
        let said = done.stdout + &done.stderr;
        let is_said = case.says.iter().all(|it| said.contains(it));
        let is_hidden = !case.hides.iter().any(|it| said.contains(it));
        let is_question = said.contains("it depends on") || said.contains("?\n");
        let is_one_sided = is_question && offered_verdicts(&said).len() == 1;
        if !case.codes.contains(&done.code) || !is_said || !is_hidden || is_one_sided {
            wrong.push(format!(
                "{} ({}): {}: {said}",
                case.name, case.why, done.code
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_kind_of_history_gets_the_right_verdict() {
        assert_verdicts(include_str!("user_histories.json"));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn histories_of_jepsen_and_maelstrom_get_the_right_verdict() {
        assert_verdicts(include_str!("jepsen_histories.json"));
    }
}
