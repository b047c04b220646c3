//! The output of `tribunal simulate`.

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tabled::builder::Builder;
use tribunal_search::coverage::ActionKind;
use tribunal_search::registry::System;
use tribunal_search::report::{PropertyReport, PropertyResult, Verdict};
use tribunal_search::simulate::{FailingSeed, Fault, JudgedSeeds, Report};
use tribunal_terminal::output::{CliOutput, Detail, joined, object};
use tribunal_terminal::units::{HumanTime, with_commas};

use crate::commands::check::show::{
    CountedIn, add_actions, assumed, coverage, footer, path_text, property_json, property_rows,
    table, with_verdict,
};

/// The JSON fields that only a simulation has. Fields that depend on the speed of the host have
/// `second` in their names.
#[derive(Serialize)]
pub struct SimulateJson {
    seeds_per_second: f64,
    steps_per_second: f64,
    system: &'static str,
    bug: Option<&'static str>,
    settings: Value,
    /// The assumptions that the system makes.
    assumptions: Vec<String>,
    seeds: Value,
    steps: u64,
    virtual_time: f64,
    /// A hash of all steps. The same program and seeds give the same one.
    digest: String,
    operations: Value,
    faults: Vec<Value>,
    coverage: Value,
    /// The number of seeds in which the cluster served again after the heal, and the longest time
    /// that took.
    healed: Value,
    /// For each progress property, the number of seeds that checked it.
    judged: Vec<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failing: Option<Value>,
    properties: Vec<Value>,
    /// The command that repeats the simulation.
    repeat: String,
}

pub fn to_json(system: &dyn System, report: &Report, repeat: &str) -> CliOutput<SimulateJson> {
    let counts = &report.counts;
    let [ok, open, failed] = counts.operations;
    let own = SimulateJson {
        seeds_per_second: report.seeds_per_second(),
        steps_per_second: report.steps_per_second(),
        system: report.system,
        bug: report.bug,
        settings: object(report.settings.clone()),
        assumptions: system.assumptions(),
        seeds: json!({
            "first": report.seeds.first,
            "last": report.seeds.last,
            "run": report.seeds_run,
        }),
        steps: counts.steps,
        virtual_time: Duration::from_micros(counts.virtual_micros).as_secs_f64(),
        digest: format!("{:016x}", report.digest),
        operations: json!({ "ok": ok, "open": open, "fail": failed }),
        faults: faults(report).map(fault_json).collect(),
        coverage: coverage(actions(report), &report.properties),
        healed: json!({
            "runs": counts.healed,
            "slowest": Duration::from_micros(counts.healed_slowest).as_secs_f64(),
        }),
        judged: report.judged().iter().map(judged_json).collect(),
        failing: report.failing.as_ref().map(failing_json),
        properties: report.properties.iter().map(property_json).collect(),
        repeat: repeat.to_owned(),
    };
    with_verdict("simulate", &report.verdict, report.time, own)
}

/// Returns each kind of fault that happened, with the number injected and the number that had an
/// effect.
fn faults(report: &Report) -> impl Iterator<Item = (Fault, u64, u64)> {
    let counts = report.counts.faults;
    let all = Fault::ALL.into_iter().zip(counts);
    all.filter(|(_, (injected, _))| *injected > 0)
        .map(|(fault, (injected, effective))| (fault, injected, effective))
}

fn fault_json((fault, injected, effective): (Fault, u64, u64)) -> Value {
    json!({ "fault": fault.name(), "struck": injected, "effective": effective })
}

fn actions(report: &Report) -> impl Iterator<Item = (&'static str, u64)> {
    let all = ActionKind::ALL.into_iter().zip(report.counts.actions);
    all.filter(|(_, count)| *count > 0)
        .map(|(kind, count)| (kind.name(), count))
}

fn judged_json(count: &JudgedSeeds) -> Value {
    json!({
        "name": count.name,
        "judged": count.judged,
        "seeds": count.seeds,
        "exemption": count.exemption,
    })
}

/// Returns a line for each progress property, such as "NAME: checked in 7 of 9 seeds; not …".
fn judged_lines(report: &Report) -> Vec<String> {
    report.judged().iter().map(judged_line).collect()
}

pub fn judged_line(count: &JudgedSeeds) -> String {
    let [judged, seeds] = [count.judged, count.seeds].map(with_commas);
    let line = format!("{}: checked in {judged} of {seeds} seeds", count.name);
    match &count.exemption {
        Some(exemption) => format!("{line}; not {exemption}"),
        None => line,
    }
}

fn failing_json(failing: &FailingSeed) -> Value {
    let conditions = object(failing.conditions.clone());
    // `drawn` is the number of random steps until the violation, before the path was shortened.
    json!({ "seed": failing.seed, "steps": failing.drawn, "conditions": conditions })
}

/// The text for the terminal. With `picture`, it also says how to draw a violation.
pub fn to_text(system: &dyn System, report: &Report, repeat: &str, picture: bool) -> String {
    let (verdict, properties) = (&report.verdict, &report.properties);
    let mut footer = footer(verdict, properties, &coverage_text(report), repeat, picture);
    if *verdict == Verdict::Valid {
        footer += &assumed(system);
    }
    findings_text(report, Detail::Full) + &footer
}

/// Returns the text before the verdict. With `Detail::Summary`, as in the report of a check, it
/// shows only the failing seed.
pub fn findings_text(report: &Report, detail: Detail) -> String {
    let mut text = String::new();
    if detail == Detail::Full {
        text += &format!("{}\n\n", title(report));
        text += &table(property_rows(&report.properties, CountedIn::Seeds));
        let judged = judged_lines(report);
        if !judged.is_empty() {
            text += &format!("{}\n\n", judged.join("\n"));
        }
        text += &table(figure_rows(report));
        text += &table(event_rows(report));
    }

    let mut properties = report.properties.iter();
    let violated = properties.find(|property| property.result == PropertyResult::Violated);
    if let (Some(failing), Some(property)) = (&report.failing, violated) {
        // `first` is the first seed that failed. Another is shown if its path is easier to follow.
        let FailingSeed { seed, first, .. } = failing;
        let why = match seed == first {
            true => String::new(),
            false => format!(", which is easier to follow than seed {first}"),
        };
        text += &format!("seed {seed}{why}:\n");
        text += &table(condition_rows(failing, property));
        text += &path_text(property);
    }
    text
}

pub fn coverage_text(report: &Report) -> String {
    match report.seeds_run {
        1 => format!("seed {}", report.seeds.first),
        count if count < report.seeds.count() => format!("the first {} seeds", with_commas(count)),
        count => format!("all {} seeds", with_commas(count)),
    }
}

fn title(report: &Report) -> String {
    let bug = report.bug.map(|bug| format!(", seeded bug {bug}"));
    let bug = bug.unwrap_or_default();
    format!("{}{bug}: seeds {}", report.system, report.seeds)
}

fn figure_rows(report: &Report) -> Builder {
    let counts = &report.counts;
    let [ok, open, failed] = counts.operations;
    let mut rows = Builder::new();
    let mut row = |name: &str, value: String| rows.push_record([name.to_owned(), value]);
    let (seed_rate, step_rate) = (report.seeds_per_second(), report.steps_per_second());
    let seeds = with_commas(report.seeds_run);
    row("seeds", format!("{seeds} at {seed_rate:.0}/s"));
    if !report.settings.is_empty() {
        row("settings", settings_text(report));
    }
    let (steps, step_rate) = (with_commas(counts.steps), with_commas(step_rate as u64));
    row("steps", format!("{steps} at {step_rate}/s"));
    row("time", HumanTime(report.time).to_string());
    let virtual_time = HumanTime(Duration::from_micros(counts.virtual_micros));
    row("virtual time", virtual_time.to_string());
    let operations = format!("{ok} answered, {open} open, {failed} failed");
    row("operations", operations);
    if counts.healed > 0 {
        let slowest = HumanTime(Duration::from_micros(counts.healed_slowest));
        row("recovery", format!("served again within {slowest}"));
    }
    row("hash of steps", format!("{:016x}", report.digest));
    rows
}

/// Lists the values that seeds choose from for each setting.
fn settings_text(report: &Report) -> String {
    let setting = |(name, values): &(&str, Vec<u8>)| format!("{name} {}", joined(values, " or "));
    joined(report.settings.iter().map(setting), ", ")
}

fn event_rows(report: &Report) -> Builder {
    let mut rows = Builder::new();
    for (fault, injected, effective) in faults(report) {
        let [injected, effective] = [injected, effective].map(with_commas);
        let detail = format!("{injected} times, {effective} with an effect");
        rows.push_record([format!("fault {}", fault.name()), detail]);
    }
    add_actions(&mut rows, actions(report));
    rows
}

/// Returns the table of the failing seed's conditions, and of its steps before and after
/// shortening.
fn condition_rows(failing: &FailingSeed, property: &PropertyReport) -> Builder {
    let mut rows = Builder::new();
    let conditions = failing.conditions.iter();
    for (name, value) in conditions.filter(|(_, value)| !value.is_empty()) {
        // The text has a clearer name for this condition. JSON keeps the old name, on which
        // existing programs rely.
        let name = match *name {
            "of any number" => "without limit",
            name => name,
        };
        rows.push_record([name.to_owned(), value.clone()]);
    }
    let shorter = format!("{}, shortened to {}", failing.drawn, property.path.len());
    rows.push_record(["steps".to_owned(), shorter]);
    rows
}
