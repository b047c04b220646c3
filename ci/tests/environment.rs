//! Tests the signal settings and resource limits that a run inherits from its caller.

use std::path::Path;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::{TestFolder, done, history_with_lines, node_processes, object, start_behind};

/// Runs a campaign from a shell that first runs `script`. Returns the exit code, the report and the
/// messages.
fn run(script: &str, clients: &str, out: &Path) -> (i32, Value, String) {
    let out = out.to_str().expect("a path");
    let calm = ["run", "raft", "--nodes", "3", "--faults", "none"];
    let more = ["--time", "3s", "--rate", "2000", "--concurrency", clients];
    let run = start_behind(script, &[&calm[..], &more, &["--out", out]].concat());
    let done = done(&run.wait_with_output().expect("it ends"));
    (done.code, object(&done.stdout), done.stderr)
}

fn survives_the_end_of_its_terminal(net: &str) {
    let out = TestFolder::new();
    let path = out.path().to_str().expect("a path");
    let calm = ["run", "raft", "--nodes", "3", "--rate", "200"];
    let more = ["--time", "4s", "--faults", "none", "--net", net];
    let arguments = [&calm[..], &more, &["--out", path]].concat();
    let run = start_behind(r#"trap "" HUP"#, &arguments);
    history_with_lines(out.path(), 100).expect("a history");
    kill(Pid::from_raw(run.id() as i32), Signal::SIGHUP).expect("it runs");
    let done = done(&run.wait_with_output().expect("it ends"));
    let report = object(&done.stdout);
    assert_eq!(done.code, 0, "{net}: {}", done.stderr);
    assert!(!done.stderr.contains("interrupted"), "{}", done.stderr);
    assert!(!report["notes"].to_string().contains("interrupted"));
}

#[test]
fn a_run_beyond_the_file_limit_is_refused_before_anything_starts() {
    let out = TestFolder::new();
    let (code, report, stderr) = run("ulimit -n 100", "150", out.path());
    assert_eq!(code, 254, "{stderr}");
    assert!(report["error"].is_string(), "{report}");
    assert!(stderr.contains("try --concurrency 5, or: "), "{stderr}");
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
    let runs = std::fs::read_dir(out.path()).expect("a folder");
    assert_eq!(runs.count(), 0);
}

/// The clients fit within the limit on open files, but the connections that they open later do not.
#[test]
fn a_lack_of_files_is_no_failure_of_the_system() {
    let out = TestFolder::new();
    let (code, report, stderr) = run("ulimit -n 160", "150", out.path());
    assert_eq!(code, 255, "{stderr}");
    assert!(report["error"].is_string(), "{report}");
    assert!(stderr.contains("too many open files: "), "{stderr}");
    assert!(node_processes(out.path()).is_empty());
}

/// Tests with the virtual network, for which the program starts itself again.
mod needs_switch {
    use super::*;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_run_that_ignores_the_end_of_its_terminal_goes_on_to_a_verdict() {
        survives_the_end_of_its_terminal("switch");
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn clients_have_as_many_files_as_the_harness_may_have() {
        let out = TestFolder::new();
        let (code, report, stderr) = run("ulimit -Sn 100", "150", out.path());
        assert_eq!(code, 0, "{}: {stderr}", report["reason"]);
        let history = std::fs::read_to_string(out.path().join("latest/history.jsonl"));
        assert!(!history.expect("a history").contains("open files"));
    }

    /// The run ignores SIGHUP, as under `nohup`.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_run_that_ignores_the_end_of_its_terminal_goes_on_to_a_verdict() {
        survives_the_end_of_its_terminal("proxy");
    }
}
