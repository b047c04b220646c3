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
//! - A round has missed after commands that may have changed the nodes. In a second round, an
//!   `expect` step could then fail without any bug.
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
struct ScriptResults {
    /// The number of rounds, whether they counted or missed.
    played: usize,
    /// The number of rounds that counted.
    counted: u64,
    last_miss: Option<MissedStep>,
    is_given_up: bool,
}

pub struct ListedScripts<'a> {
    playlist: &'a Playlist,
    plan: &'a Plan,
    run: &'a RunState,
    began: Instant,
    /// The results of each script, in the order of the playlist.
    results: Vec<ScriptResults>,
    /// The index of the current script.
    index: usize,
    /// The rounds of the current script in this pass.
    this_pass: RoundCount,
    finished_passes: u32,
}

impl<'a> ListedScripts<'a> {
    pub fn new(playlist: &'a Playlist, plan: &'a Plan, run: &'a RunState) -> ListedScripts<'a> {
        ListedScripts {
            playlist,
            plan,
            run,
            began: Instant::now(),
            results: vec![ScriptResults::default(); playlist.scripts.len()],
            index: 0,
            this_pass: RoundCount::default(),
            finished_passes: 0,
        }
    }

    pub fn current(&self) -> &'a Script {
        &self.playlist.scripts[self.index]
    }

    /// Returns the reason why the run has tested less than its scripts ask for, if it has. The
    /// first of these applies:
    ///
    /// 1. A script was given up, or none of its rounds counted.
    /// 2. No fault took effect, or a script had too few rounds.
    /// 3. Every round of a script skipped the same fault.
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
        describe_unreached(&self.playlist.scripts, &self.results)
            .or_else(|| self.describe_too_little(faults))
            .or_else(|| describe_skipped(&self.playlist.scripts, rounds))
    }

    /// Describes a run that tested too little: optional faults may all have been skipped, and
    /// `--time` may have left out rounds that a script needs.
    fn describe_too_little(&self, faults: &[FaultReport]) -> Option<String> {
        // A clock jump is enough even if no node read the clock, because that shows that the system
        // does not depend on it.
        let has_tested_a_fault = faults.iter().any(|it| {
            it.effective || (it.fault, it.outcome) == (FaultKind::Clock, Outcome::Installed)
        });
        if !faults.is_empty() && !has_tested_a_fault {
            return Some("no fault of the scenarios took effect".to_owned());
        }

        let mut all = self.playlist.scripts.iter().zip(&self.results);
        let (script, results) =
            all.find(|(it, results)| !it.is_optional && results.counted < it.rounds.into())?;
        let (name, counted, rounds) = (&script.name, results.counted, script.rounds);
        Some(format!(
            "{name} had only {counted} of its {rounds} rounds; raise --time, or leave it out"
        ))
    }

    fn is_over(&self) -> bool {
        // A script with `fresh = true` needs new nodes for each round, so a run has only one.
        if self.current().is_fresh {
            return self.results[self.index].played > 0;
        }

        let time = self.plan.time;
        // After a script has been given up, finish this pass but begin no other.
        let ends_after_giving_up = self.index == 0 && self.results.iter().any(|it| it.is_given_up);
        if ends_after_giving_up {
            return true;
        }

        let has_fixed_time = !time.can_grow;
        if has_fixed_time {
            // Play at least one round, however short `--time` is.
            let has_begun = self.results[0].played > 0;
            return has_begun && self.began.elapsed() >= time.length.0;
        }

        // Without `--time`, the number of passes decides. A soak may also limit the time of this
        // run (`most`). That limit does not apply to scripts that the soak has written itself.
        let is_past_soak_limit =
            self.began.elapsed() >= time.most && !self.plan.series.is_steered();
        is_past_soak_limit || self.finished_passes >= self.playlist.repeat.max(1)
    }

    /// Moves on to the next script, or from the last one to the next pass.
    fn advance(&mut self) {
        self.this_pass = RoundCount::default();
        self.index = (self.index + 1) % self.results.len();
        self.finished_passes += u32::from(self.index == 0);
    }
}

impl<S> Supply<S> for ListedScripts<'_> {
    async fn next_round(&mut self, _: &mut S) -> Option<Round> {
        if self.is_over() {
            return None;
        }

        // A step may leave the choice of its node to the run, as in `kill any`. `turn` decides that
        // choice, and usually advances with each round, so that all nodes are hit. But damage to
        // files may persist, and damaging a second node could then exceed the contract. So a script
        // that corrupts files stays with its node, and moves on only after a round that missed.
        let results = &self.results[self.index];
        let mut turn = results.played;
        if self.current().corrupts_files() {
            turn -= results.counted as usize;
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
        self.this_pass.add(script, result.is_ok());

        let results = &mut self.results[self.index];
        results.played += 1;
        results.is_given_up = self.this_pass.has_given_up();
        match result {
            Ok(()) => results.counted += 1,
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
                // then. Earlier rounds that counted must not hide that.
                results.is_given_up |=
                    missed.miss == Miss::NoTime && script.steps[missed.position].is_expectation();
                results.last_miss = Some(missed);
            }
        }

        if results.is_given_up || !self.this_pass.needs_more(script) {
            self.advance();
        }
    }

    fn has_more_faults(&self, _: &S) -> bool {
        !self.is_over()
    }
}

/// Describes the first script that was given up, or had no round that counted, by the step that it
/// last missed. An optional script needs no such round, as long as some other script had one.
fn describe_unreached(scripts: &[Script], all_results: &[ScriptResults]) -> Option<String> {
    let has_any_counted = all_results.iter().any(|it| it.counted > 0);
    let mut all = scripts.iter().zip(all_results);
    let (script, results) = all.find(|(script, results)| {
        let is_excused = script.is_optional && has_any_counted;
        results.is_given_up || (results.counted == 0 && !is_excused)
    })?;

    // A script without any miss was never played, for lack of time.
    let MissedStep { position, miss } = results.last_miss.clone().unwrap_or(MissedStep {
        position: 0,
        miss: Miss::NoTime,
    });
    let (step, why) = (describe_step(script, position), miss.reason());
    Some(match results.counted {
        0 => format!("never reached {step}: {why}"),
        counted => {
            let played = plural(results.played as u64, "round");
            format!("reached {step} in only {counted} of {played}: {why}")
        }
    })
}

/// Names a fault that every round has skipped. An optional fault is skipped if its nodes are not
/// back from an earlier fault in time, which on a slow host may happen in every round. The test of
/// a bug would then pass without that fault.
fn describe_skipped(scripts: &[Script], rounds: &[RoundReport]) -> Option<String> {
    let mut needed = (1..).zip(scripts).filter(|(_, it)| !it.is_optional);
    needed.find_map(|(number, script)| {
        let counted_rounds = Vec::from_iter(
            rounds
                .iter()
                .filter(|it| it.script == number && it.is_met()),
        );
        let is_skipped =
            |position: &usize| counted_rounds.iter().all(|it| it.steps[*position].skipped);
        let position = (0..counted_rounds.first()?.steps.len()).find(is_skipped)?;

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
