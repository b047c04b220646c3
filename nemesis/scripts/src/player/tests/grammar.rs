//! Tests random scripts from the whole grammar. Each step must be refused, or end within its limit.
//! In a round that counts, the step must have done what it says, which is checked only against the
//! record of the fake cluster.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use tribunal_nemesis::{FaultKind, parse_node};

use super::fake_stage::Moment;
use super::*;
use crate::fault_step::FaultStep;
use crate::wait::Wait;

/// The time limit of a step: twice the usual limit for each of three nodes, and once more for a
/// role.
const STEP_LIMIT: Duration = Duration::from_secs(7 * 30 + 1);

const NODES: &str = "(n1|n2|n3|a|b|a,b|n1,n2|a,n3|all|leader|follower|followers|any)";

/// The forms of steps, as regular expressions. `N` stands for nodes, and `K` for any kind of fault.
const FORMS: [&str; 16] = [
    "[ab] = (leader|follower|leader or any|follower or any|any|any 2|all|n2)( except N)?",
    "(kill|pause|partition) N( --within 1s --optional)?",
    "(kill|power-loss) N( --optional| --quiet| --after sync)?",
    "K N( --for 1s| --for 2s --at 3s)?( --optional)?",
    "partition N( N| --link a,n2| --link n1,n2| --shape bridge| --cut mute)",
    "loss N --strength (1|50)%",
    "heal( kill| pause)?( N)?",
    "start N( --empty)?( --set k=v)?( -- --flag)?",
    "await (failover|survivors|effect|success|responses)( --optional| --within 2s| --escalate 90%)?",
    "await (5 writes|3 requests|open-write|write-traffic|send|leader|log x)( at N)?( --optional)?",
    "run N( --background| --within 3s)?( --optional)? -- (true|true|log|false|hang)",
    "expect N ('[.]'|x)( --not)?( --within 3s)? -- get",
    "maintenance vacuum( N)?",
    "load (on|off|contention 5ms)",
    "(sleep|hold) 2s",
    "sleep 50% of N",
];

fn step_texts() -> impl Strategy<Value = String> {
    let kinds = Vec::from_iter(FaultKind::ALL.iter().map(|it| it.name())).join("|");
    select(&FORMS[..]).prop_flat_map(move |form| {
        let form = form.replace('N', NODES).replace('K', &format!("({kinds})"));
        proptest::string::string_regex(&form).unwrap()
    })
}

/// Returns a script of the steps that are not refused after the steps before them. A command
/// follows each name, and shows its nodes.
fn accepted(texts: &[String], down: Vec<Node>) -> Script {
    let mut script = Script {
        down,
        ..Script::generated("test", Vec::new())
    };
    let completed = |script: &Script| {
        let mut whole = script.clone();
        if Outline::of(&whole, 3).is_err() {
            whole.steps.push("start all".parse().unwrap());
        }
        whole
    };

    for step in texts.iter().flat_map(|it| it.parse::<Step>()) {
        assert_eq!(step.to_string().parse(), Ok(step.clone()));
        let mut longer = script.clone();
        longer.steps.push(step.clone());
        if let Step::Name(naming) = step {
            longer
                .steps
                .push(format!("run {} -- who", naming.name).parse().unwrap());
        }
        if Outline::of(&completed(&longer), 3).is_ok() {
            script = longer;
        }
    }
    completed(&script)
}

/// One step, between the states before and after it.
struct Audit<'a> {
    stage: &'a FakeStage,
    names: &'a BTreeMap<String, Vec<Node>>,
    before: &'a Moment,
    after: &'a Moment,
}

impl Audit<'_> {
    /// Returns the nodes in a list, or `None` for a role.
    fn nodes(&self, list: &str) -> Option<Vec<Node>> {
        let mut nodes = Vec::new();
        for word in list.split(',') {
            match word {
                "all" => nodes.extend([1, 2, 3]),
                _ if self.names.contains_key(word) => nodes.extend(&self.names[word]),
                _ => nodes.push(parse_node(word)?),
            }
        }
        nodes.sort_unstable();
        nodes.dedup();
        Some(nodes)
    }

    fn are_meant(&self, list: &str, hit: BTreeSet<Node>) -> bool {
        match (list, self.nodes(list)) {
            (_, Some(nodes)) => nodes == Vec::from_iter(hit),
            ("leader", _) => hit == [3].into() || hit == [2].into() && self.stage.has_hit(3),
            ("followers", _) => !hit.is_empty() && !hit.contains(&3),
            ("follower", _) => hit.len() == 1 && !hit.contains(&3),
            _ => hit.len() == 1,
        }
    }

    fn commanded(&self) -> BTreeSet<Node> {
        self.stage.commands[self.before.commands..self.after.commands]
            .iter()
            .map(|it| it.0)
            .collect()
    }

    fn has_had_effect(&self, step: &Step) -> bool {
        match step {
            Step::Fault(fault) => self.has_hit(fault),
            Step::Heal(filter) => self.has_healed(filter),
            Step::Await(wait) => wait.is_optional || self.is_met(wait),
            Step::Command(command) => {
                let is_excused =
                    command.is_optional || command.is_background && command.words() == ["hang"];
                let has_failed = command.words() == ["false"] || command.words() == ["hang"];
                let is_unmet = command
                    .expectation
                    .as_ref()
                    .is_some_and(|it| it.is_negated != (it.pattern == "x"));
                self.are_meant(&command.nodes, self.commanded())
                    && (is_excused || !has_failed)
                    && !is_unmet
            }
            Step::Start(start) => {
                let started = &self.stage.starts[self.before.starts..self.after.starts];
                let is_done = started
                    .iter()
                    .all(|(node, it)| it == start && self.after.running.contains(node));
                is_done
                    && (start.nodes == "all"
                        || self
                            .nodes(&start.nodes)
                            .is_none_or(|it| it.len() == started.len()))
            }
            Step::Sleep(time) => self.after.at - self.before.at == *time,
            Step::LoadOff => !self.after.is_load_on,
            Step::LoadOn => self.after.is_load_on,
            Step::Contention(gap) => self.stage.events.contains(&format!("contention {gap:?}")),
            // The steps that use a name test it.
            Step::Name(_) | Step::Hold(_) | Step::SleepShare(..) => {
                self.before.held == self.after.held
            }
        }
    }

    fn has_hit(&self, step: &FaultStep) -> bool {
        // Timed steps start in one group.
        if step.at.is_some() {
            return self
                .stage
                .faults
                .iter()
                .any(|(it, _)| it.fault == step.kind() && Some(it.at) == step.at);
        }

        let new = self.before.faults..self.after.faults;
        let hit = BTreeSet::from_iter(new.clone().flat_map(|id| self.stage.nodes_of(id)));
        if hit.is_empty() {
            return step.order.is_optional;
        }
        if step.order.peer.is_some() || !step.links.is_empty() {
            return step.target() == "all"
                || self
                    .nodes(step.target())
                    .into_iter()
                    .flatten()
                    .all(|it| hit.contains(&it));
        }
        self.are_meant(step.target(), hit)
            && new
                .into_iter()
                .all(|id| self.after.held.contains(&id) == step.is_held())
    }

    fn has_healed(&self, filter: &FaultFilter) -> bool {
        let healed = Vec::from_iter(
            self.before
                .held
                .iter()
                .filter(|id| !self.after.held.contains(id)),
        );
        let Some(list) = &filter.targets else {
            return self.after.held.is_empty();
        };
        let has_skipped = self.stage.events.iter().any(|it| it.starts_with("skipped"));
        let has_found_fault = !healed.is_empty() || has_skipped;
        let Some(nodes) = self.nodes(list) else {
            return has_found_fault;
        };

        // A link has a second end.
        let on_nodes = healed
            .iter()
            .filter(|id| self.stage.faults[***id].0.links.is_empty());
        has_found_fault
            && on_nodes
                .flat_map(|id| self.stage.nodes_of(**id))
                .all(|it| nodes.contains(&it))
    }

    fn is_met(&self, wait: &Wait) -> bool {
        let at = wait
            .at
            .as_ref()
            .and_then(|it| self.nodes(it))
            .unwrap_or(vec![1, 2, 3]);
        match wait.condition {
            // Only a partition can take n3 away without naming it.
            Condition::Failover => {
                self.stage.has_hit(3)
                    || self
                        .stage
                        .faults
                        .iter()
                        .any(|(it, _)| it.fault == FaultKind::Partition)
            }
            Condition::Leader => at.contains(&3) || at.contains(&2) && self.stage.has_hit(3),
            Condition::Log(_) => {
                let mut earlier = self.stage.commands[..self.before.commands].iter();
                earlier.any(|(node, it)| at.contains(node) && it.words() == ["log"])
            }
            Condition::Send => at.contains(&3),
            Condition::Effect => self.before.faults > 0,
            _ => self.before.is_load_on,
        }
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn play_and_audit(script: &Script, turn: usize) {
    let words = Vec::from_iter(script.steps.iter().map(Step::to_string));
    let mut stage = FakeStage::new(script, usize::MAX);
    let order = NodeOrder {
        nodes: vec![2, 3, 1],
        turn,
    };
    let result = timeout(RUN_TIME + STEP_LIMIT, play(script, &order, &mut stage)).await;
    let counts = result.expect("the round ends").is_ok() && !stage.is_broken();
    assert!(
        (0..stage.faults.len()).all(|id| stage.has_ended(id as u64)),
        "{words:?}"
    );

    let mut names = BTreeMap::new();
    for (step, moments) in script.steps.iter().zip(stage.moments.windows(2)) {
        let audit = Audit {
            stage: &stage,
            names: &names,
            before: &moments[0],
            after: &moments[1],
        };
        assert!(
            audit.after.at - audit.before.at <= STEP_LIMIT,
            "`{step}` of {words:?}"
        );
        match step {
            Step::Command(it) if it.words() == ["who"] => {
                names.insert(it.nodes.clone(), Vec::from_iter(audit.commanded()));
            }
            _ => assert!(
                !counts || audit.has_had_effect(step),
                "`{step}` of {words:?}: {:?}",
                stage.events
            ),
        }
    }
}

proptest! {
    // A case takes a few milliseconds, and most of its steps are refused.
    #![proptest_config(ProptestConfig::with_cases(8 * ProptestConfig::default().cases))]

    #[test]
    fn a_step_is_refused_or_does_what_it_says(
        first_names in subsequence(vec!["a = any".to_owned(), "b = any".to_owned()], 0..=2),
        texts in prop::collection::vec(step_texts(), 1..16),
        down in select(vec![vec![], vec![], vec![], vec![1]]),
        turn in 0..3_usize,
    ) {
        play_and_audit(&accepted(&[first_names, texts].concat(), down), turn);
    }
}
