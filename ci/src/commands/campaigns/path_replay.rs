//! Replays a path of the model checker or the simulator, step by step, on real processes.
//!
//! Every node is a process with its own data on disk. [`ScriptedCluster`] feeds each node its
//! inputs, and holds the node's messages until the step that delivers them. After every step, the
//! node must be in the state that the path records.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Serialize;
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

/// Replays the path in a file, which is the JSON output of a check or its HTML page.
pub fn run(path: &Path, out: &Path, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    // Both hold the saved result: `refuted` has the fields that a replay needs, and `document` is
    // all of its JSON.
    let (refuted, mut document) = path_page::read(path)?;
    let system = tribunal_catalog::model(&refuted.system)?;
    // A path is stored with the property that it violates. Replay the first.
    let property = refuted.paths(path)?[0];
    let server = server_of(&*system)?;
    let script = property.script().ok_or_else(|| refuted.other_version())?;
    let folder = RunFolder::create_named(out, server, BY_PATH)?;
    write(&folder.absolute().join(PATH), &document.to_string())?;
    let mut cluster = ScriptedCluster::new(&*system, refuted.bug.clone(), folder.absolute())?;
    // The start already follows the script. If the nodes cannot do so, assume that another version
    // of the program wrote it.
    let started = cluster.restart(&script);
    started.map_err(|_| refuted.other_version())?;
    // `differs` says why the processes departed from the path, if they did.
    let mut differs = cluster.follow(&script).err().map(|why| format!("{why:#}"));
    // The last step of a simulation may stand for a whole phase in which nothing happens.
    if differs.is_none() && cluster.taken.len() < property.path.len() {
        let left = "the processes took every step, but the violation comes later, when the \
                    simulation heals the cluster and waits; processes do not repeat that";
        differs = Some(left.to_owned());
    }
    // A property without a `why` was not violated on this path.
    let verdict = match differs {
        None if property.why.is_none() => Conclusion::Valid,
        None => Conclusion::Invalid,
        Some(_) => Conclusion::Unknown,
    };
    let run = shell_path(folder.shown());
    let delivered = cluster.sent.iter().filter(|it| it.arrived.is_some());
    let replay = PathReplay {
        system: refuted.system.clone(),
        bug: refuted.bug.clone(),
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
    // Save the messages (the file `JOURNAL`), the HTML report and the verdict in the run's folder.
    let lines = cluster.sent.iter().map(serde_json::to_string);
    let lines = lines.collect::<Result<Vec<_>, _>>()?.join("\n");
    write(&folder.absolute().join(JOURNAL), &(lines + "\n"))?;
    if let Some(fields) = document.as_object_mut() {
        fields.insert("processes".to_owned(), replay.summary().into());
        fields.insert("repeat".to_owned(), replay.replay.clone().into());
    }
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
