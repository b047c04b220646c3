//! Asks the leader to hand its leadership over to another node.

use super::*;
use crate::cluster::Leader;

pub(super) async fn inject(it: &mut Injection<'_>, wanted: Node) -> HealResult {
    // Fail early if the cluster accepts no administrative requests.
    it.core.admin()?;
    let (core, deadline) = (it.core, it.timing.deadline());
    let (from, to) = core.retry(deadline, || successor(core, wanted)).await?;
    // If a person has chosen the target, no other node may take its place.
    if to != wanted && it.has_exact_target() {
        let name = node_name(wanted);
        if from.node == wanted {
            return Err(format!("{name} leads already; --optional allows that"));
        }
        return Err(format!("{name} is down, or no voter"));
    }

    it.begin(&[to]);
    let began = Instant::now();
    let led = core.retry(deadline, || hand_over(core, from.epoch, to));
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
    // A transfer needs no heal, so it counts as healed.
    Ok(true)
}

/// Returns the leader and its successor: the wanted node, or else the next node that can lead.
async fn successor(core: &NemesisCore, wanted: Node) -> Result<(Leader, Node), String> {
    let (leader, status) = core.leader_status().await?;
    let nodes = core.cluster.nodes();
    // Search from `wanted` upwards, and then wrap around.
    let (before, from): (Vec<Node>, Vec<Node>) = nodes.into_iter().partition(|node| *node < wanted);
    let can_lead = |node: &Node| {
        let members = status.members.as_ref();
        let is_voter = members.is_none_or(|members| members.voters.contains(node));
        *node != leader.node && is_voter && core.is_up(*node)
    };
    let next = from.into_iter().chain(before).find(can_lead);
    Ok((leader, next.ok_or("no other voter is up")?))
}

/// Asks the leader to hand over to `to`, unless that has already happened. Returns the new epoch.
async fn hand_over(core: &NemesisCore, before: u64, to: Node) -> Result<u64, String> {
    let leads = |leader: &Leader| leader.node == to && leader.epoch > before;
    let (leader, _) = core.leader_status().await?;
    if leads(&leader) {
        return Ok(leader.epoch);
    }
    let request = core.admin()?.transfer(leader.node, to);
    let answer = core.await_reply(request).await;
    // A leader that has stepped down cannot confirm the transfer, so trust the status over the
    // response.
    let (leader, _) = core.leader_status().await?;
    match leads(&leader) {
        true => Ok(leader.epoch),
        false => answer.and(Err("it does not lead yet".to_owned())),
    }
}
