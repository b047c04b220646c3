//! Runs actors that were written for stateright as Tribunal protocols.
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
//! Each table below says what a notion of stateright becomes in Tribunal. The first applies to all
//! actors:
//!
//! | in stateright | in Tribunal |
//! |---|---|
//! | `Id` 0, 1, … | the nodes n1, n2, … |
//! | `save` | a write to disk that replaces the last saved value. Only later messages wait for it, so save before you send |
//! | `set_timer` | a timer whose length Tribunal chooses. With an empty range, such as `model_timeout()`, it has the length of a retry. With any other, it has a random length, like an election timeout |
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
//! Each actor of the model is a node, and there are no other clients. Tribunal calls your function
//! with each number from 1 to 9, and uses the models that have exactly that many actors.
//!
//! | in the `ActorModel` | in Tribunal |
//! |---|---|
//! | the numbers of actors for which you build a model | the allowed cluster sizes, [`Assumption::Nodes`](crate::Assumption::Nodes) |
//! | a network that neither loses nor repeats; an ordered one | reliable links; ordered links |
//! | `max_crashes` of 0 | no crashes |
//! | the messages of `init_network` | their senders send them at each start |
//! | `always`, `sometimes` | an invariant, a goal |
//! | `eventually` | a property that holds [in the end](crate::Property::in_the_end), once faults have stopped; so it must stay true |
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
//! | in stateright | in Tribunal |
//! |---|---|
//! | `Put` and `Get` | a client's request; one that the actor ignores is refused |
//! | `PutOk` and `GetOk` | the response. Any server may send it; it reaches the client through the node that the client has asked |
//! | the values `'A'`, `'B'`, … and the first value, by default `'\0'` | the numbers 1, 2, … and nil |
//!
//! In `check` and `simulate`, a request can arrive again, as a duplicate, unless links are
//! reliable.
//!
//! By default, each request comes from a new client, with a new [`Id`]. An actor that keeps state
//! for each client also needs clients that return. With the setting `clients`, which `check` and
//! `simulate` also try by themselves, a few clients send one request after the other. Such a client
//! has the same [`Id`] at each request to the same node.
//!
//! ## Progress
//!
//! Most actors never resend a message, so a lost message leaves a client waiting forever. `check`
//! and `simulate` therefore expect no progress of them, and skip the deadlock check, *No Stuck
//! State*. If yours does resend, implement [`ActorSystem`] in place of the macro, and register
//! `tribunal::system::<ActorNode<Abd>>()`. Its `must_progress` says whether `core` connected nodes,
//! out of `nodes`, must serve clients:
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
//! An actor that promises no progress might serve only once, as single-decree Paxos does. So `run`
//! starts one new cluster of it after the other, within the same processes. If the actor promises
//! progress, a run has a single cluster, which must serve again after each fault.

mod any;
mod hosted;
mod register;
mod types;

pub use stateright::actor::Id;

#[doc(hidden)] // for the macro `actors!`
pub use self::any::{ActorModels, ModelledActors, ModelledNode};
pub use self::register::{ActorNode, ActorSystem, RegisterMessage};
pub use self::types::{ActorMessage, ActorTimer, ByHash};
