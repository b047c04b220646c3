//! Both ends of the Unix socket through which commands such as `tribunal fault` control a system
//! that `tribunal up` keeps running. The harness listens with `ControlSocket`, and a command calls
//! `ask`. The socket is in a folder that only its user can enter, and refuses every other user,
//! even root.
//!
//! A connection carries these, in order:
//!
//! 1. One byte from the command, with or without the file descriptors of a `HostPort`. A Unix
//!    socket can pass descriptors only together with data.
//! 2. The `Request` as JSON, up to the end of the stream.
//! 3. The harness's `Answer` as JSON: a `Reply`, or the description of the user's mistake.
//!
//! A `HostPort` is for `tribunal port`, which forwards a port to a node. The harness and the nodes
//! have a network of their own, so only the command can open a port outside it.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, IoSlice, IoSliceMut, Read, Write};
use std::net::{Shutdown, TcpListener};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use nix::unistd::geteuid;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;
use tribunal_nemesis::user_check::UserCheck;
use tribunal_plan::folder::RunFolder;
use tribunal_report::files::{CONTROL, VERDICT};
use tribunal_terminal::exit::usage;
use tribunal_terminal::program;

use super::messages::{Answer, Reply, Request};

const SOCKET: &str = "socket";

/// The time limit for receiving a request. A client sends its whole request as soon as it has
/// connected.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The largest request. Linux allows less than this for all words of a command line.
const REQUEST_SIZE_MAX: u64 = 16 << 20;

const ONLY_ITS_USER: &str = "only the user who has started the system can control it";

/// The listening end of the socket. Removes its folder when it is dropped.
pub struct ControlSocket {
    listener: UnixListener,
    folder: PathBuf,
}

/// The harness's end of a connection from one command.
pub struct Connection(UnixStream);

/// A port that a command has opened in the network of the host.
pub struct HostPort {
    pub listener: TcpListener,
    /// The check for the port's clients. `None` if the host does not name their users.
    pub users: Option<UserCheck>,
}

impl HostPort {
    fn from_descriptors(descriptors: Vec<OwnedFd>) -> Option<HostPort> {
        let mut descriptors = descriptors.into_iter();
        Some(HostPort {
            listener: descriptors.next()?.into(),
            users: descriptors.next().map(UserCheck::from_descriptor),
        })
    }
}

impl ControlSocket {
    /// Creates the socket in a run's folder. Requests queue up until they are accepted.
    pub fn open(run: &RunFolder) -> anyhow::Result<ControlSocket> {
        let folder = run.absolute().join(CONTROL);
        let created = DirBuilder::new().mode(0o700).create(&folder);
        let bound = created.and_then(|()| with_short_path(&folder, UnixListener::bind));
        match bound {
            Ok(listener) => Ok(ControlSocket { listener, folder }),
            Err(error) => refuse!(
                "cannot create a socket in {}: {error}; --out names another folder",
                run.shown().display()
            ),
        }
    }

    pub async fn accept(&self) -> io::Result<Connection> {
        let (stream, _) = self.listener.accept().await?;
        Ok(Connection(stream))
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        // The user may have removed the whole run.
        let _ = fs::remove_dir_all(&self.folder);
    }
}

impl Connection {
    /// Returns the request, with its port if it has one. An error is a message for the user.
    pub async fn receive(&mut self) -> Result<(Request, Option<HostPort>), String> {
        let received = timeout(REQUEST_TIMEOUT, self.receive_bytes()).await;
        let (bytes, descriptors) = received
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| format!("the request did not arrive: {error}"))?;

        // The folder's permissions do not keep root out.
        let peer = self.0.peer_cred().map_err(|error| error.to_string())?;
        if peer.uid() != geteuid().as_raw() {
            return Err(ONLY_ITS_USER.to_owned());
        }

        match serde_json::from_slice(&bytes) {
            Ok(request) => Ok((request, HostPort::from_descriptors(descriptors))),
            Err(error) => Err(format!(
                "another version of Tribunal has started the system ({error}); use that one"
            )),
        }
    }

    async fn receive_bytes(&mut self) -> io::Result<(Vec<u8>, Vec<OwnedFd>)> {
        let stream = &mut self.0;
        let descriptor = stream.as_raw_fd();
        let first_byte = stream.async_io(Interest::READABLE, || receive_first_byte(descriptor));
        let descriptors = first_byte.await?;

        let mut bytes = Vec::new();
        stream
            .take(REQUEST_SIZE_MAX)
            .read_to_end(&mut bytes)
            .await?;
        Ok((bytes, descriptors))
    }

    pub async fn reply(mut self, answer: &Answer) {
        let bytes = serde_json::to_vec(answer).expect("an answer is plain data");
        // A client that has gone needs no response.
        let _ = self.0.write_all(&bytes).await;
    }
}

/// Reads the byte before a request, and returns the file descriptors that came with it.
fn receive_first_byte(socket: RawFd) -> io::Result<Vec<OwnedFd>> {
    let mut byte = [0];
    let mut buffers = [IoSliceMut::new(&mut byte)];
    let mut space = nix::cmsg_space!([RawFd; 2]);
    let message = recvmsg::<()>(socket, &mut buffers, Some(&mut space), MsgFlags::empty())?;

    let mut received = Vec::new();
    for control in message.cmsgs()? {
        let ControlMessageOwned::ScmRights(descriptors) = control else {
            continue;
        };
        for descriptor in descriptors {
            // SAFETY: the kernel has just created this descriptor for this process.
            let owned = unsafe { OwnedFd::from_raw_fd(descriptor) };
            // A node that is restarted must not inherit the descriptor.
            fcntl(&owned, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
            received.push(owned);
        }
    }
    Ok(received)
}

/// Returns whether a system is up in this folder. A killed harness leaves its socket behind, so
/// this also tests the lock that a live harness holds on the run's folder.
pub fn is_up(run: &Path) -> bool {
    run.join(CONTROL).is_dir() && File::open(run).is_ok_and(|it| it.try_lock_shared().is_err())
}

/// Sends a request to the system that is up in this folder, and waits for the reply.
pub fn ask(run: &Path, request: &Request, listener: Option<&TcpListener>) -> anyhow::Result<Reply> {
    let connect = std::os::unix::net::UnixStream::connect;
    let connected = with_short_path(&run.join(CONTROL), connect);
    let mut stream = connected.map_err(|error| connect_error(run, &error))?;

    let request = serde_json::to_vec(request)?;
    let mut answer = Vec::new();
    let exchanged = send_first_byte(stream.as_raw_fd(), listener)
        .and_then(|()| stream.write_all(&request))
        .and_then(|()| stream.shutdown(Shutdown::Write))
        .and_then(|()| stream.read_to_end(&mut answer));
    if exchanged.is_err() || answer.is_empty() {
        refuse!(
            "the system in {} has ended without a response; the output of `{} up` says why",
            run.display(),
            program::name()
        );
    }

    let answer: Answer = serde_json::from_slice(&answer).context("read the response")?;
    answer.map_err(usage)
}

fn send_first_byte(socket: RawFd, listener: Option<&TcpListener>) -> io::Result<()> {
    let address = listener.map(TcpListener::local_addr).transpose()?;
    let users = address.and_then(UserCheck::open);
    let mut descriptors = Vec::from_iter(listener.map(TcpListener::as_raw_fd));
    descriptors.extend(users.as_ref().map(UserCheck::descriptor));

    let mut rights = Vec::new();
    if !descriptors.is_empty() {
        rights.push(ControlMessage::ScmRights(&descriptors));
    }
    sendmsg::<()>(
        socket,
        &[IoSlice::new(&[0])],
        &rights,
        MsgFlags::empty(),
        None,
    )?;
    Ok(())
}

fn connect_error(run: &Path, error: &io::Error) -> anyhow::Error {
    let (shown, program) = (run.display(), program::name());
    usage(match error.kind() {
        ErrorKind::PermissionDenied => format!("{shown}: {ONLY_ITS_USER}"),
        ErrorKind::NotFound if run.join(VERDICT).exists() => format!(
            "the run in {shown} is over; start a system with `{program} up SYSTEM`, or name its \
             folder with --run"
        ),
        ErrorKind::NotFound | ErrorKind::ConnectionRefused => format!(
            "no system is up in {shown}; start one with `{program} up SYSTEM`, or name its folder \
             with --run"
        ),
        _ => format!("cannot reach the system in {shown}: {error}"),
    })
}

/// Calls `open` with a short path to the socket. The address of a Unix socket has about 100 bytes,
/// which is too few for many folders. Linux has a short path for every open folder.
fn with_short_path<T>(folder: &Path, open: fn(PathBuf) -> io::Result<T>) -> io::Result<T> {
    if !cfg!(target_os = "linux") {
        return open(folder.join(SOCKET));
    }
    let folder = File::open(folder)?;
    open(format!("/proc/self/fd/{}/{SOCKET}", folder.as_raw_fd()).into())
}
