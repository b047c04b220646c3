//! Adapts a `Protocol` to the trait `Machine`, so that models and servers can run it.

use std::fmt;
use std::ops::Deref;

use tribunal_machine::Assumption;
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::machine::{Channel, ClockUse, Context, Input, Machine, Outputs, View};

use crate::host::Host;
use crate::protocol::{CallOf, Disk, Protocol, ReturnOf, Setup};

/// A node in a cluster. It dereferences to your protocol type.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Node<P>(pub(crate) P);

impl<P> Deref for Node<P> {
    type Target = P;
    fn deref(&self) -> &P {
        &self.0
    }
}

impl<P: fmt::Debug> fmt::Debug for Node<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

fn host<'a, P: Protocol>(
    context: Context<'a, Node<P>>,
    outputs: &'a mut Outputs<Node<P>>,
) -> Host<'a, P> {
    Host {
        setup: context.config,
        clock: context.clock,
        outputs,
        has_ignored_save: false,
    }
}

impl<P: Protocol> Node<P> {
    /// Returns whether the protocol has no [`Protocol::on_saved`] of its own. It then does not
    /// react to the end of a save, and a search needs fewer steps.
    pub(crate) fn ignores_saves(&self, context: Context<'_, Self>) -> bool {
        let mut outputs = Outputs::limited_to(0);
        let mut host = host(context, &mut outputs);
        // Call the handler on a copy. Only the default implementation sets the flag.
        self.0.clone().on_saved(1, &mut host);
        host.has_ignored_save
    }
}

impl<P: Protocol> Machine for Node<P> {
    const NAME: &'static str = P::NAME;
    const FORMAT: u32 = P::FORMAT;
    const CHANNEL: Channel = P::CHANNEL;
    const CLOCK: ClockUse = P::CLOCK;
    const MAY_CHOOSE: bool = true;
    type Config = Setup;
    type Message = P::Message;
    type Timer = P::Timer;
    type Request = CallOf<P>;
    type Response = ReturnOf<P>;
    type Record = <P::Disk as Disk>::Saved;
    type Durable = P::Disk;

    fn apply(durable: &mut P::Disk, record: &Self::Record) {
        durable.save(record);
    }

    const HAS_BULK: bool = P::Disk::HAS_BULK;

    fn damage(durable: &mut P::Disk) -> bool {
        durable.damage()
    }

    fn recover(context: Context<'_, Self>, durable: &P::Disk, outputs: &mut Outputs<Self>) -> Self {
        Node(P::start(durable, &mut host(context, outputs)))
    }

    fn step(
        &mut self,
        context: Context<'_, Self>,
        input: Input<Self>,
        outputs: &mut Outputs<Self>,
    ) {
        let host = &mut host(context, outputs);
        match input {
            Input::Message { from, message } => self.0.on_message(from, message, host),
            Input::Link { peer, up } => self.0.on_link(peer, up, host),
            Input::Timer(timer) => self.0.on_timer(timer, host),
            Input::Request { id, request } => self.0.on_request(id, request, host),
            Input::Persisted(count) => self.0.on_saved(count, host),
        }
    }

    fn kind(message: &P::Message) -> Option<String> {
        P::kind(message)
    }

    fn assumptions() -> Vec<Assumption> {
        P::assumptions()
    }

    fn is_repeated_request(message: &P::Message) -> bool {
        P::is_repeated_request(message)
    }

    fn folder_guard(setup: &Setup) -> FolderGuard {
        P::folder_guard(setup)
    }

    fn repairs(&self, setup: &Setup) -> bool {
        self.0.repairs(setup)
    }

    fn served(&self) -> Option<u64> {
        self.0.served()
    }

    fn view(&self, _: &Setup) -> View {
        let copy = self.0.copy();
        // A replica reports its position in the log, and a digest of its object at that position.
        let (place, digest) = copy.unwrap_or_default();
        View {
            leads: self.0.leads(),
            committed: place,
            applied: place,
            digest: copy.map(|_| digest),
            ..View::default()
        }
    }
}
