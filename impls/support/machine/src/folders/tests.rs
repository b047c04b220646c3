use super::*;

/// Returns the record of a node at its first start with the empty folder `id`.
fn started(node: u8, id: u64) -> FolderRecord {
    let mut record = FolderRecord::new(NodeId(node), FolderId(id), true);
    record.begin_start(StartId(100 + id), 0);
    record
}

/// Lets two nodes greet each other, and returns the verdict of the first.
fn connect(one: &mut FolderRecord, other: &mut FolderRecord) -> Result<(), Conflict> {
    one.meet(other, FolderGuard::default())?;
    other.meet(one, FolderGuard::default()).unwrap();
    Ok(())
}

fn write_and_announce(writer: &mut FolderRecord, listener: &mut FolderRecord) {
    writer.count_write();
    assert!(listener.hear(writer.node, writer.id, writer.latest_mark().unwrap()));
}

/// Returns n1 and n2, which have met. n2 has heard of one write of n1.
fn pair() -> (FolderRecord, FolderRecord) {
    let (mut one, mut two) = (started(1, 1), started(2, 2));
    connect(&mut one, &mut two).unwrap();
    write_and_announce(&mut one, &mut two);
    (one, two)
}

/// Returns the record of a node that starts with a copy of the folder of n1 from `pair`.
fn restored(one: &FolderRecord) -> FolderRecord {
    let mut copy = one.clone();
    copy.begin_start(StartId(0), 1);
    copy
}

#[test]
fn a_greeting_that_later_marks_have_overtaken_is_accepted() {
    let (mut one, mut two) = pair();
    let greeting = one.clone();
    write_and_announce(&mut one, &mut two);
    assert_eq!(two.meet(&greeting, FolderGuard::default()), Ok(()));
}

#[test]
fn a_loss_is_noticed_whichever_node_greets() {
    let (mut one, mut two) = pair();
    let copy = restored(&one);
    write_and_announce(&mut one, &mut two);

    for (mut wrong, loss) in [(started(1, 9), Loss::OtherFolder), (copy, Loss::OlderCopy)] {
        assert_eq!(connect(&mut two, &mut wrong), Err(Conflict::Peer(loss)));
        assert_eq!(connect(&mut wrong, &mut two), Err(Conflict::Own(loss)));
    }
    assert_eq!(connect(&mut two, &mut one), Ok(()));
}

#[test]
fn an_empty_folder_is_refused_before_any_write_is_known() {
    let (mut one, _) = pair();
    let verdict = connect(&mut one, &mut started(2, 9));
    assert_eq!(verdict, Err(Conflict::Peer(Loss::OtherFolder)));
}

#[test]
fn the_folder_of_another_cluster_blames_neither_node() {
    let (mut one, mut two) = pair();
    write_and_announce(&mut two, &mut one);
    let (mut other_one, mut other_two) = (started(1, 8), started(2, 9));
    connect(&mut other_one, &mut other_two).unwrap();
    write_and_announce(&mut other_one, &mut other_two);

    assert_eq!(
        connect(&mut one, &mut other_two),
        Err(Conflict::OtherCluster)
    );
}

#[test]
fn a_new_node_refuses_what_its_peers_would_refuse() {
    let (mut one, mut two) = pair();
    let mut copy = restored(&one);
    write_and_announce(&mut one, &mut two);

    let mut three = started(3, 3);
    connect(&mut three, &mut two).unwrap();
    assert!(connect(&mut three, &mut started(1, 9)).is_err());
    assert!(connect(&mut three, &mut copy).is_err());
    assert_eq!(connect(&mut three, &mut one), Ok(()));
}

#[test]
fn a_mistyped_folder_gives_way_until_it_has_announced_a_write() {
    let (mut one, mut two) = pair();
    let (mut three, mut mistyped) = (started(3, 3), started(1, 9));
    connect(&mut three, &mut mistyped).unwrap();
    assert_eq!(connect(&mut three.clone(), &mut one), Ok(()));

    let mut informed = three.clone();
    connect(&mut informed, &mut two).unwrap();
    assert!(connect(&mut informed, &mut mistyped).is_err());

    write_and_announce(&mut mistyped, &mut three);
    assert!(connect(&mut three, &mut one).is_err());
}

#[test]
fn a_refused_folder_waits_for_the_node_that_has_refused_it() {
    let (mut one, mut two) = pair();
    let mut three = started(3, 3);
    one.note_refusal(two.node);

    let waiting = Err(Conflict::Waiting {
        node: one.node,
        refused_by: two.node,
    });
    assert_eq!(connect(&mut one, &mut three), waiting);
    assert_eq!(connect(&mut three, &mut one), waiting);

    connect(&mut one, &mut two).unwrap();
    assert_eq!(connect(&mut one, &mut three), Ok(()));
}

#[test]
fn a_refused_copy_stays_refused_after_more_starts_than_a_history_keeps() {
    let (mut one, mut two) = pair();
    let mut copy = restored(&one);
    write_and_announce(&mut one, &mut two);

    copy.note_refusal(two.node);
    for writes in 2..2000 {
        copy.begin_start(StartId(1000 + writes), writes);
    }
    assert!(connect(&mut two, &mut copy).is_err());
}

#[test]
fn marks_survive_apart_from_their_record() {
    let (mut one, mut two) = pair();
    let mut stored = two.clone();
    write_and_announce(&mut one, &mut two);

    assert!(two.has_same_ids(&stored));
    stored.restore_marks(&two.marks_since(&stored));
    assert_eq!(stored, two);
}
