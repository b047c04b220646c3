//! Starts the services of a system concurrently, each as soon as its dependencies are ready.
//!
//! At the first start of a cluster, each service goes through these steps:
//!
//! 1. Wait for the services in its `depends-on`.
//! 2. Run the manifest's `prepare` commands, which create a node's files, and start the processes.
//! 3. Probe the nodes until all are ready. Meanwhile, a `StartWatch` decides when to give up.
//! 4. Run the manifest's `setup` commands against the running service.
//!
//! A service with `once`, such as a migration, is instead run to its end after step 1.
//!
//! A later start, after all nodes were killed, skips `prepare`, `setup` and the services with
//! `once`, because their results are on the disks.
//!
//! The services together are the *stack*. Each is started by a future of its own, and these futures
//! wait for each other through the channel `StackStart::stages`.

use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::stack::{Duty, StackService};
use tribunal_containers::notes::Note;
use tribunal_containers::stack::Condition;
use tribunal_nemesis::mechanisms::join::{first, join_all};
use tribunal_nemesis::{Cluster, Node};
use tribunal_terminal::units::HumanTime;

use super::restarts::start_dead;
use super::start_watch::{StartFailure, StartWatch, WAIT_NOTICE};
use crate::commands;
use crate::live::LiveCluster;

/// The longest time that a container waits for a dependency to be ready, if its Compose file only
/// asks for `service_started`. Docker does not wait, but is so slow that many Compose files work
/// anyway. The wait is limited because the dependency may need this container first, as the members
/// of a cluster do.
const HEAD_START: Duration = Duration::from_secs(3);

/// A callback that receives a node that is not ready, and the reason.
pub type OnWait<'a> = &'a (dyn Fn(Node, &str) + Sync);

/// Distinguishes the first start of a cluster from a restart on existing files.
#[derive(Clone, Copy)]
enum Occasion<'a> {
    /// The first start, which fails when the `StartWatch` gives up.
    First(&'a StartWatch<'a>),
    /// A restart, which has no time limit here, and only reports what it waits for.
    Again(OnWait<'a>),
}

/// One start of all services, while it is in progress.
struct StackStart<'a> {
    cluster: &'a LiveCluster,
    occasion: Occasion<'a>,
    /// The stage of each service. A service has no entry until it has started.
    stages: watch::Sender<BTreeMap<String, Stage>>,
}

#[derive(Clone, Copy)]
enum Stage {
    /// The processes run, but the service is not ready yet.
    Started,
    /// The service is ready, and took this long to get ready.
    Ready(Duration),
}

/// Starts all services for the first time. Returns the time that each took to become ready. A slow
/// system would not notice short faults, so the run later scales its faults by these times.
pub(super) async fn start_first(
    cluster: &LiveCluster,
    watch: &StartWatch<'_>,
) -> Result<BTreeMap<String, Duration>, StartFailure> {
    start_all(cluster, Occasion::First(watch)).await
}

/// Starts dead nodes on the files that they have, and waits until all are ready, however long that
/// takes. An error is a failure of the harness.
pub async fn start_again(cluster: &LiveCluster, on_wait: OnWait<'_>) -> anyhow::Result<()> {
    match start_all(cluster, Occasion::Again(on_wait)).await {
        Ok(_) => Ok(()),
        Err(StartFailure::Broken(why) | StartFailure::Late(why)) => Err(anyhow::Error::msg(why)),
    }
}

/// Returns the time allowed for all services to restart: the sum of their limits along the longest
/// chain of dependencies.
pub fn restart_limit(cluster: &LiveCluster) -> Duration {
    let services = cluster.stack().lasting_services();
    services
        .map(|service| limit_until_ready(cluster, service))
        .max()
        .unwrap_or_default()
}

/// Returns the time allowed for a service to restart, including the wait for its dependencies.
fn limit_until_ready(cluster: &LiveCluster, service: &StackService) -> Duration {
    let dependencies = service
        .depends_on
        .iter()
        .filter_map(|name| cluster.stack().service(name));
    let waiting = dependencies
        .map(|it| limit_until_ready(cluster, it))
        .max()
        .unwrap_or_default();
    // A service with `once` does not run again, so it adds no time.
    if service.duty == Duty::Once {
        return waiting;
    }
    let own_limits = cluster.run.system.patience_with(*service.nodes().start());
    waiting + own_limits.restart
}

/// Returns the pause before the next probe, after a wait of this length. The pause adds at most 5 %
/// to the wait.
pub fn poll_interval(waited: Duration) -> Duration {
    (waited / 20).min(Duration::from_millis(100))
}

async fn start_all(
    cluster: &LiveCluster,
    occasion: Occasion<'_>,
) -> Result<BTreeMap<String, Duration>, StartFailure> {
    // The harness restarts some nodes that exit by themselves. Turn that on, and forget the exits
    // before this start.
    cluster.restarts().begin().await;
    let start = &StackStart {
        cluster,
        occasion,
        stages: watch::Sender::default(),
    };

    let services = cluster.stack().services();
    // Each of these futures completes only if its service fails, so the first failure ends the
    // start.
    let failures = services.iter().map(|service| async move {
        match start.start_service(service).await {
            Ok(()) => pending().await,
            Err(failure) => failure,
        }
    });
    let times = services
        .iter()
        .map(|it| async move { (it.name.clone(), start.await_ready(&it.name).await) });

    tokio::select! {
        (_, failure) = first(failures) => Err(failure),
        times = join_all(times) => Ok(times.into_iter().collect()),
    }
}

impl StackStart<'_> {
    async fn start_service(&self, service: &StackService) -> Result<(), StartFailure> {
        join_all(
            service
                .depends_on
                .iter()
                .map(|needed| self.await_dependency(service, needed)),
        )
        .await;

        // `while_busy` tells the `StartWatch` that work is under way, so that the start does not
        // count as stalled.
        let took = match (service.duty, self.occasion) {
            (Duty::Once, Occasion::Again(_)) => Duration::ZERO,
            (Duty::Once, Occasion::First(watch)) => {
                watch.while_busy(self.run_once(service)).await?
            }
            (_, Occasion::Again(_)) => {
                for node in service.nodes() {
                    start_dead(self.cluster, node)
                        .await
                        .map_err(describe_error)?;
                }
                self.await_nodes(service).await?
            }
            (_, Occasion::First(watch)) => {
                watch.while_busy(self.launch(service)).await?;
                let began = Instant::now();
                let took = self.await_nodes(service).await?;
                watch.while_busy(self.set_up(service, began)).await?;
                took
            }
        };
        self.publish(service, Stage::Ready(took));
        Ok(())
    }

    /// Tells dependent services that a service has reached a stage.
    fn publish(&self, service: &StackService, stage: Stage) {
        self.stages.send_modify(|all| {
            all.insert(service.name.clone(), stage);
        });
    }

    /// Waits until a service is ready. Returns the time that it took to get ready.
    async fn await_ready(&self, name: &str) -> Duration {
        let mut stages = self.stages.subscribe();
        let all = stages
            .wait_for(|all| matches!(all.get(name), Some(Stage::Ready(_))))
            .await;
        let stage = all.expect("the sender lives")[name];
        match stage {
            Stage::Ready(took) => took,
            Stage::Started => unreachable!("the wait ends only when the service is ready"),
        }
    }

    async fn await_dependency(&self, service: &StackService, needed: &str) {
        let container = self.cluster.lifecycle.info.container_of(service.own_name());
        if container.and_then(|it| it.depends_on.get(needed)) == Some(&Condition::Started) {
            // Wait until the dependency has started, and then only briefly for it to be ready.
            let _ = self
                .stages
                .subscribe()
                .wait_for(|all| all.contains_key(needed))
                .await;
            let _ = timeout(HEAD_START, self.await_ready(needed)).await;
        } else {
            self.await_ready(needed).await;
        }
    }

    /// Prepares the nodes of a service, and starts their first processes.
    async fn launch(&self, service: &StackService) -> Result<(), String> {
        let LiveCluster { lifecycle, run, .. } = self.cluster;
        // Nodes on other hosts have no local processes, and have been started already.
        let Some(local) = &lifecycle.local else {
            return Ok(());
        };

        // Leave out the nodes that a script starts later.
        let nodes = self.cluster.due_among(service.nodes());
        for &node in &nodes {
            commands::prepare_node(&*run.system, lifecycle.plan(node)).await?;
            // The command `crashes` records the nodes' file calls. That recording began on an empty
            // folder, so tell it about the files that `prepare` has made.
            if let Some(recorder) = self.cluster.recorder() {
                recorder
                    .adopt_folder(usize::from(node) - 1)
                    .map_err(describe_error)?;
            }
        }
        for node in nodes {
            let (command, setup) = local.by_node[&node].clone();
            local
                .supervisor
                .start_at(node, command, setup)
                .await
                .map_err(describe_error)?;
        }
        Ok(())
    }

    /// Waits until all nodes of a service are ready. Returns the time that the service took. That
    /// is measured up to the last probe that failed, so it is 0 if the first probes succeed.
    async fn await_nodes(&self, service: &StackService) -> Result<Duration, StartFailure> {
        self.publish(service, Stage::Started);
        let began = Instant::now();
        let mut took = Duration::ZERO;
        let nodes = self.cluster.due_among(service.nodes());
        loop {
            let waited = began.elapsed();
            let answers = join_all(nodes.iter().map(|node| self.cluster.ready(*node))).await;
            let answers = nodes.iter().copied().zip(answers);
            let unready =
                Vec::from_iter(answers.filter_map(|(node, answer)| Some((node, answer.err()?))));
            let Some((node, why)) = unready.first() else {
                return Ok(took);
            };

            // A node without a probe counts as ready once it has stayed up for a fixed time. That
            // wait says nothing about the speed of the service.
            if self.cluster.lifecycle.lifetimes.has_probe(*node) {
                took = waited;
            }
            match self.occasion {
                Occasion::First(watch) => watch.check(service, &unready, waited).await?,
                Occasion::Again(on_wait) => on_wait(*node, why),
            }
            sleep(poll_interval(waited)).await;
        }
    }

    /// Runs the `setup` commands of a service, and prints that the service is ready. The single
    /// service of a built-in system, or of a manifest with `[node]`, has no name and gets no line.
    async fn set_up(&self, service: &StackService, began: Instant) -> Result<(), String> {
        let LiveCluster { lifecycle, run, .. } = self.cluster;
        let first = lifecycle
            .plan(*service.nodes().start())
            .seen_by_clients(&lifecycle.plans);
        let done = commands::set_up_service(&*run.system, &first).await;
        let Some(name) = service.own_name() else {
            return done;
        };
        done.map_err(|why| format!("{name}: {why}"))?;

        // If no service waits for a container, the `StartWatch` lets the start go on without it, as
        // Docker would. Do not announce such a container as ready.
        if Note::NeverReady.exists(&first.data) {
            return Ok(());
        }

        let took = HumanTime(began.elapsed());
        run.progress.print_line(&match service.count {
            1 => format!("{name} is ready after {took}"),
            count => format!("{name} is ready after {took}, with {count} nodes"),
        });
        Ok(())
    }

    /// Runs a service with `once` to its end. Returns the time that it took.
    async fn run_once(&self, service: &StackService) -> Result<Duration, String> {
        let LiveCluster { lifecycle, run, .. } = self.cluster;
        let (node, name) = (*service.nodes().start(), &service.name);
        commands::prepare_node(&*run.system, lifecycle.plan(node)).await?;

        let began = Instant::now();
        let local = lifecycle.local.as_ref().expect("jobs run on this host");
        let (command, setup) = local.by_node[&node].clone();
        let announce = async {
            sleep(WAIT_NOTICE).await;
            run.progress
                .print_line(&format!("still waiting: {name} has not ended"));
            pending().await
        };
        tokio::select! {
            ended = commands::run_once(&*run.system, node, command, setup) => ended?,
            () = announce => {}
        }

        let took = began.elapsed();
        run.progress
            .print_line(&format!("{name} has run, in {}", HumanTime(took)));
        Ok(took)
    }
}

pub(super) fn describe_error(error: impl Into<anyhow::Error>) -> String {
    format!("{:#}", error.into())
}
