//! `tribunal protocol new`: writes a new Cargo project for a user's own protocol.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::{Args, Subcommand};
use serde::Serialize;
use tribunal_own::skeleton;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, OutputFormat, shell_path};

/// `tribunal protocol`.
#[derive(Args, Debug)]
pub struct ProtocolArgs {
    #[command(subcommand)]
    command: ProtocolCommand,
}

#[derive(Subcommand, Debug)]
enum ProtocolCommand {
    /// Create a crate with a small protocol that works, to replace by yours
    New {
        /// The name of the protocol and its folder
        name: String,
        /// A checkout of Tribunal, for its libraries [default: the sources of this program]
        #[arg(long, value_name = "CHECKOUT")]
        tribunal: Option<PathBuf>,
        /// Begin with a consensus library that others wrote, instead of a protocol
        #[arg(long)]
        library: bool,
    },
}

#[derive(Serialize)]
struct NewProtocol {
    folder: PathBuf,
    files: Vec<String>,
}

pub fn run(args: ProtocolArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let ProtocolCommand::New {
        name,
        tribunal,
        library: is_library,
    } = args.command;
    let began = Instant::now();
    check_name(&name)?;
    // The new project depends on Tribunal from where this program was installed, or else on a
    // checkout.
    let source = match installed_from().filter(|_| tribunal.is_none()) {
        Some(Origin::Git { url, revision }) => vec![("git", url), ("rev", revision)],
        Some(Origin::Registry) => vec![("version", format!("={}", env!("CARGO_PKG_VERSION")))],
        None => {
            let checkout = library_path(tribunal.as_deref())?;
            vec![("path", checkout.display().to_string())]
        }
    };
    let source = source.iter().map(|(field, value)| (*field, &**value));
    let source: Vec<_> = source.collect();
    let folder = Path::new(&name);
    // With `--library`, the project tests a consensus library that others wrote, instead of a new
    // protocol.
    let (files, what) = if is_library {
        let files = skeleton::write_library(folder, &name, &source);
        (files, "a stand-in for your library")
    } else {
        let files = skeleton::write_with(folder, &name, &source);
        (files, "a small protocol")
    };
    let files = files.map_err(|error| usage(format!("cannot write the folder {name}: {error}")))?;
    // Point the user to the project's last Rust file, which is the one to edit.
    let source = files.iter().rfind(|file| file.ends_with(".rs"));
    let shown = format!(
        "created {name}/ with {what} that works; write yours in {name}/{}\ntry it (the \
         first build takes a few minutes):\n  cd {name}\n  cargo run --release -- explore {name}\n  \
         cargo run --release -- check {name}\n  \
         cargo run --release -- run {name}",
        source.map_or("src", String::as_str),
    );
    let folder = name.into();
    let written = NewProtocol { folder, files };
    output::print_done("protocol", began, written, format, || shown)
}

/// Names with a special meaning for Rust or cargo, which a crate cannot have.
const RESERVED: &[&str] = &[
    "abstract", "as", "async", "await", "become", "box", "break", "const", "continue", "core",
    "crate", "do", "dyn", "else", "enum", "extern", "false", "final", "fn", "for", "gen", "if",
    "impl", "in", "let", "loop", "macro", "main", "match", "mod", "move", "mut", "override",
    "priv", "pub", "ref", "return", "self", "serde", "static", "std", "struct", "super", "test",
    "trait", "tribunal", "true", "try", "type", "typeof", "union", "unsafe", "unsized", "use",
    "virtual", "where", "while", "yield",
];

fn check_name(name: &str) -> anyhow::Result<()> {
    let is_word = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let begins = name.starts_with(|c: char| c.is_ascii_lowercase());
    if !begins || !name.chars().all(is_word) || name.ends_with('-') || name.contains("--") {
        refuse!(
            "expected a name of lower-case letters, digits and dashes, such as token-ring, not `{name}`"
        );
    }
    match RESERVED.contains(&name) {
        true => refuse!("`{name}` has another meaning in Rust; try my-{name}"),
        false => Ok(()),
    }
}

/// The source from which `cargo install` built this program. A new project refers to this, because
/// cargo's cache of the sources is emptied now and then.
#[derive(Debug, PartialEq)]
enum Origin {
    Git { url: String, revision: String },
    Registry,
}

fn installed_from() -> Option<Origin> {
    let program = std::env::current_exe().ok()?;
    let list = program.parent()?.with_file_name(".crates.toml");
    parse_origin(&std::fs::read_to_string(list).ok()?)
}

/// Finds this program's origin in cargo's list of installed packages: `"tribunal 0.1.0
/// (git+URL?branch=main#REVISION)" = ["tribunal"]`.
fn parse_origin(list: &str) -> Option<Origin> {
    let own = format!("\"{} ", env!("CARGO_PKG_NAME"));
    let line = list.lines().find(|line| line.starts_with(&own))?;
    if line.contains("(registry+") || line.contains("(sparse+") {
        return Some(Origin::Registry);
    }

    let source = line.split_once("(git+")?.1.split_once(')')?.0;
    let (url, revision) = source.split_once('#')?;
    let url = url.split('?').next().unwrap_or(url);
    Some(Origin::Git {
        url: url.to_owned(),
        revision: revision.to_owned(),
    })
}

/// Returns the folder of the crate `tribunal` in `checkout`, or else in the sources that this
/// program was built from.
fn library_path(checkout: Option<&Path>) -> anyhow::Result<PathBuf> {
    let Some(checkout) = checkout else {
        let own = Path::new(env!("CARGO_MANIFEST_DIR"));
        return match own.join("Cargo.toml").is_file() {
            true => Ok(own.to_owned()),
            false => Err(usage(
                "the sources of this program are not here any more; pass --tribunal with a \
                 checkout of Tribunal",
            )),
        };
    };
    let library = checkout.join("ci");
    if !library.join("src/lib.rs").is_file() {
        let checkout = shell_path(checkout);
        refuse!("{checkout} is not a checkout of Tribunal: it has no ci/src/lib.rs");
    }
    let path = library.canonicalize();
    path.map_err(|error| usage(format!("cannot read {}: {error}", library.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installed_program_knows_its_origin() {
        let listed = |source: &str| {
            let list = format!(
                "[v1]\n\"other 1.0.0 (git+file:///o#1)\" = []\n\"tribunal 0.1.0 ({source})\" = [\"tribunal\"]\n"
            );
            parse_origin(&list)
        };
        let expected = Some(Origin::Git {
            url: "https://host/t.git".to_owned(),
            revision: "f90d".to_owned(),
        });
        assert_eq!(listed("git+https://host/t.git#f90d"), expected);
        assert_eq!(listed("git+https://host/t.git?branch=main#f90d"), expected);
        assert_eq!(
            listed("registry+https://host/index"),
            Some(Origin::Registry)
        );
        assert_eq!(listed("path+file:///t"), None);
    }

    #[test]
    fn a_name_is_one_that_a_crate_can_have() {
        assert!(check_name("token-ring").is_ok());
        for wrong in [
            "", "2pc", "Ring", "a_b", "a--b", "a-", "match", "tribunal", "../x",
        ] {
            assert!(check_name(wrong).is_err(), "{wrong}");
        }
    }
}
