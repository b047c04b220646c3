//! Sends administrative and status requests to the built-in servers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value as Json, json};
use tribunal_machine::NodeId;

use crate::adapter::{
    Administration, ClientError, CrashPlace, Members, NodeNumber, NodePlan, NodeStatus,
    Transactions,
};
use crate::client::Connection;
use crate::service::Body;

pub(super) async fn ask_status(plan: &NodePlan) -> Result<NodeStatus, ClientError> {
    let reply = call(plan, json!({ "type": "status" })).await?;
    let number = |field: &str| {
        let found = reply.get(field).and_then(Json::as_u64);
        found.ok_or_else(|| ClientError::Protocol(format!("expected a number in `{field}`")))
    };
    Ok(NodeStatus {
        epoch: number("epoch")?,
        leads: reply.get("leads").and_then(Json::as_bool).unwrap_or(false),
        applied: number("applied")?,
        digest: reply.get("digest").and_then(Json::as_u64),
        compacted: number("compacted")?,
        members: reply.get("members").map(parse_members).transpose()?,
        transactions: reply.get("transactions").map(parse_txns).transpose()?,
        led_for: number("led_ms").ok().map(Duration::from_millis),
        time_of_day: number("time_of_day_ms").ok().map(Duration::from_millis),
    })
}

/// Checks that a node has nothing to repair. Fails while the node repairs damaged data, or holds
/// data that no other node has. Damage to another disk could then destroy the last copy.
pub(super) async fn ask_repaired(plan: &NodePlan) -> Result<(), ClientError> {
    let status = call(plan, json!({ "type": "status" })).await?;
    let why = "data is being repaired, or no other node has it";
    match status.contains_key("repairs") {
        true => Err(ClientError::NotReady(why.to_owned())),
        false => Ok(()),
    }
}

/// Sets the place where a node should crash, or removes it.
pub(super) async fn ask_crash(
    plan: &NodePlan,
    place: Option<CrashPlace<'_>>,
) -> Result<(), ClientError> {
    let mut body = json!({ "type": "crash_at" });
    // The node crashes after the output `after`, counted up to `ordinal`. `of` restricts the count
    // to one kind of message or record.
    if let Some(CrashPlace { after, of, ordinal }) = place {
        (body["after"], body["ordinal"]) = (after.into(), ordinal.into());
        if let Some(of) = of {
            body["of"] = of.into();
        }
    }
    call_checked(plan, body).await
}

pub(super) async fn administer(
    plan: &NodePlan,
    request: Administration,
) -> Result<(), ClientError> {
    let reconfigure = |change: &str, node| json!({ "type": "reconfigure", "change": change, "node": node_name(node) });
    let body = match request {
        Administration::Compact => json!({ "type": "compact" }),
        Administration::Transfer(to) => json!({ "type": "transfer", "to": node_name(to) }),
        Administration::Remove(node) => reconfigure("remove", node),
        Administration::Add(node) => {
            // Adding takes two requests: the node first becomes a learner, and is then promoted.
            // Each call sends only the next request, so the caller must repeat it.
            let members = ask_status(plan).await?.members.unwrap_or_default();
            if members.voters.contains(&node) {
                return Ok(());
            }
            match members.learners.contains(&node) {
                true => reconfigure("promote", node),
                false => reconfigure("add-learner", node),
            }
        }
    };
    call_checked(plan, body).await
}

async fn call_checked(plan: &NodePlan, body: Json) -> Result<(), ClientError> {
    let reply = call(plan, body).await?;
    let text = |field| reply.get(field).and_then(Json::as_str).unwrap_or_default();
    match text("type") {
        "error" => Err(ClientError::Refused(text("text").to_owned())),
        _ => Ok(()),
    }
}

async fn call(plan: &NodePlan, body: Json) -> Result<Body, ClientError> {
    let Json::Object(body) = body else {
        return Err(ClientError::Protocol("a body is an object".to_owned()));
    };
    let mut connection = Connection::open(plan.client_listen).await?;
    connection.ask(&node_name(plan.node), body).await
}

fn node_name(node: NodeNumber) -> String {
    NodeId(node).to_string()
}

fn parse_members(json: &Json) -> Result<Members, ClientError> {
    let expected = || ClientError::Protocol("expected names of nodes in `members`".to_owned());
    let nodes = |field: &str| {
        let names = json.get(field).and_then(Json::as_array);
        let nodes = names.ok_or_else(expected)?.iter().map(|name| {
            let node = name.as_str().and_then(NodeId::named);
            node.map(|node| node.0).ok_or_else(expected)
        });
        nodes.collect::<Result<BTreeSet<NodeNumber>, ClientError>>()
    };
    Ok(Members {
        voters: nodes("voters")?,
        learners: nodes("learners")?,
        is_changing: json.get("changing").and_then(Json::as_bool) == Some(true),
    })
}

fn parse_txns(json: &Json) -> Result<Transactions, ClientError> {
    let expected =
        || ClientError::Protocol("expected numbers and names in `transactions`".to_owned());
    let in_doubt = json.get("in_doubt").and_then(Json::as_object);
    let mut coordinators = BTreeMap::new();
    for (name, coordinator) in in_doubt.ok_or_else(expected)? {
        let coordinator = coordinator.as_str().and_then(NodeId::named);
        coordinators.insert(name.clone(), coordinator.ok_or_else(expected)?.0);
    }
    let undecided = json.get("undecided").and_then(Json::as_u64);
    Ok(Transactions {
        undecided: undecided.ok_or_else(expected)?,
        in_doubt: coordinators,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read_by_their_names() {
        let json = json!({ "voters": ["n1", "n3"], "learners": ["n2"], "changing": true });
        let expected = Members {
            voters: BTreeSet::from([1, 3]),
            learners: BTreeSet::from([2]),
            is_changing: true,
        };
        assert_eq!(parse_members(&json).unwrap(), expected);
        assert!(parse_members(&json!({ "voters": ["3"], "learners": [] })).is_err());
        assert!(parse_members(&json!({ "voters": ["n3"] })).is_err());
    }

    #[test]
    fn transactions_are_read_with_their_coordinators() {
        let json = json!({ "undecided": 2, "in_doubt": { "7.n3.1": "n3" } });
        let expected = Transactions {
            undecided: 2,
            in_doubt: BTreeMap::from([("7.n3.1".to_owned(), 3)]),
        };
        assert_eq!(parse_txns(&json).unwrap(), expected);
        assert!(parse_txns(&json!({ "undecided": 2 })).is_err());
        assert!(parse_txns(&json!({ "undecided": 2, "in_doubt": { "7.n3.1": 3 } })).is_err());
    }
}
