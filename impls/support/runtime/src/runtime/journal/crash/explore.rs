//! Runs a script on the simulated disk, and checks that the journal recovers from every possible
//! crash. A *moment* is the state after one disk operation. An *image* is one disk that a power
//! loss may leave behind.
//!
//! ```text
//!   script ── every moment ──┬─ power loss: every image ──> recovery ── every moment ─┐
//!                            └─ kill: the kernel lives ───> recovery ── every moment ─┤
//!                                                                                     │
//!                             recovery  <── a second power loss or kill ──────────────┘
//! ```
//!
//! Each recovery starts the node, checks the recovered data, and commits some more records.
//! `crash` and `recover` call each other to go through this tree.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use super::disk::{Failure, Handle, Simulated, State};
use super::images::after_power_loss;
use super::machine::{Lists, Record, fold};
use crate::runtime::Mutant;
use crate::runtime::journal::{Identity, Journal, JournalError, JournalSettings};
use tribunal_machine::NodeId;

/// The data folder. Its path is deep enough that the folders above it must be created too.
const DATA: &str = "/srv/nodes/n1";

/// The number of crashes in a row that are explored. With 2, each recovery is crashed too.
const CRASHES_IN_A_ROW: u8 = 2;

/// One *persist*: a list of records that must reach the disk together or not at all.
type Persist = Vec<Record>;

/// One step of a script.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// One group commit, after which the outputs that wait for it leave.
    Commit(Vec<Persist>),
    /// A checkpoint, which begins the next generation of files.
    Checkpoint,
    /// A checkpoint, with a group commit after its beginning.
    CheckpointAround(Vec<Persist>),
    /// The process ends and starts again.
    Restart,
}

/// The promises that a node has made to others up to some moment, which a recovery must keep.
/// `disk.say` attaches them to the disk's current moment, where they are found again as
/// `moment.said`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Exposure {
    /// Every persist that was handed to the journal, oldest first.
    appended: Vec<Persist>,
    /// The number of those persists that must survive, because an output relied on them.
    acknowledged: usize,
    /// The latest incarnation that others have seen. An *incarnation* is a count of the node's
    /// starts.
    incarnation: u64,
}

/// The numbers of crashes and recoveries that were explored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ExploredCounts {
    pub(super) crashes: usize,
    pub(super) recoveries: usize,
}

/// The description of a crash after which the journal broke a guarantee.
#[derive(Debug)]
pub(super) struct Broken(pub(super) String);

/// The reason why a node stopped.
#[derive(Debug)]
pub(super) enum Stop {
    /// The disk failed, or the node refused to continue.
    Ended(JournalError),
    /// The journal broke a guarantee.
    Broken(String),
}

impl From<JournalError> for Stop {
    fn from(error: JournalError) -> Stop {
        Stop::Ended(error)
    }
}

impl From<Stop> for Broken {
    fn from(stop: Stop) -> Broken {
        Broken(match stop {
            Stop::Ended(error) => format!("the node does not go on: {error}"),
            Stop::Broken(why) => why,
        })
    }
}

pub(super) type Disk = Arc<Simulated<Exposure>>;

/// Marks a recovery in `Explorer::explored`. It is above any real depth.
const RECOVERY_TAG: u8 = 100;

/// Explores the crashes of scripts, with the correct journal or a seeded bug.
#[derive(Default)]
pub(super) struct Explorer {
    /// The seeded bug, if any.
    mutant: Option<Mutant>,
    counts: ExploredCounts,
    /// The arguments with which `crash` and `recover` were called, so that no case is explored
    /// twice. `recover` adds `RECOVERY_TAG` to its depth, which keeps its entries apart.
    explored: HashSet<(State, Exposure, u8)>,
}

impl Explorer {
    pub(super) fn of(mutant: Option<Mutant>) -> Explorer {
        Explorer {
            mutant,
            ..Explorer::default()
        }
    }

    /// Checks every crash of a script.
    pub(super) fn crashes(&mut self, script: &[Step]) -> Result<ExploredCounts, Broken> {
        let disk = self.perform(script, None)?;
        for moment in disk.moments() {
            self.crash(&moment.state, &moment.said, CRASHES_IN_A_ROW)?;
        }
        Ok(self.counts)
    }

    /// Checks every crash of a script in which one operation fails, for each operation and each
    /// kind of failure.
    pub(super) fn failures(&mut self, script: &[Step]) -> Result<ExploredCounts, Broken> {
        // Count the operations in a run without failures.
        let operations = self.perform(script, None)?.operations();
        for failing in 0..operations {
            for how in [Failure::Eio, Failure::Enospc] {
                let disk = self.perform(script, Some((failing, how)))?;
                // Skip the early moments, which do not yet differ from the run without failures.
                for moment in disk.moments().into_iter().skip(failing) {
                    self.crash(&moment.state, &moment.said, CRASHES_IN_A_ROW)
                        .map_err(|broken| {
                            Broken(format!(
                                "operation {failing} fails by {how:?}: {}",
                                broken.0
                            ))
                        })?;
                }
            }
        }
        Ok(self.counts)
    }

    /// Runs a script on an empty disk, up to the first error. `failing` makes the disk operation
    /// with that number fail.
    fn perform(&self, script: &[Step], failing: Option<(usize, Failure)>) -> Result<Disk, Broken> {
        let disk = Simulated::new(State::empty(), Exposure::default());
        if let Some((operation, how)) = failing {
            disk.fail(operation, how);
        }
        match self.perform_on(&disk, script, Exposure::default()) {
            // The injected failure ends the process. The caller tests the crashes that may follow.
            Err(Stop::Ended(_)) if failing.is_some() => Ok(disk),
            Err(stop) => Err(stop.into()),
            Ok(()) => Ok(disk),
        }
    }

    /// Starts a node that has already made the promises in `said`, and runs a script.
    pub(super) fn perform_on(
        &self,
        disk: &Disk,
        script: &[Step],
        mut said: Exposure,
    ) -> Result<(), Stop> {
        let mut journal = self.start(disk, &mut said)?;
        for step in script {
            match step {
                Step::Commit(persists) => self.commit(&mut journal, disk, &mut said, persists)?,
                Step::Checkpoint => journal.checkpoint()?,
                Step::CheckpointAround(persists) => {
                    let checkpoint = journal.log.begin_checkpoint()?;
                    self.commit(&mut journal, disk, &mut said, persists)?;
                    journal.log.end_checkpoint(checkpoint.write()?);
                }
                Step::Restart => journal = self.start(disk, &mut said)?,
            }
        }
        Ok(())
    }

    /// Starts the node and checks the journal's guarantees. The recovered data must be a prefix of
    /// whole persists, and include every persist that an output relied on. The incarnation must be
    /// one that others have never seen. The recovered data then becomes the node's promise in
    /// `said`.
    fn start(&self, disk: &Disk, said: &mut Exposure) -> Result<Journal<Lists>, Stop> {
        let journal = self.open(disk)?;
        let found = journal.durable();
        let prefixes = said.acknowledged..=said.appended.len();
        let Some(kept) = prefixes
            .clone()
            .find(|n| fold(&said.appended[..*n]) == *found)
        else {
            let appended = &said.appended;
            return Err(Stop::Broken(format!(
                "{found:?} is found, none of the prefixes {prefixes:?} of {appended:?}"
            )));
        };
        let (incarnation, before) = (journal.recovery().incarnation, said.incarnation);
        if incarnation <= before {
            return Err(Stop::Broken(format!(
                "incarnation {incarnation} starts, though {before} has spoken"
            )));
        }
        said.appended.truncate(kept);
        (said.acknowledged, said.incarnation) = (kept, incarnation);
        disk.say(said.clone());
        Ok(journal)
    }

    fn commit(
        &self,
        journal: &mut Journal<Lists>,
        disk: &Disk,
        said: &mut Exposure,
        persists: &[Persist],
    ) -> Result<(), Stop> {
        // During the append, the persists may or may not survive. After it, they must.
        said.appended.extend_from_slice(persists);
        disk.say(said.clone());
        journal.append(persists)?;
        said.acknowledged = said.appended.len();
        disk.say(said.clone());
        Ok(())
    }

    fn open(&self, disk: &Disk) -> Result<Journal<Lists>, JournalError> {
        let identity = Identity::new::<Lists>("blue", NodeId(1));
        let settings = JournalSettings {
            checkpoint_bytes: u64::MAX,
            mutant: self.mutant,
        };
        Journal::open_on(
            Arc::new(Handle(Arc::clone(disk))),
            Path::new(DATA),
            &identity,
            settings,
        )
    }

    /// Checks that the node starts from this disk, keeps its guarantees, and can write again.
    pub(super) fn check_restart(&self, disk: &Disk, said: &Exposure) -> Result<(), Broken> {
        let more = vec![vec![Record::Push(99)], vec![Record::Push(98)]];
        Ok(self.perform_on(disk, &[Step::Commit(more)], said.clone())?)
    }

    /// Crashes in this state in every possible way, and recovers. If `depth` is above 1, also
    /// crashes during the recovery.
    pub(super) fn crash(
        &mut self,
        state: &State,
        said: &Exposure,
        depth: u8,
    ) -> Result<(), Broken> {
        if !self.explored.insert((state.clone(), said.clone(), depth)) {
            return Ok(());
        }
        self.counts.crashes += 1;
        for image in after_power_loss(state) {
            self.recover(image, said, depth)
                .map_err(|broken| Broken(format!("after a power loss {}", broken.0)))?;
        }
        // After a kill, the kernel's cache still holds the unsynced writes.
        self.recover(state.clone(), said, depth)
            .map_err(|broken| Broken(format!("after a kill {}", broken.0)))
    }

    /// Restarts the node on the disk that a crash has left. If `depth` is above 1, crashes it again
    /// at every moment of that.
    fn recover(&mut self, state: State, said: &Exposure, depth: u8) -> Result<(), Broken> {
        if !self
            .explored
            .insert((state.clone(), said.clone(), depth + RECOVERY_TAG))
        {
            return Ok(());
        }
        self.counts.recoveries += 1;
        // A failed sync of a folder makes the file system read-only, and a kill does not reset
        // that.
        if state.is_read_only() {
            // The node cannot start, so it makes no promises.
            return Ok(());
        }
        let disk = Simulated::new(state, said.clone());
        self.check_restart(&disk, said)?;
        if depth > 1 {
            for moment in disk.moments() {
                self.crash(&moment.state, &moment.said, depth - 1)
                    .map_err(|broken| Broken(format!("and a recovery, {}", broken.0)))?;
            }
        }
        Ok(())
    }
}
