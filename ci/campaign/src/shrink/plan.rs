//! The parts of a campaign that can be reduced, and the ways to do it.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Serialize, Serializer};
use tribunal_nemesis::schedule::{LastFault, Schedule, ScheduledFault, Targets};
use tribunal_plan::Plan;
use tribunal_plan::fault_flags::FaultOptions;
use tribunal_plan::types::List;
use tribunal_report::files::SCHEDULE;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::{Time, plural};
use tribunal_workload::Sizes;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ShrinkPlan {
    /// The length of the load.
    #[serde(rename = "seconds", serialize_with = "as_seconds")]
    pub time: Duration,
    /// Sorted by start.
    #[serde(serialize_with = "as_count")]
    pub faults: Vec<ScheduledFault>,
    /// The nodes that stay broken at the end, if the failure needs that.
    #[serde(skip)]
    pub last: Option<LastFault>,
    pub nodes: u8,
    pub clients: u16,
    pub keys: u16,
    /// Operations per second of all clients together.
    pub rate: f64,
    #[serde(rename = "pressure_seconds", serialize_with = "as_seconds")]
    pub pressure: Duration,
    pub sizes: Sizes,
    pub maintenance: bool,
    /// Whether the system worked again between its faults, as it does between scenarios.
    #[serde(skip)]
    pub is_paced: bool,
}

/// Ways to leave out what a failure may not need.
pub const SIMPLIFICATIONS: [fn(&mut ShrinkPlan); 3] = [
    |plan| plan.pressure = Duration::ZERO,
    |plan| plan.sizes = Sizes::Small,
    |plan| plan.maintenance = false,
];

/// A number that should be as small as possible.
pub struct Dimension {
    pub name: &'static str,
    pub get: fn(&ShrinkPlan) -> u32,
    pub set: fn(&mut ShrinkPlan, u32),
}

/// The number of nodes comes first: smaller clusters start faster, which speeds up all later runs.
pub const DIMENSIONS: [Dimension; 4] = [
    Dimension {
        name: "fewer nodes",
        get: |plan| plan.nodes.into(),
        set: |plan, nodes| plan.set_nodes(nodes as u8),
    },
    Dimension {
        name: "fewer operations",
        get: |plan| plan.rate.ceil() as u32,
        set: |plan, rate| plan.rate = rate.into(),
    },
    Dimension {
        name: "fewer clients",
        get: |plan| plan.clients.into(),
        set: |plan, clients| plan.clients = clients as u16,
    },
    Dimension {
        name: "fewer keys",
        get: |plan| plan.keys.into(),
        set: |plan, keys| plan.keys = keys as u16,
    },
];

impl ShrinkPlan {
    pub fn new(plan: &Plan, schedule: Schedule) -> ShrinkPlan {
        ShrinkPlan {
            time: plan.time.length.0,
            faults: schedule.faults,
            last: schedule.last,
            nodes: plan.system.nodes,
            clients: plan.load.concurrency,
            keys: plan.load.keys,
            rate: plan.load.rate,
            pressure: plan.load.pressure.0,
            sizes: plan.load.sizes,
            maintenance: plan.load.maintenance,
            is_paced: plan.is_paced(),
        }
    }

    /// Applies these reductions to a plan. Fails if the result cannot be run.
    pub fn apply_to(&self, whole: &Plan) -> anyhow::Result<(Plan, Schedule)> {
        if whole.system.info.stack().is_some() && self.nodes != whole.system.nodes {
            refuse!("the nodes of services stay as they are, because faults name them");
        }

        // The result must be a valid schedule file.
        let file = PathBuf::from(SCHEDULE);
        let schedule = Schedule {
            seed: whole.seed,
            faults: self.faults.clone(),
            last: self.last.clone(),
        };
        let schedule = Schedule::parse(&file, &schedule.to_json(), self.nodes.into())
            .map_err(|error| usage(error.to_string()))?;

        let mut plan = whole.clone();
        plan.time.length = Time(self.time);
        plan.system.nodes = self.nodes;
        plan.system.check_settings()?;

        // All faults are in the schedule.
        plan.faults.kinds = List(schedule.kinds());
        plan.faults.schedule_file = Some(file);
        plan.faults.draw = FaultOptions::default();

        let load = &mut plan.load;
        load.concurrency = self.clients;
        load.keys = self.keys;
        load.txn_keys = load
            .txn_keys
            .map(|keys| u16::from(keys).min(self.keys) as u8);
        load.rate = self.rate;
        load.pressure = Time(self.pressure);
        load.sizes = self.sizes;
        load.maintenance = self.maintenance;
        Ok((plan, schedule))
    }

    /// Keeps only this part of the load.
    pub fn within(&self, from: Duration, to: Duration) -> ShrinkPlan {
        let faults = self.faults.iter().filter_map(|fault| {
            let end = match fault.after {
                // A fault that waits for an event may begin at any time, unless later ones wait for it.
                Some(_) if !self.is_paced => fault.end().max(from + fault.lasts),
                _ => fault.end(),
            };
            let (begins, ends) = (fault.at.max(from), end.min(to));
            let lasts = ends.checked_sub(begins)?;

            // A kill needs no length.
            if lasts.is_zero() && !fault.lasts.is_zero() {
                return None;
            }
            Some(ScheduledFault {
                at: begins - from,
                lasts,
                ..fault.clone()
            })
        });
        ShrinkPlan {
            time: to - from,
            faults: faults.collect(),
            ..self.clone()
        }
    }

    /// Removes `count` faults, beginning with number `first`.
    pub fn without(&self, first: usize, count: usize) -> ShrinkPlan {
        let mut plan = self.clone();
        let end = (first + count).min(plan.faults.len());
        plan.faults.drain(first..end);
        plan
    }

    /// Shortens every time without faults to at most this length.
    pub fn with_gaps(&self, most: Duration) -> ShrinkPlan {
        let mut plan = self.clone();
        // The total time removed so far, and the original end of the last fault.
        let (mut saved, mut open_until) = (Duration::ZERO, Duration::ZERO);
        for fault in &mut plan.faults {
            let idle = fault.at.saturating_sub(open_until);
            saved += idle.saturating_sub(most);
            open_until = open_until.max(fault.end());
            fault.at -= saved;
        }
        let idle = plan.time.saturating_sub(open_until);
        plan.time -= saved + idle.saturating_sub(most);
        plan
    }

    /// Removes nodes. Faults on them hit others instead.
    fn set_nodes(&mut self, count: u8) {
        self.nodes = count;
        for fault in &mut self.faults {
            let sizes = fault.shape.map(|shape| shape.side_sizes(count.into()));
            if let Targets::Nodes(nodes) = &mut fault.targets {
                remap_nodes(nodes, count);
                // If a side is impossible with so few nodes, validation refuses the plan.
                if let Some(Some(sizes)) = sizes {
                    nodes.truncate(*sizes.end());
                }
            }
        }
        if let Some(Targets::Nodes(nodes)) = self.last.as_mut().map(|last| &mut last.targets) {
            remap_nodes(nodes, count);
            // Only a minority may stay broken. With two nodes, one is left here, and validation
            // refuses it.
            nodes.truncate(usize::from(count.saturating_sub(1) / 2).max(1));
        }
    }
}

/// Maps removed nodes to remaining ones.
fn remap_nodes(nodes: &mut Vec<u8>, count: u8) {
    for node in nodes.iter_mut() {
        *node = (*node - 1) % count + 1;
    }
    nodes.sort_unstable();
    nodes.dedup();
}

fn as_seconds<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(time.as_secs_f64())
}

fn as_count<S: Serializer>(faults: &[ScheduledFault], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(faults.len() as u64)
}

impl fmt::Display for ShrinkPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = plural(self.faults.len() as u64, "fault");
        let (seconds, nodes) = (self.time.as_secs_f64(), plural(self.nodes, "node"));
        let (clients, keys) = (plural(self.clients, "client"), plural(self.keys, "key"));
        let rate = plural(self.rate.ceil() as u64, "operation");
        write!(f, "{faults}, {seconds:.1} s, {nodes}, ")?;
        write!(f, "{clients}, {keys}, {rate}/s")?;

        if !self.pressure.is_zero() {
            write!(f, ", {:.1} s of contention", self.pressure.as_secs_f64())?;
        }
        if self.sizes != Sizes::Small {
            write!(f, ", {} sizes", self.sizes)?;
        }
        if self.maintenance {
            write!(f, ", maintenance")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const SCHEDULE: &str = r#"{"faults": [
        {"at":"2s","for":"2s","fault":"kill","targets":["n2","n5"]},
        {"at":"3s","for":"3s","fault":"partition","shape":"majority-minority","targets":["n4","n5"]},
        {"at":"16s","for":"2s","fault":"pause","targets":"leader"}
    ], "last": {"fault":"kill","targets":["n4","n5"]}}"#;

    fn plan() -> ShrinkPlan {
        let schedule = Schedule::parse(Path::new("s.json"), SCHEDULE, 5).unwrap();
        ShrinkPlan {
            time: Duration::from_secs(20),
            faults: schedule.faults,
            last: schedule.last,
            nodes: 5,
            clients: 10,
            keys: 6,
            rate: 500.0,
            pressure: Duration::ZERO,
            sizes: Sizes::Small,
            maintenance: false,
            is_paced: false,
        }
    }

    /// The time of the load, then from when to when there are faults.
    fn times(plan: &ShrinkPlan) -> (f64, Vec<(f64, f64)>) {
        let seconds = |fault: &ScheduledFault| (fault.at.as_secs_f64(), fault.end().as_secs_f64());
        (
            plan.time.as_secs_f64(),
            plan.faults.iter().map(seconds).collect(),
        )
    }

    #[test]
    fn time_without_faults_is_left_out_and_what_overlaps_still_does() {
        let close = plan().with_gaps(Duration::from_secs(1));
        assert_eq!(
            times(&close),
            (9.0, vec![(1.0, 3.0), (2.0, 5.0), (6.0, 8.0)])
        );
        assert_eq!(close.with_gaps(Duration::from_secs(1)), close);
    }

    #[test]
    fn a_part_of_the_time_has_the_faults_of_that_time() {
        let part = plan().within(Duration::from_secs(4), Duration::from_secs(17));
        assert_eq!(times(&part), (13.0, vec![(0.0, 2.0), (12.0, 13.0)]));
    }

    #[test]
    fn a_part_of_scenarios_has_its_own_instant_kills_and_no_earlier_ones() {
        let text = r#"{"faults": [
            {"at":"1s","after":{"write":1},"for":"0s","fault":"kill","targets":["n1"]},
            {"at":"5s","for":"0s","fault":"kill","targets":["n1"]},
            {"at":"9s","for":"0s","fault":"kill","targets":["n1"]}
        ]}"#;
        let whole = ShrinkPlan {
            faults: Schedule::parse(Path::new("s.json"), text, 5)
                .unwrap()
                .faults,
            is_paced: true,
            ..plan()
        };
        let part = whole.within(Duration::from_secs(4), Duration::from_secs(8));
        assert_eq!(times(&part), (4.0, vec![(1.0, 1.0)]));
    }

    #[test]
    fn fewer_nodes_are_hit_in_place_of_those_that_are_gone() {
        let mut few = plan();
        few.set_nodes(3);
        let targets: Vec<String> = few.faults.iter().map(|it| it.targets.to_string()).collect();
        assert_eq!(targets, ["n2", "n1", "leader"]);
        // Fewer than half stay broken in the end.
        assert_eq!(few.last.unwrap().nodes(), [1]);
    }
}
