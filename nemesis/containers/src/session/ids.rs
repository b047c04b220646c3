//! Gives an ordinary user the ids that the users of images need (`man 5 subuid`).

use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};

use nix::sched::{CloneFlags, unshare};
use nix::unistd::{User, getegid, geteuid, getpid};
use tribunal_nemesis::netns;

use crate::tools::find_all;

/// A shell script that maps the ids of a process as soon as that process sends a line. Its
/// arguments are the process id, and then for users and for groups: the own id, the first further
/// id, and the number of further ids.
const MAPPER: &str =
    r#"read -r _ && newuidmap "$1" 0 "$2" 1 1 "$3" "$4" && newgidmap "$1" 0 "$5" 1 1 "$6" "$7""#;

/// Returns why this user cannot have the ids of an image, with the remedy.
pub fn lacking_ids() -> Option<String> {
    if geteuid().is_root() {
        return None;
    }
    find_ranges().err()
}

/// Makes this process root in a user namespace with further ids, unless it is already root. The
/// user's files belong to root there. The process must have only one thread.
pub fn become_root() -> Result<(), String> {
    if geteuid().is_root() {
        return Ok(());
    }
    let [users, groups] = find_ranges()?;

    // Only a process outside the namespace can map more than one id.
    let mut command = Command::new("/bin/sh");
    command.args(["-c", MAPPER, "sh", &getpid().to_string()]);
    command.arg(geteuid().to_string()).args(users);
    command.arg(getegid().to_string()).args(groups);
    let mapper = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn();

    let failed = |why: &dyn std::fmt::Display| {
        format!(
            "containers need a user namespace, and it failed: {why}; try: {}",
            netns::hint()
        )
    };
    let mut mapper = mapper.map_err(|error| failed(&error))?;
    let entered = unshare(CloneFlags::CLONE_NEWUSER);
    // The line tells the mapper that the namespace exists.
    if let (Ok(()), Some(input)) = (entered, &mut mapper.stdin) {
        writeln!(input).map_err(|error| failed(&error))?;
    }

    let output = mapper.wait_with_output().map_err(|error| failed(&error))?;
    entered.map_err(|error| failed(&error))?;
    if !output.status.success() {
        return Err(failed(&String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(())
}

/// Returns the id of the ordinary user who is root in this user namespace
/// (`man 7 user_namespaces`).
pub fn outside_user() -> Option<u32> {
    let map = fs::read_to_string("/proc/self/uid_map").ok()?;
    match map.lines().next()?.split_whitespace().collect::<Vec<_>>()[..] {
        ["0", outside, "1"] => outside.parse().ok().filter(|id| *id != 0),
        _ => None,
    }
}

/// Returns this user's ranges of user ids and of group ids, each as its first id and its size.
fn find_ranges() -> Result<[[String; 2]; 2], String> {
    if ["newuidmap", "newgidmap"]
        .iter()
        .any(|name| find_all(name).next().is_none())
    {
        return Err(
            "without root, containers need `newuidmap`; try: sudo apt install uidmap".to_owned(),
        );
    }

    let number = geteuid().to_string();
    let name = User::from_uid(geteuid())
        .ok()
        .flatten()
        .map_or(number.clone(), |it| it.name);
    let range_in = |file: &str| {
        let text = fs::read_to_string(file).unwrap_or_default();
        find_range(&text, [&name, &number]).ok_or(format!(
            "without root, containers need a line for {name} in {file}; try: sudo usermod \
             --add-subuids 100000-165535 --add-subgids 100000-165535 {name}"
        ))
    };
    Ok([range_in("/etc/subuid")?, range_in("/etc/subgid")?])
}

fn find_range(text: &str, owners: [&str; 2]) -> Option<[String; 2]> {
    text.lines().find_map(
        |line| match line.trim().split(':').collect::<Vec<_>>()[..] {
            [owner, first, count] if owners.contains(&owner) => {
                Some([first.to_owned(), count.to_owned()])
            }
            _ => None,
        },
    )
}
