//! Asks Docker for images. None of them ever runs there.
//!
//! | module | holds |
//! |---|---|
//! | [`cache`] | the unpacked files of images, and their limit |
//! | [`unpack`] | copies these files out of Docker |

pub mod cache;
pub mod unpack;

use std::collections::BTreeMap;
use std::process::Command;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::tools::output_of;

/// The part of `docker image inspect` that a run needs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DockerImage {
    pub id: String,
    pub os: String,
    pub config: ImageConfig,
    #[serde(rename = "RootFS")]
    root_fs: RootFs,
}

/// The configuration of an image. Docker prints `null` for missing values.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageConfig {
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub env: Option<Vec<String>>,
    pub user: String,
    pub working_dir: String,
    pub stop_signal: String,
    pub exposed_ports: Option<BTreeMap<String, IgnoredAny>>,
    pub volumes: Option<BTreeMap<String, IgnoredAny>>,
    pub healthcheck: Option<ImageHealthCheck>,
}

/// The health check of an image. Times are in nanoseconds, and zero means the default.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageHealthCheck {
    pub test: Option<Vec<String>>,
    pub interval: u64,
    pub timeout: u64,
    pub start_period: u64,
    pub start_interval: u64,
    pub retries: u32,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct RootFs {
    layers: Vec<String>,
}

impl DockerImage {
    /// Returns the images with these names that Docker has.
    pub fn find_all(names: &[String]) -> BTreeMap<String, DockerImage> {
        if let Ok(images) = inspect(names) {
            return names.iter().cloned().zip(images).collect();
        }

        // The response for several images does not say which are missing, so ask for each.
        let find = |name: &String| {
            Some((
                name.clone(),
                inspect(std::slice::from_ref(name)).ok()?.pop()?,
            ))
        };
        names.iter().filter_map(find).collect()
    }

    /// Returns the name of the image's folder in the cache. It depends on the layers, because
    /// services that are built from one Dockerfile have different ids and the same layers.
    pub fn cache_key(&self) -> String {
        crate::short_hash(&self.root_fs.layers.join(" "))
    }
}

fn inspect(names: &[String]) -> Result<Vec<DockerImage>, String> {
    let mut command = Command::new("docker");
    let text = output_of(command.args(["image", "inspect", "--"]).args(names))?;
    serde_json::from_str(&text).map_err(|error| error.to_string())
}
