//! Keeps the output of a cluster's nodes and drivers within the limit of a log, on a thread of its
//! own. A node's output is cut only behind the search for the manifest's patterns.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tribunal_adapter::log_limit::{LogCuts, LogCutter};
use tribunal_adapter::manifest_system::DRIVER_LOG;
use tribunal_adapter::readiness::{NodeProbe, Pattern};
use tribunal_adapter::{NodePlan, log_index};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::Node;
use tribunal_record::findings::CutLog;

use super::POLL_INTERVAL;
use super::tail::POLL_TIME;

/// The time for the last search for panics. Together with the last search for patterns, it must end
/// before `docker stop` and `systemd` lose patience, which is after 10 s at the earliest.
const CLOSE_TIME: Duration = Duration::from_secs(2);

/// The name of the file with a node's standard output and standard error.
const OUTPUT: &str = "log";

/// The offset up to which a node's output has been searched.
pub type SearchedOffset = Arc<AtomicU64>;

/// Cuts logs until it is closed or dropped.
#[derive(Default)]
pub struct LogLimits {
    logs: Arc<Mutex<Vec<LimitedLog>>>,
    searched: BTreeMap<Node, SearchedOffset>,
}

struct LimitedLog {
    /// `None` for the log of the drivers.
    node: Option<Node>,
    cutter: LogCutter,
    searched: SearchedOffset,
}

impl LogLimits {
    pub fn start(info: &SystemInfo, plans: &[NodePlan]) -> std::io::Result<LogLimits> {
        let mut limits = LogLimits::default();
        let drivers = LogCutter::new(&plans[0].run_folder().join(DRIVER_LOG));
        limits.add(None, drivers);
        for plan in plans {
            let output = plan.data.with_file_name(OUTPUT);
            let cutter = LogCutter::for_node(&output, log_probes(info, plan.node));
            limits.add(Some(plan.node), cutter);
        }

        let logs = Arc::downgrade(&limits.logs);
        let thread = thread::Builder::new().name("cut-logs".to_owned());
        thread.spawn(move || keep_cutting(&logs))?;
        Ok(limits)
    }

    fn add(&mut self, node: Option<Node>, cutter: LogCutter) {
        let searched = Arc::new(AtomicU64::new(u64::MAX));
        self.searched
            .extend(node.map(|node| (node, Arc::clone(&searched))));
        self.logs.lock().push(LimitedLog {
            node,
            cutter,
            searched,
        });
    }

    /// Holds back the cuts of a node's output, until a search has moved the returned offset.
    pub fn hold_for_search(&self, node: Node) -> SearchedOffset {
        let searched = Arc::clone(&self.searched[&node]);
        searched.store(0, Ordering::Relaxed);
        searched
    }

    /// Returns the cuts so far, and from now on cuts without regard to searches.
    pub fn release(&self) -> Vec<CutLog> {
        for searched in self.searched.values() {
            searched.store(u64::MAX, Ordering::Relaxed);
        }
        let logs = self.logs.lock();
        let cut_logs = logs
            .iter()
            .filter_map(|log| log.describe(log.cutter.cuts()));
        cut_logs.collect()
    }

    /// Gives the logs their final form, and returns those that were cut. The nodes must have ended.
    pub fn close(&self) -> Vec<CutLog> {
        let deadline = Instant::now() + CLOSE_TIME;
        let logs = std::mem::take(&mut *self.logs.lock());
        let cut_logs = logs.into_iter().filter_map(|log| log.close(deadline));
        cut_logs.collect()
    }
}

impl Drop for LogLimits {
    fn drop(&mut self) {
        self.close();
    }
}

impl LimitedLog {
    fn close(mut self, deadline: Instant) -> Option<CutLog> {
        // After an error, such as a full disk, the log keeps its holes and its offsets.
        let closed = self.cutter.close(deadline);
        let cut_log = self.describe(closed.unwrap_or_else(|_| self.cutter.cuts()))?;

        if self.node.is_some() {
            let folder = cut_log.file.with_file_name("");
            let moved = |offset| cut_log.cuts.moved_offset(offset);
            // Only the nodes of a run have an index, and only if they run on this host.
            let _ = log_index::move_sizes(&folder, Path::new(OUTPUT), moved);
        }
        Some(cut_log)
    }

    fn describe(&self, cuts: LogCuts) -> Option<CutLog> {
        if cuts.bytes == 0 {
            return None;
        }
        Some(CutLog {
            node: self.node,
            file: self.cutter.path().to_owned(),
            cuts,
        })
    }
}

fn keep_cutting(logs: &Weak<Mutex<Vec<LimitedLog>>>) {
    while let Some(logs) = logs.upgrade() {
        let mut is_behind = false;
        for log in logs.lock().iter_mut() {
            let unread = log.searched.load(Ordering::Relaxed);
            // The next round tries again after an error.
            let cut = log.cutter.cut(unread, Instant::now() + POLL_TIME);
            is_behind |= cut.unwrap_or(false);
        }
        if !is_behind {
            thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Returns the patterns with which probes search the output of a node.
fn log_probes(info: &SystemInfo, node: Node) -> Vec<Pattern> {
    let services = info.manifest().map(|it| it.says.service_of(node));
    let probes = services.into_iter().flat_map(|service| service.probes());
    let patterns = probes.filter_map(|probe| match probe {
        NodeProbe::Log(pattern) => Some(pattern.clone()),
        _ => None,
    });
    patterns.collect()
}
