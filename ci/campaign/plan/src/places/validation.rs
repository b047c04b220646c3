//! Checks the words of `--targets` against the system's services, nodes and roles. The parser
//! accepts any name, because it does not know the system.
//!
//! | word | `TargetChoice` | meaning |
//! |---|---|---|
//! | `leader`, `minority` | `Nodes(part)` | this *part* of each service |
//! | `db`, `app-1` | `Named(name, None)` | a whole service, or one node |
//! | `db.leader` | `Named(name, Some(part))` | a part of one service |
//! | `app->db` | `Edge(edge)` | the connections from one service to another |

use tribunal_adapter::Capability;
use tribunal_adapter::stack::Stack;
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::{Role, Target};

use crate::fault_flags::{FaultOptions, TargetArg};
use crate::target_choice::TargetChoice;
use crate::types::List;

/// Resolves an ambiguity in `--targets`. A word such as `coordinator` is parsed as a role. If a
/// service has that name, the word means the service instead.
pub fn prefer_services(info: &SystemInfo, mut draw: FaultOptions) -> FaultOptions {
    let is_service = |word: &str| info.stack().is_some_and(|it| it.service(word).is_some());
    for target in draw.targets.iter_mut().flat_map(|all| &mut all.0) {
        if let TargetChoice::Nodes(word) = target.value
            && is_service(word.name())
        {
            target.value = TargetChoice::Named(word.name().to_owned(), None);
        }
    }
    draw
}

/// Refuses targets that name a service, node or role that the system does not have.
pub fn check_names(info: &SystemInfo, draw: &FaultOptions) -> anyhow::Result<()> {
    for target in List::items(&draw.targets) {
        let checked = match info.stack() {
            Some(stack) => check_in_stack(&target.value, stack, info),
            None => check_without_services(&target.value, &info.name),
        };
        if let Err(why) = checked {
            refuse!("--targets {target}: {why}");
        }
    }
    info.stack()
        .map_or(Ok(()), |it| refuse_mixed_targets(it, draw))
}

/// Refuses targets such as `db-1,db.leader`. Within one service, a kind of fault can be limited to
/// named nodes or to parts, but not to a mix of both.
fn refuse_mixed_targets(stack: &Stack, draw: &FaultOptions) -> anyhow::Result<()> {
    let targets = List::items(&draw.targets);
    for named in targets {
        let TargetChoice::Named(name, None) = &named.value else {
            continue;
        };
        let service = stack.node(name).and_then(|node| stack.service_of(node));
        // The only node of a service can have the service's name. That word means the whole
        // service.
        let Some(service) = service.filter(|it| it.name != *name) else {
            continue;
        };

        let conflicts = |other: &&TargetArg| {
            other.value.is_part_of(&service.name)
                && other.kinds().iter().any(|it| named.applies_to(*it))
        };
        if let Some(part) = targets.iter().find(conflicts) {
            refuse!(
                "--targets {named},{part}: a fault takes either nodes of {} by their names, or a part \
                 of it; give each its own kind, as in kill:{name}",
                service.name
            );
        }
    }
    Ok(())
}

/// Validates a target for a system without services, which takes only parts such as `leader`.
fn check_without_services(target: &TargetChoice, system: &str) -> Result<(), String> {
    match target {
        TargetChoice::Nodes(_) => Ok(()),
        TargetChoice::Named(word, None) => {
            let parsed = word.parse::<Target>();
            parsed.map(drop).map_err(|it: UnknownWord| it.to_string())
        }
        TargetChoice::Named(..) | TargetChoice::Edge(_) => Err(format!(
            "{system} has no services; expected one of {}",
            List(Target::ALL.to_vec())
        )),
    }
}

fn check_in_stack(target: &TargetChoice, stack: &Stack, info: &SystemInfo) -> Result<(), String> {
    let (name, part) = match target {
        TargetChoice::Nodes(_) => return Ok(()),
        // `ends` looks up both names among the services that `with_names` has declared.
        TargetChoice::Edge(edge) => return edge.ends().map(drop),
        TargetChoice::Named(name, part) => (name, part),
    };

    // A name that ends in `-` means that the shell took the rest of `app->db` for a redirection.
    if let Some(caller) = name
        .strip_suffix('-')
        .filter(|it| stack.lasting_nodes(it).is_ok())
    {
        return Err(format!(
            "a target with `->` needs quotes in a shell, as in '{caller}->SERVICE'"
        ));
    }
    // This fails unless the name is that of a service or node that runs all the time.
    stack.lasting_nodes(name)?;

    let Some(part) = part else {
        return Ok(());
    };
    let Some(service) = stack.service(name) else {
        return Err(format!("{name} is a single node; leave out `.{part}`"));
    };
    let has_leader = info
        .of_service(service)
        .capabilities
        .contains(&Capability::Leader);
    match part.role() {
        Some(Role::Leader) if !has_leader => Err(format!("[service.{name}] has no `leader`")),
        Some(Role::Leader) | None => Ok(()),
        Some(role) => Err(format!("no node of {name} has the role {role}")),
    }
}
