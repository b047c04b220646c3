//! Embeds one protocol in another.
//!
//! `Protocol` is the trait that users implement. `Machine` is the lower-level trait for state
//! machines, which the built-in Raft implements. `Node<Q>` makes the protocol `Q` a `Machine`.

use std::fmt;
use std::ops::Deref;

use tribunal_machine::machine::{
    Channel, Context, Input, Machine, NodeId, Outcome, Output, Outputs, RequestId,
};

use crate::host::Host;
use crate::machine::Node;
use crate::protocol::{CallOf, Protocol, ReturnOf};

/// For a protocol that contains another machine: wraps its messages, timers and records.
///
/// If the inner machine is a [`Protocol`], `M` is its [`Node`]. If both have the same types, each
/// function returns its argument.
pub trait Embeds<M: Machine>: Protocol {
    /// Wraps a message of the subprotocol.
    fn message(message: M::Message) -> Self::Message;
    /// Wraps a timer of the subprotocol.
    fn timer(timer: M::Timer) -> Self::Timer;
    /// Wraps a record that the subprotocol saves.
    fn saved(saved: M::Record) -> <Self::Disk as crate::protocol::Disk>::Saved;
}

/// The responses of a subprotocol to the outer protocol.
pub type Outcomes<R> = Vec<(RequestId, Outcome<R>)>;

/// A protocol inside another protocol. The outer protocol passes messages and timers to the inner
/// one, and sends it requests like a client. This type dereferences to the inner protocol.
///
/// Keep it in a field, and implement [`Embeds`] to wrap its messages, timers and saved data in yours:
///
/// ```ignore
/// pub struct Files {
///     names: Subprotocol<Replicated<Namespace>>,
///     chunks: Subprotocol<Erasure>,
/// }
///
/// impl Embeds<Node<Erasure>> for Files {
///     fn message(message: erasure::Message) -> Message {
///         Message::Chunks(message)
///     }
///     // `timer` and `saved` wrap their arguments in the same way
/// }
/// ```
///
/// All its messages wait for the disk, even those that it sends with [`Host::send_now`].
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Subprotocol<Q>(Node<Q>);

impl<Q: fmt::Debug> fmt::Debug for Subprotocol<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<Q> Deref for Subprotocol<Q> {
    type Target = Q;
    fn deref(&self) -> &Q {
        &self.0
    }
}

impl<Q: Protocol> Subprotocol<Q> {
    /// Starts the subprotocol with its node. It cannot use sessions ([`Channel::Fifo`]), because it
    /// is not told when they begin or break.
    pub fn start<P: Embeds<Node<Q>>>(disk: &Q::Disk, host: &mut Host<'_, P>) -> Self {
        const { assert!(matches!(Q::CHANNEL, Channel::Unordered)) };
        Subprotocol(start_machine(host.setup, disk, host))
    }

    /// Sends a request to the subprotocol. The response, with the same `id`, is returned by this
    /// call or by a later one.
    pub fn on_request<P: Embeds<Node<Q>>>(
        &mut self,
        id: RequestId,
        call: CallOf<Q>,
        host: &mut Host<'_, P>,
    ) -> Outcomes<ReturnOf<Q>> {
        let input = Input::Request { id, request: call };
        step_machine(&mut self.0, host.setup, input, host)
    }

    /// Passes on a message.
    pub fn on_message<P: Embeds<Node<Q>>>(
        &mut self,
        from: NodeId,
        message: Q::Message,
        host: &mut Host<'_, P>,
    ) -> Outcomes<ReturnOf<Q>> {
        let input = Input::Message { from, message };
        step_machine(&mut self.0, host.setup, input, host)
    }

    /// Passes on an expired timer.
    pub fn on_timer<P: Embeds<Node<Q>>>(
        &mut self,
        timer: Q::Timer,
        host: &mut Host<'_, P>,
    ) -> Outcomes<ReturnOf<Q>> {
        step_machine(&mut self.0, host.setup, Input::Timer(timer), host)
    }
}

/// Starts an inner state machine from its saved data, and passes its outputs to the outer host.
pub(crate) fn start_machine<P: Embeds<M>, M: Machine>(
    config: &M::Config,
    durable: &M::Durable,
    host: &mut Host<'_, P>,
) -> M {
    let mut outputs = host.outputs.for_inner();
    let clock = host.clock;
    let mut machine = M::recover(Context { config, clock }, durable, &mut outputs);
    forward_outputs(&mut machine, config, outputs, host);
    machine
}

/// Gives a machine an input, performs its outputs, and returns its answers.
pub(crate) fn step_machine<P: Embeds<M>, M: Machine>(
    machine: &mut M,
    config: &M::Config,
    input: Input<M>,
    host: &mut Host<'_, P>,
) -> Outcomes<M::Response> {
    let mut outputs = host.outputs.for_inner();
    let clock = host.clock;
    machine.step(Context { config, clock }, input, &mut outputs);
    forward_outputs(machine, config, outputs, host)
}

/// Passes an inner state machine's outputs to the outer host, and returns its responses.
///
/// All inner outputs wait for the disk, even those that ask to leave at once. The inner records can
/// therefore count as saved at once: nothing leaves the node before they really are.
fn forward_outputs<P: Embeds<M>, M: Machine>(
    machine: &mut M,
    config: &M::Config,
    mut outputs: Outputs<M>,
    host: &mut Host<'_, P>,
) -> Outcomes<M::Response> {
    let mut outcomes = Vec::new();
    let clock = host.clock;
    loop {
        let mut persists = 0;
        for output in outputs.take() {
            match output {
                Output::Persist(records) => {
                    persists += 1;
                    let records = records.into_iter().map(P::saved).collect();
                    host.outputs.persist(records);
                }
                Output::Send { to, message, .. } => host.send(to, P::message(message)),
                Output::Answer { id, outcome, .. } => outcomes.push((id, outcome)),
                Output::SetTimer { timer, span } => host.set_timer(P::timer(timer), span),
                Output::CancelTimer(timer) => host.cancel_timer(P::timer(timer)),
            }
        }
        if persists == 0 {
            return outcomes;
        }
        // Reporting the records as saved may cause more outputs, which the next pass forwards.
        let saved = Input::Persisted(persists);
        machine.step(Context { config, clock }, saved, &mut outputs);
    }
}
