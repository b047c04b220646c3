//! Plays a *naming*, a step such as `old = leader`: finds the nodes that qualify, chooses among
//! them, and binds the name. A node is *away* while it is down, paused or cut off.

use tokio::time::{Instant, sleep};
use tribunal_nemesis::Node;

use super::{LEADER_POLL_INTERVAL, Miss, Round, Stage};
use crate::names::{Naming, NodeChoice};

impl<S: Stage> Round<'_, S> {
    /// Chooses nodes for a naming and binds them. Waits for candidates for as long as the system
    /// may take to recover.
    pub(super) async fn name(&mut self, naming: &Naming) -> Result<(), Miss> {
        let limit = self.stage.recovery_limit();
        let deadline = Instant::now() + limit;

        // Retry, because nodes come and go while faults run in the background, or after they exit
        // by themselves.
        let (mut nodes, leader) = loop {
            match self.find_candidates(naming).await {
                Ok(found) => break found,
                Err(why) if Instant::now() >= deadline || self.stage.is_broken() => {
                    return Err(Miss::Goal(why));
                }
                Err(_) => sleep(LEADER_POLL_INTERVAL).await,
            }
        };
        self.leaders.latest = leader.or(self.leaders.latest);

        nodes.sort_by_key(|node| self.order.nodes.iter().position(|it| it == node));
        let choice = match leader {
            // `leader or any` and `follower or any` take any node while none leads.
            None if naming.or_any => NodeChoice::Any(1),
            _ => naming.choice,
        };
        let nodes = self.names.choose(choice, nodes, leader, self.order.turn);
        self.names.bind(&naming.name, nodes).map_err(Miss::Goal)
    }

    /// Returns the nodes among which a naming can choose now, and their leader if it needs one.
    async fn find_candidates(&self, naming: &Naming) -> Result<(Vec<Node>, Option<Node>), String> {
        let away = self.away();
        let nodes = self.names.candidates(naming, &away)?;
        if !naming.choice.needs_leader() {
            return Ok((nodes, None));
        }

        match self.find_leader_for(naming, &nodes).await {
            Ok(leader) => Ok((nodes, Some(leader))),
            Err(_) if naming.or_any => Ok((nodes, None)),
            Err(why) => Err(why.to_owned()),
        }
    }

    /// Asks once for the leader, on which a choice among these `nodes` depends.
    async fn find_leader_for(&self, naming: &Naming, nodes: &[Node]) -> Result<Node, &'static str> {
        // `follower except old` must still find the leader if that is `old`.
        let wants_followers = naming.choice != NodeChoice::Leader;
        let asked = if wants_followers {
            self.present_peers_of(nodes[0])
        } else {
            nodes.to_vec()
        };
        let leader = self
            .stage
            .leader_among(&asked)
            .await
            .ok_or("no node reported that it leads")?;
        if wants_followers && nodes == [leader] {
            return Err("no follower is left");
        }
        Ok(leader)
    }

    /// Returns the nodes of this node's service that are not away.
    pub(super) fn present_peers_of(&self, node: Node) -> Vec<Node> {
        let away = self.away();
        let mut peers = self.names.peers_of(node);
        peers.retain(|it| !away.contains(it));
        peers
    }
}
