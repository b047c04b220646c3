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

/// Ends each line that is not the machine's own.
const MARK: &str = "# tribunal";

thread_local! {
    /// The file that this thread has mounted. A mount namespace can belong to a single thread.
    static MOUNTED: RefCell<Option<File>> = const { RefCell::new(None) };
}

/// Gives addresses these names, in place of those of an earlier call. `folder` holds a file for a
/// moment.
///
/// The calling thread must have its own mounts, as inside [`netns`](crate::netns) or a
/// [`PrivateMachine`](crate::disk::crash::PrivateMachine).
///
/// # Errors
///
/// If the machine has no such file, or the kernel refuses the mount.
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
    // The thread has inherited the file of another one. Nothing can cover a file without a name.
    if mounted == Err(Errno::ENOENT) {
        mounted = umount2(HOSTS, MntFlags::MNT_DETACH).and_then(|()| cover());
    }
    fs::remove_file(&path)?;
    mounted?;
    Ok(file)
}

/// The machine's own lines stay, except for names that the nodes have: Jepsen's users have `n1`.
fn with_names(machine: &str, names: &[(IpAddr, Vec<String>)]) -> String {
    let mut text = String::new();
    for (address, names) in names {
        text += &format!("{address} {} {MARK}\n", names.join(" "));
    }

    let is_taken = |word: &&str| names.iter().flat_map(|it| &it.1).any(|name| name == word);
    for line in machine.lines().filter(|line| !line.ends_with(MARK)) {
        let words: Vec<&str> = line.split_whitespace().filter(|it| !is_taken(it)).collect();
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
