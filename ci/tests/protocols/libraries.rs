//! Tests libraries as protocols: the library that a new crate begins with, and a library with an
//! incomplete fingerprint.

use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{Command, Library, NodeId, Output, Setup};
use tribunal::{library, system};

#[path = "../../../impls/support/own/templates/library.rs"]
pub mod stand_in;

#[test]
fn a_new_library_is_right_and_its_seeded_bug_is_not() {
    let typed = |words| tribunal::typed([library::<stand_in::Mine>()], words);
    assert_eq!(typed("check mine --operations 1 --reads 1 --crashes 1"), 0);
    assert_eq!(typed("check mine --bug not-saved"), 1);
    assert_eq!(typed("simulate mine --seeds 1..20"), 0);
}

#[test]
fn a_command_gets_its_own_protocol_if_another_test_has_one_of_the_same_name() {
    // Only libraries have this search.
    let words = "check mine --profile pair --operations 1 --reads 1";
    for _ in 0..2 {
        assert_eq!(tribunal::typed([library::<stand_in::Mine>()], words), 0);
        assert_eq!(tribunal::typed([system::<crate::mine::Mine>()], words), 254);
    }
}

/// A library that messages the other nodes only at every fifth tick.
pub struct Forgetful {
    ticks: u8,
    tells_all: bool,
}

impl Library for Forgetful {
    const NAME: &'static str = "forgetful";
    const ABOUT: &'static str = "a library whose fingerprint may leave out the ticks";
    type Object = Register;
    type Message = u8;
    type Disk = ();
    const BUGS: &'static [tribunal::protocol::Bug] = &[tribunal::protocol::Bug::new(
        "left-out",
        "the fingerprint leaves out the ticks",
        "Copies Agree",
    )];

    fn start((): &(), setup: &Setup, _: &mut Output<Self>) -> Self {
        let tells_all = setup.bug.is_none();
        Forgetful {
            ticks: 0,
            tells_all,
        }
    }

    fn on_tick(&mut self, out: &mut Output<Self>) {
        self.ticks = (self.ticks + 1) % 5;
        if self.ticks == 0 {
            out.send(NodeId(1), 0);
        }
    }

    fn on_message(&mut self, _: NodeId, _: u8, _: &mut Output<Self>) {}

    fn on_command(&mut self, command: Command<RegisterCall>, out: &mut Output<Self>) {
        out.refuse(command.request, "it keeps nothing");
    }

    fn write(message: &u8) -> Vec<u8> {
        vec![*message]
    }

    fn read(bytes: &[u8]) -> u8 {
        bytes[0]
    }

    fn leader(&self) -> Option<NodeId> {
        None
    }

    fn fingerprint(&self) -> Option<String> {
        Some(format!("{:?}", self.tells_all.then_some(self.ticks)))
    }
}

#[test]
fn a_goal_that_is_never_reached_ends_the_check() {
    let folder = tempfile::tempdir().unwrap();
    let words = format!(
        "check forgetful --seeds 0 --checkpoint {}",
        folder.path().display()
    );
    assert_eq!(tribunal::typed([library::<Forgetful>()], &words), 1);
    // Each search that has run leaves a checkpoint.
    assert_eq!(folder.path().read_dir().unwrap().count(), 1);
}

#[test]
fn a_fingerprint_that_leaves_something_out_is_an_error() {
    let typed = |words| tribunal::typed([library::<Forgetful>()], words);
    let few = "check forgetful --profile pair --timers 3";
    // No client ever gets a response, which is no flaw of the fingerprint.
    assert_ne!(typed(few), 254);
    assert_eq!(typed(&format!("{few} --bug left-out")), 254);
}
