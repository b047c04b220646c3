//! Tests that a wrong command line is refused with one clear error, and no other output.

use std::io::BufReader;
use std::net::TcpListener;
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tribunal_nemesis::FaultKind;

use crate::support::{TestFolder, command, done, interrupted, json, object, said, tribunal};

/// Asserts that a command exits with 254, with an error of a few lines and an object that contains
/// this error.
#[track_caller]
fn refused(arguments: &[&str], says: &str) {
    let (code, object, stderr) = json(arguments);
    assert_eq!(code, 254, "{arguments:?}: {stderr}");
    assert!(object["error"].is_string(), "{arguments:?}: {object}");
    let lines = stderr.trim().lines().count();
    assert!(
        (1..=8).contains(&lines),
        "{arguments:?}: {lines} lines: {stderr}"
    );
    assert!(stderr.contains(says), "{arguments:?}: {stderr}");
    assert!(!stderr.contains("panicked"), "{arguments:?}: {stderr}");
}

#[test]
fn a_name_that_nothing_has_is_refused_with_the_nearest() {
    refused(&["run", "rafft"], "did you mean `raft`?");
    refused(
        &["run", "raft", "--bug", "vote-not-persistd"],
        "did you mean `vote-not-persisted`?",
    );
    refused(
        &["check", "raft", "--bug", "no-such-bug"],
        "`tribunal list bugs raft` lists them all",
    );
    refused(
        &["run", "raft", "--faults", "flood"],
        "kill, pause, partition",
    );
    refused(&["run", "raft", "--workload", "bank"], "register");
    refused(&["check", "raft", "--engine", "fast"], "compact");
}

#[test]
fn an_invalid_value_is_refused() {
    refused(&["run", "raft", "--time", "abc"], "20s");
    refused(&["run", "raft", "--nodes", "0"], "--nodes");
    refused(&["run", "raft", "--rate", "-1"], "--rate");
    refused(
        &["check", "raft", "--transfers", "many"],
        "expected a whole number",
    );
    refused(
        &["run", "raft", "--time", "100ms"],
        "a load time of at least",
    );
    refused(
        &["run", "raft", "--nodes", "2", "--targets", "minority"],
        "2 nodes",
    );
    refused(&["run", "raft", "--no-such-flag"], "--no-such-flag");
    refused(&["run"], "expected a system");
    refused(&["soak", "raft", "--shard", "3/2"], "1/4");
    refused(&["soak", "raft", "--shard", "1/2"], "--seed");
    refused(&["shrink", "no/such/run"], "expected the folder of a run");
    refused(&["frobnicate"], "frobnicate");
    refused(&["rnu"], "'run'");
    refused(&["check", "raft", "--bgu", "x"], "'--bug'");
    for (typed, unrelated) in [
        ("init", "findings"),
        ("version", "verify"),
        ("model", "node"),
    ] {
        assert!(!tribunal(&[typed]).stderr.contains(unrelated), "{typed}");
    }
    refused(&[], "requires a subcommand");
}

#[test]
fn an_invalid_campaign_is_refused_before_it_has_a_folder() {
    let out = TestFolder::new();
    let runs = out.path().join("runs");
    let refused = |words: &str, says: &str| {
        let mut arguments = vec!["run", "raft", "--out", runs.to_str().unwrap()];
        arguments.extend(words.split(' '));
        refused(&arguments, says);
        assert!(!runs.exists(), "{words}");
    };
    refused(
        "--election-timeout 1ms --heartbeat 10s",
        "try an election timeout of several heartbeats",
    );
    refused(
        "--faults kill --targets pause:leader",
        "try --faults kill,pause",
    );
    refused(
        "--faults kill --shapes halves",
        "try --faults kill,partition",
    );
    refused(
        "--targets coordinator",
        "no node of raft has; raft supports the targets one,minority,majority,leader,all",
    );
    refused(
        "--shapes isolate-coordinator",
        "raft supports the shapes isolate-one,isolate-leader,majority-minority,halves,bridge",
    );
    refused(
        "--nodes 1 --faults kill,partition",
        "try more nodes, or --faults kill",
    );
    refused("--timeout 0s", "expected --timeout to be more than 0");
    refused("--seed abc", "expected a whole number from 0 to");
    refused(
        "--nodes -1",
        "expected a whole number from 1 to 64, not `-1`",
    );
    refused("--time -5s", "expected a duration such as");
    refused("--schedule s.json --faults kill", "cannot be used with");
}

#[test]
fn invalid_options_of_a_check_are_refused() {
    refused(
        &["check", "raft", "--set", "pre-vote=9"],
        "expected --set pre-vote to be from 0 to 1, not 9",
    );
    refused(
        &["check", "raft", "--property", "a leader is elected"],
        "is a goal",
    );
    refused(
        &["check", "raft", "--property", "Election Safty"],
        "did you mean `Election Safety`?",
    );
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    for (address, why) in [(&*address, "in use"), ("nowhere", "socket address")] {
        let arguments = ["check", "raft", "--explore", address];
        refused(&arguments, why);
        let lines = tribunal(&arguments).stderr;
        assert_eq!(lines.trim().lines().count(), 1, "{lines}");
    }
}

#[test]
fn a_file_that_cannot_be_read_is_named() {
    refused(
        &["verify", "/no/such/file", "--spec", "register"],
        "/no/such/file",
    );
    refused(&["replay", "/no/such/run"], "/no/such/run");
    refused(
        &["run", "raft", "--schedule", "/no/such/schedule"],
        "/no/such/schedule",
    );
    refused(
        &["run", "--campaign", "/no/such/campaign"],
        "/no/such/campaign",
    );
}

#[test]
fn a_mistake_in_a_file_is_shown_with_its_line() {
    let folder = TestFolder::new();
    let path = |name: &str| folder.path().join(name).to_string_lossy().into_owned();
    let campaign = path("campaign.toml");
    std::fs::write(
        &campaign,
        "system = \"raft\"\nfaults = [\"kill\", \"flood\"]\n",
    )
    .unwrap();
    refused(&["run", "--campaign", &campaign], "campaign.toml:2:");
    let schedule = path("schedule.json");
    let fault = r#"{"at":"1s","for":"1s","fault":"kill","targets":["n9"]}"#;
    std::fs::write(&schedule, format!("{{\"faults\": [\n{fault}\n]}}")).unwrap();
    refused(
        &["run", "raft", "--schedule", &schedule],
        "schedule.json:2:",
    );
}

#[test]
fn a_campaign_file_takes_what_flags_take() {
    let folder = TestFolder::new();
    let campaign = folder.path().join("campaign.toml");
    let campaign = campaign.to_str().unwrap();
    // Each file is accepted as far as the system, which does not exist.
    for faults in ["\"kill,partition\"", "\"none\"", "[\"kill\"]"] {
        std::fs::write(campaign, format!("system = \"rafft\"\nfaults = {faults}\n")).unwrap();
        refused(&["run", "--campaign", campaign], "did you mean `raft`?");
    }
    std::fs::write(campaign, "system = \"raft\"\ntme = \"3s\"\n").unwrap();
    refused(
        &["run", "--campaign", campaign],
        "campaign.toml:2:1: unknown field `tme`; did you mean `time`?",
    );
}

#[test]
fn a_shell_learns_the_names_that_there_are() {
    // fish gets only the values of flags.
    for (shell, names) in [
        (
            "bash",
            &[
                "simulate",
                "tla-two-phase",
                "redis",
                "list-append",
                "vote-not-persisted",
                "partition",
                "k-atomicity",
            ][..],
        ),
        ("fish", &["simulate", "list-append"]),
    ] {
        let completions = tribunal(&["completions", shell]).stdout;
        for name in names {
            assert!(completions.contains(name), "{shell}: {name}");
        }
    }
    let folder = TestFolder::new();
    assert_eq!(tribunal(&["man", folder.path().to_str().unwrap()]).code, 0);
    let page = std::fs::read_to_string(folder.path().join("tribunal-run.1")).unwrap();
    assert!(page.contains("fault\\-interval"));
}

/// The test calls the completion function as bash does.
#[test]
fn the_shell_completes_the_last_of_several_faults() {
    let script = "source <(\"$0\" completions bash)
        COMP_WORDS=(tribunal run raft --faults \"$1\") COMP_CWORD=4
        _tribunal tribunal \"$1\" --faults
        echo \"${COMPREPLY[@]}\"";
    for (typed, completed) in [("pa", "pause partition packet"), ("kill,pau", "kill,pause")] {
        let done = std::process::Command::new("bash")
            .args(["-c", script, env!("CARGO_BIN_EXE_tribunal"), typed])
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&done.stdout).trim(), completed);
    }
    let completions = |shell| tribunal(&["completions", shell]).stdout;
    assert!(completions("zsh").contains(":_values -s , fault kill pause "));
    assert!(completions("fish").contains("(__fish_append , kill pause "));
}

#[test]
fn a_system_has_bugs_and_no_faults_of_its_own() {
    let (_, answer, _) = json(&["list", "bugs", "zab"]);
    let bugs = answer["items"].as_array().unwrap();
    assert!(bugs.len() > 10 && bugs.iter().all(|bug| bug["system"] == "zab"));
    refused(
        &["list", "faults", "zab"],
        "expected `bugs`, `properties`, `profiles` or `settings`",
    );
    refused(&["list", "bugs", "zap"], "did you mean `zab`?");
}

#[test]
fn a_json_error_names_its_command_wherever_the_format_flag_is() {
    for words in [
        &["--format", "json", "run", "raft", "--bug", "nope"][..],
        &["--format=json", "run", "raft", "--no-such-flag"],
    ] {
        let said = object(&tribunal(words).stdout);
        assert_eq!(said["command"], "run", "{words:?}");
    }
}

#[test]
fn the_program_alone_prints_its_help_and_what_to_type_first() {
    let alone = tribunal(&[]);
    assert_eq!((alone.code, &*alone.stdout), (254, ""));
    assert!(
        alone.stderr.contains("Start with:\n  tribunal run raft"),
        "{}",
        alone.stderr
    );
}

#[test]
fn a_system_that_only_runs_is_refused_with_the_command_that_runs_it() {
    refused(&["explore", "etcd"], "tribunal run etcd");
    refused(&["check", "redis"], "tribunal run redis");
    refused(&["run", "single-decree"], "tribunal check single-decree");
    refused(&["simulate", "tla-tcommit"], "tribunal check tla-tcommit");
}

#[test]
fn help_is_no_error() {
    for arguments in [&["--help"][..], &["run", "--help"], &["--version"]] {
        let done = tribunal(arguments);
        assert_eq!(done.code, 0);
        assert!(done.stdout.contains("tribunal"), "{}", done.stdout);
        assert!(done.stderr.is_empty(), "{}", done.stderr);
    }
}

#[test]
fn an_option_that_a_system_does_not_support_is_refused_with_the_remedy() {
    for (arguments, says) in [
        (
            &["raft", "--workload", "local-reads"][..],
            "--workload register",
        ),
        (
            &["zab", "--workload", "local-reads", "--retry"],
            "leave out --retry",
        ),
        (
            &["heartbeat", "--workload", "register"],
            "it supports suspects",
        ),
        (
            &["heartbeat", "--targets", "leader"],
            "supports the targets one,minority,majority,all",
        ),
        (&["zab-election"], "tribunal run zab"),
        (&["zab", "--set", "observers=5"], "less than the 5 nodes"),
    ] {
        let done = tribunal(&[&["run"], arguments].concat());
        assert_eq!(done.code, 254, "{arguments:?}");
        assert!(done.stderr.contains(says), "{}", done.stderr);
    }
}

#[test]
fn everything_is_listed_by_the_names_that_flags_take() {
    let names = |what: &str| -> Vec<String> {
        let (code, object, _) = json(&["list", what]);
        assert_eq!(code, 0);
        let items = object["items"].as_array().expect("items").clone();
        assert!(items.iter().all(|item| item["about"].is_string()));
        items
            .iter()
            .map(|item| item["name"].as_str().unwrap_or_default().to_owned())
            .collect()
    };
    assert!(names("systems").contains(&"raft".to_owned()));
    let faults: Vec<&str> = FaultKind::ALL.iter().map(|kind| kind.name()).collect();
    assert_eq!(names("faults"), faults);
    // Released names keep working. New ones need no entry here.
    let released = "kill pause partition crash-at membership transfer compact delay loss duplicate \
        reorder rate corrupt damage terminate clock power-loss disk-error slow-disk restart-storm \
        starve few-files full-disk register set total-queue counter g-set g-counter pn-counter echo \
        lock unique-ids log local-reads list-append snapshots rw-register long-fork predicates \
        write-skew bank suspects erasure balancer files";
    let released: Vec<&str> = released.split(' ').collect();
    let mut listed = [names("faults"), names("workloads")].concat();
    listed.retain(|name| released.contains(&name.as_str()));
    assert_eq!(listed, released);
    assert!(names("bugs").len() >= 12);
    assert!(names("specs").contains(&"cas-register".to_owned()));
    assert!(names("properties").contains(&"Election Safety".to_owned()));
    for level in [
        "read-committed",
        "strict-serializable",
        "snapshot-isolation",
    ] {
        assert!(names("levels").contains(&level.to_owned()), "{level}");
    }
}

#[test]
fn a_valid_check_fits_on_one_screen_and_its_tables_are_behind_verbose() {
    let words = ["check", "raft", "--elections", "1", "--crashes", "1"];
    let summary = tribunal(&words).stdout;
    let full = tribunal(&[&words[..], &["--verbose"]].concat()).stdout;

    assert!(summary.lines().count() <= 24, "{summary}");
    assert!(
        summary.lines().all(|line| line.chars().count() <= 80),
        "{summary}"
    );
    for part in [
        "2,109",
        " hold, 9 not tested",
        "verdict: valid in",
        "never happened: ",
    ] {
        assert!(summary.contains(part), "no `{part}` in\n{summary}");
    }
    assert!(!summary.contains("Election Safety"), "{summary}");
    assert!(full.contains("Election Safety"), "{full}");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_check_goes_on_by_the_command_that_it_ends_with() {
        let folder = TestFolder::new();
        let kept = folder.path().join("kept").to_string_lossy().into_owned();
        let asked = "check raft --elections 1 --crashes 1 --checkpoint";
        let asked: Vec<&str> = asked.split(' ').chain([&*kept]).collect();
        let spill = folder.path().join("spill").to_string_lossy().into_owned();
        let (code, cut, _) = json(&[&asked[..], &["--spill", &spill, "--timeout", "1ms"]].concat());
        assert_eq!(code, 2, "{cut}");
        refused(&asked, "already contains a search");
        let command = cut["go_on"].as_str().expect("a command");
        assert!(command.contains(&format!("--spill {spill}")), "{command}");
        let words: Vec<&str> = command.split(' ').skip(1).collect();
        let (code, whole, _) = json(&words);
        assert_eq!(code, 0, "{whole}");
        assert_eq!(whole["go_on"], Value::Null);
        let (_, at_once, _) = json(&asked[..asked.len() - 2]);
        // The order decides which recovery paths are found first, but not which states are checked.
        for field in ["/states/generated", "/states/unique", "/exemptions"] {
            assert_eq!(
                whole.pointer(field).unwrap(),
                at_once.pointer(field).unwrap(),
                "{field}"
            );
        }
        refused(
            &["check", "raft", "--resume", &kept],
            "none of these searches",
        );
        refused(
            &["check", "raft", "--engine", "stateright", "--spill", &spill],
            "leave out --engine stateright",
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn ctrl_c_ends_a_check_in_unknown_with_what_was_covered() {
        // These bounds take far longer than any test could wait.
        let (code, answer) =
            interrupted(&["check", "raft", "--elections", "6", "--operations", "3"]);
        assert_eq!(code, 2, "{answer}");
        let reason = answer["reason"].as_str().unwrap_or_default();
        assert!(reason.contains("interrupted"), "{answer}");
        assert!(answer["states"]["unique"].as_u64() > Some(0), "{answer}");
        assert_eq!(answer["properties"][0]["result"], "unknown");
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_whole_check_says_how_to_be_quicker_and_after_ctrl_c_what_has_not_begun() {
        let mut check = command(&["check", "raft", "--seeds", "0"]);
        let mut child = check
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());

        let mut has_advice = false;
        let progress = said(&mut stderr, |line| {
            has_advice |= line.contains("cargo run --release -- check raft");
            line.find(" states")
        });
        kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).unwrap();
        let answer = said(&mut stderr, |line| {
            line.starts_with("interrupted: ").then_some(line.len())
        });
        let done = done(&child.wait_with_output().unwrap());

        assert!(progress.is_some());
        assert_eq!(has_advice, env!("TRIBUNAL_IS_SLOW_BUILD") == "true");
        assert!(answer.is_some_and(|length| length <= 80), "{answer:?}");
        assert_eq!(done.code, 2);
        assert!(done.stdout.contains(" not begun\n"), "{}", done.stdout);
    }
}
