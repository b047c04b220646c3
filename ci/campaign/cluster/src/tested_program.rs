//! Finds the program that a run tests, and its version.

use std::path::Path;
use std::time::UNIX_EPOCH;

use tribunal_catalog::SystemInfo;
use tribunal_report::tested_program::{OWN_VERSION, TestedImage, TestedProgram};
use tribunal_runtime::adapter::{NodePlan, System};
use tribunal_terminal::units::format_utc;

/// Asks which program a node runs, and in which version. Nodes on other hosts must still be up.
pub async fn find(described: &SystemInfo, system: &dyn System, plan: &NodePlan) -> TestedProgram {
    let containers = described
        .services()
        .filter_map(|it| described.container_of(it.name));
    let images: Vec<TestedImage> = containers.map(TestedImage::of).collect();
    if !images.is_empty() {
        return TestedProgram {
            path: described.file().map(Path::to_owned),
            version: None,
            modified: None,
            reason: None,
            images,
        };
    }

    let info = system.program_info(plan).await;
    let version = match (info.version, system.described_in()) {
        (Some(version), _) => version,
        // Only a built-in system has no manifest. It has the version of Tribunal itself.
        (None, None) => Ok(OWN_VERSION.to_owned()),
        (None, Some(file)) if file.is_file() => {
            let service = system.stack().and_then(|stack| stack.service_of(plan.node));
            let table = service.map_or("[node]".to_owned(), |it| it.table_name());
            Err(format!("no `version` under {table}"))
        }
        // The manifest is compiled into this program, so the user cannot add `version` to it.
        (None, Some(_)) => Err("it cannot be asked".to_owned()),
    };

    TestedProgram {
        modified: info.path.as_deref().and_then(modified_at),
        path: info.path,
        version: version.clone().ok(),
        reason: version.err(),
        images: Vec::new(),
    }
}

fn modified_at(path: &Path) -> Option<String> {
    let modified = path.metadata().ok()?.modified().ok()?;
    let since = modified.duration_since(UNIX_EPOCH).ok()?;
    Some(format_utc(since.as_millis() as u64))
}
