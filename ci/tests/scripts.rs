//! Tests scripts on real processes: the three results of `replay`, and the way from a failure to a
//! test.

mod steps;

mod sweeps {
    use std::fs;

    use serde_json::{Value, json};

    use crate::support::{TestFolder, run_in};

    const BUG: &str = "bug = \"local-read-at-leader\"";

    fn with_campaign(keys: &str, steps: &[&str]) -> TestFolder {
        let folder = TestFolder::new();
        let scenario = format!("[[scenario]]\nname = 'mine'\nrounds = 50\nsteps = {steps:?}");
        let text = format!("nodes = 3\nseed = 1\n{keys}\n{scenario}");
        fs::write(folder.path().join("mine.toml"), text).unwrap();
        folder
    }

    fn edit(folder: &TestFolder, file: &str, from: &str, to: &str) {
        let path = folder.path().join(file);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(path, text.replace(from, to)).unwrap();
    }

    fn text(value: &Value) -> &str {
        value.as_str().unwrap_or_default()
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_replay_says_whether_the_failure_is_back_gone_or_out_of_reach() {
        let steps = ["partition leader", "await 25 writes"];
        let folder = with_campaign(&format!("{BUG}\nfailed = '7 of 36'"), &steps);
        let (code, report) = run_in(&folder, "run raft --campaign mine.toml");
        assert_eq!(
            (code, text(&report["failed_in"]["scenario"])),
            (1, "mine"),
            "{report}"
        );

        let run = text(&report["run"]);
        let expect_answer = |expected: i32, words: &str| {
            let (code, report) = run_in(&folder, &format!("replay {run}"));
            assert_eq!(code, expected, "{report}");
            assert!(
                text(&report["replayed"]["says"]).starts_with(words),
                "{report}"
            );
        };
        expect_answer(1, "failed again in round");

        let file = format!("{run}/campaign.toml");
        edit(&folder, &file, BUG, "");
        edit(&folder, &file, "rounds = 50", "rounds = 2");
        expect_answer(0, "not in 2 rounds; it used to fail in 7 of 36");

        edit(&folder, &file, "25 writes", "9999 writes --within 10ms");
        expect_answer(2, "never reached step 2 of mine");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn transactions_are_checked_between_rounds_and_a_suite_shrinks_an_unexpected_failure() {
        let keys = "system = 'two-phase'\nworkload = 'list-append'\nbug = 'locks-let-go-at-vote'";
        let folder = with_campaign(keys, &["sleep 1s"]);
        let suite = "[[entry]]\nname = 'a'\ncommand = ['run', '--campaign', 'mine.toml']";
        fs::write(folder.path().join("suite.toml"), suite).unwrap();

        let (code, report) = run_in(&folder, "suite suite.toml --shrink=1ms");
        let item = &report["items"][0];
        assert_eq!(code, 1, "{report}");
        assert!(
            item["scenarios"][0]["times"].as_u64().unwrap() < 50,
            "{item}"
        );
        assert!(
            text(&item["shrunk"]["reason"]).contains("too short"),
            "{item}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_run_folder_with_paced_and_last_has_all_its_faults_again() {
        let folder = TestFolder::new();
        let schedule = include_str!("scripts/77e7c17a/schedule.json");
        let campaign = include_str!("scripts/77e7c17a/campaign.toml");
        fs::write(folder.path().join("schedule.json"), schedule).unwrap();
        fs::write(folder.path().join("campaign.toml"), campaign).unwrap();

        let (code, report) = run_in(&folder, "replay . --out again");
        assert_eq!(code, 0, "{report}");
        let again = fs::read_to_string(folder.path().join("again/latest/schedule.json"));
        assert_eq!(again.unwrap(), schedule);

        let written: Value = serde_json::from_str(schedule).unwrap();
        let kinds = |faults: &Value| {
            Vec::from_iter(
                faults
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|it| json!(it["fault"])),
            )
        };
        let mut expected = kinds(&written["faults"]);
        expected.push(written["last"]["fault"].clone());
        assert_eq!(kinds(&report["faults"]), expected);
    }
}
