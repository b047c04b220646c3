//! Chooses the network between the nodes of a run (`--net`), before any node starts.
//!
//! To inject network faults, Tribunal must carry the traffic between the nodes. It has three ways:
//!
//! - *Proxies*: each node is given the address of a TCP proxy in place of each peer's address. This
//!   works on any host, but a proxy can only hold or reset connections. Nodes that tell each other
//!   their real addresses bypass the proxies.
//! - The *router*: like proxies, but it forwards single messages, so it can inject most faults on
//!   packets too. The system must send each message as a line of text.
//! - The *virtual network*, called `switch` in the flag and in the code: each node has a network
//!   namespace, and Tribunal forwards every packet. This supports all faults, but the host must
//!   allow namespaces.
//!
//! | the run has | proxies | router | virtual network |
//! |---|---|---|---|
//! | partitions that hold or reset connections | yes | yes | yes |
//! | other partitions, or faults on packets | no | all but `corrupt` | yes |
//! | faults between clients and nodes | no | no | yes |
//! | nodes that are reached by host name | no | no | yes |
//! | nodes that tell each other their addresses (`advertises`) | no | no | yes |
//! | nodes that meet at fixed ports of 127.0.0.1 (`localhost-ports`) | no | no | yes |
//!
//! `check_without_switch` applies this table if the user asks for proxies or the router. The
//! default, `--net auto`, takes the router if that is enough for the run. Otherwise `try_switch`
//! takes the virtual network if that is needed or useful, and else proxies.
//!
//! For a virtual network, this program starts itself again, with the same arguments, inside new
//! namespaces. That *inner process* passes through this file again and performs the run. The outer
//! process only waits for it.
//!
//! Proxies and the router use loopback addresses. A server may listen on all addresses anyway, so
//! they get a *private loopback*: a network namespace with no other device. Where that is
//! impossible, `lifecycle::exposure` watches the nodes.

use anyhow::Context;
use tribunal_adapter::secrets::private_folder;
use tribunal_containers::Session;
use tribunal_nemesis::netns::{self, is_inside};
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cut, loopback};
use tribunal_plan::Plan;
use tribunal_plan::faults::is_beyond_routers;
use tribunal_plan::system::SystemPlan;
use tribunal_plan::types::NetKind;
use tribunal_terminal::exit::usage;

/// The use that a command makes of its nodes' network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetUse {
    /// Only the harness and the programs that it starts reach the nodes, and faults may cut links.
    Run,
    /// `--leave-running`: other programs must reach the nodes, which rules out a private network.
    LeftRunning,
    /// `tribunal crashes`, which cuts no link. It prefers loopback addresses, because nodes save
    /// their addresses, and a kept disk must also work without the harness.
    Crashes,
}

/// Chooses and enters the network of a run, and returns the run's plan with the choice in
/// `system.net`. If the choice is a virtual network, this returns only in the inner process, and
/// the outer process exits with the inner one's code.
///
/// The result may still be `NetKind::Auto`. The code that builds the network needs no more: it
/// takes the virtual network in the inner process, and proxies anywhere else.
pub(crate) fn enter_network(mut plan: Plan, net_use: NetUse) -> anyhow::Result<Plan> {
    // A system may give its nodes other names than n1, n2 and so on. Make the whole process use
    // them from here on.
    plan.system.declare_names();
    plan.system.net = choose_net(&plan, net_use)?;

    if needs_private_loopback(&plan, net_use)
        && let Err(error) = netns::enter_private_loopback()
    {
        tracing::debug!(%error, "the nodes stay on the network of the host");
    }

    // If all nodes listen on the same ports, each needs its own address. Without a virtual network,
    // these are loopback addresses (127.1.x.y), which some hosts lack. `lacking` then returns the
    // shell command that adds them.
    let system = &plan.system;
    if system.info.shares_ports()
        && !is_inside()
        && let Some(command) = loopback::lacking(system.nodes)
    {
        refuse!(
            "each node of {} needs its own address, and this host has too few; try: {command}",
            system.name()
        );
    }
    Ok(plan)
}

fn needs_private_loopback(plan: &Plan, net_use: NetUse) -> bool {
    let info = &plan.system.info;
    if netns::is_private() || info.is_remote() || net_use == NetUse::LeftRunning {
        return false;
    }
    // A built-in node listens only on loopback. But `tribunal up` keeps it running, and its ports
    // must be closed to other users of this host.
    !info.is_built_in() || plan.faults.is_on_demand
}

/// The reasons for a virtual network that come from a run's plan. The manifest may add others.
struct SwitchNeeds {
    /// A requested fault that only a virtual network can inject.
    fault: Option<String>,
    /// True if nodes, drivers or tests reach the nodes by host name.
    has_host_names: bool,
    /// True if the user asks for faults during the run, as in `tribunal up`, so that they are not
    /// known yet.
    may_get_any_fault: bool,
}

/// Returns the network for the run, or a usage error if the requested one cannot work. Does not
/// return if it starts the inner process.
fn choose_net(plan: &Plan, net_use: NetUse) -> anyhow::Result<NetKind> {
    let system = &plan.system;
    if system.info.is_remote() {
        if system.net != NetKind::Auto {
            let name = system.name();
            refuse!(
                "the nodes of {name} run elsewhere, and this host does not link them; leave out --net"
            );
        }
        return Ok(system.net);
    }

    let needs_own_addresses = system.info.stack().is_some() || system.info.has_localhost_ports();
    if net_use == NetUse::Crashes && !needs_own_addresses {
        return Ok(system.net);
    }

    let needs = SwitchNeeds {
        fault: find_switch_fault(system, &plan.load_schedule()?),
        has_host_names: plan.needs_host_names(),
        may_get_any_fault: plan.faults.is_on_demand,
    };
    let is_router_enough = needs.fault.is_none() && !needs.has_host_names && system.uses_router();
    match system.net {
        NetKind::Router | NetKind::Proxy => {
            check_without_switch(system, &needs)?;
            Ok(system.net)
        }
        // This is the inner process, so the outer one has already chosen the virtual network.
        NetKind::Auto | NetKind::Switch if is_inside() => Ok(system.net),
        NetKind::Auto if is_router_enough => Ok(NetKind::Router),
        NetKind::Auto | NetKind::Switch => try_switch(system, needs, net_use),
    }
}

/// Names the first fault of a schedule that only a virtual network can inject.
pub fn find_switch_fault(system: &SystemPlan, schedule: &Schedule) -> Option<String> {
    for fault in &schedule.faults {
        let kind = fault.fault;
        // `uses_router` is true if the system's messages are lines, and `--net` allows the router.
        let can_router_inject = system.uses_router() && !is_beyond_routers(kind);
        if can_router_inject {
            continue;
        }

        // That leaves the proxies. A partition's `Cut` says what happens to the connections over a
        // cut link. Proxies support only `Cut::DEFAULT`: holding the data, or resetting the
        // connection.
        if let Some(cut) = fault.cut.filter(|cut| !Cut::DEFAULT.contains(cut)) {
            return Some(format!("partitions cut by {cut}"));
        }
        // Proxies see neither single packets nor the traffic between clients and nodes.
        if kind.is_on_packets() || kind.is_on_clients() {
            return Some(format!("a {kind}"));
        }
    }
    None
}

/// Refuses the router or the proxies that the user asked for, if they cannot do the job.
fn check_without_switch(system: &SystemPlan, needs: &SwitchNeeds) -> anyhow::Result<()> {
    let name = system.name();
    let has_services = system.info.stack().is_some();
    if has_services {
        refuse!("the services of {name} need a network of their own; try --net switch");
    }
    if system.info.has_localhost_ports() {
        refuse!("the `localhost-ports` of {name} need a network of their own; try --net switch");
    }
    if needs.has_host_names {
        refuse!("the host names of {name} need a network of their own; try --net switch");
    }

    // `sends_lines` is also false for nodes that advertise their addresses, because they would
    // bypass the router too.
    match (system.net, &needs.fault) {
        (NetKind::Router, _) if !system.info.sends_lines() => refuse!(
            "--net router is for nodes whose messages are lines, as `messages` in a system.toml says, and \
             {name} has no such nodes; try --net switch"
        ),
        (NetKind::Router, Some(fault)) => {
            refuse!("--net router cannot inject {fault}; try --net switch")
        }
        (NetKind::Proxy, Some(fault)) => {
            refuse!("proxies do not see packets, so they cannot inject {fault}; try --net switch")
        }
        (NetKind::Proxy, None) if system.info.advertises() => refuse!(
            "the nodes of {name} tell each other their own addresses, and would bypass the \
             proxies; try --net switch"
        ),
        _ => Ok(()),
    }
}

/// Decides between the virtual network and proxies. The virtual network can be:
///
/// 1. Needed, because the run cannot work without it. The run is refused if it cannot have one.
/// 2. Only useful. The run falls back to proxies, with a note, if the host allows no namespaces.
/// 3. Neither. The run uses proxies.
///
/// If the run gets a virtual network, this starts the inner process and never returns.
fn try_switch(system: &SystemPlan, needs: SwitchNeeds, net_use: NetUse) -> anyhow::Result<NetKind> {
    let leave_running = net_use == NetUse::LeftRunning;
    // With `advertises` or `localhost-ports`, the nodes would bypass the proxies.
    let is_needed = system.net == NetKind::Switch
        || system.info.advertises()
        || system.info.has_localhost_ports()
        || needs.has_host_names
        || needs.fault.is_some();
    if is_needed && leave_running {
        refuse!(
            "no other program could reach nodes on a virtual network, so --leave-running needs --net proxy"
        );
    }

    // The nodes of built-in systems accept any port, and learn only the ports of proxies, so
    // proxies are enough for them. The nodes of a user's system all have the same fixed ports. They
    // may tell each other their real addresses, even if the manifest does not say so.
    let may_bypass_proxies = system.info.shares_ports();
    let is_useful = (may_bypass_proxies || needs.may_get_any_fault) && !leave_running;
    if !is_needed && !is_useful {
        // `system.net` is `Auto` here, so the run uses proxies.
        return Ok(system.net);
    }

    let obstacle = match netns::probe() {
        // This host allows namespaces.
        Ok(_) => std::process::exit(run_again(system)?),
        Err(obstacle) => obstacle,
    };
    let hint = obstacle.hint();
    if is_needed {
        let cause = needs.fault.as_deref().unwrap_or(system.name());
        refuse!("{cause} needs a network of its own (--net switch), and {obstacle}; try: {hint}");
    }
    eprintln!(
        "note: the nodes are linked by proxies, and bypass them if they tell each other their own \
         addresses; a network of their own is not possible here: {obstacle}; try: {hint}"
    );
    Ok(NetKind::Proxy)
}

/// Starts the inner process, waits for it, and returns its exit code.
pub(crate) fn run_again(system: &SystemPlan) -> anyhow::Result<i32> {
    // This comes first. Its janitor would otherwise inherit the pipe whose end a `Session` waits for.
    if let Some(folder) = private_folder::for_inner_process().context("create a private folder")? {
        // SAFETY: this process has only one thread, or it could not enter namespaces.
        unsafe { std::env::set_var(private_folder::VARIABLE, folder) };
    }

    // Containers need preparation in the outer process. A `Session` obtains the user ids that their
    // images use, and starts a process that cleans up afterwards. `end` waits for that clean-up.
    let mut session = None;
    if system.info.containers.is_some() {
        session = Some(Session::enter().map_err(usage)?);
    }

    let arguments = std::env::args_os().skip(1).collect();
    let code = netns::run_again(arguments).context("run in a network of its own")?;
    if let Some(session) = session {
        session.end();
    }
    Ok(code)
}
