//! Tests of the habits of programs that record histories.

use tribunal_terminal::exit::Conclusion::{self, Invalid, Unknown, Valid};

use super::verify;

/// Returns a log of consecutive calls, with the fields of these lines.
fn calls(lines: &[&str]) -> String {
    let line = |(fields, at): (&&str, u32)| {
        format!("{{\"client\":1,\"start\":{at}0,\"end\":{at}5,{fields}}}\n")
    };
    lines.iter().zip(1..).map(line).collect()
}

fn verdict(text: &str, flags: &[&str]) -> Conclusion {
    verify(text, flags).unwrap().verdict
}

const PUT: &str = r#""op":"put","key":"x","value":7"#;
const GET: &str = r#""op":"get","key":"x","result":7"#;

#[test]
fn an_unset_value_is_no_observation() {
    let after_delete = |written: &str, unset: &str| {
        calls(&[
            &format!(r#""input":{{"op":"put","key":"x","value":{written}}}"#),
            &format!(r#""input":{{"op":"delete","key":"x","value":{unset}}}"#),
            &format!(
                r#""input":{{"op":"get","key":"x","value":{unset}}},"output":{{"value":{unset}}}"#
            ),
        ])
    };
    assert_eq!(verdict(&after_delete("\"a1\"", "\"\""), &[]), Valid);

    let report = verify(&after_delete("7", "0"), &[]).unwrap();
    assert_eq!(report.verdict, Unknown);
    assert!(report.reason.unwrap().contains("--initial 0"));
}

#[test]
fn one_long_call_does_not_shrink_the_unit_of_durations() {
    let line = |client: u64, fields: &str, end: u64, latency: u64| {
        let end = 1_700_000_000_000 + end;
        format!("{{\"client\":{client},{fields},\"end\":{end},\"latency\":{latency}}}\n")
    };
    // Each write takes 8 ms, and a read returns its value before it has ended.
    let mut log = String::new();
    for value in 1..=20 {
        log += &line(
            1,
            &format!(r#""op":"write","value":{value}"#),
            11 * value + 8,
            8,
        );
        log += &line(
            2,
            &format!(r#""op":"read","result":{value}"#),
            11 * value + 3,
            2,
        );
    }
    let timeout = |end, latency| line(3, r#""op":"read","status":"timeout""#, end, latency);

    // The long call lies before its time, and not in the short gap after it.
    let with_long_call = log.clone() + &timeout(1_500, 900) + &timeout(1_505, 2);
    assert_eq!(verdict(&with_long_call, &[]), Valid);

    // Here the long call fits no gap, but most calls do.
    let with_overlap = log + &timeout(1_500, 2) + &timeout(1_505, 900);
    assert_eq!(verdict(&with_overlap, &[]), Valid);
}

#[test]
fn an_unset_end_leaves_the_outcome_unknown() {
    for end in [
        "0",
        "-1",
        "9223372036854775807",
        "18446744073709551615",
        "\"0001-01-01T00:00:00Z\"",
    ] {
        let unanswered =
            format!(r#"{{"client":2,"op":"get","key":"x","result":0,"start":30,"end":{end}}}"#);
        let report = verify(&(calls(&[PUT, GET]) + &unanswered), &[]).unwrap();
        assert_eq!(report.verdict, Valid, "{end}");
        assert!(report.warning.unwrap().contains("line 3: no end"), "{end}");
    }
}

#[test]
fn a_missing_false_is_a_question() {
    let confirmed = format!(r#"{PUT},"ok":true"#);
    let text = calls(&[&confirmed, &PUT.replace('7', "8"), GET]);
    let report = verify(&text, &[]).unwrap();
    assert_eq!(report.verdict, Unknown);
    assert!(report.reason.unwrap().contains("--outcome without-ok=fail"));

    assert_eq!(verdict(&text, &["--outcome", "without-ok=fail"]), Valid);
    assert_eq!(verdict(&text, &["--outcome", "without-ok=ok"]), Invalid);
}

#[test]
fn unset_fields_confirm_nothing() {
    let confirmed = format!(r#"{PUT},"ok":true,"error":"""#);
    let unconfirmed = format!(r#"{},"error":"""#, PUT.replace('7', "8"));
    assert_eq!(
        verdict(&calls(&[&confirmed, &unconfirmed, GET]), &[]),
        Unknown
    );

    let unanswered = "client,op,value,start,end,duration_ns
        a,put,7,10,20,10
        b,put,8,30,0,0
        a,get,7,50,60,10\n";
    assert_eq!(verdict(unanswered, &[]), Valid);
}

#[test]
fn arguments_may_be_inside_an_object() {
    for (seen, wanted) in [(2, Valid), (1, Invalid)] {
        let inputs = calls(&[
            r#""op":"put","key":"x","input":{"value":1}"#,
            r#""op":"cas","key":"x","input":{"expected":1,"value":2},"output":{"swapped":true}"#,
            &format!(r#""op":"get","key":"x","output":{{"value":{seen},"found":true}}"#),
        ]);
        assert_eq!(verdict(&inputs, &[]), wanted);

        let commands = calls(&[
            r#""command":{"argv":["SET","x",1]}"#,
            r#""command":{"argv":["SET","x",2]}"#,
            &format!(r#""command":{{"argv":["GET","x"]}},"result":{seen}"#),
        ]);
        assert_eq!(verdict(&commands, &[]), wanted);
    }
}

#[test]
fn a_message_is_a_warning_and_a_torn_record_an_error() {
    let with_line = |line: &str| calls(&[PUT, GET]).replacen('\n', &format!("\n{line}\n"), 1);
    for message in ["reconnecting to node 2", r#"[WARN] Get "/kv/x": EOF"#] {
        let warning = verify(&with_line(message), &[]).unwrap().warning;
        assert_eq!(warning.unwrap(), "line 2: no operation, and ignored");
    }
    for torn in [r#"ey":"x","value":8}"#, r#"retry {"op":"put"}"#, "85"] {
        assert!(verify(&with_line(torn), &[]).is_err(), "{torn}");
    }
}

#[test]
fn lists_may_follow_each_other() {
    let text = calls(&[PUT, &PUT.replace('7', "8"), GET]);
    let lists: String = text.lines().map(|it| format!("[{it}]\n[]")).collect();
    let report = verify(&lists, &[]).unwrap();
    assert_eq!((report.verdict, report.operations), (Invalid, 3));
}

#[test]
fn calls_with_different_durations_are_no_repeats() {
    let counted = |second: &str| {
        let text = format!(
            "client,op,result,start,duration_ms
            a,incr,,1798000000100,0.25
            a,incr,,1798000000100,{second}
            b,get,2,1798000000110,0.5\n"
        );
        verdict(&text, &[])
    };
    assert_eq!((counted("0.31"), counted("0.25")), (Valid, Unknown));
}

#[test]
fn a_call_without_an_end_hides_no_later_order() {
    let text = "client,op,key,value,start,end,error\na,put,y,7,100,0,timeout\na,put,y,8,100,101,\n\
                a,put,x,1,110,111,\na,put,x,2,113,114,\na,get,x,1,114,115,\n";
    assert_eq!(verdict(text, &[]), Invalid);
}

#[test]
fn a_value_that_looks_like_a_status_is_a_value_among_others() {
    let put = |value: u32| format!(r#""op":"put","key":"x","value":{value},"result":0"#);
    let get = |value: u32| format!(r#""op":"get","key":"x","value":0,"result":{value}"#);
    let fresh = calls(&[&put(7), &get(7), &put(201), &get(201)]);
    assert_eq!(verdict(&fresh, &[]), Valid);

    let stale = calls(&[&put(304), &put(7), &get(7), &get(304)]);
    assert_eq!(verdict(&stale, &[]), Invalid);
}

#[test]
fn an_empty_text_after_a_delete_is_a_question() {
    let text = calls(&[
        r#""op":"put","key":"x","value":"a""#,
        r#""op":"delete","key":"x","value":"""#,
        r#""op":"get","key":"x","value":"""#,
    ]);
    let report = verify(&text, &[]).unwrap();
    assert_eq!(report.verdict, Unknown);
    assert!(report.reason.unwrap().contains(r#"--initial '""'"#));
}
