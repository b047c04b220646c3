//! A second probe protocol, which tests what a protocol can assume: no clients, ordered links, and
//! free choices. A *sighting* is a behaviour of its host that the probe has observed.
//!
//! Each node sends numbers to its partner: two at its start, and one at each timeout.

use std::collections::BTreeSet;
use std::ops::ControlFlow::Continue;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use expect_test::expect;
use tokio::task::yield_now;
use tribunal_own::{
    Assumption, CallOf, Host, LastValue, NodeId, Protocol, Registration, RequestId, Span,
};
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Limit, System};

use super::server::{Relay, start, with_real_nodes};
use super::{run_seeds, table_of};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sighting {
    Request,
    LinkReport,
    /// A message that was sent before its receiver started.
    MessageOfTheStart,
    MessageTwice,
    MessageOvertaken,
    GapWithoutRestart,
    GapAfterRestart,
    FirstCase,
    LastCase,
    OtherSize,
}

const ALL: [Sighting; 10] = {
    use Sighting::*;
    [
        Request,
        LinkReport,
        MessageOfTheStart,
        MessageTwice,
        MessageOvertaken,
        GapWithoutRestart,
        GapAfterRestart,
        FirstCase,
        LastCase,
        OtherSize,
    ]
};

static SIGHTINGS: Mutex<BTreeSet<Sighting>> = Mutex::new(BTreeSet::new());

/// The number of messages that n2 has received as a process.
static RECEIVED: AtomicU64 = AtomicU64::new(0);

/// True if nodes may restart. A receiver cannot see that its sender has restarted until the gap is
/// over.
static HAS_CRASHES: AtomicBool = AtomicBool::new(false);

fn note_if(is_seen: bool, sighting: Sighting) {
    if is_seen {
        SIGHTINGS.lock().unwrap().insert(sighting);
    }
}

fn take_sightings() -> BTreeSet<Sighting> {
    std::mem::take(&mut SIGHTINGS.lock().unwrap())
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Counting {
    /// The number of the node's earlier starts.
    life: u8,
    sent: u64,
    /// The partner's life and number in the last message.
    last: Option<(u8, u64)>,
}

impl Counting {
    fn send_next(&mut self, host: &mut Host<'_, Self>) {
        self.sent += 1;
        host.send(NodeId(3 - host.id().0), (self.life, self.sent));
        host.set_timer((), Span::Heartbeat);
    }
}

impl Protocol for Counting {
    const NAME: &'static str = "counting";
    const ABOUT: &'static str = "notes what its host shows it";
    type Message = (u8, u64);
    type Timer = ();
    type Disk = LastValue<u8>;
    type Object = ();

    fn assumptions() -> Vec<Assumption> {
        vec![Assumption::OrderedLinks, Assumption::Nodes(&[2])]
    }

    fn start(&LastValue(life): &LastValue<u8>, host: &mut Host<'_, Self>) -> Self {
        note_if(host.nodes().count() != 2, Sighting::OtherSize);
        host.save(life.saturating_add(1));

        let mut node = Counting {
            life,
            sent: 0,
            last: None,
        };
        node.send_next(host);
        node.send_next(host);
        node
    }

    fn on_request(&mut self, _: RequestId, _: CallOf<Self>, _: &mut Host<'_, Self>) {
        note_if(true, Sighting::Request);
    }

    fn on_link(&mut self, _: NodeId, _: bool, _: &mut Host<'_, Self>) {
        note_if(true, Sighting::LinkReport);
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        let case = host.choose([Sighting::FirstCase, Sighting::LastCase]);
        note_if(true, case);
        self.send_next(host);
    }

    fn on_message(&mut self, _: NodeId, message: (u8, u64), host: &mut Host<'_, Self>) {
        note_if(message == (0, 1), Sighting::MessageOfTheStart);
        note_if(Some(message) == self.last, Sighting::MessageTwice);
        note_if(Some(message) < self.last, Sighting::MessageOvertaken);

        let (life, number) = message;
        let before = self.last.filter(|last| last.0 == life).unwrap_or_default();
        let has_gap = number > before.1 + 1;
        let has_restart = HAS_CRASHES.load(Ordering::Relaxed);
        note_if(has_gap && !has_restart, Sighting::GapWithoutRestart);
        note_if(has_gap && has_restart, Sighting::GapAfterRestart);

        self.last = Some(message);
        if host.setup().is_process && host.id() == NodeId(2) {
            RECEIVED.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn in_a_search(model: &dyn System) -> BTreeSet<Sighting> {
    for fault in [Limit::Halts, Limit::Crashes] {
        HAS_CRASHES.store(fault == Limit::Crashes, Ordering::Relaxed);
        let bounds = Bounds::of(2).with(Limit::Timers, 1).with(fault, 1);
        let report = model.check(&CheckOptions::new(bounds), &mut |_| Continue(()));
        assert_eq!(report.unwrap().verdict, Verdict::Valid);
    }
    take_sightings()
}

/// Cuts the link while numbers flow, and then restarts n2.
fn on_real_nodes() -> BTreeSet<Sighting> {
    let await_messages = async |count| {
        let goal = RECEIVED.load(Ordering::Relaxed) + count;
        while RECEIVED.load(Ordering::Relaxed) < goal {
            yield_now().await;
        }
    };

    HAS_CRASHES.store(false, Ordering::Relaxed);
    with_real_nodes(async |relays: &[Relay; 2], folder| {
        let one = start::<Counting>(NodeId(1), relays, folder).await;
        let two = start::<Counting>(NodeId(2), relays, folder).await;
        for _ in 0..3 {
            await_messages(4).await;
            relays.iter().for_each(Relay::cut);
        }
        await_messages(4).await;
        two.stop().await;

        HAS_CRASHES.store(true, Ordering::Relaxed);
        let two = start::<Counting>(NodeId(2), relays, folder).await;
        await_messages(1).await;
        one.stop().await;
        two.stop().await;
    });
    take_sightings()
}

#[test]
fn all_hosts_keep_to_what_a_protocol_assumes() {
    let model = (Registration::new::<Counting>().model)();
    let search = in_a_search(&*model);
    run_seeds(&*model);
    let seeds = take_sightings();

    expect![[r#"
                                  search seeds  server
        Request                   no     no     no
        LinkReport                no     no     no
        MessageOfTheStart         yes    yes    yes
        MessageTwice              no     no     no
        MessageOvertaken          no     no     no
        GapWithoutRestart         no     no     no
        GapAfterRestart           yes    yes    yes
        FirstCase                 yes    yes    yes
        LastCase                  yes    yes    yes
        OtherSize                 no     no     no
    "#]]
    .assert_eq(&table_of(&ALL, [&search, &seeds, &on_real_nodes()]));
}
