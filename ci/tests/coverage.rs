//! Tests the coverage and the findings of a `check` of the four protocols.

use serde_json::{Value, json};

use crate::support::{json, tribunal};

fn valid_report(words: &str) -> Value {
    let (code, report, stderr) = json(&Vec::from_iter(words.split(' ')));
    assert_eq!(code, 0, "{words}: {report} {stderr}");
    report
}

fn valid_text(words: &str) -> String {
    let done = tribunal(&Vec::from_iter(words.split(' ')));
    assert_eq!(done.code, 0, "{words}: {}", done.stdout);
    done.stdout.replace('\n', " ")
}

#[test]
fn a_goal_beyond_the_bounds_is_named_and_is_no_violation() {
    let text = valid_text("check two-phase --profile limits --operations 1");
    let (_, untested) = text.split_once("not tested: ").expect("the last line");
    assert!(untested.contains("a transaction commits"), "{text}");

    valid_text("check two-phase --profile limits --operations 0 --reads 1 --elections 1");
    valid_text("check zab --profile uncommitted --operations 1 --host atomic");
}

#[test]
fn a_report_names_what_the_search_has_left_out() {
    let zab = valid_report("check zab --profile local-reads");
    assert_eq!(
        zab["reductions"],
        json!(["harmless persists", "idle steps"])
    );
    assert_eq!(zab["on_request"], json!(["Nothing Is Left Behind"]));
    assert!(zab["unsearched"].as_str().unwrap().contains("a second key"));

    let seeded = valid_report("check zab --profile local-reads --bug trunc-ignored");
    let on_request = seeded["on_request"].as_array().unwrap();
    assert!(
        on_request.contains(&json!("Counted Copies Exist")),
        "{seeded}"
    );
}

#[test]
fn a_verdict_names_the_own_bound_of_a_system_also_at_its_default() {
    let text = valid_text("check zab-election --profile stopped --halts 2");
    assert!(text.contains(", rounds 1"), "{text}");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn atomic_persists_do_not_claim_a_mistake_that_needs_staged_ones() {
        let words = "check single-decree --seed-count 0 --host";
        assert!(valid_text(&format!("{words} staged")).contains("find 1 of 1"));
        assert!(valid_text(&format!("{words} atomic")).contains("find 0 of 1"));
    }
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn every_two_features_meet() {
        for system in ["raft", "paxos", "zab", "two-phase"] {
            let (code, report, stderr) = json(&["check", system, "--seed-count=0"]);
            assert_eq!(code, 0, "{system}: {stderr}");

            let never_met = &report["generated"]["pairs"]["never_met"];
            assert_eq!(never_met.as_array(), Some(&Vec::new()), "{system}");
        }
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn generated_searches_find_the_former_bugs_of_raft() {
        for bug in [
            "learner-ahead-of-voters",
            "refusal-confirms-read-round",
            "restarted-leaver-never-stands",
        ] {
            let (code, report, stderr) = json(&["check", "raft", "--bug", bug, "--seed-count=0"]);
            assert_eq!(code, 1, "{bug}: {stderr}");

            // Generated searches begin only if no predefined search has found a violation.
            assert!(report["generated"].is_object(), "{bug}");
        }
    }
}

#[test]
fn a_verdict_names_any_number_of_duplicates_and_crashes() {
    let text = valid_text("check raft --elections 1 --operations 0 --duplicates any --crashes any");
    assert!(text.contains("crashes any, duplicates any"), "{text}");
    assert!(text.contains("any number of duplicates"), "{text}");
    assert!(text.contains("any number of crashes"), "{text}");
}

#[test]
fn messages_that_pile_up_end_a_search_of_any_number_of_crashes() {
    let words = "check heartbeat --operations 2 --ticks 0 --halts 0 --crashes any --threads 1";
    let done = tribunal(&Vec::from_iter(words.split(' ')));
    assert_eq!(done.code, 254, "{}", done.stdout);
    assert!(done.stderr.contains("a number in place of `any`"));
}
