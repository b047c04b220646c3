//! Defines the faults between clients and nodes. The links between the nodes stay as they are.

use super::*;
use crate::vocabulary::RequestFilter;

// Builds the summary of a client fault. In a system with several services, the fault can also hit
// the connections from one service to another.
macro_rules! on_clients {
    ($what:literal) => {
        summary!(
            $what,
            "among services also their connections, such as app->db; needs --net switch"
        )
    };
}

/// The defaults that all client faults share.
const CLIENT_FAULT: FaultInfo = FaultInfo {
    strikes: FaultScope::Clients,
    takes_nodes_away: false,
    evidence: "the number of affected packets",
    heal: "packets pass unchanged again, verified by each target's readiness check",
    ..BASE.info
};

pub(super) const CLIENT_CUT: FaultDef = FaultDef {
    info: FaultInfo {
        about: on_clients!("cuts all clients off from some nodes"),
        install: "no packet passes between the clients and each target. Requests on open \
            connections wait, and arrive after the heal, when their clients may have given up",
        evidence: "the number of bytes held",
        ..CLIENT_FAULT
    },
    ..BASE
};

pub(super) const LATE_ANSWERS: FaultDef = FaultDef {
    info: FaultInfo {
        strengths: Some((Strength::Late(100), Strength::Late(1000))),
        about: on_clients!("delays the responses of some nodes to their clients"),
        install: "each packet from a target to a client waits for 100 to 1000 ms (or the time in \
            --strength), plus or minus half of that",
        ..CLIENT_FAULT
    },
    ..BASE
};

pub(super) const LOST_ANSWERS: FaultDef = FaultDef {
    info: FaultInfo {
        strengths: Some((Strength::Percent(5), Strength::Percent(30))),
        about: on_clients!("loses responses of some nodes, after the requests have taken effect"),
        install: "5 to 30% of the TCP packets with data from a target to a client (or the share in \
            --strength) are dropped, and their connections are reset",
        ..CLIENT_FAULT
    },
    ..BASE
};

/// The options of `late-answers` and `lost-answers`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AnswerOptions {
    pub strength: Strength,
    pub filter: RequestFilter,
}

impl KindOptions for AnswerOptions {
    const NAMES: &[&str] = &["strength", "to", "times"];

    fn read(written: &mut ScheduledFault, nodes: usize) -> Result<Self, String> {
        if written.times == Some(0) {
            return Err("expected `times` of 1 or more, found 0".to_owned());
        }
        Ok(AnswerOptions {
            strength: Strength::read(written, nodes)?,
            // Hit only the responses to requests that contain the text `to`, and only `times` of
            // them.
            filter: RequestFilter {
                to: written.to.clone(),
                times: written.times,
            },
        })
    }

    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
        Strength::draw(fault, rng, options);
    }
}
