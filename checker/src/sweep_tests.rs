//! Checks of very many histories: a part of them in every run of the tests, all of
//! them in a sweep.

/// Makes two tests of functions that are told to check one history in so many.
macro_rules! swept {
    ($($check:ident: 1 in $part:literal;)+) => {$(
        mod $check {
            #[test]
            fn in_part() {
                super::$check($part);
            }

            mod sweeps {
                #[test]
                #[ignore = "a sweep: run by .ci/run"]
                fn whole() {
                    super::super::$check(1);
                }
            }
        }
    )+};
}
