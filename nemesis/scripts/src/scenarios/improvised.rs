//! Random scripts for a soak: orders of roles, faults, heals and waits that no scenario has.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::FaultKind::{self, Kill, Partition, Pause, PowerLoss};

use super::writer::MORE_WRITES;
use super::{Attempt, Layout, Rank, ScriptWriter};
use crate::Script;

const NAME: &str = "improvised";

const KINDS: [FaultKind; 4] = [Kill, Partition, Pause, PowerLoss];

/// Figure 8 of the Raft paper takes four changes of the leader, each with a fault and a heal.
const MOVES_MAX: usize = 8;

/// From within a round trip to beyond the usual timeouts.
const SLEEPS: [&str; 4] = ["5ms", "50ms", "400ms", "2s"];

/// A fault that waits for its heal.
struct Absence {
    name: String,
    kind: FaultKind,
    count: usize,
}

/// A script for one service, within its contract. `None` if no service may get any of these faults.
pub fn improvise(layout: &Layout, mut rng: ChaCha8Rng) -> Option<Script> {
    let mut places = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        places.extend(
            service
                .first_allowed(&KINDS, 1)
                .map(|kind| (position, kind)),
        );
    }
    let &(position, kind) = places.choose(&mut rng)?;

    let writer = ScriptWriter {
        layout,
        attempt: &Attempt::new(Rank::Basic, position, kind, write_moves),
        turn: 0,
        has_leader: layout.services[position].leader.is_some(),
        calls: Vec::new(),
        longest_failover: None,
        rng,
        steps: Vec::new(),
    };
    Some(Script::generated(NAME, writer.write()))
}

fn write_moves(script: &mut ScriptWriter<'_>) {
    let mut absences: Vec<Absence> = Vec::new();
    for number in 1..=script.rng.random_range(MOVES_MAX / 2..=MOVES_MAX) {
        let wants_fault = absences.is_empty() || script.rng.random();
        if wants_fault && let Some(absence) = take_away(script, number, &absences) {
            absences.push(absence);
        } else {
            let name = absences
                .remove(script.rng.random_range(0..absences.len()))
                .name;
            steps!(script, "heal {name}");
        }
        wait(script, &absences);
    }
}

/// `None` if the contract or the service has no room for another fault.
fn take_away(
    script: &mut ScriptWriter<'_>,
    number: usize,
    absences: &[Absence],
) -> Option<Absence> {
    let service = script.service();
    let away = count_away(absences);

    let mut choices = Vec::new();
    for total in away + 1..=service.nodes.len() {
        if absences.iter().all(|it| service.allows(it.kind, total)) {
            // A partition needs another side.
            let has_peer = total < script.layout.node_count();
            let kinds = KINDS
                .into_iter()
                .filter(|it| service.allows(*it, total) && (*it != Partition || has_peer));
            choices.extend(kinds.map(|kind| (kind, total - away)));
        }
    }
    // Mostly one node goes, so that the others still have something to do.
    let weight = |(_, count): &(FaultKind, usize)| (*count as f64).powi(-2);
    let &(kind, count) = choices.choose_weighted(&mut script.rng, weight).ok()?;

    let name = format!("group{number}");
    let name = if count == 1 && can_serve(script, absences) && script.rng.random() {
        script.name_leader(&name)
    } else {
        script.name(&name, &format!("any {count}"), &[])
    };
    let cut = if kind == Partition && script.rng.random() {
        "--cut reset"
    } else {
        ""
    };
    steps!(script, "{kind} {name} {cut} --optional");
    Some(Absence { name, kind, count })
}

fn wait(script: &mut ScriptWriter<'_>, absences: &[Absence]) {
    if can_serve(script, absences) && script.rng.random() {
        steps!(script, "await service --optional");
        if script.rng.random() {
            steps!(script, "await {MORE_WRITES}");
        }
    } else if script.rng.random() {
        let time = SLEEPS[script.rng.random_range(0..SLEEPS.len())];
        steps!(script, "sleep {time}");
    }
}

fn can_serve(script: &ScriptWriter<'_>, absences: &[Absence]) -> bool {
    2 * count_away(absences) < script.service().nodes.len()
}

fn count_away(absences: &[Absence]) -> usize {
    absences.iter().map(|it| it.count).sum()
}
