//! Tests `tribunal up`, and the commands that act on its system.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use crate::support::{self, Killed, TestFolder, node_processes, object};

/// A system that is up.
pub struct UpSystem {
    pub process: Killed,
    output: BufReader<ChildStdout>,
    /// The first line of the output of `up`.
    outline: Value,
    folder: TestFolder,
}

impl UpSystem {
    /// Starts `up` in `folder`. `words` are separated by spaces.
    pub fn start_in(folder: TestFolder, words: &str) -> UpSystem {
        let mut command = support::command(&["up", "--until-eof", "--format", "json"]);
        command.args(words.split(' ')).current_dir(&folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.stderr(Stdio::null()).spawn().unwrap();

        let mut output = BufReader::new(process.stdout.take().unwrap());
        let outline = next_object(&mut output);
        assert!(outline["nodes"].is_array(), "{outline}");
        UpSystem {
            process: Killed(process),
            output,
            outline,
            folder,
        }
    }

    pub fn raft(flags: &str) -> UpSystem {
        let words = format!("raft --nodes 3 {flags}");
        UpSystem::start_in(TestFolder::new(), words.trim_end())
    }

    /// Runs a command in the same folder, so that it needs no `--run`.
    pub fn ask(&self, words: &str) -> (i32, Value) {
        let mut command = support::command(&["--format", "json"]);
        command.args(words.split(' ')).current_dir(&self.folder);
        let done = support::done(&command.output().unwrap());
        (done.code, object(&done.stdout))
    }

    /// Runs a command that must succeed, and returns its first fault.
    pub fn fault(&self, words: &str) -> Value {
        let (code, answer) = self.ask(words);
        assert_eq!(code, 0, "{words}: {answer}");
        answer["faults"][0].clone()
    }

    fn refusal(&self, words: &str) -> String {
        let (code, answer) = self.ask(words);
        assert_eq!(code, 254, "{words}: {answer}");
        answer["error"].as_str().unwrap().to_owned()
    }

    /// Sends a line to a node. The response is empty if the connection breaks.
    pub fn send(&self, node: &str, line: &str) -> String {
        let (_, port) = self.ask(&format!("port {node}"));
        let port = port["port"].as_u64().unwrap() as u16;
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .unwrap();

        let mut answer = String::new();
        let _ = writeln!(stream, "{line}");
        let _ = BufReader::new(stream).read_line(&mut answer);
        answer.trim().to_owned()
    }

    pub fn run(&self) -> PathBuf {
        self.outline["run"].as_str().unwrap().into()
    }

    /// Waits for more writes than can be open already, so that the run says something about the
    /// current faults.
    fn await_writes(&self) {
        const OPEN_WRITES_MAX: usize = 30;

        let history = self.folder.path().join(self.run()).join("history.jsonl");
        let count_writes = || {
            let text = fs::read_to_string(&history).unwrap();
            text.matches(r#""type":"ok","f":"write""#).count()
        };

        let enough = count_writes() + OPEN_WRITES_MAX;
        assert!(support::until(Duration::from_secs(60), || count_writes() >= enough));
    }

    /// Waits for `up` to end, and returns its exit code and its last line.
    pub fn await_end(&mut self) -> (i32, Value) {
        let report = next_object(&mut self.output);
        (self.process.0.wait().unwrap().code().unwrap(), report)
    }
}

fn next_object(output: &mut impl BufRead) -> Value {
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    object(&line)
}

mod needs_languages {
    use super::*;

    const SERVER: &str = r#"
        const [address, data] = process.argv.slice(2);
        require("net").createServer((client) => client.on("error", () => {}).on("data", (line) => {
            require("fs").appendFileSync(`${data}/journal`, line);
            client.end("done\n");
        })).listen(7300, address);
    "#;

    const MANIFEST: &str = r#"
        version = 1
        name = "journal"
        nodes = 1

        [node]
        command = ["node", "{here}/server.cjs", "{address}", "{data}"]
        ports = [7300]
    "#;

    #[test]
    #[ignore = "needs Node.js: run by .ci/run all"]
    fn node_js_loses_power_although_it_asks_for_io_uring() {
        let folder = TestFolder::new();
        fs::write(folder.path().join("system.toml"), MANIFEST).unwrap();
        fs::write(folder.path().join("server.cjs"), SERVER).unwrap();
        let journal = UpSystem::start_in(folder, "system.toml");

        assert_eq!(journal.send("n1", "milk"), "done");
        let lost = journal.fault("fault power-loss n1 --for 0s");
        assert_eq!(
            lost["evidence"]["facts"]["n1_lost"],
            json!(["journal is gone"])
        );
    }
}

mod needs_switch {
    use super::*;

    fn start_stack(flags: &str) -> UpSystem {
        let folder = TestFolder::new();
        fs::write(folder.path().join("system.toml"), crate::services::MANIFEST).unwrap();
        fs::write(
            folder.path().join("services.py"),
            include_str!("services.py"),
        )
        .unwrap();
        UpSystem::start_in(folder, format!("system.toml {flags}").trim_end())
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_cut_lies_between_its_two_services_and_a_failure_is_on_the_page() {
        let stack = start_stack("");
        assert_eq!(stack.send("app-1", "increment a"), "1");

        stack.fault("fault client-cut app-1 store");
        assert_eq!(stack.send("app-1", "read a"), "unknown");
        assert_eq!(stack.send("app-2", "read a"), "1");
        let cut = stack.fault("heal");
        assert!(
            cut["evidence"]["facts"]["bytes_held"].as_u64() > Some(0),
            "{cut}"
        );
        assert_eq!(stack.send("app-1", "read a"), "1");

        stack.fault("fault late-answers app store --strength 1s --optional");
        assert!(
            stack
                .refusal("fault kill store.leader")
                .contains("reports the role")
        );
        assert!(stack.refusal("fault delay store").contains("is in the way"));

        let (code, report) = stack.ask("down --failed <b>counted-twice");
        assert_eq!((code, &report["replay"]), (1, &json!("")), "{report}");
        let page = fs::read_to_string(stack.run().join("report.html")).unwrap();
        assert!(page.contains("counted-twice") && !page.contains("<b>counted"));
        assert!(
            stack
                .refusal("replay tribunal-runs/latest")
                .contains("clients of this run were your own")
        );
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_fault_without_effect_makes_the_run_unknown_unless_it_is_optional() {
        for (flag, expected) in [("", 2), (" --optional", 0)] {
            let stack = start_stack("");
            // An effective fault of the same kind does not make up for a fault without effect.
            stack.fault("fault client-cut app-1 store");
            stack.send("app-1", "read a");
            stack.fault("heal");

            let (code, answer) = stack.ask(&format!("fault client-cut worker app --for 0s{flag}"));
            assert_eq!(code, expected, "{answer}");
            let (code, report) = stack.ask("down");
            assert_eq!(code, expected, "{report}");
        }
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_power_loss_takes_unsynced_writes_from_before_it_and_a_kill_does_not() {
        let stack = start_stack("");
        assert_eq!(stack.send("store", "increment a first"), "1");
        stack.fault("fault kill store --for 0s");
        assert_eq!(stack.send("store", "increment a second"), "2");

        let lost = stack.fault("fault power-loss store --for 0s");
        assert_eq!(
            lost["evidence"]["facts"]["store_lost"]
                .as_array()
                .unwrap()
                .len(),
            1
        );
        // Neither the restart nor the end of the start has synced anything.
        assert_eq!(stack.send("store", "read a -"), "0");
        assert_eq!(stack.send("store", "read of-greeting -"), "0");

        let without_files = stack.fault("fault power-loss app-1 --for 0s");
        assert!(
            without_files["says"]
                .as_str()
                .unwrap()
                .contains("no unsynced write was seen")
        );
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_fault_stays_until_its_own_heal_and_the_run_records_it() {
        let mut raft = UpSystem::raft("");
        let killed = raft.fault("fault kill n1");
        assert_eq!(
            (&killed["id"], &killed["in_place"]),
            (&json!(0), &json!(true))
        );
        assert_eq!(killed["effective"], true);
        raft.await_writes();
        raft.fault("fault pause n2");

        assert_eq!(raft.fault("heal 1")["healed"], true);
        let (_, listed) = raft.ask("fault");
        let in_place = [0, 1].map(|id| listed["faults"][id]["in_place"].clone());
        assert_eq!(in_place, [true, false]);

        let restarted = raft.fault("heal");
        assert!(
            restarted["says"]
                .as_str()
                .unwrap()
                .contains("n1 ready again")
        );
        let timed = raft.fault("fault kill leader --for 100ms");
        assert_eq!(
            (&timed["in_place"], &timed["healed"]),
            (&json!(false), &json!(true))
        );

        // `down` and `up` print the same report.
        let (code, report) = raft.ask("down");
        assert_eq!((code, report.clone()), raft.await_end());
        assert_eq!(report["verdict"], "valid", "{report}");
        assert!(Path::new(raft.outline["page"].as_str().unwrap()).is_file());

        let schedule = object(
            &fs::read_to_string(raft.run().join("schedule.json"))
                .unwrap()
                .replace('\n', ""),
        );
        let kinds = [0, 1, 2].map(|id| schedule["faults"][id]["fault"].clone());
        assert_eq!(kinds, ["kill", "pause", "kill"]);
        assert_ne!(schedule["faults"][2]["for"], "0s");
        assert!(raft.refusal("heal").contains("is over"));
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_wrong_order_is_refused_and_leaves_no_trace() {
        let raft =
            UpSystem::raft("--net proxy --faults kill,pause,partition,loss,crash-at,client-cut");
        raft.fault("fault pause n1");

        for (words, expected) in [
            ("fault kil n1", "kill"),
            ("fault partition n1,n2,n3", "no node on the other side"),
            ("fault cut n1", "did you mean client-cut?"),
            ("fault client-cut n2 n3", "two ends only between services"),
            ("heal n1", "expected the number of a fault"),
            ("fault kill n9", "expected a node from n1 to n3"),
            ("fault kill n2 n3", "to hit both, write n2,n3"),
            ("fault kill n1", "fault 0, the pause of n1, is in the way"),
            (
                "fault kill n2 --strength 20%",
                "expected no `strength` in a kill",
            ),
            ("fault partition n2 n2", "have a node in common"),
            ("fault terminate n2", "start it again with terminate too"),
            ("fault loss n2", "needs a virtual network"),
            ("fault crash-at n2", "works only in a schedule"),
            ("heal 1", "there is no fault 1"),
            ("port n9", "there are n1, n2, n3"),
            ("down --run elsewhere", "no system is up in elsewhere"),
        ] {
            let error = raft.refusal(words);
            assert!(error.contains(expected), "{words}: {error}");
        }
        assert_eq!(raft.ask("fault").1["faults"].as_array().unwrap().len(), 1);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn ctrl_c_and_a_closed_input_end_the_run_in_an_orderly_way() {
        for is_signalled in [true, false] {
            let mut raft = UpSystem::raft("");
            raft.fault("fault pause n1");
            raft.await_writes();
            let control = fs::metadata(raft.run().join("control")).unwrap();
            assert_eq!(control.permissions().mode() & 0o777, 0o700);

            if is_signalled {
                kill(Pid::from_raw(raft.process.0.id() as i32), Signal::SIGINT).unwrap();

                // The input closes while the run is being checked, which must not count as a second
                // Ctrl-C.
                let have_nodes_ended = || node_processes(raft.folder.path()).is_empty();
                assert!(support::until(Duration::from_secs(60), have_nodes_ended));
            }
            drop(raft.process.0.stdin.take());

            // `up` has no planned end, so nothing was cut short.
            let (code, report) = raft.await_end();
            assert_eq!(code, 0, "{report}");
            assert_eq!(report["faults"][0]["healed"], true, "{report}");
            assert!(report["seconds_to_recover"].is_number(), "{report}");
            assert_eq!(node_processes(raft.folder.path()), [0; 0]);
            assert!(!raft.run().join("control").exists());
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn among_several_systems_a_command_does_not_guess() {
        let first = UpSystem::raft("");
        let out = first.folder.path().join("tribunal-runs");
        let mut second = UpSystem::raft(&format!("--out {}", out.display()));
        assert!(
            first
                .refusal("fault pause n1")
                .contains("several systems are up")
        );

        // The second system is still the latest run.
        first.ask(&format!("down --run {}", second.run().display()));
        second.await_end();
        assert_eq!(first.fault("fault pause n1")["in_place"], true);
    }
}
