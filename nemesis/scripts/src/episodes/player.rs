//! Plays episodes on one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::Node;

use super::calls::Calls;
use super::list::Episode;
use super::recipe::{Kind, Recipe, one_of, rng_of};
use super::world::{Cast, Crash, Faults, World};

/// The most deliveries of a step or an audit. Nodes may talk without end.
pub const CHUNKS_MAX: u32 = 300;

/// The number of audits at the end of an episode. Without them, five of seven hard mistakes were
/// found two to ten times less often.
const AUDITS: u32 = 2;

pub struct Player<W: World> {
    pub world: W,
    pub(super) cast: Cast,
    pub(super) seed: u64,
    /// The unit of all times, which is about one failover.
    pub(super) unit: Duration,
    pub(super) recipe: Recipe,
    /// The source of the random choices of the current step.
    pub(super) rng: ChaCha8Rng,
    /// The cut and the pause that are in place.
    pub(super) faults: Faults,
    /// The victims of the last step, even if no cut was allowed.
    pub(super) victims: Vec<Node>,
    /// The node that the last step has singled out as the next victim. See `Aim`.
    pub(super) aimed_at: Option<Node>,
    /// The stale streams that may arrive, whatever is cut.
    pub(super) released: BTreeSet<W::Stream>,
    /// The number of chunks that had been sent when the current step began.
    pub(super) sent_before_step: u64,
    /// The number of streams that each node has had flushed.
    pub(super) senders: BTreeMap<Node, u32>,
    pub(super) calls: Calls,
}

impl<W: World> Player<W> {
    /// Begins with a measurement of the cluster's failover.
    pub fn new(world: W, cast: Cast, seed: u64) -> Player<W> {
        let mut player = Player {
            world,
            seed,
            unit: Duration::ZERO,
            recipe: Recipe::draw(seed, 0, cast.nodes.len()),
            rng: rng_of(seed, 0, "failover"),
            faults: Faults::default(),
            victims: Vec::new(),
            aimed_at: None,
            released: BTreeSet::new(),
            sent_before_step: 0,
            senders: BTreeMap::new(),
            calls: Calls::default(),
            cast,
        };
        player.unit = player.measure_failover();
        player
    }

    pub fn failover_time(&self) -> Duration {
        self.unit
    }

    /// Returns the kind of an episode, in words.
    pub fn describe(&self, episode: &Episode) -> &'static str {
        let recipe = Recipe::draw(self.seed, episode.number, self.cast.nodes.len());
        recipe.kind.describe()
    }

    /// Plays an episode, and returns whether any call has succeeded in it.
    pub fn play(&mut self, episode: &Episode) -> bool {
        let (seed, number) = (self.seed, episode.number);
        let successes_before = self.calls.successes;
        self.recipe = Recipe::draw(seed, number, self.cast.nodes.len());
        self.rng = rng_of(seed, number, "start");
        self.take_fresh_keys();
        self.skew_clocks();

        for step in (1..=self.recipe.steps).filter(|step| episode.has_step(*step)) {
            if self.world.is_over() {
                break;
            }
            self.begin_part(number, &format!("step {step}"));
            match self.recipe.kind {
                Kind::Outage | Kind::Load => self.load_and_crash(),
                Kind::Takeover => self.take_over(),
                _ => self.walk(step == 1),
            }
        }
        self.aimed_at = None;
        for audit in 1..=AUDITS {
            self.begin_part(number, &format!("audit {audit}"));
            self.audit();
        }
        self.calls.successes > successes_before
    }

    fn begin_part(&mut self, episode: u32, name: &str) {
        self.world.begin_part(name);
        self.rng = rng_of(self.seed, episode, name);
        self.sent_before_step = self.world.count_sent();
    }

    /// Ends all faults, and returns the world.
    pub fn finish(mut self) -> W {
        self.set_faults(Faults::default());
        for &node in &self.cast.nodes {
            self.world.set_clock(node, 0.0);
        }
        self.world
    }

    fn skew_clocks(&mut self) {
        const WRONG_SHARE: f64 = 0.25;
        for &node in &self.cast.nodes {
            let error = self.rng.random_range(-1.0..1.0);
            let is_wrong = self.rng.random_bool(WRONG_SHARE);
            self.world
                .set_clock(node, if is_wrong { error } else { 0.0 });
        }
    }

    /// Puts a cut and a pause in place, as far as they are allowed.
    pub(super) fn set_faults(&mut self, wanted: Faults) {
        let only_cut = Faults {
            paused: None,
            ..wanted.clone()
        };
        let only_pause = Faults {
            cut: None,
            ..wanted.clone()
        };
        let mut choices = [wanted, only_cut, only_pause].into_iter();
        let faults = choices.find(|it| self.world.allows(it)).unwrap_or_default();

        // End the old faults first, so that they never overlap the new ones.
        self.world
            .set_paused(faults.paused.filter(|it| self.faults.paused == Some(*it)));
        self.world.set_cut(faults.cut.as_ref());
        self.world.set_paused(faults.paused);
        self.faults = faults;
    }

    /// Restarts nodes, or one of them if no more are allowed. A contract may allow no crash while
    /// other nodes are away, and their faults then end first.
    pub(super) fn restart(&mut self, nodes: &[Node], power_share: f64) {
        let mut crashes = vec![Crash::Kill, Crash::PowerLoss];
        if self.rng.random_bool(power_share) {
            crashes.reverse();
        }
        let one = [one_of(&mut self.rng, nodes)];

        for others in [self.faults.clone(), Faults::default()] {
            for nodes in [nodes, &one] {
                for &crash in &crashes {
                    let all = Faults {
                        crashed: Some((crash, nodes.to_vec())),
                        ..others.clone()
                    };
                    if self.world.allows(&all) {
                        return self.restart_under(others, nodes, crash);
                    }
                }
            }
        }
    }

    fn restart_under(&mut self, mut faults: Faults, nodes: &[Node], crash: Crash) {
        faults.paused.take_if(|paused| nodes.contains(paused));
        self.set_faults(faults);
        self.world.restart(nodes, crash);
    }

    /// Chooses the next victims: a minority, or one node. None of them was a victim just now.
    pub(super) fn choose_victims(&mut self, among: &[Node]) -> Vec<Node> {
        let mut victims = among.to_vec();
        if victims.iter().any(|node| !self.victims.contains(node)) {
            victims.retain(|node| !self.victims.contains(node));
        }
        victims.shuffle(&mut self.rng);
        let aimed_at = self.aimed_at.take();
        victims.sort_by_key(|node| Some(*node) != aimed_at);

        let most = (among.len().saturating_sub(1) / 2).max(1);
        victims.truncate(one_of(&mut self.rng, &[1, most, most]));
        victims.sort_unstable();
        victims
    }

    /// Lets this many units of time pass, at once if that is allowed.
    pub(super) fn jump(&mut self, units: f64) {
        if self.cast.may_jump && self.cast.may_delay {
            self.world.jump(self.unit.mul_f64(units));
        } else {
            self.flow(units);
        }
    }

    /// Lets this many units of time pass, and delivers all that may be delivered meanwhile.
    pub(super) fn flow(&mut self, units: f64) {
        let until = self.world.now() + self.unit.mul_f64(units);
        let mut chunks = 0;
        while self.is_before(until) && chunks < CHUNKS_MAX {
            chunks += self.flush_or_wait(until);
        }
    }

    pub(super) fn is_before(&self, time: Duration) -> bool {
        self.world.now() < time && !self.world.is_over()
    }
}
