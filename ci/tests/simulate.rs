//! Tests `tribunal simulate` as a user types it.

use serde_json::{Value, json};

use crate::support::{TestFolder, interrupted, json as answered, json_until, tribunal};

fn run_seeds(arguments: &[&str]) -> (i32, Value) {
    let (code, object, _) = answered(&[&["simulate", "raft"], arguments].concat());
    (code, object)
}

/// Returns a report without the fields that depend on the host's speed.
fn timeless(mut answer: Value) -> Value {
    let fields = answer.as_object_mut().expect("an object");
    fields.retain(|name, _| !name.contains("second"));
    answer
}

#[test]
fn a_violation_is_named_before_its_path_is_shortened() {
    let words = ["simulate", "raft", "--bug", "vote-not-persisted"];
    let (code, report, stderr) = answered(&[&words[..], &["--shorten", "1ns"]].concat());
    assert_eq!(code, 1, "{report}");
    let first = &report["failing"]["seed"];
    assert!(
        stderr.contains(&format!("seed {first} violates ")),
        "{stderr}"
    );

    let steps = |report: &Value| {
        let mut properties = report["properties"].as_array().unwrap().iter();
        properties.find_map(|it| Some(it["path"].as_array()?.len()))
    };
    assert!(steps(&answered(&words).1) < steps(&report));
}

/// A later check could miss a violation that a further step hides.
#[test]
fn a_seed_ends_at_the_step_that_violates_a_property_of_whole_logs() {
    let bug = "prev-index-zero-always-matches";
    let (code, report) = run_seeds(&["--bug", bug, "--seed", "8", "--shorten", "1ns"]);
    assert_eq!(code, 1, "{report}");
    assert_eq!(report["steps"], report["failing"]["steps"]);
}

#[test]
fn settings_that_no_cluster_has_together_are_refused_as_in_a_check() {
    let set = ["--set", "keep=3", "--set", "compact-after=3"];
    let refusal = |command| {
        let (code, answer, _) = answered(&[&[command, "raft"], &set[..]].concat());
        assert_eq!(code, 254, "{answer}");
        answer["error"].clone()
    };
    assert_eq!(refusal("simulate"), refusal("check"));
}

#[test]
fn invalid_options_of_a_simulation_are_refused() {
    for (arguments, says) in [
        (["--seeds", "9..1"], "lower seed first"),
        (["--seeds", "some"], "1..200"),
        (["--bug", "no-such-bug"], "list bugs raft"),
        (["--threads", "0"], "--threads"),
        (["--set", "pre-votes=1"], "pre-vote"),
        (["--set", "pre-vote=2"], "from 0 to 1, not 2"),
    ] {
        let (code, answer, stderr) = answered(&[&["simulate", "raft"], &arguments[..]].concat());
        assert_eq!(code, 254, "{arguments:?}");
        assert!(answer["error"].is_string(), "{arguments:?}: {answer}");
        assert!(stderr.contains(says), "{arguments:?}: {stderr}");
    }
}

#[test]
fn a_setting_that_chooses_operations_is_not_replaced_by_a_workload() {
    let folder = TestFolder::new();
    let file = folder.path().join("events");
    let words = ["simulate", "paxos", "--set", "cas=0"];
    for seed in ["1", "2", "3"] {
        let trace = ["--seeds", seed, "--trace", file.to_str().unwrap()];
        tribunal(&[words, trace].concat());
        let events = std::fs::read_to_string(&file).unwrap().to_lowercase();
        assert!(
            events.contains("write") && !events.contains("cas"),
            "{seed}"
        );
    }
    let both = tribunal(&[&words[..], &["--workload", "register"]].concat());
    assert!(both.stderr.contains("leave one out"), "{}", both.stderr);
}

mod core_sweeps {
    use super::*;

    /// The first seed that fails with this bug only shows a node that never catches up.
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_node_of_files_that_trusts_its_empty_folder_destroys_files() {
        let words = ["simulate", "files", "--bug", "trusts-an-empty-folder"];
        let seed = ["--seed", "17", "--shorten", "1ns"];

        let (code, report, stderr) = answered(&[words, seed].concat());

        assert_eq!(code, 1, "{report}");
        assert!(stderr.contains("violates Names Lead to Chunks"), "{stderr}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_refutation_ends_in_the_command_that_repeats_it() {
        let seeds = [
            "--seeds",
            "1..2000",
            "--bug",
            "stale-append-truncates-suffix",
        ];
        let (code, answer) = run_seeds(&seeds);
        assert_eq!(
            (code, &answer["verdict"]),
            (1, &"invalid".into()),
            "{answer}"
        );
        let words = answer["repeat"].as_str().expect("a command").to_owned();
        let repeat: Vec<&str> = words.split(' ').skip(1).collect();
        let repeated = tribunal(&repeat);
        assert_eq!(repeated.code, 1, "{}", repeated.stderr);
        let last: Vec<&str> = repeated.stdout.trim().lines().rev().take(3).collect();
        assert_eq!(last[0], format!("again:   {words}"));
        assert_eq!(
            last[1],
            format!(
                "explore: {} explore violation.html",
                words.split(' ').next().unwrap()
            )
        );
        assert_eq!(last[2], format!("picture: {words} --html violation.html"));
        let path = |answer: &Value| {
            let properties = answer["properties"].as_array().expect("properties").clone();
            let mut violated = properties
                .iter()
                .filter(|each| each["result"] == "violated");
            violated.next().map(|each| each["path"].clone())
        };
        let (_, alone, _) = answered(&repeat);
        assert!(path(&alone).is_some(), "{alone}");
        assert_eq!(path(&alone), path(&answer));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_setting_that_is_fixed_is_the_same_in_every_seed() {
        let (_, drawn) = run_seeds(&["--seeds", "1..5"]);
        assert_eq!(drawn["settings"]["pre-vote"], json!([0, 1]), "{drawn}");
        let set = ["--set", "pre-vote=0", "--set", "pre-vote=1"];
        let bug = [
            "--seeds",
            "1..2000",
            "--bug",
            "prevote-reply-counted-as-vote",
        ];
        let (code, answer) = run_seeds(&[&bug[..], &set].concat());
        assert_eq!(code, 1, "{answer}");
        assert_eq!(answer["settings"]["pre-vote"], json!([1]));
        assert_eq!(answer["failing"]["conditions"]["pre-vote"], "1");
        let repeat = answer["repeat"].as_str().expect("a command");
        assert!(repeat.contains(" --set pre-vote=1 --seed "), "{repeat}");
    }
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_leader_that_waits_for_a_stopped_node_keeps_the_majority_from_going_on() {
        let bounds = ["--halts=1", "--crashes=0", "--set=rounds=1"];
        let words = ["check", "zab-election", "--bug=leader-never-gives-up"];
        let property = "--property=A Majority Goes On";
        let (code, report, _) = answered(&[&words[..], &bounds, &[property]].concat());
        assert_eq!(code, 1, "{report}");
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_long_path_gives_way_to_a_shorter_one_of_another_seed() {
        // The first of these seeds that fails has a long path.
        let bug = [
            "simulate",
            "heartbeat",
            "--bug",
            "suspicion-never-withdrawn",
        ];
        let words = [&bug[..], &["--seeds", "471..1470"]].concat();
        let (_, answer, _) = answered(&words);
        let first = (470 + answer["seeds"]["run"].as_u64().expect("a count")).to_string();
        let seed = answer["failing"]["seed"].to_string();
        assert_ne!(seed, first);
        let shown = tribunal(&words).stdout;
        let why = format!("seed {seed}, which is easier to follow than seed {first}:");
        assert!(shown.contains(&why), "{shown}");
        assert!(!shown.contains(" 60. "), "{shown}");
        let of_first = tribunal(&[&bug[..], &["--seeds", &first]].concat());
        assert!(of_first.stdout.contains(" 60. "), "{}", of_first.stdout);
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn ctrl_c_and_the_time_limit_end_in_unknown_with_what_was_covered() {
        let seeds = ["simulate", "raft", "--seeds", "1..1000000000"];
        let (code, broken_off) = interrupted(&seeds);
        assert_eq!(code, 2);
        let has_run = |answer: &Value| answer["seeds"]["run"].as_u64() > Some(0);
        let (code, late, _) = json_until(&seeds, ("--timeout", 1), has_run);
        assert_eq!(code, 2);
        for (answer, word) in [(broken_off, "interrupted"), (late, "time limit")] {
            let reason = answer["reason"].as_str().unwrap_or_default();
            assert!(reason.contains(word), "{answer}");
            assert!(answer["seeds"]["run"].as_u64() > Some(0), "{answer}");
        }
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_chosen_workload_drives_every_seed() {
        let folder = TestFolder::new();
        let file = folder.path().join("events");
        let events = |workload| {
            let words = [
                "simulate",
                "mvcc",
                "--seeds",
                "1",
                "--workload",
                workload,
                "--trace",
            ];
            tribunal(&[&words[..], &[file.to_str().unwrap()]].concat());
            std::fs::read_to_string(&file).unwrap()
        };
        let (lists, registers) = (events("list-append"), events("rw-register"));
        assert!(
            lists.contains(r#"["append","#) && !lists.contains(r#"["w","#),
            "{lists}"
        );
        assert!(registers.contains(r#"["w","#) && !registers.contains(r#"["append","#));
        let refused = tribunal(&["simulate", "raft", "--workload", "bank"]);
        assert!(
            refused.code == 254 && refused.stderr.contains("register"),
            "{}",
            refused.stderr
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_transaction_that_never_ends_is_left_behind() {
        // In some earlier seeds, the transaction's locks also stop all progress.
        let bug = "--bug=in-doubt-nobody-is-asked";
        let (code, answer, _) = answered(&["simulate", "two-phase", bug, "--seeds=100..300"]);
        let mut properties = answer["properties"].as_array().unwrap().iter();
        let violated = properties.find(|it| it["result"] == "violated").unwrap();
        assert_eq!(
            (code, &violated["name"]),
            (1, &"Nothing Is Left Behind".into())
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_whole_check_has_seeds_before_and_after_its_searches() {
        let (code, report, _) = answered(&["check", "single-decree", "--seeds", "50"]);
        assert_eq!((code, &report["seeds_run"]), (0, &60.into()), "{report}");
        let last = json!({ "first": 11, "last": 60, "run": 50 });
        assert_eq!(report["simulated"]["seeds"], last);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_same_seeds_give_the_same_answer_on_any_number_of_threads() {
        let (code, first) = run_seeds(&["--seeds", "1..40"]);
        assert_eq!((code, &first["verdict"]), (0, &"valid".into()), "{first}");
        assert_eq!(first["seeds"]["run"], 40);
        assert!(first["seeds_per_second"].as_f64() > Some(0.0));
        let (_, again) = run_seeds(&["--seed-count", "40", "--threads", "3"]);
        assert_eq!(timeless(first), timeless(again));
    }
}
