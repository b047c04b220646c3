//! Hides the types of a protocol's state machine from the runtime, which runs it as a real process.
//!
//! `TypedMachine` wraps a `Machine`, and implements `DynMachine`. Messages, requests and timers
//! cross that trait in boxes. Each step is also written to the node's *trace* by a `Recorder`. A
//! replay of the trace repeats the steps, and compares hashes (`Fingerprint`) of the outputs and
//! the state.

use std::any::Any;

use tribunal_machine::choices::Choices;
use tribunal_machine::roster::Roster;
use tribunal_machine::{
    Clock, Context, Gate, Machine, NodeId, Outcome, Outputs, RequestId, Span, View,
};

use super::value::{BoxValue, DynTimer, downcast};
use crate::trace::line::{Fingerprint, hash_of};
use crate::trace::{NodeConfig, Recorder};

/// The arguments for tracing a node's start: the recorder, the node's configuration, and the number
/// of its incarnation, which changes with each restart.
pub(crate) type StartInfo<'a> = (&'a Recorder, &'a NodeConfig, u64);

/// A running state machine with its configuration, without its types. The runtime and the replay of
/// traces use only this trait, so they are compiled once for all protocols.
pub(crate) trait DynMachine: Send + Sync {
    /// Handles an input, and records the step. The outputs wait for `take`. For `choices`, see
    /// `with_choices`.
    fn step(&mut self, clock: Clock, input: DynInput, recorder: &Recorder, choices: &mut Choices);

    /// Removes and returns the outputs that the state machine has requested so far.
    fn take(&mut self) -> Vec<DynOutput>;

    /// The fingerprint of the outputs that were not taken yet.
    fn outputs_hash(&self) -> Fingerprint;

    fn state_hash(&self) -> Fingerprint;

    /// A summary of the node's state, for those who ask for its status.
    fn view(&self) -> View;

    /// The cluster's first members, and the addresses of the nodes that were added later, as the
    /// node's log has them. `None` if no node was added.
    fn roster(&self) -> Option<&Roster>;

    /// Returns whether the node may still be repairing damaged data. Further damage to any disk
    /// could then destroy the last copy.
    fn repairs(&self) -> bool;

    /// The number of requests that the node has executed since its start, so that a run can show
    /// each node's share. `None` unless the protocol divides the requests among its nodes.
    fn served(&self) -> Option<u64>;
}

/// [`tribunal_machine::Input`] without types.
#[derive(Debug)]
pub(crate) enum DynInput {
    Message { from: NodeId, message: BoxValue },
    Link { peer: NodeId, up: bool },
    Timer(Box<dyn DynTimer>),
    Request { id: RequestId, request: BoxValue },
    Persisted(usize),
}

/// [`tribunal_machine::Output`] without types.
pub(crate) enum DynOutput {
    Persist(BoxValue),
    Send {
        to: NodeId,
        message: BoxValue,
        gate: Gate,
    },
    Answer {
        id: RequestId,
        outcome: Outcome<BoxValue>,
        gate: Gate,
    },
    SetTimer {
        timer: Box<dyn DynTimer>,
        span: Span,
    },
    CancelTimer(Box<dyn DynTimer>),
}

pub(super) struct TypedMachine<M: Machine> {
    pub(super) config: M::Config,
    pub(super) machine: M,
    pub(super) outputs: Outputs<M>,
}

impl<M: Machine> DynMachine for TypedMachine<M> {
    fn step(&mut self, clock: Clock, input: DynInput, recorder: &Recorder, choices: &mut Choices) {
        let input = to_typed(input);
        // Convert the input to the trace's format now, because the step consumes it.
        let traced_input = recorder.taken(&input);
        let context = Context {
            config: &self.config,
            clock,
        };
        let step = || self.machine.step(context, input, &mut self.outputs);
        with_choices::<M, _>(choices, recorder, step);
        recorder.step(traced_input, clock, &self.machine, self.outputs.as_slice());
    }

    fn take(&mut self) -> Vec<DynOutput> {
        self.outputs.take().into_iter().map(to_dyn).collect()
    }

    fn outputs_hash(&self) -> Fingerprint {
        hash_of(self.outputs.as_slice())
    }

    fn state_hash(&self) -> Fingerprint {
        hash_of(&self.machine)
    }

    fn view(&self) -> View {
        self.machine.view(&self.config)
    }

    fn roster(&self) -> Option<&Roster> {
        self.machine.roster()
    }

    fn repairs(&self) -> bool {
        self.machine.repairs(&self.config)
    }

    fn served(&self) -> Option<u64> {
        self.machine.served()
    }
}

/// Runs `call`, in which the state machine may make free choices, such as a vote to commit or
/// abort. `choices` supplies the result of each, and the trace records the results that were used.
pub(super) fn with_choices<M: Machine, T>(
    choices: &mut Choices,
    recorder: &Recorder,
    call: impl FnOnce() -> T,
) -> T {
    if !M::MAY_CHOOSE {
        return call();
    }
    let result = choices.during(call);
    recorder.chose(choices.made());
    result
}

pub(crate) fn to_typed<M: Machine>(input: DynInput) -> tribunal_machine::Input<M> {
    use tribunal_machine::Input as Typed;
    match input {
        DynInput::Message { from, message } => Typed::Message {
            from,
            message: downcast(message),
        },
        DynInput::Link { peer, up } => Typed::Link { peer, up },
        DynInput::Timer(timer) => Typed::Timer(downcast(timer as Box<dyn Any>)),
        DynInput::Request { id, request } => Typed::Request {
            id,
            request: downcast(request),
        },
        DynInput::Persisted(count) => Typed::Persisted(count),
    }
}

fn to_dyn<M: Machine>(output: tribunal_machine::Output<M>) -> DynOutput {
    use tribunal_machine::Output as Typed;
    match output {
        Typed::Persist(records) => DynOutput::Persist(Box::new(records)),
        Typed::Send { to, message, gate } => DynOutput::Send {
            to,
            message: Box::new(message),
            gate,
        },
        Typed::Answer { id, outcome, gate } => DynOutput::Answer {
            id,
            outcome: match outcome {
                Outcome::Ok(response) => Outcome::Ok(Box::new(response)),
                Outcome::Never(why) => Outcome::Never(why),
                Outcome::Unknown(why) => Outcome::Unknown(why),
                Outcome::Redirect(leader) => Outcome::Redirect(leader),
            },
            gate,
        },
        Typed::SetTimer { timer, span } => DynOutput::SetTimer {
            timer: Box::new(timer),
            span,
        },
        Typed::CancelTimer(timer) => DynOutput::CancelTimer(Box::new(timer)),
    }
}
