//! Defines a custom specification, a register that keeps only the largest value, and checks a
//! history against it.
//!
//! `cargo run -p tribunal-checker --example own_specification`

use tribunal_checker::specification::{Effect, Specification, TimedCall, TimedCallOf};
use tribunal_checker::{Limits, Order, check_calls};

/// A register that holds the largest number ever offered to it. The initial value is 0.
#[derive(Clone, Debug)]
struct MaxRegister;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Call {
    Offer(u64),
    Read,
}

impl Specification for MaxRegister {
    type State = u64;
    type Call = Call;
    /// The value that a read found, or `None` for an offer.
    type Return = Option<u64>;

    fn initial(&self) -> u64 {
        0
    }

    fn step(&self, state: &u64, call: &Call, returned: Option<&Option<u64>>) -> Option<u64> {
        match (call, returned) {
            // An offer always takes effect, even if its outcome is unknown.
            (Call::Offer(value), None | Some(None)) => Some(*state.max(value)),
            (Call::Read, None) => Some(*state),
            (Call::Read, Some(Some(seen))) => (seen == state).then_some(*state),
            // An offer that returned a value, or a read that returned none, is illegal.
            (Call::Offer(_), Some(Some(_))) | (Call::Read, Some(None)) => None,
        }
    }

    // This method is optional. It speeds up the check, and changes no verdict.
    fn effect(&self, call: &Call, returned: Option<&Option<u64>>) -> Effect<u64> {
        match (call, returned) {
            (Call::Offer(_), None | Some(None)) => Effect::Total,
            (Call::Read, Some(Some(seen))) => Effect::Observe(Some(*seen)),
            (Call::Read, _) => Effect::Observe(None),
            (Call::Offer(_), Some(Some(_))) => Effect::Other,
        }
    }
}

/// Builds a call from its invocation time and, if they are known, its completion time and result.
fn called(
    call: Call,
    invoked: u32,
    completed: Option<(u32, Option<u64>)>,
) -> TimedCallOf<MaxRegister> {
    TimedCall {
        call,
        invoked,
        completed,
    }
}

fn main() {
    let mut history = vec![
        called(Call::Offer(5), 0, Some((3, None))),
        called(Call::Offer(3), 1, Some((2, None))),
        // The response was lost. The offer may take effect at any later time, or never.
        called(Call::Offer(9), 4, None),
        called(Call::Read, 5, Some((6, Some(5)))),
        called(Call::Read, 7, Some((8, Some(9)))),
    ];
    let limits = Limits::default();
    let order = check_calls(&MaxRegister, &history, &limits);
    assert!(matches!(order, Order::Found(_)));
    println!("5, then 9: linearizable");

    // The register never decreases, so no order explains a read of 5 after the read of 9.
    history.push(called(Call::Read, 9, Some((10, Some(5)))));
    let order = check_calls(&MaxRegister, &history, &limits);
    // `Some(5)` is the position in `history` of the call that no order explains: the last read.
    assert_eq!(order, Order::None(Some(5)));
    println!("5, then 9, then 5 again: not linearizable");
}
