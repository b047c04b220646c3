//! Decides how the nodes of a run are linked: by a virtual network (a switch, in the code), by a
//! router of messages, or by proxies.

use anyhow::Context;
use tribunal_containers::Session;
use tribunal_nemesis::netns::{self, is_inside};
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cut, loopback};
use tribunal_plan::Plan;
use tribunal_plan::faults::is_beyond_routers;
use tribunal_plan::system::SystemPlan;
use tribunal_plan::types::NetKind;
use tribunal_terminal::exit::usage;

/// Returns the plan with the network that its run will have. If that needs a network namespace,
/// runs this program again inside one, and exits with its result.
///
/// With `leave_running`, the nodes outlive the run and other programs must reach them, which rules
/// out a virtual network.
pub fn enter_namespace(mut plan: Plan, leave_running: bool) -> anyhow::Result<Plan> {
    // From here on, the whole process calls the nodes by the names that this system gives them.
    plan.system.declare_names();
    plan.system.net = choose_net(&plan, leave_running)?;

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

/// The reasons why a run may need a virtual network.
struct SwitchNeeds {
    /// A requested fault that only a virtual network can inject.
    fault: Option<String>,
    has_host_names: bool,
    /// True if the user may ask for such a fault later.
    may_get_any_fault: bool,
}

fn choose_net(plan: &Plan, leave_running: bool) -> anyhow::Result<NetKind> {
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

    let needs = SwitchNeeds {
        fault: find_switch_fault(system, &plan.load_schedule()?),
        has_host_names: plan.needs_host_names(),
        may_get_any_fault: plan.faults.is_on_demand,
    };
    let may_route = needs.fault.is_none() && !needs.has_host_names && system.uses_router();
    match system.net {
        NetKind::Router | NetKind::Proxy => {
            check_without_switch(system, &needs)?;
            Ok(system.net)
        }
        // This process is the second execution of the program, already inside its namespace. The
        // nodes then get a virtual network, even if `net` stays `Auto`.
        _ if is_inside() => Ok(system.net),
        NetKind::Auto if may_route => Ok(NetKind::Router),
        _ => try_switch(system, needs, leave_running),
    }
}

/// Names the first fault of a schedule that only a virtual network can inject.
pub fn find_switch_fault(system: &SystemPlan, schedule: &Schedule) -> Option<String> {
    for fault in &schedule.faults {
        let kind = fault.fault;
        if system.uses_router() && !is_beyond_routers(kind) {
            continue;
        }

        // A `Cut` says what happens to the connections over a cut link. Proxies can only hold or
        // reset them, which are the defaults.
        if let Some(cut) = fault.cut.filter(|cut| !Cut::DEFAULT.contains(cut)) {
            return Some(format!("partitions cut by {cut}"));
        }
        if kind.is_on_packets() || kind.is_on_clients() {
            return Some(format!("a {kind}"));
        }
    }
    None
}

/// Refuses the router or the proxies that the user asked for, if they cannot do the job.
fn check_without_switch(system: &SystemPlan, needs: &SwitchNeeds) -> anyhow::Result<()> {
    let name = system.name();
    if system.info.stack().is_some() {
        refuse!("the services of {name} need a network of their own; try --net switch");
    }
    if system.info.has_localhost_ports() {
        refuse!("the `localhost-ports` of {name} need a network of their own; try --net switch");
    }
    if needs.has_host_names {
        refuse!("the host names of {name} need a network of their own; try --net switch");
    }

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

/// Continues the program inside a namespace if a virtual network is needed or useful. Returns only
/// if the run has no virtual network.
fn try_switch(
    system: &SystemPlan,
    needs: SwitchNeeds,
    leave_running: bool,
) -> anyhow::Result<NetKind> {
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

    // Nodes that accept any port are only told the ports of proxies, so proxies are enough. Nodes
    // that all use the same fixed ports may tell each other their real addresses, as some systems
    // do, and so bypass the proxies.
    let is_useful = (system.info.shares_ports() || needs.may_get_any_fault) && !leave_running;
    if !is_needed && !is_useful {
        return Ok(system.net);
    }

    // If namespaces work here, the inner process performs the run, and this one exits with its
    // code.
    let Err(obstacle) = netns::probe() else {
        std::process::exit(run_again(system)?)
    };
    let hint = obstacle.hint();
    if is_needed {
        let who = needs.fault.as_deref().unwrap_or(system.name());
        refuse!("{who} needs a network of its own (--net switch), and {obstacle}; try: {hint}");
    }
    eprintln!(
        "note: the nodes are linked by proxies, and bypass them if they tell each other their own \
         addresses; a network of their own is not possible here: {obstacle}; try: {hint}"
    );
    Ok(NetKind::Proxy)
}

/// Runs this program again in its own namespaces, and returns its exit code.
fn run_again(system: &SystemPlan) -> anyhow::Result<i32> {
    let mut session = None;
    // A `Session` makes this the outer process of a command that runs containers.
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
