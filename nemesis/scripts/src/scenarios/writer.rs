//! `ScriptWriter`, with which a built-in scenario writes the steps of a round just before the round
//! is played. It has the facts that the run has learnt so far, and helpers that write steps as
//! text.
//!
//! The writer is for one round of an *attempt*, which tries a scenario at one service. The rounds
//! of an attempt are numbered by their *turn*. `Layout` describes the system's services and their
//! contracts. The macro `steps!` formats lines and adds them as steps. For example, `name_victim`
//! and then `crash` can write:
//!
//! ```text
//! victim = leader
//! kill victim --for 0s
//! ```

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::schedule::Targets;
use tribunal_nemesis::{FaultKind, FileAction};

use super::substitutes::fit_to_contract;
use super::{Attempt, Layout, ServiceLayout};
use crate::Step;
use crate::names::is_taken;

/// The length of a power loss. The power should fail just before a sync, when the node has unsynced
/// data. The fault waits for that sync for up to half of this length. A node under load syncs
/// several times in 80 ms.
pub(super) const POWER_OFF: &str = "160ms";

/// The condition of an `await` for enough writes to change every key in use several times. If the
/// load is too slow for that, the round goes on after a second.
pub(super) const MORE_WRITES: &str = "25 writes --within 1s --optional";

/// The number of file calls that a fault should let pass to find a node busy. Clients switch to
/// full speed when a fault begins to wait for a call. After this many calls, several requests are
/// under way.
pub(super) const CALLS_UNTIL_BUSY: u64 = 6;

/// The election timeout that the scenarios' times are made for. They shrink for a system that is
/// known to be quicker.
const USUAL_ELECTION_TIMEOUT: Duration = Duration::from_millis(400);

pub struct ScriptWriter<'a> {
    pub layout: &'a Layout,
    pub attempt: &'a Attempt,
    /// Counts the repetitions of the attempt, from 0.
    pub turn: usize,
    /// True if a node of the service has just reported that it leads.
    pub has_leader: bool,
    /// The system calls that the service has made on its files while it served, the rarest first.
    pub calls: Vec<FileCall>,
    /// The longest failover of the run so far, or `None` until it has seen one.
    pub longest_failover: Option<Duration>,
    pub rng: ChaCha8Rng,
    /// The steps that have been written so far.
    pub steps: Vec<Step>,
}

/// A kind of call that a service makes on some of its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileCall {
    pub action: FileAction,
    /// A pattern for the files, such as `wal/*`.
    pub files: String,
    /// True if the call is far less frequent than the most frequent one, as those of a snapshot
    /// are.
    pub is_rare: bool,
    /// True if the call comes many times a second.
    pub is_frequent: bool,
}

impl FileCall {
    /// Returns whether this call is an `action` that a crash should wait for. Random crashes seldom
    /// hit a rare call, or one that creates, renames or deletes a file.
    pub fn is_worth_a_crash(&self, action: FileAction) -> bool {
        self.action == action && (self.is_rare || action.changes_names())
    }
}

impl<'a> ScriptWriter<'a> {
    /// Lets the attempt write its steps, and fits them to the contract: a forbidden kill becomes a
    /// pause or a partition, for example. Returns no steps if they cannot fit.
    pub fn write(mut self) -> Vec<Step> {
        (self.attempt.script)(&mut self);

        // Only faults that end processes need fitting. The scenario itself has checked its other
        // kinds against the contract. Nor does a fault with `--within` and `--optional` need it,
        // because the round skips that fault if the contract does not allow it at its time.
        let mut faults = self.steps.iter().filter_map(Step::fault);
        if faults.any(|it| it.kind().ends_processes() && !it.may_be_skipped()) {
            return fit_to_contract(self.steps, self.layout).unwrap_or_default();
        }
        self.steps
    }

    pub(super) fn add(&mut self, text: &str) {
        self.steps.push(generated_step(text));
    }

    pub(super) fn service(&self) -> &'a ServiceLayout {
        &self.layout.services[self.attempt.service]
    }

    /// Adds a step that names some nodes of the service, and returns the word by which later steps
    /// refer to them. `name("victim", "any", &["old"])` adds `victim = any of db except old`, and
    /// returns `victim`. A service's only node needs no such step, so its own name is returned.
    pub(super) fn name(&mut self, wanted: &str, choice: &str, except: &[&str]) -> String {
        let service = self.service();
        if service.nodes.len() == 1 {
            return Targets::Nodes(service.nodes.clone()).to_string();
        }

        let mut name = wanted.to_owned();
        // Avoid the names of services, nodes and roles.
        while is_taken(&name) {
            name.push('_');
        }
        let mut text = format!("{name} = {choice}");
        // Only a system of several services needs `of`.
        if self.layout.is_composed() {
            text += &format!(" of {}", service.name);
        }
        if !except.is_empty() {
            text += &format!(" except {}", except.join(","));
        }
        self.add(&text);
        name
    }

    /// Names the leader, or `any` node if no leader is known. `any` chooses another node in each
    /// round, so some turn hits the leader.
    pub(super) fn name_leader(&mut self, name: &str) -> String {
        self.name(name, if self.has_leader { "leader" } else { "any" }, &[])
    }

    /// Names the leader in even turns, and any node in odd ones.
    pub(super) fn name_victim(&mut self) -> String {
        if self.turn.is_multiple_of(2) {
            return self.name_leader("victim");
        }
        self.name("victim", "any", &[])
    }

    /// Returns the word for all nodes of a service.
    pub(super) fn all_of(&self, service: &'a ServiceLayout) -> &'a str {
        if self.layout.is_composed() {
            return &service.name;
        }
        "all"
    }

    /// Returns the connections of the attempt, by default those of the clients. As the target of a
    /// fault on clients, a list of nodes means the clients' connections to those nodes.
    pub(super) fn edge(&self) -> Targets {
        let of_clients = || Targets::Nodes(self.service().nodes.clone());
        self.attempt.edge.clone().unwrap_or_else(of_clients)
    }

    /// Returns whether a fault can have this file action as its trigger point, and will not wait
    /// long. `can_aim` checks that the service's file calls are intercepted, and that its contract
    /// allows a fault at any time.
    pub(super) fn can_aim_at(&self, action: FileAction) -> bool {
        let is_frequent = |call: &FileCall| call.action == action && call.is_frequent;
        self.service().can_aim() && self.calls.iter().any(is_frequent)
    }

    /// Returns whether the harness sees the requests that the service's nodes get.
    pub(super) fn sees_requests(&self) -> bool {
        self.service().has_clients && self.layout.has_workload
    }

    /// Adds a `hold` step, which waits until the latest fault has lasted long enough for the nodes
    /// to time out. `usual` is that time for `USUAL_ELECTION_TIMEOUT`. A system with half of that
    /// timeout gets half of the time, but one with a longer timeout gets no more.
    pub(super) fn outlast_timeouts(&mut self, usual: Duration) {
        let timeout = self
            .layout
            .election_timeout
            .unwrap_or(USUAL_ELECTION_TIMEOUT)
            .min(USUAL_ELECTION_TIMEOUT);
        let ms = usual.as_millis() * timeout.as_millis() / USUAL_ELECTION_TIMEOUT.as_millis();
        steps!(self, "hold {ms}ms");
    }

    /// Adds the shortest possible kill, or a power loss. `sync` counts the node's syncs from now
    /// on: with 1, the power fails at the next.
    pub(super) fn crash(&mut self, kind: FaultKind, nodes: &str, sync: u64) {
        match kind {
            FaultKind::PowerLoss => steps!(self, "{kind} {nodes} --sync {sync} --for {POWER_OFF}"),
            _ => steps!(self, "{kind} {nodes} --for 0s"),
        }
    }
}

/// Parses a step that the program has generated. Panics on an error, which would be a bug.
pub fn generated_step(text: &str) -> Step {
    text.parse()
        .unwrap_or_else(|why| panic!("generated the step `{text}`: {why}"))
}
