//! The rule for recovery: in any *stretch* without a fault that is longer than the limit, each kind
//! of operation must work at each node that served it before. A *debt* is one such demand that is
//! still open, and a *lapse* is a debt that outlasts the limit.
//!
//! ```text
//!   fault ──┤ a stretch begins
//!   writes at n2:  fail fail fail ok                          a debt, paid in time
//!   writes at n3:  fail fail fail fail fail fail fail fail    a lapse
//!                  ├──────────────── limit ───────────────┤
//! ```
//!
//! The rule sees only requests, responses and faults, so it does not depend on how the faults were
//! chosen. If nodes refused a kind before the first fault, as followers and shards do, roles may
//! move. In that case each node must respond, and one must serve.
//!
//! The same rule therefore holds between rounds, in a timed schedule, while a minority is down, in
//! the final reads, and when a control run repeats the load without faults. A node is compared with
//! its *baseline*, its behaviour before the first fault.
//!
//! A built-in system redirects its clients, so a refused read may only mean that a node is busy.
//! Its reads show that roles may move only if a node refused all of them before the first fault.

mod account;
mod debt;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tribunal_nemesis::Node;

use self::account::{Account, Baseline, Streak};
pub use self::debt::{Debt, Lapse, OperationKind};

/// After a heal, the run waits until new requests have paid all debts. This is the time for which
/// it expects such a request. If no client sends one by then, the wait goes on without it.
const REQUEST_WITHIN: Duration = Duration::from_secs(2);

/// The time within which a client tries again after a failure, at the usual rate.
const RETRY_WITHIN: Duration = Duration::from_millis(300);

/// An operation is rare if it makes up less than one in this many requests. A `cas` makes up about
/// a fifth.
const RARE_DIVISOR: u64 = 16;

/// The time after the cluster's first success in which a node may still be joining. A node that
/// begins to serve later has more likely taken over a role.
const JOINS_WITHIN: Duration = Duration::from_secs(3);

/// The limit divided by this number is the longest gap between failures of one outage. A longer gap
/// means that no client asked in between.
const IDLE_DIVISOR: u32 = 3;

/// The facts of a run that the rule depends on.
#[derive(Clone)]
pub struct RecoveryTerms {
    /// The number of nodes with clients. They are numbered from 1.
    pub nodes: Node,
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
    /// The kind of the workload's probe, which is a read if the workload has reads.
    pub probe: OperationKind,
}

/// A fault under which the system has promised to serve.
#[derive(Clone)]
pub struct Absence {
    pub away: Vec<Node>,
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
    Missing(&'a str),
}

/// A request that the rule has seen.
pub struct Request {
    node: Node,
    kinds: Vec<OperationKind>,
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
    /// For each kind and node: the baseline, and the *streaks* of requests since the last success
    /// and since the last response.
    accounts: BTreeMap<OperationKind, BTreeMap<Node, Account>>,
    next_request: u64,
    first_success: Option<Duration>,
    /// The nodes that have served anything.
    joined: BTreeSet<Node>,
    open_faults: BTreeSet<u64>,
    has_had_fault: bool,
    absence: Option<Absence>,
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

    /// Applies the rule, and keeps its first lapse.
    pub fn apply(&mut self, now: Duration) {
        // The debts of one outage begin a moment apart, and the broadest describes it best. All
        // reads or writes are broader than one named operation, and the cluster is broader than a
        // node. So a broad debt that is close to the limit holds back a narrower one that has
        // reached it. Only debts whose failures are too many for bad luck count.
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

    /// Returns the debts that are worth waiting for: those that keep failing, and those that may be
    /// tried soon.
    pub fn awaited(&self, start: WaitStart, now: Duration) -> Vec<Debt> {
        let mut debts = self.debts(now);
        debts.retain(|debt| {
            // The clients of a node that only refuses pause between requests, and take long to try
            // every operation.
            let is_usual = self.is_frequent(&debt.kind)
                && !(debt.kind.is_named() && debt.node.is_some() && self.has_roles());
            // Keep a debt if no request since the start of the wait has paid it. `None` is less
            // than any `Some`. A rare kind is awaited only if it is suspicious: a healthy system
            // would seldom fail it so often in a row.
            debt.last_paid < Some(start.first_request)
                && (is_usual || debt.is_suspicious() || self.absence.is_some())
                && now < self.next_try_by(debt, start)
        });
        debts
    }

    /// Returns whether a kind was frequent before the faults. A rare operation would hold up every
    /// round, so it is waited for only if it has been failing.
    fn is_frequent(&self, kind: &OperationKind) -> bool {
        let [own, reads, writes] =
            [kind, &OperationKind::Read, &OperationKind::Write].map(|kind| {
                self.accounts_of(kind)
                    .map(|it| it.requests_before_faults)
                    .sum::<u64>()
            });
        !kind.is_named() || RARE_DIVISOR * own >= reads + writes
    }

    /// Returns the time until which another request for this debt can be expected.
    fn next_try_by(&self, debt: &Debt, start: WaitStart) -> Duration {
        let has_client = self.terms.has_writers_everywhere
            || debt.node.is_none()
            || debt.kind == self.terms.probe;
        // A debt that has not failed and may have no client is not awaited, so its time is zero.
        match &debt.failing {
            Some(_) if has_client => Duration::MAX,
            // Its client may have turned to another node for good.
            Some(time) => time.end + debt.age().max(RETRY_WITHIN),
            None if has_client => start.at + REQUEST_WITHIN,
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
                // While nodes are away, a named operation is owed only if it is listed, and by any
                // node.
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
    fn debt_of_cluster(&self, kind: &OperationKind, now: Duration) -> Option<Debt> {
        if !self.has_served(kind) {
            return None;
        }

        // If roles move, the one node that no client has asked may be the one that serves.
        let by_node = &self.accounts[kind];
        let may_any_serve =
            self.has_roles() || by_node.values().any(|it| it.baseline.has_only_refused());
        // An empty streak stands for such a node. It is not failing, so the debt cannot age.
        let unasked = Streak::default();
        let mut streaks = Vec::new();
        for node in self.present_nodes() {
            match by_node.get(&node) {
                // Skip a node that has had no request for a while. Its clients may be gone, and no
                // probe replaces them.
                Some(account)
                    if !may_any_serve
                        && *kind != self.terms.probe
                        && now > account.last_request + self.idle_max() => {}
                Some(account) if may_any_serve || account.has_served() => {
                    streaks.push(&account.unserved);
                }
                None if may_any_serve => streaks.push(&unasked),
                _ => {}
            }
        }
        Some(self.debt(kind, None, &streaks, now))
    }

    /// Returns the debt of each node. A node that may refuse owes only a response, and any other
    /// node owes a success.
    fn debts_of_nodes(&self, kind: &OperationKind, now: Duration) -> Vec<Debt> {
        // With responses from only one node, nothing shows how the nodes that do not lead treat
        // this kind.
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
        let is_unseen = self.count_responding(probe) < 2;
        *nodes > 1 && (*has_standbys || is_unseen || !self.is_served_everywhere(probe))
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

    fn is_served_everywhere(&self, kind: &OperationKind) -> bool {
        // If nodes can redirect and each serves some probes, a refused probe only means that a node
        // is busy.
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

    fn idle_max(&self) -> Duration {
        self.limit() / IDLE_DIVISOR
    }
}
