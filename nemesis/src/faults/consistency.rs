//! Stops the build if a fault lacks something that its definition calls for.

use super::*;

// Iterators and `==` are not available at compile time. So these checks loop by hand, and compare
// names with `eq_ignore_ascii_case`.
const _: () = {
    let mut index = 0;
    while index < FaultKind::ALL.len() {
        check(FaultKind::ALL[index]);
        index += 1;
    }
};

/// Asserts that the parts of a fault's definition agree with each other and with the lists in
/// `FaultKind`.
const fn check(kind: FaultKind) {
    let FaultDef { info, calls, .. } = kind.def();
    assert!(
        has_word(info.options, "strength") == info.strengths.is_some(),
        "a fault needs `strengths` exactly if its options include a `Strength`"
    );
    assert!(
        matches!(info.strikes, FaultScope::Disks) == calls.is_some(),
        "a fault needs `calls` exactly if it is on disks"
    );
    assert!(
        matches!(info.strikes, FaultScope::Packets) == has_kind(FaultKind::ON_PACKETS, kind),
        "`FaultKind::ON_PACKETS` must list exactly the faults on packets"
    );
    assert!(
        is_on_nodes(info) == has_kind(FaultKind::ON_NODES, kind),
        "`FaultKind::ON_NODES` must list exactly the faults that can hit several nodes at once"
    );
}

/// Returns whether the fault acts on the nodes themselves, and can hit several at once.
const fn is_on_nodes(info: &FaultInfo) -> bool {
    let is_elsewhere = matches!(
        info.strikes,
        FaultScope::Links | FaultScope::Packets | FaultScope::Cluster | FaultScope::Clients
    );
    !is_elsewhere && has_minority(info.targets)
}

const fn has_minority(targets: &[Target]) -> bool {
    match targets {
        [] => false,
        [first, rest @ ..] => matches!(first, Target::Minority) || has_minority(rest),
    }
}

const fn has_kind(kinds: &[FaultKind], kind: FaultKind) -> bool {
    match kinds {
        [] => false,
        [first, rest @ ..] => {
            first.name().eq_ignore_ascii_case(kind.name()) || has_kind(rest, kind)
        }
    }
}

const fn has_word(words: &[&str], word: &str) -> bool {
    match words {
        [] => false,
        [first, rest @ ..] => first.eq_ignore_ascii_case(word) || has_word(rest, word),
    }
}
