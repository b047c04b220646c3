//! Small checks of flags that several parts of a plan need.

use tribunal_terminal::units::Time;

pub fn require_positive(flag: &str, time: Time) -> anyhow::Result<()> {
    if time.0.is_zero() {
        refuse!("expected {flag} to be more than 0");
    }
    Ok(())
}

/// Refuses a time that is finer than milliseconds. Nodes and schedules would round it silently.
pub fn require_whole_milliseconds(flag: &str, time: Option<Time>) -> anyhow::Result<()> {
    if let Some(time) = time
        && !time.0.subsec_nanos().is_multiple_of(1_000_000)
    {
        refuse!("expected {flag} in whole milliseconds, not {time}");
    }
    Ok(())
}

/// Returns the first of these flags that the user gave.
pub fn first_given(flags: impl IntoIterator<Item = (&'static str, bool)>) -> Option<&'static str> {
    let given = flags.into_iter().find(|(_, is_given)| *is_given);
    given.map(|(flag, _)| flag)
}
