//! The kinds of anomaly in small histories, among the nodes of [`failover`].

use std::borrow::Cow;

use tribunal_checker::Spec;
use tribunal_checker::transactions::Level;
use tribunal_checker::{Checker, Conclusion, Limits};
use tribunal_histories::{Event, Header, Kind, Process};

use super::*;
use crate::excerpt::Excerpt;
use crate::testing::failover;
use crate::weaker_model::add_strongest;

/// Reads operations such as `1.5 n1 write 5`, which takes a millisecond, `1..4 n1 write 5 info` and
/// `2..3 all kill`. Each has a client of its own.
pub(super) fn history(text: &str) -> History {
    let mut events = Vec::new();
    for (line, client) in text.split(';').zip(0..) {
        let words = Vec::from_iter(line.split_whitespace());
        let (from, until) = words[0].split_once("..").unwrap_or((words[0], words[0]));
        let [from, until] = [from, until].map(|it| (it.parse::<f64>().unwrap() * 1e9) as u64);

        let value = words
            .get(3)
            .map_or(Value::Null, |it| serde_json::from_str(it).unwrap());
        let mut first = Event::new(Process::Client(client), Kind::Invoke, words[2], value);
        first.node = Some(words[1].to_owned()).filter(|node| node != "-");
        first.time = from;
        let kind = match words.get(4) {
            Some(&"fail") => Kind::Fail,
            Some(_) => Kind::Info,
            None => Kind::Ok,
        };
        let last = Event {
            kind,
            time: until + 1_000_000,
            ..first.clone()
        };
        if first.f == "read" {
            first.value = Value::Null;
        }

        for mut event in [first, last] {
            if event.f == "kill" {
                (event.process, event.kind, event.fault) =
                    (Process::Nemesis, Kind::Info, Some(client));
            }
            events.push(event);
        }
    }

    events.sort_by_key(|event| event.time);
    let numbered = events
        .into_iter()
        .zip(0..)
        .map(|(event, index)| Event { index, ..event });
    History::new(Header::new("register"), numbered.collect())
}

pub(super) fn check(history: &History) -> CheckerReport {
    Checker::Order(Spec::CasRegister)
        .judge(history, None, None, Limits::default())
        .unwrap()
}

fn anomalies(text: &str) -> Anomalies {
    let (leaders, probed) = failover();
    let roles = Roles {
        leaders: &leaders,
        probed: &probed,
        services: &[],
    };

    let history = history(text);
    let found = diagnose(
        &history,
        &check(&history),
        Context {
            roles,
            ..Context::NONE
        },
    );
    let mut anomalies = found.expect(text).anomalies;
    add_strongest(
        &mut anomalies,
        &Excerpt::whole(Cow::Owned(history)),
        None,
        &Limits::default(),
    );
    anomalies
}

#[test]
fn a_kind_is_claimed_only_with_its_proof() {
    use Anomaly::*;

    for (expected, rest) in [
        (&[StaleReadAtFollower][..], "3 n3 read 5; 3.1 n3 read 7"),
        (
            &[StaleReadAtDeposedLeader],
            "11 n2 write 8; 11.1 n1 read 7; 11.2 n2 read 8",
        ),
        (&[StaleRead], "9.8 n2 read 5; 9.9 n2 read 7"),
        (&[LostWrite], "5 n1 read 5; 5 n3 read 5"),
        (&[LostWrite], "5 n1 read 5; 5 n3 read null fail"),
        (&[LostWrite], "3..4 all kill; 5 n1 read 5; 6 n1 write 8"),
        (
            &[LostWrite, StaleReadAtFollower],
            "3 n3 read 5; 4 n3 read 7; 5 n1 read null; 5 n3 read null",
        ),
        // n1 was not asked, or only during a fault.
        (&[StaleRead], "5 n3 read 5"),
        (
            &[StaleRead],
            "4..6 all kill; 5 n3 read 5; 5 n1 read null fail",
        ),
        // Neither has had the time to catch up.
        (&[StaleRead], "2.1 n1 read 5; 2.1 n3 read 5"),
        (
            &[LostWrite, DivergedReplicas],
            "5 n3 read 5; 5.1 n1 read null",
        ),
        // A follower that is behind.
        (
            &[StaleRead],
            "3..6 n3 write 8; 4 n3 read 8; 5 n1 write 9; 5.1 n3 read 8",
        ),
        (&[DivergedReplicas], "5 n3 read 5; 5.1 n1 read 7"),
        // All nodes may have lost it between the two reads.
        (&[StaleRead], "5 n1 read 7; 7 n3 read 5"),
        // The node that has the write fails once.
        (&[StaleRead], "5 n3 read 5; 5 n1 read null fail"),
        (
            &[StaleRead],
            "3 n1 cas [7,5] fail; 5 n1 read 5; 5 n3 read 5",
        ),
        (&[WrongCas], "3 n1 cas [5,8]"),
        (&[LostWrite], "3 n1 read 5; 3.1 n1 cas [5,8]"),
        (
            &[StaleReadAtFollower],
            "4..4.5 all kill; 5 n3 read 5; 5.1 n1 read 7",
        ),
        (&[FailedWrite], "3 n1 write 9 fail; 4 n1 read 9"),
        (
            &[FailedWrite],
            "3 n1 write 9 fail; 4 n1 read 9; 5 n1 write 5 fail; 7 n1 read 5; 7 n3 read 5",
        ),
        (&[UnwrittenValue], "4 n1 read 9"),
        (
            &[AppliedTwice],
            "3..8 n3 write 8; 4 n1 read 8; 5 n1 write 9; 5.1 n1 read 8; 6 n1 write 10; 6.1 n1 read 8; \
             7 n1 write 11; 7.1 n1 read 8",
        ),
        // A loss of 9 explains these as well.
        (
            &[StaleRead],
            "3..6 n3 write 8; 4 n1 read 8; 5 n1 write 9; 7 n1 read 8; 7 n3 read 8",
        ),
        (
            &[StaleRead],
            "3 n3 write 8 info; 4 n1 read 8; 5 n1 write 9; 7 n1 read 8",
        ),
    ] {
        let found = anomalies(&format!(
            "1 n1 write 5; 1.5 n1 read 5; 1.5 n3 read 5; 2 n1 write 7; {rest}"
        ));
        let kinds = Vec::from_iter(found.examples.iter().map(|it| it.kind.to_string()));
        assert_eq!(
            kinds,
            Vec::from_iter(expected.iter().map(Anomaly::title)),
            "{rest}"
        );
    }
}

#[test]
fn without_nodes_late_readers_leave_two_causes() {
    let found = anomalies("1 - write 5; 3 - read null; 4 - read null");
    let says = &found.examples[0].says;
    assert!(says.starts_with("A stale read: "), "{says}");
    assert!(
        says.ends_with("may be a replica that is behind, or data loss."),
        "{says}"
    );
}

#[test]
fn an_example_has_both_writes_with_their_nodes_and_roles() {
    let found = anomalies(
        "1 n1 write 5; 9.8 n2 write 7 info; 11 n2 read 7; 11.1 n1 read 5; 11.2 n1 write 8",
    );
    let expected = [
        "    1.0000–1.0010 s  process 0 at n1 (leader)          write 5",
        "    9.8000–9.8010 s  process 1 at n2 (role unknown)    write 7, outcome unknown",
        "  11.0000–11.0010 s  process 2 at n2 (leader)          read -> 7 (right)",
        "  11.1000–11.1010 s  process 3 at n1 (deposed leader)  read -> 5 (wrong)",
        "  Seen on 1 key. No other write of 5 came in between, or was pending.",
    ];
    assert_eq!(
        Vec::from_iter(
            found
                .show("", tribunal_terminal::output::Detail::Summary, 100)
                .lines()
                .take(5)
        ),
        expected
    );
    assert_eq!(found.holds, Some("sequential"));
    assert_eq!(anomalies("1 n1 write 5; 3 n1 read null").holds, None);
}

#[test]
fn overlapping_reads_come_with_their_writes() {
    let found = anomalies("1..2 - write 5; 1..2 - write 7; 3..4 - read 5; 3..4 - read 7");
    let steps = Vec::from_iter(found.examples[0].steps.iter().map(|it| it.text.as_str()));
    assert_eq!(steps, ["write 5", "write 7", "read -> 5", "read -> 7"]);
}

#[test]
fn a_weaker_model_does_not_excuse_a_loss() {
    let is_lost = |text| find_lost_writes(&history(text), Context::NONE).is_some();
    assert!(is_lost("1 n1 write 5; 3 n1 read null; 3 n2 read null"));
    assert!(is_lost("1 n1 write 5; 2 n1 cas [5,7]; 4 n1 read 5"));
    assert!(!is_lost("1 n1 write 5; 2 n1 write 7; 4 n1 read 5"));
    assert!(!is_lost("1 n1 write 5; 3 n1 read 5; 3.1 n2 read null"));
}

#[test]
fn an_append_is_lost_only_if_the_last_read_is_no_old_copy() {
    let kinds = |list: &str| {
        let history = history(&format!(
            r#"1 n1 txn [["append",1,5]]; 1.1 n1 txn [["append",1,6]]; 1.2 n1 txn [["r",1,{list}]]"#
        ));
        let judged = Checker::Level(Level::StrictSerializable).judge(
            &history,
            None,
            None,
            Limits::default(),
        );
        let found = diagnose(&history, &judged.unwrap(), Context::NONE)
            .unwrap()
            .anomalies
            .examples;
        Vec::from_iter(
            found
                .iter()
                .filter(|it| it.keys.is_some())
                .map(|it| it.kind.to_string()),
        )
    };
    assert_eq!(kinds("[6]"), ["A lost write"]);
    assert_eq!(kinds("[5,6,5]"), ["An operation applied twice"]);
    assert_eq!(kinds("[5]"), [""; 0]);
}

mod core_sweeps {
    use super::*;

    /// Tries all sequences of four of these operations, of which one may overlap the next.
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn no_linearizable_history_has_a_finding() {
        let operations = [
            "n1 write 1",
            "n1 write 2 info",
            "n2 cas [1,2]",
            "n1 read 1",
            "n2 read 2",
            "n2 read null",
        ];
        let mut linearizable = 0;
        for number in 0..4 * 6_usize.pow(4) {
            let lines = (0..4).map(|place| {
                let length = if number % 4 == place { 3 } else { 0 };
                let operation = operations[number / 4 / 6_usize.pow(place as u32) % 6];
                format!("{}..{} {operation}", 2 * place, 2 * place + length)
            });
            let text = Vec::from_iter(lines).join(";");

            let history = history(&text);
            if check(&history).verdict == Conclusion::Valid {
                linearizable += 1;
                let scene = Scene::new(&history, Context::NONE);
                assert!(kinds::find(&scene, &[None].into()).is_empty(), "{text}");
            }
        }
        assert!(linearizable > 500, "{linearizable}");
    }
}
