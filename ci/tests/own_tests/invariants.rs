//! Tests the invariants of a protocol that are checked on the log lines of its nodes.

use super::{KILL, Scripted, assert_says, check};

const PATTERNS: &str = r"
    log-means.voted = 'term (?<term>\d+): voted for (?<candidate>\w+)'
    log-means.decided = '(?<decision>commit|abort) (?<transaction>\d+)'
    [test]
    finally = ['true']";

#[test]
fn a_vote_that_is_forgotten_in_a_restart_has_its_two_lines() {
    let system = Scripted::new("echo term 4: voted for p$((starts))", PATTERNS);
    let (code, report) = system.run(&[KILL], &[]);
    assert_eq!(code, 1, "{report}");

    let found = check(&report, "invariants");
    assert_eq!(
        found["says"],
        "Two votes in one term: n1 voted for `p1` and for `p2` in term 4."
    );
    let lines = &found["witness"]["lines"];
    assert_says(&lines[0], &["n1  term 4: voted for p1"]);
    assert_says(&lines[1], &["n1  term 4: voted for p2"]);
}

#[test]
fn a_torn_line_is_no_claim_and_a_pattern_without_a_match_is_named() {
    let script = r"printf 'term 4: voted for p12\nup\nterm 4: voted for p1'; exec sleep 1000";
    let (code, report) = Scripted::new(script, PATTERNS).run(&[KILL], &[]);
    assert_eq!(code, 0, "{report}");
    assert_eq!(
        check(&report, "invariants")["about"],
        "one vote a term (3×)"
    );

    let notes = report["notes"].to_string();
    assert!(
        notes.contains("the pattern for `decided` never matched"),
        "{notes}"
    );
}

#[test]
fn a_torn_line_in_a_file_is_not_joined_to_the_next_start() {
    let script = r"printf '0 up\nterm 4: voted for p12\nterm 4: voted for p1' >>app.log";
    let system = Scripted::new(script, &format!("logs = ['app.log']{PATTERNS}"));
    let (code, report) = system.run(&[KILL], &[]);
    assert_eq!(code, 0, "{report}");
    assert_eq!(check(&report, "invariants")["verdict"], "valid");
}
