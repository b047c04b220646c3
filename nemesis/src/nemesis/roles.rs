//! Finds the target of a fault such as `kill leader`, at the moment when the fault begins.
//!
//! | role | the node that |
//! |---|---|
//! | `Leader` | reports that it leads |
//! | `Coordinator` | coordinates the most undecided transactions |
//! | `Prepared` | has the most transactions in doubt |

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::NemesisCore;
use crate::cluster::Transactions;
use crate::inject::within;
use crate::vocabulary::{Node, Role};

/// The time between two requests for the leader. An election takes a while.
pub(super) const LEADER_POLL: Duration = Duration::from_millis(20);

/// The time between two requests for roles that last only as long as a transaction.
const TXN_POLL: Duration = Duration::from_millis(2);

/// Returns the pause before the next request, given how long the last request took. Some nodes are
/// asked by starting a program for each, which must not keep the host busy. So the pause is four
/// times as long as the request, within limits.
pub(super) fn poll_pause(least: Duration, took: Duration) -> Duration {
    const LONGEST: Duration = Duration::from_millis(200);
    least.max((4 * took).min(LONGEST))
}

impl NemesisCore {
    /// Looks for a node with this role that no other fault has claimed, until the deadline
    /// `latest_start`. If several nodes qualify equally, the id `fault` selects one, so that faults
    /// take turns among them. `among` restricts the search to the nodes of one service.
    pub(super) async fn await_role(
        &self,
        role: Role,
        among: Option<&[Node]>,
        fault: u64,
        latest_start: Instant,
    ) -> Result<Node, String> {
        let does = role.predicate();
        let is_claimed = |node: &Node| self.lock().claims.contains_key(node);
        loop {
            let began = Instant::now();
            let may_wait = began < latest_start && !self.is_stopping();
            let holder = async {
                match among {
                    // The only role within a service is its leader, as in `db.leader`.
                    Some(nodes) => self.cluster.leader_among(nodes).await.map(|it| it.node),
                    None => self.role_holder(role, fault).await,
                }
            };
            // The outer `None` is a timeout of the request, and the inner one means that no node
            // has the role.
            match within(self.limits.leader, holder).await {
                // When time is up, return even a claimed node, and leave that conflict to the
                // caller.
                Some(Some(node)) if !may_wait || !is_claimed(&node) => return Ok(node),
                _ if may_wait => {
                    let least = match role {
                        Role::Leader => LEADER_POLL,
                        Role::Coordinator | Role::Prepared => TXN_POLL,
                    };
                    tokio::time::sleep(poll_pause(least, began.elapsed())).await;
                }
                Some(_) => return Err(format!("no node reports that it {does}")),
                None => return Err(format!("no node reported in time that it {does}")),
            }
        }
    }

    /// Asks the cluster once which node has this role.
    pub(super) async fn role_holder(&self, role: Role, fault: u64) -> Option<Node> {
        let count = match role {
            Role::Leader => return self.cluster.leader().await.map(|leader| leader.node),
            Role::Coordinator => |transactions: &Transactions| transactions.undecided,
            Role::Prepared => |transactions: &Transactions| transactions.in_doubt.len() as u64,
        };
        let known = self.cluster.transactions().await;
        let counts = known.iter().map(|(node, known)| (*node, count(known)));
        with_most(&counts.collect(), fault)
    }
}

/// Returns the node with the highest count, if any is above 0. `turn` selects among equal counts,
/// so that the first node does not always win.
fn with_most(counts: &BTreeMap<Node, u64>, turn: u64) -> Option<Node> {
    let most = *counts.values().max()?;
    let mut nodes = counts.iter().filter(|(_, count)| **count == most);
    let place = turn % nodes.clone().count() as u64;
    let (node, _) = nodes.nth(place as usize)?;
    (most > 0).then_some(*node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_with_most_is_taken_and_of_several_each_in_turn() {
        let taken = |counts: &[(Node, u64)], turn| {
            with_most(&BTreeMap::from_iter(counts.iter().copied()), turn)
        };
        for turn in 0..4 {
            assert_eq!(taken(&[(1, 1), (2, 3), (3, 2)], turn), Some(2));
            assert_eq!(taken(&[(1, 0), (2, 0)], turn), None);
            assert_eq!(taken(&[], turn), None);
        }
        let equal = [(1, 2), (2, 1), (4, 2)];
        let turns: Vec<_> = (0..4).map(|turn| taken(&equal, turn)).collect();
        assert_eq!(turns, [Some(1), Some(4), Some(1), Some(4)]);
    }
}
