//! Notes which features occur together in the states of a search.

use parking_lot::Mutex;

use crate::checking::extras::WatchedFeature;
use crate::definition::bounds::Limit;
use crate::state::cluster::AnyCluster;
use crate::steps::model::AnyModel;

pub(crate) struct Meetings {
    watched: Vec<WatchedFeature>,
    /// Bit sets of features that occurred in one state.
    sets: Mutex<Vec<u64>>,
}

impl Meetings {
    pub(crate) fn of(watched: &[WatchedFeature]) -> Self {
        Meetings {
            watched: watched.to_vec(),
            sets: Mutex::default(),
        }
    }

    pub(crate) fn sets(&self) -> Vec<u64> {
        self.sets.lock().clone()
    }

    pub(crate) fn note(&self, model: &AnyModel, state: &AnyCluster) {
        let mut occurring = 0;
        for feature in &self.watched {
            let mut events = feature.events.iter();
            if events.all(|(limit, least)| event_count(model, state, *limit) >= *least)
                && model.system.shows(&feature.name, state)
            {
                occurring |= feature.bit;
            }
        }

        let mut sets = self.sets.lock();
        if !sets.iter().any(|known| known & occurring == occurring) {
            sets.push(occurring);
        }
    }
}

/// The number of such events on the path from the start of the search to this state.
fn event_count(model: &AnyModel, state: &AnyCluster, limit: Limit) -> u8 {
    if !matches!(limit, Limit::Operations | Limit::Reads) {
        return model.settings.bounds.get(limit) - state.budget.left(limit);
    }

    // Operations follow a plan, and spend no budget.
    let is_counted = |index: &usize| {
        let is_invoked = state.ops()[*index].attempts > model.start.ops()[*index].attempts;
        is_invoked && model.plan[*index].read == (limit == Limit::Reads)
    };
    (0..model.plan.len()).filter(is_counted).count() as u8
}
