//! The files that `tribunal adapter new` writes: a small, working system as a starting point.

use std::fs;
use std::io;
use std::path::Path;

const MANIFEST: &str = include_str!("../templates/system.toml");
const SERVER: &str = include_str!("../templates/server.py");
const PYTHON: &str = include_str!("../templates/driver.py");
const PYTHON_LOOP: &str = include_str!("../templates/tribunal_driver.py");
const RUST: &str = include_str!("../examples/driver/main.rs");
const RUST_LOOP: &str = include_str!("../examples/driver/tribunal.rs");

const CARGO: &str = r#"[package]
name = "driver"
version = "0.1.0"
edition = "2024"

[dependencies]
serde_json = "1"

[workspace]
"#;

/// The language of the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// Python, with only its standard library.
    Python,
    /// Rust, built with cargo.
    Rust,
}

/// Writes a new system into a new folder, and returns the names of its files.
pub fn write(folder: &Path, name: &str, driver: Language) -> io::Result<Vec<&'static str>> {
    fs::create_dir(folder)?;
    let (command, files) = match driver {
        Language::Python => (
            r#"["python3", "{here}/driver.py"]"#,
            vec![("driver.py", PYTHON), ("tribunal_driver.py", PYTHON_LOOP)],
        ),
        Language::Rust => (
            r#"["./driver/target/release/driver"]"#,
            vec![
                ("driver/Cargo.toml", CARGO),
                ("driver/src/main.rs", RUST),
                ("driver/src/tribunal.rs", RUST_LOOP),
            ],
        ),
    };
    let manifest = MANIFEST.replace("DRIVER", command);
    let all = [("system.toml", &*manifest), ("server.py", SERVER)];
    let mut written = Vec::new();
    for (file, text) in all.into_iter().chain(files) {
        let path = folder.join(file);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        fs::write(path, text.replace("NAME", name))?;
        written.push(file);
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Manifest;

    #[test]
    fn what_is_written_can_be_read() {
        let folder = tempfile::tempdir().unwrap();
        for (name, driver) in [("one", Language::Python), ("other", Language::Rust)] {
            let folder = folder.path().join(name);
            write(&folder, name, driver).unwrap();
            assert_eq!(Manifest::read(&folder).unwrap().says.name.0, name);
            assert!(write(&folder, name, driver).is_err());
        }
    }
}
