//! Reads a sample file of every format. The samples imitate the style of each tool.

use std::path::{Path, PathBuf};

use expect_test::{Expect, expect};
use tribunal_histories::{
    Event, Format, Header, History, Input, Kind, Order, Process, Value, WriteFormat, formats,
};

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/formats")
        .join(name)
}

/// Reads a file in the format that it seems to have.
fn open(name: &str) -> (Format, History) {
    let input = Input::open(&path(name)).expect("the file is there");
    let format = input.guess();
    (format, input.read(format).expect("a history"))
}

/// Formats the header in brief, and each event on a line.
fn shown(history: &History) -> String {
    let header = &history.header;
    let mut text = format!(
        "{}, {} at first, nil {:?}, failed cas {:?}\n",
        header.workload, header.initial, header.nil, header.failed_cas
    );
    for event in &history.events {
        text += &line(event);
    }
    text
}

fn line(event: &Event) -> String {
    let process = match event.process {
        Process::Client(number) => number.to_string(),
        Process::Nemesis => "nemesis".to_owned(),
    };
    let kind = match event.kind {
        Kind::Invoke => "invoke",
        Kind::Ok => "ok",
        Kind::Fail => "fail",
        Kind::Info => "info",
    };
    let mut line = format!(
        "{} @{} {process} {kind} {}",
        event.index, event.time, event.f
    );
    if let Some(key) = &event.key {
        line += &format!(" [{key}]");
    }
    line += &format!(" {}", event.value);
    for (name, said) in [("error", &event.error), ("node", &event.node)] {
        if let Some(said) = said {
            line += &format!(" {name} {said:?}");
        }
    }
    line + "\n"
}

fn reads(name: &str, format: Format, expected: &Expect) {
    let (guessed, history) = open(name);
    assert_eq!(guessed, format, "{name}");
    history.operations().expect("operations");
    expected.assert_eq(&shown(&history));
    // Writing the history and reading it again must give the same.
    for (written, format) in [
        (WriteFormat::Jsonl, Format::Jsonl),
        (WriteFormat::Edn, Format::Edn),
    ] {
        let mut bytes = Vec::new();
        history.write_as(written, &mut bytes).expect("written");
        assert_eq!(Format::guess(&bytes, Path::new("h")), format);
        let again = formats::read(&bytes[..], Path::new("h"), format).expect("a history");
        assert_eq!(
            (&again.header, &again.events),
            (&history.header, &history.events)
        );
    }
}

#[test]
fn json_lines_of_our_own() {
    reads(
        "ours.jsonl",
        Format::Jsonl,
        &expect![[r#"
        register, 0 at first, nil Initial, failed cas Fail
        0 @0 0 invoke write [3] 1
        1 @5 nemesis info kill ["n1"]
        2 @7 0 info write [3] 1 error "timed out" node "n1"
    "#]],
    );
}

#[test]
fn edn_of_jepsen() {
    reads(
        "register.edn",
        Format::Edn,
        &expect![[r#"
        register, null at first, nil Initial, failed cas Fail
        0 @1200 0 invoke write [7] 1
        1 @1300 nemesis info start-partition {"n1":["n2","n3"],"rate":"0.5"}
        2 @1400 1 invoke cas [8] [null,3]
        3 @1500 0 ok write [7] 1
        4 @1600 1 info cas [8] [null,3] error "[\"timeout\",\"no reply in 5s\"]"
        5 @1700 2 invoke read [7] null node "n2"
        6 @1800 2 ok read [7] 1
    "#]],
    );
}

#[test]
fn json_of_jepsen() {
    reads(
        "list-append.json",
        Format::Json,
        &expect![[r#"
        list-append, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke txn [["append",4,1],["r",5,null]]
        1 @90 1 invoke txn [["append",5,1]]
        2 @91 1 ok txn [["append",5,1]]
        3 @0 0 ok txn [["append",4,1],["r",5,[1]]]
        4 @0 nemesis info kill null
    "#]],
    );
    reads(
        "rows.json",
        Format::Json,
        &expect![[r#"
        bank, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke transfer {"amount":5,"from":0,"to":1}
        1 @0 0 ok transfer {"amount":5,"from":0,"to":1}
        2 @0 1 invoke read null
        3 @0 1 ok read {"0":5,"1":15}
    "#]],
    );
}

#[test]
fn tables() {
    reads(
        "register.csv",
        Format::Csv,
        &expect![[r#"
        register, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke write ["x"] 1
        1 @0 1 invoke read ["x"] null
        2 @0 0 ok write ["x"] 1
        3 @0 1 ok read ["x"] 1
    "#]],
    );
}

#[test]
fn text_logs_of_jepsen() {
    reads(
        "history.txt",
        Format::JepsenLog,
        &expect![[r#"
        register, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke write [3] 1
        1 @0 nemesis info start null
        2 @0 0 info write [3] 1
        3 @0 1 invoke read [3] null
        4 @0 1 ok read [3] 1
    "#]],
    );
    reads(
        "jepsen.log",
        Format::JepsenLog,
        &expect![[r#"
        list-append, null at first, nil Initial, failed cas Fail
        0 @0 1 invoke txn [["append",9,11]]
        1 @0 1 ok txn [["append",9,11]]
    "#]],
    );
}

#[test]
fn calls_with_a_begin_and_an_end() {
    reads(
        "calls.json",
        Format::Json,
        &expect![[r#"
        register, null at first, nil Initial, failed cas Fail
        0 @500000000 0 invoke write 1
        1 @1250000000 1 invoke read null
        2 @2000000000 1 ok read 1
        3 @2500000000 0 ok write 1
        4 @3000000000 2 invoke write 2
    "#]],
    );
}

/// Reads operations in EDN. Returns each event in brief, and the notes on how they were read.
fn taken(text: &str) -> String {
    let history = formats::read(text.as_bytes(), Path::new("h"), Format::Edn);
    let history = history.unwrap_or_else(|error| panic!("{error}"));
    history.operations().expect("operations");
    let notes = history.notes.join("\n");
    format!("{}{notes}\n", shown(&history))
}

#[test]
fn omitted_fields_get_their_one_sensible_reading() {
    // One client, without a process.
    let one = "{:type :invoke, :value [[:append 1 1]]} {:type :ok, :value [[:append 1 1]]}
               {:type :invoke, :value [[:r 1]]} {:type :ok, :value [[:r 1 [1]]]}";
    expect![[r#"
        list-append, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke txn [["append",1,1]]
        1 @0 0 ok txn [["append",1,1]]
        2 @0 0 invoke txn [["r",1,null]]
        3 @0 0 ok txn [["r",1,[1]]]
        no operation names its process, so all count as one client's
    "#]]
    .assert_eq(&taken(one));
    // Only completions: first with named processes, then without.
    let ends = "{:type :ok, :process 0, :value [[:append :x 1]]}
                {:type :ok, :process 0, :value [[:r :x [1 2]]]}
                {:type :ok, :process 1, :value [[:append :x 2]]}";
    expect![[r#"
        list-append, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke txn [["append","x",1]]
        1 @0 1 invoke txn [["append","x",2]]
        2 @0 0 ok txn [["append","x",1]]
        3 @0 0 invoke txn [["r","x",null]]
        4 @0 0 ok txn [["r","x",[1,2]]]
        5 @0 1 ok txn [["append","x",2]]
        operations have no start: each may have begun as soon as its process was free
    "#]]
    .assert_eq(&taken(ends));
    let ends = "{:type :ok, :value [[:r :x [1]]]} {:type :ok, :value [[:append :x 1]]}";
    expect![[r#"
        list-append, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke txn [["r","x",null]]
        1 @0 1 invoke txn [["append","x",1]]
        2 @0 0 ok txn [["r","x",[1]]]
        3 @0 1 ok txn [["append","x",1]]
        operations have no start: all may have overlapped
    "#]]
    .assert_eq(&taken(ends));
    // A process that continues after `info`.
    let goes_on = "{:type :invoke, :f :write, :value 1, :process 0}
                   {:type :info, :f :write, :value 1, :process 0}
                   {:type :invoke, :f :read, :process 0} {:type :ok, :f :read, :value 1, :process 0}";
    expect![[r#"
        register, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke write 1
        1 @0 0 info write 1
        2 @0 1 invoke read null
        3 @0 1 ok read 1
        processes continued after `info` 1 time, each time as a new session
    "#]]
    .assert_eq(&taken(goes_on));
}

#[test]
fn sessions_of_dbcop() {
    reads(
        "dbcop.json",
        Format::Dbcop,
        &expect![[r#"
        rw-register, null at first, nil Initial, failed cas Fail
        0 @0 1 invoke txn [["w",7,1]]
        1 @0 1 ok txn [["w",7,1]]
        2 @0 1 invoke txn [["r",7,null],["w",8,2]]
        3 @0 1 fail txn [["r",7,null],["w",8,2]]
        4 @0 2 invoke txn [["r",7,null],["r",8,null]]
        5 @0 2 ok txn [["r",7,null],["r",8,null]]
    "#]],
    );
    reads(
        "dbcop.txt",
        Format::Dbcop,
        &expect![[r#"
        rw-register, null at first, nil Initial, failed cas Fail
        0 @0 1 invoke txn [["w","x",1]]
        1 @0 1 ok txn [["w","x",1]]
        2 @0 1 invoke txn [["r","x",null],["w","y",2]]
        3 @0 1 fail txn [["r","x",null],["w","y",2]]
        4 @0 2 invoke txn [["r","x",null],["r","y",null]]
        5 @0 2 ok txn [["r","x",null],["r","y",null]]
    "#]],
    );
}

#[test]
fn sessions_of_plume() {
    reads(
        "plume.txt",
        Format::Plume,
        &expect![[r#"
        rw-register, null at first, nil Initial, failed cas Fail
        0 @0 4 invoke txn [["r",7,null],["w",7,1],["w",8,2]]
        1 @0 4 ok txn [["r",7,null],["w",7,1],["w",8,2]]
        2 @0 9 invoke txn [["r",7,null],["r",8,null]]
        3 @0 9 ok txn [["r",7,1],["r",8,2]]
        4 @0 9 invoke txn [["w",8,3]]
        5 @0 9 fail txn [["w",8,3]]
        6 @0 4 invoke txn [["r",9,null]]
        7 @0 4 ok txn [["r",9,"13296660918851520211"]]
    "#]],
    );
    let (_, history) = open("plume.txt");
    assert_eq!(history.header.order, Order::Sessions);
}

#[test]
fn operations_of_etcd() {
    reads(
        "operations.json",
        Format::EtcdRobustness,
        &expect![[r#"
            etcd-robustness, null at first, nil Initial, failed cas Fail
            0 @10 0 invoke transact {"then":[{"put":{"key":"lamp","value":"on"}}]}
            1 @20 0 ok transact {"results":[{}],"revision":2,"succeeded":true}
            2 @30 0 invoke transact {"may-make":[],"then":[{"put":{"key":"lamp","value":"(a value that nobody read)"}},{"put":{"key":"door","value":"(a value that nobody read)"}}]}
            3 @40 0 info transact {"may-make":[],"then":[{"put":{"key":"lamp","value":"(a value that nobody read)"}},{"put":{"key":"door","value":"(a value that nobody read)"}}]} error "etcdserver: request timed out"
            4 @50 1 invoke range {"key":"lamp"}
            5 @60 1 ok range {"found":[{"key":"lamp","modified":2,"value":"on"}],"revision":2}
            6 @70 1 invoke range {"end":"b","key":"a"}
            7 @80 1 ok range {"revision":2}
            8 @90 1 invoke transact {"then":[{"put":{"key":"rent","value":"due"}}]}
            9 @95 1 ok transact {"results":[{}],"revision":3,"succeeded":true}
        "#]],
    );
}

/// Returns the outcome and the value of the last event in these JSON records.
fn outcome(record: &str) -> Result<(Kind, Value), String> {
    let read = formats::read(record.as_bytes(), Path::new("h"), Format::Json);
    let history = read.map_err(|error| error.to_string())?;
    let end = history.events.last().expect("an end");
    Ok((end.kind, end.value.clone()))
}

#[test]
fn words_for_how_a_call_ended() {
    let known: [(Kind, &[&str]); 3] = [
        (
            Kind::Ok,
            &[
                r#""status":200"#,
                r#""status":"committed""#,
                r#""committed":true"#,
                r#""error":"""#,
                r#""error":false"#,
                r#""error":"<nil>""#,
                r#""Err":"no error""#,
                r#""timeout":5000"#,
                r#""exit_code":0"#,
            ],
        ),
        (
            Kind::Fail,
            &[
                r#""status":"aborted""#,
                r#""status":409"#,
                r#""status":"HTTP/1.1 412 Precondition Failed""#,
                r#""status":"StatusCode.FAILED_PRECONDITION""#,
                r#""status":"40001""#,
                r#""committed":false"#,
                r#""grpc_code":10"#,
                r#""error":"dial tcp: connect: connection refused""#,
                r#""ok":false,"error":{"code":409}"#,
                r#""result":"conflict""#,
                r#""result":{"ok":false}"#,
            ],
        ),
        (
            Kind::Info,
            &[
                r#""status":500"#,
                r#""status":"DeadlineExceeded""#,
                r#""status":"error""#,
                r#""ok":false,"error":"read: connection reset by peer""#,
                r#""error":"boom""#,
                r#""grpc_code":14"#,
                r#""timed_out":true"#,
                r#""result":"timeout""#,
                r#""result":{"Err":"io: broken pipe"}"#,
                r#""result":{"error":"timeout","took_ms":3}"#,
            ],
        ),
    ];
    let record = |said: &str| format!(r#"{{"op":"write","value":1,"start":1,"end":2,{said}}}"#);
    for (kind, all) in known {
        for said in all {
            let found = outcome(&record(said));
            assert_eq!(found, Ok((kind, Value::Int(1))), "{said}");
        }
    }
    for said in [
        r#""status":"weird""#,
        r#""status":14"#,
        r#""result":"nope""#,
        r#""result":false"#,
    ] {
        let asked = outcome(&record(said)).expect_err(said);
        assert!(asked.contains("--outcome "), "{said}: {asked}");
    }
}

#[test]
fn answers_that_hold_the_value() {
    let write = r#"{"op":"write","value":9,"start":1,"end":2}"#;
    for (answer, value) in [
        ("9", Value::Int(9)),
        (r#"{"type":"value","value":9}"#, Value::Int(9)),
        (
            r#"{"status":"ok","data":{"Value":9,"Err":""}}"#,
            Value::Int(9),
        ),
        (r#"{"Ok":9}"#, Value::Int(9)),
        (r#"{"value":9,"took_ms":3,"node":"n1"}"#, Value::Int(9)),
        (r#"{"found":false}"#, Value::Null),
        (r#"{"found":false,"value":""}"#, Value::Null),
        (r#""<nil>""#, Value::Null),
    ] {
        let read = format!(r#"{{"op":"read","result":{answer},"start":3,"end":4}}"#);
        let found = outcome(&format!("{write}\n{read}"));
        assert_eq!(found, Ok((Kind::Ok, value)), "{answer}");
    }
    for ended in [r#""result":"OK""#, r#""result":true"#, r#""response":200"#] {
        let read = format!(r#"{{"op":"read","value":9,{ended},"start":3,"end":4}}"#);
        assert_eq!(outcome(&read), Ok((Kind::Ok, Value::Int(9))), "{ended}");
    }
    for (answer, held) in [
        ("false", false),
        ("0", false),
        (r#""no""#, false),
        (r#""OK""#, true),
    ] {
        let cas = format!(r#"{{"op":"cas","value":[1,2],"result":{answer},"start":3,"end":4}}"#);
        let (_, told) = outcome(&cas).expect(answer);
        assert_eq!(told != Value::Bool(false), held, "{answer}");
    }
    // An object is a plain value if some client writes such objects.
    let object = r#"{"value":9}"#;
    let both = format!(
        r#"{{"op":"write","value":{object},"start":1,"end":2}} {{"op":"read","result":{object},"start":3,"end":4}}"#
    );
    assert_eq!(outcome(&both).expect("a history").1.to_string(), object);
}

#[test]
fn logs_that_were_joined_are_put_into_the_order_of_their_times() {
    let event = |process: u64, kind: &str, time: u64| {
        format!("{{:process {process}, :type :{kind}, :f :read, :time {time}}}\n")
    };
    let log = |process, times: [u64; 4]| {
        let kinds = ["invoke", "ok", "invoke", "ok"].into_iter();
        kinds
            .zip(times)
            .map(|(kind, time)| event(process, kind, time))
            .collect::<String>()
    };
    let times = |text: &str| -> Vec<u64> {
        let history = formats::read(text.as_bytes(), Path::new("h"), Format::Edn).unwrap();
        history.events.iter().map(|event| event.time).collect()
    };
    let joined = log(0, [10, 40, 50, 80]) + &log(1, [20, 30, 60, 90]);
    assert_eq!(times(&joined), [10, 20, 30, 40, 50, 60, 80, 90]);
    // A clock that several threads read runs back a little, and so do buffered lines.
    let one_clock = event(0, "invoke", 1_000)
        + &event(1, "invoke", 990)
        + &event(0, "ok", 2_000)
        + &event(1, "ok", 1_999);
    assert_eq!(times(&one_clock), [990, 1_000, 1_999, 2_000]);
}

#[test]
fn files_of_knossos() {
    // Knossos's files look like any EDN, so the user has to name the format.
    reads(
        "knossos.edn",
        Format::Edn,
        &expect![[r#"
        register, null at first, nil Initial, failed cas Fail
        0 @0 3 invoke write 2
        1 @0 3 ok write 2
        2 @0 5 invoke read null
        3 @0 5 ok read null
        4 @0 4 invoke cas [0,1]
        5 @0 4 fail cas [0,1]
    "#]],
    );
    reads(
        "multi-register.edn",
        Format::Edn,
        &expect![[r#"
        rw-register, null at first, nil Initial, failed cas Fail
        0 @5 0 invoke txn [["w","x",1],["r","y",null]]
        1 @9 0 ok txn [["w","x",1],["r","y",0]]
    "#]],
    );
    let input = Input::open(&path("knossos.edn")).expect("the file is there");
    let history = input.read(Format::Knossos).expect("a history");
    assert_eq!(history.header.nil, tribunal_histories::Nil::Unknown);
}

#[test]
fn logs_of_porcupine() {
    reads(
        "kv.txt",
        Format::PorcupineKv,
        &expect![[r#"
        kv, "" at first, nil Initial, failed cas Fail
        0 @0 0 invoke append ["4"] "a 1 b"
        1 @0 1 invoke get ["4"] null
        2 @0 0 ok append ["4"] "a 1 b"
        3 @0 1 ok get ["4"] ""
        4 @0 1 invoke put ["4"] "c"
    "#]],
    );
    reads(
        "etcd.log",
        Format::PorcupineEtcd,
        &expect![[r#"
        register, null at first, nil Initial, failed cas Fail
        0 @0 0 invoke write 3
        1 @0 nemesis info start "cut off n1 from n2"
        2 @0 0 ok write 3
        3 @0 1 invoke cas [3,4]
        4 @0 2 invoke read null
        5 @0 2 fail read null error "timed-out"
        6 @0 3 invoke cas [3,0]
        7 @0 3 fail cas [3,0]
        8 @0 1 info cas null error "timed-out"
    "#]],
    );
}

#[test]
fn histories_of_limo() {
    reads(
        "stack.hist",
        Format::Limo,
        &expect![[r#"
            stack, null at first, nil Initial, failed cas Fail
            0 @0 1 invoke push 3
            1 @0 2 invoke push "b"
            2 @0 1 ok push 3
            3 @0 3 invoke pop null
            4 @0 2 ok push "b"
            5 @0 3 ok pop "b"
            6 @0 4 invoke pop null
            7 @0 4 ok pop "?<1,2>"
            8 @0 5 invoke pop null
            9 @0 5 ok pop null
            10 @0 6 invoke push 9
        "#]],
    );
    reads(
        "set.hist",
        Format::Limo,
        &expect![[r#"
        set, null at first, nil Initial, failed cas Fail
        0 @0 1 invoke add 1
        1 @0 2 invoke contains 1
        2 @0 1 ok add 1
        3 @0 2 ok contains false
        4 @0 1 invoke remove 1
        5 @0 1 ok remove true
    "#]],
    );
}

#[test]
fn histories_of_polylin_and_fptlin() {
    reads(
        "queue.log",
        Format::Polylin,
        &expect![[r#"
        queue, null at first, nil Initial, failed cas Fail
        0 @1 0 invoke enqueue 5
        1 @2 1 invoke dequeue null
        2 @3 1 ok dequeue null
        3 @4 1 invoke peek null
        4 @4 0 ok enqueue 5
        5 @4 0 invoke dequeue null
        6 @4 1 ok peek 5
        7 @6 0 ok dequeue 5
    "#]],
    );
    reads(
        "set.log",
        Format::Polylin,
        &expect![[r#"
        set, null at first, nil Initial, failed cas Fail
        0 @1 0 invoke insert 3
        1 @2 1 invoke contains 3
        2 @4 2 invoke remove 3
        3 @4 0 ok insert true
        4 @5 2 ok remove true
        5 @9 1 ok contains false
    "#]],
    );
    reads(
        "fptlin.log",
        Format::Polylin,
        &expect![[r#"
        priority-queue, null at first, nil Initial, failed cas Fail
        0 @1 0 invoke insert 10
        1 @5 1 invoke poll null
        2 @5 0 ok insert 10
        3 @9 1 ok poll 10
    "#]],
    );
}

/// Asserts the error for a malformed text.
fn refused(format: Format, text: &str, expected: &Expect) {
    let read = formats::read(text.as_bytes(), Path::new("h"), format);
    let error = read
        .and_then(|history| history.operations().map(|_| ()))
        .expect_err("refused");
    expected.assert_eq(&error.to_string());
}

#[test]
fn a_mistake_in_an_operation_is_reported_with_its_place() {
    let of_edn = |text, expected| refused(Format::Edn, text, expected);
    of_edn(
        "{:process 0 :type :invoke\n :f :write :value 1/2}",
        &expect![
            "h:2:19: expected nil, true, false, a whole number, a string, a keyword, or a list, set or map of such, found the number 1/2"
        ],
    );
    of_edn(
        "[{:process [1] :type :ok :f :read}]",
        &expect!["h:1:12: expected a process: a whole number, a name, or nemesis"],
    );
    of_edn(
        "{:process 0 :type :weird :f :read}",
        &expect![
            "h:1:19: `type` is `weird`; does this mean that the operation took effect (ok), that it never did (fail), or that its outcome is unknown (info)?\n  --outcome weird=ok\n  --outcome weird=fail\n  --outcome weird=info"
        ],
    );
    of_edn(
        "{:process 1 :type :invoke :f :read} {:type :ok :f :read}",
        &expect![
            "h:1:37: expected an operation with a field `process`: a whole number, a name or nemesis"
        ],
    );
    of_edn(
        "\n{:process 0 :type :ok}",
        &expect!["h:2:1: expected an operation with a field `f`: what is done, such as read"],
    );
    of_edn(
        "{:process 0 :type :ok :f :read",
        &expect!["h:1:31: expected the } of an operation"],
    );
    of_edn(
        "[{:process 0 :type :invoke :f :read}",
        &expect!["h:1:37: expected an operation, or the ] of their list"],
    );
    of_edn(
        "[] 1",
        &expect!["h:1:4: expected nothing after the list of operations"],
    );
    of_edn(
        "{:valid? true}",
        &expect![
            "h:1:1: expected an operation with a field `type`: invoke, ok, fail or info; or with its times, `start` and `end`"
        ],
    );
    of_edn(
        "#inst \"2020\"",
        &expect![
            "h:1:1: expected an operation: a map such as {:process 0, :type :invoke, :f :read}, or a record #jepsen.history.Op{…}"
        ],
    );
    of_edn(
        "; {\"format\":\"tribunal-history\"}",
        &expect![
            "h:1:1: expected a header in the comment: missing field `tuples` at line 1 column 29"
        ],
    );
    let of_json = |text, expected| refused(Format::Json, text, expected);
    of_json(
        r#"[{"process":0,"type":"invoke","f":"write","value":1e30}]"#,
        &expect!["h:1:51: expected a whole number of 64 bits, found 1e30"],
    );
    of_json(
        r#"[{"process":0,"type":"invoke","f":"read"} {}]"#,
        &expect!["h:1:43: expected a comma or the ] that ends it"],
    );
    of_json(
        r#"[{"process":0,"type":"ok","f":"read"}"#,
        &expect!["h:1:38: expected a comma or the ] that ends it"],
    );
    of_json(
        r#"{"process":0,"type":"ok","f":"read"} x"#,
        &expect![[
            r#"h:1:38: expected an object such as {"process":0,"type":"invoke","f":"read","value":null}"#
        ]],
    );
    of_json(
        "[] {}",
        &expect!["h:1:4: expected nothing after the array of operations"],
    );
}

#[test]
fn a_mistake_in_a_log_is_reported_with_its_place() {
    let of_kv = |text, expected| refused(Format::PorcupineKv, text, expected);
    of_kv(
        r#"{:process 0, :type :invoke, :f :cas, :key "0", :value "x"}"#,
        &expect!["h:1:1: expected get, put or append with a :key and a text as its :value"],
    );
    let of_etcd = |text, expected| refused(Format::PorcupineEtcd, text, expected);
    of_etcd(
        "INFO  jepsen.core - hello\n",
        &expect!["h:1:1: expected a line such as `0 :invoke :read nil`"],
    );
    of_etcd(
        "INFO  jepsen.util - 0 :invoke read nil\n",
        &expect!["h:1:31: expected an operation such as :read"],
    );
    of_etcd(
        "INFO  jepsen.util - 0 :invoke :write 1/2\n",
        &expect![
            "h:1:38: expected nil, true, false, a whole number, a string, a keyword, or a list, set or map of such, found the number 1/2"
        ],
    );
    let of_limo = |text, expected| refused(Format::Limo, text, expected);
    of_limo(
        "[1] call pop\n",
        &expect![
            "h:1:1: expected a line `# @object stack` (or queue, set, register) before the calls"
        ],
    );
    of_limo(
        "# @object heap\n",
        &expect![[r#"h:1:1: expected an object: stack, queue, set or register, found "heap""#]],
    );
    of_limo(
        "# @object stack\n[x] call pop\n",
        &expect!["h:2:1: expected a line such as `[1] call push(3)` or `[1] return`"],
    );
    of_limo(
        "# @object stack\n[1] return\n",
        &expect!["h:2:1: expected a call by this thread before it"],
    );
    of_limo(
        "# @object stack\n[1] call pop\n [1] call pop\n",
        &expect![
            "h:3:1: expected process 1 to complete its pop from line 2 before it invokes again"
        ],
    );
    of_limo(
        "# @object stack\n[1] call pop(3)\ncrash\n",
        &expect!["h:3:1: expected no `crash`, since durable linearizability is not supported"],
    );
    let of_polylin = |text, expected| refused(Format::Polylin, text, expected);
    of_polylin(
        "push 3 1 4\n",
        &expect![
            "h:1:1: expected a first line with the object: # stack, # queue, # pqueue, # priorityqueue, # set, # deque, # rmw, # semaphore"
        ],
    );
    of_polylin(
        "# stack\npush 3 1\n",
        &expect![
            "h:2:1: expected an operation: `push 3 1 4` (method, value, begin, end), with a result after the value for a set, or `0 1 4 PUSH 3`"
        ],
    );
    of_polylin(
        "# stack\npush x 1 2\n",
        &expect!["h:2:6: expected a whole number"],
    );
    of_polylin(
        "# stack\npush 3 4 1\n",
        &expect!["h:2:1: expected an end that is not before the start"],
    );
    of_polylin(
        "# stack\nshove 3 1 4\n",
        &expect![[
            r#"h:2:1: expected push, pop, peek, enq, deq, insert, poll, remove, contains, incr, decr or read_modify_write, found "shove""#
        ]],
    );
    of_polylin(
        "# set\ninsert 3 2 1 4\n",
        &expect!["h:2:10: expected a result: 0 or 1"],
    );
    of_polylin(
        "# set\ninsert 3 1 1 4\n0 insert 3 1 1 4\n",
        &expect!["h:3:1: expected a process on every line, or on none"],
    );
}

#[test]
fn a_mistake_in_a_session_is_reported_with_its_place() {
    let told = [
        (Format::Plume, "w(1,5,0,1)\nr(1,5;0,1)\n"),
        (Format::Plume, "w(1,5,0)\n"),
        (Format::Plume, "w(1,99999999999999999999,0,1)\n"),
        (Format::Plume, "r(1,5,0,1) w(1,6,0,1)\n"),
        (Format::Dbcop, "[x:=1]\n  [x:=1 y=2]\n"),
        (Format::Dbcop, "[x:=1] x:=2\n"),
    ]
    .map(|(format, text)| {
        let read = formats::read(text.as_bytes(), Path::new("h"), format);
        read.expect_err("refused").to_string()
    });
    expect![[r#"
        h:2:6: expected a comma: an operation is r(5,1,0,3) or w(5,1,0,3), with its key, value, session and transaction
        h:1:8: expected a comma: an operation is r(5,1,0,3) or w(5,1,0,3), with its key, value, session and transaction
        h:1:25: expected a comma after fewer digits: an operation is r(5,1,0,3) or w(5,1,0,3), with its key, value, session and transaction
        h:1:11: expected the end of the line: an operation is r(5,1,0,3) or w(5,1,0,3), with its key, value, session and transaction
        h:2:9: expected an event: x:=1, x==1 or x==?
        h:1:8: expected a transaction such as [x:=1 y==2 z==?]"#]].assert_eq(&told.join("\n"));
}

#[test]
fn operations_that_touch_are_concurrent_unless_one_process_has_both() {
    let order = |text: &str| {
        let history = formats::read(text.as_bytes(), Path::new("h"), Format::Polylin);
        let history = history.expect("a history");
        history.operations().expect("operations");
        let brief = |event: &Event| match event.kind {
            Kind::Invoke => format!("{}<", event.value),
            _ => format!(">{}", event.value),
        };
        let all: Vec<String> = history.events.iter().map(brief).collect();
        all.join(" ")
    };
    assert_eq!(order("# stack\npush 1 0 5\npush 2 5 9\n"), "1< 2< >1 >2");
    assert_eq!(
        order("# stack\n0 push 1 0 5\n0 push 2 5 9\n"),
        "1< >1 2< >2"
    );
    assert_eq!(
        order("# stack\n0 push 1 0 5\n0 push 2 5 9\n1 push 3 5 5\n"),
        "1< 3< >1 2< >3 >2"
    );
    // Keeping both processes in order would also order the calls of different processes.
    assert_eq!(
        order("# stack\n0 push 1 0 5\n0 push 2 5 9\n1 push 3 1 5\n1 push 4 5 8\n"),
        "1< 3< 4< 2< >1 >3 >4 >2"
    );
    assert_eq!(
        order("# stack\n0 push 1 5 5\n0 push 2 5 5\n0 push 3 5 5\n"),
        "1< >1 2< >2 3< >3"
    );
}

#[test]
fn a_format_is_guessed_from_the_first_line_that_shows_it() {
    let is = |text: &str, name: &str, format: Format| {
        let guessed = Format::guess(text.as_bytes(), Path::new(name));
        assert_eq!(guessed, format, "{text:?} in {name}");
    };
    is(
        r#"{"format":"tribunal-history","version":1}"#,
        "h",
        Format::Jsonl,
    );
    is(r#"{"process":0,"type":"ok"}"#, "h.jsonl", Format::Json);
    is("[\n{\"process\":0", "h", Format::Json);
    is("{\n  \"process\": 0", "h", Format::Json);
    is("[\n{:process 0", "h", Format::Edn);
    is("#jepsen.history.Op{:index 0", "h", Format::Edn);
    is("#_{} {:process 0}", "h.json", Format::Edn);
    is("[1] call pop\n", "h", Format::Limo);
    is("# from a paper\n# @object stack\n", "h", Format::Limo);
    is("# stack\n0 1 4 PUSH 3\n", "h", Format::Polylin);
    is("r(1,0,0,0)\n", "h.csv", Format::Plume);
    is("// [1] call\n---\n[a_1==? b:=2]\n", "h", Format::Dbcop);
    is("[:x 1]", "h", Format::Edn);
    // If the content does not show the format, the name may.
    is("", "h.edn", Format::Edn);
    is("[", "h.json", Format::Json);
    is("\u{0}?", "h.hist", Format::Limo);
    is("", "h", Format::Jsonl);
}

#[test]
fn a_byte_order_mark_says_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("marked");
    let line = Header::new("register");
    let line = serde_json::to_string(&line).expect("JSON");
    std::fs::write(&path, format!("\u{feff}{line}\n")).expect("written");
    let input = Input::open(&path).expect("the file is there");
    assert_eq!(input.guess(), Format::Jsonl);
    assert_eq!(input.read(Format::Jsonl).expect("a history").events, []);
}
