//! Turns the values of `--model` and `--check` into the commands that run the user's programs. A
//! value is a source file such as `model.py`, a program, or a whole command line.

use std::path::Path;

use tribunal_adapter::manifest_schema::{Command, HISTORY, WorkloadTable, WorkloadWord};
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_words;
use tribunal_workload::own::OwnPrograms;

use crate::commands::verify::reading::Reading;

/// The name of a model in reports, if no manifest gives it one.
const MODEL: &str = "model";

/// The programs that `--model` and `--check` name.
pub fn given_programs(reading: &Reading) -> anyhow::Result<Option<&'static OwnPrograms>> {
    if reading.model.is_none() && reading.check.is_none() {
        return Ok(None);
    }

    let model = reading
        .model
        .as_deref()
        .map(|text| words_of("--model", text));
    let mut check = reading
        .check
        .as_deref()
        .map(|text| words_of("--check", text))
        .transpose()?;
    // Pass the history as the last argument, unless the command has a placeholder for it.
    if let Some(words) = &mut check
        && !words.iter().any(|word| word.contains(HISTORY))
    {
        words.push(HISTORY.to_owned());
    }

    // A run gets its programs from a workload's table in the manifest. Build such a table, so that
    // they start in the same way here.
    let table = WorkloadTable {
        model: model.transpose()?.map(to_command).transpose()?,
        check: check.map(to_command).transpose()?,
        ..WorkloadTable::default()
    };
    Ok(Some(OwnPrograms::of(
        MODEL,
        &table,
        &std::env::current_dir()?,
    )))
}

/// Returns the command that runs `text`, which is a source file, a program or a command line.
fn words_of(flag: &str, text: &str) -> anyhow::Result<Vec<String>> {
    let path = Path::new(text);
    if path.is_file() {
        return Ok(words_for_file(&std::path::absolute(path)?));
    }

    let mut words = shell_words(text);
    words.retain(|word| !word.is_empty());
    // A single word can be a program on the `PATH`. One like `model.py` was meant as a file.
    if words.is_empty() || (words.len() == 1 && (text.contains(['.', '/']) || path.is_dir())) {
        refuse!(
            "{flag} {text}: no such file; expected a source file, a program, or a command in quotes"
        );
    }
    Ok(words)
}

/// Returns the command that runs a file, with the interpreter that its extension calls for.
fn words_for_file(path: &Path) -> Vec<String> {
    let file = path.to_string_lossy();
    let folder = path.parent().unwrap_or(path).to_string_lossy();

    let words: &[&str] = match path.extension().and_then(|it| it.to_str()) {
        Some("py") => &["python3", &file],
        Some("js" | "mjs" | "cjs" | "ts" | "mts") if !has_shebang(path) => &["node", &file],
        // Go finds the module, and the other files of the package, by the folder.
        Some("go") => &["go", "run", "-C", &folder, "."],
        _ => &[&file],
    };
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Returns whether the file names its own interpreter, which need not be Node.js.
fn has_shebang(path: &Path) -> bool {
    std::fs::read(path).is_ok_and(|text| text.starts_with(b"#!"))
}

fn to_command(words: Vec<String>) -> anyhow::Result<Command<WorkloadWord>> {
    let words = words
        .iter()
        .map(|word| WorkloadWord::parse(word).map_err(usage));
    Ok(Command(words.collect::<Result<_, _>>()?))
}
