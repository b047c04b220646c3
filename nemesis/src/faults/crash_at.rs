//! Nodes that end themselves between two outputs.
//!
//! ```text
//!   ask every target ──> the first comes to its place ──> kill the others ── restart all
//!                   '──> none does in time ──> tell all to forget it, kill those
//!                                              that do not answer ── restart them
//! ```

use super::*;
use crate::words::{CrashAfter, CrashChoice, CrashPlace};

pub(super) static CRASH_AT: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::CrashAt,
        strikes: Struck::Processes,
        options: &["crash"],
        ends: Ends::Always,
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
        ..PLAIN.info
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
    ..PLAIN
};

/// Draws the place of a crash. Early ones are more likely to be reached in time.
fn draw(dice: &mut Dice, options: &ScheduleOptions) -> CrashPlace {
    const ORDINALS_LOG: u64 = 6;
    let all = CrashChoice::any();
    let choices = match options.crash_after.is_empty() {
        true => &all,
        false => &options.crash_after,
    };
    let choice = dice.below(choices.len() as u64) as usize;
    let most = (1 << dice.below(ORDINALS_LOG)).min(options.crash_within.unwrap_or(u64::MAX));
    let drawn = dice.between(1, most);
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

    pub(super) async fn strike(it: &mut Strike<'_>, nodes: &[Node]) -> Healed {
        let (Some(code), Some(place)) = (it.cluster().crash_code(), it.plan.crash.clone()) else {
            return Err("nodes of this system cannot be asked to crash".into());
        };
        let nodes = it.claim(nodes)?;
        it.shared.lock().killed.extend(&nodes);
        let asked = ask(it, &nodes, &place, code).await;
        let came = tokio::select! {
            ended = first_to_end(it, &asked) => Some(ended),
            _ = it.shared.until(it.heal_at) => None,
        };
        let came = match came {
            None => forget(it, &asked, &place).await,
            came => came,
        };
        let hit = match came {
            Some(end) => {
                let kill_at = it.heal_at.min(Instant::now() + place.lag);
                kill_others(it, &asked, end, code, kill_at).await
            }
            None => false,
        };
        it.took_effect(hit);
        Ok(it.restart_later(&nodes).await)
    }

    /// Asks nodes to crash. Returns those that may do so, even if they died before they answered.
    async fn ask(it: &mut Strike<'_>, nodes: &[Node], place: &CrashPlace, code: i32) -> Vec<Node> {
        let mut asked = Vec::new();
        for node in nodes {
            match it.processes().expect_exit(*node, Some(code)) {
                Ok(()) => asked.push(*node),
                Err(error) => it.is_unsure(not_reached(*node, error.to_string())),
            }
        }
        let told = join_all(asked.iter().map(|node| tell(it, *node, Some(place)))).await;
        for (node, told) in asked.iter().zip(told) {
            if let Err(why) = told {
                it.because(not_reached(*node, why));
            }
        }
        let names: Vec<String> = asked.iter().copied().map(node_name).collect();
        it.say(format!("{} asked to crash after {place}", names.join(", ")));
        asked
    }

    fn not_reached(node: Node, why: String) -> String {
        let name = node_name(node);
        format!("the request may not have reached {name}: {why}")
    }

    async fn tell(it: &Strike<'_>, node: Node, place: Option<&CrashPlace>) -> Result<(), String> {
        let told = within(it.shared.limits.leader, it.cluster().crash_at(node, place)).await;
        told.unwrap_or_else(|| Err("no answer in time".to_owned()))
    }

    async fn first_to_end(it: &Strike<'_>, nodes: &[Node]) -> (Node, Exit) {
        let processes = it.processes();
        let (place, exit) = first(nodes.iter().map(|node| processes.ended(*node))).await;
        (nodes[place], exit)
    }

    /// Kills the other targets after a lag. Returns whether the first one ended as requested.
    async fn kill_others(
        it: &mut Strike<'_>,
        asked: &[Node],
        (node, exit): (Node, Exit),
        code: i32,
        kill_at: Instant,
    ) -> bool {
        it.shared.until(kill_at).await;
        let mut alive = Vec::new();
        for other in asked.iter().copied().filter(|other| *other != node) {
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
    async fn forget(
        it: &mut Strike<'_>,
        nodes: &[Node],
        place: &CrashPlace,
    ) -> Option<(Node, Exit)> {
        let processes = it.processes();
        let told = join_all(nodes.iter().map(|node| tell(it, *node, None))).await;
        let mut deaf = Vec::new();
        for (node, told) in nodes.iter().copied().zip(told) {
            if let ProcessState::Exited { exit, .. } = processes.state(node) {
                return Some((node, exit));
            }
            match told {
                Ok(()) => {
                    // It was alive a moment ago, so from now on an exit is unexpected.
                    let _ = processes.expect_exit(node, None);
                }
                Err(why) => {
                    let name = node_name(node);
                    it.because(format!(
                        "{name} was killed, because it might still have crashed: {why}"
                    ));
                    deaf.push(node);
                }
            }
        }
        // These nodes may still be waiting for their place. They would crash later, outside any fault,
        // and stay down.
        if !deaf.is_empty() {
            it.kill(&deaf).await;
        }
        it.because(format!("no target reached {place} in time"));
        None
    }
}
