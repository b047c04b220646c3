//! Tests runs in which one response is of a kind that no client expects.

use std::fs;

use super::histories::assert_ends;
use crate::support::{Done, TestFolder, tribunal};

const MANIFEST: &str = r#"version = 1
name = "odd"
nodes = 1
operations = ["increment", "read"]
[node]
command = ["python3", "{here}/node.py", "{address}"]
ports = [7000]
ready = { tcp = 7000 }
[client]
command = ["python3", "{here}/driver.py"]
[workload.tally]
model = ["python3", "{here}/model.py"]
"#;

const NODE: &str = "import socket, sys
server = socket.create_server((sys.argv[1], 7000))
while True: server.accept()";

/// A driver that keeps the counters itself, in a file that outlasts it, and gives one odd response
/// to a read.
const DRIVER: &str = "import json, os, threading, tribunal_driver
lock = threading.Lock()
def perform(_, f, key, value):
    with lock, open(os.path.join(os.path.dirname(__file__), f'{key}.count'), 'a') as file:
        if f == 'increment': file.write('1')
        count = file.tell()
        mark = __file__ + '.done'
        if f == 'read' and count > 0 and not os.path.exists(mark):
            open(mark, 'w').close()
            return 'ok', ANSWER
        return 'ok', count
tribunal_driver.serve(lambda _: None, perform, lambda _: None)";

const MODEL: &str = "from tribunal_model import *
class Tally:
    count = 0
    def increment(self): self.count += 1; return self.count
    @read
    def read(self): return self.count
def client(rng, name):
    yield 'increment'
    yield 'read'
serve(Tally, client)";

/// Returns the result of the run, and of `verify` on its folder.
fn run_with_answer(workload: &str, answer: &str) -> (Done, Done) {
    let folder = TestFolder::new();
    let driver = DRIVER.replace("ANSWER", answer);
    for (name, text) in [
        ("system.toml", MANIFEST),
        ("node.py", NODE),
        ("driver.py", &driver),
        ("model.py", MODEL),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }

    let system = folder.path().to_str().unwrap();
    let out = format!("{system}/runs");
    let flags = ["--faults", "none", "--time", "500ms", "--seed", "1"];
    let run = ["run", system, "--workload", workload, "--out", &out];
    let run = tribunal(&[&run[..], &flags].concat());
    (
        run,
        tribunal(&["verify", &format!("{out}/latest"), "--trust"]),
    )
}

#[test]
fn an_answer_that_does_not_fit_a_built_in_workload_is_named() {
    let (run, _) = run_with_answer("counter", "2**64 - 1");
    assert_ends(&run, 254, &["18446744073709551615"]);
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_number_of_any_kind_is_recorded_and_judged() {
        let (run, again) = run_with_answer("tally", "[0.5, 2**70 + 1, float('nan')]");
        let words = ["returned [0.5,1180591620717411303425,NaN]"];
        assert_ends(&run, 1, &words);
        assert_ends(&again, 1, &words);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn an_answer_that_cannot_be_read_makes_the_run_unknown() {
        let (run, _) = run_with_answer("tally", "b'odd'");
        assert_ends(&run, 2, &["an answer could not be read", "b'odd'"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn an_answer_that_the_driver_cannot_parse_makes_the_run_unknown() {
        let (run, _) = run_with_answer("tally", "json.loads('odd')");
        assert_ends(
            &run,
            2,
            &["an answer could not be read", "'odd' is no JSON"],
        );
    }
}
