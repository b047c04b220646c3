//! The object of `docs/own-protocol.md` whose tickets may have gaps.

use serde::{Deserialize, Serialize};
use tribunal::protocol::Object;

enum Tickets {}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Call {
    Draw,
}

impl Object for Tickets {
    type State = u64;
    type Call = Call;
    type Return = u64;

    fn perform(last: &mut u64, _: &Call) -> u64 {
        *last += 1;
        *last
    }

    fn allows(last: &mut u64, _: &Call, returned: Option<&u64>) -> bool {
        let Some(&ticket) = returned else {
            return true; // the response was lost
        };
        let is_larger = ticket > *last;
        *last = ticket;
        is_larger
    }

    fn change(_: u64) -> Call {
        Call::Draw
    }
}

#[test]
fn tickets_may_skip_numbers_but_not_repeat_them() {
    let mut last = 0;
    let mut allows = |ticket: Option<u64>| Tickets::allows(&mut last, &Call::Draw, ticket.as_ref());

    assert!(allows(Some(1)) && allows(None) && allows(Some(5)));
    assert!(!allows(Some(5)));
}
