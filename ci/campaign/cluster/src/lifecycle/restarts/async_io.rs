//! Gives a failing node one more try with asynchronous I/O, which is `io_uring` or Linux AIO.
//!
//! The harness cannot intercept such writes, so a disk that is prepared for faults refuses them.
//! Some programs then use ordinary writes, and others fail. So if a node fails after a refusal, the
//! harness withdraws the refusal before it restarts the node.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_nemesis::Node;

use super::Restarts;
use crate::live::LiveCluster;

/// The known needs of the nodes for asynchronous I/O.
#[derive(Default)]
pub(super) struct AsyncIoRetries {
    /// The nodes that were refused in the first start, and served in spite of the refusal.
    pub(super) served_without: BTreeSet<Node>,
    /// The nodes whose refusal was withdrawn, each with the length of its log at that time.
    grants: BTreeMap<Node, u64>,
}

impl AsyncIoRetries {
    /// Returns false if the node has served without asynchronous I/O. A later failure of that node
    /// must then have another cause.
    pub(super) fn may_need_it(&self, node: Node) -> bool {
        !self.served_without.contains(&node)
    }
}

/// Allows a failing node the asynchronous I/O that its disk has refused. Returns false, and changes
/// nothing, if there was no refusal, or if the node can do without.
pub(in crate::lifecycle) fn grant_async_io(cluster: &LiveCluster, node: Node) -> bool {
    let mut state = cluster.restarts().state.lock();
    let disk = cluster.host.disk(node);
    let is_granted =
        state.async_io.may_need_it(node) && disk.is_some_and(|it| it.withdraw_refusal());
    if !is_granted {
        return false;
    }

    let log = cluster.lifecycle.plan(node).data.with_file_name("log");
    let length = log.metadata().map_or(0, |file| file.len());
    state.async_io.grants.insert(node, length);
    true
}

impl Restarts {
    /// Returns the nodes that were allowed asynchronous I/O, each with the length of its log at
    /// that time. The refusal may have caused a panic, so the verdict ignores panics up to there.
    pub fn async_io_grants(&self) -> BTreeMap<Node, u64> {
        self.state.lock().async_io.grants.clone()
    }
}
