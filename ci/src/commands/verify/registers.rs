//! Files of operations on registers, which are read as a stream.

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{Header, Input, Order, PackedHistory};
use tribunal_judge::streamed::register_spec;
use tribunal_terminal::exit::read_error;
use tribunal_workload::Judge;

use super::{FilePrompt, InputFile, Streamed, VerifyArgs, judge_for};
use crate::commands::input;

/// Reads a file whose objects are registers. A night has tens of millions of their
/// operations, so its events are packed. Returns none if the check needs the whole history.
pub fn read(prompt: &FilePrompt) -> anyhow::Result<Option<InputFile>> {
    let FilePrompt { file, path, args } = *prompt;
    let asked = args.checker()?;
    let is_other_object = asked.is_some_and(|it| register_spec(it).is_none());
    if args.changes_events() || is_other_object || !path.is_file() {
        return Ok(None);
    }

    let format = match args.from {
        Some(format) => format,
        None => Input::open(path).map_err(read_error)?.guess(),
    };
    let is_wanted = |header: &Header| {
        let checker = asked.or_else(|| usual_checker(&header.workload));
        header.order == Order::Time && checker.and_then(register_spec).is_some()
    };
    let packed = PackedHistory::read_as(path, format, &args.read_options(path), is_wanted);
    let packed = packed.map_err(|error| input::question_or_error(error, &args.to_command(file)))?;
    let Some(mut packed) = packed else {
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

    if args.is_first_reading() {
        input::print_notes(&packed.outline, path);
    }
    let outline = packed.outline.clone();
    Ok(Some(InputFile {
        streamed: Some(Streamed::Registers(Box::new(packed))),
        ..InputFile::new(file, outline, format, judge)
    }))
}

/// The same events under other flags, if these only say what values mean. `case` was read with `first`.
pub fn reinterpret(case: &InputFile, first: &VerifyArgs, args: &VerifyArgs) -> Option<InputFile> {
    let Some(Streamed::Registers(packed)) = &case.streamed else {
        return None;
    };
    if args.changes_events()
        || args.spec != first.spec
        || args.meanings.to_flags() != first.meanings.to_flags()
    {
        return None;
    }

    let mut packed = packed.clone();
    let judge = args.apply_flags(case.judge, &mut packed.outline).ok()?;
    let outline = packed.outline.clone();
    Some(InputFile {
        streamed: Some(Streamed::Registers(packed)),
        ..InputFile::new(&case.file, outline, case.format, judge)
    })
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
