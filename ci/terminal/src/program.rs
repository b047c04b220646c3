//! The name of the running program, with which the commands that it prints begin.

use std::path::Path;

use parking_lot::RwLock;
use tribunal_histories::escape::shell_word;

/// The program's name as the user types it; `None` for the installed program.
static NAME: RwLock<Option<String>> = RwLock::new(None);

pub fn set_name(program: Option<&Path>) {
    *NAME.write() = program.map(shell_word);
}

pub fn name() -> String {
    NAME.read().clone().unwrap_or_else(|| "tribunal".to_owned())
}
