//! Tests that reading a log neither invents an order between calls nor forgets one.

use proptest::prelude::*;
use tribunal_terminal::exit::Conclusion::{self, Invalid, Unknown, Valid};

use super::logging::{LineOrder, Shape, Style, add_stale_read, any_style, execute};
use super::{seeded, verify};

const SESSIONS: &[&str] = &["--field", "client=session"];

/// Returns whether it may be impossible to tell which start belongs to which end.
fn mixes_events(style: &Style) -> bool {
    style.shape == Shape::Events && (style.shares_names || style.order == LineOrder::Shuffled)
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn no_log_of_a_linearizable_execution_is_invalid(seed: u64, style in any_style()) {
        let log = style.log(&execute(seed));
        let report = verify(&log, &[]);
        let verdict = report.as_ref().ok().map(|it| it.verdict);
        prop_assert_ne!(verdict, Some(Invalid), "{}", log);

        // Names that may be sessions, and lines that may be in their real order, can raise a question.
        let may_be_real_order = style.shape == Shape::Events
            && matches!(style.order, LineOrder::JoinedAndSorted | LineOrder::Reversed);
        if !mixes_events(&style) && !style.shares_names && !may_be_real_order {
            prop_assert_eq!(verdict, Some(Valid), "{}{:?}", log, report);
        }
    }

    #[test]
    fn no_log_hides_a_violation_that_is_wider_than_three_ticks(seed: u64, style in any_style()) {
        let mut calls = execute(seed);
        add_stale_read(&mut calls);
        let log = style.log(&calls);
        let report = verify(&log, &[]);
        let verdict = report.as_ref().ok().map(|it| it.verdict);
        prop_assert_ne!(verdict, Some(Valid), "{}", log);

        // The lines of two threads with one name can look like those of a clock that was set back.
        let reason = report.as_ref().ok().and_then(|it| it.reason.as_ref());
        if style.shares_names && reason.is_some_and(|it| it.contains("--order time")) {
            prop_assert_eq!(verify(&log, &["--order", "time"]).unwrap().verdict, Invalid, "{}", log);
        } else if !mixes_events(&style) {
            prop_assert_eq!(verdict, Some(Invalid), "{}{:?}", log, report);
        }
    }
}

fn verdict(rows: &str, flags: &[&str]) -> Conclusion {
    let text = format!("client,op,value,start,end\n{}\n", rows.replace(' ', "\n"));
    verify(&text, flags).unwrap().verdict
}

#[test]
fn each_session_keeps_its_order_in_a_tick_that_it_shares() {
    for (one, other) in [("a", "b"), ("b", "a")] {
        let writes = format!("{one},write,7,1,2 {one},write,8,3,5 {other},read,7,3,5");
        assert_eq!(
            verdict(
                &format!("{writes} {one},read,8,5,9 {other},read,7,5,8"),
                &[]
            ),
            Valid
        );
        assert_eq!(
            verdict(
                &format!("{writes} {one},read,7,5,9 {other},read,7,5,8"),
                &[]
            ),
            Invalid
        );
    }
}

#[test]
fn a_name_is_a_question_where_threads_could_hide_in_a_tick() {
    let rows = "a,write,1,1,2 a,write,2,5,5 a,read,1,5,5 a,read,2,7,8";
    assert_eq!(verdict(rows, &[]), Unknown);
    assert_eq!(verdict(rows, SESSIONS), Invalid);
    assert_eq!(verdict(rows, &["--field", "client=none"]), Valid);
}

#[test]
fn a_lock_keeps_its_holder_where_turns_are_tied() {
    let spec = ["--spec", "owned-mutex"];
    let rows = "a,acquire,,1,5 a,release,,5,5 a,acquire,,5,9 b,acquire,,0,0 b,release,,1,5 b,acquire,,5,5 b,release,,5,6";
    assert_eq!(verdict(rows, &spec), Valid);
    assert_eq!(verdict(&format!("{rows} b,release,,20,21"), &spec), Invalid);
}

#[test]
fn a_time_with_fewer_digits_is_a_wider_interval() {
    let writes = "a,write,1,03:14:01,03:14:02 a,write,2,03:14:05,03:14:06";
    let close = format!("{writes} b,read,1,03:14:06.200,03:14:06.300");
    assert_eq!(verdict(&close, &[]), Unknown);
    assert_eq!(verdict(&close, &["--order", "time"]), Invalid);
    assert_eq!(
        verdict(&format!("{writes} b,read,1,03:14:07.200,03:14:07.300"), &[]),
        Invalid
    );
}

#[test]
fn only_an_index_proves_the_order_of_lines_with_equal_times() {
    let events = [
        (0, "invoke", "w 1 2", 1),
        (0, "ok", "w 1 2", 5),
        (1, "invoke", "r 1 nil", 5),
        (1, "ok", "r 1 nil", 8),
    ];
    let mut plain = String::new();
    let mut indexed = String::new();
    for (index, (process, kind, step, time)) in events.iter().enumerate() {
        let fields =
            format!(":process {process} :type :{kind} :f :txn :value [[:{step}]] :time {time}");
        plain += &format!("{{{fields}}}\n");
        indexed += &format!("{{:index {index} {fields}}}\n");
    }

    assert_eq!(verify(&indexed, &[]).unwrap().verdict, Invalid);
    assert_eq!(verify(&plain, &[]).unwrap().verdict, Unknown);
    assert_eq!(
        verify(&plain, &["--order", "file"]).unwrap().verdict,
        Invalid
    );
    assert_eq!(verify(&plain, &["--order", "time"]).unwrap().verdict, Valid);
}

#[test]
fn a_violation_may_need_the_order_of_two_sessions_in_one_tick() {
    let writes = "a,write,1,1,5 b,write,2,1,5";
    assert_eq!(
        verdict(&format!("{writes} a,read,2,5,9 b,read,1,5,9"), &[]),
        Invalid
    );
    assert_eq!(
        verdict(&format!("{writes} a,read,1,5,9 b,read,2,5,9"), &[]),
        Valid
    );
}

#[test]
fn starts_that_go_back_may_be_those_of_threads() {
    let text = "client,op,value,start\na,write,1,1\na,write,2,20\na,read,2,10\na,read,2,15\n";
    assert_eq!(verify(text, &[]).unwrap().verdict, Unknown);
    assert_eq!(verify(text, SESSIONS).unwrap().verdict, Invalid);
}
