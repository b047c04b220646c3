//! The events that faults can wait for. Unlike a time, an event comes at the same point of a run on
//! any host, fast or slow.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::ScheduledFault;
use super::check::check_node;
use crate::as_typed;
use crate::fault::{DiskCall, Node, Role, node_name, parse_node};
use crate::vocabulary::{FileAction, LogPattern};

/// An event of a run. Written as `{"ok": 500}`, `{"leader": "new"}` and the like.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TriggerEvent {
    /// This number of client operations have taken effect.
    Ok(u64),
    /// A node reports that it leads.
    Leader(AwaitedLeader),
    /// A node reports that it has this role.
    Role(Role),
    /// A target of the fault is about to begin its n-th sync since the wait began. If the fault
    /// names no nodes, any node counts.
    Sync(u64),
    /// Like `Sync`, for writes.
    Write(u64),
    /// Like `Sync`, for creations of files and folders.
    Create(u64),
    /// Like `Sync`, for renames. The file is known by its new name.
    Rename(u64),
    /// Like `Sync`, for deletions.
    Delete(u64),
    /// A target of the fault has written a matching line to a log since the wait began.
    Log(LogPattern),
}

impl TriggerEvent {
    /// Returns the event for the `count`-th call of this kind.
    pub fn of_action(action: FileAction, count: u64) -> TriggerEvent {
        match action {
            FileAction::Create => Self::Create(count),
            FileAction::Write => Self::Write(count),
            FileAction::Sync => Self::Sync(count),
            FileAction::Rename => Self::Rename(count),
            FileAction::Delete => Self::Delete(count),
        }
    }

    /// Returns the kind and number of the call on files, if the event is such a call.
    pub fn at_action(self) -> Option<(FileAction, u64)> {
        match self {
            Self::Create(count) => Some((FileAction::Create, count)),
            Self::Write(count) => Some((FileAction::Write, count)),
            Self::Sync(count) => Some((FileAction::Sync, count)),
            Self::Rename(count) => Some((FileAction::Rename, count)),
            Self::Delete(count) => Some((FileAction::Delete, count)),
            Self::Ok(_) | Self::Leader(_) | Self::Role(_) | Self::Log(_) => None,
        }
    }

    /// Returns whether the event is a trigger point at one node: a call on files, or a line of a
    /// log.
    pub fn is_moment(self) -> bool {
        self.at_action().is_some() || matches!(self, Self::Log(_))
    }

    /// Returns whether the event is a call that changes the names in a folder.
    pub fn changes_names(self) -> bool {
        self.at_action().is_some_and(|(it, _)| it.changes_names())
    }

    /// Like [`TriggerEvent::at_action`], for syncs and writes.
    pub fn at_call(self) -> Option<(DiskCall, u64)> {
        match self {
            Self::Sync(count) => Some((DiskCall::Sync, count)),
            Self::Write(count) => Some((DiskCall::Write, count)),
            _ => None,
        }
    }

    /// Returns the role that the system must support for this event, if any.
    pub fn role(self) -> Option<Role> {
        match self {
            Self::Leader(_) => Some(Role::Leader),
            Self::Role(role) => Some(role),
            _ => None,
        }
    }
}

/// A creation, rename or deletion after which a fault begins to count the calls for its trigger
/// point. This can aim at the first sync after a snapshot is created. Written as
/// `{"call": "create", "file": "snap/tmp*"}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Precursor {
    /// The kind of call.
    pub call: FileAction,
    /// A pattern for the call's file.
    pub file: String,
}

/// The leader that a fault waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwaitedLeader {
    /// The next leader. Written as `new`.
    New,
    /// This node. Written as its name.
    Node(Node),
}

// Serialises the type as text, through `Display` and `FromStr`.
as_typed!(AwaitedLeader);

impl fmt::Display for TriggerEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok(count) => write!(f, "{count} operations took effect"),
            Self::Leader(AwaitedLeader::New) => f.write_str("there is a new leader"),
            Self::Leader(node) => write!(f, "{node} leads"),
            Self::Role(role) => write!(f, "a node {}", role.predicate()),
            Self::Sync(count) => write!(f, "a node reaches sync {count}"),
            Self::Write(count) => write!(f, "a node reaches write {count}"),
            Self::Create(count) => write!(f, "a node reaches creation {count}"),
            Self::Rename(count) => write!(f, "a node reaches rename {count}"),
            Self::Delete(count) => write!(f, "a node reaches deletion {count}"),
            Self::Log(pattern) => write!(f, "a node logs `{pattern}`"),
        }
    }
}

impl fmt::Display for AwaitedLeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AwaitedLeader::New => f.write_str("new"),
            AwaitedLeader::Node(node) => f.write_str(&node_name(*node)),
        }
    }
}

impl FromStr for AwaitedLeader {
    type Err = String;
    fn from_str(word: &str) -> Result<AwaitedLeader, String> {
        match (word, parse_node(word)) {
            ("new", _) => Ok(AwaitedLeader::New),
            (_, Some(node)) => Ok(AwaitedLeader::Node(node)),
            _ => Err(format!(
                "expected \"new\" or a node such as \"n1\", found {word:?}"
            )),
        }
    }
}

/// Returns the placeholder for a missing `at`, which `check_trigger` replaces.
pub(super) fn no_time() -> Duration {
    Duration::MAX
}

/// Validates a fault's event, and sets a missing `at` to zero if there is an event.
pub(super) fn check_trigger(fault: &mut ScheduledFault, nodes: usize) -> Result<(), String> {
    if let Some(TriggerEvent::Leader(AwaitedLeader::Node(node))) = fault.after {
        check_node(node, nodes)?;
    }
    if let Some((call, 0)) = fault.after.and_then(TriggerEvent::at_action) {
        return Err(format!("expected a {call} of 1 or more, found 0"));
    }
    if fault.at == no_time() {
        if fault.after.is_none() {
            return Err("expected `at`, the start of the fault, such as \"1.5s\"".to_owned());
        }
        fault.at = Duration::ZERO;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::schedule::{Schedule, ScheduleError};

    fn read(when: &str) -> Result<Schedule, ScheduleError> {
        let fault = format!(r#"{{{when}"for":"2s","fault":"kill","targets":"all"}}"#);
        Schedule::parse(
            Path::new("s.json"),
            &format!(r#"{{"faults":[{fault}]}}"#),
            5,
        )
    }

    #[test]
    fn an_event_may_accompany_the_time_or_replace_it() {
        let leader = |leads| TriggerEvent::Leader(leads);
        for (when, at, after) in [
            (r#""after":{"ok":500},"#, 0, TriggerEvent::Ok(500)),
            (
                r#""at":"3s","after":{"leader":"new"},"#,
                3,
                leader(AwaitedLeader::New),
            ),
            (
                r#""after":{"leader":"n2"},"#,
                0,
                leader(AwaitedLeader::Node(2)),
            ),
            (
                r#""after":{"role":"prepared"},"#,
                0,
                TriggerEvent::Role(Role::Prepared),
            ),
            (r#""at":"1s","after":{"sync":3},"#, 1, TriggerEvent::Sync(3)),
            (
                r#""after":{"write":9},"file":"wal/*","#,
                0,
                TriggerEvent::Write(9),
            ),
            (
                r#""after":{"rename":1},"file":"*.snap","#,
                0,
                TriggerEvent::Rename(1),
            ),
            (
                r#""after":{"log":"caught.*up"},"#,
                0,
                TriggerEvent::Log("caught.*up".parse().unwrap()),
            ),
        ] {
            let schedule = read(when).unwrap();
            let fault = &schedule.faults[0];
            assert_eq!((fault.at.as_secs(), fault.after), (at, Some(after)));
            let again = Schedule::parse(Path::new("s.json"), &schedule.to_json(), 5);
            assert_eq!(again.unwrap(), schedule);
        }
    }

    #[test]
    fn an_impossible_event_is_refused_with_its_place() {
        for (when, why) in [
            (
                "",
                "1:12: expected `at`, the start of the fault, such as \"1.5s\"",
            ),
            (
                r#""after":{"leader":"n7"},"#,
                "1:12: expected a node from n1 to n5, found n7",
            ),
            (
                r#""after":{"sync":0},"#,
                "1:12: expected a sync of 1 or more, found 0",
            ),
            (
                r#""at":"1s","file":"wal","#,
                "1:12: expected no `file` in a kill that does not wait for a call on files",
            ),
            (
                r#""after":{"log":"(up"},"#,
                "1:33: expected a regular expression: found open group without closing ')'",
            ),
            (
                r#""after":{"write":1},"file":"/wal","#,
                "1:12: expected `file` to name files in the node's data folder, such as \"wal/*\", found \"/wal\"",
            ),
            (
                r#""after":{"write":1},"file":"[a","#,
                "1:12: expected `file` to be a pattern such as \"wal/*\", found \"[a\": Pattern syntax error near position 0: invalid range pattern",
            ),
            (
                r#""after":{"leader":"old"},"#,
                "1:36: expected \"new\" or a node such as \"n1\", found \"old\"",
            ),
        ] {
            assert_eq!(read(when).unwrap_err().to_string(), format!("s.json:{why}"));
        }
    }
}
