//! Starts the services of a system, each as soon as those on which it depends are ready.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::log_tail::log_tail;
use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_adapter::{NodePlan, System};
use tribunal_catalog::SystemInfo;
use tribunal_containers::START_FAILURE;
use tribunal_containers::stack::Condition;
use tribunal_nemesis::process::{Exit, ExitEvent, NodeCommand, NodeSetup, Supervisor};
use tribunal_nemesis::{Node, Processes, node_name};
use tribunal_terminal::units::HumanTime;

use super::commands;
use super::lifetimes::Lifetimes;
use super::restart_policy::RestartPolicy;
use crate::progress::RunProgress;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The user learns what the start waits for after this time.
const WAIT_NOTICE: Duration = Duration::from_secs(4);

/// The pause before a node that has ended during the start is started again.
const RESTART_DELAY: Duration = Duration::from_millis(200);

/// With `service_started`, a container waits this long for another one to be ready. Docker does not
/// wait, and is so slow that many files work all the same. But the other one may need this one first,
/// as the members of a cluster do.
const HEAD_START: Duration = Duration::from_secs(3);

const LOG_LINES: usize = 8;

/// All that the start of the services needs. Errors are for the user.
pub struct StackStart<'a> {
    pub stack: &'a Stack,
    pub info: &'a SystemInfo,
    pub system: &'a dyn System,
    /// All nodes, including those that run once.
    pub plans: &'a [NodePlan],
    /// The process of each of them.
    pub processes: BTreeMap<Node, (NodeCommand, NodeSetup)>,
    pub supervisor: &'a Supervisor,
    pub lifetimes: &'a Lifetimes,
    pub progress: &'a RunProgress,
}

/// A service whose processes run, and that is not ready yet.
struct StartingService<'a> {
    service: &'a StackService,
    began: Instant,
    /// How long it was seen not to be ready. The work on other services does not count for it.
    took: Duration,
    is_announced: bool,
}

impl<'a> StackStart<'a> {
    /// Returns how long each service took to become ready.
    pub async fn run(
        &self,
        exits: &mut UnboundedReceiver<ExitEvent>,
    ) -> Result<BTreeMap<String, Duration>, String> {
        let mut waiting: Vec<&StackService> = self.stack.services().iter().collect();
        let mut starting = Vec::new();
        let mut ready = BTreeMap::new();

        while !waiting.is_empty() || !starting.is_empty() {
            let can_start = |service: &mut &StackService| {
                let is_met = |name: &String| {
                    ready.contains_key(name) || self.is_started_for(service, name, &starting)
                };
                service.depends_on.iter().all(is_met)
            };
            let mut due: Vec<&StackService> = waiting.extract_if(.., can_start).collect();

            // What runs once may need a service that it does not name.
            due.sort_by_key(|service| service.duty == Duty::Once);
            for service in due {
                if service.duty == Duty::Once {
                    let took = self.restart_during(self.run_once(service), exits).await?;
                    ready.insert(service.name.clone(), took);
                } else {
                    starting.push(self.start(service).await?);
                }
            }

            for mut service in std::mem::take(&mut starting) {
                if self.poll(&mut service).await? {
                    ready.insert(service.service.name.clone(), service.took);
                } else {
                    starting.push(service);
                }
            }

            while let Ok(event) = exits.try_recv() {
                self.restart(&event).await?;
            }
            if !starting.is_empty() {
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(ready)
    }

    /// Whether a container waits only for the start of another one, and has given it enough time.
    fn is_started_for(
        &self,
        service: &StackService,
        needed: &str,
        starting: &[StartingService<'_>],
    ) -> bool {
        let container = self.info.container_of(Some(&service.name));
        let condition = container.and_then(|it| it.depends_on.get(needed));
        let mut others = starting.iter().filter(|it| it.service.name == needed);
        condition == Some(&Condition::Started) && others.any(|it| it.began.elapsed() >= HEAD_START)
    }

    fn plan(&self, node: Node) -> &NodePlan {
        &self.plans[usize::from(node) - 1]
    }

    async fn start(&self, service: &'a StackService) -> Result<StartingService<'a>, String> {
        for node in service.nodes() {
            commands::prepare_node(self.system, self.plan(node)).await?;
            self.show_files_to_recorder(node)?;
        }
        for node in service.nodes() {
            let (command, setup) = self.processes[&node].clone();
            let started = self.supervisor.start_at(node, command, setup).await;
            started.map_err(|error| format!("{:#}", anyhow::Error::new(error)))?;
        }

        Ok(StartingService {
            service,
            began: Instant::now(),
            took: Duration::ZERO,
            is_announced: false,
        })
    }

    /// A recording of calls has begun before the node was prepared.
    fn show_files_to_recorder(&self, node: Node) -> Result<(), String> {
        let (_, setup) = &self.processes[&node];
        let Some(recorder) = setup.disk.as_ref().and_then(|disk| disk.recorder()) else {
            return Ok(());
        };
        let adopted = recorder.adopt_folder(usize::from(node) - 1);
        adopted.map_err(|error| error.to_string())
    }

    /// Returns how long it ran.
    async fn run_once(&self, service: &StackService) -> Result<Duration, String> {
        let node = *service.nodes().start();
        commands::prepare_node(self.system, self.plan(node)).await?;

        let began = Instant::now();
        let (command, setup) = self.processes[&node].clone();
        let running = commands::run_once(self.system, node, command, setup);
        let announce = async {
            sleep(WAIT_NOTICE).await;
            let line = format!("still waiting: {} has not ended", service.name);
            self.progress.print_line(&line);
            std::future::pending().await
        };
        tokio::select! {
            ended = running => ended?,
            () = announce => {}
        }

        let (name, took) = (&service.name, began.elapsed());
        self.progress
            .print_line(&format!("{name} has run, in {}", HumanTime(took)));
        Ok(took)
    }

    /// Returns whether the service is ready and set up. Fails when its time is up.
    async fn poll(&self, starting: &mut StartingService<'_>) -> Result<bool, String> {
        let (service, asked) = (starting.service, starting.began.elapsed());
        let Some((node, why)) = self.find_unready(service).await else {
            let first = self.plan(*service.nodes().start());
            commands::set_up_service(self.system, first).await?;
            self.progress.print_line(&describe_ready(starting));
            return Ok(true);
        };
        if self.lifetimes.has_probe(node) {
            starting.took = asked;
        }

        let (name, limit) = (node_name(node), self.system.patience_with(node).start);
        if asked >= limit {
            let why = format!(
                "{name} was not ready within {} of its start: {why} (`start` under \
                 [service.{}.limits] gives it more time)",
                HumanTime(limit),
                service.name
            );
            return Err(self.with_log_tail(node, &why));
        }
        if asked >= WAIT_NOTICE && !starting.is_announced {
            starting.is_announced = true;
            let line = format!("still waiting: {name} is not ready: {why}");
            self.progress.print_line(&line);
        }
        Ok(false)
    }

    /// The first node of a service that is not ready, and why.
    async fn find_unready(&self, service: &StackService) -> Option<(Node, String)> {
        for node in service.nodes() {
            if let Err(why) = self.lifetimes.check(node, self.supervisor.state(node)) {
                return Some((node, why));
            }
            let limit = self.system.patience_with(node).status;
            match timeout(limit, self.system.status(self.plan(node))).await {
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Some((node, error.to_string())),
                Err(_) => return Some((node, "its probe got no answer".to_owned())),
            }
        }
        None
    }

    /// Deals with the ends of nodes while this work goes on.
    async fn restart_during<T>(
        &self,
        work: impl Future<Output = Result<T, String>>,
        exits: &mut UnboundedReceiver<ExitEvent>,
    ) -> Result<T, String> {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                Some(event) = exits.recv() => self.restart(&event).await?,
                done = &mut work => return done,
            }
        }
    }

    /// Starts a node again that has ended, if its service allows that.
    async fn restart(&self, event: &ExitEvent) -> Result<(), String> {
        let (node, exit) = (event.node, event.exit);
        let service = self.stack.service_of(node).map(|it| it.name.as_str());
        let is_container = self.info.container_of(service).is_some();
        if is_container && exit == Exit::Code(START_FAILURE.into()) {
            return Err(self.with_log_tail(node, &format!("{} cannot start", node_name(node))));
        }

        if RestartPolicy::of(self.info, node).is_some_and(|it| it.covers(exit)) {
            sleep(RESTART_DELAY).await;
            let restarted = Processes::restart(self.supervisor, node).await;
            return restarted.map(drop).map_err(|error| error.to_string());
        }

        let remedy = if is_container {
            "if it needs another service, let it wait with `depends_on` and `condition: \
             service_healthy`, or give it `restart: on-failure`"
        } else if exit == Exit::Code(0) {
            "if it is meant to end, set `once = true`"
        } else {
            "if it needs another service, name that in `depends-on`"
        };
        let why = format!("{} {exit} during the start; {remedy}", node_name(node));
        Err(self.with_log_tail(node, &why))
    }

    fn with_log_tail(&self, node: Node, why: &str) -> String {
        let lines = log_tail(self.supervisor.last_lines(node), LOG_LINES);
        let log = self.processes[&node].0.log.display();
        if lines.is_empty() {
            return format!("{why}; its log {log} is empty");
        }
        format!("{why}; the end of its log {log}:\n  {}", lines.join("\n  "))
    }
}

fn describe_ready(starting: &StartingService<'_>) -> String {
    let (service, took) = (starting.service, HumanTime(starting.began.elapsed()));
    match service.count {
        1 => format!("{} is ready after {took}", service.name),
        count => format!("{} is ready after {took}, with {count} nodes", service.name),
    }
}
