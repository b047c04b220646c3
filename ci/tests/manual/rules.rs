//! Generates the manual's table of the judge's rules.

use std::collections::BTreeSet;

use tribunal_judge::rules::RULES;

pub fn rules_block() -> String {
    let mut text = "| observation | verdict | exceptions |\n|---|---|---|\n".to_owned();
    for rule in RULES {
        let excuses = Vec::from_iter(rule.excuses.iter().map(|it| it.describe()[0])).join(", ");
        let excuses = if excuses.is_empty() { "none" } else { &excuses };
        text += &format!("| {} | {} | {excuses} |\n", rule.seen, rule.verdict);
    }
    text
}

pub fn excuses_block() -> String {
    let mut text = "| exception | applies if |\n|---|---|\n".to_owned();
    for excuse in BTreeSet::from_iter(RULES.iter().flat_map(|it| it.excuses)) {
        text += &format!("| {} |\n", excuse.describe().join(" | "));
    }
    text
}
