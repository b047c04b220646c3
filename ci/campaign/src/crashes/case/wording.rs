//! Puts a finding of `tribunal crashes` into words: the crash, the violation, the lost calls, and a
//! conclusion. The sentence about the crash looks like this:
//!
//! ```text
//! After the write of 3 to key 1 was acknowledged, the power of n1 failed before sync 3 (…), and
//! all unsynced data was lost.
//! ```
//!
//! A crash comes before some *entry* in the recording of the nodes' system calls. An entry is a
//! real call, or the mark at the end of a phase such as the workload, or a placeholder. A
//! placeholder lets a service lose power just before another service syncs.

use std::fmt::{self, Write};

use tribunal_adapter::Invocation;
use tribunal_nemesis::disk::crash::{CrashState, DiskModel, Recording};
use tribunal_nemesis::node_name;
use tribunal_report::witness::WitnessFields;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;
use tribunal_terminal::units::times;

use super::changes::UnsafeChanges;
use super::{CrashCase, Standing, node_at};
use crate::crashes::recorded_run::RecordedRun;

impl CrashCase {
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
        match self.standing() {
            Standing::Proved(excuse) => excuse.describe(),
            Standing::Claimed => {
                "Undecided: the node may have a reason to refuse this disk, but that is not proved."
            }
            Standing::Counted => self.describe_least_model(),
        }
    }

    fn describe_least_model(&self) -> &'static str {
        match self.model {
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

/// Describes a crash, as in "the power of n1 failed before sync 3 (…), and all unsynced data was
/// lost".
pub(super) fn describe_crash(
    run: &RecordedRun,
    recording: &Recording,
    crash: &CrashState,
    changes: &UnsafeChanges,
) -> String {
    // The user chose one disk model for the search. Each crash has the least that allows its
    // losses.
    let chosen_model = run.model;
    let has_lost_nothing = crash.model == DiskModel::Kill;
    let name_at = |call_index: usize| node_name(node_at(recording.calls[call_index].node));

    // For a placeholder, describe the time by the other service's sync.
    let next_call = recording.next_real_call(crash.call);
    let is_placeholder = next_call != crash.call;
    let mut when = describe_moment(recording, next_call, chosen_model);

    // Among several services, a crash that loses nothing is just a kill of all of them.
    let are_all_killed = run.plan.system.info.is_composed() && has_lost_nothing;
    let may_be_call_of_other_node = are_all_killed || is_placeholder;
    if may_be_call_of_other_node && !recording.is_phase_end(next_call) {
        when += &format!(" at {}", name_at(next_call));
    }
    if are_all_killed {
        return format!("all services were killed {when}");
    }

    let node = name_at(crash.call);
    if chosen_model == DiskModel::Kill {
        return format!("{node} was killed {when}");
    }
    let loss = changes.describe_loss();
    format!("the power of {node} failed {when}{loss}")
}

/// Describes when a crash came, as in "before sync 3 (…)" or "at the end of the workload".
fn describe_moment(recording: &Recording, call_index: usize, chosen_model: DiskModel) -> String {
    let call = &recording.calls[call_index];
    // The phases are the first start, the workload and the shutdown, and each node has a mark at
    // the end of each. `start_calls` is the number of calls in the first phase. Once the workload
    // has begun, syncs are counted from its beginning.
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

pub(super) fn last_acknowledged(last_write: Option<&Invocation>) -> String {
    let Some(Invocation { f, key, value }) = last_write else {
        return "Before any write was acknowledged".to_owned();
    };
    if *key == Default::default() {
        return format!("After the {f} {value} was acknowledged");
    }
    format!("After the {f} of {value} to key {key} was acknowledged")
}
