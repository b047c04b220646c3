//! Measures how fast files of 100,000 transactions are read and checked, as the best of three:
//! `cargo bench -p tribunal-checker --bench transactions`. With `-- 1000000 "Lists, Snapshot:"` the
//! files have a million, and only rows with such a name are measured.

use std::time::{Duration, Instant};

use std::path::Path;

use tribunal_checker::transactions::{Analysis, Level};
use tribunal_checker::{Limits, Verdict};
use tribunal_histories::generate::transactions::{Isolation, Object, Shape, history};
use tribunal_histories::{Event, History, Kind, ReadOptions, WriteFormat, transactions};

/// The levels that are measured.
const LEVELS: [&str; 6] = [
    "read-committed",
    "read-atomic",
    "strong-session-causal",
    "snapshot-isolation",
    "serializable",
    "strict-serializable",
];

fn main() {
    let arguments = || std::env::args().skip(1).filter(|it| !it.starts_with("--"));
    let count = arguments().find_map(|it| it.parse().ok());
    let count: usize = count.unwrap_or(100_000);
    let wanted = arguments().find(|it| it.parse::<usize>().is_err());
    let wanted = wanted.unwrap_or_default();
    println!(
        "{:50} {:>12} {:>6} {:>10}  verdict",
        "history", "transactions", "ms", "txns/s"
    );
    for object in [Object::Lists, Object::Registers] {
        for isolation in [
            Isolation::StrictSerializable,
            Isolation::Snapshot,
            Isolation::None,
        ] {
            let name = |level: Level| format!("{object:?}, {isolation:?}: {level}");
            let levels = LEVELS.iter().map(|name| name.parse().expect("a level"));
            let levels: Vec<Level> = levels.filter(|it| name(*it).contains(&wanted)).collect();
            if levels.is_empty() {
                continue;
            }
            let path =
                std::env::temp_dir().join(format!("transactions-{}.edn", std::process::id()));
            let mut text = Vec::new();
            let written = made(object, isolation, count).write_as(WriteFormat::Edn, &mut text);
            written.expect("a text in memory");
            // Jepsen's files have no header.
            let header = text.iter().position(|&byte| byte == b'\n').expect("a line");
            std::fs::write(&path, &text[header + 1..]).expect("a file");
            for level in levels {
                judged(&name(level), &path, level);
            }
            std::fs::remove_file(&path).expect("the file");
        }
    }
}

/// Generates a history with 20 clients, 100 keys at a time of at most 32 writes each, and 1 to 4
/// micro-operations per transaction. One in 100 has an unknown outcome.
fn made(object: Object, isolation: Isolation, count: usize) -> History {
    let shape = Shape {
        processes: 20,
        keys: 100,
        writes_per_key: 32,
        length_max: 4,
        info_one_in: 100,
        ..Shape::small(object, isolation)
    };
    let mut random = 0x9e37_79b9_7f4a_7c15_u64;
    let script: Vec<u32> = (0..5 * count)
        .map(|_| {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            (random >> 32) as u32
        })
        .collect();
    let mut history = history(&shape, &script);
    let mut begun = 0;
    let is_enough = |event: &Event| {
        begun += usize::from(event.kind == Kind::Invoke);
        begun > count
    };
    let end = history.events.iter().position(is_enough);
    history.events.truncate(end.unwrap_or(usize::MAX));
    history
}

fn judged(name: &str, path: &Path, level: Level) {
    let mut best = Duration::MAX;
    let mut last = None;
    for _ in 0..3 {
        let begun = Instant::now();
        let read = transactions::read(path, None, &ReadOptions::default()).expect("a file");
        let all = read.expect("transactions").transactions;
        let case = Analysis::of(&all, None).expect("new values");
        last = Some(case.at(level, &Limits::default()));
        best = best.min(begun.elapsed());
    }
    let report = last.expect("judged");
    let verdict = match &report.verdict {
        Verdict::Valid => "valid".to_owned(),
        Verdict::Unknown(limit) => limit.to_string(),
        Verdict::Invalid(witness) => {
            let count = witness.operations.len();
            format!("{} of {count} transactions", witness.anomaly)
        }
    };
    println!(
        "{name:50} {:>12} {:>6.0} {:>10.0}  {verdict}",
        report.operations,
        best.as_secs_f64() * 1e3,
        report.operations as f64 / best.as_secs_f64()
    );
}
