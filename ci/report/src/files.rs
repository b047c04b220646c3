//! The names of the files in the folder of a run. `tribunal_plan::folder` describes the folder.

/// The default folder for all runs.
pub const OUT: &str = "tribunal-runs";

/// The link to the newest run.
pub const LATEST: &str = "latest";

pub const CAMPAIGN: &str = "campaign.toml";

pub const SCHEDULE: &str = "schedule.json";

pub const HISTORY: &str = "history.jsonl";

pub const VERDICT: &str = "verdict.json";

/// The violation that a run has seen. The verdict replaces it.
pub const SIGHTING: &str = "violation.json";

/// The folder with the socket of a system that is up.
pub const CONTROL: &str = "control";

/// The events of the last episode of a run in virtual time.
pub const EPISODE: &str = "episode.json";

/// The report of `crashes`, which writes no other verdict.
pub const CRASHES: &str = "crashes.json";

/// The HTML report of the whole run.
pub const REPORT: &str = "report.html";

/// The HTML drawing of a refuted history.
pub const PAGE: &str = "linearizability.html";

/// The messages between the nodes, if the harness carried them one by one.
pub const JOURNAL: &str = "messages.jsonl";

/// The folder with the output of the user's tests.
pub const TESTS: &str = "tests";

/// The path from the model checker that real processes have followed, if the run had no campaign.
pub const PATH: &str = "path.json";

/// The folder with the programs of a workload of the user's own, and the file in it with their
/// commands.
pub const OWN_WORKLOAD: &str = "workload";
pub const OWN_COMMANDS: &str = "workload.json";

/// The longest name of a file, without its ending. It leaves room for one within the limits of file
/// systems.
const NAME_LETTERS_MAX: usize = 100;

/// Returns the start of a file name for a system or a command, whose own name may have any
/// characters.
pub fn name_for(text: &str) -> String {
    let plain = |letter: char| {
        if letter.is_alphanumeric() {
            letter
        } else {
            '-'
        }
    };
    text.chars().map(plain).take(NAME_LETTERS_MAX).collect()
}
