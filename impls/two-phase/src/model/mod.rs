//! Two-phase commit as a system for `tribunal check` and `tribunal simulate`.
//!
//! The model checker supplies the network, the disks and the faults. `TwoPhaseSystem` supplies the
//! rest, by implementing `ModelSystem`: the nodes' configurations, the clients' transactions, the
//! properties, and the searches.
//!
//! # The transactions
//!
//! The clients' transactions are fixed in advance, in a *plan*. They use two keys with lists, A and
//! B, and one key with a number, N. Each key belongs to one node. The transaction with index `i`
//! appends `i + 1` to a list, so that its messages and writes can be traced back to it. Two
//! settings select the transactions:
//!
//! | `kinds` | `skew` | transactions |
//! |---|---|---|
//! | 0 | 0 | each appends to A and B |
//! | 0 | 1 | in turn: read A and append to B; read B and append to A |
//! | 1 to 3 | | the three kinds below in turn, beginning with that one |
//! | 4 to 11 | | a pseudo-random mix, which is different for each value |
//! | 12 | | two that must abort, and then a mix |
//!
//! 1. Read A, append to A twice, and read A again. This upgrades a lock.
//! 2. Add 1 to N, append to B, read B, and append to A. This writes three keys.
//! 3. Append to A, and subtract 1 from N. This aborts if N would fall below 0.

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
    /// In a simulation, the random transactions of a workload, which replace the planned ones.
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

/// The keys A and B. In a cluster of two or more nodes, they belong to different nodes.
const KEYS: [Key; 2] = [1, 2];
/// The key N, which belongs to a third node if there is one.
const NUMBER_KEY: Key = 3;

// Values of the setting `KINDS`, as in the table at the top.
const ONE_KIND: u8 = 0;
const UPGRADING_FIRST: u8 = 1;
const THREE_KEYS_FIRST: u8 = 2;
const SUBTRACTING_FIRST: u8 = 3;

/// The first value of [`KINDS`] that selects a mix of reads and writes.
const MIXED: u8 = 4;

/// The mix whose first two transactions must abort: one writes a number to a key that has a list,
/// and the other has a sum that overflows.
const DOOMED: u8 = 12;

/// The number that a planned transaction appends, which identifies it.
fn txn_marker(index: usize) -> i64 {
    index as i64 + 1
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

/// Returns an addition to the number, which aborts its transaction if the sum is below `at_least`.
fn add(amount: i64, at_least: Option<i64>) -> Operation {
    Operation::Add {
        key: NUMBER_KEY,
        amount,
        at_least,
    }
}

/// Returns whether the operation subtracts from N, and so may abort its transaction.
fn may_fall_too_low(operation: &Operation) -> bool {
    matches!(operation, Operation::Add { amount: ..0, .. })
}

/// Returns a transaction as varied as those of runs. It reads and writes any keys, and appends to
/// at least one.
fn mixed_txn(mix: u8, index: usize) -> Vec<Operation> {
    // Use the digits of a hash as repeatable random choices: `below(n)` is a number below `n`.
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
    let [key_a, key_b] = KEYS;
    let addition = [add(1, None), add(-1, Some(0)), add(2, Some(1))][below(3)].clone();
    // For each key, choose whether to read it, write it, do both, or leave it alone.
    let mut parts = [append(key_a), append(key_b), addition].map(|write| {
        let read = read(write.key());
        match below(5) {
            0 => vec![],
            1 => vec![read],
            2 => vec![write],
            3 => vec![read, write],
            _ => vec![write.clone(), read, write],
        }
    });
    // Begin with any of the keys.
    parts.rotate_left(below(3));
    let mut operations = parts.concat();
    // Every transaction needs an append, which identifies it.
    if plan_index(&operations).is_none() {
        operations.push(append(KEYS[below(2)]));
    }
    operations
}

/// The nodes that take part in a transaction.
struct Participants {
    /// The owners of all its keys.
    all: BTreeSet<NodeId>,
    /// The owners of the keys that it writes.
    writers: BTreeSet<NodeId>,
}

impl TwoPhaseSystem {
    /// Returns whether the properties about *beliefs* are checked by default. They compare what a
    /// node assumes of another with the truth. A seeded bug often causes a false belief first, and
    /// only later the harm that it is known for. A search ends at its first violation, so it would
    /// never show that harm. With a seeded bug, these properties are therefore checked only if
    /// `--property` names them.
    fn checks_beliefs(&self) -> bool {
        self.bug.is_none()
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
        let [key_a, key_b] = KEYS;
        match (self.kinds(), index) {
            (DOOMED, 0) => vec![append(key_a), Operation::Write { key: key_a, value }],
            (DOOMED, 1) => vec![append(key_b), add(i64::MAX, None), add(i64::MAX, None)],
            (mix @ MIXED.., _) => mixed_txn(mix, index),
            (first_kind @ UPGRADING_FIRST..=SUBTRACTING_FIRST, _) => {
                // The number of the kind in the list at the top.
                let kind = (usize::from(first_kind) - 1 + index) % 3 + 1;
                match kind {
                    1 => vec![read(key_a), append(key_a), append(key_a), read(key_a)],
                    2 => vec![add(1, None), append(key_b), read(key_b), append(key_a)],
                    _ => vec![append(key_a), add(-1, Some(0))],
                }
            }
            (ONE_KIND, _) if self.bounds.setting(Self::settings(), SKEW.name) == 0 => {
                vec![append(key_a), append(key_b)]
            }
            (ONE_KIND, _) => match index % 2 {
                0 => vec![read(key_a), append(key_b)],
                _ => vec![read(key_b), append(key_a)],
            },
        }
    }

    /// Returns the participants of the planned transaction with this index.
    fn participants(&self, index: usize) -> Participants {
        // All nodes agree on the owners of the keys, so any node's configuration will do.
        let config = self.config(NodeId(1));
        let operations = self.transaction(index);
        let owner = |operation: &Operation| config.owner(operation.key());
        let writes = operations.iter().filter(|operation| !operation.is_read());
        Participants {
            all: operations.iter().map(owner).collect(),
            writers: writes.map(owner).collect(),
        }
    }
}

impl ModelSystem for TwoPhaseSystem {
    type Machine = TwoPhase;
    type Operation = Vec<Operation>;
    type Object = StoreSpec;
    type Ghost = Ghost;

    const NAME: &'static str = TwoPhase::NAME;
    const ABOUT: &'static str = TwoPhase::ABOUT;
    /// Promises that the state machine and its properties meet the conditions of all shortcuts by
    /// which a search skips redundant states.
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    /// The number of states that all generated searches (see `bases`) together may use. With this
    /// many, they take less time than the predefined searches.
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

    /// Returns the predefined searches.
    fn profiles() -> Vec<Profile> {
        profiles::profiles()
    }

    /// Returns the minimal searches from which a default check generates further ones, by adding
    /// *features*: kinds of events, or kinds of transactions.
    fn bases() -> Vec<Profile> {
        features::bases()
    }

    fn features() -> Vec<Feature> {
        features::features()
    }

    /// Returns whether a feature has had an effect in this state.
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

    /// Returns the bounds below which a property cannot fail, and is reported as not tested.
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

    /// Plans the writing transactions, and then transactions that read all keys. Each has a client
    /// of its own, so that they may overlap.
    fn plan(&self) -> Vec<ClientOp<Vec<Operation>>> {
        let writes = usize::from(self.bounds.get(Limit::Operations));
        let reads = usize::from(self.bounds.get(Limit::Reads));
        let mut read_all = KEYS.map(read).to_vec();
        read_all.extend((self.kinds() >= MIXED).then(|| read(NUMBER_KEY)));
        let planned = |client: usize| ClientOp {
            client,
            operation: match client < writes {
                true => self.transaction(client),
                false => read_all.clone(),
            },
            read: client >= writes,
            // The reads are invoked in order, and may still overlap. They are all equal, so other
            // orders would add nothing.
            follows: (client > writes).then(|| client - 1),
        };
        (0..writes + reads).map(planned).collect()
    }

    /// Accepts a workload's random transaction for a simulation, if it has only reads and appends.
    /// The appended numbers are replaced with the one that identifies the transaction. The caller
    /// offers the transactions in order, so `index` becomes the position in `adopted`.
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

    /// Forbids a retry while the outcome is unknown. It would be a new transaction, so both
    /// attempts could commit.
    fn may_retry(&self, _: &Vec<Operation>) -> bool {
        false
    }

    /// Returns whether a client begins the transaction again after an abort. The nodes prevent
    /// deadlocks by wait-die, which aborts the younger of two transactions and expects it to try
    /// again. That is safe, because the first attempt cannot commit. But a transaction that
    /// subtracts is not repeated: if N would have fallen too low, it would only abort again.
    fn may_renew(&self, operations: &Vec<Operation>) -> bool {
        !operations.iter().any(may_fall_too_low)
    }

    /// Returns the bound towards which the expiry of a timer counts.
    fn timer_limit(&self, _: Timer) -> Limit {
        Limit::Timers
    }

    /// Records an event in the *ghost*, the model's memory of past votes and decisions, and checks
    /// it.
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

    /// Checks the rules about a single step of a node.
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
        if self.checks_beliefs() {
            all.extend(beliefs::properties());
        }
        all
    }

    /// Returns the properties that are checked only if `--property` names them: those that
    /// two-phase commit is known not to have, and those that `properties` leaves out.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        let mut all = properties::weaknesses();
        if !self.checks_beliefs() {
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
    /// key has a copy, so that takes all nodes. The transactions must also fit the setting `limit`,
    /// because the nodes refuse longer ones.
    fn must_progress(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        let operations_max = self.config(NodeId(1)).operations_max;
        let fits = |index| self.transaction(index).len() <= operations_max;
        core.len() == cluster.size() && (0..self.bounds.get(Limit::Operations).into()).all(fits)
    }

    /// Checks, at the end of a simulation, that no node still takes part in a transaction,
    /// coordinates one, or remembers a commit for other participants.
    fn left_behind(&self, cluster: &Cluster<Self>, _: &[NodeId]) -> Judgement {
        let is_busy = |node: &NodeId| {
            // `believed` returns a node's state in memory.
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
