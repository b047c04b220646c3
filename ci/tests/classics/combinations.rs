//! Tests every object that the manual names, on every kind of disk, in a protocol that cannot be
//! wrong.

use std::marker::PhantomData;

use serde::{Deserialize, Serialize};
use tribunal::Registration;
use tribunal::protocol::objects::{Consensus, Counter, Keyed, Register, Transactions};
use tribunal::protocol::{
    Cluster, Disk, Growth, Host, LastValue, Log, NodeId, Object, Protocol, Replicated, RequestId,
    Setup, Wire,
};

use super::{INVALID, VALID, exit_code};

const KEEPER: NodeId = NodeId(1);

/// The flags for a check without bounds, with a tenth of its seeds.
const PLAIN: &str = "--seed-count 1000";

/// The object of `docs/own-protocol.md`, which has no read.
pub enum Tickets {}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Call {
    Draw,
}

impl Object for Tickets {
    type State = u64;
    type Call = Call;
    type Return = u64;

    fn perform(last: &mut u64, _: &Call) -> u64 {
        *last += 1;
        *last
    }

    fn change(_: u64) -> Call {
        Call::Draw
    }
}

/// A disk that keeps calls.
trait Calls<C>: Disk {
    fn calls(&self) -> Vec<C>;

    /// Returns the record that adds the last of these calls.
    fn record(calls: &[C]) -> Self::Saved;
}

impl<C: Wire> Calls<C> for LastValue<Vec<C>> {
    fn calls(&self) -> Vec<C> {
        self.0.clone()
    }

    fn record(calls: &[C]) -> Vec<C> {
        calls.to_vec()
    }
}

impl<C: Wire> Calls<C> for Log<C> {
    fn calls(&self) -> Vec<C> {
        self.0.clone()
    }

    fn record(calls: &[C]) -> C {
        calls[calls.len() - 1].clone()
    }
}

impl<C> Calls<C> for () {
    fn calls(&self) -> Vec<C> {
        Vec::new()
    }

    fn record(_: &[C]) {}
}

/// A user-defined disk, whose records say where they belong.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Slots<C>(Vec<C>);

impl<C> Default for Slots<C> {
    fn default() -> Self {
        Slots(Vec::new())
    }
}

impl<C: Wire> Disk for Slots<C> {
    type Saved = (usize, C);

    fn save(&mut self, (slot, call): &(usize, C)) {
        self.0.truncate(*slot);
        self.0.push(call.clone());
    }
}

impl<C: Wire> Calls<C> for Slots<C> {
    fn calls(&self) -> Vec<C> {
        self.0.clone()
    }

    fn record(calls: &[C]) -> (usize, C) {
        let slot = calls.len() - 1;
        (slot, calls[slot].clone())
    }
}

/// An object and a disk. The standard traits let [`Keeper`] derive its own.
trait Combination: Clone + std::fmt::Debug + Eq + std::hash::Hash + Send + Sync + 'static {
    const NAME: &'static str;
    type Object: Object<Call = Self::Call>;
    type Call: Wire;
    type Disk: Calls<Self::Call>;
}

/// A protocol in which one node performs all calls, and saves each before it responds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Keeper<C: Combination> {
    calls: Vec<C::Call>,
    combination: PhantomData<C>,
}

impl<C: Combination> Protocol for Keeper<C> {
    const NAME: &'static str = C::NAME;
    const ABOUT: &'static str = "n1 keeps the object";
    type Message = ();
    type Timer = ();
    type Disk = C::Disk;
    type Object = C::Object;
    /// One node does all the work, so this reaches several writes, reads and crashes.
    const GENERATED_STATES: Option<u64> = Some(100_000);

    fn start(disk: &C::Disk, _: &mut Host<'_, Self>) -> Self {
        Keeper {
            calls: disk.calls(),
            combination: PhantomData,
        }
    }

    fn on_request(&mut self, request: RequestId, call: C::Call, host: &mut Host<'_, Self>) {
        if host.id() != KEEPER {
            return host.redirect(request, KEEPER);
        }
        let mut state = <C::Object as Object>::State::default();
        for earlier in &self.calls {
            C::Object::perform(&mut state, earlier);
        }
        let response = C::Object::perform(&mut state.clone(), &call);
        if !C::Object::allows(&mut state, &call, Some(&response)) {
            return host.abort(request, "its condition does not hold");
        }

        self.calls.push(call);
        host.save(C::Disk::record(&self.calls));
        host.answer(request, response);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Host<'_, Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Host<'_, Self>) {}

    fn must_progress(_: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.contains(&KEEPER)
    }

    /// Allows any growth. The protocol keeps every call, and that makes the search for a leak slow.
    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }
}

/// Names a combination.
macro_rules! keeper {
    ($name:expr, $object:ty, $disk:ty) => {{
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        enum Named {}
        impl Combination for Named {
            const NAME: &'static str = $name;
            type Object = $object;
            type Call = <$object as Object>::Call;
            type Disk = $disk;
        }
        tribunal::system::<Keeper<Named>>()
    }};
}

/// Returns the exit code of each check of a combination.
macro_rules! check {
    ($name:expr, $object:ty, $disk:ty, $flags:expr) => {{
        let system = keeper!($name, $object, $disk);
        $flags.map(|flags| tribunal::typed([system], &format!("check {} {flags}", $name)))
    }};
}

/// Returns a system for each object, on one kind of disk.
#[allow(dead_code, reason = "only the test `runs` uses it")]
pub fn systems() -> [Registration; 8] {
    type CallOf<O> = <O as Object>::Call;
    [
        keeper!("register", Register, Log<CallOf<Register>>),
        keeper!("counter", Counter, Log<CallOf<Counter>>),
        keeper!("consensus", Consensus, Log<CallOf<Consensus>>),
        keeper!("transactions", Transactions, Log<CallOf<Transactions>>),
        keeper!("tickets", Tickets, Log<Call>),
        keeper!(
            "keyed-register",
            Keyed<Register>,
            Log<CallOf<Keyed<Register>>>
        ),
        keeper!(
            "keyed-consensus",
            Keyed<Consensus>,
            Log<CallOf<Keyed<Consensus>>>
        ),
        keeper!("keyed-tickets", Keyed<Tickets>, Log<CallOf<Keyed<Tickets>>>),
    ]
}

/// Defines a test of one object on all disks.
macro_rules! on_every_disk {
    ($test:ident, $name:literal, $object:ty) => {
        #[test]
        fn $test() {
            type Call = <$object as Object>::Call;
            let last = check!(
                concat!($name, "-last"),
                $object,
                LastValue<Vec<Call>>,
                [PLAIN]
            );
            let log = check!(concat!($name, "-log"), $object, Log<Call>, [PLAIN]);
            let own = check!(concat!($name, "-own"), $object, Slots<Call>, [PLAIN]);
            assert_eq!([last, log, own], [[VALID]; 3]);

            // Without a disk, no protocol survives a crash.
            let none = check!(concat!($name, "-none"), $object, (), ["--crashes 0", PLAIN]);
            assert_eq!(none, [VALID, INVALID]);
        }
    };
}

on_every_disk!(register, "register", Register);
on_every_disk!(counter, "counter", Counter);
on_every_disk!(consensus, "consensus", Consensus);
on_every_disk!(transactions, "transactions", Transactions);
on_every_disk!(own_object, "tickets", Tickets);
on_every_disk!(keyed_register, "keyed-register", Keyed<Register>);
on_every_disk!(keyed_consensus, "keyed-consensus", Keyed<Consensus>);
on_every_disk!(keyed_own_object, "keyed-tickets", Keyed<Tickets>);

/// Tests the built-in replication with a single object, because a program can have only one system
/// of this name. This object has keys and no read.
#[test]
fn replicated() {
    assert_eq!(
        exit_code::<Replicated<Keyed<Consensus>>>("check", ""),
        VALID
    );
}
