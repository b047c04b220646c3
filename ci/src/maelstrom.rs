//! The command line of Maelstrom: flags and workloads as people have them in their scripts, in
//! terms of `run`.

use std::ffi::OsString;
use std::fs;

pub const NAME: &str = "maelstrom";

/// Maelstrom's workloads, and those of `run` that record the same operations.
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

/// Translates the words behind `run maelstrom`, if these stand at `index`. Words of `run` itself
/// stay as they are.
pub fn translate(all: &mut Vec<OsString>, index: usize) {
    let is_it = |pair: &[OsString]| (pair[0] == "run" || pair[0] == "soak") && pair[1] == NAME;
    if all.get(index..index + 2).is_none_or(|pair| !is_it(pair)) {
        return;
    }
    let words = all.split_off(index + 2);
    let mut words = words.iter().map(|word| word.to_string_lossy().into_owned());
    while let Some(word) = words.next() {
        let (flag, value) = match word.split_once('=') {
            Some((flag, value)) if word.starts_with("--") => {
                (flag.to_owned(), Some(value.to_owned()))
            }
            _ => (word.clone(), None),
        };
        let mut value = || value.clone().or_else(|| words.next()).unwrap_or_default();
        let set = |name: &str, value: String| vec!["--set".to_owned(), format!("{name}={value}")];
        let new = match &*flag {
            "--program" | "--bin" => {
                let program = value();
                // Nodes run in folders of their own.
                let full = fs::canonicalize(&program).map(|it| it.to_string_lossy().into_owned());
                set("program", full.unwrap_or(program))
            }
            "--workload" | "-w" => {
                let name = value();
                let known = WORKLOADS.iter().find(|(theirs, _)| *theirs == name);
                let ours = known.map_or(&*name, |(_, ours)| ours).to_owned();
                [vec!["--workload".to_owned(), ours], set("workload", name)].concat()
            }
            "--node-count" => vec!["--nodes".to_owned(), value()],
            "--time-limit" => vec!["--time".to_owned(), format!("{}s", value())],
            "--nemesis" => vec!["--faults".to_owned(), value()],
            "--topology" => set("topology", value()),
            "--latency" => set("latency", value()),
            _ => vec![word],
        };
        all.extend(new.into_iter().map(OsString::from));
    }
}
