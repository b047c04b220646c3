use std::fs;
use std::path::Path;

use tribunal_machine::examples::lock::Lock;

use super::*;
use crate::runtime::journal::{FileSystem, Identity, JournalSettings};
use crate::untyped::machine_type;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

fn start(path: &Path, node: NodeId) -> KnownFolders {
    let settings = JournalSettings {
        checkpoint_bytes: u64::MAX,
        mutant: None,
    };
    let (disk, identity) = (Arc::new(FileSystem), Identity::new::<Lock>("blue", node));
    let opened = DynJournal::open(disk, path, &identity, settings, machine_type::<Lock>());
    let (journal, _) = opened.unwrap();

    let (has_peers, guard) = (true, FolderGuard::default());
    KnownFolders::open(&journal, node, has_peers, guard, StoredSettings::default()).unwrap()
}

fn greet(sender: &KnownFolders, receiver: &KnownFolders) -> Result<(), Mismatch> {
    let (card, record) = sender.greeting_for(receiver.node);
    receiver.meet(sender.node, Some(&card), Some(&record))
}

/// Returns a folder with those of n1 and n2. n2 has heard of a write that n1's journal lacks.
fn after_a_lost_write() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let one = start(&root.path().join("1"), ONE);
    let two = start(&root.path().join("2"), TWO);
    greet(&one, &two).unwrap();

    one.count_write();
    let (id, mark) = (one.greeting_for(TWO).1.id(), *one.own_mark().borrow());
    assert!(two.hear(ONE, id, mark.unwrap()).unwrap());
    root
}

#[test]
fn a_mark_survives_the_restarts_of_the_node_that_has_heard_it() {
    let root = after_a_lost_write();
    for _ in 0..3 {
        let one = start(&root.path().join("1"), ONE);
        let two = start(&root.path().join("2"), TWO);
        assert_eq!(
            greet(&one, &two),
            Err(Mismatch::PeerHasLost(Loss::OlderCopy))
        );
    }
}

#[test]
fn a_torn_file_of_marks_refuses_no_node() {
    let root = after_a_lost_write();
    let one = start(&root.path().join("1"), ONE);
    let path = root.path().join("2").join(MARKS);
    let whole = fs::read(&path).unwrap();

    for length in [0, 20, whole.len() - 30, whole.len() - 1] {
        let cut = whole[..length].to_vec();
        let zeroed = [cut.clone(), vec![0; whole.len() - length]].concat();
        for torn in [cut, zeroed] {
            fs::write(&path, torn).unwrap();
            assert_eq!(greet(&one, &start(&root.path().join("2"), TWO)), Ok(()));
        }
    }
}

#[test]
fn a_node_of_the_previous_release_is_known_by_its_id() {
    let root = after_a_lost_write();
    let two = start(&root.path().join("2"), TWO);
    let greet_without_record = |folder| {
        let (card, _) = start(&root.path().join(folder), ONE).greeting_for(TWO);
        two.meet(ONE, Some(&card), None)
    };

    assert_eq!(greet_without_record("1"), Ok(()));
    let refusal = Err(Mismatch::PeerHasLost(Loss::OtherFolder));
    assert_eq!(greet_without_record("empty"), refusal);
}
