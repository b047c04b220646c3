//! Reads and writes the tables `[[scenario]]` of a campaign file. Each table becomes a `Script`,
//! and all of them together are a `Playlist`.
//!
//! ```text
//! [[scenario]]
//! name = "lose-leader"
//! rounds = 2
//! steps = ["kill leader", "await failover"]
//! ```
//!
//! A round *counts* if its waits and commands succeeded and its faults took effect. Other rounds
//! are repeated, so `rounds = 2` may take more than two.
//!
//! Users write such tables, and so does every run, to record what it played. Files with `version =
//! 1` are from older releases, and keep the meaning that they had then.

use std::num::NonZero;
use std::path::Path;

use serde::Deserialize;
use tribunal_adapter::toml_fields::{self, TomlError};
use tribunal_nemesis::{FaultKind, Node, node_name};
use tribunal_scripts::fault_order::{parse_kind, parse_nodes};
use tribunal_scripts::outline::WrongStep;
use tribunal_scripts::scenarios::{LAST_JOBS, MINORITY_DOWN, RANDOM};
use tribunal_scripts::wait::Condition;
use tribunal_scripts::{Playlist, Script, Step};
use tribunal_terminal::exit::usage;
use tribunal_workload::WorkloadInfo;

use crate::UserOptions;
use crate::fault_flags::FaultOptions;
use crate::system::SystemPlan;

/// The steps stay text until the system is known, with its services and its own faults.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `name` and `steps`")]
pub struct ScenarioTable {
    /// The name of the scenario in reports. Required.
    name: String,
    /// The number of rounds that must count; 1 by default.
    rounds: Option<NonZero<u32>>,
    /// `true` if a round that does not count is neither repeated nor makes the verdict unknown. The
    /// default is `false`.
    #[serde(default)]
    optional: bool,
    // Some queues overlook their last jobs until another request comes. A check would send such a
    // request, and so hide the bug.
    /// `true` skips the checks after its rounds, because a request could wake up a queue that has
    /// lost its last jobs. It is only for the workload `jobs`.
    quiet: Option<bool>,
    /// `true` if the nodes in its steps were chosen at random. `replay` and `shrink` may then hit
    /// other nodes that have the same roles. Runs write it.
    drawn: Option<bool>,
    /// `true` gives each round new nodes, with empty data folders. Remote nodes do not allow this.
    fresh: Option<bool>,
    /// Nodes that stay down until a step `start` names them: `["n2", "n3"]`. This implies
    /// `fresh = true`.
    #[serde(default)]
    down: Vec<String>,
    /// The steps, each as a string: `["kill leader", "await failover"]`. Required.
    steps: Vec<String>,
}

/// Returns a key of a campaign file that can have no effect, with the reason. Some keys need
/// scenarios, and others conflict with them.
pub fn find_idle_key(options: &UserOptions) -> Option<(&'static str, &'static str)> {
    if options.scenario.is_empty() {
        let why = "this key is about scenarios; add a [[scenario]], or remove it";
        // `failed` is the share of rounds that failed when `shrink` measured it.
        let keys = [
            options.repeat.map(|_| "repeat"),
            options.failed.map(|_| "failed"),
        ];
        return keys.into_iter().flatten().next().zip(Some(why));
    }

    let shapes_random_faults = options.draw != FaultOptions::default();
    let has_other_faults = options.schedule.is_some() || shapes_random_faults;
    let why = "the steps name all faults; remove `schedule`, and keys such as `targets`";
    has_other_faults.then_some(("scenario", why))
}

/// Parses the scenarios of a campaign file for this system. `None` if the file has none.
pub fn read_playlist(
    options: &UserOptions,
    workload: &WorkloadInfo,
    system: &SystemPlan,
) -> anyhow::Result<Option<Playlist>> {
    if options.scenario.is_empty() {
        return Ok(None);
    }

    let mut scripts = Vec::new();
    for (index, table) in options.scenario.iter().enumerate() {
        let file = options.scenario_file.as_deref();
        let refuse_key = |key, why: &str| {
            let what = format!("scenario {}: {why}", table.name);
            let first_item = 0;
            error_at(file, index, (key, first_item), what)
        };
        if table.quiet == Some(true) && !workload.has_jobs() {
            return Err(refuse_key(
                "quiet",
                "`quiet` is for the workload jobs; remove it",
            ));
        }

        let script = table.parse(workload, system, options.is_first_version());
        let mut script = script.map_err(|wrong| refusal(file, index, &table.name, wrong))?;
        script.down = table
            .parse_down(system)
            .map_err(|why| refuse_key("down", &why))?;
        if script.is_fresh && system.info.is_remote() {
            return Err(refuse_key(
                "fresh",
                "nodes on other hosts cannot be made anew; remove `fresh` and `down`",
            ));
        }
        scripts.push(script);
    }
    Ok(Some(Playlist {
        scripts,
        repeat: options.repeat.map_or(1, NonZero::get),
        failed: options.failed,
    }))
}

impl ScenarioTable {
    /// Returns whether any step may run a command. A command follows `--`.
    pub(crate) fn may_have_commands(&self) -> bool {
        self.steps
            .iter()
            .flat_map(|it| it.split_whitespace())
            .any(|word| word == "--")
    }

    /// Parses and checks the key `down`.
    fn parse_down(&self, system: &SystemPlan) -> Result<Vec<Node>, String> {
        if self.down.is_empty() {
            return Ok(Vec::new());
        }
        if self.fresh == Some(false) {
            return Err("only new nodes can begin down; remove `fresh = false`".to_owned());
        }

        let nodes = parse_nodes(&self.down.join(","))?;
        if nodes.iter().any(|node| *node > system.nodes) {
            return Err(format!(
                "expected `down` to name some of {} nodes; `nodes` counts those that begin down too",
                system.nodes
            ));
        }
        if (1..=system.client_nodes()).all(|node| nodes.contains(&node)) {
            return Err(
                "the system must serve before the first step; leave a node out of `down`"
                    .to_owned(),
            );
        }
        Ok(nodes)
    }

    /// Parses all keys except `down`, whose errors point to that key rather than to a step.
    fn parse(
        &self,
        workload: &WorkloadInfo,
        system: &SystemPlan,
        is_first_version: bool,
    ) -> Result<Script, WrongStep> {
        let mut steps = Vec::new();
        // A scenario without steps gets the error of an empty step.
        for position in 0..self.steps.len().max(1) {
            let text = self.steps.get(position).map_or("", String::as_str);
            steps.push(parse_step(text, system).map_err(|why| WrongStep { position, why })?);
        }
        if is_first_version {
            steps.iter_mut().for_each(weaken_failover);
        }

        Ok(Script {
            name: self.name.clone(),
            rounds: self.rounds.map_or(1, NonZero::get),
            is_optional: self.optional,
            // In version 1, a scenario's name implied the keys `quiet` and `drawn`.
            is_quiet: workload.has_jobs()
                && self
                    .quiet
                    .unwrap_or(is_first_version && self.name == LAST_JOBS),
            has_drawn_nodes: self
                .drawn
                .unwrap_or(is_first_version && was_drawn(&self.name, self.optional)),
            is_fresh: self.fresh.unwrap_or(!self.down.is_empty()),
            down: Vec::new(),
            steps,
        })
    }
}

/// Parses a step. If the manifest has a command `defrag` under `[maintenance]`, then `defrag n1` is
/// short for `maintenance defrag n1`. Any other meaning of the first word takes precedence.
fn parse_step(text: &str, system: &SystemPlan) -> Result<Step, String> {
    let first = text.split_whitespace().next().unwrap_or_default();
    let mut names = system.info.services().flat_map(|it| it.maintenance.keys());
    let step = text.parse::<Step>();
    let has_other_meaning = match (&step, parse_kind(first)) {
        // As in `defrag = any`, the word is a new name for nodes.
        (Ok(Step::Name(_)), _) => true,
        // The word is a kind of fault. Only built-in systems have the fault `compact`, so a
        // manifest may use that name.
        (_, Ok(kind)) => kind != FaultKind::Compact,
        // The word may begin another step, as `sleep` does.
        (step, Err(_)) => step.is_ok(),
    };

    if !has_other_meaning && names.any(|name| name.0 == first) {
        return format!("maintenance {text}").parse();
    }
    step
}

/// Gives `await failover` the meaning that it has in version 1, that of `await service`. Both wait
/// until the remaining nodes have taken over, but only `await failover` requires a new leader.
fn weaken_failover(step: &mut Step) {
    if let Step::Await(wait) = step
        && wait.condition == Condition::Failover
    {
        wait.condition = Condition::Service;
    }
}

/// Returns whether a scenario in a file of version 1 records random faults.
fn was_drawn(name: &str, is_optional: bool) -> bool {
    is_optional && [RANDOM, MINORITY_DOWN].contains(&name)
}

/// Returns a script as a `[[scenario]]` table, without the keys that have their defaults.
pub fn write(script: &Script) -> String {
    let name = toml::Value::from(&*script.name);
    let mut text = format!("\n[[scenario]]\nname = {name}\n");
    if script.rounds > 1 {
        text += &format!("rounds = {}\n", script.rounds);
    }
    if script.is_optional {
        text += "optional = true\n";
    }
    if script.is_quiet {
        text += "quiet = true\n";
    }
    if script.has_drawn_nodes {
        text += "drawn = true\n";
    }
    if !script.down.is_empty() {
        let names = Vec::from_iter(script.down.iter().copied().map(node_name));
        text += &format!("down = {}\n", toml::Value::from(names));
    } else if script.is_fresh {
        text += "fresh = true\n";
    }

    text += "steps = [\n";
    for step in &script.steps {
        text += &format!("  {},\n", toml::Value::from(step.to_string()));
    }
    text + "]\n"
}

/// Returns the error for a step of the scenario with this index, with its line if it comes from a
/// file.
pub fn refusal(file: Option<&Path>, index: usize, name: &str, wrong: WrongStep) -> anyhow::Error {
    let what = format!("step {} of {name}: {}", wrong.position + 1, wrong.why);
    error_at(file, index, ("steps", wrong.position), what)
}

/// Returns an error that points into the scenario with this index. `place` is one of its keys and,
/// if the value is a list, the position of an item. `("steps", 1)` points to the second step.
fn error_at(
    file: Option<&Path>,
    index: usize,
    place: (&str, usize),
    what: String,
) -> anyhow::Error {
    let Some(file) = file else {
        return usage(what);
    };

    let text = std::fs::read_to_string(file).unwrap_or_default();
    let at = find_offset(&text, index, place);
    usage(TomlError { what, at }.in_file(file, &text))
}

/// Returns the byte offset of that item in the file. Without such an item, falls back on the key's
/// value, and then on the whole table.
fn find_offset(text: &str, index: usize, (key, position): (&str, usize)) -> Option<usize> {
    let file = toml_fields::parse(text).ok()?;
    let table = file.get("scenario")?.get_ref().get(index)?;
    let value = table.get_ref().get(key).unwrap_or(table);
    Some(value.get_ref().get(position).unwrap_or(value).span().start)
}

#[cfg(test)]
mod tests {
    use tribunal_workload::named;

    use super::*;

    /// Keys that are typical of a file that Tribunal has saved. They must not make it count as
    /// version 1.
    const KEYS_OF_SAVED_FILE: &str = "bursts = true\ncheck-memory = '1GiB'\nfailed = '1 of 2'\n";
    const SCRIPTS: &str = "scenario = [
        { name = 'random', optional = true, steps = ['kill n1', 'await failover'] },
        { name = 'last-jobs', optional = true, steps = ['kill n1'] },
    ]";

    fn read(text: &str) -> Vec<Script> {
        let playlist = read_playlist(
            &toml::from_str(text).unwrap(),
            named("jobs").unwrap(),
            &crate::testing::planned("raft", 1).system,
        );
        playlist.unwrap().unwrap().scripts
    }

    #[test]
    fn maintenance_runs_as_a_step_or_on_request() {
        let scenario =
            "system = 'etcd'\nscenario = [{ name = 'a', steps = ['compact n1', 'defragment'] }]";
        for (key, expected) in [
            ("", false),
            ("maintenance = true", true),
            ("failed = '1 of 2'", false),
            ("version = 1", true),
        ] {
            let plan =
                crate::Plan::resolve(&toml::from_str(&format!("{key}\n{scenario}")).unwrap())
                    .unwrap();
            assert_eq!(plan.load.maintenance, expected, "{key}");

            let steps = Vec::from_iter(plan.faults.playlist.unwrap().steps().map(Step::to_string));
            assert_eq!(
                steps,
                ["maintenance compact n1", "maintenance defragment all"]
            );
        }
    }

    #[test]
    fn only_the_version_gives_names_and_failovers_their_old_meaning() {
        for (head, is_old) in [
            ("version = 1\n", true),
            (KEYS_OF_SAVED_FILE, false),
            ("", false),
        ] {
            let scripts = read(&format!("{head}{SCRIPTS}"));
            let is_weak = scripts[0].steps[1].to_string() == "await service";
            assert_eq!(
                [scripts[0].has_drawn_nodes, scripts[1].is_quiet, is_weak],
                [is_old; 3]
            );

            let written = String::from_iter(scripts.iter().map(write));
            assert_eq!(read(&written), scripts);
        }
    }

    #[test]
    fn a_saved_file_defaults_to_version_1_and_version_3_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("campaign.toml");
        std::fs::write(&file, format!("system = 'raft'\n{SCRIPTS}")).unwrap();
        assert!(
            UserOptions::read_recorded(&file)
                .unwrap()
                .is_first_version()
        );
        assert!(!UserOptions::read(&file).unwrap().is_first_version());
        // With a history next to it, `read` also takes the file for one that an old run has saved.
        std::fs::write(folder.path().join("history.jsonl"), "").unwrap();
        assert!(UserOptions::read(&file).unwrap().is_first_version());

        std::fs::write(&file, "new-key = 1\nversion = 3").unwrap();
        let error = UserOptions::read(&file).unwrap_err().to_string();
        assert!(error.contains(":2:") && error.contains("newer"), "{error}");
    }
}
