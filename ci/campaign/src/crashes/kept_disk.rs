//! Saves the disk of a violation, so that `replay` and the user can start the nodes on it.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use tribunal_adapter::{NodePlan, System};
use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{DiskImage, DiskModel, Owner};
use tribunal_nemesis::node_name;
use tribunal_plan::folder::write;
use tribunal_terminal::output::{joined, shell_path, shell_word};

use super::case::CrashCase;
use super::recorded_run::RecordedRun;
use super::report::CrashReport;
use super::trial::{Request, TrialCluster, data_folders};

/// The name of the file that describes a kept disk.
pub const KEPT: &str = "crash.json";

/// The names of the files with the operations up to the end of a run or up to a crash, and with the
/// options of a kept disk. Under the usual names, other commands would check them without the
/// crash.
pub const WORKLOAD: &str = "workload.jsonl";
pub const OPTIONS: &str = "options.toml";

/// The contents of `crash.json`.
#[derive(Serialize, Deserialize)]
pub struct KeptDisk {
    pub case: CrashCase,
    /// The disk model that the user asked for.
    pub asked: DiskModel,
    /// The folder of the run.
    pub run: PathBuf,
    /// The requests that are sent after each restart.
    pub requests: Vec<Request>,
    /// The owners of files in containers, by their paths in this folder. On disk, the user owns all
    /// files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub owners: BTreeMap<PathBuf, Owner>,
}

impl TrialCluster {
    pub async fn keep_cases(
        &self,
        run: &RecordedRun,
        report: &mut CrashReport,
    ) -> anyhow::Result<()> {
        if report.cases.is_empty() {
            return Ok(());
        }

        let plans = self.prepare_for_scripts().await?;
        for (case, number) in report.cases.iter_mut().zip(1..) {
            // Take the crashes that led to the disk, and the history up to the first of them.
            let (scenario, before) = case.origin.take().expect("the search found this case");
            let image = scenario.disk(&run.recording);
            case.kept = Some(self.keep(number, case, &image, &before, &plans)?);
        }
        Ok(())
    }

    /// Returns the plans of the nodes for their start scripts. The services' virtual network is
    /// gone when a script runs, so those nodes get loopback addresses, also in their files.
    async fn prepare_for_scripts(&self) -> anyhow::Result<Vec<NodePlan>> {
        let run = &self.running.live.run;
        // A system without services has no virtual network, so its addresses stay valid.
        if self.plan.system.info.stack().is_none() {
            return Ok(run.plans.to_vec());
        }

        let plans = Vec::from_iter(run.plans.iter().map(move_to_loopback));
        let prepared = run.system.prepare(&plans, self.folder.absolute()).await;
        prepared.map_err(anyhow::Error::msg)?;
        Ok(plans)
    }

    /// Saves the disk of the case with this number, with all that `replay` needs and a start script.
    fn keep(
        &self,
        number: usize,
        case: &CrashCase,
        image: &DiskImage,
        before: &History,
        plans: &[NodePlan],
    ) -> anyhow::Result<PathBuf> {
        let name = format!("disk-{number}");
        let run = &self.running.live.run;
        let folder = self.folder.absolute().join(&name);
        let copies = data_folders(&folder, self.plan.system.nodes);
        image.write(&copies).context("keep a disk")?;
        before.write(File::create(folder.join(WORKLOAD))?)?;

        let has_containers = self.plan.system.info.containers.is_some();
        let mut owners = BTreeMap::new();
        if has_containers {
            owners = image.owners(&data_folders(Path::new(""), self.plan.system.nodes));
        }

        let kept = KeptDisk {
            owners,
            case: case.clone(),
            asked: self.model,
            run: self.folder.absolute().to_owned(),
            requests: self.requests.clone(),
        };
        write(&folder.join(KEPT), &serde_json::to_string_pretty(&kept)?)?;
        write(&folder.join(OPTIONS), &self.plan.to_toml(&folder)?)?;

        // A container starts only within a run.
        for (plan, copy) in plans.iter().zip(&copies).filter(|_| !has_containers) {
            let file = folder.join(format!("start-{}.sh", node_name(plan.node)));
            write(&file, &start_script(&*run.system, plan, copy))?;
        }
        Ok(self.folder.shown().join(name))
    }
}

/// Gives node N the address 127.77.0.N, where no server on this host is likely to listen.
fn move_to_loopback(plan: &NodePlan) -> NodePlan {
    let mut moved = plan.clone();
    let address_of = |node| IpAddr::from([127, 77, 0, node]);
    moved.peer_listen.set_ip(address_of(plan.node));
    moved.client_listen.set_ip(address_of(plan.node));
    for (node, peer) in &mut moved.peers {
        peer.set_ip(address_of(*node));
    }
    moved
}

/// Returns a shell script that starts a node on a fresh copy of its kept data.
fn start_script(system: &dyn System, plan: &NodePlan, kept_data: &Path) -> String {
    let line = system.command(plan);
    let variables = line.environment.iter();
    let variables = variables.map(|(name, value)| format!("{name}={value}"));
    let program = line.program.display().to_string();
    let words = variables.chain([program]).chain(line.arguments);
    let words = joined(words.map(shell_word), " ");

    let (copy, data) = (shell_path(kept_data), shell_path(&plan.data));
    format!("rm -rf {data} && cp -a {copy} {data} && cd {data}/.. &&\nexec env {words}\n")
}
