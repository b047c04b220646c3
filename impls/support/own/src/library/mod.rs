//! Tests consensus libraries that others wrote, without a server.
//!
//! Such a library does no I/O: it takes messages and ticks, and returns messages and writes. Its
//! node usually cannot be cloned or compared. So [`HostedNode`] identifies a state by the inputs
//! that led to it, and replays them when the node itself is no longer in memory.
//!
//! A library can instead describe a node's state as text, its *fingerprint*. A check tests that
//! nodes with the same fingerprint react alike.
//!
//! | file | content |
//! |---|---|
//! | `hosted.rs` | the library as a protocol |
//! | `node.rs` | a node of the library, and how it reacts |
//! | `pool.rs` | the cache of the library's nodes |
//! | `fingerprint.rs` | the test of fingerprints |
//! | `packet.rs` | the library's messages, as bytes |

mod fingerprint;
mod hosted;
mod node;
mod packet;
mod pool;

use std::fmt::Debug;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{Channel, NodeId, RequestId};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting};

use crate::object::Object;
use crate::protocol::{Disk, Setup};

use self::node::{Action, LibraryRecord};
use self::packet::Packet;

pub use self::hosted::{HEARTBEATS, HostedNode};

/// The calls of clients.
pub type Call<L> = <<L as Library>::Object as Object>::Call;

/// One node of a library that replicates a log, with the methods that pass inputs to it.
///
/// Many consensus libraries, such as TiKV's `raft` and `omnipaxos`, do no I/O. They take messages and
/// ticks, and return messages and writes. This trait tests such a library as it was published,
/// without a server around it.
///
/// Clients use the log as an [`Object`], such as a register. Each of their calls is a [`Command`]
/// that the library replicates. Tribunal performs a command once the library reports it as decided,
/// and checks the responses for linearizability. It does not check for missing responses or for
/// memory leaks.
///
/// # Start here
///
/// ```sh
/// tribunal protocol new quorum-log --library
/// cd quorum-log
/// cargo run --release -- check quorum-log
/// cargo run --release -- check quorum-log --bug not-saved   # shows what a finding looks like
/// ```
///
/// In `src/quorum_log.rs`, replace the stand-in `Sequencer` with your library, and add that to
/// `Cargo.toml`. Tribunal's repository has two complete examples, `docs/examples/omnipaxos` and
/// `docs/examples/tikv-raft`. The second has snapshots and membership changes.
///
/// After each call of the library, report its results to `out` in this order: [`Output::save`],
/// [`Output::send`], [`Output::decided`]. Messages and disk writes follow the rules of a
/// [`Host`](crate::Host). If the library expects ordered connections, set [`Library::CHANNEL`] to
/// [`Channel::Fifo`].
///
/// # Common difficulties
///
/// | difficulty | remedy |
/// |---|---|
/// | The library uses random numbers, such as election timeouts. The check ends with "is not deterministic". | Set them after each input, to a value that follows from the node's id and its term. |
/// | The library forwards commands to its leader, so a message that arrives twice takes effect twice. | In [`Library::on_command`], call [`Output::redirect`] if another node leads. |
/// | The library expects reports from its server, such as `report_snapshot` in `raft`. The cluster makes no progress. | Make these reports as a server would. |
/// | The library's storage cannot be read from outside. | Write a storage with plain types, as both examples do. |
/// | The library cannot restart from its old state. | Save all its inputs in a [`Log`](crate::Log), and repeat them in [`Library::start`]. |
/// | The membership changes, so a majority of all nodes may not be enough. | Return the current members from [`Library::voters`]. |
///
/// To debug, write the events of one seed with `simulate quorum-log --seed 7 --events events.txt`.
/// Print statements would repeat, because Tribunal often rebuilds a node from its inputs.
pub trait Library: Sized + Send + 'static {
    /// The name on the command line, in lower case.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;

    /// The object that clients use: one of [`objects`](crate::objects), or your own.
    type Object: Object;
    /// The library's own type for messages between nodes.
    type Message: Debug;
    /// The data of a node that survives a crash. [`LastValue`](crate::LastValue) saves the library's
    /// whole storage as one value.
    type Disk: Disk;

    /// The links that the library expects.
    const CHANNEL: Channel = Channel::Unordered;
    /// Settings for the command line. Tribunal has room for at most nine. [`Setup::setting`]
    /// returns their values.
    const SETTINGS: &'static [Setting] = &[];
    /// Seeded bugs, such as a version without a fix. [`Setup::bug`] is the name of the chosen one.
    const BUGS: &'static [Bug] = &[];

    /// Starts a node with the data on its disk, and reports again all commands that it knows to be
    /// decided. If the library cannot be started from its old state, save all its inputs, and
    /// repeat them here.
    fn start(disk: &Self::Disk, setup: &Setup, out: &mut Output<Self>) -> Self;

    /// Handles one tick of the library's clock.
    fn on_tick(&mut self, out: &mut Output<Self>);

    /// Handles a timeout: a leader sends heartbeats, and any other node begins an election.
    ///
    /// A node gets either timeouts or ticks, depending on the setting `heartbeats`. With
    /// `--set heartbeats=1`, the library gets [`Library::on_tick`], and times its own heartbeats
    /// and elections. With 0, it gets this call instead.
    ///
    /// `check` uses timeouts, because no leader is elected in the few ticks for which a search has
    /// room. `simulate` uses either, depending on the seed, and `run` always uses ticks.
    fn on_timeout(&mut self, out: &mut Output<Self>) {
        self.on_tick(out);
    }

    /// Handles a message.
    fn on_message(&mut self, from: NodeId, message: Self::Message, out: &mut Output<Self>);

    /// Proposes a command, redirects the client to the leader, or refuses. A command that is
    /// redirected or refused must leave the library as it was; its client asks another node.
    fn on_command(&mut self, command: Command<Call<Self>>, out: &mut Output<Self>);

    /// Called when the session with a peer begins or breaks, also for the sessions of the first
    /// start. Only with [`Channel::Fifo`].
    fn on_link(&mut self, peer: NodeId, up: bool, out: &mut Output<Self>) {
        let _ = (peer, up, out);
    }

    /// Converts a message to bytes. [`to_bytes`] and [`from_bytes`] convert types that use serde.
    fn write(message: &Self::Message) -> Vec<u8>;

    /// Converts bytes from [`Library::write`] to the message.
    fn read(bytes: &[u8]) -> Self::Message;

    /// Shows a message in reports, beginning with a word for its kind.
    fn show(message: &Self::Message) -> String {
        format!("{message:?}")
    }

    /// The node that leads, as far as this one knows.
    fn leader(&self) -> Option<NodeId>;

    /// The nodes whose majority decides, if that can change. By default, all nodes.
    fn voters(&self) -> Option<Vec<NodeId>> {
        None
    }

    /// Returns everything that decides how the node will react, as text. `check` then treats states
    /// that were reached in different ways as equal, and can visit far more of them.
    ///
    /// Without a fingerprint, `check` distinguishes states by all inputs since the start, and so
    /// visits the same situation many times. The example `tikv-raft` returns the `Debug` output of
    /// its node's fields. `omnipaxos` has no such output, and no fingerprint.
    ///
    /// A fingerprint that leaves something out would hide states. So `check` now and then gives two
    /// nodes with the same fingerprint the same input, and ends with an error if they differ.
    fn fingerprint(&self) -> Option<String> {
        None
    }

    /// The small predefined searches of a check.
    fn profiles() -> Vec<Profile> {
        let base = |nodes| {
            let bounds = Bounds::of(nodes).with(Limit::Operations, 1);
            let bounds = bounds.with(Limit::Reads, 1).with(Limit::InFlight, 2);
            // Use timeouts instead of ticks, and compare states by fingerprint.
            HostedNode::<Self>::within(bounds)
        };
        vec![
            Profile::new("pair", base(2).with(Limit::Timers, 1))
                .finds("a command is decided too early, or twice"),
            Profile::new(
                "restarts",
                base(2).with(Limit::Timers, 1).with(Limit::Crashes, 1),
            )
            .finds("a restarted node has lost something"),
        ]
    }
}

/// Converts a value to bytes, for messages and entries that implement `Serialize`.
///
/// # Panics
///
/// If the value cannot be converted, such as a sequence of unknown length.
pub fn to_bytes<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_stdvec(value).expect("the value can be written")
}

/// Converts bytes from [`to_bytes`] to the value.
///
/// # Panics
///
/// If the bytes are those of another type.
pub fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> T {
    postcard::from_bytes(bytes).expect("the bytes are of this type")
}

/// A call of a client, distinguishable from all others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Command<C> {
    /// The node that received the call.
    pub by: NodeId,
    /// A number that changes with each restart of that node, so that the call differs from those
    /// before a crash.
    pub start: u64,
    /// The request, for [`Output::redirect`] and [`Output::refuse`].
    pub request: RequestId,
    /// The call.
    pub call: C,
}

/// The outputs of a library, in order. Any output after a save waits for the disk.
pub struct Output<L: Library>(Vec<OutputEvent<L>>);

enum OutputEvent<L: Library> {
    /// A save, a message, a redirection or a refusal.
    Act(Action<L>),
    /// The arguments of `Output::decided`.
    Decided(u64, Command<Call<L>>),
    /// The arguments of `Output::restored`.
    Restored(u64, Vec<Command<Call<L>>>),
}

impl<L: Library> Output<L> {
    /// Saves a record, which then survives a crash.
    pub fn save(&mut self, saved: <L::Disk as Disk>::Saved) {
        self.act(Action::Save(LibraryRecord::Disk(saved)));
    }

    /// Sends a message.
    pub fn send(&mut self, to: NodeId, message: L::Message) {
        self.act(Action::Send(to, Packet::encode(&message)));
    }

    /// Reports a decided command. `index` is its place in the log, and the same on every node.
    pub fn decided(&mut self, index: u64, command: Command<Call<L>>) {
        self.0.push(OutputEvent::Decided(index, command));
    }

    /// Reports that a snapshot has replaced the log up to `index`. Applying `commands` to a new
    /// object must give the object in the snapshot.
    pub fn restored(&mut self, index: u64, commands: Vec<Command<Call<L>>>) {
        self.0.push(OutputEvent::Restored(index, commands));
    }

    /// Tells a client to ask another node. The request had no effect here.
    pub fn redirect(&mut self, request: RequestId, to: NodeId) {
        self.act(Action::Redirect(request, to));
    }

    /// Tells a client that its request did not take effect, and never will.
    pub fn refuse(&mut self, request: RequestId, why: impl ToString) {
        self.act(Action::Refuse(request, why.to_string()));
    }

    fn act(&mut self, action: Action<L>) {
        self.0.push(OutputEvent::Act(action));
    }
}
