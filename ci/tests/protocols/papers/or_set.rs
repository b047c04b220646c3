//! The observed-remove set of Shapiro, Preguiça, Baquero and Zawirski (2011, §3.3.5). Its tombstones
//! spare it the causal order of messages.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Calls, Unchecked};
use tribunal::protocol::{Assumption, Bug, Host, NodeId, Property, Protocol, RequestId};

type Element = u8;

/// One addition: its element, its node, and its number there.
type Tagged = (Element, NodeId, u64);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Call {
    Add(Element),
    Remove(Element),
}

impl Calls for Call {
    type Return = ();

    fn change(number: u64) -> Self {
        let element = (number / 4 % 3) as Element;
        match number % 2 {
            0 => Call::Add(element),
            _ => Call::Remove(element),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Added(Tagged),
    Removed(Element, BTreeSet<Tagged>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct OrSet {
    present: BTreeSet<Tagged>,
    removed: BTreeSet<Tagged>,
    additions: u64,
}

impl Protocol for OrSet {
    const NAME: &'static str = "or-set";
    const ABOUT: &'static str = "an observed-remove set";
    const BUGS: &'static [Bug] = &[Bug::new(
        "removes-unobserved",
        "a replica removes all additions of the element, not only those that the source has seen",
        "Convergence",
    )];
    type Message = Message;
    type Timer = ();
    type Disk = ();
    type Object = Unchecked<Call>;

    fn assumptions() -> Vec<Assumption> {
        vec![Assumption::ReliableLinks, Assumption::NoCrashes]
    }

    fn start(_: &(), _: &mut Host<'_, Self>) -> Self {
        OrSet::default()
    }

    fn on_request(&mut self, request: RequestId, call: Call, host: &mut Host<'_, Self>) {
        let update = match call {
            Call::Add(element) => {
                self.additions += 1;
                Message::Added((element, host.id(), self.additions))
            }
            Call::Remove(element) => {
                let observed = self.present.iter().filter(|it| it.0 == element);
                Message::Removed(element, observed.copied().collect())
            }
        };
        host.send_all(update.clone());
        self.on_message(host.id(), update, host);
        host.answer(request, ());
    }

    fn on_message(&mut self, _: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Added(tagged) => _ = self.present.insert(tagged),
            Message::Removed(element, observed) => {
                self.removed.extend(observed);
                if host.is("removes-unobserved") {
                    self.present.retain(|it| it.0 != element);
                }
            }
        }
        self.present.retain(|it| !self.removed.contains(it));
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "all replicas have the same elements";
        vec![Property::in_the_end("Convergence", about, |_, cluster| {
            let elements = |node| cluster.shown(node).map(|it| OrSet::elements(it));
            let differs = |node: &NodeId| elements(*node) != elements(NodeId(1));
            match cluster.nodes().find(differs) {
                Some(node) => Err(format!("{node} has other elements than n1")),
                None => Ok(()),
            }
        })]
    }
}

impl OrSet {
    fn elements(&self) -> BTreeSet<Element> {
        self.present.iter().map(|it| it.0).collect()
    }
}
