//! `tribunal convert`: converts a history to another format.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, ErrorKind};
use std::path::PathBuf;
use std::time::Instant;

use anyhow::Context as _;
use serde::Serialize;
use tribunal_histories::{Event, Kind, Nil, Value, WriteFormat};
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, OutputFormat, shell_path};
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;
use tribunal_terminal::units::one_of;

use super::input;

/// `tribunal convert`.
#[derive(clap::Args, Debug)]
pub struct ConvertArgs {
    /// The history: a file, or the folder of a run
    #[arg(value_name = "FILE|RUN")]
    pub file: PathBuf,
    /// The new format
    #[arg(long, value_name = "FORMAT", value_parser = one_of([
        ("jsonl", WriteFormat::Jsonl, "JSON Lines with a header, as `run` writes them"),
        ("edn", WriteFormat::Edn, "Jepsen's EDN, with the header in a comment"),
    ]))]
    pub to: WriteFormat,
    /// The format of the file [default: detected]
    #[arg(long, value_parser = input::format_parser(), value_name = "FORMAT")]
    pub from: Option<tribunal_histories::Format>,
    #[command(flatten)]
    pub meanings: input::MeaningArgs,
    /// The new file, which must be missing or empty [default: stdout]
    #[arg(long, short, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

#[derive(Debug, Serialize)]
struct ConvertJson {
    file: PathBuf,
    from: &'static str,
    workload: String,
    events: usize,
    out: PathBuf,
}

pub fn run(args: ConvertArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    if format == OutputFormat::Json && args.out.is_none() {
        let why =
            "with --format json, stdout is one object; write the history to a file with --out";
        return Err(usage(why));
    }
    let begun = Instant::now();
    let path = input::history_path(&args.file, "convert")?;
    let to = match args.to {
        WriteFormat::Edn => "edn",
        WriteFormat::Jsonl => "jsonl",
    };
    let from = args.from.map(|from| format!(" --from {}", from.name()));
    let typed = from.unwrap_or_default() + &args.meanings.to_flags();
    let (program, file) = (program::name(), shell_path(&args.file));
    let again = format!("{program} convert {file} --to {to}{typed}");
    let mut reading = args.meanings.read_options();
    // Keep fractions and large numbers as numbers in the new file. By default, the reader turns
    // them into texts.
    reading.meanings.keep_numbers();
    let (history, from) = input::read(&path, args.from, reading, &again)?;
    // Warn about everything that the new format loses or has to assume.
    input::print_notes(&history, &path);
    for warning in &history.warnings {
        eprintln!("warning: {}: {warning}", path.display());
    }
    if !history.left_out.is_empty() {
        let names = history.left_out.join("`, `");
        eprintln!("note: left out the unknown fields `{names}`");
    }
    let topics: BTreeSet<&str> = history.questions.iter().map(|it| &*it.topic).collect();
    for topic in topics {
        eprintln!(
            "warning: a verdict may depend on {topic}; `verify` asks only about the original file"
        );
    }
    if history.open_order.is_guessed {
        eprintln!(
            "warning: the new file puts calls with equal times into an order that the original does not \
             prove; check the original"
        );
    } else if history.open_order.tied_clients > 0 {
        eprintln!(
            "warning: in the new file, some calls of one client are concurrent, because their times are equal"
        );
    }
    // Some files mark the reads that came after the system had settled. Neither output format has
    // such a mark.
    if !history.final_reads().is_empty() {
        eprintln!("warning: the new file does not say which reads are final");
    }
    let found_nothing = |event: &Event| event.kind == Kind::Ok && event.value == Value::Null;
    let mut reads = (history.events.iter()).filter(|it| it.f == "read" || it.f == "get");
    // `because` is set if the file had no header, so that the new header is a guess.
    if history.because.is_some() && reads.any(found_nothing) {
        let nil = match history.header.nil {
            Nil::Initial => "found what the key held at first (initial)",
            Nil::Unknown => "says nothing of the value (unknown)",
        };
        eprintln!(
            "note: the new file says that a read of nil {nil}; change `nil` in its header if not"
        );
    }
    let Some(out) = args.out else {
        eprintln!("read as {from}");
        match history.write_as(args.to, BufWriter::new(io::stdout().lock())) {
            // The reader closed the pipe, as `head` does.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
            other => other.context("write to stdout")?,
        }
        return Ok(Conclusion::Valid);
    };
    output_file::write_with(&out, FileKind::Data, |file| history.write_as(args.to, file))?;
    let (events, workload) = (history.events.len(), history.header.workload);
    let shown = format!(
        "wrote {events} events of the workload `{workload}` to {} (read as {from})",
        out.display()
    );
    let converted = ConvertJson {
        file: args.file,
        from: from.name(),
        workload,
        events,
        out,
    };
    output::print_done("convert", begun, converted, format, || shown)
}
