//! Tests `verify --model` and `--check`, and the Python helper.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Done, TestFolder, command, done};

const IMPORTS: &str = "from tribunal_model import *\n";

/// Runs `verify` on a file with this name and text, next to `model.py` with this source.
pub(super) fn verify_file(source: &str, (name, text): (&str, &str), flags: &[&str]) -> Done {
    let folder = TestFolder::new();
    fs::write(folder.path().join("model.py"), format!("{IMPORTS}{source}")).unwrap();
    fs::write(folder.path().join(name), text).unwrap();

    let mut verify = command(&[&["verify", name], flags].concat());
    let done = done(&verify.current_dir(&folder).output().unwrap());
    assert_eq!(
        fs::read_dir(&folder).unwrap().count(),
        2,
        "it leaves nothing behind"
    );
    done
}

/// Checks `[f, value, answer]` of one client after the other against the class `Model`. Without
/// `answer`, the outcome is unknown.
pub(super) fn verify(class: &str, operations: Value) -> Done {
    let mut text = String::new();
    for (operation, place) in operations.as_array().unwrap().iter().zip(0..) {
        let status = operation.get(2).map_or("timeout", |_| "ok");
        let record = json!({
            "client": place, "op": operation[0], "value": operation[1], "result": operation[2],
            "status": status, "start": 2 * place, "end": 2 * place + 1,
        });
        text += &format!("{record}\n");
    }
    let source = format!("{class}\nserve(Model)");
    verify_file(&source, ("history.jsonl", &text), &["--model", "model.py"])
}

#[track_caller]
pub fn assert_ends(done: &Done, code: i32, words: &[&str]) {
    let output = format!("{}{}", done.stdout, done.stderr);
    assert_eq!(done.code, code, "{output}");
    for word in words {
        assert!(output.contains(word), "no `{word}` in {output}");
    }
}

const SEATS: &str = "
class Model:
    def __init__(self): self.held = {}
    def hold(self, seat, customer): return self.held.setdefault(seat, customer) == customer
    @read
    def taken(self): return set(self.held)
";

#[test]
fn a_refutation_is_in_the_words_of_the_model() {
    let hold = |customer, answer| json!(["hold", { "seat": 1, "customer": customer }, answer]);
    assert_ends(
        &verify(SEATS, json!([hold("c1", true), hold("c2", false)])),
        0,
        &[],
    );

    let sentence = "`hold(seat=1, customer=c2)` returned true, but the model says false; its state \
                    was held={1: 'c1'}.";
    let twice = verify(SEATS, json!([hold("c1", true), hold("c2", true)]));
    assert_ends(&twice, 1, &[sentence, "These 2 operations alone prove it"]);
}

#[test]
fn a_set_may_come_back_in_any_order() {
    let hold = |seat| json!(["hold", { "seat": seat, "customer": "c1" }, true]);
    let taken = |seats| verify(SEATS, json!([hold(1), hold(2), ["taken", null, seats]]));
    assert_ends(&taken(json!([2, 1])), 0, &[]);
    assert_ends(&taken(json!([2, 1, 1])), 1, &[]);
}

#[test]
fn names_that_readers_know_mean_only_what_the_model_says() {
    let account = "
class Model:
    def __init__(self): self.total = 0
    def withdraw(self, amount): return False
    def put(self, amount): self.total += amount; return {'ok': False, 'value': self.total}
    def commit(self): return 'aborted'
    @read
    def get(self, factor): return self.total * factor
";
    let history = |last| {
        let put = json!(["put", 4, { "ok": false, "value": 4 }]);
        json!([
            ["withdraw", 9, false],
            put,
            ["commit", null, "aborted"],
            ["get", 3, last]
        ])
    };
    assert_ends(&verify(account, history(12)), 0, &[]);
    assert_ends(
        &verify(account, history(3)),
        1,
        &["`get(3)` returned 3, but the model says 12"],
    );
}

#[test]
fn arguments_may_be_columns_or_a_list() {
    let source = format!("{SEATS}\nserve(Model)");
    let table =
        "client,op,seat,customer,result,start,end\n1,hold,1,ann,true,1,2\n2,hold,1,bob,true,3,4\n";
    let lists = r#"{"client":1,"op":"hold","args":[1,"ann"],"result":true,"start":1,"end":2}
                   {"client":2,"op":"hold","args":[1,"bob"],"result":true,"start":3,"end":4}"#;
    for file in [("history.csv", table), ("history.jsonl", lists)] {
        let done = verify_file(&source, file, &["--model", "model.py"]);
        assert_ends(&done, 1, &["`hold(seat=1, customer=bob)` returned true"]);
    }
}

#[test]
fn a_history_of_jepsen_has_its_keys_and_repeats_its_writes() {
    let register = "
class Model:
    value = None
    def set_to(self, value): self.value = value
    @read
    def read(self): return self.value
serve(Model)";
    let history = |key: u8| {
        format!(
            "{{:process 0 :type :invoke :f :set-to :value [1 5]}}
             {{:process 0 :type :ok :f :set-to :value [1 5]}}
             {{:process 1 :type :invoke :f :read :value [{key} nil]}}
             {{:process 1 :type :ok :f :read :value [{key} nil]}}"
        )
    };
    let verify = |key| {
        verify_file(
            register,
            ("history.edn", &history(key)),
            &["--model", "model.py"],
        )
    };
    assert_ends(&verify(2), 0, &[]);
    assert_ends(
        &verify(1),
        1,
        &["`read()` returned nil, but the model says 5"],
    );
}

#[test]
fn a_state_may_have_any_usual_type_and_keeps_its_shared_objects() {
    let model = "
import collections, dataclasses, decimal, enum
class Phase(enum.Enum): NEW = 1; DONE = 2
@dataclasses.dataclass
class Job: name: str; phase: Phase = Phase.NEW
class Model:
    def __init__(self):
        self.by_name, self.line = collections.OrderedDict(), collections.deque()
        self.counts, self.price = collections.defaultdict(lambda: 10), decimal.Decimal('0.5')
    def add(self, name):
        job = self.by_name[name] = Job(name)
        self.line.append(job)
        self.counts[name] += 1
    def work(self):
        if self.line: self.line.popleft().phase = Phase.DONE
    @read
    def report(self): return [(job.name, job.phase.name, self.counts[job.name]) for job in self.by_name.values()]
";
    let history = |first| {
        let report = json!(["report", null, [["b", first, 11], ["a", "NEW", 11]]]);
        json!([
            ["add", "b", null],
            ["add", "a", null],
            ["work", null, null],
            report
        ])
    };
    assert_ends(&verify(model, history("DONE")), 0, &[]);
    assert_ends(
        &verify(model, history("NEW")),
        1,
        &["Job(name='b', phase=Phase.DONE)"],
    );
}

#[test]
fn a_model_may_be_a_dict() {
    let model = "
class Model(dict):
    def put(self, name): self[name] = True
    @read
    def count(self): return len(self)
";
    let history = |count| json!([["put", "a", null], ["count", null, count]]);
    assert_ends(&verify(model, history(1)), 0, &[]);
    assert_ends(&verify(model, history(0)), 1, &["the model says 1"]);
}

#[test]
fn a_state_in_the_class_is_a_mistake_and_no_verdict() {
    let model = "
class Model:
    names = []
    def put(self, name): self.names.append(name)
    @read
    def count(self): return len(self.names)
";
    let history = json!([["put", "a", null], ["count", null, 1]]);
    assert_ends(&verify(model, history), 254, &["model.py"]);
}

#[test]
fn a_model_that_does_not_start_says_why() {
    let file = ("history.jsonl", "");
    let start = |source| verify_file(source, file, &["--model", "model.py"]);
    assert_ends(
        &start("class Model\n"),
        254,
        &["model.py\", line 2", "SyntaxError"],
    );
    assert_ends(&start("print('hello')\n"), 254, &["does it call `serve`?"]);
    assert_ends(
        &start("class Model: pass\nserve(Model)"),
        254,
        &["has no operation"],
    );
    assert_ends(
        &verify_file("", file, &["--model", "modle.py"]),
        254,
        &["no such file"],
    );
}

#[test]
fn unknown_operations_point_to_a_model() {
    let text = r#"{"client":1,"op":"reserve","value":1,"result":true,"start":1,"end":2}"#;
    assert_ends(
        &verify_file("", ("history.jsonl", text), &[]),
        254,
        &["--model"],
    );
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_model_that_hangs_is_ended_with_its_line() {
        let model = "class Model:\n    def spins(self):\n        import time; time.sleep(1000)\n";
        let done = verify(model, json!([["spins", null, 1]]));
        assert_ends(&done, 254, &["model.py:4: still here after 10 s"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_program_that_never_replies_is_ended() {
        let done = verify_file("", ("history.jsonl", ""), &["--model", "sleep 1000"]);
        assert_ends(&done, 254, &["was silent for 15s"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_checker_gets_any_file_as_operations() {
        let checker = "import sys
for op in operations(sys.argv[1]):
    if op.outcome == 'ok' and op.answer > op.value:
        print(f'{op.f} of {op.key} got {op.answer}\\nit asked for {op.value}')
        sys.exit(1)
";
        let verify = |granted: &str| {
            let text =
                format!("client,op,key,value,result,start,end\n1,withdraw,k,5,{granted},1,2\n");
            verify_file(checker, ("history.csv", &text), &["--check", "model.py"])
        };
        assert_ends(&verify("5"), 0, &[]);
        assert_ends(&verify("6"), 1, &["withdraw of k got 6\nit asked for 5"]);
        assert_ends(&verify("lots"), 254, &["line 4", "TypeError"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_mistake_in_a_model_has_its_line_and_is_no_verdict() {
        let model = "import random
class Model:
    def __init__(self): self.jobs = {'a': 1, 'b': 2}
    def raises(self):
        return self.jobs['c']
    def draws(self): return random.getrandbits(40)
    def first(self): return next(iter(self.jobs))
    def encodes(self): return b'a'
    def exits(self): raise SystemExit(7)
    @read
    def peeks(self): self.jobs.clear()
";
        for (f, words) in [
            (
                "raises",
                [
                    "model.py:6: `raises()` failed: KeyError: 'c'",
                    "jobs={'a': 1, 'b': 2}",
                ],
            ),
            (
                "draws",
                ["model.py:7: `draws()`", "differently the second time"],
            ),
            ("first", ["model.py:8: `first()`", "OrderedDict"]),
            ("encodes", ["model.py:9: `encodes()`", "cannot hold b'a'"]),
            ("exits", ["model.py:10: `exits()`", "exit status 7"]),
            (
                "peeks",
                ["model.py:11: `peeks()`", "changed the state to jobs={}"],
            ),
            ("absent", ["history.jsonl:1:1", "found \"absent\""]),
        ] {
            assert_ends(&verify(model, json!([[f, null, "wrong"]])), 254, &words);
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn chosen_answers_work_with_unknown_outcomes() {
        let queue = "
class Model:
    def __init__(self): self.waiting = {}
    def submit(self, job):
        id = answered('id')
        require(id not in self.waiting)
        self.waiting[id] = job
        return {'id': id}
    def take(self):
        if not self.waiting: return None
        id = choose(self.waiting)
        return [id, self.waiting.pop(id)]
";
        let history = |last: Value| {
            json!([
                ["submit", "a", { "id": "x-7" }], ["submit", "b"], ["submit", "c", { "id": "x-3" }],
                ["take", null], ["take", null, ["x-9", "b"]], ["take", null, last], ["take", null, null],
            ])
        };
        assert_ends(&verify(queue, history(json!(["x-7", "a"]))), 0, &[]);
        assert_ends(&verify(queue, history(json!(["x-3", "c"]))), 0, &[]);
        assert_ends(
            &verify(queue, history(json!(["x-9", "b"]))),
            1,
            &["`take()` returned"],
        );
    }
}
