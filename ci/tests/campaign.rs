//! Tests of short real runs, with real processes, sockets, disks and signals.

use std::fs;
use std::io::BufReader;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::{
    Killed, TestFolder, history_with_lines, is_invalid, json, json_until, node_processes, object,
    said, spawn, start, tribunal, until,
};

/// The flags for a small, light run. Nodes and harness share a host with other tests, and elections
/// must not depend on its speed.
const CALM: [&str; 4] = ["--nodes", "3", "--rate", "200"];

fn folder() -> (TestFolder, String) {
    let folder = TestFolder::new();
    let path = folder.path().to_string_lossy().into_owned();
    (folder, path)
}

fn run(arguments: &[&str]) -> (i32, Value, String) {
    json(&[&["run", "raft"], &CALM[..], arguments].concat())
}

#[test]
fn a_campaign_under_faults_ends_in_a_verdict_and_leaves_nothing_behind() {
    let (out, path) = folder();
    // A busy host serves little in the time that faults leave it.
    let pace = ["--fault-interval", "2s", "--fault-lasts", "800ms"];
    let more = ["--seed", "1", "--trace", "--out", &path];
    let arguments = [&["run", "raft"], &CALM[..], &pace, &more].concat();
    let has_served = |report: &Value| report["operations"]["ok"].as_u64() > Some(100);
    let is_enough = |report: &Value| is_invalid(report) || has_served(report);
    let (code, report, stderr) = json_until(&arguments, ("--time", 6), is_enough);
    assert_eq!(code, 0, "{}: {stderr}", report["reason"]);
    assert_eq!(report["verdict"], "valid");
    assert!(has_served(&report), "{}", report["operations"]);
    for kind in ["kill", "pause", "partition"] {
        let faults = report["faults"].as_array().expect("faults");
        let mine = faults.iter().filter(|fault| fault["fault"] == kind);
        let effective: Vec<&Value> = mine.filter(|fault| fault["effective"] == true).collect();
        assert!(!effective.is_empty(), "no {kind} took effect");
        assert!(
            effective.iter().all(|fault| fault["healed"] == true),
            "{effective:?}"
        );
    }
    let mut checks = report["checks"].as_array().expect("checks").iter();
    let liveness = checks.find(|check| check["checker"] == "liveness");
    let about = liveness.expect("it was judged")["about"].to_string();
    assert!(about.contains("2 of 3 nodes served "), "{about}");
    let run = Path::new(report["run"].as_str().expect("a folder"));
    for name in [
        "campaign.toml",
        "schedule.json",
        "history.jsonl",
        "verdict.json",
        "nodes/1/log",
    ] {
        assert!(run.join(name).exists(), "{name}");
    }
    let kept: Value =
        serde_json::from_str(&fs::read_to_string(run.join("verdict.json")).unwrap()).unwrap();
    assert_eq!(kept["verdict"], "valid");
    assert!(node_processes(out.path()).is_empty());
    let run = run.to_str().expect("a path");
    let (code, judged, _) = json(&["verify", run, "--trace"]);
    assert_eq!((code, &judged["verdict"]), (0, &Value::from("valid")));
    assert_eq!(judged["files"][0]["checker"], "trace");
    let done = tribunal(&["verify", run, "/no/such/run", "--trace"]);
    assert_eq!(done.code, 254, "{}", done.stderr);
    let shown = done.stdout.contains(run) && !done.stdout.contains("verdict:");
    assert!(shown, "{}", done.stdout);
    assert!(done.stderr.contains("1 of 2 files"), "{}", done.stderr);
    let (code, judged, _) = json(&["verify", run]);
    assert_eq!((code, &judged["verdict"]), (0, &Value::from("valid")));
    let recorded = &judged["files"][0]["recorded"];
    assert_eq!(recorded["verdict"], "valid");
    assert!(recorded.get("differs").is_none(), "{recorded}");
}

/// Runs a workload of transactions with and without a seeded bug. `checker` must tell the two
/// apart.
fn tells_apart(workload: &str, bug: &str, checker: &str) {
    let (_out, path) = folder();
    let crowded = ["--keys", "4", "--rate", "1000", "--concurrency", "20"];
    let more = ["--seed", "1", "--faults", "none"];
    for bug in [&[][..], &["--bug", bug]] {
        let words = ["run", "two-phase", "--workload", workload, "--out", &path];
        let arguments = [&words[..], &crowded, &more, bug].concat();
        // On a busy host, all of these transactions may abort each other for seconds.
        let is_enough =
            |report: &Value| is_invalid(report) || bug.is_empty() && report["verdict"] == "valid";
        let (code, report, stderr) = json_until(&arguments, ("--time", 4), is_enough);
        let judged = &report["checks"][0];
        assert_eq!(code, i32::from(!bug.is_empty()), "{workload}: {stderr}");
        assert_eq!(judged["checker"], checker);
        let anomaly = &judged["witness"]["anomaly"];
        assert_eq!(
            anomaly.is_string(),
            !bug.is_empty(),
            "{workload}: {anomaly}"
        );
    }
}

mod sweeps {
    use super::*;

    /// Returns the transaction that a `crash-at` blocked for the longest time.
    fn blocked_by_crash(report: &Value) -> Option<&Value> {
        let checks = report["checks"].as_array()?;
        let termination = checks.iter().find(|it| it["checker"] == "termination")?;
        let blocked = termination["figures"]["blocked"].as_array()?;

        let is_crash = |fault: &Value| fault.as_str().is_some_and(|it| it.starts_with("crash-at"));
        blocked.iter().find(|transaction| {
            let faults = transaction["faults"].as_array();
            faults.is_some_and(|all| all.iter().any(is_crash))
        })
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn transactions_are_blocked_while_their_coordinator_is_gone_and_decided_afterwards() {
        let (_out, path) = folder();
        let place = ["--faults", "crash-at", "--crash-after", "persist:commit#1"];
        let pace = ["--targets", "one", "--fault-interval", "2500ms"];
        let more = ["--fault-lasts", "1500ms", "--seed", "1"];
        let kept = ["--trace", "--out", &path];
        let words = ["run", "two-phase", "--rate", "200"];
        let arguments = [&words[..], &place, &pace, &more, &kept].concat();

        // A node may also crash at the commit of a transaction that another node coordinates.
        let has_blocked = |report: &Value| blocked_by_crash(report).is_some();
        let (code, report, stderr) = json_until(&arguments, ("--time", 9), has_blocked);
        assert_eq!(code, 0, "{}: {stderr}", report["reason"]);

        let longest = blocked_by_crash(&report).expect("a transaction missed its coordinator");
        let (from, until) = (longest["from_ns"].as_u64(), longest["until_ns"].as_u64());
        assert!(until > from && from.is_some(), "{longest}");
        let coordinator = longest["coordinator"].as_str().expect("a coordinator");
        let crash = Value::from(format!("crash-at {coordinator}"));
        let meanwhile = longest["faults"].as_array().expect("faults");
        assert!(meanwhile.contains(&crash), "{longest}");
        let run = report["run"].as_str().expect("a folder");
        let (code, judged, _) = json(&["verify", run]);
        assert_eq!((code, &judged["verdict"]), (0, &Value::from("valid")));
        assert_eq!(judged["files"][0]["spec"], "strict-serializable");
        let (code, judged, _) = json(&["verify", run, "--trace"]);
        assert_eq!((code, &judged["verdict"]), (0, &Value::from("valid")));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn transactions_distinguish_the_correct_version_from_a_seeded_bug() {
        tells_apart("list-append", "locks-let-go-at-vote", "isolation");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn members_leaders_and_logs_change_under_load_and_faults() {
        let (_out, path) = folder();
        let asked = ["membership", "transfer", "compact"];
        let faults = format!("kill,partition,{}", asked.join(","));
        let more = ["--time", "8s", "--seed", "1", "--out", &path];
        let words = ["run", "raft", "--rate", "200", "--compact-after", "50"];
        let arguments = [&words[..], &["--faults", &faults], &more].concat();
        let (code, report, stderr) = json(&arguments);
        assert_eq!(code, 0, "{}: {stderr}", report["reason"]);
        for kind in asked {
            let faults = report["faults"].as_array().expect("faults");
            let took_effect = |fault: &&Value| fault["fault"] == kind && fault["effective"] == true;
            let fault = faults.iter().find(took_effect);
            let fault = fault.unwrap_or_else(|| panic!("no {kind} took effect"));
            assert_eq!(fault["healed"], true, "{fault}");
            assert_eq!(fault["outcome"], "installed", "{fault}");
        }
        let run = Path::new(report["run"].as_str().expect("a folder"));
        let campaign = fs::read_to_string(run.join("campaign.toml")).unwrap();
        assert!(campaign.contains("compact-after = 50"), "{campaign}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_run_that_is_to_stop_ends_at_the_first_violation_and_keeps_everything() {
        let (out, path) = folder();
        let bug = ["run", "raft", "--bug", "local-read-at-follower"];
        let stop = ["--time", "300s", "--seed", "7", "--stop-on-invalid"];
        let (code, report, stderr) = json(&[&bug[..], &stop, &["--out", &path]].concat());
        assert_eq!(code, 1, "{}: {stderr}", report["reason"]);
        let notes = report["notes"].to_string();
        for note in [
            "the run stopped at the first violation",
            "first violation on key",
        ] {
            assert!(notes.contains(note), "{notes}");
        }
        for fault in report["faults"].as_array().expect("faults") {
            assert!(
                fault["effective"] != true || fault["healed"] == true,
                "{fault}"
            );
        }
        let run = Path::new(report["run"].as_str().expect("a folder"));
        for name in [
            "history.jsonl",
            "verdict.json",
            "linearizability.html",
            "nodes/1/log",
        ] {
            assert!(run.join(name).exists(), "{name}");
        }
        becomes_smaller(run, &path);
        assert!(node_processes(out.path()).is_empty());
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_cluster_left_running_stays_until_ctrl_c_and_leaves_nothing() {
        let (out, path) = folder();
        let more = [
            "--time",
            "2s",
            "--faults",
            "none",
            "--leave-running",
            "--out",
            &path,
        ];
        let mut harness = Killed(spawn(&[&["run", "raft"], &CALM[..], &more].concat()));
        let mut stderr = BufReader::new(harness.0.stderr.take().expect("a pipe"));
        let address = |line: &str| line.strip_prefix("  n")?.split(' ').nth(1)?.parse().ok();
        for _ in 0..3 {
            let node: SocketAddr = said(&mut stderr, address).expect("where each node listens");
            TcpStream::connect(node).expect("a node that serves");
        }
        // The run has its verdict, and the cluster is still up.
        let verdict = fs::read_to_string(out.path().join("latest/verdict.json"));
        assert!(
            verdict
                .expect("a verdict")
                .contains(r#""verdict": "valid""#)
        );
        assert_eq!(node_processes(out.path()).len(), 3);
        assert!(harness.0.try_wait().expect("it is mine").is_none());
        kill(Pid::from_raw(harness.0.id() as i32), Signal::SIGINT).expect("the harness lives");
        let status = harness.0.wait().expect("the harness ends");
        assert_eq!(status.code(), Some(0));
        assert!(node_processes(out.path()).is_empty());
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_night_that_finds_something_says_what_and_how_to_repeat_it() {
        let (_out, path) = folder();
        let bug = ["soak", "raft", "--bug", "local-read-at-follower"];
        // The time limit cuts the first run short, and its violation still counts.
        let calm = ["--time", "1h", "--faults", "none", "--swarm=false"];
        let words = [&bug[..], &calm, &["--seed", "7", "--out", &path]].concat();
        let (code, night, stderr) = json_until(&words, ("--for", 3), is_invalid);
        assert_eq!(code, 1, "{night}: {stderr}");
        assert_eq!(night["verdicts"]["invalid"], 1);
        let kind = &night["kinds"][0];
        let name = kind["kind"].as_str().expect("a name");
        assert!(name.starts_with("linearizability: "), "{name}");
        let replay = kind["runs"][0]["replay"].as_str().expect("a command");
        let line = stderr.lines().find(|line| line.contains("seed 7"));
        assert!(line.is_some_and(|line| line.ends_with(replay)), "{stderr}");
        for page in ["summary.html", "summary.txt"] {
            let text = fs::read_to_string(Path::new(&path).join(page)).expect(page);
            assert!(text.contains(replay), "{text}");
        }
        let (code, merged, _) = json(&["merge", &path, "--out", &path]);
        assert_eq!((code, &merged["kinds"]), (1, &night["kinds"]));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_replay_has_the_same_schedule_and_campaign() {
        let (_out, path) = folder();
        let (_, first, stderr) = run(&["--time", "3s", "--seed", "77", "--out", &path]);
        let folder = first["run"].as_str().unwrap_or_else(|| panic!("{stderr}"));
        let (_, again, stderr) = json(&["replay", folder]);
        let other = again["run"].as_str().unwrap_or_else(|| panic!("{stderr}"));
        assert_ne!(folder, other);
        for name in ["schedule.json", "campaign.toml"] {
            let read = |folder: &str| fs::read_to_string(Path::new(folder).join(name)).unwrap();
            assert_eq!(read(folder), read(other), "{name}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_seeded_bug_that_runs_are_not_known_to_show_is_noted() {
        let (_out, path) = folder();
        let more = ["--time", "1s", "--faults", "none", "--out", &path, "--bug"];
        let said = |bug| run(&[&more[..], &[bug]].concat()).2;
        let note = "ack-above-durable-index is known to fail with `check --host staged`, but not with `run`";
        assert!(said("ack-above-durable-index").contains(note));
        let said = said("vote-not-persisted");
        let how = "this command finds it: tribunal run raft --bug vote-not-persisted --time 12s";
        assert!(said.contains(how), "{said}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn several_runs_of_one_campaign_have_seeds_of_their_own_and_the_worst_verdict() {
        let (_out, path) = folder();
        let more = [
            "--time",
            "2s",
            "--faults",
            "none",
            "--seed",
            "5",
            "--test-count",
            "2",
        ];
        let (code, series, stderr) = run(&[&more[..], &["--out", &path]].concat());
        assert_eq!(code, 0, "{stderr}");
        let seeds: Vec<&Value> = series["runs"]
            .as_array()
            .unwrap()
            .iter()
            .map(|run| &run["seed"])
            .collect();
        assert_eq!(seeds, [5, 6]);
        assert!(stderr.contains("; the others need about "), "{stderr}");
        let summary = fs::read_to_string(series["summary"].as_str().unwrap()).unwrap();
        assert!(summary.starts_with("2 runs in "), "{summary}");
        assert!(Path::new(series["page"].as_str().unwrap()).is_file());
    }
}

/// Shrinks a failed run, and checks that exactly one smaller run is kept next to it.
fn becomes_smaller(run: &Path, out: &str) {
    let folder = run.to_string_lossy();
    let shrink = ["shrink", &folder, "--tries", "3"];
    let (code, smaller, stderr) = json_until(&shrink, ("--time-limit", 10), is_invalid);
    assert_eq!(code, 1, "{smaller}: {stderr}");
    assert_eq!(smaller["checks"][0]["verdict"], "invalid");
    assert!(smaller["shrunk"]["fails"].as_u64() > Some(0), "{smaller}");
    let other = Path::new(smaller["run"].as_str().expect("a folder"));
    let faults = |run: &Path| {
        let schedule = fs::read_to_string(run.join("schedule.json")).expect("a schedule");
        schedule.matches("\"at\"").count()
    };
    assert!(faults(other) < faults(run), "{}", smaller["shrunk"]);
    // The folder has both runs, and `latest`.
    assert_eq!(fs::read_dir(out).expect("a folder").count(), 3);
}

#[test]
fn ctrl_c_heals_stops_and_judges_what_was_recorded() {
    let (out, path) = folder();
    let arguments = [
        &["run", "raft"],
        &CALM[..],
        &["--time", "120s", "--out", &path],
    ]
    .concat();
    let harness = start(&arguments);
    let history = history_with_lines(out.path(), 200).expect("a history");
    kill(Pid::from_raw(harness.id() as i32), Signal::SIGINT).expect("the harness lives");
    let output = harness.wait_with_output().expect("the harness ends");
    let report = object(&String::from_utf8_lossy(&output.stdout));
    assert_eq!(output.status.code(), Some(2), "{report}");
    assert!(report["operations"]["ok"].as_u64() > Some(0));
    assert!(history.with_file_name("verdict.json").exists());
    assert!(node_processes(out.path()).is_empty());
}

#[test]
fn a_killed_harness_leaves_a_history_and_no_process() {
    let (out, path) = folder();
    let arguments = [
        &["run", "raft"],
        &CALM[..],
        &["--time", "120s", "--out", &path],
    ]
    .concat();
    let mut harness = start(&arguments);
    let history = history_with_lines(out.path(), 200).expect("a history");
    // A fault may have taken one of the nodes down just now.
    let all_run = || node_processes(out.path()).len() == 3;
    assert!(until(Duration::from_secs(20), all_run));
    harness.kill().expect("the harness lives");
    harness.wait().expect("the harness ends");
    assert!(until(Duration::from_secs(20), || node_processes(
        out.path()
    )
    .is_empty()));
    let (code, judged, stderr) = json(&["verify", history.to_str().unwrap()]);
    assert_eq!(code, 0, "{judged} {stderr}");
    assert!(judged["files"][0]["operations"].as_u64() > Some(50));
    // The HTML report still shows what the run did until the kill.
    let run = history.parent().unwrap().to_str().unwrap();
    let (code, told, stderr) = json(&["report", run]);
    assert_eq!(code, 0, "{stderr}");
    let page = fs::read_to_string(told["page"].as_str().unwrap()).unwrap();
    assert!(page.contains("there is no verdict yet"));
    assert_eq!(told["verdict"], "unknown");
}

#[test]
fn a_run_whose_folder_is_removed_ends_with_a_word() {
    let (out, path) = folder();
    let run = ["run", "raft", "--time", "120s", "--out", &path];
    let mut harness = Killed(spawn(&[&run[..], &CALM].concat()));
    let history = history_with_lines(out.path(), 50).expect("a history");
    let run = history.parent().unwrap().canonicalize().unwrap();
    fs::rename(run, out.path().join("elsewhere")).unwrap();
    let mut stderr = BufReader::new(harness.0.stderr.take().expect("a pipe"));
    let is_told = |line: &str| line.contains("was removed during the run").then_some(());
    assert!(said(&mut stderr, is_told).is_some());
    assert_eq!(harness.0.wait().unwrap().code(), Some(254));
    assert!(node_processes(out.path()).is_empty());
}

#[test]
fn a_run_in_which_too_little_happened_is_unknown() {
    let (_out, path) = folder();
    let more = [
        "--time", "1s", "--faults", "none", "--rate", "0.01", "--seed", "1", "--out", &path,
    ];
    let (code, report, stderr) = run(&more);
    assert_eq!(code, 2, "{stderr}");
    assert!(report["reason"].as_str().unwrap().contains("took effect"));
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn every_workload_of_transactions_distinguishes_the_correct_version_from_a_seeded_bug() {
        // This bug reads without locks. In the other test, writes have no locks from the vote on.
        let bug = "read-locks-let-go-at-execution";
        tells_apart("write-skew", bug, "isolation");
        tells_apart("bank", bug, "bank");
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_run_without_an_order_is_drawn_in_its_folder() {
        let (_out, path) = folder();
        let bug = ["run", "raft", "--bug", "local-read-at-follower"];
        let calm = ["--time", "60s", "--faults", "none", "--seed", "7"];
        let stop = ["--stop-on-invalid", "--out", &path];
        let done = tribunal(&[&bug[..], &calm, &stop].concat());
        assert_eq!(done.code, 1, "{}", done.stderr);
        let page = format!("{path}/raft-0001-seed7/linearizability.html");
        let said = format!("\nreport:  {page}\nagain:");
        assert!(done.stdout.contains(&said), "{}", done.stdout);
        let text = fs::read_to_string(&page).expect("a page");
        for fact in ["tribunal replay", "local-read-at-follower", "linearizable"] {
            assert!(text.contains(fact), "{fact}");
        }
        let verdict = format!("{path}/raft-0001-seed7/verdict.json");
        let verdict = fs::read_to_string(verdict).expect("a verdict");
        let verdict: Value = serde_json::from_str(&verdict).expect("JSON");
        assert_eq!(verdict["checks"][0]["page"], page.as_str());
    }
}
