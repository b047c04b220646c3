//! Checks whether this host supports a fault.

use std::path::PathBuf;

use crate::fault::{FaultKind, FaultScope};

impl FaultScope {
    /// Returns why this host cannot inject such faults into nodes with these programs, or `None` if
    /// it can.
    pub fn lacking(self, programs: &[PathBuf]) -> Option<String> {
        match self {
            #[cfg(unix)]
            FaultScope::Clocks => crate::clock::lacking(programs),
            #[cfg(unix)]
            FaultScope::Disks => crate::disk::lacking(),
            FaultScope::Files if !cfg!(target_os = "linux") => Some("it needs Linux".to_owned()),
            _ => {
                let _ = programs;
                cfg!(windows).then(|| "node processes take Linux or macOS".to_owned())
            }
        }
    }
}

impl FaultKind {
    /// Returns why this host cannot inject the fault into nodes with these programs, or `None` if
    /// it can.
    pub fn lacking(self, programs: &[PathBuf]) -> Option<String> {
        self.info().strikes.lacking(programs)
    }
}
