//! The session of one command that runs containers: its processes, and the state that they share. A
//! *stack* is a resolved Compose project. The files of an image belong to several users, so the
//! outer process enters a user namespace that has ids for them.
//!
//! ```text
//!   this process ── resolves the stack, then gets the ids of the images' users
//!     ├─ janitor ── outlives it, and cleans up the runs that are reported to it
//!     └─ the same program in its own namespaces ── inherits the stack, and the janitor's pipe
//! ```

mod clean_up;
mod ids;

use std::env;
use std::fs::File;
use std::io::{self, PipeWriter, Seek, Write};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::{Arc, LazyLock};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use parking_lot::Mutex;
use tribunal_nemesis::netns::is_inside;

pub use self::clean_up::{clean_up, clean_up_after_end};
pub use self::ids::{become_root, lacking_ids, outside_user};
use crate::helper;
use crate::stack::{ContainerStack, StackRequest};

/// The environment variable with the numbers of the two descriptors that the inner process
/// inherits.
const VARIABLE: &str = "TRIBUNAL_CONTAINERS";

type KnownStacks = Vec<(StackRequest, Arc<ContainerStack>)>;

static STATE: LazyLock<Mutex<SessionState>> =
    LazyLock::new(|| Mutex::new(inherit().unwrap_or_default()));

#[derive(Default)]
struct SessionState {
    stacks: KnownStacks,
    /// The pipe to the janitor, which takes the folders of runs, each ended by a zero byte.
    janitor: Option<File>,
}

/// The outer process of a command that runs containers.
#[derive(Debug)]
pub struct Session {
    janitor: Child,
    pipe: PipeWriter,
    _stacks: File,
}

impl Session {
    /// Prepares this process to run itself again in namespaces. It must have only one thread.
    pub fn enter() -> Result<Session, String> {
        // Become root in a user namespace that has ids for the users of the images.
        become_root()?;
        Session::start().map_err(|error| format!("cannot prepare for containers: {error}"))
    }

    fn start() -> io::Result<Session> {
        let (input, pipe) = io::pipe()?;
        let mut command = helper::command("clean-up").map_err(io::Error::other)?;
        command
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        // In its own process group, the janitor survives the signal that ends this process.
        let janitor = command.process_group(0).spawn()?;

        // Pass the resolved stacks and the janitor's pipe to the inner process.
        let mut stacks = create_memory_file()?;
        stacks.write_all(&serde_json::to_vec(&STATE.lock().stacks)?)?;
        stacks.rewind()?;
        // Clear `FD_CLOEXEC`, so that the inner process inherits the pipe.
        set_descriptor_flags(&pipe, FdFlag::empty())?;

        let numbers = format!("{} {}", stacks.as_raw_fd(), pipe.as_raw_fd());
        // SAFETY: this process has only one thread.
        unsafe { env::set_var(VARIABLE, numbers) };
        Ok(Session {
            janitor,
            pipe,
            _stacks: stacks,
        })
    }

    /// Waits for the clean-up, after the inner process has ended.
    pub fn end(mut self) {
        drop(self.pipe);
        let _ = self.janitor.wait();
    }
}

/// Takes over the stacks and the janitor's pipe from the outer process, if this is the inner one.
fn inherit() -> Option<SessionState> {
    let numbers = env::var(VARIABLE).ok().filter(|_| is_inside())?;
    let take = |number: &str| {
        let number: RawFd = number.parse().ok()?;
        // SAFETY: the outer process has opened it for this purpose, and nothing else here uses it.
        let file = unsafe { File::from_raw_fd(number) };
        set_descriptor_flags(&file, FdFlag::FD_CLOEXEC)
            .ok()
            .map(|()| file)
    };

    let (stacks, janitor) = numbers.split_once(' ')?;
    let janitor = take(janitor);
    let stacks = serde_json::from_reader(io::BufReader::new(take(stacks)?)).ok()?;
    Some(SessionState { stacks, janitor })
}

/// Creates a file without a path, which children inherit.
fn create_memory_file() -> io::Result<File> {
    // glibc has `memfd_create` only since 2.27, and releases link against 2.17.
    // SAFETY: the name is a C string.
    let result = unsafe { libc::syscall(libc::SYS_memfd_create, c"stacks".as_ptr(), 0) };
    let descriptor = Errno::result(result)? as RawFd;

    // SAFETY: the descriptor is new, so nothing else owns it.
    Ok(unsafe { File::from_raw_fd(descriptor) })
}

fn set_descriptor_flags(file: &impl AsFd, flags: FdFlag) -> io::Result<()> {
    fcntl(file, FcntlArg::F_SETFD(flags))?;
    Ok(())
}

pub fn known_stack(request: &StackRequest) -> Option<Arc<ContainerStack>> {
    let state = STATE.lock();
    let known = state.stacks.iter().find(|(known, _)| known == request);
    known.map(|(_, stack)| Arc::clone(stack))
}

pub fn remember_stack(request: &StackRequest, stack: &Arc<ContainerStack>) {
    STATE
        .lock()
        .stacks
        .push((request.clone(), Arc::clone(stack)));
}

/// Asks the janitor to clean up the folder of a run, however this process ends.
pub fn entrust(run: &Path) {
    if let Some(janitor) = &mut STATE.lock().janitor {
        // A failed write is tolerable: a run that ends normally cleans up by itself.
        let _ = janitor.write_all(&[run.as_os_str().as_bytes(), &[0]].concat());
    }
}
