//! Runs real node processes along a path from the model checker, such as a counterexample, to show
//! that they behave like the model. `tribunal replay` and `tribunal explore` use this.
//!
//! The path comes as a `Script`, a list of steps. A step that happens at one node is a *turn*, of
//! the type `Transition`. It has an event, such as the arrival of a message, and fingerprints of
//! the node's state, disk and outputs after that event. For each turn, the cluster does this:
//!
//! 1. `prepare_input` does the part outside the node. It starts or kills the process, or takes the
//!    message from the network. The network is just the list `sent`.
//! 2. `send` writes the event to the process, and reads the result.
//! 3. `find_difference` compares that result with the turn's fingerprints.
//! 4. `add_sent` puts the node's new messages into the network.
//!
//! # Free choices
//!
//! A handler may make a *free choice* among numbered *cases*, all of which the model checker tries.
//! On a path, such a choice is a turn of its own. A process cannot pause in the middle of a
//! handler, so it gets the chosen cases together with the event that leads to them
//! (`with_choices`). If the path ends before the choice, the process takes the first case, and is
//! then *ahead* of the path.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use anyhow::{Context, bail, ensure};
use serde::{Serialize, Serializer};
use serde_json::json;
use tribunal_machine::NodeId;
use tribunal_machine::fingerprint::Fingerprint;
use tribunal_plan::folder::node_folder;
use tribunal_runtime::options::EXIT_PANIC;
use tribunal_runtime::runtime::{
    ScriptedInput, ScriptedOrder, ScriptedReply, ScriptedResult, SentOutput,
};
use tribunal_runtime::{BULK, Bulk};
use tribunal_search::registry::System;
use tribunal_search::script::{Event, Script, Transition};

use super::scripted_model::ScriptedModel;
use super::{ScriptFollower, server_of};

/// A message, from the step in which it was sent to the one in which it arrived, if it did.
#[derive(Clone, Serialize)]
pub struct SentMessage {
    #[serde(serialize_with = "serialize_node")]
    from: NodeId,
    #[serde(serialize_with = "serialize_node")]
    to: NodeId,
    /// The message in words, beginning with its kind.
    message: String,
    sent: usize,
    pub arrived: Option<usize>,
    /// True if this is a duplicate of a message that has arrived before.
    copy: bool,
    #[serde(skip)]
    id: Fingerprint,
    #[serde(skip)]
    bytes: Vec<u8>,
}

fn serialize_node<S: Serializer>(node: &NodeId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(node)
}

pub struct ScriptedNode {
    pub child: Child,
    inputs: ChildStdin,
    answers: BufReader<ChildStdout>,
}

impl Drop for ScriptedNode {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub struct ScriptedCluster {
    /// The name of the system for the command `tribunal node`.
    server: &'static str,
    /// The name of the system in the model checker.
    model: &'static str,
    bug: Option<String>,
    /// The model's name and bounds as JSON, from which each node configures itself as in the
    /// search.
    config: String,
    folder: PathBuf,
    pub processes: BTreeMap<NodeId, ScriptedNode>,
    /// All messages so far. Those that have not arrived are still in the network.
    pub sent: Vec<SentMessage>,
    /// The steps that the processes have repeated. `None` is a step that happens at no node.
    pub taken: Vec<Option<Transition>>,
    /// The number of the current step.
    step: usize,
    /// True if the path has ended at a free choice, and a process has gone on with the first case.
    is_ahead: bool,
}

impl ScriptedCluster {
    pub fn new(system: &dyn System, bug: Option<String>, folder: &Path) -> anyhow::Result<Self> {
        Ok(ScriptedCluster {
            server: server_of(system)?,
            model: system.name(),
            bug,
            config: String::new(),
            folder: folder.to_owned(),
            processes: BTreeMap::new(),
            sent: Vec::new(),
            taken: Vec::new(),
            step: 0,
            is_ahead: false,
        })
    }

    /// Kills any running processes, and starts all nodes of the script with empty disks.
    pub fn restart(&mut self, script: &Script) -> anyhow::Result<()> {
        (self.processes, self.sent, self.taken, self.step) = Default::default();
        self.is_ahead = false;
        let (model, bounds) = (self.model.to_owned(), script.bounds);
        self.config = serde_json::to_string(&ScriptedModel { model, bounds })?;
        let old_folders = (1..=bounds.nodes).map(|node| node_folder(&self.folder, node));
        old_folders
            .filter(|it| it.exists())
            .try_for_each(fs::remove_dir_all)?;

        for (index, turn) in script.start.iter().enumerate() {
            let later = script.start[index + 1..].iter();
            self.take_turn(turn, later.chain(script.steps.iter().flatten()))?;
        }
        Ok(())
    }

    /// Takes the steps of the script that the cluster has not taken yet.
    pub fn follow(&mut self, script: &Script) -> anyhow::Result<()> {
        for turn in &script.steps[self.taken.len()..] {
            self.step += 1;
            let later = script.steps[self.taken.len() + 1..].iter().flatten();
            if let Some(turn) = turn {
                let result = self.take_turn(turn, later);
                result.with_context(|| format!("step {} differs on real processes", self.step))?;
            }
            self.taken.push(turn.clone());
        }
        Ok(())
    }

    /// Brings the cluster to the end of a script. If the script continues the steps so far, the
    /// processes just go on. Otherwise they start over.
    fn move_to_end(&mut self, script: &Script) -> anyhow::Result<()> {
        // A process cannot take a step back, or undo a choice that it made while ahead. There are
        // no processes at first, and after an error.
        if self.processes.is_empty() || self.is_ahead || !script.steps.starts_with(&self.taken) {
            self.restart(script)?;
        }
        self.follow(script)
    }

    /// Lets a node take its turn, and compares it with the path. `later` is the rest of the path,
    /// which has the choices that belong to this turn.
    fn take_turn<'a>(
        &mut self,
        turn: &Transition,
        later: impl Iterator<Item = &'a Transition>,
    ) -> anyhow::Result<()> {
        // A choice has already been sent together with the event before it.
        if turn.event.chosen_case().is_some() {
            return Ok(());
        }
        let (turn, chosen) = &with_choices(turn, later);
        let Some(input) = self.prepare_input(turn)? else {
            return Ok(());
        };
        let reply = self.send(input, chosen.clone());

        // The path has no state for a node that panics.
        let should_panic = turn.state.is_none();
        if should_panic {
            return self.expect_panic(turn.node, reply.is_ok());
        }

        let ScriptedReply { result, is_ahead } = reply?;
        self.is_ahead |= is_ahead;
        // A process that is ahead of the path cannot be compared with it.
        let difference = find_difference(turn, &result).filter(|_| !is_ahead);
        self.add_sent(turn.node, result.left);
        match difference {
            Some(difference) => bail!("{} {difference} than on the path", turn.node),
            None => Ok(()),
        }
    }

    /// Does the work outside the node that comes before a turn, such as a start or a delivery.
    /// Returns the input, if the process gets one.
    fn prepare_input(&mut self, turn: &Transition) -> anyhow::Result<Option<ScriptedInput>> {
        let node = turn.node;
        let mut input = ScriptedInput {
            turn: turn.clone(),
            message: Vec::new(),
        };

        match &turn.event {
            // Every turn carries the node's clock, so the process learns of a tick with the next
            // one.
            Event::Tick => return Ok(None),
            Event::Halt => {
                drop(self.processes.remove(&node));
                return Ok(None);
            }
            Event::Start => self.start(node)?,
            // The node crashes, and comes back without its data.
            loss if *loss == Event::FOLDER_LOSS => {
                drop(self.processes.remove(&node));
                fs::remove_dir_all(node_folder(&self.folder, node.0).join("data"))?;
                self.start(node)?;
                input.turn.event = Event::Start;
            }
            Event::Crash { damaged, .. } => {
                // Let the process write the part of its pending data that survives this crash.
                self.send(input.clone(), Vec::new())?;
                // Dropping the process kills it at once.
                drop(self.processes.remove(&node));
                if *damaged {
                    self.damage(node)?;
                }
                self.start(node)?;
                input.turn.event = Event::Start;
            }
            Event::Message {
                from,
                message,
                copy,
            } => input.message = self.deliver(*from, *message, *copy)?,
            _ => {}
        }
        Ok(Some(input))
    }

    /// Checks that a node has ended with a panic, instead of answering its last input.
    fn expect_panic(&mut self, node: NodeId, has_answered: bool) -> anyhow::Result<()> {
        let ended = self.processes.remove(&node).map(|mut it| it.child.wait());
        let code = ended.transpose()?.and_then(|status| status.code());
        let has_panicked = !has_answered && code == Some(EXIT_PANIC.into());
        ensure!(has_panicked, "{node} does not panic");
        Ok(())
    }

    /// Puts the messages among a node's outputs into the network.
    fn add_sent(&mut self, from: NodeId, outputs: Vec<SentOutput>) {
        for SentOutput { id, said, message } in outputs {
            if let Some((to, bytes)) = message {
                self.sent.push(SentMessage {
                    from,
                    to,
                    message: said,
                    sent: self.step,
                    arrived: None,
                    copy: false,
                    id,
                    bytes,
                });
            }
        }
    }

    /// Takes a message from the network, and returns its bytes. With `leaves_copy`, a duplicate
    /// stays there.
    fn deliver(
        &mut self,
        from: NodeId,
        id: Fingerprint,
        leaves_copy: bool,
    ) -> anyhow::Result<Vec<u8>> {
        let is_it = |it: &&mut SentMessage| it.from == from && it.id == id && it.arrived.is_none();
        let found = self.sent.iter_mut().find(is_it);
        let found = found.context("no process has sent the message that arrives")?;
        found.arrived = Some(self.step);
        let bytes = found.bytes.clone();

        if leaves_copy {
            let duplicate = SentMessage {
                copy: true,
                arrived: None,
                ..found.clone()
            };
            self.sent.push(duplicate);
        }
        Ok(bytes)
    }

    fn start(&mut self, node: NodeId) -> anyhow::Result<()> {
        let folder = node_folder(&self.folder, node.0);
        fs::create_dir_all(&folder)?;
        let log = folder.join("log");
        let log = File::options().create(true).append(true).open(log)?;

        let mut command = Command::new(std::env::current_exe()?);
        // With `--led`, the node has the model's configuration, and takes every input from its
        // standard input.
        command
            .args(["node", self.server, "--node", &node.0.to_string()])
            .args(["--listen", "127.0.0.1:0", "--client", "127.0.0.1:0"])
            .args(["--led", &self.config, "--data"])
            .arg(folder.join("data"))
            .args(self.bug.iter().flat_map(|bug| ["--bug", bug.as_str()]))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log);

        let mut child = command.spawn().context("start a node")?;
        let (inputs, answers) = (child.stdin.take(), child.stdout.take());
        let process = ScriptedNode {
            inputs: inputs.expect("it is piped"),
            answers: BufReader::new(answers.expect("it is piped")),
            child,
        };
        self.processes.insert(node, process);
        Ok(())
    }

    /// Writes an input and the cases of its free choices to a process, and waits for the reply.
    /// Each is one line of JSON.
    fn send(&mut self, input: ScriptedInput, chosen: Vec<u8>) -> anyhow::Result<ScriptedReply> {
        let node = input.turn.node;
        let process = self.processes.get_mut(&node);
        let process = process.with_context(|| format!("{node} does not run"))?;
        let log = node_folder(&self.folder, node.0).join("log");
        let ended = || format!("{node} has ended; see {}", log.display());

        let line = serde_json::to_string(&ScriptedOrder { input, chosen })? + "\n";
        let written = process.inputs.write_all(line.as_bytes());
        written.with_context(ended)?;

        let mut answer = String::new();
        process.answers.read_line(&mut answer)?;
        ensure!(!answer.is_empty(), ended());
        Ok(serde_json::from_str(&answer)?)
    }

    /// Damages the data that a stopped node keeps outside its journal, in the way that the model
    /// does.
    fn damage(&self, node: NodeId) -> anyhow::Result<()> {
        for file in fs::read_dir(node_folder(&self.folder, node.0).join("data"))? {
            let file = file?;
            // The names of the files outside the journal begin with `BULK`.
            if file.file_name().to_string_lossy().starts_with(BULK) {
                let mut bulk = Bulk(fs::read(file.path())?);
                bulk.damage();
                fs::write(file.path(), bulk.0)?;
            }
        }
        Ok(())
    }

    /// Counts the sent messages by their first word, without duplicates.
    pub fn count_kinds(&self) -> BTreeMap<String, usize> {
        let mut kinds = BTreeMap::new();
        for message in self.sent.iter().filter(|it| !it.copy) {
            let end = message.message.find(|c: char| !c.is_alphanumeric());
            let kind = &message.message[..end.unwrap_or(message.message.len())];
            *kinds.entry(kind.to_owned()).or_default() += 1;
        }
        kinds
    }
}

/// Merges a turn with the free choices that its node makes next. The merged turn has the first
/// event, the state after the last choice, and the outputs of all. Also returns the chosen cases.
fn with_choices<'a>(
    turn: &Transition,
    later: impl Iterator<Item = &'a Transition>,
) -> (Transition, Vec<u8>) {
    let (mut merged, mut chosen) = (turn.clone(), Vec::new());
    for next in later.filter(|it| it.node == turn.node) {
        let Some(case) = next.event.chosen_case() else {
            break;
        };
        chosen.push(case);
        // `pending` counts the writes that still wait for the disk. `left` has the outputs that
        // have left the node.
        (merged.state, merged.disk, merged.pending) = (next.state, next.disk, next.pending);
        merged.left.extend(&next.left);
    }
    (merged, chosen)
}

/// Describes the first way in which the result of a turn differs from the path.
fn find_difference(turn: &Transition, result: &ScriptedResult) -> Option<&'static str> {
    let outputs = result.left.iter().map(|output| &output.id);
    if Some(result.state) != turn.state {
        Some("is in another state")
    } else if result.disk != turn.disk {
        Some("has other data on its disk")
    } else if !outputs.eq(&turn.left) {
        Some("sends other messages or responses")
    } else {
        None
    }
}

/// Returns a function that moves real processes along one script after another, as a user of
/// `tribunal explore` clicks through paths. Its result has the process ids, the folder of the
/// nodes, and the first difference from the path, if any. The folder is removed when the function
/// is dropped.
pub fn follow_scripts(system: &dyn System, bug: Option<String>) -> anyhow::Result<ScriptFollower> {
    let folder = tempfile::Builder::new().prefix("tribunal-").tempdir()?;
    let mut running = (ScriptedCluster::new(system, bug, folder.path())?, folder);
    Ok(Box::new(move |script| {
        let (cluster, folder) = &mut running;
        let differs = cluster.move_to_end(script).err();
        // After a difference, the next script starts with new processes.
        if differs.is_some() {
            cluster.processes.clear();
        }

        let ids = cluster.processes.iter();
        let ids = BTreeMap::from_iter(ids.map(|(node, it)| (node.to_string(), it.child.id())));
        json!({ "ids": ids, "folder": folder.path(), "differs": differs.map(|why| format!("{why:#}")) })
    }))
}
