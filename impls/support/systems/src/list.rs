use std::sync::OnceLock;

use tribunal_detectors::model as detectors;
use tribunal_own::Registration;
use tribunal_runtime::systems::BuiltIn;
use tribunal_runtime::systems::examples::EXAMPLES;
use tribunal_search::registry;

/// A system, with its model and its server.
#[derive(Clone, Copy)]
pub struct System {
    /// Its name.
    pub name: &'static str,
    /// The model for `check` and `simulate`, if there is one.
    pub model: Option<fn() -> Box<dyn registry::System>>,
    /// The server for `run`, if there is one.
    pub server: Option<&'static BuiltIn>,
    /// Whether the server is only for demonstration, so that campaigns do not include it.
    pub is_toy: bool,
    /// The protocol's own entry, if it is written with [`tribunal_own`].
    pub own: Option<Registration>,
}

/// The shipped systems, in the order of lists.
pub fn all() -> &'static [System] {
    static ALL: OnceLock<Vec<System>> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut all = vec![
            entry(tribunal_raft::model::system, Some(&tribunal_raft::SERVER)),
            entry(tribunal_paxos::model::system, Some(&tribunal_paxos::SERVER)),
            entry(tribunal_zab::model::system, Some(&tribunal_zab::SERVER)),
            entry(
                tribunal_two_phase::model::system,
                Some(&tribunal_two_phase::SERVER),
            ),
            System {
                is_toy: true,
                ..entry(
                    tribunal_single_decree::model::system,
                    Some(&tribunal_single_decree::SERVER),
                )
            },
            entry(detectors::heartbeat, Some(&tribunal_detectors::HEARTBEAT)),
            entry(detectors::observer, Some(&tribunal_detectors::OBSERVER)),
            entry(detectors::accrual, Some(&tribunal_detectors::ACCRUAL)),
            entry(tribunal_raft::model::elections, None),
            entry(tribunal_zab::model::elections, None),
            entry(tribunal_tla::tcommit, None),
            entry(tribunal_tla::two_phase, None),
            tribunal_mvcc::system().into(),
            tribunal_erasure::system().into(),
            tribunal_balancer::system().into(),
            tribunal_files::system().into(),
        ];
        all.extend(EXAMPLES.iter().map(|server| System {
            name: server.name,
            model: None,
            server: Some(server),
            is_toy: true,
            own: None,
        }));
        all
    })
}

fn entry(model: fn() -> Box<dyn registry::System>, server: Option<&'static BuiltIn>) -> System {
    System {
        name: model().name(),
        model: Some(model),
        server,
        is_toy: false,
        own: None,
    }
}

impl From<Registration> for System {
    fn from(own: Registration) -> System {
        System {
            name: own.name,
            model: Some(own.model),
            server: Some(own.server),
            is_toy: false,
            own: Some(own),
        }
    }
}
