//! Plays the episodes of a run in virtual time. They take the place of the load and its rounds. The
//! start, the phases after the heal and the verdict are those of any run.
//!
//! | module | holds |
//! |---|---|
//! | `world` | the cluster as the policy's `World` |
//! | `clients` | the calls of the policy, as operations of the workload |
//! | `faults` | the contract, and the record of the faults |
//! | `restarts` | crashes and restarts |
//! | `log` | the events of an episode, for the report |

mod clients;
mod faults;
mod log;
mod restarts;
mod world;

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, SystemTime};

use tokio::task::block_in_place;
use tribunal_nemesis::virtual_time::{self, Request};
use tribunal_plan::folder;
use tribunal_plan::simulation::Simulation;
use tribunal_record::live_check::RoundFinding;
use tribunal_report::files::EPISODE;
use tribunal_report::phase::Phase;
use tribunal_report::simulation::SimulationReport;
use tribunal_scripts::episodes::{EpisodeList, Player};
use tribunal_terminal::interrupt::Interrupt;

use self::world::SimulatedCluster;
use crate::{Conductor, recovery};

/// The number of episodes in a row without a success after which a cluster counts as stuck. The
/// phases after the heal then decide whether it is.
const BARREN_EPISODES_MAX: u32 = 12;

/// The number of episodes between two checks of a workload that is not checked live.
const EPISODES_PER_CHECK: usize = 5;

/// The number under which all episodes together are one fault for the recovery rule.
const ALL_EPISODES: u64 = u64::MAX;

impl Conductor<'_> {
    /// Plays the episodes, and heals their faults.
    pub(crate) async fn run_episodes(
        &mut self,
        simulation: &Simulation,
        interrupt: &Interrupt,
    ) -> anyhow::Result<()> {
        let live = Arc::clone(&self.running.live);
        // The recovery rule learns here which nodes serve without faults.
        recovery::await_service(&live.run).await;
        live.run.enter_phase(Phase::Load);
        live.run.progress.set_total(simulation.episodes.0.len());
        live.run.recovery().note_fault(ALL_EPISODES);

        Request::SetCoarseTimers(true).send()?;
        let network = block_in_place(|| self.running.take_network())?;
        let world =
            SimulatedCluster::new(&self.plan, Arc::clone(&live), network, interrupt.clone())?;
        let cast = world.faults.cast();
        let mut player = block_in_place(|| Player::new(world, cast, self.plan.seed));
        let played = self.play(&mut player, simulation, interrupt).await;
        let failover = player.failover_time();

        live.run.enter_phase(Phase::Heal);
        let mut world = block_in_place(|| player.finish());
        Request::SetCoarseTimers(false).send()?;
        self.save_episodes(&played, &world)?;
        if let Some(error) = world.failure.take() {
            return Err(error);
        }

        self.course.faults = world.faults.take_reports();
        self.course.simulation = Some(SimulationReport {
            episodes: played.to_string(),
            episode_count: played.0.len() as u64,
            messages: world.messages,
            failover_seconds: failover.as_secs_f64(),
            ..SimulationReport::default()
        });
        self.running.return_network(world.network)?;
        self.course.healing.healed_ns = live.run.now().as_nanos() as u64;
        live.run.recovery().note_heal(ALL_EPISODES);
        world.clients.join().await?;

        self.collect_exits();
        if !self.course.has_ended_early() && !self.course.has_failed_round && !self.has_lost_node()
        {
            self.await_service_under_load().await?;
        }
        Ok(())
    }

    /// Plays episodes until one fails or the time is up, and returns those that were played.
    async fn play(
        &mut self,
        player: &mut Player<SimulatedCluster>,
        simulation: &Simulation,
        interrupt: &Interrupt,
    ) -> EpisodeList {
        let mut played = Vec::new();
        let mut barren_episodes = 0;
        for episode in &simulation.episodes.0 {
            let is_late = simulation
                .ends_at
                .is_some_and(|end| SystemTime::now() >= end);
            if is_late && !played.is_empty() || interrupt.is_set() || player.world.has_failed() {
                break;
            }

            let kind = player.describe(episode);
            player.world.begin_episode(episode.number, kind);
            let has_success = block_in_place(|| player.play(episode));
            player.world.end_episode();
            played.push(episode.clone());
            self.running.live.run.progress.advance();

            barren_episodes = if has_success { 0 } else { barren_episodes + 1 };
            if self.has_violation(played.len()).await {
                self.course.has_failed_round = true;
                self.course.violation_seen = Some(self.running.live.run.now());
                break;
            }
            if barren_episodes == BARREN_EPISODES_MAX {
                break;
            }
        }
        EpisodeList(played)
    }

    async fn has_violation(&mut self, episodes: usize) -> bool {
        // The live check has had its turn since the last call ended, so there is no need to wait.
        let mut context = Context::from_waker(Waker::noop());
        let is_refuted = pin!(self.live_check.await_violation())
            .poll(&mut context)
            .is_ready();
        let run = &self.running.live.run;
        if is_refuted || run.has_failed_test() {
            return true;
        }

        // Other findings may be only a lag, or the ones that the live check makes.
        let is_due = episodes.is_multiple_of(EPISODES_PER_CHECK) && !run.entry.is_register();
        is_due && self.live_check.check_round().await == RoundFinding::Violation
    }

    /// Saves the episodes that a replay must play, and the events of the last one.
    fn save_episodes(&self, played: &EpisodeList, world: &SimulatedCluster) -> anyhow::Result<()> {
        let plan = self.plan.with_episodes(played.clone());
        self.folder.save_plan(&plan, &self.schedule)?;
        if played.0.is_empty() {
            return Ok(());
        }
        let log = serde_json::to_string(&world.log.last)?;
        folder::write(&self.folder.absolute().join(EPISODE), &log)
    }

    /// Lets the usual workers run until every kind of operation works again, or has failed for
    /// longer than the recovery limit.
    async fn await_service_under_load(&self) -> anyhow::Result<()> {
        let mut workers = self.spawn_workers();
        recovery::await_service(&self.running.live.run).await;
        workers.stop();
        workers.join().await
    }
}

/// Adds the times of the whole run to its report, once its nodes have stopped.
pub(crate) fn add_times(report: &mut SimulationReport, virtual_time: Duration) {
    let usage = virtual_time::usage().unwrap_or_default();
    report.virtual_seconds = virtual_time.as_secs_f64();
    report.real_seconds = usage.real_time.as_secs_f64();
    report.cpu_seconds = usage.total_time.as_secs_f64();
    report.supervisor_seconds = usage.supervisor_time.as_secs_f64();
}
