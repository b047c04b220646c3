//! Crashes on demand: a node exits between two outputs, at a place that the harness chooses.
//!
//! A harness can kill a process at a certain time, but only the process itself can end at a certain
//! place. The interesting places are between an output that has left and a persist that is not
//! durable, and the reverse.
//!
//! While a node waits to reach that place, outputs leave one at a time, and a frame (one write to
//! the journal) contains a single persist. So the node can crash between any two of them. A correct
//! protocol works at any pace of its host.

use std::fmt::{self, Debug};
use std::str::FromStr;

use crate::kinds::kind_of;
use crate::untyped::MachineType;

tribunal_histories::named_enum! {
    /// The output after which a node crashes.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum CrashAfter {
        /// A message to another node.
        Send = "send",
        /// An answer that a request took effect. Refusals do not count: they promise nothing.
        Answer = "answer",
        /// A message that left before an earlier persist was durable.
        EarlySend = "early-send",
        /// An answer that left before an earlier persist was durable.
        EarlyAnswer = "early-answer",
        /// A durable persist, before the outputs that waited for it leave.
        Persist = "persist",
        /// A requested persist, not written yet, after the outputs that need no persist have left.
        PersistAsked = "persist-asked",
    }
}

impl FromStr for CrashAfter {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        CrashAfter::named(text).ok_or_else(|| {
            let known = CrashAfter::ALL.map(CrashAfter::name).join(", ");
            format!("one of {known}")
        })
    }
}

/// The place where a node should crash. Counts the outputs before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CrashPoint {
    after: CrashAfter,
    pub(super) kind: Option<String>,
    ordinal: u64,
    /// The number of matching outputs that remain until the crash.
    left: u64,
}

impl CrashPoint {
    /// Creates a crash point at the `ordinal`th matching output from now, counted from 1.
    pub(super) fn new(after: CrashAfter, ordinal: u64) -> Self {
        CrashPoint {
            after,
            kind: None,
            ordinal,
            left: ordinal,
        }
    }

    /// Restricts the count to messages, or persists with a record, of this kind. If the kind is
    /// unknown, the error lists the state machine's kinds.
    pub(super) fn with_kind(self, kind: &str, machine: &MachineType) -> Result<Self, Vec<String>> {
        let known = match self.after {
            CrashAfter::Send | CrashAfter::EarlySend => (machine.crash_kinds)().messages,
            CrashAfter::Persist | CrashAfter::PersistAsked => (machine.crash_kinds)().records,
            CrashAfter::Answer | CrashAfter::EarlyAnswer => Vec::new(),
        };
        if !known.iter().any(|known| known == kind) {
            return Err(known);
        }
        let of = Some(kind.to_owned());
        Ok(CrashPoint { kind: of, ..self })
    }

    pub(super) fn is_persist(&self) -> bool {
        matches!(self.after, CrashAfter::Persist | CrashAfter::PersistAsked)
    }

    /// Returns whether a message or record has the requested kind, or no kind was requested.
    pub(super) fn matches(&self, value: &dyn Debug) -> bool {
        self.kind.as_ref().is_none_or(|of| *of == kind_of(value))
    }

    /// Notes an output of [the right kind](Self::matches). Returns whether the node should crash now.
    pub(super) fn count(&mut self, output: CrashAfter, early: bool) -> bool {
        let counts = match (self.after, output) {
            (CrashAfter::EarlySend, CrashAfter::Send) => early,
            (CrashAfter::EarlyAnswer, CrashAfter::Answer) => early,
            _ => self.after == output,
        };
        if counts {
            self.left = self.left.saturating_sub(1);
        }
        counts && self.left == 0
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            Some(kind) => write!(f, "{} of {kind} {}", self.after, self.ordinal),
            None => write!(f, "{} {}", self.after, self.ordinal),
        }
    }
}

#[cfg(test)]
mod tests {
    use tribunal_machine::examples::coordinator::{Message, TwoPhase};

    use super::*;
    use crate::untyped::machine_type;

    #[test]
    fn outputs_of_its_kind_are_counted_and_no_others() {
        let mut point = CrashPoint::new(CrashAfter::EarlySend, 2);
        assert!(!point.count(CrashAfter::Send, true));
        assert!(!point.count(CrashAfter::Send, false));
        assert!(!point.count(CrashAfter::Answer, true));
        assert!(!point.count(CrashAfter::Persist, false));
        assert!(point.count(CrashAfter::Send, true));
        assert_eq!(point.to_string(), "early-send 2");
        let mut point = CrashPoint::new(CrashAfter::Answer, 1);
        assert!(!point.count(CrashAfter::Send, false));
        assert!(point.count(CrashAfter::Answer, true));
    }

    #[test]
    fn only_outputs_of_the_kind_that_a_machine_has_are_counted() {
        let point_for = |after: CrashAfter, kind: &str| {
            CrashPoint::new(after, 1).with_kind(kind, machine_type::<TwoPhase>())
        };

        let point = point_for(CrashAfter::Send, "decided").unwrap();
        assert!(point.matches(&Message::Decided(true)));
        assert!(!point.matches(&Message::Prepare));
        assert_eq!(point.to_string(), "send of decided 1");

        let known = |after: CrashAfter| point_for(after, "lunch");
        let messages = known(CrashAfter::EarlySend).unwrap_err();
        assert_eq!(messages, ["prepare", "prepared", "decided"]);
        let records = known(CrashAfter::PersistAsked).unwrap_err();
        assert_eq!(records, ["idle", "prepared", "decided"]);
        assert_eq!(known(CrashAfter::Answer).unwrap_err(), [""; 0]);
    }

    #[test]
    fn every_kind_has_one_spelling() {
        for kind in CrashAfter::ALL {
            assert_eq!(kind.name().parse(), Ok(kind));
        }
        assert!(
            "sends"
                .parse::<CrashAfter>()
                .unwrap_err()
                .contains("send, answer")
        );
    }
}
