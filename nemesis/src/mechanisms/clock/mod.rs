//! Changes the time of day for a single node on this host, without root.
//!
//! Every process of the node loads a library before the C library. This library answers requests
//! for the time. The offset is on a memory page that all these processes share, so a change is
//! effective at once. On the same page, the processes count how often they read the time, and how
//! often it was wrong. These counts are the evidence for the fault.
//!
//! ```text
//!   harness ── set ──> page <── how far off? ── library <── what time is it? ── node
//!           <─ counts ─     <── reads, skewed ─
//! ```
//!
//! | file | holds |
//! |---|---|
//! | `preload.rs` | the library; `build.rs` compiles it separately from this crate |
//! | `page.rs` | the layout of the page |
//! | `preload_support.rs` | detects programs that do not load the library |
//! | `follower.rs` | gives the page to such programs in another way |
//!
//! The clock can *jump* by a fixed offset, *drift* at a wrong rate, or *strobe*, which switches an
//! offset on and off every 20 ms. Monotonic clocks are untouched.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use nix::time::{ClockId, clock_gettime};

use crate::vocabulary::ClockChange;

#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    path = "no_follower.rs"
)]
mod follower;
// Some items of the page are used only by the preloaded library.
#[allow(dead_code)]
pub(super) mod page;
mod preload_support;

use preload_support::find_obstacle;
pub use preload_support::why_no_preload;

/// The library; empty if it could not be built.
static LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/clock.so"));

/// The reason why there is no library, or an empty string.
const NO_LIBRARY: &str = env!("TRIBUNAL_NO_CLOCK");

const PAGE_VARIABLE: &str = "TRIBUNAL_CLOCK";

const PRELOAD: &str = "LD_PRELOAD";

/// The clock of one node. The clock is correct until it is [set](FakeClock::set).
#[derive(Debug)]
pub struct FakeClock {
    /// This node's copy of the library.
    library: PathBuf,
    /// The file that the node's processes map as their page, and the harness's handle on it.
    page_path: PathBuf,
    page: File,
    /// True if the node is traced while it starts.
    follows_node: bool,
}

/// The counts of how often the processes of a node have read the time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReads {
    /// The number of reads.
    pub told: u64,
    /// The number of reads that returned a wrong time.
    pub moved: u64,
    /// The number of wrong reads by process id.
    pub by: BTreeMap<u32, u64>,
}

impl ClockReads {
    /// Returns the reads that were added since the earlier count `before`.
    pub fn since(mut self, before: &ClockReads) -> ClockReads {
        self.told = self.told.saturating_sub(before.told);
        self.moved = self.moved.saturating_sub(before.moved);
        for (process, count) in &mut self.by {
            *count = count.saturating_sub(before.by.get(process).copied().unwrap_or(0));
        }
        self.by.retain(|_, count| *count > 0);
        self
    }
}

impl FakeClock {
    /// Creates a clock, which keeps its files in `folder` until it is dropped.
    ///
    /// # Errors
    ///
    /// If clocks cannot be changed here.
    pub fn new(folder: &Path) -> Result<FakeClock, String> {
        if LIBRARY.is_empty() {
            return Err(format!("this program cannot change clocks: {NO_LIBRARY}"));
        }
        let (library, page_path) = (folder.join("clock.so"), folder.join("clock"));
        // Spaces and colons both separate the libraries in `LD_PRELOAD`.
        if library.to_string_lossy().contains([' ', ':']) {
            return Err(format!(
                "expected a folder without spaces and colons, because LD_PRELOAD cannot contain \
                 them, found {}",
                folder.display()
            ));
        }
        let write_files = || -> io::Result<File> {
            fs::write(&library, LIBRARY)?;
            fs::write(&page_path, [0; page::BYTES])?;
            File::options().read(true).write(true).open(&page_path)
        };
        let page = write_files()
            .map_err(|error| format!("cannot write {}: {error}", page_path.display()))?;
        Ok(FakeClock {
            library,
            page_path,
            page,
            follows_node: false,
        })
    }

    /// Makes this clock reach static programs and those in Go too, if this host allows that. It
    /// does not work through the runtime of a container.
    pub fn for_all_programs(mut self) -> FakeClock {
        self.follows_node = follower::is_possible();
        self
    }

    /// Gives this clock to a command and to all processes that it starts.
    pub fn give_to(&self, command: &mut Command) -> io::Result<()> {
        // Keep the libraries that are already preloaded. The command's own setting overrides the
        // inherited one.
        let of_command = command.get_envs().find(|(name, _)| *name == PRELOAD);
        let of_command = of_command.map(|(_, value)| value.map(OsString::from));
        let others = of_command.unwrap_or_else(|| std::env::var_os(PRELOAD));
        let mut libraries = OsString::from(&self.library);
        if let Some(others) = others.filter(|others| !others.is_empty()) {
            libraries.push(":");
            libraries.push(others);
        }
        command
            .env(PRELOAD, libraries)
            .env(PAGE_VARIABLE, &self.page_path);
        if self.follows_node {
            follower::follow(command, &self.page_path)?;
        }
        Ok(())
    }

    /// Changes the clock, or makes it correct again.
    pub fn set(&self, change: Option<ClockChange>) -> io::Result<()> {
        const MS: i64 = 1_000_000;
        let (jump_ns, drift_ppm, strobe_ns) = match change {
            None => (0, 0, 0),
            Some(ClockChange::Jump(ms)) => (ms * MS, 0, 0),
            // One per cent is 10,000 parts per million.
            Some(ClockChange::Drift(percent)) => (0, i64::from(percent) * 10_000, 0),
            Some(ClockChange::Strobe(ms)) => (0, 0, i64::from(ms) * MS),
        };
        // Drift and strobe count from now.
        let now = clock_gettime(ClockId::CLOCK_MONOTONIC)?;
        let since = now.tv_sec() * 1_000 * MS + now.tv_nsec();
        let version = self.read_word(page::VERSION)?;
        // The version is a sequence lock: while it is odd, readers retry.
        self.write_word(page::VERSION, version + 1)?;
        for (index, value) in [
            (page::AHEAD, jump_ns),
            (page::GAIN, drift_ppm),
            (page::SWAY, strobe_ns),
            (page::SINCE, since),
        ] {
            self.write_word(index, value as u64)?;
        }
        self.write_word(page::VERSION, version + 2)
    }

    /// Returns how often the node's processes have read the time so far.
    pub fn seen(&self) -> io::Result<ClockReads> {
        let mut bytes = [0; page::BYTES];
        self.page.read_exact_at(&mut bytes, 0)?;
        let words = bytes.as_chunks().0.iter();
        let words: Vec<u64> = words.map(|word| u64::from_ne_bytes(*word)).collect();
        // Each process has three words: its id, its reads and its wrong reads.
        let readers = words[page::READERS..].as_chunks::<3>().0.iter();
        let mut reads = ClockReads::default();
        for reader in readers.take(page::READERS_MAX) {
            let wrong_reads = reader[page::SKEWED];
            reads.told += reader[page::READS];
            reads.moved += wrong_reads;
            if wrong_reads > 0 {
                reads.by.insert(reader[page::PID] as u32, wrong_reads);
            }
        }
        Ok(reads)
    }

    fn read_word(&self, index: usize) -> io::Result<u64> {
        let mut word = [0; 8];
        self.page.read_exact_at(&mut word, 8 * index as u64)?;
        Ok(u64::from_ne_bytes(word))
    }

    fn write_word(&self, index: usize, word: u64) -> io::Result<()> {
        self.page
            .write_all_at(&word.to_ne_bytes(), 8 * index as u64)
    }
}

impl Drop for FakeClock {
    fn drop(&mut self) {
        for path in [&self.library, &self.page_path] {
            let _ = fs::remove_file(path);
        }
    }
}

/// Returns why the clocks of these programs cannot be changed, or `None` if they can.
pub fn lacking(programs: &[PathBuf]) -> Option<String> {
    // One of the programs may be of a kind that does not load the library.
    let problem_of_program = programs.iter().find_map(|program| {
        let obstacle = find_obstacle(program)?;
        let why = obstacle.describe(program);
        if !obstacle.yields_to_page() {
            return Some(why);
        }
        (!follower::is_possible()).then(|| format!("{why}; such programs need ptrace and x86-64"))
    });

    // Or the library may not work on this host at all. One test of that is enough.
    static PROBLEM_OF_HOST: OnceLock<Option<String>> = OnceLock::new();
    let test_host = || {
        let folder = std::env::temp_dir().join(format!("tribunal-clock-{}", std::process::id()));
        let created = fs::create_dir(&folder);
        created.map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        let result = test_with_date(&folder);
        let _ = fs::remove_dir(&folder);
        result
    };
    problem_of_program.or_else(|| PROBLEM_OF_HOST.get_or_init(|| test_host().err()).clone())
}

/// Changes the clock of `date` as a test, and returns the problem if that fails.
fn test_with_date(folder: &Path) -> Result<(), String> {
    let clock = FakeClock::new(folder)?;
    let mut date = Command::new("date");
    let hour = ClockChange::Jump(3_600_000);
    let result = clock
        .give_to(&mut date)
        .and_then(|()| clock.set(Some(hour)))
        .and_then(|()| date.stdout(Stdio::null()).stderr(Stdio::piped()).output())
        .and_then(|output| Ok((clock.seen()?.moved, output)));
    match result {
        // No read returned a wrong time.
        Ok((0, output)) => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let stderr = stderr.lines().next().unwrap_or("it printed no error");
            Err(format!("`date` still showed the true time: {stderr}"))
        }
        Ok(_) => Ok(()),
        Err(error) => Err(format!("`date` did not run: {error}")),
    }
}

#[doc(hidden)] // former names
pub use self::{ClockReads as Seen, FakeClock as Clock};

/// The library that the programs of a node load for its clock.
pub fn library() -> &'static [u8] {
    LIBRARY
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::time::{SystemTime, UNIX_EPOCH};

    use super::*;

    fn ahead(clock: &FakeClock, change: Option<&str>) -> f64 {
        clock.set(change.map(|it| it.parse().unwrap())).unwrap();
        let mut date = Command::new("date");
        clock.give_to(&mut date).unwrap();
        let said = date.arg("+%s.%N").output().unwrap();
        let said: f64 = String::from_utf8(said.stdout)
            .unwrap()
            .trim()
            .parse()
            .unwrap();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        said - now.as_secs_f64()
    }

    #[test]
    fn a_program_reads_the_time_that_the_clock_is_set_to() {
        let folder = tempfile::tempdir().unwrap();
        let clock = FakeClock::new(folder.path()).unwrap();
        let is_near = |one: f64, other: f64| (one - other).abs() < 60.0;
        assert!(is_near(ahead(&clock, None), 0.0));
        assert_eq!(clock.seen().unwrap().moved, 0);
        assert!(is_near(ahead(&clock, Some("jump +2h")), 7_200.0));
        assert!(is_near(ahead(&clock, Some("jump -1000s")), -1_000.0));
        let seen = clock.seen().unwrap();
        assert!(seen.moved >= 2 && seen.told > seen.moved, "{seen:?}");
        assert!(is_near(ahead(&clock, None), 0.0));
        assert_eq!(clock.seen().unwrap().moved, seen.moved);
        drop(clock);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    /// A copy of `date` passes for a Go program, and a script starts it.
    #[test]
    #[cfg(target_arch = "x86_64")]
    fn a_program_in_go_reads_the_time_that_the_clock_is_set_to() {
        let folder = tempfile::tempdir().unwrap();
        let clock = FakeClock::new(folder.path()).unwrap().for_all_programs();
        let prepare = r#"cp "$(command -v date)" date; truncate -s %16 date
            printf '\377 Go buildinf:\10\2' >> date"#;
        let shell = |script: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-ec", script]).current_dir(folder.path());
            shell
        };
        assert!(shell(prepare).status().unwrap().success());

        let hours_ahead = |change: Option<&str>, script: &str| {
            clock.set(change.map(|it| it.parse().unwrap())).unwrap();
            let mut shell = shell(script);
            clock.give_to(&mut shell).unwrap();
            // `output` would take the stops of the traced shell for its exit.
            let mut shell = shell.stdout(Stdio::piped()).spawn().unwrap();
            let said = io::read_to_string(shell.stdout.take().unwrap()).unwrap();
            shell.wait().unwrap();
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
            ((said.trim().parse::<f64>().unwrap() - now.as_secs_f64()) / 3600.0).round()
        };
        let without_library = "unset LD_PRELOAD; (./date +%s); true";
        assert_eq!(hours_ahead(None, without_library), 0.0);
        assert_eq!(clock.seen().unwrap().moved, 0);
        assert_eq!(hours_ahead(Some("jump +2h"), without_library), 2.0);
        assert!(clock.seen().unwrap().moved > 0);
        assert_eq!(hours_ahead(Some("drift +50%"), without_library), 0.0);
        // The library does not shift the time a second time.
        assert_eq!(hours_ahead(Some("jump -1h"), "exec ./date +%s"), -1.0);
    }

    /// Waits on a futex until a time of day, as C++ does for a `future`.
    fn wait_until(at: nix::libc::timespec) {
        const BY_TIME_OF_DAY: i32 = nix::libc::FUTEX_WAIT_BITSET | nix::libc::FUTEX_CLOCK_REALTIME;
        let number = nix::libc::SYS_futex;
        let (word, none) = (0_u32, 0_u64);
        // SAFETY: the word and the time outlive the call.
        unsafe { nix::libc::syscall(number, &word, BY_TIME_OF_DAY, 0, &at, none, -1_i64) };
    }

    /// The test runs its own program again, as a node with a wrong clock.
    #[test]
    fn a_wait_until_a_time_of_day_takes_as_long_as_on_a_true_clock() {
        if std::env::var_os("TRIBUNAL_CLOCK").is_some() {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
            return wait_until(nix::libc::timespec {
                tv_sec: now.as_secs() as i64 + 1,
                tv_nsec: 0,
            });
        }
        let folder = tempfile::tempdir().unwrap();
        let clock = FakeClock::new(folder.path()).unwrap();
        clock.set(Some("jump +1h".parse().unwrap())).unwrap();
        let mut again = Command::new(std::env::current_exe().unwrap());
        clock.give_to(&mut again).unwrap();
        again.args(["a_wait_until_a_time_of_day", "--quiet"]);
        let mut again = again.stdout(Stdio::null()).spawn().unwrap();
        let began = std::time::Instant::now();
        while again.try_wait().unwrap().is_none() {
            if began.elapsed().as_secs() > 60 {
                again.kill().unwrap();
                again.wait().unwrap();
                panic!("it waits by the wrong clock");
            }
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        assert!(clock.seen().unwrap().moved > 0);
    }

    #[test]
    fn a_clock_gains_and_sways_as_configured() {
        let second = 1_000_000_000;
        let at = |now| page::ahead(0, -500_000, 0, second, now);
        assert_eq!([at(0), at(second), at(3 * second)], [0, 0, -second]);
        let at = |beats| page::ahead(5, 0, 7, second, second + beats * page::BEAT_NS);
        assert_eq!([at(0), at(1), at(2)], [12, 5, 12]);
    }
}
