//! Parses a number with a unit, such as `1.5s` or `64 MiB`.

/// Parses a quantity and rounds it to the smallest unit. `units` gives the size of each unit in the
/// smallest, and `same` compares their names. Returns `None` if the text is not a quantity, or is
/// too large. Avoids floating-point numbers, so that the result is the same on every host.
pub fn parse(text: &str, units: &[(&str, u64)], same: fn(&str, &str) -> bool) -> Option<u64> {
    let text = text.trim();
    let at = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, unit) = text.split_at(at);
    let mut units = units.iter();
    let (_, length) = units.find(|(name, _)| same(unit.trim_start(), name))?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // Read `1.5` as 15 with a scale of 10, and round the quotient to the nearest integer.
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(fraction.len() as u32)?;
    let scaled = digits.checked_mul((*length).into())?;
    u64::try_from((scaled + scale / 2) / scale).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantity_is_a_number_and_a_unit() {
        let read = |text| parse(text, &[("B", 1), ("kB", 1_000)], str::eq_ignore_ascii_case);
        for (text, bytes) in [
            ("3kB", 3_000),
            (" 1.5 kb ", 1_500),
            (".0004kB", 0),
            ("1.0006kB", 1_001),
        ] {
            assert_eq!(read(text), Some(bytes), "{text}");
        }
        for wrong in [
            "",
            "3",
            "kB",
            ".kB",
            "1.2.3kB",
            "-3kB",
            "1e9kB",
            "99999999999999999kB",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
