//! Reads one of Antithesis's test templates: a folder of commands in which the beginning of each
//! file name, its *prefix*, says when the command runs. Chooses the commands of one run from its
//! seed.
//!
//! | prefix | runs | one run has |
//! |---|---|---|
//! | `first_` | before all others | one |
//! | `parallel_driver_`, `serial_driver_` | under faults | all, or none if it has a singleton |
//! | `singleton_driver_` | under faults | at most one |
//! | `anytime_` | under faults | all |
//! | `eventually_`, `finally_` | after the heal | one of both kinds together |
//!
//! *Driver* is Antithesis's word for a command that makes load, and not a manifest's driver.
//!
//! Source: antithesis.com/docs/test_templates, "Test commands". A timeline there is a run here.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_adapter::manifest_schema::container_command;
use tribunal_adapter::stack::Stack;
use tribunal_adapter::template::Template;
use tribunal_catalog::SystemInfo;
use tribunal_containers::stack::{Image, TEMPLATES};
use tribunal_nemesis::schedule::stream;
use tribunal_terminal::output::joined;

use super::TestRole::*;
use super::{TestCommand, TestRole};

const PREFIXES: [(&str, TestRole); 7] = [
    ("first_", First),
    ("parallel_driver_", ParallelDriver),
    ("serial_driver_", SerialDriver),
    ("singleton_driver_", SingletonDriver),
    ("anytime_", Anytime),
    ("eventually_", Eventually),
    ("finally_", Finally),
];

/// The prefix of files and folders that are not commands, but are used by commands.
const HELPER: &str = "helper_";

/// The number of later seeds that are tried to find one that runs a left-out command.
const SEEDS_TRIED: u64 = 1000;

/// A file in a template.
struct TemplateFile {
    name: String,
    /// The file's path on this host.
    path: PathBuf,
    /// The node in whose container the file runs, and its path in that container.
    container: Option<(String, PathBuf)>,
}

/// Returns the commands for the run with this seed, and notes on those that are left out. A folder
/// without commands may hold several templates, of which the seed chooses one.
pub fn read(folder: &Path, seed: u64) -> Result<(Vec<TestCommand>, Vec<String>), String> {
    let mut folders = vec![folder.to_owned()];
    if !has_commands(&files_in(folder)) {
        folders = entries(folder)?;
        folders.retain(|it| !name_of(it).starts_with(HELPER));
    }

    let templates = folders.into_iter().map(|it| (it.clone(), files_in(&it)));
    choose_commands(folder, templates.collect(), seed)
}

/// Like [`read`], for the templates in the images of a system. Templates with the same name are
/// merged.
pub fn read_images(
    info: &SystemInfo,
    seed: u64,
) -> Result<(Vec<TestCommand>, Vec<String>), String> {
    let mut templates: BTreeMap<PathBuf, Vec<TemplateFile>> = BTreeMap::new();
    for service in info.stack().into_iter().flat_map(Stack::lasting_services) {
        let image = info.container_of(Some(&service.name)).map(|it| &it.image);
        let Some((image, folder)) = image.and_then(|it| Some((it, it.templates()?))) else {
            continue;
        };

        for name in entries(&folder)?.iter().map(|it| name_of(it)) {
            let template = Path::new(TEMPLATES).join(&name);
            if !name.starts_with(HELPER) {
                let files = files_in_image(image, &template, &service.node_names());
                templates.entry(template).or_default().extend(files);
            }
        }
    }

    templates
        .values_mut()
        .for_each(|files| tell_copies_apart(files));
    choose_commands(Path::new(TEMPLATES), templates, seed)
}

fn files_in(folder: &Path) -> Vec<TemplateFile> {
    let paths = entries(folder)
        .into_iter()
        .flatten()
        .filter(|it| it.is_file());
    let file = |path: PathBuf| TemplateFile {
        name: name_of(&path),
        path,
        container: None,
    };
    paths.map(file).collect()
}

/// Lists each file of a template in an image, once for each of `nodes`. Symbolic links are resolved
/// within the image.
fn files_in_image(image: &Image, template: &Path, nodes: &[String]) -> Vec<TemplateFile> {
    let mut files = Vec::new();
    for entry in entries(&image.file(template)).into_iter().flatten() {
        let inside = template.join(name_of(&entry));
        files.extend(nodes.iter().map(|node| TemplateFile {
            name: name_of(&entry),
            path: image.file(&inside),
            container: Some((node.clone(), inside.clone())),
        }));
    }
    files.retain(|file| file.path.is_file());
    files
}

/// Appends `@` and the node to the name of each file that several containers have.
fn tell_copies_apart(files: &mut [TemplateFile]) {
    let names: Vec<String> = files.iter().map(|file| file.name.clone()).collect();
    for file in files {
        if let Some((node, _)) = &file.container
            && names.iter().filter(|name| **name == file.name).count() > 1
        {
            file.name = format!("{}@{node}", file.name);
        }
    }
}

/// Chooses a template and its commands for this seed. `templates` has the files of each folder
/// within `folder`.
fn choose_commands(
    folder: &Path,
    mut templates: BTreeMap<PathBuf, Vec<TemplateFile>>,
    seed: u64,
) -> Result<(Vec<TestCommand>, Vec<String>), String> {
    templates.retain(|_, files| has_commands(files));
    let templates = Vec::from_iter(templates);
    if templates.is_empty() {
        let (folder, prefixes) = (folder.display(), PREFIXES.map(|(prefix, _)| prefix));
        let prefixes = prefixes.join(", ");
        return Err(format!("no name in {folder} begins with one of {prefixes}"));
    }

    let mut notes = Vec::new();
    let (index, mut rng) = choose_template(seed, templates.len());
    let (template, files) = &templates[index];
    if templates.len() > 1 {
        let (name, count) = (name_of(template), templates.len());
        notes.push(format!("this seed runs `{name}`, one of {count} templates"));
    }

    let (commands, unknown) = commands_in(template, files)?;
    if !unknown.is_empty() {
        let names = unknown.join(", ");
        notes.push(format!("not run, for lack of a known prefix: {names}"));
    }

    let (chosen, others) = split_for_run(&commands, &mut rng);
    if !others.is_empty() {
        // Replay the choice with another seed, to see whether that seed runs the command.
        let runs = |command: &TestCommand, seed: u64| {
            let (other_index, mut rng) = choose_template(seed, templates.len());
            let (chosen, _) = split_for_run(&commands, &mut rng);
            other_index == index && chosen.iter().any(|it| it.name == command.name)
        };
        notes.push(describe_choice(&chosen, &others, seed, runs));
    }
    Ok((chosen, notes))
}

/// Returns the index of a seed's template, and the generator for the seed's other choices.
fn choose_template(seed: u64, count: usize) -> (usize, ChaCha8Rng) {
    let mut rng = stream(seed, "tests/template");
    (rng.random_range(0..count), rng)
}

/// Names the commands that a run leaves out, each with the next seed that `runs` it.
fn describe_choice(
    chosen: &[TestCommand],
    others: &[TestCommand],
    seed: u64,
    runs: impl Fn(&TestCommand, u64) -> bool,
) -> String {
    let with_seed = |command: &TestCommand| {
        let mut later = (1..=SEEDS_TRIED).map(|step| seed.wrapping_add(step));
        match later.find(|seed| runs(command, *seed)) {
            Some(seed) => format!("{} (--seed {seed})", command.name),
            None => command.name.clone(),
        }
    };
    let left = joined(others.iter().map(with_seed), ", ");

    let has_other_ends = others.iter().any(|it| is_last(it.role));
    match chosen.iter().find(|it| is_last(it.role)) {
        Some(TestCommand { name, .. }) if has_other_ends => {
            format!("a run has one last command, here {name}; left to other seeds: {left}")
        }
        _ => format!("left to other seeds: {left}"),
    }
}

/// Returns whether a command ends its run. Such a command may destroy data, so nothing can follow
/// it.
fn is_last(role: TestRole) -> bool {
    matches!(role, Eventually | Finally)
}

/// Returns the commands of a template, and the names of other executable files that may have been
/// meant as commands.
fn commands_in(
    template: &Path,
    files: &[TemplateFile],
) -> Result<(Vec<TestCommand>, Vec<String>), String> {
    let (mut commands, mut unknown) = (Vec::new(), Vec::new());
    for file in files {
        let name = file.name.clone();
        match (role_of(&name), is_executable(&file.path)) {
            (Some(role), true) => commands.push(command_of(file, role)?),
            (Some(_), false) => {
                let path = file
                    .container
                    .as_ref()
                    .map_or(&file.path, |(_, inside)| inside);
                return Err(format!(
                    "{} is not executable; try chmod +x",
                    path.display()
                ));
            }
            (None, true) if !name.starts_with(HELPER) => unknown.push(name),
            (None, _) => {}
        }
    }

    // At least one command must run while there are faults.
    if !commands.iter().any(|it| it.role.meets_faults()) {
        let template = template.display();
        return Err(format!(
            "{template} has neither a driver nor an anytime_ command"
        ));
    }
    Ok((commands, unknown))
}

/// Splits the commands into those that a run executes and the rest, as in the table at the top.
fn split_for_run(
    all: &[TestCommand],
    rng: &mut ChaCha8Rng,
) -> (Vec<TestCommand>, Vec<TestCommand>) {
    // A choice is the name of a command, or `None` for "no command of this role".
    let names = |role| {
        let of_role = all.iter().filter(move |it| it.role == role);
        of_role.map(|it| Some(it.name.clone()))
    };
    let mut draw = |choices: Vec<Option<String>>| {
        // The range must not be empty. Without choices, `nth` returns `None`.
        let index = rng.random_range(0..choices.len().max(1));
        choices.into_iter().nth(index).flatten()
    };

    let first = draw(names(First).collect());
    // If there are other drivers, "no singleton" is one more choice, under which they all run.
    let mut other_drivers = names(ParallelDriver).chain(names(SerialDriver));
    let no_singleton = other_drivers.next().map(|_| None);
    let singleton = draw(names(SingletonDriver).chain(no_singleton).collect());
    let last = draw(names(Eventually).chain(names(Finally)).collect());

    all.iter().cloned().partition(|it| match it.role {
        First => first.as_ref() == Some(&it.name),
        SingletonDriver => singleton.as_ref() == Some(&it.name),
        ParallelDriver | SerialDriver => singleton.is_none(),
        Eventually | Finally => last.as_ref() == Some(&it.name),
        _ => true,
    })
}

fn command_of(file: &TemplateFile, role: TestRole) -> Result<TestCommand, String> {
    let mut command = TestCommand {
        name: file.name.clone(),
        role,
        program: file.path.clone(),
        arguments: Vec::new(),
        directory: None,
    };

    // A file in a container is started through this program's own executable.
    if let Some((node, inside)) = &file.container {
        // These are the words of a command that enters the container. The first is the program,
        // which is set below. A `Template` is a word with placeholders, such as `{container@db}`.
        let words = container_command(&format!("{{container@{node}}}"))
            .into_iter()
            .flatten();
        let words = words.skip(1).chain([inside.to_string_lossy().into_owned()]);
        command.arguments = words
            .map(|word| Template::parse(&word))
            .collect::<Result<_, _>>()?;
        command.program = std::env::current_exe().map_err(|error| error.to_string())?;
    }
    Ok(command)
}

fn has_commands(files: &[TemplateFile]) -> bool {
    files.iter().any(|file| role_of(&file.name).is_some())
}

fn role_of(name: &str) -> Option<TestRole> {
    let found = PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix));
    found.map(|(_, role)| *role)
}

/// Lists a folder in sorted order, so that a seed makes the same choices on every host.
fn entries(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    Ok(paths)
}

fn name_of(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

#[cfg(all(test, unix))]
mod tests {
    use std::collections::BTreeSet;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn template_with(names: &str) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for name in names.split(' ') {
            let file = folder.path().join(name);
            fs::write(&file, "").unwrap();
            fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
        }
        folder
    }

    #[test]
    fn a_run_has_one_last_command_and_names_a_seed_for_each_other() {
        let folder = template_with("eventually_a eventually_b finally_c parallel_driver_p");
        let last_of = |seed| {
            let (commands, _) = read(folder.path(), seed).unwrap();
            assert_eq!(commands.len(), 2);
            commands[0].name.clone()
        };

        let (_, notes) = read(folder.path(), 1).unwrap();
        let (own, others) = notes[0].split_once("; left to other seeds: ").unwrap();
        assert!(own.ends_with(&last_of(1)), "{own}");
        assert_eq!(others.split(", ").count(), 2);
        for other in others.split(", ") {
            let (name, seed) = other.trim_end_matches(')').split_once(" (--seed ").unwrap();
            assert_eq!(last_of(seed.parse().unwrap()), name);
        }
    }

    #[test]
    fn a_last_command_also_follows_a_load_without_drivers() {
        let (commands, _) = read(template_with("anytime_a finally_b").path(), 1).unwrap();
        assert_eq!(commands.len(), 2);
    }

    #[test]
    fn a_run_has_one_first_command_and_one_kind_of_drivers() {
        let folder = tempfile::tempdir().unwrap();
        let template = folder.path().join("main");
        fs::create_dir(&template).unwrap();
        let names = "first_a first_b parallel_driver_p serial_driver_s singleton_driver_x anytime_y \
                     helper_z paralel_driver_typo";
        for name in names.split(' ') {
            fs::write(template.join(name), "").unwrap();
            fs::set_permissions(template.join(name), fs::Permissions::from_mode(0o755)).unwrap();
        }

        let run_of = |seed| {
            let (commands, notes) = read(folder.path(), seed).unwrap();
            assert!(
                notes[0].ends_with("prefix: paralel_driver_typo"),
                "{notes:?}"
            );
            joined(commands.iter().filter_map(|it| it.name.chars().last()), "")
        };
        let runs: BTreeSet<String> = (0..40).map(run_of).collect();
        assert_eq!(joined(runs, " "), "yaps yax ybps ybx");

        fs::write(template.join("finally_check"), "").unwrap();
        assert!(read(&template, 1).unwrap_err().ends_with("try chmod +x"));
    }
}

#[cfg(unix)]
fn is_executable(file: &Path) -> bool {
    nix::unistd::access(file, nix::unistd::AccessFlags::X_OK).is_ok()
}

/// Returns true, since Windows has no permission to execute.
#[cfg(windows)]
fn is_executable(_: &Path) -> bool {
    true
}
