//! Nodes that end themselves between two outputs.
//!
//! ```text
//!   ask every target ──> the first comes to its place ──> kill the others ── restart all
//!                   '──> none does in time ──> tell all to forget it, kill those
//!                                              that do not answer ── restart them
//! ```

use super::*;
use crate::vocabulary::{CrashAfter, CrashChoice, CrashPlace};

pub(super) static CRASH_AT: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::CrashAt,
        strikes: FaultScope::Processes,
        options: &["crash"],
        ends: ExitEffect::Always,
        about: concat!(
            "a node ends itself between two outputs and restarts later with the same data; ",
            any_target!(),
            "; after send, answer, early-send, early-answer, persist, persist-asked; send:KIND or \
                persist:KIND for messages or records of one kind"
        ),
        install: "each target is asked to end itself after its n-th output of a kind, counted from \
            the request: when the kernel has that output, and before the node sends or writes \
            anything else. After persist-asked, it ends before that persist is written. When the \
            first target has ended, the others are killed with SIGKILL, at once or after a lag. \
            Written data survives, synced or not. The system must support this fault; it names the \
            kinds of its messages and records.",
        evidence: "the wait status of the process: an exit code that only this crash has",
        heal: "as for kill; a request that a node has not carried out in time is withdrawn",
        ..BASE.info
    },
    check: |line, _| match &line.crash {
        Some(place) if place.ordinal > 0 => Ok(()),
        _ => {
            let known: Vec<&str> = CrashAfter::ALL.iter().map(|after| after.name()).collect();
            Err(format!(
                "expected `crash` with an `ordinal` of 1 or more, and `after` as one of {}",
                known.join(", ")
            ))
        }
    },
    draw: |line, dice, options| line.crash = Some(draw(dice, options)),
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..BASE
};

/// Draws the place of a crash. Early ones are more likely to be reached in time.
fn draw(rng: &mut FaultRng, options: &ScheduleOptions) -> CrashPlace {
    const ORDINALS_LOG: u64 = 6;
    let all = CrashChoice::any();
    let choices = match options.crash_after.is_empty() {
        true => &all,
        false => &options.crash_after,
    };
    let choice = rng.below(choices.len() as u64) as usize;
    let most = (1 << rng.below(ORDINALS_LOG)).min(options.crash_within.unwrap_or(u64::MAX));
    let drawn = rng.between(1, most);
    let CrashChoice { output, ordinal } = choices[choice].clone();
    CrashPlace {
        after: output,
        ordinal: ordinal.unwrap_or(drawn),
        lag: options.crash_lag,
    }
}

#[cfg(unix)]
mod course {
    use super::*;
    use crate::process::{Exit, ProcessState};

    pub(super) async fn strike(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
        let (Some(code), Some(place)) = (it.cluster().crash_code(), it.plan.crash.clone()) else {
            return Err("nodes of this system cannot be asked to crash".into());
        };
        let nodes = it.claim(nodes)?;
        it.shared.lock().killed.extend(&nodes);
        let armed = arm_nodes(it, &nodes, &place, code).await;
        let crashed = tokio::select! {
            ended = first_to_end(it, &armed) => Some(ended),
            _ = it.shared.until(it.heal_at) => None,
        };
        let crashed = match crashed {
            None => disarm_nodes(it, &armed, &place).await,
            crashed => crashed,
        };
        let hit = match crashed {
            Some(end) => {
                let kill_at = it.heal_at.min(Instant::now() + place.lag);
                kill_others(it, &armed, end, code, kill_at).await
            }
            None => false,
        };
        it.took_effect(hit);
        Ok(it.restart_later(&nodes).await)
    }

    /// Asks nodes to crash. Returns those that may do so, even if they died before they answered.
    async fn arm_nodes(
        it: &mut Injection<'_>,
        nodes: &[Node],
        place: &CrashPlace,
        code: i32,
    ) -> Vec<Node> {
        let mut armed = Vec::new();
        for node in nodes {
            match it.processes().expect_exit(*node, Some(code)) {
                Ok(()) => armed.push(*node),
                Err(error) => it.mark_unsure(not_reached(*node, error.to_string())),
            }
        }
        let sent = join_all(armed.iter().map(|node| set_crash(it, *node, Some(place)))).await;
        for (node, sent) in armed.iter().zip(sent) {
            if let Err(why) = sent {
                it.because(not_reached(*node, why));
            }
        }
        let names: Vec<String> = armed.iter().copied().map(node_name).collect();
        it.say(format!("{} asked to crash after {place}", names.join(", ")));
        armed
    }

    fn not_reached(node: Node, why: String) -> String {
        let name = node_name(node);
        format!("the request may not have reached {name}: {why}")
    }

    async fn set_crash(
        it: &Injection<'_>,
        node: Node,
        place: Option<&CrashPlace>,
    ) -> Result<(), String> {
        let sent = within(it.shared.limits.leader, it.cluster().crash_at(node, place)).await;
        sent.unwrap_or_else(|| Err("no answer in time".to_owned()))
    }

    async fn first_to_end(it: &Injection<'_>, nodes: &[Node]) -> (Node, Exit) {
        let processes = it.processes();
        let (place, exit) = first(nodes.iter().map(|node| processes.ended(*node))).await;
        (nodes[place], exit)
    }

    /// Kills the other targets after a lag. Returns whether the first one ended as requested.
    async fn kill_others(
        it: &mut Injection<'_>,
        armed: &[Node],
        (node, exit): (Node, Exit),
        code: i32,
        kill_at: Instant,
    ) -> bool {
        it.shared.until(kill_at).await;
        let mut alive = Vec::new();
        for other in armed.iter().copied().filter(|other| *other != node) {
            // Others may have reached their own place in the meantime.
            match it.processes().state(other) {
                ProcessState::Exited { exit, .. } => it.say(format!("{} {exit}", node_name(other))),
                _ => alive.push(other),
            }
        }
        if !alive.is_empty() {
            it.kill(&alive).await;
        }
        let name = node_name(node);
        it.fact("crashed", name.as_str());
        it.say(format!("{name} {exit}"));
        let own = exit == Exit::Code(code);
        if !own {
            it.because(format!("{name} {exit}, which is not the requested crash"));
        }
        own
    }

    /// Withdraws the request after its time. A node may have crashed just before it heard.
    async fn disarm_nodes(
        it: &mut Injection<'_>,
        nodes: &[Node],
        place: &CrashPlace,
    ) -> Option<(Node, Exit)> {
        let processes = it.processes();
        let sent = join_all(nodes.iter().map(|node| set_crash(it, *node, None))).await;
        let mut silent = Vec::new();
        for (node, sent) in nodes.iter().copied().zip(sent) {
            if let ProcessState::Exited { exit, .. } = processes.state(node) {
                return Some((node, exit));
            }
            match sent {
                Ok(()) => {
                    // It was alive a moment ago, so from now on an exit is unexpected.
                    let _ = processes.expect_exit(node, None);
                }
                Err(why) => {
                    let name = node_name(node);
                    it.because(format!(
                        "{name} was killed, because it might still have crashed: {why}"
                    ));
                    silent.push(node);
                }
            }
        }
        // These nodes may still be waiting for their place. They would crash later, outside any fault,
        // and stay down.
        if !silent.is_empty() {
            it.kill(&silent).await;
        }
        it.because(format!("no target reached {place} in time"));
        None
    }
}
