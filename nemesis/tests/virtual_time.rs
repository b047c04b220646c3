//! Holds virtual time to the behaviour of Linux. Each test starts this program again, under a
//! supervisor, and makes its checks there. Its waits take hours, so a test that escapes to real
//! time fails at its time limit.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod clocks;
mod threads;
mod waits;

use std::env;
use std::io::ErrorKind;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};
use tribunal_nemesis::virtual_time::{Origin, is_inside, supervise};

const HOUR: Duration = Duration::from_secs(3600);
const TIME_OF_DAY: Duration = Duration::from_secs(1_000_000_000);

/// Has the seed in the process that becomes the supervisor.
const SEED: &str = "TEST_SEED";
/// Is set for a child of the first supervised process, whose clocks are those of a node.
const AS_NODE: &str = "TEST_AS_NODE";

const REFUSED: i32 = 77;

fn this_test() -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    let name = std::thread::current().name().unwrap().to_owned();
    command.args([&name, "--exact", "--nocapture"]);
    command
}

/// Runs `checks` in virtual time, and returns the output of that process.
fn output_in_virtual_time(seed: u64, checks: impl FnOnce()) -> Output {
    if env::var_os(AS_NODE).is_some() {
        checks();
        std::process::exit(0);
    }
    if is_inside() {
        let status = this_test().env(AS_NODE, "1").status().unwrap();
        std::process::exit(status.code().unwrap_or(1));
    }
    match env::var(SEED) {
        Ok(seed) => become_supervisor(seed.parse().unwrap()),
        Err(_) => this_test().env(SEED, seed.to_string()).output().unwrap(),
    }
}

fn become_supervisor(seed: u64) -> ! {
    let command = this_test();
    // The supervisor must have only one thread.
    let ForkResult::Parent { child } = unsafe { fork() }.unwrap() else {
        let time_of_day = TIME_OF_DAY;
        let code = match supervise(command, Origin { seed, time_of_day }) {
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                eprintln!("{error}");
                REFUSED
            }
            other => other.unwrap(),
        };
        unsafe { libc::_exit(code) }
    };

    std::thread::spawn(move || {
        std::thread::sleep(Duration::from_secs(120));
        eprintln!("a wait has escaped to real time");
        unsafe { libc::kill(child.as_raw(), libc::SIGKILL) };
    });
    match waitpid(child, None).unwrap() {
        WaitStatus::Exited(_, code) => std::process::exit(code),
        other => panic!("{other:?}"),
    }
}

fn in_virtual_time(checks: impl FnOnce()) {
    let output = output_in_virtual_time(1, checks);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
}

/// Checks that `wait` takes this long, to the millisecond, and returns its result.
#[track_caller]
fn takes<T>(expected: Duration, wait: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = wait();
    let took = began.elapsed();
    assert!(
        took.abs_diff(expected) < Duration::from_millis(1),
        "took {took:?}, not {expected:?}"
    );
    result
}

/// Makes a system call, and returns its result, or its error as a negative number.
macro_rules! call {
    ($number:ident $(, $argument:expr)*) => {
        match unsafe { nix::libc::syscall(nix::libc::$number $(, $argument as usize)*) } {
            -1 => -i64::from(nix::errno::Errno::last_raw()),
            result => result,
        }
    };
}
use call;

fn error(number: i32) -> i64 {
    -i64::from(number)
}

/// Returns the time on a clock, an hour from now.
fn in_an_hour(clock: libc::clockid_t) -> [i64; 2] {
    let mut time = [0_i64; 2];
    assert_eq!(call!(SYS_clock_gettime, clock, &raw mut time), 0);
    [time[0] + 3600, time[1]]
}
