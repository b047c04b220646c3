//! A consensus library on trial.
//!
//! This example works. `Sequencer` stands in for your library: replace it, and call yours in `Mine`.
//! `cargo doc --open -p tribunal-own` describes everything you can use.

use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{Bug, Command, Library, Log, NodeId, Output, Setup};
use tribunal::protocol::{from_bytes, to_bytes};

/// What clients ask, as the library stores and sends it.
pub type Entry = Command<RegisterCall>;

/// The library's messages. They can be lost, and can arrive late or twice.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    /// The entry after this number of others.
    Append(usize, Entry),
    /// I have this number of entries.
    Have(usize),
}

/// The first node orders all entries, and the others copy its log.
#[derive(Debug)]
struct Sequencer {
    id: u8,
    log: Vec<Entry>,
    sent: Vec<(u8, Message)>,
}

impl Sequencer {
    fn propose(&mut self, entry: Entry) {
        self.log.push(entry);
    }

    fn tick(&mut self) {
        if self.id != 1 {
            self.sent.push((1, Message::Have(self.log.len())));
        }
    }

    fn step(&mut self, from: u8, message: Message) {
        match message {
            Message::Append(count, entry) if count == self.log.len() => self.log.push(entry),
            Message::Append(..) => {}
            Message::Have(count) => {
                let missing = self.log.iter().enumerate().skip(count).take(100);
                let appends = missing.map(|(place, it)| (from, Message::Append(place, it.clone())));
                self.sent.extend(appends);
            }
        }
    }
}

/// A node of the library.
pub struct Mine {
    node: Sequencer,
    /// The number of entries that were saved and reported.
    told: usize,
    saves: bool,
}

impl Mine {
    /// Passes on what the library has written, decided and sent. Whatever follows `save` waits for
    /// the disk.
    fn tell(&mut self, out: &mut Output<Self>) {
        for entry in &self.node.log[self.told..] {
            if self.saves {
                out.save(entry.clone());
            }
            self.told += 1;
            out.decided(self.told as u64, entry.clone());
        }
        for (to, message) in self.node.sent.drain(..) {
            out.send(NodeId(to), message);
        }
    }
}

impl Library for Mine {
    const NAME: &'static str = "mine";
    const ABOUT: &'static str = "a register over a library";
    /// What the log is to its clients. It defines the correct answers.
    type Object = Register;
    type Message = Message;
    /// What survives a crash: everything saved.
    type Disk = Log<Entry>;

    fn start(disk: &Log<Entry>, setup: &Setup, out: &mut Output<Self>) -> Self {
        let node = Sequencer {
            id: setup.id.0,
            log: disk.to_vec(),
            sent: Vec::new(),
        };
        for (index, entry) in (1..).zip(disk.iter()) {
            out.decided(index, entry.clone());
        }
        Mine {
            node,
            told: disk.len(),
            saves: setup.bug != Some("not-saved"),
        }
    }

    fn on_tick(&mut self, out: &mut Output<Self>) {
        self.node.tick();
        self.tell(out);
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Output<Self>) {
        self.node.step(from.0, message);
        self.tell(out);
    }

    fn on_command(&mut self, entry: Entry, out: &mut Output<Self>) {
        match self.node.id {
            1 => self.node.propose(entry),
            _ => out.redirect(entry.request, NodeId(1)),
        }
        self.tell(out);
    }

    fn write(message: &Message) -> Vec<u8> {
        to_bytes(message)
    }

    fn read(bytes: &[u8]) -> Message {
        from_bytes(bytes)
    }

    fn leader(&self) -> Option<NodeId> {
        Some(NodeId(1))
    }

    /// Only the first node decides, so no majority can go on without it. Remove this if yours can.
    fn voters(&self) -> Option<Vec<NodeId>> {
        Some(vec![NodeId(1)])
    }

    /// Everything that decides how the node will react. Without it, `check` needs far more states.
    fn fingerprint(&self) -> Option<String> {
        Some(format!("{:?}", self.node))
    }

    const BUGS: &'static [Bug] = &[Bug::new(
        "not-saved",
        "entries are not saved, so a crash loses them",
        "Copies Agree",
    )];
}
