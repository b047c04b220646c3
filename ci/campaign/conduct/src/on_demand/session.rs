//! The server side of `tribunal up`, which starts a system and keeps it running for the user's own
//! tests. Other commands connect to it through a Unix socket, and send one request each:
//!
//! | command | method | effect |
//! |---|---|---|
//! | `tribunal fault` | `list` | lists the faults and crashes so far |
//! | `tribunal fault KIND …` | `inject` | injects a fault, which stays until it is healed |
//! | `tribunal heal` | `heal` | heals faults |
//! | `tribunal port` | `forward` | makes a port of a node reachable from the host |
//! | `tribunal down` | `answer` | ends the run |
//!
//! Each request has its own task, so a slow heal delays no other request.
//!
//! An *order* is a fault as the user has asked for it. The nemesis *holds* it in place, and returns
//! a handle, `held`. Releasing the handle begins the heal.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tribunal_adapter::NodePlan;
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::net_choice::find_switch_fault;
use tribunal_cluster::port_forward::forward_all;
use tribunal_nemesis::netns::is_inside;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::schedule::{Schedule, ScheduledFault};
use tribunal_nemesis::{Nemesis, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::course::UserOrders;
use tribunal_report::files::REPORT;
use tribunal_scripts::fault_order::{FaultOrder, parse_nodes};
use tribunal_terminal::exit::usage;
use tribunal_terminal::program;
use tribunal_terminal::units::whole_millis;

use super::messages::{NodeOutline, Reply, Request, SystemOutline};
use super::ordered_faults::{FaultStatus, OrderedFault, reply_about};
use super::socket::{Connection, HostPort};

/// The state of one `tribunal up`: the faults, forwarded ports and crashes so far.
pub struct Session {
    plan: Plan,
    live: Arc<LiveCluster>,
    pub nemesis: Nemesis,
    /// The folder of the run.
    run: PathBuf,
    /// The time of the run at which the system became ready.
    began: Duration,
    /// All faults so far, healed or not. A fault's id is its index.
    faults: Mutex<Vec<OrderedFault>>,
    /// The tasks that forward ports. They end with the session.
    ports: Mutex<JoinSet<()>>,
    /// Descriptions of the nodes that have exited by themselves.
    crashes: Mutex<Vec<String>>,
    /// The failures of the user's tests, as `tribunal down` reports them.
    failures: Mutex<Vec<String>>,
    /// Signalled by `tribunal down`.
    down: Notify,
}

impl Session {
    pub fn new(plan: &Plan, live: Arc<LiveCluster>, nemesis: Nemesis, run: &RunFolder) -> Session {
        Session {
            plan: plan.clone(),
            began: live.run.recorder.started().elapsed(),
            live,
            nemesis,
            run: run.absolute().to_owned(),
            faults: Mutex::default(),
            ports: Mutex::default(),
            crashes: Mutex::default(),
            failures: Mutex::default(),
            down: Notify::new(),
        }
    }

    /// Describes the running system for the user: its folder, nodes, ports and logs.
    pub fn outline(&self) -> SystemOutline {
        let services = self.plan.system.services();
        let outline_of = |node: &NodePlan| NodeOutline {
            name: node_name(node.node),
            service: services
                .service_of(node.node)
                .and_then(|it| it.own_name())
                .map(str::to_owned),
            port: self.client_port(node),
            log: node.data.with_file_name("log"),
        };
        SystemOutline {
            run: self.run.clone(),
            page: self.run.join(REPORT),
            system: self.plan.system.name().to_owned(),
            seed: self.plan.seed,
            nodes: self.live.run.plans.iter().map(outline_of).collect(),
        }
    }

    pub fn uptime(&self) -> Duration {
        whole_millis(self.live.run.recorder.started().elapsed() - self.began)
    }

    /// Returns the facts of the session that the verdict needs. An *optional* fault leaves the run
    /// valid even if it had no effect.
    pub fn orders(&self) -> UserOrders {
        let faults = self.faults.lock();
        let optional = faults.iter().filter(|fault| fault.is_optional);
        UserOrders {
            time: self.began..self.began + self.uptime(),
            optional_faults: optional.map(|fault| fault.id).collect(),
            failures: self.failures.lock().clone(),
        }
    }

    /// Returns the faults so far as entries of a schedule, each with the time for which it lasted.
    pub fn scheduled_faults(&self) -> Vec<ScheduledFault> {
        let (reports, faults) = (self.nemesis.reports(), self.faults.lock());
        let scheduled = faults.iter().map(|fault| fault.as_carried_out(&reports));
        scheduled.collect()
    }

    /// Prints that a node has exited by itself, and remembers it for `list`.
    pub fn note_crash(&self, event: &ExitEvent) {
        let what = format!("{} {} by itself", node_name(event.node), event.exit);
        let says = self.live.with_log_tail(event.node, &what);
        self.live.run.progress.print_line(&says);
        self.crashes.lock().push(says);
    }

    /// Waits until the user asks for the end.
    pub async fn await_down(&self) {
        self.down.notified().await;
    }

    /// Receives the one request of a connection, and sends the reply.
    pub async fn serve(self: Arc<Session>, mut connection: Connection) {
        let answer = match connection.receive().await {
            Ok((request, host_port)) => {
                let reply = self.answer(request, host_port).await;
                reply.map_err(|error| format!("{error:#}"))
            }
            Err(why) => Err(why),
        };
        connection.reply(&answer).await;
    }

    /// Carries out a request. Only `Request::Port` comes with a `host_port`. This process is in
    /// the network of the run, so the client opens the port on the host, and passes the socket along.
    async fn answer(&self, request: Request, host_port: Option<HostPort>) -> anyhow::Result<Reply> {
        match request {
            Request::List => Ok(self.list()),
            Request::Fault(order) => self.inject(&order).await,
            Request::Heal(ids) => self.heal(&ids).await,
            Request::Port { target, port } => {
                self.forward(&target, port, host_port.context("no listener arrived")?)
            }
            Request::Down(failures) => {
                self.failures.lock().extend(failures);
                self.down.notify_one();
                Ok(self.list())
            }
        }
    }

    fn list(&self) -> Reply {
        let faults = self.faults.lock().clone();
        let mut reply = reply_about(&self.statuses(&faults), "no fault so far");
        // `doubt` is set if a fault was skipped, had no effect or was not healed. It would make the
        // client exit with an unknown verdict, which is wrong for a mere list.
        reply.doubt = None;

        let crashes = self.crashes.lock();
        reply.fields["crashes"] = json!(*crashes);
        for crash in crashes.iter() {
            reply.text += &format!("\n{crash}");
        }
        reply
    }

    /// Injects a fault, and replies once it is in place. If the order has a length, heals the fault
    /// after that time, and replies only then.
    async fn inject(&self, order: &FaultOrder) -> anyhow::Result<Reply> {
        let scheduled = self.plan.resolve_order(order, &*self.live.run.system)?;
        self.check_network(&scheduled)?;
        let fault = self.begin(scheduled, order.is_optional)?;
        fault.held.await_in_place().await;

        if let Some(lasts) = order.lasts {
            // Another command may heal the fault sooner.
            let _ = timeout(lasts, fault.held.await_end()).await;
            fault.held.release();
            fault.held.await_end().await;
        }
        Ok(self.announce(&[fault]))
    }

    /// Refuses a fault that needs a virtual network, if the system has none.
    fn check_network(&self, fault: &ScheduledFault) -> anyhow::Result<()> {
        // `find_switch_fault` looks in a whole schedule for a fault that needs the virtual network.
        let only_this_fault = Schedule {
            faults: vec![fault.clone()],
            ..Schedule::default()
        };
        // `is_inside` is true in the run's own namespaces, where the virtual network exists.
        match find_switch_fault(&self.plan.system, &only_this_fault) {
            Some(fault) if !is_inside() => refuse!(
                "{fault} needs a virtual network, and this system has none; `{} up --net switch` gives it one, \
                 or says why it cannot",
                program::name()
            ),
            _ => Ok(()),
        }
    }

    /// Starts a fault, unless it conflicts with a fault that is in place.
    fn begin(
        &self,
        mut scheduled: ScheduledFault,
        is_optional: bool,
    ) -> anyhow::Result<OrderedFault> {
        let mut faults = self.faults.lock();
        let nodes = self.plan.system.nodes;
        let is_in_the_way = |other: &&OrderedFault| {
            !other.held.is_over() && scheduled.conflicts_with(&other.scheduled, nodes)
        };
        if let Some(OrderedFault { id, scheduled, .. }) = faults.iter().find(is_in_the_way) {
            let (kind, targets) = (scheduled.fault, &scheduled.targets);
            refuse!("fault {id}, the {kind} of {targets}, is in the way; heal it first");
        }

        let id = faults.len() as u64;
        scheduled.at = self.uptime();
        let fault = OrderedFault {
            id,
            held: self.nemesis.hold(scheduled.clone(), id),
            scheduled,
            is_optional,
        };
        faults.push(fault.clone());
        Ok(fault)
    }

    /// Heals the faults with these ids, or all faults in place if `ids` is empty.
    async fn heal(&self, ids: &[u64]) -> anyhow::Result<Reply> {
        let mut faults = self.faults.lock().clone();
        if let Some(id) = ids.iter().find(|id| **id >= faults.len() as u64) {
            refuse!(
                "there is no fault {id}; `{} fault` lists them",
                program::name()
            );
        }
        if ids.is_empty() {
            faults.retain(|fault| !fault.held.is_over());
        } else {
            faults.retain(|fault| ids.contains(&fault.id));
        }

        // Release all faults before waiting for any. A node may become ready only when the other
        // faults are healed too.
        for fault in &faults {
            fault.held.release();
        }
        for fault in &faults {
            fault.held.await_end().await;
        }
        Ok(self.announce(&faults))
    }

    /// Returns a reply about faults that have changed, and prints them in the output of `up` too.
    fn announce(&self, faults: &[OrderedFault]) -> Reply {
        let statuses = self.statuses(faults);
        for status in &statuses {
            self.live.run.progress.print_line(&status.says);
        }
        reply_about(&statuses, "no fault is in place")
    }

    fn statuses(&self, faults: &[OrderedFault]) -> Vec<FaultStatus> {
        // The nemesis keeps a report on each fault, and may finish a fault at any time. So ask
        // which faults are over first. Each of these then has its final report in `reports`.
        let in_place = Vec::from_iter(faults.iter().map(|fault| !fault.held.is_over()));
        let reports = self.nemesis.reports();

        let statuses = faults
            .iter()
            .zip(in_place)
            .filter_map(|(fault, in_place)| fault.status(in_place, &reports, &self.live));
        statuses.collect()
    }

    /// Forwards a listener to a port of a node, or of the first node of a service.
    fn forward(
        &self,
        target: &str,
        port: Option<u16>,
        HostPort { listener, users }: HostPort,
    ) -> anyhow::Result<Reply> {
        let (node, node_address) = self.find_port(target, port)?;
        let host_address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let forwarding = forward_all(listener, node_address, users);
        self.ports.lock().spawn(forwarding);

        Ok(Reply {
            fields: json!({ "node": node, "host": host_address.ip(), "port": host_address.port() }),
            text: host_address.to_string(),
            doubt: None,
        })
    }

    /// Returns the name of the node, and the address of the port in the network of the run.
    fn find_port(&self, target: &str, port: Option<u16>) -> anyhow::Result<(String, SocketAddr)> {
        let system = &self.plan.system;
        if system.info.is_remote() {
            refuse!(
                "the nodes of {} run elsewhere; connect to their own addresses",
                system.name()
            );
        }

        let (named, plans) = (parse_nodes(target).map_err(usage)?, &self.live.run.plans);
        let Some(node) = plans.iter().find(|it| named.contains(&it.node)) else {
            let known = Vec::from_iter(plans.iter().map(|it| node_name(it.node))).join(", ");
            refuse!("there is no node {target}; there are {known}");
        };
        let Some(port) = port.or_else(|| self.client_port(node)) else {
            refuse!("the description of {target} has no port; name the one on which it listens");
        };
        Ok((node_name(node.node), (node.client_listen.ip(), port).into()))
    }

    fn client_port(&self, node: &NodePlan) -> Option<u16> {
        if self.plan.system.info.is_built_in() {
            return Some(node.client_listen.port());
        }
        self.live.run.system.ports_of(node.node).first().copied()
    }
}
