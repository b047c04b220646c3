//! Adds the moments of a run to the memory, and the faults that came at them.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_nemesis::{FaultReport, parse_node};

use super::intent::Intent;
use super::sightings::{LeadSightings, Sighting, aim_of};
use crate::campaign::Plan;
use crate::report::moment_memory::{MomentMemory, MomentTarget, Tries};
use crate::report::moments::{Moment, MomentLead};
use crate::report::run::RunReport;
use crate::terminal::exit::Conclusion;

/// After this many misses in a row, another lead may take a moment over.
const MISSES_MAX: u32 = 3;

/// With this many new kinds of line, a node is doing something new. Fewer are often a warning.
const NEW_LINES_MIN: usize = 3;

/// Returns the leads that have shown new calls on files.
pub fn learn(
    memory: &mut MomentMemory,
    plan: &Plan,
    report: &RunReport,
    intent: &Intent,
    windows: Vec<LeadSightings>,
) -> Vec<MomentLead> {
    if let Intent::Aim(lead) = intent {
        count_tries(memory, plan, report, lead);
    }
    count_moments(memory, &windows, matches!(intent, Intent::Aim(_)));
    if let Some(ms) = typical_restart_ms(&report.faults) {
        memory.restart_ms = ms;
    }

    let novel = add_situations(memory, windows);
    memory.forget_excess();
    novel
}

fn count_tries(memory: &mut MomentMemory, plan: &Plan, report: &RunReport, lead: &MomentLead) {
    let Some(node) = parse_node(&lead.node) else {
        return;
    };
    // A moment cannot come at a node that has crashed.
    let counts_misses = report.verdict != Conclusion::Invalid;

    for fault in &report.faults {
        let Some(aim) = aim_of(plan, node, fault) else {
            continue;
        };
        let has_hit = fault.moment().is_some();
        if has_hit {
            let first = Tries {
                count: 0,
                first_after_seconds: memory.seconds,
            };
            let tried = &mut memory.record_mut(&aim.moment).tried;
            tried.entry(aim.fault).or_insert(first).count += 1;
        }

        let Some(target) = memory.situation_mut(lead).target_mut(&aim.moment) else {
            continue;
        };
        if has_hit {
            *target.tried.entry(aim.fault).or_default() += 1;
            target.misses = 0;
        } else if counts_misses {
            target.misses += 1;
        }
    }
}

fn count_moments(memory: &mut MomentMemory, windows: &[LeadSightings], is_repetition: bool) {
    for (moment, sighting) in windows.iter().flat_map(|it| &it.moments) {
        let record = memory.record_mut(moment);
        record.count += sighting.count;
        record.occasions += u64::from(!is_repetition);
    }
}

/// The median of the times until a restarted node was ready.
fn typical_restart_ms(faults: &[FaultReport]) -> Option<u64> {
    // An aimed fault may have interrupted a start.
    if faults.iter().any(|it| it.after.is_some()) {
        return None;
    }

    let mut times = Vec::from_iter(faults.iter().flat_map(FaultReport::restart_times_ms));
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

/// Keeps each lead that has shown a moment for which no lead is known, as a fuzzer keeps an input with
/// new coverage.
fn add_situations(memory: &mut MomentMemory, windows: Vec<LeadSightings>) -> Vec<MomentLead> {
    let targets = memory.situations.iter().flat_map(|it| &it.targets);
    let reliable = targets.filter(|it| it.is_own && it.misses < MISSES_MAX);
    let mut known: BTreeSet<Moment> = reliable.map(|it| it.moment.clone()).collect();

    let mut novel = Vec::new();
    for window in windows {
        let Some(lead) = window.lead else {
            continue;
        };
        let moments = window.moments.into_iter();
        let (new, usual): (Vec<_>, Vec<_>) = moments.partition(|(it, _)| known.insert(it.clone()));
        if new.is_empty() {
            continue;
        }
        if new.iter().any(|(it, _)| it.is_on_file()) {
            novel.push(lead.clone());
        }

        // After an aimed fault, a usual call could not be told from the same call before that fault.
        let unusual_from = start_of_unusual(&new).filter(|_| lead.first.is_none());
        let situation = memory.situation_mut(&lead);
        for (moment, _) in new {
            situation.join_target(MomentTarget::new(moment, true));
        }

        // The call that does the harm may be a usual one in an unusual place, such as the write of a
        // snapshot that was received. A fault hits the first call of a kind, so that must be in this place.
        for (moment, sighting) in usual {
            if moment.is_on_file() && unusual_from.is_some_and(|from| from <= sighting.first) {
                situation.join_target(MomentTarget::new(moment, false));
            }
        }
    }
    novel
}

/// The time at which a node began to do something new, if these new moments show that it did.
fn start_of_unusual(new: &[(Moment, Sighting)]) -> Option<Duration> {
    let (calls, lines): (Vec<_>, Vec<_>) = new.iter().partition(|(it, _)| it.is_on_file());
    let signs = match calls.len() {
        0 if lines.len() < NEW_LINES_MIN => return None,
        0 => lines,
        _ => calls,
    };
    signs.iter().map(|(_, sighting)| sighting.first).min()
}

#[cfg(test)]
mod tests {
    use tribunal_nemesis::FileAction;

    use super::*;
    use crate::report::moment_memory::tests::{lead_at, line};

    fn write(file: &str) -> Moment {
        Moment {
            action: Some(FileAction::Write),
            ..line(file)
        }
    }

    #[test]
    fn a_lead_is_kept_for_a_new_moment_and_has_the_usual_calls_next_to_it() {
        // The moments come in this order.
        let window = |node, moments: &[Moment]| {
            let sightings = (0..).map(|seconds| Sighting {
                first: Duration::from_secs(seconds),
                count: 1,
            });
            LeadSightings {
                lead: Some(lead_at(node)),
                moments: moments.iter().cloned().zip(sightings).collect(),
            }
        };
        let windows = vec![
            window("n1", &[write("lock"), write("log"), line("is up")]),
            window("n2", &[write("log"), line("is up")]),
            window(
                "n3",
                &[
                    write("lock"),
                    write("received"),
                    write("log"),
                    line("is up"),
                ],
            ),
            window("n4", &[line("is slow"), write("log")]),
        ];
        let mut memory = MomentMemory::default();
        let novel = add_situations(&mut memory, windows);

        assert_eq!(novel, [lead_at("n1"), lead_at("n3")]);
        let targets = memory.situations.iter().flat_map(|situation| {
            let node = &situation.lead.node;
            let targets = situation.targets.iter();
            targets.map(move |it| format!("{node} {} {}", it.moment.pattern, it.is_own))
        });
        let expected = [
            "n1 is up true",
            "n1 lock true",
            "n1 log true",
            "n3 received true",
            "n3 log false",
            "n4 is slow true",
        ];
        assert_eq!(Vec::from_iter(targets), expected);
    }
}
