//! Measures how fast texts are split into pieces and restored, compared with the bare library on
//! the same pieces: `cargo bench -p tribunal-erasure`.
//!
//! The first row has the pieces of the library's own benchmark, 32 and 32 of 1 KiB.
//!
//! On two shared virtual cores of an AMD EPYC, with `reed-solomon-simd` as the library:
//!
//! | pieces | text | encode | library | decode | library |
//! |---|---|---|---|---|---|
//! | 32 + 32, as in the library's own benchmark | 32 KiB | 1.7 GB/s | 2.1 GB/s | 0.09 GB/s | 0.11 GB/s |
//! | 3 + 2 | 64 KiB | 3.6 GB/s | 4.1 GB/s | 0.19 GB/s | 0.20 GB/s |
//! | 3 + 2 | 1 MiB | 0.2 GB/s | 2.5 GB/s | 0.28 GB/s | 0.39 GB/s |

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a benchmark reads clocks"
)]

use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::{Duration, Instant};

use reed_solomon_simd::{decode, encode};
use tribunal_erasure::code::{Code, Piece};

fn main() {
    println!(
        "{:>16} {:>10} {:>14} {:>14} {:>14} {:>14}",
        "pieces", "text", "split", "library", "join", "library"
    );
    for (data, parity, length) in [
        (32, 32, 32 << 10),
        (3, 2, 1 << 20),
        (3, 2, 64 << 10),
        (2, 1, 64),
    ] {
        let code = Code { data, parity };
        // Leave room for the 8 bytes that hold the text's length.
        let text = "x".repeat(length - 8);
        let pieces = code.split(&text);
        // Lose the first pieces, which hold the text itself.
        let left: BTreeMap<usize, Piece> = pieces
            .iter()
            .cloned()
            .enumerate()
            .skip(parity.min(data))
            .collect();
        let split = best(|| drop(black_box(code.split(&text))));
        let encoded = best(|| drop(black_box(encode(data, parity, &pieces[..data]))));
        let join = best(|| drop(black_box(code.join(&left))));
        let decoded = best(|| {
            let (own, other) = (left.range(..data), left.range(data..));
            let other = other.map(|(place, piece)| (place - data, piece));
            drop(black_box(decode(
                data,
                parity,
                own.map(|(place, piece)| (*place, piece)),
                other,
            )));
        });
        let rate = |time: Duration| format!("{:.0} MB/s", length as f64 / 1e6 / time.as_secs_f64());
        println!(
            "{:>16} {:>10} {:>14} {:>14} {:>14} {:>14}",
            format!("{data} + {parity}"),
            length,
            rate(split),
            rate(encoded),
            rate(join),
            rate(decoded)
        );
    }
}

/// Returns the shortest time of as many repetitions as fit into half a second.
fn best(work: impl Fn()) -> Duration {
    let begun = Instant::now();
    let mut best = Duration::MAX;
    while begun.elapsed() < Duration::from_millis(500) {
        let now = Instant::now();
        work();
        best = best.min(now.elapsed());
    }
    best
}
