//! The program that a run tested, and its version.

use std::fmt;
use std::path::PathBuf;

use serde::Serialize;

#[derive(Clone, Debug, Serialize)]
pub struct TestedProgram {
    /// `None` if the nodes run elsewhere.
    pub path: Option<PathBuf>,
    pub version: Option<String>,
    /// The time of the file's last change, which tells builds apart that have no version.
    pub modified: Option<String>,
    /// Why there is no version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl fmt::Display for TestedProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.path {
            Some(path) => write!(f, "{}", path.display())?,
            None => f.write_str("on other machines")?,
        }
        if let Some(version) = &self.version {
            return write!(f, ", {version}");
        }

        if let Some(modified) = &self.modified {
            write!(f, ", modified {modified}")?;
        }
        let reason = self.reason.as_deref().unwrap_or_default();
        write!(f, " (version unknown: {reason})")
    }
}
