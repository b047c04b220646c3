//! Checks the rules for the crates below `ci/` that their dependencies cannot express.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the Rust files below a folder of `ci/`, each with its code: no comments, and no tests.
pub fn code_in(folder: &str) -> Vec<(PathBuf, String)> {
    let mut waiting = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)];
    let mut files = Vec::new();
    while let Some(path) = waiting.pop() {
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        if ["tests", "testing", "log_tests"].contains(&&*name) {
            continue;
        }

        if path.is_dir() {
            waiting.extend(fs::read_dir(path).unwrap().map(|it| it.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            let lines = text
                .lines()
                .take_while(|line| !line.ends_with("mod tests {"));
            let lines = lines.filter(|line| !line.trim_start().starts_with("//"));
            files.push((path, Vec::from_iter(lines).join("\n")));
        }
    }
    assert!(!files.is_empty(), "{folder}");
    files
}

#[track_caller]
fn assert_absent(folders: &[&str], texts: &[&str]) {
    for (file, code) in folders.iter().flat_map(|folder| code_in(folder)) {
        let found = texts.iter().find(|text| code.contains(**text));
        assert_eq!(found, None, "{}", file.display());
    }
}

#[test]
fn campaigns_know_no_system_by_name() {
    let built_in = tribunal_systems::all()
        .iter()
        .filter(|system| !system.is_toy);
    let third_party = tribunal_adapter::shipped::MANIFESTS.iter().map(|it| it.0);
    let names: Vec<&str> = built_in.map(|it| it.name).chain(third_party).collect();

    for (file, code) in code_in("campaign") {
        // A flag of `run` has the name of a system.
        let code = code.replace(r#"("heartbeat", self.heartbeat"#, "");

        for name in &names {
            let module = name.replace('-', "_");
            let uses = [
                format!("\"{name}\""),
                format!("catalog::{module}"),
                format!("shipped::{module}"),
                format!("{module}::NAME"),
            ];
            let found = uses.iter().find(|text| code.contains(*text));
            assert_eq!(found, None, "{}", file.display());
        }
    }
}

#[test]
fn only_pages_write_html() {
    assert_absent(
        &[
            "src", "campaign", "catalog", "workload", "report", "terminal",
        ],
        &[
            "<table", "<tr>", "<tr ", "<td", "<h1", "<p>", "<a href", "<iframe", "<script",
        ],
    );
}

/// These calls would overwrite whatever has the file's name.
#[test]
fn commands_write_their_files_through_output_file() {
    assert_absent(
        &["src/commands", "pages", "report"],
        &[
            "fs::write(",
            "File::create(",
            "fs::copy(",
            "fs::rename(",
            ".truncate(true)",
        ],
    );
}

#[test]
fn a_step_either_has_processes_or_judges() {
    assert_absent(
        &["campaign/plan", "campaign/judge"],
        &["Supervisor", "process::Command", "tokio::process"],
    );
    assert_absent(&["campaign/cluster", "campaign/conduct"], &["RunReport"]);
}

/// The compiler would accept these dependencies, because they form no cycle.
#[test]
fn the_judge_and_the_running_cluster_know_nothing_of_each_other() {
    assert_absent(
        &["campaign/judge"],
        &["tribunal_cluster", "tribunal_conduct"],
    );
    assert_absent(
        &["campaign/cluster", "campaign/conduct"],
        &["tribunal_judge", "tribunal_checker"],
    );
}

/// The standard macro escapes nothing, and panics at a closed pipe.
#[test]
fn a_crate_that_prints_uses_the_terminals_macro() {
    for (file, code) in code_in(".") {
        let source = file.ancestors().find(|folder| folder.ends_with("src"));
        if let Some(source) = source
            && code.contains("eprintln!")
            && !source.ends_with("terminal/src")
        {
            let root = fs::read_to_string(source.join("lib.rs")).unwrap();
            let has_macro = root.contains("#[macro_use]\nextern crate tribunal_terminal;");
            assert!(has_macro, "{}", file.display());
        }
    }
}
