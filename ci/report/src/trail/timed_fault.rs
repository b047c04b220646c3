//! The faults that had an effect, each with its span of time. They come from the report of a run,
//! or from the nemesis events of a history.

use tribunal_histories::faults::faults;
use tribunal_histories::{History, Value};
use tribunal_nemesis::{FaultKind, FaultReport};

use super::{Span, time_of};
use crate::fault_words::FaultOutline;

/// A fault that had an effect.
#[derive(Clone)]
pub struct TimedFault {
    pub id: Option<u64>,
    pub outline: FaultOutline,
    pub time: Span,
    /// The time from which the nodes felt the fault, for sentences and timelines. The ranking does
    /// not use it. A power loss first waits for a sync, and the nodes serve until then.
    pub struck: u64,
}

impl TimedFault {
    pub(crate) fn is_crash(&self) -> bool {
        self.outline.kind().is_some_and(FaultKind::ends_processes)
    }

    /// Returns the faults that had an effect, from the report of a run.
    pub fn all_of_run(faults: &[FaultReport]) -> Vec<TimedFault> {
        let effective = faults.iter().filter(|fault| fault.effective);
        let timed = effective.map(|fault| TimedFault {
            id: Some(fault.id),
            outline: FaultOutline::of_report(fault),
            struck: fault.times.began_ns,
            time: fault.times.began_ns..fault.times.healed_ns.unwrap_or(u64::MAX),
        });
        timed.collect()
    }

    /// Returns the faults that had an effect, from the nemesis events of a history.
    pub fn all_of_history(history: &History) -> Vec<TimedFault> {
        let mut timed = Vec::new();
        for fault in faults(history, u64::MAX) {
            if fault.last.and_then(|last| last.field("effective")) == Some(&Value::Bool(false)) {
                continue;
            }
            // A fault that is only a single event ends where it begins.
            let is_single_event = fault.is_moment;
            let last = fault.last.or(is_single_event.then_some(fault.first));
            let outline = FaultOutline::of_span(&fault);
            let struck = match (outline.kind(), last.and_then(|it| it.field("effective_ns"))) {
                (Some(FaultKind::PowerLoss), Some(Value::Int(ns))) => ns.unsigned_abs(),
                _ => fault.first.time,
            };
            timed.push(TimedFault {
                id: fault.first.fault,
                outline,
                struck,
                time: time_of(fault.first)..last.map_or(u64::MAX, time_of),
            });
        }
        timed
    }
}
