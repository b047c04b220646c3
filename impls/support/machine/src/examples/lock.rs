//! An example of a state machine whose safety depends on clocks: a lock with a lease (Gray and
//! Cheriton, "Leases", 1989).
//!
//! Node 1 grants the lock, and the other nodes request it. Each node measures the length of a lease
//! with its own clock: the holder from its request, the grantor from its answer. Before it grants
//! the lock again, the grantor also waits for the time that the holder's clock may have lost. So
//! there are never two holders, as long as the clocks stay within `DRIFT` of each other. All times
//! are in ticks of a node's clock.

use serde::{Deserialize, Serialize};

use super::hasty;
use crate::bugs::Bug;
use crate::machine::*;

/// The node that grants the lock.
pub const GRANTOR: NodeId = NodeId(1);
/// The most ticks by which one clock may be ahead of another, counted from their starts.
pub const DRIFT: u64 = 1;
/// The length of a lease, which the paper calls its *term*.
pub const TERM: u64 = 1;
type Out = Outputs<Lock>;

/// The seeded bugs. The only one is named `hasty`, and sends a grant without waiting for the disk.
pub const BUGS: &[Bug] = &[hasty(
    "a lease is granted before it is durable",
    "Mutual Exclusion",
)];

/// The configuration of a node. `id` is its name, and `grant` says when a `Granted` may leave the
/// grantor. With `Gate::Durable`, the message waits until the lease is on disk. The seeded bug uses
/// `Gate::Now`, so a restart can forget a lease that a node already holds.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "said above")]
pub struct Config {
    pub id: NodeId,
    pub grant: Gate,
}

/// The messages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// May I have the lock? This is the time of my clock.
    Ask(u64),
    /// You have it for the length of a lease, starting at this time of your clock.
    Granted(u64),
}

/// The end of the latest lease, by the grantor's clock. This is also the record on disk. A restart
/// may reset the clock, so `recover` ignores the time, and learns only that a lease was granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LeaseExpiry(pub u64);

/// The timeout for an answer of the grantor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AskAgain;

/// The request for the lock. The response is the end of the lease, by the holder's clock. After a
/// slow grant, that time may have passed already.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Acquire;

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Lock {
    /// Grants the lock. Contains the latest lease, if there was one.
    Grantor(Option<LeaseExpiry>),
    /// Any other node. It has the lock while its clock is below the number, which is 0 before its
    /// first lease. The list has the clients' requests that wait for the lock.
    Holder(u64, Vec<RequestId>),
}

impl Lock {
    /// Returns whether the node has the lock at this time of its clock.
    pub fn holds(&self, clock: Clock) -> bool {
        matches!(self, Lock::Holder(until, _) if clock.0 < *until)
    }
}

impl Machine for Lock {
    const NAME: &'static str = "lock";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: DRIFT };
    type Config = Config;
    type Message = Message;
    type Timer = AskAgain;
    type Request = Acquire;
    type Response = u64;
    type Record = LeaseExpiry;
    type Durable = Option<LeaseExpiry>;

    fn apply(durable: &mut Option<LeaseExpiry>, record: &LeaseExpiry) {
        *durable = Some(*record);
    }

    fn recover(context: Context<'_, Self>, durable: &Option<LeaseExpiry>, _: &mut Out) -> Self {
        match context.config.id {
            // The clock may have restarted too, so the rest of a lease is unknown. Assume that it
            // has only just begun.
            GRANTOR => Lock::Grantor(durable.map(|_| LeaseExpiry(context.clock.0 + TERM))),
            _ => Lock::Holder(0, Vec::new()),
        }
    }

    fn step(&mut self, context: Context<'_, Self>, input: Input<Self>, out: &mut Out) {
        let clock = context.clock.0;
        match (self, input) {
            (Lock::Grantor(lease), Input::Message { from, message }) => {
                // The holder's clock may have been `DRIFT` ahead at the request, and be `DRIFT`
                // behind now. So it may have lost up to twice the drift.
                let is_free = lease.is_none_or(|LeaseExpiry(until)| clock >= until + 2 * DRIFT);
                if is_free && let Message::Ask(asked_at) = message {
                    *lease = Some(LeaseExpiry(clock + TERM));
                    out.persist(vec![LeaseExpiry(clock + TERM)]);
                    out.send_gated(from, Message::Granted(asked_at), context.config.grant);
                }
            }
            (Lock::Grantor(_), Input::Request { id, .. }) => {
                let why = "the grantor asks nobody";
                out.answer(id, Outcome::Never(why.into()), Gate::Now);
            }
            (Lock::Holder(_, waiting), Input::Request { id, .. }) => {
                waiting.push(id);
                out.send(GRANTOR, Message::Ask(clock));
                out.set_timer(AskAgain, Span::Retry);
            }
            (Lock::Holder(..), Input::Timer(AskAgain)) => {
                out.send(GRANTOR, Message::Ask(clock));
                out.set_timer(AskAgain, Span::Retry);
            }
            (Lock::Holder(held_until, waiting), Input::Message { message, .. }) => {
                let Message::Granted(asked_at) = message else {
                    return;
                };
                let until = asked_at + TERM;
                *held_until = until.max(*held_until);
                out.cancel_timer(AskAgain);
                for id in waiting.drain(..) {
                    out.answer(id, Outcome::Ok(until), Gate::Now);
                }
            }
            _ => {}
        }
    }

    fn view(&self, _: &Config) -> View {
        View {
            leads: matches!(self, Lock::Grantor(_)),
            ..View::default()
        }
    }
}

#[doc(hidden)] // former names
pub use self::LeaseExpiry as Until;
