//! A member is removed from the cluster, and added again later.

use super::*;

pub(super) static MEMBERSHIP: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Membership,
        strikes: FaultScope::Cluster,
        targets: &[Target::One, Target::Leader],
        needs: Some(Capability::Membership),
        nodes_min: 2,
        about: "removes a member from the cluster and adds it again later; targets one, leader; \
            for systems whose membership can change",
        install: "the leader is asked to remove the target, repeatedly, until that takes effect or \
            the next such fault is due. At least two voters must remain, and most of them must \
            run. The target's process and links are untouched.",
        evidence: "the status of the leader of the highest epoch: at a committed position, the \
            target is not a member",
        heal: "the leader is asked to add the target as a learner, and as a voter when it has \
            caught up; verified by the leader's status, at a committed position with no other \
            change in progress",
        ..BASE.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes[0])),
    ..BASE
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::cluster::{Administration, Leader, Members};
    use crate::inject::RetryUntil;

    pub(super) async fn strike(it: &mut Injection<'_>, node: Node) -> HealResult {
        let cluster = it.administration()?;
        let (shared, deadline, name) = (it.shared, it.timing.deadline(), node_name(node));
        let may = shared.retry(deadline, || may_remove(shared, cluster, node));
        may.await?;
        it.begin(&[node]);
        shared.lock().removed.insert(node);
        let gone = shared.retry(deadline, || remove(shared, cluster, node));
        let mut gone = gone.await;
        let seen_in_time = gone.is_ok();
        if !seen_in_time && let Some(seen) = confirm_removal(shared, cluster, node).await {
            gone = Ok(seen);
        }
        match &gone {
            Ok((leader, members)) => {
                let (left, epoch) = (members.voters.len(), leader.epoch);
                let leader = node_name(leader.node);
                it.say(format!(
                    "{name} is no longer a member, as committed by {leader} in epoch {epoch}; {left} voters remain"
                ));
                it.fact("epoch", epoch as i64);
                it.fact("voters_left", left as i64);
                it.fact("said_by", &*leader);
            }
            Err(why) => it.mark_unsure(why),
        }
        it.took_effect(gone.is_ok());
        if seen_in_time {
            shared.until(it.timing.heal_at()).await;
        }
        it.begin_heal();
        let began = Instant::now();
        let back = shared.rejoin(cluster, node).await;
        match &back {
            Ok(()) => {
                let ms = began.elapsed().as_millis();
                it.say(format!("{name} is a voter again after {ms} ms"));
                it.fact("rejoined_after_ms", ms as i64);
            }
            Err(why) => it.because(format!("{name} did not rejoin: {why}")),
        }
        Ok(back.is_ok())
    }

    async fn may_remove(
        shared: &NemesisCore,
        cluster: &dyn Administration,
        node: Node,
    ) -> Result<(), String> {
        let (_, members) = shared.members(cluster).await?;
        let name = node_name(node);
        if !members.voters.contains(&node) {
            return Err(format!("{name} is not a voter"));
        }
        let stay = members.voters.iter().filter(|voter| **voter != node);
        let fit = stay
            .clone()
            .filter(|voter| shared.is_healthy(**voter))
            .count();
        let stay = stay.count();
        match stay >= 2 && 2 * fit > stay {
            true => Ok(()),
            false => Err(format!(
                "without {name}, only {fit} of {stay} voters would be up"
            )),
        }
    }

    async fn remove(
        shared: &NemesisCore,
        cluster: &dyn Administration,
        node: Node,
    ) -> Result<(Leader, Members), String> {
        let (leader, members) = shared.members(cluster).await?;
        if is_member(&members, node) {
            shared
                .await_reply(cluster.remove(leader.node, node))
                .await?;
            return Err("it is still a member".to_owned());
        }
        Ok((leader, members))
    }

    /// Whether a removal took effect while no leader could confirm it.
    async fn confirm_removal(
        shared: &NemesisCore,
        cluster: &dyn Administration,
        node: Node,
    ) -> Option<(Leader, Members)> {
        let deadline = RetryUntil::Heal(Instant::now() + shared.limits.rejoin);
        let members = shared.retry(deadline, || shared.members(cluster)).await;
        members
            .ok()
            .filter(|(_, members)| !is_member(members, node))
    }

    fn is_member(members: &Members, node: Node) -> bool {
        members.voters.contains(&node) || members.learners.contains(&node)
    }
}
