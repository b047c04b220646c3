//! Two mistakes of an operator: a restored backup, and a mistyped folder. These are two of the
//! tests, or *stages*, that follow the faults of a simulation.
//!
//! Only the host's rules for folders decide these cases, before the state machine gets a message. So
//! each stage plays a random story on a [`FolderCluster`]. In both, a *witness* has heard of a write
//! that the wrong folder lacks, and a *newcomer* starts later than all other nodes.

use tribunal_machine::NodeId;

use crate::definition::system::Violation;
use crate::simulate::rng::SimRng;

use super::calm::{CalmCluster, StageResult};
use super::folder_cluster::{FolderCluster, SimFolder};
use super::lone_node::draw_guarded_node;

/// The property of the stage with a backup.
pub(in crate::simulate) const BACKUP_IS_REFUSED: &str = "An Old Backup Is Refused";

/// The name and the description of the goal that counts the simulations with that stage.
pub(super) const RESTORED: (&str, &str) = (
    "a backup is restored",
    "a node starts with an older copy of its folder, several times",
);

/// The property of the stage with a mistyped folder.
pub(in crate::simulate) const TYPO_IS_FORGIVEN: &str = "A Mistyped Folder Is Forgiven";

/// The name and the description of the goal that counts the simulations with that stage.
pub(super) const MISTYPED: (&str, &str) = (
    "a folder is mistyped",
    "a node starts with an empty folder, and then returns with its own",
);

/// The most starts with the wrong folder, as by a service manager.
const WRONG_STARTS_MAX: u64 = 4;

/// The chance of a choice between two equally important cases, in thousandths.
const EVEN_CHANCE: u64 = 500;

/// The nodes and folders of one stage.
struct Story<'a> {
    cluster: FolderCluster,
    rng: &'a mut SimRng,
    /// The node whose operator makes the mistake.
    node: NodeId,
    witness: NodeId,
}

pub(super) fn restore_backup(calm: &mut CalmCluster<'_>) -> StageResult {
    play(calm, BACKUP_IS_REFUSED, RESTORED, |story| {
        story.restore_backup()
    })
}

pub(super) fn mistype_folder(calm: &mut CalmCluster<'_>) -> StageResult {
    play(calm, TYPO_IS_FORGIVEN, MISTYPED, |story| {
        story.mistype_folder()
    })
}

/// Plays a story for a random node. An error of `plot` says how it has violated the property.
fn play(
    calm: &mut CalmCluster<'_>,
    property: &'static str,
    goal: (&'static str, &'static str),
    plot: fn(&mut Story<'_>) -> Result<(), String>,
) -> StageResult {
    let Some((node, guard)) = draw_guarded_node(calm) else {
        return Ok(());
    };
    let cluster = FolderCluster::new(calm.event_loop.world.state.size(), guard);
    let rng = &mut calm.event_loop.rng;
    let mut story = Story {
        witness: rng.one_of(&cluster.peers_of(node)),
        cluster,
        rng,
        node,
    };

    if let Err(why) = plot(&mut story) {
        return Err(calm.stalled(Violation::new(property, why), Some(node)));
    }
    calm.event_loop.counts.reach(goal);
    Ok(())
}

impl Story<'_> {
    fn restore_backup(&mut self) -> Result<(), String> {
        self.cluster.run_at_random(self.rng)?;
        let backup = self.cluster.folder(self.node).clone();
        // The copy was taken either while the node was down, or while it ran.
        if self.rng.chance(EVEN_CHANCE) {
            self.cluster.restart(self.node);
        }

        self.write_before_witness()?;
        self.try_wrong_folder(backup, "an older copy of its folder")
    }

    fn mistype_folder(&mut self) -> Result<(), String> {
        self.write_before_witness()?;

        let mistyped = self.cluster.empty_folder(self.node);
        self.try_wrong_folder(mistyped, "a mistyped folder")
    }

    /// Lets the witness hear of a write of the node, and then lets the cluster run on.
    fn write_before_witness(&mut self) -> Result<(), String> {
        self.cluster.connect_honest(self.node, self.witness)?;
        self.cluster.write_and_announce(self.node, self.witness);
        self.cluster.run_at_random(self.rng)
    }

    /// Starts the node with a wrong folder a few times, and then with its own. `name` describes the
    /// wrong one.
    fn try_wrong_folder(&mut self, wrong: SimFolder, name: &str) -> Result<(), String> {
        let (node, witness) = (self.node, self.witness);
        let newcomer = self.cluster.add_node();
        let is_informed = self.rng.chance(EVEN_CHANCE);
        if is_informed {
            self.cluster.connect_honest(newcomer, witness)?;
        }

        let own = self.cluster.restart_with(node, wrong);
        for attempt in 1..=self.rng.between(1, WRONG_STARTS_MAX) {
            // At the first attempt, a newcomer that has met no node cannot know better.
            let may_accept = attempt == 1 && !is_informed;
            let accepts = |peer| format!("{peer} accepts {node} with {name}, at start {attempt}");
            if self.cluster.connect(node, newcomer) && !may_accept {
                return Err(accepts(newcomer));
            }
            if self.cluster.connect(node, witness) {
                return Err(accepts(witness));
            }

            // Let the wrong folder catch up with the number of writes, too.
            (0..own.writes).for_each(|_| self.cluster.write(node));
            self.cluster.restart(node);
            self.cluster.restart(self.rng.one_of(&[witness, newcomer]));
        }

        self.cluster.restart_with(node, own);
        for peer in self.cluster.peers_of(node) {
            let connected = self.cluster.connect_honest(node, peer);
            connected.map_err(|why| format!("after {node} was refused with {name}, {why}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tribunal_machine::folders::FolderGuard;

    use super::*;
    use crate::simulate::rng::RngStream;

    /// Returns the number of stories, out of 200, that violate their property.
    fn count_violations(guard: FolderGuard) -> usize {
        let mut violations = 0;
        for seed in 0..200 {
            let mut story = Story {
                cluster: FolderCluster::new(2 + seed as usize / 50, guard),
                rng: &mut SimRng::new(seed, RngStream::Calm),
                node: NodeId(1),
                witness: NodeId(2),
            };
            let result = match seed % 2 {
                0 => story.restore_backup(),
                _ => story.mistype_folder(),
            };
            violations += usize::from(result.is_err());
        }
        violations
    }

    #[test]
    fn every_story_ends_well_with_the_rules_and_none_without() {
        assert_eq!(count_violations(FolderGuard::NeedsPeers), 0);
        assert_eq!(count_violations(FolderGuard::Off), 200);
    }
}
