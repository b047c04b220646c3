//! Tests `tribunal verify` as a user types it.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::{TestFolder, done, json, object, tribunal};

const HEADER: &str = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;
const WRITE: &str = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":1,"process":0,"type":"ok","f":"write","value":1}
"#;

/// Creates a folder with one run, whose history is valid although the run was not.
fn runs() -> (TestFolder, String) {
    let out = TestFolder::new();
    let run = out.path().join("raft-0001-seed5");
    fs::create_dir(&run).expect("the folder is mine");
    let write = |name: &str, text: &str| fs::write(run.join(name), text).expect("it is mine");
    write("history.jsonl", &format!("{HEADER}\n{WRITE}"));
    let crashed = r#"{"command":"run","verdict":"invalid","checks":[
        {"checker":"linearizability","verdict":"valid","witness":null},
        {"checker":"crash","verdict":"invalid","witness":{}}]}"#;
    write("verdict.json", crashed);
    std::os::unix::fs::symlink("raft-0001-seed5", out.path().join("latest")).expect("a link");
    let path = out.path().to_string_lossy().into_owned();
    (out, path)
}

#[test]
fn the_verdict_of_the_run_is_shown_next_to_the_new_verdict() {
    let (_out, path) = runs();
    let run = format!("{path}/latest");
    let (code, report, stderr) = json(&["verify", &run]);
    assert_eq!(code, 0, "{stderr}");
    let recorded = &report["files"][0]["recorded"];
    assert_eq!(recorded["verdict"], "invalid");
    assert_eq!(recorded["checks"][1]["checker"], "crash");
    assert!(
        recorded["differs"].to_string().contains("crash invalid"),
        "{recorded}"
    );
    let human = tribunal(&["verify", &run]).stdout;
    assert!(
        human.contains("the verdict of the run is invalid (crash invalid)"),
        "{human}"
    );
    assert!(human.contains("in its run"), "{human}");
    let (_, report, _) = json(&["verify", &format!("{run}/history.jsonl")]);
    assert!(report["files"][0].get("recorded").is_none());
}

/// Verifies a log with an invocation and a completion for each call. A call has its operation, its
/// argument, and the fields of its completion. Returns the exit code and the output.
fn verify_calls(calls: &[(&str, &str, &str)]) -> (i32, String) {
    let mut text = String::new();
    for (f, argument, completion) in calls {
        let start = format!(r#"{{"process":0,"f":"{f}""#);
        text += &format!("{start},\"type\":\"invoke\",\"value\":{argument}}}\n");
        text += &format!("{start},{completion}}}\n");
    }

    let folder = TestFolder::new();
    let path = folder.path().join("calls.jsonl");
    fs::write(&path, text).expect("the folder is mine");
    let done = tribunal(&["verify", &path.to_string_lossy()]);
    (done.code, done.stdout + &done.stderr)
}

#[test]
fn a_dequeue_of_unknown_outcome_may_take_as_many_elements_as_it_asked_for() {
    let after_lost_dequeue = |asked| {
        verify_calls(&[
            ("enqueue", "1", r#""type":"ok","value":1"#),
            ("enqueue", "2", r#""type":"ok","value":2"#),
            ("enqueue", "3", r#""type":"ok","value":3"#),
            ("enqueue", "4", r#""type":"ok","value":4"#),
            ("dequeue", asked, r#""type":"info","value":null"#),
            ("dequeue", asked, r#""type":"ok","value":[4]"#),
            ("dequeue", asked, r#""type":"ok","value":[]"#),
        ])
    };

    for asked in ["3", "1000000000"] {
        let (code, output) = after_lost_dequeue(asked);
        assert_eq!(code, 0, "{output}");
    }
    for (asked, assumed) in [("2", "at most 2"), ("null", "at most 1")] {
        let (code, output) = after_lost_dequeue(asked);
        assert_eq!(code, 1, "{output}");
        assert!(output.contains(assumed), "{output}");
    }
}

#[test]
fn a_request_with_several_replayed_retries_is_one_operation() {
    let lost = r#""type":"info","value":1,"request_id":7"#;
    let replayed = r#""type":"ok","value":1,"request_id":7,"replayed":true"#;
    let then_read = |completion| {
        verify_calls(&[
            ("write", "2", r#""type":"ok","value":2,"request_id":6"#),
            ("write", "1", lost),
            ("write", "1", replayed),
            ("write", "1", replayed),
            ("read", "null", completion),
        ])
    };

    let (code, output) = then_read(r#""type":"ok","value":1"#);
    assert_eq!(code, 0, "{output}");
    let (code, output) = then_read(r#""type":"ok","value":2"#);
    assert_eq!(code, 1, "{output}");
}

#[test]
fn the_offset_next_to_a_polled_list_is_where_the_poll_began() {
    let folder = TestFolder::new();
    let path = folder.path().join("log.jsonl");
    for (polled, expected) in [(r#"[[0,"a"],[1,"b"]]"#, 0), (r#"[[1,"b"]]"#, 1)] {
        let lines = [
            r#"{"client":"p","op":"send","value":"a","offset":0,"start":1,"end":2}"#,
            r#"{"client":"p","op":"send","value":"b","offset":1,"start":3,"end":4}"#,
            &format!(
                r#"{{"client":"c","op":"poll","offset":0,"result":{polled},"start":5,"end":6}}"#
            ),
        ];
        fs::write(&path, lines.join("\n")).expect("the folder is mine");

        let done = tribunal(&["verify", &path.to_string_lossy()]);
        assert_eq!(done.code, expected, "{}{}", done.stdout, done.stderr);
    }
}

#[test]
fn a_history_that_lost_lines_proves_nothing() {
    let (_out, path) = runs();
    let verdict = Path::new(&path).join("latest/verdict.json");
    let counted = r#"{"verdict":"valid","checks":[],"operations":{"ok":3,"fail":1,"info":0}}"#;
    fs::write(verdict, counted).expect("it is mine");
    let (code, report, _) = json(&["verify", &format!("{path}/latest")]);
    let reason = report["files"][0]["reason"].to_string();
    assert_eq!(code, 2, "{report}");
    assert!(
        reason.contains("counted 4 operations, but its history has 1"),
        "{reason}"
    );
}

#[test]
fn one_file_that_cannot_be_read_leaves_the_others_judged() {
    let (_out, path) = runs();
    let run = format!("{path}/latest");
    let broken = Path::new(&path).join("broken.jsonl");
    fs::write(&broken, format!("{HEADER}\n?\n{WRITE}")).expect("the folder is mine");
    let files = [
        "verify",
        "/no/such/file",
        &run,
        broken.to_str().expect("a path"),
    ];
    let done = tribunal(&files);
    assert_eq!(done.code, 254, "{}", done.stderr);
    assert!(
        done.stdout.contains(&run) && !done.stdout.contains("verdict:"),
        "{}",
        done.stdout
    );
    assert!(
        done.stderr.contains("cannot read /no/such/file"),
        "{}",
        done.stderr
    );
    assert!(done.stderr.contains("broken.jsonl:2:"), "{}", done.stderr);
    assert!(
        done.stderr.contains("2 of 3 files could not be checked"),
        "{}",
        done.stderr
    );
    let (code, object, _) = json(&files);
    let of = |place: usize, field: &str| object["files"][place][field].clone();
    assert_eq!((code, object["files"].as_array().unwrap().len()), (254, 3));
    assert!(object["error"].is_string() && object["verdict"].is_null());
    assert_eq!(
        (of(0, "verdict"), of(0, "error").is_null()),
        ("valid".into(), true)
    );
    assert!(of(1, "error").is_string() && of(2, "error").is_string());
    // An invalid file decides the verdict, whatever became of the other files.
    let wrong = Path::new(&path).join("wrong.edn");
    fs::write(
        &wrong,
        EDN.replace(":ok, :f :read, :value nil", ":ok, :f :read, :value 7"),
    )
    .expect("the folder is mine");
    let (code, object, _) = json(&["verify", "/no/such/file", wrong.to_str().expect("a path")]);
    assert_eq!((code, &object["verdict"]), (1, &"invalid".into()));
    assert_eq!(object["files"].as_array().unwrap().len(), 2);
}

#[test]
fn an_object_tells_of_every_error() {
    for words in [
        &["run", "no-such-system"][..],
        &["verify", "--no-such-flag"],
    ] {
        let (code, object, stderr) = json(words);
        assert_eq!(
            (code, &object["command"]),
            (254, &words[0].into()),
            "{stderr}"
        );
        assert!(object["error"].is_string(), "{object}");
    }
}

/// Returns the exit code and the output for a history of these calls, with these flags.
fn said(calls: &[&str], flags: &[&str]) -> (i32, String) {
    let (_folder, path) = file("calls.json", &calls.join("\n"));
    let done = tribunal(&[&["verify", &path], flags].concat());
    (done.code, done.stdout + &done.stderr)
}

#[test]
fn an_ambiguous_history_gets_a_question() {
    // Writes of one value and reads of several are no register.
    let all = [
        r#"{"process":0,"f":"write","value":1,"start":1,"end":2}"#,
        r#"{"process":1,"f":"read","value":[1],"start":3,"end":4}"#,
    ];
    let (code, why) = said(&all, &[]);
    assert!(code == 0 && why.contains("checked as set"), "{why}");
    let missed = [all[0], &all[1].replace("[1]", "[]")];
    assert_eq!(said(&missed, &[]).0, 1);
    // A number next to the same number as text hides a stale read.
    let mixed = [
        r#"{"process":0,"f":"write","key":1,"value":5,"start":1,"end":2}"#,
        r#"{"process":1,"f":"read","key":"1","value":null,"start":3,"end":4}"#,
    ];
    let (code, why) = said(&mixed, &[]);
    assert!(code == 0 && why.contains("--as-numbers"), "{why}");
    assert_eq!(said(&mixed, &["--as-numbers", "--nil", "initial"]).0, 1);
    // A clock that runs back by minutes: in the order of the times, the read is stale.
    let event = |process: u64, kind: &str, f: &str, value: u64, seconds: u64| {
        let time = seconds * 1_000_000_000;
        format!(
            r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value},"time":{time}}}"#
        )
    };
    let back = [
        event(0, "invoke", "write", 1, 0),
        event(0, "ok", "write", 1, 10),
        event(1, "invoke", "read", 1, 300),
        event(1, "ok", "read", 1, 310),
        event(0, "invoke", "write", 2, 100),
        event(0, "ok", "write", 2, 110),
    ];
    let back: Vec<&str> = back.iter().map(String::as_str).collect();
    let (code, why) = said(&back, &[]);
    assert!(code == 2 && why.contains("--order time"), "{why}");
    assert_eq!(said(&back, &["--order", "file"]).0, 0);
    assert_eq!(said(&back, &["--order", "time"]).0, 1);
    // If the order does not affect the verdict, there is no question.
    assert_eq!(said(&back[..4], &[]).0, 0);
}

#[test]
fn equal_times_in_a_pipe_get_their_verdict() {
    let tied =
        "client,op,value,start,end\na,write,7,1,2\na,write,8,3,5\nb,read,7,3,5\nb,read,7,5,8\n";
    for (last_row, code) in [("a,read,8,5,9", 0), ("a,read,7,5,9", 1)] {
        let (reader, mut writer) = std::io::pipe().unwrap();
        std::io::Write::write_all(&mut writer, format!("{tied}{last_row}\n").as_bytes()).unwrap();
        drop(writer);

        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_tribunal"));
        let done = command
            .args(["verify", "-"])
            .stdin(reader)
            .output()
            .unwrap();
        assert_eq!(done.status.code(), Some(code), "{done:?}");
    }
}

#[test]
fn a_pipe_is_read_once_and_not_waited_for_too_long() {
    let folder = TestFolder::new();
    let path = folder.path().join("pipe");
    nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).expect("a pipe");
    let pipe = path.to_str().expect("a path");
    std::thread::scope(|scope| {
        scope.spawn(|| fs::write(pipe, stale("1")).expect("a reader"));
        assert_eq!(tribunal(&["verify", pipe]).code, 0);
    });
    // This end stays open until the verdict is there. It is opened for reading and writing, so that
    // it waits for no reader.
    let open = fs::File::options().read(true).write(true).open(pipe);
    let mut open = open.expect("a pipe");
    std::io::Write::write_all(&mut open, stale("1").as_bytes()).expect("it has room");
    let done = tribunal(&["verify", pipe, "--check-timeout", "200ms"]);
    let (code, said) = (done.code, done.stdout);
    assert!(code == 2 && said.contains("time limit of 200 ms"), "{said}");
}

#[test]
fn one_answer_is_taken_and_not_asked_for() {
    let increment = r#"{"process":0,"f":"increment","value":1,"start":1,"end":2}"#;
    let read =
        |value: &str| format!(r#"{{"process":1,"f":"read","value":{value},"start":3.5,"end":4}}"#);
    // One fraction makes all times seconds, and 1.0 is a whole number.
    let (code, why) = said(&[increment, &read("1.0")], &[]);
    assert!(code == 0 && why.contains("checked as counter"), "{why}");
    assert_eq!(said(&[increment, &read("0")], &[]).0, 1);
    let misspelt = increment.replace("increment", "wirte");
    let (code, why) = said(&[&misspelt], &[]);
    assert!(
        code == 254 && why.contains("did you mean `write`?"),
        "{why}"
    );
    // A table whose end column is not found would make anything valid.
    let endless = [increment, &read("0")].map(|call| call.replace("end", "gone"));
    let (code, why) = said(&[&endless[0], &endless[1]], &[]);
    assert!(code == 2 && why.contains("--field gone=end"), "{why}");
}

#[test]
fn a_folder_of_runs_is_refused_with_its_runs() {
    let (_out, path) = runs();
    let done = tribunal(&["verify", &path]);
    assert_eq!(done.code, 254, "{}", done.stderr);
    assert!(
        done.stderr
            .contains(&format!("try `tribunal verify {path}/latest`")),
        "{}",
        done.stderr
    );
    assert!(
        done.stderr.contains("runs here: latest, raft-0001-seed5"),
        "{}",
        done.stderr
    );
}

#[test]
fn the_traces_of_a_run_without_any_are_asked_for_in_vain() {
    let (_out, path) = runs();
    let asked = format!("{path}/latest/campaign.toml");
    fs::write(asked, "system = \"raft\"\n").expect("it is mine");
    let done = tribunal(&["verify", "--trace", &format!("{path}/latest")]);
    assert_eq!(done.code, 254, "{}", done.stderr);
    assert!(
        done.stderr.contains("try `tribunal run raft --trace`"),
        "{}",
        done.stderr
    );
    let done = tribunal(&["verify", "--trace", "--spec", "kv", &path]);
    assert_eq!(done.code, 254, "{}", done.stderr);
}

/// Returns a folder with this file in it, and the file's path.
fn file(name: &str, text: &str) -> (TestFolder, String) {
    let folder = TestFolder::new();
    let path = folder.path().join(name);
    fs::write(&path, text).expect("the folder is mine");
    let path = path.to_string_lossy().into_owned();
    (folder, path)
}

/// Returns the verdict of a file with these flags, and the format in which it was read.
fn verdict(path: &str, flags: &[&str]) -> (String, String) {
    let (_, report, stderr) = json(&[&["verify", path], flags].concat());
    let of = |field: &str| report["files"][0][field].as_str().map(str::to_owned);
    let both = of("verdict").zip(of("format"));
    both.unwrap_or_else(|| panic!("no verdict: {stderr}"))
}

/// Returns the error for a file that cannot be checked with these flags.
fn refused(path: &str, flags: &[&str]) -> String {
    let done = tribunal(&[&["verify", path], flags].concat());
    assert_eq!(done.code, 254, "{}{}", done.stdout, done.stderr);
    done.stderr
}

/// Returns the output for a file whose possible readings have different verdicts.
fn asked(path: &str, flags: &[&str]) -> String {
    let done = tribunal(&[&["verify", path], flags].concat());
    assert_eq!(done.code, 2, "{}{}", done.stdout, done.stderr);
    done.stdout
}

const EDN: &str = "{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value nil}
";

#[test]
fn a_read_of_nothing_means_what_the_dialect_says() {
    let (_folder, path) = file("history.edn", EDN);
    let is = |flags: &[&str], wanted: &str, format: &str| {
        let both = (wanted.to_owned(), format.to_owned());
        assert_eq!(verdict(&path, flags), both, "{flags:?}");
    };
    is(&[], "unknown", "edn");
    is(&["--nil", "initial"], "invalid", "edn");
    is(&["--nil", "unknown"], "valid", "edn");
    is(&["--from", "knossos"], "valid", "knossos");
    is(
        &["--from", "knossos", "--nil", "initial"],
        "invalid",
        "knossos",
    );
    is(&["--initial", "1", "--nil", "initial"], "valid", "edn");
    let human = tribunal(&["verify", &path, "--from", "edn"]).stdout;
    assert!(human.contains("read as"), "{human}");
    assert!(human.contains("--from edn --html refuted.html"), "{human}");
}

#[test]
fn a_cas_that_failed_means_what_the_dialect_says() {
    let log = "INFO  jepsen.util - 0\t:invoke\t:write\t3
INFO  jepsen.util - 0\t:ok\t:write\t3
INFO  jepsen.util - 1\t:invoke\t:cas\t[3 4]
INFO  jepsen.util - 1\t:fail\t:cas\t[3 4]
INFO  jepsen.util - 2\t:invoke\t:write\t5
INFO  jepsen.util - 2\t:info\t:write\t:timed-out
INFO  jepsen.util - 3\t:invoke\t:read\tnil
INFO  jepsen.util - 3\t:ok\t:read\t5
";
    let (_folder, path) = file("etcd.log", log);
    let is = |flags: &[&str], wanted: &str| {
        let both = (wanted.to_owned(), "porcupine-etcd".to_owned());
        assert_eq!(verdict(&path, flags), both, "{flags:?}");
    };
    is(&[], "valid");
    is(&["--failed-cas", "observed"], "invalid");
    is(&["--failed-cas", "fail"], "valid");
}

#[test]
fn flags_of_values_outrank_the_header_and_are_refused_where_they_say_nothing() {
    let header = HEADER.replace(
        '}',
        r#","initial":7,"nil":"unknown","failed_cas":"observed"}"#,
    );
    let read = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"read"}
{"index":1,"time":1,"process":0,"type":"ok","f":"read","value":VALUE}"#;
    let (_folder, path) = file(
        "h.jsonl",
        &format!("{header}\n{read}").replace("VALUE", "-1"),
    );
    let is = |flags: &[&str], wanted: &str| {
        assert_eq!(verdict(&path, flags).0, wanted, "{flags:?}");
    };
    is(&[], "invalid");
    is(&["--initial", "-1"], "valid");
    for (flags, about) in [
        (
            &["--failed-cas", "fail", "--level", "serializable"][..],
            "--failed-cas is about",
        ),
        (
            &["--failed-cas", "fail", "--spec", "register"],
            "--failed-cas is about",
        ),
        (&["--nil", "initial", "--spec", "bank"], "--nil is about"),
        (
            &["--initial", "1", "--spec", "local-reads"],
            "--initial is about",
        ),
        (&["--initial", "one"], "expected JSON such as"),
    ] {
        let why = refused(&path, flags);
        assert!(why.contains(about), "{flags:?}: {why}");
    }
}

/// Returns a history with a write, and then a read that returns `seen`.
fn stale(seen: &str) -> String {
    let read = r#"{"index":2,"time":2,"process":1,"type":"invoke","f":"read"}
{"index":3,"time":3,"process":1,"type":"ok","f":"read","value":"#;
    format!("{HEADER}\n{WRITE}{read}{seen}}}\n")
}

/// Returns a history of writes that are each read, and a last read of `seen`.
fn long_history(seen: u64) -> String {
    let mut calls = Vec::new();
    for value in 1..=2_000 {
        calls.extend([("write", value), ("read", value)]);
    }
    calls.push(("read", seen));

    let mut text = format!("{HEADER}\n");
    let events = calls
        .iter()
        .flat_map(|call| [("invoke", call), ("ok", call)]);
    for (index, (kind, (f, value))) in events.enumerate() {
        let value = ((kind, *f) != ("invoke", "read")).then_some(value);
        let event = serde_json::json!({
            "index": index, "time": index, "process": 0, "type": kind, "f": f, "value": value,
            "node": "n2",
        });
        text += &format!("{event}\n");
    }
    text
}

/// A file name with characters that a shell and a terminal would interpret.
const NASTY: &str = "-a $(touch OWNED) it's\u{1b}[2J\u{202e}.jsonl";

#[test]
fn a_line_to_type_again_does_the_same_whatever_a_file_is_called() {
    let (folder, _) = file(NASTY, &stale("7"));
    let typed = |line: &str| {
        let script = format!(
            "tribunal() {{ '{}' \"$@\"; }}; {line}",
            env!("CARGO_BIN_EXE_tribunal")
        );
        let mut shell = Command::new("bash");
        shell.args(["-c", &script, "bash", NASTY]);
        done(
            &shell
                .current_dir(folder.path())
                .output()
                .expect("there is a shell"),
        )
    };
    let first = typed(r#"tribunal verify --spec register --initial "\"';touch OWNED;'\"" -- "$1""#);
    assert_eq!(first.code, 1, "{}", first.stderr);
    let all = format!("{}{}", first.stdout, first.stderr);
    assert!(!all.contains(['\u{1b}', '\u{202e}']), "{all:?}");
    let again = first
        .stdout
        .lines()
        .find_map(|line| line.strip_prefix("again: "));
    let again = again.expect("it says what to type");
    let again = typed(&format!("{again} --format json"));
    assert_eq!(again.code, 1, "{}", again.stderr);
    let judged = &object(&again.stdout)["files"][0];
    assert_eq!(judged["file"], format!("./{NASTY}"));
    assert!(judged["witness"]["before"] == "';touch OWNED;'", "{judged}");
    assert!(!folder.path().join("OWNED").exists());
}

/// Returns the data that a page embeds.
fn drawn(page: &Path) -> serde_json::Value {
    let text = fs::read_to_string(page).expect("a page");
    assert!(text.starts_with("<!doctype html>"), "{text}");
    let data = text.split_once(r#"id="data">"#).expect("data").1;
    let data = data.split_once("</script>").expect("their end").0;
    serde_json::from_str(data).expect("the data are JSON")
}

#[test]
fn a_refuted_history_is_drawn_on_a_page() {
    let (folder, path) = file("h.jsonl", &stale(r#""</script>""#));
    let page = folder.path().join("h.html");
    let html = page.to_string_lossy().into_owned();
    let done = tribunal(&["verify", &path, "--html", &html]);
    assert_eq!(done.code, 1, "{}", done.stderr);
    let place = format!("\nreport:  {html}\nagain:");
    assert!(done.stdout.contains(&place), "{}", done.stdout);
    let data = drawn(&page);
    assert_eq!(data["operations"][0]["label"], "write 1");
    assert_eq!(data["operations"][1]["label"], r#"read -> "</script>""#);
    assert_eq!(data["witness"]["refuted"]["invoked"], 2);
    // Tribunal overwrites its own HTML report, and no other file.
    let (code, report, stderr) = json(&["verify", &path, "--html", &html]);
    assert_eq!(code, 1, "{stderr}");
    assert_eq!(report["files"][0]["page"], html.as_str());
    let why = refused(&path, &["--html", &path]);
    assert!(why.contains("was not written by tribunal"), "{why}");
    assert!(drawn(&page)["next"].to_string().contains("tribunal verify"));
    let why = refused(&path, &["--html", "/no/such/folder/h.html"]);
    assert!(
        why.contains("cannot write the HTML report /no/such"),
        "{why}"
    );
}

#[test]
fn a_bank_has_boxes_instead_of_lanes() {
    let read = "{:process 0, :type :invoke, :f :read} {:process 0, :type :ok, :f :read, :value {0 5, 1 16}}";
    let (folder, path) = file("bank.edn", read);
    let html = folder.path().join("h.html");
    let flags = ["--initial", r#"{"0":10,"1":10}"#, "--html"];
    let done = tribunal(&[&["verify", &path], &flags[..], &[&html.to_string_lossy()]].concat());
    assert_eq!(done.code, 1, "{}", done.stderr);
    let total = "A wrong total: a read found 21 in all accounts together, not 20.";
    assert!(done.stdout.contains(total), "{}", done.stdout);
    let data = drawn(&html);
    assert_eq!(data["explanation"], total);
    assert_eq!(data["operations"][0]["process"], 0);
}

#[test]
fn a_full_disk_leaves_the_page_that_was_there() {
    let (folder, path) = file("h.jsonl", &stale("2"));
    let page = folder.path().join("h.html");
    let html = page.to_string_lossy().into_owned();
    assert_eq!(tribunal(&["verify", &path, "--html", &html]).code, 1);
    let before = fs::read(&page).unwrap();
    // No file may be longer than 8 KiB.
    let full = r#"trap "" XFSZ; ulimit -f 8; "$0" "$@""#;
    let binary = env!("CARGO_BIN_EXE_tribunal");
    let mut shell = Command::new("bash");
    shell.args(["-c", full, binary, "verify", &path, "--html", &html]);
    let done = done(&shell.output().expect("there is a shell"));
    assert_eq!(done.code, 1, "{}", done.stderr);
    assert!(done.stdout.contains("verdict: invalid"), "{}", done.stdout);
    assert!(
        done.stderr.contains("cannot write the HTML report"),
        "{}",
        done.stderr
    );
    assert_eq!(fs::read(&page).unwrap(), before);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
}

#[test]
fn no_page_is_written_of_what_is_valid() {
    let (folder, path) = file("h.jsonl", &stale("1"));
    let page = folder.path().join("h.html");
    let done = tribunal(&["verify", &path, "--html", &page.to_string_lossy()]);
    assert_eq!(done.code, 0, "{}", done.stderr);
    assert!(done.stdout.contains("report:  none"), "{}", done.stdout);
    assert!(!page.exists());
}

#[test]
fn each_of_several_histories_has_its_own_page() {
    let (_runs, runs) = runs();
    let (_one, one) = file("h.jsonl", &stale("2"));
    let (other, same_name) = file("h.jsonl", &stale("3"));
    let run = format!("{runs}/latest");
    let pages = other.path().join("pages");
    let html = pages.to_string_lossy().into_owned();
    let (code, report, stderr) = json(&["verify", &one, &run, &same_name, "--html", &html]);
    assert_eq!(code, 1, "{stderr}");
    let page = |file: usize| report["files"][file]["page"].as_str();
    assert_eq!(page(0), pages.join("h.html").to_str());
    assert_eq!(page(1), None);
    assert_eq!(page(2), pages.join("h-2.html").to_str());
    let seen = |name: &str| drawn(&pages.join(name))["operations"][1]["seen"].clone();
    assert_eq!((seen("h.html"), seen("h-2.html")), ("2".into(), "3".into()));
    assert_eq!(fs::read_dir(&pages).expect("it was made").count(), 2);
}

#[test]
fn every_history_is_judged_by_what_its_operations_show() {
    let (_folder, path) = file(
        "bank.edn",
        "{:process 0, :type :invoke, :f :read, :value nil}
         {:process 0, :type :ok, :f :read, :value {0 5, 1 16}}",
    );
    // The first read gives the total, if nothing else does.
    assert_eq!(verdict(&path, &[]).0, "valid");
    let accounts = ["--initial", r#"{"0":10,"1":10}"#];
    assert_eq!(verdict(&path, &accounts).0, "invalid");

    let (_folder, path) = file(
        "kv.txt",
        "{:process 0, :type :invoke, :f :append, :key \"4\", :value \"ab\"}
{:process 0, :type :ok, :f :append, :key \"4\", :value \"ab\"}
{:process 1, :type :invoke, :f :get, :key \"4\", :value nil}
{:process 1, :type :ok, :f :get, :key \"4\", :value \"\"}\n",
    );
    let invalid = ("invalid".to_owned(), "porcupine-kv".to_owned());
    assert_eq!(verdict(&path, &[]), invalid);

    let (_folder, path) = file(
        "g1a.json",
        r#"[{"index":0,"process":0,"type":"invoke","value":[["append",1,1]]},
            {"index":1,"process":0,"type":"fail","value":[["append",1,1]]},
            {"index":2,"process":1,"type":"invoke","value":[["r",1,null]]},
            {"index":3,"process":1,"type":"ok","value":[["r",1,[1]]]}]"#,
    );
    let invalid = ("invalid".to_owned(), "json".to_owned());
    assert_eq!(verdict(&path, &[]), invalid);

    // One kind of lock may be taken again by its holder, and another kind may not.
    let twice = "{:process 0, :type :invoke, :f :acquire}\n{:process 0, :type :ok, :f :acquire}\n";
    let (_folder, path) = file("m.edn", &twice.repeat(2));
    let why = asked(&path, &[]);
    assert!(why.contains("--spec owned-mutex"), "{why}");
    assert!(!why.contains("cas-register"), "{why}");
}

#[test]
fn a_wrong_guess_of_the_format_can_be_overridden() {
    let (_folder, path) = file("history.txt", "[1] {}");
    let why = refused(&path, &[]);
    assert!(why.contains("history.txt:1:1: expected a line"), "{why}");
    assert!(
        why.contains("the format limo was a guess; choose another one with --from"),
        "{why}"
    );
    let why = refused(&path, &["--from", "edn"]);
    assert!(
        why.contains("history.txt:1:2: expected a map such as"),
        "{why}"
    );
    assert!(!why.contains("guess"), "{why}");
}

#[test]
fn a_history_is_the_same_in_another_format() {
    let (folder, path) = file("history.edn", EDN);
    let to = |name: &str| folder.path().join(name).to_string_lossy().into_owned();
    let lines = to("history.jsonl");
    let convert = [
        "convert", &path, "--from", "knossos", "--to", "jsonl", "--out", &lines,
    ];
    let (code, report, stderr) = json(&convert);
    assert_eq!((code, &report["events"]), (0, &4.into()), "{stderr}");
    // The header records what Knossos means by nil.
    assert_eq!(
        verdict(&lines, &[]),
        ("valid".to_owned(), "jsonl".to_owned())
    );
    let again = tribunal(&["convert", &lines, "--to", "edn"]);
    assert_eq!(again.code, 0, "{}", again.stderr);
    let edn = to("again.edn");
    fs::write(&edn, &again.stdout).expect("the folder is mine");
    assert_eq!(verdict(&edn, &[]), ("valid".to_owned(), "edn".to_owned()));
    // No file is overwritten, and stdout is either one object or a history.
    assert_eq!(tribunal(&convert).code, 254);
    assert_eq!(json(&["convert", &lines, "--to", "edn"]).0, 254);
}

/// A history of two clients that see the same two writes in different orders, and a client that
/// reads a value that was replaced before it began.
const DISAGREE: &str = r#"{:process 0, :type :invoke, :f :write, :key :x, :value 1}
{:process 0, :type :ok, :f :write, :key :x, :value 1}
{:process 1, :type :invoke, :f :write, :key :x, :value 2}
{:process 1, :type :ok, :f :write, :key :x, :value 2}
{:process 2, :type :invoke, :f :read, :key :x, :value nil}
{:process 2, :type :ok, :f :read, :key :x, :value 1}
{:process 2, :type :invoke, :f :read, :key :x, :value nil}
{:process 2, :type :ok, :f :read, :key :x, :value 2}
{:process 3, :type :invoke, :f :read, :key :x, :value nil}
{:process 3, :type :ok, :f :read, :key :x, :value 2}
{:process 3, :type :invoke, :f :read, :key :x, :value nil}
{:process 3, :type :ok, :f :read, :key :x, :value 1}
"#;

#[test]
fn weaker_properties_are_judged_by_their_names() {
    let (_folder, path) = file("history.edn", DISAGREE);
    for (spec, wanted) in [
        ("sequential", "invalid"),
        ("per-key-sequential", "invalid"),
        ("causal-convergence", "invalid"),
        ("causal-memory", "valid"),
        ("causal", "valid"),
        ("monotonic-writes", "invalid"),
        ("writes-follow-reads", "invalid"),
        ("monotonic-reads", "invalid"),
        ("read-your-writes", "valid"),
        ("k-atomicity", "invalid"),
        ("regular", "invalid"),
        ("safe", "invalid"),
    ] {
        let (code, report, stderr) = json(&["verify", &path, "--spec", spec]);
        let file = &report["files"][0];
        assert_eq!(file["verdict"], wanted, "{spec}: {stderr}");
        assert_eq!(code, i32::from(wanted == "invalid"));
        assert_eq!(
            (&file["spec"], &file["checker"]),
            (&spec.into(), &spec.into())
        );
        if wanted == "invalid" {
            assert_eq!(file["witness"]["property"], spec);
            let operations = &file["witness"]["operations"];
            assert!(operations[0]["process"].is_u64(), "{operations}");
            let human = tribunal(&["verify", &path, "--spec", spec]).stdout;
            assert!(
                human.contains(&format!("fails the check {spec}:")),
                "{human}"
            );
        }
    }
    let listed = tribunal(&["list", "specs"]).stdout;
    assert!(listed.contains("writes-follow-reads"), "{listed}");
}

#[test]
fn the_staleness_of_reads_is_reported() {
    let (_folder, path) = file("history.edn", DISAGREE);
    let judged = |flags: &[&str]| {
        let (_, report, _) = json(&[&["verify", &path, "--spec", "k-atomicity"], flags].concat());
        report["files"][0].clone()
    };
    let two = serde_json::json!({ "at_least": 2, "at_most": 2 });
    let stale = judged(&[]);
    assert_eq!(
        (&stale["verdict"], &stale["staleness"]),
        (&"invalid".into(), &two)
    );
    assert_eq!(stale["witness"]["staleness"], two);
    let allowed = judged(&["--staleness", "2"]);
    assert_eq!(
        (&allowed["verdict"], &allowed["staleness"]),
        (&"valid".into(), &two)
    );
    let typed = ["verify", &path, "--spec", "k-atomicity", "--staleness", "2"];
    let human = tribunal(&typed).stdout;
    assert!(human.contains("the smallest k is 2"), "{human}");
}

#[test]
fn flags_that_say_nothing_to_a_weaker_property_are_refused() {
    let (_folder, path) = file("history.edn", DISAGREE);
    for (flags, about) in [
        (
            &["--spec", "causal", "--staleness", "2"][..],
            "--staleness is about",
        ),
        (&["--staleness", "2"], "--staleness is about"),
        (
            &["--spec", "k-atomicity", "--staleness", "0"],
            "--staleness",
        ),
        (&["--spec", "sequentiel"], "did you mean `sequential`"),
    ] {
        let why = refused(&path, flags);
        assert!(why.contains(about), "{flags:?}: {why}");
    }
    let unread = DISAGREE.replace(":x, :value 2}", ":x, :value 1}");
    let (_folder, path) = file("history.edn", &unread);
    let typed = [
        "--spec",
        "sequential",
        "--nil",
        "initial",
        "--initial",
        "0",
        "--check-timeout",
        "9s",
    ];
    assert_eq!(verdict(&path, &typed).0, "valid");
    let append = DISAGREE.replace(":f :write", ":f :append");
    let (_folder, path) = file("history.edn", &append);
    let why = refused(&path, &["--spec", "causal"]);
    assert!(why.contains("an operation of registers"), "{why}");
}

#[test]
fn an_unknown_verdict_names_its_limit_and_the_flag_that_raises_it() {
    let (_folder, path) = file("history.edn", DISAGREE);
    let again = |typed: &[&str], reason: &str| {
        let done = tribunal(&[&["verify", &path], typed].concat());
        assert_eq!(done.code, 2, "{}", done.stdout);
        assert!(done.stdout.contains(reason), "{}", done.stdout);
        let again = done.stdout.lines().find(|line| line.starts_with("again:"));
        again.expect("what to type next").to_owned()
    };
    let time = again(
        &["--check-timeout", "1ns"],
        "the time limit of 1 ns was met",
    );
    assert!(
        time.contains("--check-timeout") && !time.contains("--check-memory"),
        "{time}"
    );
    let memory = again(
        &["--check-memory", "1B"],
        "the memory limit of 1 bytes was met",
    );
    assert!(
        memory.contains("--check-memory") && !memory.contains("--check-timeout"),
        "{memory}"
    );
    // The limit that was not reached stays as it was typed.
    let both = again(
        &["--check-timeout", "1ns", "--check-memory", "64MiB"],
        "the time limit",
    );
    assert!(both.contains("--check-memory 64MiB"), "{both}");
}

#[test]
fn ambiguous_reads_make_the_verdict_unknown_with_the_reason() {
    // Both clients wrote the same value, so the reads do not show which write they saw. No order of
    // all operations explains the read of nil.
    let repeated = DISAGREE.replace(":value 2}", ":value 1}").replacen(
        "{:process 3, :type :ok, :f :read, :key :x, :value 1}",
        "{:process 3, :type :ok, :f :read, :key :x, :value nil}",
        2,
    );
    let after = "{:process 3, :type :invoke, :f :write, :key :x, :value 1}
{:process 3, :type :ok, :f :write, :key :x, :value 1}
{:process 3, :type :invoke, :f :read, :key :x, :value nil}
{:process 3, :type :ok, :f :read, :key :x, :value nil}
";
    let (_folder, path) = file("history.edn", &format!("{repeated}{after}"));
    assert_eq!(verdict(&path, &["--spec", "read-your-writes"]).0, "invalid");
    let (code, report, _) = json(&["verify", &path, "--spec", "monotonic-reads"]);
    assert_eq!(code, 2);
    let reason = report["files"][0]["reason"].to_string();
    assert!(reason.contains("it is unclear which write"), "{reason}");
}

mod sweeps {
    use std::fmt::Write;
    use std::io::{BufReader, Read};

    use nix::sys::signal::{Signal, kill};
    use nix::unistd::Pid;

    use super::*;
    use crate::support::{object, said, start_telling};

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn ctrl_c_leaves_unknown_what_is_not_decided() {
        // Many operations at a time on a stack of few values.
        let (mut drawn, mut text) = (7_u64, String::new());
        let mut draw = |below: u64| {
            drawn = drawn
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (drawn >> 33) % below
        };
        for at in 0..4_000 {
            let (f, value, start) = (["push", "pop"][draw(2) as usize], draw(6), at * 10);
            let end = start + 300 + draw(400);
            let _ = writeln!(
                text,
                r#"{{"f":"{f}","value":{value},"start":{start},"end":{end}}}"#
            );
        }
        let (_folder, path) = file("calls.json", &text);
        let mut child = start_telling(&["verify", &path, "--spec", "stack"]);
        let mut stderr = BufReader::new(child.stderr.take().expect("a pipe"));
        let seen = said(&mut stderr, |line| {
            line.starts_with("checking ").then_some(())
        });
        seen.expect("it says what it does");
        kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).expect("it runs");
        let mut stdout = String::new();
        child
            .stdout
            .take()
            .expect("a pipe")
            .read_to_string(&mut stdout)
            .expect("an object");
        assert_eq!(child.wait().expect("it ends").code(), Some(2));
        let reason = object(&stdout)["files"][0]["reason"].to_string();
        assert!(reason.contains("it was interrupted"), "{reason}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_streamed_file_of_jepsens_gets_the_report_and_the_questions_of_a_whole_one() {
        let call = |f: &str, asked: &str, found: &str| {
            let line = |kind, value| {
                format!("{{:process 0, :type :{kind}, :f :{f}, :value [7 {value}]}}\n")
            };
            line("invoke", asked) + &line("ok", found)
        };
        let read = |found: &str| call("read", "nil", found);
        let middle = String::from_iter(
            (1..=1_500)
                .map(|it| it.to_string())
                .map(|it| call("write", &it, &it) + &read(&it)),
        );

        for (first, last, code) in [
            ("nil", "1500", 0),
            ("nil", "3", 1),
            ("nil", "nil", 2),
            ("-5", "1500", 2),
        ] {
            let (_folder, path) = file("long.edn", &(read(first) + &middle + &read(last)));
            let (found, streamed, _) = json(&["verify", &path]);
            let (_, whole, _) = json(&["verify", &path, "--order=file"]);

            assert_eq!(found, code, "{streamed}");
            for field in [
                "verdict",
                "spec",
                "because",
                "readings",
                "witness",
                "anomalies",
            ] {
                assert_eq!(
                    streamed["files"][0][field], whole["files"][0][field],
                    "{field}"
                );
            }
            assert_eq!(json(&["verify", &path, "--check-memory=1MB"]).0, code);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_known_violation_outlasts_the_memory() {
        let endless = format!(
            r#"{{"op":"write","start":1,"end":2,"value":[{}0]}}"#,
            "0,".repeat(1_000)
        );
        for (seen, code, verdict) in [(2_000, 2, "unknown"), (7, 1, "invalid")] {
            let (_folder, path) = file("long.jsonl", &long_history(seen));
            let script = r#"ulimit -d 150000; yes "$2" | "$0" verify "$1" - --format json"#;
            let mut shell = std::process::Command::new("sh");
            let done = shell
                .args([
                    "-c",
                    script,
                    env!("CARGO_BIN_EXE_tribunal"),
                    &path,
                    &endless,
                ])
                .output()
                .unwrap();

            let report = object(&String::from_utf8_lossy(&done.stdout));
            assert!(
                report["reason"].to_string().contains("out of memory"),
                "{report}"
            );
            assert_eq!(
                (done.status.code(), report["verdict"].as_str()),
                (Some(code), Some(verdict))
            );
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn registers_are_judged_in_less_memory_than_their_events_take() {
        let judge = |seen, flags: &[&str]| {
            let (_folder, path) = file("long.jsonl", &long_history(seen));
            let (code, mut report, _) = json(&[&["verify", &path], flags].concat());
            (code, report["files"][0].take())
        };
        // With `--order`, the events are read whole.
        let little = "--check-memory=2MB";
        assert_eq!(judge(2_000, &[little, "--order=file"]).0, 2);
        assert_eq!(judge(2_000, &[little]).0, 0);

        let (_, whole) = judge(7, &["--order=file"]);
        let (_, packed) = judge(7, &[]);
        for field in ["verdict", "operations", "witness", "kind", "says"] {
            assert_eq!(packed[field], whole[field], "{field}");
        }

        let (code, of_excerpt) = judge(7, &[little]);
        assert_eq!(code, 1);
        for field in ["witness", "kind", "says"] {
            assert_eq!(of_excerpt[field], whole[field], "{field}");
        }
    }
}

#[test]
fn snapshot_isolation_is_asked_of_transactions_and_of_banks() {
    let skew = r#"{"format":"tribunal-history","version":1,"workload":"list-append"}
{"index":0,"time":0,"process":0,"type":"invoke","f":"txn","value":[["r","x",null],["append","y",1]]}
{"index":1,"time":1,"process":1,"type":"invoke","f":"txn","value":[["r","y",null],["append","x",1]]}
{"index":2,"time":2,"process":0,"type":"ok","f":"txn","value":[["r","x",[]],["append","y",1]]}
{"index":3,"time":3,"process":1,"type":"ok","f":"txn","value":[["r","y",[]],["append","x",1]]}"#;
    let (_folder, path) = file("skew.jsonl", skew);
    let snapshots = ["--level", "snapshot-isolation"];
    assert_eq!(verdict(&path, &snapshots).0, "valid");
    let refuted = tribunal(&["verify", &path, "--level", "serializable"]).stdout;
    for says in ["write skew", "that hold: strong-snapshot-isolation"] {
        assert!(refuted.contains(says), "{refuted}");
    }
    let bank = r#"{"format":"tribunal-history","version":1,"workload":"bank","initial":{"a":1,"b":1}}
{"index":0,"time":0,"process":0,"type":"invoke","f":"read"}
{"index":1,"time":1,"process":0,"type":"ok","f":"read","value":{"a":1,"b":BALANCE}}"#;
    for (balance, expected) in [("1", "valid"), ("0", "invalid")] {
        let (_folder, path) = file("bank.jsonl", &bank.replace("BALANCE", balance));
        assert_eq!(verdict(&path, &snapshots).0, expected);
    }
}

#[test]
fn transactions_may_not_see_their_own_writes() {
    let text = "{:process 0 :type :invoke :f :txn :value [[:append 1 5] [:r 1 nil]]}\n\
                {:process 0 :type :ok :f :txn :value [[:append 1 5] [:r 1 []]]}\n";
    let header = r#"{"format":"tribunal-history","version":1,"workload":"list-append"}"#;
    let micros = |seen: &str| format!(r#"[["append",1,5],["r",1,{seen}]]"#);
    let event = |index: u64, kind: &str, seen: &str| {
        let value = micros(seen);
        format!(
            r#"{{"index":{index},"time":{index},"process":0,"type":"{kind}","f":"txn","value":{value}}}"#
        )
    };
    let (invoke, ok) = (event(0, "invoke", "null"), event(1, "ok", "[]"));
    for (name, text) in [
        ("h.edn", text.to_owned()),
        ("h.jsonl", format!("{header}\n{invoke}\n{ok}\n")),
    ] {
        let (_folder, path) = file(name, &text);
        assert_eq!(verdict(&path, &[]).0, "invalid", "{name}");
        assert_eq!(
            verdict(&path, &["--own-writes-unseen"]).0,
            "valid",
            "{name}"
        );
    }
    let (_folder, path) = file("r.jsonl", &format!("{HEADER}\n{WRITE}"));
    let why = refused(&path, &["--own-writes-unseen"]);
    assert!(why.contains("is about transactions"), "{why}");
}

#[test]
fn a_history_of_others_is_drawn_with_its_faults_if_it_has_times() {
    let folder = TestFolder::new();
    let drawn = |time: &dyn Fn(usize) -> usize| {
        let events = [
            ":invoke, :f :write, :value 1, :process 0",
            ":info, :f :start-partition, :value :halves, :process :nemesis",
            ":info, :f :stop-partition, :value nil, :process :nemesis",
            ":ok, :f :write, :value 1, :process 0",
        ];
        let lines = events
            .iter()
            .enumerate()
            .map(|(at, event)| format!("{{:type {event}, :time {}, :index {at}}}\n", time(at)));
        let history = folder.path().join("history.edn");
        fs::write(&history, lines.collect::<String>()).unwrap();
        json(&["report", history.to_str().unwrap()])
    };
    let (code, told, stderr) = drawn(&|at| at * 1_000_000);
    assert_eq!(code, 0, "{stderr}");
    let page = fs::read_to_string(told["page"].as_str().unwrap()).unwrap();
    let fault = r#""label":"partition halves","targets":["halves"],"from_ms":1.0,"until_ms":2.0"#;
    assert!(page.contains(fault), "{page}");
    let (code, told, _) = drawn(&|_| 0);
    assert_eq!(code, 254);
    assert!(
        told["error"]
            .as_str()
            .unwrap()
            .contains("a history with times")
    );
}

#[test]
fn a_register_that_may_have_begun_at_0_is_asked_about() {
    let text = "client,op,value,start,end\na,read,0,1,2\nb,write,5,3,4\na,read,5,5,6\n";
    let (_folder, path) = file("h.csv", text);
    let (code, judged, _) = json(&["verify", &path]);
    let reason = judged["files"][0]["reason"].as_str().unwrap_or_default();
    assert_eq!(code, 2, "{judged}");
    assert!(reason.contains("what the keys held at first"), "{reason}");
    let readings = &judged["files"][0]["readings"];
    let verdicts = [("--initial null", "invalid"), ("--initial 0", "valid")];
    for (place, (flags, verdict)) in verdicts.into_iter().enumerate() {
        let expected = serde_json::json!({ "flags": flags, "verdict": verdict });
        assert_eq!(readings[place], expected, "{readings}");
    }
    assert_eq!(verdict(&path, &["--initial", "0"]).0, "valid");
    assert_eq!(verdict(&path, &["--initial", "null"]).0, "invalid");
    // A history that is invalid under both readings is invalid.
    let (_folder, path) = file("h.csv", &format!("{text}a,read,0,7,8\n"));
    assert_eq!(verdict(&path, &[]).0, "invalid");
}

/// The column of clients is asked about only if the verdict depends on it.
#[test]
fn a_column_of_clients_may_have_any_name() {
    let lock = "user,op,status,start,end\na,acquire,ok,1,2\nb,release,ok,3,4\n";
    let register = "host,key,op,value,start,end\na,x,write,1,1,2\nb,x,read,1,3,4\n";
    let ends = "user,type,f,value\na,invoke,write,1\nb,invoke,read,\na,ok,write,1\nb,ok,read,1\n";
    let items = "client,item,op,value,start,end\na,pen,write,1,1,2\na,cup,write,2,3,4\n\
                 b,pen,read,1,5,6\nb,cup,read,2,7,8\n";
    let numbers = r#"{"Client":0,"Input":{"Op":1,"Value":5},"Call":1,"Return":2}"#;
    for (text, flags, wanted, says) in [
        (lock, "--spec owned-mutex", 254, "--field user=client"),
        (
            lock,
            "--spec owned-mutex --field user=client",
            1,
            "client b",
        ),
        (
            lock,
            "--spec owned-mutex --field user=none",
            254,
            "call it `client`",
        ),
        (lock, "--spec mutex --field user=none", 0, ""),
        (lock, "", 2, "--spec mutex"),
        (register, "--spec sequential", 254, "--field host=client"),
        (register, "--spec sequential --field host=client", 0, ""),
        (register, "", 0, ""),
        (ends, "", 254, "--field user=client"),
        (ends, "--field user=client", 0, ""),
        (items, "", 2, "--field item=key"),
        (items, "--field item=key", 0, ""),
        (numbers, "", 2, "--op 1=write"),
        (numbers, "--op 1=write", 0, ""),
        (numbers, "--op -1=write", 2, "--op=-1=write --op 1=read"),
    ] {
        let (_folder, path) = file("h", text);
        let flags = flags.split_whitespace();
        let words: Vec<&str> = ["verify", &path].into_iter().chain(flags).collect();
        let done = tribunal(&words);
        let said = done.stdout + &done.stderr;
        assert!(
            done.code == wanted && said.contains(says),
            "{words:?}: {said}"
        );
    }
    // A lock that gives out no token is not offered as a fenced lock.
    let (_folder, path) = file("h", lock);
    assert!(!asked(&path, &[]).contains("fenced-lock"));
}
