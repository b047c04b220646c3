//! Tests systems of several services. `services.py` has their programs.

use std::fs;

use serde_json::{Value, json};

use crate::support::{self, Done, TestFolder};

pub const MANIFEST: &str = r#"
version = 1
name = "counters"
operations = ["increment", "read"]

[settings]
BUG = "none"

[service.store]
command = ["python3", "{here}/services.py", "store"]
ports = [6000]

[service.greeting]
command = ["python3", "{here}/services.py", "greet"]
depends-on = ["store"]
once = true

[service.app]
command = ["python3", "{here}/services.py", "app"]
environment = { BUG = "{set:BUG}" }
depends-on = ["greeting"]
nodes = 2
ports = [7000]

[service.worker]
command = ["python3", "{here}/services.py", "worker"]
depends-on = ["store"]
restarts = "on-failure"

[client]
command = ["python3", "{here}/services.py", "driver"]
"#;

/// A folder with a manifest and its programs.
struct Stack(TestFolder);

impl Stack {
    fn new(manifest: &str) -> Stack {
        let folder = TestFolder::new();
        fs::write(folder.path().join("system.toml"), manifest).unwrap();
        fs::write(
            folder.path().join("services.py"),
            include_str!("services.py"),
        )
        .unwrap();
        Stack(folder)
    }

    /// Runs the stack. `flags` are separated by spaces.
    fn run(&self, flags: &str) -> (Done, Value) {
        let folder = self.0.path().to_str().unwrap();
        let mut words = vec![
            "run", folder, "--out", folder, "--format", "json", "--seed", "1",
        ];
        words.extend(flags.split_whitespace());
        let done = support::tribunal(&words);
        let report = support::object(&done.stdout);
        (done, report)
    }

    fn refusal(&self, flags: &str) -> String {
        let (done, report) = self.run(flags);
        assert_eq!(done.code, 254, "{flags}: {}", done.stderr);
        report["error"].as_str().unwrap().to_owned()
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.path().join("latest").join(path)).unwrap()
    }
}

#[test]
fn flags_that_name_no_service_are_refused_with_the_alternatives() {
    let stack = Stack::new(MANIFEST);
    for (flags, expected) in [
        ("--targets stor", "did you mean `store`?"),
        ("--targets kill:greeting", "greeting runs only once"),
        (
            "--targets app-",
            "a target with `->` needs quotes in a shell",
        ),
        ("--targets app->ap", "there is no service or node `ap`"),
        ("--targets app->app-1", "different nodes at the two ends"),
        ("--targets store.leader", "[service.store] has no `leader`"),
        ("--targets kill:app->store", "a kill may hit"),
        (
            "--targets app-1,app.one",
            "either nodes of app by their names",
        ),
        ("--nodes ap=3", "the numbers are now app=2,store=1,worker=1"),
        ("--nodes app=63", "at most 64 nodes in all services"),
        ("--net proxy", "need a network of their own"),
    ] {
        let error = stack.refusal(flags);
        assert!(error.contains(expected), "{flags}: {error}");
    }
}

#[test]
fn each_service_has_its_own_contract() {
    let contract = "[service.store.contract]\nstands = { kill = \"none\" }\n[client]";
    let stack = Stack::new(&MANIFEST.replace("[client]", contract));
    let schedule = stack.0.path().join("faults.json");
    let kill = json!({ "at": "1s", "for": "1s", "fault": "kill", "targets": ["app", "store"] });
    fs::write(&schedule, json!({ "faults": [kill] }).to_string()).unwrap();

    let scheduled = format!("--schedule {}", schedule.display());
    for flags in [
        "--faults kill --targets store",
        "--targets kill:store,app",
        &scheduled,
    ] {
        let error = stack.refusal(flags);
        assert!(
            error.contains("store does not claim to survive the fault kill"),
            "{error}"
        );
    }
}

mod needs_switch {
    use super::*;

    fn failed_check(report: &Value) -> &Value {
        let mut checks = report["checks"].as_array().unwrap().iter();
        checks.find(|check| check["verdict"] == "invalid").unwrap()
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn services_have_their_names_and_every_edge_gets_faults() {
        let stack = Stack::new(MANIFEST);
        let (done, report) = stack.run("--nodes app=3 --faults kill,lost-answers");
        assert_eq!(done.code, 0, "{}{}", done.stdout, done.stderr);

        assert_eq!(
            report["services"][2]["nodes"],
            json!(["app-1", "app-2", "app-3"])
        );
        assert!(
            stack
                .read("nodes/greeting/log")
                .contains("the store says 1")
        );
        let history = stack.read("history.jsonl");
        assert!(history.contains(r#""node":"app-3""#) && !history.contains(r#""node":"store""#));

        // `depends-on` names `greeting`, and the virtual network has seen the other edges.
        let edges = report["edges"].as_array().unwrap().iter();
        let edges: Vec<_> = edges.map(|it| json!([it["from"], it["to"]])).collect();
        assert_eq!(
            json!(edges),
            json!([["app", "store"], ["greeting", "store"], ["worker", "store"]])
        );
        let schedule = stack.read("schedule.json");
        for targets in [
            r#""app->store""#,
            r#""worker->store""#,
            r#"["store"]"#,
            r#"["worker"]"#,
        ] {
            assert!(schedule.contains(targets), "{schedule}");
        }
        assert!(!schedule.contains("greeting"), "{schedule}");
        assert!(report["notes"].to_string().contains("worker was restarted"));
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_lost_answer_shows_a_blind_retry_and_the_run_can_be_repeated() {
        let stack = Stack::new(MANIFEST);
        let flags = "--set BUG=blind-retry --faults lost-answers --targets app->store --time 4s \
                     --fault-interval 2s";
        let (done, report) = stack.run(flags);
        assert_eq!(done.code, 1, "{}{}", done.stdout, done.stderr);
        assert_eq!(report["faults"][0]["targets"], json!(["app->store"]));

        let schedule = stack.read("schedule.json");
        let again = support::tribunal(&["replay", report["run"].as_str().unwrap()]);
        assert_eq!(again.code, 1, "{}", again.stderr);
        assert_eq!(stack.read("schedule.json"), schedule);
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_pool_that_never_reconnects_is_named_with_its_edge() {
        let stack = Stack::new(MANIFEST);
        let flags = "--set BUG=never-reconnects --faults kill --targets store --time 3s";
        let (done, report) = stack.run(flags);
        assert_eq!(done.code, 1, "{}{}", done.stdout, done.stderr);

        let check = failed_check(&report);
        assert_eq!(check["witness"]["services"], json!(["app"]));
        assert_eq!(check["witness"]["edges"], json!(["app->store"]));
        let cause = &check["circumstances"]["faults"][0]["says"];
        assert_eq!(cause, "store was killed", "{check}");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_worker_that_exits_under_a_fault_gets_advice_on_restarts() {
        let stack = Stack::new(&MANIFEST.replace("restarts = \"on-failure\"\n", ""));
        let (done, report) = stack.run("--faults kill --targets store --time 2s");
        assert_eq!(done.code, 1, "{}{}", done.stdout, done.stderr);

        let says = failed_check(&report)["says"].as_str().unwrap();
        assert!(
            says.starts_with("worker exited with code 1: `services.py, line "),
            "{says}"
        );
        assert!(
            says.contains("`restarts = \"on-failure\"` to [service.worker]"),
            "{says}"
        );
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_fault_on_an_edge_without_traffic_is_repeated_and_the_real_edges_are_named() {
        let stack = Stack::new(MANIFEST);
        let (done, report) = stack.run("--faults client-cut --targets app->worker --time 2s");
        assert_eq!(done.code, 2, "{}{}", done.stdout, done.stderr);

        let faults = report["faults"].as_array().unwrap();
        let schedule = stack.read("schedule.json");
        let held_ns =
            |it: &Value| it["healed_ns"].as_u64().unwrap() - it["began_ns"].as_u64().unwrap();
        let long = faults.iter().filter(|it| held_ns(it) >= 8_000_000_000);
        assert_eq!(long.count(), 2, "{schedule}");
        assert_eq!(schedule.matches("client-cut").count(), faults.len());
        let notes = report["notes"].to_string();
        let expected = "app never connected to worker; the connections were app->store";
        assert!(notes.contains(expected), "{notes}");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_service_may_end_some_seconds_after_a_disk_error() {
        let stack = Stack::new(MANIFEST);
        let schedule = stack.0.path().join("faults.json");
        let fault = json!({
            "at": "1s", "for": "2s", "fault": "disk-error", "call": "write", "targets": "store",
        });
        fs::write(&schedule, json!({ "faults": [fault] }).to_string()).unwrap();

        let (done, report) = stack.run(&format!("--schedule {} --time 12s", schedule.display()));
        assert_eq!(done.code, 0, "{}{}", done.stdout, done.stderr);
        let notes = report["notes"].to_string();
        assert!(notes.contains("store was restarted once"), "{notes}");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_node_is_restarted_when_what_it_depends_on_is_ready() {
        let stack = Stack::new(MANIFEST);
        let schedule = stack.0.path().join("faults.json");
        let kill = |at, lasts, targets| json!({ "at": at, "for": lasts, "fault": "kill", "targets": targets });
        let faults = [kill("1s", "1s", "app"), kill("1.5s", "3s", "store")];
        fs::write(&schedule, json!({ "faults": faults }).to_string()).unwrap();

        // The application exits if it starts without its store.
        let (done, _) = stack.run(&format!("--schedule {} --time 6s", schedule.display()));
        assert_eq!(done.code, 0, "{}{}", done.stdout, done.stderr);
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_service_that_does_not_start_is_shown_with_its_log() {
        let store = r#"["python3", "{here}/services.py", "store"]"#;
        let idle = "[\"sh\", \"-c\", \"echo no licence; exec sleep 600\"]\nlimits.start = \"2s\"";
        let error = Stack::new(&MANIFEST.replace(store, idle)).refusal("");
        assert!(
            error.contains("store was not ready within 2.0 s"),
            "{error}"
        );
        assert!(
            error.contains("nodes/store/log") && error.ends_with("no licence"),
            "{error}"
        );

        let worker = r#"["python3", "{here}/services.py", "worker"]"#;
        let failing = "[\"sh\", \"-c\", \"echo no module; exit 1\"]\nlimits.start = \"2s\"";
        let error = Stack::new(&MANIFEST.replace(worker, failing)).refusal("");
        assert!(
            error.contains("nodes/worker/log") && error.ends_with("no module"),
            "{error}"
        );

        let error = Stack::new(&MANIFEST.replace("\"greet\"", "\"grete\"")).refusal("");
        assert!(error.contains("`greeting` exited with code 1"), "{error}");
        assert!(error.contains("KeyError"), "{error}");
    }
}
