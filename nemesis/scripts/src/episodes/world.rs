//! A cluster as the policy sees it.

use std::time::Duration;

use tribunal_nemesis::Node;

/// A cluster in virtual time. After each method that changes it, all its threads wait again.
/// Messages between clients and nodes are delivered at once, and the policy never sees them.
pub trait World {
    /// The name of one direction of a connection, or of a datagram.
    type Stream: Copy + Ord;

    fn now(&self) -> Duration;

    /// Returns true once playing on has no use, as after the crash of a node.
    fn is_over(&self) -> bool;

    /// Notes the beginning of a step or an audit, in words for the report.
    fn begin_part(&mut self, name: &str);

    /// Lets timers fire until something is sent, a call ends or a node stalls, or until this time.
    fn wait(&mut self, until: Duration);

    /// Moves the time at once, so that timers fire late and together.
    fn jump(&mut self, by: Duration);

    /// Returns the streams between nodes that hold something, the oldest connection first.
    fn held(&self) -> Vec<Held<Self::Stream>>;

    /// Returns the number of chunks that have been sent so far.
    fn count_sent(&self) -> u64;

    /// Delivers the first chunk of a stream.
    fn deliver(&mut self, stream: Self::Stream);

    /// Delivers all that these streams hold, before any node reacts.
    fn flush(&mut self, streams: &[Self::Stream]);

    /// Resets the connections of streams at both ends, and loses their chunks.
    fn reset(&mut self, streams: &[Self::Stream]);

    /// Resets the connections of streams only at the senders, so that their chunks can still arrive.
    fn sever(&mut self, streams: &[Self::Stream]);

    /// Returns a key that no call has used.
    fn fresh_key(&mut self) -> Key;

    /// Begins a call at a node, and returns its number. Returns `None` if no client is free.
    fn call(&mut self, node: Node, call: Call, key: Key) -> Option<u64>;

    fn count_open_calls(&self, node: Node) -> usize;

    /// Returns the calls that have ended since this was last asked, by their numbers.
    fn take_outcomes(&mut self) -> Vec<(u64, Outcome)>;

    /// Returns whether the run and the system's contract allow these faults now.
    fn allows(&mut self, faults: &Faults) -> bool;

    /// Records a cut. The policy itself carries it out, by not delivering.
    fn set_cut(&mut self, cut: Option<&Cut>);

    fn set_paused(&mut self, node: Option<Node>);

    /// Crashes nodes, and starts them again in no time.
    fn restart(&mut self, nodes: &[Node], crash: Crash);

    /// Makes the time of day of a node wrong by this share of the allowed error, from -1 to 1.
    /// Does nothing if no error is allowed.
    fn set_clock(&mut self, node: Node, share: f64);

    /// Makes a node hang in a later call on its files, or lets it continue.
    fn set_stall(&mut self, node: Node, point: Option<StallPoint>);

    /// Returns whether a node hangs in its stall.
    fn has_stalled(&self) -> bool;
}

/// The nodes of a cluster, by their parts.
#[derive(Clone, Debug)]
pub struct Cast {
    pub nodes: Vec<Node>,
    /// The nodes that get calls.
    pub fronts: Vec<Node>,
    /// The nodes that have at least two peers, and so may not be needed.
    pub replicas: Vec<Node>,
    /// False unless any link may be slow. Only a cut then lets messages wait while time passes.
    pub may_delay: bool,
    /// False if the system does not survive a pause of all nodes, which a jump of the time is.
    pub may_jump: bool,
}

/// A stream that holds something.
#[derive(Clone, Copy, Debug)]
pub struct Held<Stream> {
    pub stream: Stream,
    pub from: Node,
    pub to: Node,
    /// False if the next chunk is the end of the connection, or its reset.
    pub has_data: bool,
    /// True if the sender has closed its end, or has lost it.
    pub is_orphan: bool,
    /// The position of the next chunk among all that were sent, from 1.
    pub number: u64,
}

/// A key of the policy. A workload that chooses its own keys lets it stand for those of its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(pub usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    Read,
    Write,
    /// A compare-and-set from the newest value that a call has seen.
    Swap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    /// The system was available and said no, as to a compare-and-set.
    Refused,
    /// The call had no effect.
    Failed,
    Unknown,
}

/// The faults that are in place together.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Faults {
    pub cut: Option<Cut>,
    pub paused: Option<Node>,
    pub crashed: Option<(Crash, Vec<Node>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cut {
    pub victims: Vec<Node>,
    pub shape: CutShape,
}

/// The links of the victims that a cut blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CutShape {
    /// Those from and to the other nodes.
    Isolated,
    /// Those from the other nodes.
    Deaf,
    /// Those to the other nodes.
    Mute,
    /// Those from and to this node.
    Apart(Node),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Crash {
    Kill,
    PowerLoss,
}

/// The call on its files in which a node is to hang.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StallPoint {
    /// True if calls count only from the next one that creates, renames or deletes a file.
    pub awaits_name_change: bool,
    pub passing_calls: u32,
}

impl Cut {
    pub fn blocks(&self, from: Node, to: Node) -> bool {
        let (is_out, is_in) = (self.victims.contains(&from), self.victims.contains(&to));
        match self.shape {
            _ if is_out == is_in => false,
            CutShape::Isolated => true,
            CutShape::Deaf => is_in,
            CutShape::Mute => is_out,
            CutShape::Apart(other) => from == other || to == other,
        }
    }
}
