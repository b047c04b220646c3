//! Proposes smaller plans to `tribunal shrink`, which reduces a failed run to a short regression
//! test. This file only builds the plans. The module `search` runs them, and keeps those that still
//! fail.
//!
//! A plan repeats its *scripts*, the steps of its scenarios, until it fails or its time is up. For
//! example:
//!
//! ```text
//! old = leader       names a node
//! partition old      a fault
//! await failover     a wait
//! pause n3           a fault
//! await 25 writes    a wait
//! heal n3
//! ```
//!
//! One candidate drops `pause n3` and the wait after it. `heal n3` then has no purpose, and goes
//! too.
//!
//! The test must also pass once the bug is fixed, which no run on the broken system can show. So
//! the steps that a fixed system may need are never dropped. Most of these are *opaque* steps,
//! whose effects no heal undoes: `run` and `expect`, which run the user's commands, and a `start`
//! with another command line. `expect` also checks the command's output. A script with opaque steps
//! *leaves changes*, unless it is *fresh*, with new nodes for each round.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::{Node, node_name};
use tribunal_plan::Plan;
use tribunal_plan::types::List;
use tribunal_scripts::names::NodeChoice;
use tribunal_scripts::outline::Outline;
use tribunal_scripts::timed::rename_target;
use tribunal_scripts::{Playlist, Script, Step};
use tribunal_terminal::units::Time;
use tribunal_workload::Sizes;

use crate::suspects::FailedScripts;

/// A *suspect* is a script that may have caused the original failure. This is the number of rounds
/// in a first try of the likeliest suspect, and of the others. If a bug shows in one round of five,
/// twelve rounds reveal it nine times in ten.
const FIRST_ROUNDS: u32 = 12;
const FURTHER_ROUNDS: u32 = 4;

/// The shortest time of a first try. Quick scripts get more rounds, which cost less than another
/// start of the nodes.
const FIRST_TRY_MIN: Duration = Duration::from_secs(10);

/// The length of a round without faults, in which clients have time to interact.
const CALM_ROUND: Duration = Duration::from_secs(1);

/// The smallest cluster that has a minority.
const FEW_NODES: Node = 3;

/// The changes that remove parts of a plan which a failure may not need.
pub const SIMPLIFICATIONS: [fn(&mut Plan); 5] = [
    remove_commands,
    // No burst of contention before the load, no large values, and no maintenance commands.
    |plan| plan.load.pressure = Time::default(),
    |plan| plan.load.sizes = Sizes::Small,
    |plan| plan.load.maintenance = false,
    // Keep only the kinds of fault that the scripts use. A run that may cut the power intercepts
    // all writes, which changes its timing.
    |plan| plan.faults.kinds = List(Playlist::new(scripts_of(plan).to_vec()).kinds()),
];

/// Returns the plans to try first: each suspect by itself, then the suspects in their original
/// order, and last all scripts for the original time `load`.
pub fn first_tries(plan: &Plan, mut failed: FailedScripts, load: Duration) -> Vec<Plan> {
    let mut tries = Vec::new();
    let mut rounds = FIRST_ROUNDS;
    for suspect in &failed.suspects {
        tries.push((vec![suspect.script.clone()], rounds * suspect.round_time));
        rounds = FURTHER_ROUNDS;
    }

    // Try the suspects together. A single one has had its try above, and scripts that leave changes
    // must stay as they were played.
    if failed.suspects.len() != 1 && !failed.all.iter().any(Script::leaves_changes) {
        failed.suspects.sort_by_key(|it| it.began_ms);
        let time_of_one_pass: Duration = failed.suspects.iter().map(|it| it.round_time).sum();
        let scripts = failed.suspects.into_iter().map(|it| it.script);
        tries.push((scripts.collect(), FURTHER_ROUNDS * time_of_one_pass));
    }
    tries.push((failed.all, load));

    let mut plans = Vec::new();
    for (scripts, time) in tries {
        let mut next = with_scripts(plan, scripts);
        // `can_grow` means that the plan lasts until its rounds are done. Otherwise it needs a
        // time.
        if !next.time.can_grow {
            next.time.length = Time(time.max(FIRST_TRY_MIN));
        }
        plans.push(next);
    }
    plans
}

/// Removes the steps that run commands, either all of them or none.
fn remove_commands(plan: &mut Plan) {
    let mut places = Vec::new();
    for (index, script) in scripts_of(plan).iter().enumerate() {
        for (position, step) in script.steps.iter().enumerate() {
            match step {
                // Remove nothing if a node starts with another command line, or for the first time
                // (it is in `down`). Such a start may depend on an earlier command, such as one
                // that adds the node to the cluster.
                Step::Start(_) if step.is_opaque() || !script.down.is_empty() => return,
                _ if step.is_opaque() => places.push((index, position)),
                _ => {}
            }
        }
    }

    if !places.is_empty() {
        // Without its commands, the script is repeated for the plan's time. Make that long enough
        // for a first try.
        plan.time.length.0 = plan.time.length.0.max(FIRST_TRY_MIN);
        *plan = without_steps(plan, &places);
    }
}

/// Returns whether any script has an `expect`. Its output may depend on the load or the
/// maintenance, so `SIMPLIFICATIONS` must not be applied to such a plan.
pub fn has_expectation(plan: &Plan) -> bool {
    scripts_of(plan)
        .iter()
        .flat_map(|it| &it.steps)
        .any(Step::is_expectation)
}

pub fn scripts_of(plan: &Plan) -> &[Script] {
    let playlist = plan.faults.playlist.as_ref();
    playlist.map_or(&[], |it| &it.scripts)
}

/// Returns the plan with these scripts, which it repeats for its time if they can be repeated.
pub fn with_scripts(plan: &Plan, mut scripts: Vec<Script>) -> Plan {
    scripts.retain(|script| !script.steps.is_empty());
    if scripts.is_empty() {
        scripts.push(Script::generated("load", vec![Step::Sleep(CALM_ROUND)]));
    }
    // Commands with lasting changes may not work in a second pass.
    if scripts.iter().any(Script::leaves_changes) {
        return plan.with_playlist(Playlist::new(scripts), None);
    }
    if let [only] = &mut scripts[..] {
        // The plan's time decides the number of rounds, so require only one.
        only.rounds = 1;
        // If a wait runs out in a script that is not optional, the round must be played again, or
        // else the verdict is unknown. A script such as an upgrade cannot be played again. One slow
        // wait would then make the regression test unknown, so such a script is optional.
        only.is_optional = !only.can_be_repeated();
    }
    plan.with_playlist(Playlist::new(scripts), Some(plan.time.length))
}

/// Returns the plan without a range of its scripts. They stay if a later `expect` may depend on
/// them.
pub fn without_scripts(plan: &Plan, group: Range<usize>) -> Plan {
    let mut scripts = scripts_of(plan).to_vec();
    let has_later_expect = scripts[group.end..]
        .iter()
        .flat_map(|it| &it.steps)
        .any(Step::is_expectation);
    if !has_later_expect {
        scripts.drain(group);
    }
    with_scripts(plan, scripts)
}

/// Returns the steps that may be dropped, each as the index of its script and its position.
///
/// These steps are never among them:
///
/// - A name, a heal or a start. Without its heal, a fault would last into later waits, which could
///   then fail on a fixed system too. `remove_idle_steps` drops such a step once its fault is gone.
/// - A wait for a failover. Without it, the regression test would depend on the speed of its host.
/// - A command other than `expect`, because it may undo another command. The broken system may fail
///   before that matters, but a fixed system would need it.
/// - Any step before an `expect`. Without a step that it needs, the `expect` would fail on a fixed
///   system too.
/// - Any step before an opaque step of a fresh script. Steps that change a cluster for good only
///   make sense together.
pub fn droppable_steps(plan: &Plan) -> Vec<(usize, usize)> {
    let mut places = Vec::new();
    for (index, script) in scripts_of(plan).iter().enumerate() {
        for (position, step) in script.steps.iter().enumerate() {
            let needs_earlier_steps =
                step.is_expectation() || (script.is_fresh && step.is_opaque());
            if needs_earlier_steps {
                places.clear();
            }

            let serves_a_fault = matches!(step, Step::Name(_) | Step::Heal(_) | Step::Start(_));
            let is_plain_command = step.is_opaque() && !step.is_expectation();
            if !serves_a_fault && !awaits_failover(step) && !is_plain_command {
                places.push((index, position));
            }
        }
    }
    places
}

/// Returns the droppable steps in groups: each fault with the waits that follow it.
pub fn droppable_faults(plan: &Plan) -> Vec<Vec<(usize, usize)>> {
    let scripts = scripts_of(plan);
    let places = droppable_steps(plan);
    // A step joins the previous one's group if it is in the same script, and is no fault.
    let groups = places.chunk_by(|(earlier, _), (index, position)| {
        earlier == index && scripts[*index].steps[*position].fault().is_none()
    });
    groups.map(<[_]>::to_vec).collect()
}

/// Returns the plan without the steps at these places, which must be in order.
pub fn without_steps(plan: &Plan, places: &[(usize, usize)]) -> Plan {
    let mut scripts = scripts_of(plan).to_vec();
    for (index, position) in places.iter().rev() {
        scripts[*index].steps.remove(*position);
    }

    for script in &mut scripts {
        remove_idle_steps(script, plan.system.nodes);
        if !script.steps.iter().any(Step::is_opaque) {
            start_timed_faults_early(&mut script.steps);
        }
    }
    with_scripts(plan, scripts)
}

/// Removes the names, heals and waits that only served steps which are gone.
pub fn remove_idle_steps(script: &mut Script, nodes: Node) {
    while let Some(position) = find_idle_step(script, nodes) {
        let steps = &mut script.steps;
        match steps[position].clone() {
            // Some of its targets may still have their fault.
            Step::Heal(filter) if let Some(rest) = filter.narrowed_to(&steps[..position]) => {
                steps[position] = Step::Heal(rest);
            }
            _ => drop(steps.remove(position)),
        }
    }
}

/// Returns the position of a step that has lost its purpose because another step was dropped.
fn find_idle_step(script: &Script, nodes: Node) -> Option<usize> {
    let steps = &script.steps;
    // `Outline::of` checks the steps, and names the first that has become invalid, such as a heal
    // without its fault.
    if let Err(wrong) = Outline::of(script, nodes) {
        return Some(wrong.position).filter(|it| *it < steps.len());
    }

    // The last `expect` may depend on any step before it.
    let last_expect = steps.iter().rposition(Step::is_expectation).unwrap_or(0);
    (last_expect..steps.len()).find(|position| {
        let (earlier, later) = (&steps[..*position], &steps[position + 1..]);
        match &steps[*position] {
            // These have no purpose: a name that no later step uses, a heal at the very end (the
            // round heals anyway), and a wait for a failover if nothing has happened since the last
            // such wait.
            Step::Name(naming) => later.iter().all(|it| !it.mentions(&naming.name)),
            Step::Heal(_) => later.is_empty(),
            step if awaits_failover(step) => {
                let mut since_last = earlier.iter().rev().take_while(|it| !awaits_failover(it));
                !since_last.any(Step::is_action)
            }
            _ => false,
        }
    })
}

/// Shifts the `--at` times of the faults, so that the first begins at once. Changes nothing if any
/// fault has no `--at`.
fn start_timed_faults_early(steps: &mut [Step]) {
    let times = steps.iter().filter_map(Step::fault).map(|it| it.at);
    // `None` is less than any time, so a fault without `--at` makes this zero.
    let first = times.min().flatten().unwrap_or_default();
    for fault in steps.iter_mut().filter_map(Step::fault_mut) {
        fault.at = fault.at.map(|at| at - first);
    }
}

fn awaits_failover(step: &Step) -> bool {
    matches!(step, Step::Await(wait) if wait.condition.is_takeover())
}

/// Returns the plan with only three nodes, if it can have fewer. The nodes of services stay as they
/// are.
pub fn with_few_nodes(plan: &Plan) -> Option<Plan> {
    let info = &plan.system.info;
    if plan.system.nodes <= FEW_NODES || info.stack().is_some() || info.is_remote() {
        return None;
    }

    let mut scripts = scripts_of(plan).to_vec();
    for script in &mut scripts {
        // A command may rely on any node.
        let steps = &mut script.steps;
        if steps.iter().any(Step::is_opaque) || !script.down.is_empty() {
            return None;
        }

        // Aim the faults of each removed node at one of the remaining nodes.
        for gone in FEW_NODES + 1..=plan.system.nodes {
            let replacement = (gone - 1) % FEW_NODES + 1;
            rename_target(steps, &node_name(gone), &node_name(replacement));
        }
        for step in steps.iter_mut() {
            // Three nodes can spare only one, so `two = any 2` becomes `two = any`.
            if let Step::Name(naming) = step
                && let NodeChoice::Any(count) = &mut naming.choice
            {
                *count = 1;
            }
        }

        // Without a majority, even a fixed system would never complete its waits. `Outline` is a
        // dry run of the script.
        if Outline::of(script, FEW_NODES).ok()?.most_away_in_a_wait > 1 {
            return None;
        }
    }

    let mut smaller = with_scripts(plan, scripts);
    smaller.system.nodes = FEW_NODES;
    smaller.system.check_settings().ok()?;
    Some(smaller)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    #[test]
    fn nothing_before_an_expect_is_dropped_or_repeated() {
        let plan = resolved(json!({"system": "raft", "scenario": [
            {"name": "set-up", "steps": ["run n1 -- put k v"]},
            {"name": "test", "steps": ["kill n1", "start n1", "expect n1 v -- get k", "run n2 -- true"]},
        ]}))
        .unwrap();
        assert_eq!(droppable_steps(&plan), [(1, 2)]);
        assert_eq!(without_scripts(&plan, 0..1), plan);
        assert_eq!(with_few_nodes(&plan), None);

        // If the failure needs no `expect`, the other steps may be dropped.
        let mut without_it = without_steps(&plan, &[(1, 2)]);
        assert_eq!(droppable_steps(&without_it), [(1, 0)]);
        remove_commands(&mut without_it);
        assert_eq!(scripts_of(&without_it)[0].steps.len(), 2);
    }
}
