//! Every way to read a clock, and the facilities that have no virtual form.

use std::mem::zeroed;
use std::thread::sleep;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::libc::{self, *};

use super::{HOUR, REFUSED, TIME_OF_DAY, call, in_virtual_time, output_in_virtual_time};

/// Checks that a clock, which counts seconds, advances by an hour during a sleep of an hour.
#[track_caller]
fn assert_virtual(read: impl Fn() -> i64) {
    let before = read();
    sleep(HOUR);
    assert_eq!(read() - before, 3600);
}

#[test]
fn every_clock_is_virtual() {
    in_virtual_time(|| {
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        assert_eq!(since_1970.as_secs(), TIME_OF_DAY.as_secs());

        for clock in [
            CLOCK_REALTIME,
            CLOCK_REALTIME_COARSE,
            CLOCK_REALTIME_ALARM,
            CLOCK_TAI,
            CLOCK_MONOTONIC,
            CLOCK_MONOTONIC_COARSE,
            CLOCK_MONOTONIC_RAW,
            CLOCK_BOOTTIME,
            CLOCK_BOOTTIME_ALARM,
        ] {
            // The C library uses the vDSO, and `call!` makes the system call.
            assert_virtual(|| {
                let (mut fast, mut slow): (timespec, timespec) = unsafe { zeroed() };
                assert_eq!(unsafe { clock_gettime(clock, &mut fast) }, 0);
                assert_eq!(call!(SYS_clock_gettime, clock, &raw mut slow), 0);
                assert!(fast.tv_sec == slow.tv_sec && fast.tv_nsec < slow.tv_nsec);
                fast.tv_sec
            });
        }

        assert_virtual(|| {
            let (mut fast, mut slow): (timeval, timeval) = unsafe { zeroed() };
            assert_eq!(unsafe { gettimeofday(&mut fast, std::ptr::null_mut()) }, 0);
            assert_eq!(call!(SYS_gettimeofday, &raw mut slow, 0), 0);
            assert!(fast.tv_sec == slow.tv_sec && slow.tv_usec - fast.tv_usec < 100);
            assert_eq!(unsafe { time(std::ptr::null_mut()) }, fast.tv_sec);
            assert_eq!(call!(SYS_time, 0), fast.tv_sec);
            fast.tv_sec
        });
        assert_virtual(|| call!(SYS_times, 0) / 100);
        assert_virtual(|| {
            let mut about: libc::sysinfo = unsafe { zeroed() };
            call!(SYS_sysinfo, &raw mut about);
            about.uptime
        });
        assert_virtual(|| {
            let mut about: timex = unsafe { zeroed() };
            call!(SYS_adjtimex, &raw mut about);
            about.time.tv_sec
        });
    });
}

#[test]
fn the_time_stamp_counter_is_virtual() {
    in_virtual_time(|| {
        use std::arch::x86_64::{__rdtscp, _rdtsc};
        let first = unsafe { _rdtsc() };
        sleep(HOUR);
        let second = unsafe { __rdtscp(&mut 0) };
        let gigahertz = (second - first) as f64 / HOUR.as_nanos() as f64;
        assert!((0.5..10.0).contains(&gigahertz), "{gigahertz}");
    });
}

#[test]
fn asynchronous_io_is_refused_by_name() {
    let output = output_in_virtual_time(1, || {
        let mut parameters = [0_u8; 120];
        call!(SYS_io_uring_setup, 1, &raw mut parameters);
    });
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(REFUSED), "{errors}");
    assert!(errors.contains("uses io_uring"));
}

#[test]
fn a_wait_without_a_virtual_form_is_refused_by_name() {
    let output = output_in_virtual_time(1, || {
        let hour = [3600_i64, 0];
        call!(
            SYS_clock_nanosleep,
            CLOCK_PROCESS_CPUTIME_ID,
            0,
            &raw const hour,
            0
        );
    });
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(REFUSED), "{errors}");
    assert!(errors.contains("uses a sleep on a clock of processor time"));
}

#[test]
fn a_file_ages_in_virtual_time() {
    in_virtual_time(|| {
        let files = [(); 2].map(|()| tempfile::tempfile().unwrap());
        let age = || {
            files[0]
                .metadata()
                .unwrap()
                .modified()
                .unwrap()
                .elapsed()
                .unwrap()
        };
        assert!(age() < Duration::from_secs(1), "{:?}", age());

        std::thread::sleep(HOUR);
        assert_eq!(age().as_secs(), HOUR.as_secs());
        let seconds = nix::sys::stat::fstat(&files[0]).unwrap().st_mtime;
        assert_eq!(seconds as u64, TIME_OF_DAY.as_secs());

        let new = tempfile::tempfile().unwrap().metadata().unwrap();
        assert_eq!(new.modified().unwrap().elapsed().unwrap().as_secs(), 0);

        // A time that the program has chosen stays as it is.
        let chosen = std::time::UNIX_EPOCH + TIME_OF_DAY - HOUR;
        files[1].set_modified(chosen).unwrap();
        assert_eq!(files[1].metadata().unwrap().modified().unwrap(), chosen);
    });
}

#[test]
fn no_file_is_from_the_future() {
    in_virtual_time(|| {
        // Without a read of the clock in between, these stamps all come at the same time.
        let mut newest = UNIX_EPOCH;
        for _ in 0..3 {
            let former = newest;
            while newest == former {
                let about = tempfile::tempfile().unwrap().metadata().unwrap();
                newest = about.modified().unwrap();
            }
        }
        assert!(newest <= SystemTime::now());
    });
}
