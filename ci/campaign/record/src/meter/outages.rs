//! Tracks *outages*: times in which clients tried and no operation succeeded.
//!
//! The meter has one `OutageLog` for the whole cluster, one for reads and one for writes. A success
//! ends an outage, and a failure extends it. This table shows where a failure counts. An operation
//! is `refusable` if a healthy system may fail it, such as a `cas` that finds another value.
//!
//! | phase | operation | for the cluster | for reads or writes |
//! |---|---|---|---|
//! | the load | not refusable | counts | counts |
//! | the load | refusable | counts | ignored |
//! | the final reads | any | ignored | ignored |
//! | any other | not refusable | counts | ignored |
//! | any other | refusable | may begin an outage, but does not extend it | ignored |
//!
//! An operation that hangs can also reveal an outage afterwards (`record_wait`). Say that writes
//! succeed at 1.0 s and at 1.6 s, and nothing completes in between. Perhaps no client tried. But
//! then a write that was sent at 1.1 s times out. So a client was waiting from 1.1 s to 1.6 s. Such
//! a late discovery counts only towards the length of the longest outage.

use std::ops::Range;
use std::time::Duration;

use tribunal_histories::Value;
use tribunal_nemesis::FaultReport;
use tribunal_report::counts::OUTAGE;
use tribunal_report::outages::OUTAGE_MIN;
use tribunal_report::phase::Phase;
use tribunal_runtime::adapter::Completion;

use super::{LoadMeter, OpSample};
use crate::fault_times::fault_window;

impl LoadMeter {
    pub(super) fn update_cluster_outages(&mut self, sample: &OpSample<'_>) {
        let invoked = sample.at.saturating_sub(sample.latency);
        // In the final reads, only failing nodes are asked again. So neither a wait nor a failure
        // there says anything about the cluster.
        if sample.phase != Phase::FinalReads {
            self.outages.record_wait(invoked);
        }
        if let Completion::Ok(_) = sample.completion {
            self.first_ok.get_or_insert(sample.at);
            self.outages.record_ok(invoked, sample.at);
            return;
        }

        match sample.phase {
            Phase::FinalReads => {}
            // Under load, a cluster that refuses everything does not serve.
            Phase::Load => self.outages.record_failure(invoked, sample.at),
            _ if sample.refusable => self.outages.record_request(invoked),
            _ => self.outages.record_failure(invoked, sample.at),
        }
    }

    /// Reads and writes have their own logs, because one of them may be down for long while the
    /// other works.
    pub(super) fn update_read_or_write_outages(&mut self, sample: &OpSample<'_>) {
        let outages = if sample.is_write {
            &mut self.write_outages
        } else {
            &mut self.read_outages
        };
        let invoked = sample.at.saturating_sub(sample.latency);

        // An operation of the load may end in any later phase. These logs have no successes after
        // the load, so unlike in the cluster's log, a wait can only reveal an outage of the load.
        outages.record_wait(invoked);
        if sample.phase != Phase::Load {
            return;
        }

        if let Completion::Ok(_) = sample.completion {
            outages.record_ok(invoked, sample.at);
            self.load_writes += u64::from(sample.is_write);
        } else if !sample.refusable {
            // A failed `cas` does not show that writes are down.
            outages.record_failure(invoked, sample.at);
        }
    }

    /// Records that the clients have not been sending requests, so that the pause is not counted as
    /// an outage.
    pub fn note_pause(&mut self) {
        for outages in [
            &mut self.outages,
            &mut self.read_outages,
            &mut self.write_outages,
        ] {
            outages.end_at_last_failure();
        }
    }

    /// Returns the longest outage, including one that has not ended.
    pub fn longest_without_ok(&self) -> Duration {
        self.outages.longest()
    }

    /// Adds the longest outage during each effective fault to its evidence.
    pub fn add_outages_to(&self, reports: &mut [FaultReport]) {
        for report in reports.iter_mut().filter(|report| report.effective) {
            let window = fault_window(report);
            let outage = self.outages.longest_during(window.start, window.end);
            let outage = Value::Int(outage.as_millis() as i64);
            report.evidence.facts.insert(OUTAGE.to_owned(), outage);
        }
    }

    /// Returns the outages of a load that lasts until now, cut to the span of the load.
    pub fn outages_in(&self, load: Range<Duration>) -> Vec<Range<Duration>> {
        let ended = self.outages.ended().iter().copied();
        // The time since the last success is an outage too, if it is long enough.
        let open = (self.outages.open_since().unwrap_or(load.start), load.end);

        let all = ended.chain([open]);
        let within = all.map(|(since, until)| since.max(load.start)..until.min(load.end));
        within
            .filter(|outage| outage.start + OUTAGE_MIN <= outage.end)
            .collect()
    }
}
