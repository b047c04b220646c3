//! Replays a path of the model checker or the simulator, step by step, on real processes.
//!
//! Every node is a process with its own data on disk. [`ScriptedCluster`] feeds each node its
//! inputs, and holds the node's messages until the step that delivers them. After every step, the
//! node must be in the state that the path records.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Serialize;
use serde_json::Value as Json;
use tribunal_campaign::scripted_cluster::ScriptedCluster;
use tribunal_campaign::server_of;
use tribunal_pages::path_page;
use tribunal_plan::folder::{BY_PATH, RunFolder, write};
use tribunal_report::files::{JOURNAL, PATH, REPORT, VERDICT};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, CliOutput, OutputFormat, pretty, shell_path};
use tribunal_terminal::program;

/// The JSON fields that are specific to the replay of a path.
#[derive(Serialize)]
struct PathReplay {
    system: String,
    bug: Option<String>,
    property: String,
    why: Option<String>,
    processes: u8,
    /// The number of steps in the path. `followed` counts those that the processes repeated.
    steps: usize,
    followed: usize,
    /// The number of messages that nodes sent, by kind.
    messages: BTreeMap<String, usize>,
    delivered: usize,
    run: PathBuf,
    replay: String,
}

/// Replays the first path in a file, which is the JSON output of a check or its HTML page.
pub fn run(file: &Path, out: &Path, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    // `saved` has the fields that a replay needs, and `document` is all of the file's JSON.
    let (saved, document) = path_page::read(file)?;
    let system = tribunal_catalog::model(&saved.system)?;
    let properties_with_paths = saved.paths(file)?;
    let property = properties_with_paths[0];
    let server = server_of(&*system)?;
    // The script has the path's steps as inputs for real processes.
    let script = property.script().ok_or_else(|| saved.other_version())?;
    let folder = RunFolder::create_named(out, server, BY_PATH)?;
    write(&folder.absolute().join(PATH), &document.to_string())?;

    let mut cluster = ScriptedCluster::new(&*system, saved.bug.clone(), folder.absolute())?;
    // `restart` also makes the first start. The script records the state in which each node starts,
    // and if the nodes differ even there, another version of the program must have written it.
    let started = cluster.restart(&script);
    started.map_err(|_| saved.other_version())?;
    let followed = cluster.follow(&script);
    let departure = explain_departure(followed, cluster.taken.len(), property.path.len());

    // A path that `tribunal explore` has saved may violate nothing, and then has no `why`.
    let verdict = match departure {
        None if property.why.is_none() => Conclusion::Valid,
        None => Conclusion::Invalid,
        Some(_) => Conclusion::Unknown,
    };
    let run = shell_path(folder.shown());
    let delivered = cluster.sent.iter().filter(|it| it.arrived.is_some());
    let replay = PathReplay {
        system: saved.system.clone(),
        bug: saved.bug.clone(),
        property: property.name.clone(),
        why: property.why.clone(),
        processes: script.bounds.nodes,
        steps: property.path.len(),
        followed: cluster.taken.len(),
        messages: cluster.count_kinds(),
        delivered: delivered.count(),
        run: folder.shown().to_owned(),
        replay: format!("{} replay {run}", program::name()),
    };

    save_messages(&cluster, &folder)?;
    let page = folder.shown().join(REPORT);
    save_page(&page, document, &replay)?;
    let answer = CliOutput::new("replay", verdict, departure, began.elapsed(), replay);
    let text = pretty(&serde_json::to_string(&answer)?);
    write(&folder.absolute().join(VERDICT), &text)?;
    output::emit(format, &answer, || show(&answer, &page))?;
    Ok(verdict)
}

/// Returns the reason why the processes did not repeat the whole path, if they did not. They have
/// `taken` this many of the path's `steps`.
fn explain_departure(followed: anyhow::Result<()>, taken: usize, steps: usize) -> Option<String> {
    if let Err(why) = followed {
        return Some(format!("{why:#}"));
    }
    // The path of a simulation may end with an entry for its final wait. The script lacks that
    // entry, so it is shorter than the path.
    if taken < steps {
        let why = "the processes took every step, but the violation comes later, when the \
                   simulation heals the cluster and waits; processes do not repeat that";
        return Some(why.to_owned());
    }
    None
}

fn save_messages(cluster: &ScriptedCluster, folder: &RunFolder) -> anyhow::Result<()> {
    let lines = cluster.sent.iter().map(serde_json::to_string);
    let lines = lines.collect::<Result<Vec<_>, _>>()?.join("\n");
    write(&folder.absolute().join(JOURNAL), &(lines + "\n"))?;
    Ok(())
}

/// Writes the path's HTML report, with the result of the replay.
fn save_page(page: &Path, mut document: Json, replay: &PathReplay) -> anyhow::Result<()> {
    if let Some(fields) = document.as_object_mut() {
        fields.insert("processes".to_owned(), replay.summary().into());
        fields.insert("repeat".to_owned(), replay.replay.clone().into());
    }
    path_page::write(page, &document)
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
        (None, None) => "valid on this path".to_owned(),
        (None, Some(why)) => format!("invalid: violates {}: {why}", replay.property),
    };
    let (summary, arrived, again) = (replay.summary(), replay.delivered, &replay.replay);
    let (kinds, page) = (output::joined(kinds, ", "), page.display());
    format!(
        "{system}: {summary}\nOf {sent} messages, {arrived} arrived: {kinds}\n\n\
         verdict: {verdict}\nreport:  {page}\nagain:   {again}"
    )
}
