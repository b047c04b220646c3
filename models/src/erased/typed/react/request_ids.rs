//! The ids of the requests that a model gives to a state machine.
//!
//! A response names only the id of its request, so the id must tell what it answers:
//!
//! | request | id |
//! |---|---|
//! | a client's | the index of its operation × `ATTEMPTS_MAX` + the attempt |
//! | an operator's, such as one for a compaction | `ADMIN_IDS` + its index in `administration` |
//! | a repeated one | `LARGE_IDS` + its number × `ATTEMPTS_MAX` |

use tribunal_machine::{NodeId, RequestId};

use crate::steps::react::ATTEMPTS_MAX;

/// The first request id of an operator. Clients' ids are lower.
const ADMIN_IDS: u64 = 1 << 32;

/// The offset for the ids of *repeated* requests. A simulation sends these as further load after
/// its faults, outside the clients' history. A real server gives its requests such large ids too,
/// so they expose a state machine that truncates an id or calculates with it. All other ids are
/// small, because counterexamples show them.
const LARGE_IDS: u64 = 1 << 62;

/// Returns the id of a client's request. Each attempt gets an id of its own.
pub(super) fn of_client(operation: u8, attempt: u8) -> RequestId {
    RequestId(u64::from(operation) * u64::from(ATTEMPTS_MAX) + u64::from(attempt))
}

pub(super) fn of_operator(index: u8) -> RequestId {
    RequestId(ADMIN_IDS + u64::from(index))
}

pub(super) fn of_repeat(number: u32) -> RequestId {
    RequestId(LARGE_IDS + u64::from(number) * u64::from(ATTEMPTS_MAX))
}

/// Returns the index of the operation that a response of the node `from` answers, or the number of
/// a repeated request. `None` for the request of an operator. `planned` is the number of the
/// clients' operations.
pub(super) fn number_in(RequestId(id): RequestId, from: NodeId, planned: usize) -> Option<usize> {
    let number_of = |id: u64| (id / u64::from(ATTEMPTS_MAX)) as usize;
    if id >= LARGE_IDS {
        return Some(number_of(id - LARGE_IDS));
    }
    if id >= ADMIN_IDS {
        return None;
    }

    // This is the state machine's mistake, so it is reported like one of its own panics.
    assert!(
        number_of(id) < planned,
        "{from} answers RequestId({id}), which no request has; keep the id as it came, with all \
         its 64 bits"
    );
    Some(number_of(id))
}
