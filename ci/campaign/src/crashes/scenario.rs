//! Describes the simulated crashes of `tribunal crashes`. A `Scenario` here is not a script of
//! faults. It is the one or two crashes that lead to one *disk*, the files on which the nodes then
//! restart.
//!
//! A `Recording` lists the nodes' system calls. Each call consists of numbered *steps*, its single
//! changes to files, such as one for each page of a write. A `CrashState` names the call before
//! which the crash comes, and the steps that are `lost`. One step can also be `torn`, so that only
//! half of it reaches the disk.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tribunal_nemesis::disk::crash::{CrashState, DiskImage, DiskModel, RecordedCall, Recording};

/// A crash of the recorded run, and perhaps another one during the recovery from it.
#[derive(Clone)]
pub struct Scenario {
    pub first: CrashState,
    /// The recording of the recovery, and its crash.
    pub second: Option<(Arc<Recording>, CrashState)>,
}

impl Scenario {
    pub fn of(first: CrashState) -> Scenario {
        Scenario {
            first,
            second: None,
        }
    }

    /// Returns the last crash, with its recording. `run` is the recording of the first crash.
    pub fn last<'a>(&'a self, run: &'a Recording) -> (&'a Recording, &'a CrashState) {
        match &self.second {
            Some((recovery, crash)) => (recovery, crash),
            None => (run, &self.first),
        }
    }

    pub fn disk(&self, run: &Recording) -> DiskImage {
        let (recording, crash) = self.last(run);
        recording.disk_after(crash)
    }

    /// Returns the least disk model that allows both crashes. A greater model allows more losses:
    /// `Kill` none, and `Posix` the most.
    pub fn model(&self, run: &Recording) -> DiskModel {
        self.first.model.max(self.last(run).1.model)
    }

    /// Returns whether the first crash came before the cluster had ever served.
    pub fn is_in_first_start(&self, run: &Recording) -> bool {
        self.first.call < run.start_calls.unwrap_or(0)
    }

    /// Returns whether only a part of some call is on the disk, such as half a record in a log.
    ///
    /// A node may recover from that, and append new records behind the broken one. Its next
    /// recovery then stops at the broken record, and loses the new ones. So the nodes are started
    /// twice on such a disk.
    pub fn has_partial_call(&self, run: &Recording) -> bool {
        let (recording, crash) = self.last(run);
        let is_partial = |call: &RecordedCall| {
            let lost_steps = crash.lost.range(call.steps.clone()).count();
            (1..call.steps.len()).contains(&lost_steps)
        };
        crash.torn.is_some() || recording.calls.iter().any(is_partial)
    }
}

/// The part of a call that is on the disk after a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fate {
    Kept,
    Lost,
    Partly,
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Fate::Kept => "kept",
            Fate::Lost => "lost",
            Fate::Partly => "partly",
        })
    }
}

pub fn fate_of(call: &RecordedCall, crash: &CrashState) -> Fate {
    let is_torn = crash.torn.is_some_and(|step| call.steps.contains(&step));
    match crash.lost.range(call.steps.clone()).count() {
        _ if is_torn => Fate::Partly,
        0 => Fate::Kept,
        lost if lost == call.steps.len() => Fate::Lost,
        _ => Fate::Partly,
    }
}

/// Removes all digits, and with them offsets, sizes and the numbers in the names of files. Similar
/// calls then compare equal.
pub fn without_digits(text: &str) -> String {
    text.replace(|letter: char| letter.is_ascii_digit(), "")
}
