//! The systems of the feature `built-in-systems`.

use tribunal_detectors::model as detectors;
use tribunal_runtime::systems::BuiltIn;
use tribunal_search::registry;

use crate::System;

pub(crate) fn systems() -> Vec<System> {
    vec![
        entry(tribunal_raft::model::system, Some(&tribunal_raft::SERVER)),
        entry(tribunal_paxos::model::system, Some(&tribunal_paxos::SERVER)),
        entry(tribunal_zab::model::system, Some(&tribunal_zab::SERVER)),
        entry(
            tribunal_two_phase::model::system,
            Some(&tribunal_two_phase::SERVER),
        ),
        System {
            // A toy's server is only for demonstration, and campaigns leave it out.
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
    ]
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
