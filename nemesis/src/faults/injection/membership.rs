//! Removes a member through the cluster's administrative requests, and adds it again.

use super::*;
use crate::cluster::{Leader, Members};
use crate::inject::RetryUntil;

pub(super) async fn inject(it: &mut Injection<'_>, node: Node) -> HealResult {
    // Fail early if the cluster accepts no administrative requests.
    it.core.admin()?;
    let core = it.core;
    let deadline = it.timing.deadline();
    core.retry(deadline, || may_remove(core, node)).await?;

    it.begin(&[node]);
    core.lock().removed.insert(node);
    let mut gone = core.retry(deadline, || remove(core, node)).await;
    let seen_in_time = gone.is_ok();
    if !seen_in_time {
        // The removal may have taken effect while no leader could confirm it. The heal depends on
        // the answer, so ask with the heal's time limit, and even if the nemesis is stopping.
        let deadline = RetryUntil::Heal(Instant::now() + core.limits.rejoin);
        match core.retry(deadline, || core.members()).await {
            Ok(seen) if !is_member(&seen.1, node) => gone = Ok(seen),
            _ => {}
        }
    }

    match &gone {
        Ok((leader, members)) => report_removal(it, node, leader, members),
        // Report the outcome as indeterminate: the node may or may not be a member.
        Err(why) => it.mark_unsure(why),
    }
    it.took_effect(gone.is_ok());
    // After a late or failed removal, the heal begins at once.
    if seen_in_time {
        core.until(it.timing.heal_at()).await;
    }

    it.begin_heal();
    Ok(add_again(it, node).await)
}

fn report_removal(it: &mut Injection<'_>, node: Node, leader: &Leader, members: &Members) {
    let name = node_name(node);
    let left = members.voters.len();
    let epoch = leader.epoch;
    let leader = node_name(leader.node);

    it.say(format!(
        "{name} is no longer a member, as committed by {leader} in epoch {epoch}; {left} voters remain"
    ));
    it.fact("epoch", epoch as i64);
    it.fact("voters_left", left as i64);
    it.fact("said_by", &*leader);
}

/// Adds the node to the cluster again, and returns whether it has become a voter.
async fn add_again(it: &mut Injection<'_>, node: Node) -> bool {
    let name = node_name(node);
    let began = Instant::now();
    if let Err(why) = it.core.rejoin(node).await {
        it.because(format!("{name} did not rejoin: {why}"));
        return false;
    }

    let ms = began.elapsed().as_millis();
    it.say(format!("{name} is a voter again after {ms} ms"));
    it.fact("rejoined_after_ms", ms as i64);
    true
}

/// Checks that `node` is a voter, and that at least two voters would remain, with a majority of
/// them up.
async fn may_remove(core: &NemesisCore, node: Node) -> Result<(), String> {
    let (_, members) = core.members().await?;
    let name = node_name(node);
    if !members.voters.contains(&node) {
        return Err(format!("{name} is not a voter"));
    }
    let stay = members.voters.iter().filter(|voter| **voter != node);
    let fit = stay.clone().filter(|voter| core.is_healthy(**voter));
    let (fit, stay) = (fit.count(), stay.count());
    if stay < 2 || 2 * fit <= stay {
        return Err(format!(
            "without {name}, only {fit} of {stay} voters would be up"
        ));
    }
    Ok(())
}

/// Makes one attempt to remove `node`. Succeeds only if the leader already reports that the node is
/// not a member.
async fn remove(core: &NemesisCore, node: Node) -> Result<(Leader, Members), String> {
    let (leader, members) = core.members().await?;
    if is_member(&members, node) {
        core.await_reply(core.admin()?.remove(leader.node, node))
            .await?;
        // The caller retries, and the next attempt checks the effect of this request.
        return Err("it is still a member".to_owned());
    }
    Ok((leader, members))
}

fn is_member(members: &Members, node: Node) -> bool {
    members.voters.contains(&node) || members.learners.contains(&node)
}
