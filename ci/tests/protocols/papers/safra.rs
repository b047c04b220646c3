//! Safra's detection of termination, with the rules of Dijkstra's EWD 998.

use serde::{Deserialize, Serialize};
use tribunal::protocol::{
    Assumption, Bug, Cluster, Host, Judgement, NodeId, Property, Protocol, Span,
};

const INITIATOR: NodeId = NodeId(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Token {
    count: i64,
    is_black: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Work,
    Token(Token),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Safra {
    is_active: bool,
    is_black: bool,
    /// The number of work messages that the node has sent, less the number that it has received.
    count: i64,
    token: Option<Token>,
    has_detected: bool,
}

impl Protocol for Safra {
    const NAME: &'static str = "safra";
    const ABOUT: &'static str = "Safra's detection of termination";
    const BUGS: &'static [Bug] = &[Bug::new(
        "stays-white",
        "a node that receives work does not turn black",
        "Detection Is Right",
    )];
    type Message = Message;
    type Timer = ();
    type Disk = ();
    type Object = ();

    fn assumptions() -> Vec<Assumption> {
        vec![Assumption::ReliableLinks, Assumption::NoCrashes]
    }

    fn start(_: &(), host: &mut Host<'_, Self>) -> Self {
        // A black token makes the initiator begin its first round.
        let token = Token {
            count: 0,
            is_black: true,
        };
        let mut node = Safra {
            is_active: host.choose([false, true]),
            is_black: false,
            count: 0,
            token: (host.id() == INITIATOR).then_some(token),
            has_detected: false,
        };
        node.go_on(host);
        node
    }

    fn on_message(&mut self, _: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Token(token) => self.token = Some(token),
            Message::Work => {
                self.count -= 1;
                self.is_active = true;
                self.is_black |= !host.is("stays-white");
            }
        }
        self.go_on(host);
    }

    /// An active node may send work, and may turn passive.
    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        if host.choose([false, true]) {
            self.count += 1;
            let receiver = host.choose(host.nodes());
            host.send(receiver, Message::Work);
        }
        self.is_active = host.choose([false, false, true]);
        self.go_on(host);
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "termination is announced only when it has come";
        let safety =
            Property::<Self>::always(
                "Detection Is Right",
                about,
                |_, cluster| match has_detected(cluster) {
                    true => check_termination(cluster),
                    false => Ok(()),
                },
            );

        let about = "termination does not go unnoticed";
        let end = Property::<Self>::in_the_end("Termination Is Detected", about, |_, cluster| {
            match check_termination(cluster).is_ok() && !has_detected(cluster) {
                true => Err("all work has ended, and n1 does not know".to_owned()),
                false => Ok(()),
            }
        });
        vec![safety, end]
    }
}

impl Safra {
    /// Lets an active node work on. A passive node passes the token on, if it has the token.
    fn go_on(&mut self, host: &mut Host<'_, Self>) {
        if self.is_active {
            host.set_timer((), Span::Retry);
            return;
        }
        let Some(mut token) = self.token.take() else {
            return;
        };

        token.count += self.count;
        token.is_black |= std::mem::take(&mut self.is_black);
        if host.id() == INITIATOR {
            self.has_detected = token.count == 0 && !token.is_black;
            (token.count, token.is_black) = (0, false);
        }

        if !self.has_detected {
            let next = host.nodes().filter(|node| *node < host.id()).max();
            let next = next.or(host.nodes().max()).expect("a node");
            host.send(next, Message::Token(token));
        }
    }
}

fn has_detected(cluster: &Cluster<Safra>) -> bool {
    cluster.shown(INITIATOR).is_some_and(|it| it.has_detected)
}

fn check_termination(cluster: &Cluster<Safra>) -> Judgement {
    let is_active = |node: &NodeId| cluster.shown(*node).is_some_and(|it| it.is_active);
    if let Some(node) = cluster.nodes().find(is_active) {
        return Err(format!("{node} is active"));
    }
    match cluster.messages().find(|it| it.message == Message::Work) {
        Some(work) => Err(format!("work is on its way to {}", work.to)),
        None => Ok(()),
    }
}
