//! Tests that `run` accepts every protocol that `check` accepts. Every protocol of the tests and
//! the examples runs as processes under the default faults. A word after `--` chooses the protocols
//! whose names contain it.
//!
//! A run starts this very program as its nodes. So the program is Tribunal with one protocol if
//! [`CHOSEN`] is set, and otherwise the test.

#![allow(
    dead_code,
    unused_imports,
    unused_macros,
    reason = "the other tests of these modules are left out"
)]

#[path = "classics/main.rs"]
mod classics;
#[path = "protocols/main.rs"]
mod protocols;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::{env, fs};

use tribunal::protocol::Replicated;
use tribunal::protocol::objects::Consensus;
use tribunal::{Registration, library, system};

/// The environment variable with the position of a protocol in [`all`].
const CHOSEN: &str = "TRIBUNAL_TEST_PROTOCOL";

/// The protocols that are wrong, or never serve, on purpose. Each has the exit codes that are right for it.
const NOT_VALID: [(&str, &[i32]); 7] = [
    ("doubts", &[2]),
    ("forgetful", &[2]),
    // A short run need not find these mistakes.
    ("volatile", &[0, 1]),
    ("repeated", &[0, 1]),
    ("sessions", &[0, 1]),
    ("unordered", &[0, 1]),
    ("lossy", &[0, 1]),
];

/// The seeded bugs that only the properties of a run can find: in some state, and in the end.
const FOUND_BUGS: [&str; 2] = ["passes-all", "removes-unobserved"];

/// The examples that need third-party crates.
const OWN_CRATES: [&str; 2] = ["omnipaxos", "tikv-raft"];

fn all() -> Vec<Registration> {
    use self::classics::*;
    use self::protocols::*;
    let mut all = vec![
        system::<abd::Abd>(),
        system::<chain::Chain>(),
        system::<lease::Lease>(),
        system::<primary_backup::PrimaryBackup>(),
        system::<mine::Mine>(),
        library::<libraries::stand_in::Mine>(),
        library::<libraries::Forgetful>(),
        system::<aloof::Aloof>(),
        system::<claims::Doubts>(),
        system::<forwards::Forwards>(),
        system::<mistakes::Ring>(),
        system::<papers::commit::Commit>(),
        system::<papers::mutex::Mutex>(),
        system::<papers::or_set::OrSet>(),
        system::<papers::ring::Ring>(),
        system::<papers::safra::Safra>(),
        system::<chain_repair::ChainRepair>(),
        system::<client_sessions::ClientSessions>(),
        system::<kafka::Kafka>(),
        system::<lightweight_transactions::LightweightTransactions>(),
        system::<one_entry_raft::OneEntryRaft>(),
        system::<presumed_commit::PresumedCommit>(),
        system::<quorum::Quorum>(),
        system::<synod::Synod>(),
        system::<viewstamped::Viewstamped>(),
        system::<Replicated<Consensus>>(),
    ];
    all.extend(combinations::systems());
    all.extend(actors::systems());
    all.extend(models::systems().into_iter().filter(|it| !it.is_only_model));
    all
}

fn main() -> ExitCode {
    if let Ok(place) = env::var(CHOSEN) {
        return tribunal::main_with([all()[place.parse::<usize>().unwrap()]]);
    }

    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for folder in [
        "tests",
        "../docs/examples",
        "../impls/support/own/templates",
    ] {
        assert_all_listed(&root.join(folder));
    }

    let filter = env::args().skip(1).find(|word| !word.starts_with('-'));
    let mut failed = Vec::new();
    for (place, protocol) in all().iter().enumerate() {
        if filter
            .as_ref()
            .is_some_and(|it| !protocol.name.contains(it))
        {
            continue;
        }
        let unusual = NOT_VALID.iter().find(|(name, _)| *name == protocol.name);
        let mut cases = vec![(vec![protocol.name], unusual.map_or(&[0][..], |it| it.1))];
        let bugs = protocol
            .server
            .bugs
            .iter()
            .filter(|it| FOUND_BUGS.contains(&it.name));
        cases.extend(bugs.map(|bug| (vec![protocol.name, "--bug", bug.name], &[1][..])));

        for (words, right) in cases {
            if !runs_as_expected(place, &words, right) {
                failed.push(words.join(" "));
            }
        }
    }
    assert_eq!(failed, [""; 0]);
    ExitCode::SUCCESS
}

fn runs_as_expected(place: usize, words: &[&str], right: &[i32]) -> bool {
    let folder = tempfile::tempdir().unwrap();
    let mut run = Command::new(env::current_exe().unwrap());
    run.arg("run")
        .args(words)
        .args(["--time", "8s", "--seed", "1"]);
    let output = run
        .env(CHOSEN, place.to_string())
        .current_dir(&folder)
        .output()
        .unwrap();

    let is_right = output.status.code().is_some_and(|it| right.contains(&it));
    println!("{}: {}", words.join(" "), output.status);
    if !is_right {
        let [out, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        println!("{errors}{out}");
    }
    is_right
}

/// Fails if a file below this path names a protocol that [`all`] lacks.
fn assert_all_listed(path: &Path) {
    if path.is_dir() && !path.ends_with("target") {
        let entries = fs::read_dir(path).unwrap();
        return entries.for_each(|entry| assert_all_listed(&entry.unwrap().path()));
    }
    if path.extension().is_none_or(|it| it != "rs") {
        return;
    }

    let source = fs::read_to_string(path).unwrap();
    for line in source.lines().map(str::trim) {
        let Some(rest) = line.strip_prefix("const NAME: &'static str = \"") else {
            continue;
        };
        let name = rest.trim_end_matches("\";");
        let is_listed = all().iter().any(|it| it.name == name) || OWN_CRATES.contains(&name);
        assert!(is_listed, "{}: add {name} to `all`", path.display());
    }
}
