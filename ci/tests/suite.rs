//! Tests `tribunal suite`, with commands that end at once.

use std::fs;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::{
    TestFolder, command, done, history_with_lines, json, node_processes, object, start, tribunal,
    until,
};

/// Writes a suite whose entries check two histories: one valid, one not.
fn suite(folder: &Path, more: &str) -> String {
    let write = r#"{"process":0,"f":"write","value":1,"start":1,"end":2}"#;
    let read =
        |value: u8| format!(r#"{{"process":1,"f":"read","value":{value},"start":3,"end":4}}"#);
    for (name, value) in [("good", 1), ("bad", 2)] {
        let path = folder.join(name).with_extension("json");
        fs::write(path, format!("{write}\n{}\n", read(value))).unwrap();
    }
    let entry = |name: &str, file: &str, expected: &str| {
        let path = folder.join(file);
        format!(
            "[[entry]]\nname = \"{name}\"\ncommand = [\"verify\", \"{}\"]\nexpected = \"{expected}\"\ntags = [\"{expected}\"]\n",
            path.display()
        )
    };
    let entries = [
        entry("what was read was written", "good.json", "valid"),
        entry("what was not written is found", "bad.json", "invalid"),
    ];
    let path = folder.join("suite.toml");
    fs::write(&path, entries.concat() + more).unwrap();
    path.to_string_lossy().into_owned()
}

#[test]
fn a_suite_ends_well_where_every_expectation_is_met() {
    let folder = TestFolder::new();
    let out = folder.path().join("runs").to_string_lossy().into_owned();
    let path = suite(folder.path(), "");
    let (code, said, stderr) = json(&["suite", &path, "--out", &out, "--save-baseline"]);
    assert_eq!(code, 0, "{stderr}");
    let items = said["items"].as_array().unwrap();
    assert_eq!(items.len(), 2);
    assert_eq!(items[1]["verdict"], "invalid");
    assert!(folder.path().join("suite.baseline.json").is_file());
    let listed = tribunal(&["suite", &path, "--list"]).stdout;
    assert!(listed.contains("is found: expects invalid"), "{listed}");
    let parts = ["1/2", "2/2"].map(|part| {
        let (_, said, _) = json(&["suite", &path, "--list", "--shard", part]);
        said["items"].as_array().unwrap().len()
    });
    assert_eq!(parts, [1, 1]);
}

#[test]
fn an_entry_without_a_baseline_says_so() {
    let folder = TestFolder::new();
    let out = folder.path().join("runs").to_string_lossy().into_owned();
    let path = suite(folder.path(), "");
    tribunal(&[
        "suite",
        &path,
        "--out",
        &out,
        "--tag",
        "valid",
        "--save-baseline",
    ]);

    let (code, said, stderr) = json(&["suite", &path, "--out", &out, "--compare"]);
    assert_eq!(code, 0, "{stderr}");
    let has_note = |item: usize| said["items"][item].to_string().contains("no baseline");
    assert_eq!([0, 1].map(has_note), [false, true], "{said}");
}

#[test]
fn an_entry_with_an_unexpected_result_is_shown_with_its_command() {
    let folder = TestFolder::new();
    let out = folder.path().join("runs").to_string_lossy().into_owned();
    let bad = folder.path().join("bad.json");
    let more = format!(
        "[[entry]]\nname = \"hope <1>\"\ncommand = [\"verify\", \"{}\"]\n\
         [[entry]]\nname = \"nothing there\"\ncommand = [\"verify\", \"/no/such/file\"]\n",
        bad.display()
    );
    let path = suite(folder.path(), &more);
    let junit = folder
        .path()
        .join("junit.xml")
        .to_string_lossy()
        .into_owned();
    let done = tribunal(&["suite", &path, "--out", &out, "--junit", &junit]);
    assert_eq!(done.code, 1, "{}", done.stderr);
    assert!(
        done.stdout.contains("2 passed, 2 failed"),
        "{}",
        done.stdout
    );
    assert!(done.stderr.contains("tribunal verify"), "{}", done.stderr);
    // The counterexample is shown as in the report of `verify`.
    let proof = "write 1\n               line 2  3–4  process 1  read -> 2 (wrong)\n";
    assert!(done.stderr.contains(proof), "{}", done.stderr);
    let written = fs::read_to_string(&junit).unwrap();
    assert!(
        written.contains("failures=\"2\"") && written.contains("hope &lt;1&gt;"),
        "{written}"
    );
    // A tag selects only the other entries. With `--max-fail`, nothing runs after the first
    // failure.
    let done = tribunal(&["suite", &path, "--out", &out, "--tag", "valid"]);
    assert_eq!(done.code, 0, "{}", done.stderr);
    let (code, said, _) = json(&["suite", &path, "--out", &out, "--max-fail", "1"]);
    assert_eq!((code, &said["items"][3]["verdict"]), (1, &"not run".into()));
    // An entry that was not run is no error.
    let words = ["--max-fail", "1", "--junit", &junit];
    tribunal(&[&["suite", &path, "--out", &out][..], &words].concat());
    let written = fs::read_to_string(&junit).unwrap();
    assert!(written.contains("errors=\"0\" skipped=\"1\""), "{written}");
}

#[test]
fn an_entry_that_counts_its_seeds_has_a_row_in_the_table_whatever_they_come_to() {
    let folder = TestFolder::new();
    let (path, out) = (folder.path().join("found.toml"), folder.path().join("runs"));
    let command = "command = [\"run\", \"raft\", \"--nodes\", \"1\", \"--faults\", \"none\", \"--time\", \"300ms\"]";
    let rest = "expected = \"invalid\"\nseeds = \"1..9\"\nevery_seed = true\nat_least = 0\n";
    fs::write(&path, format!("[[entry]]\nname = \"a\"\n{command}\n{rest}")).unwrap();
    let [path, out] = [&path, &out].map(|path| path.to_str().unwrap());
    let (code, said, stderr) = json(&["suite", path, "--out", out, "--max-seeds", "1"]);
    assert_eq!(code, 0, "{stderr}");
    let found = &said["items"][0]["found"];
    assert_eq!((&found["found"], &found["seeds"]), (&0.into(), &1.into()));
    let page = fs::read_to_string(said["page"].as_str().unwrap()).unwrap();
    assert!(
        page.contains("<td>raft<td>none<td><td>0 of 1<td>–"),
        "{page}"
    );
}

#[test]
fn a_page_that_cannot_be_written_takes_no_summary() {
    let folder = TestFolder::new();
    let (path, out) = (folder.path().join("found.toml"), folder.path().join("runs"));
    // A run whose folder cannot be made ends at once, in an error.
    let command = "command = [\"run\", \"raft\", \"--out\", \"/dev/null\"]";
    let rest = "seeds = \"1..2\"\nevery_seed = true\nat_least = 0\n";
    fs::write(&path, format!("[[entry]]\nname = \"a\"\n{command}\n{rest}")).unwrap();
    fs::create_dir(&out).unwrap();
    std::os::unix::fs::symlink("/dev/full", out.join("found.html")).unwrap();
    let words = [&path, &out].map(|path| path.to_str().unwrap());
    let done = tribunal(&["suite", words[0], "--out", words[1]]);
    assert_eq!(done.code, 254, "{}", done.stderr);
    assert!(done.stderr.contains("cannot write"), "{}", done.stderr);
    let summary = "1 entry: 0 passed, 1 failed";
    assert!(done.stdout.contains(summary), "{}", done.stdout);
    assert!(done.stdout.contains("0 of 0"), "{}", done.stdout);
}

#[test]
fn a_file_that_cannot_be_written_is_refused_at_once_and_takes_no_summary() {
    let folder = TestFolder::new();
    let out = folder.path().join("runs").to_string_lossy().into_owned();
    let path = suite(folder.path(), "");
    let nowhere = folder.path().join("none/junit.xml");
    let junit = nowhere.to_str().unwrap();
    let refused = tribunal(&["suite", &path, "--out", &out, "--junit", junit]);
    assert_eq!(refused.code, 254, "{}", refused.stderr);
    let said = refused.stderr;
    assert!(
        said.contains("cannot write") && !said.contains("Starting"),
        "{said}"
    );
    let baseline = folder.path().join("suite.baseline.json");
    fs::create_dir(&baseline).unwrap();
    let refused = tribunal(&["suite", &path, "--out", &out, "--save-baseline"]);
    assert_eq!(refused.code, 254, "{}", refused.stderr);
    let said = refused.stderr;
    assert!(
        said.contains("cannot write") && !said.contains("Starting"),
        "{said}"
    );
    fs::remove_dir(&baseline).unwrap();
    // `/dev/full` can be opened, but every write fails.
    let full = tribunal(&["suite", &path, "--out", &out, "--junit", "/dev/full"]);
    assert_eq!(full.code, 254, "{}", full.stderr);
    assert!(full.stdout.contains("2 passed"), "{}", full.stdout);
}

#[test]
fn a_suite_prints_its_verdict_even_if_stderr_is_closed() {
    let folder = TestFolder::new();
    let out = folder.path().join("runs");
    let path = suite(folder.path(), "");
    let (reader, closed) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = command(&["suite", &path, "--out", out.to_str().unwrap()]);
    let output = command.stderr(closed).output().unwrap();
    let said = done(&output);
    assert_eq!(said.code, 0);
    assert!(said.stdout.contains("2 passed"), "{}", said.stdout);
}

#[test]
fn an_invalid_campaign_is_refused_before_anything_runs() {
    let folder = TestFolder::new();
    let more = "[[entry]]\nname = \"bank\"\n\
                command = [\"run\", \"two-phase\", \"--stop-on-invalid\"]\n";
    let path = suite(folder.path(), more);
    let done = tribunal(&["suite", &path, "--list"]);
    assert_eq!(done.code, 254, "{}", done.stdout);
    assert!(
        done.stderr.contains("checked when the run is over"),
        "{}",
        done.stderr
    );
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_run_ends_in_good_order_when_its_suite_is_killed() {
        for signal in [Signal::SIGTERM, Signal::SIGKILL] {
            let folder = TestFolder::new();
            let out = folder.path().join("runs");
            let path = folder.path().join("long.toml");
            let entry = "[[entry]]\nname = \"a\"\nseeds = \"1..5\"\n";
            let command = "command = [\"run\", \"raft\", \"--time\", \"60s\"]\n";
            fs::write(&path, format!("{entry}{command}")).unwrap();
            let words = [&path, &out].map(|path| path.to_str().unwrap());
            let suite = start(&["suite", words[0], "--out", words[1]]);
            assert!(history_with_lines(&out, 20).is_some());
            kill(Pid::from_raw(suite.id() as i32), signal).unwrap();
            let said = done(&suite.wait_with_output().unwrap());
            if signal == Signal::SIGTERM {
                let verdict = &object(&said.stdout)["items"][0]["verdict"];
                assert_eq!((said.code, verdict), (2, &"interrupted".into()));
            }
            // The run has checked its history so far, and its nodes are gone.
            let limit = Duration::from_secs(20);
            assert!(until(limit, || out.join("latest/verdict.json").exists()));
            assert!(until(limit, || node_processes(&out).is_empty()));
        }
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_run_that_failed_stays_if_there_was_no_time_to_make_it_smaller() {
        let folder = TestFolder::new();
        let file = |name: &str| folder.path().join(name).to_string_lossy().into_owned();
        let (path, out, junit) = (file("s.toml"), file("runs"), file("junit.xml"));
        let command = "command = [\"run\", \"raft\", \"--time\", \"300s\", \"--stop-on-invalid\"]";
        let bug =
            "add = [\"--bug\", \"local-read-at-follower\"]\nexpected = \"invalid\"\nseeds = \"7\"";
        let entry = format!("[[entry]]\nname = \"raft\"\n{command}\n");
        let variants =
            format!("[[entry.with]]\nname = \"a\"\n{bug}\n[[entry.with]]\nname = \"b\"\n");
        fs::write(&path, entry + &variants).unwrap();
        let only = ["--only", "raft: a", "--shrink=1ms", "--junit", &junit];
        let (code, said, stderr) = json(&[&["suite", &path, "--out", &out], &only[..]].concat());
        assert_eq!(code, 0, "{stderr}");
        assert!(stderr.contains("Shrinking raft: a (1 of 1"), "{stderr}");
        assert_eq!(said["items"].as_array().unwrap().len(), 1);
        let shrunk = &said["items"][0]["shrunk"];
        let why = shrunk["reason"].as_str().unwrap();
        assert!(why.starts_with("1ms is too short for a run"), "{why}");
        let run = Path::new(shrunk["run"].as_str().unwrap());
        assert!(run.join("campaign.toml").exists(), "{shrunk}");
        let written = fs::read_to_string(&junit).unwrap();
        assert!(written.contains("<system-out>not shrunk"), "{written}");
    }
}
