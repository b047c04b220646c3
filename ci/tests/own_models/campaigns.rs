//! Tests the commands that run a system with a model or a checker of its own.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};
use tribunal_adapter::skeleton::MODEL_MISTAKE;

use crate::support::slots::take_whole_host;
use crate::support::{TestFolder, json, tribunal};

/// The system that `adapter new --model` writes.
struct Rooms(TestFolder);

impl Rooms {
    fn new() -> Rooms {
        let rooms = Rooms(TestFolder::new());
        let created = tribunal(&["adapter", "new", &rooms.path(""), "--model"]);
        assert_eq!(created.code, 0, "{}", created.stderr);

        // Tribunal supplies this helper.
        fs::remove_file(rooms.path("tribunal_driver.py")).unwrap();
        rooms
    }

    fn path(&self, name: &str) -> String {
        let path: PathBuf = self
            .0
            .path()
            .join("rooms")
            .join(name)
            .components()
            .collect();
        path.to_str().unwrap().to_owned()
    }

    fn edit(&self, name: &str, from: &str, to: &str) -> &Rooms {
        let text = fs::read_to_string(self.path(name)).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(self.path(name), text.replacen(from, to, 1)).unwrap();
        self
    }

    /// Runs a command on the system, with one node and a fixed seed.
    fn command(&self, name: &str, flags: &[&str]) -> (i32, Value, String) {
        let (system, out) = (self.path(""), self.path("runs"));
        let usual = [name, &system, "--seed", "1", "--nodes", "1", "--out", &out];
        json(&[&usual, flags].concat())
    }

    fn run_without_faults(&self) -> (i32, Value, String) {
        self.command("run", &["--faults", "none", "--time", "1s"])
    }

    fn adapter_check(&self) -> (i32, Value, String) {
        json(&["adapter", "check", &self.path(""), "--nodes", "1"])
    }

    fn verify_latest(&self, flags: &[&str]) -> (i32, Value, String) {
        json(&[&["verify", &self.path("runs/latest")], flags].concat())
    }

    fn events(&self) -> Vec<Value> {
        let text = fs::read_to_string(self.path("runs/latest/history.jsonl")).unwrap();
        let lines = text.lines().skip(1);
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    /// Makes `bookings` respond with the state of `seconds` seconds ago.
    fn cache_bookings(&self, seconds: &str) -> &Rooms {
        let cached = format!(
            "return next((old for at, old in past.get(day, [])[::-1] if at < time.time() - {seconds}), {{}})"
        );
        let remember = "    change(f, day, booking)\n    \
                        past.setdefault(day, []).append((time.time(), dict(days[day])))\n    return True";
        self.edit(
            "server.py",
            "import sys\n",
            "import sys\nimport time\npast = {}\n",
        )
        .edit("server.py", "return dict(guests)", &cached)
        .edit(
            "server.py",
            "    change(f, day, booking)\n    return True",
            remember,
        )
        .edit("model.py", "@read", "@read(stale=True)")
    }
}

fn error_of(report: &Value) -> &str {
    report["error"].as_str().unwrap_or_default()
}

const COUNTS_FINAL_READS: &str = "import sys
from tribunal_model import operations
if any(op.final and op.f == 'bookings' and op.outcome == 'ok' for op in operations(sys.argv[1])):
    print('The checker has seen a final read.')
    sys.exit(1)";

#[test]
fn a_checker_runs_next_to_a_built_in_workload() {
    let folder = TestFolder::new();
    let rooms = Rooms(folder);
    assert_eq!(tribunal(&["adapter", "new", &rooms.path("")]).code, 0);
    let table = "[workload.register]\ncheck = [\"sh\", \"-c\", \"echo too few; exit 2\", \"{history}\"]\n[client]";
    rooms.edit("system.toml", "[client]", table);

    let (code, report, stderr) = rooms.run_without_faults();
    assert_eq!(code, 2, "{report} {stderr}");
    assert_eq!(report["checks"][0]["verdict"], "valid");
    assert_eq!(report["reason"], "own-check: too few");

    let (code, report, _) = rooms.verify_latest(&[]);
    assert_eq!(code, 0);
    assert!(
        report["files"][0]["warning"]
            .to_string()
            .contains("--trust"),
        "{report}"
    );
    assert_eq!(rooms.verify_latest(&["--trust"]).0, 2);

    rooms.edit("system.toml", "workload.register", "workload.registre");
    let (code, report, _) = rooms.run_without_faults();
    assert!(
        code == 254 && error_of(&report).contains("no built-in workload"),
        "{report}"
    );
}

/// Returns the history of one day on which a kill brings a cancelled booking back. Other guests
/// come and go before the booking, and between the kill and the read that shows it.
fn history_with_kill(guests_before: usize, guests_after: usize) -> String {
    let call = |f: &str, argument: Value, answer: Value| {
        [("invoke", argument), ("ok", answer)].map(
            |(kind, value)| json!({"process": 0, "type": kind, "f": f, "key": 1, "value": value}),
        )
    };
    let visit = |room: &str, guest: usize| {
        let booking = json!({"room": room, "guest": format!("c{guest}")});
        ["book", "cancel"].map(|f| call(f, booking.clone(), true.into()))
    };
    let kill = json!({"process": "nemesis", "type": "info", "f": "kill", "fault": 0, "value": {"targets": ["n1"]}});

    let mut pairs = Vec::from_iter((0..guests_before).flat_map(|guest| visit("green", guest)));
    pairs.extend(visit("red", 0));
    pairs.push([kill.clone(), kill]);
    pairs.extend((0..guests_after).flat_map(|guest| visit("green", guest)));
    pairs.push(call("bookings", Value::Null, json!({"red": "c0"})));

    let header = json!({"format": "tribunal-history", "version": 1, "workload": "own:booking"});
    let mut text = format!("{header}\n");
    for (index, mut event) in pairs.into_iter().flatten().enumerate() {
        (event["index"], event["time"]) = (index.into(), index.into());
        text += &format!("{event}\n");
    }
    text
}

mod sweeps {
    use super::*;

    /// Returns rooms that mail a booking after `delay` seconds. Until then, `unmailed` of its day
    /// is 1.
    fn rooms_with_mail(delay: &str, settle: &str) -> Rooms {
        let unmailed = format!(
            "    if f == 'unmailed':\n        return int(time.time() < booked.get(day, 0) + {delay})\n    \
             if f == 'book':\n        booked[day] = time.time()\n    if f == \"bookings\":"
        );
        let promise = "@eventually\n    def unmailed(self):\n        return 0\n\n    @read";
        let limits = format!("[limits]\nsettle = '{settle}'\n[client]");

        let rooms = Rooms::new();
        rooms
            .edit(
                "server.py",
                "import sys\n",
                "import sys, time\nbooked = {}\n",
            )
            .edit("server.py", "    if f == \"bookings\":", &unmailed)
            .edit("model.py", "import read", "import eventually, read")
            .edit("model.py", "@read", promise)
            .edit("system.toml", "[client]", &limits);
        rooms
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_new_system_with_a_model_passes_every_step() {
        let (code, report, stderr) = Rooms::new().adapter_check();
        assert_eq!(code, 0, "{report} {stderr}");
        let operations = report["steps"][1]["about"].as_str().unwrap();
        assert!(
            operations.ends_with("book, bookings, cancel"),
            "{operations}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_stale_read_gets_time_to_become_current() {
        let rooms = Rooms::new();
        let (code, report, stderr) = rooms.cache_bookings("2").run_without_faults();
        assert_eq!(code, 0, "{report} {stderr}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_stale_read_must_become_current() {
        let rooms = Rooms::new();
        rooms.edit(
            "system.toml",
            "[client]",
            "[limits]\nsettle = '2s'\n[client]",
        );
        take_whole_host();
        let (code, report, stderr) = rooms.cache_bookings("1000").run_without_faults();

        let check = report["checks"][0].to_string();
        assert_eq!(code, 1, "{report} {stderr}");
        assert!(check.contains("It was a final read"), "{check}");
        assert_eq!(rooms.verify_latest(&["--trust"]).0, 1);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn an_eventual_read_is_repeated_until_it_is_right() {
        let rooms = rooms_with_mail("3", "60s");
        let (code, report, stderr) = rooms.run_without_faults();
        assert_eq!(code, 0, "{report} {stderr}");

        let events = rooms.events();
        let first = events.iter().position(|it| it["f"] == "unmailed").unwrap();
        assert!(events[first..].iter().all(|it| it["f"] != "book"));
        assert!(events[first..].iter().any(|it| it["value"] == 1));
        assert_eq!(rooms.verify_latest(&["--trust"]).0, 0);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn an_eventual_read_that_stays_wrong_is_a_violation_only_after_its_time() {
        let rooms = rooms_with_mail("1000", "2s");
        take_whole_host();
        let (code, report, stderr) = rooms.run_without_faults();
        assert_eq!(code, 1, "{report} {stderr}");
        let check = report["checks"][0].to_string();
        assert!(check.contains("was still 1 after "), "{report} {stderr}");
        assert!(check.contains("expected 0. If the system only"), "{check}");
        assert_eq!(rooms.verify_latest(&["--trust"]).0, 1);

        // A run that ends earlier leaves a prefix of this history.
        let text = fs::read_to_string(rooms.path("runs/latest/history.jsonl")).unwrap();
        let is_due = |line: &&str| line.contains("unmailed") && line.contains("\"final\"");
        let early: Vec<&str> = text.lines().take_while(|line| !is_due(line)).collect();
        assert!(early.iter().any(|line| line.contains("unmailed")));
        let (history, model) = (rooms.path("early.jsonl"), rooms.path("model.py"));
        fs::write(&history, early.join("\n") + "\n").unwrap();
        let done = tribunal(&["verify", &history, "--model", &model]);
        assert_eq!(done.code, 0, "{}{}", done.stdout, done.stderr);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn crashes_send_eventual_reads() {
        let rooms = rooms_with_mail("1000", "1s");
        // After a restart, no booking is ever mailed.
        let forgotten =
            "change(*json.loads(line))\n        booked[json.loads(line)[1]] = time.time()";
        rooms.edit("server.py", "change(*json.loads(line))", forgotten);
        let (_, report, stderr) = rooms.command("crashes", &FEW_CRASHES);

        let text = report.to_string();
        let is_excused = text.contains("missed its time limit, but");
        assert!(
            text.contains("was still 1") || is_excused,
            "{text} {stderr}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_edit_that_adapter_new_prints_is_found_after_a_kill() {
        let rooms = Rooms::new();
        rooms.edit("server.py", MODEL_MISTAKE[0], MODEL_MISTAKE[1]);
        let flags = [
            "--faults",
            "kill",
            "--fault-interval",
            "1s",
            "--time",
            "60s",
            "--stop-on-invalid",
        ];
        let (code, report, stderr) = rooms.command("run", &flags);
        assert_eq!(code, 1, "{report} {stderr}");

        let check = &report["checks"][0];
        let says = check["says"].as_str().unwrap();
        assert!(says.contains("but the model says"), "{says}");
        assert!(says.contains("n1 was killed in between."), "{says}");
        assert!(fs::exists(check["page"].as_str().unwrap()).unwrap());

        let (latest, out) = (rooms.path("runs/latest"), rooms.path("runs"));
        let (code, report, stderr) = json(&["replay", &latest, "--out", &out]);
        assert_eq!(code, 1, "{report} {stderr}");
    }

    /// The flags for a short `crashes`. The number of writes is odd, or each booking could be
    /// cancelled again.
    const FEW_CRASHES: [&str; 4] = ["--writes", "5", "--one-round", "--workload-only"];

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn crashes_find_a_missing_sync() {
        let rooms = Rooms::new();
        rooms.edit("server.py", "os.fsync(journal.fileno())", "pass");
        let (code, report, stderr) = rooms.command("crashes", &FEW_CRASHES);
        assert_eq!(code, 1, "{report} {stderr}");
        assert!(
            report.to_string().contains("but the model says"),
            "{report}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn crashes_wait_for_a_stale_read() {
        let rooms = Rooms::new();
        // For a second after each start, every day seems empty.
        let warming_up = "return dict(guests) if time.time() > started + 1 else {}";
        rooms
            .edit(
                "server.py",
                "import sys\n",
                "import sys\nimport time\nstarted = time.time()\n",
            )
            .edit("server.py", "return dict(guests)", warming_up)
            .edit("model.py", "@read", "@read(stale=True)");
        let (code, report, stderr) = rooms.command("crashes", &FEW_CRASHES);
        assert_eq!(code, 0, "{report} {stderr}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_checker_judges_clients_without_a_model() {
        let rooms = Rooms::new();
        fs::write(rooms.path("check.py"), COUNTS_FINAL_READS).unwrap();
        let check = "check = [\"python3\", \"{here}/check.py\", \"{history}\"]\nclient =";
        rooms.edit("system.toml", "model =", check);
        rooms.edit(
            "model.py",
            "serve(Day, client)",
            "serve(client=client, final_reads='bookings')",
        );

        let (code, report, stderr) = rooms.run_without_faults();
        assert_eq!(code, 1, "{report} {stderr}");
        let check = &report["checks"][0];
        assert_eq!(check["checker"], "own-check");
        assert_eq!(check["says"], "The checker has seen a final read.");
        assert_eq!(rooms.verify_latest(&["--trust"]).0, 1);
    }

    /// The counterexample on a busy key is not the smallest, or is too large to list. Either way,
    /// right responses come between the kill and the wrong response.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_kill_is_named_even_if_its_loss_shows_several_operations_later() {
        let rooms = Rooms::new();
        let (history, model) = (rooms.path("history.jsonl"), rooms.path("model.py"));
        for (before, after) in [(0, 40), (100, 1)] {
            fs::write(&history, history_with_kill(before, after)).unwrap();
            let done = tribunal(&["verify", &history, "--model", &model]);

            assert_eq!(done.code, 1, "{}{}", done.stdout, done.stderr);
            assert!(
                done.stdout.contains("n1 was killed in between."),
                "{}",
                done.stdout
            );
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_mistake_in_the_model_or_its_clients_ends_a_run_and_keeps_its_history() {
        for (from, to, words) in [
            (
                "del self.guests[room]",
                "del self.guests[guest]",
                "model.py:31: `cancel(room=",
            ),
            (
                "yield \"cancel\"",
                "yield \"cancle\"",
                "model.py:45: the client asks for `cancle`",
            ),
            (
                "    def cancel(",
                "    @__import__('tribunal_model').eventually\n    def cancel(self): pass\n    def _cancel(",
                "the client asks for `cancel`, which the model marks `eventually`",
            ),
            (
                "yield \"cancel\", booking",
                "yield \"cancel\", bokking",
                "model.py:45: NameError",
            ),
        ] {
            let rooms = Rooms::new();
            rooms.edit("model.py", from, to);
            let (code, report, _) = rooms.command("run", &["--faults", "none", "--time", "1h"]);
            let error = error_of(&report);
            assert!(code == 254 && error.contains(words), "{report}");
            assert!(error.contains("The history is kept") && !rooms.events().is_empty());
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_run_is_judged_again_only_on_request_and_by_the_model_that_it_kept() {
        let rooms = Rooms::new();
        fs::write(rooms.path("names.py"), "ROOMS = ['red', 'green']").unwrap();
        rooms.edit(
            "model.py",
            "ROOMS = [\"red\", \"green\", \"blue\"]",
            "from names import ROOMS",
        );
        let (code, report, stderr) = rooms.run_without_faults();
        assert_eq!(code, 0, "{report} {stderr}");

        // Both models would leave a mark if they were started.
        let mark = format!("open({:?}, 'w')\nserve(Day", rooms.path("started"));
        rooms.edit("runs/latest/workload/model.py", "serve(Day", &mark);
        rooms.edit("model.py", "serve(Day", &mark);
        let (code, report, _) = rooms.verify_latest(&[]);
        assert!(
            code == 254 && error_of(&report).contains("--trust"),
            "{report}"
        );
        assert!(!fs::exists(rooms.path("started")).unwrap());

        rooms.edit("model.py", "return False", "return None");
        assert_eq!(
            rooms.verify_latest(&["--model", &rooms.path("model.py")]).0,
            1
        );
        fs::remove_file(rooms.path("names.py")).unwrap();
        assert_eq!(rooms.verify_latest(&["--trust"]).0, 0);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_run_keeps_what_a_wrapper_needs_and_says_what_is_missing() {
        let rooms = Rooms::new();
        fs::create_dir(rooms.path("../lib")).unwrap();
        for (name, text) in [
            ("wrapper.sh", "exec sh \"$(dirname \"$0\")/inner.sh\""),
            (
                "inner.sh",
                "PYTHONPATH=../lib:$PYTHONPATH exec python3 model.py",
            ),
            (
                "../lib/names.py",
                "ROOMS = open('rooms.txt').read().split()",
            ),
            ("rooms.txt", "red green"),
        ] {
            fs::write(rooms.path(name), text).unwrap();
        }
        let table = "['sh', 'wrapper.sh']\nfiles = ['rooms.txt']";
        rooms
            .edit("system.toml", r#"["python3", "{here}/model.py"]"#, table)
            .edit(
                "model.py",
                "serve(Day",
                "from names import ROOMS\nserve(Day",
            );
        let (code, report, stderr) = rooms.command("run", &["--faults", "none", "--time", "2s"]);
        assert_eq!(code, 0, "{report} {stderr}");

        // Nothing but the folder of the run is left.
        let elsewhere = TestFolder::new();
        let run = elsewhere.path().join("run");
        fs::rename(fs::canonicalize(rooms.path("runs/latest")).unwrap(), &run).unwrap();
        drop(rooms);
        let verify = || json(&["verify", run.to_str().unwrap(), "--trust"]);
        let (code, report, _) = verify();
        assert_eq!(code, 0, "{report}");

        fs::remove_file(run.join("workload/rooms/rooms.txt")).unwrap();
        let (code, report, _) = verify();
        let error = error_of(&report);
        assert!(code == 254 && error.contains("rooms.txt"), "{report}");
        assert!(
            error.contains("`files` under [workload.booking]"),
            "{error}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_same_seed_draws_the_same_visits() {
        let rooms = Rooms::new();
        let rooms_by_guest = |seed: &str| {
            let (system, out) = (rooms.path(""), rooms.path("runs"));
            let flags = ["--nodes", "1", "--faults", "none", "--time", "500ms"];
            json(&[&["run", &system, "--seed", seed, "--out", &out], &flags[..]].concat());

            let events = rooms.events().into_iter();
            let bookings = events.filter(|it| it["type"] == "invoke" && it["f"] == "book");
            let pairs = bookings.map(|it| {
                (
                    it["value"]["guest"].to_string(),
                    it["value"]["room"].clone(),
                )
            });
            pairs.collect::<BTreeMap<_, _>>()
        };

        let [first, again, other] = ["1", "1", "2"].map(rooms_by_guest);
        let differences = |run: &BTreeMap<String, Value>| {
            let in_both = run
                .iter()
                .filter_map(|(guest, room)| Some((room, first.get(guest)?)));
            in_both.filter(|(one, other)| one != other).count()
        };
        assert_eq!(differences(&again), 0);
        assert!(differences(&other) > 0);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn adapter_check_says_first_that_model_and_system_disagree() {
        let rooms = Rooms::new();
        rooms.edit(
            "model.py",
            "return self.guests\n",
            "return list(self.guests.values())[:0]\n",
        );
        let (code, report, _) = rooms.adapter_check();
        let error = error_of(&report);
        assert!(
            code == 254 && error.starts_with("the model and the system disagree"),
            "{report}"
        );
        assert!(error.contains("`bookings()` returned {"), "{error}");

        // The error refers to the folder of its run, which therefore stays.
        let history = PathBuf::from(error.rsplit(' ').next().unwrap());
        fs::remove_dir_all(history.ancestors().nth(2).unwrap()).unwrap();
    }
}

mod needs_examples {
    use std::path::Path;

    use super::*;

    #[test]
    #[ignore = "needs the examples, which `cargo test` builds: run by .ci/run all"]
    fn the_model_in_rust_accepts_the_service_and_refutes_its_edit() {
        let model = Path::new(env!("CARGO_BIN_EXE_tribunal")).with_file_name("examples/model");
        let rooms = Rooms::new();
        rooms.edit(
            "system.toml",
            r#"["python3", "{here}/model.py"]"#,
            &format!("[{model:?}]"),
        );
        let (code, report, stderr) = rooms.run_without_faults();
        assert_eq!(code, 0, "{report} {stderr}");

        rooms.edit("server.py", "del guests[booking[\"room\"]]", "pass");
        assert_eq!(rooms.run_without_faults().0, 1);
    }
}
