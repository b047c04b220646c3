//! `tribunal files`: a client for a running cluster of `files`, the built-in replicated file
//! system.
//!
//! The cluster stores a `Tree` of folders and files, and each subcommand becomes a `TreeCall` on
//! it. Only `put` takes several calls. A file in the tree is a string, so `put` appends the bytes
//! in chunks, each as one line of Base64, and `get` decodes those lines.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Write, stdout};
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use serde::Serialize;
use tokio::time::timeout;
use tribunal_campaign::block_on;
use tribunal_own::Object;
use tribunal_own::objects::{Keyed, KeyedCall};
use tribunal_runtime::adapter::{Client, ClientOptions, Completion, Invocation};
use tribunal_runtime::client::{Connection, ObjectClient};
use tribunal_systems::files::tree::{Tree, TreeCall, TreeReturn};
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, OutputFormat};
use tribunal_terminal::output_file::{self, FileKind};

const CHUNK_BYTES: usize = 64 << 10;
/// The size limit of a file, because a read returns the whole file at once.
const FILE_BYTES_MAX: u64 = 16 << 20;
const TIMEOUT: Duration = Duration::from_secs(10);
/// The cluster has one tree for each key. This one is for users, and the workloads of runs use
/// others.
const KEY: u64 = 0;

/// `tribunal files`.
#[derive(Args, Debug)]
pub struct FilesArgs {
    /// The address of a node, as printed by `run files --leave-running`
    #[arg(long, value_name = "ADDRESS", global = true)]
    at: Option<String>,
    #[command(subcommand)]
    command: FilesCommand,
}

#[derive(Subcommand, Debug)]
enum FilesCommand {
    /// Copy a local file to the file system
    Put {
        /// The local file
        local: PathBuf,
        /// Its path in the file system; a folder ends with `/` and keeps the file's name
        remote: String,
    },
    /// Copy a file from the file system
    Get {
        /// Its path in the file system
        remote: String,
        /// The local file, which must be missing or empty; `-` for standard output
        local: PathBuf,
    },
    /// List a folder
    List {
        /// Its path [default: the root]
        #[arg(default_value = "")]
        folder: String,
    },
    /// Create a folder
    MakeFolder {
        /// Its path
        folder: String,
    },
    /// Rename or move a file or a folder
    Rename {
        /// Its present path
        from: String,
        /// Its new path
        to: String,
    },
    /// Delete a file or an empty folder
    Delete {
        /// Its path
        path: String,
    },
}

#[derive(Default, Serialize)]
struct FilesJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    names: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<usize>,
}

pub fn run(args: FilesArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let address = |at: &String| at.to_socket_addrs().ok()?.next();
    let at = args.at.as_ref().and_then(address).ok_or_else(|| {
        usage(
            "expected --at with the address of a node, such as 127.0.0.1:31101; `tribunal run files \
             --time 1s --faults none --leave-running` starts a cluster and prints the addresses",
        )
    })?;
    if let (OutputFormat::Json, FilesCommand::Get { local, .. }) = (format, &args.command)
        && local == Path::new("-")
    {
        refuse!("with --format json, standard output is one object; write the file somewhere else");
    }
    let performing = async { FilesClient::connect(at).await?.perform(args.command).await };
    let (json, text_output) = block_on(performing)??;
    if format == OutputFormat::Human && text_output.is_empty() {
        return Ok(Conclusion::Valid);
    }
    output::print_done("files", began, json, format, || text_output)
}

struct FilesClient {
    at: SocketAddr,
    client: ObjectClient,
}

impl FilesClient {
    async fn connect(at: SocketAddr) -> anyhow::Result<Self> {
        // A node responds only to requests that carry its own number, so ask for that first.
        let asking = async { Connection::open(at).await?.ask_node_number().await };
        let Ok(Ok(number)) = timeout(TIMEOUT, asking).await else {
            refuse!("no response from {at}; try another node");
        };

        let options = ClientOptions {
            timeout: TIMEOUT,
            retry: false,
        };
        let client = ObjectClient::new(number, BTreeMap::from([(number, at)]), options, None);
        Ok(FilesClient { at, client })
    }

    /// Sends one call, and returns the tree's response.
    async fn call(&mut self, call: TreeCall) -> anyhow::Result<TreeReturn> {
        let sent = call.clone();
        let encoded = Keyed::<Tree>::say(&KeyedCall { key: KEY, call });
        let (f, key, value) = (encoded.f, encoded.key, encoded.value);
        match self.client.invoke(&Invocation { f, key, value }).await {
            Completion::Ok(value) => serde_json::to_value(value)
                .and_then(serde_json::from_value)
                .context("understand the node's response"),
            Completion::Fail(why) | Completion::Refused(why) => {
                refuse!("{} refused: {why}", self.at)
            }
            // The outcome is unknown, which matters only for a call that changes something.
            Completion::Info(why) => match sent {
                TreeCall::Read(_) | TreeCall::List(_) => refuse!("{}: {why}", self.at),
                _ => refuse!("{}: {why}; it may or may not have been done", self.at),
            },
        }
    }

    /// Sends a call that changes the tree, and turns a refusal into an error about `path`.
    async fn change(&mut self, call: TreeCall, path: &str) -> anyhow::Result<()> {
        let why_taken = match &call {
            TreeCall::Delete(_) => "the folder is not empty; delete its contents first",
            _ => "it already exists; delete it first, or choose another name",
        };
        match self.call(call).await? {
            TreeReturn::Taken => refuse!("{path}: {why_taken}"),
            other => require_success(&other, path),
        }
    }

    /// Performs a subcommand. Returns its output as JSON, and as text for a person.
    async fn perform(&mut self, command: FilesCommand) -> anyhow::Result<(FilesJson, String)> {
        let mut json = FilesJson::default();
        let mut text_output = String::new();
        match command {
            FilesCommand::Put { local, mut remote } => {
                if remote.ends_with('/') || remote.is_empty() {
                    let name = local.file_name().unwrap_or_default();
                    remote += &name.to_string_lossy();
                }
                let bytes = self.put(&local, &clean_path(&remote)?).await?;
                json.bytes = Some(bytes);
                text_output = format!("{remote}: {bytes} bytes");
            }
            FilesCommand::Get { remote, local } => {
                let bytes = self.get(&clean_path(&remote)?).await?;
                json.bytes = Some(bytes.len());
                if local == Path::new("-") {
                    stdout().write_all(&bytes).context("write to stdout")?;
                } else {
                    output_file::write_with(&local, FileKind::Data, |file| file.write_all(&bytes))?;
                    text_output = format!("{}: {} bytes", local.display(), bytes.len());
                }
            }
            FilesCommand::List { folder } => {
                match self.call(TreeCall::List(clean_path(&folder)?)).await? {
                    TreeReturn::Names(names) => {
                        text_output = names.join("\n");
                        json.names = Some(names);
                    }
                    other => require_success(&other, &folder)?,
                }
            }
            FilesCommand::MakeFolder { folder } => {
                let call = TreeCall::MakeFolder(clean_path(&folder)?);
                self.change(call, &folder).await?;
            }
            FilesCommand::Rename { from, to } => {
                let both = format!("{from} to {to}");
                let (from, to) = (clean_path(&from)?, clean_path(&to)?);
                self.change(TreeCall::Rename { from, to }, &both).await?;
            }
            FilesCommand::Delete { path: deleted } => {
                let call = TreeCall::Delete(clean_path(&deleted)?);
                self.change(call, &deleted).await?;
            }
        }
        Ok((json, text_output))
    }

    /// Writes a file under a temporary name first, so that it appears at once and complete.
    async fn put(&mut self, local: &Path, remote: &str) -> anyhow::Result<usize> {
        let cannot = |error| usage(format!("cannot read {}: {error}", local.display()));
        let length = fs::metadata(local).map_err(cannot)?.len();
        if length > FILE_BYTES_MAX {
            let file = local.display();
            refuse!("{file} has {length} bytes, but a file can have at most {FILE_BYTES_MAX}");
        }
        let bytes = fs::read(local).map_err(cannot)?;
        let temporary = format!("{remote}.part-{}", std::process::id());
        self.change(TreeCall::Create(temporary.clone()), remote)
            .await?;
        let written = self.write(&bytes, &temporary, remote).await;
        if written.is_err() {
            // The rename may have succeeded; then there is nothing to delete.
            let _ = self.call(TreeCall::Delete(temporary)).await;
        }
        written.map(|()| bytes.len())
    }

    /// Appends `bytes` to the file `temporary`, and then renames it to `remote`.
    async fn write(&mut self, bytes: &[u8], temporary: &str, remote: &str) -> anyhow::Result<()> {
        let mut length = 0;
        for bytes in bytes.chunks(CHUNK_BYTES) {
            // File contents are strings, so bytes need an encoding.
            let text = STANDARD.encode(bytes) + "\n";
            let (path, expected_offset) = (temporary.to_owned(), length);
            length += text.len() as u64;

            // An append creates a missing file, which would then lack its beginning. So check that
            // each chunk lands at the expected offset. `Behind` has the file's length before the
            // append.
            match self.call(TreeCall::Append { path, text }).await? {
                TreeReturn::Behind(found) if found != expected_offset => {
                    refuse!(
                        "{temporary} was deleted or changed while it was written; put {remote} again"
                    )
                }
                other => require_success(&other, temporary)?,
            }
        }

        let (from, to) = (temporary.to_owned(), remote.to_owned());
        self.change(TreeCall::Rename { from, to }, remote).await
    }

    async fn get(&mut self, remote: &str) -> anyhow::Result<Vec<u8>> {
        let text = match self.call(TreeCall::Read(remote.to_owned())).await? {
            TreeReturn::Text(text) => text,
            other => return require_success(&other, remote).map(|()| Vec::new()),
        };
        let chunks = text.lines().map(|line| STANDARD.decode(line));
        let chunks: Result<Vec<Vec<u8>>, _> = chunks.collect();
        // Other clients may have appended plain text. Return such a file as it is.
        Ok(chunks.map_or_else(|_| text.into_bytes(), |chunks| chunks.concat()))
    }
}

/// Removes slashes at both ends of a path, and refuses empty names inside it.
fn clean_path(typed: &str) -> anyhow::Result<String> {
    let path = typed.trim_matches('/');
    match path.split('/').any(str::is_empty) && !path.is_empty() {
        true => refuse!("{typed} contains an empty name"),
        false => Ok(path.to_owned()),
    }
}

/// Accepts the response to a successful change, and turns any other into an error about `path`.
fn require_success(returned: &TreeReturn, path: &str) -> anyhow::Result<()> {
    Err(usage(match returned {
        TreeReturn::Done | TreeReturn::Behind(_) => return Ok(()),
        TreeReturn::Missing => format!("{path}: not found; `list` shows the files and folders"),
        TreeReturn::Taken => format!("{path}: it already exists"),
        TreeReturn::OtherKind => {
            format!("{path}: expected a file, but found a folder, or the other way round")
        }
        TreeReturn::Text(_) | TreeReturn::Names(_) => {
            format!("{path}: unexpected response from the node")
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_have_no_empty_names() {
        assert_eq!(clean_path("/a/b/").unwrap(), "a/b");
        assert_eq!(clean_path("/").unwrap(), "");
        assert!(clean_path("a//b").is_err());
    }
}
