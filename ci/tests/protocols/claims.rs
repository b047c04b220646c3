//! Tests that a check is valid only for the behaviour that it has actually explored and checked.

use serde::{Deserialize, Serialize};
use tribunal::protocol::{Bug, Cluster, Host, LastValue, NodeId, Object, Protocol, RequestId};
use tribunal::system;

pub enum List {}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Call {
    Append(u64),
    Read,
}

impl Object for List {
    type State = Vec<u64>;
    type Call = Call;
    type Return = Vec<u64>;

    fn perform(list: &mut Vec<u64>, call: &Call) -> Vec<u64> {
        match call {
            Call::Append(entry) => list.push(*entry),
            Call::Read => return list.clone(),
        }
        Vec::new()
    }

    fn change(number: u64) -> Call {
        Call::Append(number)
    }

    fn read() -> Option<Call> {
        Some(Call::Read)
    }
}

/// A list on n1, which informs all other nodes of each request, and leaves every append open.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Doubts(Vec<u64>);

impl Protocol for Doubts {
    const NAME: &'static str = "doubts";
    const ABOUT: &'static str = "a list that confirms no append";
    const GENERATED_STATES: Option<u64> = Some(2_000);
    const BUGS: &'static [Bug] = &[Bug::new(
        "invents",
        "it refuses reads until there are nine entries, and then adds one",
        "Linearizability",
    )];
    type Message = ();
    type Timer = ();
    type Disk = LastValue<Vec<u64>>;
    type Object = List;

    fn start(disk: &Self::Disk, _: &mut Host<'_, Self>) -> Self {
        Doubts(disk.0.clone())
    }

    fn on_request(&mut self, request: RequestId, call: Call, host: &mut Host<'_, Self>) {
        if host.id() != NodeId(1) {
            return host.redirect(request, NodeId(1));
        }
        host.send_all(());

        let mut returned = List::perform(&mut self.0, &call);
        if call == Call::Read && host.is("invents") {
            // An earlier response would show the checker the order of some appends.
            if returned.len() < 9 {
                return host.refuse(request, "too early");
            }
            returned.push(u64::MAX);
        }
        if call == Call::Read {
            return host.answer(request, returned);
        }
        host.save(self.0.clone());
        host.doubt(request, "not confirmed");
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Host<'_, Self>) {}

    fn must_progress(_: &Cluster<Self>, _: &[NodeId]) -> bool {
        false
    }
}

fn typed(words: &str) -> u8 {
    tribunal::typed([system::<Doubts>()], words)
}

#[test]
fn a_search_without_room_for_any_request_is_unknown() {
    let check = |room| {
        typed(&format!(
            "check doubts --nodes 4 --operations 1 --reads 1 --in-flight {room}"
        ))
    };
    assert_eq!((check(2), check(3)), (2, 0));
}

#[test]
fn a_default_search_without_room_for_a_broadcast_is_valid() {
    assert_eq!(
        typed("check doubts --nodes 4 --timers 1 --operations 1 --reads 1"),
        0
    );
}

#[test]
fn neither_a_missed_goal_nor_a_merge_hides_that_no_request_fits() {
    let check = "check doubts --nodes 4 --in-flight 2 --crashes 0 --duplicates 0";
    assert_eq!(typed(check), 2);

    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display();
    for part in [1, 2] {
        typed(&format!("{check} --shard {part}/2 --out {out}"));
    }
    assert_eq!(typed(&format!("merge {out} --out {out}")), 2);
}

#[test]
fn simulations_that_a_time_limit_ends_make_a_check_unknown() {
    assert_eq!(typed("check doubts --seed-count 20"), 0);
    assert_eq!(
        typed("check doubts --seed-count 1000000000 --time-limit 2s"),
        2
    );
}

#[test]
fn a_history_that_is_too_hard_to_judge_is_unknown() {
    assert_eq!(typed("simulate doubts --seeds 1..300"), 0);
    assert_eq!(typed("simulate doubts --bug invents --seeds 1..300"), 2);
    assert_eq!(typed("check doubts --bug invents --seed-count 300"), 2);
}
