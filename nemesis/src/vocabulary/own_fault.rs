//! The names of faults from a system's description.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use super::FaultKind;
use crate::faults::LaterFault;

/// The name of a fault from a system's description, which has a command to install it and one to
/// heal it. The name must be declared before it can be parsed.
///
/// [`FaultKind`] is exhaustive, so a new variant would break the matches in users' programs. A
/// newer built-in fault, such as [`FaultKind::HELD_LINKS`], is therefore an `OwnFault` too. Its
/// second field says which one it is, and is `None` for a fault from a description.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnFault(pub(crate) &'static str, pub(crate) Option<LaterFault>);

/// All declared names. They are leaked, since there are few and each is stored once.
static DECLARED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

/// The built-in faults that are older than manifests, whose names no manifest may use. This list
/// never grows: a manifest may already use the name of a newer fault for a fault of its own, which
/// then wins.
const RESERVED: &[FaultKind] = &[
    FaultKind::Kill,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::CrashAt,
    FaultKind::Membership,
    FaultKind::Transfer,
    FaultKind::Compact,
    FaultKind::Delay,
    FaultKind::Loss,
    FaultKind::Duplicate,
    FaultKind::Reorder,
    FaultKind::Rate,
    FaultKind::Corrupt,
    FaultKind::Damage,
    FaultKind::Terminate,
    FaultKind::Clock,
    FaultKind::PowerLoss,
    FaultKind::DiskError,
    FaultKind::SlowDisk,
    FaultKind::RestartStorm,
    FaultKind::Starve,
    FaultKind::FewFiles,
    FaultKind::FullDisk,
];

impl OwnFault {
    /// Declares a name. Returns `None` if it is reserved for a built-in fault.
    pub fn declare(name: &str) -> Option<OwnFault> {
        if RESERVED.iter().any(|kind| kind.name() == name) {
            return None;
        }
        let mut declared = DECLARED.lock();
        if !declared.contains(name) {
            declared.insert(name.to_owned().leak());
        }
        declared.get(name).map(|name| OwnFault(name, None))
    }

    /// Returns the name of the fault.
    pub const fn name(self) -> &'static str {
        self.0
    }

    pub(crate) fn find(name: &str) -> Option<OwnFault> {
        DECLARED.lock().get(name).map(|name| OwnFault(name, None))
    }

    pub(crate) fn names() -> Vec<&'static str> {
        DECLARED.lock().iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_fault_names_the_known_ones_and_the_nearest() {
        let known: Vec<&str> = FaultKind::ALL.iter().map(|kind| kind.name()).collect();
        let expected = format!("expected a fault, one of {}; found", known.join(", "));
        let error = |name: &str| name.parse::<FaultKind>().unwrap_err().to_string();
        let nearest = "\"partion\" (did you mean partition?)";
        assert_eq!(error("partion"), format!("{expected} {nearest}"));
        assert_eq!(error("flood"), format!("{expected} \"flood\""));
    }
}
