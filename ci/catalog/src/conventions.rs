//! The ways in which a run treats a system differently, although its manifest cannot say so. Runs
//! consult these fields, and never test the name of a system.

use tribunal_nemesis::FaultKind;

const MAIN_PROTOCOLS: [&str; 4] = ["paxos", "raft", "two-phase", "zab"];

#[derive(Clone, Debug)]
pub struct Conventions {
    /// The default faults of a campaign, if the nodes run on this host.
    pub default_faults: &'static [FaultKind],
    /// The kinds of fault that need not take effect. Any other kind that never does makes the
    /// verdict unknown.
    pub optional_faults: &'static [FaultKind],
    /// Variants of operations that clients must leave out.
    pub unsupported_operations: &'static [&'static str],
    /// The workloads in which a node may answer every operation with an error.
    pub workloads_with_standbys: &'static [&'static str],
    /// The share of operations that must succeed.
    pub availability: Option<f64>,
    /// True if the load stays as the user has described it, with no bursts of contention and no
    /// random variation.
    pub has_fixed_load: bool,
    /// True for the four main protocols. They survive any crash, and log claims such as terms,
    /// votes and decisions.
    pub is_main_protocol: bool,
    /// True if the last node calls itself n0.
    pub counts_from_zero: bool,
    /// Notes on flags that the user gave and that have no effect.
    pub unused_flag_notes: Vec<String>,
}

impl Default for Conventions {
    fn default() -> Conventions {
        Conventions {
            default_faults: FaultKind::DEFAULT,
            optional_faults: &[],
            unsupported_operations: &[],
            workloads_with_standbys: &[],
            availability: None,
            has_fixed_load: false,
            is_main_protocol: false,
            counts_from_zero: false,
            unused_flag_notes: Vec::new(),
        }
    }
}

impl Conventions {
    pub(crate) fn of_built_in(name: &str) -> Conventions {
        Conventions {
            is_main_protocol: MAIN_PROTOCOLS.contains(&name),
            ..Conventions::default()
        }
    }

    /// Returns the notes for the report of a run with this many nodes.
    pub fn notes(&self, nodes: u8) -> Vec<String> {
        let mut notes = self.unused_flag_notes.clone();
        if self.counts_from_zero {
            notes.push(format!(
                "the node that calls itself n0 is n{nodes} in this report, and has the folder \
                 nodes/{nodes}"
            ));
        }
        notes
    }
}
