//! Probes, which check from outside whether a node is ready, or whether it leads. The user writes
//! them in a manifest:
//!
//! ```text
//! ready = { http = "7000/health" }
//! ready = { log = "ready to serve" }
//! ```
//!
//! Such a table is read as `ProbeFields`, and becomes a `NodeProbe`. `NodeProbe::probe` makes one
//! try. The caller limits its time, and repeats it.
//!
//! After a partition, two nodes may both claim to lead. So the pattern of a probe for the leader
//! can capture the node's term, as `^leader (?<term>\d+)` does, and the highest term wins.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::OnceLock;

use regex_lite::Regex;
use serde::{Deserialize, Deserializer};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;

use crate::fd_exhaustion::track_fds;
use crate::http::{self, AnswerHead, HostPort};
use crate::log_blocks::read_block;
use crate::manifest_schema::{CONTAINER_COMMAND, ClaimKind, Command, LocalhostPorts};
use crate::needles::Needles;
use crate::shipped;
use crate::system::{BoxFuture, NodeNumber};
use crate::template::{Template, TemplateContext};
use crate::toml_fields::parsed_from_text;

/// The line that the harness adds to a node's log at each start. A probe reads only the lines after
/// the last marker, because earlier lines are from a process that has ended.
pub const START_MARKER: &str = "-- started by tribunal --";

/// Removes [`START_MARKER`] from a log line, so that a user's pattern such as `started` cannot
/// match it. Returns `None` if the line is only the marker. If a kill has cut off the node's last
/// line, the marker follows on that same line.
pub fn without_marker(line: &str) -> Option<&str> {
    match line.strip_suffix(START_MARKER) {
        Some("") => None,
        cut => Some(cut.unwrap_or(line)),
    }
}

/// The most bytes that a probe reads of a response's first line.
const FIRST_LINE_MAX: u64 = 1024;

/// The program that makes requests over TLS. A TLS library would slow down every build, for one
/// request.
pub(crate) const CURL: &str = "curl";

/// A check of one node, which either passes or gives a reason. A port of `None` stands for the
/// node's first port.
#[derive(Clone, Debug, PartialEq)]
pub enum NodeProbe {
    /// Passes if the node accepts connections on this port, or on its first port.
    Tcp(Option<u16>),
    /// Sends this line to this port, and passes if the response matches the pattern.
    Line(u16, String, Pattern),
    /// Passes if a GET of this path succeeds.
    Http(Option<u16>, String),
    /// Passes if a GET of this path succeeds over TLS, with any certificate.
    Https(Option<u16>, String),
    /// Passes if the node has logged a matching line since its start.
    Log(Pattern),
    /// Passes if this command exits with 0.
    Command(Command<Template>),
    /// Passes while the node's process runs. This is for a service without a port.
    Running,
}

/// A regular expression. Two are equal if their texts are.
#[derive(Clone, Debug)]
pub struct Pattern {
    regex: Regex,
    /// These are found at the first search, since most commands search no log.
    needles: OnceLock<Option<Needles>>,
}

impl Pattern {
    /// Compiles an expression, or says what is wrong with it.
    pub fn new(text: &str) -> Result<Pattern, String> {
        let regex = Regex::new(text);
        Ok(Pattern {
            regex: regex.map_err(|error| format!("expected a regular expression: {error}"))?,
            needles: OnceLock::new(),
        })
    }

    /// Returns whether the pattern matches a part of this line.
    pub fn is_match(&self, line: &str) -> bool {
        self.may_match(line.as_bytes()) && self.regex.is_match(line)
    }

    /// Returns false if the pattern certainly matches no part of these bytes. This is much quicker
    /// than a match.
    pub fn may_match(&self, bytes: &[u8]) -> bool {
        let needles = self.needles.get_or_init(|| Needles::of(self.as_str()));
        needles.as_ref().is_none_or(|it| it.are_in(bytes))
    }

    /// The names of the pattern's groups.
    pub fn group_names(&self) -> impl Iterator<Item = &str> {
        self.regex.capture_names().flatten()
    }

    /// Returns whether the pattern has a group with this name.
    pub fn has_group(&self, name: &str) -> bool {
        self.group_names().any(|it| it == name)
    }

    fn captures_term(&self) -> bool {
        self.has_group(term_group())
    }

    /// Returns the texts of the named groups, if the pattern matches a part of this line.
    pub fn groups<'a>(&'a self, line: &'a str) -> Option<BTreeMap<&'a str, &'a str>> {
        if !self.may_match(line.as_bytes()) {
            return None;
        }
        let found = self.regex.captures(line)?;
        Some(
            self.group_names()
                .filter_map(|name| Some((name, found.name(name)?.as_str())))
                .collect(),
        )
    }

    /// The expression as it was written.
    pub fn as_str(&self) -> &str {
        self.regex.as_str()
    }
}

/// The name of the group that captures a leader's term, which is `term`.
fn term_group() -> &'static str {
    ClaimKind::Leads.subject()
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.as_str() == other.as_str()
    }
}

parsed_from_text!(Pattern, Pattern::new);

/// All keys of a probe.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProbeFields {
    /// Passes if this port accepts a connection: `{ tcp = 7000 }`.
    tcp: Option<u16>,
    /// A line to send to the port in `tcp`: `{ tcp = 7000, send = "role", answer = "^leader" }`.
    send: Option<String>,
    /// A regular expression that the first line of the response to `send` must match. If it
    /// captures a `term`, as `'^leader (?<term>\d+)'` does, the nemesis prefers the leader with the
    /// highest one. A term is decimal, or begins with `0x`.
    answer: Option<Pattern>,
    /// Passes if a GET of this port and path succeeds: `{ http = "7000/health" }`. With
    /// `"/health"`, it uses the first port.
    http: Option<PortAndPath>,
    /// Passes if a GET over TLS succeeds: `{ https = "8443/health" }`. It needs `curl`, accepts any
    /// certificate, and sends none.
    https: Option<PortAndPath>,
    /// Passes if the node has printed a matching line since its last start:
    /// `{ log = "ready to serve" }`. It can capture a `term` too.
    log: Option<Pattern>,
    /// Passes if this command exits with 0. It runs in the manifest's folder. Each probe starts a
    /// process, so prefer the other kinds.
    command: Option<Command<Template>>,
}

/// The value of `http` or `https`, such as `7000/health`. Without a port, the first one is meant.
struct PortAndPath(Option<u16>, String);

parsed_from_text!(PortAndPath, |text| {
    let (port, after_slash) = text.split_once('/').unwrap_or((text, ""));
    let path = format!("/{after_slash}");
    match port.parse() {
        Ok(port) => Ok(PortAndPath(Some(port), path)),
        Err(_) if text.starts_with('/') => Ok(PortAndPath(None, path)),
        Err(_) => Err(format!(
            "expected a port and a path, such as \"7000/health\", not {text:?}"
        )),
    }
});

impl<'de> Deserialize<'de> for NodeProbe {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let table = ProbeFields::deserialize(deserializer)?;
        let tcp = match (table.tcp, table.send, table.answer) {
            (Some(port), Some(line), Some(answer)) => Some(NodeProbe::Line(port, line, answer)),
            (port, None, None) => port.map(|port| NodeProbe::Tcp(Some(port))),
            _ => {
                return Err(serde::de::Error::custom(
                    "expected `tcp`, `send` and `answer` together, such as { tcp = 7000, send = \"role\", \
                     answer = \"leader\" }",
                ));
            }
        };
        let given = [
            tcp,
            table
                .http
                .map(|PortAndPath(port, path)| NodeProbe::Http(port, path)),
            table
                .https
                .map(|PortAndPath(port, path)| NodeProbe::Https(port, path)),
            table.log.map(NodeProbe::Log),
            table.command.map(NodeProbe::Command),
        ];
        let mut given = given.into_iter().flatten();
        match (given.next(), given.next()) {
            (Some(probe), None) => Ok(probe),
            _ => Err(serde::de::Error::custom(
                "expected one of tcp, http, https, log and command",
            )),
        }
    }
}

impl NodeProbe {
    /// Like `probe`, for a caller that needs no term.
    pub fn ask<'a>(&'a self, context: TemplateContext<'a>) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move { self.probe(context).await.map(drop) })
    }

    /// Returns the probe's pattern, if that captures the term of a leader.
    pub fn term_pattern(&self) -> Option<&Pattern> {
        match self {
            NodeProbe::Line(_, _, pattern) | NodeProbe::Log(pattern) if pattern.captures_term() => {
                Some(pattern)
            }
            _ => None,
        }
    }

    /// The command that the probe runs, if the manifest gives one.
    pub(crate) fn command(&self) -> Option<&Command<Template>> {
        match self {
            NodeProbe::Command(command) => Some(command),
            NodeProbe::Tcp(_)
            | NodeProbe::Line(..)
            | NodeProbe::Http(..)
            | NodeProbe::Https(..)
            | NodeProbe::Log(_)
            | NodeProbe::Running => None,
        }
    }

    /// The port that the probe names.
    pub(crate) fn port(&self) -> Option<u16> {
        match self {
            NodeProbe::Tcp(port) | NodeProbe::Http(port, _) | NodeProbe::Https(port, _) => *port,
            NodeProbe::Line(port, ..) => Some(*port),
            NodeProbe::Log(_) | NodeProbe::Command(_) | NodeProbe::Running => None,
        }
    }

    /// Returns this probe for another node, if all nodes share 127.0.0.1 and each has its own list
    /// in `ports`. The probe's port becomes the port at the same position in the list of `node`.
    pub(crate) fn for_node(&self, ports: &LocalhostPorts, node: NodeNumber) -> NodeProbe {
        let mut probe = self.clone();
        if let NodeProbe::Tcp(Some(port))
        | NodeProbe::Line(port, ..)
        | NodeProbe::Http(Some(port), _)
        | NodeProbe::Https(Some(port), _) = &mut probe
        {
            *port = ports.counterpart(*port, node).unwrap_or(*port);
        }
        probe
    }

    /// Returns whether the probe names no port, and so uses the node's first port.
    pub(crate) fn needs_first_port(&self) -> bool {
        matches!(
            self,
            NodeProbe::Tcp(None) | NodeProbe::Http(None, _) | NodeProbe::Https(None, _)
        )
    }

    /// Probes the node of `context` once. If the probe passes, returns the term that its pattern
    /// has captured, if any. Otherwise returns the reason.
    pub(crate) async fn probe(&self, context: TemplateContext<'_>) -> Result<Option<u64>, String> {
        // The context has the values for placeholders such as `{number}`, and `plan` has the node's
        // addresses and folders. Only the contexts for other uses, such as the driver's command,
        // lack a node.
        let plan = context.plan.ok_or("no node is meant")?;
        let reach = |port| context.reach(port).ok_or("no node is meant");

        match self {
            // The caller has started the process, and notices when it exits.
            NodeProbe::Running => {}
            NodeProbe::Tcp(port) => drop(connect(&reach(*port)?).await?),
            NodeProbe::Line(port, line, answer) => {
                let (request, name) = (format!("{line}\n"), format!("`{line}`"));
                let reply = exchange(&reach(Some(*port))?, &request, &name).await?;
                let reply = reply.trim_end();
                if !answer.is_match(reply) {
                    return Err(format!("it answered `{line}` with {reply:?}"));
                }
                return Ok(term_in(reply, answer));
            }
            NodeProbe::Http(port, path) => http_get(&reach(*port)?, path).await?,
            NodeProbe::Https(port, path) => {
                https_get(&reach(*port)?, path, &context.manifest_folder()).await?;
            }
            NodeProbe::Log(pattern) => {
                // The node's log is next to its data folder.
                let log = plan.data.with_file_name("log");
                let Some(line) = find_since_start(&log, pattern) else {
                    return Err(format!("no log line matches /{}/", pattern.as_str()));
                };
                return Ok(term_in(&line, pattern));
            }
            NodeProbe::Command(command) => {
                let mut words = vec![command.0[0].fill(context)];
                words.extend(
                    command.0[1..]
                        .iter()
                        .flat_map(|word| word.fill_arguments(context)),
                );
                run_command(&words, &context.manifest_folder()).await?;
            }
        }
        Ok(None)
    }
}

/// Finds a matching line. For a pattern that captures a term, that is the last such line, because
/// it has the current term. Any other pattern searches from the start: a node says early that it is
/// ready, and matching the megabytes after that line would use up the probe's time.
fn find_line<'a>(
    mut lines: impl DoubleEndedIterator<Item = &'a str>,
    pattern: &Pattern,
) -> Option<&'a str> {
    if pattern.captures_term() {
        return lines.rfind(|line| pattern.is_match(line));
    }
    lines.find(|line| pattern.is_match(line))
}

/// Returns the line of a log that a probe goes by, among those since the node's last start.
fn find_since_start(log: &Path, pattern: &Pattern) -> Option<String> {
    let file = File::open(log).ok()?;
    let mut unread = 0..file.metadata().ok()?.len();

    let mut found = None;
    while let Ok(Some(block)) = read_block(&file, unread.clone()) {
        unread.start = block.range.end;
        let mut bytes = &block.bytes[..];
        if let Some(marker) = memchr::memmem::find_iter(bytes, START_MARKER).last() {
            found = None;
            bytes = &bytes[marker + START_MARKER.len()..];
            bytes = bytes.strip_prefix(b"\n").unwrap_or(bytes);
        }

        if (found.is_none() || pattern.captures_term()) && pattern.may_match(bytes) {
            let text = String::from_utf8_lossy(bytes);
            found = find_line(text.lines(), pattern)
                .map(str::to_owned)
                .or(found);
        }
    }
    found
}

fn term_in(line: &str, pattern: &Pattern) -> Option<u64> {
    parse_term(pattern.groups(line)?.get(term_group())?)
}

/// The number of a term, which is decimal or begins with `0x`.
pub fn parse_term(text: &str) -> Option<u64> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}

async fn connect((host, port): &HostPort) -> Result<TcpStream, String> {
    let connected = track_fds(TcpStream::connect((host.as_str(), *port)).await);
    connected.map_err(|error| format!("it accepts no connection on {host}:{port}: {error}"))
}

/// Sends a request, and returns the first line of the response. Errors call the request `name`.
async fn exchange(at: &HostPort, request: &str, name: &str) -> Result<String, String> {
    let mut stream = connect(at).await?;
    let mut answer = Vec::new();
    let failed = |error: io::Error| format!("no response to {name}: {error}");
    stream.write_all(request.as_bytes()).await.map_err(failed)?;
    // A server may write its first line in pieces.
    let mut first_line = BufReader::new(stream).take(FIRST_LINE_MAX);
    let read = first_line.read_until(b'\n', &mut answer).await;
    read.map_err(failed)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// Reads only the status line, so that a long or slow body costs no time.
async fn http_get(at: &HostPort, path: &str) -> Result<(), String> {
    let request = http::get_request(at, path);
    let head = AnswerHead(exchange(at, &request, &format!("GET {path}")).await?);
    if !head.is_success() {
        return Err(format!("GET {path} returned {:?}", head.status_line()));
    }
    Ok(())
}

/// Makes a GET over TLS. The certificate is not checked: a probe only asks whether the node
/// responds, and the node's clients decide whom they trust.
async fn https_get(at: &HostPort, path: &str, folder: &Path) -> Result<(), String> {
    // Connecting first saves a `curl` process while the node is still starting.
    connect(at).await?;

    let url = format!("https://{}{path}", http::authority(at));
    let options = "--disable --silent --show-error --fail --insecure --globoff --noproxy *";
    let words = [CURL].into_iter().chain(options.split(' ')).chain([&*url]);
    run_command(&Vec::from_iter(words.map(str::to_owned)), folder).await
}

/// Runs a command in `folder`, and passes if it exits with 0. The error has its last line of
/// output.
async fn run_command(words: &[String], folder: &Path) -> Result<(), String> {
    // The manifests that come with Tribunal probe for the leader with
    // `{tribunal} driver SYSTEM leads ADDRESS`. That is this very program, so call its function
    // directly, which is quicker than starting a process.
    if let [program, driver, system, leads, address] = words
        && [driver, leads] == ["driver", "leads"]
        && std::env::current_exe().is_ok_and(|own| own == Path::new(program))
    {
        let (system, address) = (system.clone(), address.clone());
        let leads = spawn_blocking(move || shipped::leads(&system, &address)).await;
        let is_leader = leads.unwrap_or_default();
        return is_leader.then_some(()).ok_or("it does not lead".to_owned());
    }

    let mut command = tokio::process::Command::new(&words[0]);
    command.args(&words[1..]).current_dir(folder);
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = track_fds(command.output().await);
    let output = output.map_err(|error| format!("`{}` cannot be run: {error}", words[0]))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    let last = printed.trim().lines().last().unwrap_or_default().to_owned();
    // A container is probed by a subcommand of this program. That prints a complete reason, which
    // needs no prefix.
    let subcommand = words.get(1..3);
    if subcommand.is_some_and(|it| it == [CONTAINER_COMMAND, "ready"]) {
        return Err(last);
    }
    Err(format!("`{}` {}: {last}", words[0], output.status))
}

#[doc(hidden)] // former names
pub use self::{NodeProbe as Question, START_MARKER as STARTED};

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;
    use crate::system::NodePlan;

    fn plan(folder: &Path) -> NodePlan {
        NodePlan {
            node: 1,
            peer_listen: "127.0.0.1:1".parse().unwrap(),
            client_listen: "127.0.0.1:1".parse().unwrap(),
            peers: [].into(),
            data: folder.join("data"),
            cluster: "blue".into(),
            trace: None,
        }
    }

    fn around<'a>(plan: &'a NodePlan, here: &'a Path) -> TemplateContext<'a> {
        TemplateContext {
            plan: Some(plan),
            here,
            nodes: None,
        }
    }

    fn probe(text: &str) -> NodeProbe {
        crate::toml_fields::read::<std::collections::BTreeMap<String, NodeProbe>>(text)
            .unwrap()
            .remove("ready")
            .unwrap()
    }

    #[tokio::test]
    async fn a_log_counts_from_the_last_start() {
        let folder = tempfile::tempdir().unwrap();
        let ready = probe("ready = { log = 'serv(es|ing)' }");
        let plan = plan(folder.path());
        let log = folder.path().join("log");
        std::fs::write(&log, format!("{START_MARKER}\nserving\n")).unwrap();
        assert_eq!(ready.ask(around(&plan, folder.path())).await, Ok(()));
        std::fs::write(&log, format!("{START_MARKER}\nserving\n{START_MARKER}\n")).unwrap();
        assert!(ready.ask(around(&plan, folder.path())).await.is_err());
    }

    #[tokio::test]
    async fn the_marker_of_a_start_is_no_line_of_the_node() {
        let folder = tempfile::tempdir().unwrap();
        let ready = probe("ready = { log = 'started' }");
        let plan = plan(folder.path());
        let log = folder.path().join("log");
        std::fs::write(&log, format!("started\n{START_MARKER}\n")).unwrap();
        assert!(ready.ask(around(&plan, folder.path())).await.is_err());
    }

    #[tokio::test]
    async fn a_command_says_why_not() {
        let folder = tempfile::tempdir().unwrap();
        let plan = plan(folder.path());
        let running =
            |script: &str| probe(&format!("ready = {{ command = ['sh', '-c', '{script}'] }}"));
        assert_eq!(
            running("test {number} = 1")
                .ask(around(&plan, folder.path()))
                .await,
            Ok(())
        );
        let error = running("echo asleep; exit 3")
            .ask(around(&plan, folder.path()))
            .await;
        assert!(error.unwrap_err().ends_with("3: asleep"));
    }

    #[tokio::test]
    async fn a_line_is_answered_by_one_that_matches() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = std::thread::spawn(move || {
            for answer in ["leader 7\r\n", "follower\n"] {
                let (mut stream, _) = listener.accept().unwrap();
                let mut read = [0; 5];
                stream.read_exact(&mut read).unwrap();
                assert_eq!(&read, b"role\n");
                stream.write_all(answer.as_bytes()).unwrap();
            }
        });
        let folder = tempfile::tempdir().unwrap();
        let plan = plan(folder.path());
        let leads = probe(&format!(
            "ready = {{ tcp = {port}, send = 'role', answer = '^leader' }}"
        ));
        assert_eq!(leads.ask(around(&plan, folder.path())).await, Ok(()));
        let error = leads.ask(around(&plan, folder.path())).await.unwrap_err();
        assert_eq!(error, "it answered `role` with \"follower\"");
        server.join().unwrap();
    }

    #[tokio::test]
    async fn only_success_is_an_answer() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = std::thread::spawn(move || {
            for answer in ["200 OK", "503 Not yet"] {
                let (mut stream, _) = listener.accept().unwrap();
                let mut read = [0; 256];
                let length = stream.read(&mut read).unwrap();
                assert!(read[..length].starts_with(b"GET /health HTTP/1.0\r\n"));
                write!(stream, "HTTP/1.0 {answer}\r\n\r\n").unwrap();
            }
        });
        let folder = tempfile::tempdir().unwrap();
        let plan = plan(folder.path());
        let ready = probe(&format!("ready = {{ http = '{port}/health' }}"));
        assert_eq!(ready.ask(around(&plan, folder.path())).await, Ok(()));
        let error = ready.ask(around(&plan, folder.path())).await.unwrap_err();
        assert!(error.contains("503 Not yet"), "{error}");
        server.join().unwrap();
    }

    #[test]
    fn a_log_is_matched_only_up_to_its_ready_line_but_a_term_is_the_latest() {
        let log = "ready\nleads 1\nleads 2\nerror";
        let mut lines = log.lines();
        let ready = Pattern::new("ready").unwrap();
        assert_eq!(find_line(&mut lines, &ready), Some("ready"));
        assert_eq!(lines.count(), 3);

        let leads = Pattern::new(r"leads (?<term>\d+)").unwrap();
        assert_eq!(find_line(log.lines(), &leads), Some("leads 2"));
    }
}
