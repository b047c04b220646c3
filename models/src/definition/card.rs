//! A node as `tribunal explore` draws it, the command with which a user steps through a model by
//! hand. The picture has the node's role, a table of its state, and its log as a row of cells.

use serde::Serialize;

use crate::results::growth::debug_fields;

/// The picture of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct NodeCard {
    /// The role in a word or two, such as `follower`. Empty if the protocol has no roles.
    pub role: String,
    /// True if the node considers itself a leader.
    pub is_leader: bool,
    /// The rows of the table.
    pub fields: Vec<CardField>,
    /// The log, if the protocol has one.
    pub log: Option<Vec<LogCell>>,
    /// The number of writes to disk that have not completed. The explorer fills it in.
    pub pending_persists: usize,
    /// True if the node has stopped for good. The explorer fills it in.
    pub is_halted: bool,
}

/// A row in the table of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct CardField {
    /// The name. Empty for a fact that needs none.
    pub name: String,
    /// The value in memory.
    pub value: String,
    /// The value that a crash would restore, if it differs.
    pub on_disk: Option<String>,
}

/// An entry of a log, or the snapshot that replaces its beginning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LogCell {
    /// The text in the cell: the entry's term, ballot or zxid.
    pub label: String,
    /// The position and the content, in words.
    pub about: String,
    /// The term, round or epoch as a number. Cells with the same number have the same colour.
    pub epoch: u64,
    /// True if the entry survives a crash.
    pub is_durable: bool,
    /// True if the node knows that the entry is committed.
    pub is_committed: bool,
}

impl LogCell {
    /// The cell for a snapshot that ends at the position `last`.
    pub fn snapshot(last: impl ToString, is_durable: bool) -> LogCell {
        let last = last.to_string();
        LogCell {
            label: format!("…{last}"),
            about: format!("a snapshot up to {last}"),
            epoch: 0,
            is_durable,
            is_committed: true,
        }
    }
}

impl NodeCard {
    /// A card with an empty table and no log.
    pub fn new(role: impl Into<String>, is_leader: bool) -> NodeCard {
        NodeCard {
            role: role.into(),
            is_leader,
            ..NodeCard::default()
        }
    }

    /// Adds a row.
    pub fn add_field(&mut self, name: impl Into<String>, value: impl ToString) {
        self.fields.push(CardField {
            name: name.into(),
            value: value.to_string(),
            on_disk: None,
        });
    }

    /// Adds a row for a value that the node also keeps on its disk.
    pub fn add_durable_field<T: ToString>(&mut self, name: &str, value: T, on_disk: T) {
        let (value, on_disk) = (value.to_string(), on_disk.to_string());
        self.fields.push(CardField {
            name: name.to_owned(),
            // Show the value on disk only if it differs.
            on_disk: Some(on_disk).filter(|on_disk| *on_disk != value),
            value,
        });
    }

    /// Builds the card of a node that only has a description. A struct in its `Debug` format gets a
    /// row for each field; any other text stays whole. `type_name` is the path of the state
    /// machine's type.
    pub(crate) fn from_description(text: &str, type_name: &str, is_leader: bool) -> NodeCard {
        let mut card = NodeCard::new("", is_leader);
        let head = text.split_once(" { ").map(|(head, _)| head);
        let is_struct = text.ends_with(" }") && head.is_some_and(|head| !head.contains('{'));
        let (true, Some(head), Some(fields)) = (is_struct, head, debug_fields(text)) else {
            card.add_field("", text);
            return card;
        };

        // The name of an enum's variant is a role, but the name of the type says nothing.
        let (before, name) = head.rsplit_once(' ').unwrap_or(("", head));
        let mut type_words = type_name.split([':', '<', '>', ',', ' ']);
        let is_type_name = type_words.any(|word| word == name);
        let role = if is_type_name { before } else { head };
        card.role = role.trim_end_matches([',', ';']).to_owned();

        for (name, value) in fields {
            card.add_field(name, value);
        }
        card
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role_and_rows(text: &str) -> (String, Vec<String>) {
        let card = NodeCard::from_description(text, "own::Node<mine::Mine>", false);
        let rows = card.fields.iter();
        let rows = rows.map(|field| format!("{}={}", field.name, field.value));
        (card.role, rows.collect())
    }

    #[test]
    fn a_struct_gets_a_row_for_each_field() {
        let text = r#"Mine { last: Version { n: 1, by: n2 }, note: "a, \"b: {", seen: {n1, n2} }"#;
        let (role, rows) = role_and_rows(text);
        assert_eq!(role, "");
        assert_eq!(
            rows,
            [
                "last=Version { n: 1, by: n2 }",
                r#"note="a, \"b: {""#,
                "seen={n1, n2}"
            ]
        );
    }

    #[test]
    fn a_variant_or_a_text_before_the_struct_is_the_role() {
        assert_eq!(role_and_rows("Primary { view: 2 }").0, "Primary");
        assert_eq!(role_and_rows("suspects n2; Mine { x: 1 }").0, "suspects n2");
    }

    #[test]
    fn any_other_text_stays_whole() {
        for text in ["Mine(Inner { a: 1 }, 7)", "awaits {n1, n2}", "idle"] {
            assert_eq!(role_and_rows(text).1, [format!("={text}")]);
        }
    }
}
