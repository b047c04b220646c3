//! Tests of users' own systems: creating them with `adapter new`, checking their adapters, and
//! running them.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use crate::support::{
    Killed, TestFolder, command, done, has_switch, is_invalid, json, json_until, spawn, tribunal,
    until,
};

/// Creates the small system that comes with the program, in a folder.
fn sample(folder: &Path) -> PathBuf {
    crate::support::slots::take_slot();
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_tribunal"));
    let done = command
        .args(["adapter", "new", "mine"])
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(done.status.success(), "{done:?}");
    folder.join("mine")
}

fn edited(system: &Path, from: &str, to: &str) {
    let file = system.join("system.toml");
    let text = fs::read_to_string(&file).unwrap();
    assert!(text.contains(from), "{text}");
    fs::write(file, text.replacen(from, to, 1)).unwrap();
}

fn run(system: &Path, flags: &[&str]) -> (i32, Value, String) {
    let (system, out) = (system.to_str().unwrap(), system.join("runs"));
    json(
        &[
            &["run", system, "--seed", "1", "--out", out.to_str().unwrap()],
            flags,
        ]
        .concat(),
    )
}

fn refutes_separate_nodes(net: &str) {
    let folder = TestFolder::new();
    let system = sample(folder.path());
    edited(&system, "\"{node}\"", "\"n1\"");
    let flags = [
        "--time",
        "60s",
        "--faults",
        "none",
        "--net",
        net,
        "--stop-on-invalid",
    ];

    let (code, said, stderr) = run(&system, &flags);
    assert_eq!(code, 1, "{stderr}");
    assert!(said["checks"][0]["witness"].is_object(), "{said}");
}

/// Repeats a fault until the system is refuted. The fault must have taken effect.
fn is_refuted_under(folder: &Path, system: &Path, fault: &str) {
    let schedule = folder.join("schedule.json");
    let faults = (0..20).map(|turn| format!(r#"{{"at": "{}.5s", {fault}}}"#, 3 * turn));
    let faults = faults.collect::<Vec<_>>().join(", ");
    fs::write(&schedule, format!(r#"{{"faults": [{faults}]}}"#)).unwrap();
    let schedule = schedule.to_str().unwrap();
    let flags = ["--time", "60s", "--schedule", schedule, "--stop-on-invalid"];
    let (code, said, stderr) = run(system, &flags);
    assert_eq!(code, 1, "{stderr}");
    let mut faults = said["faults"].as_array().unwrap().iter();
    assert!(faults.any(|fault| fault["effective"] == true), "{said}");
}

#[test]
fn a_workload_that_a_system_lacks_is_refused_with_what_it_lacks() {
    let folder = TestFolder::new();
    let system = sample(folder.path());
    let done = tribunal(&["run", system.to_str().unwrap(), "--workload", "set"]);
    assert_eq!(done.code, 254, "{}", done.stderr);
    let ends = "lacks add, which its driver must support; it supports register";
    assert!(done.stderr.trim_end().ends_with(ends), "{}", done.stderr);
}

/// Returns the number of processes whose command lines contain `place`.
fn processes_about(place: &str) -> usize {
    let folders = fs::read_dir("/proc").unwrap().flatten();
    let lines = folders.filter_map(|entry| fs::read(entry.path().join("cmdline")).ok());
    lines
        .filter(|line| String::from_utf8_lossy(line).contains(place))
        .count()
}

/// A script that controls nodes as an external tool would, with processes instead of containers.
const HOST: &str = r#"
cd "$(dirname "$0")"
mkdir -p data-"$2"
case $1 in
    start) python3 server.py "$2" "$3" "$4" data-"$2" >>"$2.log" 2>&1 & echo $! >"$2.pid" ;;
    stop) kill "$(cat "$2.pid")" ;;
    kill) kill -9 "$(cat "$2.pid")" ;;
    pause) kill -STOP "$(cat "$2.pid")" ;;
    resume) kill -CONT "$(cat "$2.pid")" ;;
esac
"#;

/// The sample's driver, with `fail` for every timeout. If it is `right`, a read precedes each
/// request, so that the read runs into a pause first.
const IMPATIENT_DRIVER: &str = r#"
import sys, tribunal_driver
serve, tribunal_driver.serve = tribunal_driver.serve, lambda *functions: None
import sample

def perform(connection, f, key, value):
    try:
        if "right" in sys.argv:
            sample.perform(connection, "read", key, None)
        return sample.perform(connection, f, key, value)
    except OSError as error:
        raise tribunal_driver.Failed(error)

serve(sample.connect, perform, sample.close)
"#;

/// Ends nodes that a failed test would leave.
struct Hosted(PathBuf);

impl Drop for Hosted {
    fn drop(&mut self) {
        for node in ["n1", "n2", "n3"] {
            let host = self.0.join("host.sh");
            let ended = std::process::Command::new("sh")
                .arg(host)
                .args(["kill", node])
                .stderr(std::process::Stdio::null())
                .status();
            drop(ended);
        }
    }
}

/// Creates the sample system with nodes that run under an external tool, at addresses that no other
/// test uses.
fn hosted(folder: &Path, subnet: u8) -> Hosted {
    let system = sample(folder);
    fs::write(system.join("host.sh"), HOST).unwrap();
    let [first, second] = (std::process::id() as u16).to_be_bytes();
    let nodes =
        [1, 2, 3].map(|node| format!("n{node} = \"127.{}.{second}.{node}\"", subnet + first % 50));
    let does =
        |what: &str| format!("{what} = [\"sh\", \"{{here}}/host.sh\", \"{what}\", \"{{node}}\"]\n");
    let commands = ["stop", "kill", "pause", "resume"].map(does).concat();
    let manifest = format!(
        r#"
version = 1
name = "mine"
operations = ["read", "write", "cas"]
[nodes]
{}
[node]
ports = [7000]
start = ["sh", "{{here}}/host.sh", "start", "{{node}}", "{{address}}", "{{peers}}"]
{commands}
[fault.nap]
install = ["sh", "-c", "echo {{node}} >>{{here}}/naps"]
heal = ["sh", "-c", "echo {{node}} awake >>{{here}}/naps"]
[client]
command = ["python3", "{{here}}/driver.py"]
"#,
        nodes.join("\n")
    );
    fs::write(system.join("system.toml"), manifest).unwrap();
    Hosted(system)
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn remote_nodes_get_their_faults_through_commands() {
        let folder = TestFolder::new();
        let Hosted(system) = &hosted(folder.path(), 100);
        let (code, said, stderr) = run(system, &["--time", "5s", "--fault-interval", "1500ms"]);
        assert_eq!(code, 0, "{}: {stderr}", said["checks"]);
        let faults = said["faults"].as_array().unwrap();
        for kind in ["kill", "pause", "nap"] {
            let mut struck = faults.iter().filter(|fault| fault["fault"] == kind);
            let shown = |fault: &Value| {
                let says = fault["evidence"]["says"].as_str().unwrap();
                fault["effective"] == true
                    && fault["healed"] == true
                    && says.contains("exited with 0")
            };
            assert!(struck.any(shown), "{kind}: {said}");
        }
        let naps = fs::read_to_string(system.join("naps")).unwrap();
        assert_eq!(naps.lines().count(), 2 * naps.matches("awake").count());
        // The nodes still hold the data of the first run; the second run uses other keys.
        let (code, said, stderr) = run(system, &["--time", "1s", "--faults", "none"]);
        assert_eq!(code, 0, "{stderr} {said}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_command_that_does_nothing_is_no_fault() {
        let folder = TestFolder::new();
        let Hosted(system) = &hosted(folder.path(), 150);
        edited(system, "\"{here}/host.sh\", \"kill\"", "\"-c\", \"exit 3\"");
        let (code, said, _) = run(system, &["--time", "2s", "--faults", "kill"]);
        assert_eq!(code, 2, "{said}");
        let reason = said["reason"].as_str().unwrap();
        assert!(reason.contains("exited with 3"), "{reason}");
        let flags = ["run", system.to_str().unwrap(), "--faults", "partition"];
        let refused = tribunal(&flags);
        assert_eq!(refused.code, 254);
        assert!(
            refused.stderr.contains("it has kill,pause,nap"),
            "{}",
            refused.stderr
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_driver_is_called_wrong_only_if_its_failed_write_takes_effect() {
        for (mode, code, expected) in [
            ("right", 0, "That is right if it had not sent the write"),
            ("wrong", 254, "but a later read returned its value"),
        ] {
            let folder = TestFolder::new();
            let system = sample(folder.path());
            fs::rename(system.join("driver.py"), system.join("sample.py")).unwrap();
            fs::write(system.join("driver.py"), IMPATIENT_DRIVER).unwrap();
            edited(&system, "/driver.py\"", &format!("/driver.py\", '{mode}'"));

            let (exit, report, stderr) = json(&["adapter", "check", system.to_str().unwrap()]);
            let said = format!("{report} {stderr}");
            assert_eq!(exit, code, "{said}");
            assert!(said.contains(expected), "{said}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_check_refuses_wrong_responses_and_keeps_their_history() {
        let folder = TestFolder::new();
        let system = sample(folder.path());
        edited(&system, "\"{node}\"", "\"n1\"");

        let mut check = command(&["adapter", "check", system.to_str().unwrap()]);
        let done = done(&check.env("TMPDIR", folder.path()).output().unwrap());
        assert_eq!(done.code, 254, "{}", done.stdout);
        assert!(
            done.stderr.contains("the responses are wrong"),
            "{}",
            done.stderr
        );

        let history = done.stderr.split_whitespace().last().unwrap();
        assert!(Path::new(history).is_file(), "{}", done.stderr);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_new_system_works_at_once() {
        let folder = TestFolder::new();
        let system = sample(folder.path());
        let (code, said, stderr) = json(&["adapter", "check", system.to_str().unwrap()]);
        assert_eq!(code, 0, "{stderr}");
        let steps = said["steps"].as_array().unwrap();
        let names: Vec<&str> = steps
            .iter()
            .map(|step| step["name"].as_str().unwrap())
            .collect();
        assert_eq!(
            names,
            ["start", "operations", "answers", "pause", "kill", "stop"]
        );
        let start = steps[0]["about"].to_string();
        assert!(start.contains("mine/server.py, modified "), "{start}");
        let (code, said, stderr) = run(
            &system,
            &[
                "--time",
                "4s",
                "--faults",
                "partition",
                "--fault-interval",
                "1500ms",
            ],
        );
        assert_eq!(code, 0, "{stderr}");
        assert!(
            said["faults"]
                .as_array()
                .unwrap()
                .iter()
                .all(|fault| fault["effective"] == true),
            "{said}"
        );
        assert_eq!(said["system"], "mine");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_run_says_why_it_has_no_partitions_and_no_leader() {
        let folder = TestFolder::new();
        let Hosted(system) = &hosted(folder.path(), 50);
        let file = system.join("system.toml");
        let text = fs::read_to_string(&file).unwrap();
        let (before, after) = text.split_once("[fault.nap]").unwrap();
        let (_, client) = after.split_once("[client]").unwrap();
        fs::write(&file, format!("{before}[client]{client}")).unwrap();
        let leader = r#"leader = { command = ["sh", "-c", "echo no such tool; exit 7"] }"#;
        edited(system, "[7000]", &format!("[7000]\n{leader}"));
        let (_, said, stderr) = run(system, &["--time", "1s"]);
        assert!(stderr.contains("this run has no partitions"), "{stderr}");
        let notes = said["notes"].to_string();
        assert!(notes.contains("exit status: 7: no such tool"), "{said}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_server_that_loses_its_last_write_when_it_is_killed_is_refuted() {
        let folder = TestFolder::new();
        let system = sample(folder.path());
        let server = system.join("server.py");
        let text = fs::read_to_string(&server).unwrap();
        // Each write brings only the previous write to the disk.
        let write = r#"journal.write(json.dumps([key, new]) + "\n")"#;
        let late = r#"journal.write(held.pop()); held.append(json.dumps([key, new]) + "\n")"#;
        let text = text.replacen(write, late, 1);
        let text = text.replacen("store, lock =", "held = [\"\"]\nstore, lock =", 1);
        assert!(text.contains(late) && text.contains("held ="), "{text}");
        fs::write(server, text).unwrap();
        let fault = r#""for": "0s", "fault": "kill", "quiet": true, "targets": ["n1"]"#;
        is_refuted_under(folder.path(), &system, fault);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_switch_either_works_or_is_refused_with_a_remedy() {
        let out = TestFolder::new();
        let flags = ["--net", "switch", "--time", "1s", "--faults", "none"];
        let out = ["--out", out.path().to_str().unwrap()];

        let (code, _, stderr) = json(&[&["run", "raft"], &flags[..], &out].concat());
        let is_refused = code == 254 && stderr.contains("try: ");
        assert_eq!(is_refused, !has_switch(), "{stderr}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn nodes_that_know_nothing_of_each_other_are_refuted() {
        refutes_separate_nodes("proxy");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_server_that_does_not_sync_is_refuted_by_a_power_loss() {
        let folder = TestFolder::new();
        let system = sample(folder.path());
        let server = system.join("server.py");
        let text = fs::read_to_string(&server).unwrap();
        let lines = text.lines().filter(|line| !line.contains("os.fsync"));
        fs::write(&server, lines.collect::<Vec<_>>().join("\n")).unwrap();
        let fault = r#""for": "600ms", "fault": "power-loss", "targets": ["n1"]"#;
        is_refuted_under(folder.path(), &system, fault);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_mistake_in_a_system_is_reported_with_its_place() {
        let folder = TestFolder::new();
        for (name, from, to, expected) in [
            (
                "field",
                "ports =",
                "port =",
                "system.toml:13:1: unknown field `port`",
            ),
            (
                "program",
                "\"python3\", \"{here}/server.py\"",
                "\"no-such-program\"",
                "`no-such-program` was not found",
            ),
            (
                "programs",
                "ports =",
                "programs = [\"no-such-server\"]\nports =",
                "`no-such-server` was not found",
            ),
            (
                "digest",
                "[node]",
                "[limits]\nsettle = '1s'\n[node]\ndigest = ['false']",
                "`digest` of n1 ",
            ),
            (
                "script",
                "server.py",
                "sever.py",
                "n1 exited with code 2 before the cluster served",
            ),
            (
                "driver",
                "driver.py",
                "river.py",
                "the driver ended with exit status 2: ",
            ),
            (
                "end",
                r#""python3", "{here}/server.py", "{node}", "{address}", "{peers}", "{data}""#,
                "'sh', '-c', 'python3 {here}/server.py {node} {address} {peers} {data} & \
             until [ -s {data}/journal ]; do sleep 0.01; done; exit 3'",
                "n1 exited with code 3; ",
            ),
        ] {
            let place = folder.path().join(name);
            fs::create_dir(&place).unwrap();
            let system = sample(&place);
            edited(&system, from, to);
            let mut check = command(&["adapter", "check", system.to_str().unwrap()]);
            // The files that an error points to are kept.
            let done = done(&check.env("TMPDIR", &place).output().unwrap());
            assert_eq!(done.code, 254, "{name}: {}", done.stderr);
            // Any of the nodes may be the first to end.
            let said = done
                .stderr
                .replace("n2 exited", "n1 exited")
                .replace("n3 exited", "n1 exited");
            assert!(said.contains(expected), "{name}: {said}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_server_that_trusts_the_time_of_day_is_refuted_by_a_clock_jump() {
        let folder = TestFolder::new();
        let system = sample(folder.path());
        edited(&system, ", \"cas\"", "");
        let server =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples/last-write-wins.py");
        fs::copy(server, system.join("server.py")).unwrap();
        let fault = r#""for": "2s", "fault": "clock", "clock": "jump +1h", "targets": ["n2"]"#;
        is_refuted_under(folder.path(), &system, fault);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_check_that_fails_stops_the_nodes_that_it_started() {
        let folder = TestFolder::new();
        let Hosted(system) = &hosted(folder.path(), 200);
        let text = fs::read_to_string(system.join("system.toml")).unwrap();
        let address = text
            .split('"')
            .find(|word| word.starts_with("127."))
            .unwrap();
        edited(
            system,
            "\"{here}/host.sh\", \"resume\"",
            "\"-c\", \"exit 3\"",
        );
        let check = tribunal(&["adapter", "check", system.to_str().unwrap()]);
        assert_eq!(check.code, 254, "{}", check.stdout);
        assert!(check.stderr.contains("exited with 3"), "{}", check.stderr);
        let is_gone = || TcpStream::connect((address, 7000)).is_err();
        assert!(until(Duration::from_secs(10), is_gone));
    }
}

/// Tests that need the virtual network, whose namespaces many containers forbid.
mod needs_switch {
    use super::*;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn our_own_nodes_live_on_a_switch_as_well() {
        let out = TestFolder::new();
        let out = out.path().to_str().unwrap();
        let flags = [
            "--net",
            "switch",
            "--time",
            "5s",
            "--faults",
            "partition,kill",
            "--seed",
            "1",
            "--out",
            out,
        ];
        let (code, said, stderr) = json(&[&["run", "raft"], &flags[..]].concat());
        assert_eq!(code, 0, "{stderr}");
        let faults = said["faults"].as_array().unwrap();
        // A fault that found no target had nothing to heal.
        let installed = faults.iter();
        let installed = installed.filter(|fault| fault["outcome"] == "installed");
        let installed: Vec<_> = installed.collect();
        assert!(installed.iter().any(|fault| fault["fault"] == "partition"));
        let healed = installed.iter().all(|fault| fault["healed"] == true);
        assert!(healed, "{said}");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_killed_harness_leaves_nothing_on_a_switch() {
        let folder = TestFolder::new();
        let system = sample(folder.path());
        let place = folder.path().to_str().unwrap();
        let flags = [
            "--net", "switch", "--time", "60s", "--faults", "none", "--out", place,
        ];
        let mut harness = Killed(spawn(
            &[&["run", system.to_str().unwrap()], &flags[..]].concat(),
        ));
        let limit = Duration::from_secs(30);
        // The driver, three nodes, and the harness itself.
        assert!(until(limit, || processes_about(place) >= 5));
        harness.0.kill().unwrap();
        harness.0.wait().unwrap();
        assert!(until(limit, || processes_about(place) == 0));
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn nodes_that_know_nothing_of_each_other_are_refuted() {
        refutes_separate_nodes("switch");
    }
}

/// Tests that need PostgreSQL. It refuses to run as root, and not every container can give it
/// another user.
mod needs_postgres {
    use super::*;

    #[test]
    #[ignore = "needs PostgreSQL, and a user other than root: run by .ci/run all"]
    fn postgres_is_judged_by_what_its_level_promises() {
        let folder = TestFolder::new();
        let system = "postgres-repeatable-read";
        let more = [
            "--workload",
            "write-skew",
            "--time",
            "2s",
            "--faults",
            "none",
        ];
        let out = ["--seed", "1", "--out", folder.path().to_str().unwrap()];
        let (code, said, stderr) = json(&[&["run", system][..], &more, &out].concat());
        assert_eq!(code, 0, "{stderr}");
        let about = said["checks"][0]["about"].to_string();
        assert!(about.contains("snapshot-isolation"), "{said}");
        let program = &said["program"];
        assert!(program["path"].as_str().unwrap().ends_with("/postgres"));
        assert!(program["version"].to_string().contains("(PostgreSQL) "));
    }
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn counters_locks_ids_and_logs_are_refuted_where_nodes_know_nothing_of_each_other() {
        let folder = TestFolder::new();
        let system = sample(folder.path());
        let server = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples/objects.py");
        fs::copy(server, system.join("server.py")).unwrap();
        let operations =
            r#"["increment", "read", "acquire", "release", "generate", "send", "poll"]"#;
        edited(&system, r#"["read", "write", "cas"]"#, operations);
        let run = |workload: &str, expected: i32| {
            let [system, out] = [&*system, folder.path()].map(|path| path.to_str().unwrap());
            let flags = ["--workload", workload, "--faults", "none", "--seed", "1"];
            let arguments = [&["run", system, "--out", out], &flags[..]].concat();
            let is_enough = |said: &Value| expected == 0 || is_invalid(said);
            let (code, said, stderr) = json_until(&arguments, ("--time", 1), is_enough);
            assert_eq!(code, expected, "{workload}: {stderr}{said}");
        };
        let all = ["lock", "log", "counter", "unique-ids"];
        all[..2].iter().for_each(|workload| run(workload, 0));
        edited(&system, "\"{node}\"", "\"n1\"");
        all.iter().for_each(|workload| run(workload, 1));
    }
}
