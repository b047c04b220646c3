//! Plays the scripts that a plan lists: those of a user, a replay, or a drill.

use tokio::time::Instant;
use tribunal_scripts::player::{Miss, MissedStep, Stage};
use tribunal_scripts::playlist::RoundCount;
use tribunal_scripts::scenarios::LAST_JOBS;
use tribunal_scripts::{Playlist, Script};
use tribunal_terminal::units::plural;

use super::ScenarioRun;
use super::health::Depth;

/// The history grows with each round. Its next check waits so many times as long as the last one took.
const CHECK_BACKOFF: u32 = 4;

/// The rounds of one script in all passes.
#[derive(Clone, Default)]
struct ScriptProgress {
    played: usize,
    met: u64,
    last_miss: Option<MissedStep>,
    is_given_up: bool,
}

struct ListProgress<'a> {
    scripts: Vec<ScriptProgress>,
    /// The scenario after which the system has yet to be checked.
    unchecked: Option<&'a str>,
    history_check_due: Instant,
}

impl ScenarioRun<'_> {
    pub(super) async fn run_listed(&mut self, playlist: &Playlist) -> anyhow::Result<()> {
        self.warm_up().await;
        let mut progress = ListProgress {
            scripts: vec![ScriptProgress::default(); playlist.scripts.len()],
            unchecked: None,
            history_check_due: Instant::now(),
        };

        for pass in 1.. {
            for (index, script) in playlist.scripts.iter().enumerate() {
                self.run_script(script, index, &mut progress).await?;
            }
            let is_complete = pass >= playlist.repeat && self.load.plan.time.can_grow;
            let is_stuck = progress.scripts.iter().any(|it| it.is_given_up);
            if is_complete || is_stuck || self.has_failed() || self.is_time_up() {
                break;
            }
        }

        // Nothing may follow the last fault that could wake up a queue.
        if !self.layout.has_jobs {
            self.check_after_round(&mut progress).await?;
        }
        if !self.has_failed() && !self.load.plan.series.is_steered() {
            self.unreached = describe_unreached(&playlist.scripts, &progress.scripts)
                .or_else(|| self.describe_too_little(playlist, &progress.scripts));
        }
        Ok(())
    }

    async fn run_script<'p>(
        &mut self,
        script: &'p Script,
        index: usize,
        progress: &mut ListProgress<'p>,
    ) -> anyhow::Result<()> {
        let label = format!("scripts/{index}");
        let mut count = RoundCount::default();

        // However short the time is, it has room for one round.
        while count.needs_more(script) && (!self.is_time_up() || progress.scripts[0].played == 0) {
            self.check_after_round(progress).await?;
            if self.has_failed() {
                break;
            }

            let own = &mut progress.scripts[index];
            let order = self.node_order(&label, own.played);
            let has_traffic = self.await_traffic(self.draw_calm(&label, own.played)).await;
            let result = self
                .play_round(script, Some(index), &order, has_traffic)
                .await?;

            count.add(script, result.is_ok());
            own.played += 1;
            own.is_given_up = count.has_given_up();
            match &result {
                Ok(()) => own.met += 1,
                Err(missed) => {
                    let (step, why) =
                        (describe_step(script, missed.position), missed.miss.reason());
                    self.load
                        .run()
                        .progress
                        .print_line(&format!("the round does not count: {step}: {why}"));
                    own.last_miss = Some(missed.clone());
                }
            }
            self.tally.add(&script.name, result.map_err(|it| it.miss));
            if script.name != LAST_JOBS {
                progress.unchecked = Some(&script.name);
            }
        }
        Ok(())
    }

    async fn check_after_round(&mut self, progress: &mut ListProgress<'_>) -> anyhow::Result<()> {
        let Some(scenario) = progress.unchecked.take() else {
            return Ok(());
        };
        self.check(scenario, Depth::Service).await?;
        self.check(scenario, Depth::BackgroundWork).await?;

        let began = Instant::now();
        if began >= progress.history_check_due {
            self.is_refuted = self.load.live_check.is_refuted_so_far().await;
            progress.history_check_due = Instant::now() + CHECK_BACKOFF * began.elapsed();
        }
        Ok(())
    }

    /// Optional faults may all have been skipped, and `--time` may have left out rounds that a script needs.
    fn describe_too_little(
        &self,
        playlist: &Playlist,
        progress: &[ScriptProgress],
    ) -> Option<String> {
        let faults = self.load.nemesis.reports();
        if !faults.is_empty() && faults.iter().all(|it| !it.effective) {
            return Some("no fault of the scenarios took effect".to_owned());
        }

        let mut all = playlist.scripts.iter().zip(progress);
        let (script, own) = all.find(|(it, own)| !it.is_optional && own.met < it.rounds.into())?;
        let (name, met, rounds) = (&script.name, own.met, script.rounds);
        Some(format!(
            "{name} had only {met} of its {rounds} rounds; raise --time, or leave it out"
        ))
    }

    fn has_failed(&self) -> bool {
        self.is_broken() || self.is_refuted
    }

    fn is_time_up(&self) -> bool {
        let time = self.load.plan.time;
        !time.can_grow && self.load.began.elapsed() >= time.length.0
    }
}

/// The reason why the run has not tested what its scripts say. If all are optional, one must count.
fn describe_unreached(scripts: &[Script], progress: &[ScriptProgress]) -> Option<String> {
    let is_any_met = progress.iter().any(|it| it.met > 0);
    let mut all = scripts.iter().zip(progress);
    let (script, own) = all.find(|(script, own)| {
        own.is_given_up || own.met == 0 && !(script.is_optional && is_any_met)
    })?;

    let MissedStep { position, miss } = own.last_miss.clone().unwrap_or(MissedStep {
        position: 0,
        miss: Miss::NoTime,
    });
    let (step, why) = (describe_step(script, position), miss.reason());
    Some(match own.met {
        0 => format!("never reached {step}: {why}"),
        met => {
            let played = plural(own.played as u64, "round");
            format!("reached {step} in only {met} of {played}: {why}")
        }
    })
}

fn describe_step(script: &Script, position: usize) -> String {
    let (name, words) = (&script.name, &script.steps[position]);
    format!("step {} of {name} (`{words}`)", position + 1)
}
