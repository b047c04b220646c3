//! The time limit for a driver or a model to respond to `hello`.

use std::time::Duration;

use crate::command::is_go;
use crate::system::CommandLine;

/// The usual limit, which is enough for an interpreter to load its libraries on a busy host.
const USUAL: Duration = Duration::from_secs(15);

/// The limit for `go run`, which compiles first. With an empty cache, Go's own library takes 20 s
/// of processor time, and the client of a database takes several times that.
const WITH_COMPILING: Duration = Duration::from_secs(300);

pub(crate) fn start_limit(command: &CommandLine) -> Duration {
    if is_go(command) {
        WITH_COMPILING
    } else {
        USUAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_go_gets_time_to_compile() {
        for (program, limit) in [
            ("go", WITH_COMPILING),
            ("/usr/local/go/bin/go", WITH_COMPILING),
            ("go/driver", USUAL),
        ] {
            let command = CommandLine {
                program: program.into(),
                arguments: Vec::new(),
                environment: [].into(),
            };
            assert_eq!(start_limit(&command), limit);
        }
    }
}
