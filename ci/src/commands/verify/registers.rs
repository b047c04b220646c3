//! Files of operations on registers, which are read as a stream.

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{Format, Header, Order, PackedHistory};
use tribunal_terminal::exit::read_error;
use tribunal_workload::Judge;

use super::{FilePrompt, InputFile, Streamed, judge_for};
use crate::commands::input;

/// Reads a file in our own format whose objects are registers. A night has tens of millions of their
/// operations, so its events are packed. Returns none if the check needs the whole history.
pub fn read(prompt: &FilePrompt) -> anyhow::Result<Option<InputFile>> {
    let FilePrompt { file, path, args } = *prompt;
    let is_own_format = args.from.is_none_or(|format| format == Format::Jsonl);
    if args.changes_events() || !is_own_format || !path.is_file() {
        return Ok(None);
    }

    let asked = args.checker()?;
    let is_wanted = |header: &Header| {
        let checker = asked.or_else(|| usual_checker(&header.workload));
        header.order == Order::Time && checker.and_then(register_spec).is_some()
    };
    let packed = PackedHistory::read(path, &args.read_options(), is_wanted);
    let Some(mut packed) = packed.map_err(read_error)? else {
        return Ok(None);
    };

    let judge = judge_for(&mut packed.outline, prompt)?;
    let spec = match judge {
        Judge::History(checker) => register_spec(checker),
        _ => None,
    };
    if !spec.is_some_and(|spec| packed.functions().iter().all(|f| spec.allows(f))) {
        return Ok(None);
    }
    let judge = args.apply_flags(judge, &mut packed.outline)?;

    if args.tried == 0 {
        input::print_notes(&packed.outline, path);
    }
    let outline = packed.outline.clone();
    Ok(Some(InputFile {
        streamed: Some(Streamed::Registers(Box::new(packed))),
        ..InputFile::new(file, outline, Format::Jsonl, judge)
    }))
}

/// The checker that a header names. It only tells whether packing is worth trying: [`judge_for`]
/// decides.
fn usual_checker(name: &str) -> Option<Checker> {
    match tribunal_workload::named(name).map(|workload| workload.judge) {
        Some(Judge::History(checker)) => Some(checker),
        Some(_) => None,
        None => Spec::of_workload(name).map(Checker::Order),
    }
}

fn register_spec(checker: Checker) -> Option<Spec> {
    match checker {
        Checker::Order(spec @ (Spec::Register | Spec::CasRegister | Spec::Kv)) => Some(spec),
        _ => None,
    }
}
