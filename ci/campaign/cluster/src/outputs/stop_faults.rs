//! Grants the quiet periods that commands ask for with `$ANTITHESIS_STOP_FAULTS SECONDS`.
//!
//! Source: antithesis.com/docs, "Pausing faults". All faults end, killed nodes are restarted, and no
//! fault begins for that time. Periods that overlap merge.
//!
//! The program is a shell script, and a request is an empty file, so both work in every namespace. The
//! script returns when the harness has removed its file.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tribunal_adapter::antithesis;
use tribunal_nemesis::nemesis::FaultGate;

const SCRIPT: &str = r#"#!/bin/sh
case $1 in
    '' | . | *[!0-9.]* | *.*.*) echo "usage: $0 SECONDS" >&2; exit 2 ;;
esac
request=${0%/*}/requests/$$-$1

# Without the folder, the run is over, and so are its faults.
[ -d "${request%/*}" ] || exit 0
true >"$request" || exit
while [ -e "$request" ]; do command -p sleep 0.02; done
"#;

/// The longest time that a request waits for the heals to be verified. Only a node that is slow to
/// start takes longer, or one that asks for a quiet period before it is ready.
const HEAL_WAIT_MAX: Duration = Duration::from_secs(5);

/// The longest quiet period. It is longer than any run, and short enough to add to the current
/// time.
const PERIOD_MAX: Duration = Duration::from_secs(1 << 30);

/// Serves requests for quiet periods. Removes its files when it is dropped.
pub struct QuietPeriods {
    folder: PathBuf,
    requests: PathBuf,
    /// The gate that suspends the nemesis's faults. `None` until the load begins.
    gate: Option<FaultGate>,
    /// The time since which requests have waited for the heals.
    waiting_since: Option<Instant>,
    quiet_until: Instant,
    granted: u64,
}

impl QuietPeriods {
    /// Writes the program into the folder of a run.
    pub fn create(run: &Path) -> io::Result<QuietPeriods> {
        let program = antithesis::stop_faults_program(run);
        let requests = antithesis::stop_faults_requests(run);
        fs::create_dir_all(&requests)?;
        fs::write(&program, SCRIPT)?;
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755))?;

        Ok(QuietPeriods {
            folder: program.with_file_name(""),
            requests,
            gate: None,
            waiting_since: None,
            quiet_until: Instant::now(),
            granted: 0,
        })
    }

    /// Controls the faults of a nemesis that has not begun yet.
    pub fn control(&mut self, gate: FaultGate) {
        // Honour a period that was granted before the nemesis existed.
        if Instant::now() < self.quiet_until {
            gate.close();
        }
        self.gate = Some(gate);
    }

    /// Takes the next step: heals the faults for new requests, grants the requests, or lets faults
    /// begin again.
    pub fn serve(&mut self) {
        let entries = fs::read_dir(&self.requests).into_iter();
        let requests: Vec<PathBuf> = entries.flatten().flatten().map(|it| it.path()).collect();
        if requests.is_empty() {
            self.open_gate_if_over();
            return;
        }

        self.gate.iter().for_each(FaultGate::close);
        let waiting_since = *self.waiting_since.get_or_insert_with(Instant::now);
        if self.is_healed() || waiting_since.elapsed() >= HEAL_WAIT_MAX {
            requests.iter().for_each(|request| self.grant(request));
            self.waiting_since = None;
        }
    }

    /// Takes no more requests, and returns the number of those that were granted.
    pub fn finish(&mut self) -> u64 {
        // If the removal fails, a command merely waits until it is killed.
        let _ = fs::remove_dir_all(&self.requests);
        self.granted
    }

    fn is_healed(&self) -> bool {
        self.gate.as_ref().is_none_or(FaultGate::is_idle)
    }

    fn open_gate_if_over(&self) {
        if Instant::now() >= self.quiet_until && self.is_healed() {
            self.gate.iter().for_each(FaultGate::open);
        }
    }

    fn grant(&mut self, request: &Path) {
        // Removing the file lets the waiting script return.
        if fs::remove_file(request).is_ok() {
            let end = Instant::now() + period_of(request).unwrap_or_default();
            self.quiet_until = self.quiet_until.max(end);
            self.granted += 1;
        }
    }
}

impl Drop for QuietPeriods {
    fn drop(&mut self) {
        // A leftover folder is harmless.
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Parses the period from the name of a request, which is a process id, a dash, and the seconds.
fn period_of(request: &Path) -> Option<Duration> {
    let (_, seconds) = request.file_name()?.to_str()?.split_once('-')?;
    let seconds: f64 = seconds.parse().ok()?;
    Duration::try_from_secs_f64(seconds.min(PERIOD_MAX.as_secs_f64())).ok()
}
