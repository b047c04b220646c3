//! A search with one thread frees its nodes, but not while the protocol keeps one of its states.

use std::sync::{Arc, LazyLock, Mutex};

use tribunal_own::objects::{Register, RegisterCall};
use tribunal_own::{Cluster, Host, LastValue, Model, NodeId, Property, Protocol, RequestId};
use tribunal_search::registry::erased;
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Limit};

use crate::models::catalogue::explored;

/// A token of which each node holds a handle, so that the handles count the nodes in memory.
static TOKEN: LazyLock<Arc<()>> = LazyLock::new(Arc::default);
static KEPT: Mutex<Option<Cluster<Counted>>> = Mutex::new(None);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Counted(Arc<()>);

impl Protocol for Counted {
    const NAME: &'static str = "counted";
    const ABOUT: &'static str = "nodes that confirm every write";
    type Message = ();
    type Timer = ();
    type Disk = LastValue<()>;
    type Object = Register;

    fn start(_: &Self::Disk, _: &mut Host<'_, Self>) -> Self {
        Counted(Arc::clone(&TOKEN))
    }

    fn on_request(&mut self, request: RequestId, _: RegisterCall, host: &mut Host<'_, Self>) {
        host.answer(request, None);
    }

    fn on_message(&mut self, _: NodeId, _: (), _: &mut Host<'_, Self>) {}

    fn properties() -> Vec<Property<Self>> {
        vec![Property::always("Keeps", "", |_, cluster| {
            *KEPT.lock().unwrap() = Some(cluster.clone());
            Ok(())
        })]
    }
}

#[test]
fn the_nodes_of_a_search_end_with_the_last_of_its_states() {
    let options = CheckOptions {
        threads: 1,
        ..CheckOptions::new(Bounds::of(2).with(Limit::Operations, 1))
    };
    let report = explored(&*erased::<Model<Counted>>(), &options);
    assert_eq!(report.verdict, Verdict::Valid);

    let kept = KEPT.lock().unwrap().take();
    assert!(Arc::strong_count(&TOKEN) > 1);
    drop(kept);
    assert_eq!(Arc::strong_count(&TOKEN), 1);
}
