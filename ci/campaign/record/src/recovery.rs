//! The liveness check of a run: **whenever no fault is in place, each kind of operation must work
//! again within the recovery limit, at each node that served it before.**
//!
//! The *kinds* are reads, writes, and each operation by its name, such as `cas`. A *stretch* is a
//! time without faults. The run reports every request, response, fault and heal to `RecoveryRule`,
//! which has a `Debt` for each demand of the rule:
//!
//! - one for each kind and node, such as "n2 must serve writes";
//! - one for each kind at the whole cluster, such as "some node must serve writes".
//!
//! A debt works like a watchdog timer. Its *age* is the time for which its requests have been
//! failing, which is zero in a healthy system. A success *pays* it, which resets the age. A debt
//! that gets as old as the limit is a `Lapse`, which is a violation.
//!
//! ```text
//!   fault ──┤ a stretch begins
//!   writes at n2:  fail fail fail ok                          paid in time
//!   writes at n3:  fail fail fail fail fail fail fail fail    a lapse
//!                  ├──────────────── limit ───────────────┤
//! ```
//!
//! Some healthy nodes refuse requests, as followers, standbys and shards do. Each node's
//! *baseline*, its responses before the first fault, shows that. Such *roles* can move from node to
//! node. So where there are roles, a node only has to respond, and the cluster has to serve.
//!
//! The rule does not depend on how the faults were chosen. It holds between rounds, in a timed
//! schedule, in the final reads, and in a control run without faults. It also holds for the
//! remaining nodes while a minority is down, if the contract promises that; see `Absence`.
//!
//! After a heal, the run also uses the debts to wait until the system works again. During that wait
//! it can send *probes*, which are cheap requests of its own.
//!
//! The methods of `RecoveryRule` come in this order:
//!
//! 1. The `note_…` methods record events, in an `Account` for each kind and node.
//! 2. `apply` looks for a lapse.
//! 3. `begin_wait` and `awaited` serve the wait after a heal.
//! 4. `debts` computes the debts from the accounts, for both 2 and 3. Debts are not stored.
//! 5. `has_roles` and its helpers interpret the baselines.

mod account;
mod debt;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tribunal_nemesis::Node;

use self::account::{Account, Baseline, Streak};
pub use self::debt::{Debt, Lapse, OperationKind};

/// After a heal, the run waits for a new request to pay each debt. If no client has sent such a
/// request within this time, the run stops waiting for that debt.
const REQUEST_WITHIN: Duration = Duration::from_secs(2);

/// The time within which a client tries again after a failure, at the usual rate.
const RETRY_WITHIN: Duration = Duration::from_millis(300);

/// An operation is rare if it makes up less than one in this many requests. A `cas` makes up about
/// a fifth.
const RARE_DIVISOR: u64 = 16;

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
    /// The kind of operation that a probe is: a read, if the workload has reads.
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

/// The beginning of a wait for recovery. Only requests sent after it can end the wait.
#[derive(Clone, Copy)]
pub struct WaitStart {
    first_request: u64,
    at: Duration,
}

/// Applies the rule for recovery to the requests, responses and faults of a run. All times count
/// from the beginning of the history.
pub struct RecoveryRule {
    terms: RecoveryTerms,
    /// For each kind and node, the baseline and two *streaks* of failing requests. `unserved` has
    /// the requests since the last success. `unanswered` has those since the last response, even if
    /// that was an error.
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

    /// Begins a new stretch, which gives the system its whole limit again.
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
        // that is within a quarter of the limit, and wait until that one reaches it.
        //
        // A healthy system refuses some requests too. Ignore a debt whose failures are so few that,
        // at the rate of its baseline, they may be bad luck.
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

    pub fn begin_wait(&self, at: Duration) -> WaitStart {
        WaitStart {
            first_request: self.next_request,
            at,
        }
    }

    /// Returns the debts for which the run must still wait after a heal. The wait is over when
    /// there are none.
    pub fn awaited(&self, start: WaitStart, now: Duration) -> Vec<Debt> {
        let mut debts = self.debts(now);
        debts.retain(|debt| {
            let is_paid_since_start = debt
                .last_paid
                .is_some_and(|number| number >= start.first_request);
            !is_paid_since_start
                && self.is_worth_a_wait(debt)
                && now < self.wait_deadline(debt, start)
        });
        debts
    }

    /// Returns whether an unpaid debt should hold up the next round. A debt that clients seldom try
    /// would hold up every round. So it does only if it has been failing suspiciously often, or
    /// during an `Absence`.
    fn is_worth_a_wait(&self, debt: &Debt) -> bool {
        // With roles, a node may refuse everything. Its clients pause after each refusal, and so
        // take long to get to a particular operation.
        let is_slow_to_try = debt.kind.is_named() && debt.node.is_some() && self.has_roles();
        let is_often_tried = self.is_frequent(&debt.kind) && !is_slow_to_try;
        is_often_tried || debt.is_suspicious() || self.absence.is_some()
    }

    /// Returns whether a kind was frequent before the faults. Reads and writes always count as
    /// frequent.
    fn is_frequent(&self, kind: &OperationKind) -> bool {
        let [of_kind, reads, writes] =
            [kind, &OperationKind::Read, &OperationKind::Write].map(|kind| {
                self.accounts_of(kind)
                    .map(|it| it.requests_before_faults)
                    .sum::<u64>()
            });
        !kind.is_named() || RARE_DIVISOR * of_kind >= reads + writes
    }

    /// Returns the time until which the run waits for another request for this debt.
    /// `Duration::MAX` means until the debt is paid or lapses, and zero means not at all.
    fn wait_deadline(&self, debt: &Debt, start: WaitStart) -> Duration {
        // A request is sure to come if every node has writers, if any node will do, or if a probe
        // can pay the debt.
        let has_client = self.terms.has_writers_everywhere
            || debt.node.is_none()
            || debt.kind == self.terms.probe;
        match &debt.failing {
            Some(_) if has_client => Duration::MAX,
            // The client that failed may have turned to another node for good. Wait for a retry as
            // long as the debt has been failing.
            Some(time) => time.end + debt.age().max(RETRY_WITHIN),
            None if has_client => start.at + REQUEST_WITHIN,
            // The debt is not failing, and may have no client. Do not wait at all.
            None => Duration::ZERO,
        }
    }

    /// Returns the nodes at which a probe could end this wait.
    pub fn nodes_to_probe(&self, start: WaitStart, now: Duration) -> BTreeSet<Node> {
        let mut nodes = BTreeSet::new();
        for debt in self.awaited(start, now) {
            if debt.kind == self.terms.probe {
                nodes.extend(self.present_nodes().filter(|it| debt.is_of(*it)));
            }
        }
        nodes
    }

    /// Returns all current debts, the broadest first. Under a fault, there are none.
    pub fn debts(&self, now: Duration) -> Vec<Debt> {
        let mut debts = Vec::new();
        if self.is_in_stretch() {
            for kind in self.accounts.keys() {
                // While nodes are away, only the listed operations must work, and any one node may
                // serve them.
                if let (Some(absence), OperationKind::Named(name)) = (&self.absence, kind) {
                    if absence.operations.contains(name) {
                        debts.extend(self.debt_of_cluster(kind, now));
                    }
                    continue;
                }
                debts.extend(self.debt_of_cluster(kind, now));
                debts.extend(self.debts_of_nodes(kind, now));
            }
        }
        debts
    }

    /// Returns the debt of the whole cluster: some node must serve this kind, if any node ever did.
    /// The debt ages only while all nodes that could serve are failing.
    fn debt_of_cluster(&self, kind: &OperationKind, now: Duration) -> Option<Debt> {
        if !self.has_served(kind) {
            return None;
        }

        let by_node = &self.accounts[kind];
        // A node that refused this kind in its baseline may serve it after a failover.
        let may_any_serve =
            self.has_roles() || by_node.values().any(|it| it.baseline.has_only_refused());
        // A node has had no request for a while, and gets no probes of this kind in their place.
        let has_lost_clients = |account: &Account| {
            *kind != self.terms.probe && now > account.last_request + self.idle_max()
        };

        let unasked = Streak::default();
        let mut streaks = Vec::new();
        for node in self.present_nodes() {
            let account = by_node.get(&node);
            if may_any_serve {
                // With roles, every node counts. One that no client has asked may be the new
                // leader. Its streak is empty and so not failing, which keeps the debt from ageing.
                streaks.push(account.map_or(&unasked, |it| &it.unserved));
            } else if let Some(account) = account
                && account.has_served()
                && !has_lost_clients(account)
            {
                // Without roles, go by the nodes that have served and still get requests.
                streaks.push(&account.unserved);
            }
        }
        let any_node = None;
        Some(self.debt(kind, any_node, &streaks, now))
    }

    /// Returns the debt of each node. A node that may refuse owes only a response, and any other
    /// node owes a success.
    fn debts_of_nodes(&self, kind: &OperationKind, now: Duration) -> Vec<Debt> {
        // Only one node may have got this kind before the faults, perhaps the leader. It is then
        // unknown how a follower treats it, and any node may have become one.
        if *kind != self.terms.probe && self.count_responding(kind) < 2 {
            return Vec::new();
        }

        let may_refuse = self.has_roles()
            || !self.is_served_everywhere(kind)
            || self.absence.as_ref().is_some_and(|it| it.may_refuse);
        let mut debts = Vec::new();
        for node in self.present_nodes() {
            let streak = match self.accounts[kind].get(&node) {
                Some(account) if may_refuse && account.has_responded() => &account.unanswered,
                Some(account) if account.has_served() => &account.unserved,
                _ => continue,
            };
            debts.push(self.debt(kind, Some(node), &[streak], now));
        }
        debts
    }

    /// Builds a debt from the streaks of the nodes that could pay it. It is failing while all of
    /// them are.
    fn debt(
        &self,
        kind: &OperationKind,
        node: Option<Node>,
        streaks: &[&Streak],
        now: Duration,
    ) -> Debt {
        let failing = Streak::common_time(streaks, now, self.idle_max());
        Debt::new(
            kind.clone(),
            node,
            streaks,
            failing,
            self.baselines(kind).sum(),
        )
    }

    /// Returns whether a healthy node may refuse even a probe, as a follower, a standby or a shard
    /// does.
    pub fn has_roles(&self) -> bool {
        let RecoveryTerms {
            probe,
            nodes,
            has_standbys,
            ..
        } = &self.terms;
        // If fewer than two nodes responded before the faults, roles cannot be ruled out.
        let is_baseline_too_thin = self.count_responding(probe) < 2;
        *nodes > 1 && (*has_standbys || is_baseline_too_thin || !self.is_served_everywhere(probe))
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

    /// Returns whether every node served this kind before the faults, apart from occasional
    /// refusals.
    fn is_served_everywhere(&self, kind: &OperationKind) -> bool {
        // The nodes of a built-in system redirect clients to their leader, instead of refusing
        // them. So a refused read there usually means that a node is busy. It shows a role only if
        // a node refused all reads.
        if self.terms.can_redirect && *kind == self.terms.probe {
            return !self.baselines(kind).any(Baseline::has_only_refused);
        }
        // A baseline is reliable if at most a fifth of its responses are refusals.
        self.baselines(kind).all(Baseline::is_reliable)
    }

    fn count_responding(&self, kind: &OperationKind) -> usize {
        self.baselines(kind).filter(|it| it.responses() > 0).count()
    }

    fn baselines(&self, kind: &OperationKind) -> impl Iterator<Item = Baseline> {
        self.accounts_of(kind).map(|it| it.baseline)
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
