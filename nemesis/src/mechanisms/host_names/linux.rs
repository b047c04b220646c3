//! Lets host names resolve for every program in a private mount namespace, by a file that is mounted
//! over `/etc/hosts`. Resolvers in all languages read that file, even in static programs.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::FileExt;
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

const HOSTS: &str = "/etc/hosts";

/// The comment at the end of each line that Tribunal adds to the host's own lines.
const MARK: &str = "# tribunal";

thread_local! {
    /// The file that this thread has mounted. A mount namespace can belong to a single thread.
    static MOUNTED: RefCell<Option<File>> = const { RefCell::new(None) };
}

/// Gives addresses these names, in place of the names of an earlier call. `folder` briefly holds a
/// temporary file.
///
/// The calling thread must have its own mounts, as inside [`netns`](crate::netns) or a
/// [`PrivateMachine`](crate::disk::crash::PrivateMachine).
///
/// # Errors
///
/// If the host has no `/etc/hosts`, or the kernel refuses the mount.
pub fn publish(names: &[(IpAddr, Vec<String>)], folder: &Path) -> io::Result<()> {
    let text = with_names(&fs::read_to_string(HOSTS)?, names);
    MOUNTED.with_borrow_mut(|mounted| {
        let file = match mounted {
            Some(file) => file,
            None => mounted.insert(mount_new_file(folder)?),
        };
        file.write_all_at(text.as_bytes(), 0)?;
        file.set_len(text.len() as u64)
    })
}

fn mount_new_file(folder: &Path) -> io::Result<File> {
    let (path, none) = (folder.join("hosts"), None::<&str>);
    let file = File::create(&path)?;
    let cover = || mount(Some(&path), HOSTS, none, MsFlags::MS_BIND, none);

    let mut mounted = cover();
    // The thread has inherited another thread's file, which has been deleted. Nothing can be
    // mounted over a deleted file, so unmount it first.
    if mounted == Err(Errno::ENOENT) {
        mounted = umount2(HOSTS, MntFlags::MNT_DETACH).and_then(|()| cover());
    }
    fs::remove_file(&path)?;
    mounted?;
    Ok(file)
}

/// Returns the new content of `/etc/hosts`. The host's own lines stay, except for names that the
/// nodes have: Jepsen's users often have `n1` there.
fn with_names(machine: &str, names: &[(IpAddr, Vec<String>)]) -> String {
    let mut text = String::new();
    for (address, names) in names {
        text += &format!("{address} {} {MARK}\n", names.join(" "));
    }

    let is_taken = |word: &&str| names.iter().flat_map(|it| &it.1).any(|name| name == word);
    for line in machine.lines().filter(|line| !line.ends_with(MARK)) {
        let words: Vec<&str> = line.split_whitespace().filter(|it| !is_taken(it)).collect();
        // Drop a line that has only its address left.
        if words.len() > 1 {
            text += &format!("{}\n", words.join(" "));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_a_run_replace_the_machines_and_those_of_the_run_before() {
        let names = |last: u8| [(IpAddr::from([10, 77, last, 1]), vec!["n1".to_owned()])];
        let first = with_names("127.0.0.1\tlocalhost\n192.168.0.9 n1\n", &names(0));
        let expected = "10.77.1.1 n1 # tribunal\n127.0.0.1 localhost\n";
        assert_eq!(with_names(&first, &names(1)), expected);
    }
}
