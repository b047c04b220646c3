//! A state machine's durable state, with its types erased.
//!
//! A state machine writes to disk in *persists*: lists of records that become durable together.
//! Applying all records in order builds its durable state, from which it recovers after a restart.
//! The journal does that, and so does the replay of a *trace*, a node's record of its inputs and
//! outputs. Both use `DynDurable`, so that they are compiled once for all protocols.

use std::any::Any;

use tribunal_machine::choices::Choices;
use tribunal_machine::roster::Roster;
use tribunal_machine::{Clock, Context, Machine, Outputs};

use super::actor::{DynMachine, StartInfo, TypedMachine, with_choices};
use super::value::{AnyValue, downcast, downcast_ref};

/// A boxed `Machine::Config`.
pub(crate) type DynConfig = Box<dyn Any + Send>;

/// The durable state that a state machine's records have built, without its types.
pub(crate) trait DynDurable: Send {
    /// The `Machine::Durable` itself.
    fn durable(&self) -> &dyn AnyValue;

    /// Applies one persist, which must be a `Vec<Machine::Record>`.
    fn apply(&mut self, persist: &dyn AnyValue);

    /// Decodes a list of persists from the journal, and applies them.
    fn read_persists(&mut self, bytes: &[u8]) -> postcard::Result<()>;

    /// Replaces the data with that of a checkpoint.
    fn read_durable(&mut self, bytes: &[u8]) -> postcard::Result<()>;

    /// The cluster's first members and the addresses of nodes that were added later, if the data
    /// has them.
    fn roster(&self) -> Option<Roster>;

    /// Recovers the state machine from the data, and records that start in the node's trace.
    ///
    /// `start` has the recorder of the trace, and two facts for it to record: the node's options,
    /// and its number of starts. If the state machine makes random choices as it starts, `choices`
    /// supplies their results.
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
        let (recorder, node_config, incarnation) = start;
        let recover = || M::recover(context, &self.0, &mut outputs);
        let machine = with_choices::<M, _>(choices, recorder, recover);
        let machine_and_outputs = (&machine, outputs.as_slice());
        // The closure runs only if the node has a trace.
        recorder.start(
            || node_config.clone(),
            incarnation,
            &self.0,
            clock,
            machine_and_outputs,
        );
        Box::new(TypedMachine {
            config,
            machine,
            outputs,
        })
    }
}
