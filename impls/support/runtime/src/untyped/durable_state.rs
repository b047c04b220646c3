//! The data on a state machine's disk, with its types erased, so that the journal and the replay of
//! traces are compiled once for all protocols.

use std::any::Any;

use tribunal_machine::choices::Choices;
use tribunal_machine::roster::Roster;
use tribunal_machine::{Clock, Context, Machine, Outputs};

use super::actor::{DynMachine, StartInfo, TypedMachine, with_choices};
use super::value::{AnyValue, downcast, downcast_ref};

pub(crate) type DynConfig = Box<dyn Any + Send>;

/// The durable state that a state machine's records have built, without its types.
pub(crate) trait DynDurable: Send {
    fn durable(&self) -> &dyn AnyValue;

    fn apply(&mut self, persist: &dyn AnyValue);

    /// Adds persists in the format of a journal.
    fn read_persists(&mut self, bytes: &[u8]) -> postcard::Result<()>;

    /// Replaces the data with that of a checkpoint.
    fn read_durable(&mut self, bytes: &[u8]) -> postcard::Result<()>;

    /// The founders and the addresses of added nodes that the state machine would recover.
    fn roster(&self) -> Option<Roster>;

    /// Recovers the state machine from the data. `start` has what the trace records about the
    /// start, and `choices` supplies the results of the state machine's free choices.
    fn recover(
        &self,
        config: DynConfig,
        clock: Clock,
        start: StartInfo,
        choices: &mut Choices,
    ) -> Box<dyn DynMachine>;
}

pub(super) struct TypedDurable<M: Machine>(pub M::Durable);

impl<M: Machine> DynDurable for TypedDurable<M> {
    fn durable(&self) -> &dyn AnyValue {
        &self.0
    }

    fn apply(&mut self, persist: &dyn AnyValue) {
        for record in downcast_ref::<Vec<M::Record>>(persist as &dyn Any) {
            M::apply(&mut self.0, record);
        }
    }

    fn read_persists(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        let persists: Vec<Vec<M::Record>> = postcard::from_bytes(bytes)?;
        persists.iter().for_each(|records| self.apply(records));
        Ok(())
    }

    fn read_durable(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0 = postcard::from_bytes(bytes)?;
        Ok(())
    }

    fn roster(&self) -> Option<Roster> {
        M::stored_roster(&self.0)
    }

    fn recover(
        &self,
        config: DynConfig,
        clock: Clock,
        start: StartInfo,
        choices: &mut Choices,
    ) -> Box<dyn DynMachine> {
        let config: M::Config = downcast(config);
        let mut outputs = Outputs::new();
        let context = Context {
            config: &config,
            clock,
        };
        let (recorder, role, incarnation) = start;
        let recover = || M::recover(context, &self.0, &mut outputs);
        let machine = with_choices::<M, _>(choices, recorder, recover);
        let made = (&machine, outputs.as_slice());
        // Record the start in the node's trace. The role is cloned only if there is a trace.
        recorder.start(|| role.clone(), incarnation, &self.0, clock, made);
        Box::new(TypedMachine {
            config,
            machine,
            outputs,
        })
    }
}
