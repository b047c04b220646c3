//! Runs the binary as a user would.

mod folder;
pub mod slots;
pub mod tab;

use std::env;
use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

pub use self::folder::TestFolder;

/// The exit code and the output of a command.
pub struct Done {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

/// Returns the address at which a command says that it listens.
pub fn address(stderr: &mut impl BufRead) -> String {
    let found = said(stderr, |line| {
        let address = line.split("http://").nth(1)?;
        Some(address.split('/').next()?.to_owned())
    });
    found.expect("it says where it listens")
}

/// Sends an HTTP request, and returns the head and the body of the response.
pub fn fetch(address: &str, path: &str, headers: &str) -> (String, String) {
    let mut stream = None;
    // Some commands print their address before they listen there.
    until(Duration::from_secs(20), || {
        stream = TcpStream::connect(address).ok();
        stream.is_some()
    });
    let mut stream = stream.expect("it listens");
    // HTTP/1.0 has no chunks, and ends with the connection.
    write!(stream, "GET {path} HTTP/1.0\r\n{headers}\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    let (head, body) = answer.split_once("\r\n\r\n").expect("HTTP");
    (head.to_owned(), body.to_owned())
}

/// Runs `tribunal` with these arguments.
pub fn tribunal(arguments: &[&str]) -> Done {
    let output = command(arguments).output().expect("the binary runs");
    done(&output)
}

/// Runs `tribunal` with `--format json`. Returns the exit code, the object if there is one, and
/// stderr.
pub fn json(arguments: &[&str]) -> (i32, Value, String) {
    let done = tribunal(&[arguments, &["--format", "json"]].concat());
    (done.code, object(&done.stdout), done.stderr)
}

/// Like [`json`], with a time for `flag`: first `seconds`, then longer times until enough has
/// happened. A slow host does little in a few seconds. A violation or an error is never repeated.
pub fn json_until(
    arguments: &[&str],
    (flag, seconds): (&str, u32),
    is_enough: impl Fn(&Value) -> bool,
) -> (i32, Value, String) {
    let within = |factor: u32| {
        let time = format!("{}s", seconds * factor);
        json(&[arguments, &[flag, &time]].concat())
    };

    for factor in [1, 4] {
        let (code, answer, stderr) = within(factor);
        if is_enough(&answer) || !matches!(code, 0 | 2) {
            return (code, answer, stderr);
        }

        note_repetition(&format!("{flag} {}s", seconds * factor));
    }
    within(16)
}

/// Says that this test tries again, because too little has happened with these flags.
pub fn note_repetition(flags: &str) {
    let test = std::thread::current();
    let name = test.name().unwrap_or_default();
    let line = format!("repeated: {name}: too little happened with {flags}\n");

    // Unlike `eprintln!`, this also shows if the test passes.
    std::io::stderr()
        .write_all(line.as_bytes())
        .expect("stderr is open");
}

/// Returns the flag for a campaign file in this folder, for a run that is meant to miss a deadline.
pub fn short_deadline(folder: impl AsRef<Path>, time: &str) -> String {
    let file = folder.as_ref().join("deadline.toml");
    fs::write(&file, format!("deadline = '{time}'")).expect("the folder is the test's");
    format!("--campaign={}", file.display())
}

/// Runs a command with `--format json` in this folder, which also gets its temporary files.
pub fn run_in(folder: &TestFolder, words: &str) -> (i32, Value) {
    let mut command = command(&["--format", "json"]);
    command
        .args(words.split(' '))
        .current_dir(folder)
        .env("TMPDIR", folder.path());
    let done = done(&command.output().unwrap());
    (done.code, object(&done.stdout))
}

pub fn is_invalid(answer: &Value) -> bool {
    answer["verdict"] == "invalid"
}

/// Starts `tribunal` with `--format json`, and does not wait.
pub fn start(arguments: &[&str]) -> Child {
    let mut command = command(&[arguments, &["--format", "json"]].concat());
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    command.spawn().expect("the binary runs")
}

/// Starts `tribunal` with just these arguments, and does not wait. The caller must read stdout and
/// stderr.
pub fn spawn(arguments: &[&str]) -> Child {
    let mut command = command(arguments);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("the binary runs")
}

/// Starts `tribunal` with `--format json` from a shell that first runs `script`, and does not wait.
pub fn start_behind(script: &str, arguments: &[&str]) -> Child {
    slots::take_slot();
    let mut shell = Command::new("sh");
    let script = format!(r#"{script}; exec "$0" "$@""#);
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_tribunal")]);
    shell.args(arguments).args(["--format", "json"]);
    shell.stdin(Stdio::null());
    shell.stdout(Stdio::piped()).stderr(Stdio::piped());
    shell.spawn().expect("a shell")
}

/// Reads lines until `wanted` returns a value, and returns that value. Returns `None` if the stream
/// ends first.
pub fn said<T>(stream: &mut impl BufRead, mut wanted: impl FnMut(&str) -> Option<T>) -> Option<T> {
    let mut lines = stream.lines().map_while(Result::ok);
    lines.find_map(|line| wanted(&line))
}

/// A process that is killed when its test is over, however that ends.
pub struct Killed(pub Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Like `start`, with a stderr that can be read.
pub fn start_telling(arguments: &[&str]) -> Child {
    let mut command = command(&[arguments, &["--format", "json"]].concat());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("the binary runs")
}

/// Starts `tribunal` with `--format json`, interrupts it once it reports progress, and waits. As
/// with `timeout`, the program gets two signals, which must count as one request.
pub fn interrupted(arguments: &[&str]) -> (i32, Value) {
    let mut child = start_telling(arguments);
    let mut told = BufReader::new(child.stderr.take().expect("stderr is read"));
    let has_begun = |line: &str| (!line.starts_with("0 of ")).then_some(());
    said(&mut told, has_begun).expect("a line");
    for signal in [Signal::SIGINT, Signal::SIGTERM] {
        kill(Pid::from_raw(child.id() as i32), signal).expect("it runs");
    }
    let output = child.wait_with_output().expect("it ends");
    let done = done(&output);
    (done.code, object(&done.stdout))
}

/// Parses an output that must be exactly one JSON object, or empty.
pub fn object(stdout: &str) -> Value {
    match stdout.trim().is_empty() {
        true => Value::Null,
        false => serde_json::from_str(stdout).expect("stdout is exactly one object"),
    }
}

pub fn done(output: &Output) -> Done {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Done {
        code: output.status.code().unwrap_or(-1),
        stdout: text(&output.stdout),
        stderr: text(&output.stderr),
    }
}

/// Returns whether this host lets nodes have networks of their own.
pub fn has_switch() -> bool {
    let (code, said, _) = json(&["doctor"]);
    assert_eq!(code, 0);
    let items = said["items"].as_array().unwrap();
    let switch = items.iter().find(|item| item["name"] == "switch").unwrap();
    // If not, `doctor` must name a remedy.
    assert!(
        switch["able"] == true || switch["mend"].is_string(),
        "{switch}"
    );
    switch["able"] == true
}

/// Returns the node processes of the runs that have their folders in `out`.
pub fn node_processes(out: &Path) -> Vec<u32> {
    let out = out.canonicalize().expect("the folder is there");
    let is_mine = |pid: &u32| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line).into_owned();
        let mut words = line.split('\0');
        words.nth(1) == Some("node") && line.contains(&*out.to_string_lossy())
    };
    let folders = fs::read_dir("/proc").expect("/proc is there").flatten();
    let pids = folders.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(is_mine).collect()
}

/// Waits until the condition holds, for at most `limit`. Returns whether it held.
pub fn until(limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}

/// Returns the history of the only run in a folder, once it has at least `lines` lines.
pub fn history_with_lines(out: &Path, lines: usize) -> Option<PathBuf> {
    let path = out.join("latest/history.jsonl");
    let long_enough = || {
        let text = fs::read_to_string(&path).unwrap_or_default();
        text.lines().count() >= lines
    };
    until(Duration::from_secs(60), long_enough).then_some(path)
}

/// Returns the command that runs `tribunal` with these arguments.
pub fn command(arguments: &[&str]) -> Command {
    slots::take_slot();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tribunal"));
    // Use the name that an installed program has.
    command.arg0("tribunal");
    command.args(arguments).stdin(Stdio::null());
    command.envs(PATH_WITH_REAL_PYTHON.iter().map(|path| ("PATH", path)));
    command
}

/// A `PATH` that leads to the real Python. `python3` is often a script of a version manager, which
/// takes longer than Python's own start. The tests of crashes start it hundreds of times.
static PATH_WITH_REAL_PYTHON: LazyLock<Option<OsString>> = LazyLock::new(|| {
    let mut python = Command::new("python3");
    python.args(["-c", "import sys; print(sys.executable)"]);
    let printed = String::from_utf8(python.output().ok()?.stdout).ok()?;
    let folder = Path::new(printed.trim()).parent()?.to_owned();

    let usual = env::var_os("PATH")?;
    env::join_paths([folder].into_iter().chain(env::split_paths(&usual))).ok()
});
