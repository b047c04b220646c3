//! Tests the rule for recovery. Three nodes get a read, a write and a cas ten times a second, for
//! two minutes. The limit is 30 s.

use std::ops::Range;

use super::*;

const SERVED: Option<Response> = Some(Response::Served);
const REFUSED: Option<Response> = Some(Response::Refused("no"));
const MISSING: Option<Response> = Some(Response::Missing("timed out"));
const NOT_ASKED: Option<Response> = None;

/// A fake system: the response of a node to an operation in a given second of the run.
type System = fn(Node, &str, u64) -> Option<Response<'static>>;

fn find_lapse(faults: &[Range<u64>], respond: System) -> Option<String> {
    find_lapse_under(usual_terms(), faults, respond)
}

fn usual_terms() -> RecoveryTerms {
    let limit = Duration::from_secs(30);
    RecoveryTerms {
        nodes: 3,
        limit,
        limit_after_faults: limit,
        has_standbys: false,
        can_redirect: false,
        has_writers_everywhere: true,
        probe: OperationKind::Read,
    }
}

fn find_lapse_under(
    terms: RecoveryTerms,
    faults: &[Range<u64>],
    respond: System,
) -> Option<String> {
    let mut rule = RecoveryRule::new(terms);
    for now in (0..120_000).step_by(100).map(Duration::from_millis) {
        if faults.iter().any(|it| it.contains(&now.as_secs())) {
            rule.note_fault(0);
        } else {
            rule.note_heal(0);
        }
        for node in 1..=3 {
            for f in ["read", "write", "cas"] {
                if let Some(response) = respond(node, f, now.as_secs()) {
                    let request = rule.note_request(node, f, f != "read", now);
                    rule.note_response(&request, response, now);
                }
            }
        }
        rule.apply(now);
    }
    rule.lapse().map(Lapse::to_string)
}

/// Asserts the lapse of a run that has one fault, from 10 s to 12 s.
#[track_caller]
fn assert_lapse(expected: Option<&str>, respond: System) {
    let fault = 10..12;
    assert_eq!(find_lapse(&[fault], respond).as_deref(), expected);
}

#[test]
fn only_a_stretch_that_is_longer_than_the_limit_counts() {
    let locked: System = |_, f, second| match (f, second) {
        ("write" | "cas", 10..70) => REFUSED,
        _ => SERVED,
    };
    assert_eq!(find_lapse(&[10..12, 41..42], locked), None);
    assert_eq!(
        find_lapse(&[10..12, 43..44], locked).unwrap(),
        "no write was acknowledged"
    );
    assert_eq!(
        find_lapse(&[], locked).unwrap(),
        "no write was acknowledged"
    );
}

#[test]
fn each_kind_must_work_at_each_node_and_the_broadest_lapse_is_named() {
    assert_lapse(Some("no cas took effect at n2"), |node, f, second| {
        match (node, f, second) {
            (2, "cas", 10..) => REFUSED,
            _ => SERVED,
        }
    });
    assert_lapse(Some("no node served a read"), |node, f, second| {
        match (node, f, second) {
            (2, "cas", 10..) | (_, _, 14..) => REFUSED,
            _ => SERVED,
        }
    });
}

#[test]
fn a_node_that_never_served_owes_nothing_and_excuses_no_other() {
    assert_lapse(None, |node, _, _| if node == 1 { MISSING } else { SERVED });
    assert_lapse(Some("n2 served no read"), |node, _, second| {
        match (node, second) {
            (1, _) | (2, 10..) => MISSING,
            _ => SERVED,
        }
    });
}

#[test]
fn a_busy_node_that_could_redirect_must_serve_again_and_a_follower_need_not() {
    let lapse_of = |respond: System| {
        let terms = RecoveryTerms {
            can_redirect: true,
            ..usual_terms()
        };
        let fault = 10..12;
        find_lapse_under(terms, &[fault], respond)
    };

    let busy: System = |node, _, second| match (node, second) {
        (_, 1 | 3) | (2, 10..) => REFUSED,
        _ => SERVED,
    };
    assert_eq!(lapse_of(busy).as_deref(), Some("n2 served no read"));
    assert_lapse(None, busy);

    let new_leader: System = |node, _, second| match (node, second) {
        (2, ..10) | (3, 10..) => SERVED,
        _ => REFUSED,
    };
    assert_eq!(lapse_of(new_leader), None);
}

#[test]
fn a_node_that_joins_a_moment_late_is_no_follower() {
    assert_lapse(Some("n2 served no read"), |node, _, second| {
        match (node, second) {
            (3, ..2) | (2, 10..) => REFUSED,
            _ => SERVED,
        }
    });
}

#[test]
fn a_cas_that_finds_another_value_is_neither_a_refusal_nor_a_write() {
    assert_lapse(
        Some("no write was acknowledged by n2"),
        |node, f, second| match (node, f, second) {
            (_, "cas", _) => Some(Response::Declined),
            (2, "write", 10..) => REFUSED,
            _ => SERVED,
        },
    );
}

#[test]
fn roles_may_move_but_a_follower_must_respond() {
    assert_lapse(None, |node, f, second| match (node, f, second) {
        (1, _, ..10) | (2, _, 10..) | (_, "read", _) => SERVED,
        _ => REFUSED,
    });
    assert_lapse(Some("n3 served no read"), |node, _, second| {
        match (node, second) {
            (1, ..10) | (2, 10..) => SERVED,
            (3, 10..) => MISSING,
            _ => REFUSED,
        }
    });
}

#[test]
fn a_new_leader_that_gets_no_write_is_not_blamed() {
    assert_lapse(None, |node, f, second| match (node, f, second) {
        (2, "write" | "cas", _) => NOT_ASKED,
        (1, _, ..10) | (2, _, 10..) => SERVED,
        _ => REFUSED,
    });
}

#[test]
fn a_time_without_requests_is_no_outage() {
    assert_lapse(None, |_, _, second| match second {
        10..15 | 60..65 => REFUSED,
        15..60 => NOT_ASKED,
        _ => SERVED,
    });
}
