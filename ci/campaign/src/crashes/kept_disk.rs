//! Saves the *disk* of each violation that `tribunal crashes` has found: the nodes' files after the
//! simulated crash. `tribunal replay` and the user can then start the nodes on it.
//!
//! ```text
//! disk-1/
//!   crash.json       the *case*: the violation, and the crash that caused it
//!   workload.jsonl   the history up to the crash
//!   options.toml     the options of the run
//!   nodes/1/data/    the files of each node
//!   start-n1.sh      starts that node on a copy of its files
//! ```
//!
//! The methods belong to `TrialCluster`, the cluster on which the disks were tried.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use tribunal_adapter::{NodePlan, System, secrets};
use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{DiskImage, DiskModel, Owner};
use tribunal_nemesis::node_name;
use tribunal_plan::folder::write;
use tribunal_terminal::output::{joined, shell_path};

use super::case::CrashCase;
use super::recorded_run::RecordedRun;
use super::report::CrashReport;
use super::trial::{Request, TrialCluster, data_folders};

/// The name of the file that describes a kept disk.
pub const KEPT: &str = "crash.json";

/// The file with the history up to a crash, or up to the end of the recorded workload. Under the
/// usual name `history.jsonl`, `tribunal verify` would check it without the crash.
pub const WORKLOAD: &str = "workload.jsonl";

/// The file with the options. Under the usual name `campaign.toml`, the folder would pass for that
/// of an ordinary run.
pub const OPTIONS: &str = "options.toml";

/// The contents of `crash.json`.
#[derive(Serialize, Deserialize)]
pub struct KeptDisk {
    pub case: CrashCase,
    /// The disk model that the user asked for, which a replay uses again. The case has only the
    /// least model that allows its losses.
    pub asked: DiskModel,
    /// The folder of the run.
    pub run: PathBuf,
    /// The writes and reads with which the harness tests the nodes after each restart.
    pub requests: Vec<Request>,
    /// The owners of files in containers, by their paths in this folder. On disk, the user owns all
    /// files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub owners: BTreeMap<PathBuf, Owner>,
}

impl TrialCluster {
    /// Saves the disk of each case in the report, and notes its folder in the case.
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
            // `origin` has the one or two crashes that led to the disk, and the history before
            // them.
            let (crashes, before) = case.origin.take().expect("the search found this case");
            let image = crashes.disk(&run.recording);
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

        // A container starts only within a run, so it gets no script.
        if !has_containers {
            for (plan, copy) in plans.iter().zip(&copies) {
                let file = folder.join(format!("start-{}.sh", node_name(plan.node)));
                write(&file, &start_script(&*run.system, plan, copy))?;
            }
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

/// Returns a shell script that starts a node on a fresh copy of its kept data. The script takes
/// secrets from their variables.
fn start_script(system: &dyn System, plan: &NodePlan, kept_data: &Path) -> String {
    let line = system.command(plan);
    let variables = line.environment.iter();
    let variables = variables.map(|(name, value)| format!("{name}={value}"));
    let program = line.program.display().to_string();
    let words = variables.chain([program]).chain(line.arguments);
    let words = joined(words.map(|word| secrets::shell_word(&word)), " ");

    // The run's folder keeps only masked copies of these files.
    let mut files = String::new();
    for (path, text) in secrets::files::with_secrets(plan.data.parent().unwrap_or(&plan.data)) {
        let (path, text) = (shell_path(&path), secrets::shell_word(&text));
        files += &format!("(umask 077 && rm -f {path} && printf %s {text} >{path}) &&\n");
    }

    let (copy, data) = (shell_path(kept_data), shell_path(&plan.data));
    format!("{files}rm -rf {data} && cp -a {copy} {data} && cd {data}/.. &&\nexec env {words}\n")
}
