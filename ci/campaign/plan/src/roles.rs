//! Finds the roles that the nodes of a system can have, and refuses faults that need another role.

use std::path::Path;

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::schedule::{Schedule, Seconds, Targets, TriggerEvent};
use tribunal_nemesis::{FaultKind, Role, Shape, Target};
use tribunal_runtime::adapter::Capability;

use super::fault_flags::FaultOptions;
use super::types::List;

/// The roles that the nodes of a system report.
pub struct KnownRoles<'a> {
    system: &'a str,
    pub roles: Vec<Role>,
}

impl<'a> KnownRoles<'a> {
    pub fn of(info: &'a SystemInfo) -> KnownRoles<'a> {
        KnownRoles {
            system: &info.name,
            roles: reported_with(info.capabilities),
        }
    }

    /// Refuses targets and shapes that need another role.
    pub fn check_flags(&self, draw: &FaultOptions) -> anyhow::Result<()> {
        for target in List::items(&draw.targets) {
            let may_hit = target.fault.map_or(Target::ALL, FaultKind::targets);
            let prefix = format!("--targets {target}");
            self.require(
                &prefix,
                target.value.part().and_then(Target::role),
                self.list_targets(may_hit),
            )?;
        }

        for shape in List::items(&draw.shapes) {
            let prefix = format!("--shapes {shape}");
            if *shape == Shape::Links {
                refuse!("{prefix}: only a schedule can list single links; try --schedule FILE");
            }
            self.require(&prefix, shape.role(), self.list_shapes())?;
        }
        Ok(())
    }

    /// Like [`Self::check_flags`], for a schedule from a file.
    pub fn check_schedule(&self, path: &Path, schedule: &Schedule) -> anyhow::Result<()> {
        for fault in &schedule.faults {
            let (path, kind, at) = (path.display(), fault.fault, Seconds(fault.at));
            let awaited = fault.after.and_then(TriggerEvent::role);
            if let Some(role) = awaited.filter(|role| !self.roles.contains(role)) {
                let system = self.system;
                refuse!(
                    "{path}: the {kind} at {at} waits for a node in the role {role}, which {system} does \
                     not have; {{\"ok\": 500}} waits for 500 operations instead"
                );
            }

            let Targets::Role(role) = fault.targets else {
                continue;
            };
            let prefix = format!("{path}: the {kind} at {at}, on {role},");
            let supported = match fault.shape {
                Some(_) => self.list_shapes(),
                None => self.list_targets(kind.targets()),
            };
            self.require(&prefix, Some(role), supported)?;
        }
        Ok(())
    }

    /// Returns the shapes that can be chosen at random, and need no role that the system lacks.
    pub fn drawn_shapes(&self) -> Vec<Shape> {
        let fits =
            |shape: &Shape| *shape != Shape::Links && Role::is_had(shape.role(), &self.roles);
        Shape::ALL.iter().copied().filter(fits).collect()
    }

    fn require(&self, prefix: &str, needed: Option<Role>, supported: String) -> anyhow::Result<()> {
        if Role::is_had(needed, &self.roles) {
            return Ok(());
        }
        let system = self.system;
        refuse!(
            "{prefix} names a role that no node of {system} has; {system} supports the {supported}"
        )
    }

    /// Lists, for a message, the targets that need no role that the system lacks.
    fn list_targets(&self, all: &[Target]) -> String {
        let fits = |target: &Target| Role::is_had(target.role(), &self.roles);
        let fitting = all.iter().copied().filter(fits).collect();
        format!("targets {}", List::<Target>(fitting))
    }

    fn list_shapes(&self) -> String {
        format!("shapes {}", List(self.drawn_shapes()))
    }
}

/// Returns the roles that nodes with these capabilities report.
fn reported_with(capabilities: &[Capability]) -> Vec<Role> {
    let needed_for = |role: &Role| match role {
        Role::Leader => Capability::Leader,
        Role::Coordinator | Role::Prepared => Capability::Transactions,
    };
    let all = Role::ALL.iter().copied();
    all.filter(|role| capabilities.contains(&needed_for(role)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raft_with(roles: &[Role]) -> KnownRoles<'static> {
        KnownRoles {
            system: "raft",
            roles: roles.to_vec(),
        }
    }

    #[test]
    fn a_system_has_the_roles_that_its_nodes_report() {
        assert_eq!(reported_with(Capability::OPERATOR), []);
        assert_eq!(reported_with(&[Capability::Leader]), [Role::Leader]);
        let transactions = [Role::Coordinator, Role::Prepared];
        assert_eq!(reported_with(&[Capability::Transactions]), transactions);
        let both = [Capability::Transactions, Capability::Leader];
        assert_eq!(reported_with(&both), Role::ALL);
    }

    #[test]
    fn a_role_that_no_node_has_is_refused_with_the_alternatives() {
        let transactions = &[Role::Coordinator, Role::Prepared][..];
        let refused = |targets: &str, shapes: &str, known: &[Role]| {
            let draw = FaultOptions {
                targets: Some(targets.parse().unwrap()),
                shapes: Some(shapes.parse().unwrap()),
                ..FaultOptions::default()
            };
            let checked = raft_with(known).check_flags(&draw);
            checked.err().map(|error| error.to_string())
        };
        let roles = "leader,kill:coordinator,prepared";
        let shapes = "isolate-leader,isolate-coordinator";
        assert_eq!(refused(roles, shapes, Role::ALL), None);
        assert_eq!(refused("one,all", "halves,bridge", &[]), None);
        assert_eq!(
            refused(roles, "halves", &[Role::Leader]).unwrap(),
            "--targets kill:coordinator names a role that no node of raft has; \
             raft supports the targets one,minority,majority,leader,all,rolling"
        );
        assert_eq!(
            refused("membership:leader", "halves", transactions).unwrap(),
            "--targets membership:leader names a role that no node of raft has; \
             raft supports the targets one"
        );
        assert_eq!(
            refused("one", shapes, transactions).unwrap(),
            "--shapes isolate-leader names a role that no node of raft has; raft supports the shapes \
             isolate-one,isolate-coordinator,majority-minority,halves,bridge,majorities-ring"
        );
    }

    #[test]
    fn a_scheduled_role_that_no_node_has_is_refused_with_the_alternatives() {
        let path = Path::new("s.json");
        let refused = |fault: &str, known: &[Role]| {
            let text = format!(r#"{{"faults": [{{"at":"1.5s","for":"1s",{fault}}}]}}"#);
            let schedule = Schedule::parse(path, &text, 5).unwrap();
            let checked = raft_with(known).check_schedule(path, &schedule);
            checked.err().map(|error| error.to_string())
        };
        let kill = r#""fault":"kill","targets":"prepared""#;
        assert_eq!(refused(kill, Role::ALL), None);
        assert_eq!(
            refused(kill, &[Role::Leader]).unwrap(),
            "s.json: the kill at 1.5s, on prepared, names a role that no node of raft has; \
             raft supports the targets one,minority,majority,leader,all,rolling"
        );
        let waits = r#""after":{"role":"prepared"},"fault":"kill","targets":"all""#;
        assert_eq!(refused(waits, Role::ALL), None);
        let says = "s.json: the kill at 1.5s waits for a node in the role prepared, which raft";
        assert!(refused(waits, &[Role::Leader]).unwrap().starts_with(says));
        let cut = r#""fault":"partition","shape":"isolate-leader","targets":"leader""#;
        assert_eq!(refused(cut, &[Role::Leader]), None);
        assert_eq!(
            refused(cut, &[]).unwrap(),
            "s.json: the partition at 1.5s, on leader, names a role that no node of raft has; \
             raft supports the shapes isolate-one,majority-minority,halves,bridge,majorities-ring"
        );
    }
}
