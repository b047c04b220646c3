//! A test project: a folder with a Compose file, an image and a cache of its own. All of it is
//! removed at the end.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::support::{Done, TestFolder, command, done, object};

const BUSYBOX: &str = "/bin/busybox";

const PASSWD: &str = "root:x:0:0::/root:/bin/sh\ndb:x:70:71::/home/db:/bin/sh\n";
const GROUP: &str = "root:x:0:\ndb:x:71:\ncerts:x:90:db\n";

pub struct Project {
    folder: TestFolder,
    /// The name of the project. Its images have this name too, so that no two tests share an image.
    pub name: String,
}

impl Project {
    /// Creates a project with this Compose file. `${IMAGE}` in the file is an image with BusyBox
    /// and the user `db`.
    pub fn new(compose: &str) -> Project {
        let folder = TestFolder::with_prefix("tribunal-test-");
        let name = folder
            .path()
            .file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .to_lowercase();
        let project = Project { folder, name };

        project.write("compose.yaml", compose);
        project.write(
            ".env",
            &format!("IMAGE={0}\nCOMPOSE_PROJECT_NAME={0}\n", project.name),
        );
        project.import_image();
        project
    }

    fn import_image(&self) {
        let root = TestFolder::new();
        for folder in ["bin", "etc", "tmp", "root"] {
            fs::create_dir(root.path().join(folder)).unwrap();
        }
        fs::set_permissions(root.path().join("tmp"), fs::Permissions::from_mode(0o1777)).unwrap();
        fs::write(root.path().join("etc/passwd"), PASSWD).unwrap();
        fs::write(root.path().join("etc/group"), GROUP).unwrap();

        fs::copy(BUSYBOX, root.path().join("bin/busybox")).expect("busybox-static is installed");
        for name in succeed(Command::new(BUSYBOX).arg("--list"))
            .lines()
            .filter(|it| *it != "busybox")
        {
            symlink("busybox", root.path().join("bin").join(name)).unwrap();
        }

        let import = "tar --owner 0 --group 0 --mode a+rX -c bin etc tmp root | docker import - $0";
        succeed(
            Command::new("sh")
                .args(["-c", import, &self.name])
                .current_dir(root.path()),
        );
    }

    /// Removes an image that a later build has left without a name.
    pub fn remove_image(&self, id: &str) {
        // Some versions of Docker have done that already.
        let _ = Command::new("docker").args(["rmi", id]).output();
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a file that is executable, and that all users of a container can read.
    pub fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    pub fn read(&self, name: impl AsRef<Path>) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }

    /// Returns the log of a node in the latest run.
    pub fn log(&self, node: &str) -> String {
        self.read(format!("tribunal-runs/latest/nodes/{node}/log"))
    }

    /// Returns a command that runs Tribunal in this folder, with JSON as its format. `flags` are
    /// separated by spaces.
    pub fn command(&self, flags: &str, test: &[&str]) -> Command {
        let mut words = vec!["--format", "json"];
        words.extend(flags.split(' '));
        if !test.is_empty() {
            words.push("--");
            words.extend(test);
        }

        let mut command = command(&words);
        command
            .current_dir(self.folder.path())
            .env("XDG_CACHE_HOME", self.path("cache"));
        command
    }

    /// Runs Tribunal, and returns its exit code, its report, and all its output.
    pub fn run(&self, flags: &str, test: &[&str]) -> (i32, Value, String) {
        let Done {
            code,
            stdout,
            stderr,
        } = done(&self.command(flags, test).output().unwrap());
        (code, object(&stdout), stderr + &stdout)
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        // The files in the cache belong to other users.
        let _ = self.command("images --clear", &[]).output();

        // Built images are listed first, and their intermediate images are removed with them.
        let remove = "docker images --format '{{.Repository}}:{{.Tag}}' \"$0*\" | sort -r | xargs -r docker rmi";
        let _ = Command::new("sh").args(["-c", remove, &self.name]).output();
    }
}

/// Returns the output of a command that must exit with 0.
pub fn succeed(command: &mut Command) -> String {
    let output = done(&command.output().unwrap());
    assert_eq!(output.code, 0, "{command:?}: {}", output.stderr);
    output.stdout
}

/// Asserts that a text has each of these parts.
#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "expected {part:?} in:\n{text}");
    }
}
