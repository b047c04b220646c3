//! Tests `tribunal serve`, which shows runs as a local page.

use std::fs;
use std::io::BufReader;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::Value;

use crate::support::{Killed, TestFolder, address, fetch, said, spawn, tribunal};

/// Serves a folder with a run that has a verdict and a run that has none.
pub fn runs(folder: &Path) -> Killed {
    let judged = folder.join("runs/raft-0001-seed5");
    fs::create_dir_all(&judged).unwrap();
    let verdict = r#"{"command":"run","verdict":"invalid","system":"<b>raft</b>","seed":5,"nodes":3,
        "operations":{"ok":7,"fail":0,"info":1},"faults":[{"fault":"kill","effective":true}],
        "checks":[{"checker":"linearizability","verdict":"invalid","witness":{"explanation":"nothing fits"}}]}"#;
    fs::write(judged.join("verdict.json"), verdict).unwrap();
    let cut = folder.join("runs/raft-0002-seed6");
    fs::create_dir_all(&cut).unwrap();
    let campaign = "system = 'raft'\nseed = 6\nworkload = 'local-reads'\nset = ['batch=<b>']\n";
    fs::write(cut.join("campaign.toml"), campaign).unwrap();
    let event =
        r#"{"index":0,"time":5000000000,"process":1,"type":"ok","f":"read","key":1,"value":2}"#;
    // The last line is incomplete.
    fs::write(cut.join("history.jsonl"), format!("{{}}\n{event}\n{{\"ind")).unwrap();
    fs::write(folder.join("secret"), "outside").unwrap();
    symlink(folder.join("secret"), judged.join("link")).unwrap();
    let runs = folder.join("runs");
    Killed(spawn(&["serve", runs.to_str().unwrap(), "--address", "0"]))
}

#[test]
fn runs_are_served_and_nothing_outside_of_their_folder() {
    let folder = TestFolder::new();
    let mut served = runs(folder.path());
    let mut stderr = BufReader::new(served.0.stderr.take().expect("a pipe"));
    let address = address(&mut stderr);
    let (_, rows) = fetch(&address, "/runs.json", "");
    let rows: Value = serde_json::from_str(&rows).unwrap();
    let field = |name: &str| [&rows[0][name], &rows[1][name]];
    assert_eq!(field("name"), ["raft-0002-seed6", "raft-0001-seed5"]);
    assert_eq!(field("state"), ["no verdict", "invalid"]);
    assert_eq!(
        field("why"),
        ["1 ok, 0 fail, 0 info", "linearizability: nothing fits"]
    );
    assert_eq!(rows[0]["workload"], "local-reads");
    assert_eq!(rows[0]["settings"], serde_json::json!(["batch=<b>"]));
    let (head, verdict) = fetch(&address, "/run/raft-0001-seed5/verdict.json", "");
    assert!(head.contains(" 200 ") && verdict.contains("nothing fits"));
    for outside in [
        "/run/../secret",
        "/run/%2e%2e/secret",
        "/run/raft-0001-seed5/link",
        "/run//etc/hostname",
        "/secret",
    ] {
        let (head, body) = fetch(&address, outside, "");
        assert!(
            head.contains(" 404 ") && !body.contains("outside"),
            "{outside}: {head}"
        );
    }
    let long = format!("A: {}\r\n", "x".repeat(70 << 10));
    let (head, why) = fetch(&address, "/runs.json", &long);
    assert!(head.contains(" 431 ") && why.contains("64 KiB"), "{head}");
    // A request under another host name, which resolves to this address, is refused.
    let (head, _) = fetch(&address, "/runs.json", "Host: runs.example\r\n");
    assert!(head.contains(" 403 "), "{head}");
}

#[test]
fn a_server_without_a_check_of_users_asks_for_its_token() {
    let folder = TestFolder::new();
    // This address leads to 127.0.0.1, but does not count as a loopback address.
    let words = ["serve", folder.path().to_str().unwrap(), "--address"];
    let mut served = Killed(spawn(&[&words[..], &["[::ffff:127.0.0.1]:0"]].concat()));
    let mut stderr = BufReader::new(served.0.stderr.take().expect("a pipe"));
    let url = said(&mut stderr, |line| {
        Some(line.split_once("http://")?.1.split(' ').next()?.to_owned())
    });
    let url = url.expect("it says where it listens");
    let (address, with_token) = url.split_at(url.find('/').unwrap());

    let (head, _) = fetch(address, with_token, "");
    let cookie = head.split_once("Set-Cookie: ").expect(&head).1;
    let cookie = cookie.split(';').next().unwrap();
    for (path, cookies, status) in [
        ("/runs.json", String::new(), " 403 "),
        ("/runs.json?token=0", format!("{cookie}0"), " 403 "),
        ("/runs.json", format!("theme=dark; {cookie}"), " 200 "),
    ] {
        let (head, _) = fetch(address, path, &format!("Cookie: {cookies}\r\n"));
        assert!(head.contains(status), "{path} {cookies}: {head}");
    }
}

#[test]
fn the_runs_of_crashes_are_listed_too() {
    let folder = TestFolder::new();
    let [ended, running, abandoned] = ["0001", "0002", "0003"].map(|number| {
        let run = folder.path().join(format!("my-store-{number}-crashes"));
        fs::create_dir(&run).unwrap();
        run
    });
    let report = r#"{"command":"crashes","verdict":"invalid","system":"my-store","seed":5,"disk":"ext4",
        "seconds":60,"workload":"set","set":["sync=0"],"cases":[{"says":"A lost write."}]}"#;
    fs::write(ended.join("crashes.json"), report).unwrap();
    let lock = fs::File::open(running).unwrap();
    lock.lock().unwrap();

    let mut served = Killed(spawn(&[
        "serve",
        folder.path().to_str().unwrap(),
        "--address",
        "0",
    ]));
    let mut stderr = BufReader::new(served.0.stderr.take().expect("a pipe"));
    let (_, text) = fetch(&address(&mut stderr), "/runs.json", "");
    let rows: Vec<Value> = serde_json::from_str(&text).unwrap();

    assert_eq!(rows.len(), 2, "{} has no row: {text}", abandoned.display());
    assert_eq!(
        [&rows[0]["state"], &rows[0]["system"]],
        ["running", "my-store"]
    );
    let fields = ["state", "workload", "why"].map(|name| &rows[1][name]);
    assert_eq!(fields, ["invalid", "set", "A lost write."]);
    assert_eq!(rows[1]["settings"][0], "sync=0");
    assert_eq!(rows[1]["faults"][0], "crashes (ext4)");
}

#[test]
fn a_path_that_is_not_a_folder_of_runs_is_refused_with_advice() {
    let done = tribunal(&["serve", "/nowhere/at/all"]);
    assert_eq!(done.code, 254);
    assert!(
        done.stderr.contains("creates a folder of runs"),
        "{}",
        done.stderr
    );
    let folder = TestFolder::new();
    let run = folder.path().join("raft-0001-seed1");
    fs::create_dir(&run).unwrap();
    fs::write(run.join("verdict.json"), "{}").unwrap();
    let done = tribunal(&["serve", run.to_str().unwrap()]);
    assert_eq!(done.code, 254);
    assert!(done.stderr.contains("`tribunal serve /"), "{}", done.stderr);
}
