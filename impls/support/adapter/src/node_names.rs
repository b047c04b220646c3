//! The names of the nodes that this process runs: `n1`, or `app-1` in a system of several services.
//!
//! A name is needed wherever a node is printed or parsed, also in `Display` and `serde`, which take
//! no context. A process runs one system at a time, so the command that runs it declares its names.
//! A plan only lends them to its own thread while it is built. Code that reads saved runs takes the
//! names from their files.

use std::cell::RefCell;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::stack::Stack;
use crate::system::NodeNumber;

static DECLARED: RwLock<Option<Arc<Stack>>> = RwLock::new(None);

thread_local! {
    /// The names of the innermost [`with_names`], which hide the declared ones.
    static LENT: RefCell<Vec<Option<Arc<Stack>>>> = const { RefCell::new(Vec::new()) };
}

/// Takes lent names back, also in a panic.
struct Loan;

impl Drop for Loan {
    fn drop(&mut self) {
        LENT.with_borrow_mut(Vec::pop);
    }
}

/// Like [`declare`], for this work on this thread only.
pub fn with_names<T>(stack: Option<Arc<Stack>>, work: impl FnOnce() -> T) -> T {
    LENT.with_borrow_mut(|lent| lent.push(stack));
    let _loan = Loan;
    work()
}

/// Names the nodes after these services from now on, or else `n1`, `n2` and so on.
pub fn declare(stack: Option<Arc<Stack>>) {
    *DECLARED.write() = stack;
}

/// The services that were lent or declared last.
pub fn declared_stack() -> Option<Arc<Stack>> {
    let lent = LENT.with_borrow(|lent| lent.last().cloned());
    lent.unwrap_or_else(|| DECLARED.read().clone())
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
    if let Some(stack) = declared_stack() {
        return stack.node(name);
    }

    let digits = name.strip_prefix('n')?;
    let plain = digits.bytes().all(|byte| byte.is_ascii_digit()) && !digits.starts_with('0');
    digits.parse().ok().filter(|_| plain)
}

fn name_in_stack(node: NodeNumber) -> Option<String> {
    declared_stack()?.name_of(node)
}
