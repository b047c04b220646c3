//! Tests `tribunal merge` on parts of a suite and of a check, as different hosts leave them.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::{TestFolder, command, done, json, object, run_in};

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

#[test]
fn a_part_of_a_suite_that_starts_again_keeps_its_violation() {
    let root = TestFolder::new();
    let write_history = |seen: u32| {
        let write = r#"{"process": 0, "f": "write", "value": 1, "start": 1, "end": 2}"#;
        let read =
            format!(r#"{{"process": 0, "f": "read", "value": {seen}, "start": 3, "end": 4}}"#);
        fs::write(root.path().join("log.jsonl"), format!("{write}\n{read}\n")).unwrap();
    };
    let suite = "[[entry]]\nname = 'log'\ncommand = ['verify', 'log.jsonl']";
    fs::write(root.path().join("trial.toml"), suite).unwrap();

    for (seen, code) in [(2, 1), (1, 0)] {
        write_history(seen);
        let (found, answer) = run_in(&root, "suite trial.toml --shard 1/1 --out runs");
        assert_eq!(found, code, "{answer}");
    }

    let (code, answer) = run_in(&root, "merge runs");
    assert_eq!(code, 1, "{answer}");
}

mod core_sweeps {
    use std::io::BufReader;
    use std::process::Stdio;
    use std::time::Duration;

    use nix::sys::signal::{Signal, kill};
    use nix::unistd::Pid;

    use super::*;
    use crate::support::{Killed, command, said, until};

    const QUICK: &str = "-n 1 --seed 1 --faults none --rate 30 --sizes small --pressure 0s";

    /// Returns a folder with the system `kv`. While the file `broken` exists, its reads return a value
    /// that nobody wrote.
    fn system_with_rare_bug() -> TestFolder {
        let root = TestFolder::new();
        assert_eq!(run_in(&root, "adapter new kv").0, 0);
        let (server, broken) = (root.path().join("kv/server.py"), root.path().join("broken"));
        let bug = format!(
            "    if f == 'read' and len(store) > 1 and os.path.exists({broken:?}):\n        return {{'ok': -1}}\n    with lock:"
        );
        let text = fs::read_to_string(&server).unwrap();
        fs::write(server, text.replace("    with lock:", &bug)).unwrap();
        fs::write(broken, "").unwrap();
        root
    }

    fn start_in(root: &TestFolder, words: &str) -> Killed {
        let mut command = command(&Vec::from_iter(words.split(' ')));
        command.stdout(Stdio::null()).stderr(Stdio::piped());
        Killed(command.current_dir(root).spawn().unwrap())
    }

    /// Starts a command, and returns once its run has saved a violation, long before its verdict.
    fn start_until_violation(root: &TestFolder, words: &str) -> Killed {
        let first = start_in(root, words);
        let sighting = root.path().join("runs/latest/violation.json");
        assert!(until(Duration::from_secs(60), || sighting.exists()));
        fs::remove_file(root.path().join("broken")).unwrap();
        first
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_soak_keeps_a_violation_through_a_second_start_and_a_kill() {
        let root = system_with_rare_bug();
        let soak = format!("soak kv {QUICK} --swarm=false --time 1h --for 1h --shard 1/1 -o runs");
        let first = start_until_violation(&root, &soak);

        let (code, answer) = run_in(&root, &soak);
        assert_eq!(code, 254, "{answer}");
        assert!(answer["error"].to_string().contains("already running"));

        drop(first);
        assert_eq!(run_in(&root, "merge runs").0, 1);

        // Without the sighting, the history still has the wrong read.
        fs::remove_file(root.path().join("runs/latest/violation.json")).unwrap();
        assert_eq!(run_in(&root, "merge runs").0, 2);
        let mut again = start_in(&root, &soak);
        let mut told = BufReader::new(again.0.stderr.take().unwrap());
        said(&mut told, |line| line.starts_with("seeds ").then_some(())).unwrap();
        kill(Pid::from_raw(again.0.id() as i32), Signal::SIGTERM).unwrap();
        assert_eq!(again.0.wait().unwrap().code(), Some(1));

        let (code, answer) = run_in(&root, "merge runs");
        assert_eq!((code, &answer["verdicts"]["invalid"]), (1, &1.into()));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_killed_suite_keeps_the_violation_of_its_running_entry() {
        let root = system_with_rare_bug();
        let run = format!("run kv {QUICK} --time 5s");
        let words = Vec::from_iter(run.split(' '));
        let entry = format!("[[entry]]\nname = 'rare'\ncommand = {words:?}");
        fs::write(root.path().join("trial.toml"), entry).unwrap();

        let suite = "suite trial.toml --shard 1/1 --out runs";
        drop(start_until_violation(&root, suite));
        let (code, answer) = run_in(&root, suite);
        assert_eq!(code, 0, "{answer}");
        let (code, answer) = run_in(&root, "merge runs");
        assert_eq!(code, 1, "{answer}");
    }
}

mod sweeps {
    use std::time::Duration;

    use super::*;
    use crate::support::{start, until};

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_part_of_a_soak_that_is_killed_goes_on_with_its_next_seeds() {
        let root = TestFolder::new();
        let out = root.path().to_str().unwrap();
        let soak =
            "soak raft --seed 1 --shard 1/2 --swarm=false --faults none --time 1s --for 15s --out";
        let words = Vec::from_iter(soak.split(' ').chain([out]));
        let count_runs = || merged(&[root.path()], root.path()).1["verdicts"]["valid"].as_u64();

        let mut first = start(&words);
        let has_run = until(Duration::from_secs(60), || count_runs() > Some(0));
        first.kill().unwrap();
        first.wait().unwrap();
        assert!(has_run);
        let runs_before = count_runs().unwrap();

        let (code, _, stderr) = json(&words);
        assert_eq!(code, 0, "{stderr}");
        let next_seeds = format!("seeds {}, ", 1 + 2 * runs_before);
        assert!(stderr.contains(&next_seeds), "{stderr}");
        assert!(count_runs() > Some(runs_before));

        let (_, answer) = merged(&[root.path()], root.path());
        let missing = answer["reason"].as_str().unwrap();
        assert!(missing.contains("--faults none --time 1s"), "{missing}");
    }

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
