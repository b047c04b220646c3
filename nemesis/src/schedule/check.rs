//! Validates a fault as it is written in a schedule, and converts it into a form that can be
//! injected.
//!
//! A [`ScheduledFault`] has a field for every option of every fault, so it can describe a pause with
//! a disk error. A [`Fault`] cannot. Each fault passes through [`validate`] before it is injected.
//! For example:
//!
//! ```text
//! {"fault": "kill", "targets": ["n1"], "at": "5s", "for": "1s",
//!  "since": {"call": "create", "file": "snap/tmp*"}, "after": {"write": 2}, "file": "wal/*"}
//! ```
//!
//! From 5 s on, this fault waits until n1 creates a snapshot (`since`), and then kills it at its
//! second write to `wal/*` (`after`, `file`). A *call* is such a file operation of a node.
//!
//! The functions named `check…` look for errors. Those named `read…` also convert a part of the
//! fault, and fill in its defaults if they take it mutably.

use std::collections::BTreeSet;
use std::time::Duration;

use glob::Pattern;

use super::event::check_trigger;
use super::services::nodes_named;
use super::{ScheduledFault, Targets, TriggerEvent};
use crate::fault::{FaultOption, KindOptions};
use crate::faults::Fault;
use crate::vocabulary::{FaultKind, FileAction, Node, Shape, Strength, Target, node_name};

/// A fault that is possible in its cluster.
pub(crate) struct CheckedFault {
    /// The form for files and reports, with its defaults filled in.
    pub written: ScheduledFault,
    /// The time and the targets of the injection.
    pub plan: FaultPlan,
    /// The kind of fault, with the options of only that kind.
    pub fault: Fault,
}

/// The options that every kind of fault has.
#[derive(Clone)]
pub(crate) struct FaultPlan {
    pub at: Duration,
    /// The trigger point that the fault waits for, from `at` on.
    pub after: Option<TriggerEvent>,
    /// The call that must come before the calls that `after` counts, with the pattern for its file.
    pub since: Option<(FileAction, Pattern)>,
    pub lasts: Duration,
    pub targets: Targets,
    /// The pattern for the files whose calls count. `None` means all files.
    pub file: Option<Pattern>,
}

impl ScheduledFault {
    /// Returns this fault with its defaults filled in.
    ///
    /// # Errors
    ///
    /// If the fault is impossible in a cluster of `nodes` nodes. The message says what was expected
    /// instead.
    pub fn checked(self, nodes: usize) -> Result<ScheduledFault, String> {
        validate(self, nodes).map(|checked| checked.written)
    }
}

/// Refuses a fault that is impossible with `nodes` nodes, and fills in defaults.
pub(crate) fn validate(mut written: ScheduledFault, nodes: usize) -> Result<CheckedFault, String> {
    let kind = written.fault;
    // Only a partition has a shape, such as a ring. It may list the links to cut instead.
    let has_shape = kind.has_option(FaultOption::Shape);
    if has_shape && !written.links.is_empty() {
        infer_from_links(&mut written);
    }

    check_named_nodes(&written.targets, nodes)?;
    check_trigger(&mut written, nodes)?;
    refuse_foreign_options(&written)?;
    let file = read_file_pattern(&written)?;

    // A strength is the size of a fault, such as the length of a delay. The order of the next three
    // checks only decides which error a user sees first: the strength, the targets, or any other
    // option.
    if kind.strengths().is_some() {
        Strength::read(&mut written, nodes)?;
    }
    // A partition's targets depend on its shape, so `Fault::read` checks them.
    if !has_shape {
        check_targets(kind, &written.targets)?;
    }
    let fault = Fault::read(&mut written, nodes)?;

    let plan = FaultPlan {
        at: written.at,
        after: written.after,
        since: read_since(&written)?,
        lasts: written.lasts,
        targets: written.targets.clone(),
        file,
    };
    Ok(CheckedFault {
        written,
        plan,
        fault,
    })
}

/// Fills in the shape and the targets of a partition from its listed links.
fn infer_from_links(written: &mut ScheduledFault) {
    let ends: BTreeSet<Node> = written.links.iter().flat_map(|it| [it.0, it.1]).collect();
    written.targets = Targets::Nodes(ends.into_iter().collect());
    written.shape.get_or_insert(Shape::Links);
}

/// Checks that the nodes and services in `targets` exist.
fn check_named_nodes(targets: &Targets, nodes: usize) -> Result<(), String> {
    let named = match targets {
        Targets::Nodes(named) => named,
        Targets::LeaderOf(name) | Targets::RollingOf(name) => return nodes_named(name).map(drop),
        Targets::Edge(edge) => return edge.ends().map(drop),
        Targets::All | Targets::Rolling | Targets::Role(_) => return Ok(()),
    };
    if named.is_empty() {
        return Err("expected at least one node in `targets`".to_owned());
    }
    named.iter().try_for_each(|node| check_node(*node, nodes))
}

/// Refuses an option that belongs to other kinds of fault, and names those kinds.
fn refuse_foreign_options(written: &ScheduledFault) -> Result<(), String> {
    let kind = written.fault;
    let options = written.options();
    let Some(option) = options.iter().find(|option| !kind.has(option)) else {
        return Ok(());
    };

    let others = FaultKind::ALL.iter().filter(|other| other.has(option));
    let others = Vec::from_iter(others.map(|other| other.name())).join(", ");
    Err(format!(
        "expected no `{option}` in a {kind}; it applies to {others}"
    ))
}

/// Parses `file`. Only a disk fault may have one, or a fault that waits for a call.
fn read_file_pattern(written: &ScheduledFault) -> Result<Option<Pattern>, String> {
    let Some(file) = &written.file else {
        return Ok(None);
    };

    let kind = written.fault;
    if !kind.is_on_disks() && written.waits_for_action().is_none() {
        return Err(format!(
            "expected no `file` in a {kind} that does not wait for a call on files"
        ));
    }
    parse_file_pattern(file).map(Some)
}

/// Validates `since`: the creation, rename or deletion that must come before the calls that a fault
/// counts.
fn read_since(written: &ScheduledFault) -> Result<Option<(FileAction, Pattern)>, String> {
    let Some(since) = &written.since else {
        return Ok(None);
    };
    if written.waits_for_action().is_none() || !since.call.changes_names() {
        return Err(
            "expected `since` to be a create, rename or delete, and `after` to be a call on files"
                .to_owned(),
        );
    }
    Ok(Some((since.call, parse_file_pattern(&since.file)?)))
}

fn parse_file_pattern(file: &str) -> Result<Pattern, String> {
    if file.split('/').any(|part| part.is_empty() || part == "..") {
        return Err(format!(
            "expected `file` to name files in the node's data folder, such as \"wal/*\", found {file:?}"
        ));
    }

    match Pattern::new(file) {
        Ok(pattern) => Ok(pattern),
        Err(error) => Err(format!(
            "expected `file` to be a pattern such as \"wal/*\", found {file:?}: {error}"
        )),
    }
}

pub(super) fn check_node(node: Node, nodes: usize) -> Result<(), String> {
    let (found, first, last) = (node_name(node), node_name(1), node_name(nodes as Node));
    match usize::from(node) <= nodes {
        true => Ok(()),
        false => Err(format!(
            "expected a node from {first} to {last}, found {found}"
        )),
    }
}

/// Checks that this kind of fault can hit such targets. Some kinds can hit only one node at a time.
fn check_targets(kind: FaultKind, targets: &Targets) -> Result<(), String> {
    let may_be = |target| kind.targets().contains(&target);
    // If the targets do not fit, `expected` tells the user what to write instead.
    let (fits, expected) = match targets {
        // Only a fault that can hit a minority may name several nodes.
        Targets::Nodes(list) => (list.len() == 1 || may_be(Target::Minority), "one node"),
        // An edge is the connections from one service to another. It takes the same kinds as the
        // connections of clients.
        Targets::Edge(_) => (kind.is_on_clients(), "nodes"),
        Targets::LeaderOf(_) => (may_be(Target::Leader), "one node"),
        // A rolling fault hits one node after another.
        Targets::Rolling | Targets::RollingOf(_) => {
            (may_be(Target::Rolling), "nodes, \"all\" or a role")
        }
        Targets::All => (may_be(Target::All), "one node"),
        Targets::Role(role) => {
            let has_role = |target: &Target| target.role() == Some(*role);
            (kind.targets().iter().any(has_role), "one node")
        }
    };
    let or_leader = match may_be(Target::Leader) && !may_be(Target::All) {
        true => " or \"leader\"",
        false => "",
    };
    match fits {
        true => Ok(()),
        false => Err(format!(
            "expected {expected}{or_leader} as the target of a {kind}, found {targets}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::{DiskErrorOptions, PowerLossOptions};
    use crate::schedule::{ScheduleOptions, draw};
    use crate::vocabulary::{Damage, DiskCall, DiskError, Role};

    fn convert(fields: &str) -> Result<Fault, String> {
        let text = format!(r#"{{"at":"1s","for":"1s","targets":["n1"],{fields}}}"#);
        let checked = validate(serde_json::from_str(&text).unwrap(), 3)?;
        Ok(checked.fault)
    }

    #[test]
    fn a_converted_fault_has_all_of_its_options() {
        let disk_error = |error, call| Fault::DiskError(DiskErrorOptions { error, call });
        let power_loss = |call, ordinal| Fault::PowerLoss(PowerLossOptions { call, ordinal });
        for (fields, expected) in [
            (r#""fault":"pause""#, Fault::Pause),
            (r#""fault":"damage""#, Fault::Damage(Damage::Flip)),
            (r#""fault":"delay""#, Fault::Delay(Strength::Late(110))),
            (
                r#""fault":"disk-error""#,
                disk_error(DiskError::Eio, DiskCall::Sync),
            ),
            (r#""fault":"power-loss""#, power_loss(DiskCall::Sync, 1)),
            (
                r#""fault":"power-loss","after":{"write":5}"#,
                power_loss(DiskCall::Write, 1),
            ),
            (
                r#""fault":"power-loss","after":{"write":5},"sync":2"#,
                power_loss(DiskCall::Sync, 2),
            ),
        ] {
            assert_eq!(convert(fields), Ok(expected), "{fields}");
        }
    }

    #[test]
    fn a_pause_cannot_have_a_disk_error() {
        let error = convert(r#""fault":"pause","error":"eio""#).unwrap_err();
        assert_eq!(
            error,
            "expected no `error` in a pause; it applies to disk-error"
        );
    }

    #[test]
    fn every_drawn_fault_is_valid_and_needs_no_default() {
        for (seed, kind) in (0..).zip(FaultKind::ALL) {
            let options = ScheduleOptions::new(&[*kind], Role::ALL, 5, Duration::from_secs(120));
            for drawn in draw(seed, &options).unwrap().faults {
                let checked = validate(drawn.clone(), 5).map(|checked| checked.written);
                assert_eq!(checked, Ok(drawn));
            }
        }
    }
}
