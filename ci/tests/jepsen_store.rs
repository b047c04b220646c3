//! Tests `verify` with the folder `store` of Jepsen and Maelstrom.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{TestFolder, json};

/// A history in which a transaction misses a write that had completed, which only real time
/// forbids.
const STALE_READ: &str = "\
{:type :invoke, :process 0, :f :txn, :value [[:append 1 5]]}
{:type :ok, :process 0, :f :txn, :value [[:append 1 5]]}
{:type :invoke, :process 1, :f :txn, :value [[:r 1 nil]]}
{:type :ok, :process 1, :f :txn, :value [[:r 1 []]]}
{:type :invoke, :process 1, :f :txn, :value [[:r 1 nil]]}
{:type :ok, :process 1, :f :txn, :value [[:r 1 [5]]]}
";

/// A history of a counter whose first read lags behind.
const LATE_COUNTER: &str = "\
{:type :invoke, :process 0, :f :add, :value 2}
{:type :ok, :process 0, :f :add, :value 2}
{:type :invoke, :process 1, :f :read, :value nil}
{:type :ok, :process 1, :f :read, :value 0}
{:type :invoke, :process 1, :f :read, :value nil, :final? true}
{:type :ok, :process 1, :f :read, :value 2, :final? true}
";

fn write_run(store: &Path, run: &str, history: &str) -> PathBuf {
    let folder = store.join(run);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("history.edn"), history).unwrap();
    folder
}

fn write_log(run: &Path, options: &str) {
    let log = format!("INFO [jepsen test runner] jepsen.core: Running test:\n{options}\n\n");
    fs::write(run.join("jepsen.log"), log).unwrap();
}

/// Returns the exit code, and the specification and the verdict of each history.
fn verify(path: &Path) -> (i32, Vec<String>) {
    let (code, answer, _) = json(&["verify", path.to_str().unwrap()]);
    let row = |file: &serde_json::Value| format!("{} {}", file["spec"], file["verdict"]);
    let rows = answer["files"].as_array().unwrap().iter().map(row);
    (code, rows.map(|row| row.replace('"', "")).collect())
}

#[test]
fn every_run_of_a_store_is_checked_once() {
    let folder = TestFolder::new();
    let store = &folder.path().join("store");
    write_run(store, "current", STALE_READ);
    let counter = write_run(store, "g-counter/20260105T100000.000Z", LATE_COUNTER);
    write_run(store, "txn-list-append/20260105T110000.000Z", STALE_READ);
    let broken_off = store.join("txn-list-append/20260105T120000.000Z");
    fs::create_dir(&broken_off).unwrap();
    write_log(&broken_off, "{:name \"txn-list-append\"}");

    #[cfg(unix)]
    {
        std::os::unix::fs::symlink(&counter, store.join("latest")).unwrap();
        let (code, rows) = verify(&store.join("latest"));
        assert_eq!((code, &*rows[0]), (0, "converging-counter valid"));
    }

    let (code, rows) = verify(store);
    assert_eq!(
        rows,
        ["converging-counter valid", "strict-serializable invalid"]
    );
    assert_eq!(code, 1);
    assert_eq!(verify(folder.path()).1, rows);
    assert_eq!(verify(counter.parent().unwrap()).1, rows[..1]);
}

#[test]
fn the_log_of_a_run_names_its_workload_and_its_level() {
    let folder = TestFolder::new();
    let counter = write_run(folder.path(), "copies/a", LATE_COUNTER);
    write_log(&counter, "{:args []\n :name \"pn-counter\"}");
    let lists = write_run(folder.path(), "copies/b", STALE_READ);
    write_log(&lists, "{:args []\n :consistency-models (:read-committed)}");

    let (code, rows) = verify(folder.path());
    assert_eq!(rows, ["converging-counter valid", "read-committed valid"]);
    assert_eq!(code, 0);
}
