//! The protocol that follows the rules of a case.

use std::hash::{Hash, Hasher};
use std::sync::{Arc, RwLock};

use serde::{Deserialize, Serialize};
use tribunal_own::objects::{Register, RegisterCall};
use tribunal_own::{
    Assumption, Bounds, Bug, Channel, ClockUse, Cluster, Disk, Goal, Growth, Host, Judgement,
    Limit, Model, NodeId, Object, Profile, Property, Protocol, RequestId, Setting, Setup, Span,
};
use tribunal_search::system::Clients;

use super::case::{Case, Effect, PHASES, Response, Target, Trigger};
use super::properties;

/// The level of the messages that lead to no further message or disk write. It keeps the number of
/// states finite.
const LAST_LEVEL: u8 = 1;

pub const BUG: &str = "other-phase";

/// The current case. It is global because a protocol's functions take no extra data.
static CASE: RwLock<Option<Arc<Case>>> = RwLock::new(None);

pub fn case() -> Arc<Case> {
    CASE.read().unwrap().clone().unwrap()
}

pub fn set_case(case: Case) {
    *CASE.write().unwrap() = Some(Arc::new(case));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Note {
    level: u8,
    value: Option<i64>,
}

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Data {
    phase: u8,
    value: Option<i64>,
    is_damaged: bool,
}

impl Disk for Data {
    type Saved = Data;
    const HAS_BULK: bool = true;

    fn save(&mut self, saved: &Data) {
        *self = *saved;
    }

    fn damage(&mut self) -> bool {
        self.is_damaged |= self.phase > 0;
        self.phase > 0
    }
}

/// A register if the case says so, and else an object that allows every response.
pub enum Lenient<const HAS_CLIENTS: bool> {}

impl<const HAS_CLIENTS: bool> Object for Lenient<HAS_CLIENTS> {
    const CLIENTS: Clients = match HAS_CLIENTS {
        true => Clients::Checked,
        false => Clients::None,
    };
    type State = Option<i64>;
    type Call = RegisterCall;
    type Return = Option<i64>;

    fn perform(state: &mut Option<i64>, call: &RegisterCall) -> Option<i64> {
        Register::perform(state, call)
    }

    fn allows(state: &mut Option<i64>, call: &RegisterCall, told: Option<&Option<i64>>) -> bool {
        !case().is_strict || Register::allows(state, call, told)
    }

    fn change(number: u64) -> RegisterCall {
        Register::change(number)
    }

    fn read() -> Option<RegisterCall> {
        Register::read()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    data: Data,
    flag: bool,
    partner: Option<NodeId>,
    kept: Vec<(RequestId, RegisterCall)>,
    /// The phase in which the last request was kept. It makes the order of inputs visible.
    kept_in: u8,
}

impl Hash for Memory {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let flag = self.flag && !case().has_partial_hash;
        (self.data, flag, self.partner, &self.kept, self.kept_in).hash(hasher);
    }
}

pub trait RandomProtocol:
    Protocol<
        Message = Note,
        Timer = bool,
        Disk = Data,
        Object: Object<Call = RegisterCall, Return = Option<i64>>,
    >
{
    fn memory(&self) -> &Memory;

    /// Describes the node without the ids of its requests, whose values mean nothing.
    fn view(&self) -> String {
        let Memory {
            data,
            flag,
            partner,
            kept,
            kept_in,
        } = self.memory();
        let calls = Vec::from_iter(kept.iter().map(|(_, call)| call));
        format!("{data:?} {flag} {partner:?} {calls:?} {kept_in}")
    }
}

/// The input that a handler has received.
#[derive(Default)]
struct Received {
    from: Option<NodeId>,
    request: Option<(RequestId, RegisterCall)>,
    /// The level of the messages that the handler sends.
    level: u8,
}

impl Memory {
    fn react<P: RandomProtocol>(
        &mut self,
        trigger: Trigger,
        mut input: Received,
        host: &mut Host<'_, P>,
    ) {
        let case = case();
        let rule = case.rules.iter().find(|rule| {
            rule.trigger == trigger
                && rule.phase.is_none_or(|phase| phase == self.data.phase)
                && rule.node.is_none_or(|node| node == host.id().0)
        });

        for effect in rule.into_iter().flat_map(|rule| &rule.effects) {
            // Limit saves, or one disk write could lead to another without end.
            let may_save = input.level <= LAST_LEVEL && trigger != Trigger::Saved;
            if *effect != Effect::Save || may_save {
                self.apply(*effect, &mut input, host);
            }
        }
    }

    fn apply<P: RandomProtocol>(
        &mut self,
        effect: Effect,
        input: &mut Received,
        host: &mut Host<'_, P>,
    ) {
        let (level, value) = (input.level, self.data.value);
        let note = Note { level, value };
        let next = host.peers().find(|peer| *peer > host.id());
        let receiver = |target| match target {
            Target::Back => input.from.or(self.partner).unwrap_or(NodeId(1)),
            Target::Itself => host.id(),
            Target::Next => next.unwrap_or(NodeId(1)),
        };

        match effect {
            Effect::Advance => self.data.phase = (self.data.phase + 1).min(PHASES - 1),
            Effect::SetPhase(phase) => self.data.phase = phase,
            Effect::ChoosePhase => self.data.phase = host.choose([self.data.phase, PHASES - 1]),
            Effect::ChooseFlag => self.flag = host.choose([false, true]),
            Effect::Flip => self.flag = !self.flag,
            Effect::NotePartner => self.partner = input.from,
            Effect::ReadClock => self.data.phase = (host.clock().0 % 2) as u8,
            Effect::ReadSetup => self.data.phase = phase_of_setup(host),
            Effect::Save => host.save(self.data),
            Effect::Send(_) | Effect::SendNow(_) | Effect::SendAll if level > LAST_LEVEL => {}
            Effect::Send(target) => host.send(receiver(target), note),
            Effect::SendNow(target) => host.send_now(receiver(target), note),
            Effect::SendAll => host.send_all(note),
            Effect::Keep => {
                if let Some((_, RegisterCall::Write(value))) = input.request {
                    self.data.value = Some(value);
                }
                self.kept.extend(input.request.take());
                self.kept_in = self.data.phase;
            }
            Effect::Respond(how) => {
                let oldest = || (!self.kept.is_empty()).then(|| self.kept.remove(0));
                if let Some(request) = input.request.take().or_else(oldest) {
                    self.respond(request, how, host);
                }
            }
            Effect::RespondAgain(how) => {
                if let Some(request) = self.kept.first() {
                    self.respond(*request, how, host);
                }
            }
            Effect::SetTimer(timer) => host.set_timer(timer, Span::Retry),
            Effect::CancelTimer(timer) => host.cancel_timer(timer),
        }
    }

    fn respond<P: RandomProtocol>(
        &mut self,
        (id, call): (RequestId, RegisterCall),
        how: Response,
        host: &mut Host<'_, P>,
    ) {
        match how {
            Response::Answer => host.answer(id, Register::perform(&mut self.data.value, &call)),
            Response::AnswerNow => {
                host.answer_now(id, Register::perform(&mut self.data.value, &call))
            }
            Response::Refuse => host.refuse(id, "no"),
            Response::Abort => host.abort(id, "no"),
            Response::Doubt => host.doubt(id, "perhaps"),
            Response::Redirect => host.redirect(id, NodeId(1)),
        }
    }
}

fn phase_of_setup<P: RandomProtocol>(host: &Host<'_, P>) -> u8 {
    let of_bug = u8::from(host.is(BUG) && host.bug().is_some());
    let of_size = (host.majority() + host.nodes().count() + host.setup().nodes.len()) as u8;
    (of_bug + of_size + host.setting("offset")) % PHASES
}

/// Declares a protocol with every item of the trait, plus any further items that are given.
macro_rules! random_protocol {
    ($name:ident { $($further:item)* }) => {
        random_protocol!($name, Lenient<true> { $($further)* });
    };
    ($name:ident, $object:ty { $($further:item)* }) => {
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub struct $name(Memory);

        impl RandomProtocol for $name {
            fn memory(&self) -> &Memory {
                &self.0
            }
        }

        impl Protocol for $name {
            const NAME: &'static str = "random";
            const ABOUT: &'static str = "nodes that follow random rules";
            const FORMAT: u32 = 2;
            const BUGS: &'static [Bug] = &[Bug::new(BUG, "it reads its setup otherwise", "Seen")];
            const SETTINGS: &'static [Setting] = &[Setting::new("offset", "added to a phase", 1)];
            const SEED_SETTINGS: &'static [(&'static str, &'static [u8])] = &[("offset", &[0, 2])];
            const GENERATED_STATES: Option<u64> = Some(1_000);
            const ANSWERS_AFTER: Option<u8> = Some(1);
            const HAS_LONG_SEEDS: bool = false;
            const HAS_LEADERS: bool = true;
            type Message = Note;
            type Timer = bool;
            type Disk = Data;
            type Object = $object;

            $($further)*

            fn start(disk: &Data, host: &mut Host<'_, Self>) -> Self {
                let mut memory = Memory { data: *disk, ..Memory::default() };
                memory.react(Trigger::Start, Received::default(), host);
                $name(memory)
            }

            fn on_request(&mut self, id: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
                let trigger = match call {
                    RegisterCall::Read => Trigger::Read,
                    RegisterCall::Write(_) => Trigger::Write,
                };
                let input = Received { request: Some((id, call)), ..Received::default() };
                self.0.react(trigger, input, host);
            }

            fn on_message(&mut self, from: NodeId, note: Note, host: &mut Host<'_, Self>) {
                let input = Received { from: Some(from), request: None, level: note.level + 1 };
                self.0.react(Trigger::Message(note.level), input, host);
            }

            fn on_timer(&mut self, timer: bool, host: &mut Host<'_, Self>) {
                self.0.react(Trigger::Timer(timer), Received::default(), host);
            }

            fn on_link(&mut self, peer: NodeId, up: bool, host: &mut Host<'_, Self>) {
                let input = Received { from: Some(peer), request: None, level: LAST_LEVEL };
                self.0.react(Trigger::Link(up), input, host);
            }

            fn assumptions() -> Vec<Assumption> {
                case().assumptions()
            }

            fn properties() -> Vec<Property<Self>> {
                properties::of_case()
            }

            fn goals() -> Vec<Goal<Self>> {
                properties::goals()
            }

            fn profiles() -> Vec<Profile> {
                vec![Profile::new("only", Bounds::of(2).with(Limit::Operations, 1))]
            }

            fn must_answer(_: &Cluster<Self>, _: &[NodeId]) -> bool {
                case().must_answer
            }

            fn is_enough(_: &Setup, core: &[NodeId]) -> bool {
                core.contains(&NodeId(1))
            }

            fn may_wait(cluster: &Cluster<Self>) -> bool {
                case().may_wait.as_ref().is_some_and(|test| test.holds_in(cluster))
            }

            fn repairs(&self, _: &Setup) -> bool {
                self.0.flag
            }

            fn kind(note: &Note) -> Option<String> {
                Some(format!("level-{}", note.level))
            }

            // The remaining items must not change what a search finds, or the steps that a
            // simulation takes.

            fn must_progress(_: &Cluster<Self>, _: &[NodeId]) -> bool {
                case().must_answer
            }

            fn survives_partial_partitions(_: &Setup) -> bool {
                case().must_answer
            }

            fn must_keep_leader(_: &Cluster<Self>, _: &[NodeId]) -> bool {
                case().must_answer
            }

            fn longest_wait(_: &Setup) -> u64 {
                1
            }

            fn left_behind(_: &Model<Self>, _: &Cluster<Self>, _: &[NodeId]) -> Judgement {
                Ok(())
            }

            fn growth(_: &Setup) -> Growth {
                Growth::Anything
            }

            fn leads(&self) -> bool {
                self.0.flag
            }

            fn copy(&self) -> Option<(u64, u64)> {
                Some((self.0.data.phase.into(), 0))
            }

            fn served(&self) -> Option<u64> {
                Some(self.0.kept.len() as u64)
            }
        }
    };
}

random_protocol!(Usual {});

random_protocol!(Clientless, Lenient<false> {});

random_protocol!(Saving {
    fn on_saved(&mut self, count: usize, host: &mut Host<'_, Self>) {
        for _ in 0..count {
            let input = Received { level: LAST_LEVEL, ..Received::default() };
            self.0.react(Trigger::Saved, input, host);
        }
    }
});

random_protocol!(Sessions {
    const CHANNEL: Channel = Channel::Fifo;
});

random_protocol!(Timed {
    const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: 1 };
    const NOTES_WHO_ANSWERS: bool = true;
});
