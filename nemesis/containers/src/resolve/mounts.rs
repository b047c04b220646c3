//! Resolves the volumes, bind mounts, secrets and configs of a service. In a `ServiceSource`,
//! `file` is the service's entry in the Compose file, and `config` is the configuration of its
//! image.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use tribunal_nemesis::container_paths::resolve_within;

use super::service::ServiceSource;
use crate::compose::schema::{FileSource, FileUse, TmpfsOptions, Volume, VolumeOptions, Word};
use crate::stack::{Mount, MountSource, TextFile};

/// The default permissions of a secret or a config.
const USUAL_MODE: u32 = 0o444;

impl ServiceSource<'_> {
    /// Returns the service's mounts in the order of their paths, so that each comes after the one
    /// that contains it.
    pub(super) fn mounts(&self) -> Result<Vec<Mount>, String> {
        let mut mounts = Vec::new();
        for (target, _) in self.config.volumes.iter().flatten() {
            let source = self.volume(None, Path::new(target), &VolumeOptions::default())?;
            mounts.push(self.mount(Path::new(target), source, false));
        }

        for volume in &self.file.volumes {
            mounts.push(self.mount(&volume.target, self.source_of(volume)?, volume.read_only));
        }
        for line in &self.file.tmpfs {
            let (target, options) = line.split_once(':').unwrap_or((line, ""));
            let options = options.split_terminator(',').map(str::to_owned);
            mounts.push(self.mount(
                Path::new(target),
                MountSource::Memory(options.collect()),
                false,
            ));
        }

        for secret in &self.file.secrets {
            mounts.push(self.file_mount(
                secret,
                &self.project.secrets,
                "/run/secrets",
                MountSource::Text,
            )?);
        }
        for config in &self.file.configs {
            mounts.push(self.file_mount(
                config,
                &self.project.configs,
                "/",
                MountSource::Config,
            )?);
        }

        // A mount in the Compose file replaces the image's volume at the same path.
        let by_target = mounts
            .into_iter()
            .map(|mount| (mount.target.clone(), mount));
        Ok(BTreeMap::from_iter(by_target).into_values().collect())
    }

    fn mount(&self, target: &Path, source: MountSource, is_read_only: bool) -> Mount {
        Mount {
            target: resolve_within(&self.image.root, target),
            source,
            is_read_only,
            is_implied: false,
        }
    }

    fn source_of(&self, volume: &Volume) -> Result<MountSource, String> {
        let source = volume.source.clone().filter(|it| !it.is_empty());
        match (&*volume.kind, source) {
            ("tmpfs", _) => Ok(MountSource::Memory(tmpfs_options(&volume.tmpfs))),
            // `/dev/null` is a device, not a file or a folder. An empty file takes its place.
            ("bind", Some(path)) if path == "/dev/null" => Ok(MountSource::Text(TextFile {
                text: String::new(),
                mode: 0o666,
                owner: (0, 0),
            })),
            ("bind", Some(path)) => Ok(MountSource::Bind(path.into())),
            (_, name) => self.volume(name, &volume.target, &volume.volume),
        }
    }

    fn volume(
        &self,
        name: Option<String>,
        target: &Path,
        options: &VolumeOptions,
    ) -> Result<MountSource, String> {
        let part = options.subpath.clone();
        if !part
            .components()
            .all(|it| matches!(it, Component::Normal(_) | Component::CurDir))
        {
            return Err(format!(
                "expected a `subpath` within its volume, not {}",
                part.display()
            ));
        }

        // The seed is the image's folder at `target`, with whose files a new volume begins. Its
        // existence is not checked here, because this process may be unable to look into the image.
        let is_seeded = !options.nocopy && part.as_os_str().is_empty();
        let seed = is_seeded.then(|| self.image.file(target));
        Ok(MountSource::Volume { name, part, seed })
    }

    /// Returns the mount of a secret or a config. `folder` is its default location, and `inline`
    /// wraps a text that comes from no file.
    fn file_mount(
        &self,
        used: &FileUse,
        sources: &BTreeMap<String, FileSource>,
        folder: &str,
        inline: fn(TextFile) -> MountSource,
    ) -> Result<Mount, String> {
        let name = &used.source;
        let target = PathBuf::from(folder).join(used.target.as_ref().unwrap_or(name));
        let source = sources
            .get(name)
            .ok_or(format!("there is no secret or config `{name}`"))?;

        if let Some(file) = &source.file {
            if !file.exists() {
                return Err(format!("there is no file {} for `{name}`", file.display()));
            }
            return Ok(self.mount(&target, MountSource::Bind(file.clone()), true));
        }

        let text = match (&source.content, &source.environment) {
            (Some(text), _) => text.clone(),
            (None, Some(variable)) => (self.variable)(variable)
                .ok_or(format!("`{name}` needs the variable {variable}; export it"))?,
            (None, None) => {
                return Err(format!(
                    "`{name}` is external; give it a `file` in an override file"
                ));
            }
        };
        let id = |word: &Option<Word>| word.as_ref().and_then(|it| it.text().parse().ok());
        let file = TextFile {
            text,
            mode: used
                .mode
                .as_ref()
                .and_then(Word::mode)
                .unwrap_or(USUAL_MODE),
            owner: (id(&used.uid).unwrap_or(0), id(&used.gid).unwrap_or(0)),
        };
        Ok(self.mount(&target, inline(file), false))
    }
}

fn tmpfs_options(options: &TmpfsOptions) -> Vec<String> {
    let size = options
        .size
        .as_ref()
        .map(|size| format!("size={}", size.text()));
    let mode = options
        .mode
        .as_ref()
        .and_then(Word::mode)
        .map(|mode| format!("mode={mode:o}"));
    size.into_iter().chain(mode).collect()
}
