//! Records the last messages of a cluster, for the report of a stall. Heartbeats would push all
//! other messages out of a plain list, so only the last message of each kind is kept for each link.

use std::collections::BTreeMap;
use std::time::Duration;

use tribunal_machine::NodeId;

use crate::erased::dyn_system::StepEffects;
use crate::results::growth::truncate;
use crate::steps::model::AnyModel;

use super::swarm::Micros;

/// The number of messages that a report shows: enough for a question and an answer on each link of
/// a node, and few enough to read.
const SHOWN_MAX: usize = 12;

/// The number of characters of a message that a report shows. A message can contain a whole log.
const CHARACTERS_MAX: usize = 200;

/// The last message for each sender, receiver and kind.
#[derive(Clone, Default)]
pub(super) struct LastMessages(BTreeMap<(NodeId, NodeId, MessageKind), SentMessage>);

/// The message's variant, and the beginning of its description, which names the variants of
/// embedded protocols.
type MessageKind = (u64, String);

#[derive(Clone)]
struct SentMessage {
    at: Micros,
    kind: MessageKind,
    text: String,
    /// The number of messages of its kind on its link.
    count: u64,
}

impl LastMessages {
    pub(super) fn note_sent(&mut self, model: &AnyModel, at: Micros, effects: &StepEffects) {
        for envelope in effects.sent() {
            let content = model.system.describe_message(envelope);
            let is_name = |letter: &char| letter.is_alphabetic() || "( _-".contains(*letter);
            let kind = (envelope.kind, content.chars().take_while(is_name).collect());

            let key = (envelope.from, envelope.to, kind.clone());
            let count = self.0.get(&key).map_or(0, |earlier| earlier.count) + 1;
            let text = truncate(&model.describe_envelope(envelope), CHARACTERS_MAX);
            self.0.insert(
                key,
                SentMessage {
                    at,
                    kind,
                    text,
                    count,
                },
            );
        }
    }

    /// Returns a heading, then the messages from and to the node, oldest first. Without a node, it
    /// lists the messages of all nodes.
    pub(super) fn describe(&self, node: Option<NodeId>) -> Vec<String> {
        let mut messages = Vec::new();
        for ((from, to, _), sent) in &self.0 {
            if node.is_none_or(|node| node == *from || node == *to) {
                messages.push(sent);
            }
        }
        messages.sort_by_key(|sent| sent.at);
        thin_out(&mut messages);

        let whose = match node {
            Some(node) => format!("from or to {node}"),
            None => "between the nodes".to_owned(),
        };
        if messages.is_empty() {
            return vec![format!("there is no message {whose} in that time")];
        }

        let mut lines = vec![format!("the last messages {whose}, by kind:")];
        lines.extend(messages.iter().map(|sent| sent.describe()));
        lines
    }
}

/// Removes old messages until few enough are left, starting with messages whose kind comes again
/// later.
fn thin_out(messages: &mut Vec<&SentMessage>) {
    while messages.len() > SHOWN_MAX {
        let comes_again = |place: &usize| {
            let mut later = messages[place + 1..].iter();
            later.any(|other| other.kind == messages[*place].kind)
        };
        let place = (0..messages.len()).find(comes_again);
        messages.remove(place.unwrap_or(0));
    }
}

impl SentMessage {
    fn describe(&self) -> String {
        let at = Duration::from_micros(self.at);
        let text = &self.text;
        match self.count {
            1 => format!("  at {at:.1?}, {text}"),
            count => format!("  at {at:.1?}, {text} (the last of {count})"),
        }
    }
}
