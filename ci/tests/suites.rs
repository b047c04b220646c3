//! Tests the suites in `ci/suites/`: each can be read, and the suite of seeded bugs has every bug
//! of the catalogue.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;

use expect_test::expect_file;
use serde_json::Value;

use crate::support::{command, done, json, object, tribunal};

/// The first lines of `bugs.toml`.
const ABOUT: &str = "\
# Every wrong version must be refuted by its model. Those that also run as real processes must be
# refuted in eight of ten runs, and the correct system must stay valid with the same arguments.
# The models take a few minutes and the campaigns three hours; `--tag` and `--shard` select a part.
#
#   tribunal suite ci/suites/bugs.toml --tag models
#
# Written by `UPDATE_EXPECT=1 cargo test -p tribunal --test main suites`.
";

fn words(of: &Value) -> Vec<&str> {
    let words = of.as_array().expect("a list");
    words.iter().filter_map(Value::as_str).collect()
}

fn entry(name: &str, command: &[&str], expected: &str, more: &str) -> String {
    format!(
        "\n[[entry]]\nname = \"{name}\"\ncommand = {command:?}\nexpected = \"{expected}\"\n{more}"
    )
}

#[test]
fn every_seeded_bug_is_in_the_suite_of_bugs() {
    let (_, listed, _) = json(&["list", "bugs"]);
    let mut text = ABOUT.to_owned();
    for bug in listed["items"].as_array().unwrap() {
        let field = |name: &str| bug[name].as_str().expect("a text");
        let (system, name) = (field("system"), field("name"));
        let (hosts, run_args) = (words(&bug["hosts"]), words(&bug["run_args"]));
        let is_simulated = hosts.contains(&"simulate");
        if hosts.contains(&"staged") || is_simulated {
            let command = match is_simulated {
                // As many seeds as a plain check has at most.
                true => vec!["simulate", system, "--bug", name, "--seeds", "1..12000"],
                false => vec!["check", system, "--bug", name],
            };
            let command = [&command[..], &words(&bug["check_args"])].concat();
            let tags = format!("tags = [\"models\", \"{system}\"]\n");
            text += &entry(&format!("{system}, {name}"), &command, "invalid", &tags);
        }
        if hosts.contains(&"run") {
            let wrong = [&["run", system, "--bug", name][..], &run_args].concat();
            let right = [&["run", system][..], &run_args].concat();
            let tags = format!("seeds = \"1..10\"\ntags = [\"campaigns\", \"{system}\"]\n");
            let mut more = "at_least = 8\n".to_owned();
            let _ = write!(more, "{tags}");
            text += &entry(
                &format!("{system}, {name}, as processes"),
                &wrong,
                "invalid",
                &more,
            );
            let title = format!("{system} without {name}, as processes");
            text += &entry(&title, &right, "valid", &tags);
        }
    }
    expect_file!["../suites/bugs.toml"].assert_eq(&text);
}

/// Returns the number of states in a suite's baseline, for each `check` that must be valid.
fn recorded_states(suite: &str) -> BTreeMap<String, u64> {
    let read = |ending: &str| {
        let path = format!("{}/suites/{suite}.{ending}", env!("CARGO_MANIFEST_DIR"));
        fs::read_to_string(path).unwrap()
    };
    let file: Value = toml::from_str(&read("toml")).unwrap();
    let baseline: Value = serde_json::from_str(&read("baseline.json")).unwrap();

    let mut states = BTreeMap::new();
    for entry in file["entry"].as_array().unwrap() {
        let mut command = words(&entry["command"]);
        command.retain(|word| !word.starts_with("--seed-count="));
        let command = command.join(" ");
        if command.starts_with("check ") && entry["expected"] != "invalid" {
            let count = baseline[entry["name"].as_str().unwrap()]["states"].as_u64();
            let count = count.unwrap_or_else(|| panic!("{suite} has no count of `{command}`"));
            states.insert(command, count);
        }
    }
    states
}

/// `.ci/run all` compares the baseline of the smoke suite with the models. The regression suite
/// takes too long for that, so its baseline is compared with that of the smoke suite.
#[test]
fn the_regression_baseline_is_as_new_as_that_of_the_smoke_suite() {
    const REMEDY: &str = "run `suite ci/suites/regression.toml --tag models --save-baseline`";
    let regression = recorded_states("regression");

    for (command, states) in recorded_states("smoke") {
        assert_eq!(
            regression.get(&command),
            Some(&states),
            "{command}: {REMEDY}"
        );
    }
}

#[test]
fn the_commands_in_the_workflows_exist() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut count = 0;
    let names = [
        "github.yml",
        "gitlab.yml",
        "kubernetes.yml",
        "parallel.sh",
        "slurm.sh",
    ];
    for name in names {
        let text = fs::read_to_string(folder.join("workflows").join(name)).unwrap();
        let lines = text.lines().map(|line| line.trim_start_matches([' ', '-']));
        // The action's input has the words after the program's name.
        let lines = lines.map(|line| match line.strip_prefix("command: ") {
            Some(words) if name == "github.yml" => format!("tribunal {words}"),
            _ => line.to_owned(),
        });
        for line in lines.filter(|line| line.starts_with("tribunal ")) {
            let line = line
                .replace("${{ matrix.shard }}", "1")
                .replace("$CI_NODE_INDEX/$CI_NODE_TOTAL", "1/2")
                .replace("$part/$SLURM_ARRAY_TASK_COUNT", "1/4")
                .replace("$part/4", "1/4")
                .replace("{}/$parts", "1/4");
            // Help is only given for flags that exist.
            let words = line.split_whitespace().skip(1).chain(["--help"]);
            let asked = tribunal(&Vec::from_iter(words));
            assert_eq!(asked.code, 0, "{name}: {line}: {}", asked.stderr);
            count += 1;
        }
    }
    assert_eq!(count, 9);

    let action = fs::read_to_string(folder.join("action")).unwrap();
    assert!(action.contains(tribunal_nemesis::netns::ON_UBUNTU));
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_suite_can_be_read() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites");
        let mut count = 0;
        for file in fs::read_dir(&folder).unwrap() {
            let path = file.unwrap().path();
            if path.extension().is_some_and(|kind| kind == "toml") {
                let mut list = command(&["suite", "--list", "--format", "json"]);
                // Suites name other files relative to the root of the repository.
                let listed = list.arg(&path).current_dir(folder.join("../..")).output();
                let listed = done(&listed.expect("the binary runs"));
                assert_eq!(listed.code, 0, "{}", listed.stderr);
                let items = object(&listed.stdout)["items"].as_array().map(Vec::len);
                assert!(items > Some(4));
                count += 1;
            }
        }
        assert_eq!(count, 9);
    }
}
