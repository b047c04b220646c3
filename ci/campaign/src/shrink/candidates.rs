//! Proposes smaller plans to `tribunal shrink`, which reduces a failed run to a short regression
//! test. This file only builds the plans. The module `search` runs them, and keeps those that still
//! fail.
//!
//! A plan repeats its *scripts*, the steps of its scenarios, until it fails or its time is up. A
//! smaller plan has fewer scripts, a plainer load, fewer nodes, or fewer steps (the module
//! `steps`).
//!
//! The test must also pass once the bug is fixed, which no run on the broken system can show. So a
//! candidate keeps what a fixed system may need. That is hard to tell for *opaque* steps, whose
//! effects no heal undoes: `run` and `expect`, which run the user's commands, and a `start` with
//! another command line.
//!
//! | script | `leaves_changes` | `can_be_repeated` |
//! |---|---|---|
//! | with new nodes for each round (`fresh`) | no | yes |
//! | with an opaque step | yes | no |
//! | with an upgrade, or with no requests after its round (`quiet`) | no | no |
//! | any other | no | yes |

mod steps;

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

pub use self::steps::{droppable_faults, droppable_steps, remove_idle_steps, without_steps};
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
        let lasts_until_rounds_are_done = next.time.can_grow;
        if !lasts_until_rounds_are_done {
            next.time.length = Time(time.max(FIRST_TRY_MIN));
        }
        plans.push(next);
    }
    plans
}

/// Removes the steps that run commands, either all of them or none. A single command must stay,
/// because it may undo another. Without any, there is nothing to undo.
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

/// Returns the plan with these scripts. They repeat for the plan's time, unless one leaves changes.
pub fn with_scripts(plan: &Plan, mut scripts: Vec<Script>) -> Plan {
    scripts.retain(|script| !script.steps.is_empty());
    if scripts.is_empty() {
        scripts.push(Script::generated("load", vec![Step::Sleep(CALM_ROUND)]));
    }
    // Commands with lasting changes may not work in a second pass. So such a plan gets no time, and
    // lasts until its rounds are done.
    if scripts.iter().any(Script::leaves_changes) {
        return plan.with_playlist(Playlist::new(scripts), None);
    }
    if let [only] = &mut scripts[..] {
        // The plan's time decides the number of rounds, so require only one.
        only.rounds = 1;
        // If a wait runs out, a required script must play its round again, or else the verdict is
        // unknown. A script such as an upgrade has no second chance. One slow wait would then make
        // the regression test unknown, so such a script is optional.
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
