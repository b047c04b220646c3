//! Tests of histories that are spread over several files, such as one file for each client.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::TestRunner;
use tribunal_terminal::exit::Conclusion::{self, Invalid, Unknown, Valid};

use super::logging::{Call, THREADS, execute_long, log_of_thread, make_read_stale};
use super::{seeded, verify_files};

fn verdicts(texts: &[String], flags: &[&str]) -> Vec<Conclusion> {
    let reports = verify_files(texts, flags);
    reports.iter().map(|it| it.verdict).collect()
}

fn split(calls: &[Call]) -> Vec<String> {
    (0..THREADS).map(|it| log_of_thread(calls, it)).collect()
}

#[test]
fn a_violation_counts_at_any_client_and_any_place() {
    // `proptest!` would take the number of cases from the environment, and each is long.
    let mut runner = TestRunner::new(ProptestConfig {
        cases: seeded().cases.div_ceil(16),
        ..seeded()
    });

    let cases = (any::<u64>(), 0..THREADS, any::<Index>());
    let result = runner.run(&cases, |(seed, thread, place)| {
        let mut calls = execute_long(seed, 400);
        prop_assert_eq!(verdicts(&split(&calls), &[]), [Valid]);

        make_read_stale(&mut calls, thread, place);
        let files = split(&calls);
        let found = verdicts(&files, &[]);
        if found == [Unknown] {
            // The stale read may equal an earlier line, which could have been collected twice.
            prop_assert_eq!(verdicts(&files, &["--repeated-lines", "drop"]), [Valid]);
            prop_assert_eq!(verdicts(&files, &["--repeated-lines", "keep"]), [Invalid]);
        } else {
            prop_assert_eq!(found, [Invalid]);
        }
        Ok(())
    });
    result.unwrap();
}

fn logs(first: &str, second: &str) -> [String; 2] {
    [first, second].map(|it| format!("client,op,key,value,start,end\n{}\n", it.replace(' ', "\n")))
}

#[test]
fn a_counterexample_names_files_and_lines() {
    let texts = logs("a,put,x,1,10,20 a,get,x,1,50,60", "b,put,x,2,30,40");
    let reports = verify_files(&texts, &[]);
    let steps = reports[0].anomalies.examples[0].steps.iter();
    let places = Vec::from_iter(steps.map(|it| it.origin.as_ref().unwrap().lines()));
    let ends = ["1:2", "2:2", "1:3"];
    assert_eq!(places.len(), ends.len());
    assert!(
        places
            .iter()
            .zip(ends)
            .all(|(place, end)| place.ends_with(end)),
        "{places:?}"
    );

    assert_eq!(verdicts(&texts, &["--files", "apart"]), [Valid, Valid]);
}

#[test]
fn two_tests_with_the_same_clients_and_values_stay_apart() {
    let first = "a,put,x,1,10,20 a,get,x,1,50,60";
    let texts = logs(first, "a,put,x,1,12,22 a,put,x,2,30,40");
    assert_eq!(verdicts(&texts, &[]), [Valid, Valid]);
    assert_eq!(verdicts(&texts, &["--files", "together"]), [Invalid]);

    // These logs may come from two processes whose stores never hear of each other.
    assert_eq!(verdicts(&logs(first, "a,put,x,2,30,40"), &[]), [Unknown]);
}

#[test]
fn a_later_file_that_finds_the_values_of_an_earlier_one_is_joined() {
    for reader in ["a", "b"] {
        let texts = logs("a,put,x,1,10,20", &format!("{reader},get,x,1,30,40"));
        assert_eq!(verdicts(&texts, &[]), [Valid]);
    }
}

#[test]
fn a_later_file_that_misses_them_gets_a_question() {
    let texts = logs("a,put,x,1,10,20", "b,get,x,null,30,40");
    let reports = verify_files(&texts, &["--nil", "initial"]);
    assert_eq!((reports.len(), reports[0].verdict), (1, Unknown));
    let reason = reports[0].reason.as_ref().unwrap();
    assert!(reason.contains("--files together"), "{reason}");
}

#[test]
fn a_client_goes_on_in_a_rotated_log() {
    let flags = ["--files", "together", "--spec", "owned-mutex"];
    let [earlier, later] = logs("a,acquire,l,,10,20", "a,release,l,,30,40");
    assert_eq!(verdicts(&[later, earlier.clone()], &flags), [Valid]);

    // The client of this log began while the other client of the same name was still at work.
    let [_, namesake] = logs("", "a,acquire,m,,5,8 a,release,l,,30,40");
    assert_eq!(verdicts(&[earlier, namesake], &flags), [Invalid]);
}

#[test]
fn files_in_our_own_format_are_joined_on_request() {
    let file = |f: &str, value: &str, start: u32| {
        let event = |index, kind, time| {
            format!(
                r#"{{"index":{index},"time":{time},"process":0,"type":"{kind}","f":"{f}","value":{value}}}"#
            )
        };
        let header = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;
        format!(
            "{header}\n{}\n{}\n",
            event(0, "invoke", start),
            event(1, "ok", start + 10)
        )
    };
    let with_read_at = |start| [file("read", "null", start), file("write", "1", 10)];

    let together = ["--files", "together"];
    assert_eq!(verdicts(&with_read_at(30), &[]), [Valid, Valid]);
    assert_eq!(verdicts(&with_read_at(30), &together), [Invalid]);
    assert_eq!(verdicts(&with_read_at(15), &together), [Valid]);
}

#[test]
fn an_unclear_name_of_a_time_does_not_keep_files_apart() {
    let log = |rows: &str| {
        format!(
            "client,op,key,value,sent_at,took_ms\n{}\n",
            rows.replace(' ', "\n")
        )
    };
    let texts = [
        log("a,put,x,1,1700000010,2 a,get,x,1,1700000050,2"),
        log("b,put,x,2,1700000030,2"),
    ];

    assert_eq!(verdicts(&texts, &[]), [Invalid]);
}

#[test]
fn the_files_may_have_different_formats() {
    let [first, _] = logs("a,put,x,1,10,20 a,get,x,1,50,60", "");
    let second = r#"{"client":"b","op":"put","key":"x","value":2,"start":30,"end":40}"#;
    assert_eq!(verdicts(&[first, format!("{second}\n")], &[]), [Invalid]);
}

#[test]
fn files_without_times_have_no_order() {
    let call = |process: u8, f: &str| {
        let event =
            |kind| format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":1}}"#);
        format!("{}\n{}\n", event("invoke"), event("ok"))
    };
    let texts = [call(0, "read"), call(1, "write")];
    let flags = ["--files", "together", "--initial", "0"];
    assert_eq!(verdicts(&texts, &flags), [Unknown]);
}

#[test]
fn an_unreadable_file_may_have_the_missing_write() {
    let [one, other] = logs("a,put,x,1,10,20 a,get,x,3,50,60", "b,put,x,2,30,40");
    let mut texts = vec![one, other];
    assert_eq!(verdicts(&texts, &[]), [Invalid]);

    texts.push("client,op,key,value,start,end\nc,put,x\nc,put,x,3,42,44\n".to_owned());
    assert_eq!(verdicts(&texts, &[]), [Unknown]);
}

#[test]
fn files_without_clients_that_are_invalid_either_way_name_the_other_way() {
    let log = |lines: &str| format!("op,key,value,start,end\n{}\n", lines.replace(' ', "\n"));
    let texts = [
        log("put,x,1,10,20 get,x,2,50,60 get,x,1,70,80"),
        log("put,x,2,30,40"),
    ];
    let reports = verify_files(&texts, &[]);
    assert_eq!(reports[0].verdict, Invalid);
    assert!(
        reports[0]
            .warning
            .as_ref()
            .unwrap()
            .contains("--files together")
    );
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn the_broken_keys_of_a_long_log_stand_for_it() {
        // Two clients take their turns in the same ticks, and read twice in each.
        let log = |client: u32, has_stale_read: bool| {
            let mut text = "thread,op,key,value,start,end\n".to_owned();
            for tick in 1..=17_000 {
                let key = format!("k{}", 2 * (tick % 20) + client);
                let seen = if has_stale_read && tick == 9_000 {
                    tick - 20
                } else {
                    tick
                };
                text += &format!("{client},write,{key},{tick},{},{tick}\n", tick - 1);
                text += &format!("{client},read,{key},{seen},{tick},{tick}\n").repeat(2);
            }
            text
        };

        let reports = verify_files(&[log(0, false), log(1, true)], &["--files", "together"]);
        let report = &reports[0];
        assert_eq!(
            (report.verdict, report.operations, report.keys),
            (Invalid, 102_000, 40)
        );
        assert!(report.says.as_ref().unwrap().starts_with("A stale read"));
        assert_eq!(report.anomalies.holds, None);

        let last = report.anomalies.examples[0].steps.last().unwrap();
        assert!(last.origin.as_ref().unwrap().lines().ends_with("2:27000"));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn only_the_end_of_a_long_file_shows_whether_the_next_one_follows_it() {
        let counts = |client: &str, first: u32| {
            let lines = (first..first + 2_100).map(|at| format!("{client},incr,,{at}0,{at}5\n"));
            let read = format!("{client},get,2100,{0}0,{0}5\n", first + 2_100);
            format!(
                "client,op,result,start,end\n{}{read}",
                String::from_iter(lines)
            )
        };
        let in_turn = [counts("a", 1), counts("b", 9_000)];
        assert_eq!(verdicts(&in_turn, &[]), [Unknown]);

        let overlapping = [counts("a", 1), counts("b", 2_050)];
        assert_eq!(verdicts(&overlapping, &[]), [Invalid]);
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn an_update_that_may_have_been_collected_twice_is_a_question_in_a_long_log() {
        let log = |client: u32| {
            let mut text = "thread,op,key,value,start,end\n".to_owned();
            for tick in 1..=26_000 {
                let key = format!("k{}", 2 * (tick % 20) + client);
                text += &format!("{client},write,{key},{tick},{},{tick}\n", tick - 1);
                text += &format!("{client},read,{key},{tick},{tick},{tick}\n");
                if (client, tick) == (1, 9_000) {
                    text +=
                        &format!("{client},cas,{key},\"[{tick},-1]\",{tick},{tick}\n").repeat(2);
                }
            }
            text
        };

        let reports = verify_files(&[log(0), log(1)], &["--files", "together"]);
        let reason = reports[0].reason.as_deref().unwrap_or_default();
        assert!(reason.contains("--repeated-lines drop"), "{:?}", reports[0]);
    }
}
