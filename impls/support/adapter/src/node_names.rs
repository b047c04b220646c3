//! The names of the nodes that this process runs: `n1`, or `app-1` in a system of several services.
//!
//! A name is needed wherever a node is printed or parsed, also in `Display` and `serde`, which take
//! no context. A process runs one system at a time, so its plan declares the names once, as it
//! declares the system's own faults. Code that reads saved runs takes the names from their files.

use std::sync::Arc;

use parking_lot::RwLock;

use crate::stack::Stack;
use crate::system::NodeNumber;

static DECLARED: RwLock<Option<Arc<Stack>>> = RwLock::new(None);

/// Names the nodes after these services from now on, or else `n1`, `n2` and so on.
pub fn declare(stack: Option<Arc<Stack>>) {
    *DECLARED.write() = stack;
}

/// The services that were declared last.
pub fn declared_stack() -> Option<Arc<Stack>> {
    DECLARED.read().clone()
}

/// The name of a node in histories and reports.
pub fn node_name(node: NodeNumber) -> String {
    name_in_stack(node).unwrap_or_else(|| format!("n{node}"))
}

/// The name of a node's folder within `nodes/`.
pub fn folder_name(node: NodeNumber) -> String {
    name_in_stack(node).unwrap_or_else(|| node.to_string())
}

/// Parses the name of a node, such as `n1`.
pub fn parse_node(name: &str) -> Option<NodeNumber> {
    if let Some(stack) = &*DECLARED.read() {
        return stack.node(name);
    }

    let digits = name.strip_prefix('n')?;
    let plain = digits.bytes().all(|byte| byte.is_ascii_digit()) && !digits.starts_with('0');
    digits.parse().ok().filter(|_| plain)
}

fn name_in_stack(node: NodeNumber) -> Option<String> {
    DECLARED.read().as_ref()?.name_of(node)
}
