//! Tests patterns for logs, and the assertions of Antithesis's SDKs.

use serde_json::json;

use super::{KILL, Scripted, assert_says, check};

const TEST: &str = "[test]\nfinally = ['true']";

/// Returns a line as the SDK for Rust writes it.
fn assertion(kind: &str, message: &str, condition: bool) -> String {
    format!(
        r#"{{"antithesis_assert":{{"assert_type":"{kind}","condition":{condition},"message":"{message}","location":{{"file":"src/log.rs","begin_line":7}},"hit":true,"must_hit":true,"id":"{message}","details":{{"index":4}}}}}}"#
    )
}

#[test]
fn a_forbidden_line_has_its_node_and_the_fault_before_it() {
    let patterns =
        "log-never = ['^ASSERTION FAILED', 'tribunal']\nlog-sometimes = ['^up$', 'compacted']";
    let system = Scripted::new(
        "[ $starts = 1 ] || printf '\\033[1;31mASSERTION FAILED\\033[0m: two tickets\\n'",
        &format!("{patterns}\n{TEST}"),
    );

    let (code, report) = system.run(&[KILL], &[]);
    assert_eq!(code, 1, "{report}");
    let says = [
        "n1 logged `ASSERTION FAILED: two tickets`",
        "was the kill of n1",
    ];
    assert_says(&check(&report, "log-lines")["says"], &says);
    assert_eq!(
        check(&report, "log-lines")["about"],
        "4 patterns: 1 failed, 1 not met, 1 met, 1 held"
    );

    // The line has no time of its own, and the rarest of those seconds is this one.
    let around = &check(&report, "log-lines")["circumstances"];
    assert_eq!(
        around["log_lines"][0]["text"],
        "ASSERTION FAILED: two tickets"
    );
}

#[test]
fn the_assertions_of_a_command_that_prepares_a_node_count() {
    let prepare = "prepare = [['sh', '{here}/prepare.sh']]";
    // The node truncates the file afterwards.
    let system = Scripted::new(
        ": >$ANTITHESIS_SDK_LOCAL_OUTPUT",
        &format!("{prepare}\n{TEST}"),
    );
    let failed = assertion("always", "the schema is whole", false);
    system.write(
        "prepare.sh",
        &format!("echo '{failed}' >$ANTITHESIS_SDK_LOCAL_OUTPUT"),
    );

    let (code, report) = system.run_for("100ms", &[], &["-n1"]);
    assert_eq!(code, 1, "{report}");
    assert_says(
        &check(&report, "assertions")["says"],
        &["the schema is whole"],
    );
}

#[test]
fn no_assertion_is_lost_to_a_kill_or_to_a_process_that_truncates_the_file() {
    let failed = assertion("always", "the log has no gap", false);
    let (cut, met) = (
        &failed[..failed.len() - 4],
        assertion("sometimes", "a node restarts", true),
    );
    let script = format!(
        "if [ $starts = 1 ]; then printf %s '{cut}'; else echo '{met}'; fi >$ANTITHESIS_SDK_LOCAL_OUTPUT"
    );

    let (code, report) = Scripted::new(&script, TEST).run(&[KILL], &["-n1"]);
    assert_eq!(code, 1, "{report}");
    assert_says(
        &check(&report, "assertions")["says"],
        &["The always `the log has no gap` failed in n1"],
    );
    let expected = json!([
        { "kind": "always", "message": "the log has no gap", "place": "src/log.rs:7", "result": "failed" },
        { "kind": "sometimes", "message": "a node restarts", "place": "src/log.rs:7", "result": "met" },
    ]);
    assert_eq!(report["assertions"], expected);
}

#[test]
fn no_assertion_is_lost_to_the_next_command_of_a_script() {
    let system = Scripted::new("", "[test]\nfinally = ['sh', '{here}/test.sh']");
    let line = assertion("sometimes", "'$number'", true);
    let script =
        format!("for number in $(seq 50); do echo '{line}' >$ANTITHESIS_SDK_LOCAL_OUTPUT; done");
    system.write("test.sh", &script);

    let (_, report) = system.run(&[], &["-n1"]);
    assert_eq!(
        check(&report, "assertions")["about"],
        "50 assertions: 50 met"
    );
}

#[test]
fn a_failed_assertion_is_judged_whatever_its_details() {
    let system = Scripted::new("", "[test]\nfinally = ['sh', '{here}/test.sh']");
    let details = format!(
        r#""details":{{"mean":-nan,"all":"{}"}},"#,
        "x".repeat(1 << 21)
    );
    let line = assertion("always", "m", false).replace(r#""hit""#, &format!(r#"{details}"hit""#));
    system.write("line", &line);
    system.write("test.sh", "cat line >$ANTITHESIS_SDK_LOCAL_OUTPUT");

    let (code, report) = system.run_for("100ms", &[], &["-n1"]);
    assert_eq!(code, 1, "{report}");
}

#[test]
fn an_unreadable_line_is_unknown_unless_the_harness_cut_it_off() {
    let write = |text: &str| format!("printf '{text}' >$ANTITHESIS_SDK_LOCAL_OUTPUT");
    let torn = write(r#"{"antithesis_assert":{"assert_type":"alw"#);

    for (node, test, expected) in [
        (&*torn, "", 0),
        ("", &*torn, 2),
        (&*write(r"\377 no JSON\n"), "", 2),
    ] {
        let system = Scripted::new(node, "[test]\nfinally = ['sh', '{here}/test.sh']");
        system.write("test.sh", test);
        let (code, report) = system.run_for("100ms", &[], &["-n1"]);
        let is_unread = report["reason"].to_string().contains("could not be read");
        assert_eq!((code, is_unread), (expected, expected == 2), "{report}");
    }
}

#[test]
fn a_pattern_in_logs_names_files_for_forbidden_lines_and_for_a_failed_start() {
    let rest = format!("logs = ['app-*.log']\nlog-never = ['^PANIC']\n{TEST}");
    let writes = "printf 'PANIC: no disk' >app-today.log";

    let (code, report) = Scripted::new(writes, &rest).run_for("100ms", &[], &["-n1"]);
    assert_eq!(code, 1, "{report}");

    let (_, report) = Scripted::new(&format!("{writes}; exit 1"), &rest).run(&[], &["-n1"]);
    assert_says(&report["error"], &["PANIC: no disk"]);
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn only_a_soak_needs_every_sometimes() {
        let system = Scripted::new("", "[test]\nfinally = ['sh', '{here}/test.sh']");
        let unmet = assertion("sometimes", "a log is compacted", false);
        system.write(
            "test.sh",
            &format!("echo '{unmet}' >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"),
        );

        let (code, report) = system.run(&[], &[]);
        assert_eq!(
            (code, &report["assertions"][0]["result"]),
            (0, &"not met".into()),
            "{report}"
        );

        // A busy host needs longer for a whole run.
        let limits = ["--for=3s", "--for=12s", "--for=48s"];
        let soak_with_a_run = |limit| {
            let (code, report) = system.command("soak", "1s", &[], &[limit]);
            if code == 2 && report["verdicts"]["valid"] == 0 {
                crate::support::note_repetition(limit);
                return None;
            }
            Some((code, report))
        };
        let (code, report) = limits.into_iter().find_map(soak_with_a_run).unwrap();
        assert_eq!(code, 2, "{report}");
        assert_eq!(
            report["reason"],
            "no run met the sometimes `a log is compacted`"
        );
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_log_that_is_truncated_is_unknown_unless_its_node_was_restarted() {
        let rest = format!("logs = ['app.log']\nlog-never = ['^PANIC']\n{TEST}");
        let (code, report) = Scripted::new("echo $starts >app.log", &rest).run(&[KILL], &["-n1"]);
        assert_eq!(code, 0, "{report}");

        let truncates = "for line in $(seq 1000); do echo $line >app.log; sleep 0.05; done &";
        let (code, report) = Scripted::new(truncates, &rest).run(&[], &["-n1"]);
        assert_eq!(code, 2, "{report}");
        assert_says(&report["reason"], &["a log of n1 was truncated"]);
    }
}
