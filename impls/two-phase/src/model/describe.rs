//! Describes nodes and messages in words, for the steps of a counterexample and for `explore`.

use tribunal_search::card::NodeCard;

use crate::{
    CoordinatorState, Durable, Message, OpResult, Operation, ParticipantState, TwoPhase, Value,
    Vote,
};

pub(super) fn node(machine: &TwoPhase, durable: &Durable) -> String {
    facts(machine, durable).join("; ")
}

/// Returns the card that `explore` draws for a node. Transactions come and go, so the rows have no
/// fixed names.
pub(super) fn card(machine: &TwoPhase, durable: &Durable) -> NodeCard {
    let mut card = NodeCard::default();
    for fact in facts(machine, durable) {
        card.add_field("", fact);
    }
    card
}

fn facts(machine: &TwoPhase, durable: &Durable) -> Vec<String> {
    let mut parts = vec![format!("life {}", machine.incarnation())];
    for (txn, coordinated) in machine.coordinated() {
        parts.push(match coordinated {
            CoordinatorState::Executing { executed, .. } => {
                format!("coordinates {txn}: executed by {:?}", executed.keys())
            }
            CoordinatorState::Voting { awaited, .. } => {
                format!("coordinates {txn}: awaits the votes of {awaited:?}")
            }
            CoordinatorState::Committed { unacked, .. } => {
                format!("has committed {txn}: unacknowledged by {unacked:?}")
            }
        });
    }
    for (txn, participation) in machine.participations() {
        let stage = match participation {
            ParticipantState::Waiting { .. } => "waits for locks",
            ParticipantState::Executed { .. } => "has executed",
            ParticipantState::Prepared(_) => "is prepared",
        };
        parts.push(format!("{stage}: {txn}"));
    }
    if !machine.remembered().is_empty() {
        parts.push(format!("remembers {:?}", machine.remembered()));
    }
    let store = machine.store().values();
    parts.extend(store.map(|(key, value)| format!("{key} = {}", value_text(Some(value)))));
    if !durable.prepared.is_empty() {
        parts.push(format!("on disk prepared {:?}", durable.prepared.keys()));
    }
    parts
}

fn value_text(value: Option<&Value>) -> String {
    match value {
        None => "nothing".to_owned(),
        Some(Value::Number(number)) => number.to_string(),
        Some(Value::List(list)) => format!("{list:?}"),
    }
}

pub(super) fn message(message: &Message) -> String {
    match message {
        Message::Execute { txn, operations } => {
            format!("Execute {txn}: {}", self::operations(operations))
        }
        Message::Executed {
            txn,
            execution,
            seen,
        } => {
            let saw = seen.iter().filter_map(|seen| match seen {
                OpResult::Done => None,
                OpResult::Value(value) => Some(value_text(value.as_ref())),
            });
            let saw: Vec<_> = saw.collect();
            match saw.is_empty() {
                true => format!("Executed {txn} as {execution:?}"),
                false => format!("Executed {txn} as {execution:?}, saw {}", saw.join(", ")),
            }
        }
        Message::Refused { txn, reason } => format!("Refused {txn}: {reason}"),
        Message::Prepare { txn, execution, .. } => {
            format!("Prepare {txn}, execution {execution:?}")
        }
        Message::Voted { txn, vote } => match vote {
            Vote::Yes => format!("Voted yes on {txn}"),
            Vote::ReadOnly => format!("Voted read only on {txn}"),
            Vote::No => format!("Voted no on {txn}"),
        },
        Message::Decided { txn, commit: true } => format!("Commit {txn}"),
        Message::Decided { txn, commit: false } => format!("Abort {txn}"),
        Message::Acked { txn } => format!("Acked {txn}"),
        Message::Settled { txn } => format!("Settled {txn}"),
        Message::Inquire { txn } => format!("Inquire {txn}"),
    }
}

pub(super) fn operations(operations: &[Operation]) -> String {
    let words = operations.iter().map(|operation| match operation {
        Operation::Read { key } => format!("read {key}"),
        Operation::Write { key, value } => format!("write {value} to {key}"),
        Operation::Append { key, value } => format!("append {value} to {key}"),
        Operation::Add { key, amount, .. } => format!("add {amount} to {key}"),
    });
    words.collect::<Vec<_>>().join(", ")
}
