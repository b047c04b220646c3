//! The key `version` of a campaign file. It fixes the meaning of the file's words, whoever wrote
//! the file.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "i64", into = "i64")]
pub enum FileVersion {
    /// The files of runs and of `shrink` until 2305b9e6, which lack the key. `await failover` stands for
    /// `await service` there. Until a37c0ec0, the names of scenarios also stood for `quiet` and `drawn`, and
    /// `shrink` left out `maintenance`.
    First = 1,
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
