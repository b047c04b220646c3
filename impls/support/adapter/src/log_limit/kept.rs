//! Chooses the blocks in the middle of a node's log that must not be cut:
//!
//! - Those with the report of a panic. The verdict looks for these after the run, when it is known
//!   which of them a fault excuses.
//! - The latest block with the marker of a start, and the latest with a match of each probe. A
//!   probe then gives the same result as on the whole log.

use std::ops::Range;

use crate::log_blocks::Block;
use crate::log_kinds::without_colours;
use crate::readiness::{Pattern, START_MARKER};
use crate::rust_panic;

/// The most bytes that are kept for panics, which is enough for about sixty.
const PANIC_BYTES_MAX: u64 = 8 << 20;

#[derive(Debug)]
pub struct KeptBlocks {
    panics: Vec<Range<u64>>,
    /// True if the last block had a panic, whose message may go on in the next.
    is_after_panic: bool,
    start: Option<Range<u64>>,
    probes: Vec<(Pattern, Option<Range<u64>>)>,
    /// True if blocks were skipped, or there were too many panics to keep.
    pub may_lack_panic: bool,
}

impl KeptBlocks {
    pub fn new(probes: Vec<Pattern>) -> KeptBlocks {
        KeptBlocks {
            panics: Vec::new(),
            is_after_panic: false,
            start: None,
            probes: probes.into_iter().map(|probe| (probe, None)).collect(),
            may_lack_panic: false,
        }
    }

    /// Forgets all blocks, because the log has begun again.
    pub fn clear(&mut self) {
        *self = KeptBlocks::new(self.probes.drain(..).map(|(probe, _)| probe).collect());
    }

    pub fn look_at(&mut self, block: &Block) {
        let has_panic = has_panic(block);
        if has_panic || self.is_after_panic {
            let kept_bytes: u64 = self.panics.iter().map(|it| it.end - it.start).sum();
            if kept_bytes < PANIC_BYTES_MAX {
                self.panics.push(block.range.clone());
            } else {
                self.may_lack_panic |= has_panic;
            }
        }
        self.is_after_panic = has_panic;

        if block.contains(START_MARKER) {
            self.start = Some(block.range.clone());
        }
        for (probe, latest) in &mut self.probes {
            if probe.may_match(&block.bytes) && has_line(block, |line| probe.is_match(line)) {
                *latest = Some(block.range.clone());
            }
        }
    }

    /// Returns the kept blocks in order.
    pub fn ranges(&self) -> Vec<Range<u64>> {
        let of_probes = self.probes.iter().filter_map(|(_, latest)| latest.as_ref());
        let all = self.panics.iter().chain(&self.start).chain(of_probes);
        let mut ranges = Vec::from_iter(all.cloned());
        ranges.sort_by_key(|range| range.start);
        ranges
    }
}

fn has_panic(block: &Block) -> bool {
    block.contains(rust_panic::WORD)
        && has_line(block, |line| {
            rust_panic::find_report(&without_colours(line)).is_some()
        })
}

fn has_line(block: &Block, is_wanted: impl Fn(&str) -> bool) -> bool {
    String::from_utf8_lossy(&block.bytes).lines().any(is_wanted)
}
