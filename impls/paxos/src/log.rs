use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Ballot;
use tribunal_machine::object::Call;
use tribunal_machine::weight::{ENTRY_WEIGHT, Weigh};

/// A position in the order of decisions, from 1.
pub type Slot = u64;

/// The value of a slot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Command {
    /// No effect. A new leader fills open slots with it ("Paxos Made Simple", §3).
    Noop,
    /// The object executes this command.
    Call(Call),
}

impl Weigh for Command {
    fn weight(&self) -> u64 {
        match self {
            Command::Noop => ENTRY_WEIGHT,
            Command::Call(call) => call.weight(),
        }
    }
}

/// The value that an acceptor last accepted in a slot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Accepted {
    /// The ballot.
    pub ballot: Ballot,
    /// The value.
    pub command: Command,
}

/// Accepted values by slot, after the base. Slots are decided in any order, so there may be gaps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Log {
    base: Slot,
    /// The values after `base`. Copies of a node share them, because models copy and compare a node
    /// at most of its steps.
    accepted: Arc<BTreeMap<Slot, Accepted>>,
}

impl Log {
    /// The last deleted slot; 0 if there is none.
    pub fn base(&self) -> Slot {
        self.base
    }

    /// The last slot with an accepted value, or the base if there is none.
    pub fn last(&self) -> Slot {
        let last = self.accepted.last_key_value();
        last.map_or(self.base, |(slot, _)| *slot)
    }

    /// The accepted value of a slot, if the log still has it.
    pub fn get(&self, slot: Slot) -> Option<&Accepted> {
        self.accepted.get(&slot)
    }

    /// All accepted values from a slot on, in order.
    pub fn from(&self, slot: Slot) -> impl Iterator<Item = (Slot, &Accepted)> {
        self.accepted.range(slot..).map(|(slot, it)| (*slot, it))
    }

    /// At most `count` values of the slots from `first` to `last`, up to the first gap.
    pub fn commands(&self, first: Slot, last: Slot, count: usize) -> Vec<Command> {
        let slots = (first..=last).take(count);
        let known = slots.map_while(|slot| self.get(slot));
        known.map(|accepted| accepted.command.clone()).collect()
    }

    /// The commands for the object in the slots after `after`, up to `last`.
    pub(crate) fn calls_between(
        &self,
        after: Slot,
        last: Slot,
    ) -> impl Iterator<Item = (Slot, &Call)> {
        let accepted = self
            .from(after + 1)
            .take_while(move |(slot, _)| *slot <= last);
        accepted.filter_map(|(slot, accepted)| match &accepted.command {
            Command::Call(call) => Some((slot, call)),
            Command::Noop => None,
        })
    }

    /// Accepts values in the slots from `first` on, except those that a snapshot has replaced.
    pub fn accept(&mut self, ballot: Ballot, first: Slot, commands: &[Command]) {
        for (slot, command) in (first..).zip(commands) {
            if slot > self.base {
                let command = command.clone();
                Arc::make_mut(&mut self.accepted).insert(slot, Accepted { ballot, command });
            }
        }
    }

    /// Deletes all slots up to `base`, so that the log begins behind that slot.
    pub fn begin_behind(&mut self, base: Slot) {
        self.base = self.base.max(base);
        let accepted = Arc::make_mut(&mut self.accepted);
        *accepted = accepted.split_off(&(self.base + 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tribunal_machine::machine::NodeId;

    const BALLOT: Ballot = Ballot {
        round: 1,
        node: NodeId(1),
    };

    #[test]
    fn commands_stop_at_the_first_gap() {
        let mut log = Log::default();
        log.accept(BALLOT, 1, &[Command::Noop, Command::Noop]);
        log.accept(BALLOT, 4, &[Command::Noop]);
        assert_eq!(log.commands(1, 9, 9).len(), 2);
        assert_eq!(log.commands(1, 9, 1).len(), 1);
        assert_eq!(log.commands(2, 2, 9).len(), 1);
        assert_eq!(log.commands(3, 9, 9).len(), 0);
        assert_eq!((log.last(), log.from(2).count()), (4, 2));
    }

    #[test]
    fn compacted_slots_are_not_accepted_again() {
        let mut log = Log::default();
        log.accept(BALLOT, 1, &[Command::Noop, Command::Noop, Command::Noop]);
        log.begin_behind(2);
        let later = Ballot { round: 2, ..BALLOT };
        log.accept(later, 2, &[Command::Noop]);
        assert_eq!((log.base(), log.last(), log.get(2)), (2, 3, None));
        log.begin_behind(1);
        assert_eq!(log.base(), 2);
        log.begin_behind(7);
        assert_eq!(log.last(), 7);
    }
}
