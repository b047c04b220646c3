//! The key `contract` of a campaign file: promises for its run, which replace those in the contract
//! of every service. They are meant to widen it. An `Extent` is a number of nodes: none, one, a
//! minority or all.

use std::collections::BTreeMap;

use serde::Deserialize;
use tribunal_adapter::{Contract, Extent, FaultLimit};
use tribunal_catalog::lookup::faults_named;
use tribunal_terminal::units::Time;

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(
    deny_unknown_fields,
    rename_all = "kebab-case",
    default,
    expecting = "a table, as in `contract.loses-disks = true`"
)]
pub struct WiderContract {
    pub stands: BTreeMap<String, FaultLimit>,
    pub serves_without: Option<Extent>,
    pub clocks_within: Option<Time>,
    pub damaged_nodes: Option<Extent>,
    pub loses_disks: Option<bool>,
}

impl WiderContract {
    pub fn check_names(&self) -> Result<(), String> {
        for name in self.stands.keys() {
            faults_named(name).map_err(|error| format!("`contract.stands`: {error}"))?;
        }
        Ok(())
    }

    pub fn apply_to(&self, contract: &mut Contract) {
        for (name, limit) in &self.stands {
            for kind in faults_named(name).unwrap_or_default() {
                // A name can mean a package of several kinds, as `packet` does. A kind's own entry
                // overrides that of its package.
                let limit = self.stands.get(kind.name()).unwrap_or(limit);
                contract.set_limit(kind.name(), *limit);
            }
        }

        contract.serves_without = self.serves_without.unwrap_or(contract.serves_without);
        contract.clocks_within = self.clocks_within.map(|it| it.0).or(contract.clocks_within);
        contract.damaged_nodes = self.damaged_nodes.or(contract.damaged_nodes);
        contract.loses_disks = self.loses_disks.unwrap_or(contract.loses_disks);
    }

    /// Returns the lines that state this contract in a campaign file.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, limit) in &self.stands {
            lines.push(format!("contract.stands.{}", limit.to_line(name)));
        }
        lines.extend(
            self.serves_without
                .map(|it| format!("contract.serves-without = \"{it}\"")),
        );
        lines.extend(
            self.clocks_within
                .map(|it| format!("contract.clocks-within = \"{it}\"")),
        );
        lines.extend(
            self.damaged_nodes
                .map(|it| format!("contract.damaged-nodes = \"{it}\"")),
        );
        lines.extend(
            self.loses_disks
                .map(|it| format!("contract.loses-disks = {it}")),
        );
        lines
    }
}
