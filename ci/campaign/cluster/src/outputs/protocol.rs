//! Turns the log lines and probes of one service into claims, and tracks the terms of its leaders.
//! A *claim* is a term, vote or decision that a node reports, which is checked against the
//! protocol's invariants. For example, two nodes must not both claim to lead in term 4.
//!
//! A manifest has patterns that say what its log lines mean (`LogMeanings`), and may have a probe
//! that asks a node whether it leads. `on_status` combines the two into a node's role and term:
//!
//! | the probe | role | term |
//! |---|---|---|
//! | captures a term | from the probe | from the probe, which is a claim too |
//! | captures none | from the probe | from the node's last logged election |
//! | only checks that the process runs (`NodeProbe::Running`) | the node with the highest logged election leads | from that election |

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::Mutex;
use tribunal_adapter::NodeStatus;
use tribunal_adapter::manifest_schema::{ClaimKind, LogMeanings};
use tribunal_adapter::readiness::{NodeProbe, Pattern, parse_term};
use tribunal_adapter::service::Service;
use tribunal_nemesis::Node;
use tribunal_record::claims::{Claims, Statement};
use tribunal_record::findings::Findings;

/// The patterns and the probe of one service, with the elections that its nodes have logged.
#[derive(Default)]
pub struct ProtocolWatch {
    pub service: Option<String>,
    meanings: LogMeanings,
    probe: Option<NodeProbe>,
    /// True for built-in nodes. Their lines have a known prefix, and some of them state the node's
    /// current term.
    has_term_lines: bool,
    /// The last election that each node has logged since its start.
    elections: Mutex<BTreeMap<Node, Election>>,
}

#[derive(Clone, Copy)]
struct Election {
    /// The term of the election, or 0 if it is not a number.
    term: u64,
    at: Instant,
    /// True if a probe has seen the node lead since the election.
    is_confirmed: bool,
}

impl ProtocolWatch {
    pub fn new(service: Service<'_>, claims: &mut Claims) -> ProtocolWatch {
        let watch = ProtocolWatch {
            service: service.name.map(str::to_owned),
            meanings: service
                .program()
                .map(|it| it.log_means.clone())
                .unwrap_or_default(),
            probe: service.leader.cloned(),
            has_term_lines: false,
            elections: Mutex::default(),
        };
        // Declare the patterns, so that those that never match are reported.
        for (kind, pattern) in &watch.meanings.0 {
            claims.declare(*kind, pattern.as_str());
        }
        if let Some(pattern) = watch.term_pattern() {
            claims.declare(ClaimKind::Leads, pattern.as_str());
        }
        watch
    }

    /// Returns the watch for the main built-in protocols, which all log claims in one format. No
    /// protocol has all kinds of claim, so the patterns are not declared.
    pub fn of_main_protocol() -> ProtocolWatch {
        ProtocolWatch {
            meanings: tribunal_runtime::claims::log_meanings(),
            has_term_lines: true,
            ..ProtocolWatch::default()
        }
    }

    /// Returns whether the probe only checks that the process runs, and so says nothing about a
    /// node's role.
    fn is_role_only_in_logs(&self) -> bool {
        self.probe == Some(NodeProbe::Running)
    }

    fn term_pattern(&self) -> Option<&Pattern> {
        self.probe.as_ref()?.term_pattern()
    }

    /// Returns whether the service's nodes are asked for their role. A log line only says that a
    /// node once led.
    pub fn asks_for_roles(&self) -> bool {
        !matches!(
            self.probe,
            None | Some(NodeProbe::Running | NodeProbe::Log(_))
        )
    }

    /// Returns the patterns of the lines that have claims, or `None` if any line may have one.
    pub fn patterns(&self) -> Option<Vec<Pattern>> {
        if self.has_term_lines {
            return None;
        }
        Some(self.meanings.0.iter().map(|it| it.1.clone()).collect())
    }

    pub fn has_claim(&self, line: &str) -> bool {
        self.meanings
            .0
            .iter()
            .any(|(_, pattern)| pattern.is_match(line))
    }

    pub fn on_start(&self, node: Node) {
        self.elections.lock().remove(&node);
    }

    /// Records the claims in a line of a node's log, and its election if the line reports one.
    pub fn on_line(&self, node: Node, line: &str, at: Instant, findings: &Mutex<Findings>) {
        // Strip the time and the level, which would only make the patterns slower.
        let mut line = line;
        if self.has_term_lines {
            line = line.split_once(": ").map_or(line, |(_, message)| message);
            findings.lock().claims.add_term(node, at, line);
        }

        for (kind, pattern) in &self.meanings.0 {
            let Some(groups) = pattern.groups(line) else {
                continue;
            };
            // The leader of one shard is not the leader of the service.
            if *kind == ClaimKind::Leads && !groups.contains_key(LogMeanings::SHARD) {
                // For this kind of claim, `subject` names the group with the term.
                let term = groups.get(kind.subject()).and_then(|it| parse_term(it));
                self.add_election(node, term.unwrap_or(0), at);
            }

            findings.lock().claims.add(&Statement {
                kind: *kind,
                pattern: pattern.as_str(),
                groups,
                service: self.service.as_deref(),
                node,
                at,
                line: Some(line),
            });
        }
    }

    fn add_election(&self, node: Node, term: u64, at: Instant) {
        let mut elections = self.elections.lock();
        if self.is_role_only_in_logs() {
            // Only the election of a successor shows that a node no longer leads. So keep only the
            // highest term.
            if elections.values().any(|other| other.term > term) {
                return;
            }
            elections.clear();
        }
        elections.insert(
            node,
            Election {
                term,
                at,
                is_confirmed: false,
            },
        );
    }

    /// Records the term that a probe has found as a claim. If the probe found none, adds the term
    /// from the node's log to `status`.
    pub fn on_status(&self, node: Node, status: &mut NodeStatus, findings: &Mutex<Findings>) {
        // `epoch` is above 0 only if the probe for a leader has passed and captured a term.
        if let Some(pattern) = self.term_pattern()
            && status.epoch > 0
        {
            let term = status.epoch.to_string();
            findings.lock().claims.add(&Statement {
                kind: ClaimKind::Leads,
                pattern: pattern.as_str(),
                groups: [(ClaimKind::Leads.subject(), term.as_str())].into(),
                service: self.service.as_deref(),
                node,
                at: Instant::now(),
                line: None,
            });
            return;
        }

        let mut elections = self.elections.lock();
        match elections.get_mut(&node) {
            Some(election) if status.leads => {
                election.is_confirmed = true;
                status.epoch = election.term;
                status.led_for = Some(election.at.elapsed());
            }
            // The node has stepped down, so forget its term. When it leads again, the probe may
            // come before the line with the new term.
            Some(election) if election.is_confirmed => drop(elections.remove(&node)),
            // The election is logged, but no probe has seen the node lead yet. Keep it for the
            // next.
            Some(_) => {}
            // A probe that passes for every running node does not make this one a leader.
            None => status.leads &= !self.is_role_only_in_logs(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watch(probe: NodeProbe) -> ProtocolWatch {
        let leads = (
            ClaimKind::Leads,
            Pattern::new(r"leads (?<term>\d+)").unwrap(),
        );
        ProtocolWatch {
            meanings: LogMeanings(vec![leads]),
            probe: Some(probe),
            ..ProtocolWatch::default()
        }
    }

    /// Returns the role and the term of a node whose probe has passed with this term.
    fn status(
        watch: &ProtocolWatch,
        node: Node,
        epoch: u64,
        findings: &Mutex<Findings>,
    ) -> (bool, u64) {
        let mut status = NodeStatus {
            leads: true,
            epoch,
            ..NodeStatus::default()
        };
        watch.on_status(node, &mut status, findings);
        (status.leads, status.epoch)
    }

    #[test]
    fn without_a_probe_the_highest_term_leads_until_its_node_restarts() {
        let (watch, findings) = (watch(NodeProbe::Running), Mutex::default());
        for (node, line) in [(1, "leads 1"), (2, "leads 3"), (3, "leads 2")] {
            watch.on_line(node, line, Instant::now(), &findings);
        }
        let statuses = || [1, 2, 3].map(|node| status(&watch, node, 0, &findings));
        assert_eq!(statuses(), [(false, 0), (true, 3), (false, 0)]);

        watch.on_start(2);
        assert_eq!(statuses(), [(false, 0); 3]);
    }

    #[test]
    fn the_term_of_a_probe_is_a_claim() {
        let answer = Pattern::new(r"leader (?<term>\d+)").unwrap();
        let (watch, findings) = (
            watch(NodeProbe::Line(1, String::new(), answer)),
            Mutex::default(),
        );
        watch.on_line(1, "leads 4", Instant::now(), &findings);
        assert_eq!(status(&watch, 2, 4, &findings), (true, 4));
        assert_eq!(findings.lock().claims.contradictions.len(), 1);
    }
}
