//! Tests `tribunal verify` on the files of etcd's robustness tests.

use std::fs;

use serde_json::{Value, json};

use crate::support::{TestFolder, tribunal};

/// A request with its response.
type Call = (Value, Value);

const VALID: i32 = 0;
const INVALID: i32 = 1;
const REFUSED: i32 = 254;

/// Checks the exit code for calls that follow each other, and returns the report.
#[track_caller]
fn assert_code(expected: i32, calls: &[Call]) -> String {
    let mut text = String::new();
    for (place, (input, output)) in calls.iter().enumerate() {
        // Go writes the fields in this order, by which the format is recognised.
        let (kind, call, end) = (&input["Type"], 2 * place + 1, 2 * place + 2);
        let mut rest = input.clone();
        rest.as_object_mut().unwrap().remove("Type");
        rest["LeaseGrant"] = input["LeaseGrant"].clone();
        let rest = &rest.to_string()[1..];
        text += &format!(
            r#"{{"ClientId":1,"Input":{{"Type":{kind},{rest},"Call":{call},"Output":{output},"Return":{end}}}"#
        );
        text.push('\n');
    }

    let folder = TestFolder::new();
    let file = folder.path().join("operations.json");
    fs::write(&file, &text).unwrap();
    let done = tribunal(&["verify", file.to_str().unwrap()]);
    assert_eq!(done.code, expected, "{text}{}{}", done.stdout, done.stderr);
    done.stdout
}

fn put_step(key: &str, value: &str) -> Value {
    json!({"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": value}}})
}

fn txn(conditions: Value, steps: Value) -> Value {
    json!({"Type": "txn", "Txn": {"Conditions": conditions, "OperationsOnSuccess": steps}})
}

fn succeeded(revision: i64) -> Value {
    json!({"Txn": {"Failure": false, "Results": [{}]}, "Revision": revision})
}

fn put(key: &str, value: &str, revision: i64) -> Call {
    (
        txn(Value::Null, json!([put_step(key, value)])),
        succeeded(revision),
    )
}

fn unanswered((request, _): Call) -> Call {
    (request, json!({"Error": "context deadline exceeded"}))
}

/// Returns a read that found these keys, each with its value and the revision of its last put.
fn range(options: Value, found: &[(&str, &str, i64)], revision: i64) -> Call {
    let entry = |(key, value, modified): &(&str, &str, i64)| json!({"Key": key, "Value": {"Value": value}, "ModRevision": modified});
    let entries = Vec::from_iter(found.iter().map(entry));
    let response = json!({"Range": {"KVs": entries, "Count": found.len()}, "Revision": revision});
    (json!({"Type": "range", "Range": options}), response)
}

fn get(value: &str, modified: i64, revision: i64) -> Call {
    range(json!({"Start": "k"}), &[("k", value, modified)], revision)
}

#[test]
fn a_condition_decides_the_branch() {
    let failed = json!({"Txn": {"Failure": true}, "Revision": 3});
    for condition in [
        json!({"Key": "k", "ExpectedRevision": 2}),
        json!({"Key": "k", "ExpectedVersion": 1}),
    ] {
        let swap = |value| txn(json!([condition]), json!([put_step("k", value)]));
        let (first, winner) = (put("k", "a", 2), (swap("b"), succeeded(3)));

        assert_code(
            VALID,
            &[first.clone(), winner.clone(), (swap("c"), failed.clone())],
        );
        let report = assert_code(INVALID, &[first.clone(), winner, (swap("c"), succeeded(4))]);
        assert!(
            report.contains(r#"transact {"if":[{"key":"k","#),
            "{report}"
        );
        assert_code(
            INVALID,
            &[first, put("j", "a", 3), (swap("c"), failed.clone())],
        );
    }
}

#[test]
fn each_change_makes_the_next_revision() {
    assert_code(INVALID, &[put("k", "a", 2), put("j", "b", 2)]);
    assert_code(INVALID, &[put("k", "a", 2), put("j", "b", 4)]);
    assert_code(
        INVALID,
        &[put("k", "a", 2), put("j", "b", 3), get("a", 3, 3)],
    );

    let delete = txn(
        Value::Null,
        json!([{"Type": "delete-operation", "Delete": {"Key": "j"}}]),
    );
    assert_code(VALID, &[put("k", "a", 2), (delete.clone(), succeeded(2))]);
    assert_code(INVALID, &[put("j", "a", 2), (delete, succeeded(2))]);
}

#[test]
fn a_transaction_without_an_answer_takes_effect_late_or_never_and_only_as_a_whole() {
    let both = txn(Value::Null, json!([put_step("k", "b"), put_step("j", "b")]));
    let begin = [
        put("k", "a", 2),
        unanswered((both, Value::Null)),
        get("a", 2, 2),
    ];
    let with = |more: &[Call]| [&begin, more].concat();

    assert_code(VALID, &with(&[get("b", 3, 3)]));
    assert_code(VALID, &with(&[put("k", "c", 4)]));
    assert_code(
        INVALID,
        &with(&[get("b", 3, 3), range(json!({"Start": "j"}), &[], 3)]),
    );
}

#[test]
fn many_writes_without_an_answer_leave_a_verdict() {
    let mut calls = vec![put("k", "a", 2)];
    calls.extend((0..60).map(|number| unanswered(put("j", &number.to_string(), 0))));
    // Some of the writes without a response fill the gaps between revisions.
    calls.extend([put("k", "b", 6), put("k", "c", 10)]);

    assert_code(VALID, &[&calls[..], &[get("c", 10, 10)]].concat());
    assert_code(INVALID, &[&calls[..], &[get("b", 6, 10)]].concat());
}

#[test]
fn ranges_and_old_revisions_are_judged() {
    let after_puts = |read| [put("k", "a", 2), put("l", "b", 3), put("k", "c", 4), read];
    let (all, old) = (
        json!({"Start": "k", "End": "m"}),
        json!({"Start": "k", "Revision": 3}),
    );

    assert_code(
        VALID,
        &after_puts(range(all.clone(), &[("k", "c", 4), ("l", "b", 3)], 4)),
    );
    assert_code(INVALID, &after_puts(range(all, &[("k", "c", 4)], 4)));
    assert_code(VALID, &after_puts(range(old.clone(), &[("k", "a", 2)], 4)));
    assert_code(INVALID, &after_puts(range(old, &[("k", "c", 4)], 4)));
}

#[test]
fn a_compacted_revision_is_gone() {
    let compact = json!({"Type": "compact", "Compact": {"Revision": 3}});
    let begin = [
        put("k", "a", 2),
        put("k", "b", 3),
        (compact.clone(), json!({"Revision": -1})),
    ];
    let with = |last: Call| [&begin[..], &[last]].concat();
    let refused = json!({"ClientError": "mvcc: required revision has been compacted"});

    assert_code(VALID, &with((compact.clone(), refused.clone())));
    assert_code(
        INVALID,
        &[put("k", "a", 2), put("k", "b", 3), (compact, refused)],
    );
    assert_code(
        INVALID,
        &with(range(
            json!({"Start": "k", "Revision": 2}),
            &[("k", "a", 2)],
            3,
        )),
    );
}

#[test]
fn a_revoked_lease_takes_its_keys_along() {
    let grant = json!({"Type": "leaseGrant", "LeaseGrant": {"LeaseID": 7}});
    let revoke = json!({"Type": "leaseRevoke", "LeaseRevoke": {"LeaseID": 7}});
    let mut leased = put("k", "a", 2);
    leased.0["Txn"]["OperationsOnSuccess"][0]["Put"]["LeaseID"] = 7.into();
    let begin = [
        (grant, json!({"Revision": 1})),
        leased,
        (revoke, json!({"Revision": 3})),
    ];

    assert_code(
        VALID,
        &[&begin[..], &[range(json!({"Start": "k"}), &[], 3)]].concat(),
    );
    assert_code(INVALID, &[&begin[..], &[get("a", 2, 3)]].concat());
}

#[test]
fn a_long_value_equals_its_hash() {
    let mut read = get("", 2, 2);
    read.1["Range"]["KVs"][0]["Value"] = json!({"Hash": 0x048f_ff90});
    assert_code(
        VALID,
        &[
            put("k", "The quick brown fox jumps over the lazy dog", 2),
            read,
        ],
    );
}

#[test]
fn a_history_that_the_model_does_not_cover_gets_no_verdict() {
    let on_value = txn(
        json!([{"Key": "k", "ExpectedValue": "z"}]),
        json!([put_step("k", "b")]),
    );
    assert_code(REFUSED, &[put("k", "a", 2), (on_value, succeeded(3))]);
    assert_code(
        REFUSED,
        &[put("k", "a", 2), (json!({"Type": "moveLeader"}), json!({}))],
    );
    // The store was not empty.
    assert_code(REFUSED, &[put("k", "a", 40), get("a", 40, 40)]);
}

/// Earlier versions read these files as that workload.
#[test]
fn the_specification_kv_means_the_store_of_etcd() {
    let file = "../histories/tests/formats/operations.json";
    let done = tribunal(&["verify", file, "--spec", "kv"]);
    assert_eq!(done.code, VALID, "{}{}", done.stdout, done.stderr);
}
