//! The path that a user has chosen in `tribunal explore`, and the data that the page shows for its
//! last state.
//!
//! The page in the browser shows a state of the model, and the steps that are possible in it. The
//! user picks one after the other. A path is a list of indices, such as `0.7.3`. Each index picks
//! one of the steps that are possible in a state.
//!
//! `go_to` and `follow` change the path, and `view` returns the data for the page. The path can
//! also leave the page: as a `check` command that covers it, as a `script` for real processes, or
//! as a `document` that can be loaded again.
//!
//! A step may *spend* an event, such as a crash, of which the bounds allow only so many. A search
//! needs such limits in order to end, but a person does not. So `events_left` applies only some.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Context;
use serde_json::{Value as Json, json};
use tribunal_search::bounds::START;
use tribunal_search::explorer::{Exploration, ExploredState, ExploredStep, StateView};
use tribunal_search::registry::System;
use tribunal_search::report::PathStep;
use tribunal_search::script::Script;
use tribunal_search::system::Violation;
use tribunal_search::{Bounds, CheckOptions, Limit, Reductions};
use tribunal_terminal::output::{joined, object};
use tribunal_terminal::program;

use super::saved::SimulatedSeed;
use crate::commands::check::show::bounds_text;
use crate::commands::check::{BoundArgs, ModelChoice, check_error};

/// The events that are unlimited unless a flag limits them, because every system must tolerate any
/// number of them. Other events may need another configuration, or exceed what the system promises
/// to survive.
const UNLIMITED: [Limit; 6] = {
    use Limit::*;
    [Elections, Timers, Crashes, Duplicates, Ticks, Breaks]
};

/// The name for which `command_line` adds no `--profile` to the model's own flags.
const NO_PROFILE: &str = "";

/// A model, and the steps that have been taken in it.
pub struct ExploredPath {
    pub system: Box<dyn System>,
    pub exploration: Exploration,
    pub model: ModelChoice,
    options: CheckOptions,
    /// The limits that the user has set with flags, such as `--crashes 1`.
    pub given: Vec<Limit>,
    /// The simulation in which the path was found, if any.
    pub seed: Option<SimulatedSeed>,
    /// True once a liveness property took too long to decide in some state. Every further step
    /// could take as long, so properties are then checked only in the last state of the path.
    was_undecided: bool,
    /// The indices of the prefix's steps.
    prefix: Vec<usize>,
    steps: Vec<TakenStep>,
}

struct TakenStep {
    /// The position of this step among those that were possible.
    index: usize,
    step: ExploredStep,
    after: Arc<dyn ExploredState>,
    /// The results of the properties in the state after the step, if they were checked when the
    /// step was taken. Checking can take seconds.
    checked: Option<Arc<StateView>>,
    /// The positions of the nodes that lead after the step.
    leaders: Vec<usize>,
}

impl ExploredPath {
    /// Creates a path that ends after the model's prefix, if there is one.
    pub fn new(model: ModelChoice) -> anyhow::Result<ExploredPath> {
        ExploredPath::with(model, None, Reductions::ALL)
    }

    /// Like `new`, for a path that a simulation has found, or with other reductions.
    pub fn with(
        model: ModelChoice,
        seed: Option<SimulatedSeed>,
        reductions: Reductions,
    ) -> anyhow::Result<ExploredPath> {
        let system = tribunal_catalog::model(&model.system)?;
        let options = CheckOptions {
            reductions,
            ..model.single_search(&*system)?
        };
        let operations = seed.as_ref().and_then(|seed| seed.operations.as_deref());
        let exploration = system.exploration(&options, operations);
        let exploration = exploration.map_err(check_error)?;
        let mut path = ExploredPath {
            given: model.bounds.given_limits(),
            system,
            exploration,
            model,
            options,
            seed,
            was_undecided: false,
            prefix: Vec::new(),
            steps: Vec::new(),
        };
        path.follow(&path.exploration.prefix.clone())?;
        path.prefix = path.indices();
        Ok(path)
    }

    fn indices(&self) -> Vec<usize> {
        self.steps.iter().map(|it| it.index).collect()
    }

    /// Returns the path as text, for URLs and `--path`.
    pub fn path(&self) -> String {
        joined(self.indices(), ".")
    }

    /// Returns the last state of the path.
    pub fn end(&self) -> Arc<dyn ExploredState> {
        let last = self.steps.last();
        Arc::clone(last.map_or(&self.exploration.start, |it| &it.after))
    }

    /// Returns the messages in flight and the results of the properties, at the end of the path.
    fn check_end(&self) -> Arc<StateView> {
        let known = self.steps.last().and_then(|it| it.checked.clone());
        known.unwrap_or_else(|| Arc::new(self.end().describe()))
    }

    /// Replaces the path. Steps that the new path shares with the old one are not taken again.
    pub fn go_to(&mut self, path: &str) -> anyhow::Result<()> {
        let words: Vec<&str> = path.split_terminator('.').collect();
        let old_and_new = self.indices().into_iter().zip(&words);
        let shared = old_and_new.take_while(|(index, word)| word.parse() == Ok(*index));
        self.steps.truncate(shared.count());
        for word in &words[self.steps.len()..] {
            let take = |index| Some((index, self.end().take(index)?));
            let Some((index, (step, state))) = word.parse().ok().and_then(take) else {
                refuse!(
                    "step {} of the path, `{word}`, is not possible; a path is a list such as 0.7.3, \
                     and needs the flags and the version of the program that it was made with",
                    self.steps.len() + 1
                );
            };
            self.push(index, step, state);
        }
        Ok(())
    }

    /// Appends a step, and records in it the violations in the state after it. The path thus keeps
    /// a violation, even if later states satisfy the property again.
    fn push(&mut self, index: usize, mut step: ExploredStep, after: Arc<dyn ExploredState>) {
        // `describe` checks the properties, which takes a search for those about liveness.
        // `undecided` lists those that ran out of time.
        let checked = (!self.was_undecided).then(|| Arc::new(after.describe()));
        if let Some(checked) = &checked {
            self.was_undecided = !checked.undecided.is_empty();
            step.broken = checked.broken.clone();
        }

        // A *card* is the box in which the page shows one node, with its role, fields and log.
        let cards = after.cards();
        let leaders = (0..cards.len()).filter(|node| cards[*node].is_leader);
        self.steps.push(TakenStep {
            index,
            step,
            after,
            checked,
            leaders: leaders.collect(),
        });
    }

    /// Appends steps that are given by their descriptions, as in a counterexample. Several possible
    /// steps may have the same `action`. Then prefers one that also makes the same `changes`.
    pub fn follow(&mut self, steps: &[PathStep]) -> anyhow::Result<()> {
        for wanted in steps {
            let end = self.end();
            let fitting = end.actions().into_iter().enumerate();
            let fitting = fitting.filter(|(_, action)| *action == wanted.action);
            let taken = fitting.filter_map(|(index, _)| Some((index, end.take(index)?)));
            // `false` sorts first, so this finds a step with equal changes if there is one.
            let best = taken.min_by_key(|(_, (step, _))| step.changes != wanted.changes);
            let (index, (step, state)) =
                best.with_context(|| format!("repeat the step `{}`", wanted.action))?;
            self.push(index, step, state);
        }
        Ok(())
    }

    /// Returns the steps that count against the bounds: those after the prefix, or all if the user
    /// has gone back into the prefix, so that the path does not begin with all of it.
    fn counted_steps(&self) -> impl Iterator<Item = &ExploredStep> {
        let skipped = self.has_prefix().then_some(self.prefix.len());
        self.all_steps().into_iter().skip(skipped.unwrap_or(0))
    }

    fn has_prefix(&self) -> bool {
        self.indices().starts_with(&self.prefix)
    }

    fn events_spent(&self, limit: Limit) -> u8 {
        let spending = self
            .counted_steps()
            .filter(|step| step.spends == Some(limit));
        spending.count().try_into().unwrap_or(u8::MAX)
    }

    /// Returns the number of further events that a limit allows, or `None` if the user may spend
    /// any number. The first case that applies decides:
    ///
    /// 1. A limit that the user has set with a flag applies.
    /// 2. The events in `UNLIMITED` are free.
    /// 3. If the path comes from a simulation, every kind of event that it allowed is free. A
    ///    simulation does not count events, so the bound is only a default for searches.
    /// 4. Any other limit applies.
    fn events_left(&self, limit: Limit) -> Option<u8> {
        let most = self.options.bounds.get(limit);
        let is_allowed_by_simulation = self.seed.is_some() && most > 0;
        let is_free = UNLIMITED.contains(&limit) || is_allowed_by_simulation;
        let applies = self.given.contains(&limit) || !is_free;
        applies.then(|| most.saturating_sub(self.events_spent(limit)))
    }

    /// Returns the bounds for a search from the end of the path: the rest of each limit that
    /// applies, and the whole bound of each free event.
    pub fn budget(&self) -> Bounds {
        let budget = |limit| {
            self.events_left(limit)
                .unwrap_or(self.options.bounds.get(limit))
        };
        (Limit::ALL.into_iter()).fold(self.options.bounds, |all, it| all.with(it, budget(it)))
    }

    pub fn describe_bounds(&self, bounds: &Bounds) -> String {
        let settings = self.system.settings();
        bounds_text(&bounds.named(settings), settings)
    }

    /// The command that begins this exploration.
    pub fn command(&self) -> String {
        if let Some(seed) = &self.seed {
            return seed.explore.clone();
        }
        self.model.command_line("explore", NO_PROFILE)
    }

    /// Returns the value of `--prefix` for this path: the name of its prefix, or `START` if the
    /// path does not begin with one.
    fn start_name(&self) -> &str {
        let from = self.options.from.as_deref();
        from.filter(|_| self.has_prefix()).unwrap_or(START)
    }

    /// Returns the `check` command whose bounds include the path, or the `simulate` command that
    /// found its beginning.
    fn check_command(&self) -> String {
        if let Some(seed) = &self.seed {
            return seed.simulate.clone();
        }
        let needed = |limit| match (limit, self.options.bounds.get(limit)) {
            // Messages in flight are not used up like events, so the path needs their peak. A bound
            // of 0 means no limit on them, and must stay 0.
            (Limit::InFlight, 1..) => self
                .counted_steps()
                .map(|it| it.in_flight)
                .max()
                .unwrap_or(0),
            _ => self.events_spent(limit),
        };
        let widen =
            |bounds: Bounds, limit| bounds.with(limit, bounds.get(limit).max(needed(limit)));
        let bounds = Limit::ALL.into_iter().fold(self.options.bounds, widen);
        let model = ModelChoice {
            bounds: BoundArgs::of(&*self.system, &bounds),
            profile: None,
            from: Some(self.start_name().to_owned()),
            property: self.options.property.clone(),
            ..self.model.clone()
        };
        model.command_line("check", NO_PROFILE)
    }

    /// Returns the path as a script for real processes. A model without a cluster has none.
    pub fn script(&self) -> Option<Script> {
        let mut script = self.exploration.script.clone()?;
        let mut state = &self.exploration.start;
        for taken in &self.steps {
            script.steps.push(state.transition(taken.index));
            state = &taken.after;
        }
        Some(script)
    }

    fn all_steps(&self) -> Vec<&ExploredStep> {
        self.steps.iter().map(|it| &it.step).collect()
    }

    /// The violations on the path, earliest first.
    pub fn violations(&self) -> impl Iterator<Item = Violation> {
        let of_steps = self
            .all_steps()
            .into_iter()
            .flat_map(|it| it.broken.clone());
        of_steps.chain(self.check_end().broken.clone())
    }

    /// Returns the path as a JSON document that `replay` and `explore` can read.
    pub fn document(&self) -> Json {
        let first = self.violations().next();
        let (name, why) = first.map(|it| (it.property, it.why)).unzip();
        let result = name.map_or("without a violation".to_owned(), |name| {
            format!("on which {name} is violated")
        });
        json!({
            "heading": format!("A path of {} steps {result}", self.steps.len()),
            "system": self.model.system,
            "bug": self.model.bug,
            // The value of `--host`, which says whether disk writes are instant.
            "host": self.model.host.name(),
            "from": self.start_name(),
            "bounds": object(self.options.bounds.named(self.system.settings())),
            "failing": self.seed.as_ref().map(|seed| &seed.failing),
            "repeat": self.check_command(),
            "properties": [{ "name": name.unwrap_or(""), "why": why, "path": self.all_steps(), "script": self.script() }],
        })
    }

    /// Returns the data that the page shows for the end of the path.
    pub fn view(&self) -> Json {
        let end = self.end();
        let is_used_up = |limit: &Limit| self.events_left(*limit) == Some(0);
        let used_up = Vec::from_iter(Limit::ALL.into_iter().filter(is_used_up));
        // Offer each possible step, unless it needs an event whose limit is used up.
        let (mut next, mut exhausted) = (Vec::new(), BTreeSet::new());
        for (index, (step, _)) in (0..).map_while(|index| end.take(index)).enumerate() {
            // Only a client that may retry would notice a lost response, so such a step needs a
            // retry to be left.
            let needs = [step.spends, step.loses_answer.then_some(Limit::Retries)];
            match needs.iter().flatten().find(|it| used_up.contains(it)) {
                Some(limit) => drop(exhausted.insert(limit.name())),
                None => next.push((index, step)),
            }
        }

        // The page suggests raising the limits in `exhausted` to get more steps. Add the limits on
        // writes and reads in any case, if the system has such requests. Only the model of a
        // cluster has clients, and only such a model has a `script`.
        let is_cluster = self.exploration.script.is_some();
        let can_happen = |it: &Limit| is_cluster && self.system.lacks(*it).is_none();
        let requests = [Limit::Operations, Limit::Reads].into_iter();
        exhausted.extend(requests.filter(can_happen).map(Limit::name));

        // The page also gets the state before the last step, to show what changed.
        let before = self.steps.iter().rev().nth(1);
        let before = before.map_or(&self.exploration.start, |it| &it.after);
        let explore = format!("{} --path={}", self.command(), self.path());
        let has_server = tribunal_campaign::server_of(&*self.system).is_ok();
        let program = program::name();
        let replay = format!("{explore} --html explored.html && {program} replay explored.html");
        json!({
            "path": self.path(),
            "steps": self.all_steps(),
            "prefix": self.steps.len() - self.counted_steps().count(),
            "leaders": Vec::from_iter(self.steps.iter().map(|it| &it.leaders)),
            "before": before.nodes(),
            "nodes": end.nodes(),
            "cards_before": before.cards(),
            "cards": end.cards(),
            "state": *self.check_end(),
            "next": next,
            "exhausted": exhausted,
            "commands": { "explore": explore, "replay": has_server.then_some(replay), "check": self.check_command() },
        })
    }
}
