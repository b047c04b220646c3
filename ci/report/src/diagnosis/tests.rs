//! Tests the sentence about each kind of object.

use serde_json::{Value as Json, json};
use tribunal_checker::Spec;
use tribunal_checker::{Checker, Limits};
use tribunal_histories::Header;

use super::*;

/// The only process that uses a key other than 3.
const OF_KEY_4: u64 = 44;

/// Returns the sentence about a history. Each of `events` has a process, a kind, an operation and a
/// value.
fn said(workload: &str, checker: Checker, events: &[(u64, &str, &str, &str)]) -> String {
    let mut text =
        format!("{{\"format\":\"tribunal-history\",\"version\":1,\"workload\":\"{workload}\"}}\n");
    for (index, (process, kind, f, value)) in events.iter().enumerate() {
        let key = if *process == OF_KEY_4 { 4 } else { 3 };
        text += &format!(
            "{{\"index\":{index},\"time\":{index},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":{key},\"value\":{value}}}\n"
        );
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    let history = History::open(file.path()).unwrap();
    let judged = checker.judge(&history, None, None, Limits::default());
    diagnose(&history, &judged.unwrap(), Context::NONE)
        .map_or_else(String::new, |it| it.headline.text)
}

fn of_register(events: &[(u64, &str, &str, &str)]) -> String {
    said("register", Checker::Order(Spec::CasRegister), events)
}

/// Returns the events of an operation that nothing overlaps.
fn alone<'a>(f: &'a str, value: &'a str, answer: &'a str) -> [(u64, &'a str, &'a str, &'a str); 2] {
    [(0, "invoke", f, value), (0, "ok", f, answer)]
}

#[test]
fn a_read_is_called_stale_only_if_its_value_was_replaced() {
    let (five, seven) = (alone("write", "5", "5"), alone("write", "7", "7"));
    let read = alone("read", "null", "5");
    assert_eq!(
        of_register(&[five, seven, read].concat()),
        "A stale read: key 3 held 7 before the read began, and the read returned 5. The cause may be a \
         replica that is behind, or data loss."
    );
    // Another client may have written meanwhile.
    let open = [(1, "invoke", "write", "9")];
    assert_eq!(
        of_register(&[&five[..], &open, &seven, &read].concat()),
        "A stale read: key 3 held 7 before the read began, and the read returned 5. The cause may be a \
         replica that is behind, or data loss."
    );
    assert_eq!(
        of_register(&[&seven[..], &read].concat()),
        "A value that nobody wrote to its key: a read of key 3 returned 5."
    );
    // A cas that never found what it needed has not left the 5.
    let cas = [(1, "invoke", "cas", "[6,5]")];
    let text = of_register(&[&cas[..], &seven, &read].concat());
    assert!(text.starts_with(NO_ORDER), "{text}");
    let failed = [(1, "invoke", "write", "5"), (1, "fail", "write", "5")];
    assert_eq!(
        of_register(&[&failed[..], &read].concat()),
        "A failed write took effect: the write of 5 to key 3 failed, and a read returned it."
    );
    let cas = alone("cas", "[5,6]", "[5,6]");
    assert_eq!(
        of_register(&[five, seven, cas].concat()),
        "A cas that should have failed: key 3 held 7 before a cas from 5 began, and the cas took effect. The \
         cause may be a comparison that is skipped or not atomic, or data loss."
    );
}

#[test]
fn a_value_of_another_key_is_named_with_that_key() {
    let write = |kind| (OF_KEY_4, kind, "write", "5");
    let other = [write("invoke"), write("ok")];
    let read = alone("read", "null", "5");
    assert_eq!(
        of_register(&[other, read].concat()),
        "A value that nobody wrote to its key: a read of key 3 returned 5, which process 44 put under key 4."
    );
    // With two such writes, it is unknown which one was read.
    assert_eq!(
        of_register(&[other, other, read].concat()),
        "A value that nobody wrote to its key: a read of key 3 returned 5."
    );
}

#[test]
fn a_lock_has_two_holders_only_if_none_may_have_released_it() {
    let got = |process, token| {
        [
            (process, "invoke", "acquire", "null"),
            (process, "ok", "acquire", token),
        ]
    };
    let text = |events: &[_]| said("lock", Checker::Order(Spec::FencedLock), events);
    assert_eq!(
        text(&[got(1, "1"), got(2, "2")].concat()),
        "Two clients hold lock 3 at once: process 1 had it when process 2 got it."
    );
    // The mistake here is that the token is smaller.
    let freed = [
        (1, "invoke", "release", "null"),
        (1, "ok", "release", "null"),
    ];
    let text = text(&[got(1, "5"), freed, got(2, "2")].concat());
    assert!(text.starts_with(NO_ORDER), "{text}");
}

#[test]
fn lost_locks_and_wrong_counts_are_diagnosed() {
    let lock = [
        alone("acquire", "null", "true"),
        alone("release", "null", "false"),
    ];
    assert_eq!(
        said("lock", Checker::Order(Spec::OwnedMutex), &lock.concat()),
        "A lost lock: process 0 held lock 3, and could not release it."
    );
    let one = alone("increment", "null", "null");
    let counted = |read: &str| {
        let events = [one, one, alone("read", "null", read)].concat();
        said("counter", Checker::Order(Spec::Counter), &events)
    };
    assert_eq!(
        counted("1"),
        "Lost increments: counter 3 had been incremented 2 times when the read began, and the read returned 1."
    );
    assert_eq!(
        counted("3"),
        "Too many increments: counter 3 had been incremented 2 times at most, and the read returned 3."
    );
}

#[test]
fn an_element_is_delivered_twice_if_it_was_added_once() {
    let taken = alone("dequeue", "null", "4");
    let once = [alone("enqueue", "4", "4"), taken, taken].concat();
    let text = |events: &[_]| said("queue", Checker::Order(Spec::Queue), events);
    assert_eq!(
        text(&once),
        "A double delivery: a dequeue returned 4, which had already been taken out."
    );
    assert_eq!(
        text(&taken),
        "A value that was never added: a dequeue returned 4."
    );
}

#[test]
fn an_element_is_missing_if_no_client_removed_it() {
    let events = [
        alone("add", "4", "4"),
        alone("add", "5", "5"),
        alone("read", "null", "[4]"),
    ];
    assert_eq!(
        said("set", Checker::Order(Spec::Set), &events.concat()),
        "A missing element: 5 was added before the read began, and the read did not return it."
    );
}

fn diagnosed(witness: &Json) -> Failure {
    let history = History::new(Header::new("any"), Vec::new());
    explain_proof(&history, Proof::Operations(witness), &[], ClientNames::NONE)
}

fn explained(witness: &Json) -> String {
    diagnosed(witness).text
}

#[test]
fn a_cycle_is_called_by_its_edges_and_anything_else_by_its_name() {
    let cycle = |kinds: &[&str]| {
        let links: Vec<Json> = kinds
            .iter()
            .map(|kind| json!({ "kind": kind, "key": 1 }))
            .collect();
        explained(&json!({ "anomaly": "G2-item", "why": [], "links": links }))
    };
    for (kinds, kind) in [
        (&["rw", "rw"][..], "A write skew: "),
        (&["wr", "rw"], "A read skew: "),
        (&["real-time", "rw"], "A stale read: "),
        (&["ww", "rw"], "A lost update: "),
        (&["wr", "rw", "wr", "rw"], "A long fork: "),
        (
            &["rw", "rw", "rw"],
            "No order explains these 3 transactions (G2-item).",
        ),
    ] {
        assert!(cycle(kinds).starts_with(kind), "{}", cycle(kinds));
    }
    let aborted = json!({ "anomaly": "G1a", "why": ["T1 read 2"] });
    assert_eq!(explained(&aborted), "An aborted read (G1a): T1 read 2.");
    let lost = json!({ "property": "lost", "key": 4, "why": "2 is gone" });
    assert_eq!(explained(&lost), "Lost data (key 4): 2 is gone.");
    let echo = json!({ "property": "other-echo", "why": "2 came back" });
    assert_eq!(explained(&echo), "A wrong echo: 2 came back.");
    let weaker = json!({ "property": "causal", "pattern": "ThinAirRead", "why": "O1" });
    assert_eq!(explained(&weaker), "Not causal (ThinAirRead): O1.");
    let stale = json!({ "property": "k-atomicity", "why": "O1" });
    assert_eq!(explained(&stale), "A violation of k-atomicity: O1.");
}

#[test]
fn anomalies_of_one_kind_have_one_name() {
    let kind_of = |witness: Json| diagnosed(&witness).kind;
    let lost = |key: u64| kind_of(json!({ "property": "lost", "key": key, "why": "gone" }));
    assert_eq!(lost(4), lost(5));
    assert_eq!(lost(4).to_string(), "Lost data");

    let aborted = kind_of(json!({ "anomaly": "G1a", "why": ["T1 read 2"] }));
    assert_eq!(aborted.to_string(), "An aborted read");
    let links = json!([{ "kind": "rw" }, { "kind": "rw" }, { "kind": "rw" }]);
    let cycle = kind_of(json!({ "anomaly": "G2-item", "links": links }));
    assert_eq!(cycle.to_string(), "G2-item");
}
