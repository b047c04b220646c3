//! One file for each client.

use proptest::prelude::*;
use proptest::sample::Index;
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

proptest! {
    #![proptest_config(ProptestConfig { cases: seeded().cases / 16, ..seeded() })]

    #[test]
    fn a_violation_counts_at_any_client_and_any_place(
        seed: u64,
        thread in 0..THREADS,
        place: Index,
    ) {
        let mut calls = execute_long(seed, 400);
        prop_assert_eq!(verdicts(&split(&calls), &[]), [Valid]);

        make_read_stale(&mut calls, thread, place);
        prop_assert_eq!(verdicts(&split(&calls), &[]), [Invalid]);
    }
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
fn two_tests_with_the_same_clients_stay_apart() {
    let texts = logs("a,put,x,1,10,20 a,get,x,1,50,60", "a,put,x,2,30,40");
    assert_eq!(verdicts(&texts, &[]), [Valid, Valid]);
    assert_eq!(verdicts(&texts, &["--files", "together"]), [Invalid]);
}

#[test]
fn clients_that_follow_each_other_get_a_question() {
    let texts = logs(
        "a,put,x,1,10,20",
        "b,get,x,1,30,40 b,put,x,2,50,60 b,get,x,2,70,80",
    );
    let reports = verify_files(&texts, &["--initial", "0"]);
    assert_eq!((reports.len(), reports[0].verdict), (1, Unknown));
    assert!(
        reports[0]
            .reason
            .as_ref()
            .unwrap()
            .contains("--files together")
    );
}
