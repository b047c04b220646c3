//! Two-phase commit of one transaction, in which each participant votes as it likes (Bernstein,
//! Hadzilacos and Goodman, 1987, §7.4). Nodes crash, and messages get lost.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tribunal::protocol::{
    Assumption, Bug, Cluster, Host, LastValue, NodeId, Property, Protocol, Span,
};

const COORDINATOR: NodeId = NodeId(1);

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Phase {
    #[default]
    Working,
    Prepared,
    Committed,
    Aborted,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Commit {
    phase: Phase,
    /// At the coordinator, the participants that have voted to commit.
    prepared: BTreeSet<NodeId>,
}

impl Protocol for Commit {
    const NAME: &'static str = "commit";
    const ABOUT: &'static str = "two-phase commit with free votes";
    const BUGS: &'static [Bug] = &[Bug::new(
        "presumes-commit",
        "a coordinator that restarts without a decision commits",
        "Agreement",
    )];
    /// A vote or a decision is the phase of its sender.
    type Message = Phase;
    type Timer = ();
    type Disk = LastValue<Phase>;
    type Object = ();

    fn assumptions() -> Vec<Assumption> {
        vec![Assumption::Nodes(&[2, 3, 4, 5])]
    }

    fn start(disk: &LastValue<Phase>, host: &mut Host<'_, Self>) -> Self {
        let phase = match (host.id() == COORDINATOR, disk.0) {
            (true, Phase::Working) => Phase::Prepared,
            (true, Phase::Prepared) if host.is("presumes-commit") => Phase::Committed,
            (true, Phase::Prepared) => Phase::Aborted,
            (false, Phase::Working) => host.choose([Phase::Prepared, Phase::Aborted]),
            (_, saved) => saved,
        };
        if phase != disk.0 {
            host.save(phase);
        }

        let node = Commit {
            phase,
            prepared: BTreeSet::new(),
        };
        node.ask_coordinator(host);
        node
    }

    fn on_message(&mut self, from: NodeId, phase: Phase, host: &mut Host<'_, Self>) {
        if host.id() != COORDINATOR {
            return self.decide(phase, host);
        }

        if self.phase != Phase::Prepared {
            host.send(from, self.phase);
        } else if phase == Phase::Aborted {
            self.decide(Phase::Aborted, host);
        } else {
            self.prepared.insert(from);
            if self.prepared.len() == host.peers().count() {
                self.decide(Phase::Committed, host);
            }
        }
    }

    /// The coordinator gives up waiting, and an uncertain participant asks again.
    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        match host.id() {
            COORDINATOR => self.decide(Phase::Aborted, host),
            _ => self.ask_coordinator(host),
        }
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "no node commits while another aborts";
        let agreement = Property::<Self>::always("Agreement", about, |_, cluster| {
            let committed = node_in(cluster, Phase::Committed);
            match committed.zip(node_in(cluster, Phase::Aborted)) {
                Some((one, other)) => Err(format!("{one} has committed, and {other} has aborted")),
                None => Ok(()),
            }
        });

        let about = "every node comes to a decision";
        let termination = Property::<Self>::in_the_end("Termination", about, |_, cluster| {
            match node_in(cluster, Phase::Working).or(node_in(cluster, Phase::Prepared)) {
                Some(node) => Err(format!("{node} has not decided")),
                None => Ok(()),
            }
        });
        vec![agreement, termination]
    }
}

impl Commit {
    fn ask_coordinator(&self, host: &mut Host<'_, Self>) {
        if host.id() != COORDINATOR {
            host.send(COORDINATOR, self.phase);
        }
        if self.phase == Phase::Prepared {
            host.set_timer((), Span::Election);
        }
    }

    fn decide(&mut self, decision: Phase, host: &mut Host<'_, Self>) {
        if self.phase != Phase::Prepared {
            return;
        }
        self.phase = decision;
        host.save(decision);
        host.cancel_timer(());
        if host.id() == COORDINATOR {
            host.send_all(decision);
        }
    }
}

fn node_in(cluster: &Cluster<Commit>, phase: Phase) -> Option<NodeId> {
    cluster
        .nodes()
        .find(|it| *cluster.durable(*it) == LastValue(phase))
}
