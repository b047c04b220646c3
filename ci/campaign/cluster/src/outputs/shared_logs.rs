//! Finds the files that are in the `logs` of several nodes. There is no way to tell which node
//! wrote a line of such a file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tribunal_adapter::{NodePlan, System, log_files};
use tribunal_nemesis::Node;

use super::rotation::entries_of;

#[derive(Default)]
pub struct SharedLogs {
    /// The paths and patterns from `logs`, for the nodes of all services.
    entries: BTreeMap<Node, Vec<PathBuf>>,
    /// A cache of the files seen so far, each with true if it is shared.
    known: BTreeMap<PathBuf, bool>,
}

impl SharedLogs {
    pub fn new(system: &dyn System, plans: &[NodePlan]) -> SharedLogs {
        let entries = plans
            .iter()
            .map(|plan| (plan.node, entries_of(system, plan)));
        SharedLogs {
            entries: entries.collect(),
            known: BTreeMap::new(),
        }
    }

    /// Returns whether a file of this node also belongs to another node.
    pub fn contains(&mut self, node: Node, file: &Path) -> bool {
        if let Some(is_shared) = self.known.get(file) {
            return *is_shared;
        }

        // Compare canonical paths, because a node may reach the file through a link or through
        // `..`.
        let Ok(real) = file.canonicalize() else {
            return false;
        };
        let others = self.entries.iter().filter(|(other, _)| **other != node);
        let is_shared = others
            .flat_map(|(_, entries)| entries)
            .flat_map(|entry| [log_files::matching(entry), log_files::rotated(entry)].concat())
            .any(|other| other.canonicalize().is_ok_and(|it| it == real));

        self.known.insert(file.to_owned(), is_shared);
        is_shared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_shared_if_an_entry_of_another_node_leads_to_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a.log");
        std::fs::write(&file, "").unwrap();
        std::fs::create_dir(folder.path().join("2")).unwrap();

        for (other, expected) in [("b.log", false), ("*.log", true), ("2/../a.log", true)] {
            let mut logs = SharedLogs {
                entries: [
                    (1, vec![file.clone()]),
                    (2, vec![folder.path().join(other)]),
                ]
                .into(),
                known: BTreeMap::new(),
            };
            assert_eq!(logs.contains(1, &file), expected, "{other}");
        }
    }
}
