//! The files that `tribunal protocol new` writes: a crate with a small, working protocol.

use std::fs;
use std::io;
use std::path::Path;

const PROTOCOL: &str = include_str!("../templates/protocol.rs");
const LIBRARY: &str = include_str!("../templates/library.rs");

/// Writes a new crate into a new folder, and returns the names of its files. `library` is the
/// folder of the crate `tribunal`.
///
/// # Errors
///
/// If the folder exists, or cannot be written.
pub fn write(folder: &Path, name: &str, library: &Path) -> io::Result<Vec<String>> {
    let library = library.display().to_string();
    write_with(folder, name, &[("path", &library)])
}

/// Writes a new crate like [`write()`]. `library` holds the fields that tell cargo where to find the
/// crate `tribunal`, such as `git` and `rev`.
pub fn write_with(folder: &Path, name: &str, library: &[(&str, &str)]) -> io::Result<Vec<String>> {
    write_crate(folder, name, library, PROTOCOL)
}

/// Writes a new crate like [`write_with`], whose example wraps a consensus library instead of being
/// a protocol. The argument `library` still tells cargo where to find the crate `tribunal`.
pub fn write_library(
    folder: &Path,
    name: &str,
    library: &[(&str, &str)],
) -> io::Result<Vec<String>> {
    write_crate(folder, name, library, LIBRARY)
}

fn write_crate(
    folder: &Path,
    name: &str,
    library: &[(&str, &str)],
    source: &str,
) -> io::Result<Vec<String>> {
    let main = include_str!("../templates/main.rs");
    let main = match source {
        LIBRARY => main.replace("tribunal::system::", "tribunal::library::"),
        _ => main.to_owned(),
    };
    let files = [
        // Under its real name, cargo would leave the whole folder out of our package.
        ("Cargo.toml", include_str!("../templates/Cargo.toml.in")),
        ("src/main.rs", &main),
        ("src/mine.rs", source),
        (".gitignore", "/target\n/tribunal-runs\n"),
    ];
    fs::create_dir(folder)?;
    let module = name.replace('-', "_");
    // Format a field of the dependency as TOML, with its value escaped.
    let field = |(name, value): &(&str, &str)| {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"");
        format!("{name} = \"{value}\"")
    };
    let library: Vec<String> = library.iter().map(field).collect();
    let library = library.join(", ");
    let mut written = Vec::new();
    for (file, text) in files {
        let file = file.replace("mine", &module);
        let path = folder.join(&file);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        let text = with_name(text, name).replace("path = \"TRIBUNAL\"", &library);
        fs::write(path, text)?;
        written.push(file);
    }
    Ok(written)
}

/// Replaces the placeholders `mine` and `Mine` in a template with the protocol's name.
fn with_name(template: &str, name: &str) -> String {
    // Replace `mine` only once, because the name may contain it. Then mend its uses as a module,
    // whose name has underscores instead of hyphens.
    let module = name.replace('-', "_");
    template
        .replace("mine", name)
        .replace(&format!("mod {name};"), &format!("mod {module};"))
        .replace(&format!("{name}::"), &format!("{module}::"))
        .replace(&format!("{name}.rs"), &format!("{module}.rs"))
        .replace("Mine", &type_name(name))
}

/// Converts a name to a type name: `token-ring` becomes `TokenRing`.
fn type_name(name: &str) -> String {
    let words = name.split(['-', '_']);
    let capital = |word: &str| {
        let mut letters = word.chars();
        let first = letters.next().into_iter().flat_map(char::to_uppercase);
        first.chain(letters).collect::<String>()
    };
    words.map(capital).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_of_a_type() {
        assert_eq!(type_name("token-ring"), "TokenRing");
        assert_eq!(type_name("mine"), "Mine");
    }

    #[test]
    fn a_name_may_contain_the_placeholder() {
        let template = "mine.rs: mod mine; mine::Mine; check mine";
        assert_eq!(
            with_name(template, "gold-miner"),
            "gold_miner.rs: mod gold_miner; gold_miner::GoldMiner; check gold-miner"
        );
    }
}
