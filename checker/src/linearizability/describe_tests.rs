//! Tests the text of the witnesses for every kind of object.

use expect_test::{Expect, expect};
use tribunal_histories::{Event, FailedCas, Header, History, Kind, Process, Value};

use super::{Options, check};
use crate::spec::Spec;
use crate::specification::laws::events;
use crate::verdict::Verdict;

/// A history of [such lines](events).
fn history(spec: Spec, initial: &str, key: Option<Value>, text: &str) -> History {
    let value = |text: &str| -> Value { serde_json::from_str(text).expect("a value") };
    let mut header = Header::new(spec.name());
    header.initial = value(initial);
    header.failed_cas = FailedCas::Observed;
    History::new(header, events(text, key.as_ref()))
}

fn witness(history: &History, spec: Spec) -> super::Witness {
    let report = check(history, &Options::new(spec)).expect("a history");
    assert_eq!(report.keys, 1);
    match report.verdict {
        Verdict::Invalid(witness) => *witness,
        other => panic!("{other:?}"),
    }
}

fn explained(spec: Spec, initial: &str, text: &str, expected: &Expect) {
    let history = history(spec, initial, None, text);
    expected.assert_eq(&witness(&history, spec).explanation);
}

#[test]
fn a_queue_out_of_order_is_drawn() {
    let text = "
        0 enqueue 1 -> 1
        0 invoke enqueue 2
        1 enqueue 3 -> null
        0 ok enqueue 2
        1 dequeue null -> 3
        2 invoke dequeue null";
    let history = history(Spec::Queue, "null", None, text);
    let witness = witness(&history, Spec::Queue);
    expect![[r#"
        no order explains that process 1's dequeue of the queue returned 3; the longest partial orders end with [1,3,2] or [1,2,3].
        Event 7 is the first that no order can explain; 4 operations on the queue had completed by then.
        These 2 operations alone prove it, with or without those marked ?:

          process 0  [enqueue 1]
          process 1             [enqueue 3 ?][dequeue -> 3]

        The longest partial order (#1: position 1 in it, !: fits nowhere):

          process 0  [enqueue 1 #1][enqueue 2 #3--]
          process 1                 [enqueue 3 #2] [dequeue -> 3 !]

                  initially                        is empty
              #1  process 0 enqueue 1              holds [1]
              #2  process 1 enqueue 3              holds [1,3]
              #3  process 0 enqueue 2              holds [1,3,2]
               !  process 1 dequeue -> 3           does not fit
    "#]].assert_eq(&witness.to_string());
}

/// A history with nemesis events, each before the event at a place.
fn with_faults(mut history: History, faults: &[(usize, &str, u64, &str)]) -> History {
    for &(place, f, fault, value) in faults.iter().rev() {
        let event = Event {
            process: Process::Nemesis,
            kind: Kind::Info,
            f: f.to_owned(),
            value: serde_json::from_str(value).expect("a value"),
            fault: Some(fault),
            ..history.events[0].clone()
        };
        history.events.insert(place, event);
    }
    for (index, event) in (0..).zip(&mut history.events) {
        event.index = index;
    }
    history
}

#[test]
fn faults_are_drawn_below_the_lanes() {
    let text = "
        0 write 1 -> 1
        0 write 2 -> 2
        1 read null -> 1
        2 invoke write 3";
    let faults = [
        (0, "pause", 0, r#"{"edge":"begin","targets":["n9"]}"#),
        (0, "pause", 0, r#"{"edge":"end","outcome":"installed"}"#),
        (
            1,
            "partition",
            1,
            r#"{"edge":"begin","shape":"halves","targets":["n1","n2"]}"#,
        ),
        (3, "kill", 2, r#"{"edge":"begin","targets":["n3"]}"#),
        (4, "partition", 1, r#"{"edge":"end","outcome":"installed"}"#),
    ];
    let history = with_faults(history(Spec::Register, "null", None, text), &faults);
    expect![[r#"
        no order explains that process 1 read 1 from the register; the longest partial order ends with 2.
        Event 10 is the first that no order can explain; 3 operations on the register had completed by then.
        These 2 operations alone prove it, whatever happened before; no pending operation explains them:

          process 0  [write 2]
          process 1           [read 1]
          fault      =========  partition halves n1 n2
          fault              ============  kill n3

        The longest partial order (#1: position 1 in it, !: fits nowhere):

          process 0  [write 1 #1][write 2 #2]
          process 1                          [read 1 !]
          fault                 =============  partition halves n1 n2
          fault                             ==============  kill n3

                  initially                        holds nil
              #1  process 0 write 1                holds 1
              #2  process 0 write 2                holds 2
               !  process 1 read 1                 does not fit
    "#]].assert_eq(&witness(&history, Spec::Register).to_string());
}

#[test]
fn the_states_after_appends_are_each_listed_once() {
    // "ab" is the beginning of the value that was read, and "ba" is not.
    let text = r#"
        0 invoke append "a"
        1 append "b" -> null
        0 ok append "a"
        1 get null -> "abz""#;
    let told = expect![[
        r#"no order explains that process 1 read "abz" from the register; the longest partial orders end with "ab" or "ba""#
    ]];
    explained(Spec::Kv, "null", text, &told);
}

#[test]
fn an_element_of_a_set_is_judged_by_itself() {
    let text = "
        0 add 3 -> true
        0 add 4 -> true
        1 remove 4 -> true
        2 contains 4 -> true";
    let history = history(Spec::Set, "null", Some("tags".into()), text);
    let witness = witness(&history, Spec::Set);
    expect![[r#"
        no order explains that process 2's contains of element 4 of key "tags" (a set) returned true; the longest partial order leaves it absent.
        Event 7 is the first that no order can explain; 3 operations on element 4 of key "tags" (a set) had completed by then.
        These 2 operations alone prove it, whatever happened before; no pending operation explains them:

          process 1  [remove -> true]
          process 2                  [contains -> true]

        The longest partial order (#1: position 1 in it, !: fits nowhere):

          process 0  [add -> true #1]
          process 1                  [remove -> true #2]
          process 2                                     [contains -> true !]

                  initially                        is absent
              #1  process 0 add -> true            is there
              #2  process 1 remove -> true         is absent
               !  process 2 contains -> true       does not fit
    "#]].assert_eq(&witness.to_string());
    let json = serde_json::to_value(&witness).expect("plain data");
    assert_eq!((&json["key"], &json["part"]), (&"tags".into(), &4.into()));
}

#[test]
fn an_element_that_was_never_added_is_described_as_such() {
    let text = "
        0 push 1 -> null
        1 pop null -> 2";
    explained(
        Spec::Stack,
        "null",
        text,
        &expect!["process 1's pop of the stack returned 2, which had not been added"],
    );
    let text = "
        0 invoke insert 2
        0 fail insert null
        1 poll null -> 2";
    explained(
        Spec::PriorityQueue,
        "[1]",
        text,
        &expect![
            "process 1's poll of the priority queue returned 2, but the only insert of that value, by process 0, failed"
        ],
    );
    let text = "
        0 push_back 1 -> null
        0 pop_front null -> 1
        1 pop_back null -> 1";
    explained(
        Spec::Deque,
        "null",
        text,
        &expect![
            "no order explains that process 1's pop_back of the deque returned 1; the longest partial order leaves it empty"
        ],
    );
}

#[test]
fn locks_are_free_or_held() {
    let text = "
        0 acquire null -> null
        1 acquire null -> true";
    explained(
        Spec::Mutex,
        "null",
        text,
        &expect![
            "no order explains that process 1's acquire of the lock succeeded; the longest partial order leaves it held"
        ],
    );
    let text = "
        0 acquire null -> null
        1 release null -> null";
    explained(
        Spec::OwnedMutex,
        "null",
        text,
        &expect![
            "no order explains that process 1's release of the lock succeeded; the longest partial order leaves it held by process 0"
        ],
    );
    let text = "
        0 acquire null -> true
        0 acquire null -> true
        1 acquire null -> true";
    explained(
        Spec::ReentrantMutex,
        "null",
        text,
        &expect![
            "no order explains that process 1's acquire of the lock succeeded; the longest partial order leaves it held 2 times by process 0"
        ],
    );
    let text = "
        0 acquire null -> 5
        0 release null -> null
        1 acquire null -> 4";
    explained(
        Spec::FencedLock,
        "null",
        text,
        &expect![
            "no order explains that process 1's acquire of the lock returned 4; the longest partial order leaves it free after 5"
        ],
    );
    let text = "
        0 acquire null -> 1
        1 acquire null -> 2
        0 renew 1 -> null";
    explained(
        Spec::Lease,
        "null",
        text,
        &expect![
            "no order explains that process 0's renew 1 of the lease succeeded; the longest partial order leaves it held by process 1 under 2"
        ],
    );
    let text = "
        0 acquire null -> null
        1 invoke acquire 2
        1 fail acquire 2";
    explained(
        Spec::Semaphore,
        "4",
        text,
        &expect![
            "no order explains that process 1's acquire 2 of the semaphore was refused; the longest partial order ends with 3 permits"
        ],
    );
    let text = "
        0 read-acquire null -> null
        0 read-acquire null -> null
        1 write-acquire null -> null";
    explained(
        Spec::ReadersWriterLock,
        "null",
        text,
        &expect![
            "no order explains that process 1's write-acquire of the lock succeeded; the longest partial order leaves it held by 2 readers"
        ],
    );
}

#[test]
fn values_are_what_an_object_holds() {
    let text = "
        0 add 2 -> 2
        1 read null -> 3";
    let counters = history(Spec::Counter, "null", Some("k".into()), text);
    let witness = witness(&counters, Spec::Counter);
    expect![[r#"no order explains that process 1's read of key "k" (a counter) returned 3; the longest partial order ends with 2"#]].assert_eq(&witness.explanation);
    let text = "
        0 write 7 -> 7
        1 add 2 -> 9
        0 swap 1 -> 7";
    explained(
        Spec::RmwRegister,
        "null",
        text,
        &expect![
            "no order explains that process 0's swap 1 of the register returned 7; the longest partial order ends with 9"
        ],
    );
    let text = r#"
        0 append "a" -> null
        1 read null -> ["b"]"#;
    explained(
        Spec::Log,
        "null",
        text,
        &expect![[
            r#"no order explains that process 1's read of the log returned ["b"]; the longest partial order ends with ["a"]"#
        ]],
    );
    let text = "
        0 add 1 -> null
        1 count 1 -> 2";
    explained(
        Spec::Multiset,
        "[1,1]",
        text,
        &expect![
            "no order explains that process 1's count of element 1 of the multiset returned 2; the longest partial order ends with 3 copies"
        ],
    );
    let text = r#"
        0 txn [["w","x",1]] -> [["w","x",1]]
        1 txn [["r","x",null]] -> [["r","x",2]]"#;
    explained(
        Spec::MultiRegister,
        "null",
        text,
        &expect![[
            r#"process 1's txn of register "x" returned [["r","x",2]], which had not been written"#
        ]],
    );
    let text = r#"
        0 txn [["w","x",1],["w","y",1]] -> [["w","x",1],["w","y",1]]
        1 txn [["r","x",null]] -> [["r","x",null]]"#;
    explained(
        Spec::MultiRegister,
        "null",
        text,
        &expect![[
            r#"no order explains that process 1's txn of the registers returned [["r","x",null]]; the longest partial order ends with {"x":1,"y":1}"#
        ]],
    );
    let text = "
        0 write 7 -> [1,7]
        1 read null -> [1,9]";
    explained(
        Spec::VersionedRegister,
        "null",
        text,
        &expect!["process 1's read of the register returned [1,9], which had not been written"],
    );
    let text = "
        0 write 7 -> [1,7]
        1 cas [0,8] -> 1";
    explained(
        Spec::VersionedRegister,
        "null",
        text,
        &expect![
            "no order explains that process 1's cas [0,8] of the register returned 1; the longest partial order ends with [1,7]"
        ],
    );
}
