//! The tables `[[scenario]]` of a campaign file.

use std::num::NonZero;
use std::path::Path;

use serde::Deserialize;
use tribunal_adapter::toml_fields::{self, TomlError};
use tribunal_scripts::outline::WrongStep;
use tribunal_scripts::{Playlist, Script};
use tribunal_terminal::exit::usage;

use crate::UserOptions;
use crate::fault_flags::FaultOptions;

/// The steps stay text until the system is known, with its services and its own faults.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `name` and `steps`")]
pub struct ScenarioTable {
    name: String,
    rounds: Option<NonZero<u32>>,
    #[serde(default)]
    optional: bool,
    steps: Vec<String>,
}

/// The key of a file that cannot have any effect, with the reason.
pub fn find_idle_key(options: &UserOptions) -> Option<(&'static str, &'static str)> {
    if options.scenario.is_empty() {
        let why = "this key is about scenarios; add a [[scenario]], or remove it";
        let keys = [
            options.repeat.map(|_| "repeat"),
            options.failed.map(|_| "failed"),
        ];
        return keys.into_iter().flatten().next().zip(Some(why));
    }

    let has_other_faults = options.schedule.is_some() || options.draw != FaultOptions::default();
    let why = "the steps name all faults; remove `schedule`, and keys such as `targets`";
    has_other_faults.then_some(("scenario", why))
}

pub fn read_playlist(options: &UserOptions) -> anyhow::Result<Option<Playlist>> {
    if options.scenario.is_empty() {
        return Ok(None);
    }

    let mut scripts = Vec::new();
    for (index, table) in options.scenario.iter().enumerate() {
        let file = options.scenario_file.as_deref();
        let script = table.parse();
        scripts.push(script.map_err(|wrong| refusal(file, index, &table.name, wrong))?);
    }
    Ok(Some(Playlist {
        scripts,
        repeat: options.repeat.map_or(1, NonZero::get),
        failed: options.failed,
    }))
}

impl ScenarioTable {
    fn parse(&self) -> Result<Script, WrongStep> {
        let mut steps = Vec::new();
        // A scenario without steps gets the error of an empty step.
        for position in 0..self.steps.len().max(1) {
            let text = self.steps.get(position).map_or("", String::as_str);
            steps.push(text.parse().map_err(|why| WrongStep { position, why })?);
        }
        Ok(Script {
            name: self.name.clone(),
            rounds: self.rounds.map_or(1, NonZero::get),
            is_optional: self.optional,
            steps,
        })
    }
}

pub fn write(script: &Script) -> String {
    let name = toml::Value::from(&*script.name);
    let mut text = format!("\n[[scenario]]\nname = {name}\n");
    if script.rounds > 1 {
        text += &format!("rounds = {}\n", script.rounds);
    }
    if script.is_optional {
        text += "optional = true\n";
    }

    text += "steps = [\n";
    for step in &script.steps {
        text += &format!("  {},\n", toml::Value::from(step.to_string()));
    }
    text + "]\n"
}

/// The error for a step of the scenario with this index, with its line if it comes from a file.
pub fn refusal(file: Option<&Path>, index: usize, name: &str, wrong: WrongStep) -> anyhow::Error {
    let what = format!("step {} of {name}: {}", wrong.position + 1, wrong.why);
    let Some(file) = file else {
        return usage(what);
    };

    let text = std::fs::read_to_string(file).unwrap_or_default();
    let at = find_step(&text, index, wrong.position);
    usage(TomlError { what, at }.in_file(file, &text))
}

fn find_step(text: &str, index: usize, position: usize) -> Option<usize> {
    let file = toml_fields::parse(text).ok()?;
    let table = file.get("scenario")?.get_ref().get(index)?;
    let steps = table.get_ref().get("steps")?;
    Some(steps.get_ref().get(position).unwrap_or(steps).span().start)
}
