//! Decides whether a node that has exited by itself is restarted, and after which delay.
//!
//! The first of these rules that applies decides. If none does, the node stays down.
//!
//! 1. A container whose program cannot even be launched in the cluster's first start stays down.
//! 2. A node that exits soon after the heal of a disk error is restarted at once.
//! 3. A node whose manifest has `restarts` is restarted as its `RestartPolicy` allows. Galera, for
//!    example, deliberately exits a node that cannot follow the others.
//! 4. A node that was refused `io_uring` gets one more try, with `io_uring` allowed.

use std::time::Duration;

use tribunal_nemesis::node_name;
use tribunal_nemesis::process::ExitEvent;

use super::{RestartState, Restarts, grant_async_io, has_failed_to_launch};
use crate::lifecycle::restart_policy::SERIES_TIME;
use crate::live::LiveCluster;

/// Returns the delay before a node is restarted after this exit, or `None` if it stays down.
pub(super) fn find_delay(cluster: &LiveCluster, event: &ExitEvent) -> Option<Duration> {
    let restarts = cluster.restarts();
    note_missing_peers(cluster, event);

    // Rules 2 and 3. Every exit uses up the allowance of rule 2, even if rule 1 then decides.
    let delay = restarts.granted_delay(event);
    // Rule 1.
    if !restarts.state.lock().is_first_start_over && has_failed_to_launch(cluster, event) {
        return None;
    }
    // Rule 4.
    if delay.is_none() && grant_async_io(cluster, event.node) {
        return Some(Duration::ZERO);
    }
    delay
}

/// Records the exit if an active fault may have taken the node's peers away.
fn note_missing_peers(cluster: &LiveCluster, event: &ExitEvent) {
    let name = node_name(event.node);
    let may_lack_peers = cluster.run.exposure().may_lack_peers(&name);
    if may_lack_peers {
        let mut state = cluster.restarts().state.lock();
        state.exits_without_peers.insert(event.node, event.at);
    }
}

impl Restarts {
    /// Returns the delay that rule 2 or rule 3 grants.
    fn granted_delay(&self, event: &ExitEvent) -> Option<Duration> {
        let mut state = self.state.lock();
        let healed = state.may_exit_late.remove(&event.node);
        if healed.is_some_and(|at| at.elapsed() < self.late_exit) {
            return Some(Duration::ZERO);
        }

        let mut policy = *self
            .policies
            .get(&event.node)
            .filter(|it| it.covers(event.exit))?;
        policy.is_endless |= self.may_be_waiting_for_peers(&state, event);

        // A policy that is not endless allows only a few restarts in a *series*: the node's exits
        // within `SERIES_TIME`.
        let series = state.restarted_exits.iter().filter(|it| {
            it.node == event.node && event.at.saturating_duration_since(it.at) < SERIES_TIME
        });
        policy.delay_after(series.count())
    }

    /// Returns whether the node may keep failing only because its peers are away.
    fn may_be_waiting_for_peers(&self, state: &RestartState, event: &ExitEvent) -> bool {
        // In the first start, the peers may not be up yet. The time limit of the start bounds that
        // wait. A manifest's `restarts` gives each of its nodes a policy, so a node with the only
        // policy has no peers in its service.
        let may_have_peers = self.policies.len() > 1;
        if !state.is_first_start_over && may_have_peers {
            return true;
        }

        // An exit under a fault that takes the peers away counts in the series for `SERIES_TIME`,
        // even after the heal. Such exits must not use up the restarts, so they excuse the node for
        // that long.
        let last_without_peers = state.exits_without_peers.get(&event.node);
        last_without_peers.is_some_and(|at| event.at < *at + SERIES_TIME)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use tribunal_adapter::manifest_schema::Restarts::OnFailure;

    use super::super::tests::exit_at;
    use super::*;
    use crate::lifecycle::restart_policy::RestartPolicy;

    #[test]
    fn a_node_that_fails_again_and_again_stays_down_unless_it_may_wait_for_others() {
        let begin = Instant::now();
        let end = |node, after| exit_at(node, begin + Duration::from_secs(after));

        for (is_endless, is_first_start_over, stays_down) in [
            (false, true, true),
            (true, true, false),
            (false, false, false),
        ] {
            let policy = RestartPolicy {
                after: OnFailure,
                is_endless,
            };
            let restarts = Restarts {
                policies: [(2, policy), (3, policy)].into(),
                ..Restarts::default()
            };
            restarts.state.lock().is_first_start_over = is_first_start_over;
            for after in 0..5 {
                assert!(restarts.granted_delay(&end(2, after)).is_some());
                restarts.state.lock().restarted_exits.push(end(2, after));
            }

            let ends = [end(2, 5), end(2, 15), end(3, 5), end(1, 5)];
            let are_final = ends.map(|end| restarts.granted_delay(&end).is_none());
            assert_eq!(are_final, [stays_down, false, false, true]);

            restarts
                .state
                .lock()
                .exits_without_peers
                .insert(2, end(2, 4).at);
            assert!(restarts.granted_delay(&end(2, 5)).is_some());
        }
    }
}
