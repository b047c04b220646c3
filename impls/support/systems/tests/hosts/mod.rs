//! Tests that the model is never kinder than the server. A probe protocol records what it can
//! observe of its host, and runs in a search, in simulations and as real nodes. The header of
//! `impls/support/machine/src/machine.rs` lists these behaviours in words.

mod assumed;
mod probe;
mod server;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::ControlFlow::Continue;

use expect_test::expect;
use tribunal_own::Registration;
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Limit, Seeds, SimulateOptions, System};

use self::probe::{Probe, Sighting, take_sightings};

fn in_a_search(model: &dyn System) -> BTreeSet<Sighting> {
    let bounds = Bounds::of(2).with(Limit::Operations, 2);
    for limit in [Limit::Crashes, Limit::Timers] {
        let options = CheckOptions::new(bounds.with(limit, 1));
        let report = model.check(&options, &mut |_| Continue(())).unwrap();
        assert_eq!(report.verdict, Verdict::Valid, "{report:?}");
    }
    take_sightings()
}

fn run_seeds(model: &dyn System) {
    let options = SimulateOptions {
        bug: None,
        seeds: Seeds { first: 1, last: 20 },
        timeout: None,
        threads: 1,
    };
    let report = model.simulate(&options, &mut |_| Continue(())).unwrap();
    assert_eq!(report.verdict, Verdict::Valid, "{report:?}");
}

/// Formats a table of the sightings in a search, in simulations and on a server.
fn table_of<S: Debug + Ord>(all: &[S], hosts: [&BTreeSet<S>; 3]) -> String {
    let mut table = format!("{:<26}search seeds  server\n", "");
    for sighting in all {
        let mark = |host: &BTreeSet<S>| if host.contains(sighting) { "yes" } else { "no" };
        let [search, seeds, server] = hosts.map(mark);
        let name = format!("{sighting:?}");
        table += &format!("{name:<26}{search:<7}{seeds:<7}{server}\n");
    }
    table
}

#[test]
fn a_protocol_observes_nothing_on_a_server_that_a_check_would_spare_it() {
    let model = (Registration::new::<Probe>().model)();
    let search = in_a_search(&*model);
    run_seeds(&*model);
    let seeds = take_sightings();
    let server = server::on_real_nodes();

    let in_check = &search | &seeds;
    assert_eq!(&server - &in_check, BTreeSet::new());

    expect![[r#"
                                  search seeds  server
        RequestIdAgain            no     no     no
        RequestIdAbove32Bits      no     yes    yes
        MessageDecoded            yes    yes    yes
        MessageAsSent             no     no     no
        RecordAsSaved             no     no     no
        DiskDecoded               yes    yes    yes
        MessageBeforeSession      no     no     no
        MessageToItself           yes    yes    yes
        ClockAtZero               no     no     no
        ClocksFarApart            yes    yes    yes
        TimerExpired              yes    yes    yes
        CancelledTimerExpired     no     no     no
        AnswerOfTheAskedNode      yes    yes    yes
        AnswerOfAnotherNode       no     no     no
        SecondAnswer              no     no     no
    "#]]
    .assert_eq(&table_of(&Sighting::ALL, [&search, &seeds, &server]));
}
