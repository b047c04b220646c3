//! `--certificate`: an order that proves the level of transactions. Before it is written, code that
//! is independent of the search replays it.

use std::borrow::Cow;

use tribunal_checker::Limits;
use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::transactions::Analysis as Known;
use tribunal_histories::transactions::Transactions;

use super::{InputFile, VerifyArgs};
use crate::exit::{Conclusion, usage};
use crate::input::read_error;
use crate::output;

pub(super) fn check(args: &VerifyArgs) -> anyhow::Result<()> {
    match (&args.certificate, args.files.as_slice()) {
        (Some(_), [_, _, ..]) => Err(usage("--certificate takes a single history")),
        _ => Ok(()),
    }
}

pub(super) fn write(
    case: &InputFile,
    checker: Checker,
    judged: &CheckerReport,
    args: &VerifyArgs,
    limits: &Limits,
) -> anyhow::Result<()> {
    let (Some(path), Checker::Level(level)) = (&args.certificate, checker) else {
        return Ok(());
    };
    if judged.verdict != Conclusion::Valid {
        eprintln!("no certificate: only a valid history has one");
        return Ok(());
    }
    let all = match &case.transactions {
        Some(all) => Cow::Borrowed(all),
        None => Cow::Owned(Transactions::of(&case.history).map_err(read_error)?),
    };
    let nil = args.nil().unwrap_or(all.nil);
    let known = Known::of(&all, Some(nil)).ok();
    let found = known.and_then(|known| known.certificate(level, limits));
    let Some(certificate) = found else {
        eprintln!("no certificate: no order that proves {level} was found in time");
        return Ok(());
    };
    if let Err(why) = certificate.check(&all, nil) {
        anyhow::bail!("the order that was found does not prove {level}: {why}");
    }
    let text = serde_json::to_string(&certificate)?;
    let shown = path.display();
    // The verdict is reported even if the disk is full.
    match output::write_atomic(path, &(text + "\n")) {
        Ok(()) => eprintln!(
            "{shown}: an order of all transactions; replayed, every read returned what it had returned"
        ),
        Err(error) => eprintln!("error: write {shown}: {error}"),
    }
    Ok(())
}
