//! A *case* is one finding of `tribunal crashes`: a violation, with the crash that caused it. This
//! file builds cases, compares them, and writes them into the report.
//!
//! That command records the *calls* of a workload: the system calls that change or sync files. It
//! then simulates a crash before some call, and builds a *disk*, which is the files that this crash
//! could leave. Each unsynced call has a `Fate` there: it is kept, lost, or partly kept. The nodes
//! restart on the disk, and that recovery may be crashed a second time. A `Scenario` here is these
//! one or two crashes.
//!
//! The nodes can then fail in two ways: they give a wrong response, or they *refuse* to serve at
//! all.
//!
//! A `DiskModel` says what a crash can lose. Each allows more than the one before, and compares as
//! greater:
//!
//! 1. `Kill` loses nothing.
//! 2. `Ext4` loses what ext4 or XFS can lose.
//! 3. `Zeros` can also leave zeros in place of appended data.
//! 4. `Posix` loses whatever POSIX does not guarantee.
//!
//! The user chooses one, which is `run.model`, or `chosen_model` here. The `model` of a crash or a
//! case is the least one that allows its disk. So under `Posix`, a disk that has lost nothing still
//! has the model `Kill`.
//!
//! `CrashCase::new` builds a case. `is_like` groups the cases with one cause, `size` ranks them,
//! and `show` prints one.

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tribunal_adapter::Invocation;
use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{CrashState, DiskModel, Recording, UnsyncedFile};
use tribunal_nemesis::{Node, node_name};
use tribunal_report::failure::FailureKind;
use tribunal_report::witness::WitnessFields;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;
use tribunal_terminal::units::{plural, times};

use super::excuses::Excuse;
use super::histories::acknowledged_writes;
use super::recorded_run::RecordedRun;
use super::scenario::{Fate, Scenario, fate_of, without_digits};

/// The number of calls, and of files, that the text shows for a crash, so that a case fits on a
/// screen.
const CALLS_MAX: usize = 8;
const FILES_MAX: usize = 5;

/// The number of last calls that are shown for a kill. A kill loses nothing, so these calls explain
/// it best.
const CALLS_OF_KILL: usize = 4;

/// A problem after a restart.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Violation {
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub kind: Option<FailureKind>,
    /// The problem in one sentence.
    pub says: String,
    /// The checker's counterexample for a wrong response. `None` for a refusal.
    pub witness: Option<serde_json::Value>,
    /// All keys whose operations are known to have no valid order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub broken_keys: Vec<tribunal_histories::Value>,
    /// A counterexample shows values as numbers, but the driver may have got them padded to long
    /// texts. This sentence says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub large_values: Option<String>,
    /// The checker's whole explanation, as text.
    #[serde(skip)]
    pub shown: String,
    /// On some disks, the nodes are killed after their restart, and started again. True if only
    /// that second start went wrong.
    #[serde(default)]
    pub is_after_second_kill: bool,
    /// True if the nodes were given less time than their limit, and did not serve in it.
    #[serde(skip)]
    pub is_early_timeout: bool,
}

/// The part of a node's life in which the last crash of a case came.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CrashPhase {
    #[default]
    Workload,
    Recovery,
    FirstStart,
}

/// The changes to files that were not yet durable at a crash.
#[derive(Clone, Default, Serialize, Deserialize)]
struct UnsafeChanges {
    /// The calls in order, each with its fate and its description.
    calls: Vec<(Fate, String)>,
    /// The positions in `calls` of the calls whose loss affects a file's name, size or attribute,
    /// but no data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost_metadata: Vec<usize>,
    /// The files with unsynced writes, each with the number of those that were lost.
    #[serde(default)]
    files: Vec<UnsyncedFile>,
}

/// A violation with the crash that caused it.
#[derive(Clone, Serialize, Deserialize)]
pub struct CrashCase {
    /// The crash in words.
    crash: String,
    /// The index of the node that crashed, from 0.
    pub node: usize,
    /// The service of that node, if the system has services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    pub model: DiskModel,
    #[serde(default)]
    pub phase: CrashPhase,
    /// The changes at the first crash.
    #[serde(flatten)]
    changes: UnsafeChanges,
    /// The changes of the recovery, if a second crash interrupted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recovery: Option<UnsafeChanges>,
    #[serde(flatten)]
    pub violation: Violation,
    /// The number of crashes with the same kind of violation.
    pub count: u64,
    /// True if the case counts against the system. A wrong response always does. A refusal does not
    /// if it may have an `Excuse`:
    ///
    /// - A file has zeros in place of appended data, which many programs leave to a repair tool.
    ///   `--disk posix` accepts no such excuse.
    /// - A start was crashed before any write was acknowledged, so an operator could begin again.
    pub is_counted: bool,
    /// The excuse, once it is proved: the nodes have served on a disk without that damage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excuse: Option<Excuse>,
    /// The folder in which `--keep-disks` has saved the disk.
    pub kept: Option<PathBuf>,
    /// True if the crash came after an acknowledged write. A refusal to start then costs data.
    #[serde(default)]
    follows_a_write: bool,
    /// The one or two crashes that led to the disk, and the history up to the first.
    #[serde(skip)]
    pub origin: Option<(Scenario, History)>,
}

impl Violation {
    /// Returns true if the nodes gave a wrong response, and false if they refused to serve.
    fn is_wrong_response(&self) -> bool {
        self.witness.is_some()
    }

    /// Returns the words by which refusals are compared. Words with digits, such as offsets and
    /// numbered files, differ between disks that fail for one reason.
    fn words_without_digits(&self) -> impl Iterator<Item = &str> {
        let words = self.says.split_whitespace();
        words.filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()))
    }
}

impl UnsafeChanges {
    /// Collects the calls to show for a crash: the unsynced ones, and under `--kill` the last few.
    fn at(recording: &Recording, crash: &CrashState, chosen_model: DiskModel) -> UnsafeChanges {
        let mut calls = Vec::new();
        let mut lost_metadata = Vec::new();
        for (call_index, call) in recording.calls[..crash.call].iter().enumerate() {
            let is_recent =
                chosen_model == DiskModel::Kill && call_index + CALLS_OF_KILL >= crash.call;
            // A call's `steps` are its single changes to files, such as one for each page of a
            // write.
            let changes_files = !call.steps.is_empty();
            let is_unsynced = crash.unsynced.range(call.steps.clone()).next().is_some();
            if is_unsynced || (is_recent && changes_files) {
                let fate = fate_of(call, crash);
                if fate != Fate::Kept && !recording.writes_data(call) {
                    lost_metadata.push(calls.len());
                }
                calls.push((fate, call.text.clone()));
            }
        }

        UnsafeChanges {
            calls,
            lost_metadata,
            files: recording.unsynced_files(crash),
        }
    }

    /// Returns the end of the sentence about a power failure.
    fn describe_loss(&self) -> &'static str {
        let count = |wanted: Fate| {
            self.calls
                .iter()
                .filter(|(fate, _)| *fate == wanted)
                .count()
        };
        let is_last_kept = self
            .calls
            .last()
            .is_some_and(|(fate, _)| *fate == Fate::Kept);
        match self.calls.len() {
            all if count(Fate::Kept) == all => ", and nothing was lost",
            all if count(Fate::Lost) == all => ", and all unsynced data was lost",
            all if count(Fate::Lost) + 1 == all && is_last_kept => {
                " with only the last write on the disk"
            }
            _ => ", and a part of the unsynced data was lost",
        }
    }

    fn show(&self, text: &mut String) -> fmt::Result {
        for file in self.files.iter().take(FILES_MAX) {
            let (name, lost, writes) = (&file.name, file.lost, plural(file.writes, "write"));
            let since = if file.was_synced {
                " since its last sync"
            } else {
                ", never synced"
            };
            writeln!(text, "  `{name}`: {writes}{since}; {lost} lost")?;
        }
        if self.files.len() > FILES_MAX {
            let more = plural((self.files.len() - FILES_MAX) as u64, "more file");
            writeln!(text, "  … {more}")?;
        }
        if !self.files.is_empty() {
            writeln!(text)?;
        }

        // Show the last calls. Of the earlier ones, show a few that lost a name or a size, because
        // the lines above count only lost writes.
        let (earlier, last) = self
            .calls
            .split_at(self.calls.len().saturating_sub(CALLS_MAX));
        let notable = self.lost_metadata.iter();
        let notable = notable.filter_map(|position| earlier.get(*position));
        let notable = Vec::from_iter(notable.take(CALLS_MAX / 2));
        for (fate, call) in &notable {
            writeln!(text, "  {fate:7} {call}")?;
        }
        if earlier.len() > notable.len() {
            let skipped = plural((earlier.len() - notable.len()) as u64, "other call");
            writeln!(text, "  …       {skipped} (--format json has all)")?;
        }
        for (fate, call) in last {
            writeln!(text, "  {fate:7} {call}")?;
        }
        if !self.calls.is_empty() {
            writeln!(text)?;
        }
        Ok(())
    }
}

impl CrashCase {
    /// Builds the case of a `violation` after the crashes of `scenario`. `before` is the history up
    /// to the first crash.
    pub fn new(
        run: &RecordedRun,
        scenario: Scenario,
        before: History,
        violation: Violation,
    ) -> CrashCase {
        let (recording, chosen_model) = (&run.recording, run.model);
        let phase = match scenario.second {
            Some(_) => CrashPhase::Recovery,
            None if scenario.is_in_first_start(recording) => CrashPhase::FirstStart,
            None => CrashPhase::Workload,
        };

        let changes = UnsafeChanges::at(recording, &scenario.first, chosen_model);
        let event = describe_crash(run, recording, &scenario.first, &changes);
        let last_write = acknowledged_writes(&before, run.plan.load.workload).last();
        let mut crash = match phase {
            CrashPhase::FirstStart => format!("During the first start, {event}."),
            _ => format!("{}, {event}.", last_acknowledged(last_write.as_ref())),
        };
        let mut recovery = None;
        if let Some((recording, second)) = &scenario.second {
            let changes = recovery.insert(UnsafeChanges::at(recording, second, chosen_model));
            let event = describe_crash(run, recording, second, changes);
            crash += &format!("\nDuring the recovery, {event}.");
        }

        let model = scenario.model(recording);
        // The two possible excuses for a refusal; see `is_counted`. They are proved later.
        let is_before_any_write = phase != CrashPhase::Workload && last_write.is_none();
        let has_excusable_zeros = model == DiskModel::Zeros && chosen_model != DiskModel::Posix;
        let may_refuse = is_before_any_write || has_excusable_zeros;

        let (last_recording, last) = scenario.last(recording);
        let node = last_recording.calls[last.call].node;
        let stack = run.plan.system.services();
        let service = stack.service_of(node_at(node)).and_then(|it| it.own_name());
        CrashCase {
            crash,
            node,
            service: service.map(str::to_owned),
            model,
            phase,
            changes,
            recovery,
            count: 1,
            is_counted: violation.is_wrong_response() || !may_refuse,
            excuse: None,
            violation,
            follows_a_write: last_write.is_some(),
            kept: None,
            origin: Some((scenario, before)),
        }
    }

    /// Returns the excuse that must be proved for a case that is not counted.
    pub fn claimed_excuse(&self) -> Excuse {
        if self.phase != CrashPhase::Workload && !self.follows_a_write {
            Excuse::NothingAcknowledged
        } else {
            Excuse::Zeros
        }
    }

    /// Replaces the violation with that of another start on the same disk. Drops the excuse unless
    /// the new violation is the same refusal.
    pub fn replace_violation(&mut self, violation: Violation) {
        self.is_counted |= violation.is_wrong_response();
        let has_same_words = || {
            let old_words = self.violation.words_without_digits();
            violation.words_without_digits().eq(old_words)
        };
        if self.is_counted || !has_same_words() {
            self.excuse = None;
        }
        self.violation = violation;
        self.count = 1;
    }

    /// Returns whether two cases probably have the same cause.
    pub fn is_like(&self, other: &CrashCase) -> bool {
        // Losses at different services are different causes. But a crash that loses nothing is just
        // a kill of all services.
        let has_any_loss = self.model.max(other.model) != DiskModel::Kill;
        if self.service != other.service && has_any_loss {
            return false;
        }

        let (own, others) = (&self.violation, &other.violation);
        match (own.is_wrong_response(), others.is_wrong_response()) {
            // One loss shows up as many kinds of anomaly, so only the damaged files distinguish
            // causes.
            (true, true) => {
                let (own_files, other_files) = (self.damaged_files(), other.damaged_files());
                let are_nested =
                    own_files.is_subset(&other_files) || other_files.is_subset(&own_files);
                are_nested
                    && self.phase == other.phase
                    && own.is_after_second_kill == others.is_after_second_kill
            }
            (false, false) => {
                // Neither disk served, so compare the circumstances and the wording of the
                // failures.
                let is_first_start = |case: &CrashCase| case.phase == CrashPhase::FirstStart;
                is_first_start(self) == is_first_start(other)
                    && self.follows_a_write == other.follows_a_write
                    && own.words_without_digits().eq(others.words_without_digits())
            }
            _ => false,
        }
    }

    /// Returns the files that lost writes in the last crash, without the digits in their names.
    fn damaged_files(&self) -> BTreeSet<String> {
        let files = &self.recovery.as_ref().unwrap_or(&self.changes).files;
        let damaged = files.iter().filter(|file| file.lost > 0);
        damaged.map(|file| without_digits(&file.name)).collect()
    }

    /// Returns the size of the case, as a key that sorts the most useful case first. It prefers
    /// cases that count, then those without an excuse, with one crash, in the least disk model, and
    /// with few and early changes.
    pub fn size(&self) -> impl Ord + use<> {
        let disk_rank = self.origin.as_ref().map(|(scenario, _)| {
            let crash = scenario
                .second
                .as_ref()
                .map_or(&scenario.first, |(_, second)| second);
            let kept = crash.unsynced.len() - crash.lost.len();
            // A disk is easy to explain if it lost few changes, or kept few.
            (crash.lost.len().min(kept), crash.call, kept)
        });
        (
            !self.is_counted,
            self.excuse.is_some(),
            self.phase,
            self.model,
            disk_rank,
        )
    }

    /// Writes the case to `text`, with the shortest proof or, if `is_detailed`, with the checker's
    /// whole explanation.
    pub fn show(&self, text: &mut String, is_detailed: bool) -> fmt::Result {
        writeln!(text, "{}", self.crash)?;
        let violation = &self.violation;
        if violation.is_after_second_kill {
            writeln!(
                text,
                "The first restart answered correctly. This came only after a second kill:"
            )?;
        }
        if is_detailed && violation.is_wrong_response() {
            writeln!(
                text,
                "{}\n\n{}\n",
                violation.says,
                violation.shown.trim_end()
            )?;
        } else {
            let witness = violation.witness.as_ref().map(WitnessFields::of);
            let evidence = witness.unwrap_or_default().with_evidence(&violation.says);
            writeln!(text, "{evidence}\n")?;
        }

        if let Some(remark) = &violation.large_values {
            writeln!(text, "{remark}\n")?;
        }

        self.changes.show(text)?;
        if let Some(recovery) = self.recovery.as_ref().filter(|it| !it.calls.is_empty()) {
            writeln!(text, "In the recovery:")?;
            recovery.show(text)?;
        }

        writeln!(text, "Seen {}. {}", times(self.count), self.conclusion())?;
        if let Some(kept) = &self.kept {
            // A node in a container has no start script.
            let script = kept.join(format!("start-{}.sh", node_name(node_at(self.node))));
            if script.exists() {
                writeln!(text, "start the node on it: sh {}", shell_path(&script))?;
            }
            writeln!(
                text,
                "check it again: {} replay {}",
                program::name(),
                shell_path(kept)
            )?;
        }
        writeln!(text)
    }

    /// Returns the last sentence of a case: its excuse, or the kind of failure that leaves its
    /// disk.
    fn conclusion(&self) -> &'static str {
        if let Some(excuse) = self.excuse {
            return excuse.describe();
        }
        match self.model {
            _ if !self.is_counted => {
                "Undecided: the node may have a reason to refuse this disk, but that is not proved."
            }
            DiskModel::Kill if !self.violation.is_wrong_response() => {
                "The recovery is wrong: it fails with nothing lost, so a kill is enough."
            }
            DiskModel::Kill => {
                "The recovery is wrong, or the node answers before it writes: nothing was lost, so a kill is enough."
            }
            DiskModel::Ext4 => "ext4 or XFS can leave this disk.",
            DiskModel::Zeros => "ext4 or XFS can leave this disk, with zeros for appended data.",
            DiskModel::Posix => "This needs --disk posix: ext4 and XFS cannot leave this disk.",
        }
    }
}

/// Returns the number of the node with this index. A recording counts its nodes from 0.
pub fn node_at(position: usize) -> Node {
    Node::try_from(position + 1).expect("a recording has a folder for each node")
}

/// Describes a crash, as in "the power of n1 failed before sync 3 (…), and all unsynced data was
/// lost".
fn describe_crash(
    run: &RecordedRun,
    recording: &Recording,
    crash: &CrashState,
    changes: &UnsafeChanges,
) -> String {
    let name_at = |call_index: usize| node_name(node_at(recording.calls[call_index].node));
    // Every crash comes before some entry of the crashing node in the recording. A service can also
    // lose power just before another service syncs, without any call of its own. The recording then
    // has a placeholder entry for it. Skip that, and describe the time by the other service's sync.
    let next_call = recording.next_real_call(crash.call);
    let mut when = describe_moment(recording, next_call, run.model);

    let are_all_killed = run.plan.system.info.is_composed() && crash.model == DiskModel::Kill;
    // Name the node of the call if it may not be the node that crashed.
    if (are_all_killed || next_call != crash.call) && !recording.is_phase_end(next_call) {
        when += &format!(" at {}", name_at(next_call));
    }
    if are_all_killed {
        return format!("all services were killed {when}");
    }

    let node = name_at(crash.call);
    if run.model == DiskModel::Kill {
        return format!("{node} was killed {when}");
    }
    let loss = changes.describe_loss();
    format!("the power of {node} failed {when}{loss}")
}

/// Describes when a crash came, as in "before sync 3 (…)" or "at the end of the workload".
fn describe_moment(recording: &Recording, call_index: usize, chosen_model: DiskModel) -> String {
    let call = &recording.calls[call_index];
    // A recording has three parts: the first start, the workload and the shutdown. An entry for
    // each node marks the end of each part (`is_phase_end`). `start_calls` is the number of calls
    // in the first part. Once the workload has begun, syncs are counted from its beginning.
    let workload_began = recording.start_calls.filter(|start| *start <= call_index);
    let earlier = workload_began.unwrap_or(0)..call_index;
    let mut earlier_of_node = earlier.filter(|earlier| recording.calls[*earlier].node == call.node);

    if recording.is_phase_end(call_index) {
        let when = match workload_began {
            None => "as soon as it served",
            // The workload has ended before, so this is the end of the shutdown.
            Some(_) if earlier_of_node.any(|earlier| recording.is_phase_end(earlier)) => {
                "after its shutdown"
            }
            Some(_) => "at the end of the workload",
        };
        return when.to_owned();
    }

    if chosen_model == DiskModel::Kill {
        return format!("before `{}`", call.text);
    }
    let syncs = earlier_of_node.filter(|earlier| recording.calls[*earlier].is_sync);
    format!("before sync {} (`{}`)", syncs.count() + 1, call.text)
}

fn last_acknowledged(last_write: Option<&Invocation>) -> String {
    let Some(Invocation { f, key, value }) = last_write else {
        return "Before any write was acknowledged".to_owned();
    };
    if *key == Default::default() {
        return format!("After the {f} {value} was acknowledged");
    }
    format!("After the {f} of {value} to key {key} was acknowledged")
}
