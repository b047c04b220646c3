//! Starts the dead nodes of a cluster on the files that they have, and sends them requests.
//!
//! `tribunal crashes` makes many such starts, so most do not wait for the system's full
//! `limits.restart`. They wait for a multiple of the slowest restart so far, the *wait factor*. If
//! that time runs out, it is an *early timeout*. A violation is later confirmed by a start with the
//! full limit.

use std::fs::{self, File};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::timeout;
use tribunal_adapter::log_tail::{cause_in, log_tail};
use tribunal_cluster::lifecycle::order;
use tribunal_cluster::live::LiveCluster;
use tribunal_conduct::machine::MachineWatch;
use tribunal_histories::Event;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_record::machine::Shortage;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;

use super::TrialCluster;
use super::requests::{FirstRequest, Request, send_requests};

/// The shortest wait for a restart.
pub const WAIT_MIN: Duration = Duration::from_secs(3);

/// The usual wait factor. It is generous, because a node that was only slow would look like a
/// violation. The confirming trial would not repeat that, and the verdict would be unknown.
pub const WAIT_FACTOR: u32 = 10;

/// The wait factor for a disk from a crash during the cluster's very first start. No write was
/// acknowledged yet, so an operator could delete the files and begin again. A node that does not
/// start on such a disk is therefore usually no violation, and a wait that is too short does little
/// harm.
pub const FIRST_START_WAIT_FACTOR: u32 = 3;

/// A wait factor that gives a start all of the system's own limit.
pub const UNHURRIED_WAIT_FACTOR: u32 = u32::MAX;

/// The way in which a start has ended.
pub(super) enum StartEnd {
    /// All requests got a response. These are the clients' events.
    Served(Vec<Event>),
    /// A node exited, or the wait ran out.
    Failed(RestartFailure),
    /// Ctrl-C or the deadline came first.
    Interrupted,
}

/// The reason why the nodes did not serve after a start.
pub struct RestartFailure {
    pub failure: Failure,
    /// True if the trial stopped waiting before the system's own limit.
    pub is_early_timeout: bool,
    /// Set if the system's limit passed while the host was overloaded, so that the nodes may only
    /// have been slow.
    pub shortage: Option<Shortage>,
}

/// The latest reason why a starting cluster does not serve yet.
#[derive(Default)]
pub struct Obstacle {
    /// The node that is not ready. `None` once all nodes are ready, and the requests have begun.
    node: Option<Node>,
    /// The reason, for the message after a timeout.
    pub(super) text: String,
}

impl TrialCluster {
    /// Starts the nodes, and sends the requests, first to the node with the index `crashed_index`.
    /// The first request is a write or a probe, and the others are reads.
    pub(super) async fn start_again(
        &mut self,
        crashed_index: usize,
        requests: Vec<Request>,
        wait_factor: u32,
    ) -> anyhow::Result<StartEnd> {
        let live = Arc::clone(&self.running.live);
        let nodes = live.nodes();
        // Discard the logs, exits and events of earlier starts.
        for node in &nodes {
            // Only a new file tells the limit on logs that the log has begun again.
            let log = self.folder.node(*node).join("log");
            let _ = fs::remove_file(&log);
            File::create(log)?;
        }
        self.running.take_exits();
        self.events.try_iter().for_each(drop);

        let (whole_limit, began) = (self.restart_limit(), Instant::now());
        let shorten = |slowest: Duration| whole_limit.min(WAIT_MIN.max(wait_factor * slowest));
        let limit = self.slowest.map_or(whole_limit, shorten);
        // An overloaded host can excuse a timeout. Watch for that only if the start gets the full
        // limit, because an early timeout proves nothing anyway.
        let is_limit_shortened = limit < whole_limit;
        let overload_watch = if is_limit_shortened {
            None
        } else {
            Some(MachineWatch::start())
        };

        let obstacle = Mutex::new(Obstacle {
            node: Some(nodes[crashed_index]),
            text: "no probe is answered".to_owned(),
        });
        let on_wait = |node, why: &str| {
            let text = format!("{} does not start: {why}", node_name(node));
            *obstacle.lock() = Obstacle {
                node: Some(node),
                text,
            };
        };
        let serving = async {
            order::start_again(&live, &on_wait).await?;
            // All nodes are ready.
            obstacle.lock().node = None;
            let first = FirstRequest::WriteOrProbe;
            send_requests(&live.run, requests, first, crashed_index, &obstacle).await
        };
        let served = tokio::select! {
            served = timeout(limit, serving) => served,
            Some(event) = self.running.exits.recv() => {
                let what = match obstacle.lock().node {
                    Some(_) => "does not start",
                    None => "starts, and fails at a request",
                };
                return Ok(StartEnd::Failed(describe_exit(&live, &event, what)));
            }
            () = self.interrupt.wait() => return Ok(StartEnd::Interrupted),
        };
        live.check_exposure()?;

        let waited = began..Instant::now();
        if let Ok(sent) = served {
            sent?;
            let events = self.events.try_iter().collect();
            self.slowest = self.slowest.max(Some(began.elapsed()));
            return Ok(StartEnd::Served(events));
        }

        // The wait has run out.
        let Obstacle { node, text } = obstacle.into_inner();
        let node = node.unwrap_or(nodes[crashed_index]);
        let (name, cause) = (node_name(node), last_words(&live, node));
        let why = format!("Within {}, {text}\n  {name}: {cause}", HumanTime(limit));
        Ok(StartEnd::Failed(RestartFailure {
            failure: FailureKind::NoRecovery.because(why),
            is_early_timeout: is_limit_shortened,
            shortage: overload_watch.and_then(|watch| watch.finish().shortage(&waited)),
        }))
    }

    pub fn restart_limit(&self) -> Duration {
        order::restart_limit(&self.running.live)
    }
}

/// Returns the cause of a failure from a node's log, or else the log's last lines.
fn last_words(live: &LiveCluster, node: Node) -> String {
    let lines = live.last_lines(node);
    cause_in(&lines).unwrap_or_else(|| joined(log_tail(lines, 2), "\n  "))
}

/// Returns the failure of a node that has ended for good. `what` says how far the node got.
pub(super) fn describe_exit(live: &LiveCluster, event: &ExitEvent, what: &str) -> RestartFailure {
    let (name, exit, cause) = (
        node_name(event.node),
        event.exit,
        last_words(live, event.node),
    );
    RestartFailure {
        failure: FailureKind::NodeEnded(exit.to_string())
            .because(format!("{name} {what}: it {exit}:\n  {cause}")),
        is_early_timeout: false,
        shortage: None,
    }
}
