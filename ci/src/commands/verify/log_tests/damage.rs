//! Tests that one damaged line never silently makes an invalid file valid, and costs no other line.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use tribunal_terminal::exit::Conclusion;

use super::{seeded, verify};

/// A file of six operations, of which the fourth is wrong.
#[derive(Clone, Debug)]
struct Sample {
    format: &'static str,
    head: &'static str,
    lines: Vec<String>,
    tail: &'static str,
}

const CALLS: [(&str, u8); 6] = [
    ("write", 1),
    ("read", 1),
    ("write", 2),
    ("read", 1),
    ("write", 3),
    ("read", 3),
];

impl Sample {
    /// Fills in `$P` (process), `$F`, `$V`, `$S` (start) and `$E` (end). With `$K` (type), a call has two lines.
    fn new(format: &'static str, head: &'static str, template: &str) -> Sample {
        let mut lines = Vec::new();
        for (process, (f, value)) in CALLS.iter().enumerate() {
            let (start, end) = (
                (100 + 10 * process).to_string(),
                (105 + 10 * process).to_string(),
            );
            let line = template
                .replace("$P", &process.to_string())
                .replace("$F", f)
                .replace("$V", &value.to_string());
            lines.push(
                line.replace("$K", "invoke")
                    .replace("$S", &start)
                    .replace("$E", &end),
            );
            if template.contains("$K") {
                lines.push(line.replace("$K", "ok").replace("$S", &end));
            }
        }
        Sample {
            format,
            head,
            lines,
            tail: "",
        }
    }

    fn of_lines(format: &'static str, head: &'static str, lines: &str) -> Sample {
        let lines = lines.split(';').map(str::to_owned).collect();
        Sample {
            format,
            head,
            lines,
            tail: "",
        }
    }

    fn renaming(mut self, names: &[(&str, &str)]) -> Sample {
        for line in &mut self.lines {
            for (old, new) in names {
                *line = line.replace(old, new);
            }
        }
        self
    }

    fn text(&self) -> String {
        format!("{}{}\n{}", self.head, self.lines.join("\n"), self.tail)
    }
}

fn samples() -> Vec<Sample> {
    const EDN: &str = r#"{:process $P, :type :$K, :f :$F, :value $V, :node "n1"}"#;
    const JSON: &str = r#"{"client":$P,"op":"$F","value":$V,"start":$S,"end":$E}"#;
    const HEADER: &str =
        "{\"format\":\"tribunal-history\",\"version\":1,\"workload\":\"register\"}\n";

    vec![
        Sample::new(
            "jsonl",
            HEADER,
            r#"{"index":$S,"time":$S,"process":$P,"type":"$K","f":"$F","value":$V}"#,
        ),
        Sample::new("edn", "", EDN),
        Sample {
            tail: "]\n",
            ..Sample::new("knossos", "[\n", EDN)
        },
        Sample::new(
            "edn",
            "",
            "#jepsen.history.Op{:process $P :type :$K :f :txn :value [[:$F 1 $V]]}",
        )
        .renaming(&[("write", "w"), ("read", "r")]),
        Sample::new(
            "porcupine-kv",
            "",
            r#"{:process $P, :type :$K, :f :$F, :key "x", :value "v$V"}"#,
        )
        .renaming(&[("write", "put"), ("read", "get")]),
        Sample::new("json", "", JSON),
        Sample::new("json", "", &format!("load-1  | {JSON}")),
        Sample::new("csv", "client,op,value,start,end\n", "$P,$F,$V,$S,$E"),
        Sample::new(
            "csv",
            "client,op,value,start,end\r\n\r\n",
            r#""$P","$F","$V","$S","$E""#,
        ),
        Sample::new("jepsen-log", "", "$P\t:$K\t:$F\t$V"),
        Sample::new(
            "jepsen-log",
            "",
            "2025-01-20 12:08:03,$S{GMT}\tINFO\t[jepsen worker $P] jepsen.util: $P\t:$K\t:$F\t$V",
        ),
        Sample::new("porcupine-etcd", "", "INFO  jepsen.util - $P :$K :$F $V"),
        Sample::new("limo", "# @object stack\n", "[$P] $K $F($V)").renaming(&[
            ("invoke", "call"),
            ("ok write", "return "),
            ("ok read", "return "),
            ("write", "push"),
            ("read", "pop"),
        ]),
        Sample::new("polylin", "# stack\n", "$F $V $S $E")
            .renaming(&[("write", "push"), ("read", "pop")]),
        Sample::of_lines(
            "plume",
            "",
            "w(1,1,0,0);r(1,1,0,1);w(1,2,0,2);r(1,1,0,3);w(1,3,0,4);r(1,3,0,5)",
        ),
        Sample::of_lines("dbcop", "[y:=1]\n", "[x:=1];[x==1];[x:=2];[x==1];[x:=3]"),
    ]
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    LosesItsEnd,
    LosesItsStart,
    RunsIntoTheNext,
    IsSplitByTheNext,
    IsZeroed,
}

impl Damage {
    /// Damages a line, and returns the number of operations that the line now has parts of.
    fn apply(self, lines: &mut Vec<String>, at: usize, cut: Index) -> usize {
        let line = lines[at].clone();
        let (start, end) = line.split_at(1 + cut.index(line.len() - 1));
        let has_next = at + 1 < lines.len();
        match self {
            Damage::RunsIntoTheNext if has_next => {
                lines[at] = start.to_owned() + &lines.remove(at + 1);
                return 2;
            }
            Damage::IsSplitByTheNext if has_next => {
                lines[at] =
                    start.to_owned() + &std::mem::replace(&mut lines[at + 1], end.to_owned());
                return 2;
            }
            Damage::LosesItsStart => lines[at] = end.to_owned(),
            Damage::IsZeroed if has_next => {
                lines[at] = "\0".repeat(line.len()) + &lines.remove(at + 1);
                return 2;
            }
            _ => lines[at] = start.to_owned(),
        }
        1
    }
}

#[test]
fn the_whole_samples_are_invalid() {
    for sample in samples() {
        let report = verify(&sample.text(), &["--from", sample.format]).unwrap();
        assert_eq!(
            (report.verdict, report.operations),
            (Conclusion::Invalid, CALLS.len()),
            "{sample:?}"
        );
    }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn a_damaged_line_is_named_and_costs_no_other(
        line: Index,
        cut: Index,
        damage in select(vec![
            Damage::LosesItsEnd,
            Damage::LosesItsStart,
            Damage::RunsIntoTheNext,
            Damage::IsSplitByTheNext,
            Damage::IsZeroed,
        ]),
    ) {
        for mut sample in samples() {
            let at = line.index(sample.lines.len());
            let touched = damage.apply(&mut sample.lines, at, cut);

            // A first cell that has run into the next line just looks like the name of another
            // client.
            let has_only_new_name = touched == 2 && is_only_a_name(&sample.lines[at], &sample);
            let text = sample.text();
            let report = match verify(&text, &["--from", sample.format]) {
                Ok(report) => report,
                Err(error) => {
                    prop_assert!(error.to_string().contains("/log:"), "{}{}", text, error);
                    continue;
                }
            };

            let number = sample.head.lines().count() + at + 1;
            let is_named = report.warning.as_ref().is_some_and(|it| it.contains(&format!("line {number}")));
            let is_whole = report.operations == CALLS.len() && report.verdict != Conclusion::Valid;
            prop_assert!(is_named || is_whole || has_only_new_name, "{}{:?}", text, report);
            prop_assert!(report.operations + touched >= CALLS.len(), "{}{:?}", text, report);
        }
    }
}

/// Returns whether two joined lines have the form of a single line, so that no reader can tell that
/// they are damaged.
fn is_only_a_name(line: &str, sample: &Sample) -> bool {
    match sample.format {
        _ if line.contains('\0') => false,
        "csv" => line.matches(',').count() == 4,
        "json" => line.starts_with('l') && line.matches('{').count() == 1,
        _ => false,
    }
}

#[test]
fn a_torn_line_is_named_where_it_begins() {
    for mut sample in samples() {
        let length = sample.lines[2].len();
        sample.lines[2].truncate(length - 5);

        let line = sample.head.lines().count() + 3;
        let said = match verify(&sample.text(), &["--from", sample.format]) {
            Ok(report) => format!("{report:?}"),
            Err(error) => error.to_string(),
        };
        assert!(
            said.contains(&format!("/log:{line}:")) || said.contains(&format!("line {line}:")),
            "{sample:?}: {said}"
        );
    }
}

#[test]
fn a_process_of_a_log_may_have_a_name() {
    let sample = Sample::new("jepsen-log", "", "$P\t:$K\t:$F\t$V").renaming(&[("3\t", ":final\t")]);
    assert_eq!(
        verify(&sample.text(), &[]).unwrap().verdict,
        Conclusion::Invalid
    );
}
