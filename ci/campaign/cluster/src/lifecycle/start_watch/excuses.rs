//! Lets a start go on without a *side service* that does not get ready. That is a container that no
//! other service waits for, so Docker would not be held up by it either.
//!
//! The container first gets this much time, from its first chance to pass a health check:
//!
//! | run | idle container | container that computes or logs |
//! |---|---|---|
//! | with clients | 10 s | 30 s |
//! | without clients | 25 s | 75 s |

use std::time::Duration;

use tribunal_containers::notes::Note;
use tribunal_nemesis::{Node, node_name};

use super::{STANDSTILL_MAX, StartWatch};
use crate::lifecycle::side_services::first_chance;

/// The wait for an idle container in a run with clients. A short wait is enough, because the
/// clients will wait for the services that they need.
const IDLE_MAX_WITH_CLIENTS: Duration = STANDSTILL_MAX;

/// The wait for an idle container in a run without clients, where nothing waits for it later.
const IDLE_MAX_WITHOUT_CLIENTS: Duration = Duration::from_secs(25);

/// The factor by which the wait grows if the container computes or logs something new.
const BUSY_FACTOR: u32 = 3;

impl StartWatch<'_> {
    /// Excuses the node if it is a side service that has had enough time.
    pub(super) fn excuse_side_service(&self, node: Node, why: &str, waited: Duration) {
        let lifecycle = &self.cluster.lifecycle;
        let data = &lifecycle.plan(node).data;
        let Some(first_chance) = lifecycle.side_service(node).and_then(first_chance) else {
            return;
        };
        // Skip a container that is already excused. A crash loop is reported instead of excused.
        if Note::NeverReady.exists(data) || self.find_crash_loop(node).is_some() {
            return;
        }

        // If no container listens, the whole system may be broken. Only clients would notice that
        // later, so without them the start has to fail.
        if !self.is_any_node_listening() && !lifecycle.has_clients {
            return;
        }
        if waited < first_chance + self.time_for_side_service(node) {
            return;
        }

        let (name, surroundings) = (node_name(node), self.describe_surroundings(node));
        let note =
            format!("{name} has not got ready, but no service waits for it: {why}{surroundings}");
        self.cluster
            .run
            .progress
            .print_line(&format!("note: {note}"));
        // Once this note exists, the container's probe ignores its health check, and accepts open
        // ports or staying up.
        Note::NeverReady.write(data, &note);
    }

    fn is_any_node_listening(&self) -> bool {
        let nodes = self.nodes.lock();
        nodes.values().any(|it| !it.listeners.is_empty())
    }

    /// Returns the time from the table at the top.
    fn time_for_side_service(&self, node: Node) -> Duration {
        let idle_max = if self.cluster.lifecycle.has_clients {
            IDLE_MAX_WITH_CLIENTS
        } else {
            IDLE_MAX_WITHOUT_CLIENTS
        };
        if self.has_progressed_within(node, idle_max) {
            return BUSY_FACTOR * idle_max;
        }
        idle_max
    }
}
