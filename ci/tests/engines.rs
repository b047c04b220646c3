//! Tests that the engine `compact` agrees with stateright, the model checker, on every system.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::support::{TestFolder, json, tribunal};

const SMALL: [&str; 6] = ["check", "raft", "--elections", "1", "--crashes", "1"];

fn check_small(flags: &[&str]) -> (i32, Value) {
    let (code, report, _) = json(&[&SMALL, flags].concat());
    (code, report)
}

#[test]
fn a_check_that_runs_out_of_memory_proposes_to_spill() {
    let (code, report, _) = json(&["check", "raft", "--profile", "whole", "--memory", "1MiB"]);

    assert_eq!(code, 2);
    let reason = report["reason"].as_str().unwrap();
    assert!(reason.contains("`--spill DIR`"), "{reason}");
}

mod long_sweeps {
    use super::*;

    /// The maximum number of states of a compared search. A system's smallest search is always
    /// compared.
    const STATES_MAX: u64 = 20_000;

    /// Returns the small searches of every system, as commands.
    fn small_searches() -> Vec<String> {
        let shipped = include_str!("../src/commands/check/searches.json");
        let shipped: BTreeMap<String, (u64, f64)> = serde_json::from_str(shipped).unwrap();
        let mut searches: Vec<_> = shipped.into_iter().collect();
        searches.sort_by_key(|(_, (states, _))| *states);

        let mut systems = BTreeSet::new();
        searches.retain(|(command, (states, _))| {
            let system = command.split(' ').nth(1).unwrap().to_owned();
            systems.insert(system) || *states <= STATES_MAX
        });

        let with_model = tribunal_systems::all().iter();
        let with_model = with_model.filter(|system| system.model.is_some());
        let with_model = with_model.map(|system| system.name.to_owned());
        assert_eq!(systems, with_model.collect());
        searches.into_iter().map(|(command, _)| command).collect()
    }

    /// Runs a search with both engines, and returns the verdict on which they agree.
    fn compare_engines(command: &str) -> Value {
        let [stateright, compact] = ["stateright", "compact"].map(|engine| {
            let words: Vec<&str> = command.split(' ').chain(["--engine", engine]).collect();
            let (_, report, stderr) = json(&words);
            assert_eq!(report["engine"], engine, "{command}: {stderr}");
            report
        });

        for field in ["/verdict", "/states/unique", "/states/generated"] {
            let found = stateright.pointer(field).expect("a field of the report");
            assert_eq!(Some(found), compact.pointer(field), "{command}: {field}");
        }
        stateright["verdict"].clone()
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn both_engines_visit_the_same_states_of_every_system() {
        for command in small_searches() {
            assert_eq!(compare_engines(&command), "valid", "{command}");
        }
    }

    /// With one thread, both engines take the same path, and stop at the same state.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn both_engines_refute_the_seeded_bugs_of_the_small_searches() {
        let small = small_searches();
        let (_, bugs, _) = json(&["list", "bugs"]);

        let mut systems = BTreeSet::new();
        for bug in bugs["items"].as_array().unwrap() {
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            let flags: Vec<_> = bug["check_args"]
                .as_array()
                .unwrap()
                .iter()
                .map(text)
                .collect();
            let (system, name) = (text(&bug["system"]), text(&bug["name"]));

            let search = format!("check {system} {}", flags.join(" "));
            if small.contains(&search) && systems.insert(system) {
                let command = format!("{search} --bug {name} --threads 1");
                assert_eq!(compare_engines(&command), "invalid", "{command}");
            }
        }

        for protocol in ["raft", "paxos", "zab", "two-phase"] {
            assert!(systems.contains(protocol), "{systems:?}");
        }
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn stateright_is_the_default_unless_a_flag_needs_files() {
        let folder = TestFolder::new();
        let path = folder.path().to_str().unwrap();

        for (flags, engine) in [
            (&[][..], "stateright"),
            (&["--engine", "compact"], "compact"),
            (&["--spill", path], "compact"),
            (&["--checkpoint", path], "compact"),
            (&["--resume", path], "compact"),
        ] {
            let (code, report) = check_small(flags);
            assert_eq!((code, report["engine"].as_str()), (0, Some(engine)));
        }

        let summary = tribunal(&SMALL).stdout;
        assert!(summary.contains(", with stateright\n"), "{summary}");
    }
}
