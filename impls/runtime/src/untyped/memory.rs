//! The durable data of a machine.

use std::any::Any;

use tribunal_machine::{Clock, Context, Machine, Outputs};

use super::actor::{Acting, Actor, Start};
use super::value::{Value, own, own_ref};

pub(crate) type Config = Box<dyn Any + Send>;

/// The fold of a machine's records.
pub(crate) trait Memory: Send {
    fn durable(&self) -> &dyn Value;

    fn apply(&mut self, persist: &dyn Value);

    /// Adds persists in the format of a journal.
    fn read_persists(&mut self, bytes: &[u8]) -> postcard::Result<()>;

    /// Replaces the data with that of a checkpoint.
    fn read_durable(&mut self, bytes: &[u8]) -> postcard::Result<()>;

    /// Recovers the machine from the data.
    fn recover(&self, config: Config, clock: Clock, start: Start<'_>) -> Box<dyn Actor>;
}

pub(super) struct Remembered<M: Machine>(pub M::Durable);

impl<M: Machine> Memory for Remembered<M> {
    fn durable(&self) -> &dyn Value {
        &self.0
    }

    fn apply(&mut self, persist: &dyn Value) {
        for record in own_ref::<Vec<M::Record>>(persist as &dyn Any) {
            M::apply(&mut self.0, record);
        }
    }

    fn read_persists(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        let persists: Vec<Vec<M::Record>> = postcard::from_bytes(bytes)?;
        for records in persists {
            self.apply(&records);
        }
        Ok(())
    }

    fn read_durable(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0 = postcard::from_bytes(bytes)?;
        Ok(())
    }

    fn recover(&self, config: Config, clock: Clock, start: Start<'_>) -> Box<dyn Actor> {
        let config: M::Config = own(config);
        let mut outputs = Outputs::new();
        let context = Context {
            config: &config,
            clock,
        };
        let machine = M::recover(context, &self.0, &mut outputs);
        let made = (&machine, outputs.as_slice());
        let (recorder, role, incarnation) = start;
        recorder.start(|| role.clone(), incarnation, &self.0, clock, made);
        Box::new(Acting {
            config,
            machine,
            outputs,
        })
    }
}
