//! Lamport's mutual exclusion, with the five rules of "Time, Clocks, and the Ordering of Events" (1978).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal::protocol::{Assumption, Bug, Goal, Host, NodeId, Property, Protocol, Span};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    Request,
    Reply,
    Release,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mutex {
    clock: u64,
    /// The time of each node's request.
    queue: BTreeMap<NodeId, u64>,
    /// The time of the latest message from each peer.
    heard: BTreeMap<NodeId, u64>,
    is_inside: bool,
}

impl Protocol for Mutex {
    const NAME: &'static str = "mutex";
    const ABOUT: &'static str = "Lamport's mutual exclusion";
    const BUGS: &'static [Bug] = &[Bug::new(
        "no-tie-break",
        "of two requests with the same time, each counts as the first",
        "Mutual Exclusion",
    )];
    type Message = (Kind, u64);
    type Timer = ();
    type Disk = ();
    type Object = ();

    fn assumptions() -> Vec<Assumption> {
        vec![Assumption::OrderedLinks, Assumption::NoCrashes]
    }

    fn start(_: &(), host: &mut Host<'_, Self>) -> Self {
        host.set_timer((), Span::Election);
        Mutex::default()
    }

    /// A node requests the resource, or releases it.
    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        self.clock += 1;
        if std::mem::take(&mut self.is_inside) {
            self.queue.remove(&host.id());
            host.send_all((Kind::Release, self.clock));
            host.set_timer((), Span::Election);
        } else {
            self.queue.insert(host.id(), self.clock);
            host.send_all((Kind::Request, self.clock));
            self.try_to_enter(host);
        }
    }

    fn on_message(&mut self, from: NodeId, (kind, time): (Kind, u64), host: &mut Host<'_, Self>) {
        self.clock = self.clock.max(time) + 1;
        self.heard.insert(from, time);
        match kind {
            Kind::Request => {
                self.queue.insert(from, time);
                host.send(from, (Kind::Reply, self.clock));
            }
            Kind::Release => _ = self.queue.remove(&from),
            Kind::Reply => {}
        }
        self.try_to_enter(host);
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "at most one node has the resource";
        let exclusion = Property::<Self>::always("Mutual Exclusion", about, |_, cluster| {
            let shown = cluster.nodes().filter_map(|node| cluster.shown(node));
            match shown.filter(|node| node.is_inside).count() {
                0 | 1 => Ok(()),
                count => Err(format!("{count} nodes have the resource")),
            }
        });
        vec![exclusion]
    }

    fn goals() -> Vec<Goal<Self>> {
        let about = "n1 gets the resource";
        vec![Goal::<Self>::new("Entered", about, |_, cluster| {
            cluster.shown(NodeId(1)).is_some_and(|it| it.is_inside)
        })]
    }
}

impl Mutex {
    fn try_to_enter(&mut self, host: &mut Host<'_, Self>) {
        let own = host.id();
        let Some(&time) = self.queue.get(&own).filter(|_| !self.is_inside) else {
            return;
        };

        let is_earlier = |(node, other): (&NodeId, &u64)| match host.is("no-tie-break") {
            true => *other < time,
            false => (*other, *node) < (time, own),
        };
        let has_answered = |peer| self.heard.get(&peer).is_some_and(|heard| *heard > time);
        if !self.queue.iter().any(is_earlier) && host.peers().all(has_answered) {
            self.is_inside = true;
            host.set_timer((), Span::Retry);
        }
    }
}
