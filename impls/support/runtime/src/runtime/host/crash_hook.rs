//! Lets the harness crash a node at a chosen *crash point*, such as "after the third `vote-reply`".
//!
//! A crash point counts either outputs or *frames*, the batches of writes to disk. It can be
//! limited to *early* outputs, which leave while an earlier write is not durable yet. The main loop
//! reports each output and frame to the hook, and ends the process once the hook `is_reached`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::MachineHost;
use crate::runtime::crash::{CrashAfter, CrashPoint};
use crate::runtime::outbox::Outbox;
use crate::runtime::process;
use crate::untyped::{BoxValue, ServiceType};

/// The maximum time that a crashing node waits for its last output to reach the kernel.
const LAST_OUTPUT_LIMIT: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct CrashHook {
    /// The crash point that the harness has set, if any.
    point: Option<CrashPoint>,
    /// True if the latest frame has a record of the kind that the crash point counts.
    does_frame_match: bool,
    reached: Option<PendingCrash>,
}

/// A requested crash that the node has reached, and is about to perform.
struct PendingCrash {
    crash_point: CrashPoint,
    /// The client's queue, if the last output was a response. The crash waits until that is empty.
    last_response: Option<Arc<Outbox>>,
}

impl CrashHook {
    /// Sets or clears the crash point.
    pub(super) fn set(&mut self, point: Option<CrashPoint>) {
        // A frame may already be in flight, and its records are no longer at hand. So it counts
        // only if the crash point accepts records of any kind.
        self.does_frame_match = point.as_ref().is_some_and(|point| point.kind.is_none());
        self.point = point;
    }

    pub(super) fn point(&self) -> Option<&CrashPoint> {
        self.point.as_ref()
    }

    pub(super) fn is_reached(&self) -> bool {
        self.reached.is_some()
    }

    /// Counts an output towards the crash point.
    pub(super) fn count_output(
        &mut self,
        output: CrashAfter,
        early: bool,
        last_response: Option<Arc<Outbox>>,
    ) {
        if let Some(crash_point) = &mut self.point
            && crash_point.count(output, early)
        {
            self.reached = Some(PendingCrash {
                crash_point: crash_point.clone(),
                last_response,
            });
        }
    }

    /// Counts a frame that is about to be written, if it has a record that the crash point counts.
    pub(super) fn count_new_frame(&mut self, frame: &[BoxValue], service: &ServiceType) {
        let mut records = frame
            .iter()
            .flat_map(|persist| (service.kind.records_of)(&**persist));
        self.does_frame_match = self
            .point()
            .is_some_and(|point| records.any(|record| point.matches(record)));
        self.count_frame(CrashAfter::PersistAsked);
    }

    /// Counts that same frame once it has become durable.
    pub(super) fn count_durable_frame(&mut self) {
        self.count_frame(CrashAfter::Persist);
    }

    fn count_frame(&mut self, after: CrashAfter) {
        if self.does_frame_match {
            let (early, last_response) = (false, None);
            self.count_output(after, early, last_response);
        }
    }
}

impl MachineHost {
    /// If the crash point is reached, ends the process like a crash, once the kernel has the
    /// messages to peers and the last answer. A receiver that reads nothing delays this only
    /// briefly.
    pub(super) async fn crash_if_reached(&mut self) {
        let Some(crash) = self.crash.reached.take() else {
            return;
        };

        self.writer.halt();
        let drained = async {
            if let Some(last_response) = crash.last_response {
                last_response.drained().await;
            }
            self.peers.drained().await;
        };
        let _ = timeout(LAST_OUTPUT_LIMIT, drained).await;
        let (node, crash_point) = (self.node, crash.crash_point);
        let mark = format!("{node} crashes after {crash_point}, as it was asked");
        // The end of the trace may be missing, as after any crash.
        let _ = self.recorder.crash(&mark);
        process::crash(&mark)
    }
}
