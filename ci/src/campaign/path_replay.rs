//! A path of the model checker or the simulator, step by step on real processes.
//!
//! Every node is a process with its own journal. It takes its inputs from here ([`cluster`]), and its
//! messages come back and wait for the step in which they arrive. After every step, the node must
//! be in the state of the path.

mod cluster;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use tribunal_search::script::Script;

use self::cluster::ScriptedCluster;
use super::folder::{BY_PATH, PATH, RunFolder, VERDICT, write};
use crate::exit::{Conclusion, usage};
use crate::messages::JOURNAL;
use crate::node::ScriptedModel;
use crate::output::{self, CliOutput, OutputFormat, pretty, shell_path};
use crate::run_report::REPORT;
use crate::{path_page, program, systems};

/// The part of a check's result that is needed here.
#[derive(Deserialize)]
struct SavedCheck {
    system: String,
    bug: Option<String>,
    repeat: String,
    properties: Vec<SavedProperty>,
}

#[derive(Deserialize)]
struct SavedProperty {
    name: String,
    why: Option<String>,
    #[serde(default)]
    path: Vec<Json>,
    #[serde(default)]
    script: Json,
}

/// The fields that only this command has in its JSON.
#[derive(Serialize)]
struct PathReplay {
    system: String,
    bug: Option<String>,
    property: String,
    why: Option<String>,
    processes: u8,
    /// The steps of the path, and those that the processes took as well.
    steps: usize,
    followed: usize,
    /// The messages that nodes sent, by kind.
    messages: BTreeMap<String, usize>,
    delivered: usize,
    run: PathBuf,
    replay: String,
}

/// Follows the path in a file: the JSON of a check, or the page that it has drawn.
pub fn run(path: &Path, out: &Path, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let (refuted, mut document) = read_check(path)?;
    let system = systems::model(&refuted.system)?;
    let server = system.part_of().unwrap_or(system.name());
    let mut broken = refuted.properties.into_iter();
    let Some(property) = broken.find(|property| !property.path.is_empty()) else {
        let path = path.display();
        refuse!("{path}: expected a path to a violation, and nothing was violated");
    };
    if program::all_servers().iter().all(|it| it.name != server) {
        refuse!("{} is only a model: no process runs it", system.name());
    }
    let of_another = || {
        let repeat = &refuted.repeat;
        usage(format!(
            "this path is from another version of the program; find it again: {repeat}"
        ))
    };
    let script = Script::deserialize(property.script).map_err(|_| of_another())?;
    let folder = RunFolder::create_named(out, server, BY_PATH)?;
    write(&folder.absolute().join(PATH), &document.to_string())?;
    let scripted = ScriptedModel {
        model: system.name().to_owned(),
        bounds: script.bounds,
    };
    let mut cluster = ScriptedCluster {
        server,
        bug: refuted.bug.clone(),
        config: serde_json::to_string(&scripted)?,
        folder: &folder,
        processes: BTreeMap::new(),
        sent: Vec::new(),
        step: 0,
    };
    for turn in &script.start {
        cluster.take_turn(turn).map_err(|_| of_another())?;
    }
    let mut differs = None;
    for turn in &script.steps {
        cluster.step += 1;
        let taken = turn.as_ref().map_or(Ok(()), |turn| cluster.take_turn(turn));
        if let Err(why) = taken {
            let step = cluster.step;
            differs = Some(format!("step {step} differs on real processes: {why:#}"));
            cluster.step -= 1;
            break;
        }
    }
    // The last step of a simulation may stand for a whole phase in which nothing happens.
    if differs.is_none() && cluster.step < property.path.len() {
        let left = "the processes reached the last state before the end of the path, which is a \
                    phase of the simulation that no process repeats";
        differs = Some(left.to_owned());
    }
    let verdict = match differs {
        None => Conclusion::Invalid,
        Some(_) => Conclusion::Unknown,
    };
    let run = shell_path(folder.shown());
    let delivered = cluster.sent.iter().filter(|it| it.arrived.is_some());
    let replay = PathReplay {
        system: refuted.system,
        bug: refuted.bug,
        property: property.name,
        why: property.why,
        processes: script.bounds.nodes,
        steps: property.path.len(),
        followed: cluster.step,
        messages: cluster.count_kinds(),
        delivered: delivered.count(),
        run: folder.shown().to_owned(),
        replay: format!("{} replay {run}", program::name()),
    };
    let lines = cluster.sent.iter().map(serde_json::to_string);
    let lines = lines.collect::<Result<Vec<_>, _>>()?.join("\n");
    write(&folder.absolute().join(JOURNAL), &(lines + "\n"))?;
    document["processes"] = json!(replay.summary());
    document["repeat"] = json!(replay.replay);
    let page = folder.shown().join(REPORT);
    path_page::write(&page, &document)?;
    let answer = CliOutput::new("replay", verdict, differs, began.elapsed(), replay);
    let text = pretty(&serde_json::to_string(&answer)?);
    write(&folder.absolute().join(VERDICT), &text)?;
    output::emit(format, &answer, || show(&answer, &page))?;
    Ok(verdict)
}

impl PathReplay {
    fn summary(&self) -> String {
        format!(
            "{} real processes repeated {} of {} steps. After each, they had the same state, data \
             and messages.",
            self.processes, self.followed, self.steps
        )
    }
}

fn show(answer: &CliOutput<PathReplay>, page: &Path) -> String {
    let replay = &answer.own;
    let bug = replay.bug.as_ref().map(|bug| format!(" with {bug}"));
    let system = replay.system.clone() + &bug.unwrap_or_default();
    let kinds = replay.messages.iter();
    let kinds = kinds.map(|(kind, count)| format!("{kind} {count}"));
    let sent: usize = replay.messages.values().sum();
    let verdict = match (&answer.reason, &replay.why) {
        (Some(reason), _) => format!("unknown: {reason}"),
        (None, None) => format!("invalid: violates {}", replay.property),
        (None, Some(why)) => format!("invalid: violates {}: {why}", replay.property),
    };
    format!(
        "{system}: {}\nOf {sent} messages, {} arrived: {}\n\nverdict: {verdict}\npage:    {}\nagain:   {}",
        replay.summary(),
        replay.delivered,
        output::joined(kinds, ", "),
        page.display(),
        replay.replay
    )
}

/// Reads the result of a check from its JSON, or from the page that contains it.
fn read_check(path: &Path) -> anyhow::Result<(SavedCheck, Json)> {
    let file = match path.is_dir() {
        true => path.join(PATH),
        false => path.to_owned(),
    };
    let text = fs::read_to_string(&file)
        .map_err(|error| usage(format!("cannot read {}: {error}", file.display())))?;
    let json = match text.split_once("id=\"data\">") {
        Some((_, rest)) => rest.split("</script>").next().unwrap_or_default(),
        None => &text,
    };
    let document: Json = serde_json::from_str(json).unwrap_or_default();
    let refuted = SavedCheck::deserialize(&document).map_err(|_| {
        usage(format!(
            "{}: expected the folder of a run, or the whole result of `check` or `simulate`, as \
             --html or --format json writes it",
            file.display()
        ))
    })?;
    Ok((refuted, document))
}
