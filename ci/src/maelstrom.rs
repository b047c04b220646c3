//! The command line of Maelstrom: flags and workloads as people have them in their scripts, in
//! terms of `run`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;

use serde_json::json;

use crate::campaign::Campaign;
use crate::campaign::meter::OpCounts;
use crate::campaign::options::types::SettingArg;
use crate::campaign::report::Check;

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

/// Flags that only have another name here.
const RENAMED_FLAGS: [(&str, &str); 5] = [
    ("--consistency-models", "--level"),
    ("--max-txn-length", "--txn-keys"),
    ("--nemesis", "--faults"),
    ("--key-count", "--keys"),
    ("--max-writes-per-key", "--ops-per-key"),
];

/// Switches without an effect here, each with the reason.
const UNUSED_SWITCHES: [(&str, &str); 3] = [
    (
        "--log-stderr",
        "every node's standard error is in nodes/N/log",
    ),
    (
        "--log-net-send",
        "messages.jsonl has all messages between nodes",
    ),
    (
        "--log-net-recv",
        "nodes/N/input-1.jsonl has all that a node received",
    ),
];

/// Translates the words behind `run maelstrom`, if these stand at `index`. Words of `run` itself
/// stay as they are.
pub fn translate(all: &mut Vec<OsString>, index: usize) {
    let is_it = |pair: &[OsString]| (pair[0] == "run" || pair[0] == "soak") && pair[1] == NAME;
    if all.get(index..index + 2).is_none_or(|pair| !is_it(pair)) {
        return;
    }
    let words = all.split_off(index + 2);
    // One command at fly.io has a dash in place of a hyphen.
    let words = words
        .iter()
        .map(|word| word.to_string_lossy().replace("–-nemesis", "--nemesis"));
    let split = |word: &str| match word.split_once('=').filter(|_| word.starts_with("--")) {
        Some((flag, value)) => vec![flag.to_owned(), value.to_owned()],
        None => vec![word.to_owned()],
    };
    let words: Vec<Vec<String>> = words.map(|word| split(&word)).collect();
    let flat = words.concat();
    let given = |flags: &[&str]| Some(&*flat.windows(2).rfind(|it| flags.contains(&&*it[0]))?[1]);
    let nodes = given(&["--node-count"])
        .or(given(&["--nodes", "-n"]))
        .map_or(5, count_nodes);
    let workload = given(&["--workload", "-w"]).unwrap_or("lin-kv");
    let about_faults = [
        "--fault",
        "--schedule",
        "--campaign",
        "--targets",
        "--shapes",
        "--cuts",
    ];
    let has_faults = given(&["--nemesis", "-f"]).is_some()
        || flat
            .iter()
            .any(|word| about_faults.iter().any(|it| word.starts_with(it)));
    let has_maelstrom_defaults = given(&["--bin"]).is_some();
    // A command of Maelstrom's has Maelstrom's defaults.
    let mut new: Vec<String> = Vec::new();
    new.extend((has_maelstrom_defaults && !has_faults).then(|| "--faults=none".to_owned()));
    new.extend(
        (has_maelstrom_defaults && given(&["--rate"]).is_none()).then(|| "--rate=5".to_owned()),
    );
    let (mut words, mut unused) = (words.iter(), Vec::new());
    while let Some(word) = words.next() {
        let flag = &*word[0];
        let mut value = || {
            word.get(1)
                .cloned()
                .or_else(|| Some(words.next()?.join("=")))
                .unwrap_or_default()
        };
        let set = |name: &str, value: &str| format!("--set={name}={value}");
        match flag {
            "--program" | "--bin" => {
                let program = value();
                // Nodes run in folders of their own.
                let full = fs::canonicalize(&program).map(|it| it.to_string_lossy().into_owned());
                new.push(set("program", &full.unwrap_or(program)));
            }
            "--workload" | "-w" => {
                let name = value();
                let known = WORKLOADS.iter().find(|(theirs, _)| *theirs == name);
                new.push(format!(
                    "--workload={}",
                    known.map_or(&*name, |(_, ours)| ours)
                ));
                new.push(set("workload", &name));
            }
            "--node-count" => new.extend([format!("--nodes={}", value()), set("first-node", "n0")]),
            "--nodes" if given(&[flag]).is_some_and(|it| it.starts_with('n')) => {
                new.push(format!("--nodes={nodes}"));
                new.extend(value().starts_with("n0").then(|| set("first-node", "n0")));
            }
            "--concurrency" => {
                let clients = value();
                let each = clients
                    .strip_suffix('n')
                    .and_then(|it| it.parse::<u32>().ok());
                let all = each.map(|each| each.saturating_mul(nodes).to_string());
                new.push(format!("--concurrency={}", all.unwrap_or(clients)));
            }
            "--nemesis" if nodes == 1 && given(&[flag]) == Some("partition") => {
                unused.push(format!("{flag}={}", value()));
                new.push("--faults=none".to_owned());
            }
            // Without operations there would be no verdict.
            "--rate" if given(&[flag]) == Some("0") => {
                unused.push(format!("--rate={}", value()));
                new.push("--rate=1".to_owned());
            }
            "--time-limit" => new.push(format!("--time={}s", value())),
            // Maelstrom waits this long before it begins a partition, and before it ends one.
            "--nemesis-interval" if has_faults || !has_maelstrom_defaults => {
                let limit = given(&["--time-limit", "--time", "-t"])
                    .and_then(|it| it.trim_end_matches('s').parse().ok())
                    .unwrap_or(20.0);
                let text = value();
                // At least one partition must fit.
                let times = |factor: f64| {
                    text.parse().map_or(text.clone(), |it: f64| {
                        format!("{:.3}", factor * it.min(limit / 3.0))
                    })
                };
                new.extend([
                    format!("--fault-interval={}s", times(2.0)),
                    format!("--fault-lasts={}s", times(1.0)),
                ]);
            }
            _ if flag == "--nemesis-interval" || is_unused(flag, workload) => {
                unused.push(format!("{flag}={}", value()))
            }
            "--availability" | "--latency" | "--latency-dist" | "--topology" => {
                new.push(set(&flag[2..], &value()))
            }
            _ if UNUSED_SWITCHES.iter().any(|it| it.0 == flag) => unused.push(flag.to_owned()),
            _ => match RENAMED_FLAGS.iter().find(|it| it.0 == flag) {
                Some((_, ours)) => new.push(format!("{ours}={}", value())),
                None => new.push(word.join("=")),
            },
        }
    }
    new.extend((!unused.is_empty()).then(|| format!("--set=unused={}", unused.join(","))));
    all.extend(new.into_iter().map(OsString::from));
}

/// Whether a flag means nothing for a workload.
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

/// The number of nodes, or of names such as `n1,n2`.
fn count_nodes(text: &str) -> u32 {
    text.parse()
        .unwrap_or_else(|_| text.split(',').count() as u32)
}

fn setting(campaign: &Campaign, name: &str) -> Option<String> {
    let mut settings: BTreeMap<String, String> = SettingArg::settings(&campaign.set);
    settings.remove(name).filter(|_| campaign.info.name == NAME)
}

/// Whether a node may answer every operation with an error. Maelstrom allows that to the followers
/// of a key-value store, which need not pass requests on to their leader.
pub fn allows_standbys(campaign: &Campaign) -> bool {
    campaign.info.name == NAME && campaign.workload == "register"
}

/// What a reader of the report must know about the flags.
pub fn notes(campaign: &Campaign) -> Vec<String> {
    let unused = setting(campaign, "unused").unwrap_or_default();
    let why = |flag: &str| match UNUSED_SWITCHES.iter().find(|it| it.0 == flag) {
        Some((_, why)) => format!("{flag} is not needed: {why}"),
        None => format!("{} had no effect on this run", flag.replace('=', " ")),
    };
    let mut notes: Vec<String> = unused.split_terminator(',').map(why).collect();
    if setting(campaign, "first-node").is_some_and(|it| it == "n0") {
        let last = campaign.nodes;
        notes.push(format!("the node that calls itself n0 is n{last} in this report, and has the folder nodes/{last}"));
    }
    notes
}

/// The share of operations that must succeed, if `--availability` names one.
pub fn availability(campaign: &Campaign) -> anyhow::Result<Option<f64>> {
    let Some(text) = setting(campaign, "availability") else {
        return Ok(None);
    };
    match text.replace("total", "1").parse() {
        Ok(share) if (0.0..=1.0).contains(&share) => Ok(Some(share)),
        _ => refuse!("expected --availability to be total, or a number from 0 to 1, not `{text}`"),
    }
}

pub fn check_availability(wanted: f64, counts: OpCounts) -> Check {
    let (ok, all) = (counts.ok, counts.total());
    let about = format!(
        "{ok} of {all} operations succeeded, and {} % must",
        wanted * 100.0
    );
    match ok as f64 >= wanted * all as f64 {
        true => Check::valid("availability", about),
        false => Check::invalid("availability", about.clone(), json!(counts), String::new())
            .saying(format!("Only {about}.")),
    }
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
