//! Chooses the nodes of one move of the walk and their faults, as far as the contract allows them.
//!
//! A *move* takes some nodes *away*: it cuts them off, pauses them or kills them. It also brings
//! back the nodes of the previous move, which makes it a *handover* from one majority to the next.
//! A walk moves among the replicas of one service (`Ground::Replicas`), or among single nodes of
//! all services (`Ground::WholeSystem`).
//!
//! To choose nodes is often to write steps that name them. For move 2 on five nodes:
//!
//! ```text
//! cut2 = leader or any except cut1,with1
//! with2 = any 1 except cut1,with1,cut2
//! ```
//!
//! The result is a `Group`, whose `word` is the text by which later steps refer to it:
//! `cut2,with2`. An `Absence` is a group with a fault. A restart is an absence too, which is healed
//! soon. `ABSENCES` and `RESTARTS` list the faults for the two purposes. `self.gait.shares` has the
//! round's probabilities, such as that of choosing the leader.

use rand::seq::{IndexedRandom, SliceRandom};
use tribunal_adapter::Extent;
use tribunal_nemesis::FaultKind::{Partition, Pause};
use tribunal_nemesis::schedule::Targets;
use tribunal_nemesis::{Cut, FaultKind};

use super::absence::{Absence, Group, count_away, has_room};
use super::walker::Walker;
use super::{ABSENCES, Ground, RESTARTS};
use crate::scenarios::ServiceLayout;

impl<'a> Walker<'a, '_> {
    /// Chooses a service that may get one of these faults, if possible one with nodes that are not
    /// away.
    pub fn draw_service(
        &mut self,
        kinds: &[FaultKind],
        away: &[&Absence<'a>],
    ) -> Option<&'a ServiceLayout> {
        let mut services = Vec::from_iter(self.ground.services(self.script));
        services.retain(|it| it.first_allowed(kinds, 1).is_some());
        services.shuffle(&mut self.script.rng);
        // `false` is less than `true`, so a service whose nodes are all away comes last.
        services
            .into_iter()
            .min_by_key(|it| count_away(it, away) >= it.nodes.len())
    }

    /// Chooses a kind of restart that the contract allows for `size` more nodes, if there is one.
    pub fn draw_restart(
        &mut self,
        service: &'a ServiceLayout,
        size: usize,
        away: &[&Absence<'a>],
    ) -> Option<FaultKind> {
        let mut kinds = RESTARTS.to_vec();
        kinds.retain(|kind| {
            let restart = Absence::new(Group::of_size(service, size), *kind);
            size > 0 && has_room(&[away, &[&restart]].concat())
        });
        kinds.choose(&mut self.script.rng).copied()
    }

    /// Chooses the nodes that this move takes away, and their fault. `last` is the absence of the
    /// previous move.
    pub fn choose_next(
        &mut self,
        service: &'a ServiceLayout,
        last: Option<&Absence<'a>>,
    ) -> Absence<'a> {
        let usual = service.first_allowed(&ABSENCES, 1);
        let mut kind = usual.expect("the service was drawn for that");
        if service.allows(Pause, 1) && self.chance(self.gait.shares.pause) {
            kind = Pause;
        }

        // Take away the largest minority. The old and the new majority then overlap in as few nodes
        // as possible, so no spare copy hides a node's mistake.
        let mut size = 1;
        if self.ground == Ground::Replicas {
            let minority = Extent::Minority.of(service.nodes.len()).max(1);
            size = minority.min(service.budget.of(kind));
        }

        let mut next = Absence::new(self.choose("cut", service, size, last.as_slice()), kind);
        if kind == Partition {
            self.choose_cut(&mut next, last);
        }
        next
    }

    /// Chooses how a partition cuts: completely, in one direction, or only one link.
    fn choose_cut(&mut self, next: &mut Absence<'a>, last: Option<&Absence<'a>>) {
        let resets = self.chance(self.gait.shares.reset);
        next.cut = Some(if resets { Cut::Reset } else { Cut::Hold });

        let service = next.group.service;
        let has_peers = self.ground == Ground::Replicas && service.nodes.len() > 2;
        if !has_peers || !self.chance(self.gait.shares.partial) {
            return;
        }

        // If only one link is cut, the contract counts both of its ends as partitioned. That is one
        // node more than planned. It is safe only if no limit counts partitioned nodes. So
        // partitions must have no limit, and every other limit must count only faults of its own
        // kind (`by_themselves`).
        let mut kinds_with_limit = service
            .kinds
            .iter()
            .filter(|it| !service.allows_on_all(**it));
        let can_cut_link =
            kinds_with_limit.all(|it| *it != Partition && service.by_themselves.contains(it));

        // Only the virtual network (`has_switch`) can cut one direction.
        if self.script.layout.has_switch && (!can_cut_link || self.chance(0.5)) {
            next.cut = [Cut::Mute, Cut::Deaf].choose(&mut self.script.rng).copied();
        } else if can_cut_link {
            let away = [last.as_slice(), &[next]].concat();
            next.peer = Some(self.choose_any("peer", service, 1, &away).word);
        }
    }

    /// Chooses a restart of the *pivots*, the nodes that stay through a handover, if the contract
    /// has room for it. Only they know what the old majority has decided, and a restart tests
    /// whether they have saved it.
    pub fn choose_pivots(
        &mut self,
        last: Option<&Absence<'a>>,
        next: &Absence<'a>,
    ) -> Option<Absence<'a>> {
        let away = [last.as_slice(), &[next]].concat();
        let service = self.draw_service(&RESTARTS, &away)?;

        let mut size = service
            .nodes
            .len()
            .saturating_sub(count_away(service, &away));
        // Restart all remaining nodes only if they are the overlap of two majorities. That needs
        // replicas, and an earlier move.
        if self.ground == Ground::WholeSystem || last.is_none() {
            size = size.min(1);
        }
        let kind = self.draw_restart(service, size, &away)?;
        Some(Absence::new(
            self.choose_any("pivot", service, size, &away),
            kind,
        ))
    }

    /// Names `size` nodes that are not `away`. If the service reports its leader, the first is
    /// chosen by its role. A replay then hits the same roles, although its elections end
    /// differently.
    pub fn choose(
        &mut self,
        name: &str,
        service: &'a ServiceLayout,
        size: usize,
        away: &[&Absence<'a>],
    ) -> Group<'a> {
        if !self.has_roles() {
            return self.choose_any(name, service, size, away);
        }

        // With `or any`, the step does not wait for an election.
        let role = if self.chance(self.gait.shares.leader) {
            "leader or any"
        } else {
            "follower or any"
        };
        let mut except = words_of(away);
        let mut word = self.add_naming(name, role, &except);
        if size > 1 {
            except.push(&word);
            let others = self.add_naming("with", &format!("any {}", size - 1), &except);
            word = format!("{word},{others}");
        }
        Group {
            word,
            ..Group::of_size(service, size)
        }
    }

    /// Chooses nodes that are not `away`, whatever their roles. If other nodes are named by role,
    /// only the running script knows which are away, so a step must choose these too. Otherwise
    /// they are chosen here.
    fn choose_any(
        &mut self,
        name: &str,
        service: &'a ServiceLayout,
        size: usize,
        away: &[&Absence<'a>],
    ) -> Group<'a> {
        let mut group = Group::of_size(service, size);
        if self.has_roles() {
            group.word = self.add_naming(name, &format!("any {size}"), &words_of(away));
            return group;
        }

        let mut nodes = service.nodes.clone();
        nodes.shuffle(&mut self.script.rng);
        // Put the nodes that are away last, so that they are chosen only if needed.
        nodes.sort_by_key(|node| away.iter().any(|it| it.group.nodes.contains(node)));
        group.nodes = nodes[..size].to_vec();
        group.nodes.sort_unstable();
        group.word = Targets::Nodes(group.nodes.clone()).to_string();
        group
    }

    /// Adds a step that names nodes. The name ends with the number of the move, and is returned.
    fn add_naming(&mut self, stem: &str, choice: &str, except: &[&str]) -> String {
        let name = format!("{stem}{}", self.number);
        self.script.name(&name, choice, except)
    }

    fn has_roles(&self) -> bool {
        self.ground == Ground::Replicas && self.script.has_leader
    }
}

fn words_of<'f>(faults: &[&'f Absence<'_>]) -> Vec<&'f str> {
    faults.iter().map(|it| &*it.group.word).collect()
}
