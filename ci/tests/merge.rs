//! `tribunal merge`: parts of a suite and of a check, as different machines leave them.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::{TestFolder, command, done, json, object};

fn merged(folders: &[&Path], out: &Path) -> (i32, Value) {
    let folders = folders.iter().map(|folder| folder.to_str().unwrap());
    let words: Vec<&str> = ["merge"].into_iter().chain(folders).collect();
    let (code, answer, _) = json(&[&words[..], &["--out", out.to_str().unwrap()]].concat());
    (code, answer)
}

#[test]
fn failures_come_first_with_their_command_and_whatever_a_name_holds_is_text() {
    let root = TestFolder::new();
    let bug =
        "[\"simulate\", \"two-phase\", \"--bug\", \"presumed-commit\", \"--seeds\", \"1..9\"]";
    let entry =
        |name: &str, more: &str| format!("[[entry]]\nname = '{name}'\ncommand = {bug}\n{more}\n");
    let found = entry("found", "expected = \"invalid\"");
    fs::write(
        root.path().join("trial.toml"),
        found + &entry("<b>|`one`", ""),
    )
    .unwrap();
    for shard in ["1/2", "2/2"] {
        let mut suite = command(&["suite", "trial.toml", "--shard", shard]);
        done(&suite.current_dir(root.path()).output().unwrap());
    }
    let github = root.path().join("github.md");
    let mut merge = command(&["merge", "tribunal-runs", "--format", "json"]);
    merge
        .current_dir(root.path())
        .env("GITHUB_STEP_SUMMARY", &github);
    let merge = done(&merge.output().unwrap());
    let answer = object(&merge.stdout);
    assert_eq!(merge.code, 1, "{answer}");
    assert_eq!(answer["kinds"][0]["system"], "two-phase presumed-commit");
    let replay = answer["kinds"][0]["runs"][0]["replay"].as_str().unwrap();
    let [page, junit] = ["merged.html", "merged.xml"]
        .map(|file| fs::read_to_string(root.path().join(file)).unwrap());
    assert!(
        page.contains("&lt;b&gt;|`one`") && !page.contains("<b>|"),
        "{page}"
    );
    assert!(page.contains(replay) && junit.contains(replay));
    assert!(
        junit.contains("tests=\"2\" failures=\"1\" errors=\"0\""),
        "{junit}"
    );
    let told = fs::read_to_string(github).unwrap();
    assert!(
        told.lines()
            .all(|line| line.is_empty() || line.starts_with("    ")),
        "{told}"
    );
    assert!(told.contains(replay), "{told}");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn parts_of_a_check_add_up_and_a_missing_or_doubled_one_is_named() {
        let root = TestFolder::new();
        let again = TestFolder::new();
        let check = |root: &Path, shard: &str| {
            let folder = root.join(shard.replace('/', "-of-"));
            let out = folder.to_str().unwrap();
            let words = [
                "check",
                "single-decree",
                "--seed-count=300",
                "--shard",
                shard,
                "--out",
                out,
            ];
            assert_eq!(json(&words).0, 0, "{shard}");
            folder
        };
        let folders = ["1/3", "2/3", "3/3"].map(|shard| check(root.path(), shard));
        let again = check(again.path(), "2/3");
        let [one, two, three] = folders.each_ref().map(|folder| &**folder);
        let (code, all) = merged(&[root.path()], root.path());
        let (_, whole, _) = json(&["check", "single-decree", "--seed-count=300"]);
        assert_eq!((code, &all["verdict"]), (0, &"valid".into()), "{all}");
        assert_eq!(all["splits"][0]["states"], whole["states"]["unique"]);
        assert_eq!(all["verdicts"]["valid"], 3);
        for (folders, problem) in [
            (
                &[one, three][..],
                "part 2/3 of check single-decree --seed-count 300 is missing: ",
            ),
            (
                &[one, two, three, &again],
                "part 2/3 of check single-decree --seed-count 300 is there more than once",
            ),
        ] {
            let (code, answer) = merged(folders, root.path());
            assert_eq!((code, &answer["verdict"]), (2, &"unknown".into()));
            assert!(
                answer["reason"].as_str().unwrap().contains(problem),
                "{answer}"
            );
        }
    }
}
