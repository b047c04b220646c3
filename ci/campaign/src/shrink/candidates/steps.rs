//! Drops single steps from the scripts of a plan, for `tribunal shrink`. For example:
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
//! The smaller script must still pass once the bug is fixed, so some steps have to stay. That
//! matters most around *opaque* steps, whose effects no heal undoes: `run` and `expect`, which run
//! the user's commands, and a `start` with another command line.

use tribunal_nemesis::Node;
use tribunal_plan::Plan;
use tribunal_scripts::outline::Outline;
use tribunal_scripts::{Script, Step};

use super::{scripts_of, with_scripts};

/// Returns the steps that may be dropped, each as the index of its script and its position.
///
/// These steps are never among them:
///
/// - A name, a heal or a start. Without its heal, a fault would last into later waits, which could
///   then fail on a fixed system too. `remove_idle_steps` drops such a step once its fault is gone.
/// - A wait for a failover. Without it, the regression test would depend on the speed of its host.
/// - A `run`, because it may undo another command. The broken system may fail before that matters,
///   but a fixed system would need it. An `expect` itself may go, which only removes a check.
/// - Any step before an `expect`. Without a step that it needs, the `expect` would fail on a fixed
///   system too.
/// - Any step before an opaque step of a `fresh` script, which has new nodes for each round. Steps
///   that change a cluster for good only make sense together.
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
            let is_unchecked_command = step.is_opaque() && !step.is_expectation();
            if !serves_a_fault && !awaits_failover(step) && !is_unchecked_command {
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
        // Only faults have times. A command would not move with them, so they stay as they are
        // then.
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
            // round heals anyway), and a wait for a failover if no fault, heal, start or command
            // has come since the last such wait.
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
