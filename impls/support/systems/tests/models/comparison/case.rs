//! A *case* for the comparison of the real and the plain model: a random protocol with random
//! properties and bounds, as plain data that proptest can shrink.

use proptest::collection::vec;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use tribunal_own::Assumption;
use tribunal_search::bounds::ANY;
use tribunal_search::{Granularity, Limit};

use super::views::{Part, Reading, Test};

pub const PHASES: u8 = 3;

/// The kind of a protocol: its constants and its optional handlers. Each kind needs a type of its
/// own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Usual,
    Clientless,
    /// A protocol with an `on_saved`.
    Saving,
    Sessions,
    /// A protocol with clocks, whose history records which node has answered.
    Timed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    Start,
    Write,
    Read,
    /// A message of this level. Messages sent in reaction have the next level, and the last level
    /// causes no further messages.
    Message(u8),
    Timer(bool),
    Saved,
    Link(bool),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The sender of the message, or else the partner, or else n1.
    Back,
    Itself,
    Next,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    Answer,
    AnswerNow,
    Refuse,
    Abort,
    Doubt,
    Redirect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Advance,
    SetPhase(u8),
    /// Chooses the phase freely. `ChooseFlag` is a free choice too.
    ChoosePhase,
    ChooseFlag,
    /// Changes the field that `Hash` may leave out.
    Flip,
    NotePartner,
    ReadClock,
    /// Takes the phase from the setup: a setting, the seeded bug, the size of a majority.
    ReadSetup,
    Save,
    Send(Target),
    SendNow(Target),
    SendAll,
    /// Keeps the request for later.
    Keep,
    /// Responds to the current request, or else to the oldest kept request.
    Respond(Response),
    /// Responds to the oldest kept request, and keeps it.
    RespondAgain(Response),
    SetTimer(bool),
    CancelTimer(bool),
}

/// A reaction of the protocol. The first rule that matches an input applies.
#[derive(Clone, Debug)]
pub struct Rule {
    pub trigger: Trigger,
    pub phase: Option<u8>,
    pub node: Option<u8>,
    pub effects: Vec<Effect>,
}

impl Rule {
    fn new(trigger: Trigger, phase: Option<u8>, effects: &[Effect]) -> Self {
        let (node, effects) = (None, effects.to_vec());
        Rule {
            trigger,
            phase,
            node,
            effects,
        }
    }
}

/// The nodes that a property of states is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Cluster,
    Node,
    Pair,
}

#[derive(Clone, Debug)]
pub struct Invariant {
    pub scope: Scope,
    pub reading: Reading,
    /// The invariant is violated in about one of this many views.
    pub fails_every: Option<u64>,
    pub when: Option<Test>,
}

#[derive(Clone, Debug)]
pub struct StepRule {
    pub fails_every: Option<u64>,
    pub when: Option<Test>,
}

#[derive(Clone, Debug)]
pub struct RecoveryRule {
    pub from: Test,
    pub to: Test,
    pub when: Option<Test>,
    pub repairs: bool,
    pub exists: bool,
    /// True if `to` is a property of the end, in which case `from` is ignored.
    pub is_of_end: bool,
}

#[derive(Clone, Debug)]
pub struct Case {
    pub kind: Kind,
    pub rules: Vec<Rule>,
    /// The assumption about links, if there is one.
    pub links: Option<Assumption>,
    pub has_crashes: bool,
    /// True if `Hash` leaves out a field of the nodes.
    pub has_partial_hash: bool,
    /// True if the object is a register. Otherwise it allows every response.
    pub is_strict: bool,
    pub must_answer: bool,
    pub may_wait: Option<Test>,
    pub invariant: Invariant,
    pub step_rule: Option<StepRule>,
    pub recovery: Option<RecoveryRule>,
    pub goal: Option<Test>,
    pub nodes: u8,
    pub limits: Vec<(Limit, u8)>,
    pub granularity: Granularity,
    pub has_bug: bool,
    /// A number that goes into every pseudo-random decision of the properties. It is also the seed
    /// of a simulation.
    pub salt: u16,
}

pub fn any_case() -> impl Strategy<Value = Case> {
    use Kind::*;
    let kind = select(
        &[
            Usual, Usual, Usual, Saving, Saving, Sessions, Timed, Clientless,
        ][..],
    );
    let focused = (kind.prop_flat_map(case_of), 0..4).prop_map(|(case, focus)| match focus {
        1 => case.with_all_shortcuts(),
        2 => case.with_all_shortcuts().with_duty_to_answer(),
        _ => case,
    });
    focused.prop_map(Case::within_definition)
}

impl Case {
    pub fn assumptions(&self) -> Vec<Assumption> {
        let crashes = (!self.has_crashes).then_some(Assumption::NoCrashes);
        let sizes = [Assumption::Nodes(&[1, 2, 3, 5])];
        self.links.into_iter().chain(crashes).chain(sizes).collect()
    }

    /// Removes the features that a search refuses, and those that the definition of a cluster
    /// leaves open.
    fn within_definition(mut self) -> Self {
        let mut effects = self.rules.iter().flat_map(|rule| &rule.effects);
        let chooses = effects.any(|it| matches!(it, Effect::ChoosePhase | Effect::ChooseFlag));

        self.limits.retain(|(limit, _)| match limit {
            Limit::Crashes | Limit::Halts | Limit::Damages => self.has_crashes,
            Limit::Operations | Limit::Reads => self.kind != Kind::Clientless,
            // The messages that follow a free choice may exceed this limit.
            Limit::InFlight => !chooses,
            _ => true,
        });

        // The real model evaluates this condition at the choice, and the plain model before the
        // step.
        if let Some(rule) = self.step_rule.as_mut().filter(|_| chooses) {
            rule.when = None;
        }

        let Some(recovery) = &mut self.recovery else {
            return self;
        };
        recovery.is_of_end &= self.kind != Kind::Timed;
        if recovery.is_of_end {
            (recovery.repairs, recovery.exists, recovery.when) = (true, true, None);
            // A path to the end may have more timeouts than it is granted.
            for rule in &mut self.rules {
                rule.effects.retain(|it| !matches!(it, Effect::SetTimer(_)));
            }
        } else {
            // Otherwise the conditions would see a node that has not finished its start.
            recovery.repairs &= !chooses;
        }
        self
    }

    /// Adjusts the case so that a search keeps all its shortcuts. That needs many independent
    /// choices to be right, so random cases seldom get there. The rule about steps then sees the
    /// state machines, without reading a state.
    fn with_all_shortcuts(self) -> Self {
        let reading = Reading {
            parts: vec![Part::Disks],
            may_stop: false,
        };
        let on_disks = |test: Test| Test {
            reading: reading.clone(),
            ..test
        };
        let step_rule = match self.step_rule {
            Some(StepRule {
                when: Some(test), ..
            }) => StepRule {
                fails_every: Some(4),
                when: Some(on_disks(test)),
            },
            _ => StepRule {
                fails_every: None,
                when: None,
            },
        };

        let clients = [(Limit::Operations, 1), (Limit::Reads, self.salt as u8 % 2)];
        Case {
            invariant: Invariant {
                reading,
                fails_every: None,
                when: None,
                ..self.invariant
            },
            step_rule: Some(step_rule),
            must_answer: false,
            may_wait: None,
            recovery: None,
            goal: None,
            nodes: 2,
            limits: [&clients, &self.limits[self.limits.len() - 1..]].concat(),
            granularity: Granularity::Staged,
            ..self
        }
    }

    /// Adjusts the case so that only a stuck cluster makes it invalid.
    fn with_duty_to_answer(self) -> Self {
        Case {
            must_answer: true,
            is_strict: false,
            ..self
        }
    }
}

fn case_of(kind: Kind) -> impl Strategy<Value = Case> {
    let protocol = (rules(kind), one_in(5), one_in(5), one_in(3), one_in(4));
    let properties = (
        invariant(),
        weighted(0.7, step_rule()),
        weighted(0.14, recovery_rule()),
        weighted(0.15, test(40)),
        weighted(0.1, test(3)),
    );
    let granularity = [
        Granularity::Staged,
        Granularity::Staged,
        Granularity::Atomic,
    ];
    let bounds = (
        select(&[1_u8, 2, 2, 2, 3][..]),
        limits(kind),
        select(granularity.to_vec()),
    );

    let links = select(&[Assumption::ReliableLinks, Assumption::OrderedLinks][..]);
    let assumptions = (weighted(0.3, links), one_in(10));

    (protocol, assumptions, properties, bounds, any::<u16>()).prop_map(
        move |(protocol, (links, has_no_crashes), properties, bounds, salt)| {
            let (rules, has_partial_hash, is_strict, must_answer, has_bug) = protocol;
            let (invariant, step_rule, recovery, goal, may_wait) = properties;
            let (nodes, limits, granularity) = bounds;
            Case {
                kind,
                rules,
                links,
                has_crashes: !has_no_crashes,
                has_partial_hash,
                is_strict,
                must_answer,
                may_wait,
                invariant,
                step_rule,
                recovery,
                goal,
                nodes,
                limits,
                granularity,
                has_bug,
                salt,
            }
        },
    )
}

fn one_in(count: u32) -> impl Strategy<Value = bool> {
    proptest::bool::weighted(1.0 / f64::from(count))
}

fn rules(kind: Kind) -> impl Strategy<Value = Vec<Rule>> {
    use Trigger::*;
    let mut triggers = vec![
        Start,
        Write,
        Read,
        Message(0),
        Message(1),
        Timer(false),
        Timer(true),
    ];
    match kind {
        Kind::Saving => triggers.push(Saved),
        Kind::Sessions => triggers.extend([Link(false), Link(true)]),
        Kind::Usual | Kind::Clientless | Kind::Timed => {}
    }

    let random = |most| Vec::from_iter(triggers.iter().map(|it| vec(rule(*it), 0..=most)));
    let usual = usual_rules();
    let count = usual.len();
    let some_usual = subsequence(usual, count / 4..=count / 2).prop_shuffle();
    let rules = prop_oneof![
        2 => random(2).prop_map(|rules| rules.concat()),
        1 => some_usual.clone(),
        2 => (some_usual, random(1)).prop_map(|(usual, rules)| [usual, rules.concat()].concat()),
        1 => (select(idioms()), random(1)).prop_map(|(idiom, rules)| [idiom, rules.concat()].concat()),
    ];

    // Add rules that answer requests. Otherwise nearly every cluster would be stuck at once, which
    // hides the rarer ways to get stuck.
    let answer = |trigger| Rule::new(trigger, None, &[Effect::Respond(Response::Answer)]);
    (rules, one_in(3)).prop_map(move |(mut rules, ignores_the_rest)| {
        if !ignores_the_rest {
            rules.extend([Write, Read].map(answer));
        }
        rules
    })
}

/// Returns rules that are typical of real protocols. A few of these together get further than as
/// many random rules.
fn usual_rules() -> Vec<Rule> {
    use Effect::*;
    use Response::*;
    use Trigger::*;
    let announce = [Advance, Save, SendAll];
    vec![
        Rule::new(Start, None, &[SendAll]),
        Rule::new(Start, None, &[SendAll, SetTimer(false)]),
        Rule::new(Start, None, &[SetTimer(false)]),
        Rule::new(Timer(false), None, &[SetTimer(false)]),
        Rule::new(Timer(false), Some(0), &announce),
        Rule::new(Message(0), None, &[Advance]),
        Rule::new(Message(0), None, &[Flip]),
        Rule::new(Message(0), Some(0), &announce),
        Rule::new(Write, Some(0), &[Respond(Refuse)]),
        Rule::new(Write, Some(2), &[Respond(Refuse)]),
        Rule::new(Write, Some(0), &[Flip, Respond(Refuse)]),
        Rule::new(Write, None, &[Keep]),
        Rule::new(Write, None, &[Keep, Save]),
        Rule::new(Read, None, &[RespondAgain(Refuse)]),
        Rule::new(Read, Some(0), &announce),
        Rule::new(Saved, None, &[Respond(Answer)]),
        Rule::new(Saved, None, &[Respond(AnswerNow)]),
    ]
}

/// Returns groups of rules that make sense only together, which chance would hardly ever combine.
fn idioms() -> Vec<Vec<Rule>> {
    use Effect::*;
    use Response::*;
    use Trigger::*;
    let write_waits_for_read = vec![
        Rule::new(Write, None, &[Keep, Advance]),
        Rule::new(Read, Some(0), &[Respond(Refuse)]),
        Rule::new(Read, None, &[Respond(Answer), Respond(Answer)]),
    ];
    let read_aborts_write = vec![
        Rule::new(Write, None, &[Keep, Advance, SetTimer(true)]),
        Rule::new(Timer(true), None, &[Advance, Respond(Answer)]),
        Rule::new(Read, Some(1), &[RespondAgain(Refuse)]),
        Rule::new(Read, None, &[Respond(Answer)]),
    ];
    let gossip_without_answer = vec![
        Rule::new(Start, None, &[SendAll]),
        Rule::new(Message(0), None, &[Flip]),
        Rule::new(Write, None, &[Respond(Doubt)]),
    ];
    vec![
        write_waits_for_read,
        read_aborts_write,
        gossip_without_answer,
    ]
}

fn rule(trigger: Trigger) -> impl Strategy<Value = Rule> {
    let conditions = (weighted(0.3, 0..PHASES), weighted(0.3, 1..=2_u8));
    (conditions, vec(effects(), 1..=2)).prop_map(move |((phase, node), effects)| Rule {
        trigger,
        phase,
        node,
        effects: effects.concat(),
    })
}

/// Generates one effect, or a few that real protocols have together.
fn effects() -> impl Strategy<Value = Vec<Effect>> {
    use Effect::*;
    use Response::*;
    let target = || select(&[Target::Back, Target::Back, Target::Next, Target::Itself][..]);
    let response = || select(&[Answer, Answer, AnswerNow, Refuse, Abort, Doubt, Redirect][..]);
    let others = [
        Advance,
        Advance,
        Flip,
        Flip,
        ChoosePhase,
        ChooseFlag,
        NotePartner,
        ReadClock,
        ReadSetup,
        Save,
        SendAll,
        Keep,
    ];
    prop_oneof![
        6 => select(others.to_vec()).prop_map(|effect| vec![effect]),
        1 => (0..PHASES).prop_map(|phase| vec![SetPhase(phase)]),
        1 => target().prop_map(|to| vec![Send(to)]),
        1 => target().prop_map(|to| vec![SendNow(to)]),
        3 => target().prop_map(|to| vec![Advance, Save, Send(to)]),
        1 => target().prop_map(|to| vec![Save, Send(to)]),
        1 => Just(vec![Keep, Save, SendAll]),
        1 => Just(vec![Advance, Save, SendAll]),
        4 => response().prop_map(|how| vec![Respond(how)]),
        1 => response().prop_map(|how| vec![Advance, Save, Respond(how)]),
        1 => response().prop_map(|how| vec![RespondAgain(how)]),
        3 => any::<bool>().prop_map(|timer| vec![SetTimer(timer)]),
        1 => any::<bool>().prop_map(|timer| vec![CancelTimer(timer)]),
    ]
}

/// Generates limits for a few kinds of event. All kinds at once would give too many states.
fn limits(kind: Kind) -> impl Strategy<Value = Vec<(Limit, u8)>> {
    use Limit::*;
    let mut choices = vec![
        (Operations, 1),
        (Operations, 2),
        (Reads, 1),
        (Reads, 2),
        (Timers, 1),
        (Timers, 2),
        (Crashes, 1),
        (Crashes, 1),
        (Crashes, ANY),
        (Halts, 1),
        (Damages, 1),
        (InFlight, 1),
        (InFlight, 2),
    ];
    choices.extend(match kind {
        Kind::Sessions => [(Breaks, 1), (Breaks, 1), (Breaks, 2)],
        Kind::Timed => [(Ticks, 1), (Ticks, 2), (Ticks, 3)],
        Kind::Usual | Kind::Clientless | Kind::Saving => {
            [(Duplicates, 1), (Duplicates, 1), (Duplicates, ANY)]
        }
    });
    (select(&[0, 1, 1][..]), vec(select(choices), 1..=3))
        .prop_map(|(writes, others)| [vec![(Operations, writes)], others].concat())
}

/// Generates the parts of a state that a property reads. Many read only the disks, because only
/// then does a search keep all its shortcuts. The others read two parts together, so that they see
/// more than each part shows by itself.
fn reading() -> impl Strategy<Value = Reading> {
    let firsts = [Part::Disks, Part::Disks, Part::Believed, Part::Results];
    let seconds = [&Part::ALL[..], &[Part::Messages, Part::Budgets]].concat();
    let two = (select(firsts.to_vec()), select(seconds));
    let parts = prop_oneof![
        2 => Just(vec![Part::Disks]),
        3 => two.prop_map(|(first, second)| vec![first, second]),
    ];
    (parts, one_in(2)).prop_map(|(parts, may_stop)| Reading { parts, may_stop })
}

fn test(every_max: u64) -> impl Strategy<Value = Test> {
    (reading(), 2..=every_max).prop_map(|(reading, every)| Test { reading, every })
}

fn invariant() -> impl Strategy<Value = Invariant> {
    let scope = select(&[Scope::Cluster, Scope::Cluster, Scope::Node, Scope::Pair][..]);
    let fails_every = weighted(0.2, 5..100_u64);
    (scope, reading(), fails_every, weighted(0.15, test(3))).prop_map(
        |(scope, reading, fails_every, when)| Invariant {
            scope,
            reading,
            fails_every,
            when,
        },
    )
}

fn step_rule() -> impl Strategy<Value = StepRule> {
    (weighted(0.25, 3..20_u64), weighted(0.3, test(3)))
        .prop_map(|(fails_every, when)| StepRule { fails_every, when })
}

fn recovery_rule() -> impl Strategy<Value = RecoveryRule> {
    // A recovery has budgets of its own, and the definition does not say how it counts them.
    let condition = |every_max| {
        test(every_max).prop_map(|mut test| {
            test.reading.parts.retain(|part| *part != Part::Budgets);
            test
        })
    };
    let conditions = (condition(6), condition(3), weighted(0.2, condition(2)));
    (conditions, any::<[bool; 3]>()).prop_map(|((from, to, when), [repairs, exists, is_of_end])| {
        RecoveryRule {
            from,
            to,
            when,
            repairs,
            exists,
            is_of_end,
        }
    })
}
