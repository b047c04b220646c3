//! The settings that a node's data depends on, such as the parity of an erasure code.
//!
//! With another value, the node would misread its data. So these settings are stored at the node's
//! first start. They are compared at each later start, and with the settings of its peers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;

use super::NodeError;
use super::journal::{DynJournal, SETTINGS};

/// The content of the file [`SETTINGS`]: values by their names, including default values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredSettings(BTreeMap<String, String>);

impl FromIterator<(&'static str, String)> for StoredSettings {
    fn from_iter<I: IntoIterator<Item = (&'static str, String)>>(settings: I) -> Self {
        let owned = settings.into_iter().map(|(name, it)| (name.to_owned(), it));
        StoredSettings(owned.collect())
    }
}

impl StoredSettings {
    /// Stores the settings, unless the folder has data that was written with other ones.
    pub(super) fn settle(&self, journal: &DynJournal, node: NodeId) -> Result<(), NodeError> {
        let stored: Option<Self> = journal.folder.load(SETTINGS).map_err(NodeError::Recover)?;
        let stored = stored.unwrap_or_default();

        // A mistyped first start can be corrected until there is data.
        if let Some((name, now, before)) = self.first_difference(&stored)
            && !journal.is_empty()
        {
            let why = format!(
                "its data was written with {name}={before}, and cannot be read with {name}={now}; \
                 start it with --set {name}={before}"
            );
            return Err(NodeError::Options { node, why });
        }

        if stored != *self {
            let written = journal.folder.store(SETTINGS, self);
            written.map_err(NodeError::Disk)?;
        }
        Ok(())
    }

    /// Compares the settings with a peer's. An error is the reason to refuse the peer.
    pub(super) fn compare_with_peer(&self, of_peer: &Self) -> Result<(), String> {
        match self.first_difference(of_peer) {
            Some((name, own, other)) => Err(format!(
                "{name}={other}, not {name}={own}; all nodes need the same value"
            )),
            None => Ok(()),
        }
    }

    /// Returns the first setting that both have with different values: its name, this value and the
    /// other value.
    fn first_difference<'a>(&'a self, other: &'a Self) -> Option<(&'a str, &'a str, &'a str)> {
        self.0.iter().find_map(|(name, own)| {
            let other = other.0.get(name).filter(|it| *it != own)?;
            Some((name.as_str(), own.as_str(), other.as_str()))
        })
    }
}
