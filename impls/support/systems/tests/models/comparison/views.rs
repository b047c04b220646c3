//! The *views* of a state: the text that a property sees, in the same form for both models.

use std::fmt::Debug;

use tribunal_machine::fingerprint::hash_of;
use tribunal_own::{Cluster, Limit, Model, NodeId};
use tribunal_search::clients::Stage;
use tribunal_search::{Bounds, ModelSystem as _};

use super::protocol::{RandomProtocol, case};
use crate::models::plain::State;
use crate::models::plain::clients::Progress;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Size,
    Shown,
    Believed,
    Disks,
    Clocks,
    Messages,
    Results,
    Operations,
    Waiting,
    Halts,
    Faults,
    Budgets,
}

impl Part {
    pub const ALL: [Part; 12] = {
        use Part::*;
        [
            Size, Shown, Believed, Disks, Clocks, Messages, Results, Operations, Waiting, Halts,
            Faults, Budgets,
        ]
    };
}

/// The budgets that properties read.
const BUDGETS: [Limit; 3] = [Limit::Timers, Limit::Crashes, Limit::Duplicates];

/// The parts of a state that a property reads, in order.
#[derive(Clone, Debug)]
pub struct Reading {
    pub parts: Vec<Part>,
    /// True if the reading usually stops after one part, so that a search learns only late what
    /// else it reads.
    pub may_stop: bool,
}

/// A condition that holds in about one of `every` views.
#[derive(Clone, Debug)]
pub struct Test {
    pub reading: Reading,
    pub every: u64,
}

/// A state of either model.
pub trait Readable {
    fn read(&self, part: Part) -> String;
}

impl Reading {
    pub fn view(&self, state: &dyn Readable) -> String {
        let mut view = String::new();
        for part in &self.parts {
            view += &format!("{part:?} {}; ", state.read(*part));
            if self.may_stop && !is_one_of(3, &view) {
                break;
            }
        }
        view
    }
}

impl Test {
    pub fn holds_in(&self, state: &dyn Readable) -> bool {
        is_one_of(self.every, &self.reading.view(state))
    }
}

/// Returns true for about one in `every` texts. Each case selects different texts.
pub fn is_one_of(every: u64, text: &str) -> bool {
    (hash_of(&(case().salt, every, text)).0 >> 16).is_multiple_of(every)
}

fn list<T: Debug>(items: impl Iterator<Item = T>) -> String {
    format!("{:?}", Vec::from_iter(items))
}

/// Formats the messages in flight. Duplicates are listed only on reliable links, where their number
/// matters.
fn list_messages<T: Debug + Ord>(messages: impl Iterator<Item = T>) -> String {
    let mut messages = Vec::from_iter(messages);
    messages.sort();
    if case().links.is_none() {
        messages.dedup();
    }
    list(messages.iter())
}

impl<P: RandomProtocol> Readable for Cluster<P> {
    fn read(&self, part: Part) -> String {
        let nodes = self.nodes();
        match part {
            Part::Size => format!("{} {:?} {:?}", self.size(), self.ghost(), self.broken()),
            Part::Shown => list(nodes.map(|id| self.shown(id).map(|node| node.view()))),
            Part::Believed => list(nodes.map(|id| self.believed(id).view())),
            Part::Disks => list(nodes.map(|id| self.durable(id))),
            Part::Clocks => list(nodes.map(|id| self.clock(id))),
            Part::Messages => list_messages(self.messages().map(|it| (it.from, it.to, it.message))),
            Part::Results => list((0..self.operations().len()).map(|place| self.result(place))),
            Part::Operations => list(self.operations().iter().map(|it| {
                let stage = match it.stage {
                    Stage::Planned => "planned",
                    Stage::Open {
                        doubtful: false, ..
                    } => "open",
                    Stage::Open { doubtful: true, .. } => "doubtful",
                    Stage::Ok(_) => "answered",
                    Stage::Failed => "failed",
                };
                (stage, it.attempts, it.before, it.answered_by())
            })),
            Part::Waiting => format!("{} {}", self.is_awaited(), self.is_everything_answered()),
            Part::Halts => list(self.running()) + &list(nodes.map(|id| self.is_halted(id))),
            Part::Faults => self.had_faults().to_string(),
            Part::Budgets => list(BUDGETS.iter().map(|limit| self.left(*limit))),
        }
    }
}

/// A state of the plain model, and the bounds of its search.
pub struct PlainView<'a, P: RandomProtocol>(pub &'a State<tribunal_own::Node<P>>, pub Bounds);

impl<P: RandomProtocol> Readable for PlainView<'_, P> {
    fn read(&self, part: Part) -> String {
        let PlainView(state, bounds) = self;
        let (nodes, clients) = (state.nodes.values(), &state.clients);
        match part {
            Part::Size => format!("{} () None", nodes.len()),
            Part::Shown => list(nodes.map(|node| node.shown().map(|it| it.view()))),
            Part::Believed => list(nodes.map(|node| node.machine.view())),
            Part::Disks => list(nodes.map(|node| &node.disk)),
            Part::Clocks => list(nodes.map(|node| node.clock)),
            Part::Messages => {
                let letters = state.network.letters.iter();
                list_messages(letters.map(|it| (it.from, it.to, it.message)))
            }
            Part::Results => list((0..clients.0.len()).map(|place| clients.result(place))),
            Part::Operations => list(clients.0.iter().map(|it| {
                let (stage, node): (_, Option<NodeId>) = match it.progress {
                    Progress::Planned => ("planned", None),
                    Progress::WaitsAt(_) | Progress::Forgotten => ("open", None),
                    Progress::Doubtful => ("doubtful", None),
                    Progress::Answered(_, node) => ("answered", Some(node)),
                    Progress::Failed => ("failed", None),
                };
                let before: u32 = it.after.iter().map(|place| 1 << place).sum();
                (
                    stage,
                    it.requests,
                    before,
                    node.filter(|_| Model::<P>::NOTES_WHO_ANSWERS),
                )
            })),
            Part::Waiting => format!(
                "{} {}",
                clients.is_awaited(),
                clients.is_everything_answered()
            ),
            Part::Halts => list(state.running().iter()) + &list(nodes.map(|node| node.is_halted)),
            Part::Faults => state.had_faults.to_string(),
            Part::Budgets => list(BUDGETS.iter().map(|it| bounds.get(*it) - state.spent(*it))),
        }
    }
}
