//! A macro for tests on very many histories. A part of them runs for every commit, and all of them
//! as a slow test.

/// Makes two tests from each function, which takes `n` and checks one history in `n`. With
/// `as sweeps`, even the part is too slow for `cargo test`.
macro_rules! swept {
    ($($check:ident: 1 in $part:literal $(as $sweeps:ident)?;)+) => {$(
        mod $check {
            swept!(@part $check, $part $(, $sweeps)?);

            mod long_sweeps {
                #[test]
                #[ignore = "a long sweep: run by .ci/run all"]
                fn whole() {
                    super::super::$check(1);
                }
            }
        }
    )+};
    (@part $check:ident, $part:literal) => {
        #[test]
        fn in_part() {
            super::$check($part);
        }
    };
    (@part $check:ident, $part:literal, sweeps) => {
        mod sweeps {
            #[test]
            #[ignore = "a sweep: run by .ci/run all"]
            fn in_part() {
                super::super::$check($part);
            }
        }
    };
}
