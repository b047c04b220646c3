//! The model of two-phase commit: its transactions, settings, properties and searches, for the
//! model checker and the simulator.

mod beliefs;
mod describe;
mod features;
mod ghost;
mod prefixes;
mod profiles;
mod properties;
mod specification;
mod steps;

use std::collections::BTreeSet;

use crate::{BUGS, Config, Durable, Key, Message, Operation, Timer, Transaction, TwoPhase, Wrong};
use tribunal_machine::bugs::Bug;
use tribunal_machine::limits::Limits;
use tribunal_machine::{Machine, NodeId};
use tribunal_runtime::client::TXN;
use tribunal_runtime::service::{Body, Service};

use self::ghost::Ghost;
use self::specification::StoreSpec;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
use tribunal_search::card::NodeCard;
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::registry::{System, erased};
use tribunal_search::shared::content_hash;
use tribunal_search::simulate::PROGRESS;
use tribunal_search::system::{
    ClientOp, Draft, Goal, Judgement, ModelSystem, NodeEvent, Prefix, Property, SeedParams,
    TAKES_WRITES, Violation, WorkloadOp,
};

/// Two-phase commit within bounds.
#[derive(Clone, Debug)]
pub struct TwoPhaseSystem {
    bounds: Bounds,
    bug: Option<Wrong>,
    /// The transactions of a workload, which replace the planned ones.
    adopted: Vec<Vec<Operation>>,
}

settings! {
    SKEW = "skew", 0 in 0..=1:
        "0 for transactions that append to both keys; 1 for transactions that read one key and \
         append to the other, in turn";
    KINDS = "kinds", 0 in 0..=12:
        "0 for transactions of one kind; 1 to 3 for three kinds in turn, beginning with this one: \
         1 appends to a key twice, between two reads, 2 writes to three keys, 3 also subtracts \
         from a number that has a lower limit; from 4 on, each value is another mix of reads and \
         writes; with 12, the first two transactions cannot be executed";
    LIMIT = "limit", 0 in 0..=255:
        "most operations in a transaction; 0 for the limit of a server";
}

/// The keys of transactions, on two nodes if there are two.
const KEYS: [Key; 2] = [1, 2];
/// A key with a number, on a third node if there is one.
const NUMBER_KEY: Key = 3;

/// The first value of [`KINDS`] that selects a mix of reads and writes.
const MIXED: u8 = 4;

/// The mix whose first two transactions must abort: one writes a number to a list, and the other
/// has a sum that overflows.
const DOOMED: u8 = 12;

/// The number that a planned transaction appends, which identifies it.
fn txn_marker(operation: usize) -> i64 {
    operation as i64 + 1
}

/// Returns the index of the planned transaction with these operations, if they append.
fn plan_index(operations: &[Operation]) -> Option<usize> {
    operations.iter().find_map(|operation| match operation {
        Operation::Append { value, .. } => usize::try_from(*value).ok()?.checked_sub(1),
        _ => None,
    })
}

fn read(key: Key) -> Operation {
    Operation::Read { key }
}

fn add(amount: i64, at_least: Option<i64>) -> Operation {
    Operation::Add {
        key: NUMBER_KEY,
        amount,
        at_least,
    }
}

fn may_fall_too_low(operation: &Operation) -> bool {
    matches!(operation, Operation::Add { amount: ..0, .. })
}

/// Returns a transaction as varied as those of runs. It reads and writes any keys, and appends to
/// at least one.
fn mixed_txn(mix: u8, index: usize) -> Vec<Operation> {
    // Use the digits of a hash as repeatable random choices.
    let mut drawn = content_hash(mix.into(), &index);
    let mut below = |count: u64| {
        let digit = drawn % count;
        drawn /= count;
        digit as usize
    };
    let append = |key| Operation::Append {
        key,
        value: txn_marker(index),
    };
    let [one, other] = KEYS;
    let number = [add(1, None), add(-1, Some(0)), add(2, Some(1))][below(3)].clone();
    let mut parts = [append(one), append(other), number].map(|write| {
        let read = read(write.key());
        match below(5) {
            0 => vec![],
            1 => vec![read],
            2 => vec![write],
            3 => vec![read, write],
            _ => vec![write.clone(), read, write],
        }
    });
    parts.rotate_left(below(3));
    let mut operations = parts.concat();
    // Every transaction needs an append, which identifies it.
    if plan_index(&operations).is_none() {
        operations.push(append(KEYS[below(2)]));
    }
    operations
}

impl TwoPhaseSystem {
    /// Returns whether the properties about *beliefs*, which compare what a node assumes of another
    /// with the truth, are checked only if `--property` names them. A false belief fails early, and
    /// would end the search before a seeded bug does the harm that the catalogue lists.
    fn waits_for_harm(&self) -> bool {
        self.bug.is_some()
    }

    fn kinds(&self) -> u8 {
        self.bounds.setting(Self::settings(), KINDS.name)
    }

    /// Returns the operations of the planned transaction with this index.
    fn transaction(&self, index: usize) -> Vec<Operation> {
        if let Some(adopted) = self.adopted.get(index) {
            return adopted.clone();
        }
        let value = txn_marker(index);
        let append = |key| Operation::Append { key, value };
        let [one, other] = KEYS;
        match (self.kinds(), index) {
            (DOOMED, 0) => return vec![append(one), Operation::Write { key: one, value }],
            (DOOMED, 1) => return vec![append(other), add(i64::MAX, None), add(i64::MAX, None)],
            _ => {}
        }
        if self.kinds() >= MIXED {
            return mixed_txn(self.kinds(), index);
        }
        // With `kinds` from 1 to 3, three kinds take turns, beginning with that one.
        let first = usize::from(self.kinds());
        match first.checked_sub(1).map(|first| (first + index) % 3) {
            None => {}
            Some(0) => return vec![read(one), append(one), append(one), read(one)],
            Some(1) => return vec![add(1, None), append(other), read(other), append(one)],
            Some(_) => return vec![append(one), add(-1, Some(0))],
        }
        if self.bounds.setting(Self::settings(), SKEW.name) == 0 {
            return vec![append(one), append(other)];
        }
        let (seen, written) = match index % 2 {
            0 => (one, other),
            _ => (other, one),
        };
        vec![read(seen), append(written)]
    }

    /// Returns the owners of the planned transaction's keys, and the owners of the keys that it
    /// writes.
    fn participants(&self, operation: usize) -> [BTreeSet<NodeId>; 2] {
        let config = self.config(NodeId(1));
        let operations = self.transaction(operation);
        let owner = |operation: &Operation| config.owner(operation.key());
        let writes = operations.iter().filter(|operation| !operation.is_read());
        let all = operations.iter().map(owner).collect();
        [all, writes.map(owner).collect()]
    }
}

impl ModelSystem for TwoPhaseSystem {
    type Machine = TwoPhase;
    type Operation = Vec<Operation>;
    type Object = StoreSpec;
    type Ghost = Ghost;

    const NAME: &'static str = TwoPhase::NAME;
    const ABOUT: &'static str = TwoPhase::ABOUT;
    /// Promises that the state machine and its properties meet the conditions of all reductions, so
    /// that a search may skip more states.
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    /// The generated searches take less time than the predefined ones.
    const GENERATED_STATES: Option<u64> = Some(2_000_000);
    const UNSEARCHED: Option<&'static str> = Some("a fourth key, retries of clients");

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Operations, 1)
            .with(Limit::Timers, 2)
            .with(Limit::Crashes, 1)
            .with(Limit::Halts, 1)
    }

    fn wide_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Operations, 2)
            .with(Limit::Timers, 1)
            .with(Limit::Crashes, 1)
    }

    fn profiles() -> Vec<Profile> {
        profiles::profiles()
    }

    fn bases() -> Vec<Profile> {
        features::bases()
    }

    fn features() -> Vec<Feature> {
        features::features()
    }

    fn shows(&self, feature: &str, cluster: &Cluster<Self>) -> bool {
        features::shows(feature, cluster)
    }

    /// Describes the cases in which a property is not checked, for the report.
    fn exemption(property: &str) -> Option<&'static str> {
        match property {
            "Blocked Stays Blocked" => Some("where no node is blocked"),
            PROGRESS | TAKES_WRITES => Some(
                "with a node out of reach, whose keys have no copy, or with transactions above `limit`",
            ),
            _ => None,
        }
    }

    fn needs(property: &str) -> &'static [(Limit, u8)] {
        match property {
            "Deadlock Freedom" => &[(Limit::Operations, 2)],
            "Blocked Stays Blocked" => &[(Limit::Halts, 1)],
            _ => &[],
        }
    }

    fn settings() -> &'static [Setting] {
        &[SKEW, KINDS, LIMIT]
    }

    fn bugs() -> &'static [Bug] {
        BUGS
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        TwoPhaseSystem {
            bounds: *bounds,
            bug: bug.and_then(Wrong::named),
            adopted: Vec::new(),
        }
    }

    fn config(&self, id: NodeId) -> Config {
        let usual = Config::new(id, (1..=self.bounds.nodes).map(NodeId));
        let limits = Limits::lowered_to(self.bounds.setting(Self::settings(), LIMIT.name));
        Config {
            operations_max: limits.count(usual.operations_max),
            bug: self.bug,
            ..usual
        }
    }

    /// Plans the writing transactions, each by a separate client, and then transactions that read
    /// all keys.
    fn plan(&self) -> Vec<ClientOp<Vec<Operation>>> {
        let changes = usize::from(self.bounds.get(Limit::Operations));
        let reads = usize::from(self.bounds.get(Limit::Reads));
        let mut read_all = KEYS.map(read).to_vec();
        read_all.extend((self.kinds() >= MIXED).then(|| read(NUMBER_KEY)));
        let planned = |client: usize| ClientOp {
            client,
            operation: match client < changes {
                true => self.transaction(client),
                false => read_all.clone(),
            },
            read: client >= changes,
            // Each read begins only after the previous one has. All reads are equal, so other
            // orders add nothing.
            follows: (client > changes).then(|| client - 1),
        };
        (0..changes + reads).map(planned).collect()
    }

    /// Adopts a workload's transaction if it has only reads and appends: the appended number
    /// identifies a transaction.
    fn adopt(&mut self, index: usize, drawn: &WorkloadOp) -> Option<Vec<Operation>> {
        let value = txn_marker(index);
        let marked = |operation| match operation {
            Operation::Append { key, .. } => Some(Operation::Append { key, value }),
            other => other.is_read().then_some(other),
        };
        let body = Body::from_iter([(TXN.to_owned(), serde_json::json!(drawn.value))]);
        let Transaction(operations) = TwoPhase::request(&drawn.f, &body).ok()?;
        (self.adopted).push(operations.into_iter().map(marked).collect::<Option<_>>()?);
        self.adopted.last().cloned()
    }

    fn request(&self, _: usize, operations: &Vec<Operation>) -> Transaction {
        Transaction(operations.clone())
    }

    /// A retry is a new transaction, so both attempts could commit.
    fn may_retry(&self, _: &Vec<Operation>) -> bool {
        false
    }

    /// Returns whether a client begins the transaction again after an abort, as wait-die expects.
    /// Unlike a retry, that is safe, because the first attempt cannot commit. It would not help a
    /// transaction whose sum falls below its limit.
    fn may_renew(&self, operations: &Vec<Operation>) -> bool {
        !operations.iter().any(may_fall_too_low)
    }

    fn timer_limit(&self, _: Timer) -> Limit {
        Limit::Timers
    }

    fn observe(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        seen: NodeEvent<'_, TwoPhase>,
        broken: &mut Vec<Violation>,
    ) {
        ghost::observe(self, ghost, seen, broken);
    }

    fn has_step_rules(&self) -> bool {
        true
    }

    fn judge_step(
        &self,
        node: NodeId,
        before: Option<&TwoPhase>,
        after: &TwoPhase,
    ) -> Vec<Violation> {
        before.map_or(Vec::new(), |before| steps::judge(node, before, after))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = properties::properties();
        if !self.waits_for_harm() {
            all.extend(beliefs::properties());
        }
        all
    }

    fn weaknesses(&self) -> Vec<Property<Self>> {
        let mut all = properties::weaknesses();
        if self.waits_for_harm() {
            all.extend(beliefs::properties());
        }
        all
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        properties::goals()
    }

    /// Returns the values from which each simulation chooses at random. A repeated value is more
    /// likely.
    fn draws() -> SeedParams {
        SeedParams {
            nodes: &[3, 3, 2, 4, 5],
            settings: &[
                ("skew", &[0, 1]),
                ("kinds", &[0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]),
                ("limit", &[0, 0, 0, 0, 0, 0, 0, 2]),
            ],
            ..SeedParams::USUAL
        }
    }

    /// Returns whether the nodes in `core`, which are alive and connected, must serve clients. No
    /// key has a copy, so that takes all nodes.
    fn must_progress(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        let operations_max = self.config(NodeId(1)).operations_max;
        let fits = |index| self.transaction(index).len() <= operations_max;
        core.len() == cluster.size() && (0..self.bounds.get(Limit::Operations).into()).all(fits)
    }

    fn left_behind(&self, cluster: &Cluster<Self>, _: &[NodeId]) -> Judgement {
        let is_busy = |node: &NodeId| {
            let machine = cluster.believed(*node);
            !machine.participations().is_empty()
                || !machine.coordinated().is_empty()
                || !machine.remembered().is_empty()
        };
        let busy = cluster.nodes().find(is_busy);
        busy.map_or(Ok(()), |node| {
            Err(format!("a transaction on {node} has not ended"))
        })
    }

    /// Always false, because no node leads.
    fn must_keep_leader(&self, _: &Cluster<Self>, _: &[NodeId]) -> bool {
        false
    }

    fn prefixes() -> Vec<Prefix<Self>> {
        prefixes::prefixes()
    }

    fn describe(&self, _: NodeId, machine: &TwoPhase, durable: &Durable) -> String {
        describe::node(machine, durable)
    }

    fn card(&self, _: NodeId, machine: &TwoPhase, durable: &Durable) -> NodeCard {
        describe::card(machine, durable)
    }

    fn describe_message(&self, message: &Message) -> String {
        describe::message(message)
    }

    fn describe_operation(&self, operations: &Vec<Operation>) -> String {
        describe::operations(operations)
    }
}

/// Returns the model of two-phase commit. It is compiled here, so that other crates need not
/// compile it.
pub fn system() -> Box<dyn System> {
    erased::<TwoPhaseSystem>()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A simulation keeps its last four writes for the time after the faults.
    #[test]
    fn one_of_any_four_transactions_in_a_row_can_commit() {
        for mix in MIXED..=KINDS.most {
            let plan: Vec<_> = (0..32).map(|index| mixed_txn(mix, index)).collect();
            for four in plan.windows(4) {
                assert!(four.iter().any(|txn| !txn.iter().any(may_fall_too_low)));
            }
        }
    }
}
