//! Extracts from a history the responses in which nodes list the nodes that they suspect.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_histories::{Event, Kind, Process, Value};
use tribunal_nemesis::parse_node;

/// One response of a node, with the times of its request and its arrival in nanoseconds.
#[derive(Clone, Debug)]
pub struct NodeReply {
    pub sent_ns: u64,
    pub done_ns: u64,
    pub suspects: BTreeSet<u8>,
}

/// The responses of each node, in order.
pub type Replies = BTreeMap<u8, Vec<NodeReply>>;

pub fn replies(events: &[Event]) -> Replies {
    let mut asked: BTreeMap<u64, u64> = BTreeMap::new();
    let mut answers = Replies::new();
    for event in events {
        let Process::Client(process) = event.process else {
            continue;
        };
        if event.kind == Kind::Invoke {
            asked.insert(process, event.time);
            continue;
        }

        let (Kind::Ok, Some(asked)) = (event.kind, asked.get(&process)) else {
            continue;
        };
        // The key of such a request is the node that is asked.
        let node = event.key.as_ref().and_then(node_number);
        if let (Some(node), Value::List(names)) = (node, &event.value) {
            answers.entry(node).or_default().push(NodeReply {
                sent_ns: *asked,
                done_ns: event.time,
                suspects: names.iter().filter_map(node_number).collect(),
            });
        }
    }
    answers
}

fn node_number(name: &Value) -> Option<u8> {
    match name {
        Value::Text(name) => parse_node(name),
        _ => None,
    }
}
