//! Checks a plan before a run starts, and refuses the faults, workloads and options that the system
//! or this host does not support. Each error says what to do instead.
//!
//! The checks are independent of each other, and ask two sources. A `SystemInfo` has the facts from
//! the system's manifest, which error messages call its *description*. The `adapter` is the code
//! that starts the nodes and talks to them. In both, `stack()` has the named services, if the
//! system has any. Nodes run *elsewhere* if they are on other hosts, where the harness can reach
//! them only through commands from the manifest.

use std::path::Path;

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::schedule::{Schedule, TriggerEvent};
use tribunal_nemesis::{Carrier, FaultKind, FaultOption, FaultScope};
use tribunal_runtime::adapter::{Capability, System};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;
use tribunal_workload::WORKLOADS;

use super::Plan;
use super::fault_flags::FaultOptions;
use super::load::LoadPlan;
use super::types::List;

/// Refuses the first of these kinds of fault that cannot be injected. In order, the reason may be:
///
/// 1. The nodes cannot crash on request, or have no files to damage.
/// 2. The manifest lacks a command for the fault.
/// 3. This host cannot inject it, as with a clock fault for a program with musl.
/// 4. The system lacks a capability, such as changing its members.
/// 5. A service cannot switch to the version of an upgrade.
pub fn check_faults(
    info: &SystemInfo,
    adapter: &dyn System,
    faults: &[FaultKind],
) -> anyhow::Result<()> {
    let name = adapter.name();
    let any_has = |option| faults.iter().any(|kind| kind.has_option(option));
    if any_has(FaultOption::Crash) && adapter.crash_code().is_none() {
        refuse!(
            "the nodes of {name} cannot crash at a chosen place; leave out crash-at, or try kill"
        );
    }
    if any_has(FaultOption::Damage) && adapter.damageable().is_empty() {
        let hint = damage_hint(adapter);
        refuse!("{name} lists no files that may be damaged{hint}");
    }

    check_commands(info, faults)?;

    for kind in faults {
        if let Some(why) = find_obstacle(*kind, info, adapter) {
            refuse!("the fault {kind} does not work on {name} here: {why}; leave it out");
        }
    }

    check_capabilities(adapter, faults)?;

    if let Some(versions) = adapter.versions()
        && faults.contains(&FaultKind::Upgrade)
    {
        for service in info.services().filter(|it| it.upgrade.is_some()) {
            // The first node of the service. Without named services, that is node 1.
            let first = service.in_stack().map_or(1, |it| *it.nodes().start());
            if let Err(why) = versions.may_change(first) {
                refuse!("{name}: {why}");
            }
        }
    }
    Ok(())
}

/// Returns the reason why this host cannot inject a kind of fault. Among several services, returns
/// `None` if at least one of them can have the fault.
fn find_obstacle(kind: FaultKind, info: &SystemInfo, adapter: &dyn System) -> Option<String> {
    let Some(stack) = info.stack() else {
        return kind.lacking(&adapter.programs());
    };
    // Leave out the services that run only once, during the start. No fault hits them.
    let services = stack.lasting_services();
    let obstacles = services.map(|it| info.of_service(it).find_obstacle(kind));
    // Collecting into an `Option` gives `None` as soon as one service has no obstacle.
    obstacles
        .collect::<Option<Vec<String>>>()?
        .into_iter()
        .next()
}

/// Returns the advice that ends the error about a system with no files to damage.
fn damage_hint(adapter: &dyn System) -> String {
    let is_on_other_hosts = adapter.is_elsewhere();
    match adapter.described_in() {
        _ if is_on_other_hosts => ", since they run elsewhere; leave out damage".to_owned(),
        Some(file) => {
            let table = adapter.stack().map_or("[node]", |_| "[service.NAME]");
            let file = file.display();
            format!("; list some in {file}, as in damage = [\"wal/*\"] under {table}")
        }
        None => "; leave out damage".to_owned(),
    }
}

/// Refuses a fault that needs a command which the manifest lacks. Faults on other hosts need one,
/// and so do a manifest's *own* kinds, which it defines under `[fault.NAME]`.
fn check_commands(info: &SystemInfo, faults: &[FaultKind]) -> anyhow::Result<()> {
    let has = |kind: &FaultKind| info.has_command_for(*kind);
    let Some(kind) = faults.iter().find(|kind| !has(kind)) else {
        return Ok(());
    };

    let name = &info.name;
    // List the system's default kinds first, and then the manifest's own, without repeats.
    let mut own_kinds = info.own_faults();
    own_kinds.retain(|it| !info.faults.contains(it));
    let available = List([&info.faults[..], &own_kinds].concat());
    let hint = if kind.is_own() {
        String::new()
    } else {
        format!("; to add one, write a pair of commands under [fault.my-{kind}]")
    };
    refuse!(
        "the description of {name} has no command for the fault {kind}; it has {available}{hint}"
    )
}

/// Refuses faults that need the help of a system that cannot give it.
fn check_capabilities(adapter: &dyn System, faults: &[FaultKind]) -> anyhow::Result<()> {
    let capabilities = adapter.capabilities();
    let lacks = |kind: &FaultKind| {
        kind.info()
            .needs
            .is_some_and(|need| !capabilities.contains(&need))
    };
    let Some(kind) = faults.iter().find(|kind| lacks(kind)) else {
        return Ok(());
    };

    let name = adapter.name();
    let mut remedies = Vec::new();
    // A table in the manifest can add these two kinds.
    if let FaultKind::Membership | FaultKind::Upgrade = kind
        && let Some(file) = adapter.described_in()
    {
        let service = adapter.stack().map_or("", |_| "service.NAME.");
        let table = format!("add the table [{service}{kind}] to");
        // A built-in manifest is not a file that the user could edit, so suggest a copy of it.
        remedies.push(if file.is_file() {
            format!("{table} {}", file.display())
        } else {
            let copy = format!("{} adapter new my-{name} --copy {name}", program::name());
            format!("{table} a copy (`{copy}`)")
        });
    }

    // Never suggest `--faults none`. That run would be valid, without testing what the user asked
    // for.
    let fits = List(faults.iter().copied().filter(|kind| !lacks(kind)).collect());
    remedies.push(if fits.0.is_empty() {
        "choose another fault".to_owned()
    } else {
        format!("try --faults {fits}")
    });
    refuse!(
        "{name} does not support the fault {kind}; {}",
        remedies.join(", or ")
    )
}

/// Refuses a run of containers in which nothing would use them. The clients may be the user's
/// tests, or test commands that an image has for Antithesis, another testing tool.
/// `LoadPlan::check_tests` has already refused any other system without clients.
pub fn check_use(plan: &Plan) -> anyhow::Result<()> {
    // Under `tribunal up`, faults come on demand, and the user brings the clients.
    if plan.has_clients() || plan.faults.is_on_demand {
        return Ok(());
    }

    let system = &plan.system;
    let (name, program) = (system.name(), program::name());
    let file = shell_path(Path::new(&system.source));
    refuse!(
        "no test would use the containers of {name}, and no image has commands for Antithesis; name \
         your tests, as in `{program} run {file} -- pytest tests/`"
    )
}

/// Refuses a workload that the system cannot serve, and options that do not work with it.
pub fn check_load(info: &SystemInfo, load: &LoadPlan) -> anyhow::Result<()> {
    let workload = load.workload;
    let asked = workload.name;
    if let Some(need) = workload.needs
        && !info.capabilities.contains(&need)
    {
        // The first workload of the list serves as the suggestion.
        let (name, usual) = (&info.name, WORKLOADS[0].name);
        refuse!("{name} does not support the workload {asked}; try --workload {usual}");
    }

    // In the workload `local-reads`, each response has a position in the log, against which the
    // reads are checked. A retry would return the position of the first attempt.
    if load.retry == Some(true) && workload.needs == Some(Capability::LocalReads) {
        refuse!(
            "--retry does not work with the workload {asked}: a repeated command returns the position \
             of its first copy; leave out --retry"
        );
    }
    if load.retry == Some(true) && workload.has_transactions() {
        refuse!(
            "--retry does not work with the workload {asked}: nodes cannot recognise the second copy \
             of a transaction; leave out --retry"
        );
    }

    let (keys, most) = (load.keys, workload.defaults.keys_max);
    if keys > most {
        refuse!("expected --keys of at most {most} for the workload {asked}, not {keys}");
    }
    Ok(())
}

/// Refuses `--compact-after` for a system that has no log to compact.
pub fn check_compaction(adapter: &dyn System, compact_after: Option<u32>) -> anyhow::Result<()> {
    if let Some(after) = compact_after
        && !adapter.capabilities().contains(&Capability::Compaction)
    {
        let name = adapter.name();
        refuse!("{name} has no log to compact; leave out --compact-after {after}");
    }
    Ok(())
}

/// Refuses a fault whose trigger point, a file operation or a log line, the harness cannot observe.
pub fn check_syscalls(adapter: &dyn System, schedule: &Schedule) -> anyhow::Result<()> {
    let mut trigger_points = schedule.faults.iter().filter_map(|fault| fault.after);
    if adapter.is_elsewhere() && trigger_points.any(|it| matches!(it, TriggerEvent::Log(_))) {
        refuse!(
            "a fault cannot wait for a log line here: the nodes run elsewhere; {{\"ok\": 500}} waits \
             for 500 operations instead"
        );
    }

    // The first file operation that a fault waits for, in words.
    let Some(call) = schedule
        .awaited_actions()
        .next()
        .map(|it| it.describe(None))
    else {
        return Ok(());
    };

    // `lacking` returns why this host cannot intercept file operations. That does not depend on the
    // nodes' programs, so their list can be empty.
    let obstacle = if adapter.is_elsewhere() {
        Some("they run elsewhere".to_owned())
    } else {
        FaultScope::Disks.lacking(&[])
    };
    if let Some(why) = obstacle {
        refuse!(
            "a fault cannot wait for a {call} here: {why}; {{\"ok\": 500}} waits for 500 operations \
             instead"
        );
    }
    Ok(())
}

/// Refuses a `crash-at` fault that waits for something which the system never does.
///
/// That fault crashes a node just after an *output*. For example, `send:vote-reply` is the sending
/// of a message, and `persist:append` is the write of a record to disk. The name after the colon
/// must be one of the system's messages or records. `flags` has such outputs from `--crash-after`.
pub fn check_crashes(
    adapter: &dyn System,
    flags: &FaultOptions,
    schedule: &Schedule,
) -> anyhow::Result<()> {
    let kinds = adapter.crash_kinds();
    let choices = List::items(&flags.crash_after).iter();
    let from_flags = choices.map(|choice| &choice.output);
    let faults = schedule.faults.iter();
    let from_schedule = faults.filter_map(|fault| fault.crash.as_ref());

    for output in from_flags.chain(from_schedule.map(|place| &place.after)) {
        // `output.after` is the word before the colon, and `output.of` is the name after it. Skip
        // the outputs that have no name, such as a response to a client or a plain `send`.
        let (Some(message_or_record), Some(wanted)) = (output.after.is_a(), &output.of) else {
            continue;
        };
        let known = match message_or_record {
            Carrier::Message => &kinds.messages,
            Carrier::Record => &kinds.records,
        };
        if !known.contains(wanted) {
            let (name, known) = (adapter.name(), List(known.clone()));
            refuse!(
                "{name} has no {message_or_record} `{wanted}` to crash after; there are: {known}"
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    use tribunal_runtime::adapter::{
        BoxFuture, Client, ClientError, ClientOptions, CommandLine, NodePlan, NodeStatus,
    };

    use crate::testing::planned;

    /// A stub of a system that has the capabilities `known` and is never started.
    struct StubSystem {
        known: &'static [Capability],
    }

    const NO_CAPABILITIES: StubSystem = StubSystem { known: &[] };

    impl System for StubSystem {
        fn name(&self) -> &str {
            "deaf"
        }
        fn command(&self, _: &NodePlan) -> CommandLine {
            unreachable!("nothing is started")
        }
        fn status<'a>(&'a self, _: &'a NodePlan) -> BoxFuture<'a, Result<NodeStatus, ClientError>> {
            unreachable!("nobody is asked")
        }
        fn capabilities(&self) -> &[Capability] {
            self.known
        }
        fn client(&self, _: &NodePlan, _: &[NodePlan], _: &ClientOptions) -> Box<dyn Client> {
            unreachable!("nobody asks")
        }
    }

    #[test]
    fn a_crash_at_a_place_is_refused_where_nodes_cannot_be_asked() {
        let info = planned("raft", 5).system.info;
        let refused = check_faults(&info, &NO_CAPABILITIES, &[FaultKind::CrashAt]);
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("the nodes of deaf cannot"), "{error}");
        assert!(check_faults(&info, &NO_CAPABILITIES, FaultKind::DEFAULT).is_ok());
    }

    #[test]
    fn a_place_to_crash_names_a_kind_that_the_system_has() {
        let info = planned("raft", 5).system.info;
        let raft = info.start(None, Default::default()).unwrap();
        let asked = |after: &str| {
            let draw = FaultOptions {
                crash_after: Some(after.parse().unwrap()),
                ..FaultOptions::default()
            };
            let checked = check_crashes(&*raft, &draw, &Schedule::default());
            checked.map_err(|error| error.to_string())
        };
        assert_eq!(asked("answer,send:vote-reply,persist:append"), Ok(()));
        let error = asked("send:append,persist-asked:vote-reply").unwrap_err();
        let expected = "raft has no record `vote-reply` to crash after; there are: \
                        vote,truncate-from,append,snapshot";
        assert_eq!(error, expected);
        let scheduled = r#"{"faults": [{"at":"1s","for":"1s","fault":"crash-at",
            "crash":{"after":"send:lunch","ordinal":1},"targets":"all"}]}"#;
        let path = std::path::Path::new("s.json");
        let schedule = Schedule::parse(path, scheduled, 5).unwrap();
        let error = check_crashes(&*raft, &FaultOptions::default(), &schedule).unwrap_err();
        assert!(error.to_string().contains("no message `lunch`"), "{error}");
    }

    #[test]
    fn an_unsupported_fault_is_refused_with_advice() {
        let faults = [FaultKind::Kill, FaultKind::Membership, FaultKind::Compact];
        let info = planned("raft", 5).system.info;
        let refused = |known, faults| {
            let refused = check_faults(&info, &StubSystem { known }, faults);
            refused.err().map(|error| error.to_string())
        };
        assert_eq!(refused(Capability::OPERATOR, &faults[..]), None);
        assert_eq!(
            refused(&[Capability::Compaction], &faults).unwrap(),
            "deaf does not support the fault membership; try --faults kill,compact"
        );
        assert_eq!(
            refused(&[], &faults).unwrap(),
            "deaf does not support the fault membership; try --faults kill"
        );
        let error = check_compaction(&NO_CAPABILITIES, Some(5));
        let error = error.unwrap_err().to_string();
        assert!(error.contains("leave out --compact-after 5"), "{error}");
    }
}
