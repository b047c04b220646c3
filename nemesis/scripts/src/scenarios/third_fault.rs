//! Crosses the other scenarios with one more fault, on the nodes that they leave alone. Those nodes are the
//! ones that hide a mistake of the others, so some mistakes show only when they restart or freeze, too.
//!
//! ```text
//!   scenario   partition stale ── 25 writes ──┬── kill old ── heal stale ──┬── failover
//!   crossing                             kill others                  heal others
//! ```
//!
//! A crossing has a moment, a third fault, and a pace. There are hundreds. Every run has the restart at the
//! *handover* of a few scripts, where one node leaves as another returns, so that the next quorum depends on
//! the nodes that were left alone. It also has a few [reversals](reversal) of a handover. It samples the rest,
//! and a soak goes through them. Crashes at a rare system call are not crossed, because only a run can see
//! those calls. Neither are the scenarios that end the workload.

mod reversal;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::seq::SliceRandom;
use tribunal_nemesis::FaultKind::{Kill, Pause, PowerLoss};
use tribunal_nemesis::schedule::stream;

use super::writer::RESTART_TIME;
use super::{Attempt, Layout, Obstacle, Rank, SCRIPTED, Scenario, ScriptWriter, ServiceLayout};
use crate::wait::Condition;
use crate::{Script, Step};

pub const SCENARIO: Scenario = Scenario::new(NAME, attempts);

const NAME: &str = "third-fault";

/// Longer than the usual election timeouts.
const FREEZE_TIME: Duration = Duration::from_millis(1500);

/// Enough to change a few keys, and over before the usual election timeouts.
const HURRIED_WRITES: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crossing {
    Absence(Absence),
    /// The node that returns in the handover crashes before its write with this number.
    Reversal(u64),
}

/// The nodes that are left alone go away for a moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Absence {
    moment: Moment,
    /// The position of the service that gets the third fault.
    service: usize,
    /// Otherwise its nodes freeze.
    is_restart: bool,
    /// Whether the steps before it leave out their pauses, so that it comes before any timeout.
    is_hurried: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    Handover,
    /// The one with this index among the [`moments_of`] its script.
    Nth(usize),
}

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    if layout.node_count() == 1 {
        return Err(Obstacle::Needs("more --nodes"));
    }

    let mut attempts = Vec::new();
    for base in bases(layout).filter(|it| it.has_handover) {
        let restart = Absence {
            moment: Moment::Handover,
            service: base.service,
            is_restart: true,
            is_hurried: true,
        };
        attempts.push(base.crossed_with(Crossing::Absence(restart)));
    }
    attempts.extend(usual_reversals(layout));
    attempts.retain(|it| it.fits(layout));

    // Every scenario has a turn, also where no script has a handover.
    if attempts.is_empty() {
        attempts.extend(crossings(layout, 0).next());
    }
    layout.require_any(attempts, Pause)
}

/// Those of the first script with a handover, at each service.
fn usual_reversals(layout: &Layout) -> Vec<Attempt> {
    // The built-in systems have `crash-at-output` for such moments.
    let rank = match layout.election_timeout {
        Some(_) => Rank::Spare,
        None => Rank::Basic,
    };

    let mut attempts = Vec::new();
    for service in 0..layout.services.len() {
        let mut reversible = bases(layout).filter(|it| it.is_reversible(layout));
        let Some(base) = reversible.find(|it| it.service == service) else {
            continue;
        };
        attempts.extend(reversal::USUAL_WRITES.map(|write| Attempt {
            rank,
            turns: 1,
            ..base.crossed_with(Crossing::Reversal(write))
        }));
    }
    attempts
}

/// The attempts of the other scenarios, except those that end the load.
fn bases(layout: &Layout) -> impl Iterator<Item = Attempt> {
    let others = SCRIPTED.iter().filter(|it| it.name != NAME);
    let attempts = others.flat_map(|it| (it.attempts)(layout).unwrap_or_default());
    attempts.filter(|it| it.rank < Rank::Closing && it.rank != Rank::Repeat)
}

/// All crossings that the contract allows, each once, in the order of this seed.
pub fn crossings(layout: &Layout, seed: u64) -> impl Iterator<Item = Attempt> {
    // A lone node leaves no other alone.
    let has_bystanders = layout.node_count() > 1;

    let mut all = Vec::new();
    for base in bases(layout).filter(|_| has_bystanders) {
        for index in 0..moments_of(&base.sample_steps(layout)).len() {
            for service in 0..layout.services.len() {
                for (is_restart, is_hurried) in
                    [(true, true), (true, false), (false, true), (false, false)]
                {
                    all.push(base.crossed_with(Crossing::Absence(Absence {
                        moment: Moment::Nth(index),
                        service,
                        is_restart,
                        is_hurried,
                    })));
                }
            }
        }
        if base.is_reversible(layout) {
            let reversals = reversal::ALL_WRITES.map(Crossing::Reversal);
            all.extend(reversals.map(|it| base.crossed_with(it)));
        }
    }
    all.shuffle(&mut stream(seed, "scenarios/crossings"));

    // Writing them takes time, and most callers need only a few.
    let mut known = BTreeSet::new();
    all.into_iter().filter(move |it| {
        let words = Vec::from_iter(it.sample_steps(layout).iter().map(Step::to_string));
        !words.is_empty() && known.insert(words)
    })
}

/// The same as scripts for a soak.
pub fn crossed_scripts(layout: &Layout, seed: u64) -> impl Iterator<Item = Script> {
    crossings(layout, seed).map(|it| Script::generated(NAME, it.sample_steps(layout)))
}

/// The positions at which a third fault can come: before and after each fault and heal, once a fault has begun.
fn moments_of(steps: &[Step]) -> Vec<usize> {
    let Some(first) = steps.iter().position(Step::is_action) else {
        return Vec::new();
    };
    let is_moment = |position: &usize| {
        steps[position - 1].is_action() || steps.get(*position).is_none_or(Step::is_action)
    };
    (first + 1..=steps.len()).filter(is_moment).collect()
}

/// The first of the faults that a heal follows at once.
fn handover_of(steps: &[Step]) -> Option<usize> {
    let is_last_fault = |pair: &[Step]| matches!(pair, [Step::Fault(_), Step::Heal(_)]);
    let last = steps.windows(2).rposition(is_last_fault)?;
    let before = steps[..last].iter().rposition(|it| it.fault().is_none());
    Some(before.map_or(0, |it| it + 1))
}

impl Attempt {
    fn is_reversible(&self, layout: &Layout) -> bool {
        self.has_handover && reversal::is_possible(&layout.services[self.service])
    }

    fn crossed_with(&self, crossing: Crossing) -> Attempt {
        Attempt {
            crossing: Some(crossing),
            repeats_for: Duration::ZERO,
            evidence: None,
            ..self.clone()
        }
    }
}

impl ScriptWriter<'_> {
    /// Adds the third fault to the steps so far, and returns its position. `None` if they lack its moment.
    pub(super) fn cross(&mut self, crossing: Crossing) -> Option<usize> {
        match crossing {
            Crossing::Absence(absence) => self.add_absence(absence),
            Crossing::Reversal(write) => self.reverse_handover(write),
        }
    }

    fn add_absence(&mut self, absence: Absence) -> Option<usize> {
        let moment = match absence.moment {
            Moment::Handover => handover_of(&self.steps)?,
            Moment::Nth(index) => *moments_of(&self.steps).get(index)?,
        };

        // The third fault lasts through the faults and heals that follow at once.
        let mut during = self.steps.split_off(moment);
        let is_instant = |step: &&Step| match step {
            Step::Fault(fault) => fault.is_held() && fault.after.is_none(),
            step => matches!(step, Step::Heal(_)),
        };
        let after = during.split_off(during.iter().take_while(is_instant).count());
        if absence.is_hurried {
            hurry(&mut self.steps);
        }

        let service = &self.layout.services[absence.service];
        let others = self.name_bystanders(service, &during);
        let kind = match (absence.is_restart, service.kinds.contains(&PowerLoss)) {
            (true, true) => PowerLoss,
            (true, false) => Kill,
            (false, _) => Pause,
        };

        let position = self.steps.len();
        steps!(self, "{kind} {others}");
        self.steps.extend(during);
        if !absence.is_restart {
            self.outlast_timeouts(FREEZE_TIME);
        }
        steps!(self, "heal {kind} {others}");
        self.steps.extend(after);
        Some(position)
    }

    /// Names the nodes of a service that are under no fault so far, and that the `next` steps do not hit.
    fn name_bystanders(&mut self, service: &ServiceLayout, next: &[Step]) -> String {
        let hit = find_hit(&self.steps, next);
        let except = Vec::from_iter(hit.iter().map(|it| &**it));
        self.name_in(service, "bystanders", "all", &except)
    }

    /// The time that restarted nodes get until they serve, where a correct system need not serve at all.
    fn time_to_serve(&self) -> Duration {
        RESTART_TIME + self.longest_failover.unwrap_or(RESTART_TIME)
    }

    /// A node that recovers from the others does not come back while another one is away, and then nobody
    /// serves. So the script ends with one short wait. `None` if it needs a later wait to be met.
    pub(super) fn end_after_lasting_restart(
        &mut self,
        crossing: Crossing,
        position: usize,
    ) -> Option<()> {
        let Crossing::Absence(absence) = crossing else {
            return Some(());
        };
        let kind = self.steps[position].fault()?.kind();
        if !self.layout.services[absence.service].may_need_others_after(kind) {
            return Some(());
        }

        let is_needed = |step: &Step| match step {
            Step::Await(wait) => !wait.is_optional,
            Step::Name(naming) => naming.choice.needs_leader(),
            _ => false,
        };
        let later = &self.steps[position..];
        if later.iter().any(is_needed) {
            return None;
        }

        let is_wait = |step: &Step| matches!(step, Step::Await(_));
        self.steps
            .truncate(position + later.iter().position(is_wait).unwrap_or(later.len()));
        let limit_ms = self.time_to_serve().as_millis();
        steps!(self, "await service --within {limit_ms}ms --optional");
        Some(())
    }
}

fn hurry(steps: &mut Vec<Step>) {
    steps.retain(|step| !matches!(step, Step::Hold(_) | Step::Sleep(_)));
    for step in steps {
        if let Step::Await(wait) = step
            && let Condition::Writes(count) = &mut wait.condition
        {
            *count = HURRIED_WRITES.min(*count);
        }
    }
}

/// The words for the nodes that are under a fault after some steps, or that the next steps hit.
fn find_hit(before: &[Step], next: &[Step]) -> Vec<String> {
    let mut faults = Vec::new();
    for step in before {
        match step {
            Step::Fault(fault) => faults.push(&**fault),
            Step::Heal(filter) => faults.retain(|it| !filter.selects(it)),
            _ => {}
        }
    }
    faults.extend(next.iter().filter_map(Step::fault));

    // A fault on clients leaves its nodes running.
    faults.retain(|it| !it.kind().is_on_clients());
    let words = faults.iter().flat_map(|it| it.target().split(','));
    BTreeSet::from_iter(words.map(str::to_owned))
        .into_iter()
        .collect()
}
