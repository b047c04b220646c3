//! Tests `node.digest`, with nodes that only listen and commands that fake their states.
#![cfg(target_os = "linux")]

use std::fs;

use serde_json::{Value, json};

use crate::support::slots::take_whole_host;
use crate::support::{TestFolder, object, tribunal};

const MANIFEST: &str = r#"
version = 1
name = "mine"
nodes = 3

[node]
command = ["python3", "-S", "-m", "http.server", "--bind", "{address}", "7000"]
ports = [7000]
digest = ["sh", "{here}/digest.sh", "{node}"]

[limits]
settle = "SETTLE"
"#;

/// Returns the exit code of a run, and its check `digest`. The script gets the name of the node.
fn run_with(script: &str, settle: &str) -> (i32, Value) {
    let folder = TestFolder::new();
    let manifest = MANIFEST.replace("SETTLE", settle);
    fs::write(folder.path().join("system.toml"), manifest).unwrap();
    fs::write(folder.path().join("digest.sh"), script).unwrap();

    let system = folder.path().to_str().unwrap();
    let out = format!("{system}/runs");
    let flags = ["--faults", "none", "--time", "100ms", "--out", &out];
    let words = [
        &["--format", "json", "run", system],
        &flags[..],
        &["--", "true"],
    ]
    .concat();
    let done = tribunal(&words);

    let report = object(&done.stdout);
    let mut checks = report["checks"].as_array().into_iter().flatten();
    let check = checks.find(|it| it["checker"] == "digest");
    (done.code, check.expect(&done.stderr).clone())
}

#[test]
fn a_replica_has_time_to_catch_up_and_complaints_do_not_count() {
    let script = "echo $1 >&2; echo a=1; [ $1 != n2 ] || [ -e asked ] && echo b=2; [ $1 != n2 ] || touch asked";
    let (code, check) = run_with(script, "60s");

    assert_eq!((code, &check["verdict"]), (0, &json!("valid")), "{check}");
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_replica_that_stays_different_is_named_with_its_first_wrong_line() {
        take_whole_host();
        let (code, check) = run_with("echo a=1; [ $1 = n1 ] || echo b=2", "100ms");

        assert_eq!(code, 1, "{check}");
        let witness = &check["witness"];
        assert_eq!(witness["nodes"], json!(["n1", "n2"]));
        assert_eq!(witness["line"], 2);
        assert_eq!(witness["texts"], json!([null, "b=2"]));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn states_that_cannot_be_compared_leave_no_run_valid() {
        let (code, check) = run_with("[ $1 != n3 ] || { echo busy >&2; exit 3; }", "100ms");

        assert_eq!(code, 2, "{check}");
        let reason = "of n3 ended with exit status 3, and printed: busy";
        assert!(check.to_string().contains(reason), "{check}");
    }
}
