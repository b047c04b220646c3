//! The files that `tribunal adapter new` writes: a small, working system as a starting point.
//!
//! - `write` gives a manifest, a server in Python, and a driver in the chosen language.
//! - `write_with_model` gives a system with its own operations. It also has a *model*: a program
//!   that specifies those operations for the checker.
//! - `write_copy` gives the files of a built-in system.
//!
//! The templates are compiled in. In a manifest, the words `DRIVER` and `MODEL` are replaced with
//! the commands of those programs. In every template, `NAME` is replaced with the system's name. A
//! *helper* is the library with which a driver or a model talks to Tribunal.

use std::fs;
use std::io;
use std::path::Path;

use crate::{python_helpers, shipped};

const MANIFEST: &str = include_str!("../templates/system.toml");
const SERVER: &str = include_str!("../templates/server.py");
const PYTHON_DRIVER: &str = include_str!("../templates/driver.py");
const PYTHON_HELPER_TYPES: &str = include_str!("../templates/tribunal_driver.pyi");
const RUST_DRIVER: &str = include_str!("../examples/driver/main.rs");
const RUST_DRIVER_HELPER: &str = include_str!("../examples/driver/tribunal.rs");
const RUST_LINES: &str = include_str!("../examples/common/lines.rs");

const MODEL_MANIFEST: &str = include_str!("../templates/model/system.toml");
const MODEL_SERVER: &str = include_str!("../templates/model/server.py");
const PYTHON_MODEL: &str = include_str!("../templates/model/model.py");
const RUST_MODEL: &str = include_str!("../examples/model/main.rs");
const RUST_MODEL_HELPER: &str = include_str!("../examples/model/tribunal_model.rs");

const JS_DRIVER: &str = include_str!("../templates/js/driver.mjs");
const JS_MODEL: &str = include_str!("../templates/js/model.mjs");
const JS_HELPER: &str = include_str!("../templates/js/tribunal.mjs");
const JS_HELPER_TYPES: &str = include_str!("../templates/js/tribunal.d.mts");

const GO_MODULE: &str = include_str!("../templates/go/go.mod");
const GO_DRIVER: &str = include_str!("../templates/go/driver/main.go");
const GO_MODEL: &str = include_str!("../templates/go/model/main.go");
const GO_HELPER: &str = include_str!("../templates/go/tribunal/tribunal.go");

/// The manifest's line for the sources of a Go model. `go run` names no file, so the manifest lists
/// the files that the folder of a run must keep.
const GO_MODEL_SOURCES: &str =
    "files = [\"go.mod\", \"model\", \"tribunal\"]  # each run keeps a copy\n";

/// The edit that `adapter new` suggests, so that the user sees a run find a bug: a text in the
/// `server.py` of `write_with_model`, and its replacement. The server then forgets cancellations
/// when it restarts.
pub const MODEL_MISTAKE: [&str; 2] = [r#""book", "cancel""#, r#""book""#];

const DRIVER_CARGO: &str = r#"[package]
name = "driver"
version = "0.1.0"
edition = "2024"

[dependencies]
serde_json = "1"

[workspace]
"#;

const MODEL_CARGO: &str = r#"[package]
name = "model"
version = "0.1.0"
edition = "2024"

[dependencies]
serde = { version = "1", features = ["derive"] }
serde_json = "1"

[workspace]
"#;

/// The language of the driver, and of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// Python, with only its standard library.
    Python,
    /// Rust, built with cargo.
    Rust,
    /// JavaScript for Node.js, with types for TypeScript.
    JavaScript,
    /// Go, started with `go run`.
    Go,
}

/// The driver or the model of the new system.
struct Program {
    /// The command in TOML. `{here}` stands for the manifest's folder.
    command: &'static str,
    /// The name and the text of each file.
    files: Vec<(&'static str, &'static str)>,
}

/// Writes a new system into a new folder, and returns the names of its files.
pub fn write(folder: &Path, name: &str, driver: Language) -> io::Result<Vec<&'static str>> {
    let driver = driver_in(driver);
    let manifest = MANIFEST.replace("DRIVER", driver.command);

    let files = [("system.toml", &*manifest), ("server.py", SERVER)];
    write_named(folder, name, &[&files[..], &driver.files].concat())
}

/// Like [`write()`], for a system with its own operations and a model of them.
pub fn write_with_model(
    folder: &Path,
    name: &str,
    language: Language,
) -> io::Result<Vec<&'static str>> {
    let (driver, model) = (driver_in(language), model_in(language));
    let manifest = MODEL_MANIFEST.replace("DRIVER", driver.command);
    let mut manifest = manifest.replace("MODEL", model.command);
    if language == Language::Go {
        manifest += GO_MODEL_SOURCES;
    }

    let files = [("system.toml", &*manifest), ("server.py", MODEL_SERVER)];
    write_named(
        folder,
        name,
        &[&files[..], &model.files, &driver.files].concat(),
    )
}

/// Like [`write()`], but writes a copy of a built-in system.
pub fn write_copy(folder: &Path, name: &str, original: &str) -> io::Result<Vec<&'static str>> {
    let found = shipped::MANIFESTS
        .iter()
        .find(|(known, _)| *known == original);
    let (_, manifest) = found.ok_or(io::ErrorKind::NotFound)?;
    let name_field = |name| format!("name = \"{name}\"");
    let manifest = manifest.replacen(&name_field(original), &name_field(name), 1);

    let files = [&[("system.toml", &*manifest)], shipped::files_of(original)].concat();
    write_files(folder, &files)
}

fn driver_in(language: Language) -> Program {
    match language {
        Language::Python => Program {
            command: r#"["python3", "{here}/driver.py"]"#,
            files: vec![
                ("driver.py", PYTHON_DRIVER),
                ("tribunal_driver.py", python_helpers::DRIVER),
                ("tribunal_driver.pyi", PYTHON_HELPER_TYPES),
            ],
        },
        Language::Rust => Program {
            command: r#"["./driver/target/release/driver"]"#,
            files: vec![
                ("driver/Cargo.toml", DRIVER_CARGO),
                ("driver/src/main.rs", RUST_DRIVER),
                ("driver/src/tribunal.rs", RUST_DRIVER_HELPER),
                ("driver/common/lines.rs", RUST_LINES),
            ],
        },
        Language::JavaScript => Program {
            command: r#"["node", "{here}/driver.mjs"]"#,
            files: vec![
                ("driver.mjs", JS_DRIVER),
                ("tribunal.mjs", JS_HELPER),
                ("tribunal.d.mts", JS_HELPER_TYPES),
            ],
        },
        Language::Go => Program {
            command: r#"["go", "run", "-C", "{here}", "./driver"]"#,
            files: vec![
                ("driver/main.go", GO_DRIVER),
                ("tribunal/tribunal.go", GO_HELPER),
                ("go.mod", GO_MODULE),
            ],
        },
    }
}

fn model_in(language: Language) -> Program {
    match language {
        Language::Python => Program {
            command: r#"["python3", "{here}/model.py"]"#,
            files: vec![("model.py", PYTHON_MODEL)],
        },
        Language::Rust => Program {
            command: r#"["./model/target/release/model"]"#,
            files: vec![
                ("model/Cargo.toml", MODEL_CARGO),
                ("model/src/main.rs", RUST_MODEL),
                ("model/src/tribunal_model.rs", RUST_MODEL_HELPER),
                ("model/common/lines.rs", RUST_LINES),
            ],
        },
        // In JavaScript and Go, the model shares its helper with the driver.
        Language::JavaScript => Program {
            command: r#"["node", "{here}/model.mjs"]"#,
            files: vec![("model.mjs", JS_MODEL)],
        },
        Language::Go => Program {
            command: r#"["go", "run", "-C", "{here}", "./model"]"#,
            files: vec![("model/main.go", GO_MODEL)],
        },
    }
}

/// Writes files, and replaces `NAME` in them with the name of the system.
fn write_named(
    folder: &Path,
    name: &str,
    files: &[(&'static str, &str)],
) -> io::Result<Vec<&'static str>> {
    let named = files
        .iter()
        .map(|(file, text)| (*file, text.replace("NAME", name)));
    write_files(folder, &Vec::from_iter(named))
}

fn write_files(
    folder: &Path,
    files: &[(&'static str, impl AsRef<[u8]>)],
) -> io::Result<Vec<&'static str>> {
    fs::create_dir(folder)?;
    for (file, text) in files {
        let path = folder.join(file);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        fs::write(path, text)?;
    }
    Ok(files.iter().map(|(file, _)| *file).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Manifest;

    #[test]
    fn a_generated_manifest_can_be_read() {
        let folder = tempfile::tempdir().unwrap();
        for (name, driver) in [("one", Language::Python), ("other", Language::Rust)] {
            let folder = folder.path().join(name);
            write(&folder, name, driver).unwrap();
            assert_eq!(Manifest::read(&folder).unwrap().says.name.0, name);
            assert!(write(&folder, name, driver).is_err());
        }
    }
}
