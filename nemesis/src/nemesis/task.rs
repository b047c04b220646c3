//! The task of one fault, which takes these steps:
//!
//! 1. Wait until the fault is due.
//! 2. Wait for its event, if it has one. If that is a trigger point at a file call, the node stays
//!    blocked in the call until the fault is in place.
//! 3. Find its nodes. A target such as `leader` may need a wait.
//! 4. Wait until no other fault has *claimed* these nodes. Most faults claim theirs until their
//!    heal, so that a kill cannot hit a leader while it is paused, for example.
//! 5. Wait until the contract allows this fault together with the faults that are not over yet.
//! 6. Install, observe and heal it. `faults::injection` has that code for each kind.
//!
//! A fault that is still waiting at its *latest start* is skipped. Every other wait has a limit
//! too, and the report shows what was not observed in time.
//!
//! A user's test can ask for a *quiet period* without faults. That closes the *gate*: faults in
//! place are healed early, and faults that become due are skipped.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{LATE_MIN, LatestStart, Nemesis, NemesisCore, POLL_INTERVAL, held};
use crate::cluster::BoxFuture;
use crate::faults::{Fault, injection};
use crate::inject::{FaultTiming, HealResult, Injection, join_all};
use crate::report::{FaultReport, LATE, ROLE, SUSPENDED};
use crate::schedule::services::nodes_named;
use crate::schedule::{self, ScheduledFault, Targets};
use crate::vocabulary::{FaultKind, Node, Role};

/// The time for requests to queue up at a node that is blocked at its trigger point, while the
/// clients send at full speed. A pause then hits many requests that are half done.
const QUEUE_UP_TIME: Duration = Duration::from_millis(40);

/// The reason for a fault that the closed gate keeps from beginning.
const SKIPPED_AT_GATE: &str = "it was due in a quiet period that a command had asked for";

impl Nemesis {
    /// Returns the task of one fault, which waits until the fault is due, injects it and reports
    /// its end. The fault is due at `fault.at` after `begin`.
    pub(super) fn fault_task(
        &self,
        id: u64,
        fault: ScheduledFault,
        begin: Instant,
        latest: LatestStart,
    ) -> BoxFuture<'static, ()> {
        let (core, running) = (Arc::clone(&self.core), self.core.running.subscribe());
        Box::pin(async move {
            let is_due = tokio::select! {
                biased;
                is_due = core.until_ignoring_gate(begin + fault.at) => is_due,
                // The caller that has started this task may *release* its fault, to end it early.
                // `held` finds the fault in a task-local variable. This cancels the fault only
                // before it is due.
                () = held::await_release(), if begin + fault.at > Instant::now() => false,
            };
            // A closed gate gives no pass. It may also close while this task has its pass, and the
            // quiet period then waits until the pass is dropped.
            let gate_pass = core.gate.enter();

            // `it` is the `Injection`: the fault in progress, with the report that it builds up.
            let (mut it, validated) = core.prepare(id, fault.clone());
            // `Ok` says whether the heal was verified, and `Err` why the fault was skipped.
            let result = match validated {
                Ok(_) if !is_due => Err("the load ended before the fault was due".to_owned()),
                Ok(_) if gate_pass.is_none() => Err(SKIPPED_AT_GATE.to_owned()),
                Ok(validated) => {
                    core.inject(&mut it, (validated, fault), begin, latest)
                        .await
                }
                Err(why) => Err(why),
            };
            let has_met_closed_gate = is_due && (gate_pass.is_none() || core.gate.is_closed());
            if has_met_closed_gate {
                core.end_at_gate(&mut it, result);
            } else {
                it.end_or_skip(result);
            }
            drop(gate_pass);
            core.lock().note_over(id);

            // Wait for the client requests that the fault has left running, such as the read of the
            // last write before a kill.
            join_all(it.pending_requests).await;
            core.lock().requested.remove(&id);
            drop(running);
        })
    }
}

impl NemesisCore {
    /// Validates a fault, and creates its injection. A fault from a file has been validated
    /// already, but any other may fail here, and still needs an injection for its report.
    ///
    /// Validation splits the fault as `written` into two parts. The options that all kinds have go
    /// into the injection's `plan`, and those of its own kind into the `Fault`.
    fn prepare(&self, id: u64, written: ScheduledFault) -> (Injection<'_>, Result<Fault, String>) {
        match schedule::validate(written.clone(), self.cluster.nodes().len()) {
            Ok(checked) => {
                let report = FaultReport::new(id, &checked.written, self.now_ns());
                (
                    Injection::new(self, report, checked.plan),
                    Ok(checked.fault),
                )
            }
            Err(why) => {
                let report = FaultReport::new(id, &written, self.now_ns());
                (Injection::from_report(self, report), Err(why))
            }
        }
    }

    /// Takes steps 2 to 6 for a fault that is due. `written` is the same fault as the schedule has
    /// it, and its time counts from `begin`.
    async fn inject(
        &self,
        it: &mut Injection<'_>,
        (fault, written): (Fault, ScheduledFault),
        begin: Instant,
        latest: LatestStart,
    ) -> HealResult {
        let (id, kind) = (it.report.id, it.report.fault);
        let plan = it.plan.clone();
        let mut due = begin + plan.at;

        // Step 2: wait for the event, if there is one. The fault's time then counts from the event.
        if let Some(event) = plan.after {
            // Speed the clients up until the end of this block, because some events, such as a
            // snapshot, come only after many writes.
            let hurry_guard = self.cluster.hurry_clients();
            self.await_event(it, event, latest.usual).await?;
            if hurry_guard.is_some() && kind == FaultKind::Pause {
                self.until(Instant::now() + QUEUE_UP_TIME).await;
            }
            due = Instant::now();
        }

        // Steps 3 and 4: find the nodes, and wait until they are free.
        let nodes = self
            .resolve_targets(it, &plan.targets, latest.usual)
            .await?;
        let latest_start = self.await_free_nodes(&nodes, (id, kind), latest).await;

        // Step 5: wait for the contract.
        self.admit(id, written, &nodes, latest_start).await?;
        if self.gate.is_closed() {
            return Err(SKIPPED_AT_GATE.to_owned());
        }

        let late = due.elapsed();
        if late >= LATE_MIN {
            it.fact(LATE, late.as_millis() as i64);
        }
        self.report_moment(it, late);
        // A fault that begins late still ends at its planned time, but lasts at least half of its
        // length. `latest_start` is early enough for that half to fit into the schedule.
        it.timing = FaultTiming {
            end: due + plan.lasts,
            latest_start,
            half_length: plan.lasts / 2,
        };
        // A request to the cluster, such as a change of members, may take long to have an effect.
        // Let the workload go on meanwhile.
        if kind.is_asked_for() {
            self.lock().requested.insert(id, kind);
        }

        // Step 6: install, observe and heal the fault.
        injection::inject(it, fault, &nodes).await
    }

    /// Step 3: returns the nodes of these targets.
    async fn resolve_targets(
        &self,
        it: &mut Injection<'_>,
        targets: &Targets,
        latest_start: Instant,
    ) -> Result<Vec<Node>, String> {
        let id = it.report.id;
        Ok(match targets {
            Targets::Nodes(nodes) => nodes.clone(),
            Targets::All | Targets::Rolling => self.cluster.nodes(),
            Targets::Role(role) => {
                let node = self.await_role(*role, None, id, latest_start).await?;
                it.fact(ROLE, role.name());
                vec![node]
            }
            Targets::LeaderOf(service) => {
                let among = nodes_named(service)?;
                let node = self.await_role(Role::Leader, Some(&among), id, latest_start);
                let node = node.await?;
                it.fact(ROLE, Role::Leader.name());
                vec![node]
            }
            Targets::RollingOf(service) => nodes_named(service)?,
            // The connections from one service to another, as in `app->db`.
            Targets::Edge(edge) => {
                let (callers, callees) = edge.ends()?;
                [callers, callees].concat()
            }
        })
    }

    /// Step 4: waits until the fault may hit these nodes. Returns its latest start, which the wait
    /// may have moved.
    async fn await_free_nodes(
        &self,
        nodes: &[Node],
        (id, kind): (u64, FaultKind),
        latest: LatestStart,
    ) -> Instant {
        let mut latest_start = latest.usual;

        // An upgrade waits for claims in its own code, because it also waits for the upgrades of
        // other nodes.
        let is_blocked = kind.claims_nodes()
            && kind != FaultKind::Upgrade
            && !self.await_unclaimed(nodes, (id, kind), latest_start).await;
        if is_blocked && !self.lock().has_effect(kind) {
            // No fault of this kind has taken effect yet, so extend the workload and wait longer.
            self.lock().requested.insert(id, kind);
            latest_start = latest_start.max(latest.extended);
            // If the nodes are still claimed after this, the fault finds that out when it claims
            // them.
            self.await_unclaimed(nodes, (id, kind), latest_start).await;
        }

        // Do not hit a service while a node that depends on it is starting. If that wait runs past
        // `latest_start`, the fault may still begin right after it.
        if self.await_starts(kind, nodes).await {
            latest_start = latest_start.max(Instant::now());
        }
        latest_start
    }

    /// Waits while another fault has claimed these nodes, which happens if a slow restart delays
    /// its heal. Returns whether the nodes are free by `latest_start`.
    async fn await_unclaimed(
        &self,
        nodes: &[Node],
        (id, kind): (u64, FaultKind),
        latest_start: Instant,
    ) -> bool {
        let are_free = || {
            let state = self.lock();
            nodes.iter().all(|node| {
                // A power loss need not wait for the heal of a disk error. After a failed sync, the
                // node's cache has data that its disk lacks, and only a power loss exposes that.
                let can_take_over =
                    kind == FaultKind::PowerLoss && state.failing_disks.contains(node);
                can_take_over || state.claims.get(node).is_none_or(|(other, _)| *other == id)
            })
        };
        while !are_free() {
            let is_over = Instant::now() >= latest_start;
            if is_over || !self.until(Instant::now() + POLL_INTERVAL).await {
                return false;
            }
        }
        true
    }

    /// Ends a fault that was affected by the closed gate, and reports whether it was skipped or
    /// healed early.
    fn end_at_gate(&self, it: &mut Injection<'_>, healed: HealResult) {
        let planned_heal = it.heal_at.saturating_duration_since(self.origin);
        let heal_began = it.report.times.heal_began_ns.map(Duration::from_nanos);
        if healed.is_err() {
            it.fact(SUSPENDED, "skipped");
        } else if heal_began.is_some_and(|began| began < planned_heal) {
            it.fact(SUSPENDED, "healed early");
            it.say("healed early for a quiet period");
        }
        it.end_or_skip(healed.map_err(|_| SKIPPED_AT_GATE.to_owned()));
    }
}
