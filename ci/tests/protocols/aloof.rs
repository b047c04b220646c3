//! A register on n2. The other nodes refuse their clients, and no node ever sends a message.

use tribunal::protocol::objects::{Register, RegisterCall};
use tribunal::protocol::{Host, LastValue, NodeId, Protocol, RequestId};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Aloof(Option<i64>);

impl Protocol for Aloof {
    const NAME: &'static str = "aloof";
    const ABOUT: &'static str = "a register on n2, without redirects";
    type Message = ();
    type Timer = ();
    type Disk = LastValue<Option<i64>>;
    type Object = Register;

    fn start(disk: &Self::Disk, _: &mut Host<'_, Self>) -> Self {
        Aloof(disk.0)
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        match call {
            _ if host.id() != NodeId(2) => host.refuse(request, "not the leader"),
            RegisterCall::Read => host.answer(request, self.0),
            RegisterCall::Write(value) => {
                self.0 = Some(value);
                host.save(self.0);
                host.answer(request, None);
            }
        }
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Host<'_, Self>) {}
}

#[test]
fn followers_may_refuse() {
    let words = "check aloof --operations 1 --reads 1";
    assert_eq!(tribunal::typed([tribunal::system::<Aloof>()], words), 0);
}
