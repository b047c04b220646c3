//! The program that a run tested, and its version.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tribunal_containers::stack::ContainerService;
use tribunal_terminal::output::joined;

#[derive(Clone, Debug, Default, Serialize)]
pub struct TestedProgram {
    /// The program's file. `None` if the nodes run elsewhere.
    pub path: Option<PathBuf>,
    pub version: Option<String>,
    /// The time of the file's last change, which distinguishes builds that have no version.
    pub modified: Option<String>,
    /// The reason why there is no version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The image of each service of a Compose file. If there are any, they take the place of the
    /// program.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<TestedImage>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestedImage {
    pub service: String,
    pub name: String,
    pub id: String,
}

/// The version of a built-in system.
pub const OWN_VERSION: &str = concat!("tribunal ", env!("CARGO_PKG_VERSION"));

impl TestedImage {
    pub fn of(service: &ContainerService) -> TestedImage {
        TestedImage {
            service: service.name.clone(),
            name: service.image.name.clone(),
            id: service.image.id.clone(),
        }
    }

    /// Returns the id as `docker images` shows it.
    pub fn short_id(&self) -> String {
        short_id(&self.id)
    }
}

pub fn short_id(id: &str) -> String {
    format!("{:.12}", id.trim_start_matches("sha256:"))
}

impl fmt::Display for TestedImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {} ({})", self.service, self.name, self.short_id())
    }
}

impl fmt::Display for TestedProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.images.is_empty() {
            return f.write_str(&joined(&self.images, ", "));
        }

        match &self.path {
            Some(path) => write!(f, "{}", path.display())?,
            None => f.write_str("on other hosts")?,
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
