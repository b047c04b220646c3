//! Detects machines that break their contract, which makes every verdict worthless. The flaw is
//! then reported instead.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Debug;

use parking_lot::Mutex;
use tribunal_machine::{Machine, NodeId};

use crate::checking::check::{CheckError, CheckResult};
use crate::results::growth::truncate;
use crate::state::node::{Host, Node, NodeEffects, Stimulus};

/// The first reactions of a thread are all repeated, later ones only sometimes.
const REPEAT_FIRST: u64 = 1_000;
const REPEAT_EVERY: u64 = 64;

const CHARS_MAX: usize = 160;

static FLAWS: Mutex<BTreeMap<&'static str, String>> = Mutex::new(BTreeMap::new());

/// Does some work with a system, and fails if a flaw is noted meanwhile.
pub(crate) fn fail_on_flaw<T>(system: &'static str, work: impl FnOnce() -> T) -> CheckResult<T> {
    FLAWS.lock().remove(system);
    let result = work();
    flaw_of(system).map_or(Ok(result), |flaw| Err(CheckError::Flaw { system, flaw }))
}

pub(crate) fn flaw_of(system: &str) -> Option<String> {
    FLAWS.lock().get(system).cloned()
}

/// Whether the next reaction of this thread is one to repeat.
pub(crate) fn is_repeat_due() -> bool {
    thread_local! {
        static COUNT: Cell<u64> = const { Cell::new(0) };
    }
    let count = COUNT.get();
    COUNT.set(count + 1);
    count < REPEAT_FIRST || count.is_multiple_of(REPEAT_EVERY)
}

/// Repeats a reaction and notes a difference: a machine must be a function of its inputs.
pub(crate) fn repeat_reaction<M: Machine>(
    system: &'static str,
    (id, node): (NodeId, &Node<M>),
    stimulus: &Stimulus<M>,
    host: Host<'_, M>,
    (became, first): (&Node<M>, &NodeEffects<M>),
) {
    let second = node.react(stimulus, host);
    let two_ways = match () {
        () if first.left != second.left => contrast("sent", &first.left, &second.left),
        () if first.timers != second.timers => {
            contrast("set its timers by", &first.timers, &second.timers)
        }
        () if *became != second.node => contrast("became", became, &second.node),
        () => return,
    };
    let cause = match stimulus {
        Stimulus::Input(input) => format!("{input:?}"),
        other => format!("{other:?}"),
    };
    report_flaw(system, || {
        format!(
            "{id} is not deterministic. Given {}, it once {two_ways}. A state machine must always react \
             to the same input in the same way: use no clock, no random numbers, and no HashMap or \
             HashSet, whose order changes (use BTreeMap and BTreeSet)",
            truncate(&cause, CHARS_MAX)
        )
    });
}

/// Notes a flaw, which ends the search. Only the first one is reported.
pub fn report_flaw(system: &'static str, flaw: impl FnOnce() -> String) {
    FLAWS.lock().entry(system).or_insert_with(flaw);
}

/// Describes two different reactions, beginning shortly before their difference.
pub fn contrast(verb: &str, one: &impl Debug, other: &impl Debug) -> String {
    let (one, other) = (format!("{one:?}"), format!("{other:?}"));
    // Skip the common beginning.
    let same = one.chars().zip(other.chars());
    let same = same.take_while(|(a, b)| a == b).count();
    let skipped = same.saturating_sub(40);
    let from = |text: &str| {
        let rest: String = text.chars().skip(skipped).collect();
        let before = if skipped > 0 { "…" } else { "" };
        format!("{before}{}", truncate(&rest, CHARS_MAX))
    };
    format!("{verb} {}, and another time {}", from(&one), from(&other))
}
