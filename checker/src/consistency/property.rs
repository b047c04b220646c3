use std::str::FromStr;

use crate::described_enum::described_enum;
use crate::verdict::parse_name;

described_enum! {
    /// A consistency model of registers, other than linearizability.
    pub enum Property {
        Sequential: "sequential",
            "registers: all operations have one order that respects every session, but not real time";
        PerKeySequential: "per-key-sequential",
            "registers: the operations on each key have an order that respects every session";
        CausalConvergence: "causal-convergence",
            "registers: causal, and all sessions agree on one order of writes";
        CausalMemory: "causal-memory",
            "registers: causal, and each session sticks to one order of what it has seen";
        Causal: "causal", "registers: no read misses what it causally depends on";
        MonotonicReads: "monotonic-reads",
            "registers: a session never reads an older value than before";
        MonotonicWrites: "monotonic-writes",
            "registers: a session that reads a write also sees the earlier writes of its writer";
        ReadYourWrites: "read-your-writes", "registers: a session sees its own writes";
        WritesFollowReads: "writes-follow-reads",
            "registers: a session that reads a write also sees what its writer had seen";
        KAtomicity: "k-atomicity",
            "registers: linearizable, but reads may return any of the last k values";
        Regular: "regular", "registers and sets: reads return the last value, or one that is being written";
        Safe: "safe", "registers: reads that overlap no write return the last value";
    }
}

impl Property {
    /// All properties. If one implies another, the stronger comes first.
    pub const ALL: [Property; 12] = [
        Property::Sequential,
        Property::PerKeySequential,
        Property::CausalConvergence,
        Property::CausalMemory,
        Property::Causal,
        Property::MonotonicWrites,
        Property::WritesFollowReads,
        Property::MonotonicReads,
        Property::ReadYourWrites,
        Property::KAtomicity,
        Property::Regular,
        Property::Safe,
    ];

    /// The source of the definition.
    pub const fn source(self) -> &'static str {
        match self {
            Property::Sequential => {
                "Lamport, How to Make a Multiprocessor Computer That Correctly Executes \
                 Multiprocess Programs, 1979"
            }
            Property::PerKeySequential => {
                "Goodman, Cache Consistency and Sequential Consistency, 1989; Cantin, Lipasti and \
                 Smith, The Complexity of Verifying Memory Coherence, 2003"
            }
            Property::CausalConvergence => {
                "Bouajjani, Enea, Guerraoui and Hamza, On Verifying Causal Consistency, POPL 2017: CCv"
            }
            Property::CausalMemory => {
                "Ahamad, Neiger, Burns, Kohli and Hutto, Causal Memory, 1995; Bouajjani, Enea, \
                 Guerraoui and Hamza, On Verifying Causal Consistency, POPL 2017: CM"
            }
            Property::Causal => {
                "Bouajjani, Enea, Guerraoui and Hamza, On Verifying Causal Consistency, POPL 2017: CC"
            }
            Property::MonotonicReads
            | Property::MonotonicWrites
            | Property::ReadYourWrites
            | Property::WritesFollowReads => {
                "Terry, Demers, Petersen, Spreitzer, Theimer and Welch, Session Guarantees for \
                 Weakly Consistent Replicated Data, 1994"
            }
            Property::KAtomicity => {
                "Golab, Hurwitz and Li, On the k-Atomicity-Verification Problem, ICDCS 2013"
            }
            Property::Regular => {
                "Lamport, On Interprocess Communication, 1986; with several writers MWRegWeak of \
                 Shao, Welch, Pierce and Lee, Multiwriter Consistency Conditions for Shared Memory \
                 Registers, 2011"
            }
            Property::Safe => "Lamport, On Interprocess Communication, 1986",
        }
    }

    /// Returns true if the property depends on sessions, and not only on times.
    pub const fn is_of_sessions(self) -> bool {
        !matches!(
            self,
            Property::KAtomicity | Property::Regular | Property::Safe
        )
    }

    /// Returns true if the check is so slow that it pays to test for linearizability first.
    pub(super) const fn is_searched(self) -> bool {
        matches!(
            self,
            Property::Sequential | Property::PerKeySequential | Property::CausalMemory
        )
    }

    /// Returns true if a check of the property can reach a limit.
    pub const fn is_limited(self) -> bool {
        !matches!(self, Property::Regular | Property::Safe)
    }
}

impl FromStr for Property {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_name(&Property::ALL, text)
    }
}
