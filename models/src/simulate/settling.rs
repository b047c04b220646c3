//! Waits, without any client requests, until a simulated cluster has *settled*: it has reached an
//! aim, such as that every replica has caught up. The tests of liveness after the faults use this.

use tribunal_machine::NodeId;

use crate::state::read_tracking::Parts;

use super::clients::ClientLoad;
use super::event_loop::EventLoop;
use super::step_judge::Dependencies;
use super::world::SimCluster;

/// A wait for the cluster to reach an aim, with the latest result of checking that.
pub(super) struct Settling {
    aim: SettlingAim,
    pub(super) is_settled: bool,
    /// The parts of the state that the aim reads. It is checked again only if one of them changes.
    dependencies: Dependencies,
}

/// The condition that a cluster without requests must reach.
pub(super) enum SettlingAim {
    /// These nodes have no unfinished work, such as a replica that has yet to catch up.
    NothingLeft(Vec<NodeId>),
    /// The property with this index holds. It is a property of the final state, which must hold
    /// once faults and requests have stopped.
    End(usize),
    /// No condition: time only passes.
    None,
}

impl SettlingAim {
    fn is_reached(&self, world: &SimCluster) -> bool {
        match self {
            SettlingAim::NothingLeft(nodes) => world.left_behind(nodes).is_ok(),
            // A search treats such a property as the target of a recovery, hence the method's name.
            SettlingAim::End(index) => world.model.system.is_recovery_target(*index, &world.state),
            SettlingAim::None => false,
        }
    }
}

impl EventLoop {
    /// Stops the clients, and begins to wait until the cluster has reached an aim.
    pub(super) fn begin_settling(&mut self, aim: SettlingAim) {
        // A handler may be waiting for the outcome of a nondeterministic choice. Finish that first.
        self.make_choices();
        self.load = ClientLoad::Settling(Settling {
            aim,
            is_settled: false,
            dependencies: Dependencies::default(),
        });
        // Nothing has changed, but this evaluates the new aim for the first time.
        self.update_settling(Parts::NONE);
    }

    /// Checks the aim again, if the loop has one that depends on the `changed` parts of the state.
    pub(super) fn update_settling(&mut self, changed: Parts) {
        if let ClientLoad::Settling(settling) = &mut self.load {
            let judge = || settling.aim.is_reached(&self.world);
            if let Some(is_settled) = settling.dependencies.evaluate_if_changed(changed, judge) {
                settling.is_settled = is_settled;
            }
        }
    }
}
