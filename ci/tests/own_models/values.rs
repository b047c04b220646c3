//! Tests that numbers, words and states keep their meaning on the way to a model or a checker.

use serde_json::json;

use super::histories::{assert_ends, verify, verify_file};

const MODEL: [&str; 2] = ["--model", "model.py"];

const SUM: &str = "
class Model:
    def __init__(self): self.total = 0
    def add(self, amounts): self.total += sum(amounts); return self.total
serve(Model)";

#[test]
fn nan_is_an_answer_unless_a_data_frame_has_it_for_empty_cells() {
    let model = "class Model:\n    def take(self): return None\nserve(Model)";
    let verify = |more: &str| {
        let text = format!(r#"{{"client":0,"op":"take",{more}"result":NaN,"start":1,"end":2}}"#);
        verify_file(model, ("history.json", &text), &MODEL)
    };
    assert_ends(&verify(""), 1, &["`take()` returned NaN"]);
    assert_ends(&verify(r#""value":NaN,"#), 0, &[]);
}

#[test]
fn a_checker_gets_numbers() {
    let checker = "import math, sys
[op] = operations(sys.argv[1])
assert op.value == [0.5, 2**64, '0.5', 10**400, math.inf] and math.isnan(op.answer), op";
    let huge = format!("1{}", "0".repeat(400));
    let text = format!(
        r#"{{"client":0,"op":"put","value":[0.5,18446744073709551616,"0.5",{huge},Infinity],"result":NaN,"start":1,"end":2}}"#
    );
    let done = verify_file(checker, ("history.json", &text), &["--check", "model.py"]);
    assert_ends(&done, 0, &[]);
}

#[test]
fn an_unseen_fraction_is_guessed_between_its_neighbours() {
    let model = "
class Model:
    def __init__(self): self.last, self.count = 0, 0
    def stamp(self):
        require(answered() > self.last)
        self.last, self.count = answered(), self.count + 1
        return self.last
    @read
    def stamps(self): return self.count
";
    let history = json!([
        ["stamp", null, 1.25],
        ["stamp", null],
        ["stamps", null, 2],
        ["stamp", null, 1.26]
    ]);
    assert_ends(&verify(model, history), 0, &[]);
}

/// A model whose state has many types of parts. Each part is changed in a step of its own, so a
/// change that is not seen is lost.
const PARTS: &str = "
import array, collections as c, decimal, enum, random
EMPTY = object()
class Cents(int): pass
class Name(str): pass
class Flag(enum.IntFlag): A = 1; B = 2
class Ring(c.deque):
    def __init__(self): super().__init__([0], maxlen=2)
class Bag(set):
    def __init__(self): super().__init__()
class Tally(c.Counter): pass
class Groups(c.defaultdict):
    def __init__(self): super().__init__(list)
class Slotted:
    __slots__ = '__count'
    def bump(self): self.__count = self.count() + 1
    def count(self): return getattr(self, '_Slotted__count', 0)
class Node: pass
CHANGES = '''m.cents = Cents(5)
m.name = Name('b')
m.flag |= Flag.B
m.ring.extend([1, 2])
m.bag.add(1)
m.tally.extra = 1
m.groups['a'].append(1)
m.slotted.bump()
m.b = m.a
m.a.append(1)
m.node.next = m.node
m.node.peers = {m.node, Node()}
m.bytes.append(1)
m.array.append(1)
m.random.random()
m.price += decimal.Decimal('0.25')
m.rule = lambda: 2
m.append(1)'''.splitlines()
class Model(c.deque):
    def __init__(m):
        m.cents, m.name, m.flag, m.empty = Cents(0), Name('a'), Flag.A, EMPTY
        m.ring, m.bag, m.tally, m.groups = Ring(), Bag(), Tally(), Groups()
        m.slotted, m.a, m.b, m.node = Slotted(), [], [], Node()
        m.bytes, m.array, m.random = bytearray(), array.array('i'), random.Random(1)
        m.price, m.rule = decimal.Decimal('0.5'), lambda: 1
    def change(m, number): exec(CHANGES[number], globals(), {'m': m})
    def report(m):
        second = random.Random(1); second.random()
        return [m.cents, m.name, m.flag, list(m.ring), list(m.bag), m.tally.extra, m.groups['a'],
                m.slotted.count(), m.b, m.node.next in m.node.peers, list(m.bytes), list(m.array),
                m.random.random() == second.random(), m.price, m.rule(), list(m), m.empty is EMPTY]
";

#[test]
fn a_state_is_everything_that_python_holds() {
    let mut history: Vec<_> = (0..18).map(|it| json!(["change", it, null])).collect();
    let report = r#"[5,"b",3,[1,2],[1],1,[1],1,[1],true,[1],[1],true,0.75,2,[1],true]"#;
    let report: serde_json::Value = report.parse().unwrap();
    history.push(json!(["report", null, report]));
    assert_ends(&verify(PARTS, history.into()), 0, &[]);
}

#[test]
fn a_state_that_cannot_be_captured_is_a_mistake_that_names_its_field() {
    let model = "import threading
class Forgetful:
    def __init__(self): self.count = 1
    def __getstate__(self): return {'count': 0}
class Model:
    def __init__(self): self.fine = [1]
    def locks(self): self.locks_by_name = {'a': threading.Lock()}
    def closes(self): self.getter = lambda: self.fine
    def forgets(self): self.counter = Forgetful()
";
    for (f, field) in [
        ("locks", "`locks_by_name['a']` cannot be captured"),
        ("closes", "`getter` cannot be captured"),
        ("forgets", "`counter` cannot be captured"),
    ] {
        assert_ends(&verify(model, json!([[f, null, null]])), 254, &[field]);
    }
}

#[test]
fn an_exception_in_a_thread_of_a_model_is_a_mistake() {
    let model = "import threading
class Model:
    def put(self):
        thread = threading.Thread(target=lambda: typo)
        thread.start(); thread.join()
";
    let done = verify(model, json!([["put", null, null]]));
    assert_ends(&done, 254, &["line 5", "NameError"]);
}

#[test]
fn a_state_outside_of_the_instance_is_a_mistake_that_names_it() {
    let model = "class Box: pass
DEFAULT, TABLE, COUNT = Box(), {}, 0
class Model:
    last = None
    def __init__(self): self.box = DEFAULT
    def fills(self): self.box.value = 1
    def stores(self): TABLE[0] = 1
    def counts(self): global COUNT; COUNT += 1
    def remembers(self): Model.last = 1
";
    for (f, name) in [
        ("fills", "the global `DEFAULT`"),
        ("stores", "the global `TABLE`"),
        ("counts", "the global `COUNT`"),
        ("remembers", "`last` of the class"),
    ] {
        assert_ends(&verify(model, json!([[f, null, null]])), 254, &[name]);
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn fractions_and_large_numbers_are_numbers_in_every_format() {
        let header = r#"{"format":"tribunal-history","version":1,"workload":"own:sum"}"#;
        let event = r#""time":0,"process":0,"f":"add""#;
        let edn = ":process 0 :f :add :value";
        let files = [
            (
                "history.json",
                r#"{"client":0,"op":"add","value":AMOUNTS,"result":SUM,"start":1.5,"end":2.5}"#
                    .into(),
            ),
            (
                "history.csv",
                "client;op;value;result;start;end\n0;add;AMOUNTS;SUM;1.5;2.5".into(),
            ),
            (
                "history.edn",
                format!("{{:type :invoke {edn} AMOUNTS}}\n{{:type :ok {edn} SUM}}"),
            ),
            (
                "history.txt",
                "0 :invoke :add AMOUNTS\n0 :ok :add SUM".into(),
            ),
            (
                "history.jsonl",
                format!(
                    "{header}\n{{\"index\":0,{event},\"type\":\"invoke\",\"value\":AMOUNTS}}\n\
                 {{\"index\":1,{event},\"type\":\"ok\",\"value\":SUM}}"
                ),
            ),
        ];
        let sums = [
            ("[0.5,2.5e-1,0]", "0.750", 0),
            ("[36893488147419103232,1,0]", "36893488147419103233", 0),
            ("[36893488147419103232,1,0]", "36893488147419103232", 1),
        ];

        for (name, text) in &files {
            for (amounts, sum, code) in sums {
                let text = text.replace("AMOUNTS", amounts).replace("SUM", sum) + "\n";
                assert_ends(&verify_file(SUM, (name, &text), &MODEL), code, &[]);
            }
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_word_for_an_outcome_is_an_answer() {
        let model = "class Model:\n    def finish(self): return 'done'\nserve(Model)";
        for word in ["pending", "timeout", "error"] {
            let text =
                format!("client,op,result,start,end\n1,finish,done,1,2\n1,finish,{word},3,4\n");
            let flag = format!("--outcome {word}=info");
            let verify = |flags: &[&str]| verify_file(model, ("history.csv", &text), flags);
            assert_ends(&verify(&MODEL), 1, &[&flag]);

            let flags: Vec<&str> = MODEL.into_iter().chain(flag.split(' ')).collect();
            assert_ends(&verify(&flags), 0, &[]);
        }
    }
}
