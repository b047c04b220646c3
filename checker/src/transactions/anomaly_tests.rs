//! Tests every isolation anomaly, and the text of its witness.

use expect_test::{Expect, expect};
use tribunal_histories::{Event, Header, History, Kind, Nil, Process, Value};

use tribunal_histories::transactions::Transactions;

use super::{Analysis, Level, Options, TXN, check, decide};
use crate::{Limits, Verdict};

/// Micro-operations, as they completed.
type Micros = Vec<Value>;

fn micro(f: &str, key: &str, value: Value) -> Value {
    Value::List(vec![f.into(), key.into(), value])
}

fn append(key: &str, value: i64) -> Value {
    micro("append", key, value.into())
}

fn list(key: &str, seen: &[i64]) -> Value {
    micro(
        "r",
        key,
        Value::List(seen.iter().map(|it| Value::Int(*it)).collect()),
    )
}

fn write(key: &str, value: i64) -> Value {
    micro("w", key, value.into())
}

fn read(key: &str, seen: Option<i64>) -> Value {
    micro("r", key, seen.into())
}

/// Returns the micro-operations as they were invoked, without the results of reads.
fn asked(told: &Micros) -> Micros {
    let asked = |micro: &Value| match micro {
        Value::List(parts) if parts[0] == "r".into() => {
            Value::List(vec![parts[0].clone(), parts[1].clone(), Value::Null])
        }
        other => other.clone(),
    };
    told.iter().map(asked).collect()
}

fn event(process: usize, kind: Kind, micros: Micros) -> Event {
    Event::new(
        Process::Client(process as u64),
        kind,
        TXN,
        Value::List(micros),
    )
}

fn history(events: Vec<Event>) -> History {
    let mut history = History::new(Header::new("list-append"), events);
    for (index, event) in (0..).zip(&mut history.events) {
        event.index = index;
    }
    history
}

/// Builds a history in which all transactions begin before any ends.
fn together(txns: &[(Kind, Micros)]) -> History {
    let begin =
        |(place, (_, told)): (usize, &(Kind, Micros))| event(place, Kind::Invoke, asked(told));
    let end = |(place, (kind, told)): (usize, &(Kind, Micros))| match kind {
        Kind::Ok => event(place, Kind::Ok, told.clone()),
        kind => event(place, *kind, asked(told)),
    };
    let all = || txns.iter().enumerate();
    history(all().map(begin).chain(all().map(end)).collect())
}

/// Builds a history in which each transaction begins after the previous one has ended.
fn in_turn(txns: &[Micros]) -> History {
    let ends = |(place, told): (usize, &Micros)| {
        [
            event(place, Kind::Invoke, asked(told)),
            event(place, Kind::Ok, told.clone()),
        ]
    };
    history(txns.iter().enumerate().flat_map(ends).collect())
}

fn told(history: &History, level: Level) -> String {
    let report = check(history, &Options::new(level)).expect("transactions");
    match report.verdict {
        Verdict::Valid => "valid".to_owned(),
        Verdict::Invalid(witness) => witness.to_string(),
        Verdict::Unknown(limit) => limit.to_string(),
    }
}

/// Asserts the verdict at serializability on transactions that all overlap.
fn said(txns: &[Micros], expected: &Expect) {
    let txns: Vec<_> = txns.iter().map(|it| (Kind::Ok, it.clone())).collect();
    expected.assert_eq(&told(&together(&txns), Level::Serializable));
}

#[test]
fn reads_that_no_version_explains() {
    said(
        &[vec![append("x", 1)], vec![list("x", &[1, 9])]],
        &expect![[
            r#"garbage-read: T1 read 9 from key "x", a value that no transaction wrote to it (operations that began at index 1)"#
        ]],
    );
    let elsewhere = [
        vec![append("x", 1)],
        vec![list("x", &[1, 9])],
        vec![append("y", 9)],
    ];
    said(
        &elsewhere,
        &expect![[
            r#"garbage-read: T1 read 9 from key "x", which T2 wrote to key "y" (operations that began at index 1, 2)"#
        ]],
    );
    said(
        &[&elsewhere[..], &[vec![append("z", 9)]]].concat(),
        &expect![[
            r#"garbage-read: T1 read 9 from key "x", a value that no transaction wrote to it (operations that began at index 1)"#
        ]],
    );
    said(
        &[vec![append("x", 1)], vec![list("x", &[1, 1])]],
        &expect![[
            r#"duplicate-elements: T1 read a list from key "x" that contains 1 twice (operations that began at index 1)"#
        ]],
    );
    said(
        &[
            vec![append("x", 1)],
            vec![append("x", 2)],
            vec![list("x", &[1, 2])],
            vec![list("x", &[2])],
        ],
        &expect![[
            r#"incompatible-order: T1 and T2 read lists from key "x" that differ at position 1: 2 and 1 (operations that began at index 3, 2)"#
        ]],
    );
    said(
        &[vec![append("x", 1), append("x", 2)], vec![list("x", &[2])]],
        &expect![[
            r#"incompatible-order: T1 read a list from key "x" that contains 2, but not what T2 had appended before it (operations that began at index 1, 0)"#
        ]],
    );
    said(
        &[vec![write("x", 1)], vec![read("x", Some(3))]],
        &expect![[
            r#"garbage-read: T1 read 3 from key "x", a value that no transaction wrote to it (operations that began at index 1)"#
        ]],
    );
}

#[test]
fn reads_within_one_transaction() {
    said(
        &[vec![append("x", 1), list("x", &[])]],
        &expect![[
            r#"internal: T1 read [] from key "x", which contradicts its own earlier operations (operations that began at index 0)"#
        ]],
    );
    said(
        &[vec![write("x", 1)], vec![write("x", 2), read("x", Some(1))]],
        &expect![[
            r#"internal: T1 read 1 from key "x", which contradicts its own earlier operations (operations that began at index 1)"#
        ]],
    );
    said(
        &[vec![list("x", &[1]), append("x", 1)]],
        &expect![[
            r#"future-read: T1 read 1 from key "x" before it wrote that value itself (operations that began at index 0)"#
        ]],
    );
    said(
        &[vec![
            append("x", 1),
            list("x", &[1]),
            append("x", 2),
            list("x", &[1, 2]),
        ]],
        &expect!["valid"],
    );
}

#[test]
fn aborted_and_intermediate_reads() {
    let failed = [
        (Kind::Fail, vec![append("x", 1)]),
        (Kind::Ok, vec![list("x", &[1])]),
    ];
    expect![[r#"G1a: T1 read 1 from key "x", a value of T2, which was aborted (operations that began at index 1, 0)"#]]
        .assert_eq(&told(&together(&failed), Level::Serializable));
    said(
        &[vec![append("x", 1), append("x", 2)], vec![list("x", &[1])]],
        &expect![[
            r#"G1b: T1 read 1 from key "x", a value that T2 replaced before it ended (operations that began at index 1, 0)"#
        ]],
    );
    said(
        &[vec![write("x", 1), write("x", 2)], vec![read("x", Some(1))]],
        &expect![[
            r#"G1b: T1 read 1 from key "x", a value that T2 replaced before it ended (operations that began at index 1, 0)"#
        ]],
    );
}

#[test]
fn cycles_are_named_by_their_edges() {
    said(
        &[
            vec![append("x", 1), append("y", 1)],
            vec![append("x", 2), append("y", 2)],
            vec![list("x", &[1, 2]), list("y", &[2, 1])],
        ],
        &expect![[
            r#"G0: T1 appended 1 to key "x" before T2 appended 2; T2 appended 2 to key "y" before T1 appended 1 (operations that began at index 0, 1)"#
        ]],
    );
    // A transaction that only lies between two versions of a key is left out of the witness.
    said(
        &[
            vec![append("x", 1), append("y", 2)],
            vec![append("x", 2)],
            vec![append("x", 3), append("y", 1)],
            vec![list("x", &[1, 2, 3]), list("y", &[1, 2])],
        ],
        &expect![[
            r#"G0: T1 appended 1 to key "x" before T2 appended 3; T2 appended 1 to key "y" before T1 appended 2 (operations that began at index 0, 2)"#
        ]],
    );
    said(
        &[
            vec![append("x", 1), list("y", &[1])],
            vec![append("y", 1), list("x", &[1])],
        ],
        &expect![[
            r#"G1c: T1 appended 1 to key "x", and T2 read it; T2 appended 1 to key "y", and T1 read it (operations that began at index 0, 1)"#
        ]],
    );
    said(
        &[
            vec![append("x", 1), append("y", 1)],
            vec![list("x", &[1]), list("y", &[])],
        ],
        &expect![[
            r#"G-single: T1 read key "y" and missed 1, which T2 appended; T2 appended 1 to key "x", and T1 read it (operations that began at index 1, 0)"#
        ]],
    );
    // But it stays if it is one of only two transactions in the cycle.
    said(
        &[
            vec![append("x", 1)],
            vec![append("x", 2)],
            vec![list("x", &[1]), append("x", 3)],
            vec![list("x", &[1, 2, 3])],
        ],
        &expect![[
            r#"G-single: T1 read key "x" and missed 2, which T2 appended; T2 appended 2 to key "x" before T1 appended 3 (operations that began at index 2, 1)"#
        ]],
    );
    said(
        &[
            vec![list("x", &[]), append("y", 1)],
            vec![list("y", &[]), append("x", 1)],
        ],
        &expect![[
            r#"G2-item: T1 read key "x" and missed 1, which T2 appended; T2 read key "y" and missed 1, which T1 appended (operations that began at index 0, 1)"#
        ]],
    );
    said(
        &[
            vec![read("x", None), write("y", 1)],
            vec![read("y", None), write("x", 1)],
        ],
        &expect![[
            r#"G2-item: T1 read nil from key "x" and missed 1, which T2 wrote; T2 read nil from key "y" and missed 1, which T1 wrote (operations that began at index 0, 1)"#
        ]],
    );
}

#[test]
fn a_long_fork_is_reported_as_g_nonadjacent() {
    let mut lists = vec![
        vec![append("x", 1)],
        vec![append("y", 1)],
        vec![list("x", &[1]), list("y", &[])],
        vec![list("y", &[1]), list("x", &[])],
    ];
    said(
        &lists,
        &expect![[
            r#"G-nonadjacent: T1 read key "y" and missed 1, which T2 appended; T2 appended 1 to key "y", and T3 read it; T3 read key "x" and missed 1, which T4 appended; T4 appended 1 to key "x", and T1 read it (operations that began at index 2, 1, 3, 0)"#
        ]],
    );
    let registers = [
        vec![write("x", 1)],
        vec![write("y", 1)],
        vec![read("x", Some(1)), read("y", None)],
        vec![read("y", Some(1)), read("x", None)],
    ];
    said(
        &registers,
        &expect![[
            r#"G-nonadjacent: T1 read nil from key "y" and missed 1, which T2 wrote; T2 wrote 1 to key "y", and T3 read it; T3 read nil from key "x" and missed 1, which T4 wrote; T4 wrote 1 to key "x", and T1 read it (operations that began at index 2, 1, 3, 0)"#
        ]],
    );
    // A write skew is shorter, but snapshot isolation allows it.
    lists.push(vec![list("a", &[]), append("b", 1)]);
    lists.push(vec![list("b", &[]), append("a", 1)]);
    said(
        &lists,
        &expect![[
            r#"G-nonadjacent: T1 read key "y" and missed 1, which T2 appended; T2 appended 1 to key "y", and T3 read it; T3 read key "x" and missed 1, which T4 appended; T4 appended 1 to key "x", and T1 read it (operations that began at index 2, 1, 3, 0)"#
        ]],
    );
}

#[test]
fn updates_of_one_version_are_lost() {
    said(
        &[
            vec![list("x", &[]), append("x", 1)],
            vec![list("x", &[]), append("x", 2)],
        ],
        &expect![[
            r#"lost-update: T1 and T2 both read an empty list from key "x", and both wrote the key (operations that began at index 0, 1)"#
        ]],
    );
    said(
        &[
            vec![write("x", 1)],
            vec![read("x", Some(1)), write("x", 2)],
            vec![read("x", Some(1)), write("x", 3)],
        ],
        &expect![[
            r#"lost-update: T1 and T2 both read 1 from key "x", and both wrote the key (operations that began at index 1, 2)"#
        ]],
    );
}

#[test]
fn an_order_against_time_is_an_order_all_the_same() {
    let stale = in_turn(&[vec![append("x", 1)], vec![list("x", &[])]]);
    assert_eq!(told(&stale, Level::Serializable), "valid");
    expect![[r#"G-single-realtime: T1 read key "x" and missed 1, which T2 appended; T2 completed before T1 began (operations that began at index 2, 0)"#]]
        .assert_eq(&told(&stale, Level::StrictSerializable));
    let early = in_turn(&[vec![list("x", &[1])], vec![append("x", 1)]]);
    expect![[r#"G1c-realtime: T1 appended 1 to key "x", and T2 read it; T2 completed before T1 began (operations that began at index 2, 0)"#]]
        .assert_eq(&told(&early, Level::StrictSerializable));
    let turned = in_turn(&[
        vec![append("x", 1)],
        vec![append("x", 2)],
        vec![list("x", &[2, 1])],
    ]);
    expect![[r#"G0-realtime: T1 appended 2 to key "x" before T2 appended 1; T2 completed before T1 began (operations that began at index 2, 0)"#]]
        .assert_eq(&told(&turned, Level::StrictSerializable));
    let skewed = in_turn(&[
        vec![append("x", 1)],
        vec![append("y", 1)],
        vec![list("x", &[]), list("y", &[1])],
    ]);
    assert_eq!(told(&skewed, Level::Serializable), "valid");
}

#[test]
fn a_transaction_of_unknown_outcome_counts_once_it_was_read() {
    let half = |outcome| {
        together(&[
            (outcome, vec![append("x", 1), append("y", 1)]),
            (Kind::Ok, vec![list("x", &[1]), list("y", &[])]),
        ])
    };
    assert!(told(&half(Kind::Info), Level::Serializable).starts_with("G-single: "));
    let unread = together(&[
        (Kind::Info, vec![append("x", 1), append("y", 1)]),
        (Kind::Ok, vec![list("x", &[]), append("x", 2)]),
        (Kind::Ok, vec![list("x", &[2])]),
    ]);
    assert_eq!(told(&unread, Level::StrictSerializable), "valid");
}

#[test]
fn a_read_of_nothing_means_what_the_header_says() {
    let mut stale = in_turn(&[vec![write("x", 1)], vec![read("x", None)]]);
    let strict = Options::new(Level::StrictSerializable);
    let found = |history: &History, options: &Options| {
        let report = check(history, options).expect("transactions");
        report.verdict != Verdict::Valid
    };
    assert!(found(&stale, &strict));
    stale.header.nil = Nil::Unknown;
    assert!(!found(&stale, &strict));
    let nil = Some(Nil::Initial);
    assert!(found(&stale, &Options { nil, ..strict }));
    let mut other = in_turn(&[vec![read("x", Some(7))]]);
    assert!(found(&other, &strict));
    other.header.initial = 7.into();
    assert!(!found(&other, &strict));
}

#[test]
fn a_malformed_history_is_refused() {
    let refused = |history: History, expected: Expect| {
        let error = check(&history, &Options::new(Level::Serializable));
        expected.assert_eq(&error.expect_err("refused").to_string());
    };
    refused(
        in_turn(&[vec![append("x", 1)], vec![append("x", 1)]]),
        expect!["history:4:1: expected values that nothing else writes to their keys"],
    );
    refused(
        in_turn(&[vec![append("x", 1)], vec![write("x", 2)]]),
        expect![[r#"history:4:1: expected key "x" to be written or appended to"#]],
    );
    refused(
        in_turn(&[vec![micro("cas", "x", 1.into())]]),
        expect![[
            r#"history:2:1: expected `txn` with a list of ["r", key, null or value], ["w", key, value] and ["append", key, value]"#
        ]],
    );
    let mut other = in_turn(&[vec![append("x", 1)]]);
    other.events[1].value = Value::List(vec![append("x", 2)]);
    refused(
        other,
        expect![[r#"history:2:1: expected a completion of ["append","x",1] with the same value"#]],
    );
}

swept! {
    a_cycle_may_be_as_long_as_the_history: 1 in 20 as sweeps;
}

fn a_cycle_may_be_as_long_as_the_history(part: usize) {
    let length = 50_000 / part as i64;
    let txn = |place: i64| {
        let (mine, next) = (place.to_string(), (place + 1) % length);
        vec![list(&next.to_string(), &[]), append(&mine, 1)]
    };
    let txns: Vec<_> = (0..length).map(|place| (Kind::Ok, txn(place))).collect();
    let report = check(&together(&txns), &Options::new(Level::Serializable));
    match report.expect("transactions").verdict {
        Verdict::Invalid(witness) => {
            assert_eq!(witness.anomaly.name(), "G2-item");
            assert_eq!(witness.operations.len(), length as usize);
        }
        other => panic!("{other:?}"),
    }
}

/// Asserts the verdict at snapshot isolation on transactions that all overlap.
fn of_snapshots(txns: &[Micros], expected: &Expect) {
    let txns: Vec<_> = txns.iter().map(|it| (Kind::Ok, it.clone())).collect();
    let options = Options::new(Level::SnapshotIsolation);
    let report = decide(&together(&txns), &options, &Limits::default());
    let said = match report.expect("transactions").verdict {
        Verdict::Valid => "valid".to_owned(),
        Verdict::Invalid(witness) => witness.to_string(),
        Verdict::Unknown(limit) => limit.to_string(),
    };
    expected.assert_eq(&said);
}

#[test]
fn snapshots_allow_a_write_skew_and_old_reads() {
    let mut skew = vec![
        vec![list("x", &[]), append("y", 1)],
        vec![list("y", &[]), append("x", 1)],
    ];
    of_snapshots(&skew, &expect!["valid"]);
    let both: Vec<_> = skew.iter().map(|it| (Kind::Ok, it.clone())).collect();
    let serializable = check(&together(&both), &Options::new(Level::Serializable));
    match serializable.expect("transactions").verdict {
        Verdict::Invalid(witness) => assert_eq!(witness.anomaly.name(), "G2-item"),
        other => panic!("{other:?}"),
    }
    // The write skew is forbidden if both write a third key, even if no transaction reads it.
    skew[0].push(append("z", 1));
    skew[1].push(append("z", 2));
    of_snapshots(
        &skew,
        &expect![[
            r#"G-single: T1 read key "y" and missed 1, which T2 appended; T2 appended 1 to key "z" before T1 appended 2; T2 read key "x" and missed 1, which T1 appended (operations that began at index 1, 0)"#
        ]],
    );
    let old = in_turn(&[vec![append("x", 1)], vec![list("x", &[])]]);
    assert_eq!(told(&old, Level::SnapshotIsolation), "valid");
}

#[test]
fn snapshots_forbid_what_is_no_snapshot() {
    of_snapshots(
        &[
            vec![append("x", 1), append("y", 1)],
            vec![list("x", &[1]), list("y", &[])],
        ],
        &expect![[
            r#"G-single: T1 read key "y" and missed 1, which T2 appended; T2 appended 1 to key "x", and T1 read it (operations that began at index 1, 0)"#
        ]],
    );
    of_snapshots(
        &[
            vec![append("x", 1)],
            vec![append("y", 1)],
            vec![list("x", &[1]), list("y", &[])],
            vec![list("y", &[1]), list("x", &[])],
        ],
        &expect![[
            r#"G-nonadjacent: T1 read key "y" and missed 1, which T2 appended; T2 appended 1 to key "y", and T3 read it; T3 read key "x" and missed 1, which T4 appended; T4 appended 1 to key "x", and T1 read it (operations that began at index 2, 1, 3, 0)"#
        ]],
    );
    of_snapshots(
        &[
            vec![list("x", &[]), append("x", 1)],
            vec![list("x", &[]), append("x", 2)],
        ],
        &expect![[
            r#"lost-update: T1 and T2 both read an empty list from key "x", and both wrote the key (operations that began at index 0, 1)"#
        ]],
    );
    // A transaction that read the last version wrote the next one, even if no transaction read
    // that.
    of_snapshots(
        &[
            vec![list("x", &[]), append("x", 1), append("y", 1)],
            vec![append("x", 2), list("y", &[])],
        ],
        &expect![[
            r#"G-single: T1 read key "y" and missed 1, which T2 appended; T2 appended 1 to key "x" before T1 appended 2 (operations that began at index 1, 0)"#
        ]],
    );
    // Two blind writes, of which either may be the first.
    of_snapshots(
        &[
            vec![write("x", 1), write("y", 1)],
            vec![write("x", 2), write("y", 2)],
            vec![read("x", Some(1)), read("y", Some(2))],
        ],
        &expect![[
            r#"G-single: T1 read 2 from key "y" and missed 1, which T2 wrote; T2 wrote 1 to key "x", and T1 read it; T3 wrote 2 to key "y", and T1 read it; T3 wrote 2 to key "x" before T2 wrote 1 (operations that began at index 2, 0, 1)"#
        ]],
    );
}

/// Asserts the verdict at strict serializability, with a search, on transactions that run one after
/// the other.
fn searched(txns: &[Micros], expected: &Expect) {
    let options = Options::new(Level::StrictSerializable);
    let report = decide(&in_turn(txns), &options, &Limits::default());
    let said = match report.expect("transactions").verdict {
        Verdict::Valid => "valid".to_owned(),
        Verdict::Invalid(witness) => witness.to_string(),
        Verdict::Unknown(limit) => limit.to_string(),
    };
    expected.assert_eq(&said);
}

#[test]
fn blind_writes_are_put_into_order() {
    let (one, two) = (vec![write("x", 1)], vec![write("x", 2)]);
    searched(&[one.clone(), two.clone()], &expect!["valid"]);
    searched(
        &[one.clone(), two.clone(), vec![read("x", Some(2))]],
        &expect!["valid"],
    );
    searched(
        &[one.clone(), two, vec![read("x", Some(1))]],
        &expect![[
            r#"G-single-realtime: T1 read 1 from key "x" and missed 2, which T2 wrote; T2 completed before T1 began; T3 wrote 1 to key "x", and T1 read it; T3 completed before T2 began (operations that began at index 4, 2, 0)"#
        ]],
    );
    // The value was written twice, so the read's writer is unknown.
    searched(
        &[one.clone(), one.clone(), vec![read("x", Some(1))]],
        &expect!["valid"],
    );
    searched(
        &[
            one.clone(),
            vec![write("x", 2)],
            one,
            vec![read("x", Some(2))],
        ],
        &expect![[
            r#"G-single-realtime: T1 read 2 from key "x" and missed 1, which T2 wrote; T2 completed before T1 began; T3 wrote 2 to key "x", and T1 read it; T3 completed before T2 began (operations that began at index 6, 4, 2)"#
        ]],
    );
}

#[test]
fn unread_writes_need_no_search() {
    let key = |number: usize| format!("z{}", number / 2);
    let mut txns: Vec<_> = (0..2_000)
        .map(|number| (Kind::Ok, vec![write(&key(number), number as i64 + 1)]))
        .collect();
    let decided = |txns: &[(Kind, Micros)]| {
        let options = Options::new(Level::StrictSerializable);
        let report = decide(&together(txns), &options, &Limits::default());
        report.expect("transactions").verdict
    };
    assert_eq!(decided(&txns), Verdict::Valid);
    txns.push((Kind::Ok, vec![read("x", None), write("y", 1)]));
    txns.push((Kind::Ok, vec![read("y", None), write("x", 1)]));
    assert!(matches!(decided(&txns), Verdict::Invalid(_)));
}

/// Returns whether transactions that all overlap satisfy a level; `None` if that is undecided.
fn concluded(txns: &[Micros], level: &str) -> Option<bool> {
    let txns: Vec<_> = txns.iter().map(|it| (Kind::Ok, it.clone())).collect();
    let level = Options::new(level.parse().expect("a level"));
    let report = decide(&together(&txns), &level, &Limits::default());
    match report.expect("transactions").verdict {
        Verdict::Unknown(_) => None,
        verdict => Some(verdict == Verdict::Valid),
    }
}

#[test]
fn an_observed_append_must_not_vanish_again() {
    let seen = |lists: &[&[i64]]| lists.iter().map(|seen| list("x", seen)).collect();
    let holds = |lists| {
        concluded(
            &[vec![append("x", 1)], seen(lists)],
            "monotonic-atomic-view",
        )
    };
    assert_eq!(holds(&[&[], &[1]]), Some(true));
    assert_eq!(holds(&[&[], &[1], &[]]), Some(false));
}

#[test]
fn a_prefix_has_whole_transactions_where_three_lose_updates() {
    let torn = [
        vec![list("x", &[]), append("x", 1), append("y", 1)],
        vec![list("y", &[1]), list("x", &[]), append("x", 2)],
        vec![list("x", &[]), append("x", 3)],
    ];
    assert_eq!(concluded(&torn, "prefix"), Some(false));
    let whole = [
        &torn[..1],
        &torn[2..],
        &[vec![list("x", &[]), append("x", 2)]],
    ]
    .concat();
    assert_eq!(concluded(&whole, "prefix"), Some(true));
    let txns: Vec<_> = whole.iter().map(|it| (Kind::Ok, it.clone())).collect();
    let all = Transactions::of(&together(&txns)).expect("transactions");
    let case = Analysis::of(&all, None).expect("new values");
    let level = "prefix".parse().expect("a level");
    let certificate = case.certificate(level, &Limits::default());
    assert_eq!(certificate.expect("an order").check(&all, all.nil), Ok(()));
}

#[test]
fn few_registers_are_decided_where_the_order_of_writes_is_open() {
    let blind = [
        vec![read("x", None), write("y", 1), write("x", 1)],
        vec![write("x", 2), read("y", None)],
    ];
    assert_eq!(concluded(&blind, "cursor-stability"), Some(true));
    assert_eq!(concluded(&blind, "serializable"), Some(false));
    let skewed = [vec![read("y", None), append("x", 1)], vec![append("y", 1)]];
    let lists = [
        vec![list("y", &[]), append("x", 1)],
        skewed[1].clone(),
        vec![list("x", &[]), append("x", 2)],
        vec![list("y", &[1]), list("x", &[])],
    ];
    assert_eq!(concluded(&lists, "parallel-snapshot-isolation"), Some(true));
}

#[test]
fn the_writer_of_an_intermediate_version_precedes_later_appends() {
    let history = in_turn(&[
        vec![append("y", 1), list("y", &[2, 1])],
        vec![append("y", 2), append("y", 3)],
    ]);
    let options = Options::new("strong-read-uncommitted".parse().unwrap());
    let report = check(&history, &options).unwrap();
    assert!(matches!(report.verdict, Verdict::Invalid(_)));
}
