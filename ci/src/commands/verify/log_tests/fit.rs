//! Tests of logs that do not fit the way in which they are read, and of flags that must be obeyed.
//! A *question* is the verdict unknown, with a flag that would settle it.

use tribunal_terminal::exit::Conclusion::{self, Invalid, Unknown, Valid};

use super::verify;

/// Returns a log of consecutive calls of one client, with the fields of these lines.
fn calls(lines: &[&str]) -> String {
    let line = |(fields, at): (&&str, u32)| {
        format!("{{\"client\":1,\"key\":\"x\",\"start\":{at}0,\"end\":{at}5,{fields}}}\n")
    };
    lines.iter().zip(1..).map(line).collect()
}

fn verdict(text: &str, flags: &[&str]) -> Conclusion {
    verify(text, flags).unwrap().verdict
}

/// Asserts that the log gets a question, and that this flag answers it with this verdict.
#[track_caller]
fn assert_asks(text: &str, flag: [&str; 2], answered: Conclusion) {
    let report = verify(text, &[]).unwrap();
    assert_eq!(report.verdict, Unknown);
    let reason = report.reason.unwrap();
    assert!(reason.contains(&flag.join(" ")), "{reason}");
    assert_eq!(verdict(text, &flag), answered);
}

const PUT: &str = r#""op":"put","value":7"#;
const GET: &str = r#""op":"get","result":7"#;

#[test]
fn the_pauses_of_clients_show_the_unit_of_their_starts() {
    // Each read returns the value of a write that began just after it.
    let log = |first: u64, per_milli: u64, is_stale: bool| {
        let mut text = "client,op,value,start,duration_ms\n".to_owned();
        let mut time = first;
        for value in 1..=20 {
            let took = 3 + value * 7 % 5;
            let read = if is_stale && value == 20 { 1 } else { value };
            text += &format!("b,read,{read},{time},{}\n", took - 1);
            text += &format!("a,write,{value},{},{took}\n", time + 2 * per_milli / 3);
            time += (took + 1) * per_milli;
        }
        text
    };

    // The last two cases are nanoseconds since boot that look like a time since 1970.
    for (first, per_milli) in [
        (50, 1_000),
        (1_800_000_000, 1_000_000),
        (1_800_000_000_000, 1_000_000),
    ] {
        assert_eq!(
            verdict(&log(first, per_milli, false), &[]),
            Valid,
            "{first}"
        );
        assert_eq!(
            verdict(&log(first, per_milli, true), &[]),
            Invalid,
            "{first}"
        );
    }
}

#[test]
fn a_false_in_every_write_is_a_question() {
    let puts = [7, 8].map(|it| format!(r#""op":"put","value":{it},"ok":false"#));
    let text = calls(&[&puts[0], &puts[1], r#""op":"get","value":8,"ok":true"#]);
    assert_asks(&text, ["--outcome", "put:false=ok"], Valid);
}

#[test]
fn a_false_in_a_read_may_be_a_miss() {
    let text = calls(&[
        &format!(r#"{PUT},"ok":true"#),
        r#""op":"get","value":0,"ok":false"#,
    ]);
    assert_asks(&text, ["--outcome", "get:false=ok"], Invalid);
}

#[test]
fn failed_writes_that_are_read_throughout_are_a_question() {
    let log = |word: &str, count: u32| {
        let round = |value| {
            [
                format!(r#""op":"put","value":{value},"status":"{word}""#),
                format!(r#""op":"get","result":{value}"#),
            ]
        };
        let rounds = Vec::from_iter((1..=count).flat_map(round));
        calls(
            &[
                &[PUT],
                &Vec::from_iter(rounds.iter().map(String::as_str))[..],
            ]
            .concat(),
        )
    };

    assert_asks(&log("conflict", 3), ["--outcome", "put:conflict=ok"], Valid);
    assert_eq!(verdict(&log("conflict", 1), &[]), Invalid);
    assert_eq!(verdict(&log("fail", 3), &[]), Invalid);
}

#[test]
fn a_call_with_an_error_has_found_nothing_out() {
    let unanswered = r#""op":"get","value":0,"found":false,"error":{}"#;
    assert_eq!(verdict(&calls(&[PUT, unanswered, GET]), &[]), Valid);

    let miss = unanswered.replace("{}", "null");
    assert_eq!(verdict(&calls(&[PUT, &miss, GET]), &[]), Invalid);
}

#[test]
fn a_cas_that_never_answers_may_never_have_swapped() {
    let text = calls(&[PUT, r#""op":"cas","old":1,"new":2,"status":"ok""#, GET]);
    assert_asks(&text, ["--field", "cas.answer=result"], Valid);

    // This cas cannot have found another value.
    assert_eq!(
        verdict(&text.replace(r#""old":1"#, r#""old":7"#), &[]),
        Invalid
    );
}

#[test]
fn a_clock_that_steps_back_is_a_question() {
    let text =
        "client,op,value,start,end\na,put,1,10,14\na,get,1,15,16\na,put,2,30,34\na,get,2,20,22\n";
    assert_asks(text, ["--order", "time"], Invalid);
    assert!(verify(text, &["--order", "file"]).is_err());
}

#[test]
fn a_log_with_its_newest_line_first_has_no_clock_step() {
    let text = "client,op,value,start,end\n\
        a,read,1,9,9\nb,write,4,8,8\nc,write,3,7,7\n\
        a,read,1,3,3\nb,write,2,2,4\nb,write,5,0,0\nc,write,1,1,1\n";
    assert_eq!(verdict(text, &[]), Invalid);
}

#[test]
fn an_outcome_can_be_given_to_some_calls_only() {
    let text = calls(&[
        PUT,
        r#""op":"SET","value":8,"status":"TIMEOUT","node":"n2""#,
        GET,
    ]);
    assert_eq!(verdict(&text, &[]), Valid);
    for mark in ["SET:TIMEOUT", "set:*", "status:timeout", "node:n2"] {
        assert_eq!(
            verdict(&text, &["--outcome", &format!("{mark}=ok")]),
            Invalid,
            "{mark}"
        );
    }

    assert_eq!(verdict(&text, &["--outcome", "get:TIMEOUT=ok"]), Valid);
    let error = verify(&text, &["--outcome", "stat:TIMEOUT=ok"])
        .err()
        .unwrap();
    assert!(
        error.to_string().contains("in the field `status`"),
        "{error}"
    );
}

#[test]
fn the_values_that_deletes_and_swaps_return_can_be_checked() {
    let removed = |value: u32| {
        calls(&[
            &PUT.replace('7', "6"),
            PUT,
            &format!(r#""op":"delete","result":{value}"#),
        ])
    };
    let flag = ["--field", "delete.answer=result"];
    assert_eq!(verdict(&removed(7), &flag), Valid);
    assert_eq!(verdict(&removed(6), &flag), Invalid);

    let swapped = calls(&[PUT, r#""op":"getset","value":8,"result":null"#]);
    assert_asks(&swapped, ["--field", "swap.answer=result"], Invalid);
}

#[test]
fn the_users_field_outranks_one_with_the_usual_name() {
    let text = calls(&[PUT, r#""op":"get","result":0,"got":7"#]);
    assert_eq!(verdict(&text, &["--field", "got=result"]), Valid);
}

#[test]
fn fractions_are_respelled_only_if_they_were_not_written() {
    let log = |rows: &str| format!("client,op,value,start,end\n{}\n", rows.replace(' ', "\n"));
    assert_eq!(verdict(&log("a,write,1.5,1,2 a,read,1.50,3,4"), &[]), Valid);
    assert_eq!(
        verdict(
            &log("a,write,1.10,1,2 a,write,1.1,3,4 a,read,1.10,5,6"),
            &[]
        ),
        Invalid
    );
}

#[test]
fn the_report_shows_each_operation_and_outcome_once() {
    let text = calls(&[
        r#""op":"get","result":null"#,
        PUT,
        r#""op":"put","value":"\u001b[2J","error":"timeout""#,
        r#""op":"cas","old":1,"new":2,"result":false"#,
        GET,
        GET,
    ]);
    let understood = verify(&text, &[]).unwrap().understood;
    expect_test::expect![[r#"
        line 1: client 1 read nothing from x, ok
        line 2: client 1 wrote 7 to x, ok
        line 3: client 1 tried to write "\u001b[2J" to x, info: its outcome is unknown
        line 4: client 1 found another value than 1 in x for a cas, ok
        line 5: client 1 read 7 from x, ok"#]]
    .assert_eq(&understood.join("\n"));
}

#[test]
fn a_call_without_an_end_has_left_out_nothing() {
    let swapped = r#""op":"cas","old":7,"new":8,"swapped":true"#;
    let open = r#"{"client":2,"key":"x","op":"cas","old":8,"new":9,"start":26}"#;
    let text = calls(&[PUT, swapped, r#""op":"get","result":9"#]) + open;
    assert_eq!(verdict(&text, &[]), Valid);
}

#[test]
fn only_the_first_lines_can_have_left_out_their_times() {
    let untimed = "{\"client\":2,\"key\":\"x\",\"op\":\"get\",\"result\":null}\n";
    assert_eq!(verdict(&(untimed.to_owned() + &calls(&[PUT])), &[]), Valid);
    assert!(verify(&(calls(&[PUT]) + untimed), &[]).is_err());

    let of_second_tick = format!("{{\"client\":1,\"key\":\"x\",\"start\":1,\"end\":1,{PUT}}}\n");
    assert_eq!(verdict(&(of_second_tick + untimed), &[]), Valid);
}

#[test]
fn slow_clients_leave_the_unit_of_their_starts_open() {
    // Each call takes 0.9 ms, and would last nearly until the next one if the starts were milliseconds.
    let text = "client,op,value,start,duration_ms\na,write,1,1.25,0.9\na,write,2,2.25,0.9\nb,read,1,2.75,0.9\n";
    assert_asks(text, ["--field", "start=start_s"], Invalid);
}

#[test]
fn a_duration_of_zero_may_be_nearly_a_whole_unit() {
    let text = "client,op,value,start_ms,duration_ms\na,write,1,1.25,0\na,write,2,5.25,0\nb,read,1,5.5,0\n";
    assert_eq!(verdict(text, &[]), Valid);
}

#[test]
fn zeros_next_to_times_with_fractions_may_be_whole_units() {
    let log = |stale_at: &str| {
        format!(
            "client,op,value,start,duration\na,write,1,1.25,0\na,write,2,5.25,0\nb,read,1,{stale_at},0\n"
        )
    };
    assert_asks(&log("5.75"), ["--order", "time"], Invalid);
    assert_eq!(verdict(&log("9.75"), &[]), Invalid);
}

#[test]
fn a_time_since_1970_that_leaves_clients_idle_may_count_from_boot() {
    // The starts are nanoseconds. As microseconds since 1970, they would be minutes apart.
    let text = "client,op,value,start,duration_us\n\
        a,write,1,2108987904695636,4125\n\
        a,write,2,2108988083224778,11451\n\
        b,read,1,2108988085224712,5000\n";
    assert_asks(text, ["--field", "start=start_us"], Invalid);
    assert_eq!(verdict(text, &["--field", "start=start_ns"]), Valid);
}

#[test]
fn a_long_pause_does_not_hide_that_calls_of_zero_length_may_fill_their_gaps() {
    // The ends are nanoseconds since boot, so the read may have begun before the second write.
    let text = "client,op,value,end,duration_ms\n\
        a,write,1,1967059179151778,0\n\
        a,write,2,1967059179297234,0\n\
        b,read,1,1967059179565061,0\n\
        b,read,2,1967059179765061,0\n\
        b,read,2,1967061979565061,0\n";
    assert_asks(text, ["--field", "end=end_us"], Invalid);
}

#[test]
fn equal_updates_within_a_tick_are_calls_of_their_own() {
    let repeats = "thread,op,value,start_ms,duration_ms\n\
        a,write,0,1,0\n\
        a,cas,\"[0,1]\",5,0\n\
        a,write,0,5,0\n\
        a,cas,\"[0,1]\",5,0\n\
        a,cas,\"[1,2]\",11,0\n\
        a,write,3,18,0\n";
    assert_eq!(verdict(repeats, &[]), Valid);

    // Without the second cas, the third would be the first wrong call.
    let report = verify(&format!("{repeats}b,read,2,27,0\n"), &[]).unwrap();
    assert_eq!((report.verdict, report.operations), (Invalid, 7));
}

#[test]
fn zeros_of_counters_and_queues_may_be_unset() {
    let increment = r#""op":"incr","value":1,"result":0"#;
    let counter = calls(&[increment, increment, r#""op":"get","result":2"#]);
    assert_eq!(verdict(&counter, &[]), Valid);
    assert_eq!(
        verdict(&counter, &["--field", "increment.answer=result"]),
        Invalid
    );

    let (add, empty) = (r#""op":"enqueue","value":7"#, r#""op":"dequeue","value":0"#);
    assert_eq!(
        verdict(&calls(&[add, r#""op":"dequeue","value":7"#, empty]), &[]),
        Valid
    );
    assert_eq!(verdict(&calls(&[add, empty]), &[]), Invalid);
}

#[test]
fn a_type_may_name_the_operation_if_there_is_an_event_field() {
    let text = "client,type,event,value,ts_s
        a,write,start,1,1
        a,write,end,1,2
        b,read,start,,3
        b,read,end,1,4\n";
    let report = verify(text, &[]).unwrap();
    assert_eq!((report.verdict, report.operations), (Valid, 2));
    assert_eq!(report.left_out, [""; 0]);
}
