//! Draws a schedule for a system of several services.
//!
//! A *place* is a service, or an edge between two. A *visit* is a kind of fault at a place. A run
//! visits every place before it returns to one, and has every visit once before it repeats one.
//!
//! ```text
//!   db ─ kill    app->db ─ cut    app ─ pause  │  app->db ─ lost answers    db ─ pause  │  …
//! ```
//!
//! | module | holds |
//! |---|---|
//! | `order` | the order of the visits |
//! | `times` | their times, and which of them may overlap |
//!
//! Within a service, a fault gets its nodes and options as in a system of that service alone, by
//! the service's own contract. So two faults never hit one service at the same time.

mod order;
mod times;

use std::collections::BTreeMap;
use std::time::Duration;

use tribunal_adapter::stack::StackService;

use self::times::TimedVisit;
use super::{KindDraw, Placement, TRIES, TimeSlot};
use crate::rng::{FaultRng, stream};
use crate::schedule::{DrawError, Schedule, ScheduleOptions, ScheduledFault, Targets};
use crate::vocabulary::{FaultKind, Node, ServiceEdge};

/// The options for drawing the schedule of several services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StackOptions {
    /// The kinds of fault, the length of the load, the pace, and the limit for all nodes together.
    pub common: ScheduleOptions,
    /// The services that faults may hit.
    pub services: Vec<ServiceOptions>,
    /// The edges that faults may hit.
    pub edges: Vec<EdgeOptions>,
}

/// The faults of one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceOptions {
    /// The service.
    pub service: StackService,
    /// The options for a system of this service alone, whose nodes count from 1.
    pub options: ScheduleOptions,
    /// The nodes that a kind of fault may hit, counted in the same way, if not all.
    pub only: BTreeMap<FaultKind, Vec<Node>>,
    /// The services that must be whole while a node of this one starts.
    pub starts_after: Vec<String>,
}

/// The faults of one edge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EdgeOptions {
    /// The edge.
    pub edge: ServiceEdge,
    /// The kinds of fault.
    pub faults: Vec<FaultKind>,
    /// The services at its ends.
    pub services: [String; 2],
    /// The single nodes that may stand in place of its caller.
    pub callers: Vec<String>,
}

/// A kind of fault at the place with this index. The services come before the edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Visit {
    place: usize,
    fault: FaultKind,
}

/// What the order and the times need to know of a service or an edge.
struct Place {
    /// A kind stands once for each fault of it that a round has here.
    faults: Vec<FaultKind>,
    /// Whether an upgrade can be repeated.
    can_roll_back: bool,
    is_edge: bool,
    /// The service, or both ends.
    services: Vec<String>,
    starts_after: Vec<String>,
    /// The time that it needs after a fault, in milliseconds; 0 if that is short.
    recovery: u64,
}

impl StackOptions {
    /// The length of a load in which every place has every kind of fault, within limits.
    pub fn time_for_round(&self) -> Duration {
        match StackDraw::new(0, self) {
            Ok(draw) => times::time_for_round(&draw.places, &self.common),
            Err(_) => Duration::ZERO,
        }
    }
}

/// Draws a schedule. The same seed and options give the same schedule.
///
/// Every requested kind of fault occurs at least once, or the error says why not.
pub fn draw_stack(seed: u64, options: &StackOptions) -> Result<Schedule, DrawError> {
    let mut draw = StackDraw::new(seed, options)?;
    let visits = times::draw(&draw.places, &options.common, seed)?;

    let faults: Vec<ScheduledFault> = visits.iter().filter_map(|it| draw.fault(it)).collect();
    let is_missing = |kind: &&FaultKind| faults.iter().all(|it| it.fault != **kind);
    if let Some(&fault) = options.common.faults.iter().find(is_missing) {
        return Err(DrawError::NoRoom { fault });
    }

    Ok(Schedule {
        seed,
        faults,
        last: None,
    })
}

struct StackDraw<'a> {
    options: &'a StackOptions,
    places: Vec<Place>,
    /// By the index of a service, and the kind of fault.
    kinds: BTreeMap<(usize, FaultKind), KindDraw<'a>>,
    edge_rng: FaultRng,
}

impl<'a> StackDraw<'a> {
    fn new(seed: u64, options: &'a StackOptions) -> Result<StackDraw<'a>, DrawError> {
        let mut draw = StackDraw {
            options,
            places: Vec::new(),
            kinds: BTreeMap::new(),
            edge_rng: FaultRng(stream(seed, "nemesis/edges")),
        };

        let mut obstacles = BTreeMap::new();
        for service in &options.services {
            obstacles.extend(draw.add_service(seed, service)?);
        }
        for edge in &options.edges {
            draw.add_edge(edge);
        }

        // A kind need not fit every service, but it must fit one.
        for fault in options.common.faults.iter().copied() {
            if draw.places.iter().all(|it| !it.faults.contains(&fault)) {
                return Err(obstacles
                    .remove(&fault)
                    .unwrap_or(DrawError::NoPlace { fault }));
            }
        }
        Ok(draw)
    }

    /// Returns why some kinds of fault do not fit the service.
    fn add_service(
        &mut self,
        seed: u64,
        service: &'a ServiceOptions,
    ) -> Result<Vec<(FaultKind, DrawError)>, DrawError> {
        let (index, options) = (self.places.len(), &service.options);
        let seed = seed.wrapping_add((index as u64) << 48);
        let (mut faults, mut obstacles) = (Vec::new(), Vec::new());

        let requested = options.faults.iter().copied();
        for fault in requested.filter(|it| self.options.common.faults.contains(it)) {
            match KindDraw::in_service(fault, seed, service) {
                Ok(kind) => {
                    let count = if fault == FaultKind::Upgrade {
                        kind.only.as_ref().map_or(options.nodes, Vec::len)
                    } else {
                        1
                    };
                    faults.extend(std::iter::repeat_n(fault, count));
                    self.kinds.insert((index, fault), kind);
                }
                Err(error @ DrawError::Pace { .. }) => return Err(error),
                Err(error) => obstacles.push((fault, error)),
            }
        }

        self.places.push(Place {
            faults,
            can_roll_back: options.can_roll_back,
            is_edge: false,
            services: vec![service.service.name.clone()],
            starts_after: service.starts_after.clone(),
            recovery: options.recovery.as_millis() as u64,
        });
        Ok(obstacles)
    }

    fn add_edge(&mut self, edge: &EdgeOptions) {
        let is_end = |place: &&Place| !place.is_edge && edge.services.contains(&place.services[0]);
        let recovery = self
            .places
            .iter()
            .filter(is_end)
            .map(|it| it.recovery)
            .max();

        let mut faults = edge.faults.clone();
        faults.retain(|fault| self.options.common.faults.contains(fault));
        self.places.push(Place {
            faults,
            can_roll_back: false,
            is_edge: true,
            services: edge.services.to_vec(),
            starts_after: Vec::new(),
            recovery: recovery.unwrap_or_default(),
        });
    }

    /// Draws the targets and the options of a visit. `None` if its service has no nodes for it.
    fn fault(&mut self, timed: &TimedVisit) -> Option<ScheduledFault> {
        let Visit { place, fault } = timed.visit;
        let Some(service) = self.options.services.get(place) else {
            let edge = &self.options.edges[place - self.options.services.len()];
            return Some(self.edge_fault(edge, timed));
        };

        // A role may be vacant, so the kind must not depend on it.
        let places = self.places.iter().filter(|it| it.faults.contains(&fault));
        let is_only_place = places.count() == 1;
        let kind = self.kinds.get_mut(&(place, fault))?;
        let slot = TimeSlot {
            kind: 0,
            at: timed.at,
            lasts: timed.lasts,
            sure: is_only_place && kind.coverage.is_untouched(),
            node: None,
        };

        let mut alone = Placement::default();
        (0..TRIES).find(|_| kind.try_at(slot, None, &mut alone))?;
        let (mut drawn, _) = alone.faults.pop()?;
        drawn.targets = targets_in_stack(drawn.targets, &service.service);
        Some(drawn)
    }

    fn edge_fault(&mut self, options: &EdgeOptions, timed: &TimedVisit) -> ScheduledFault {
        let (kind, rng) = (timed.visit.fault, &mut self.edge_rng);

        // One node that is cut off can fall behind the others. Lost answers need many requests.
        let mut edge = options.edge.clone();
        if kind != FaultKind::LostAnswers && options.callers.len() > 1 && rng.below(2) == 0 {
            edge.caller = rng.one_of(&options.callers);
        }

        let (at, lasts) = (timed.at, timed.lasts);
        let (at, lasts) = (Duration::from_millis(at), Duration::from_millis(lasts));
        let mut fault = ScheduledFault::new(kind, at, lasts, Targets::Edge(edge));
        fault.draw_options(rng, &self.options.common);
        fault
    }
}

impl<'a> KindDraw<'a> {
    fn in_service(
        fault: FaultKind,
        seed: u64,
        service: &'a ServiceOptions,
    ) -> Result<KindDraw<'a>, DrawError> {
        let options = &service.options;

        // It takes long, and the next fault would not wait for it.
        let may_roll = options.targets.contains_key(&fault);
        let mut kind = KindDraw::new(fault, seed, options, may_roll)?;

        kind.coverage.must_complete = false;
        if let Some(only) = service.only.get(&fault) {
            kind.only = Some(only.clone());
        }
        Ok(kind)
    }
}

/// Converts targets within a service to those among all nodes.
fn targets_in_stack(within: Targets, service: &StackService) -> Targets {
    match within {
        Targets::All => Targets::Nodes(service.nodes().collect()),
        Targets::Rolling => Targets::RollingOf(service.name.clone()),
        // Only built-in systems have other roles, and they have no services.
        Targets::Role(_) => Targets::LeaderOf(service.name.clone()),
        Targets::Nodes(positions) => {
            let nodes = positions.into_iter().filter_map(|it| service.node_at(it));
            Targets::Nodes(nodes.collect())
        }
        Targets::LeaderOf(_) | Targets::RollingOf(_) | Targets::Edge(_) => within,
    }
}

#[cfg(test)]
mod tests;
