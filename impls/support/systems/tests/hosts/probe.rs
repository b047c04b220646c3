//! A probe: a protocol that does nothing useful, but records each behaviour of its host that it
//! observes (a *sighting*).
//!
//! A node saves the id of a request, and sends it to its partner. The partner tries to answer the
//! client itself, and replies. The node then sends the id to itself, and answers twice.

use std::collections::BTreeSet;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use tribunal_own::{
    Channel, ClockUse, Disk, Growth, Host, NodeId, Object, Property, Protocol, RequestId, Setup,
    Span,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sighting {
    /// A request id was seen again, at another node or after a restart.
    RequestIdAgain,
    RequestIdAbove32Bits,
    MessageDecoded,
    MessageAsSent,
    /// After a restart, a record was as it was saved, without having been encoded.
    RecordAsSaved,
    /// After a restart, the disk's data had been decoded from a checkpoint.
    DiskDecoded,
    /// A message that was sent before its sender knew of a session.
    MessageBeforeSession,
    MessageToItself,
    ClockAtZero,
    ClocksFarApart,
    TimerExpired,
    CancelledTimerExpired,
    /// The last three variants are responses that a client receives.
    AnswerOfTheAskedNode,
    AnswerOfAnotherNode,
    SecondAnswer,
}

impl Sighting {
    pub const ALL: [Sighting; 15] = {
        use Sighting::*;
        [
            RequestIdAgain,
            RequestIdAbove32Bits,
            MessageDecoded,
            MessageAsSent,
            RecordAsSaved,
            DiskDecoded,
            MessageBeforeSession,
            MessageToItself,
            ClockAtZero,
            ClocksFarApart,
            TimerExpired,
            CancelledTimerExpired,
            AnswerOfTheAskedNode,
            AnswerOfAnotherNode,
            SecondAnswer,
        ]
    };
}

static SIGHTINGS: Mutex<BTreeSet<Sighting>> = Mutex::new(BTreeSet::new());

/// The difference beyond which two clocks really disagree, however slow a message was.
pub const FAR_TICKS: u64 = 500;

pub fn take_sightings() -> BTreeSet<Sighting> {
    std::mem::take(&mut SIGHTINGS.lock().unwrap())
}

pub fn has_seen(sighting: Sighting) -> bool {
    SIGHTINGS.lock().unwrap().contains(&sighting)
}

fn note_if(is_seen: bool, sighting: Sighting) {
    if is_seen {
        SIGHTINGS.lock().unwrap().insert(sighting);
    }
}

/// Records the response that a client has received.
pub fn note_answer(number: u64) {
    SIGHTINGS
        .lock()
        .unwrap()
        .insert(Sighting::ALL[number as usize]);
}

/// An object that allows any answer, which is the number of a [`Sighting`].
pub enum Anything {}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Call {
    Ask,
}

impl Object for Anything {
    type State = ();
    type Call = Call;
    type Return = u64;

    fn perform((): &mut (), _: &Call) -> u64 {
        0
    }

    fn allows((): &mut (), _: &Call, _: Option<&u64>) -> bool {
        true
    }

    fn change(_: u64) -> Call {
        Call::Ask
    }
}

/// A marker that is true until it is encoded, which reveals whether a value was serialized.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Fresh {
    #[serde(skip)]
    is_fresh: bool,
}

const FRESH: Fresh = Fresh { is_fresh: true };

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Early,
    Ask(RequestId, u64, Fresh),
    Reply(RequestId),
    Own(RequestId),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Store {
    ids: BTreeSet<RequestId>,
    has_fresh_record: bool,
    fresh: Fresh,
}

impl Disk for Store {
    type Saved = (RequestId, Fresh);

    fn save(&mut self, (id, record): &Self::Saved) {
        self.ids.insert(*id);
        self.has_fresh_record |= record.is_fresh;
        self.fresh = FRESH;
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    Cancelled,
    Kept,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Probe {
    known: BTreeSet<RequestId>,
    open: BTreeSet<RequestId>,
    has_session: bool,
}

fn partner(host: &Host<'_, Probe>) -> NodeId {
    NodeId(host.id().0 % host.nodes().count() as u8 + 1)
}

impl Protocol for Probe {
    const NAME: &'static str = "probe";
    const ABOUT: &'static str = "notes what its host shows it";
    type Message = Message;
    type Timer = Timer;
    type Disk = Store;
    type Object = Anything;
    const CHANNEL: Channel = Channel::Fifo;
    const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: 1 };

    fn start(disk: &Store, host: &mut Host<'_, Self>) -> Self {
        note_if(host.clock().0 == 0, Sighting::ClockAtZero);
        note_if(
            !disk.ids.is_empty() && !disk.fresh.is_fresh,
            Sighting::DiskDecoded,
        );
        // A checkpoint is written from the records in memory.
        let is_from_journal = disk.fresh.is_fresh || !host.setup().is_process;
        note_if(
            disk.has_fresh_record && is_from_journal,
            Sighting::RecordAsSaved,
        );

        host.send_all(Message::Early);
        host.set_timer(Timer::Cancelled, Span::Heartbeat);
        host.set_timer(Timer::Kept, Span::Retry);
        host.cancel_timer(Timer::Cancelled);
        Probe {
            known: disk.ids.clone(),
            open: BTreeSet::new(),
            has_session: false,
        }
    }

    fn on_request(&mut self, id: RequestId, _: Call, host: &mut Host<'_, Self>) {
        if !self.has_session {
            return host.refuse(id, "no session");
        }
        note_if(!self.known.insert(id), Sighting::RequestIdAgain);
        note_if(id.0 > u32::MAX.into(), Sighting::RequestIdAbove32Bits);

        self.open.insert(id);
        host.save((id, FRESH));
        host.send(partner(host), Message::Ask(id, host.clock().0, FRESH));
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Early => note_if(true, Sighting::MessageBeforeSession),
            Message::Ask(id, clock, Fresh { is_fresh }) => {
                note_if(is_fresh, Sighting::MessageAsSent);
                note_if(!is_fresh, Sighting::MessageDecoded);
                note_if(clock > host.clock().0 + FAR_TICKS, Sighting::ClocksFarApart);

                self.known.insert(id);
                host.answer(id, Sighting::AnswerOfAnotherNode as u64);
                host.send(from, Message::Reply(id));
            }
            Message::Reply(id) => host.send(host.id(), Message::Own(id)),
            Message::Own(id) => {
                note_if(true, Sighting::MessageToItself);
                self.open.remove(&id);
                host.answer(id, Sighting::AnswerOfTheAskedNode as u64);
                host.answer(id, Sighting::SecondAnswer as u64);
            }
        }
    }

    fn on_link(&mut self, peer: NodeId, up: bool, host: &mut Host<'_, Self>) {
        if peer != partner(host) {
            return;
        }
        self.has_session = up;
        for id in std::mem::take(&mut self.open) {
            host.doubt(id, "the session has ended");
        }
    }

    fn on_timer(&mut self, timer: Timer, _: &mut Host<'_, Self>) {
        note_if(timer == Timer::Kept, Sighting::TimerExpired);
        note_if(timer == Timer::Cancelled, Sighting::CancelledTimerExpired);
    }

    fn properties() -> Vec<Property<Self>> {
        vec![Property::always(
            "Heard",
            "notes the answers",
            |_, cluster| {
                let operations = 0..cluster.operations().len();
                operations
                    .filter_map(|it| cluster.result(it))
                    .for_each(|it| note_answer(*it));
                Ok(())
            },
        )]
    }

    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }
}
