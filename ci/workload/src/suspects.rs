//! The workload of failure detectors. It asks every node again and again which nodes it suspects.
//! Workers are assigned to the nodes in turn, so that all nodes are asked equally often.

use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};
use tribunal_runtime::client::SUSPECTS;

use super::{Workload, op};

pub struct Suspects {
    pub nodes: u8,
}

/// The query for the node at this index, from 0.
fn query(index: usize, nodes: u8) -> Invocation {
    let node = 1 + index % usize::from(nodes.max(1));
    op(SUSPECTS, Value::Text(format!("n{node}")), Value::Null)
}

impl Workload for Suspects {
    fn next(&mut self, worker: usize) -> Invocation {
        query(worker, self.nodes)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let places = 0..usize::from(self.nodes);
        places.map(|index| query(index, self.nodes)).collect()
    }

    fn is_at_rest(&self, completion: &Completion) -> bool {
        *completion == Completion::Ok(Value::List(Vec::new()))
    }

    fn probe(&self) -> Invocation {
        query(0, self.nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_is_asked_as_often_as_any_other() {
        let mut suspects = Suspects { nodes: 3 };
        let keys: Vec<Value> = (0..6).map(|worker| suspects.next(worker).key).collect();
        let names = ["n1", "n2", "n3", "n1", "n2", "n3"].map(|name| Value::Text(name.to_owned()));
        assert_eq!(keys, names);
        assert_eq!(suspects.final_reads().len(), 3);
    }

    #[test]
    fn a_node_is_at_rest_when_it_suspects_no_node() {
        let suspects = Suspects { nodes: 3 };
        let told = |names: Vec<Value>| Completion::Ok(Value::List(names));
        assert!(suspects.is_at_rest(&told(Vec::new())));
        assert!(!suspects.is_at_rest(&told(vec![Value::Text("n2".to_owned())])));
    }
}
