//! Actors that were written for stateright, as protocols.
//!
//! Such actors get `check`, `simulate` and `run` without any change. Create a crate with
//! `tribunal protocol new NAME`, add `stateright = "0.31"`, and register them in `main`:
//!
//! | macro | takes | is checked by |
//! |---|---|---|
//! | `tribunal::actors!` | a function from a number of nodes to your `ActorModel` | the model's properties |
//! | `tribunal::actor!` | the server of a register, for Tribunal's clients | linearizability |
//! | `tribunal::model!` | any `stateright::Model`, for `check` only | the model's properties |
//!
//! Messages and the `Storage` must implement `Serialize` and `Deserialize`, since they are sent and saved.
//! Actors have no `--bug`, so register each variant under a name of its own.
//!
//! | the actor | the protocol |
//! |---|---|
//! | `Id` 0, 1, … | the nodes n1, n2, … |
//! | `save` | the last saved value. Only later messages wait for it, so save before you send |
//! | `set_timer` | a timer whose duration is ignored. An empty range, such as `model_timeout()`, means a retry, and any other an election timeout |
//! | `choose_random` | a timer for each choice, of which the first to expire wins |
//!
//! # Any actors
//!
//! ```ignore
//! fn main() -> std::process::ExitCode {
//!     tribunal::main_with([tribunal::actors!("ring", RingActor, |nodes| ring_model(nodes))])
//! }
//! ```
//!
//! Each actor of the model is a node, and there are no other clients.
//!
//! | the `ActorModel` | the protocol |
//! |---|---|
//! | the numbers from 1 to 9 for which it has that many actors | [`Assumption::Nodes`](crate::Assumption::Nodes) |
//! | a network that neither loses nor repeats; an ordered one | reliable links; ordered links |
//! | `max_crashes` of 0 | no crashes |
//! | the messages of `init_network` | their senders send them at each start |
//! | `always`, `sometimes` | an invariant, a goal |
//! | `eventually` | a property [of the end](crate::Property::in_the_end), so it must stay true |
//! | `within_boundary` | a search stops there; simulations and runs go on, but check no state beyond it |
//! | `record_msg_in`, `record_msg_out` | an error, since no node has the history: use one of the other macros |
//!
//! # A register
//!
//! ```ignore
//! tribunal::actor!("abd", AbdActor, |_id, peers| AbdActor { peers })
//! tribunal::actor!("chain", Link, |_, peers| Link { peers }, first_value = '-', assumes = [OrderedLinks])
//! ```
//!
//! The macro takes a name for the command line, the actor's type, and a function that builds the
//! actor from its [`Id`] and those of all other servers. Its messages are
//! `RegisterMsg<u64, char, YourMessage>`, as for stateright's `RegisterActor::Server`.
//!
//! | the actor | the protocol |
//! |---|---|
//! | `Put` and `Get` | a request; one that the actor ignores is refused |
//! | `PutOk` and `GetOk` | the answer, passed on to the node that has the request |
//! | the values `'A'`, `'B'`, … and the first value, by default `'\0'` | the numbers 1, 2, … and nil |
//!
//! In `check` and `simulate`, a request can arrive again, as a duplicate, unless links are reliable. With
//! the setting `clients`, which they also try by themselves, a few clients send one request after the
//! other. Such a client has the same [`Id`] at each request to the same node.
//!
//! ## Progress
//!
//! Most actors never resend a message. So `check` and `simulate` expect no progress of them, and do
//! not test *No Stuck State*. If yours does resend, implement [`ActorSystem`] in place of the macro,
//! and register `tribunal::system::<ActorNode<Abd>>()`:
//!
//! ```ignore
//! use tribunal::protocol::actor::{ActorNode, ActorSystem, Id};
//!
//! enum Abd {}
//!
//! impl ActorSystem for Abd {
//!     const NAME: &'static str = "abd";
//!     type Actor = AbdActor;
//!
//!     fn new(_id: Id, peers: Vec<Id>) -> AbdActor {
//!         AbdActor { peers }
//!     }
//!
//!     fn must_progress(core: usize, nodes: usize) -> bool {
//!         core > nodes / 2
//!     }
//! }
//! ```
//!
//! An actor that promises no progress may serve only once, as single-decree Paxos does. So `run`
//! starts one fresh instance of it after the other. With the promise, a run has a single cluster,
//! which must serve again after each fault.

mod any;
mod hosted;
mod register;
mod types;

pub use stateright::actor::Id;

#[doc(hidden)] // for the macro `actors!`
pub use self::any::{ActorModels, ModelledActors, ModelledNode};
pub use self::register::{ActorNode, ActorSystem, RegisterMessage};
pub use self::types::{ActorMessage, ActorTimer, ByHash};
