//! Judges [`crate::system::Recovery`]: can a cluster reach its target from a state once faults
//! stop?
//!
//! The property is judged in every state that the search visits, so a state without a recovery path
//! gets an ordinary path as its counterexample. Each judgement is a search of its own for one such
//! path. It ends at the first state known to have one, and remembers its findings, so the searches
//! from millions of states expand each state only once.
//!
//! # Steps of a recovery path
//!
//! Deliveries, timer expiries, completed persists, client requests, session reports and clock
//! ticks, with budgets of their own. There are no crashes, broken sessions, duplicates, losses,
//! lost answers or operator requests.
//!
//! # Why reductions stay sound
//!
//! - *loss*: an undelivered message represents a lost one, but a recovery path could still deliver
//!   it. So each path starts with an empty bag. Of all states that differ only in lost messages,
//!   this one has the fewest paths, because messages in a bag may simply stay there. Sessions lose
//!   messages only by breaking, which is an action, so their lanes stay as they are.
//! - *no_ops*, *dead*: a delivery without an effect only removes a message from a bag, and nothing
//!   waits for that.
//! - *timers*: an expiry without an effect only spends budget, and recovery paths have their own.
//! - *at_once*: a node whose persist is not reported yet finishes the step on the recovery path,
//!   and a crash before the report equals one before the step. So a completing persist must not
//!   make `Recovery::from` false.
//! - *symmetry*: only one of several states that differ in node names is judged, so the property
//!   must not depend on names.
//!
//! A property that forbids a path (`Recovery::exists`) is only judged with an empty bag.
//!
//! Recovery paths ignore the bound on messages in flight. If the system stops a search
//! (`ModelSystem::is_beyond`, counted from the start of the path), a path is neither found nor
//! excluded, and the property stays unknown.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;

use crate::action::{Action, Step};
use crate::bounds::{Bounds, Limit};
use crate::cluster::{ALL, AnyCluster};
use crate::model::AnyModel;
use crate::shared::content_hash;
use crate::store::Known;
use crate::subject::{AnyProperty, CheckKind, Outline, WayRules};
use crate::system::Broken;
use crate::tally::Kind;

/// The limits that are zero on a recovery path.
const WITHHELD: [Limit; 8] = [
    Limit::Crashes,
    Limit::Halts,
    Limit::Duplicates,
    Limit::Breaks,
    Limit::Compactions,
    Limit::Changes,
    Limit::Transfers,
    Limit::Damages,
];

pub(crate) struct Ways {
    property: &'static str,
    place: usize,
    rules: WayRules,
    model: AnyModel,
    /// Whether the judged states have the same kind of handles as `model`.
    is_own: bool,
    /// Whether a path exists, by the hash of the state.
    known: Arc<Known<bool>>,
    asked: AtomicU64,
    open: AtomicU64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct KeptWays {
    asked: u64,
    open: u64,
    known: Vec<(u64, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Unasked,
    Right,
    Wrong,
    Open,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Unsettled,
    There,
    /// No path was found, but the system stopped the search early.
    Open,
}

impl AnyModel {
    pub(crate) fn asking_for_ways(mut self, outline: &Outline, bug: Option<&'static str>) -> Self {
        let ways = |property: &AnyProperty| match property.check {
            CheckKind::Recoverable(rules) if self.may_break(property.name) => {
                let bounds = granted(rules, self.settings.bounds);
                let mut model = self.within(bounds, (outline.within)(&bounds, bug));
                model.only = Some(property.name);
                Some(Arc::new(Ways {
                    property: property.name,
                    place: property.place,
                    rules,
                    model,
                    is_own: true,
                    known: Arc::new(Known::new()),
                    asked: AtomicU64::new(0),
                    open: AtomicU64::new(0),
                }))
            }
            _ => None,
        };
        self.ways = self.properties.iter().map(ways).collect();
        self
    }
}

fn granted(rules: WayRules, bounds: Bounds) -> Bounds {
    let bounds = (rules.grant)(bounds).with(Limit::InFlight, 0);
    let withheld = WITHHELD.into_iter();
    withheld.fold(bounds, |bounds, limit| bounds.with(limit, 0))
}

impl Ways {
    /// Drops the cache, but not the known fates: excluding a path can take minutes.
    pub(crate) fn replaying(&self) -> Self {
        Ways {
            model: self.model.clone(),
            is_own: false,
            known: Arc::clone(&self.known),
            asked: AtomicU64::new(0),
            open: AtomicU64::new(0),
            ..*self
        }
    }

    pub(crate) fn property(&self) -> &'static str {
        self.property
    }

    pub(crate) fn asked(&self) -> u64 {
        self.asked.load(Ordering::Relaxed)
    }

    pub(crate) fn open(&self) -> u64 {
        self.open.load(Ordering::Relaxed)
    }

    pub(crate) fn kept(&self) -> KeptWays {
        KeptWays {
            asked: self.asked(),
            open: self.open(),
            known: self.known.all(),
        }
    }

    pub(crate) fn resume(&self, kept: KeptWays) {
        self.asked.store(kept.asked, Ordering::Relaxed);
        self.open.store(kept.open, Ordering::Relaxed);
        for (hash, is_there) in kept.known {
            self.known.put(hash, is_there);
        }
    }

    pub(crate) fn met(&self) -> u64 {
        self.known.len() as u64
    }

    pub(crate) fn judge(
        &self,
        state: &AnyCluster,
        is_stopped: impl Fn() -> bool,
    ) -> Option<Broken> {
        let answer = self.ask(state, is_stopped);
        if answer != Answer::Unasked {
            self.note_asked();
        }
        (answer == Answer::Wrong).then(|| Broken::new(self.property, self.why(state)))
    }

    /// Searches for a path from a state. The caller counts it with [`Ways::note_asked`].
    pub(crate) fn ask(&self, state: &AnyCluster, is_stopped: impl Fn() -> bool) -> Answer {
        let (start, hash) = self.start(state);
        if !self.model.subject.is_from(self.place, &start) {
            return Answer::Unasked;
        }
        let is_there = self.known.get(hash).or_else(|| {
            let search = Search::new(self, start);
            match search.run(hash, is_stopped)? {
                Fate::There => Some(true),
                Fate::Unsettled => Some(false),
                Fate::Open => {
                    self.open.fetch_add(1, Ordering::Relaxed);
                    None
                }
            }
        });
        match is_there {
            None => Answer::Open,
            Some(is_there) if is_there == self.rules.exists => Answer::Right,
            Some(_) => Answer::Wrong,
        }
    }

    pub(crate) fn note_asked(&self) {
        self.asked.fetch_add(1, Ordering::Relaxed);
    }

    fn why(&self, state: &AnyCluster) -> String {
        let lost = match state.network.is_bag() {
            true => "once all messages in flight are lost, ",
            false => "",
        };
        let goal = self.rules.goal;
        match self.rules.exists {
            true => {
                format!("{lost}no path leads from here to {goal}, even without further faults")
            }
            false => format!("{lost}a path leads from here to {goal}"),
        }
    }

    fn start(&self, state: &AnyCluster) -> (AnyCluster, u64) {
        let mut start = match self.is_own {
            true => state.clone(),
            false => self.model.held(state),
        };
        start.network.lose_all();
        if self.rules.repairs {
            start = self.repaired(start);
        }
        start.refill(&self.model.settings.bounds);
        // Nothing depends on it from here on.
        start.had_faults = true;
        start.touched = ALL;
        let hash = self.hash(&start);
        (start, hash)
    }

    /// Restarts stopped nodes from their disks. Outstanding persists are lost: keeping some would
    /// equal stopping later.
    fn repaired(&self, mut state: AnyCluster) -> AnyCluster {
        let stopped = state.nodes().filter(|node| state.is_halted(*node));
        let stopped: Vec<NodeId> = stopped.collect();
        state.halted = 0;
        for node in stopped {
            let once = self.model.settings.bounds.with(Limit::Crashes, 1);
            state.refill(&once);
            let restart = self.model.action(&state, Step::crash(node, 0, false));
            state = self.model.perform(&state, &restart);
        }
        state
    }

    fn hash(&self, state: &AnyCluster) -> u64 {
        content_hash(state.salt, state)
    }

    fn is_end(&self, state: &AnyCluster) -> bool {
        self.model.subject.is_to(self.place, state)
    }

    /// The actions for a recovery path, timers last, because paths are shorter without them.
    fn steps(&self, state: &AnyCluster) -> Vec<Action> {
        let mut actions = Vec::new();
        self.model.enabled(state, &mut actions);
        actions.retain(|action| is_step(action.kind()));
        actions.sort_by_key(|action| matches!(action.kind(), Kind::Expire | Kind::Tick));
        actions
    }
}

fn is_step(kind: Kind) -> bool {
    match kind {
        Kind::Deliver
        | Kind::Expire
        | Kind::Persist
        | Kind::Invoke
        | Kind::Retry
        | Kind::Tell
        | Kind::Tick => true,
        Kind::Duplicate
        | Kind::Lose
        | Kind::Crash
        | Kind::Damage
        | Kind::LoseAnswer
        | Kind::Administer
        | Kind::Break
        | Kind::Halt
        | Kind::Step
        | Kind::Stuck => false,
    }
}

struct Search<'a> {
    ways: &'a Ways,
    start: AnyCluster,
    places: FxHashMap<u64, u32>,
    hashes: Vec<u64>,
    fates: Vec<Fate>,
    /// Steps between visited states, as pairs of indices.
    steps: Vec<(u32, u32)>,
    trail: Vec<Stand>,
}

struct Stand {
    place: u32,
    state: AnyCluster,
    left: std::vec::IntoIter<Action>,
}

impl<'a> Search<'a> {
    fn new(ways: &'a Ways, start: AnyCluster) -> Self {
        Search {
            ways,
            start,
            places: FxHashMap::default(),
            hashes: Vec::new(),
            fates: Vec::new(),
            steps: Vec::new(),
            trail: Vec::new(),
        }
    }

    fn run(mut self, hash: u64, is_stopped: impl Fn() -> bool) -> Option<Fate> {
        self.meet(self.start.clone(), hash);
        while let Some(stand) = self.trail.last_mut() {
            if is_stopped() {
                return None;
            }
            let Some(action) = stand.left.next() else {
                self.trail.pop();
                continue;
            };
            let from = stand.place;
            let next = self.ways.model.perform(&stand.state, &action);
            if next.broken.is_some() {
                continue;
            }
            let hash = self.ways.hash(&next);
            let to = match self.places.get(&hash) {
                Some(place) => *place,
                None => self.meet(next, hash),
            };
            self.steps.push((from, to));
            if self.fates[to as usize] == Fate::There {
                break;
            }
        }
        self.settle();
        Some(self.fates[0])
    }

    /// Adds a new state, and continues from it unless its fate is known.
    fn meet(&mut self, state: AnyCluster, hash: u64) -> u32 {
        let place = self.fates.len() as u32;
        self.places.insert(hash, place);
        self.hashes.push(hash);
        let known = self.ways.known.get(hash);
        let system = &self.ways.model.subject;
        let fate = if known == Some(true) || self.ways.is_end(&state) {
            Fate::There
        } else if known.is_none() && system.is_beyond(&self.start, &state) {
            Fate::Open
        } else {
            Fate::Unsettled
        };
        self.fates.push(fate);
        if known.is_none() && fate == Fate::Unsettled {
            let left = self.ways.steps(&state).into_iter();
            self.trail.push(Stand { place, state, left });
        }
        place
    }

    /// Propagates fates backwards: first `There`, then `Open`. All steps of the remaining states
    /// were tried, since after an early end every unfinished state is on the path that was found.
    fn settle(&mut self) {
        self.steps.sort_unstable_by_key(|(_, to)| *to);
        self.spread(Fate::There);
        self.spread(Fate::Open);
        for (hash, fate) in self.hashes.iter().zip(&self.fates) {
            // `Open` only holds for this start.
            if *fate != Fate::Open {
                self.ways.known.put(*hash, *fate == Fate::There);
            }
        }
    }

    fn spread(&mut self, fate: Fate) {
        let places = 0..self.fates.len() as u32;
        let mut reached: Vec<u32> = places
            .filter(|place| self.fates[*place as usize] == fate)
            .collect();
        while let Some(reached_one) = reached.pop() {
            let first = self.steps.partition_point(|(_, to)| *to < reached_one);
            let into = self.steps[first..].iter();
            for (from, _) in into.take_while(|(_, to)| *to == reached_one) {
                let known = &mut self.fates[*from as usize];
                if *known == Fate::Unsettled {
                    *known = fate;
                    reached.push(*from);
                }
            }
        }
    }
}
