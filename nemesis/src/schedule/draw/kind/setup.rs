//! Creates the `KindDraw` for one kind of fault at one *place*: a single cluster, a service, or the
//! connections between two services. That settles three things for the whole schedule:
//!
//! - Do the faults take *turns*, one after another with a rest in between, or may they overlap?
//! - May a fault *roll*, which is to take all nodes one after the other?
//! - Must the kind reach every node?

use super::KindDraw;
use super::targeting::Targeting;
use crate::fault::{FaultOption, FaultScope};
use crate::rng::{FaultRng, stream};
use crate::schedule::draw::coverage::NodeCoverage;
use crate::schedule::draw::place::Place;
use crate::schedule::options::{DrawError, FaultPace, ScheduleOptions};
use crate::vocabulary::{FaultKind, Node};

/// With more kinds of faults on nodes than this, there is no room for each kind to hit every node.
const KINDS_FOR_ALL: usize = 3;

impl<'a> KindDraw<'a> {
    /// Prepares one kind of fault at a place. `common` has the options of the whole system, such as
    /// the pace, and `place.options` those of this place. `may_roll` is false in the caller's
    /// second attempt at a schedule, after rolling faults have left no room for others.
    pub fn new(
        fault: FaultKind,
        seed: u64,
        place: &'a Place,
        common: &ScheduleOptions,
        may_roll: bool,
    ) -> Result<Self, DrawError> {
        let options = &place.options;
        // An interval or a length from the user overrides the times that turns would choose.
        let takes_turns = needs_turns(fault, place) && !common.has_pace();
        let choices = Targeting::possible(fault, options, may_roll && suits_rolling(fault, place))?;

        let mut rng = FaultRng(stream(seed, &format!("nemesis/{fault}{}", place.name)));
        // A service may limit a kind of fault to `only` some of its nodes.
        let nodes = match place.service.and_then(|it| it.only.get(&fault)) {
            Some(named) => named.clone(),
            // The only exclusive fault is `damage`, which keeps to the same nodes throughout a run.
            None if fault.def().is_exclusive => draw_damaged_nodes(&mut rng, options),
            None => (1..=options.nodes as Node).collect(),
        };

        Ok(KindDraw {
            place,
            fault,
            nodes,
            rng,
            coverage: initial_coverage(fault, place, &choices),
            choices,
            pace: FaultPace::new(fault, common)?,
            takes_turns,
        })
    }
}

/// Returns whether overlapping faults would suit this place badly. A service can have only one
/// fault at a time, so many faults would collide. And a cluster that recovers slowly (`has_turns`)
/// would never get to serve.
fn needs_turns(fault: FaultKind, place: &Place) -> bool {
    !place.allows_overlap() || (fault.takes_turns() && place.options.has_turns())
}

fn suits_rolling(fault: FaultKind, place: &Place) -> bool {
    let options = &place.options;
    // A user who sets a length wants nodes to be away for that long, which a rolling fault
    // would not do.
    if options.has_length(fault) {
        return false;
    }
    // A rolling fault takes long, and the next turn would not wait for it. So with turns, a
    // fault rolls only if the user has chosen its targets.
    !needs_turns(fault, place) || options.targets.contains_key(&fault)
}

/// Creates the record of the nodes that this kind has yet to hit.
fn initial_coverage(fault: FaultKind, place: &Place, choices: &[Targeting]) -> NodeCoverage {
    let options = &place.options;
    let nodes = options.nodes;
    let by_name = choices.iter().filter(|choice| choice.is_by_name());
    let sizes = by_name.map(|choice| choice.most_nodes(fault, options));
    // Reaching every node should not require faults on a majority. So count only the sizes that
    // leave at least half of the nodes up, or one node in a tiny cluster.
    let minority_sizes = sizes.filter(|size| 2 * size <= nodes.max(2));
    // With 0, no choice can hit a minority by name, and `NodeCoverage` demands nothing.
    let nodes_per_fault = minority_sizes.max().unwrap_or(0);
    NodeCoverage::new(nodes, nodes_per_fault, must_reach_all(fault, place))
}

/// Returns whether this kind must reach every node.
///
/// For that, faults must name their nodes, and so cannot aim at a role. If there is room for only a
/// few faults, none would ever hit the leader. So the demand is dropped there.
fn must_reach_all(fault: FaultKind, place: &Place) -> bool {
    let options = &place.options;
    // The services of a system share the run's time, so each gets only a few faults.
    if !place.allows_overlap() {
        return false;
    }
    // `damage` keeps to the same nodes.
    if fault.def().is_exclusive {
        return false;
    }
    // The user has set the length of these faults. To reach every node, `find_room` would have to
    // move them, and more of them would overlap.
    if options.has_length(fault) {
        return false;
    }

    match fault.info().strikes {
        FaultScope::Cluster => false,
        // A partition has a shape, and so chooses a side. Other faults on links need not reach
        // every node.
        FaultScope::Links => fault.has_option(FaultOption::Shape),
        // A fault such as a kill or a pause *claims* its nodes: no other such fault may hit
        // them at the same time. So only a few such kinds have room.
        _ => options.faults.iter().filter(|it| it.claims_nodes()).count() <= KINDS_FOR_ALL,
    }
}

/// Chooses the nodes that may be damaged: a random node, and the nodes after it.
fn draw_damaged_nodes(rng: &mut FaultRng, options: &ScheduleOptions) -> Vec<Node> {
    let first = rng.between(1, options.nodes as u64) as usize;
    let all = (1..=options.nodes as Node).cycle().skip(first - 1);
    all.take(options.damaged_nodes.max(1)).collect()
}
