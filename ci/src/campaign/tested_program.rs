//! The program that a run tested, and its version, for reports.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::Serialize;
use tribunal_runtime::adapter::{NodePlan, System};

use crate::units::format_utc;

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

impl TestedProgram {
    /// Asks for the program of a node. Nodes that run elsewhere must still be up.
    pub async fn find(system: &dyn System, plan: &NodePlan) -> TestedProgram {
        let info = system.program_info(plan).await;
        let version = match (info.version, system.described_in()) {
            (Some(version), _) => version,
            (None, None) => Ok(concat!("tribunal ", env!("CARGO_PKG_VERSION")).to_owned()),
            (None, Some(file)) if file.is_file() => Err("no `version` under [node]".to_owned()),
            (None, Some(_)) => Err("it cannot be asked".to_owned()),
        };

        TestedProgram {
            modified: info.path.as_deref().and_then(modified_at),
            path: info.path,
            version: version.clone().ok(),
            reason: version.err(),
        }
    }
}

fn modified_at(path: &Path) -> Option<String> {
    let modified = path.metadata().ok()?.modified().ok()?;
    let since = modified.duration_since(UNIX_EPOCH).ok()?;
    Some(format_utc(since.as_millis() as u64))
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
