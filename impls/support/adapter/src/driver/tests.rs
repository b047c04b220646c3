//! Tests of `Driver`, with drivers of a few lines of shell.

use super::*;

/// The time limit for a response that must come.
const DEADLINE: Duration = Duration::from_secs(120);

fn here() -> (NodeNumber, String) {
    (1, "127.1.0.1".to_owned())
}

/// A driver that runs a shell script, which gives its responses line by line.
fn driver(folder: &std::path::Path, script: &str) -> Arc<Driver> {
    let command = CommandLine {
        program: "/bin/sh".into(),
        arguments: vec!["-c".into(), script.into()],
        environment: BTreeMap::new(),
    };
    let places = (folder.to_owned(), folder.join("log"));
    Arc::new(Driver::new(command, places, [here()].into(), 1))
}

async fn asked(driver: &Arc<Driver>, times: usize) -> Vec<Completion> {
    let mut client = DriverClient::new(Arc::clone(driver), here(), DEADLINE);
    let read = Invocation {
        f: "read".into(),
        key: Value::Int(3),
        value: Value::Null,
    };
    let mut all = Vec::new();
    for _ in 0..times {
        all.push(client.invoke(&read).await);
    }
    all
}

const HELLO: &str = r#"read -r l; echo '{"type":"hello_ok","version":1}'; "#;
const OPEN: &str = r#"read -r l; echo '{"type":"open_ok","client":1}'; "#;

#[tokio::test]
async fn answers_are_what_a_history_records() {
    let folder = tempfile::tempdir().unwrap();
    let answers = r#"
        read -r l; echo "$l" >&2; echo '{"type":"ok","id":1,"value":5}'
        read -r l; echo '{"type":"fail","id":2,"error":"down"}'
        read -r l; echo '{"type":"fail","id":3}'
        read -r l; echo '{"type":"info","id":4,"error":"late"}'
        read -r l"#;
    let driver = driver(folder.path(), &[HELLO, OPEN, answers].concat());
    driver.begin().await.unwrap();
    assert_eq!(
        asked(&driver, 4).await,
        [
            Completion::Ok(Value::Int(5)),
            Completion::Fail("down".into()),
            Completion::Refused("refused".into()),
            Completion::Info("late".into()),
        ]
    );
    let said = std::fs::read_to_string(folder.path().join("log")).unwrap();
    let line = r#"{"type":"invoke","client":1,"id":1,"f":"read","key":3}"#;
    assert_eq!(said.trim(), line);
    assert_eq!(driver.troubles(), None);
}

#[tokio::test]
async fn the_result_of_a_read_is_recorded_even_if_the_read_named_accounts() {
    let folder = tempfile::tempdir().unwrap();
    let answers = r#"
        read -r l; echo '{"type":"ok","id":1,"value":{"7":10}}'
        read -r l; echo '{"type":"ok","id":2,"value":"moved"}'
        read -r l"#;
    let driver = driver(folder.path(), &[HELLO, OPEN, answers].concat());
    let mut client = DriverClient::new(Arc::clone(&driver), here(), DEADLINE);
    let balances = |balance| Value::Map(BTreeMap::from([("7".to_owned(), balance)]));
    for (f, expected) in [
        ("read", balances(Value::Int(10))),
        ("transfer", Value::Null),
    ] {
        let asked = Invocation {
            f: f.into(),
            key: Value::Null,
            value: balances(Value::Null),
        };
        assert_eq!(client.invoke(&asked).await, Completion::Ok(expected));
    }
}

#[tokio::test]
async fn a_driver_that_exits_leaves_open_operations_unknown_and_is_restarted() {
    let folder = tempfile::tempdir().unwrap();
    // The second driver process serves the client's second `open`, so the client has the number 2
    // there.
    let script = r#"
        read -r l; echo '{"type":"hello_ok","version":1}'
        read -r l; n=1; test -e again && n=2; touch again
        echo "{\"type\":\"open_ok\",\"client\":$n}"
        read -r l; echo lost >&2; test $n = 1 && exit 3
        echo '{"type":"ok","id":2}'; read -r l"#;
    let driver = driver(folder.path(), script);
    let all = asked(&driver, 2).await;
    let Completion::Info(why) = &all[0] else {
        panic!("{all:?}")
    };
    assert!(
        why.contains("the driver ended with exit status 3: lost"),
        "{why}"
    );
    assert_eq!(all[1], Completion::Ok(Value::Null));
    assert!(driver.troubles().is_some());
}

#[tokio::test]
async fn invalid_output_of_a_driver_is_shown() {
    let folder = tempfile::tempdir().unwrap();
    for (script, expected) in [
        (
            "read -r l; echo hello",
            "`hello`, which is not a response in JSON",
        ),
        (
            r#"read -r l; echo '{"type":"hello_ok","version":2}'"#,
            "version 2",
        ),
        (
            r#"read -r l; echo '{"type":"welcome"}'"#,
            "whose type is not",
        ),
        (
            r#"read -r l; echo '{"type":"ok","id":9}'"#,
            "answers no open request",
        ),
        ("exit 1", "exit status 1"),
    ] {
        let error = driver(folder.path(), script).begin().await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn only_a_line_that_may_hold_an_answer_counts_as_unreadable() {
    for (line, is_unreadable) in [
        (r#"{"type":"ok","id":1,"value":nan}"#, true),
        (r#"{"type":"ok","value":1}"#, true),
        (r#"{"type":"done","id":1,"result":5}"#, true),
        (r#"the connection is "ok""#, false),
        ("connecting", false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let script = format!("{HELLO}{OPEN}read -r l; echo '{line}'; read -r l");
        let driver = driver(folder.path(), &script);
        assert!(matches!(asked(&driver, 1).await[..], [Completion::Info(_)]));

        let why = driver.unreadable_answer();
        assert_eq!(why.is_some_and(|it| it.contains(line)), is_unreadable);
    }
}
