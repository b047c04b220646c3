//! The conditions of a run, which each seed draws first: cluster size, requests, delays, and the
//! kinds and frequency of faults.
//!
//! This is swarm testing (Groce et al., ISSTA 2012). A run that can do everything does a little of
//! everything, and misses states that need much of one thing or none of another. So each seed
//! leaves out most kinds of trouble and overdoes others.

use crate::bounds::{Bounds, Limit, Setting};
use crate::subject::Outline;
use tribunal_histories::named_enum;

use super::dice::Dice;
use super::features::{self, Feature};
use super::seed::Setup;
use super::world::WHOLLY;

pub(super) type Micros = u64;

const MS: Micros = 1_000;

/// Conditions of a run. Probabilities are in thousandths, and periods are approximate.
#[derive(Clone, Debug)]
pub(super) struct Conditions {
    /// For retries and administration, it only matters whether the limit is 0.
    pub(super) bounds: Bounds,
    /// The number of last writes of the plan that are kept for the liveness phase.
    pub(super) reserved: usize,
    /// Election timers take one to two times this long.
    pub(super) election: Micros,
    /// Heartbeat timers take exactly this long.
    pub(super) heartbeat: Micros,
    pub(super) hasty: u64,
    pub(super) delay: Micros,
    /// How often a message is very slow, lost or duplicated.
    pub(super) slow: u64,
    pub(super) lost: u64,
    pub(super) copied: u64,
    pub(super) tick: Micros,
    pub(super) disk: Micros,
    pub(super) faults: Vec<Fault>,
    pub(super) fault_every: Micros,
    pub(super) fault_lasts: Micros,
    /// How often a node crashes when it acts during a disk write, if crashes are on.
    pub(super) amid_writes: u64,
    /// How often a node crashes between the messages of one step, if crashes are on.
    pub(super) amid_sends: u64,
    pub(super) at_leader: u64,
    pub(super) think: Micros,
    pub(super) open: usize,
    /// How often a request is sent again, if clients retry.
    pub(super) again: u64,
    /// How often an answer is lost, if clients retry.
    pub(super) unheard: u64,
    /// The time between two administrative requests; 0 for never.
    pub(super) administered: Micros,
    pub(super) informed: u64,
    pub(super) lasts: Micros,
    pub(super) steps: u64,
}

named_enum! {
    /// Faults, with the names of the nemesis where it has the same ones.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Fault {
        /// A node crashes, and recovers immediately or later.
        Kill = "kill",
        /// A node pauses and continues later.
        Pause = "pause",
        /// Links between two sides hold or drop messages, in one or both directions.
        Partition = "partition",
        /// Sessions between nodes break.
        Break = "break",
        /// A node stops for good.
        Halt = "halt",
        /// A node crashes, and data outside its journal is damaged before it recovers.
        Damage = "damage",
    }
}

/// Writes kept for the liveness phase: leaders that are about to step down may lose some.
const RESERVED: u8 = 4;

impl Conditions {
    pub(super) fn draw(setup: Setup<'_>, seed: u64, dice: &mut Dice, faults: &[Fault]) -> Self {
        let pair = features::pair(&features::of(setup.outline, faults), seed);
        let has = |feature| pair.contains(&feature);
        let election = dice.one(&[20, 50, 150, 150, 300]) * MS;
        let delay = dice.one(&[MS, 5 * MS, election / 20, election / 4, election]);
        let kinds = dice.between(0, faults.len() as u64) as usize;
        let drawn = dice.some(faults.to_vec(), kinds.max(1));
        let strikes = |fault: &Fault| drawn.contains(fault) || has(Feature::Strikes(*fault));
        Conditions {
            faults: faults.iter().copied().filter(strikes).collect(),
            bounds: bounds(setup, dice, &pair),
            reserved: RESERVED.into(),
            election,
            heartbeat: election / dice.one(&[2, 4, 6]),
            hasty: dice.some_or_none(&[20, 150, 400], 500, has(Feature::Haste)),
            delay,
            slow: dice.one(&[0, 0, 20, 100, 250]),
            lost: dice.some_or_none(&[10, 100, 300], 600, has(Feature::Losses)),
            copied: dice.some_or_none(&[20, 150], 500, has(Feature::Copies)),
            tick: election * dice.one(&[1, 4, 16]) / 4,
            disk: dice.one(&[1, MS, 10 * MS, delay, election / 2, 2 * election]),
            fault_every: election * dice.one(&[1, 4, 8, 16, 40]) / 4,
            fault_lasts: election * dice.one(&[1, 10, 30, 80]) / 10,
            amid_writes: dice.one(&[0, 0, 5, 40]),
            amid_sends: dice.one(&[0, 0, 10, 60]),
            at_leader: dice.one(&[0, 300, 700]),
            think: dice.one(&[delay, election / 10, election / 2, 2 * election]),
            open: dice.between(1, 10) as usize,
            again: dice.one(&[50, 200, 500]),
            unheard: dice.one(&[0, 100, 400]),
            administered: election * dice.one(&[1, 2, 4, 16]) / 2,
            informed: dice.one(&[300, 700, 950]),
            lasts: election * dice.one(&[10, 20, 40, 100]),
            steps: dice.one(&[200, 500, 1000, 3000]),
        }
    }

    pub(super) fn calm(&self) -> Self {
        let quick = (self.election / 50).max(2);
        Conditions {
            hasty: 0,
            delay: self.delay.min(quick),
            slow: 0,
            lost: 0,
            copied: 0,
            disk: self.disk.min(quick),
            faults: Vec::new(),
            amid_writes: 0,
            amid_sends: 0,
            administered: 0,
            heartbeat: self.election / 4,
            think: self.election / 4,
            unheard: 0,
            lasts: self.election * CALM_ELECTIONS,
            steps: u64::MAX,
            ..self.clone()
        }
    }

    pub(super) fn named(&self, settings: &'static [Setting]) -> Vec<(&'static str, String)> {
        let time = |micros: Micros| format!("{:?}", std::time::Duration::from_micros(micros));
        let permille = |part: u64| format!("{} %", part as f64 / 10.0);
        let faults: Vec<&str> = self.faults.iter().map(|fault| fault.name()).collect();
        let whole = WHOLLY
            .into_iter()
            .filter(|limit| self.bounds.get(*limit) > 0);
        let whole: Vec<&str> = whole.map(Limit::name).collect();
        let drawn = ["nodes", "operations", "reads"];
        let bounds = self.bounds.named(settings).into_iter();
        let own = |name: &str| settings.iter().any(|setting| setting.name == name);
        let mut all: Vec<_> = bounds
            .filter(|(name, _)| drawn.contains(name) || own(name))
            .map(|(name, value)| (name, value.to_string()))
            .collect();
        all.extend([
            ("of any number", whole.join(", ")),
            ("election timers from", time(self.election)),
            ("timers that expire early", permille(self.hasty)),
            ("message delay up to", time(self.delay)),
            (
                "messages slow, lost, twice",
                [self.slow, self.lost, self.copied].map(permille).join(", "),
            ),
            ("disk delay up to", time(self.disk)),
            ("faults", faults.join(", ")),
            ("faults about every", time(self.fault_every)),
            ("faults last up to", time(self.fault_lasts)),
        ]);
        all
    }
}

/// The time in which a calm cluster must make progress, in election timeouts.
const CALM_ELECTIONS: u64 = 100;

/// How often to draw again if settings conflict with the fixed ones.
const TRIES: usize = 100;

fn bounds(setup: Setup<'_>, dice: &mut Dice, pair: &[Feature]) -> Bounds {
    let Setup { outline, fixed, .. } = setup;
    let draws = (outline.draws)();
    let values = settings(outline, fixed);
    let fits = |bounds: &Bounds| (outline.refuses)(bounds).is_none();
    let mut drawn = (0..TRIES).map(|_| {
        let nodes = Bounds::of(dice.one(draws.nodes));
        let values = values.iter();
        with_settings(
            outline,
            nodes,
            values.map(|(name, values)| (*name, dice.one(values))),
        )
    });
    let drawn = drawn.find(fits);
    let bounds = drawn.or_else(|| plain(outline, fixed).find(fits));
    let bounds = bounds.expect("some cluster has the settings that are fixed");
    let operations = dice.between(1, u64::from(draws.operations_max - RESERVED)) as u8 + RESERVED;
    let reads = dice.between(
        pair.contains(&Feature::Reads).into(),
        u64::from(draws.reads_max),
    ) as u8;
    let bounds = bounds
        .with(Limit::Operations, operations)
        .with(Limit::Reads, reads);
    WHOLLY.into_iter().fold(bounds, |bounds, limit| {
        let is_there = dice.chance(400) || pair.contains(&Feature::Has(limit));
        bounds.with(limit, is_there.into())
    })
}

pub(super) fn settings(
    outline: &Outline,
    fixed: &[(&'static str, u8)],
) -> Vec<(&'static str, Vec<u8>)> {
    let draws = (outline.draws)().settings;
    let values = |setting: &Setting| {
        let given = fixed.iter().rfind(|(name, _)| *name == setting.name);
        let drawn = draws.iter().find(|(name, _)| *name == setting.name);
        let values = match (given, drawn) {
            (Some((_, value)), _) => vec![*value],
            (None, Some((_, values))) => values.to_vec(),
            (None, None) => vec![setting.default],
        };
        (setting.name, values)
    };
    (outline.settings)().iter().map(values).collect()
}

fn with_settings(
    outline: &Outline,
    bounds: Bounds,
    values: impl Iterator<Item = (&'static str, u8)>,
) -> Bounds {
    let settings = (outline.settings)();
    values.fold(bounds, |bounds, (name, value)| {
        bounds.with_setting(settings, name, value)
    })
}

fn plain<'a>(
    outline: &'a Outline,
    fixed: &'a [(&'static str, u8)],
) -> impl Iterator<Item = Bounds> + 'a {
    let sizes = (outline.draws)().nodes.iter();
    sizes.map(|nodes| with_settings(outline, Bounds::of(*nodes), fixed.iter().copied()))
}

pub(super) fn check(outline: &Outline, fixed: &[(&'static str, u8)]) -> Result<(), String> {
    let refusals = plain(outline, fixed).map(|bounds| (outline.refuses)(&bounds));
    // Any refusal will do, since all sizes are refused.
    let refused = refusals.collect::<Option<Vec<_>>>();
    refused.and_then(|mut all| all.pop()).map_or(Ok(()), Err)
}
