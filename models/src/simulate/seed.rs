//! One seed: a safety phase, then a liveness phase.
//!
//! In the safety phase, all faults that the seed drew may happen. Then a core of the nodes is
//! healed: its nodes recover, and its messages are fast and never lost. All other nodes are gone
//! for good. The core must complete an operation within a bound of virtual time. Healing all nodes
//! would hide the effects of permanent faults (TigerBeetle's simulator has the same two phases).

use std::collections::BTreeSet;

use tribunal_machine::machine::{Channel, NodeId};
use tribunal_machine::quorum::majority;

use crate::check::{CheckError, NODES_MAX, known_bug};
use crate::shared::content_hash;
use crate::subject::Outline;
use crate::system::Broken;
use crate::tally::Kind;

use super::counts::Counts;
use super::dice::{Dice, Stream};
use super::run::{Load, Run};
use super::swarm::{Conditions, Fault};
use super::world::{Choice, World};

/// A healed core of the nodes completes an operation.
pub const PROGRESS: &str = "A Healed Core Makes Progress";

pub(super) struct Outcome {
    pub(super) counts: Counts,
    pub(super) digest: u64,
    pub(super) broken: Option<Broken>,
    /// The choices before the violation, or before the liveness phase if that failed.
    pub(super) taken: Vec<Choice>,
    pub(super) conditions: Conditions,
    pub(super) core: Vec<NodeId>,
    pub(super) lines: Vec<String>,
}

#[derive(Clone, Copy)]
pub(super) struct Setup<'a> {
    pub(super) outline: &'a Outline,
    pub(super) fixed: &'a [(&'static str, u8)],
    pub(super) bug: Option<&'static str>,
    /// The faults that may strike, unless all that the system has.
    pub(super) faults: Option<&'a [Fault]>,
    pub(super) tell: bool,
}

impl<'a> Setup<'a> {
    pub(super) fn new(
        outline: &'a Outline,
        faults: Option<&'a [Fault]>,
        fixed: &'a [(&'static str, u8)],
        bug: Option<&str>,
    ) -> Result<Self, CheckError> {
        Ok(Setup {
            outline,
            fixed,
            bug: known_bug(bug, outline.name, (outline.bugs)())?,
            faults,
            tell: false,
        })
    }
}

pub(super) fn run(setup: Setup<'_>, seed: u64, stopped: &dyn Fn() -> bool) -> Option<Outcome> {
    let mut dice = Dice::new(seed, Stream::Conditions);
    let mut conditions = Conditions::draw(setup, seed, &mut dice, &struck(setup));
    let world = World::new(setup.outline, &conditions.bounds, setup.bug);
    if world.is_lossless() {
        conditions.lost = 0;
    }
    let reserved = conditions.reserved;
    let dice = Dice::new(seed, Stream::Safety);
    let mut safety = Run::new(world, conditions.clone(), dice, Load::Drawn { reserved });
    safety.lines = setup.tell.then(Vec::new);
    if !safety.go_on(stopped) {
        return None;
    }
    // Formatting takes longer than a step, so test it once per seed.
    let world = &mut safety.world;
    world.broken = world.broken.take().or_else(|| world.untold());
    let mut core = Vec::new();
    if safety.world.broken.is_none() {
        core = draw_core(&safety.world, &mut Dice::new(seed, Stream::Core));
        safety.heal(&core);
    }
    let mut outcome = Outcome {
        counts: safety.counts,
        digest: safety.digest,
        broken: safety.world.broken.take(),
        taken: safety.taken,
        conditions,
        core,
        lines: safety.lines.unwrap_or_default(),
    };
    outcome.counts.operations = safety.world.operations();
    if outcome.broken.is_some() || outcome.core.is_empty() {
        return Some(outcome);
    }
    let liveness = Liveness {
        seed,
        conditions: &outcome.conditions,
        core: &outcome.core,
        tell: setup.tell,
    };
    let mut later = liveness.run(safety.world, stopped)?;
    let settled = later.world.operations();
    outcome.counts.join(&later.counts);
    outcome.counts.operations = settled;
    outcome.digest = content_hash(outcome.digest, &later.digest);
    outcome.lines.extend(later.lines.take().unwrap_or_default());
    if later.is_stalled() {
        outcome.broken = Some(stalled(&outcome.conditions, &outcome.core, &later));
    } else if later.world.broken.is_some() {
        outcome.broken = later.world.broken;
        outcome.taken.extend(later.taken);
    }
    Some(outcome)
}

fn struck(setup: Setup<'_>) -> Vec<Fault> {
    let mut all = faults(setup.outline);
    all.retain(|fault| setup.faults.is_none_or(|chosen| chosen.contains(fault)));
    all
}

/// The faults that the system has.
pub(crate) fn faults(outline: &Outline) -> Vec<Fault> {
    let may = |fault: &Fault| match fault {
        Fault::Break => outline.channel == Channel::Fifo,
        Fault::Halt => (outline.draws)().halts,
        Fault::Damage => outline.has_bulk,
        Fault::Kill | Fault::Pause | Fault::Partition => true,
    };
    Fault::ALL.into_iter().filter(may).collect()
}

/// Draws at least a majority that must make progress together. If it need not, the core is all
/// nodes, or none if even they need not.
fn draw_core(world: &World, dice: &mut Dice) -> Vec<NodeId> {
    let all: Vec<NodeId> = world.state.nodes().collect();
    let least = majority(all.len()) as u64;
    let size = dice.between(least, all.len() as u64) as usize;
    let drawn = dice.some(all.clone(), size);
    let subject = &world.model.subject;
    let candidates = [drawn, all];
    let mut owing = candidates
        .into_iter()
        .filter(|core| subject.must_progress(&world.state, core));
    owing.next().unwrap_or_default()
}

/// Whether a new cluster must make progress without the nodes in `gone`. False if it is too large
/// for a model.
pub(crate) fn does_without(
    outline: &Outline,
    nodes: u8,
    gone: &[NodeId],
    settings: &[(&str, u8)],
) -> bool {
    let mut bounds = (outline.default_bounds)();
    for (name, value) in settings {
        bounds = bounds.with_setting((outline.settings)(), name, *value);
    }
    bounds.nodes = nodes;
    (1..=NODES_MAX).contains(&nodes) && {
        let world = World::new(outline, &bounds, None);
        let left = world.state.nodes().filter(|node| !gone.contains(node));
        let left: Vec<NodeId> = left.collect();
        world.model.subject.must_progress(&world.state, &left)
    }
}

/// The liveness phase. It depends only on its first state, so shortening can repeat it.
pub(super) struct Liveness<'a> {
    pub(super) seed: u64,
    pub(super) conditions: &'a Conditions,
    pub(super) core: &'a [NodeId],
    pub(super) tell: bool,
}

impl Liveness<'_> {
    pub(super) fn run(&self, world: World, stopped: &dyn Fn() -> bool) -> Option<Run> {
        let dice = Dice::new(self.seed, Stream::Liveness);
        let load = Load::One {
            reserved: self.conditions.reserved,
            asked: BTreeSet::new(),
            at: 0,
        };
        let mut run = Run::new(world, self.conditions.calm(), dice, load);
        for node in run.world.state.nodes() {
            if !self.core.contains(&node) {
                run.trouble.remove(node);
            }
        }
        run.lines = self.tell.then(Vec::new);
        if !run.go_on(stopped) {
            return None;
        }
        if run.world.broken.is_none() && run.is_done() {
            run.counts.healed = 1;
            run.counts.healed_slowest = run.now;
        }
        Some(run)
    }
}

impl Run {
    /// Whether a liveness phase ended with neither progress nor a violation.
    pub(super) fn is_stalled(&self) -> bool {
        self.world.broken.is_none() && !self.is_done()
    }
}

/// The violation that nothing completed, with a hint: did nodes try in vain, or not try at all?
pub(super) fn stalled(conditions: &Conditions, core: &[NodeId], lived: &Run) -> Broken {
    let state = &lived.world.state;
    let names: Vec<String> = core.iter().map(NodeId::to_string).collect();
    let bound = std::time::Duration::from_micros(conditions.calm().lasts);
    let is_silent = core.iter().all(|node| state.node(*node).timers.is_empty())
        && state.network.messages().next().is_none();
    let silent = match is_silent {
        true => "; no timer is set and no message is in flight, so nothing more will happen",
        false => "",
    };
    let count = |kind: Kind| lived.counts.actions[kind as usize];
    let why = format!(
        "{} are up and connected and the others are down, but no operation is answered within \
         {bound:?} of virtual time, while {} timers expire, {} messages arrive and {} persists \
         complete{silent}",
        names.join(", "),
        count(Kind::Expire),
        count(Kind::Deliver) + count(Kind::Duplicate),
        count(Kind::Persist),
    );
    Broken::new(PROGRESS, why)
}
