//! The property of a single step.

use crate::Paxos;

use tribunal_machine::machine::NodeId;
use tribunal_search::system::Violation;

/// Nothing Goes Back: promises, decisions and compacted slots of a running node only grow.
pub(super) fn judge(node: NodeId, before: &Paxos, after: &Paxos) -> Option<Violation> {
    let (old, new) = (before.promised(), after.promised());
    let slots = |paxos: &Paxos| [paxos.decided(), paxos.snapshot().head, paxos.log().base()];
    let mut pairs = slots(before).into_iter().zip(slots(after));
    let why = if new < old {
        format!("{node} has promised {old}, but went back to {new}")
    } else {
        let (old, new) = pairs.find(|(old, new)| new < old)?;
        format!("{node} knew all decisions up to slot {old}, but went back to slot {new}")
    };
    Some(Violation::new("Nothing Goes Back", why))
}
