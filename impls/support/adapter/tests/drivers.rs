//! Tests the drivers that `tribunal adapter new` writes, against a server of a few lines.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tribunal_adapter::driver::{Driver, DriverClient};
use tribunal_adapter::skeleton::{self, Language};
use tribunal_adapter::{Client, CommandLine, Completion, Invocation};
use tribunal_histories::Value;

/// Finds the example driver's program. Cargo puts examples in the folder of the profile, but does
/// not promise how far below that folder a test lies.
fn built() -> PathBuf {
    let own = std::env::current_exe().unwrap();
    let mut programs = own.ancestors().map(|it| it.join("examples/driver"));
    let program = programs.find(|it| it.is_file());
    program.expect("`cargo test` builds it, or: cargo build --example driver")
}

/// Starts a server that responds over one connection, until a response leaves the outcome in doubt.
/// The drivers have a fixed port, so this returns an address at which that port is free.
fn serve() -> String {
    let bind = |host| TcpListener::bind((Ipv4Addr::new(127, 203, 77, host), 7000)).ok();
    let server = (1..255).find_map(bind).unwrap();
    let address = server.local_addr().unwrap().ip().to_string();
    std::thread::spawn(move || {
        for answers in [
            &[r#"{"ok":5}"#, r#"{"no":null}"#, r#"{"unknown":"busy"}"#][..],
            &[r#"{"ok":6}"#],
        ] {
            let (mut stream, _) = server.accept().unwrap();
            for answer in answers {
                let mut asked = String::new();
                BufReader::new(&stream).read_line(&mut asked).unwrap();
                let asked: serde_json::Value = serde_json::from_str(&asked).unwrap();
                assert_eq!(asked, serde_json::json!(["cas", 3, [1, 2]]));
                writeln!(stream, "{answer}").unwrap();
            }
        }
    });
    address
}

#[tokio::test]
async fn each_driver_reports_the_outcome_of_an_operation_and_keeps_its_connection() {
    let folder = tempfile::tempdir().unwrap();
    let python = folder.path().join("mine");
    skeleton::write(&python, "mine", Language::Python).unwrap();
    let script = python.join("driver.py").to_string_lossy().into_owned();
    for (program, arguments) in [(built(), vec![]), ("python3".into(), vec![script])] {
        let node = (1, serve());
        let command = CommandLine {
            program,
            arguments,
            environment: [].into(),
        };
        let places = (folder.path().to_owned(), folder.path().join("log"));
        let driver = Arc::new(Driver::new(command, places, [node.clone()].into(), 1));
        let mut client = DriverClient::new(driver, node, Duration::from_secs(120));
        let cas = Invocation {
            f: "cas".into(),
            key: Value::Int(3),
            value: Value::List(vec![Value::Int(1), Value::Int(2)]),
        };
        let mut said = Vec::new();
        for _ in 0..4 {
            said.push(client.invoke(&cas).await);
        }
        assert_eq!(
            said,
            [
                Completion::Ok(Value::Null),
                Completion::Refused("refused".into()),
                Completion::Info("busy".into()),
                Completion::Ok(Value::Null),
            ]
        );
    }
}
