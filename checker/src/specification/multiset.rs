//! A multiset, or bag: a set that can contain several copies of an element.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `add`, `insert` | the element | null, true, or the element again |
//! | `remove` | the element | true if a copy was removed, false if there was none; null or the element if unknown |
//! | `contains` | the element | true or false |
//! | `count` | the element | the number of its copies |
//! | `read` | null | a list of all copies in any order; null for none |
//! | `size` | null | the number of all copies |
//!
//! The initial value is null or a list of elements. An add that returns false is always wrong.
//! Without `read` and `size`, each element is checked separately.
//!
//! Abdulla, Grahn, Jonsson, Krishna and Mishra (PLDI 2025) use add, remove and contains.

use tribunal_histories::objects;

use super::elements::{Elements, Kind};

/// The specification of a multiset; the [module](self) lists its operations.
pub type Multiset = Elements<MultisetKind>;

/// The kind of a multiset.
#[derive(Clone, Debug)]
pub enum MultisetKind {}

impl Kind for MultisetKind {
    const REPEATS: bool = true;
    const FUNCTIONS: &'static [&'static str] = objects::MULTISET;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn an_element_is_there_as_often_as_it_was_added() {
        let added = "
            0 add 1 -> true
            0 add 1 -> 1
            1 remove 1 -> true
            1 remove 1 -> true
            1 remove 1 -> ";
        assert!(is_valid::<Multiset>("null", &format!("{added}false")));
        assert!(!is_valid::<Multiset>("null", &format!("{added}true")));
        assert!(is_valid::<Multiset>(
            "[1]",
            "0 add 1 -> null\n0 count 1 -> 2"
        ));
        assert!(!is_valid::<Multiset>(
            "[1]",
            "0 add 1 -> null\n0 count 1 -> 1"
        ));
        assert!(!is_valid::<Multiset>("[1]", "0 add 1 -> false"));
    }

    #[test]
    fn malformed_multiset_operations_are_refused() {
        assert_errors::<Multiset>(
            &["add false", "remove 1 -> 0", "count 1 -> null"],
            "
            add false: expected an element that is neither null nor true or false, found false
            remove 1 -> 0: expected true, false, null or 1, found 0
            count 1 -> null: expected how many there are, from 0, found null",
        );
    }

    mod sweeps {
        use super::*;

        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn a_multiset_keeps_the_laws() {
            check::<Multiset>(
                &["null", "[1,1,2]"],
                &[
                    (0, "add", "1", "[null,1,true,false]"),
                    (0, "insert", "2", "[true]"),
                    (0, "remove", "1", "[null,1,true,false]"),
                    (0, "remove", "2", "[true,false]"),
                    (0, "contains", "1", "[true,false]"),
                    (0, "count", "1", "[0,1,2]"),
                    (0, "read", "null", "[null,[1],[2,1],[1,1]]"),
                    (0, "size", "null", "[0,1,2]"),
                ],
            );
        }
    }
}
