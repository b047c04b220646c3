//! Consistent hashing (Karger et al., "Consistent Hashing and Random Trees", 1997).

use tribunal_machine::NodeId;

/// The number of places of a node on the ring. More places spread the keys more evenly.
const VIRTUAL_NODES: u64 = 32;

/// Returns the node that owns a key: the next node on a ring on which every node has many places.
/// When a node is left out, only its own keys move. Returns `None` if there are no nodes.
pub fn node_of_key(key: u64, nodes: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
    let place_of_key = mix_bits(key);
    let distances = nodes.into_iter().flat_map(|node| {
        (0..VIRTUAL_NODES).map(move |copy| {
            let place = mix_bits(u64::from(node.0) << 32 | copy);
            // The wrapping subtraction gives the distance around the ring, from the key to this
            // place.
            (place.wrapping_sub(place_of_key), node)
        })
    });
    distances.min().map(|(_, node)| node)
}

/// Hashes a number so that the result depends on every bit of it (the final step of SplitMix64).
pub fn mix_bits(number: u64) -> u64 {
    let mut mixed = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
