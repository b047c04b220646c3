//! Refuses contradicting or meaningless flags before a run starts, and suggests what to type.

use std::path::Path;

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_nemesis::netns::{self, is_inside};
use tribunal_nemesis::schedule::{self, DrawError, Schedule, Seconds, Targets, TriggerEvent};
use tribunal_nemesis::{Carrier, FaultKind, FaultScope, Role, Shape, Target};
use tribunal_runtime::adapter::{Capability, System};

use super::plan::is_beyond_routers;
use super::types::{List, NetKind};
use super::{Campaign, UserOptions};
use crate::systems::lookup;
use crate::terminal::exit::usage;
use crate::terminal::units::Time;
use crate::workload::{Judge, ObjectKind, WORKLOADS, WorkloadInfo};
use tribunal_checker::checkers::Checker;
use tribunal_checker::transactions::Level;
use tribunal_nemesis::FaultOption;

impl Campaign {
    /// Refuses times with which no operation could succeed, or no node would start.
    pub fn check_times(&self) -> anyhow::Result<()> {
        for (flag, time) in [("--time", self.time), ("--timeout", self.timeout)] {
            if time.0.is_zero() {
                refuse!("expected {flag} to be more than 0");
            }
        }
        let in_milliseconds = [
            ("--crash-lag", self.draw.crash_lag),
            ("--election-timeout", self.election_timeout),
            ("--heartbeat", self.heartbeat),
            ("--disk-delay", self.disk_delay),
            ("--disk-jitter", self.disk_jitter),
        ];
        for (flag, time) in in_milliseconds {
            let fine = time.filter(|time| !time.0.subsec_nanos().is_multiple_of(1_000_000));
            if let Some(time) = fine {
                refuse!("expected {flag} in whole milliseconds, not {time}");
            }
        }
        let spans = self.tuning().spans();
        spans.check().map_err(|why| {
            let (heartbeat, election) = (Time(spans.heartbeat), Time(spans.election));
            usage(format!(
                "no node would start with --heartbeat {heartbeat} --election-timeout {election}: \
                 {why}; try an election timeout of several heartbeats"
            ))
        })
    }

    /// Refuses unknown isolation levels, and those that do not apply to the workload.
    pub fn check_level(&self) -> anyhow::Result<()> {
        let Some(name) = &self.level else {
            return Ok(());
        };
        let level = lookup::level(name)?;
        if let Some(why) = self.workload().level_error(level) {
            return Err(usage(why));
        }
        let is_snapshot = level == Checker::Level(Level::SnapshotIsolation);
        match self.workload().judge {
            Judge::History(Checker::Level(_)) => return Ok(()),
            Judge::History(Checker::Bank { .. }) if is_snapshot => return Ok(()),
            _ => {}
        }
        let workload = &self.workload;
        if self.workload().object == ObjectKind::Transactions {
            refuse!("the workload {workload} can only be checked with --level snapshot-isolation");
        }
        refuse!(
            "--level {name} applies to transactions, and the workload {workload} has none; leave \
             it out, or try --workload list-append"
        )
    }

    /// Operations in the system's description that no workload uses.
    pub fn unknown_operations(&self) -> Vec<String> {
        let known = WORKLOADS.iter().flat_map(|it| it.operations);
        let known: Vec<&str> = known.copied().collect();
        let Some(manifest) = self.info.manifest() else {
            return Vec::new();
        };
        if self
            .info
            .own_workloads
            .iter()
            .any(|it| it.has_own_operations())
        {
            return Vec::new();
        }
        let own = manifest.says.operations.iter();
        own.filter(|f| !known.contains(&f.as_str()))
            .map(|f| {
                // The initials of `compare-and-swap` are `cas`.
                let words = f.split(['-', '_']);
                let initials: String = words.filter_map(|word| word.chars().next()).collect();
                let short = known.iter().copied().find(|name| *name == initials);
                let meant = short.or_else(|| did_you_mean(f, &known));
                let meant = meant.map_or(String::new(), |name| format!("; did you mean `{name}`?"));
                let what = format!("no workload asks for the operation `{f}`{meant}");
                manifest.mistake("operations", what)
            })
            .collect()
    }

    pub fn check_transactions(&self, options: &UserOptions) -> anyhow::Result<()> {
        let has_measures = |entry: &&WorkloadInfo| entry.defaults.txns.is_some();
        let given = first_given([
            ("txn-keys", options.txn_keys.is_some()),
            ("reads", options.reads.is_some()),
            ("zipf", options.zipf.is_some()),
        ]);
        let Some(flag) = given.filter(|_| !has_measures(&self.workload())) else {
            return Ok(());
        };
        let fitting = WORKLOADS.iter().filter(has_measures);
        let (fitting, other) = (List(fitting.map(|it| it.name).collect()), &self.workload);
        refuse!("--{flag} works with the workloads {fitting}, not with {other}; leave it out")
    }

    /// Refuses options for nodes that only built-in systems have.
    pub fn check_built_in_flags(&self) -> anyhow::Result<()> {
        let given = first_given([
            ("election-timeout", self.election_timeout.is_some()),
            ("heartbeat", self.heartbeat.is_some()),
            ("disk-delay", self.disk_delay.is_some()),
            ("disk-jitter", self.disk_jitter.is_some()),
            ("compact-after", self.compact_after.is_some()),
            ("trace", self.trace),
        ]);
        if let Some((file, flag)) = self.info.file().zip(given) {
            let (name, file) = (&self.info.name, file.display());
            refuse!("--{flag} works with built-in systems only; set it for {name} in {file}");
        }
        Ok(())
    }

    pub fn check_support(&self, system: &dyn System, faults: &[FaultKind]) -> anyhow::Result<()> {
        let (name, known) = (system.name(), system.capabilities());
        let any_has = |option| faults.iter().any(|kind| kind.has_option(option));
        if any_has(FaultOption::Crash) && system.crash_code().is_none() {
            refuse!(
                "the nodes of {name} cannot crash at a chosen place; leave out crash-at, or try kill"
            );
        }
        if any_has(FaultOption::Damage) && system.damageable().is_empty() {
            let hint = match system.described_in() {
                _ if system.is_elsewhere() => {
                    ", since they run elsewhere; leave out damage".to_owned()
                }
                Some(file) => format!(
                    "; list some in {}, as in damage = [\"wal/*\"] under [node]",
                    file.display()
                ),
                None => "; leave out damage".to_owned(),
            };
            refuse!("{name} lists no files that may be damaged{hint}");
        }
        self.check_commands(faults)?;
        let programs = system.programs();
        let lacking = |kind: &FaultKind| Some((*kind, kind.lacking(&programs)?));
        if let Some((kind, why)) = faults.iter().find_map(lacking) {
            refuse!("the fault {kind} does not work on {name} here: {why}; leave it out");
        }
        let lacks = |kind: &FaultKind| kind.info().needs.is_some_and(|need| !known.contains(&need));
        if let Some(kind) = faults.iter().find(|kind| lacks(kind)) {
            let fits = List(faults.iter().copied().filter(|kind| !lacks(kind)).collect());
            let table = match (kind, system.described_in().filter(|it| it.is_file())) {
                (FaultKind::Membership | FaultKind::Upgrade, Some(file)) => {
                    format!("add the table [{kind}] to {}, or ", file.display())
                }
                _ => String::new(),
            };
            refuse!("{name} does not support the fault {kind}; {table}try --faults {fits}");
        }
        if let Some(versions) = system
            .versions()
            .filter(|_| faults.contains(&FaultKind::Upgrade))
        {
            versions
                .may_change(1)
                .map_err(|why| usage(format!("{name}: {why}")))?;
        }
        let (workload, asked, usual) = (self.workload(), &self.workload, WORKLOADS[0].name);
        if workload.needs.is_some_and(|need| !known.contains(&need)) {
            refuse!("{name} does not support the workload {asked}; try --workload {usual}");
        }
        if self.retry && workload.needs == Some(Capability::LocalReads) {
            refuse!(
                "--retry does not work with the workload {asked}: a repeated command returns the position \
                 of its first copy; leave out --retry"
            );
        }
        if self.retry && workload.has_transactions() {
            refuse!(
                "--retry does not work with the workload {asked}: nodes cannot recognise the second copy \
                 of a transaction; leave out --retry"
            );
        }
        let (keys, most) = (self.keys, workload.defaults.keys_max);
        if keys > most {
            refuse!("expected --keys of at most {most} for the workload {asked}, not {keys}");
        }
        match self.compact_after {
            Some(after) if !known.contains(&Capability::Compaction) => {
                refuse!("{name} has no log to compact; leave out --compact-after {after}")
            }
            _ => Ok(()),
        }
    }

    /// Refuses faults at a sync or a write if the harness cannot intercept the node's system calls.
    pub fn check_syscalls(&self, system: &dyn System, schedule: &Schedule) -> anyhow::Result<()> {
        let Some(call) = schedule.waits_for_calls() else {
            return Ok(());
        };
        let why = match system.is_elsewhere() {
            true => Some("they run elsewhere".to_owned()),
            false => FaultScope::Disks.lacking(&[]),
        };
        if let Some(why) = why {
            refuse!(
                "a fault cannot wait for a {call} here: {why}; {{\"ok\": 500}} waits for 500 operations \
                 instead"
            );
        }
        Ok(())
    }

    /// Refuses faults for which the system's description has no command.
    fn check_commands(&self, faults: &[FaultKind]) -> anyhow::Result<()> {
        let has = |kind: &FaultKind| self.info.has_command_for(*kind);
        let Some(kind) = faults.iter().find(|kind| !has(kind)) else {
            return Ok(());
        };
        let name = &self.info.name;
        let mut own = self.info.own_faults();
        own.retain(|own| !self.info.faults.contains(own));
        let there_is = List([&self.info.faults[..], &own].concat());
        let hint = match kind {
            FaultKind::Own(_) => String::new(),
            _ => format!("; to add one, write a pair of commands under [fault.my-{kind}]"),
        };
        refuse!(
            "the description of {name} has no command for the fault {kind}; it has {there_is}{hint}"
        )
    }

    /// Refuses a crash at a message or record that the system does not have.
    pub fn check_crashes(&self, system: &dyn System, schedule: &Schedule) -> anyhow::Result<()> {
        let kinds = system.crash_kinds();
        let choices = List::items(&self.draw.crash_after).iter();
        let asked = choices.map(|choice| &choice.output);
        let scheduled = schedule.faults.iter();
        let scheduled = scheduled.filter_map(|fault| fault.crash.as_ref());
        for output in asked.chain(scheduled.map(|place| &place.after)) {
            let (Some(carrier), Some(of)) = (output.after.is_a(), &output.of) else {
                continue;
            };
            let known = match carrier {
                Carrier::Message => &kinds.messages,
                Carrier::Record => &kinds.records,
            };
            if !known.contains(of) {
                let (name, known) = (system.name(), List(known.clone()));
                refuse!("{name} has no {carrier} `{of}` to crash after; there are: {known}");
            }
        }
        Ok(())
    }

    /// Refuses targets with a role that no node has.
    pub fn check_roles(&self, known: &[Role]) -> anyhow::Result<()> {
        for target in List::items(&self.draw.targets) {
            let may_hit = target.fault.map_or(Target::ALL, FaultKind::targets);
            let prefix = format!("--targets {target}");
            let supported = list_targets(may_hit, known);
            self.check_role(&prefix, target.value.role(), supported, known)?;
        }
        for shape in List::items(&self.draw.shapes) {
            let prefix = format!("--shapes {shape}");
            if *shape == Shape::Links {
                refuse!("{prefix}: only a schedule can list single links; try --schedule FILE");
            }
            self.check_role(&prefix, shape.role(), list_shapes(known), known)?;
        }
        Ok(())
    }

    /// Like [`Self::check_roles`], for a schedule from a file.
    pub fn check_roles_scheduled(
        &self,
        path: &Path,
        schedule: &Schedule,
        known: &[Role],
    ) -> anyhow::Result<()> {
        for fault in &schedule.faults {
            let (path, kind, at) = (path.display(), fault.fault, Seconds(fault.at));
            let awaited = fault.after.and_then(TriggerEvent::role);
            if let Some(role) = awaited.filter(|role| !known.contains(role)) {
                let system = &self.info.name;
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
                Some(_) => list_shapes(known),
                None => list_targets(kind.targets(), known),
            };
            self.check_role(&prefix, Some(role), supported, known)?;
        }
        Ok(())
    }

    fn check_role(
        &self,
        prefix: &str,
        needed: Option<Role>,
        supported: String,
        known: &[Role],
    ) -> anyhow::Result<()> {
        if Role::is_had(needed, known) {
            return Ok(());
        }
        let system = &self.info.name;
        refuse!(
            "{prefix} names a role that no node of {system} has; {system} supports the {supported}"
        )
    }

    /// Removes the faults that the system or this machine does not support, and prints a note.
    pub fn drop_unsupported(&mut self) -> anyhow::Result<()> {
        let system = self.info.start(self.bug.as_deref(), self.tuning())?;
        let sees_messages = self.uses_router();
        let sees_packets = sees_messages
            || self.net != NetKind::Proxy
                && !self.info.is_remote()
                && (is_inside() || netns::probe().is_ok());
        let mut cannot = self.faults.clone();
        self.drop_too_large();
        self.drop_unpromised();
        let mut can = self.faults.clone();
        can.0.retain(|kind| {
            (sees_packets || !kind.is_on_packets() && !kind.is_on_clients())
                && !(sees_messages && is_beyond_routers(*kind))
                && self.check_support(&*system, &[*kind]).is_ok()
        });
        self.faults = can;
        cannot.0.retain(|kind| !self.faults.0.contains(kind));
        // In a network namespace, the outer process has already printed this.
        if !cannot.0.is_empty() && !is_inside() {
            let name = &self.info.name;
            eprintln!(
                "note: these faults are left out, since {name} or this machine does not support them: {cannot}"
            );
        }
        Ok(())
    }

    /// Prints that there are no partitions. Faults of the system's own may cut links.
    pub fn note_missing_partitions(&self) {
        if self.info.is_remote() {
            let unless = match self.info.own_faults().is_empty() {
                true => "",
                false => " unless one of its own faults cuts links",
            };
            eprintln!(
                "note: this run has no partitions{unless}, because the nodes of {} run elsewhere; to add \
                 some, write commands that cut links under [fault.cut-links] in system.toml",
                self.info.name
            );
        }
    }

    /// Removes the faults for which there are too few nodes.
    pub fn drop_too_large(&mut self) {
        let mut any = self.clone();
        (any.draw.targets, any.draw.shapes) = (None, None);
        self.faults.0.retain(|kind| any.has_nodes_for(*kind));
    }

    fn has_nodes_for(&self, kind: FaultKind) -> bool {
        let mut options = self.schedule_options();
        options.faults = vec![kind];
        let drawn = schedule::draw(self.seed, &options);
        !matches!(drawn, Err(DrawError::NoTarget { .. }))
    }

    /// Suggests a change if there are too few nodes.
    pub fn draw_hint(&self, error: &DrawError) -> String {
        let hint = match error {
            DrawError::NoTarget { .. } => {
                let fits = |kind: &FaultKind| self.has_nodes_for(*kind);
                let faults = List(self.faults.0.iter().copied().filter(fits).collect());
                Some(format!("try more nodes, or --faults {faults}"))
            }
            DrawError::Budget { fault, .. } | DrawError::NoRoom { fault } => {
                self.limit_hint(*fault)
            }
            _ => None,
        };
        hint.map_or_else(String::new, |hint| format!("; {hint}"))
    }
}

/// The roles that the nodes of a system report.
pub fn roles(capabilities: &[Capability]) -> Vec<Role> {
    let says = |role: &Role| match role {
        Role::Leader => Capability::Leader,
        Role::Coordinator | Role::Prepared => Capability::Transactions,
    };
    let all = Role::ALL.iter().copied();
    all.filter(|role| capabilities.contains(&says(role)))
        .collect()
}

/// The targets that need no other role, in words.
fn list_targets(all: &[Target], known: &[Role]) -> String {
    let has = |target: &Target| Role::is_had(target.role(), known);
    let all = all.iter().copied().filter(has).collect();
    format!("targets {}", List::<Target>(all))
}

/// The shapes that need no other role, in words.
fn list_shapes(known: &[Role]) -> String {
    format!("shapes {}", List(drawn_shapes(known)))
}

/// The shapes that can be drawn, and need no other role.
pub(super) fn drawn_shapes(known: &[Role]) -> Vec<Shape> {
    let fits = |shape: &Shape| *shape != Shape::Links && Role::is_had(shape.role(), known);
    Shape::ALL.iter().copied().filter(fits).collect()
}

/// Returns the first of these flags that the user gave.
fn first_given(flags: impl IntoIterator<Item = (&'static str, bool)>) -> Option<&'static str> {
    let given = flags.into_iter().find(|(_, is_given)| *is_given);
    given.map(|(flag, _)| flag)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_runtime::adapter::{
        BoxFuture, Client, ClientError, ClientOptions, CommandLine, NodePlan, NodeStatus,
    };

    use super::*;
    use crate::campaign::options::resolve::tests::{campaign, resolved};

    #[test]
    fn what_is_about_other_faults_is_refused_with_the_mend() {
        let prefix = |faults: &str, (option, value): (&str, &str)| {
            resolved(json!({ "system": "raft", "faults": faults, option: value }))
        };
        let target = ("targets", "pause:leader");
        let error = prefix("kill,partition", target).unwrap_err();
        let hint = "try --faults kill,partition,pause";
        assert!(error.contains(hint), "{error}");
        assert!(prefix("kill,pause", target).is_ok());
        let any = ("targets", "leader");
        assert!(prefix("partition", any).is_err());
        assert!(prefix("pause", any).is_ok());
        let cuts = ("cuts", "hold");
        assert!(prefix("kill", cuts).is_err());
        assert!(prefix("kill,partition", cuts).is_ok());
        let pace = ("quiet", "1s");
        assert!(prefix("none", pace).is_err());
    }

    /// A system that is never started, with these capabilities.
    struct Deaf {
        known: &'static [Capability],
    }

    const DEAF: Deaf = Deaf { known: &[] };

    impl System for Deaf {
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
        let campaign = campaign("raft", 5);
        let refused = campaign.check_support(&DEAF, &[FaultKind::CrashAt]);
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("the nodes of deaf cannot"), "{error}");
        assert!(campaign.check_support(&DEAF, FaultKind::DEFAULT).is_ok());
    }

    #[test]
    fn a_place_to_crash_names_a_kind_that_the_system_has() {
        let campaign = campaign("raft", 5);
        let raft = campaign.info.start(None, campaign.tuning()).unwrap();
        let asked = |after: &str| {
            let mut campaign = campaign.clone();
            campaign.draw.crash_after = Some(after.parse().unwrap());
            let checked = campaign.check_crashes(&*raft, &Schedule::default());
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
        let error = campaign.check_crashes(&*raft, &schedule).unwrap_err();
        assert!(error.to_string().contains("no message `lunch`"), "{error}");
    }

    #[test]
    fn what_only_some_systems_can_do_is_asked_for_by_name() {
        let usual = campaign("raft", 5).faults;
        assert_eq!(usual.0, FaultKind::DEFAULT);
        assert!(usual.0.iter().all(|kind| kind.info().needs.is_none()));
    }

    #[test]
    fn what_a_system_cannot_do_is_refused_with_what_it_can() {
        let faults = [FaultKind::Kill, FaultKind::Membership, FaultKind::Compact];
        let campaign = campaign("raft", 5);
        let refused = |known, faults| {
            let refused = campaign.check_support(&Deaf { known }, faults);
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
        let compacting = Campaign {
            compact_after: Some(5),
            ..campaign.clone()
        };
        let error = compacting.check_support(&DEAF, FaultKind::DEFAULT);
        let error = error.unwrap_err().to_string();
        assert!(error.contains("leave out --compact-after 5"), "{error}");
    }

    #[test]
    fn a_system_has_the_roles_that_its_nodes_tell() {
        assert_eq!(roles(Capability::OPERATOR), []);
        assert_eq!(roles(&[Capability::Leader]), [Role::Leader]);
        let transactions = [Role::Coordinator, Role::Prepared];
        assert_eq!(roles(&[Capability::Transactions]), transactions);
        let both = [Capability::Transactions, Capability::Leader];
        assert_eq!(roles(&both), Role::ALL);
    }

    #[test]
    fn a_role_that_no_node_has_is_refused_with_what_there_is() {
        let transactions = &[Role::Coordinator, Role::Prepared][..];
        let refused = |targets: &str, shapes: &str, known: &[Role]| {
            let mut campaign = campaign("raft", 5);
            campaign.draw.targets = Some(targets.parse().unwrap());
            campaign.draw.shapes = Some(shapes.parse().unwrap());
            let checked = campaign.check_roles(known);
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
    fn a_scheduled_role_that_no_node_has_is_refused_with_what_there_is() {
        let path = Path::new("s.json");
        let refused = |fault: &str, known: &[Role]| {
            let text = format!(r#"{{"faults": [{{"at":"1.5s","for":"1s",{fault}}}]}}"#);
            let schedule = Schedule::parse(path, &text, 5).unwrap();
            let checked = campaign("raft", 5).check_roles_scheduled(path, &schedule, known);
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

    #[test]
    fn spans_that_no_node_takes_are_refused() {
        let refused = |election: &str, heartbeat: &str| {
            let fields =
                json!({ "system": "raft", "election-timeout": election, "heartbeat": heartbeat });
            resolved(fields).err()
        };
        assert!(refused("1ms", "10s").unwrap().contains("--heartbeat 10s"));
        assert!(refused("50ms", "50ms").is_some());
        assert!(refused("50ms", "0s").is_some());
        assert!(refused("50ms", "1500us").unwrap().contains("milliseconds"));
        assert_eq!(refused("51ms", "50ms"), None);
    }

    #[test]
    fn too_few_nodes_for_a_fault_are_refused_with_the_faults_that_fit() {
        let alone = Campaign {
            nodes: 1,
            ..campaign("raft", 5)
        };
        let error = format!("{:#}", alone.load_schedule().unwrap_err());
        assert!(
            error.ends_with("try more nodes, or --faults kill,pause"),
            "{error}"
        );
    }
}
