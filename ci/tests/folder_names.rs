//! Tests that no folder's name becomes code in a script or a configuration file.

use std::fs;

use tribunal_adapter::shipped::MANIFESTS;

use crate::support::{TestFolder, command, done};

/// A name that breaks each kind of quotes, and that would create the file `ran` as shell code.
const UNUSUAL: &str = "bob's \"runs\" $(touch ran) #1";

#[test]
fn a_manifest_may_put_paths_into_scripts_with_any_quotes() {
    let root = TestFolder::new();
    let project = root.path().join(UNUSUAL);
    let run = |words: &str| {
        let mut command = command(&Vec::from_iter(words.split(' ')));
        command.current_dir(&project).env("TMPDIR", root.path());
        done(&command.output().unwrap())
    };
    fs::create_dir(&project).unwrap();
    assert_eq!(run("adapter new kv").code, 0);

    let manifest = r#"
        version = 1
        name = "kv"
        operations = ["read", "write"]
        client.command = ["sh", "-c", "exec python3 {here}/driver.py"]
        node.command = ["sh", "start.sh"]
        node.files."start.sh" = "exec python3 '{here}/server.py' {node} {address} {peers} \"{data}\""
        node.ports = [7000]
    "#;
    fs::write(project.join("kv/system.toml"), manifest).unwrap();
    let done = run("run kv -n 1 --faults none --time 1s --rate 50 --pressure 0s --sizes small");

    assert_eq!(done.code, 0, "{}{}", done.stdout, done.stderr);
    let node = project.join("tribunal-runs/latest/nodes/1");
    assert!(node.join("data/journal").exists());
    assert!(!node.join("ran").exists());
}

/// Returns the scripts in a manifest: its shell and Python files, and the words after `-c`.
fn scripts_in(key: &str, value: &toml::Value) -> Vec<String> {
    match value {
        toml::Value::Table(table) => {
            let scripts = table.iter().flat_map(|(key, value)| scripts_in(key, value));
            scripts.collect()
        }
        toml::Value::Array(words) => {
            let pairs = words.windows(2).filter(|it| it[0].as_str() == Some("-c"));
            let nested = words.iter().flat_map(|it| scripts_in("", it));
            pairs.map(|it| it[1].to_string()).chain(nested).collect()
        }
        toml::Value::String(text) if key.ends_with(".sh") || key.ends_with(".py") => {
            vec![text.clone()]
        }
        _ => Vec::new(),
    }
}

#[test]
fn shipped_scripts_take_paths_and_settings_as_arguments_or_variables() {
    let mut count = 0;
    for (name, text) in MANIFESTS {
        let manifest = toml::Value::Table(text.parse().unwrap());
        for script in scripts_in("", &manifest) {
            count += 1;
            for placeholder in ["{data", "{folder", "{run}", "{here}", "{tribunal}", "{set:"] {
                assert!(!script.contains(placeholder), "{name}: {script}");
            }
        }
    }
    assert!(count > 0);
}
