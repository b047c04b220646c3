use serde::{Deserialize, Serialize};
use tribunal::protocol::{Assumption, Bug, Host, NodeId, Property, Protocol};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Candidate(NodeId),
    Elected(NodeId),
}

/// The election of Chang and Roberts (1979): only the highest number gets around the ring.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ring {
    has_stood: bool,
    leader: Option<NodeId>,
}

impl Protocol for Ring {
    const NAME: &'static str = "ring";
    const ABOUT: &'static str = "the election of Chang and Roberts";
    const BUGS: &'static [Bug] = &[Bug::new(
        "passes-all",
        "a node passes on lower candidates too",
        "The Highest Wins",
    )];
    type Message = Message;
    type Timer = ();
    type Disk = ();
    type Object = (); // there are no clients

    fn assumptions() -> Vec<Assumption> {
        vec![Assumption::ReliableLinks, Assumption::NoCrashes]
    }

    fn start(_: &(), host: &mut Host<'_, Self>) -> Self {
        // n1 begins an election, and any other node may.
        let has_stood = host.id() == NodeId(1) || host.choose([false, true]);
        if has_stood {
            pass_on(Message::Candidate(host.id()), host);
        }
        let leader = None;
        Ring { has_stood, leader }
    }

    fn on_message(&mut self, _: NodeId, message: Message, host: &mut Host<'_, Self>) {
        let own = host.id();
        match message {
            Message::Candidate(node) if node == own => pass_on(Message::Elected(own), host),
            Message::Candidate(node) if node > own || host.is("passes-all") => {
                pass_on(message, host);
            }
            Message::Candidate(_) if self.has_stood => {}
            Message::Candidate(_) => {
                self.has_stood = true;
                pass_on(Message::Candidate(own), host);
            }
            Message::Elected(node) => {
                self.leader = Some(node);
                if node != own {
                    pass_on(message, host);
                }
            }
        }
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "no other node is taken for the leader";
        let safety = Property::<Self>::always("The Highest Wins", about, |_, cluster| {
            let mut leaders = cluster.nodes().filter_map(|it| cluster.shown(it)?.leader);
            match leaders.find(|leader| Some(*leader) != cluster.nodes().max()) {
                Some(leader) => Err(format!("{leader} is elected")),
                None => Ok(()),
            }
        });

        let about = "every node learns who has won";
        let end = Property::<Self>::in_the_end("A Leader Is Known", about, |_, cluster| {
            let leader_of = |node| cluster.shown(node)?.leader;
            match cluster.nodes().find(|node| leader_of(*node).is_none()) {
                Some(node) => Err(format!("{node} knows no leader")),
                None => Ok(()),
            }
        });
        vec![safety, end]
    }
}

fn pass_on(message: Message, host: &mut Host<'_, Ring>) {
    let next = host.nodes().find(|node| *node > host.id());
    host.send(next.unwrap_or(NodeId(1)), message);
}
