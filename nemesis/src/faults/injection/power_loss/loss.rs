//! Discards the unsynced data of a node that a power loss has killed, and reports the lost files.
//!
//! `it` is the fault in progress. In its report, `say` adds evidence as text, `fact` adds it as
//! data, and `because` explains a problem.

use std::sync::Arc;

use tribunal_histories::Value;

use super::is_down;
use crate::disk::FaultyDisk;
use crate::disk::crash::{DiskLoss, LossExtent};
use crate::inject::Injection;
use crate::report::{FaultReport, SPOILT_DISK, UNTESTED_DISKS};
use crate::rng::{FaultRng, stream};
use crate::vocabulary::{Node, node_name};

/// The maximum number of lost files that the report names.
const SHOWN_MAX: usize = 3;

/// Discards the unsynced changes of a node that is down, and returns the loss.
pub(super) async fn lose_power(
    it: &mut Injection<'_>,
    node: Node,
    disk: Arc<FaultyDisk>,
    extent: LossExtent,
) -> DiskLoss {
    let untested = |why| DiskLoss {
        untested: Some(why),
        ..DiskLoss::default()
    };
    if !is_down(it, node) {
        return untested("it is not down".to_owned());
    }

    let mut rng = FaultRng(stream(it.seed() ^ u64::from(node), "power-loss"));
    let loss = tokio::task::spawn_blocking(move || disk.lose_power(extent, &mut rng)).await;
    let loss = loss.map_err(std::io::Error::from).flatten();
    loss.unwrap_or_else(|error| {
        // The harness has failed halfway through changing the node's files.
        it.fact(SPOILT_DISK, node_name(node).as_str());
        untested(format!("its files could not be changed: {error}"))
    })
}

impl FaultReport {
    /// Reports the loss of one node, and returns whether its disk was tested. A node that had synced
    /// everything has passed that test.
    pub fn add_loss(&mut self, name: &str, loss: DiskLoss) -> bool {
        let mut lost = Vec::new();
        for data in &loss.data {
            lost.push(format!(
                "{} lost {} of {} bytes",
                data.file.display(),
                data.bytes,
                data.of
            ));
        }
        lost.extend(
            loss.gone
                .iter()
                .map(|file| format!("{} is gone", file.display())),
        );
        lost.extend(
            loss.back
                .iter()
                .map(|file| format!("the earlier {} is back", file.display())),
        );

        let (shown, others) = lost.split_at(lost.len().min(SHOWN_MAX));
        match (shown.len(), others.len()) {
            (0, _) if loss.untested.is_some() => {}
            (0, _) => self.say(format!("{name}: no unsynced write was seen")),
            (_, 0) => self.say(format!("{name}: {}", shown.join(", "))),
            (_, more) => self.say(format!("{name}: {}, and {more} more", shown.join(", "))),
        }
        let all = lost.iter().map(|text| Value::from(&**text)).collect();
        self.fact(&format!("{name}_lost"), Value::List(all));

        let Some(why) = loss.untested else {
            return true;
        };
        let how_far = if lost.is_empty() {
            "not"
        } else {
            "only partly"
        };
        let why = format!("the disk of {name} was {how_far} tested: {why}");
        self.because(&why);
        self.fact(UNTESTED_DISKS, Value::List(vec![Value::Text(why)]));
        // A partial test counts if something was lost.
        !lost.is_empty()
    }
}
