//! Supplies the rounds of the scripts that a plan lists: those of a user's campaign file, of a
//! replay, or of a soak that repeats one scenario. A *script* is the steps of one `[[scenario]]`,
//! and the `Playlist` has them all. The loop of rounds calls `next_round`, plays the script, and
//! reports back with `note_result`.
//!
//! A round *counts* if every step did what it says. Otherwise it has *missed* a step, such as a
//! wait for a failover that never came. A *pass* goes once through the list, and plays each script
//! until its number of `rounds` have counted. A script is *given up* in these cases:
//!
//! - Its rounds have missed too often: five times, plus two for each round that counted.
//! - A round has missed after commands that may have changed the nodes, so it cannot be repeated.
//! - The time ran out at an `expect` step, which waits for a command to print a given output.
//!
//! In the end, `describe_untested` says if the run has tested less than its scripts ask for. The
//! verdict is then unknown.

use tokio::time::Instant;
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::{FaultKind, FaultReport, Outcome};
use tribunal_plan::Plan;
use tribunal_report::rounds::RoundReport;
use tribunal_scripts::player::{Miss, MissedStep};
use tribunal_scripts::playlist::RoundCount;
use tribunal_scripts::{Playlist, Script};
use tribunal_terminal::units::plural;

use crate::rounds::{Round, RoundResult, Supply, Timing};

/// The results of one script's rounds in all passes through the list.
#[derive(Clone, Default)]
struct ScriptProgress {
    played: usize,
    /// The number of rounds that counted, because they reached all their steps.
    met: u64,
    last_miss: Option<MissedStep>,
    is_given_up: bool,
}

pub struct ListedScripts<'a> {
    playlist: &'a Playlist,
    plan: &'a Plan,
    run: &'a RunState,
    began: Instant,
    progress: Vec<ScriptProgress>,
    /// The index of the current script. `count` has its rounds in this pass.
    index: usize,
    count: RoundCount,
    finished_passes: u32,
}

impl<'a> ListedScripts<'a> {
    pub fn new(playlist: &'a Playlist, plan: &'a Plan, run: &'a RunState) -> ListedScripts<'a> {
        ListedScripts {
            playlist,
            plan,
            run,
            began: Instant::now(),
            progress: vec![ScriptProgress::default(); playlist.scripts.len()],
            index: 0,
            count: RoundCount::default(),
            finished_passes: 0,
        }
    }

    pub fn current(&self) -> &'a Script {
        &self.playlist.scripts[self.index]
    }

    /// Returns the reason why the scripts count as untested, although no round has failed.
    pub fn describe_untested(
        &self,
        faults: &[FaultReport],
        rounds: &[RoundReport],
    ) -> Option<String> {
        // In a *steered* run, a soak has written the scripts, to aim at a trigger point. Its other
        // runs can make up for a miss.
        if self.plan.series.is_steered() {
            return None;
        }
        describe_unreached(&self.playlist.scripts, &self.progress)
            .or_else(|| self.describe_too_little(faults))
            .or_else(|| describe_skipped(&self.playlist.scripts, rounds))
    }

    /// Describes a run that tested too little: optional faults may all have been skipped, and
    /// `--time` may have left out rounds that a script needs.
    fn describe_too_little(&self, faults: &[FaultReport]) -> Option<String> {
        // A clock jump counts even if no node read the clock, because that shows that the system
        // does not depend on it.
        let has_counted = faults.iter().any(|it| {
            it.effective || (it.fault, it.outcome) == (FaultKind::Clock, Outcome::Installed)
        });
        if !faults.is_empty() && !has_counted {
            return Some("no fault of the scenarios took effect".to_owned());
        }

        let mut all = self.playlist.scripts.iter().zip(&self.progress);
        let (script, results) =
            all.find(|(it, results)| !it.is_optional && results.met < it.rounds.into())?;
        let (name, met, rounds) = (&script.name, results.met, script.rounds);
        Some(format!(
            "{name} had only {met} of its {rounds} rounds; raise --time, or leave it out"
        ))
    }

    fn is_over(&self) -> bool {
        // A script with `fresh = true` needs new nodes for each round, so a run has only one.
        if self.current().is_fresh {
            return self.progress[self.index].played > 0;
        }

        let time = self.plan.time;
        // After a script has been given up, finish this pass but begin no other.
        let ends_after_giving_up = self.index == 0 && self.progress.iter().any(|it| it.is_given_up);
        if ends_after_giving_up {
            return true;
        }

        let has_fixed_time = !time.can_grow;
        if has_fixed_time {
            // Play at least one round, however short `--time` is.
            let has_begun = self.progress[0].played > 0;
            return has_begun && self.began.elapsed() >= time.length.0;
        }

        // Without `--time`, the number of passes decides. A soak may also limit the time of this
        // run, unless the scripts are its own.
        let is_past_soak_limit =
            self.began.elapsed() >= time.most && !self.plan.series.is_steered();
        is_past_soak_limit || self.finished_passes >= self.playlist.repeat.max(1)
    }

    fn advance(&mut self) {
        self.count = RoundCount::default();
        self.index = (self.index + 1) % self.progress.len();
        self.finished_passes += u32::from(self.index == 0);
    }
}

impl<S> Supply<S> for ListedScripts<'_> {
    async fn next_round(&mut self, _: &mut S) -> Option<Round> {
        if self.is_over() {
            return None;
        }

        // A step may leave the choice of its node to the run, as in `kill any`. `turn` decides that
        // choice, and usually advances with each round. Damage to files may persist, so damaging
        // further nodes could exceed the contract. With such a script, only rounds that did not
        // count advance the turn.
        let results = &self.progress[self.index];
        let mut turn = results.played;
        if self.current().corrupts_files() {
            turn -= results.met as usize;
        }
        Some(Round {
            script: self.current().clone(),
            index: Some(self.index),
            label: format!("scripts/{}", self.index),
            turn,
            // Let the clients work for a moment before the first step.
            timing: Timing::AfterCalm,
            deadline: None,
        })
    }

    fn note_result(&mut self, _: &mut S, result: RoundResult) {
        let script = self.current();
        self.count.add(script, result.is_ok());

        let results = &mut self.progress[self.index];
        results.played += 1;
        results.is_given_up = self.count.has_given_up();
        match result {
            Ok(()) => results.met += 1,
            Err(mut missed) => {
                let (step, why) = (describe_step(script, missed.position), missed.miss.reason());
                self.run
                    .progress
                    .print_line(&format!("the round does not count: {step}: {why}"));

                if script.is_spoilt_by_miss(missed.position) {
                    let why = format!(
                        "{why}; its commands may have changed the nodes, so it is repeated only with `fresh = true`"
                    );
                    // `Miss::Goal` is the kind of miss that carries a free text.
                    missed.miss = Miss::Goal(why);
                    results.is_given_up = true;
                }
                // If the time ran out at an `expect`, its command printed the wrong output until
                // then.
                results.is_given_up |=
                    missed.miss == Miss::NoTime && script.steps[missed.position].is_expectation();
                results.last_miss = Some(missed);
            }
        }

        if results.is_given_up || !self.count.needs_more(script) {
            self.advance();
        }
    }

    fn has_more_faults(&self, _: &S) -> bool {
        !self.is_over()
    }
}

/// Returns the reason why the run has not tested what its scripts say. If all scripts are optional,
/// at least one must count.
fn describe_unreached(scripts: &[Script], progress: &[ScriptProgress]) -> Option<String> {
    let is_any_met = progress.iter().any(|it| it.met > 0);
    let mut all = scripts.iter().zip(progress);
    let (script, results) = all.find(|(script, results)| {
        let may_be_unmet = script.is_optional && is_any_met;
        results.is_given_up || (results.met == 0 && !may_be_unmet)
    })?;

    let MissedStep { position, miss } = results.last_miss.clone().unwrap_or(MissedStep {
        position: 0,
        miss: Miss::NoTime,
    });
    let (step, why) = (describe_step(script, position), miss.reason());
    Some(match results.met {
        0 => format!("never reached {step}: {why}"),
        met => {
            let played = plural(results.played as u64, "round");
            format!("reached {step} in only {met} of {played}: {why}")
        }
    })
}

/// Names a fault that every round has skipped. An optional fault is skipped if its nodes are not
/// back from an earlier fault in time, which on a slow host may happen in every round. The test of
/// a bug would then pass without that fault.
fn describe_skipped(scripts: &[Script], rounds: &[RoundReport]) -> Option<String> {
    let mut needed = (1..).zip(scripts).filter(|(_, it)| !it.is_optional);
    needed.find_map(|(number, script)| {
        let results = Vec::from_iter(
            rounds
                .iter()
                .filter(|it| it.script == number && it.is_met()),
        );
        let is_skipped = |position: &usize| results.iter().all(|it| it.steps[*position].skipped);
        let position = (0..results.first()?.steps.len()).find(is_skipped)?;

        let step = describe_step(script, position);
        Some(format!(
            "{step} was skipped in every round, because its nodes were down or the contract had no room; \
             heal the faults in its way, or give it a longer --within"
        ))
    })
}

fn describe_step(script: &Script, position: usize) -> String {
    let (name, words) = (&script.name, &script.steps[position]);
    format!("step {} of {name} (`{words}`)", position + 1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    /// Describes a script of two steps. Each of the `rounds` says which steps it has skipped.
    fn described(is_optional: bool, rounds: &[[bool; 2]]) -> Option<String> {
        let steps = ["n1", "n2"].map(|node| format!("kill {node} --within 50ms --optional"));
        let script = json!({"name": "walk", "optional": is_optional, "steps": steps});
        let plan = resolved(json!({"system": "raft", "scenario": [script]})).unwrap();

        let rounds = Vec::from_iter(rounds.iter().map(|skipped| {
            let steps = skipped.map(|it| json!({"says": "", "from_ms": 1, "skipped": it}));
            serde_json::from_value(json!({"scenario": "walk", "script": 1, "steps": steps}))
                .unwrap()
        }));
        describe_skipped(&plan.faults.playlist.unwrap().scripts, &rounds)
    }

    #[test]
    fn a_needed_script_is_untested_if_every_round_has_skipped_the_same_fault() {
        let why = described(false, &[[true, true], [false, true]]).unwrap();
        assert!(why.starts_with("step 2 of walk (`kill n2"), "{why}");

        assert_eq!(described(false, &[[true, false], [false, true]]), None);
        assert_eq!(described(true, &[[false, true]]), None);
        assert_eq!(described(false, &[]), None);
    }
}
