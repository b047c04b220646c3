//! Tests that the drivers of `adapter new` distinguish an unreadable response from a missing
//! response.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::thread;

use tribunal_adapter::skeleton::Language;
use tribunal_adapter::{CommandLine, Completion};
use tribunal_histories::Value;

use super::drivers::RunningDriver;
use super::{TEMPLATES, program};

fn template_driver(language: Language) -> CommandLine {
    let mut command = program(language, "driver");
    match language {
        Language::Python => command.arguments = vec![format!("{TEMPLATES}/driver.py")],
        Language::JavaScript => command.arguments = vec![format!("{TEMPLATES}/js/driver.mjs")],
        Language::Rust => command.program.set_file_name("driver"),
        Language::Go => {
            let words = ["run", "-C", &format!("{TEMPLATES}/go"), "./driver"];
            command.arguments = words.map(str::to_owned).into();
        }
    }
    command
}

/// Responds to one request, and closes the connection. The drivers' port is fixed, so this returns
/// an address at which it was free.
fn serve_once(answer: String) -> String {
    let server = (1..255)
        .find_map(|host| TcpListener::bind((Ipv4Addr::new(127, 203, 78, host), 7000)).ok())
        .unwrap();
    let address = server.local_addr().unwrap().ip().to_string();

    thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        let mut request = String::new();
        BufReader::new(&stream).read_line(&mut request).unwrap();
        stream.write_all(answer.as_bytes()).unwrap();
    });
    address
}

/// Performs a read, which must end with `info`. Returns the reason why the run cannot be valid, if
/// there is one.
#[track_caller]
fn read_with_answer(language: Language, answer: &str) -> Option<String> {
    let address = serve_once(answer.to_owned());
    let mut running = RunningDriver::start_command(template_driver(language), &address);

    let completion = running.invoke("read", Value::Null);
    assert!(
        matches!(completion, Completion::Info(_)),
        "{answer}: {completion:?}"
    );
    running.driver.unreadable_answer()
}

test_in_js_and_go!(a_whole_answer_of_the_wrong_shape_is_reported, python, rust);
fn a_whole_answer_of_the_wrong_shape_is_reported(language: Language) {
    for answer in [
        r#"{"value":7}"#,
        "987654321",
        "null",
        "",
        r#"["ok"]"#,
        r#"{"no":7}"#,
    ] {
        let reason = read_with_answer(language, &format!("{answer}\n"));
        let shows_answer = reason.as_ref().is_some_and(|text| text.contains(answer));
        assert!(shows_answer, "{answer}: {reason:?}");
    }
}

test_in_js_and_go!(an_unknown_outcome_leaves_the_verdict_alone, python, rust);
fn an_unknown_outcome_leaves_the_verdict_alone(language: Language) {
    for answer in ["", r#"{"ok":"#, "98", "{\"unknown\":\"busy\"}\n"] {
        assert_eq!(read_with_answer(language, answer), None, "{answer}");
    }
}
