//! The names of the nodes that this process runs: `n1`, or `app-1` in a system of several services.
//!
//! A name is needed wherever a node is printed or parsed, including `Display` and `serde`, which
//! take no context. So the names are global. A process runs one system at a time, and the command
//! that runs it *declares* its names. While a plan is being built, it only *lends* names to its own
//! thread. Code that reads saved runs takes the names from their files.

use std::cell::RefCell;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::stack::Stack;
use crate::system::NodeNumber;

static DECLARED: RwLock<Option<Arc<Stack>>> = RwLock::new(None);

thread_local! {
    /// The names of each active [`with_names`], innermost last. They hide the declared names.
    static LENT: RefCell<Vec<Option<Arc<Stack>>>> = const { RefCell::new(Vec::new()) };
}

/// A guard that removes the lent names when it is dropped, even in a panic.
struct Loan;

impl Drop for Loan {
    fn drop(&mut self) {
        LENT.with_borrow_mut(Vec::pop);
    }
}

/// Like [`declare`], but only for the duration of `work`, and only on this thread.
pub fn with_names<T>(stack: Option<Arc<Stack>>, work: impl FnOnce() -> T) -> T {
    LENT.with_borrow_mut(|lent| lent.push(stack));
    let _loan = Loan;
    work()
}

/// Names the nodes after these services for the whole process. With `None`, the names are `n1`,
/// `n2` and so on.
pub fn declare(stack: Option<Arc<Stack>>) {
    *DECLARED.write() = stack;
}

/// The services that name the nodes: the last that were lent to this thread, or else the declared
/// services.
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
    // `parse` would also accept `n+1` and `n01`.
    let plain = digits.bytes().all(|byte| byte.is_ascii_digit()) && !digits.starts_with('0');
    digits.parse().ok().filter(|_| plain)
}

fn name_in_stack(node: NodeNumber) -> Option<String> {
    declared_stack()?.name_of(node)
}
