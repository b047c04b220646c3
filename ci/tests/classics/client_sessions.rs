//! At-most-once calls with client sessions (Ongaro, "Consensus: Bridging Theory and Practice",
//! 2014, §6.3). The first node serves a counter, and the others are clerks that call it for their
//! clients. The server remembers the last response of each session, and evicts the least recently
//! used session when its table is full.
//!
//! The seeded bug is the option that the same section warns of: the server opens a new session for
//! a command whose session it does not know, and so can execute the command twice.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Counter, CounterCall};
use tribunal::protocol::{
    Bug, Cluster, Host, LastValue, NodeId, Object, Protocol, RequestId, Setting, Span,
};

const SERVER: NodeId = NodeId(1);

const CAPACITY: Setting = Setting {
    name: "capacity",
    about: "the number of sessions that the server keeps",
    default: 2,
    least: 1,
    most: 4,
};

/// Identifies a command. Sequence numbers start at 1 in each session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tag {
    session: u64,
    sequence: u64,
}

/// The server's record of a session: its last command, and the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Session {
    last: Tag,
    response: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Durable {
    /// The last session that the server has opened, or that a clerk has used.
    last_session: u64,
    count: i64,
    /// The open sessions, with the least recently used first.
    table: Vec<Session>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    Register,
    Registered(u64),
    Command(Tag, CounterCall),
    Response(Tag, i64),
    Expired(Tag),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resend;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientSessions {
    kept: Durable,
    /// On a clerk with a session: the tag for the first request.
    tag: Option<Tag>,
    /// On a clerk: the requests of its clients. Only the first is in flight.
    requests: VecDeque<(RequestId, CounterCall)>,
}

impl Protocol for ClientSessions {
    const NAME: &'static str = "client-sessions";
    const ABOUT: &'static str =
        "a counter whose server filters duplicates with a table of sessions";
    type Message = Message;
    type Timer = Resend;
    type Disk = LastValue<Durable>;
    type Object = Counter;
    const SETTINGS: &'static [Setting] = &[CAPACITY];

    fn start(disk: &LastValue<Durable>, _: &mut Host<'_, Self>) -> Self {
        ClientSessions {
            kept: disk.0.clone(),
            tag: None,
            requests: VecDeque::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: CounterCall, host: &mut Host<'_, Self>) {
        // A local call cannot be duplicated, so it needs no session.
        if host.id() == SERVER {
            let response = Counter::perform(&mut self.kept.count, &call);
            host.save(self.kept.clone());
            return host.answer(request, response);
        }

        self.requests.push_back((request, call));
        if self.requests.len() == 1 {
            self.call_server(host);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Register => self.register(from, host),
            Message::Command(tag, call) => self.execute(from, tag, call, host),
            Message::Registered(session) => self.adopt(session, host),
            Message::Response(tag, response) if self.tag == Some(tag) => {
                if let Some((request, _)) = self.requests.pop_front() {
                    host.answer(request, response);
                }
                let sequence = tag.sequence + 1;
                self.tag = Some(Tag { sequence, ..tag });
                self.call_server(host);
            }
            Message::Expired(tag) if self.tag == Some(tag) => {
                // Another copy of the command may have arrived before the session expired.
                if let Some((request, _)) = self.requests.pop_front() {
                    host.doubt(request, "the session has expired");
                }
                self.tag = None;
                self.call_server(host);
            }
            Message::Response(..) | Message::Expired(_) => {}
        }
    }

    fn on_timer(&mut self, Resend: Resend, host: &mut Host<'_, Self>) {
        self.call_server(host);
    }

    fn must_progress(_: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.contains(&SERVER)
    }

    const BUGS: &'static [Bug] = &[Bug {
        source: "Ongaro, 2014, §6.3: commands of an expired session",
        ..Bug::new(
            "reopens-expired-session",
            "the server treats a command of an unknown session as the first of a new session",
            "Linearizability",
        )
    }];
}

impl Session {
    fn new(session: u64) -> Self {
        Session {
            last: Tag {
                session,
                sequence: 0,
            },
            response: 0,
        }
    }
}

/// The handlers of the server.
impl ClientSessions {
    fn register(&mut self, clerk: NodeId, host: &mut Host<'_, Self>) {
        self.kept.last_session += 1;
        self.remember(Session::new(self.kept.last_session), host);
        host.send(clerk, Message::Registered(self.kept.last_session));
    }

    fn execute(&mut self, clerk: NodeId, tag: Tag, call: CounterCall, host: &mut Host<'_, Self>) {
        let mut table = self.kept.table.iter();
        let mut session = match table.find(|open| open.last.session == tag.session) {
            Some(session) => *session,
            None if host.is("reopens-expired-session") => Session::new(tag.session),
            None => return host.send(clerk, Message::Expired(tag)),
        };

        if tag.sequence > session.last.sequence {
            session.last = tag;
            session.response = Counter::perform(&mut self.kept.count, &call);
            self.remember(session, host);
        }

        // The clerk no longer waits for the response to an earlier command.
        if tag == session.last {
            host.send(clerk, Message::Response(tag, session.response));
        }
    }

    /// Makes a session the most recently used, and saves the table together with the counter.
    fn remember(&mut self, session: Session, host: &mut Host<'_, Self>) {
        let table = &mut self.kept.table;
        table.retain(|open| open.last.session != session.last.session);
        table.push(session);
        if table.len() > usize::from(host.setting(CAPACITY.name)) {
            table.remove(0);
        }

        host.save(self.kept.clone());
    }
}

/// The handlers of a clerk.
impl ClientSessions {
    /// Sends the first request, or asks for a session if the clerk has none.
    fn call_server(&self, host: &mut Host<'_, Self>) {
        let Some((_, call)) = self.requests.front() else {
            return host.cancel_timer(Resend);
        };

        match self.tag {
            Some(tag) => host.send(SERVER, Message::Command(tag, *call)),
            None => host.send(SERVER, Message::Register),
        }
        host.set_timer(Resend, Span::Retry);
    }

    fn adopt(&mut self, session: u64, host: &mut Host<'_, Self>) {
        // A late copy could name a session whose sequence numbers the clerk used before a crash.
        if self.tag.is_some() || session <= self.kept.last_session {
            return;
        }

        self.kept.last_session = session;
        host.save(self.kept.clone());
        self.tag = Some(Tag {
            session,
            sequence: 1,
        });
        self.call_server(host);
    }
}
