//! The names from `[cluster] hosts`, which reports show next to those of the nodes: `n1 (db1)`.
//! JSON has only `n1`, and this table.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The host of each node. Empty if the manifest names none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Hosts(pub BTreeMap<String, String>);

impl Hosts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `n1 (db1)`, or only the name for a node without a host.
    pub fn label(&self, node: &str) -> String {
        match self.0.get(node) {
            Some(host) => format!("{node} ({host})"),
            None => node.to_owned(),
        }
    }

    /// Labels the first mention of each node in a sentence. Quotations, paths and options stay as they
    /// are, since they are the user's text.
    pub fn label_in(&self, sentence: &str) -> String {
        let mut labelled = String::new();
        let mut mentioned = BTreeSet::new();
        let (mut is_code, mut is_quoted) = (false, false);
        for part in sentence.split_inclusive([' ', '\n']) {
            let word = part.trim_start_matches('(');
            let word = word.trim_end_matches([' ', '\n', ',', ';', ':', '.', ')']);
            let word = word.strip_suffix("'s").unwrap_or(word);
            if !is_code && !is_quoted && self.0.contains_key(word) && mentioned.insert(word) {
                labelled += &part.replacen(word, &self.label(word), 1);
            } else {
                labelled += part;
            }

            // An odd number of marks in a word opens or closes a code span or a quotation.
            is_code ^= part.matches('`').count() % 2 == 1;
            is_quoted ^= !is_code && part.matches('"').count() % 2 == 1;
        }
        labelled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_mention_of_a_node_has_its_host() {
        let names = [("n1", "db1"), ("n2", "db2")];
        let hosts = Hosts(names.map(|(node, host)| (node.into(), host.into())).into());
        assert_eq!(
            hosts.label_in("`get n2 x` gave \"a n2 b\" in a/n2 on n10. n1 led; n1 called n2."),
            "`get n2 x` gave \"a n2 b\" in a/n2 on n10. n1 (db1) led; n1 called n2 (db2)."
        );
    }
}
