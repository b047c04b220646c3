//! A *case* is one finding of `tribunal crashes`: a violation, with the crash that caused it. This
//! file builds cases, groups those with one cause (`is_like`), and ranks them (`size`).
//!
//! That command simulates a crash before some system call, and restarts the nodes on a *disk*: the
//! files that the crash could leave. That recovery may be crashed a second time. A `Scenario` here
//! is these one or two crashes. The nodes can then fail in two ways: they give a wrong response, or
//! they *refuse* to serve at all.
//!
//! A `DiskModel` says what a crash can lose. Each allows more than the one before, and compares as
//! greater:
//!
//! 1. `Kill` loses nothing.
//! 2. `Ext4` loses what ext4 or XFS can lose.
//! 3. `Zeros` can also leave zeros in place of appended data.
//! 4. `Posix` loses whatever POSIX does not guarantee.
//!
//! The module `changes` lists the calls that a crash has lost, and `wording` puts a case into
//! words.

mod changes;
mod wording;

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tribunal_histories::History;
use tribunal_nemesis::Node;
use tribunal_nemesis::disk::crash::DiskModel;
use tribunal_report::failure::FailureKind;

use self::changes::UnsafeChanges;
use self::wording::{describe_crash, last_acknowledged};
use super::excuses::Excuse;
use super::histories::acknowledged_writes;
use super::recorded_run::RecordedRun;
use super::scenario::{Scenario, without_digits};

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
    /// True if the nodes did not serve within a shortened wait. The search cuts waits short to try
    /// more disks, so only a later start with the full limit can confirm such a violation.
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
    /// The least model that allows the disk. That is `Kill` if nothing was lost, whichever model
    /// the user chose.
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
    /// True if the case counts against the system. `standing` combines this field with the next.
    pub is_counted: bool,
    /// The excuse, once it is proved.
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

/// The effect of a case on the verdict.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// The case counts against the system, as a wrong response always does.
    Counted,
    /// The nodes refused a disk whose damage may excuse that. The verdict is unknown without a
    /// proof.
    Claimed,
    /// The nodes have served on the same disk without that damage.
    Proved(Excuse),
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
        // A refusal has two possible excuses, which must be proved later:
        //
        // - A start was crashed before any write was acknowledged, so an operator could begin
        //   again.
        // - A file has zeros in place of appended data, which many programs leave to a repair tool.
        //   `--disk posix` accepts no such excuse.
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

    pub(super) fn standing(&self) -> Standing {
        match self.excuse {
            Some(excuse) => Standing::Proved(excuse),
            None if self.is_counted => Standing::Counted,
            None => Standing::Claimed,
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

    /// Replaces the violation with the one that `tribunal replay` has found on the saved disk. A
    /// replay tries one crash, so `count` becomes 1. A proved excuse holds only for the same
    /// refusal.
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
}

/// Returns the number of the node with this index. A recording counts its nodes from 0.
pub fn node_at(position: usize) -> Node {
    Node::try_from(position + 1).expect("a recording has a folder for each node")
}
