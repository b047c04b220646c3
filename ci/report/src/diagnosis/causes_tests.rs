//! Tests the diagnosis on generated histories of a store with one known flaw. No headline may name
//! another flaw.

use proptest::prelude::{any, prop_assert, proptest};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::kinds_tests::{check, history};
use super::*;

const NODES: usize = 3;
const OPERATIONS: usize = 200;

/// The seconds between two operations, and the chance that a flaw shows in one.
const INTERVAL: f64 = 0.1;
const FLAW_CHANCE: f64 = 0.1;

/// The number of operations by which a retry or a lagging replica is late.
const DELAY: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    Lag,
    LagOfAll,
    FrozenReplicas,
    DroppedWrite,
    Rollback,
    EffectiveFailure,
    Retry,
    BlindCas,
}

impl Flaw {
    const ALL: [Flaw; 8] = [
        Flaw::Lag,
        Flaw::LagOfAll,
        Flaw::FrozenReplicas,
        Flaw::DroppedWrite,
        Flaw::Rollback,
        Flaw::EffectiveFailure,
        Flaw::Retry,
        Flaw::BlindCas,
    ];

    fn kind(self) -> Anomaly {
        match self {
            Flaw::LagOfAll => Anomaly::StaleRead,
            Flaw::Lag | Flaw::FrozenReplicas => Anomaly::DivergedReplicas,
            Flaw::DroppedWrite | Flaw::Rollback => Anomaly::LostWrite,
            Flaw::EffectiveFailure => Anomaly::FailedWrite,
            Flaw::Retry => Anomaly::AppliedTwice,
            Flaw::BlindCas => Anomaly::WrongCas,
        }
    }
}

/// One register. All writes go through n1, and each node reads its own copy.
struct Store {
    flaw: Flaw,
    has_few_values: bool,
    has_nodes: bool,
    rng: ChaCha8Rng,
    value: usize,
    /// The value before each operation.
    past: Vec<usize>,
    /// The position at which a value is written again.
    retry: Option<(usize, usize)>,
    lines: Vec<String>,
}

impl Store {
    fn step(&mut self, position: usize) {
        if let Some((_, value)) = self.retry.take_if(|(due, _)| *due == position) {
            self.value = value;
        }
        self.past.push(self.value);
        if self.flaw == Flaw::Rollback && self.rng.random_bool(FLAW_CHANCE / 2.0) {
            self.value = self.past[position.saturating_sub(DELAY)];
        }

        let node = self.rng.random_range(1..=NODES);
        match self.rng.random_range(0..4) {
            0 => self.write(position, node, None),
            1 => {
                let age = self.rng.random_range(0..DELAY);
                self.write(
                    position,
                    node,
                    Some(self.past[position.saturating_sub(age)]),
                );
            }
            _ => self.read(position, node),
        }
    }

    fn write(&mut self, position: usize, node: usize, expected: Option<usize>) {
        let new = if self.has_few_values {
            self.rng.random_range(0..5)
        } else {
            position + 1
        };
        let words = match expected {
            Some(old) => format!("cas [{old},{new}]"),
            None => format!("write {new}"),
        };
        let flaw = if self.rng.random_bool(FLAW_CHANCE) {
            Some(self.flaw)
        } else {
            None
        };
        if expected.is_some_and(|old| old != self.value) && flaw != Some(Flaw::BlindCas) {
            return self.record(position, 0, node, &format!("{words} fail"));
        }

        if flaw != Some(Flaw::DroppedWrite) {
            self.value = new;
        }
        match flaw {
            Some(Flaw::EffectiveFailure) => {
                self.record(position, 0, node, &format!("{words} fail"))
            }
            Some(Flaw::Retry) => {
                self.retry = Some((position + DELAY, new));
                self.record(position, DELAY, node, &words);
            }
            _ => self.record(position, 0, node, &words),
        }
    }

    fn read(&mut self, position: usize, node: usize) {
        let copy = match self.flaw {
            Flaw::Lag if node > 1 => self.past.get(position.saturating_sub(DELAY)),
            Flaw::LagOfAll => self.past.get(position.saturating_sub(DELAY)),
            Flaw::FrozenReplicas if node > 1 => self.past.get(OPERATIONS - 2 * DELAY),
            _ => None,
        };
        self.record(
            position,
            0,
            node,
            &format!("read {}", copy.unwrap_or(&self.value)),
        );
    }

    /// Records an operation, which may overlap the next one.
    fn record(&mut self, position: usize, delay: usize, node: usize, words: &str) {
        let from = 1.0 + INTERVAL * position as f64;
        let until = from + INTERVAL * (delay as f64 + self.rng.random_range(0.0..1.5));
        let node = if self.has_nodes {
            &format!("n{node}")
        } else {
            "-"
        };
        self.lines.push(format!("{from}..{until} {node} {words}"));
    }
}

/// Returns the headline for a generated history, or `None` if the flaw has not shown.
fn headline(flaw: Flaw, seed: u64, has_few_values: bool, has_nodes: bool) -> Option<Failure> {
    let mut store = Store {
        flaw,
        has_few_values,
        has_nodes,
        rng: ChaCha8Rng::seed_from_u64(seed),
        value: 0,
        past: Vec::new(),
        retry: None,
        lines: vec!["0 - write 0".to_owned()],
    };
    for position in 0..OPERATIONS {
        store.step(position);
    }
    // The final reads come after a rest, and those of the replicas last.
    for node in 1..=NODES {
        store.read(2 * (OPERATIONS + node), node);
    }

    let history = history(&store.lines.join(";"));
    Some(diagnose(&history, &check(&history), Context::NONE)?.headline)
}

proptest! {
    #[test]
    fn no_headline_names_a_wrong_kind(seed in any::<u64>(), has_few_values: bool, has_nodes: bool) {
        for flaw in Flaw::ALL {
            // The other three kinds name no cause, and only say what was seen.
            let right = [flaw.kind(), Anomaly::StaleRead, Anomaly::WrongCas, Anomaly::NoOrder(None)];
            if let Some(found) = headline(flaw, seed, has_few_values, has_nodes) {
                let is_right = right.map(FailureKind::Anomaly).contains(&found.kind);
                prop_assert!(is_right, "{flaw:?}: {}", found.text);
            }
        }
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn three_of_four_losses_are_called_so_where_nodes_are_named() {
        for flaw in [Flaw::DroppedWrite, Flaw::Rollback] {
            for has_few_values in [false, true] {
                let found = Vec::from_iter(
                    (0..40).filter_map(|seed| headline(flaw, seed, has_few_values, true)),
                );
                let named = found
                    .iter()
                    .filter(|it| it.kind == FailureKind::Anomaly(Anomaly::LostWrite))
                    .count();

                let counts = format!(
                    "{flaw:?}, few values: {has_few_values}: {named} of {}",
                    found.len()
                );
                assert!(
                    found.len() >= 30 && 4 * named >= 3 * found.len(),
                    "{counts}"
                );
            }
        }
    }
}
