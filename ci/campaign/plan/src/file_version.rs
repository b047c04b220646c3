//! The key `version` of a campaign file. It fixes the meaning of the file's words, whoever wrote
//! the file.
//!
//! A file without the key gets the latest version. The exception is a file that a run has saved: it
//! must be older than the key, so `UserOptions` reads it as version 1.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "i64", into = "i64")]
pub enum FileVersion {
    /// The files that runs and `shrink` wrote until commit 2305b9e6, before release 0.6.0. They are
    /// read differently in three ways. The last two are for files from before commit a37c0ec0.
    ///
    /// - The step `await failover` means the weaker `await service`.
    /// - A scenario without the keys `quiet` and `drawn` gets their values from its name.
    /// - `maintenance` is on by default even in a file with scenarios, because `shrink` left it
    ///   out.
    First = 1,
    /// The current version.
    #[default]
    Second = 2,
}

impl TryFrom<i64> for FileVersion {
    type Error = String;

    fn try_from(number: i64) -> Result<FileVersion, String> {
        match number {
            1 => Ok(FileVersion::First),
            2 => Ok(FileVersion::Second),
            3.. => Err(format!(
                "a campaign file of version {number} needs a newer Tribunal; this one reads versions 1 and 2"
            )),
            _ => Err(format!("expected version 1 or 2, not {number}")),
        }
    }
}

impl From<FileVersion> for i64 {
    fn from(version: FileVersion) -> i64 {
        version as i64
    }
}
