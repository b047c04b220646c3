//! Small histories of a bank, with their verdicts.

use expect_test::{Expect, expect};
use tribunal_histories::{Event, Header, Kind, Process};

use super::*;

fn map(entries: &[(&str, i64)]) -> Value {
    let entry = |(name, value): &(&str, i64)| ((*name).to_owned(), Value::Int(*value));
    Value::Map(entries.iter().map(entry).collect())
}

fn event(process: u64, kind: Kind, f: &str, value: Value) -> Event {
    Event::new(Process::Client(process), kind, f, value)
}

/// Builds a history of two accounts of 10 each: a transfer of 3 from the first to the second that
/// ends as `kind`, and a concurrent read.
fn bank(kind: Kind, seen: Value) -> History {
    let transfer = map(&[("from", 0), ("to", 1), ("amount", 3)]);
    let mut header = Header::new("bank");
    header.initial = map(&[("0", 10), ("1", 10)]);
    let mut events = vec![
        event(0, Kind::Invoke, TRANSFER, transfer.clone()),
        event(1, Kind::Invoke, READ, Value::Null),
        event(1, Kind::Ok, READ, seen),
        event(0, kind, TRANSFER, transfer),
    ];
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
    }
    History::new(header, events)
}

fn said(seen: &[(&str, i64)], expected: &Expect) {
    let report = check(&bank(Kind::Ok, map(seen)), &Options::default()).expect("a bank");
    let parsed = match report.verdict {
        Verdict::Invalid(witness) => witness.to_string(),
        other => format!("{other:?}"),
    };
    expected.assert_eq(&parsed);
}

#[test]
fn reads_before_and_after_a_transfer_are_right() {
    said(&[("0", 10), ("1", 10)], &expect!["Valid"]);
    said(&[("0", 7), ("1", 13)], &expect!["Valid"]);
}

#[test]
fn each_anomaly_is_named() {
    said(
        &[("0", 7), ("1", 10)],
        &expect![
            "wrong-total: a read found 17 in all accounts together, not 20 (operations that began at index 1, 0)"
        ],
    );
    said(
        &[("0", 10), ("1", 11)],
        &expect![
            "wrong-total: a read found 21 in all accounts together, not 20 (operations that began at index 1)"
        ],
    );
    said(
        &[("0", 23), ("1", -3)],
        &expect!["negative-value: a read found -3 in account 1 (operations that began at index 1)"],
    );
    said(
        &[("0", 19)],
        &expect![
            "wrong-total: a read found 19 in all accounts together, not 20 (operations that began at index 1)"
        ],
    );
    said(
        &[("0", 10), ("1", 10), ("2", 0)],
        &expect![
            "unexpected-key: a read returned account 2, which does not exist (operations that began at index 1)"
        ],
    );
}

#[test]
fn a_transfer_that_failed_explains_nothing() {
    let torn = map(&[("0", 7), ("1", 10)]);
    let operations = |kind| match check(&bank(kind, torn.clone()), &Options::default()) {
        Ok(Report {
            verdict: Verdict::Invalid(witness),
            wrong_totals,
            ..
        }) => {
            assert_eq!(wrong_totals, BTreeMap::from([(17, 1)]));
            witness.operations
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(operations(Kind::Info), [1, 0]);
    assert_eq!(operations(Kind::Fail), [1]);
}

#[test]
fn options_set_the_initial_balances_and_allow_negative_ones() {
    let overdrawn = bank(Kind::Ok, map(&[("0", 23), ("1", -3)]));
    let verdict = |options| check(&overdrawn, &options).expect("a bank").verdict;
    let allowed = Options {
        negative_balances: true,
        ..Options::default()
    };
    assert_eq!(verdict(allowed.clone()), Verdict::Valid);
    let richer = Options {
        initial: Some(BTreeMap::from([("0".to_owned(), 11), ("1".to_owned(), 10)])),
        ..allowed
    };
    assert_ne!(verdict(richer), Verdict::Valid);
}

/// Returns the verdict on operations written as `client f argument answer`. Each follows the
/// previous one; with a leading `&`, it overlaps the next.
fn judged(initial: &str, text: &str, is_snapshot: bool) -> String {
    let mut header = Header::new("bank");
    header.initial = serde_json::from_str(initial).expect("balances");
    let (mut events, mut open) = (Vec::new(), Vec::new());
    for (process, line) in (0..).zip(text.split("; ")) {
        let words: Vec<&str> = line.split(' ').collect();
        let numbers = words[1].split(',').map(|it| it.parse().expect("a number"));
        let numbers: Vec<i64> = numbers.collect();
        let (f, asked, told) = match words[0].trim_start_matches('&') {
            "move" => {
                let parts = [
                    ("from", numbers[0]),
                    ("to", numbers[1]),
                    ("amount", numbers[2]),
                ];
                (TRANSFER, map(&parts), map(&parts))
            }
            _ => (
                READ,
                Value::Null,
                map(&[("0", numbers[0]), ("1", numbers[1])]),
            ),
        };
        events.push(event(process, Kind::Invoke, f, asked));
        open.push(event(process, Kind::Ok, f, told));
        if !line.starts_with('&') {
            events.append(&mut open);
        }
    }
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
    }
    let history = History::new(header, events);
    let judge = if is_snapshot {
        decide_snapshots
    } else {
        decide
    };
    let report = judge(&history, &Options::default(), &Limits::default());
    match report.expect("a bank").verdict {
        Verdict::Valid => "valid".to_owned(),
        Verdict::Unknown(limit) => limit.to_string(),
        Verdict::Invalid(witness) => witness.anomaly.name().to_owned(),
    }
}

#[test]
fn no_transfer_takes_money_that_is_not_there() {
    for (text, expected) in [
        ("move 0,1,3; move 1,0,3", "negative-value"),
        ("&move 0,1,3; move 1,0,3", "valid"),
        ("move 1,0,4; move 0,1,4", "negative-value"),
        ("move 1,0,3; move 0,1,3; read 0,3", "valid"),
        // Money can only come back after it has gone.
        ("&move 0,1,3; move 1,0,3; read 0,3", "valid"),
        ("&move 0,1,4; move 1,0,4; read 0,3", "negative-value"),
    ] {
        let parsed = judged(r#"{"0":0,"1":3}"#, text, false);
        assert_eq!(parsed, expected, "{text}");
    }
}

#[test]
fn reads_must_agree_on_the_initial_balances() {
    for (text, expected) in [
        ("&read 1,2; read 0,3", "no-order"),
        ("&read 1,2; &move 0,1,1; read 0,3", "valid"),
        ("move 0,1,1; &read 1,2; read 1,2", "valid"),
        ("move 0,1,1; &read 1,2; read 2,1", "missing-transfer"),
        ("move 0,1,4; read 0,3", "negative-value"),
        ("move 0,1,4", "valid"),
    ] {
        assert_eq!(judged("null", text, false), expected, "{text}");
    }
}

#[test]
fn a_snapshot_may_be_old_but_was_there() {
    for (text, expected) in [
        ("read 5,0", "no-order"),
        ("move 0,1,1; move 0,1,1; read 3,2", "valid"),
        ("move 0,1,1; move 0,1,1; read 2,3", "valid"),
        ("&move 0,1,1; move 1,0,2; &read 2,3; read 5,0", "no-order"),
        ("read 2,3; move 0,1,1", "no-order"),
    ] {
        let parsed = judged(r#"{"0":3,"1":2}"#, text, true);
        assert_eq!(parsed, expected, "{text}");
    }
}

#[test]
fn a_malformed_history_is_refused() {
    let refused = |history: History, expected: Expect| {
        let error = check(&history, &Options::default()).expect_err("refused");
        expected.assert_eq(&error.to_string());
    };
    let mut poor = bank(Kind::Ok, map(&[]));
    poor.header.initial = 5.into();
    refused(
        poor,
        expect!["history:1:1: expected a header whose `initial` is {account: balance}"],
    );
    refused(
        bank(Kind::Ok, 5.into()),
        expect![[
            r#"history:3:1: expected `transfer` with {"from", "to", "amount"}, between accounts that there are, or `read`, with {account: balance} where ok"#
        ]],
    );
}
/// Builds a history of transfers and reads, one after the other, on two accounts that hold 10 at
/// first.
fn in_turn(operations: &[Value]) -> History {
    let mut header = Header::new("bank");
    header.initial = map(&[("0", 10), ("1", 10)]);
    let mut events = Vec::new();
    for operation in operations {
        let (f, asked) = match operation {
            Value::Map(parts) if parts.contains_key("amount") => (TRANSFER, operation.clone()),
            _ => (READ, Value::Null),
        };
        events.push(event(0, Kind::Invoke, f, asked));
        events.push(event(0, Kind::Ok, f, operation.clone()));
    }
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
    }
    History::new(header, events)
}

fn decided(history: &History, expected: &Expect) {
    let report = decide(history, &Options::default(), &Limits::default()).expect("a bank");
    let parsed = match report.verdict {
        Verdict::Invalid(witness) => witness.to_string(),
        other => format!("{other:?}"),
    };
    expected.assert_eq(&parsed);
}

#[test]
fn a_transfer_that_completed_is_in_every_later_read() {
    let transfer = map(&[("from", 0), ("to", 1), ("amount", 4)]);
    let mut history = in_turn(&[transfer.clone(), map(&[("0", 6), ("1", 14)])]);
    decided(&history, &expect!["Valid"]);
    history = in_turn(&[transfer, map(&[("0", 10), ("1", 10)])]);
    decided(
        &history,
        &expect![[
            r#"missing-transfer: a read missed the transfer {"amount":4,"from":0,"to":1}, which had completed before it began (operations that began at index 2, 0)"#
        ]],
    );
    let report = check(&history, &Options::default()).expect("a bank");
    assert_eq!(report.verdict, Verdict::Valid, "its snapshots are whole");
}

#[test]
fn the_first_read_tells_what_nothing_else_does() {
    let transfer = map(&[("from", 0), ("to", 1), ("amount", 10)]);
    let (first, later) = (map(&[("0", 10), ("1", 3)]), map(&[("1", 13)]));
    let mut history = in_turn(&[first.clone(), transfer.clone(), later]);
    history.header.initial = Value::Null;
    decided(&history, &expect!["Valid"]);
    history = in_turn(&[first.clone(), transfer, first.clone()]);
    history.header.initial = Value::Null;
    decided(
        &history,
        &expect![[
            r#"missing-transfer: a read missed the transfer {"amount":10,"from":0,"to":1}, which had completed before it began (operations that began at index 4, 2)"#
        ]],
    );
    history = in_turn(&[first, map(&[("0", 10), ("1", 4)])]);
    history.header.initial = Value::Null;
    decided(
        &history,
        &expect![
            "wrong-total: a read found 14 in all accounts together, not 13 (operations that began at index 2)"
        ],
    );
}

#[test]
fn totals_beyond_64_bits_are_exact() {
    const MAX: i64 = i64::MAX;
    let verdict = |initial: [i64; 3], seen: [i64; 3]| {
        let accounts = |[a, b, c]: [i64; 3]| map(&[("0", a), ("1", b), ("2", c)]);
        let mut history = in_turn(&[accounts(seen)]);
        history.header.initial = accounts(initial);
        let options = Options {
            negative_balances: true,
            ..Options::default()
        };
        match check(&history, &options).expect("a bank").verdict {
            Verdict::Invalid(witness) => witness.why,
            other => format!("{other:?}"),
        }
    };

    assert_eq!(verdict([MAX, 0, 0], [MAX, 1, -1]), "Valid");
    assert_eq!(
        verdict([MAX, 5, 0], [MAX, 0, 0]),
        "a read found 9223372036854775807 in all accounts together, not 9223372036854775812"
    );
}

#[test]
fn a_total_may_be_wrong_by_more_than_64_bits() {
    said(
        &[("0", i64::MIN), ("1", 0)],
        &expect![
            "wrong-total: a read found -9223372036854775808 in all accounts together, not 20 (operations that began at index 1)"
        ],
    );
}

#[test]
fn sums_of_transfers_beyond_64_bits_are_exact() {
    const MAX: i64 = i64::MAX;
    let initial = format!(r#"{{"0":{MAX},"1":0}}"#);
    let (there, back) = (format!("move 0,1,{MAX}"), format!("move 1,0,{MAX}"));
    for (text, expected) in [
        (
            format!("&{there}; &{there}; &{back}; read 0,{MAX}"),
            "valid",
        ),
        (
            format!("&{there}; &{there}; &{back}; read 1,{}", MAX - 1),
            "no-order",
        ),
    ] {
        assert_eq!(judged(&initial, &text, false), expected, "{text}");
    }
}

#[test]
fn balances_do_not_wrap_around() {
    // These transfers move 2^64 in all.
    let transfer = |amount| map(&[("from", 0), ("to", 1), ("amount", amount)]);
    let unchanged = map(&[("0", 10), ("1", 10)]);
    let history = in_turn(&[
        transfer(i64::MAX),
        transfer(i64::MAX),
        transfer(2),
        unchanged,
    ]);
    let options = Options {
        negative_balances: true,
        ..Options::default()
    };

    let report = decide(&history, &options, &Limits::default()).expect("a bank");
    assert!(matches!(report.verdict, Verdict::Invalid(_)));
}

#[test]
fn the_smallest_amount_is_moved_in_full() {
    const MIN: i64 = i64::MIN;
    let transfer = map(&[("from", 0), ("to", 1), ("amount", MIN)]);
    let mut history = in_turn(&[transfer, map(&[("0", 0), ("1", MIN)])]);
    history.header.initial = map(&[("0", MIN), ("1", 0)]);
    let options = Options {
        negative_balances: true,
        ..Options::default()
    };

    let report = decide(&history, &options, &Limits::default()).expect("a bank");
    assert_eq!(report.verdict, Verdict::Valid);
}
