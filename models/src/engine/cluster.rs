//! Connects the model of a cluster to the search loop.
//!
//! The effect of an action on the core of a state, and the judgement of the core, depend only on
//! the core ([`crate::change`]). Each thread remembers both for recent cores.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Print;
use super::fingerprint::Difference;
use super::recent::Recent;
use crate::action::{Action, Deed, Step};
use crate::beyond;
use crate::change::{Effect, Traffic};
use crate::cluster::AnyCluster;
use crate::enabled::Standing;
use crate::model::AnyModel;
use crate::panics::caught;
use crate::recovery::{Answer, KeptWays};
use crate::search::{Explored, Shown};
use crate::shared::{content_hash, placed};
use crate::tally::{Counts, Tally};

pub(crate) struct Recall {
    effects: Recent<Measured>,
    shown: Recent<Shown>,
    standing: Recent<Standing>,
    counts: Counts,
}

struct Measured {
    difference: Difference,
    effect: Effect,
}

/// Observations to save with the search, besides the counters.
#[derive(Serialize, Deserialize)]
pub(crate) struct Noticed {
    told: [bool; 2],
    heeded: BTreeMap<u64, (String, bool)>,
    ways: Vec<KeptWays>,
}

impl Default for Recall {
    fn default() -> Self {
        Recall {
            effects: Recent::new(1 << 17),
            shown: Recent::new(1 << 15),
            standing: Recent::new(1 << 15),
            counts: Counts::default(),
        }
    }
}

impl Explored for AnyModel {
    type Deed = (Deed, bool);
    type Recall = Recall;
    type Change = Traffic;
    type Noticed = Noticed;

    fn tally(&self) -> &Arc<Tally> {
        &self.tally
    }

    fn deed(state: &AnyCluster, action: &Action) -> (Deed, bool) {
        action.deed(state)
    }

    fn fingerprint(&self, state: &AnyCluster) -> Print {
        Print::of(state)
    }

    fn judge(&self, recall: &mut Recall, state: &AnyCluster, print: Print) -> Shown {
        self.shown(recall, state, print.core)
    }

    fn count(&self, recall: &mut Recall, shown: Shown) {
        recall.counts.judged(shown.goals);
        self.note_asked(shown);
    }

    fn offers(
        &self,
        recall: &mut Recall,
        state: &AnyCluster,
        print: Print,
        actions: &mut Vec<Action>,
    ) {
        if self.goes_on(state) {
            self.offered(recall, state, print.core, actions);
        }
    }

    fn changes(
        &self,
        recall: &mut Recall,
        state: &AnyCluster,
        print: Print,
        actions: &[Action],
        mut each: impl FnMut(Print, Traffic),
    ) {
        self.expect(recall, print.core, actions);
        for action in actions {
            recall.counts.actions[action.kind() as usize] += 1;
            if let Some(limit) = action.step.spends() {
                self.tally.spent(limit);
            }
            let measured = self.measured(&mut recall.effects, state, print.core, action);
            let traffic = self.traffic(state, action, &measured.effect);
            let print = print.after(state, action, &measured.difference, &traffic);
            each(print, traffic);
        }
    }

    fn build(
        &self,
        recall: &mut Recall,
        state: &AnyCluster,
        print: Print,
        action: &Action,
        traffic: Traffic,
    ) -> AnyCluster {
        let measured = self.measured(&mut recall.effects, state, print.core, action);
        state.after(action, &measured.effect, traffic)
    }

    fn settle(&self, recall: &mut Recall) {
        self.tally.add(&std::mem::take(&mut recall.counts));
    }

    fn noticed(&self) -> Noticed {
        Noticed {
            told: self.subject.told(),
            heeded: self.memory.iter().flat_map(|it| it.heeded()).collect(),
            ways: self.ways.iter().flatten().map(|it| it.kept()).collect(),
        }
    }

    fn resume(&self, noticed: Noticed) {
        self.subject.was_told(noticed.told);
        for (kind, (name, reacts)) in noticed.heeded {
            let memory = self.memory.iter();
            memory.for_each(|it| it.heed(kind, reacts, || name.clone()));
        }
        for (ways, kept) in self.ways.iter().flatten().zip(noticed.ways) {
            ways.resume(kept);
        }
    }
}

impl AnyModel {
    /// Fetches the effects of actions from memory before they are needed.
    pub(crate) fn expect(&self, recall: &Recall, core: u64, actions: &[Action]) {
        let causes = actions.iter().filter_map(|action| self.cause(core, action));
        causes.for_each(|cause| recall.effects.expect(cause));
    }

    /// The successor, for a search loop that is not ours.
    pub(crate) fn next(
        &self,
        recall: &mut Recall,
        state: &AnyCluster,
        action: &Action,
    ) -> AnyCluster {
        let measured = self.measured(&mut recall.effects, state, Print::core(state), action);
        let traffic = self.traffic(state, action, &measured.effect);
        state.after(action, &measured.effect, traffic)
    }

    /// Like [`AnyModel::enabled`], but reuses the actions of the core where possible.
    pub(crate) fn offered(
        &self,
        recall: &mut Recall,
        state: &AnyCluster,
        core: u64,
        actions: &mut Vec<Action>,
    ) {
        if !self.is_standing_apart(state) {
            return self.enabled(state, actions);
        }
        let hash = content_hash(core, &state.budget);
        recall.standing.expect(hash);
        self.enabled_by(state, actions, |answers, compute| {
            // The answers leave the place as it is.
            let [one, other] = answers.map(u64::from);
            recall.standing.get(hash ^ one << 63 ^ other << 62, compute)
        });
    }

    /// Judges a state, or reuses the judgement of its core where possible.
    pub(crate) fn shown(&self, recall: &mut Recall, state: &AnyCluster, core: u64) -> Shown {
        let mut is_lasting = true;
        let shown = *recall.shown.get(core, || {
            let (shown, lasts) = self.show(state);
            is_lasting = lasts;
            shown
        });
        if !is_lasting {
            recall.shown.forget(core);
        }
        shown
    }

    pub(crate) fn note_asked(&self, shown: Shown) {
        if shown.asks > 0 {
            let ways = self.ways.iter().flatten().enumerate();
            let asked = ways.filter(|(place, _)| shown.asks >> place & 1 != 0);
            asked.for_each(|(_, ways)| ways.note_asked());
        }
    }

    /// Judges a state, and returns whether the result holds for all states with its core.
    pub(crate) fn show(&self, state: &AnyCluster) -> (Shown, bool) {
        let (mut shown, is_beyond) = beyond::watched(|| {
            let goals = 0..self.goals.len();
            let reached = goals.filter(|goal| self.subject.is_reached(*goal, state));
            Shown {
                is_right: self.judge_standing(state).is_none(),
                goals: reached.fold(0, |bits, goal| bits | 1 << goal),
                asks: 0,
            }
        });
        let mut is_lasting = !is_beyond;
        for (place, ways) in self.ways.iter().flatten().enumerate() {
            if !shown.is_right {
                break;
            }
            let answer = caught(|| ways.ask(state, || self.is_stopped()));
            if !matches!(answer, Ok(Answer::Unasked)) {
                shown.asks |= 1 << place;
            }
            is_lasting &= !matches!(answer, Ok(Answer::Open));
            shown.is_right = matches!(answer, Ok(Answer::Unasked | Answer::Right | Answer::Open));
            // Recovery starts with full budgets and an empty bag, but keeps the sessions.
            is_lasting &= state.network.is_bag();
        }
        (shown, is_lasting)
    }

    fn measured<'a>(
        &self,
        effects: &'a mut Recent<Measured>,
        state: &AnyCluster,
        core: u64,
        action: &Action,
    ) -> &'a Measured {
        let cause = self.cause(core, action);
        let hash = cause.unwrap_or_else(|| {
            effects.forget(0);
            0
        });
        effects.get(hash, || {
            let effect = self.effect(state, action);
            Measured {
                difference: Difference::of(state, action, &effect),
                effect,
            }
        })
    }

    /// Hashes what determines an effect: the core, the node's reaction, and other observed facts.
    fn cause(&self, core: u64, action: &Action) -> Option<u64> {
        self.memory.as_ref()?;
        let reaction = action.reaction.as_ref()?.number();
        let (kind, operation) = match action.step {
            Step::Crash { .. } => (1, 0),
            Step::Request { operation, .. } => (2, operation),
            _ => (0, 0),
        };
        let node = action.node()?.0;
        let rest = [kind, operation, node, action.unheard.into()];
        let cause = u64::from(reaction) << 32 | u64::from(u32::from_le_bytes(rest));
        Some(placed(cause, core))
    }
}
