//! Detects state machines that break the rules on which a search relies, above all that the same
//! input always has the same result. Such a *flaw* makes every verdict worthless, so it is reported
//! instead of a verdict.

use std::cell::Cell;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tribunal_machine::{Machine, NodeId};

use crate::checking::check::{CheckError, CheckResult};
use crate::checking::handlers::Version;
use crate::results::growth::truncate;
use crate::state::node::{Cause, Host, Node, NodeEffects, Stimulus};

/// The number of a thread's first reactions that are all repeated. A *reaction* is the result of
/// one input to one node. Later, one in `REPEAT_EVERY` is repeated.
const REPEAT_FIRST: u64 = 1_000;
const REPEAT_EVERY: u64 = 64;

const CHARS_MAX: usize = 160;

/// The watches of the running searches and simulations. Tests run several at once, so the flaw of a
/// seeded bug must neither end a search of another version nor be cleared by such a search.
static WATCHES: Mutex<Vec<Weak<FlawWatch>>> = Mutex::new(Vec::new());

/// Receives the first flaw that is reported for one version (a system with its seeded bug) while
/// the watch lives.
pub(crate) struct FlawWatch {
    version: Version,
    flaw: OnceLock<String>,
}

impl FlawWatch {
    pub(crate) fn begin(version: Version) -> Arc<FlawWatch> {
        let flaw = OnceLock::new();
        let watch = Arc::new(FlawWatch { version, flaw });

        let mut watches = WATCHES.lock();
        watches.retain(|other| other.strong_count() > 0);
        watches.push(Arc::downgrade(&watch));
        watch
    }

    pub(crate) fn has_flaw(&self) -> bool {
        self.flaw.get().is_some()
    }

    pub(crate) fn fail_on_flaw(&self) -> CheckResult<()> {
        let (system, _) = self.version;
        match self.flaw.get().cloned() {
            Some(flaw) => Err(CheckError::Flaw { system, flaw }),
            None => Ok(()),
        }
    }
}

/// Counts a reaction of this thread, and returns whether it should be repeated.
pub(crate) fn is_repeat_due() -> bool {
    thread_local! {
        static COUNT: Cell<u64> = const { Cell::new(0) };
    }
    let count = COUNT.get();
    COUNT.set(count + 1);
    count < REPEAT_FIRST || count.is_multiple_of(REPEAT_EVERY)
}

/// Repeats a reaction and reports any difference, because a state machine must be a function of its
/// inputs.
pub(crate) fn repeat_reaction<M: Machine>(
    version: Version,
    (id, node): (NodeId, &Node<M>),
    cause: &Cause<M>,
    host: Host<'_, M>,
    (became, first): (&Node<M>, &NodeEffects<M>),
) {
    let second = node.react_to(cause.clone(), host);
    // `departures` and `left` have the messages and responses that have left the node.
    let two_ways = match () {
        () if first.departures != second.left => contrast("sent", &first.departures, &second.left),
        () if first.timers != second.timers => {
            contrast("set its timers by", &first.timers, &second.timers)
        }
        () if *became != second.node => contrast("became", became, &second.node),
        () => return,
    };
    let cause = match cause {
        Cause::Stimulus(Stimulus::Input(input)) => format!("{input:?}"),
        Cause::Stimulus(other) => format!("{other:?}"),
        Cause::Choice(_) => "the same case of a choice".to_owned(),
        Cause::FolderLoss => "a start with an empty folder".to_owned(),
    };
    report_flaw(version, || {
        format!(
            "{id} is not deterministic. Given {}, it once {two_ways}. A state machine must always react \
             to the same input in the same way: use no clock, no random numbers, and no HashMap or \
             HashSet, whose order changes (use BTreeMap and BTreeSet)",
            truncate(&cause, CHARS_MAX)
        )
    });
}

/// Reports a flaw of a system with this seeded bug, or with none. That ends its searches. Only the
/// first flaw is kept.
pub fn report_flaw(version: (&'static str, Option<&'static str>), flaw: impl FnOnce() -> String) {
    tell_watches(|watched| watched == version, flaw);
}

/// Reports a flaw that ends the searches of a system, whichever seeded bug they have.
///
/// This stays for programs of earlier releases. Prefer [`report_flaw`], which leaves the searches
/// of other versions alone.
pub fn report_system_flaw(system: &'static str, flaw: impl FnOnce() -> String) {
    tell_watches(|(watched, _)| watched == system, flaw);
}

fn tell_watches(is_concerned: impl Fn(Version) -> bool, flaw: impl FnOnce() -> String) {
    let mut watches = Vec::from_iter(WATCHES.lock().iter().filter_map(Weak::upgrade));
    watches.retain(|watch| is_concerned(watch.version) && !watch.has_flaw());
    if watches.is_empty() {
        return;
    }

    let flaw = flaw();
    for watch in watches {
        watch.flaw.get_or_init(|| flaw.clone());
    }
}

/// Describes two different reactions, beginning shortly before their difference.
pub fn contrast(verb: &str, one: &impl Debug, other: &impl Debug) -> String {
    let (one, other) = (format!("{one:?}"), format!("{other:?}"));
    // Skip the common beginning, except for 40 characters of context.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flaw_reaches_the_searches_of_its_version_that_were_running() {
        let wrong = ("flawed", Some("bug"));
        let [running, correct, other] =
            [wrong, ("flawed", None), ("flawless", Some("bug"))].map(FlawWatch::begin);

        report_flaw(wrong, || "the first".to_owned());
        report_flaw(wrong, || "the second".to_owned());
        let later = FlawWatch::begin(wrong);

        let error = running.fail_on_flaw().unwrap_err();
        assert_eq!(error.to_string(), "flawed cannot be checked: the first");
        assert!(!correct.has_flaw() && !other.has_flaw() && !later.has_flaw());
    }

    #[test]
    fn a_flaw_of_no_particular_version_reaches_all_of_its_system() {
        let [wrong, correct, other] =
            [("broken", Some("bug")), ("broken", None), ("whole", None)].map(FlawWatch::begin);

        report_system_flaw("broken", || "a flaw".to_owned());

        assert!(wrong.has_flaw() && correct.has_flaw() && !other.has_flaw());
    }
}
