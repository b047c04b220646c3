//! A set.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `add`, `insert` | the element | true if it was new, false if not; null or the element if unknown |
//! | `remove` | the element | true if it was present, false if not; null or the element if unknown |
//! | `contains` | the element | true or false |
//! | `read` | null | a list of all elements in any order; null for none |
//! | `size` | null | the number of elements |
//!
//! The initial value is null or a list of elements. A read that contains an element twice is always
//! wrong. Without `read` and `size`, each element is checked separately.
//!
//! `add` and `read` are those of Knossos' `set` and Jepsen's workloads `set` and `set-full`;
//! `insert`, `remove` and `contains` are those of PolyLin and LiMo.

use tribunal_histories::objects;

use super::elements::{Elements, Kind};

/// The specification of a set; the [module](self) lists its operations.
pub type Set = Elements<SetKind>;

/// The kind of a set.
#[derive(Clone, Debug)]
pub enum SetKind {}

impl Kind for SetKind {
    const REPEATS: bool = false;
    const FUNCTIONS: &'static [&'static str] = objects::SET;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, cannot_hold, check, is_valid};

    #[test]
    fn a_set_keeps_the_laws() {
        check::<Set>(
            &["null", "[1,2]"],
            &[
                (0, "add", "1", "[null,1,true,false]"),
                (0, "insert", "2", "[true,false]"),
                (0, "add", "3", "[true,false]"),
                (0, "remove", "1", "[null,1,true,false]"),
                (0, "remove", "2", "[true,false]"),
                (0, "contains", "1", "[true,false]"),
                (0, "contains", "2", "[true,false]"),
                (0, "read", "null", "[null,[1],[2,1],[3],[1,1]]"),
                (0, "size", "null", "[0,1,2]"),
            ],
        );
    }

    #[test]
    fn an_element_is_there_once() {
        assert!(is_valid::<Set>("null", "0 add 1 -> true\n1 add 1 -> false"));
        assert!(!is_valid::<Set>("null", "0 add 1 -> true\n1 add 1 -> true"));
        let seen = "
            0 add 2 -> 2
            0 add 1 -> 1
            0 remove 3 -> false
            1 read null -> ";
        assert!(is_valid::<Set>("null", &format!("{seen}[1,2]")));
        assert!(!is_valid::<Set>("null", &format!("{seen}[1]")));
        assert!(!is_valid::<Set>("null", &format!("{seen}[1,2,2]")));
    }

    #[test]
    fn malformed_set_operations_are_refused() {
        assert_eq!(
            cannot_hold::<Set>("[1,2,1]"),
            "each element once, found 1 twice"
        );
        assert_errors::<Set>(
            &[
                "add null",
                "add true",
                "add 1 -> 2",
                "contains 1 -> null",
                "read null -> 3",
                "size null -> -1",
                "count 1",
            ],
            "
            add null: expected an element that is neither null nor true or false, found null
            add true: expected an element that is neither null nor true or false, found true
            add 1 -> 2: expected true, false, null or 1, found 2
            contains 1 -> null: expected true or false, found null
            read null -> 3: expected a list, found 3
            size null -> -1: expected how many there are, from 0, found -1
            count 1: expected an operation (add, insert, remove, contains, read, size), found \"count\"",
        );
    }
}
