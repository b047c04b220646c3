//! Turns the three failure detectors into servers for `tribunal run`. A node answers the request
//! `suspects` with the names of the nodes that it suspects.
//!
//! `Service` translates requests and replies. `Heartbeat` and `Accrual` share that code, since both
//! are a `Pulse`: they differ only in their rule for suspicion, whose parameters are the
//! configuration's `patience`.
//!
//! `ServerMachine` builds a node's configuration from the settings and `--bug`, which
//! `wrong_version` looks up. Its `silence` says how soon a silent node may be suspected, and how
//! soon it must be.

use std::time::Duration;

use crate::accrual::first_timeout;
use crate::bugs::IGNORES_OLD_SUSPICION;
use crate::{
    ACCRUAL_BUGS, Accrual, AccrualSettings, Config, HEARTBEAT_BUGS, Heartbeat, OBSERVER_BUGS,
    Observer, ObserverConfig, PHI_MAX, Pulse, SuspectSet, Suspects, SuspicionRule, Timeouts, Wrong,
};
use serde_json::Value as Json;

use tribunal_machine::Machine;
use tribunal_machine::later_bugs::{LaterBug, unmarked};
use tribunal_runtime::adapter::{Client, ClientOptions, NodePlan};
use tribunal_runtime::client::{SUSPECTS, SuspectsClient};
use tribunal_runtime::service::{Body, Refusal, Service, one_field};
use tribunal_runtime::settings::Setting;
use tribunal_runtime::systems::{
    BuiltIn, ConfigError, ServerMachine, SuspicionTimeout, all_nodes, client_ports, wrong_version,
};
use tribunal_runtime::trace::{Fix, NodeConfig};

/// The server of the heartbeat detector.
pub static HEARTBEAT: BuiltIn =
    BuiltIn::new::<Heartbeat>(Heartbeat::NAME, Heartbeat::ABOUT, HEARTBEAT_BUGS);
/// The server of the observer detector.
pub static OBSERVER: BuiltIn =
    BuiltIn::new::<Observer>(Observer::NAME, Observer::ABOUT, OBSERVER_BUGS);
/// The server of the accrual detector.
pub static ACCRUAL: BuiltIn = BuiltIn::new::<Accrual>(Accrual::NAME, Accrual::ABOUT, ACCRUAL_BUGS);

fn reply_body(suspected: &SuspectSet) -> Body {
    let names = suspected.iter().map(|node| Json::from(node.to_string()));
    one_field(SUSPECTS, names.collect::<Json>())
}

impl<P: SuspicionRule> Service for Pulse<P> {
    fn request(kind: &str, _body: &Body) -> Result<Suspects, Refusal> {
        Refusal::unless(SUSPECTS, kind).map(|()| Suspects)
    }

    fn reply(_kind: &str, suspected: SuspectSet) -> Result<Body, Refusal> {
        Ok(reply_body(&suspected))
    }
}

impl Service for Observer {
    fn request(kind: &str, _body: &Body) -> Result<Suspects, Refusal> {
        Refusal::unless(SUSPECTS, kind).map(|()| Suspects)
    }

    fn reply(_kind: &str, suspected: SuspectSet) -> Result<Body, Refusal> {
        Ok(reply_body(&suspected))
    }
}

fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
    let client = SuspectsClient::new(plan.node, client_ports(plans), options.clone());
    Box::new(client)
}

/// Returns the range of times after which a silent node is suspected. `pairwise` is true if a
/// suspicion depends only on the suspected node, and not on third nodes.
fn suspicion_timeout(shortest_ms: u64, longest_ms: u64, pairwise: bool) -> SuspicionTimeout {
    SuspicionTimeout {
        shortest: Duration::from_millis(shortest_ms),
        longest: Duration::from_millis(longest_ms),
        pairwise,
    }
}

fn setting_or(node_config: &NodeConfig, name: &str, default: u64) -> Result<u64, ConfigError> {
    Ok(node_config.settings.count(name)?.unwrap_or(default))
}

const TIMEOUT: &str = "timeout-ms";
const STEP: &str = "timeout-step-ms";
const MOST: &str = "timeout-most-ms";
const TIMEOUT_MS: u64 = 400;

impl ServerMachine for Heartbeat {
    const WORKLOAD: &'static str = SUSPECTS;
    const SETTINGS: &'static [Setting] = &[
        Setting {
            name: TIMEOUT,
            about: "first timeout: the longest silence that is not suspicious (400)",
        },
        Setting {
            name: STEP,
            about: "by how much each false suspicion extends the timeout (100)",
        },
        Setting {
            name: MOST,
            about: "longest timeout; at least the first (800)",
        },
    ];

    fn config(node_config: &NodeConfig) -> Result<Config<Timeouts>, ConfigError> {
        let first = setting_or(node_config, TIMEOUT, TIMEOUT_MS)?;
        let timeouts = Timeouts {
            first,
            step: setting_or(node_config, STEP, 100)?,
            most: setting_or(node_config, MOST, 2 * TIMEOUT_MS)?.max(first),
        };
        Ok(Config {
            bug: wrong_version(node_config, HEARTBEAT_BUGS, Wrong::named)?,
            ..Config::new(node_config.node, all_nodes(node_config), timeouts)
        })
    }

    fn silence(config: &Config<Timeouts>) -> Option<SuspicionTimeout> {
        let Timeouts { first, most, .. } = config.patience;
        let pairwise = true;
        Some(suspicion_timeout(first, most, pairwise))
    }

    fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        client(plan, plans, options)
    }
}

const PHI: &str = "phi";
const WINDOW: &str = "window";
const EXPECTED: &str = "expected-ms";
const DEVIATION: &str = "deviation-ms";
const LONGEST: &str = "longest-ms";

impl ServerMachine for Accrual {
    const WORKLOAD: &'static str = SUSPECTS;
    const SETTINGS: &'static [Setting] = &[
        Setting {
            name: PHI,
            about: "phi above which a node is suspected, up to 15 (8)",
        },
        Setting {
            name: WINDOW,
            about: "number of recent heartbeat intervals that count (100)",
        },
        Setting {
            name: EXPECTED,
            about: "expected heartbeat interval until the first ones are known (50)",
        },
        Setting {
            name: DEVIATION,
            about: "lower limit for the standard deviation of the intervals (60)",
        },
        Setting {
            name: LONGEST,
            about: "silence above which a node is always suspected (800)",
        },
    ];

    fn config(node_config: &NodeConfig) -> Result<Config<AccrualSettings>, ConfigError> {
        let set = |name, default| setting_or(node_config, name, default);
        // The detector counts φ in thousandths. `PHI_MAX` is 15.206, so the highest setting is 15.
        let threshold = 1000 * set(PHI, 8)?;
        if threshold >= PHI_MAX {
            return Err(ConfigError::Setting(format!(
                "expected {PHI} to be at most {}, not {}",
                PHI_MAX / 1000,
                threshold / 1000
            )));
        }
        let settings = AccrualSettings {
            threshold,
            window: usize::try_from(set(WINDOW, 100)?).unwrap_or(usize::MAX),
            expected: set(EXPECTED, 50)?,
            deviation_min: set(DEVIATION, 60)?,
            most: set(LONGEST, 800)?,
        };
        Ok(Config {
            bug: wrong_version(node_config, ACCRUAL_BUGS, Wrong::named)?,
            ..Config::new(node_config.node, all_nodes(node_config), settings)
        })
    }

    fn silence(config: &Config<AccrualSettings>) -> Option<SuspicionTimeout> {
        let (most, pairwise) = (config.patience.most, true);
        Some(suspicion_timeout(first_timeout(config), most, pairwise))
    }

    fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        client(plan, plans, options)
    }
}

impl ServerMachine for Observer {
    const WORKLOAD: &'static str = SUSPECTS;
    const SETTINGS: &'static [Setting] = &[Setting {
        name: TIMEOUT,
        about: "longest wait for a reply, or for a poll from the observer (400)",
    }];

    /// The fixes that changed the behaviour after a release. `since` is the first version of the
    /// trace format with the fix. An older trace is checked with the bug turned on.
    const FIXES: &'static [Fix] = &[Fix {
        bug: IGNORES_OLD_SUSPICION,
        since: 3,
        about: "a suspicion that named an old epoch was ignored",
    }];

    /// Turns on `bug`. `ObserverConfig` is public, so a new field would break users' code. The bug
    /// is instead a flag in the unused upper bits of `timeout`, and `unmarked` gives the plain
    /// timeout.
    fn restore_bug(config: &mut ObserverConfig, bug: LaterBug) {
        config.timeout = bug.mark(config.timeout);
    }

    fn config(node_config: &NodeConfig) -> Result<ObserverConfig, ConfigError> {
        let timeout = setting_or(node_config, TIMEOUT, TIMEOUT_MS)?;
        let mut config = ObserverConfig::new(node_config.node, all_nodes(node_config), timeout);
        match LaterBug::named(&[IGNORES_OLD_SUSPICION], node_config.bug.as_deref()) {
            Some(bug) => Self::restore_bug(&mut config, bug),
            None => config.bug = wrong_version(node_config, OBSERVER_BUGS, Wrong::named)?,
        }
        Ok(config)
    }

    /// Allows one timeout for each peer: a node may choose each of them as its observer before it
    /// finds a running one.
    fn silence(config: &ObserverConfig) -> Option<SuspicionTimeout> {
        let (others, timeout) = (config.peers.len() as u64, unmarked(config.timeout));
        let pairwise = false;
        Some(suspicion_timeout(timeout, others * timeout, pairwise))
    }

    fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        client(plan, plans, options)
    }
}

#[cfg(test)]
mod tests {
    use tribunal_machine::NodeId;

    use super::*;

    #[test]
    fn the_shortest_timeout_of_accrual_is_below_its_longest_silence() {
        let patience = AccrualSettings {
            threshold: 8000,
            window: 100,
            expected: 50,
            deviation_min: 60,
            most: 800,
        };
        let config = Config::new(NodeId(1), [NodeId(1), NodeId(2)], patience);
        let timeout = Accrual::silence(&config).unwrap();
        assert_eq!(timeout.shortest, Duration::from_millis(386));
        assert_eq!(timeout.longest, Duration::from_millis(800));
    }

    #[test]
    fn the_reply_lists_the_names_of_suspects() {
        assert_eq!(Heartbeat::request(SUSPECTS, &Body::new()), Ok(Suspects));
        assert!(Observer::request("read", &Body::new()).is_err());
        let reply = Accrual::reply(SUSPECTS, SuspectSet::from([NodeId(2), NodeId(3)]));
        let text = Json::from(reply.unwrap()).to_string();
        assert_eq!(text, r#"{"suspects":["n2","n3"]}"#);
    }
}
