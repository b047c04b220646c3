//! Translates the flags of Maelstrom, Jepsen's workbench for toy servers, into those of `run`, so
//! that people can keep the commands in their scripts. This happens before clap parses the command.
//!
//! ```text
//! --node-count 3 --concurrency 2n    --nodes=3 --set=first-node=n0 --concurrency=6
//! --latency 100                      --set=latency=100
//! --log-stderr                       --set=unused=--log-stderr
//! ```
//!
//! A flag becomes a flag of `run`, or a setting of the built-in manifest `maelstrom`. Flags without
//! an effect here go into the setting `unused`, which the report lists.
//!
//! One flag may depend on another, as `2n` does on the number of nodes. So `Context::of` first
//! reads the whole command. `Translation::add_flag` then translates each flag that
//! `Context::translates_value_of` selects, and `add_plain` takes all other words.

use std::ffi::OsString;
use std::fmt::Display;
use std::fs;

use tribunal_catalog::maelstrom::{NAME, UNUSED_SWITCHES};

/// Maelstrom's workloads, each with the workload of `run` that records the same operations.
const WORKLOADS: [(&str, &str); 10] = [
    ("lin-kv", "register"),
    ("echo", "echo"),
    ("unique-ids", "unique-ids"),
    ("broadcast", "g-set"),
    ("g-set", "g-set"),
    ("g-counter", "g-counter"),
    ("pn-counter", "pn-counter"),
    ("kafka", "log"),
    ("txn-list-append", "list-append"),
    ("txn-rw-register", "rw-register"),
];

/// Maelstrom's flags that differ from those of `run` only in name.
const RENAMED_FLAGS: [(&str, &str); 5] = [
    ("--consistency-models", "--level"),
    ("--max-txn-length", "--txn-keys"),
    ("--nemesis", "--faults"),
    ("--key-count", "--keys"),
    ("--max-writes-per-key", "--ops-per-key"),
];

/// The prefixes of the flags of `run` that choose faults.
const FAULT_FLAGS: [&str; 6] = [
    "--fault",
    "--schedule",
    "--campaign",
    "--targets",
    "--shapes",
    "--cuts",
];

/// Maelstrom's defaults. The rate applies only to a command with Maelstrom's flag `--bin`.
const DEFAULT_WORKLOAD: &str = "lin-kv";
const DEFAULT_RATE: &str = "5";

/// The defaults of `run`.
const DEFAULT_NODES: u32 = 5;
const DEFAULT_SECONDS: f64 = 20.0;

/// A word of the command line. A flag may have its value after `=`.
struct Word {
    text: String,
    value: Option<String>,
}

/// The facts about a whole command on which the meaning of single flags depends.
struct Context {
    nodes: u32,
    workload: String,
    /// The length of the load.
    seconds: f64,
    /// True if any flag chooses faults.
    has_fault_flag: bool,
    /// True if the command names its program with Maelstrom's `--bin`, and not with `--program`.
    /// Such a command was written for Maelstrom, and expects its default rate and no faults.
    has_maelstrom_defaults: bool,
    has_rate: bool,
    /// True if `--nodes` has names, such as `n1,n2`, instead of a number.
    has_node_names: bool,
    /// True if the command asks for partitions in a cluster of one node.
    partitions_single_node: bool,
    /// True if the command asks for a rate of 0.
    has_zero_rate: bool,
}

/// The arguments for `run` that have been translated so far.
#[derive(Default)]
struct Translation {
    words: Vec<String>,
    /// Flags without an effect here, which the report lists.
    unused: Vec<String>,
}

/// Translates the words after `run maelstrom` or `soak maelstrom`, if the command at `index` is one
/// of these. Flags of `run` itself stay as they are.
pub fn translate(all: &mut Vec<OsString>, index: usize) {
    let Some([command, system]) = all.get(index..index + 2) else {
        return;
    };
    if system != NAME || command != "run" && command != "soak" {
        return;
    }

    let words: Vec<Word> = all.drain(index + 2..).map(Word::parse).collect();
    let context = Context::of(&words);
    let mut translation = Translation::default();
    translation.add_defaults(&context);

    let mut words = words.iter();
    while let Some(word) = words.next() {
        if !context.translates_value_of(&word.text) {
            translation.add_plain(word);
            continue;
        }
        let value = word.value.clone().or_else(|| words.next().map(Word::whole));
        translation.add_flag(&word.text, &value.unwrap_or_default(), &context);
    }

    all.extend(translation.finish().into_iter().map(OsString::from));
}

impl Word {
    fn parse(word: OsString) -> Word {
        // People copy their commands from the exercises at fly.io/dist-sys, and one of these has an
        // en dash in place of a hyphen.
        let text = word.to_string_lossy().replace("–-nemesis", "--nemesis");
        match text.split_once('=') {
            Some((flag, value)) if flag.starts_with("--") => Word {
                text: flag.to_owned(),
                value: Some(value.to_owned()),
            },
            _ => Word { text, value: None },
        }
    }

    /// Returns the word in one piece again, with its `=value`.
    fn whole(&self) -> String {
        match &self.value {
            Some(value) => format!("{}={value}", self.text),
            None => self.text.clone(),
        }
    }
}

/// Returns the value of whichever of these flags comes last in `words`.
fn value_of<'a>(words: &'a [Word], flags: &[&str]) -> Option<&'a str> {
    let is_flag = |word: &Word| flags.contains(&word.text.as_str());
    let index = words.iter().rposition(is_flag)?;
    let next_word = || Some(words.get(index + 1)?.text.as_str());
    words[index].value.as_deref().or_else(next_word)
}

impl Context {
    fn of(words: &[Word]) -> Context {
        let given = |flags: &[&str]| value_of(words, flags);

        let nodes = given(&["--node-count"]).or(given(&["--nodes", "-n"]));
        let nodes = nodes.map_or(DEFAULT_NODES, count_nodes);
        let time = given(&["--time-limit", "--time", "-t"]);
        let seconds = time.and_then(|time| time.trim_end_matches('s').parse().ok());
        let is_about_faults = |word: &Word| FAULT_FLAGS.iter().any(|it| word.text.starts_with(it));

        Context {
            nodes,
            workload: given(&["--workload", "-w"])
                .unwrap_or(DEFAULT_WORKLOAD)
                .to_owned(),
            seconds: seconds.unwrap_or(DEFAULT_SECONDS),
            has_fault_flag: given(&["--nemesis", "-f"]).is_some()
                || words.iter().any(is_about_faults),
            has_maelstrom_defaults: given(&["--bin"]).is_some(),
            has_rate: given(&["--rate"]).is_some(),
            has_node_names: given(&["--nodes"]).is_some_and(|nodes| nodes.starts_with('n')),
            partitions_single_node: nodes == 1 && given(&["--nemesis"]) == Some("partition"),
            has_zero_rate: given(&["--rate"]) == Some("0"),
        }
    }

    /// Returns whether this word is a flag with a value that `run` would not understand as it is.
    fn translates_value_of(&self, word: &str) -> bool {
        match word {
            "--program" | "--bin" | "--workload" | "-w" | "--node-count" | "--concurrency" => true,
            "--time-limit" | "--nemesis-interval" => true,
            "--availability" | "--latency" | "--latency-dist" | "--topology" => true,
            "--nodes" => self.has_node_names,
            "--rate" => self.has_zero_rate,
            _ => new_name_of(word).is_some(),
        }
    }

    /// Returns whether the run has faults. By default Maelstrom has none, and `run` has some.
    fn injects_faults(&self) -> bool {
        self.has_fault_flag || !self.has_maelstrom_defaults
    }
}

impl Translation {
    fn add_defaults(&mut self, context: &Context) {
        if !context.injects_faults() {
            self.push("--faults", "none");
        }
        if context.has_maelstrom_defaults && !context.has_rate {
            self.push("--rate", DEFAULT_RATE);
        }
    }

    /// Adds a word of `run` itself, or a switch.
    fn add_plain(&mut self, word: &Word) {
        if UNUSED_SWITCHES
            .iter()
            .any(|(switch, _)| *switch == word.text)
        {
            self.unused.push(word.text.clone());
        } else {
            self.words.push(word.whole());
        }
    }

    /// Translates one of Maelstrom's flags, with its value.
    fn add_flag(&mut self, flag: &str, value: &str, context: &Context) {
        match flag {
            "--program" | "--bin" => self.add_program(value),
            "--workload" | "-w" => self.add_workload(value),
            // With this flag, Maelstrom names its nodes from n0, and programs may rely on that.
            "--node-count" => {
                self.push("--nodes", value);
                self.set("first-node", "n0");
            }
            "--nodes" if context.has_node_names => {
                self.push("--nodes", context.nodes);
                if value.starts_with("n0") {
                    self.set("first-node", "n0");
                }
            }
            "--concurrency" => self.add_concurrency(value, context.nodes),
            "--time-limit" => self.push("--time", format!("{value}s")),
            "--nemesis" if context.partitions_single_node => {
                self.add_unused(flag, value);
                self.push("--faults", "none");
            }
            // Without operations there would be no verdict, so use a low rate instead.
            "--rate" if context.has_zero_rate => {
                self.add_unused(flag, value);
                self.push("--rate", 1);
            }
            "--nemesis-interval" if context.injects_faults() => {
                self.add_nemesis_interval(value, context.seconds);
            }
            "--nemesis-interval" => self.add_unused(flag, value),
            _ if is_unused(flag, &context.workload) => self.add_unused(flag, value),
            // Any other flag is either renamed or becomes a setting of the manifest.
            _ => match new_name_of(flag) {
                Some(new_name) => self.push(new_name, value),
                None => self.set(flag.trim_start_matches('-'), value),
            },
        }
    }

    fn add_program(&mut self, program: &str) {
        // Nodes run in their own folders, so a relative path would not work.
        let full_path = fs::canonicalize(program).unwrap_or_else(|_| program.into());
        self.set("program", &full_path.to_string_lossy());
    }

    /// Passes the workload to `run` under our name, and to the manifest under Maelstrom's.
    fn add_workload(&mut self, name: &str) {
        // Maelstrom's name chooses the messages, so find it for a name of `run` too.
        let by_their_name = WORKLOADS.iter().find(|(theirs, _)| *theirs == name);
        let known = by_their_name.or(WORKLOADS.iter().find(|(_, ours)| *ours == name));
        let (theirs, ours) = known.copied().unwrap_or((name, name));

        self.push("--workload", ours);
        self.set("workload", theirs);
    }

    /// Translates `--concurrency`, where `2n` means two clients for each node.
    fn add_concurrency(&mut self, clients: &str, nodes: u32) {
        match clients.strip_suffix('n').map(str::parse::<u32>) {
            Some(Ok(per_node)) => self.push("--concurrency", per_node.saturating_mul(nodes)),
            _ => self.push("--concurrency", clients),
        }
    }

    /// Translates `--nemesis-interval`: the time that Maelstrom waits before it begins a partition,
    /// and before it ends one.
    fn add_nemesis_interval(&mut self, interval: &str, load_seconds: f64) {
        let Ok(seconds) = interval.parse::<f64>() else {
            // Pass the value on, so that `run` reports the error.
            return self.push("--fault-interval", format!("{interval}s"));
        };

        // At least one partition must fit, with a pause before and after it.
        let seconds = seconds.min(load_seconds / 3.0);
        // `--fault-interval` is the time from one start to the next: a partition and a pause.
        self.push("--fault-interval", format!("{:.3}s", 2.0 * seconds));
        self.push("--fault-lasts", format!("{seconds:.3}s"));
    }

    fn push(&mut self, flag: &str, value: impl Display) {
        self.words.push(format!("{flag}={value}"));
    }

    fn set(&mut self, setting: &str, value: &str) {
        self.push("--set", format!("{setting}={value}"));
    }

    fn add_unused(&mut self, flag: &str, value: &str) {
        self.unused.push(format!("{flag}={value}"));
    }

    fn finish(mut self) -> Vec<String> {
        if !self.unused.is_empty() {
            self.set("unused", &self.unused.join(","));
        }
        self.words
    }
}

fn new_name_of(flag: &str) -> Option<&'static str> {
    let renamed = RENAMED_FLAGS.iter().find(|(theirs, _)| *theirs == flag);
    renamed.map(|(_, ours)| *ours)
}

/// Returns whether a flag has no effect on a workload.
fn is_unused(flag: &str, workload: &str) -> bool {
    let has_txns = workload.starts_with("txn-");
    match flag {
        "--consistency-models" | "--max-txn-length" => !has_txns,
        "--key-count" | "--max-writes-per-key" => {
            !has_txns && !["lin-kv", "kafka"].contains(&workload)
        }
        _ => flag == "--topology" && workload != "broadcast",
    }
}

/// Parses a number of nodes, or counts names such as `n1,n2`.
fn count_nodes(text: &str) -> u32 {
    text.parse()
        .unwrap_or_else(|_| text.split(',').count() as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(flags: &str) -> String {
        let words = ["run", NAME].into_iter().chain(flags.split(' '));
        let mut words: Vec<OsString> = words.map(OsString::from).collect();
        translate(&mut words, 0);
        words[2..].join(" ".as_ref()).into_string().unwrap()
    }

    #[test]
    fn the_flags_of_maelstrom_become_those_of_run() {
        for (theirs, ours) in [
            ("--bin x", "--faults=none --rate=5 --set=program=x"),
            ("--program x --zipf=true", "--set=program=x --zipf=true"),
            (
                "--concurrency 2n --node-count=3",
                "--concurrency=6 --nodes=3 --set=first-node=n0",
            ),
            ("--nodes n1,n2 --concurrency 4", "--nodes=2 --concurrency=4"),
            (
                "–-nemesis partition --nemesis-interval 3",
                "--faults=partition --fault-interval=6.000s --fault-lasts=3.000s",
            ),
            (
                "-w txn-rw-register --consistency-models serializable",
                "--workload=rw-register --set=workload=txn-rw-register --level=serializable",
            ),
            (
                "--log-stderr --max-txn-length 2",
                "--set=unused=--log-stderr,--max-txn-length=2",
            ),
        ] {
            assert_eq!(translated(theirs), ours);
        }
    }
}
