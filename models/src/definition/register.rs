//! Shared parts of the models of Raft, Paxos and Zab, which all replicate the same key-value store.
//! Their clients use one key as a register.
//!
//! Each of the three implements `ModelSystem`, and delegates the methods about clients to the
//! functions here. Most have the name of the method that they serve.
//!
//! The *plan* is the fixed list of operations that the clients of a search perform. All use the
//! same key, so that they conflict. Each operation has its own client, so that all can overlap. If
//! commands may be retried, each also has its own *session*, by which the store recognises a retry.
//! The sessions are open from the start.

use std::ops::RangeInclusive;

use tribunal_checker::specification::{Register, RegisterCall, RegisterReturn};
use tribunal_histories::Value;
use tribunal_machine::object::{Answer, Call, Operation, SessionId, Store, Ticket};
use tribunal_machine::{Machine, NodeId, Outcome};

use crate::definition::bounds::{Bounds, Limit};
use crate::definition::object::Object;
use crate::definition::system::{
    Check, ClientOp, Goal, Growth, Judgement, ModelSystem, Property, Response, WorkloadOp,
};
use crate::state::cluster::Cluster;

/// The key that all clients use.
pub const KEY: u64 = 1;

/// Returns the reason to refuse automatic compaction every `after` decisions (0 for never).
/// Compaction would never end if the node kept at least that many.
pub fn refuses_compaction(after: u8, keep: u8) -> Option<String> {
    (after > 0 && keep >= after)
        .then(|| format!("expected keep to be less than compact-after, found {keep} and {after}"))
}

/// Returns what may grow in a node that compacts its log every `after` decisions (0 for never). A
/// simulation repeats operations, and reports any other growth as a leak.
///
/// The register has one value, so only the log can grow. With frequent compactions, even the log
/// stays small. With rare ones, a simulation may end before it sees the log shrink, and would
/// report a false leak. `Growth::Recoverable` prevents that: it allows the growth of anything that
/// a restart would recover from the disk, such as the log.
pub fn growth(after: u8) -> Growth {
    // A simulation must see the log shrink several times.
    const OFTEN: RangeInclusive<u8> = 1..=16;
    if OFTEN.contains(&after) {
        Growth::Nothing
    } else {
        Growth::Recoverable
    }
}

/// The number of client sessions: one per operation if retries are allowed.
pub fn sessions_used(bounds: &Bounds) -> u64 {
    match bounds.get(Limit::Retries) {
        0 => 0,
        _ => u64::from(bounds.get(Limit::Operations)),
    }
}

/// Plans a write of 1, a cas from 1 to 2, a write of 3, a cas from 3 to 4, …, then the reads. Each
/// value shows which operations took effect before it.
pub fn plan(bounds: &Bounds) -> Vec<ClientOp<Operation>> {
    let changes = (1..=i64::from(bounds.get(Limit::Operations))).map(|value| {
        let operation = match value % 2 {
            1 => Operation::Write { key: KEY, value },
            _ => Operation::Cas {
                key: KEY,
                from: Some(value - 1),
                to: value,
            },
        };
        let follows_previous = false;
        (operation, follows_previous)
    });
    plan_with_reads(bounds, changes)
}

/// Plans a write of 1, a write of 2, …, then the reads.
///
/// The writes are invoked in this order, though they may still overlap. That saves states and loses
/// nothing. Values are only compared with those that reads return, so a path that invokes the write
/// of 2 first is just another path with the values 1 and 2 swapped.
pub fn plan_of_writes(bounds: &Bounds) -> Vec<ClientOp<Operation>> {
    let values = 1..=i64::from(bounds.get(Limit::Operations));
    let writes = values.map(|value| (Operation::Write { key: KEY, value }, value > 1));
    plan_with_reads(bounds, writes)
}

/// Plans the changes and then the reads, each with its own client. Each change comes with a flag,
/// `follows_previous`, which is true if it must be invoked after the previous change.
fn plan_with_reads(
    bounds: &Bounds,
    changes: impl Iterator<Item = (Operation, bool)>,
) -> Vec<ClientOp<Operation>> {
    let change = |(operation, follows_previous)| {
        let is_read = false;
        (operation, is_read, follows_previous)
    };
    // All reads are equal, so one order of invoking them is enough.
    let read = |index| {
        let (is_read, follows_previous) = (true, index > 0);
        (Operation::Read { key: KEY }, is_read, follows_previous)
    };
    let reads = (0..bounds.get(Limit::Reads)).map(read);

    let plan = changes.map(change).chain(reads).enumerate();
    plan.map(
        |(client, (operation, is_read, follows_previous))| ClientOp {
            client,
            operation,
            read: is_read,
            follows: follows_previous.then(|| client - 1),
        },
    )
    .collect()
}

/// Converts a random operation of the workload `register` into an operation on the one key. A
/// simulation may use these in place of the plan.
pub fn adopt(generated: &WorkloadOp) -> Option<Operation> {
    let number = |value: &Value| match value {
        Value::Int(number) => Some(*number),
        _ => None,
    };
    let key = KEY;
    match (&*generated.f, &generated.value) {
        ("read", _) => Some(Operation::Read { key }),
        ("write", Value::Int(value)) => Some(Operation::Write { key, value: *value }),
        ("cas", Value::List(pair)) => {
            let (from, to) = (number(pair.first()?), number(pair.last()?)?);
            Some(Operation::Cas { key, from, to })
        }
        _ => None,
    }
}

/// Checks that no work is left after the faults have ended. The nodes in `core` are up and
/// connected, and the others are cut off.
///
/// One node of the core must lead, and each member in the core must have applied as much of the log
/// as that leader. `has_check_quorum` is true if the protocol makes a leader without a quorum step
/// down. No node outside the core may then still lead.
pub fn left_behind<S: ModelSystem>(
    system: &S,
    cluster: &Cluster<S>,
    core: &[NodeId],
    has_check_quorum: bool,
) -> Judgement {
    // Nothing is promised for this core, for example because it is a minority.
    if !system.must_progress(cluster, core) {
        return Ok(());
    }

    // `believed` is the node's memory, even if some of it is not on disk yet. A view summarises
    // that memory, and `brief_view` is a cheaper one without the members.
    let view = |node: NodeId| system.brief_view(node, cluster.believed(node));
    let leaders = core.iter().copied().filter(|node| view(*node).leads);
    // If several nodes think that they lead, take the one with the highest epoch.
    let leader = leaders.max_by_key(|node| (view(*node).epoch, *node));
    let leader = leader.ok_or("none of them leads")?;

    let leader_view = cluster.believed(leader).view(&system.config(leader));
    let is_member = |node: &NodeId| {
        let members = leader_view.members.as_ref();
        members.is_none_or(|it| it.voters.contains(node) || it.learners.contains(node))
    };
    let mut inside = cluster.nodes().filter(|node| core.contains(node));
    if let Some(node) =
        inside.find(|node| is_member(node) && view(*node).applied != leader_view.applied)
    {
        return Err(format!("{node} has not caught up with its leader {leader}"));
    }

    let mut outside = cluster.nodes().filter(|node| !core.contains(node));
    match outside.find(|node| has_check_quorum && view(*node).leads) {
        Some(node) => Err(format!("{node}, which is cut off, still acts as a leader")),
        None => Ok(()),
    }
}

/// The call of the planned operation `index`, with its *ticket*: the session and serial number by
/// which the store recognises a retry.
pub fn call(bounds: &Bounds, index: usize, operation: &Operation) -> Call {
    let ticket = (sessions_used(bounds) > 0).then(|| Ticket {
        session: SessionId(index as u64 + 1),
        serial: 1,
    });
    Call::Execute {
        ticket,
        operation: operation.clone(),
    }
}

/// Describes a command of the log in a few words.
pub fn describe_call(call: &Call) -> String {
    match call {
        // This call registers a client's session. It has nothing to do with the register.
        Call::Register => "register".to_owned(),
        Call::Other(_) => "something else".to_owned(),
        Call::Execute { operation, .. } => match operation {
            Operation::Read { .. } => "read".to_owned(),
            Operation::Write { value, .. } => format!("write {value}"),
            Operation::Cas { from, to, .. } => {
                let from = from.map_or("nothing".to_owned(), |from| from.to_string());
                format!("cas {from} to {to}")
            }
        },
    }
}

/// The value of the register in a node's store, or `nil`.
pub fn describe_value(store: &Store) -> String {
    let value = store.read(KEY);
    value.map_or("nil".to_owned(), |value| value.to_string())
}

/// The call of an operation that is never retried, and so needs no ticket.
pub fn unticketed(operation: &Operation) -> Call {
    Call::Execute {
        ticket: None,
        operation: operation.clone(),
    }
}

/// The call of a planned operation in a system whose reads can be in the log. A read needs no
/// ticket, because it changes nothing even if it is executed twice.
pub fn logged_call(bounds: &Bounds, index: usize, operation: &Operation) -> Call {
    match operation {
        Operation::Read { .. } => unticketed(operation),
        _ => call(bounds, index, operation),
    }
}

/// A response that contains an answer of the object.
pub trait HasAnswer {
    /// The answer.
    fn answer(&self) -> &Answer;
}

impl HasAnswer for Answer {
    fn answer(&self) -> &Answer {
        self
    }
}

/// Interprets an answer for the client. Two answers make the outcome unknown, because the store
/// cannot say what an earlier attempt of the call did. With `NoSession`, the store does not know
/// the session. With `Superseded`, it remembers only the response to a later call of the session.
pub fn outcome<R: HasAnswer>(outcome: Outcome<R>) -> Outcome<R> {
    let is_gone = matches!(
        &outcome,
        Outcome::Ok(response)
            if matches!(response.answer(), Answer::NoSession | Answer::Superseded)
    );
    match is_gone {
        true => Outcome::Unknown("the session has ended".into()),
        false => outcome,
    }
}

/// A register: the one key of the store.
#[derive(Clone, Copy, Debug)]
pub enum OneKey {}

impl<S> Object<S> for OneKey
where
    S: ModelSystem<Operation = Operation>,
    S::Machine: Machine<Response: HasAnswer>,
{
    type Specification = Register<Option<i64>>;

    fn specification() -> Self::Specification {
        Register { initial: None }
    }

    fn call(_: &S, operation: &Operation) -> Option<RegisterCall<Option<i64>>> {
        Some(match *operation {
            Operation::Read { .. } => RegisterCall::Read,
            Operation::Write { value, .. } => RegisterCall::Write(Some(value)),
            Operation::Cas { from, to, .. } => RegisterCall::Cas { from, to: Some(to) },
        })
    }

    fn returned(response: &Response<S>) -> RegisterReturn<Option<i64>> {
        match *response.answer() {
            Answer::Value(value) => RegisterReturn::Value(value),
            Answer::Mismatch | Answer::Missing => RegisterReturn::Mismatch,
            _ => RegisterReturn::Done,
        }
    }
}

/// The property that replicas agree.
pub const REPLICA_AGREEMENT: &str = "Replica Agreement";

/// Returns the properties that replicas agree and that clients see a consistent register.
pub fn properties<S: ModelSystem>() -> [Property<S>; 3] {
    [
        Property {
            name: REPLICA_AGREEMENT,
            about: "nodes that have applied the same part of the log hold the same data",
            check: Check::Pair(replica_agreement),
        },
        Property {
            name: "Fail Means Never",
            about: "an operation that was reported as failed never takes effect",
            check: Check::FailMeansNever,
        },
        Property {
            name: "Linearizability",
            about: "the clients' operations are linearizable, as on a single register",
            check: Check::Linearizable,
        },
    ]
}

fn replica_agreement<S: ModelSystem>(
    system: &S,
    cluster: &Cluster<S>,
    one: NodeId,
    other: NodeId,
) -> Judgement {
    // `shown` hides a node whose outputs still wait for its disk. Nobody has seen its state yet,
    // and a crash could undo it.
    let (Some(left), Some(right)) = (cluster.shown(one), cluster.shown(other)) else {
        return Ok(());
    };
    let (left, right) = (
        system.brief_view(one, left),
        system.brief_view(other, right),
    );
    if left.applied == right.applied && left.digest != right.digest {
        return Err(format!(
            "{one} and {other} have both applied everything up to {}, but their objects differ",
            left.applied
        ));
    }
    Ok(())
}

/// Returns the goals that an operation commits and that a read is answered.
pub fn goals<S>() -> [Goal<S>; 2]
where
    S: ModelSystem,
    S::Machine: Machine<Response: HasAnswer>,
{
    [
        Goal {
            name: "an operation commits",
            about: "a client learns that its command took effect",
            needs: &[(Limit::Elections, 1), (Limit::Operations, 1)],
            reached: |_, cluster| any_result(cluster, |answer| *answer == Answer::Done),
        },
        Goal {
            name: "a read is answered",
            about: "a client receives the value of a key",
            needs: &[(Limit::Elections, 1), (Limit::Reads, 1)],
            reached: |_, cluster| any_result(cluster, |answer| matches!(answer, Answer::Value(_))),
        },
    ]
}

/// Returns whether any client has received an answer that satisfies `fits`.
fn any_result<S>(cluster: &Cluster<S>, fits: impl Fn(&Answer) -> bool) -> bool
where
    S: ModelSystem,
    S::Machine: Machine<Response: HasAnswer>,
{
    (0..cluster.operations().len()).any(|index| {
        cluster
            .result(index)
            .is_some_and(|response| fits(response.answer()))
    })
}

#[doc(hidden)] // former names
pub use self::HasAnswer as Answered;
