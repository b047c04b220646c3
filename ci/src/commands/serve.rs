//! `tribunal serve`: serves the runs in a folder as a local website.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use serde_json::{Value as Json, json};
use tribunal_pages::runs_site::RunsSite;
use tribunal_pages::server;
use tribunal_report::files::VERDICT;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, OutputFormat};
use tribunal_terminal::program;

/// `tribunal serve`.
#[derive(Args, Debug)]
pub struct ServeArgs {
    /// The folder of runs
    #[arg(value_name = "DIR", default_value = "tribunal-runs")]
    pub folder: PathBuf,
    /// The address to listen on; other users and hosts need the token in the printed address
    /// [default: 127.0.0.1:8080, or any free port]
    #[arg(long, value_name = "ADDRESS")]
    pub address: Option<String>,
}

pub fn run(args: &ServeArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let shown = args.folder.display().to_string();
    let what = format!("runs in {shown}");
    let site = RunsSite::new(check_folder(&args.folder)?, shown);

    let respond = move |request: &_| site.respond(request);
    let address = server::until_interrupted(args.address.as_deref(), &what, respond)?;
    let served = json!({ "folder": args.folder, "address": address });
    finish("serve", began, served, format)
}

/// Ends a command that has served pages. Only the JSON format has anything left to print.
pub fn finish(
    command: &'static str,
    began: Instant,
    served: Json,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    match format {
        OutputFormat::Human => Ok(Conclusion::Valid),
        OutputFormat::Json => output::print_done(command, began, served, format, String::new),
    }
}

/// Returns the absolute path of a readable folder of runs. Refuses the folder of a single run.
fn check_folder(folder: &Path) -> anyhow::Result<PathBuf> {
    let shown = folder.display();
    if folder.join(VERDICT).is_file() {
        let parent = folder.parent().filter(|it| !it.as_os_str().is_empty());
        let parent = parent.unwrap_or(Path::new(".."));
        refuse!(
            "{shown} is the folder of a single run: open {shown}/report.html, or list all runs with `{} serve {}`",
            program::name(),
            output::shell_path(parent)
        );
    }
    let root = folder.canonicalize();
    match root.and_then(|root| fs::read_dir(&root).map(|_| root)) {
        Ok(root) => Ok(root),
        Err(_) if folder.is_file() => {
            refuse!("{shown} is a file, not a folder of runs")
        }
        Err(error) => {
            refuse!("cannot read {shown}: {error}; `tribunal run` creates a folder of runs")
        }
    }
}
