//! Gives a path a name that no program takes for code.
//!
//! A manifest may put `{data}` into a shell script, YAML or any other language, with any quotes. No
//! escaping suits them all. Even an argument is not safe: PostgreSQL's `initdb` and
//! `mariadb-install-db` hand theirs to a shell. So a folder such as `/home/bob's runs` gets a
//! symbolic link with a *plain* name, which has no character that means anything in such a language.
//!
//! The links stay in the temporary folder, one for each such name, because the files that a run
//! leaves refer to them.

use std::path::{Path, PathBuf};

/// Returns whether a text has spaces, quotes or the like, so that a program may parse it. An
/// argument such as `--config={here}/db.conf` has none.
pub(crate) fn is_code(text: &str) -> bool {
    !text
        .chars()
        .all(|it| is_plain(it) || !it.is_ascii() || "=:,@%".contains(it))
}

fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "/._-+".contains(character)
}

fn is_plain_path(path: impl AsRef<Path>) -> bool {
    path.as_ref().to_string_lossy().chars().all(is_plain)
}

/// Returns a plain path to the same file, as text.
pub fn plain_text(path: &Path) -> String {
    plain_path(path).to_string_lossy().into_owned()
}

/// Returns the text for a path to the user's own files. It gets a link only where it would become
/// code, because some programs go up from a path without following links.
pub(crate) fn project_text(path: &Path, is_in_code: bool) -> String {
    let text = path.to_string_lossy();
    if is_in_code && is_code(&text) {
        return plain_text(path);
    }
    text.into_owned()
}

/// Like [`project_text`] within code, for a path and the text that follows it. If the path gets a
/// link, each leading `/..` of that text is resolved first, since it would lead out of the link.
pub(crate) fn project_text_before(path: &Path, after: &str) -> String {
    let (mut path, mut after) = (path, after);
    let is_in_code = true;
    if is_code(&path.to_string_lossy()) {
        while let (Some(parent), Some(rest)) = (path.parent(), after.strip_prefix("/.."))
            && !rest.starts_with(|it| it != '/' && is_plain(it))
        {
            (path, after) = (parent, rest);
        }
    }
    project_text(path, is_in_code) + after
}

fn plain_path(path: &Path) -> PathBuf {
    // Link only up to the last unusual name, so that all runs in one folder share a link.
    let has_unusual_name = |part: &&Path| part.file_name().is_some_and(|it| !is_plain_path(it));
    let Some(unusual) = path.ancestors().find(has_unusual_name) else {
        return path.to_owned();
    };

    let mut plain = link_to(unusual);
    plain.extend(path.components().skip(unusual.components().count()));
    plain
}

/// Returns this user's link to `target`, and creates it if it is missing.
#[cfg(unix)]
fn link_to(target: &Path) -> PathBuf {
    use std::hash::{DefaultHasher, Hash, Hasher};
    use std::os::unix::fs::{MetadataExt, symlink};
    use std::{env, fs, io};

    let target = std::path::absolute(target).unwrap_or_default();
    let folder = Some(env::temp_dir()).filter(|it| is_plain_path(it));
    let folder = folder.unwrap_or_else(|| "/tmp".into());
    // SAFETY: this call has no arguments, and cannot fail.
    let user = unsafe { libc::geteuid() };

    let mut hasher = DefaultHasher::new();
    loop {
        // Each try has another name. Another user may have taken one, and could change its target.
        target.hash(&mut hasher);
        let link = folder.join(format!("tribunal-path-{:016x}", hasher.finish()));
        match symlink(&target, &link) {
            Ok(()) => return link,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => {
                // The command then fails for a missing file, and never sees the unusual name.
                tracing::warn!(%error, "cannot create {}; set TMPDIR", link.display());
                return link;
            }
        }

        let is_own = fs::symlink_metadata(&link).is_ok_and(|it| it.uid() == user);
        if is_own && fs::read_link(&link).is_ok_and(|it| it == target) {
            return link;
        }
    }
}

/// Windows runs no nodes, and an ordinary user may not create links there.
#[cfg(windows)]
fn link_to(target: &Path) -> PathBuf {
    target.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_out_of_an_unusual_folder_needs_no_link() {
        for (here, after, text) in [
            ("/kv/my tests", "/../build' && ls", "/kv/build' && ls"),
            ("/kv/my tests/a", "/../..", "/kv"),
            ("/kv/tests", "/../build", "/kv/tests/../build"),
            ("/josé/job@2", "/..", "/josé/job@2/.."),
        ] {
            assert_eq!(project_text_before(Path::new(here), after), text);
        }
    }
}
