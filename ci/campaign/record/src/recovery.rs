//! The liveness check of a run: **whenever no fault is in place, each kind of operation must work
//! again within the recovery limit, at each node that served it before.**
//!
//! The *kinds* are reads, writes, and each operation by its name, such as `cas`. The run reports
//! every request, response, fault and heal to `RecoveryRule`. Each demand of the rule is a `Debt`,
//! such as "n2 must serve writes" or "some node must serve writes".
//!
//! A debt works like a watchdog timer. Its *age* is the time for which its requests have been
//! failing, which is zero in a healthy system. A success *pays* it, which resets the age. A debt
//! that gets as old as the limit is a `Lapse`, which is a violation.
//!
//! ```text
//!   fault ──┤ healed
//!   writes at n2:  fail fail fail ok                          paid in time
//!   writes at n3:  fail fail fail fail fail fail fail fail    a lapse
//!                  ├──────────────── limit ───────────────┤
//! ```
//!
//! The rule does not depend on how the faults were chosen. It holds between rounds, in a timed
//! schedule, in the final reads, and in a control run without faults. It also holds for the
//! remaining nodes while a minority is down, if the contract promises that; see `Absence`.
//!
//! This file records the events, and looks for a lapse.
//!
//! | module | job |
//! |---|---|
//! | `account` | counts one node's responses to one kind of operation |
//! | `roles` | tells from the responses before the first fault if healthy nodes refuse requests |
//! | `demands` | computes the current debts from the accounts |
//! | `debt` | decides when a debt's failures are too many for bad luck |
//! | `wait` | uses the debts to wait, after a heal, until the system works again |

mod account;
mod debt;
mod demands;
mod roles;
#[cfg(test)]
mod tests;
mod wait;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tribunal_nemesis::Node;

use self::account::{Account, Baseline};
pub use self::debt::{Debt, Lapse, OperationKind};
pub use self::wait::WaitStart;

/// The time after the cluster's first success in which a node may still be joining. A node that
/// begins to serve later has more likely taken over a role.
const JOINS_WITHIN: Duration = Duration::from_secs(3);

/// Failures count as one outage only while clients keep trying. If a node gets no request for a
/// third of the limit, its debt's age begins again from zero.
const IDLE_DIVISOR: u32 = 3;

/// The facts of a run that the rule depends on.
#[derive(Clone)]
pub struct RecoveryTerms {
    /// The number of nodes with clients. They are numbered from 1.
    pub nodes: Node,
    /// The recovery limit before the first fault.
    pub limit: Duration,
    /// The limit once there has been a fault. A restart may be allowed more time.
    pub limit_after_faults: Duration,
    /// True if the manifest lets any node refuse while another one serves.
    pub has_standbys: bool,
    /// True if a node can redirect its clients to another node, and so need not refuse them because
    /// of its role.
    pub can_redirect: bool,
    /// True if every node gets a write soon. The clients may be too few for that, or may follow
    /// redirects.
    pub has_writers_everywhere: bool,
    /// The kind of a *probe*, which is a cheap request that the run sends by itself. That is a
    /// read, if the workload has reads.
    pub probe: OperationKind,
}

/// A fault under which the system has promised to serve, because it takes only a few nodes away.
#[derive(Clone)]
pub struct Absence {
    pub away: Vec<Node>,
    /// The recovery limit while these nodes are away.
    pub limit: Duration,
    /// True if a remaining node may send its clients to another node.
    pub may_refuse: bool,
    /// The names of the operations that must work. A rare operation may legitimately need every
    /// node.
    pub operations: Vec<String>,
}

#[derive(Clone, Copy)]
pub enum Response<'a> {
    Served,
    /// A refusal by a healthy system, as of a `cas` that expects another value. The operation
    /// works, but has read or written nothing.
    Declined,
    /// An error that came before any timeout.
    Refused(&'a str),
    /// No response came, as after a timeout.
    Missing(&'a str),
}

/// A request that the rule has seen.
pub struct Request {
    node: Node,
    /// The kinds under which the request counts, such as "write" and `cas`.
    kinds: Vec<OperationKind>,
    /// The serial number of the request, which shows whether it was sent before a heal or a wait.
    number: u64,
}

/// Applies the rule for recovery to the requests, responses and faults of a run. All times count
/// from the beginning of the history.
pub struct RecoveryRule {
    terms: RecoveryTerms,
    /// The counts for each kind and node. They include the node's *baseline*: its responses before
    /// the first fault.
    accounts: BTreeMap<OperationKind, BTreeMap<Node, Account>>,
    /// The serial number of the next request.
    next_request: u64,
    /// The time of the first success at any node.
    first_success: Option<Duration>,
    /// The nodes that have served anything.
    joined: BTreeSet<Node>,
    open_faults: BTreeSet<u64>,
    has_had_fault: bool,
    absence: Option<Absence>,
    /// The first lapse that `apply` has found.
    lapse: Option<Lapse>,
}

impl RecoveryRule {
    pub fn new(terms: RecoveryTerms) -> RecoveryRule {
        RecoveryRule {
            terms,
            accounts: BTreeMap::new(),
            next_request: 0,
            first_success: None,
            joined: BTreeSet::new(),
            open_faults: BTreeSet::new(),
            has_had_fault: false,
            absence: None,
            lapse: None,
        }
    }

    pub fn limit(&self) -> Duration {
        match &self.absence {
            Some(absence) => absence.limit,
            None if self.has_had_fault => self.terms.limit_after_faults,
            None => self.terms.limit,
        }
    }

    /// Replaces the limit that holds until the first fault.
    pub fn set_limit(&mut self, limit: Duration) {
        self.terms.limit = limit;
    }

    pub fn has_had_fault(&self) -> bool {
        self.has_had_fault
    }

    pub fn note_fault(&mut self, id: u64) {
        self.has_had_fault = true;
        self.open_faults.insert(id);
        // The system has promised to serve through the absence only, and not through a further
        // fault.
        self.set_absence(None);
    }

    pub fn note_heal(&mut self, id: u64) {
        if self.open_faults.remove(&id) {
            self.begin_stretch();
        }
    }

    /// Ends the faults whose own heal could not be verified.
    pub fn note_all_healed(&mut self) {
        if !self.open_faults.is_empty() || self.absence.is_some() {
            self.open_faults.clear();
            self.set_absence(None);
        }
    }

    /// Sets or clears a fault that the system must serve through. While it is set, the rule holds
    /// for the remaining nodes as if there were no fault.
    pub fn set_absence(&mut self, absence: Option<Absence>) {
        self.absence = absence;
        self.begin_stretch();
    }

    /// Begins a new *stretch*, a time without faults, in which the system has its whole limit
    /// again.
    pub fn begin_stretch(&mut self) {
        for account in self.accounts.values_mut().flat_map(BTreeMap::values_mut) {
            account.restart(self.next_request);
        }
    }

    /// Records a request. It counts as a read or a write, and also under its own name.
    pub fn note_request(&mut self, node: Node, f: &str, is_write: bool, at: Duration) -> Request {
        let named = OperationKind::Named(f.to_owned());
        self.add_request(node, vec![OperationKind::of(is_write), named], at)
    }

    pub fn note_probe(&mut self, node: Node, at: Duration) -> Request {
        self.add_request(node, vec![self.terms.probe.clone()], at)
    }

    fn add_request(&mut self, node: Node, kinds: Vec<OperationKind>, at: Duration) -> Request {
        let (number, idle_max) = (self.next_request, self.idle_max());
        self.next_request += 1;
        for kind in &kinds {
            self.account(kind, node).add_request(number, at, idle_max);
            if !self.has_had_fault {
                self.account(kind, node).requests_before_faults += 1;
            }
        }
        Request {
            node,
            kinds,
            number,
        }
    }

    pub fn note_response(&mut self, request: &Request, response: Response<'_>, at: Duration) {
        // Responses under a fault count neither for nor against the system.
        if !self.is_in_stretch() {
            return;
        }

        if let Response::Served = response {
            self.note_success_of(request.node, at);
        }

        let (next_request, is_baseline) = (self.next_request, !self.has_had_fault);
        for kind in &request.kinds {
            // A declined operation works under its own name, but is no successful read or write.
            let response = match response {
                Response::Declined if kind.is_named() => Response::Served,
                other => other,
            };
            let account = self.account(kind, request.node);
            account.add_response(request.number, response, at, next_request);
            if is_baseline {
                account.baseline.add(response);
            }
        }
    }

    /// Records a success. A node's first success resets its baseline if the node may have been
    /// joining its cluster until then.
    fn note_success_of(&mut self, node: Node, at: Duration) {
        let first = *self.first_success.get_or_insert(at);
        if self.joined.insert(node) && !self.has_had_fault && at < first + JOINS_WITHIN {
            for account in self
                .accounts
                .values_mut()
                .filter_map(|it| it.get_mut(&node))
            {
                account.baseline = Baseline::default();
            }
        }
    }

    /// Looks for a lapse, and keeps the first that it finds.
    pub fn apply(&mut self, now: Duration) {
        // One outage makes several debts age: "no node serves writes", "n2 serves no writes", "n2
        // serves no `cas`". The broadest describes it best, and `debts` lists that first. But they
        // begin a moment apart, so a narrower one may reach the limit first. So take the first debt
        // that is at least three quarters as old as the limit, and wait until it reaches the limit.
        //
        // A healthy system refuses some requests too. So a debt counts only after three requests
        // without a response, or after refusals that have a chance of one in a million.
        let limit = self.limit();
        let mut debts = self.debts(now).into_iter();
        let broadest = debts.find(|it| it.is_beyond_chance() && it.age() >= limit * 3 / 4);

        if let Some(debt) = broadest
            && debt.age() >= limit
            && self.lapse.is_none()
        {
            self.lapse = debt.into_lapse(&self.terms.probe, self.absence.is_some());
        }
    }

    pub fn lapse(&self) -> Option<&Lapse> {
        self.lapse.as_ref()
    }

    pub fn take_lapse(&mut self) -> Option<Lapse> {
        self.lapse.take()
    }

    pub fn has_served(&self, kind: &OperationKind) -> bool {
        self.accounts_of(kind).any(Account::has_served)
    }

    /// Returns whether a node has responded to a request of the probe's kind while no fault was in
    /// place.
    pub fn has_answered_probe(&self, node: Node) -> bool {
        let account = self
            .accounts
            .get(&self.terms.probe)
            .and_then(|it| it.get(&node));
        account.is_some_and(Account::has_responded)
    }

    fn accounts_of(&self, kind: &OperationKind) -> impl Iterator<Item = &Account> {
        self.accounts
            .get(kind)
            .into_iter()
            .flat_map(BTreeMap::values)
    }

    fn account(&mut self, kind: &OperationKind, node: Node) -> &mut Account {
        self.accounts
            .entry(kind.clone())
            .or_default()
            .entry(node)
            .or_default()
    }

    fn present_nodes(&self) -> impl Iterator<Item = Node> {
        let away = self.absence.as_ref().map_or(&[][..], |it| &it.away);
        (1..=self.terms.nodes).filter(|node| !away.contains(node))
    }

    /// Returns whether the rule applies: no fault is open, or the system must serve through the
    /// fault.
    fn is_in_stretch(&self) -> bool {
        self.open_faults.is_empty() || self.absence.is_some()
    }

    /// Returns the longest pause between requests that does not reset a debt's age.
    fn idle_max(&self) -> Duration {
        self.limit() / IDLE_DIVISOR
    }
}
