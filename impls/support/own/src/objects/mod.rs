//! Ready-made types for [`Protocol::Object`](crate::Protocol::Object).
//!
//! | object | operations |
//! |---|---|
//! | [`Register`] | read and write a number |
//! | [`Counter`] | add one and return the sum, or read it |
//! | [`Consensus`] | propose a number, and return the one that was decided |
//! | [`Transactions`] | transactions on numbers and lists under keys, with snapshot isolation |
//! | [`Keyed`] | one of these objects per key; `Keyed<Register>` is a key-value store |
//! | [`Unchecked`] | your own [`Calls`], whose responses promise nothing, as in gossip |
//! | `()` | none: the protocol has no clients, as in an election |

mod consensus;
mod counter;
mod keyed;
mod register;
#[doc(hidden)] // for the built-in systems
pub mod spanning;
pub mod transactions;
mod unchecked;

pub use consensus::{Consensus, ConsensusCall};
pub use counter::{Counter, CounterCall};
pub(crate) use keyed::OTHER_KEY;
pub use keyed::{Keyed, KeyedCall};
pub use register::{Register, RegisterCall};
pub use transactions::Transactions;
pub use unchecked::{Calls, HarnessCall, Unchecked};

#[doc(hidden)] // former names
pub use self::KeyedCall as At;
