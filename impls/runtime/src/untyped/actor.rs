use std::any::Any;

use tribunal_machine::{
    Clock, Context, Gate, Machine, NodeId, Outcome, Outputs, RequestId, Span, View,
};

use super::value::{Opaque, Timer, own};
use crate::trace::line::{Fingerprint, hash_of};
use crate::trace::{Recorder, Role};

/// The data for the record of a start: the trace, the role and the incarnation.
pub(crate) type Start<'a> = (&'a Recorder, &'a Role, u64);

pub(crate) trait Actor: Send + Sync {
    /// Takes an input, and records the step.
    fn step(&mut self, clock: Clock, input: Input, recorder: &Recorder);

    fn take(&mut self) -> Vec<Output>;

    /// The fingerprint of the outputs that were not taken yet.
    fn asked(&self) -> Fingerprint;

    fn state(&self) -> Fingerprint;

    fn view(&self) -> View;

    fn repairs(&self) -> bool;
}

/// [`tribunal_machine::Input`] without types.
#[derive(Debug)]
pub(crate) enum Input {
    Message { from: NodeId, message: Opaque },
    Link { peer: NodeId, up: bool },
    Timer(Box<dyn Timer>),
    Request { id: RequestId, request: Opaque },
    Persisted(usize),
}

/// [`tribunal_machine::Output`] without types.
pub(crate) enum Output {
    Persist(Opaque),
    Send {
        to: NodeId,
        message: Opaque,
        gate: Gate,
    },
    Answer {
        id: RequestId,
        outcome: Outcome<Opaque>,
        gate: Gate,
    },
    SetTimer {
        timer: Box<dyn Timer>,
        span: Span,
    },
    CancelTimer(Box<dyn Timer>),
}

pub(super) struct Acting<M: Machine> {
    pub(super) config: M::Config,
    pub(super) machine: M,
    pub(super) outputs: Outputs<M>,
}

impl<M: Machine> Actor for Acting<M> {
    fn step(&mut self, clock: Clock, input: Input, recorder: &Recorder) {
        let input = typed(input);
        let taken = recorder.taken(&input);
        let context = Context {
            config: &self.config,
            clock,
        };
        self.machine.step(context, input, &mut self.outputs);
        recorder.step(taken, clock, &self.machine, self.outputs.as_slice());
    }

    fn take(&mut self) -> Vec<Output> {
        self.outputs.take().into_iter().map(untyped).collect()
    }

    fn asked(&self) -> Fingerprint {
        hash_of(self.outputs.as_slice())
    }

    fn state(&self) -> Fingerprint {
        hash_of(&self.machine)
    }

    fn view(&self) -> View {
        self.machine.view(&self.config)
    }

    fn repairs(&self) -> bool {
        self.machine.repairs(&self.config)
    }
}

fn typed<M: Machine>(input: Input) -> tribunal_machine::Input<M> {
    use tribunal_machine::Input as Typed;
    match input {
        Input::Message { from, message } => Typed::Message {
            from,
            message: own(message),
        },
        Input::Link { peer, up } => Typed::Link { peer, up },
        Input::Timer(timer) => Typed::Timer(own(timer as Box<dyn Any>)),
        Input::Request { id, request } => Typed::Request {
            id,
            request: own(request),
        },
        Input::Persisted(count) => Typed::Persisted(count),
    }
}

fn untyped<M: Machine>(output: tribunal_machine::Output<M>) -> Output {
    use tribunal_machine::Output as Typed;
    match output {
        Typed::Persist(records) => Output::Persist(Box::new(records)),
        Typed::Send { to, message, gate } => Output::Send {
            to,
            message: Box::new(message),
            gate,
        },
        Typed::Answer { id, outcome, gate } => Output::Answer {
            id,
            outcome: match outcome {
                Outcome::Ok(response) => Outcome::Ok(Box::new(response)),
                Outcome::Never(why) => Outcome::Never(why),
                Outcome::Unknown(why) => Outcome::Unknown(why),
                Outcome::Redirect(leader) => Outcome::Redirect(leader),
            },
            gate,
        },
        Typed::SetTimer { timer, span } => Output::SetTimer {
            timer: Box::new(timer),
            span,
        },
        Typed::CancelTimer(timer) => Output::CancelTimer(Box::new(timer)),
    }
}
