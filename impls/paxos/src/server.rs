//! Multi-Paxos as a server, for `tribunal run paxos`. The runtime provides the network and the
//! disk. This file translates requests and settings for the state machine. In addition to the
//! requests of [`store`], a node accepts `compact`, which replaces slots of its log with a
//! snapshot.

use std::collections::{BTreeMap, BTreeSet};

use crate::bugs::{
    COMPACTS_AT_ONCE, FETCHES_BLINDLY, FORGETS_LEASE, LATER_BUGS, RENEWS_LEASE, UNBOUNDED,
};
use crate::{BUGS, Ballot, Config, Message, Paxos, Request, Wrong, margin};
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::object::Answer;
use tribunal_machine::quorum::{Quorums, Rule};
use tribunal_machine::{Machine, NodeId};

use tribunal_runtime::adapter::Capability;
use tribunal_runtime::service::{Body, Refusal, Service};
use tribunal_runtime::settings::Setting;
use tribunal_runtime::systems::store;
use tribunal_runtime::systems::{BuiltIn, ConfigError, ServerMachine, all_nodes, wrong_version};
use tribunal_runtime::trace::{Fix, NodeConfig};

const QUORUMS: &str = "quorums";
const WINDOW: &str = "window";
const LEASE: &str = "lease-ms";
const CHECK_QUORUM: &str = "check-quorum";

/// The server.
pub static SERVER: BuiltIn = BuiltIn::new::<Paxos>(Paxos::NAME, Paxos::ABOUT, BUGS);

impl Service for Paxos {
    /// Formats an *epoch* for reports. That is the runtime's word for a term or a ballot, as one
    /// number.
    const EPOCH: Option<fn(u64) -> String> =
        Some(|ballot| format!("ballot {}", Ballot::from_number(ballot)));

    fn request(kind: &str, body: &Body) -> Result<Request, Refusal> {
        if kind == "compact" {
            return Ok(Request::Compact);
        }
        store::parse_request(kind, body, |key| Request::Read { key }, Request::Call)
    }

    /// Returns the ballot that the sender of this message has promised. The node logs it, and the
    /// harness checks that the node is never in a lower one again, even after a crash. A `Prepare`
    /// counts, because a proposer first promises its own ballot.
    fn promised_epoch(message: &Message) -> Option<u64> {
        match *message {
            Message::Prepare { ballot, .. }
            | Message::Promise { ballot, .. }
            | Message::Accepted { ballot, .. } => Some(ballot.number()),
            _ => None,
        }
    }

    fn reply(_kind: &str, response: Answer) -> Result<Body, Refusal> {
        store::reply_body(response)
    }
}

impl ServerMachine for Paxos {
    const CAPABILITIES: &'static [Capability] = &[Capability::Leader, Capability::Compaction];
    const SETTINGS: &'static [Setting] = &[
        Setting {
            name: QUORUMS,
            about: "quorums of phase 1 and phase 2: majority; counts:Q1,Q2; grid:COLUMNS (a row, a \
                    column); weights:W1,…,WN:Q1,Q2",
        },
        Setting {
            name: WINDOW,
            about: "largest number of slots that are open at the same time (256)",
        },
        Setting {
            name: LEASE,
            about: "length of a leader's lease in milliseconds, for reads that take no slot; safe \
                    only if no clock gains more than 1% on another",
        },
        Setting {
            name: CHECK_QUORUM,
            about: "a leader that cannot reach a quorum gives up its role, 0 or 1 (1)",
        },
    ];

    /// The fixes that changed the behaviour after a release.
    ///
    /// `run --trace` records each node's steps in a *trace*, which can be replayed. A trace from
    /// before a fix matches only if the bug is turned on again. `since` is the first version of the
    /// trace format with the fix.
    const FIXES: &'static [Fix] = &[
        Fix {
            bug: FORGETS_LEASE,
            since: 2,
            about: "a leader forgot its lease when it raised its ballot",
        },
        Fix {
            bug: RENEWS_LEASE,
            since: 2,
            about: "a leader without a quorum kept renewing its lease",
        },
        // Neither a promise nor the new leader's proposal of its values was split into pages.
        Fix {
            bug: UNBOUNDED,
            since: 3,
            about: "a promise had all undecided slots at once, and so had their new proposal",
        },
        // The compaction also deleted slots that lagging nodes were still fetching.
        Fix {
            bug: COMPACTS_AT_ONCE,
            since: 3,
            about: "a large store was compacted in one step, and without regard to others",
        },
        Fix {
            bug: FETCHES_BLINDLY,
            since: 3,
            about: "every heartbeat fetched a long message again that was still on its way",
        },
    ];

    /// Turns the bug of one of the `FIXES` on again, for an old trace. The first two are also
    /// seeded bugs, for `--bug`.
    ///
    /// These bugs are `LaterBug`s: they were given names after `Config` was released. That type
    /// cannot get a new field, so each is a flag in the unused upper bits of `compact_keep`.
    fn restore_bug(config: &mut Config, bug: LaterBug) {
        config.compact_keep = bug.mark(config.compact_keep);
        // The releases with this bug had these limits.
        if bug == UNBOUNDED {
            (config.batch_max, config.chunk_max) = (512, 512);
        }
    }

    /// Stores the quorum rule, which must not change: a value that one quorum has chosen may be
    /// missing from every quorum of another kind.
    fn stored_settings(options: &NodeConfig, _: &Config) -> Vec<(&'static str, String)> {
        let quorums = options.settings.get(QUORUMS).unwrap_or("majority");
        vec![(QUORUMS, quorums.to_owned())]
    }

    /// Builds the protocol's configuration from the options with which this node was
    /// started.
    fn config(options: &NodeConfig) -> Result<Config, ConfigError> {
        let settings = &options.settings;
        let members: BTreeSet<NodeId> = all_nodes(options).collect();
        let rule = match settings.get(QUORUMS) {
            None => Rule::Majority,
            Some(text) => parse_quorums(text, &members).ok_or_else(|| {
                ConfigError::Setting(format!(
                    "expected {QUORUMS}=majority, counts:Q1,Q2, grid:COLUMNS or \
                     weights:W1,…,WN:Q1,Q2 for {} nodes, not `{text}`",
                    members.len()
                ))
            })?,
        };
        let quorums = Quorums::new(members, rule);
        let quorums = quorums.map_err(|why| ConfigError::Setting(format!("{QUORUMS}: {why}")))?;
        let mut config = Config::new(options.node, quorums);
        config.window = settings.count(WINDOW)?.unwrap_or(config.window);
        config.lease = settings.count(LEASE)?;
        if let Some(lease) = config.lease.filter(|lease| *lease <= margin(*lease)) {
            let margin = margin(lease);
            return Err(ConfigError::Setting(format!(
                "expected {LEASE} to be more than {margin}, not {lease}: clocks can differ by that \
                 much during a lease, so a shorter one would never be valid"
            )));
        }
        let check_quorum = settings.switch(CHECK_QUORUM)?;
        config.check_quorum = check_quorum.unwrap_or(config.check_quorum);
        if let Some((after, keep)) = options.compaction.lengths() {
            config.compact_after = Some(after);
            config.compact_keep = keep;
        }

        match LaterBug::named(LATER_BUGS, options.bug.as_deref()) {
            Some(bug) => Self::restore_bug(&mut config, bug),
            // Any other seeded bug is a variant of `Wrong`.
            None => config.bug = wrong_version(options, BUGS, Wrong::named)?,
        }
        Ok(config)
    }

    /// Returns whether the node's clock shows the time of day, which can be set. Only a seeded bug
    /// uses such a clock.
    fn is_misled(config: &Config) -> bool {
        config.breaks(Wrong::LeaseOnWallClock)
    }
}

/// Parses the setting `quorums`, such as `counts:4,2`. `one` and `two` are the quorums of the two
/// phases.
fn parse_quorums(text: &str, members: &BTreeSet<NodeId>) -> Option<Rule> {
    let pair = |text: &str| -> Option<(u64, u64)> {
        let (one, two) = text.split_once(',')?;
        Some((one.parse().ok()?, two.parse().ok()?))
    };
    match text.split_once(':') {
        None if text == "majority" => Some(Rule::Majority),
        Some(("counts", counts)) => {
            let (one, two) = pair(counts)?;
            let (one, two) = (usize::try_from(one).ok()?, usize::try_from(two).ok()?);
            Some(Rule::Counts { one, two })
        }
        Some(("grid", columns)) => {
            let columns = columns.parse().ok()?;
            Some(Rule::Grid { columns })
        }
        Some(("weights", rest)) => {
            let (weights, quorums) = rest.split_once(':')?;
            let (one, two) = pair(quorums)?;
            let mut given = weights.split(',');
            let mut weights = BTreeMap::new();
            for member in members {
                weights.insert(*member, given.next()?.parse().ok()?);
            }
            let rule = Rule::Weights { weights, one, two };
            // There must be exactly one weight for each member.
            given.next().is_none().then_some(rule)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tribunal_runtime::settings::ChosenSettings;

    fn config(nodes: u8, quorums: &str) -> Result<Config, ConfigError> {
        let chosen = (QUORUMS.to_owned(), quorums.to_owned());
        Paxos::config(&NodeConfig {
            node: NodeId(1),
            peers: (2..=nodes).map(NodeId).collect(),
            bug: None,
            compaction: tribunal_runtime::Compaction::default(),
            settings: ChosenSettings::from_iter([chosen]),
        })
    }

    #[test]
    fn quorums_are_read_and_must_meet() {
        for fine in [
            "majority",
            "counts:4,2",
            "counts:1,5",
            "weights:3,1,1,1,1:4,4",
        ] {
            assert!(config(5, fine).is_ok(), "{fine}");
        }
        assert!(config(6, "grid:3").is_ok());
        for (wrong, says) in [
            ("counts:2,3", "overlap"),
            ("grid:3", "rows"),
            ("weights:1,1:1,2", "5 nodes"),
            (
                "weights:9223372036854775808,9223372036854775808,1,0,0:1,1",
                "in common",
            ),
            ("counts:4", "counts:Q1,Q2"),
            ("half", "majority"),
        ] {
            let error = config(5, wrong).unwrap_err().to_string();
            assert!(error.contains(says), "{wrong}: {error}");
        }
    }
}
