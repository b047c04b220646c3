//! Waits for a line in the logs of nodes, which is the trigger point of a fault.

use std::thread;
use std::time::Duration;

use tokio::sync::oneshot;
use tribunal_adapter::log_kinds::without_colours;
use tribunal_adapter::readiness::{Pattern, without_marker};
use tribunal_nemesis::Node;

use super::may_show;
use super::rotation::LogFollower;

/// The interval between polls, and so roughly the delay from the line to the fault. Each poll takes
/// a few system calls.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Returns the first node that adds a matching line to its logs.
pub async fn await_line(logs: Vec<(Node, LogFollower)>, pattern: Pattern) -> Result<Node, String> {
    let (sender, receiver) = oneshot::channel();
    let thread = thread::Builder::new().name("await-line".to_owned());
    let started = thread.spawn(move || follow(logs, &pattern, sender));
    started.map_err(|error| format!("the logs cannot be followed: {error}"))?;

    let found = receiver.await;
    found.map_err(|_| "the logs could not be read".to_owned())
}

/// Polls the logs until a line matches, or until the receiver is dropped.
fn follow(mut logs: Vec<(Node, LogFollower)>, pattern: &Pattern, found: oneshot::Sender<Node>) {
    // This is never the final read of the logs, so a line without its line break is left for later.
    let is_last = false;
    logs.iter_mut().for_each(|(_, log)| log.skip_to_end());
    let may_matter = |lines: &[u8]| may_show(lines, [pattern]);

    while !found.is_closed() {
        thread::sleep(POLL_INTERVAL);
        for (node, log) in &mut logs {
            let mut has_match = false;
            log.read(is_last, &may_matter, &mut |line, _, _| {
                // The harness writes a marker into the log at each start. Only the node's own text
                // may match.
                let is_match = |line| pattern.is_match(&without_colours(line));
                has_match = has_match || without_marker(line).is_some_and(is_match);
            });
            if has_match {
                // The fault may just have stopped waiting.
                let _ = found.send(*node);
                return;
            }
        }
    }
}
