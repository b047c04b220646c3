//! The properties of the erasure-coded store's disks. Its responses to clients are checked
//! separately, for linearizability.
//!
//! Each value, or *text*, is split into coded *pieces*, one for each node that stores data (a
//! *keeper*). A *shelf* has one node's pieces of one text. A version is *finished* once a quorum
//! has a piece of it.
//!
//! `durable` returns a node's disk, and `believed` its state in memory. `shown` returns that state
//! only if no output of the node still waits for the disk.

#![expect(
    clippy::disallowed_types,
    reason = "properties judge the machine from outside, and remember what they worked out"
)]

use std::cell::RefCell;
use std::collections::BTreeMap;

use tribunal_own::{Check, Cluster, Judgement, Model, NodeId, Property, Setup};

use super::code::{Code, Piece};
use super::pieces::Tag;
use super::{Erasure, piece_index};

/// The only text in a check.
const KEY: u64 = 0;

pub(super) fn properties() -> Vec<Property<Erasure>> {
    vec![
        Property::always(
            "Enough Pieces",
            "the disks hold enough pieces of the newest finished version to restore the text",
            enough_pieces,
        ),
        Property::new(
            "Same Keepers",
            "nodes that know of the same membership changes agree on which nodes keep pieces",
            Check::Pair(same_keepers),
        ),
        Property::always(
            "One Text",
            "all pieces of the newest finished version belong to the same text",
            one_text,
        ),
    ]
}

/// Returns the intact pieces of the newest finished version, by their indices; `None` if no version
/// is finished.
fn newest_pieces(setup: &Setup, cluster: &Cluster<Erasure>) -> Option<BTreeMap<usize, Piece>> {
    let shelf = |node| cluster.durable(node).shelves.get(&KEY);
    let finished = cluster.nodes().filter_map(|id| Some(shelf(id)?.finished));
    let newest = finished.max().filter(|newest| *newest != Tag::default())?;
    let piece = |node: NodeId| {
        let piece = shelf(node)?.kept.get(&newest)?;
        let piece = piece.is_intact().then(|| piece.piece().clone())?;
        Some((piece_index(KEY, node, setup), piece))
    };
    Some(cluster.nodes().filter_map(piece).collect())
}

fn enough_pieces(model: &Model<Erasure>, cluster: &Cluster<Erasure>) -> Judgement {
    let setup = model.setup_of(NodeId(1));
    let needed = Code::from_setup(setup).data;
    match newest_pieces(setup, cluster).map(|pieces| pieces.len()) {
        Some(left) if left < needed => {
            Err(format!("{left} pieces are left, and it takes {needed}"))
        }
        _ => Ok(()),
    }
}

/// Checks that every keeper has its piece of each text's newest version. A node cannot tell by
/// itself what it has missed, so the newest versions are taken from all disks.
pub(super) fn every_keeper_has_its_pieces(
    model: &Model<Erasure>,
    cluster: &Cluster<Erasure>,
) -> Judgement {
    let mut newest: BTreeMap<u64, Tag> = BTreeMap::new();
    for (key, shelf) in cluster.nodes().flat_map(|id| &cluster.durable(id).shelves) {
        let known = newest.entry(*key).or_default();
        *known = shelf.finished.max(*known);
    }
    newest.retain(|_, tag| *tag != Tag::default());

    let is_keeper = |node: &NodeId| {
        let keepers = cluster.believed(*node).keepers(model.setup_of(*node));
        keepers.contains(node)
    };
    for node in cluster.nodes().filter(is_keeper) {
        for (key, tag) in &newest {
            let shelf = cluster.durable(node).shelves.get(key);
            if !shelf.is_some_and(|shelf| shelf.kept.contains_key(tag)) {
                return Err(format!("{node} has no piece of text {key}"));
            }
        }
    }
    Ok(())
}

fn same_keepers(
    model: &Model<Erasure>,
    cluster: &Cluster<Erasure>,
    one: NodeId,
    other: NodeId,
) -> Judgement {
    let has = |node| {
        let shown = cluster.shown(node)?;
        let keepers = shown.keepers(model.setup_of(node));
        Some((shown.members.held().changes, keepers))
    };
    // `before` and `since` are the numbers of membership changes that the two nodes know.
    match (has(one), has(other)) {
        (Some((before, keepers)), Some((since, others)))
            if before == since && keepers != others =>
        {
            Err(format!("{one} has {keepers:?}, and {other} has {others:?}"))
        }
        _ => Ok(()),
    }
}

fn one_text(model: &Model<Erasure>, cluster: &Cluster<Erasure>) -> Judgement {
    let setup = model.setup_of(NodeId(1));
    let code = Code::from_setup(setup);
    // Pieces can contradict each other only if there are more than it takes to restore the text.
    let pieces = newest_pieces(setup, cluster).filter(|pieces| pieces.len() > code.data);
    match pieces.is_none_or(|pieces| are_one_text(code, pieces)) {
        true => Ok(()),
        false => Err("another text comes out of other pieces".to_owned()),
    }
}

/// Returns whether the pieces belong to one text. The result is cached, because millions of states
/// have the same few sets of pieces.
fn are_one_text(code: Code, pieces: BTreeMap<usize, Piece>) -> bool {
    type VerdictCache = BTreeMap<(Code, BTreeMap<usize, Piece>), bool>;
    thread_local!(static KNOWN: RefCell<VerdictCache> = const { RefCell::new(BTreeMap::new()) });
    // Restore the text, split it again, and compare every piece.
    let judge = |(code, pieces): &(Code, BTreeMap<usize, Piece>)| {
        let whole = code.join(pieces).map(|text| code.split(&text));
        whole.is_some_and(|whole| {
            pieces
                .iter()
                .all(|(at, piece)| whole.get(*at) == Some(piece))
        })
    };
    KNOWN.with_borrow_mut(|known| *known.entry((code, pieces)).or_insert_with_key(judge))
}
