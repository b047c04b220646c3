//! Finds the files that an entry of a manifest's `logs` refers to. An entry is a path or a glob
//! pattern.

use std::path::{Path, PathBuf};

use glob::Pattern;

/// Returns the existing files that a path or a pattern matches.
pub fn matching(entry: &Path) -> Vec<PathBuf> {
    let mut files = find(entry);
    // A name such as `app[1].log` may be meant as it is written.
    if entry.is_file() && !files.iter().any(|file| file == entry) {
        files.push(entry.to_owned());
    }
    files
}

/// The matching file that was written last.
pub fn newest(entry: &Path) -> Option<PathBuf> {
    let modified = |file: &PathBuf| file.metadata().and_then(|about| about.modified()).ok();
    matching(entry).into_iter().max_by_key(modified)
}

/// Returns the rotated logs next to the matching files. For `app.log`, these are `app.log.1`,
/// `app.log-20240101`, `app.log.old` and `app-2024-01-01.log`, also with `.gz`.
pub fn rotated(entry: &Path) -> Vec<PathBuf> {
    let name = entry.file_name().unwrap_or_default().to_string_lossy();
    let mut names = vec![
        format!("{name}[._-][0-9]*"),
        format!("{name}.old*"),
        format!("{name}.bak"),
        format!("{name}.gz"),
    ];
    if let Some((stem, extension)) = name.rsplit_once('.') {
        names.push(format!("{stem}[._-][0-9]*.{extension}"));
        names.push(format!("{stem}[._-][0-9]*.{extension}.gz"));
    }

    let files_named = |name: &String| find(&entry.with_file_name(name));
    names.iter().flat_map(files_named).collect()
}

fn find(pattern: &Path) -> Vec<PathBuf> {
    // Escape the part of the path that is an existing folder. The name of the run's folder may
    // contain glob characters.
    let mut folders = pattern.ancestors().skip(1);
    let folder = folders.find(|it| it.is_dir()).unwrap_or(Path::new(""));
    let rest = pattern.strip_prefix(folder).unwrap_or(pattern);
    let escaped = Path::new(&Pattern::escape(&folder.to_string_lossy())).join(rest);

    let paths = glob::glob(&escaped.to_string_lossy()).into_iter().flatten();
    paths.flatten().filter(|path| path.is_file()).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn an_entry_names_its_files_and_their_rotations_but_no_neighbours() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().join("run[1]");
        fs::create_dir_all(folder.join("old")).unwrap();
        let all = "app.log app.log.1 app.log.2.gz app-2024.log app.log.lock app-audit.log app2.log \
                   b[1].txt old/c.txt";
        for name in all.split(' ') {
            fs::write(folder.join(name), "").unwrap();
        }
        let names = |files: Vec<PathBuf>| {
            let names = files.iter().flat_map(|it| it.file_name()?.to_str());
            Vec::from_iter(names).join(" ")
        };

        for (entry, expected) in [
            ("app.log", "app.log"),
            ("app-*.log", "app-2024.log app-audit.log"),
            ("b[1].txt", "b[1].txt"),
            ("*/c.txt", "c.txt"),
            ("none", ""),
        ] {
            assert_eq!(names(matching(&folder.join(entry))), expected);
        }
        assert_eq!(
            names(rotated(&folder.join("app.log"))),
            "app.log.1 app.log.2.gz app-2024.log"
        );
    }
}
