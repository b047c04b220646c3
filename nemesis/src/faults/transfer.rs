//! Leadership moves to another node.

use super::*;

pub(super) static TRANSFER: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Transfer,
        strikes: FaultScope::Cluster,
        targets: &[Target::One],
        needs: Some(Capability::Transfer),
        nodes_min: 2,
        takes_nodes_away: false,
        about: "moves leadership to another node; target one; for systems that can transfer it",
        install: "the leader is asked to hand over to the target (if that leads already, to the \
            next node), repeatedly, until that takes effect or the next such fault is due",
        evidence: "the status of the new leader: it leads in a higher epoch than the old one",
        heal: "not needed: the fault is over as soon as it takes effect",
        ..BASE.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes[0])),
    ..BASE
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::cluster::{Administration, Leader};

    pub(super) async fn strike(it: &mut Injection<'_>, wanted: Node) -> HealResult {
        let cluster = it.administration()?;
        let (shared, deadline) = (it.shared, it.timing.deadline());
        let chosen = shared.retry(deadline, || successor(shared, cluster, wanted));
        let (from, to) = chosen.await?;
        it.begin(&[to]);
        let began = Instant::now();
        let led = shared.retry(deadline, || hand_over(shared, cluster, from.epoch, to));
        let led = led.await;
        match &led {
            Ok(epoch) => {
                let ms = began.elapsed().as_millis();
                let (before, from, to) = (from.epoch, node_name(from.node), node_name(to));
                it.say(format!(
                    "{from} led in epoch {before}; {to} leads in epoch {epoch}, after {ms} ms"
                ));
                it.fact("from", &*from);
                it.fact("epoch_before", before as i64);
                it.fact("epoch", *epoch as i64);
                it.fact("took_ms", ms as i64);
            }
            Err(why) => it.mark_unsure(why),
        }
        it.took_effect(led.is_ok());
        Ok(true)
    }

    /// The leader and its successor: the wanted node, or the next one that can lead.
    async fn successor(
        shared: &NemesisCore,
        cluster: &dyn Administration,
        wanted: Node,
    ) -> Result<(Leader, Node), String> {
        let (leader, status) = shared.leader_status(cluster).await?;
        let nodes = shared.cluster.nodes();
        let (before, from): (Vec<Node>, Vec<Node>) =
            nodes.into_iter().partition(|node| *node < wanted);
        let can_lead = |node: &Node| {
            let members = status.members.as_ref();
            let is_voter = members.is_none_or(|members| members.voters.contains(node));
            *node != leader.node && is_voter && shared.is_up(*node)
        };
        let next = from.into_iter().chain(before).find(can_lead);
        Ok((leader, next.ok_or("no other voter is up")?))
    }

    /// Asks the leader to step down, unless that already happened. Returns the new epoch.
    async fn hand_over(
        shared: &NemesisCore,
        cluster: &dyn Administration,
        epoch_before: u64,
        to: Node,
    ) -> Result<u64, String> {
        let leads = |leader: &Leader| leader.node == to && leader.epoch > epoch_before;
        let (leader, _) = shared.leader_status(cluster).await?;
        if leads(&leader) {
            return Ok(leader.epoch);
        }
        let answer = shared.await_reply(cluster.transfer(leader.node, to)).await;
        // A leader that stepped down cannot confirm the transfer.
        let (leader, _) = shared.leader_status(cluster).await?;
        match leads(&leader) {
            true => Ok(leader.epoch),
            false => Err(answer
                .err()
                .unwrap_or_else(|| "it does not lead yet".to_owned())),
        }
    }
}
