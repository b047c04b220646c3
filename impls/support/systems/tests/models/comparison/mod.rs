//! Compares the real model with the [plain one](super::plain), which defines what a cluster can do.
//!
//! | module | holds |
//! |---|---|
//! | `case`, `protocol` | random protocols |
//! | `views`, `properties` | random properties, and their views of a state |
//! | `searches`, `seeds` | the comparison of a search, and of a simulation |
//! | `surface` | the test that random protocols use every method and hook |
//! | `built_in` | the comparison of the systems that ship |

mod built_in;
mod case;
mod properties;
mod protocol;
mod searches;
mod seeds;
mod surface;
mod views;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use proptest::test_runner::{Config, RngSeed, TestCaseError, TestRunner};

use self::case::{Case, Kind, any_case};
use self::protocol::{Clientless, RandomProtocol, Saving, Sessions, Timed, Usual};
use self::searches::Agreement;

/// One in this many cases is also simulated, which takes as long as ten searches.
const SIMULATED_EVERY: u16 = 23;

/// A lock that runs the comparisons one at a time, because the whole process has only one current
/// case.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

fn compare<P: RandomProtocol>(case: &Case, states_max: usize) -> Result<Agreement, TestCaseError> {
    if case.salt.is_multiple_of(SIMULATED_EVERY) {
        seeds::follow_seed::<P>(case)?;
    }
    searches::compare::<P>(case, states_max)
}

/// Compares the cases of a seed, and panics with a small one on which the models differ.
fn compare_cases(seed: u64, cases: u32, states_max: usize) -> BTreeMap<Agreement, u32> {
    let _alone = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let mut runner = TestRunner::new(Config {
        cases,
        rng_seed: RngSeed::Fixed(seed),
        failure_persistence: None,
        ..Config::default()
    });

    let counts = RefCell::new(BTreeMap::new());
    let result = runner.run(&any_case(), |case| {
        let agreement = match case.kind {
            Kind::Usual => compare::<Usual>(&case, states_max),
            Kind::Clientless => compare::<Clientless>(&case, states_max),
            Kind::Saving => compare::<Saving>(&case, states_max),
            Kind::Sessions => compare::<Sessions>(&case, states_max),
            Kind::Timed => compare::<Timed>(&case, states_max),
        };
        *counts.borrow_mut().entry(agreement?).or_default() += 1;
        Ok(())
    });
    if let Err(error) = result {
        panic!("seed {seed}, after {:?}: {error}", counts.borrow());
    }

    // Require both verdicts to be common, because a comparison of nothing would pass too.
    let counts = counts.into_inner();
    assert!(counts[&Agreement::Valid] > cases / 4, "{counts:?}");
    assert!(counts[&Agreement::Invalid] > cases / 10, "{counts:?}");
    counts
}

#[test]
fn random_protocols_agree_with_the_plain_model() {
    compare_cases(1, 60, 200);
}

mod core_sweeps {
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn more_random_protocols_agree_with_the_plain_model() {
        super::compare_cases(2, 2_000, 300);
    }
}

mod long_sweeps {
    use super::*;

    /// Set `COMPARE_MINUTES` and `COMPARE_SEED` to choose another duration and another first seed.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn random_protocols_agree_with_the_plain_model_for_minutes() {
        let number = |name, usual| std::env::var(name).map_or(usual, |text| text.parse().unwrap());
        let time = Duration::from_secs(60 * number("COMPARE_MINUTES", 10));
        let (began, mut seed) = (Instant::now(), number("COMPARE_SEED", 100));
        while began.elapsed() < time {
            let states_max = [500, 500, 5_000][seed as usize % 3];
            println!("seed {seed}: {:?}", compare_cases(seed, 2_000, states_max));
            seed += 1;
        }
    }
}
